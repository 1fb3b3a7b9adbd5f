//! Detects addresses that another program has removed. A running resource leaves a record, which
//! the link watcher compares with the kernel's state after each event. The watcher only reports a
//! loss: adding the address back is the cluster's decision.

use std::fs;
use std::net::IpAddr;
use std::path::PathBuf;

use super::param::VipParams;
use super::state_files;
use crate::net::link::{self, RouteNetlink};
use crate::ocf::{self, Env};

/// Returns the name of the resource, without a clone instance number.
pub(super) fn resource_name(env: &Env) -> Option<&str> {
    env.get("OCF_RESOURCE_INSTANCE")?.split(':').next()
}

/// Returns the directory of the records for this action's network namespace.
fn directory(env: &Env) -> PathBuf {
    let state = ocf::state_dir(env).display();
    let namespace = env.get("OCF_RESKEY_network_namespace");
    let namespace = namespace.map_or("", |name| name.trim());
    PathBuf::from(format!("{state}/systole-IPaddr2/watched@{namespace}"))
}

/// Records that the address is expected on `interface`, if the resource has `watch=true`.
pub(super) fn record(env: &Env, param: &VipParams, interface: &str) {
    let Some(name) = resource_name(env).filter(|_| param.watch) else {
        return forget(env);
    };
    let path = directory(env).join(name);
    let text = format!("{} {interface}\n", param.address.ip);
    // If the record cannot be written, the next monitor still detects a lost address.
    drop(state_files::create_parent(&path).and_then(|()| fs::write(&path, text)));
}

/// Removes the record. Call this before removing the address.
pub(super) fn forget(env: &Env) {
    if let Some(name) = resource_name(env) {
        drop(fs::remove_file(directory(env).join(name)));
    }
}

/// Returns the resources whose address is missing from `interface`, and removes their records.
pub(super) async fn take_lost(env: &Env, netlink: &RouteNetlink, interface: &str) -> Vec<String> {
    let entries = fs::read_dir(directory(env)).into_iter().flatten().flatten();
    let mut missing: Vec<(fs::DirEntry, IpAddr)> = entries
        .filter_map(|entry| {
            let text = fs::read_to_string(entry.path()).ok()?;
            let (ip, on) = text.strip_suffix('\n')?.split_once(' ')?;
            Some((entry, ip.parse().ok().filter(|_| on == interface)?))
        })
        .collect();
    // Confirm a loss with a second netlink dump, because a dump may miss an entry. Hold the address
    // removal lock for that dump, because removing a subnet's primary address briefly removes its
    // secondaries too.
    for is_confirmation in [false, true] {
        if missing.is_empty() {
            break;
        }
        let _lock = is_confirmation.then(link::lock);
        let Ok(snapshot) = netlink.snapshot(None).await else {
            return Vec::new();
        };
        let index = snapshot.find_link(interface).map(|link| link.index);
        missing.retain(|(_, ip)| {
            let mut addresses = snapshot.addresses.iter();
            !addresses.any(|it| it.ip == *ip && Some(it.link) == index)
        });
    }
    // A record that is gone by now belongs to a resource that is stopping.
    missing.retain(|(entry, _)| fs::remove_file(entry.path()).is_ok());
    let names = missing.into_iter().map(|(entry, _)| entry.file_name());
    names.filter_map(|name| name.into_string().ok()).collect()
}
