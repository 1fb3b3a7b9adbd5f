//! `PCMK_node_start_state`: puts a node that starts into standby, or takes it out.

use std::path::{Path, PathBuf};
use std::time::Duration;

use systole_admin::{access, failure::Failure, ops::node};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

const VARIABLE: &str = "PCMK_node_start_state";

/// Applies the setting, and holds the executor's output back until then. Nothing starts on a node
/// without the results of its probes.
pub(super) fn apply<T: Send + 'static>(
    socket: PathBuf,
    name: String,
    output: UnboundedReceiver<T>,
) -> UnboundedReceiver<T> {
    let is_standby = match &*std::env::var(VARIABLE).unwrap_or_default().to_lowercase() {
        "standby" => true,
        "online" => false,
        "" | "default" => return output,
        other => {
            tracing::warn!("{VARIABLE}={other} is ignored; use standby, online or default");
            return output;
        }
    };
    tracing::info!("{VARIABLE} sets this node's standby to {is_standby}");
    hold_until(output, move || {
        set_standby(&socket, &name, is_standby).is_ok()
    })
}

/// Holds a channel's messages back until a blocking attempt has succeeded.
pub(super) fn hold_until<T: Send + 'static>(
    mut output: UnboundedReceiver<T>,
    attempt: impl Fn() -> bool + Clone + Send + 'static,
) -> UnboundedReceiver<T> {
    let (sender, delayed) = unbounded_channel();
    tokio::spawn(async move {
        while !matches!(tokio::task::spawn_blocking(attempt.clone()).await, Ok(true)) {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }

        while output
            .recv()
            .await
            .is_some_and(|it| sender.send(it).is_ok())
        {}
    });
    delayed
}

fn set_standby(socket: &Path, name: &str, is_on: bool) -> Result<bool, Failure> {
    let mut access = access::connect_to_socket(socket.to_owned());
    // Without quorum, the node would see its own copy of the CIB, which may be out of date.
    if !access.whole()?.1.is_some_and(|it| it.quorate) {
        return Err(Failure::new(crate::terms::CrmExit::QUORUM, "no quorum"));
    }
    node::ensure_node_exists(&mut *access, name)?;
    access.comment_on(VARIABLE);
    node::set_permanent_standby(&mut *access, &[name.to_owned()], is_on)
}
