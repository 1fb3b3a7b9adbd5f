//! A cgroup of its own for each lab.
//!
//! A daemon names its resources' cgroups after the node and the resource, below its own cgroup. All
//! labs use the same host names, so two labs in one cgroup would kill each other's services.

use std::fs;
use std::path::{Path, PathBuf};

use crate::process::ControlGroup;

/// The start of every lab cgroup's directory name.
const PREFIX: &str = "systole-lab-";

/// The cgroup of the current process and its future children. It is left and removed on drop.
pub(super) struct LabCgroup {
    path: PathBuf,
}

impl LabCgroup {
    /// Moves the current process into a new cgroup. Returns `None` if this user cannot create
    /// cgroups, in which case the daemons use none either.
    pub(super) fn enter() -> Option<Self> {
        let name = format!("lab-{}", uuid::Uuid::new_v4().simple());
        let path = ControlGroup::base(&name)?.path().to_owned();
        let cgroup = Self { path };
        move_self_to(&cgroup.path).then_some(cgroup)
    }
}

impl Drop for LabCgroup {
    fn drop(&mut self) {
        let Some(parent) = self.path.parent() else {
            return;
        };
        move_self_to(parent);
        remove_tree(&self.path);
        // Also remove what killed labs have left. One without children may just be starting.
        for sibling in subdirectories(parent) {
            let name = sibling.file_name().unwrap_or_default().to_string_lossy();
            let events = fs::read_to_string(sibling.join("cgroup.events")).unwrap_or_default();
            if name.starts_with(PREFIX)
                && name.len() == self.path.file_name().unwrap_or_default().len()
                && events.contains("populated 0")
                && !subdirectories(&sibling).is_empty()
            {
                remove_tree(&sibling);
            }
        }
    }
}

/// Whether the current process is in a lab's cgroup, so that daemons can contain their resources.
pub(super) fn is_in_lab_cgroup() -> bool {
    fs::read_to_string("/proc/self/cgroup").is_ok_and(|text| text.contains(PREFIX))
}

fn move_self_to(cgroup: &Path) -> bool {
    fs::write(cgroup.join("cgroup.procs"), "0").is_ok()
}

fn subdirectories(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let paths = entries.map(|entry| entry.path());
    paths.filter(|path| path.is_dir()).collect()
}

/// Removes a cgroup and its descendants, as far as they are empty.
fn remove_tree(cgroup: &Path) {
    for child in subdirectories(cgroup) {
        remove_tree(&child);
    }
    drop(fs::remove_dir(cgroup));
}
