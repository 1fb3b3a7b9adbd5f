//! Token-bucket rate limiter, keyed by IPv4 address or IPv6 /64 prefix, since one client can own a
//! whole IPv6 network.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

use crate::clock::Mono;

/// Maximum number of tracked addresses. All further addresses share one bucket.
const MAX_BUCKETS: usize = 4096;

/// A rate limit.
#[derive(Debug, Clone, Copy)]
pub(super) struct RateLimit {
    /// Bucket size.
    pub(super) burst: u32,
    /// Time to refill one token.
    pub(super) each_ms: u64,
}

/// The buckets of all recent clients.
pub(super) struct RateLimiter {
    rate: RateLimit,
    /// When each bucket will be full again.
    full_at: BTreeMap<IpAddr, Mono>,
}

impl RateLimiter {
    /// Creates a limiter with all buckets full.
    pub(super) fn new(rate: RateLimit) -> Self {
        Self {
            rate,
            full_at: BTreeMap::new(),
        }
    }

    /// Returns whether this address has a token left.
    pub(super) fn has_token(&self, who: IpAddr, now: Mono) -> bool {
        let empty_ms = self.rate.each_ms * u64::from(self.rate.burst);
        let place = self.bucket_key(who);
        let full_at = self.full_at.get(&place).copied().unwrap_or(now);
        full_at.since(now) + self.rate.each_ms <= empty_ms
    }

    /// Takes a token if one is available.
    pub(super) fn try_acquire(&mut self, who: IpAddr, now: Mono) -> bool {
        if self.full_at.len() >= MAX_BUCKETS {
            self.full_at.retain(|_, full_at| full_at.since(now) > 0);
        }
        let may = self.has_token(who, now);
        if may {
            let place = self.bucket_key(who);
            let full_at = self.full_at.entry(place).or_insert(now);
            *full_at = (*full_at).max(now).plus(self.rate.each_ms);
        }
        may
    }

    fn bucket_key(&self, who: IpAddr) -> IpAddr {
        let place = match who.to_canonical() {
            IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() >> 64 << 64).into(),
            ip => ip,
        };
        match self.full_at.len() < MAX_BUCKETS || self.full_at.contains_key(&place) {
            true => place,
            false => Ipv6Addr::UNSPECIFIED.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().expect("an address")
    }

    #[test]
    fn limits_each_client_separately() {
        let rate = RateLimit {
            burst: 3,
            each_ms: 50,
        };
        let (mut rates, now) = (RateLimiter::new(rate), Mono::now());
        let (one, other) = (ip("192.0.2.1"), ip("192.0.2.2"));
        let taken = |rates: &mut RateLimiter, who, now| {
            (0..5).filter(|_| rates.try_acquire(who, now)).count()
        };
        assert_eq!(taken(&mut rates, one, now), 3);
        assert!(!rates.has_token(one, now.plus(49)) && rates.has_token(one, now.plus(50)));
        assert_eq!(taken(&mut rates, other, now), 3);
        assert_eq!(taken(&mut rates, one, now.plus(100)), 2);
        assert_eq!(taken(&mut rates, one, now.plus(10_000)), 3);
        let (a, b) = (ip("2001:db8::1"), ip("2001:db8::ffff:1"));
        assert_eq!(taken(&mut rates, a, now) + taken(&mut rates, b, now), 3);
    }

    #[test]
    fn number_of_buckets_is_bounded() {
        let rate = RateLimit {
            burst: 1,
            each_ms: 1000,
        };
        let (mut rates, now) = (RateLimiter::new(rate), Mono::now());
        for number in 0..10_000_u32 {
            rates.try_acquire(IpAddr::V4(number.into()), now);
        }
        assert!(
            rates.full_at.len() <= MAX_BUCKETS + 1,
            "{}",
            rates.full_at.len()
        );
        assert!(rates.try_acquire(ip("192.0.2.1"), now.plus(1001)));
    }
}
