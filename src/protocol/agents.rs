//! Bundled agents, embedded in the binary, and their installation on disk.
//!
//! ```text
//!   DIR/ocf/systole/Dummy ...     resource agents of provider `systole`
//!   DIR/ocf/systole/IPaddr2 ...   symlinks to this binary, which dispatches on its name
//!   DIR/fence/fence_hook ...      fence agents
//!   DIR/fence/fence_sbd           symlink to this binary, used if Debian's is not installed
//!   DIR/alert/alert_file ...      alert agents
//!   DIR/alert/alert_mail          symlink to this binary
//! ```

use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

/// Resource agents that are scripts: name and text.
pub const OCF: [(&str, &str); 12] = [
    ("Dummy", include_str!("../../agents/ocf/systole/Dummy")),
    (
        "HealthCPU",
        include_str!("../../agents/ocf/systole/HealthCPU"),
    ),
    (
        "HealthIOWait",
        include_str!("../../agents/ocf/systole/HealthIOWait"),
    ),
    (
        "HealthSMART",
        include_str!("../../agents/ocf/systole/HealthSMART"),
    ),
    (
        "Stateful",
        include_str!("../../agents/ocf/systole/Stateful"),
    ),
    (
        "attribute",
        include_str!("../../agents/ocf/systole/attribute"),
    ),
    ("counter", include_str!("../../agents/ocf/systole/counter")),
    (
        "hostconfig",
        include_str!("../../agents/ocf/systole/hostconfig"),
    ),
    ("ping", include_str!("../../agents/ocf/systole/ping")),
    (
        "portcheck",
        include_str!("../../agents/ocf/systole/portcheck"),
    ),
    ("process", include_str!("../../agents/ocf/systole/process")),
    (
        "provider",
        include_str!("../../agents/ocf/systole/provider"),
    ),
];

/// Fence agents: name and text.
pub const FENCE: [(&str, &str); 2] = [
    ("fence_hook", include_str!("../../agents/fence/fence_hook")),
    ("fence_pids", include_str!("../../agents/fence/fence_pids")),
];

/// Alert agents that are scripts: name and text.
pub const ALERT: [(&str, &str); 3] = [
    ("alert_file", include_str!("../../agents/alert/alert_file")),
    (
        "alert_notify",
        include_str!("../../agents/alert/alert_notify"),
    ),
    (
        "alert_webhook",
        include_str!("../../agents/alert/alert_webhook"),
    ),
];

/// Resource agents built into this binary and invoked through a symlink.
pub const NATIVE: [&str; 11] = [
    "Addresses",
    "Director",
    "IPaddr2",
    "Routes",
    "VirtualServer",
    "check",
    "ethmonitor",
    "linkmonitor",
    "notify",
    "postgresql",
    "vrrp",
];

/// Whether a bundled agent runs a service of the user's, in the agent's own cgroup.
pub fn runs_child(kind: &str) -> bool {
    matches!(kind, "process" | "postgresql")
}

/// Whether a bundled agent also starts processes in its monitors and notifications.
pub fn repairs_service(kind: &str) -> bool {
    kind == "postgresql"
}

/// Alert agents built into this binary.
pub const NATIVE_ALERT: [&str; 1] = ["alert_mail"];

/// Fence agents built into this binary.
pub const NATIVE_FENCE: [&str; 1] = ["fence_sbd"];

/// An agent could not be installed.
#[derive(Debug, thiserror::Error)]
#[error("failed to install agent {}: {error}", .path.display())]
pub struct InstallError {
    path: PathBuf,
    error: io::Error,
}

/// Installs all agents under `dir`, with symlinks to `program` for the built-in ones. Existing
/// files are replaced atomically, so running agents are unaffected.
pub fn install(dir: &Path, program: &Path) -> Result<(), InstallError> {
    let (ocf, fence) = (dir.join("ocf/systole"), dir.join("fence"));
    let alert = dir.join("alert");
    for dir in [&ocf, &fence, &alert] {
        std::fs::create_dir_all(dir).map_err(install_error_at(dir))?;
    }
    for (name, text) in OCF {
        write(&ocf.join(name), text)?;
    }
    for (name, text) in FENCE {
        write(&fence.join(name), text)?;
    }
    for (name, text) in ALERT {
        write(&alert.join(name), text)?;
    }
    for name in NATIVE {
        link(&ocf.join(name), program)?;
    }
    for name in NATIVE_ALERT {
        link(&alert.join(name), program)?;
    }
    for name in NATIVE_FENCE {
        link(&fence.join(name), program)?;
    }
    Ok(())
}

fn write(path: &Path, text: &str) -> Result<(), InstallError> {
    // Skip unchanged files, so that a normal daemon start writes nothing.
    if std::fs::read(path).is_ok_and(|old| old == text.as_bytes()) {
        return Ok(());
    }
    let new = path.with_extension("new");
    std::fs::write(&new, text).map_err(install_error_at(&new))?;
    std::fs::set_permissions(&new, std::fs::Permissions::from_mode(0o755))
        .map_err(install_error_at(&new))?;
    std::fs::rename(&new, path).map_err(install_error_at(path))
}

fn link(path: &Path, program: &Path) -> Result<(), InstallError> {
    if std::fs::read_link(path).is_ok_and(|old| old == program) {
        return Ok(());
    }
    let new = path.with_extension("new");
    let _ = std::fs::remove_file(&new);
    symlink(program, &new).map_err(install_error_at(&new))?;
    std::fs::rename(&new, path).map_err(install_error_at(path))
}

fn install_error_at(path: &Path) -> impl FnOnce(io::Error) -> InstallError {
    let path = path.to_path_buf();
    |error| InstallError { path, error }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executor::agent::metadata;

    #[test]
    fn installed_agents_have_valid_metadata() {
        let dir = tempfile::tempdir().expect("temporary directory");
        // The last release installed a script there.
        let check = dir.path().join("ocf/systole/check");
        std::fs::create_dir_all(dir.path().join("ocf/systole")).expect("writable");
        std::fs::write(&check, "#!/bin/sh\n").expect("writable");
        install(dir.path(), Path::new("/bin/true")).expect("writable");
        install(dir.path(), Path::new("/bin/true")).expect("installation is idempotent");
        for (name, text) in OCF.into_iter().chain(FENCE) {
            let start = text.find("<?xml").expect("metadata");
            let end = text.find("\nXML\n").expect("the end of metadata");
            let parsed =
                metadata::parse(&text[start..end]).unwrap_or_else(|e| panic!("{name}: {e}"));
            assert!(
                parsed.actions.iter().any(|action| action == "monitor"),
                "{name}"
            );
            assert!(!text.contains("[["), "{name} must use only POSIX sh syntax");
        }
        for (name, text) in ALERT {
            let start = text.find("<?xml").expect("metadata");
            let end = text.find("\nXML\n").expect("the end of metadata");
            let parsed =
                metadata::parse(&text[start..end]).unwrap_or_else(|e| panic!("{name}: {e}"));
            for parameter in parsed.parameters {
                let used = format!("${{{}", parameter.name);
                let plain = format!("${}", parameter.name);
                assert!(text.contains(&used) || text.contains(&plain), "{name}");
                let spellings = [
                    format!("{},", parameter.name),
                    format!(" {} ", parameter.name),
                ];
                assert!(
                    spellings.iter().any(|spelling| text.contains(spelling)),
                    "the help text of {name} does not mention {}",
                    parameter.name
                );
            }
            assert!(!text.contains("[["), "{name} must use only POSIX sh syntax");
        }
        let link = std::fs::read_link(check).expect("a link");
        assert_eq!(link, Path::new("/bin/true"));
    }
}
