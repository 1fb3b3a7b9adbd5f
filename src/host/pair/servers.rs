//! Keeps the virtual servers of the balancer process equal to those of the file.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::watch;

use super::log::log;
use crate::net::nf_tables::NfTables;
use crate::ocf::{Env, action_env};
use crate::process::{self, ProcessExit, ProcessSpec};
use crate::terms::OcfExit;

const MONITOR_INTERVAL: Duration = Duration::from_secs(5);

/// Parameters by resource id.
pub(super) type Servers = BTreeMap<String, Env>;

/// Runs until the sender is dropped. The file `list` tells the next process what this one has started.
pub(super) async fn run(base: Env, list: PathBuf, mut changes: watch::Receiver<Servers>) {
    let mut known: Servers = std::fs::read(&list)
        .ok()
        .and_then(|it| serde_json::from_slice(&it).ok())
        .unwrap_or_default();
    let mut errors = BTreeMap::new();
    loop {
        let wanted = changes.borrow_and_update().clone();
        let obsolete = |id: &str, old: &Env| {
            wanted.get(id).is_none_or(|new| {
                ["address", "network_namespace"]
                    .iter()
                    .any(|it| new.get(*it) != old.get(*it))
            })
        };
        let stops = known
            .iter()
            .filter(|it| obsolete(it.0, it.1))
            .map(|(id, it)| act("stop", &base, id, it));
        let mut failed: BTreeMap<_, _> = join_all(stops).await.into_iter().flatten().collect();
        let others = wanted.iter().map(|(id, it)| {
            let is_current = known.get(id) == Some(it) && !errors.contains_key(id);
            act(if is_current { "monitor" } else { "start" }, &base, id, it)
        });
        failed.extend(join_all(others).await.into_iter().flatten());
        if known != wanted {
            known.retain(|id, _| failed.contains_key(id));
            known.extend(wanted);
            let _ = std::fs::write(&list, serde_json::to_vec(&known).unwrap_or_default());
        }
        for (id, why) in failed.iter().filter(|it| errors.get(it.0) != Some(it.1)) {
            log(&format!("virtual server {id}: {why}"));
        }
        errors = failed;
        tokio::select! {
            changed = changes.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(MONITOR_INTERVAL) => {}
            Some(()) = await_firewall_change(known.len()) => {}
        }
    }
}

/// A firewall reload removes the tables. The interval grows with the cost of checking them all.
async fn await_firewall_change(servers: usize) -> Option<()> {
    let mut netlink = (servers > 0).then(NfTables::open)?.ok()?;
    let before = netlink.generation().ok()?;
    while netlink.generation().ok()? == before {
        tokio::time::sleep(Duration::from_millis(100 + 10 * servers as u64)).await;
    }
    Some(())
}

/// Returns the id and the reason if the action fails.
async fn act(action: &str, base: &Env, id: &str, params: &Env) -> Option<(String, String)> {
    let env = action_env(base, id, params);
    let why = match crate::balance::run_in_process(action, &env).await {
        Some(Ok(OcfExit::OK)) => return None,
        Some(Ok(_)) => "it is not running".to_owned(),
        Some(Err(error)) => error.reason,
        None => {
            let mut spec = ProcessSpec::new("/proc/self/exe")
                .arg("agent")
                .arg("VirtualServer")
                .arg(action);
            spec.env = env
                .iter()
                .map(|(name, value)| (name.into(), value.into()))
                .collect();
            let output = process::run(
                spec.timeout(Duration::from_secs(20)),
                std::future::pending(),
            )
            .await;
            (output.how != ProcessExit::Exited(0)).then(|| output.stderr.text())?
        }
    };
    Some((id.to_owned(), why))
}
