//! The log of the pair process. Monitoring looks for keepalived's tag.

use std::io::Write as _;
use std::sync::OnceLock;

/// Where the log goes.
#[derive(Debug, Clone, Copy)]
pub struct LogSettings {
    /// The syslog facility, if syslog is used.
    pub facility: Option<u8>,
    /// Whether it also goes to standard error.
    pub console: bool,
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
    if settings.console {
        let _ = writeln!(
            std::io::stderr(),
            "{}: {text}",
            crate::clock::format_local(crate::clock::wall_s(), "%a %b %e %T %Y")
        );
    }
}
