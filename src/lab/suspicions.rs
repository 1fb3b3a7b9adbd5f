//! Finds failure suspicions in the daemon logs.

use super::lab::Lab;

/// Label for the loss of a node's run lease.
pub(super) const LEASE_LOST: &str = "a lease was lost";
/// Log fragments that indicate a suspected failure, each with its label.
const SUSPICION_PATTERNS: [(&str, &str); 7] = [
    (
        "heartbeat timed out for node ",
        "a node was declared unresponsive",
    ),
    ("became DC in term ", "an election"),
    ("run lease has expired", LEASE_LOST),
    ("applying no-quorum-policy locally", "a node lost quorum"),
    ("resources in time: killed it", "a guard killed a daemon"),
    ("a disk write in ", "a disk was declared hung"),
    ("Event failed", "an operation failed"),
];

/// Incremental reader for the logs of all daemons.
pub(super) struct LogTailer<'a> {
    lab: &'a Lab,
    read: Vec<(String, usize)>,
}

impl<'a> LogTailer<'a> {
    /// Starts reading at the current end of each log.
    pub(super) fn new(lab: &'a Lab) -> Self {
        let names = lab.names().into_iter();
        let mut logs = Self {
            lab,
            read: names.map(|host| (host, 0)).collect(),
        };
        logs.new_suspicions();
        logs
    }

    /// Returns the suspicions logged since the last call, each with its host.
    pub(super) fn new_suspicions(&mut self) -> Vec<(String, String)> {
        let mut found = Vec::new();
        for (host, read) in &mut self.read {
            let log = std::fs::read_to_string(self.lab.log(host, "daemon")).unwrap_or_default();
            let new = log.get(*read..).unwrap_or_default();
            // Leave a partially written line for the next call.
            let whole = new.rfind('\n').map_or(0, |end| end + 1);
            *read += whole;
            found.extend(find_suspicions(&new[..whole]).map(|what| (host.clone(), what)));
        }
        found
    }
}

fn find_suspicions(log: &str) -> impl Iterator<Item = String> {
    log.lines().filter_map(|line| {
        let mut kinds = SUSPICION_PATTERNS.iter();
        let (_, what) = kinds.find(|(pattern, _)| line.contains(pattern))?;
        Some(format!("{what}: {}", line.trim()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_suspicions_in_daemon_log() {
        let log = "12:00:00Z  INFO vip_monitor_5000 on n1: OK (2 ms)\n12:00:01Z  INFO heartbeat timed out for node n2\n\
                   12:00:02Z  INFO became DC in term 4\n";
        let found: Vec<String> = find_suspicions(log).collect();
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found[0].starts_with("a node was declared unresponsive"));
        assert!(found[1].starts_with("an election"));
    }

    /// Rewording one of these log messages requires updating `SUSPICION_PATTERNS`.
    #[test]
    fn suspicion_patterns_exist_in_daemon_sources() {
        let src = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let mut folders = vec![src.clone()];
        let mut text = String::new();
        while let Some(folder) = folders.pop() {
            for entry in std::fs::read_dir(folder).unwrap() {
                let path = entry.unwrap().path();
                if path.is_dir() && path != src.join("lab") {
                    folders.push(path);
                } else if path.extension().is_some_and(|end| end == "rs") {
                    text += &std::fs::read_to_string(path).unwrap();
                }
            }
        }
        for (pattern, _) in SUSPICION_PATTERNS {
            assert!(
                text.contains(pattern),
                "no log message contains \"{pattern}\""
            );
        }
    }
}
