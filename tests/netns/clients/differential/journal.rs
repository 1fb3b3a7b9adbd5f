//! Reads the journal to which the recording agents append their calls.
//!
//! ```text
//! begin HOST PID RESOURCE ACTION
//! export NAME='VALUE'              one line per variable, written together with `begin`
//! end HOST PID EXIT_CODE
//! ```

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// Monitors with an interval up to this, in milliseconds, repeat during a step.
pub(super) const FAST_INTERVAL_MS: u64 = 1100;

/// One call of an agent.
#[derive(Debug, Clone)]
pub(super) struct Call {
    pub(super) host: String,
    pid: String,
    pub(super) resource: String,
    pub(super) action: String,
    pub(super) environment: BTreeMap<String, String>,
    /// The exit code, or `None` if the call is running or was killed.
    pub(super) code: Option<u8>,
}

impl Call {
    /// Returns the variable `OCF_RESKEY_CRM_meta_NAME`.
    fn meta(&self, name: &str) -> Option<&str> {
        let value = self.environment.get(&format!("OCF_RESKEY_CRM_meta_{name}"));
        value.map(String::as_str)
    }

    fn interval_ms(&self) -> u64 {
        self.meta("interval").map_or(0, |ms| ms.parse().unwrap())
    }

    /// Whether this is a run of a fast monitor. The number of such runs depends on timing.
    pub(super) fn is_fast_monitor(&self) -> bool {
        self.action == "monitor" && (1..=FAST_INTERVAL_MS).contains(&self.interval_ms())
    }

    /// Returns the operation, such as `probe`, `monitor-1000` or `pre-start`.
    pub(super) fn operation(&self) -> String {
        let notification = self.meta("notify_type").zip(self.meta("notify_operation"));
        match (self.action.as_str(), notification, self.interval_ms()) {
            ("notify", Some((phase, action)), _) => format!("{phase}-{action}"),
            ("monitor", _, 0) => "probe".to_owned(),
            ("monitor", _, interval) => format!("monitor-{interval}"),
            (action, ..) => action.to_owned(),
        }
    }

    /// Returns the operation, with its exit code unless that is 0.
    pub(super) fn summary(&self) -> String {
        match self.code {
            Some(0) => self.operation(),
            Some(code) => format!("{}={code}", self.operation()),
            None => format!("{}=killed", self.operation()),
        }
    }
}

/// The calls of the current step, in the order in which they began.
pub(super) struct Journal {
    file: File,
    /// Text after the last complete line.
    unparsed: String,
    pub(super) calls: Vec<Call>,
    /// The latest exit code of each fast monitor, by host, resource and interval.
    monitor_codes: BTreeMap<(String, String, u64), u8>,
}

impl Journal {
    /// Creates an empty journal.
    pub(super) fn create(path: &Path) -> Self {
        File::create(path).unwrap();
        Self {
            file: File::open(path).unwrap(),
            unparsed: String::new(),
            calls: Vec::new(),
            monitor_codes: BTreeMap::new(),
        }
    }

    /// Reads new entries. Returns whether they show activity, which is anything but a fast monitor
    /// with an unchanged result.
    pub(super) fn read(&mut self) -> bool {
        self.file.read_to_string(&mut self.unparsed).unwrap();
        let complete = self.unparsed.rfind('\n').map_or(0, |end| end + 1);
        let text: String = self.unparsed.drain(..complete).collect();
        let known = self.calls.len();
        let mut is_active = false;
        for line in text.lines() {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["begin", host, pid, resource, action] => self.calls.push(Call {
                    host: host.to_owned(),
                    pid: pid.to_owned(),
                    resource: resource.to_owned(),
                    action: action.to_owned(),
                    environment: BTreeMap::new(),
                    code: None,
                }),
                ["end", host, pid, code] => is_active |= self.end(host, pid, code.parse().unwrap()),
                _ => {
                    let variable = line
                        .strip_prefix("export ")
                        .and_then(|it| it.split_once('='));
                    if let Some(((name, value), call)) = variable.zip(self.calls.last_mut()) {
                        let value = value.trim_matches(['\'', '"']).to_owned();
                        call.environment.insert(name.to_owned(), value);
                    }
                }
            }
        }
        is_active || self.calls[known..].iter().any(|it| !it.is_fast_monitor())
    }

    /// Records the end of a call, and returns whether that is activity.
    fn end(&mut self, host: &str, pid: &str, code: u8) -> bool {
        let mut calls = self.calls.iter_mut().rev();
        let Some(call) = calls.find(|call| call.host == host && call.pid == pid) else {
            return false;
        };
        call.code = Some(code);
        let monitor = (call.host.clone(), call.resource.clone(), call.interval_ms());
        !call.is_fast_monitor() || self.monitor_codes.insert(monitor, code) != Some(code)
    }
}
