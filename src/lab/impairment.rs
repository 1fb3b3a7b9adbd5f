//! Network impairment in user space: frames to a host pass through this process, which drops,
//! delays, duplicates or rate-limits them. It needs only `/dev/net/tun`, so it works on kernels
//! without `netem`.
//!
//! ```text
//! switch -- HOST.in (tap) -- this process -- HOST.out (tap) -- bridge HOST.br -- HOST (veth)
//! ```

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fmt;
use std::io;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::task::JoinHandle;
use tokio_tun::Tun;

use super::network::LinkManager;
use crate::clock;

/// An impairment of the frames sent to a host. Displayed in `tc qdisc` syntax.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Impairment {
    /// Drops a percentage of the frames.
    Lost {
        /// 0 to 100.
        percent: u64,
    },
    /// Delays frames. Undelayed frames overtake the others.
    Late {
        /// Mean delay in milliseconds.
        ms: u64,
        /// Maximum deviation from the mean, in milliseconds.
        spread_ms: u64,
        /// Percentage of frames that are not delayed.
        ahead_percent: u64,
    },
    /// Duplicates a percentage of the frames.
    Twice {
        /// 0 to 100.
        percent: u64,
    },
    /// Limits the bandwidth. Frames that would be queued for more than 0.4 s are dropped.
    Narrow {
        /// Rate in kbit/s, at least 1.
        kbit: u64,
    },
}

/// Maximum queueing delay under a rate limit.
const MAX_QUEUE_DELAY_US: u64 = 400_000;
/// Burst size of the rate limit, in bits.
const BURST_BITS: u64 = 16_384 * 8;

impl fmt::Display for Impairment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lost { percent } => write!(f, "netem loss {percent}%"),
            Self::Late {
                ms,
                spread_ms,
                ahead_percent,
            } => write!(
                f,
                "netem delay {ms}ms {spread_ms}ms reorder {ahead_percent}%"
            ),
            Self::Twice { percent } => write!(f, "netem duplicate {percent}%"),
            Self::Narrow { kbit } => write!(f, "tbf rate {kbit}kbit burst 16kb latency 400ms"),
        }
    }
}

/// Applies an impairment to each frame in turn.
struct FrameScheduler {
    impairment: Impairment,
    rng: StdRng,
    /// Time at which the rate limiter's queue will be empty.
    queue_empty_us: u64,
}

impl FrameScheduler {
    fn new(impairment: Impairment, seed: u64) -> Self {
        Self {
            impairment,
            rng: StdRng::seed_from_u64(seed),
            queue_empty_us: 0,
        }
    }

    /// Returns the delivery times (none, one or two) of a frame received now.
    fn delivery_times(&mut self, now_us: u64, bytes: usize) -> [Option<u64>; 2] {
        let drawn = self.rng.random_range(0..100);
        match self.impairment {
            Impairment::Lost { percent } => [(drawn >= percent).then_some(now_us), None],
            Impairment::Twice { percent } => [Some(now_us), (drawn < percent).then_some(now_us)],
            Impairment::Late { ahead_percent, .. } if drawn < ahead_percent => [Some(now_us), None],
            Impairment::Late { ms, spread_ms, .. } => {
                let (least, most) = (ms.saturating_sub(spread_ms), ms + spread_ms);
                let late_us = self.rng.random_range(least * 1000..=most * 1000);
                [Some(now_us + late_us), None]
            }
            Impairment::Narrow { kbit } => {
                let us = |bits: u64| bits * 1000 / kbit.max(1);
                let available_us = self
                    .queue_empty_us
                    .max(now_us.saturating_sub(us(BURST_BITS)));
                let sent_us = available_us + us(bytes as u64 * 8);
                if sent_us > now_us + MAX_QUEUE_DELAY_US {
                    return [None, None];
                }
                self.queue_empty_us = sent_us;
                [Some(sent_us.max(now_us)), None]
            }
        }
    }
}

/// An installed impairment.
pub(super) struct InstalledImpairment {
    forwarder: JoinHandle<()>,
}

impl InstalledImpairment {
    /// Inserts the impairment between the bridge `lan` and a host's link.
    pub(super) async fn install(
        lan: &str,
        host: &str,
        impairment: Impairment,
        seed: u64,
    ) -> io::Result<Self> {
        let links = LinkManager::connect()?;
        let [into, out, bridge] = ["in", "out", "br"].map(|end| format!("{host}.{end}"));
        let (entry, exit) = (open_tap(&into)?, open_tap(&out)?);
        links.create_bridge(&bridge).await?;
        let plugged = async {
            links.attach_and_bring_up(&bridge, &out).await?;
            links.attach_and_bring_up(lan, &into).await?;
            links.attach(&bridge, host).await
        };
        if let Err(e) = plugged.await {
            links.remove(&bridge).await?;
            return Err(e);
        }
        let forwarder = tokio::spawn(forward_frames(
            entry,
            exit,
            FrameScheduler::new(impairment, seed),
        ));
        Ok(Self { forwarder })
    }

    /// Removes the impairment. If the host's link still exists, reattaches it to the bridge.
    pub(super) async fn remove(self, lan: &str, host: &str) -> io::Result<()> {
        self.forwarder.abort();
        // The tap devices are removed when the task ends.
        drop(self.forwarder.await);
        let links = LinkManager::connect()?;
        match links.attach(lan, host).await {
            // The host lost power, and the link was removed with its network namespace.
            Err(e) if e.kind() == io::ErrorKind::NotFound => {}
            done => done?,
        }
        links.remove(&format!("{host}.br")).await
    }
}

fn open_tap(name: &str) -> io::Result<Tun> {
    let created = Tun::builder().name(name).tap().up().build();
    let created =
        created.map_err(|e| io::Error::other(format!("failed to create device {name}: {e}")))?;
    let none = || {
        io::Error::other(format!(
            "failed to create device {name}: no device was returned"
        ))
    };
    created.into_iter().next().ok_or_else(none)
}

/// A queued frame: delivery time, sequence number and contents.
type QueuedFrame = Reverse<(u64, u64, Vec<u8>)>;

async fn forward_frames(entry: Tun, exit: Tun, mut scheduler: FrameScheduler) {
    let mut queue: BinaryHeap<QueuedFrame> = BinaryHeap::new();
    let mut count = 0;
    let (mut to_host, mut from_host) = (vec![0; 65_536], vec![0; 65_536]);
    loop {
        let now = clock::boot_us();
        while let Some(Reverse((at, _, frame))) = queue.peek()
            && *at <= now
        {
            // If the device is full or gone, the frame is lost, as on a real link.
            let _ = exit.send(frame).await;
            queue.pop();
        }
        let next_us = queue.peek().map(|Reverse((at, _, _))| at - now);
        tokio::select! {
            read = entry.recv(&mut to_host) => {
                let Ok(bytes) = read else { return };
                let frame = &to_host[..bytes];
                for at in scheduler.delivery_times(clock::boot_us(), bytes).into_iter().flatten() {
                    count += 1;
                    queue.push(Reverse((at, count, frame.to_vec())));
                }
            }
            read = exit.recv(&mut from_host) => {
                let Ok(bytes) = read else { return };
                let _ = entry.send(&from_host[..bytes]).await;
            }
            () = tokio::time::sleep(Duration::from_micros(next_us.unwrap_or(0))), if next_us.is_some() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends one frame per millisecond for a second, and returns the send and delivery times.
    fn send_for_one_second(impairment: Impairment, bytes: usize) -> Vec<(u64, u64)> {
        let mut scheduler = FrameScheduler::new(impairment, 7);
        let sent = (0..1000).map(|ms| 10_000_000 + ms * 1000);
        sent.flat_map(|us| {
            let times = scheduler.delivery_times(us, bytes);
            times.into_iter().flatten().map(move |at| (us, at))
        })
        .collect()
    }

    #[test]
    fn drops_and_duplicates_the_given_percentage() {
        let lost = 1000 - send_for_one_second(Impairment::Lost { percent: 30 }, 100).len();
        assert!((250..350).contains(&lost), "{lost}");
        let twice = send_for_one_second(Impairment::Twice { percent: 20 }, 100).len() - 1000;
        assert!((150..250).contains(&twice), "{twice}");
    }

    #[test]
    fn delayed_frames_are_reordered() {
        let impairment = Impairment::Late {
            ms: 50,
            spread_ms: 20,
            ahead_percent: 25,
        };
        let all = send_for_one_second(impairment, 100);
        assert_eq!(all.len(), 1000);
        let late = |(sent, at): &(u64, u64)| at - sent;
        let ahead = all.iter().filter(|it| late(it) == 0).count();
        assert!((200..300).contains(&ahead), "{ahead}");
        let within = |it: &(u64, u64)| late(it) == 0 || (30_000..=70_000).contains(&late(it));
        assert!(all.iter().all(within));
        assert!(all.windows(2).any(|two| two[1].1 < two[0].1));
    }

    #[test]
    fn rate_limit_caps_throughput_and_drops_on_queue_overflow() {
        // 1,000 frames of 1,000 bytes are 8 Mbit.
        let all = send_for_one_second(Impairment::Narrow { kbit: 1000 }, 1000);
        let bits = all.len() as u64 * 8000;
        let most = 1_000_000 + BURST_BITS + MAX_QUEUE_DELAY_US;
        assert!((1_000_000..=most).contains(&bits), "{bits}");
        assert!(all.iter().all(|(sent, at)| at - sent <= MAX_QUEUE_DELAY_US));
        assert!(all.windows(2).all(|two| two[0].1 <= two[1].1), "in order");
        let wide = send_for_one_second(Impairment::Narrow { kbit: 100_000 }, 1000);
        assert!(wide.iter().all(|(sent, at)| sent == at) && wide.len() == 1000);
    }
}
