//! Symlinks that make this binary available under the tool names that users and agents expect.

use std::borrow::Cow;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

/// The crm shell, the scheduler simulator, and the tools in the CLI's dispatch table.
const NAMES: &[&str] = &[
    "crm",
    "crm_simulate",
    "attrd_updater",
    "cibadmin",
    "cibsecret",
    "corosync-cfgtool",
    "corosync-cmapctl",
    "corosync-quorumtool",
    "crm_attribute",
    "crm_diff",
    "crm_error",
    "crm_failcount",
    "crm_master",
    "crm_mon",
    "crm_verify",
    "crm_node",
    "crm_report",
    "crm_resource",
    "crm_rule",
    "crm_ticket",
    "iso8601",
    "crm_shadow",
    "crm_standby",
    "crmadmin",
    "pacemaker-attrd",
    "pacemaker-based",
    "pacemaker-controld",
    "pacemaker-execd",
    "pacemaker-fenced",
    "pacemaker-schedulerd",
    "pacemakerd",
    "stonith_admin",
];

/// Returns all names under which the binary can be invoked.
pub fn names() -> impl Iterator<Item = &'static str> {
    NAMES.iter().copied()
}

/// Adapts a hint to a host on which `crm` is crmsh, which lacks Systole's own commands.
pub fn runnable(hint: &str) -> Cow<'_, str> {
    static HAS_CRMSH: std::sync::LazyLock<bool> = std::sync::LazyLock::new(|| {
        std::env::current_exe()
            .is_ok_and(|own| (own.with_file_name("crm").canonicalize()).is_ok_and(|it| it != own))
    });
    match *HAS_CRMSH {
        true => with_program_name(hint).into(),
        false => hint.into(),
    }
}

fn with_program_name(hint: &str) -> String {
    let mut text = String::new();
    for word in hint.split_inclusive([' ', '`']) {
        if word == "crm " && !text.ends_with("systole ") && !text.ends_with("the ") {
            text.push_str("systole ");
        }
        text.push_str(word);
    }
    text
}

/// The result of creating the links.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LinkReport {
    /// Number of links now in place.
    pub links: usize,
    /// Existing paths that were left alone, with a description of each.
    pub left: Vec<(PathBuf, String)>,
    /// Backups of the files that were replaced.
    pub kept: Vec<PathBuf>,
}

/// Creates all links in `dir`, and creates the directory if needed. Correct links are kept, and
/// links to an old location of this binary are updated. Any other file that has the name of a link
/// is left alone unless `force` is set. With `force`, the file is saved as NAME.saved and then
/// replaced. If NAME.saved exists, NAME.saved.2 is used, and so on. Each link is replaced
/// atomically, so the tool is always available.
///
/// # Errors
/// The error names the link that could not be created.
pub fn create(dir: &Path, program: &Path, force: bool) -> std::io::Result<LinkReport> {
    let with_path = |path: &Path, e: std::io::Error| {
        std::io::Error::new(
            e.kind(),
            format!("failed to create the link {}: {e}", path.display()),
        )
    };
    std::fs::create_dir_all(dir).map_err(|e| with_path(dir, e))?;
    let mut report = LinkReport::default();
    for name in names() {
        let path = dir.join(name);
        let path = path.as_path();
        match inspect_link(path, program).map_err(|e| with_path(path, e))? {
            LinkState::Correct => {}
            LinkState::Absent => symlink(program, path).map_err(|e| with_path(path, e))?,
            LinkState::Stale => replace_with_link(path, program).map_err(|e| with_path(path, e))?,
            LinkState::Foreign(what) if what == DIRECTORY_LABEL || !force => {
                report.left.push((path.to_owned(), what));
                continue;
            }
            LinkState::Foreign(_) => {
                let saved = back_up(path).map_err(|e| with_path(path, e))?;
                replace_with_link(path, program).map_err(|e| with_path(path, e))?;
                report.kept.push(saved);
            }
        }
        report.links += 1;
    }
    Ok(report)
}

const DIRECTORY_LABEL: &str = "a directory";

/// What currently exists at a link's path.
enum LinkState {
    Absent,
    /// A correct link.
    Correct,
    /// A link to another location of this binary, or a dangling link.
    Stale,
    Foreign(String),
}

fn inspect_link(path: &Path, program: &Path) -> std::io::Result<LinkState> {
    let found = match std::fs::symlink_metadata(path) {
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(LinkState::Absent),
        found => found?,
    };
    if found.is_dir() {
        return Ok(LinkState::Foreign(DIRECTORY_LABEL.to_owned()));
    }
    if !found.is_symlink() {
        return Ok(LinkState::Foreign("another program".to_owned()));
    }
    let target = std::fs::read_link(path)?;
    Ok(if target == program {
        LinkState::Correct
    } else if target.file_name() == program.file_name() || !path.exists() {
        LinkState::Stale
    } else {
        LinkState::Foreign(format!("a link to {}", target.display()))
    })
}

/// Atomically replaces `path` with a link.
fn replace_with_link(path: &Path, program: &Path) -> std::io::Result<()> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let temporary = path.with_file_name(format!(".{name}.{}", uuid::Uuid::new_v4()));
    symlink(program, &temporary)?;
    std::fs::rename(&temporary, path).inspect_err(|_| {
        // Remove the temporary link.
        let _ = std::fs::remove_file(&temporary);
    })
}

/// Backs `path` up as `NAME.saved`, adding a number if that name is taken by something else.
fn back_up(path: &Path) -> std::io::Result<PathBuf> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let target = std::fs::read_link(path).ok();
    let mut saved = path.with_file_name(format!("{name}.saved"));
    for number in 2.. {
        let result = match &target {
            Some(target) => symlink(target, &saved),
            None => std::fs::hard_link(path, &saved),
        };
        match result {
            Ok(()) => break,
            Err(e) if e.kind() == std::io::ErrorKind::AlreadyExists => {
                if target.is_some() && std::fs::read_link(&saved).ok() == target {
                    break;
                }
                saved = path.with_file_name(format!("{name}.saved.{number}"));
            }
            Err(e) => return Err(e),
        }
    }
    Ok(saved)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn creates_links_and_leaves_foreign_files_alone() {
        let dir = tempfile::tempdir().expect("create a temporary directory");
        let at = |name: &str| dir.path().join(name);
        let program = Path::new("/opt/new/systole");
        std::fs::write(at("crm_mon"), "theirs").expect("a file");
        std::fs::create_dir(at("crm_node")).expect("create a temporary directory");
        symlink("/bin/sh", at("crm")).expect("a link");
        symlink("/opt/old/systole", at("cibadmin")).expect("a link");
        let report = create(dir.path(), program, false).expect("the links are created");
        let left: Vec<_> = report.left.iter().map(|(path, _)| path.clone()).collect();
        assert_eq!(left, [at("crm"), at("crm_mon"), at("crm_node")]);
        assert_eq!(report.links, names().count() - 3);
        let target = |name: &str| std::fs::read_link(at(name)).ok();
        assert_eq!(target("cibadmin").as_deref(), Some(program));
        assert_eq!(target("crm_resource").as_deref(), Some(program));
        assert_eq!(
            std::fs::read_to_string(at("crm_mon")).expect("a file"),
            "theirs"
        );

        let report = create(dir.path(), program, true).expect("the links are created");
        assert_eq!(report.kept, [at("crm.saved"), at("crm_mon.saved")]);
        assert_eq!(report.left, [(at("crm_node"), DIRECTORY_LABEL.to_owned())]);
        assert_eq!(target("crm_mon").as_deref(), Some(program));
        let saved = std::fs::read_to_string(at("crm_mon.saved")).expect("the backup exists");
        assert_eq!(saved, "theirs");
        let again = create(dir.path(), program, false).expect("existing links are accepted");
        assert_eq!((again.links, again.kept), (names().count() - 1, Vec::new()));

        // Alternate between two binary names while `crm.saved` is already taken.
        let programs = ["systole-1", "systole-2"].map(|name| dir.path().join(name));
        for program in &programs {
            std::fs::write(program, "").expect("a file");
        }
        let [one, two] = &programs;
        create(dir.path(), one, true).expect("the links are created");
        for (program, saved) in [(two, 2), (one, 3), (two, 2), (one, 3)] {
            let report = create(dir.path(), program, true).expect("the links are created");
            let saved = at(&format!("crm.saved.{saved}"));
            assert!(report.kept.contains(&saved), "{:?}", report.kept);
            assert_eq!(target("crm").as_ref(), Some(program));
        }
        let hidden = std::fs::read_dir(dir.path())
            .expect("create a temporary directory")
            .flatten();
        let hidden = hidden.filter(|entry| entry.file_name().to_string_lossy().starts_with('.'));
        assert_eq!(hidden.count(), 0, "no temporary link remains");
    }

    #[test]
    fn hints_name_the_program() {
        assert_eq!(
            with_program_name("crm explain db; see `crm status`, crm_mon or systole crm doctor"),
            "systole crm explain db; see `systole crm status`, crm_mon or systole crm doctor"
        );
    }
}
