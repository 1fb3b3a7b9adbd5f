//! Token-bucket rate limiter, keyed by IPv4 address or IPv6 /64 prefix. IPv6 is keyed by prefix
//! because one client can own a whole IPv6 network.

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
    pub(super) refill_ms: u64,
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
    pub(super) fn has_token(&self, client_ip: IpAddr, now: Mono) -> bool {
        let empty_ms = self.rate.refill_ms * u64::from(self.rate.burst);
        let key = self.bucket_key(client_ip);
        let full_at = self.full_at.get(&key).copied().unwrap_or(now);
        full_at.since(now) + self.rate.refill_ms <= empty_ms
    }

    /// Takes a token if one is available.
    pub(super) fn try_acquire(&mut self, client_ip: IpAddr, now: Mono) -> bool {
        if self.full_at.len() >= MAX_BUCKETS {
            self.full_at.retain(|_, full_at| full_at.since(now) > 0);
        }
        let allowed = self.has_token(client_ip, now);
        if allowed {
            let key = self.bucket_key(client_ip);
            let full_at = self.full_at.entry(key).or_insert(now);
            *full_at = (*full_at).max(now).plus(self.rate.refill_ms);
        }
        allowed
    }

    fn bucket_key(&self, client_ip: IpAddr) -> IpAddr {
        let key = match client_ip.to_canonical() {
            IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() >> 64 << 64).into(),
            ip => ip,
        };
        match self.full_at.len() < MAX_BUCKETS || self.full_at.contains_key(&key) {
            true => key,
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
            refill_ms: 50,
        };
        let (mut limiter, now) = (RateLimiter::new(rate), Mono::now());
        let (one, other) = (ip("192.0.2.1"), ip("192.0.2.2"));
        let taken = |limiter: &mut RateLimiter, client_ip, now| {
            (0..5)
                .filter(|_| limiter.try_acquire(client_ip, now))
                .count()
        };
        assert_eq!(taken(&mut limiter, one, now), 3);
        assert!(!limiter.has_token(one, now.plus(49)) && limiter.has_token(one, now.plus(50)));
        assert_eq!(taken(&mut limiter, other, now), 3);
        assert_eq!(taken(&mut limiter, one, now.plus(100)), 2);
        assert_eq!(taken(&mut limiter, one, now.plus(10_000)), 3);
        let (a, b) = (ip("2001:db8::1"), ip("2001:db8::ffff:1"));
        assert_eq!(taken(&mut limiter, a, now) + taken(&mut limiter, b, now), 3);
    }

    #[test]
    fn number_of_buckets_is_bounded() {
        let rate = RateLimit {
            burst: 1,
            refill_ms: 1000,
        };
        let (mut limiter, now) = (RateLimiter::new(rate), Mono::now());
        for number in 0..10_000_u32 {
            limiter.try_acquire(IpAddr::V4(number.into()), now);
        }
        assert!(
            limiter.full_at.len() <= MAX_BUCKETS + 1,
            "{}",
            limiter.full_at.len()
        );
        assert!(limiter.try_acquire(ip("192.0.2.1"), now.plus(1001)));
    }
}
