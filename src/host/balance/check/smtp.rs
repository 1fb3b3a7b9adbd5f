//! `SMTP_CHECK`: passes if the server sends a greeting and accepts `HELO` and `QUIT`.

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::socket;
use super::timeout::{CheckError, with_timeout};
use crate::balance::config::CheckTarget;

/// Maximum number of bytes read from the server.
const MAX_RESPONSE_BYTES: u64 = 64 << 10;

pub(super) async fn run_check(target: &CheckTarget, name: &str) -> Result<(), CheckError> {
    let stream = socket::connect(target).await?;
    let mut lines = BufReader::new(stream.take(MAX_RESPONSE_BYTES));
    expect_reply(target, &mut lines, "greeting", "220").await?;
    for (command, code) in [
        (format!("HELO {name}\r\n"), "250"),
        ("QUIT\r\n".to_owned(), "221"),
    ] {
        let step = command.split_whitespace().next().unwrap_or_default();
        let stream = lines.get_mut().get_mut();
        with_timeout(target, step, stream.write_all(command.as_bytes())).await?;
        expect_reply(target, &mut lines, step, code).await?;
    }
    Ok(())
}

/// Reads a reply. All lines but the last have a hyphen after the code.
async fn expect_reply(
    target: &CheckTarget,
    lines: &mut BufReader<tokio::io::Take<TcpStream>>,
    step: &str,
    code: &str,
) -> Result<(), CheckError> {
    loop {
        let mut line = Vec::new();
        with_timeout(target, step, lines.read_until(b'\n', &mut line)).await?;
        let line = String::from_utf8_lossy(&line);
        match line.strip_prefix(code) {
            Some(rest) if rest.starts_with('-') => {}
            Some(_) => return Ok(()),
            None if line.is_empty() => return Err(format!("{step}: the connection was closed")),
            None => return Err(format!("{step}: {}", line.trim_end())),
        }
    }
}
