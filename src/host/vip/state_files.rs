//! Where the agent keeps the state of an address.

use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::param::VipParams;
use crate::ocf::{self, Env};

/// Creates the private directory of a state file.
pub(super) fn create_parent(path: &Path) -> io::Result<()> {
    let parent = path.parent().unwrap_or(Path::new("/"));
    let mut directory = fs::DirBuilder::new();
    directory.recursive(true).mode(0o700).create(parent)
}

/// Like [`base_path`], for a list of addresses.
pub(super) fn list_path(env: &Env) -> PathBuf {
    let state = ocf::state_dir(env).display();
    let instance = env.get("OCF_RESOURCE_INSTANCE").map_or("default", |it| it);
    format!("{state}/systole-IPaddr2/list-{instance}").into()
}

/// Returns the path from which the names of an address's state files derive.
pub(super) fn base_path(env: &Env, param: &VipParams) -> Option<PathBuf> {
    let state = ocf::state_dir(env);
    let mut name = param.address.ip.to_string();
    if let (true, Some(nic)) = (param.address.is_link_local(), &param.address.nic) {
        name = format!("{name}%{nic}");
    }
    if let Some(namespace) = &param.namespace {
        name = format!("{name}@{namespace}");
    }
    state
        .is_absolute()
        .then(|| state.join("systole-IPaddr2").join(name))
}
