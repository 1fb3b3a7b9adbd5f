//! The process of a resource's speaker, which outlives `start` and daemon restarts.

use std::io;

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{oneshot, watch};

use super::attribute;
use super::control::{self, SpeakerRequest};
use super::daemon_contact::DaemonContact;
use super::param::VrrpParams;
use super::script_queue;
use super::speaker::{self, Speaker, SpeakerOwner};
use super::status::SpeakerState;
use crate::clock::boot_us;
use crate::keepalived::notify::NotifyEvent;
use crate::ocf::{self, Env};
use crate::process::script::ScriptQueue;

struct Resource<'a> {
    name: &'a str,
    attribute: watch::Sender<SpeakerState>,
    scripts: &'a ScriptQueue,
    daemon: DaemonContact,
}

impl SpeakerOwner for Resource<'_> {
    fn log(&self, text: &str) {
        log(text);
    }

    fn publish(&self, status: &SpeakerState) {
        self.attribute.send_replace(status.clone());
    }

    fn notify(&self, param: &VrrpParams, event: NotifyEvent) {
        param
            .notify
            .deliver(event, self.name, param.priority, self.scripts, log);
    }

    fn daemon(&self) -> Option<&DaemonContact> {
        Some(&self.daemon)
    }
}

/// Runs the speaker until it is stopped.
///
/// # Errors
/// Fails if the control socket or netlink cannot be opened.
pub(super) async fn run(env: &Env, param: VrrpParams) -> io::Result<()> {
    let (name, daemon) = (control::resource_name(env), DaemonContact::new(boot_us()));
    let attribute = attribute::spawn_publisher(env, daemon.clone())?;
    let scripts = script_queue::start_queue(env, log)?;
    // Raise the priority only now, so that the helper threads and their tools do not inherit it.
    speaker::prioritize_thread(log);
    let (sender, mut requests) = control::channel();
    let (mut terminated, stop) = (signal(SignalKind::terminate())?, sender.clone());
    tokio::spawn(async move {
        terminated.recv().await;
        let _ = stop
            .send((SpeakerRequest::Stop, oneshot::channel().0))
            .await;
    });
    let owner = Resource {
        name,
        attribute,
        scripts: &scripts,
        daemon,
    };
    let ended = Speaker::new(env.clone(), param, owner)?
        .run(false, sender, &mut requests)
        .await?;
    // Dropping the receiver lets the agent's action return. During a move, network clients are
    // waiting for the new speaker, so drop the receiver before running the notify scripts.
    let requests = (!ended.is_moving).then_some(requests);
    let VrrpParams {
        notify, priority, ..
    } = ended.param;
    if notify.is_configured() && ocf::is_node_shutting_down(env).await {
        notify
            .with_stop_fallback()
            .deliver(NotifyEvent::Stop, name, priority, &scripts, log);
    } else if ended.was_master {
        notify.deliver(NotifyEvent::Backup, name, priority, &scripts, log);
    }
    drop(requests);
    scripts.finish().await;
    Ok(())
}

/// Logs to syslog, since this process's output is not read.
fn log(text: &str) {
    let name = std::env::var("OCF_RESOURCE_INSTANCE").unwrap_or_default();
    ocf::syslog(3, "systole-vrrp", &format!("{name}: {text}"));
}
