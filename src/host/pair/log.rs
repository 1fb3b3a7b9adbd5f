//! The log of the pair process. Monitoring looks for keepalived's tag.

use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::sync::OnceLock;

/// Where the log goes.
#[derive(Debug, Clone)]
pub struct LogSettings {
    /// The syslog facility, if syslog is used.
    pub facility: Option<u8>,
    /// Whether it also goes to standard error.
    pub console: bool,
    /// A file that it is also appended to.
    pub file: Option<PathBuf>,
}

static SETTINGS: OnceLock<LogSettings> = OnceLock::new();

impl LogSettings {
    /// Begins to log.
    pub fn install(self) {
        SETTINGS.get_or_init(|| self);
    }
}

/// Logs a line.
pub fn log(text: &str) {
    let Some(settings) = SETTINGS.get() else {
        return;
    };
    if let Some(facility) = settings.facility {
        crate::ocf::syslog(facility, "Keepalived_vrrp", text);
    }
    let line = || {
        format!(
            "{}: {text}\n",
            crate::clock::format_local(crate::clock::wall_s(), "%a %b %e %T %Y")
        )
    };
    if settings.console {
        let _ = std::io::stderr().write_all(line().as_bytes());
    }
    if let Some(path) = &settings.file {
        // Opening it each time follows a rotation. In /tmp, another user may have put a link there.
        let mut options = std::fs::File::options();
        options
            .append(true)
            .create(true)
            .custom_flags(nix::libc::O_NOFOLLOW | nix::libc::O_NONBLOCK);
        let _ = options
            .open(path)
            .and_then(|mut it| it.write_all(line().as_bytes()));
    }
}
