//! `SMTP_CHECK`: passes if the server sends a greeting and accepts `HELO` and `QUIT`.

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::socket;
use super::timeout::{Trouble, within};
use crate::balance::config::Target;

/// Maximum number of bytes read from the server.
const LONGEST: u64 = 64 << 10;

pub(super) async fn ask(target: &Target, name: &str) -> Result<(), Trouble> {
    let stream = socket::connect(target).await?;
    let mut lines = BufReader::new(stream.take(LONGEST));
    expect(target, &mut lines, "greeting", "220").await?;
    for (command, code) in [
        (format!("HELO {name}\r\n"), "250"),
        ("QUIT\r\n".to_owned(), "221"),
    ] {
        let what = command.split_whitespace().next().unwrap_or_default();
        let stream = lines.get_mut().get_mut();
        within(target, what, stream.write_all(command.as_bytes())).await?;
        expect(target, &mut lines, what, code).await?;
    }
    Ok(())
}

/// Reads a reply. All lines but the last have a hyphen after the code.
async fn expect(
    target: &Target,
    lines: &mut BufReader<tokio::io::Take<TcpStream>>,
    what: &str,
    code: &str,
) -> Result<(), Trouble> {
    loop {
        let mut line = Vec::new();
        within(target, what, lines.read_until(b'\n', &mut line)).await?;
        let line = String::from_utf8_lossy(&line);
        match line.strip_prefix(code) {
            Some(rest) if rest.starts_with('-') => {}
            Some(_) => return Ok(()),
            None if line.is_empty() => return Err(format!("{what}: the connection was closed")),
            None => return Err(format!("{what}: {}", line.trim_end())),
        }
    }
}
