//! A bounded queue in front of a log destination, so that a stalled reader or disk blocks no caller.

use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};

/// A line is dropped if more than this is waiting.
const MAX_PENDING_BYTES: usize = 2 << 20;

#[derive(Debug, Default)]
struct Counters {
    pending_bytes: AtomicUsize,
    dropped_lines: AtomicU64,
}

/// The sending side of the queue. Each write is one line.
#[derive(Debug, Clone)]
pub(super) struct LogQueue {
    lines: mpsc::Sender<Vec<u8>>,
    counters: Arc<Counters>,
}

impl LogQueue {
    /// Starts a thread that passes each line to `write`. After lines were lost, it calls `report`
    /// with their number as soon as the destination has caught up.
    pub(super) fn start(
        mut write: impl FnMut(&[u8]) -> io::Result<()> + Send + 'static,
        report: impl Fn(u64) + Send + 'static,
    ) -> Self {
        let (lines, inbox) = mpsc::channel::<Vec<u8>>();
        let counters = Arc::<Counters>::default();
        let shared = Arc::clone(&counters);
        // A process that cannot start a thread fails right afterwards, when it starts its runtime.
        let _ = std::thread::Builder::new()
            .name("log".into())
            .spawn(move || {
                for line in inbox {
                    if write(&line).is_err() {
                        shared.dropped_lines.fetch_add(1, Ordering::Relaxed);
                    } else if shared.pending_bytes.load(Ordering::Relaxed) < MAX_PENDING_BYTES / 2
                        && let dropped @ 1.. = shared.dropped_lines.swap(0, Ordering::Relaxed)
                    {
                        report(dropped);
                    }
                    shared
                        .pending_bytes
                        .fetch_sub(line.len(), Ordering::Release);
                }
            });
        Self { lines, counters }
    }

    pub(super) fn push(&self, line: Vec<u8>) {
        let (counters, length) = (&self.counters, line.len());
        let pending = counters.pending_bytes.fetch_add(length, Ordering::Relaxed);
        if pending > MAX_PENDING_BYTES || self.lines.send(line).is_err() {
            counters.pending_bytes.fetch_sub(length, Ordering::Relaxed);
            counters.dropped_lines.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Whether all lines have been written.
    pub(super) fn is_empty(&self) -> bool {
        self.counters.pending_bytes.load(Ordering::Acquire) == 0
    }
}

impl Write for LogQueue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.push(line.to_vec());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stalled_destination_blocks_no_caller_and_learns_of_the_loss() {
        const LINES: u64 = 5_000;
        let ((written, reader), (report, reports)) = (mpsc::sync_channel(0), mpsc::channel());
        let queue = LogQueue::start(
            move |line| written.send(line.to_vec()).map_err(io::Error::other),
            move |dropped| report.send(dropped).unwrap(),
        );
        let line = |n: u64| format!("{n:1000}").into_bytes();
        (0..LINES).for_each(|n| queue.push(line(n)));
        assert!(!queue.is_empty());
        drop(queue);
        let read: Vec<_> = reader.iter().collect();
        let kept = read.len() as u64;
        assert!(read.into_iter().eq((0..kept).map(line)));
        assert_eq!(reports.iter().collect::<Vec<_>>(), [LINES - kept]);
    }
}
