//! Resource usage of processes.

use crate::counts::{MetricFamily, MetricKind};

/// Clock ticks per second in `/proc` (`USER_HZ`), independent of the kernel's tick rate.
const TICKS_PER_SECOND: f64 = 100.0;

/// Resource usage of one process.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Usage {
    /// CPU time since it started.
    pub cpu_s: f64,
    /// Resident memory.
    pub resident_bytes: f64,
    /// Open file descriptors; `None` if this user may not list them.
    pub open_files: Option<usize>,
}

impl Usage {
    /// Returns the usage of this process.
    pub fn current_process() -> Option<Self> {
        Self::for_pid("self")
    }

    /// Returns the usage of a process by PID, as far as this user may see it.
    pub fn for_pid(pid: &str) -> Option<Self> {
        let read = |what: &str| std::fs::read_to_string(format!("/proc/{pid}/{what}")).ok();
        let stat = read("stat")?;
        // Skip the command name, which is in parentheses and may contain any character.
        let (_, fields) = stat.rsplit_once(')')?;
        let fields: Vec<&str> = fields.split_whitespace().collect();
        let ticks = |at: usize| fields.get(at)?.parse::<f64>().ok();
        let status = read("status")?;
        let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let resident = resident.and_then(|text| text.trim().strip_suffix(" kB"));
        let open_files = std::fs::read_dir(format!("/proc/{pid}/fd")).ok();
        Some(Self {
            cpu_s: (ticks(11)? + ticks(12)?) / TICKS_PER_SECOND,
            resident_bytes: resident?.trim().parse::<f64>().ok()? * 1024.0,
            open_files: open_files.map(Iterator::count),
        })
    }

    /// Builds metric families, labelled by process role.
    pub fn families<const N: usize>(all: [(&str, Option<Self>); N]) -> Vec<MetricFamily> {
        let mut cpu = MetricFamily::new(
            "systole_process_cpu_seconds",
            "CPU time used by Systole processes.",
            MetricKind::Counter,
        );
        let mut memory = MetricFamily::gauge(
            "systole_process_resident_memory_bytes",
            "Resident memory of Systole processes.",
        );
        let mut files = MetricFamily::gauge(
            "systole_process_open_fds",
            "Number of open file descriptors of Systole processes.",
        );
        for (process, usage) in all {
            let Some(usage) = usage else { continue };
            let labels = [("process", process)];
            cpu.add(&labels, usage.cpu_s);
            memory.add(&labels, usage.resident_bytes);
            if let Some(open) = usage.open_files {
                files.add(&labels, open as f64);
            }
        }
        vec![cpu, memory, files]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_usage_of_own_process() {
        let own = Usage::current_process().expect("/proc/self is readable");
        assert!(own.resident_bytes > 100_000.0, "{own:?}");
        assert!(own.open_files.is_some_and(|open| open > 2), "{own:?}");
        assert_eq!(Usage::for_pid("0"), None);
    }
}
