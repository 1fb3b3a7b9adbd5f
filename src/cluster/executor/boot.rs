//! Clears runtime state after a reboot. Agents assume that their state files do not survive a
//! reboot: `Dummy` and many others report "running" as long as their state file exists. Recorded
//! PIDs are also stale after a reboot. Both kinds of file are stored on disk, so the first process
//! to start after a boot empties their directories.

use std::fs;
use std::io;
use std::path::Path;

/// The kernel generates a new id at each boot.
const BOOT_ID_PATH: &str = "/proc/sys/kernel/random/boot_id";

/// Empties the directories if the machine has rebooted since the last call. `boot_id_file` stores
/// the boot id seen by the last call. If that file is missing, the directories are kept, because
/// running resources may need their contents.
pub(super) fn clear_after_reboot(dirs: &[&Path], boot_id_file: &Path) -> io::Result<()> {
    clear_if_boot_id_differs(dirs, boot_id_file, fs::read_to_string(BOOT_ID_PATH)?.trim())
}

fn clear_if_boot_id_differs(dirs: &[&Path], boot_id_file: &Path, boot: &str) -> io::Result<()> {
    match fs::read_to_string(boot_id_file) {
        Ok(last) if last == boot => return Ok(()),
        Ok(_) => {
            for dir in dirs {
                fs::remove_dir_all(dir)?;
                fs::create_dir_all(dir)?;
            }
        }
        Err(e) if e.kind() == io::ErrorKind::NotFound => {}
        Err(e) => return Err(e),
    }
    fs::write(boot_id_file, boot)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_files_are_removed_only_after_reboot() {
        let dir = tempfile::tempdir().unwrap();
        let (rsctmp, boot_id_file) = (dir.path().join("rsctmp"), dir.path().join("boot-id"));
        let state = rsctmp.join("deep/dummy.state");
        fs::create_dir_all(rsctmp.join("deep")).unwrap();
        fs::write(&state, "").unwrap();
        clear_if_boot_id_differs(&[&rsctmp], &boot_id_file, "one").unwrap();
        assert!(
            state.exists(),
            "without a stored boot id, state files are kept"
        );
        clear_if_boot_id_differs(&[&rsctmp], &boot_id_file, "one").unwrap();
        assert!(state.exists(), "a daemon restart keeps state files");
        clear_if_boot_id_differs(&[&rsctmp], &boot_id_file, "two").unwrap();
        assert!(!state.exists() && rsctmp.is_dir());
    }
}
