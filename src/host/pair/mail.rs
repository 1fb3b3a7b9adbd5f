//! Sends mail over plain SMTP, with keepalived's subject lines.

use std::io;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use super::config::Mail;
use super::log::{format_time, log};

pub(super) async fn send(mail: Mail, subject: String) {
    let sent = tokio::time::timeout(mail.timeout, transfer(&mail, &subject)).await;
    if let Err(error) = sent.unwrap_or_else(|it| Err(it.into())) {
        log(&format!(
            "failed to send mail through {}: {error}",
            mail.server
        ));
    }
}

/// Returns the subject for a line of the virtual servers' FIFO.
pub(super) fn server_subject(line: &str) -> Option<String> {
    let (what, state) = line.rsplit_once(' ')?;
    Some(match what.split_once(' ')? {
        ("RS", both) => format!(
            "Realserver {} - {state}",
            both.replacen(' ', " of virtual server ", 1)
        ),
        (_, server) => format!("Virtualserver {server} - {state}"),
    })
}

async fn transfer(mail: &Mail, subject: &str) -> io::Result<()> {
    let Mail {
        server,
        from,
        to,
        helo,
        router_id,
        ..
    } = mail;
    let port = if server.contains(':') && !server.ends_with(']') {
        ""
    } else {
        ":25"
    };
    let (reader, mut writer) = TcpStream::connect(format!("{server}{port}"))
        .await?
        .into_split();
    let mut replies = BufReader::new(reader.take(1 << 16)).lines();
    let date = format_time(crate::clock::wall_s(), "%a, %d %b %Y %T %z");
    let message = format!(
        "Date: {date}\r\nFrom: {from}\r\nTo: {}\r\nSubject: [{router_id}] {subject}\r\n\r\n{subject}\r\n.",
        to.join(", ")
    );
    let mut requests = vec![format!("HELO {helo}"), format!("MAIL FROM:<{from}>")];
    requests.extend(to.iter().map(|it| format!("RCPT TO:<{it}>")));
    requests.extend(["DATA".into(), message, "QUIT".into()]);
    for request in requests {
        loop {
            let reply = replies
                .next_line()
                .await?
                .ok_or(io::ErrorKind::UnexpectedEof)?;
            if !reply.starts_with(['2', '3']) {
                return Err(io::Error::other(reply));
            }
            if reply.get(3..4) != Some("-") {
                break;
            }
        }
        writer.write_all((request + "\r\n").as_bytes()).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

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
            let mail = Mail {
                server: listener.local_addr().unwrap().to_string(),
                from: "lb@example.org".into(),
                to: vec!["ops@example.org".into()],
                helo: "lb1".into(),
                router_id: "LB".into(),
                timeout: std::time::Duration::MAX,
            };
            let mut received = String::new();
            let (result, _) = tokio::join!(transfer(&mail, "down"), async {
                let (mut stream, _) = listener.accept().await.unwrap();
                stream.write_all(replies.as_bytes()).await.unwrap();
                stream.read_to_string(&mut received).await.unwrap()
            });
            assert_eq!(
                (
                    result.is_ok(),
                    received.contains("\r\nSubject: [LB] down\r\n")
                ),
                (is_sent, is_sent)
            );
        }
    }
}
