//! Standard streams of a child. Output capture is bounded, so large output neither blocks the child
//! nor accumulates in memory. The child need not read its input.

use std::collections::VecDeque;
use std::os::fd::AsFd;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::ChildStdin;

/// Bounded capture of a stream: head, tail and the number of bytes dropped between them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CapturedOutput {
    head: Vec<u8>,
    tail: VecDeque<u8>,
    dropped: u64,
    half: usize,
}

impl CapturedOutput {
    /// An empty stream that will keep at most `limit` bytes.
    pub fn new(limit: usize) -> Self {
        Self {
            half: (limit / 2).max(1),
            ..Self::default()
        }
    }

    /// Returns the captured text, lossily decoded, with a marker where it was truncated.
    pub fn text(&self) -> String {
        let mut bytes = self.head.clone();
        if self.dropped > 0 {
            let note = format!("\n[... truncated: {} bytes left out ...]\n", self.dropped);
            bytes.extend_from_slice(note.as_bytes());
        }
        bytes.extend(&self.tail);
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Returns the captured bytes, without a truncation marker.
    pub fn bytes(&self) -> Vec<u8> {
        let tail = self.tail.iter().copied();
        self.head.iter().copied().chain(tail).collect()
    }

    /// Whether bytes were dropped.
    pub fn truncated(&self) -> bool {
        self.dropped > 0
    }

    /// Returns the number of bytes kept.
    pub fn len(&self) -> usize {
        self.head.len() + self.tail.len()
    }

    /// Whether nothing was printed.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Appends bytes read from the stream.
    pub fn push(&mut self, bytes: &[u8]) {
        let free = self.half.saturating_sub(self.head.len()).min(bytes.len());
        let (to_head, rest) = bytes.split_at(free);
        self.head.extend_from_slice(to_head);
        let retained = &rest[rest.len().saturating_sub(self.half)..];
        let over = (self.tail.len() + retained.len()).saturating_sub(self.half);
        self.tail.drain(..over);
        self.tail.extend(retained);
        self.dropped += (over + rest.len() - retained.len()) as u64;
    }
}

/// Maximum number of bytes read after the child exits. The limit is larger than the capacity of any
/// pipe.
const MAX_DRAIN_BYTES: usize = 2 * 1024 * 1024;

/// One captured stream. `fill` is cancel safe: cancelling it loses no data.
pub(super) struct OutputStream<R> {
    from: Option<R>,
    pub(super) captured: CapturedOutput,
    buffer: Vec<u8>,
}

impl<R: AsyncRead + AsFd + Unpin> OutputStream<R> {
    pub(super) fn new(from: Option<R>, limit: usize) -> Self {
        Self {
            from,
            captured: CapturedOutput::new(limit),
            buffer: vec![0; 16 * 1024],
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.from.is_some()
    }

    pub(super) async fn fill(&mut self) {
        let Some(from) = &mut self.from else { return };
        match from.read(&mut self.buffer).await {
            Ok(n) if n > 0 => self.captured.push(&self.buffer[..n]),
            _ => self.from = None,
        }
    }

    /// Reads what the exited child left in the pipe, without waiting for other writers. Reads the
    /// non-blocking descriptor directly, since readiness may not have been reported yet.
    pub(super) fn drain(&mut self) {
        let Some(from) = self.from.take() else { return };
        let mut total = 0;
        while total < MAX_DRAIN_BYTES {
            match rustix::io::read(from.as_fd(), self.buffer.as_mut_slice()) {
                Ok(n) if n > 0 => self.captured.push(&self.buffer[..n]),
                Err(rustix::io::Errno::INTR) => {}
                _ => return,
            }
            total += self.buffer.len();
        }
    }
}

/// Standard input of a child.
pub(super) struct ChildInput {
    to: Option<ChildStdin>,
    data: Vec<u8>,
    written: usize,
}

impl ChildInput {
    pub(super) fn new(to: Option<ChildStdin>, data: Vec<u8>) -> Self {
        Self {
            to,
            data,
            written: 0,
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.to.is_some()
    }

    pub(super) async fn feed(&mut self) {
        let Some(to) = &mut self.to else { return };
        if self.written < self.data.len() {
            match to.write(&self.data[self.written..]).await {
                Ok(n) if n > 0 => self.written += n,
                // A program need not read its input.
                _ => self.written = self.data.len(),
            }
        }
        if self.written >= self.data.len() {
            self.to = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_holds_for_any_chunking() {
        let mut captured = CapturedOutput::new(10);
        for chunk in ["abc", "defgh", "ijklmnop", "q", "", "rs"] {
            captured.push(chunk.as_bytes());
        }
        assert_eq!(
            captured.text(),
            "abcde\n[... truncated: 9 bytes left out ...]\nopqrs"
        );
        assert_eq!(captured.len(), 10);
    }
}
