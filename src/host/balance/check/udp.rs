//! `UDP_CHECK`: passes if the port is not reported as closed. If a reply is required, it passes
//! only if a matching reply arrives.

use std::time::Duration;

use super::socket;
use super::timeout::{CheckError, os_error_text, with_timeout};
use crate::balance::config::{CheckTarget, ExpectedReply, UdpCheck};
use crate::clock::Mono;

pub(super) async fn run_check(target: &CheckTarget, check: &UdpCheck) -> Result<(), CheckError> {
    let default_payload = Mono::now().0.to_be_bytes();
    let payload = check.payload.as_deref().unwrap_or(&default_payload);
    let socket = socket::connect_udp(target).map_err(|error| os_error_text(&error))?;
    socket
        .send(payload)
        .await
        .map_err(|error| os_error_text(&error))?;
    let mut buffer = vec![0; 65_536];
    let Some(reply) = &check.reply else {
        // No reply is required, so the check passes on a timeout. It fails only on an error, such
        // as a closed port.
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

/// Whether the reply has an accepted length and the expected hex digits. If the reply and the
/// pattern differ in length, the excess digits are not compared.
fn reply_matches(reply: &ExpectedReply, actual: &[u8]) -> bool {
    let digits = actual.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    let (min, max) = reply.length;
    (min..=max).contains(&actual.len())
        && reply
            .digits
            .iter()
            .zip(digits)
            .all(|(expected, actual)| expected.is_none_or(|expected| expected == actual))
}
