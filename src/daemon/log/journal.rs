//! Encodes events in the native protocol of systemd's journal. `tracing-journald` cannot be used,
//! because it sends from the logging thread and blocks while journald does.

use std::fmt;
use std::io;
use std::os::unix::net::UnixDatagram;
use std::path::Path;

use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

use super::queue::LogQueue;

const SOCKET: &str = "/run/systemd/journal/socket";
/// Longer values are cut, because an entry must fit into one datagram.
const MAX_VALUE_BYTES: usize = 48 << 10;

/// Returns a function that sends an entry, if the journal exists.
pub(super) fn connect() -> io::Result<impl FnMut(&[u8]) -> io::Result<()>> {
    UnixDatagram::unbound()?.connect(SOCKET)?;
    // A connected socket would not survive a restart of the journal's socket unit.
    let socket = UnixDatagram::unbound()?;
    Ok(move |entry: &[u8]| socket.send_to(entry, SOCKET).map(drop))
}

/// Puts each event into the queue as one journal entry.
pub(super) struct JournalLayer {
    queue: LogQueue,
    identifier: String,
}

impl JournalLayer {
    pub(super) fn new(queue: LogQueue) -> Self {
        let program = std::env::args_os().next().unwrap_or_default();
        let name = Path::new(&program).file_name().unwrap_or_default();
        Self {
            queue,
            identifier: name.to_string_lossy().into_owned(),
        }
    }
}

impl<S: Subscriber> Layer<S> for JournalLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let (mut entry, metadata) = (Entry(Vec::new()), event.metadata());
        let priority = match *metadata.level() {
            Level::ERROR => "3",
            Level::WARN => "4",
            Level::INFO => "5",
            Level::DEBUG => "6",
            Level::TRACE => "7",
        };
        entry.put("PRIORITY", priority);
        entry.put("SYSLOG_IDENTIFIER", &self.identifier);
        entry.put("TARGET", metadata.target());
        if let (Some(file), Some(line)) = (metadata.file(), metadata.line()) {
            entry.put("CODE_FILE", file);
            entry.put("CODE_LINE", &line.to_string());
        }
        event.record(&mut entry);
        self.queue.push(entry.0);
    }
}

struct Entry(Vec<u8>);

impl Entry {
    /// Appends a field in the binary form, which allows line breaks.
    fn put(&mut self, name: &str, value: &str) {
        let value = &value.as_bytes()[..value.floor_char_boundary(MAX_VALUE_BYTES)];
        let length = (value.len() as u64).to_le_bytes();
        for part in [name.as_bytes(), b"\n", &length, value, b"\n"] {
            self.0.extend_from_slice(part);
        }
    }
}

impl Visit for Entry {
    fn record_str(&mut self, field: &Field, value: &str) {
        let name = field.name().replace('.', "_").to_ascii_uppercase();
        let name = name.trim_start_matches(super::JOURNAL_ONLY_PREFIX);
        match name {
            "MESSAGE" => self.put(name, value),
            _ => self.put(&format!("F_{name}"), value),
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    #[test]
    fn entry_has_the_message_and_prefixed_fields() {
        let (sent, entries) = std::sync::mpsc::channel();
        let send = move |entry: &[u8]| sent.send(entry.to_vec()).map_err(io::Error::other);
        let layer = JournalLayer::new(LogQueue::start(send, drop));
        tracing::subscriber::with_default(tracing_subscriber::registry().with(layer), || {
            tracing::warn!(node = "host1", _term = 7, "a\nb");
        });
        let entry = entries.recv().unwrap();
        assert!(entry.starts_with(b"PRIORITY\n\x01\0\0\0\0\0\0\x004\n"));
        assert!(entry.ends_with(
            b"\nMESSAGE\n\x03\0\0\0\0\0\0\0a\nb\nF_NODE\n\x05\0\0\0\0\0\0\0host1\n\
              F_TERM\n\x01\0\0\0\0\0\0\x007\n"
        ));
    }
}
