//! Finds the address of a resource whose parameters have become invalid.
//!
//! A failed stop gets the node fenced, and a false one lets the address start twice. Each start
//! therefore records the address, which a stop or a monitor uses in place of invalid parameters.

use std::fs;
use std::path::PathBuf;

use super::param::{self, VipParams};
use super::{loss, state_files};
use crate::ocf::{self, Env};

/// The parameters that a stop needs.
const RECORDED: [&str; 5] = ["ip", "nic", "network_namespace", "lvs_support", "drain"];

fn path(env: &Env) -> Option<PathBuf> {
    let state = ocf::state_dir(env).display();
    let name = loss::resource_name(env)?;
    Some(format!("{state}/systole-IPaddr2/started/{name}").into())
}

/// Records the address of a started resource. The start does not depend on the record.
pub(super) fn record(env: &Env) {
    let Some(path) = path(env) else { return };
    let names = RECORDED.map(|name| format!("OCF_RESKEY_{name}"));
    let mut params = env.clone();
    params.retain(|name, _| names.contains(name));
    drop(
        state_files::create_parent(&path)
            .and_then(|()| fs::write(&path, serde_json::to_vec(&params)?)),
    );
}

/// Removes the record of a stopped resource.
pub(super) fn forget(env: &Env) {
    drop(path(env).map(fs::remove_file));
}

/// Returns the address that may be running for this resource, whatever errors its parameters have.
/// Returns `None` if nothing can be running.
pub(super) fn find(env: &Env) -> Option<VipParams> {
    let parse = |env: &Env| param::parse_params(env, true).ok();
    let recorded = || parse(&serde_json::from_slice(&fs::read(path(env)?).ok()?).ok()?);
    // The record may be missing.
    let without_prefix = || {
        let mut env = env.clone();
        let ip = env.get_mut("OCF_RESKEY_ip")?;
        ip.truncate(ip.find('/')?);
        parse(&env)
    };
    recorded().or_else(|| parse(env)).or_else(without_prefix)
}
