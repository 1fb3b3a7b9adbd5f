//! Validates incoming adverts. Dropping a master's adverts leads to two masters, so each error
//! states what was received, what was expected, and how to fix the mismatch.
// spec keepalived §2.6

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::packet::{Auth, Checksum, Datagram, MalformedAdvert, Version};

/// Expected properties of adverts for this virtual router.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpectedAdvert {
    /// VRRP version.
    pub version: Version,
    /// Virtual router ID.
    pub vrid: u8,
    /// Advert interval, which must match with version 2.
    pub interval_ms: u32,
    /// Virtual addresses, in any order.
    pub addresses: Vec<IpAddr>,
    /// Authentication.
    pub auth: Auth,
    /// Password for AH authentication.
    pub ah_password: Option<String>,
    /// The unicast peers; empty with multicast.
    pub peers: Vec<IpAddr>,
    /// Whether only the unicast peers may send.
    pub checks_sender: bool,
    /// Minimum and maximum TTL. Multicast adverts must come from the local network.
    pub ttl: (u8, u8),
    /// Whether to skip comparing the advert's address list if it comes from the same master as
    /// before.
    pub trusts_master: bool,
}

/// An accepted advert.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcceptedAdvert {
    /// Sender address.
    pub from: IpAddr,
    /// Sender's priority; 0 means that it is resigning.
    pub priority: u8,
    /// Sender's advert interval.
    pub interval_ms: u32,
    /// Checksum variant used.
    pub checksum: Checksum,
    /// Whether there are unicast peers, and the sender is not among them.
    pub is_unlisted: bool,
}

/// A rejected advert for this virtual router.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("dropped an advert from {from}: {why}")]
pub struct RejectedAdvert {
    /// Sender address.
    pub from: IpAddr,
    /// Reason for the rejection.
    pub why: RejectReason,
}

/// Reason for rejecting an advert.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the error messages document the variants")]
pub enum RejectReason {
    #[error(transparent)]
    Unreadable(#[from] MalformedAdvert),
    #[error("version is {0}, expected {1}; set version={0} here, or version {1} on the peer")]
    Version(u8, u8),
    #[error("TTL is {0}, expected {1} to {2}: the advert crossed a router")]
    Ttl(u8, u8, u8),
    #[error("authentication type is {0}, expected {1}; set auth_type={0} here, or {1} on the peer")]
    AuthType(&'static str, &'static str),
    #[error("password does not match; set the same auth_pass on both sides")]
    Password,
    #[error("sequence number {0} is not greater than the last one, {1}: the advert was replayed")]
    Replayed(u32, u32),
    #[error("addresses are {theirs}, expected {ours}; list the same ones on both sides")]
    Addresses { theirs: String, ours: String },
    #[error("interval is {0} s, expected {1} s; set advert_int={0} here, or {1} on the peer")]
    Interval(u32, u32),
    #[error("sender is not a configured peer; add it to the parameter peers")]
    Stranger,
}

/// Validation state kept between adverts.
#[derive(Debug, Clone, Default)]
pub struct AdvertValidator {
    master: Option<IpAddr>,
    /// Last AH sequence number of each sender.
    sequences: BTreeMap<IpAddr, u32>,
}

impl AdvertValidator {
    /// Resets the state when the master changes. A restarted speaker may send lower AH sequence
    /// numbers than before, so the recorded numbers no longer apply.
    pub fn reset(&mut self) {
        *self = Self::default();
    }

    /// Validates an advert. Returns `None` if it is for another virtual router.
    ///
    /// # Errors
    /// Returns why an advert for this virtual router is rejected.
    pub fn check_advert(
        &mut self,
        datagram: &Datagram<'_>,
        expected: &ExpectedAdvert,
    ) -> Result<Option<AcceptedAdvert>, RejectedAdvert> {
        if datagram.vrid().is_some_and(|vrid| vrid != expected.vrid) {
            return Ok(None);
        }
        let from = datagram.from;
        self.validate(datagram, expected)
            .map(Some)
            .map_err(|reason| RejectedAdvert { from, why: reason })
    }

    fn validate(
        &mut self,
        datagram: &Datagram<'_>,
        expected: &ExpectedAdvert,
    ) -> Result<AcceptedAdvert, RejectReason> {
        let from = datagram.from;
        let (min, max) = expected.ttl;
        if !(min..=max).contains(&datagram.ttl) {
            return Err(RejectReason::Ttl(datagram.ttl, min, max));
        }
        // Address translation changes the sender, so by default the content decides.
        let is_unlisted = !expected.peers.is_empty() && !expected.peers.contains(&from);
        if is_unlisted && expected.checks_sender {
            return Err(RejectReason::Stranger);
        }
        let (advert, checksum) = datagram.advert()?;
        if advert.version != expected.version {
            let (theirs, ours) = (advert.version.number(), expected.version.number());
            return Err(RejectReason::Version(theirs, ours));
        }
        let theirs = match (advert.auth, &datagram.seal) {
            (Auth::Ah, None) | (Auth::None | Auth::Pass(_), Some(_)) => {
                return Err(RejectReason::AuthType(
                    "an invalid combination",
                    auth_name(expected.auth),
                ));
            }
            (auth, _) => auth,
        };
        if auth_name(theirs) != auth_name(expected.auth) {
            return Err(RejectReason::AuthType(
                auth_name(theirs),
                auth_name(expected.auth),
            ));
        }
        if theirs != expected.auth {
            return Err(RejectReason::Password);
        }
        if let (Some(auth_header), Some(password)) = (&datagram.seal, &expected.ah_password) {
            if !auth_header.verify(password) {
                return Err(RejectReason::Password);
            }
            if let Some(last) = self.sequences.get(&from)
                && auth_header.sequence <= *last
            {
                return Err(RejectReason::Replayed(auth_header.sequence, *last));
            }
        }
        // RFC 3768 §7.1 exempts the address owner (priority 255) from the address list comparison.
        // An unlisted owner may belong to another unicast router with this id.
        let is_trusted = advert.priority == u8::MAX && !is_unlisted
            || expected.trusts_master && self.master == Some(from);
        if !is_trusted && !same_addresses(&advert.addresses, &expected.addresses) {
            return Err(RejectReason::Addresses {
                theirs: format_addresses(&advert.addresses),
                ours: format_addresses(&expected.addresses),
            });
        }
        if advert.version == Version::V2 && advert.interval_ms != expected.interval_ms {
            let (theirs, ours) = (advert.interval_ms, expected.interval_ms);
            return Err(RejectReason::Interval(theirs / 1000, ours / 1000));
        }
        if advert.priority == 0 {
            self.reset();
        } else {
            self.master = Some(from);
            if let Some(auth_header) = &datagram.seal {
                self.sequences.insert(from, auth_header.sequence);
            }
        }
        Ok(AcceptedAdvert {
            from,
            priority: advert.priority,
            interval_ms: advert.interval_ms,
            checksum,
            is_unlisted,
        })
    }
}

fn auth_name(auth: Auth) -> &'static str {
    match auth {
        Auth::None => "none",
        Auth::Pass(_) => "pass",
        Auth::Ah => "ah",
    }
}

fn same_addresses(theirs: &[IpAddr], ours: &[IpAddr]) -> bool {
    let set = |ips: &[IpAddr]| ips.iter().copied().collect::<BTreeSet<_>>();
    theirs.len() == ours.len() && set(theirs) == set(ours)
}

fn format_addresses(ips: &[IpAddr]) -> String {
    if ips.is_empty() {
        return "none".to_owned();
    }
    ips.iter()
        .map(IpAddr::to_string)
        .collect::<Vec<_>>()
        .join(", ")
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::super::packet::{Advert, GROUP_V4, Ipv4HeaderFields};
    use super::*;

    const FROM: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 7);

    fn expected() -> ExpectedAdvert {
        ExpectedAdvert {
            version: Version::V2,
            vrid: 51,
            interval_ms: 1000,
            addresses: vec![
                "192.0.2.100".parse().unwrap(),
                "192.0.2.101".parse().unwrap(),
            ],
            auth: Auth::pass("1234"),
            ah_password: None,
            peers: Vec::new(),
            checks_sender: false,
            ttl: (255, 255),
            trusts_master: false,
        }
    }

    fn advert() -> Advert {
        let expected = expected();
        Advert {
            version: expected.version,
            vrid: expected.vrid,
            priority: 100,
            interval_ms: expected.interval_ms,
            // The order does not matter.
            addresses: expected.addresses.into_iter().rev().collect(),
            auth: expected.auth,
        }
    }

    /// Builds a packet from the advert and returns the validation result.
    fn hear(
        validator: &mut AdvertValidator,
        advert: &Advert,
        expected: &ExpectedAdvert,
        ttl: u8,
        number: u32,
    ) -> String {
        let message = advert.message(FROM.into(), GROUP_V4.into(), Checksum::Pseudo);
        let packet = Ipv4HeaderFields {
            from: FROM,
            to: GROUP_V4,
            ttl,
            number,
            ah_password: (advert.auth == Auth::Ah).then_some("1234"),
        }
        .encapsulate(&message);
        match validator.check_advert(&Datagram::v4(&packet).unwrap(), expected) {
            Ok(Some(accepted)) => format!("accepted {}", accepted.priority),
            Ok(None) => "not for us".to_owned(),
            Err(rejected) => rejected.to_string(),
        }
    }

    #[test]
    fn rejections_explain_mismatch_and_fix() {
        let (right, ours) = (advert(), expected());
        let verdict = |advert: &Advert, expected: &ExpectedAdvert, ttl| {
            hear(&mut AdvertValidator::default(), advert, expected, ttl, 1)
                .replace("dropped an advert from 192.0.2.7: ", "")
        };
        assert_eq!(verdict(&right, &ours, 255), "accepted 100");
        let with = |change: &dyn Fn(&mut Advert)| {
            let mut advert = right.clone();
            change(&mut advert);
            verdict(&advert, &ours, 255)
        };
        assert_eq!(with(&|a| a.vrid = 7), "not for us");
        assert_eq!(
            with(&|a| a.version = Version::V3),
            "version is 3, expected 2; set version=3 here, or version 2 on the peer"
        );
        assert_eq!(
            with(&|a| a.auth = Auth::None),
            "authentication type is none, expected pass; set auth_type=none here, or pass on the peer"
        );
        assert_eq!(
            with(&|a| a.auth = Auth::pass("12345")),
            "password does not match; set the same auth_pass on both sides"
        );
        assert_eq!(
            with(&|a| a.addresses.truncate(1)),
            "addresses are 192.0.2.101, expected 192.0.2.100, 192.0.2.101; list the same ones on both sides"
        );
        let from_owner = with(&|a| {
            a.addresses.truncate(1);
            a.priority = 255;
        });
        assert_eq!(from_owner, "accepted 255");
        assert_eq!(
            with(&|a| a.interval_ms = 2000),
            "interval is 2 s, expected 1 s; set advert_int=2 here, or 1 on the peer"
        );
        assert_eq!(
            verdict(&right, &ours, 64),
            "TTL is 64, expected 255 to 255: the advert crossed a router"
        );
        let unicast = ExpectedAdvert {
            peers: vec!["192.0.2.8".parse().unwrap()],
            ..ours.clone()
        };
        assert_eq!(verdict(&right, &unicast, 255), "accepted 100");
        let strict = ExpectedAdvert {
            checks_sender: true,
            ..unicast
        };
        assert_eq!(
            verdict(&right, &strict, 255),
            "sender is not a configured peer; add it to the parameter peers"
        );
    }

    #[test]
    fn a_known_master_may_have_other_addresses() {
        let mut validator = AdvertValidator::default();
        let trusting = ExpectedAdvert {
            trusts_master: true,
            ..expected()
        };
        let mut other = advert();
        other.addresses.pop();
        assert!(hear(&mut validator, &other, &trusting, 255, 1).contains("addresses"));
        assert_eq!(
            hear(&mut validator, &advert(), &trusting, 255, 1),
            "accepted 100"
        );
        assert_eq!(
            hear(&mut validator, &other, &trusting, 255, 1),
            "accepted 100"
        );
    }

    #[test]
    fn replayed_ah_adverts_are_rejected() {
        let mut validator = AdvertValidator::default();
        let ours = ExpectedAdvert {
            auth: Auth::Ah,
            ah_password: Some("1234".to_owned()),
            ..expected()
        };
        let mut signed = advert();
        signed.auth = Auth::Ah;
        assert_eq!(hear(&mut validator, &signed, &ours, 255, 5), "accepted 100");
        assert!(hear(&mut validator, &signed, &ours, 255, 5).contains("was replayed"));
        assert_eq!(hear(&mut validator, &signed, &ours, 255, 6), "accepted 100");
        let wrong_password = ExpectedAdvert {
            ah_password: Some("4321".to_owned()),
            ..ours.clone()
        };
        assert!(hear(&mut validator, &signed, &wrong_password, 255, 7).contains("password"));
        signed.priority = 0;
        assert_eq!(hear(&mut validator, &signed, &ours, 255, 7), "accepted 0");
        signed.priority = 100;
        assert_eq!(
            hear(&mut validator, &signed, &ours, 255, 1),
            "accepted 100",
            "the sequence may restart after a priority 0 advert"
        );
    }
}
