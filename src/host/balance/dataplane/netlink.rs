//! Netlink requests and responses. The socket belongs to the network namespace of the calling
//! thread.

use std::fmt::Debug;
use std::io;

use futures_util::StreamExt as _;
use netlink_packet_core::{
    NLM_F_ACK, NLM_F_DUMP, NLM_F_REQUEST, NetlinkDeserializable, NetlinkHeader, NetlinkMessage,
    NetlinkPayload, NetlinkSerializable,
};
use netlink_proto::sys::SocketAddr;
use netlink_proto::{ConnectionHandle, new_connection};

/// A socket for one netlink protocol.
#[derive(Debug)]
pub(super) struct NetlinkSocket<T: Debug>(ConnectionHandle<T>);

impl<T> NetlinkSocket<T>
where
    T: Debug + NetlinkSerializable + NetlinkDeserializable + Unpin + Send + 'static,
{
    pub(super) fn open(protocol: isize) -> io::Result<Self> {
        let (connection, handle, _) = new_connection::<T>(protocol)?;
        tokio::spawn(connection);
        Ok(Self(handle))
    }

    /// Sends a command and waits for the acknowledgement.
    pub(super) async fn execute(&self, message: T) -> io::Result<()> {
        self.exchange(message, NLM_F_ACK).await.map(drop)
    }

    /// Queries a single object.
    pub(super) async fn query(&self, message: T) -> io::Result<Vec<T>> {
        self.exchange(message, NLM_F_ACK).await
    }

    /// Dumps all objects.
    pub(super) async fn dump(&self, message: T) -> io::Result<Vec<T>> {
        self.exchange(message, NLM_F_DUMP).await
    }

    async fn exchange(&self, message: T, flags: u16) -> io::Result<Vec<T>> {
        let mut header = NetlinkHeader::default();
        header.flags = NLM_F_REQUEST | flags;
        let message = NetlinkMessage::new(header, NetlinkPayload::InnerMessage(message));
        let kernel = SocketAddr::new(0, 0);
        let responses = self.0.request(message, kernel).map_err(io::Error::other)?;
        let responses: Vec<_> = responses.collect().await;
        let mut payloads = Vec::new();
        for response in responses {
            match response.payload {
                NetlinkPayload::InnerMessage(inner) => payloads.push(inner),
                NetlinkPayload::Error(e) if e.code.is_some() => return Err(e.to_io()),
                _ => {}
            }
        }
        Ok(payloads)
    }
}
