//! Measures availability from the client. Sends a small UDP probe to the virtual IP every few
//! milliseconds; each reply carries the name of the replying host. If two hosts hold the address,
//! the probes reach only one of them, so the prober also broadcasts ARP requests, which both
//! answer.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::path::Path;
use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use super::host_init::ECHO_PORT;
use crate::clock;
use crate::net::garp::PacketSocket;
use crate::net::link::RouteNetlink;

/// Replies from host A, then B, then A again within this time mean that both held the address.
const OVERLAP_US: u64 = 300_000;

/// A received reply or ARP claim.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProbeReply {
    /// Time of receipt, in microseconds since boot.
    pub at_us: u64,
    /// Sender: the host name for a reply, the MAC address for a claim.
    pub who: String,
}

/// Everything the prober received.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProbeLog {
    /// Replies to probes.
    pub answers: Vec<ProbeReply>,
    /// ARP frames that claim the address.
    pub claims: Vec<ProbeReply>,
}

/// A gap between two replies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplyGap {
    /// Time of the last reply before the gap.
    pub from_us: u64,
    /// Time of the first reply after the gap, or the end of the window if there was none.
    pub until_us: u64,
    /// Host that replied before the gap.
    pub before: Option<String>,
    /// Host that replied after the gap.
    pub after: Option<String>,
}

impl ReplyGap {
    /// Returns the duration in milliseconds.
    pub fn ms(&self) -> f64 {
        (self.until_us - self.from_us) as f64 / 1000.0
    }
}

impl ProbeLog {
    /// Reads what the prober has written so far.
    pub fn read(file: &Path) -> io::Result<Self> {
        Ok(Self::parse(&fs::read_to_string(file)?))
    }

    /// Parses lines `answer TIME HOST` and `claim TIME MAC`, ignoring a partially written last
    /// line.
    pub fn parse(text: &str) -> Self {
        let mut record = Self::default();
        let complete = text.rfind('\n').map_or("", |end| &text[..end]);
        for line in complete.lines() {
            let words: Vec<&str> = line.split(' ').collect();
            let [kind, at, who] = words.as_slice() else {
                continue;
            };
            let Ok(at_us) = at.parse() else { continue };
            let reply = ProbeReply {
                at_us,
                who: (*who).to_owned(),
            };
            match *kind {
                "answer" => record.answers.push(reply),
                _ => record.claims.push(reply),
            }
        }
        record
    }

    /// Returns the longest gap between replies in a time window, ignoring ARP claims. A gap starts
    /// at the preceding reply, even if that is before `from_us`.
    pub fn longest_gap(&self, from_us: u64, until_us: u64) -> ReplyGap {
        let mut longest: Option<ReplyGap> = None;
        let mut last = self
            .answers
            .iter()
            .rev()
            .find(|a| a.at_us < from_us)
            .cloned();
        let inside = self
            .answers
            .iter()
            .filter(|a| (from_us..=until_us).contains(&a.at_us));
        let end = std::iter::once(None);
        for next in inside.map(Some).chain(end) {
            let gap = ReplyGap {
                from_us: last.as_ref().map_or(from_us, |a| a.at_us),
                until_us: next.map_or(until_us, |a| a.at_us),
                before: last.as_ref().map(|a| a.who.clone()),
                after: next.map(|a| a.who.clone()),
            };
            if longest
                .as_ref()
                .is_none_or(|l| gap.until_us - gap.from_us > l.until_us - l.from_us)
            {
                longest = Some(gap);
            }
            last = next.cloned().or(last);
        }
        longest.expect("the end of the window yields at least one gap")
    }

    /// Returns the first reply after `after_us` from a host other than `old`.
    pub fn first_takeover(&self, after_us: u64, old: &str) -> Option<&ProbeReply> {
        self.answers
            .iter()
            .find(|a| a.at_us > after_us && a.who != old)
    }

    /// Returns how often two hosts replied or claimed the address at the same time.
    pub fn count_conflicts(&self) -> usize {
        count_alternations(&self.answers) + count_alternations(&self.claims)
    }

    /// Describes each change of the replying or claiming host, for diagnostics.
    pub fn describe_host_changes(&self) -> String {
        let of = |kind: &str, replies: &[ProbeReply]| {
            let turns = replies.windows(2).filter(|two| two[0].who != two[1].who);
            let words = turns.map(|two| {
                let (from, to) = (&two[0], &two[1]);
                let (since, at) = (from.at_us / 1000, to.at_us / 1000);
                format!("{} until {since}, {} from {at} ms", from.who, to.who)
            });
            format!("{kind}: {}", words.collect::<Vec<_>>().join("; "))
        };
        [of("answers", &self.answers), of("claims", &self.claims)].join("\n")
    }

    /// Returns the number of replies per host after `after_us`.
    pub fn count_since(&self, after_us: u64) -> BTreeMap<String, usize> {
        let mut counts = BTreeMap::new();
        for answer in self.answers.iter().filter(|a| a.at_us > after_us) {
            *counts.entry(answer.who.clone()).or_default() += 1;
        }
        counts
    }
}

/// Counts how often the replying host changes from A to B and back to A so quickly that the address
/// cannot have moved twice.
fn count_alternations(replies: &[ProbeReply]) -> usize {
    let mut changes: Vec<&ProbeReply> = Vec::new();
    let mut found = 0;
    let mut previous: Option<&ProbeReply> = None;
    for next in replies {
        if let Some(last) = previous
            && last.who != next.who
        {
            // The replying host has changed, and `last` is the previous host's final reply. Check
            // whether the new host had also replied shortly before.
            let again = changes.iter().rev().any(|old| {
                old.who == next.who && next.at_us.saturating_sub(old.at_us) < OVERLAP_US
            });
            found += usize::from(again);
            changes.push(last);
        }
        previous = Some(next);
    }
    found
}

/// Entry point of `lab-prober ADDRESS INTERVAL_MS FILE`, which runs on the client.
pub(super) fn main(args: &[&str]) -> u8 {
    let done = match args {
        [ip, interval_ms, file] => match (ip.parse(), interval_ms.parse()) {
            (Ok(ip), Ok(interval_ms)) => probe(ip, interval_ms, Path::new(file)),
            _ => Err(io::Error::other("invalid address or interval")),
        },
        _ => Err(io::Error::other(
            "usage: lab-prober ADDRESS INTERVAL_MS FILE",
        )),
    };
    match done {
        Ok(()) => 0,
        Err(e) => {
            drop(writeln!(io::stderr(), "lab-prober: {e}"));
            1
        }
    }
}

fn probe(ip: Ipv4Addr, interval_ms: u64, file: &Path) -> io::Result<()> {
    let record = Mutex::new(
        fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(file)?,
    );
    let log = |kind: &str, who: &str| {
        let line = format!("{kind} {} {who}\n", clock::boot_us());
        if let Ok(mut file) = record.lock() {
            drop(file.write_all(line.as_bytes()));
        }
    };
    thread::scope(|scope| {
        scope.spawn(|| listen_for_claims(ip, &log));
        send_probes(ip, interval_ms, &log)
    })
}

fn send_probes(ip: Ipv4Addr, interval_ms: u64, log: &dyn Fn(&str, &str)) -> io::Result<()> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    let interval_us = interval_ms.max(1) * 1000;
    let mut next_us = clock::boot_us();
    let mut number: u64 = 0;
    let mut buffer = [0u8; 256];
    loop {
        let now_us = clock::boot_us();
        if now_us >= next_us {
            number += 1;
            // Errors such as "no route to host" are expected during an outage.
            drop(socket.send_to(&number.to_be_bytes(), (ip, ECHO_PORT)));
            next_us = (next_us + interval_us).max(now_us);
            continue;
        }
        socket.set_read_timeout(Some(Duration::from_micros((next_us - now_us).max(1))))?;
        if let Ok((length, from)) = socket.recv_from(&mut buffer)
            && length > 8
            && from.ip() == IpAddr::V4(ip)
        {
            log("answer", &String::from_utf8_lossy(&buffer[8..length]));
        }
    }
}

fn listen_for_claims(ip: Ipv4Addr, log: &dyn Fn(&str, &str)) {
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
    else {
        return;
    };
    let Ok(interfaces) = runtime.block_on(async { RouteNetlink::connect()?.snapshot(None).await })
    else {
        return;
    };
    let near =
        |other: IpAddr| matches!(other, IpAddr::V4(o) if o.octets()[..3] == ip.octets()[..3]);
    let Some(mut socket) = interfaces
        .addresses
        .iter()
        .find(|a| near(a.ip))
        .and_then(|a| PacketSocket::open(interfaces.link(a.link)).ok())
    else {
        return;
    };
    let mut next_us = clock::boot_us();
    loop {
        if clock::boot_us() >= next_us {
            drop(socket.send_probe(ip));
            next_us += 20_000;
        }
        if let Some(mac) = socket.receive_claim(ip) {
            log("claim", &crate::net::garp::mac_text(&mac));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(text: &str) -> ProbeLog {
        let lines: String = text
            .split_whitespace()
            .map(|word| {
                let (ms, who) = word.split_once(':').unwrap();
                format!("answer {}000 {who}\n", ms)
            })
            .collect();
        ProbeLog::parse(&lines)
    }

    #[test]
    fn outage_is_the_longest_gap() {
        let record = record("100:a 105:a 110:a 900:b 905:b 910:b");
        let gap = record.longest_gap(50_000, 1_000_000);
        assert_eq!(gap.ms(), 790.0);
        assert_eq!(
            (gap.before.as_deref(), gap.after.as_deref()),
            (Some("a"), Some("b"))
        );
        assert_eq!(record.first_takeover(110_000, "a").unwrap().at_us, 900_000);
        assert_eq!(record.count_conflicts(), 0);
    }

    #[test]
    fn gap_extends_to_end_of_window() {
        let gap = record("100:a 105:a").longest_gap(90_000, 2_105_000);
        assert_eq!((gap.ms(), gap.after), (2000.0, None));
    }

    #[test]
    fn detects_two_simultaneous_holders() {
        assert_eq!(record("100:a 105:b 110:a 115:b").count_conflicts(), 2);
        let moved = record("100:a 105:b 110:b 2000:a");
        assert_eq!(moved.count_conflicts(), 0);
        let turns = "answers: a until 100, b from 105 ms; b until 110, a from 2000 ms\nclaims: ";
        assert_eq!(moved.describe_host_changes(), turns);
    }

    #[test]
    fn ignores_partially_written_line() {
        assert_eq!(
            ProbeLog::parse("answer 5 a\nanswer 10 b\nansw")
                .answers
                .len(),
            2
        );
    }
}
