//! Log output: to the journal under systemd, otherwise to standard error, and optionally to a file.

use std::fs::{File, OpenOptions};
use std::path::Path;
use std::sync::Mutex;

use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use systole_admin::out::OutputWriter;

/// Environment variable with the log file path, as in Pacemaker; `none` disables the file.
pub(super) const LOG_FILE_VARIABLE: &str = "PCMK_logfile";
/// A log file larger than this is renamed to `FILE.1` at the next start.
const MAX_LOG_BYTES: u64 = 16 << 20;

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
    let file = file.and_then(Result::ok).map(|file| {
        tracing_subscriber::fmt::layer()
            .with_writer(Mutex::new(file))
            .with_ansi(false)
            .with_target(false)
            .with_timer(TimestampFormat)
    });
    let registry = tracing_subscriber::registry().with(filter).with(file);
    let journal = std::env::var_os("JOURNAL_STREAM").and_then(|_| tracing_journald::layer().ok());
    let done = match journal {
        Some(journal) => registry.with(journal).try_init(),
        None => {
            let layer = tracing_subscriber::fmt::layer()
                .with_writer(|| OutputWriter::on(std::io::stderr()))
                .with_ansi(false)
                .with_target(false)
                .with_timer(TimestampFormat);
            registry.with(layer).try_init()
        }
    };
    // Tests start several daemons in one process; they share the first subscriber.
    let _ = done;
    if let Some(e) = failed {
        tracing::warn!("failed to open the log file set in {LOG_FILE_VARIABLE}: {e}");
    }
}

/// Log targets begin with the name of a crate. This adds them for directives that name a module by
/// its library path, such as `systole::raft=debug`.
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
            _ => format!("systole_cluster::{path},systole_host::{path}"),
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
    fn format_time(&self, w: &mut tracing_subscriber::fmt::format::Writer<'_>) -> std::fmt::Result {
        let now = jiff::Timestamp::from_millisecond(crate::clock::wall_ms()).unwrap_or_default();
        write!(w, "{}", now.strftime("%Y-%m-%dT%H:%M:%S%.3fZ"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
