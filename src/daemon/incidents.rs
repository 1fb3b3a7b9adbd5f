//! Writes what a node has observed to its `node_state`.

use std::time::Duration;

use systole_admin::analysis::incidents::{Incident, IncidentKind, find_multiple_active};
use tokio::sync::mpsc;

use crate::cib::{Command, Origin};
use crate::clock::wall_s;
use crate::policy::facts::Facts;
use crate::raft::{self, Raft, WriteResponse};

/// Writes to the status section, as this daemon.
pub(super) async fn write_status(raft: &Raft, command: Command) -> Result<(), String> {
    let response = propose(raft, command).await.map_err(|e| e.to_string())?;
    response.outcome.message().map_or(Ok(()), Err)
}

async fn propose(raft: &Raft, command: Command) -> Result<WriteResponse, raft::Error> {
    let me = raft
        .local()
        .members
        .get(&raft.node())
        .map(|it| it.name.to_string());
    let origin = Origin {
        node: me.unwrap_or_default(),
        client: "systole".into(),
        ..Origin::default()
    };
    raft.propose(command.from(origin).at(wall_s())).await
}

/// Whether these are units that have just been added. A package starts its unit on every node.
fn is_adoption(state: &raft::State, incident: &Incident) -> bool {
    const RECENT_S: i64 = 30;
    let recent = || {
        state
            .history
            .entries()
            .filter(|it| wall_s() - it.time_s < RECENT_S)
    };
    let Some(resources) = state.cib.section("resources") else {
        return false;
    };
    // The history names a new group, not its members.
    let added = recent()
        .flat_map(|it| &it.objects)
        .filter(|it| it.how == raft::ObjectChangeKind::Added);
    let added = Vec::from_iter(added.filter_map(|it| resources.find_id(&it.id)));
    incident.resources.iter().all(|id| {
        let mut found = added.iter().filter_map(|it| it.find_id(id));
        found.any(|it| it.get("class") == Some("systemd"))
    })
}

/// Records incidents in order, as soon as the cluster accepts writes.
#[derive(Clone)]
pub(super) struct IncidentRecorder(mpsc::Sender<(IncidentKind, Incident)>);

impl IncidentRecorder {
    const QUEUE_CAPACITY: usize = 16;
    /// A resource that stays active twice is reported again after this time.
    const REPEAT_MS: i64 = 3_600_000;

    pub(super) fn start(raft: Raft) -> Self {
        let (sender, mut queue) = mpsc::channel::<(IncidentKind, Incident)>(Self::QUEUE_CAPACITY);
        tokio::spawn(async move {
            while let Some((kind, incident)) = queue.recv().await {
                if kind == IncidentKind::MultipleActive {
                    let is_same = |it: Incident| {
                        it.resources == incident.resources
                            && incident.from_ms - it.from_ms < Self::REPEAT_MS
                    };
                    let state = raft.local();
                    if kind.recorded(state.cib.status()).any(is_same)
                        || is_adoption(&state, &incident)
                    {
                        continue;
                    }
                    tracing::error!(
                        "{}: check the data, and run `crm doctor`",
                        incident.describe_overlap()
                    );
                }
                let command = kind.record_command(raft.node(), &incident);
                while propose(&raft, command.clone()).await.is_err() {
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            }
        });
        Self(sender)
    }

    /// Drops the incident if many are waiting already.
    pub(super) fn record(&self, kind: IncidentKind, incident: Incident) {
        let _ = self.0.try_send((kind, incident));
    }

    /// Records the resources that the policy engine has found on several nodes.
    pub(super) fn check_multiple_active(&self, facts: &Facts) {
        if let Some(incident) = find_multiple_active(facts) {
            self.record(IncidentKind::MultipleActive, incident);
        }
    }
}
