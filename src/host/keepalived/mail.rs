//! Sends mail over plain SMTP, with keepalived's subject lines.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use crate::clock;
use crate::process::nss;

const DEFAULT_PORT: u16 = 25;

/// Returns the subject for an instance or a group that has entered a state.
pub(crate) fn state_subject(what: &str, state: &str) -> String {
    format!("{what} - Entering {state} state")
}

/// Returns the subject for a line of the virtual servers' FIFO.
pub(crate) fn server_subject(line: &str) -> Option<String> {
    let (what, state) = line.rsplit_once(' ')?;
    Some(match what.split_once(' ')? {
        ("RS", both) => format!(
            "Realserver {} - {state}",
            both.replacen(' ', " of virtual server ", 1)
        ),
        (_, server) => format!("Virtualserver {server} - {state}"),
    })
}

/// A mail.
#[derive(Debug)]
pub(crate) struct Message<'a> {
    pub(crate) from: &'a str,
    pub(crate) to: &'a [String],
    pub(crate) subject: &'a str,
    pub(crate) body: &'a str,
}

impl Message<'_> {
    /// Returns the headers and the body, with Unix line ends.
    pub(super) fn text(&self) -> String {
        let Self {
            from,
            to,
            subject,
            body,
        } = self;
        let (to, subject) = (to.join(", "), subject.replace(['\r', '\n'], " "));
        let date = clock::format_local(clock::wall_s(), "%a, %d %b %Y %T %z");
        format!(
            "From: {from}\nTo: {to}\nSubject: {subject}\nDate: {date}\nMIME-Version: 1.0\n\
             Content-Type: text/plain; charset=utf-8\nAuto-Submitted: auto-generated\n\n{body}"
        )
    }

    /// Returns what follows `DATA`. A dot is doubled, so that no line of the body ends the mail.
    fn data(&self) -> String {
        let text = self.text();
        let lines = text.lines().flat_map(|it| it.split('\r'));
        let lines = lines.flat_map(|it| [if it.starts_with('.') { "." } else { "" }, it, "\r\n"]);
        lines.chain(["."]).collect()
    }
}

/// Returns the address without the display name of `Name <address>`.
fn bare_address(text: &str) -> &str {
    text.rsplit_once('<')
        .map_or(text, |it| it.1.trim_end_matches('>'))
}

/// Why a mail was not sent.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MailError {
    /// The server's reply.
    #[error("{0}")]
    Refused(String),
    #[error("the port is not a number up to 65535")]
    InvalidPort,
    #[error(transparent)]
    Connection(#[from] io::Error),
}

impl MailError {
    /// Whether another attempt would fail too.
    pub(super) fn is_final(&self) -> bool {
        !matches!(self, Self::Connection(_))
    }
}

/// An SMTP server that needs no authentication.
#[derive(Debug)]
pub(crate) struct Relay<'a> {
    /// `HOST` or `HOST:PORT`; an IPv6 address with a port is in brackets.
    pub(crate) server: &'a str,
    pub(crate) helo: &'a str,
    /// The time limit of one mail.
    pub(crate) timeout: Duration,
}

impl Relay<'_> {
    pub(crate) async fn send(&self, message: &Message<'_>) -> Result<(), MailError> {
        let sent = tokio::time::timeout(self.timeout, self.transfer(message)).await;
        sent.map_err(io::Error::from)?
    }

    fn host_and_port(&self) -> Option<(&str, u16)> {
        let has_port = !self.server.ends_with(']') && self.server.parse::<IpAddr>().is_err();
        let (host, port) = match self.server.rsplit_once(':').filter(|_| has_port) {
            Some((host, port)) => (host, port.parse().ok()?),
            None => (self.server, DEFAULT_PORT),
        };
        Some((host.trim_matches(['[', ']']), port))
    }

    async fn connect(&self) -> Result<TcpStream, MailError> {
        let (host, port) = self.host_and_port().ok_or(MailError::InvalidPort)?;
        let host = host.to_owned();
        let found = tokio::task::spawn_blocking(move || nss::addresses(&host));
        let found = found.await.map_err(io::Error::other)??;
        let addresses = Vec::from_iter(found.into_iter().map(|ip| SocketAddr::new(ip, port)));
        Ok(TcpStream::connect(&addresses[..]).await?)
    }

    async fn transfer(&self, message: &Message<'_>) -> Result<(), MailError> {
        let (reader, mut writer) = self.connect().await?.into_split();
        let mut replies = BufReader::new(reader.take(1 << 16)).lines();
        let mut requests = vec![
            format!("HELO {}", self.helo),
            format!("MAIL FROM:<{}>", bare_address(message.from)),
        ];
        requests.extend(
            message
                .to
                .iter()
                .map(|it| format!("RCPT TO:<{}>", bare_address(it))),
        );
        requests.extend(["DATA".into(), message.data(), "QUIT".into()]);
        for request in requests {
            loop {
                let reply = replies.next_line().await?;
                let reply = reply.ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))?;
                if !reply.starts_with(['2', '3']) {
                    return Err(MailError::Refused(reply));
                }
                if reply.get(3..4) != Some("-") {
                    break;
                }
            }
            let written = writer.write_all(format!("{request}\r\n").as_bytes()).await;
            // By then the server has accepted the mail, which must not be sent again.
            if request != "QUIT" {
                written?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn relay(server: &str) -> Relay<'_> {
        Relay {
            server,
            helo: "lb1",
            timeout: Duration::MAX,
        }
    }

    #[test]
    fn port_is_optional() {
        for (server, expected) in [
            ("mail", Some(("mail", 25))),
            ("mail:26", Some(("mail", 26))),
            ("::1", Some(("::1", 25))),
            ("[::1]", Some(("::1", 25))),
            ("[::1]:26", Some(("::1", 26))),
            ("mail:x", None),
        ] {
            assert_eq!(relay(server).host_and_port(), expected);
        }
    }

    #[tokio::test]
    async fn follows_the_servers_replies() {
        for (replies, is_sent) in [
            (
                "220-a\r\n220 b\r\n250\r\n250\r\n250\r\n354\r\n250\r\n",
                true,
            ),
            ("220\r\n250\r\n550\r\n", false),
        ] {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let server = format!("localhost:{}", listener.local_addr().unwrap().port());
            let message = Message {
                from: "lb@example.org",
                to: &["Our Ops <ops@example.org>".into()],
                subject: "[LB]\ndown",
                body: "a\n.\nb",
            };
            let (relay, mut received) = (relay(&server), String::new());
            let (result, _) = tokio::join!(relay.send(&message), async {
                let (mut stream, _) = listener.accept().await.unwrap();
                stream.write_all(replies.as_bytes()).await.unwrap();
                stream.read_to_string(&mut received).await.unwrap()
            });
            assert_eq!(
                result.err().map(|it| it.is_final()),
                (!is_sent).then_some(true)
            );
            for part in [
                "\r\nRCPT TO:<ops@example.org>\r\n",
                "\r\nSubject: [LB] down\r\n",
                "\r\n\r\na\r\n..\r\nb\r\n.\r\nQUIT\r\n",
            ] {
                assert_eq!(received.contains(part), is_sent, "{received}");
            }
        }
    }
}
