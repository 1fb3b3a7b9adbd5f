//! Log output: to the journal under systemd, otherwise to standard error, and optionally to a file.
//!
//! A log message is a complete sentence, and its fields repeat the values that it mentions so that
//! the journal can be filtered by them (`journalctl F_NODE=host1`). The journal gets every field;
//! a text line shows only those that add something to the message.
//!
//! Each destination has a queue and a thread, so logging never blocks. Call [`flush`] before the
//! process ends.

mod journal;
mod queue;

use std::fmt;
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use tracing::field::{Field, Visit};
use tracing_subscriber::field::{RecordFields, VisitOutput as _};
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultVisitor, Writer};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use systole_admin::out::OutputWriter;

use self::journal::JournalLayer;
use self::queue::LogQueue;
use crate::clock::Mono;

/// Environment variable with the log file path, as in Pacemaker; `none` disables the file.
pub(super) const LOG_FILE_VARIABLE: &str = "PCMK_logfile";
/// A log file larger than this is renamed to `FILE.1` at the next start.
const MAX_LOG_BYTES: u64 = 16 << 20;
/// How long a process that ends waits for its last lines to be written. The next daemon must be up
/// before the lease ends.
const FLUSH_TIMEOUT_MS: u64 = 250;

static QUEUES: OnceLock<Vec<LogQueue>> = OnceLock::new();

/// Flushes the log of a program that uses the library, when its main thread ends.
struct FlushOnDrop;

impl Drop for FlushOnDrop {
    fn drop(&mut self) {
        flush();
    }
}

thread_local! {
    static FLUSH_AT_EXIT: FlushOnDrop = const { FlushOnDrop };
}

/// Waits briefly until all lines have been written.
pub fn flush() {
    let deadline = Mono::now().plus(FLUSH_TIMEOUT_MS);
    let queues = QUEUES.get().map_or(&[][..], Vec::as_slice);
    while !queues.iter().all(LogQueue::is_empty) && Mono::now() < deadline {
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Flushes the log and ends the process.
pub(crate) fn exit(code: i32) -> ! {
    flush();
    std::process::exit(code)
}

fn start_queue(
    destination: &'static str,
    write: impl FnMut(&[u8]) -> io::Result<()> + Send + 'static,
) -> LogQueue {
    LogQueue::start(write, move |dropped| {
        tracing::warn!(
            dropped,
            "dropped {dropped} log lines, because {destination} did not accept them"
        );
    })
}

/// Sends panics to the log, if there is one: the default hook blocks on standard error.
pub fn capture_panics() {
    let default = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| match QUEUES.get() {
        Some(_) => log_panic(panic),
        None => default(panic),
    }));
}

fn log_panic(panic: &std::panic::PanicHookInfo<'_>) {
    let (thread, backtrace) = (std::thread::current(), std::backtrace::Backtrace::capture());
    let name = thread.name().unwrap_or("<unnamed>");
    match backtrace.status() {
        std::backtrace::BacktraceStatus::Captured => {
            tracing::error!("thread '{name}' {panic}\n{backtrace}")
        }
        _ => tracing::error!("thread '{name}' {panic}"),
    }
    if name == "main" {
        flush();
    }
}

/// Initializes logging. `SYSTOLE_LOG` sets the filter in tracing's syntax; the default is `info`
/// for Systole's own messages.
pub fn init() {
    let filter = std::env::var("SYSTOLE_LOG")
        .ok()
        .and_then(|text| tracing_subscriber::EnvFilter::try_new(with_crate_targets(&text)).ok())
        .unwrap_or_else(|| "warn,systole=info,openraft=off".into());
    let file = std::env::var_os(LOG_FILE_VARIABLE).filter(|file| file != "none");
    let file = file.map(|file| open(Path::new(&file)));
    let failed = file.as_ref().and_then(|file| file.as_ref().err());
    let failed = failed.map(ToString::to_string);
    let file = file.and_then(Result::ok);
    let file = file.map(|mut file| start_queue("the log file", move |line| file.write_all(line)));
    let journal = std::env::var_os("JOURNAL_STREAM").and_then(|_| journal::connect().ok());
    let journal = journal.map(|send| start_queue("the journal", send));
    let stderr = journal.is_none().then(|| {
        start_queue("standard error", |line| {
            OutputWriter::from_stream(io::stderr()).write_all(line)
        })
    });
    let text_layer = |queue: &LogQueue| {
        let queue = queue.clone();
        tracing_subscriber::fmt::layer()
            .fmt_fields(TextFields)
            .with_writer(move || queue.clone())
            .with_ansi(false)
            .with_target(false)
            .with_timer(TimestampFormat)
    };
    let text_layers: Vec<_> = file.iter().chain(&stderr).map(text_layer).collect();
    let registry = tracing_subscriber::registry()
        .with(filter)
        .with((!text_layers.is_empty()).then_some(text_layers))
        .with(journal.clone().map(JournalLayer::new));
    // Tests start several daemons in one process; they share the first subscriber.
    if registry.try_init().is_ok() {
        let _ = QUEUES.set([file, journal, stderr].into_iter().flatten().collect());
        FLUSH_AT_EXIT.with(|_| ());
    }
    if let Some(e) = failed {
        tracing::warn!(error = %e, "failed to open the log file set in {LOG_FILE_VARIABLE}: {e}");
    }
}

/// Extends a log filter. Log targets begin with a crate name, but a directive may name a module by
/// its library path, such as `systole::raft=debug`. For each directive of that kind, this adds the
/// equivalent crate targets.
fn with_crate_targets(filter: &str) -> String {
    let mut directives = vec![filter.to_owned()];
    for path in filter
        .split(',')
        .filter_map(|it| it.strip_prefix("systole::"))
    {
        let (module, rest) = path.split_at(path.find([':', '=', '[']).unwrap_or(path.len()));
        directives.push(match module {
            "cli" => format!("systole_cli{rest},systole_admin{rest}"),
            "daemon" | "web" => format!("systole_{module}{rest}"),
            "demo" => format!("systole_lab{rest}"),
            _ => format!("systole_cluster::{path},systole_protocol::{path},systole_host::{path}"),
        });
    }
    directives.join(",")
}

fn open(path: &Path) -> std::io::Result<File> {
    if let Some(dir) = path.parent() {
        std::fs::create_dir_all(dir)?;
    }
    if std::fs::metadata(path).is_ok_and(|metadata| metadata.len() > MAX_LOG_BYTES) {
        std::fs::rename(path, path.with_added_extension("1"))?;
    }
    OpenOptions::new().create(true).append(true).open(path)
}

/// Formats timestamps with milliseconds, which are needed to analyze failover times.
struct TimestampFormat;

impl tracing_subscriber::fmt::time::FormatTime for TimestampFormat {
    fn format_time(&self, w: &mut Writer<'_>) -> fmt::Result {
        let now = jiff::Timestamp::from_millisecond(crate::clock::wall_ms()).unwrap_or_default();
        write!(w, "{}", now.strftime("%Y-%m-%dT%H:%M:%S%.3fZ"))
    }
}

/// A field whose name starts with this character is left out of text lines. The journal layer
/// strips the character, so `_term` is stored like `term`.
const JOURNAL_ONLY_PREFIX: char = '_';

/// Field formatter for text lines. Prints the message, then each field whose value does not already
/// appear in the message.
struct TextFields;

impl<'w> FormatFields<'w> for TextFields {
    fn format_fields<R: RecordFields>(&self, writer: Writer<'w>, fields: R) -> fmt::Result {
        let mut visitor = TextVisitor {
            output: DefaultVisitor::new(writer, true),
            message: String::new(),
        };
        fields.record(&mut visitor);
        visitor.output.finish()
    }
}

/// Forwards the fields that should be printed to tracing's own visitor, which escapes control
/// characters in the message. The logging macros always record the message first.
struct TextVisitor<'w> {
    output: DefaultVisitor<'w>,
    message: String,
}

impl TextVisitor<'_> {
    /// Whether to print a field with this value. If the field is the message, stores it for
    /// comparison with the later fields.
    fn should_print(&mut self, field: &Field, value: &str) -> bool {
        if field.name() == "message" {
            value.clone_into(&mut self.message);
            return true;
        }
        !field.name().starts_with(JOURNAL_ONLY_PREFIX) && !mentions(&self.message, value)
    }
}

impl Visit for TextVisitor<'_> {
    fn record_str(&mut self, field: &Field, value: &str) {
        if self.should_print(field, value) {
            self.output.record_str(field, value);
        }
    }

    fn record_error(&mut self, field: &Field, value: &(dyn std::error::Error + 'static)) {
        if self.should_print(field, &value.to_string()) {
            self.output.record_error(field, value);
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if self.should_print(field, &format!("{value:?}")) {
            self.output.record_debug(field, value);
        }
    }
}

/// Whether `value` occurs in `message`, and not just as part of a longer word or number: "host10"
/// mentions neither `host1` nor `0`. The quotes of `Debug` output are ignored.
fn mentions(message: &str, value: &str) -> bool {
    let value = value.trim_matches('"');
    let joins = |left: &str, right: &str| {
        left.ends_with(char::is_alphanumeric) && right.starts_with(char::is_alphanumeric)
    };
    message
        .match_indices(value)
        .any(|(at, _)| !joins(&message[..at], value) && !joins(value, &message[at + value.len()..]))
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    /// Returns the text line of the event that `log` emits, without its timestamp and level.
    fn text_line(log: impl FnOnce()) -> String {
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        let layer = tracing_subscriber::fmt::layer()
            .fmt_fields(TextFields)
            .with_writer(Mutex::new(file.reopen().expect("the file exists")))
            .with_ansi(false)
            .with_target(false)
            .with_level(false)
            .without_time();
        tracing::subscriber::with_default(tracing_subscriber::registry().with(layer), log);
        let text = std::fs::read_to_string(file.path()).expect("the file is readable");
        text.trim().to_owned()
    }

    #[test]
    fn text_line_omits_fields_that_the_message_mentions() {
        let (node, path) = ("host1", Path::new("/srv/a b"));
        let error = std::io::Error::other("disk full");
        let line = text_line(|| {
            tracing::warn!(node, ?path, %error, term = 7, "{node}: failed to write /srv/a b in term 7: {error}");
        });
        assert_eq!(line, "host1: failed to write /srv/a b in term 7: disk full");
    }

    #[test]
    fn text_line_shows_other_fields_after_the_message() {
        let line = text_line(|| {
            tracing::info!(node = "host1", killed = 0, resource = %"db", "host10 stopped db");
        });
        assert_eq!(line, r#"host10 stopped db node="host1" killed=0"#);
    }

    #[test]
    fn text_line_omits_journal_only_fields() {
        assert_eq!(
            text_line(|| tracing::info!(_term = 7, "elected")),
            "elected"
        );
    }

    #[test]
    fn text_line_escapes_terminal_control_sequences_in_the_message() {
        let line = text_line(|| tracing::info!("agent: \x1b[2J"));
        assert!(
            line.starts_with("agent: ") && !line.contains('\x1b'),
            "{line:?}"
        );
    }

    #[test]
    fn library_paths_select_the_crate_that_has_the_module() {
        let filter = with_crate_targets("warn,systole::raft=debug,systole::daemon::log=trace");
        let directives: Vec<&str> = filter.split(',').collect();
        let own = module_path!().replace("::tests", "=trace");
        for expected in ["warn", "systole_cluster::raft=debug", &own] {
            assert!(directives.contains(&expected), "{filter}");
        }
    }
}
