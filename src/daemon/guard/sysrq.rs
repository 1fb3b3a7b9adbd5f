//! Resets or powers off this machine through sysrq.
//!
//! `reboot(2)` is no substitute: it first stops watchdogs and then flushes disks while user space
//! still runs, so a single hung disk keeps a fenced node alive. Without sysrq the guard only stops
//! sending watchdog keepalives.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::thread;
use std::time::Duration;

use super::sbd_state::SelfFenceAction;

const TRIGGER_PATH: &str = "/proc/sysrq-trigger";
/// The inode number of the initial PID namespace (`PROC_PID_INIT_INO` in the kernel).
const INITIAL_PID_NAMESPACE: u64 = 0xEFFF_FFFC;

/// Whether a crash kernel is loaded, so that a crash writes a dump.
pub(super) fn has_crash_kernel() -> bool {
    let loaded = std::fs::read_to_string("/sys/kernel/kexec_crash_loaded");
    loaded.is_ok_and(|loaded| loaded.trim() == "1")
}

/// The sysrq trigger, opened in advance so that using it needs no path lookup or descriptor.
pub(super) struct Sysrq(File);

impl Sysrq {
    /// Opens the trigger. Fails in a container, where it would reset the host, and in unit tests.
    pub(super) fn open() -> io::Result<Self> {
        if cfg!(test) {
            return Err(io::Error::other("unit tests never reset the machine"));
        }
        if std::fs::metadata("/proc/self/ns/pid")?.ino() != INITIAL_PID_NAMESPACE {
            return Err(io::Error::other("the guard runs in a container"));
        }
        File::options().write(true).open(TRIGGER_PATH).map(Self)
    }

    /// Resets, crashes or powers off the machine without syncing anything. A power-off shuts
    /// devices down first and can hang like `reboot(2)`, so it is followed by a reset after
    /// `grace`.
    pub(super) fn self_fence(self, how: SelfFenceAction, grace: Duration) {
        match how {
            SelfFenceAction::Crashdump if has_crash_kernel() => self.send(b'c'),
            SelfFenceAction::Off => {
                // Start the fallback thread first: the power-off may stop the watchdog.
                let fallback = self.0.try_clone().map(Self).and_then(|sysrq| {
                    thread::Builder::new().name("reset".into()).spawn(move || {
                        thread::sleep(grace);
                        sysrq.send(b'b');
                    })
                });
                if fallback.is_ok() {
                    return self.send(b'o');
                }
            }
            SelfFenceAction::Reset | SelfFenceAction::Crashdump => {}
        }
        self.send(b'b');
    }

    /// Resets the machine without syncing anything.
    pub(super) fn reset(&self) {
        self.send(b'b');
    }

    fn send(&self, key: u8) {
        if let Err(e) = (&self.0).write_all(&[key]) {
            tracing::error!(
                path = TRIGGER_PATH,
                error = %e,
                "failed to write to {TRIGGER_PATH}: {e}; waiting for the watchdog"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Self-fences with a temporary file as the trigger, and returns the sysrq keys written to it.
    fn keys(how: SelfFenceAction, count: usize) -> String {
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        let sysrq = Sysrq(file.reopen().expect("the file exists"));
        sysrq.self_fence(how, Duration::from_millis(10));
        for _ in 0..10_000 {
            let keys = std::fs::read_to_string(file.path()).expect("the file exists");
            if keys.len() >= count {
                return keys;
            }
            thread::sleep(Duration::from_millis(5));
        }
        panic!("fewer than {count} keys were written");
    }

    #[test]
    fn a_reset_is_immediate_and_a_power_off_is_backed_by_one() {
        assert_eq!(keys(SelfFenceAction::Reset, 1), "b");
        let off = keys(SelfFenceAction::Off, 2);
        assert!(off.contains('o') && off.contains('b'), "{off}");
    }
}
