//! `UDP_CHECK`: passes if the port is not reported closed or, if a reply is required, a matching
//! one arrives.

use std::time::Duration;

use super::socket;
use super::timeout::{CheckError, os_error_text, with_timeout};
use crate::balance::config::{CheckTarget, ExpectedReply, UdpCheck};
use crate::clock::Mono;

pub(super) async fn run_check(target: &CheckTarget, datagram: &UdpCheck) -> Result<(), CheckError> {
    let anything = Mono::now().0.to_be_bytes();
    let payload = datagram.payload.as_deref().unwrap_or(&anything);
    let socket = socket::connect_udp(target).map_err(|error| os_error_text(&error))?;
    socket
        .send(payload)
        .await
        .map_err(|error| os_error_text(&error))?;
    let mut buffer = vec![0; 65_536];
    let Some(reply) = &datagram.reply else {
        // No reply normally means that the server is healthy.
        let limit = Duration::from_millis(target.timeout_ms);
        return match tokio::time::timeout(limit, socket.recv(&mut buffer)).await {
            Ok(Err(error)) => Err(os_error_text(&error)),
            Ok(Ok(_)) | Err(_) => Ok(()),
        };
    };
    let length = with_timeout(target, "reply", socket.recv(&mut buffer)).await?;
    match reply_matches(reply, &buffer[..length]) {
        true => Ok(()),
        false => Err(format!("unexpected reply, {length} bytes")),
    }
}

/// Whether the reply matches. Hex digits are compared up to the shorter length.
fn reply_matches(reply: &ExpectedReply, found: &[u8]) -> bool {
    let digits = found.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    let (least, most) = reply.length;
    (least..=most).contains(&found.len())
        && reply
            .digits
            .iter()
            .zip(digits)
            .all(|(wanted, found)| wanted.is_none_or(|wanted| wanted == found))
}
