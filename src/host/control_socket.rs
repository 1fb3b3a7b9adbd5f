//! Requests to this host's long-lived processes (guard, balancer, VRRP speaker, pair) over their Unix
//! sockets. A request is one line of JSON. A response is JSON up to the end of its line or connection.

use std::io::{self, BufRead as _, Write as _};
use std::path::Path;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UnixStream;
use tokio::time::timeout;

/// Returns a message as a line that begins with `prefix`.
///
/// # Errors
/// Fails if the message has no JSON form.
pub fn encode(prefix: &str, message: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut line = prefix.as_bytes().to_vec();
    serde_json::to_writer(&mut line, message)?;
    line.push(b'\n');
    Ok(line)
}

/// Sends a request and returns the response. A busy server prolongs the wait by sending spaces.
///
/// # Errors
/// `TimedOut` if the server is silent for `max_silence`; `UnexpectedEof` if it closes the connection
/// without a response.
pub(crate) async fn request<R: DeserializeOwned>(
    stream: &mut UnixStream,
    request: &impl Serialize,
    max_silence: Duration,
) -> io::Result<R> {
    timeout(max_silence, send(stream, request)).await??;
    let mut response = Vec::new();
    while !response.ends_with(b"\n")
        && timeout(max_silence, stream.read_buf(&mut response)).await?? > 0
    {}
    Ok(serde_json::from_slice(&response)?)
}

/// Like `request`, on a new connection and without a runtime.
///
/// # Errors
/// Fails if no server listens, or it does not respond in time.
pub fn request_blocking<R: DeserializeOwned>(
    socket: &Path,
    prefix: &str,
    request: &impl Serialize,
    max_silence: Duration,
) -> io::Result<R> {
    let mut stream = connect_blocking(socket, max_silence)?;
    stream.write_all(&encode(prefix, request)?)?;
    let mut response = String::new();
    io::BufReader::new(stream).read_line(&mut response)?;
    Ok(serde_json::from_str(&response)?)
}

/// Opens a connection whose reads and writes time out.
///
/// # Errors
/// Fails if no server listens.
pub fn connect_blocking(
    socket: &Path,
    max_silence: Duration,
) -> io::Result<std::os::unix::net::UnixStream> {
    let stream = std::os::unix::net::UnixStream::connect(socket)?;
    stream.set_write_timeout(Some(max_silence))?;
    stream.set_read_timeout(Some(max_silence))?;
    Ok(stream)
}

/// Reads the request of a connection, which may have up to `max_bytes`.
pub(crate) async fn receive<R: DeserializeOwned>(
    stream: &mut UnixStream,
    max_bytes: u64,
) -> io::Result<R> {
    let mut line = String::new();
    BufReader::new(stream.take(max_bytes))
        .read_line(&mut line)
        .await?;
    Ok(serde_json::from_str(&line)?)
}

/// Writes a message as one line.
pub(crate) async fn send(stream: &mut UnixStream, message: &impl Serialize) -> io::Result<()> {
    let line = encode("", message)?;
    stream.write_all(&line).await
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(1);

    #[tokio::test]
    async fn busy_server_is_not_hung() {
        let (mut ours, mut theirs) = UnixStream::pair().unwrap();
        let busy = async {
            let number: u8 = receive(&mut theirs, 16).await.unwrap();
            for _ in 0..24 {
                theirs.write_all(b" ").await.unwrap();
                tokio::time::sleep(LIMIT / 20).await;
            }
            send(&mut theirs, &(number + 1)).await.unwrap();
        };
        let (result, ()) = tokio::join!(request::<u8>(&mut ours, &1, LIMIT), busy);
        assert_eq!(result.unwrap(), 2);

        let result = request::<u8>(&mut ours, &1, LIMIT / 100).await;
        assert_eq!(result.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn end_of_the_connection_ends_the_response() {
        for (text, expected) in [("7", Ok(7)), ("", Err(io::ErrorKind::UnexpectedEof))] {
            let (mut ours, mut theirs) = UnixStream::pair().unwrap();
            theirs.write_all(text.as_bytes()).await.unwrap();
            theirs.shutdown().await.unwrap();
            let result = request::<u8>(&mut ours, &1, LIMIT).await;
            assert_eq!(result.map_err(|it| it.kind()), expected);
        }
    }
}
