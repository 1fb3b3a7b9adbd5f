//! The agent `ocf:systole:linkmonitor`, which publishes the state of an interface as a node
//! attribute. A watcher process follows netlink events, so a rule on the attribute reacts at once.
//! A link that is down only changes the attribute and is never reported as a resource failure.
//!
//! The watcher also reports the virtual addresses that disappear from its interface; see
//! [`super::loss`].

use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::{FutureExt, StreamExt};
use netlink_packet_core::NetlinkPayload;
use netlink_packet_route::RouteNetlinkMessage;
use rtnetlink::MulticastGroup;
use rustix::process::{Pid, Signal};
use tokio::time::Instant;

use super::{loss, state_files};
use crate::net::NetworkSnapshot;
use crate::net::link::RouteNetlink;
use crate::ocf::{self, Env, OcfError, OcfMetadata, parameter};
use crate::process::{self, ProcessExit, ProcessSpec};
use crate::terms::OcfExit;

pub(super) const METADATA: OcfMetadata = OcfMetadata {
    name: "linkmonitor",
    short: "Sets a node attribute from the state of an interface",
    long: "Keeps a node attribute at 1 while an interface exists, is up and has carrier, and at 0 \
           otherwise. Changes come from kernel events. Clone the resource and use the attribute in \
           a location rule.",
    parameters: &[
        parameter(
            "interface",
            "string",
            None,
            "Network interface",
            "The interface to watch. It need not exist yet.",
        )
        .required(),
        parameter(
            "attribute",
            "string",
            None,
            "Node attribute",
            "Name of the node attribute. Defaults to carrier- followed by the interface name.",
        ),
        parameter(
            "network_namespace",
            "string",
            None,
            "Network namespace",
            "Name of the network namespace (as in `ip netns`) that has the interface.",
        ),
    ],
    actions: &[
        ("start", r#"timeout="20s""#),
        ("stop", r#"timeout="20s""#),
        ("monitor", r#"timeout="20s" interval="30s" depth="0""#),
        ("meta-data", r#"timeout="5s""#),
        ("validate-all", r#"timeout="20s""#),
    ],
    own: &["watch"],
};

/// The same agent under the name `ethmonitor`, the resource type that `crm import` generates for
/// keepalived's `track_interface`.
pub(super) const ETHMONITOR_METADATA: OcfMetadata = OcfMetadata {
    name: "ethmonitor",
    long: "Another name for ocf:systole:linkmonitor. crm import generates it for keepalived's \
           track_interface.",
    ..METADATA
};

/// Interval at which an unchanged value is published again, in case the attribute was lost.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const TOOL_TIMEOUT: Duration = Duration::from_secs(5);

struct LinkParams<'e> {
    interface: &'e str,
    attribute: String,
}

fn param<'e>(env: &'e Env, name: &str) -> Option<&'e str> {
    let value = env.get(&format!("OCF_RESKEY_{name}"))?.trim();
    (!value.is_empty()).then_some(value)
}

fn parse_params(env: &Env) -> Result<LinkParams<'_>, OcfError> {
    let interface = param(env, "interface").ok_or_else(|| {
        OcfError::config("parameter interface: missing; set it, for example interface=eth0")
    })?;
    let attribute =
        param(env, "attribute").map_or_else(|| format!("carrier-{interface}"), str::to_owned);
    ocf::check_attribute_name("attribute", &attribute)?;
    Ok(LinkParams {
        interface,
        attribute,
    })
}

pub(super) fn run(action: &str, env: &Env) -> Result<OcfExit, OcfError> {
    let path = lock_path(env);
    let failed =
        |e: io::Error| OcfError::error(format!("failed to {action} the link watcher: {e}"));
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(failed)?;
    let result = match action {
        "validate-all" => return parse_params(env).map(|_| OcfExit::OK),
        "monitor" | "status" => return Ok(monitor(env)),
        "stop" => runtime.block_on(stop(env, &path)),
        "watch" => runtime.block_on(watch(env, &parse_params(env)?)),
        _ => {
            let params = parse_params(env)?;
            // The watcher inherits the namespace.
            if let Some(namespace) = param(env, "network_namespace") {
                ocf::enter_namespace(namespace)?;
            }
            runtime.block_on(start(env, &params, &path))
        }
    };
    result.map(|()| OcfExit::OK).map_err(failed)
}

/// Checks that the watcher is running.
pub(crate) fn monitor(env: &Env) -> OcfExit {
    match is_locked(&lock_path(env)) {
        true => OcfExit::OK,
        false => OcfExit::NOT_RUNNING,
    }
}

/// Returns the file that the watcher keeps locked. It contains the watcher's process id.
fn lock_path(env: &Env) -> PathBuf {
    let name = loss::resource_name(env).unwrap_or("default");
    ocf::state_dir(env).join("systole-linkmonitor").join(name)
}

fn is_locked(path: &Path) -> bool {
    File::open(path)
        .is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

async fn start(env: &Env, params: &LinkParams<'_>, path: &Path) -> io::Result<()> {
    if is_locked(path) {
        return Ok(());
    }
    // Publish before returning, so that resources ordered after this one see the value. If
    // publishing fails, the watcher retries it.
    let netlink = RouteNetlink::connect().map_err(io::Error::other)?;
    let snapshot = netlink.snapshot(None).await.map_err(io::Error::other)?;
    publish(env, params, is_usable(&snapshot, params.interface)).await;
    state_files::create_parent(path)?;
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(path)?;
    file.lock()?;
    // The watcher holds the lock through its standard input until it exits.
    let mut command = ocf::background_command(METADATA.name, &["watch"]);
    let watcher = command.stdin(file.try_clone()?).spawn()?.id();
    write!(file, "{watcher}")
}

async fn stop(env: &Env, path: &Path) -> io::Result<()> {
    while is_locked(path) {
        let pid = fs::read_to_string(path)?.parse().ok();
        let pid = pid.and_then(Pid::from_raw).ok_or_else(|| {
            io::Error::other(format!("{} contains no process id", path.display()))
        })?;
        // The watcher may have exited since the lock was tested.
        let _ = rustix::process::kill_process(pid, Signal::KILL);
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    if let Ok(params) = parse_params(env) {
        // Outside a cluster there is no attribute to remove.
        run_tool(env, "attrd_updater", &["-n", &params.attribute, "-D"]).await;
    }
    Ok(())
}

/// Main loop of the watcher.
async fn watch(env: &Env, params: &LinkParams<'_>) -> io::Result<()> {
    ocf::detach_session();
    let groups = [
        MulticastGroup::Link,
        MulticastGroup::Ipv4Ifaddr,
        MulticastGroup::Ipv6Ifaddr,
    ];
    let (connection, _handle, events) = rtnetlink::new_multicast_connection(&groups)?;
    tokio::spawn(connection);
    // Ignore `NewAddress` events, because every lease renewal causes one.
    let mut events = events.filter(|(message, _)| {
        std::future::ready(!matches!(
            message.payload,
            NetlinkPayload::InnerMessage(RouteNetlinkMessage::NewAddress(_))
        ))
    });
    let netlink = RouteNetlink::connect().map_err(io::Error::other)?;
    let (mut published, mut due) = (None, Instant::now());
    loop {
        let state = read_state(&netlink, params.interface).await;
        if state != published || Instant::now() >= due {
            published = match state {
                Some(state) => publish(env, params, state).await.then_some(state),
                None => None,
            };
            due = Instant::now() + published.map_or(RETRY_INTERVAL, |_| REFRESH_INTERVAL);
        }
        // Report lost addresses only while the link is up. While it is down, the location rule on
        // the attribute already stops the address resources.
        if let (Some(true), Some(node)) = (state, param(env, "CRM_meta_on_node")) {
            for resource in loss::take_lost(env, &netlink, params.interface).await {
                let args = ["--fail", "--resource", &resource, "--node", node];
                // If this fails, the resource's next monitor finds the loss.
                run_tool(env, "crm_resource", &args).await;
            }
        }
        if let Ok(None) = tokio::time::timeout_at(due, events.next()).await {
            return Err(io::Error::other("the netlink socket was closed"));
        }
        // Events come in bursts; one reading covers them all.
        while let Some(Some(_)) = events.next().now_or_never() {}
    }
}

/// Reads whether the interface is usable. A netlink dump may miss an entry while links change, so
/// the interface counts as unusable only if two dumps agree.
async fn read_state(netlink: &RouteNetlink, interface: &str) -> Option<bool> {
    for _ in 0..2 {
        if is_usable(&netlink.snapshot(None).await.ok()?, interface) {
            return Some(true);
        }
    }
    Some(false)
}

fn is_usable(snapshot: &NetworkSnapshot, interface: &str) -> bool {
    let link = snapshot.find_link(interface);
    link.is_some_and(|link| link.up && link.carrier)
}

async fn publish(env: &Env, params: &LinkParams<'_>, is_up: bool) -> bool {
    let value = if is_up { "1" } else { "0" };
    run_tool(
        env,
        "attrd_updater",
        &["-n", &params.attribute, "-U", value],
    )
    .await
}

/// Runs a cluster tool from the agent's `PATH`. Returns whether it succeeded.
async fn run_tool(env: &Env, name: &str, args: &[&str]) -> bool {
    let path = env.get("PATH").map_or("/usr/sbin:/usr/bin", String::as_str);
    let mut tools = path.split(':').map(|dir| Path::new(dir).join(name));
    let Some(tool) = tools.find(|tool| tool.is_file()) else {
        return false;
    };
    let spec = ProcessSpec::new(tool).timeout(TOOL_TIMEOUT);
    let spec = args.iter().fold(spec, |spec, arg| spec.arg(arg));
    let spec = env.iter().fold(spec, |spec, (k, v)| spec.env(k, v));
    process::run(spec, std::future::pending()).await.how == ProcessExit::Exited(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::LinkInfo;

    #[test]
    fn interface_must_exist_be_up_and_have_carrier() {
        let snapshot = |up, carrier| NetworkSnapshot {
            links: vec![LinkInfo {
                name: "eth0".to_owned(),
                up,
                carrier,
                ..LinkInfo::default()
            }],
            ..NetworkSnapshot::default()
        };
        assert!(is_usable(&snapshot(true, true), "eth0"));
        assert!(!is_usable(&snapshot(true, true), "eth1"));
        assert!(!is_usable(&snapshot(true, false), "eth0"));
        assert!(!is_usable(&snapshot(false, true), "eth0"));
    }
}
