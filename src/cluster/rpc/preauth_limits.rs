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
const MAX_PREAUTH_CONNECTIONS: usize = 16;
/// Maximum number of bytes read per connection. A join request is about 1,500 bytes.
const MAX_PREAUTH_BYTES: usize = 64 << 10;
/// Time allowed for sending the request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Time allowed for the response. Producing it takes a write and a quorum read, each of which may
/// last up to 20 s.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(45);

/// The connection slots for unauthenticated peers.
#[derive(Clone)]
pub(super) struct PreauthSlots(Arc<Semaphore>);

impl PreauthSlots {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(MAX_PREAUTH_CONNECTIONS)))
    }

    /// Waits for a free slot.
    pub(super) async fn acquire(&self) -> io::Result<PreauthBudget> {
        let permit = Arc::clone(&self.0).acquire_owned().await;
        Ok(PreauthBudget {
            bytes_left: MAX_PREAUTH_BYTES,
            deadline: Box::pin(sleep(REQUEST_TIMEOUT)),
            is_extended: false,
            has_requested: Arc::default(),
            _permit: permit.map_err(io::Error::other)?,
        })
    }
}

/// The budget of one unauthenticated connection.
pub(super) struct PreauthBudget {
    bytes_left: usize,
    deadline: Pin<Box<Sleep>>,
    /// Whether the deadline was extended for the response.
    is_extended: bool,
    has_requested: Arc<AtomicBool>,
    _permit: OwnedSemaphorePermit,
}

impl PreauthBudget {
    /// Returns the permit that limits this connection to one request.
    pub(super) fn request_permit(&self) -> SingleRequestPermit {
        SingleRequestPermit(Arc::clone(&self.has_requested))
    }

    /// Checks the deadline. Called before each read and write. It also registers the task for a
    /// wake-up at the deadline, so that an idle connection times out too.
    pub(super) fn check_deadline(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        while self.deadline.as_mut().poll(cx) == Poll::Ready(()) {
            if self.is_extended || !self.has_requested.load(Ordering::Acquire) {
                let why = "unauthenticated peer exceeded the time limit for join requests";
                return Err(io::Error::new(io::ErrorKind::TimedOut, why));
            }
            self.is_extended = true;
            self.deadline
                .as_mut()
                .reset(Instant::now() + RESPONSE_TIMEOUT);
        }
        Ok(())
    }

    /// Charges bytes read against the budget.
    pub(super) fn charge_bytes(&mut self, bytes: usize) -> io::Result<()> {
        self.bytes_left = self.bytes_left.checked_sub(bytes).ok_or_else(|| {
            io::Error::other("unauthenticated peer exceeded the 64 KiB limit for join requests")
        })?;
        Ok(())
    }
}

/// Tracks whether the connection has sent its request.
#[derive(Clone)]
pub(super) struct SingleRequestPermit(Arc<AtomicBool>);

impl SingleRequestPermit {
    /// Returns true only on the first call.
    pub(super) fn try_consume(&self) -> bool {
        !self.0.swap(true, Ordering::AcqRel)
    }
}
