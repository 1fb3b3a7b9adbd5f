//! Bounds the connections to the admin socket. Any local user may connect, and a client that leaks
//! connections must not take the descriptors that agents need.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::UnixStream;
use tonic::transport::server::{Connected, UdsConnectInfo};

/// The limit for one process, which leaves room for other processes of its user.
const PER_PROCESS: usize = 256;
/// The limit for all users but root, whose processes include the agents.
const UNPRIVILEGED: usize = 1_024;

/// Counts connections by their references to a shared token.
#[derive(Default)]
pub(super) struct ConnectionLimit {
    processes: BTreeMap<Option<i32>, Arc<()>>,
    unprivileged: Arc<()>,
}

/// An admitted connection.
pub(super) struct Admitted {
    stream: UnixStream,
    _tokens: (Arc<()>, Option<Arc<()>>),
}

impl ConnectionLimit {
    /// Closes the connection and returns `None` if it exceeds a limit.
    pub(super) fn admit(&mut self, stream: UnixStream) -> Option<Admitted> {
        let peer = stream.peer_cred().ok()?;
        self.processes.retain(|_, it| Arc::strong_count(it) > 1);
        let process = self.processes.entry(peer.pid()).or_default();
        let user = (peer.uid() != 0).then_some(&self.unprivileged);
        let has_room = Arc::strong_count(process) <= PER_PROCESS
            && user.is_none_or(|it| Arc::strong_count(it) <= UNPRIVILEGED);
        has_room.then(|| Admitted {
            stream,
            _tokens: (Arc::clone(process), user.cloned()),
        })
    }
}

impl Connected for Admitted {
    type ConnectInfo = UdsConnectInfo;

    fn connect_info(&self) -> UdsConnectInfo {
        self.stream.connect_info()
    }
}

impl AsyncRead for Admitted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for Admitted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_process_gets_a_connection_again_when_it_closes_one() {
        let mut limit = ConnectionLimit::default();
        let mut connect = || limit.admit(UnixStream::pair().unwrap().0);
        let mut open: Vec<_> = std::iter::from_fn(&mut connect).collect();
        assert_eq!(open.len(), PER_PROCESS);
        open.pop();
        assert!(connect().is_some());
    }
}
