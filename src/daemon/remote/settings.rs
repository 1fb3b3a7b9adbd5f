//! Pings a remote node, and keeps it informed of the configuration that concerns it.

use tokio::sync::mpsc::WeakSender;

use crate::cib::Cib;
use crate::managed_units;
use crate::node::loss_timeout_ms;
use crate::presence::Timing;
use crate::raft::Raft;
use crate::rpc::{self, RemoteSettings, SilenceLimit, ToRemote};
use crate::terms::NodeName;

/// Monitors number their pings from 1, so the response to this one completes none.
const KEEPALIVE: ToRemote = ToRemote::Poke(0);

/// Runs until the connection's sender is dropped.
pub(super) async fn follow(
    raft: Raft,
    node: NodeName,
    out: WeakSender<ToRemote>,
    silence_limit: SilenceLimit,
) {
    let send = |message| Some(out.upgrade()?.try_send(message).is_ok());
    let pings = async {
        loop {
            tokio::time::sleep(rpc::REMOTE_PING_INTERVAL).await;
            if send(KEEPALIVE).is_none() {
                return;
            }
        }
    };
    let updates = async {
        let (mut read, mut sent): (Option<Cib>, _) = (None, None);
        loop {
            let cib = raft.local().cib.clone();
            if read.as_ref().map(Cib::configuration) != Some(cib.configuration()) {
                let (input, node) = (cib.clone(), node.clone());
                let settings = tokio::task::spawn_blocking(move || settings_for(&input, &node));
                let Ok(settings) = settings.await else { return };
                silence_limit.set_ms(settings.silence_limit_ms);
                // If the queue is full, the next round retries.
                if sent.as_ref() == Some(&settings)
                    || send(ToRemote::Settings(settings.clone())) == Some(true)
                {
                    (read, sent) = (Some(cib), Some(settings));
                }
            }
            tokio::time::sleep(rpc::REMOTE_PING_INTERVAL).await;
        }
    };
    tokio::select! {
        () = pings => {}
        () = updates => {}
    }
}

fn settings_for(cib: &Cib, node: &NodeName) -> RemoteSettings {
    RemoteSettings {
        silence_limit_ms: rpc::remote_silence_limit_ms(loss_timeout_ms(cib, &Timing::NORMAL)),
        exclusive_units: managed_units::exclusive_units(cib, node.as_str()),
    }
}
