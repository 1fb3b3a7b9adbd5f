//! Limits for unauthenticated peers. A peer without a certificate may send one join request, so its
//! bytes, time and concurrent connections are tightly bounded. Members do not count against these
//! limits.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, Sleep, sleep};

/// Maximum number of concurrent unauthenticated connections. Further ones wait.
const PLACES: usize = 16;
/// Maximum number of bytes read per connection. A join request has about 1,500.
const BYTES: usize = 64 << 10;
/// Time allowed for sending the request.
const TO_ASK: Duration = Duration::from_secs(10);
/// Time allowed for the response, which waits for a write and a quorum read of up to 20 s each.
const TO_HEAR: Duration = Duration::from_secs(45);

/// The connection slots for unauthenticated peers.
#[derive(Clone)]
pub(super) struct Places(Arc<Semaphore>);

impl Places {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(PLACES)))
    }

    /// Waits for a free slot.
    pub(super) async fn take(&self) -> io::Result<Stranger> {
        let place = Arc::clone(&self.0).acquire_owned().await;
        Ok(Stranger {
            left: BYTES,
            end: Box::pin(sleep(TO_ASK)),
            is_answered: false,
            asked: Arc::default(),
            _place: place.map_err(io::Error::other)?,
        })
    }
}

/// The budget of one unauthenticated connection.
pub(super) struct Stranger {
    left: usize,
    end: Pin<Box<Sleep>>,
    /// Whether the deadline was extended for the response.
    is_answered: bool,
    asked: Arc<AtomicBool>,
    _place: OwnedSemaphorePermit,
}

impl Stranger {
    /// Returns the handle through which requests are limited to one.
    pub(super) fn question(&self) -> Question {
        Question(Arc::clone(&self.asked))
    }

    /// Checks the deadline. Called before each read and write, so that it also fires on an idle
    /// connection.
    pub(super) fn in_time(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        while self.end.as_mut().poll(cx) == Poll::Ready(()) {
            if self.is_answered || !self.asked.load(Ordering::Acquire) {
                let why = "unauthenticated peer exceeded the time limit for join requests";
                return Err(io::Error::new(io::ErrorKind::TimedOut, why));
            }
            self.is_answered = true;
            self.end.as_mut().reset(Instant::now() + TO_HEAR);
        }
        Ok(())
    }

    /// Charges bytes read against the budget.
    pub(super) fn spend(&mut self, bytes: usize) -> io::Result<()> {
        self.left = self.left.checked_sub(bytes).ok_or_else(|| {
            io::Error::other("unauthenticated peer exceeded the 64 KiB limit for join requests")
        })?;
        Ok(())
    }
}

/// Tracks whether the connection has sent its request.
#[derive(Clone)]
pub(super) struct Question(Arc<AtomicBool>);

impl Question {
    /// Returns true only on the first call.
    pub(super) fn ask(&self) -> bool {
        !self.0.swap(true, Ordering::AcqRel)
    }
}
