//! Turns signals, requests and kernel events into the inputs of the main loop.

use std::io;
use std::path::Path;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::dump::Dump;
use super::notifier;
use crate::control_socket;
use crate::keepalived::mail;
use crate::net::events::LinkEvents;
use crate::pair_control::Request;

/// The signal that requests the JSON dump.
pub const JSON_SIGNAL: i32 = 36;
/// The FIFO, in the run directory, whose lines become mail.
pub(super) const MAIL_FIFO: &str = "mail";

pub(super) enum Input {
    /// A request, and the client unless it is a signal.
    Request(Request, Option<UnixStream>),
    Dump(Dump),
    /// Routes may have been lost.
    Network,
    Mail(String),
}

pub(super) fn open(dir: &Path) -> io::Result<mpsc::Receiver<Input>> {
    let (sender, inputs) = mpsc::channel(16);
    let signals: [(SignalKind, fn() -> Input); 6] = [
        (SignalKind::terminate(), || {
            Input::Request(Request::Stop, None)
        }),
        (SignalKind::interrupt(), || {
            Input::Request(Request::Stop, None)
        }),
        (SignalKind::hangup(), || {
            Input::Request(Request::Reload, None)
        }),
        (SignalKind::user_defined1(), || Input::Dump(Dump::Data)),
        (SignalKind::user_defined2(), || Input::Dump(Dump::Stats)),
        (SignalKind::from_raw(JSON_SIGNAL), || {
            Input::Dump(Dump::Json)
        }),
    ];
    for (kind, input) in signals {
        let (mut signals, sender) = (signal(kind)?, sender.clone());
        tokio::spawn(async move {
            while signals.recv().await.is_some() && sender.send(input()).await.is_ok() {}
        });
    }
    tokio::spawn(follow_network(
        LinkEvents::open_with_routes()?,
        sender.clone(),
    ));
    let (mut lines, mails) = (
        BufReader::new(notifier::open_fifo(&dir.join(MAIL_FIFO), None)?).lines(),
        sender.clone(),
    );
    tokio::spawn(async move {
        while let Ok(Some(line)) = lines.next_line().await {
            let _ = mails
                .send(Input::Mail(mail::server_subject(&line).unwrap_or(line)))
                .await;
        }
    });
    let _ = std::fs::remove_file(dir.join("socket"));
    let listener = UnixListener::bind(dir.join("socket"))?;
    tokio::spawn(async move {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => drop(tokio::spawn(read_request(stream, sender.clone()))),
                Err(_) => sleep(Duration::from_millis(100)).await,
            }
        }
    });
    Ok(inputs)
}

async fn follow_network(events: LinkEvents, sender: mpsc::Sender<Input>) {
    while events.changed().await.is_ok() {
        // Addresses are restored first, and a router's table may change all the time.
        sleep(Duration::from_millis(200)).await;
        let _ = sender.send(Input::Network).await;
    }
}

async fn read_request(mut stream: UnixStream, sender: mpsc::Sender<Input>) -> Option<()> {
    let request = control_socket::receive(&mut stream, 16 << 20).await.ok()?;
    sender
        .send(Input::Request(request, Some(stream)))
        .await
        .ok()
}
