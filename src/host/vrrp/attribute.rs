//! Publishes the speaker's state as the node attribute `vrrp-NAME`, for rules and operators, and
//! its detailed status as `#vrrp-NAME`. A separate thread does this, because `attrd_updater` is
//! slow and must not run at the election's priority.

use std::io;
use std::time::Duration;

use tokio::sync::watch;

use super::control::resource_name;
use super::daemon_contact::DaemonContact;
use super::status::SpeakerState;
use crate::clock::{Mono, boot_us};
use crate::ocf::{Env, run_tool};
use crate::process::ProcessOutput;

const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// The detailed status, which no rule reads, is refreshed after this many state updates.
const STATUS_REFRESH_EVERY: u32 = 12;
/// Minimum interval between updates of the detailed status.
const STATUS_MIN_INTERVAL_MS: u64 = 1000;
const ATTRD_UPDATER: &str = "attrd_updater";

/// Starts the thread, which publishes the latest status until the sender is dropped. Each accepted
/// update is recorded in `contact`.
///
/// # Errors
/// Fails if the thread cannot be started.
pub(super) fn spawn_publisher(
    env: &Env,
    contact: DaemonContact,
) -> io::Result<watch::Sender<SpeakerState>> {
    let env = env.clone();
    let (sender, mut statuses) = watch::channel(SpeakerState::default());
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    std::thread::Builder::new()
        .name("attribute".into())
        .spawn(move || {
            runtime.block_on(async {
                let mut changed = statuses.changed().await;
                let (mut published, mut updates, mut next) = (String::new(), 0, Mono::now());
                while changed.is_ok() {
                    let status = statuses.borrow_and_update().clone();
                    // Refresh periodically, since a restarted daemon has lost the attribute.
                    let updated = run_attrd_updater(&env, "", &["-U", &status.state]).await;
                    if updated.is_some() {
                        contact.record(boot_us());
                    }
                    let value = status.value();
                    updates += 1;
                    let is_new = value != published;
                    // Rate-limit the updates. Otherwise, two peers that alternate as master would
                    // cause a cluster-wide write per advert. Skip updates once the speaker stops,
                    // because `stop` removes both attributes and they must not be set again.
                    let is_due = Mono::now() >= next && statuses.has_changed().is_ok();
                    if is_due && (is_new || updates >= STATUS_REFRESH_EVERY) {
                        let succeeded = run_attrd_updater(&env, "#", &["-U", &value])
                            .await
                            .is_some();
                        published = if succeeded { value } else { String::new() };
                        (updates, next) = (0, Mono::now().plus(STATUS_MIN_INTERVAL_MS));
                    }
                    let pause = if is_due || !is_new {
                        REFRESH_INTERVAL
                    } else {
                        next.wait_from(Mono::now())
                    };
                    let next_change = tokio::time::timeout(pause, statuses.changed()).await;
                    changed = next_change.unwrap_or(Ok(()));
                }
            });
        })?;
    Ok(sender)
}

/// Removes both attributes from this node.
pub(super) async fn remove(env: &Env) {
    for prefix in ["", "#"] {
        // Outside a cluster there is no attribute to remove.
        let _ = run_attrd_updater(env, prefix, &["-D"]).await;
    }
}

/// Returns the state attribute of another node.
pub(super) async fn state_on_node(env: &Env, node: &str) -> Option<String> {
    let stdout = run_attrd_updater(env, "", &["-Q", "-N", node])
        .await?
        .stdout
        .text();
    let (_, value) = stdout.split_once("value=\"")?;
    Some(value.split('"').next()?.to_owned())
}

/// Runs `attrd_updater`. `prefix` is the prefix of the attribute name.
async fn run_attrd_updater(env: &Env, prefix: &str, args: &[&str]) -> Option<ProcessOutput> {
    let name = format!("{prefix}vrrp-{}", base_name(env));
    run_tool(
        env,
        ATTRD_UPDATER,
        &[&["-n", name.as_str()][..], args].concat(),
    )
    .await
}

/// Returns the resource name without an instance number: clone instances share one name.
fn base_name(env: &Env) -> &str {
    resource_name(env).split(':').next().unwrap_or_default()
}
