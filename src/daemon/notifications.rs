//! Connects the router to the attribute manager, the alert agents and the generated
//! `corosync.conf`.

use std::collections::BTreeMap;
use std::path::Path;

use super::route::Router;
use crate::alerts::{AlertEvent, AlertKind, Moment};
use crate::attributes::{Effect, Event, Message, WriteId};
use crate::cib::{self, Cib, Command, status::node_state::NodeState};
use crate::clock::wall_s;
use crate::fencer::Delegate;
use crate::node;
use crate::raft::Member;
use crate::rpc::{NodeConfig, Paths, PeerCall, PeerRequest};
use crate::terms::{ExecStatus, NodeId, NodeName, Verb};
use crate::{executor, fencer};
use systole_admin::corosync_conf;

/// Converts the member list into an event for the attribute manager.
pub(super) fn members_event(members: &BTreeMap<NodeId, Member>) -> Event {
    let witness = |m: &&Member| !m.role.runs_resources();
    Event::Members {
        nodes: members.values().map(|m| (m.id, m.name.clone())).collect(),
        witnesses: members.values().filter(witness).map(|m| m.id).collect(),
    }
}

/// Callback that writes the cluster's name and members to a file.
pub(super) type MemberListWriter = Box<dyn Fn(&str, &BTreeMap<NodeId, Member>) + Send + Sync>;

/// Returns a callback that maintains `corosync.conf` in the node directory. A thread writes the
/// file, because the disk may hang. Systole does not need it, so write errors are only logged.
pub(super) fn corosync_conf_writer(
    paths: &Paths,
    config: &NodeConfig,
) -> std::io::Result<MemberListWriter> {
    let uuid = config.cluster.simple().to_string();
    let (texts, inbox) = std::sync::mpsc::channel::<String>();
    let (paths, own_uuid) = (paths.clone(), uuid.clone());
    let thread = std::thread::Builder::new().name("member-list".into());
    thread.spawn(move || {
        while let Ok(text) = inbox.recv() {
            let newest = inbox.try_iter().last().unwrap_or(text);
            write_corosync_conf(&paths, &own_uuid, &newest);
        }
    })?;
    Ok(Box::new(move |cluster, members| {
        let _ = texts.send(corosync_conf::text(cluster, &uuid, members.values()));
    }))
}

fn write_corosync_conf(paths: &Paths, uuid: &str, text: &str) {
    write_if_changed(&paths.data.join(corosync_conf::NAME), text);
    // pcs cannot restore a backup in which this is a link. Corosync's own file stays.
    let public = Path::new("/etc/corosync/corosync.conf");
    let is_generated = |it: String| it.contains(uuid) || it.lines().next() == text.lines().next();
    if crate::runtime::replaces_pacemaker(paths)
        && std::fs::read_to_string(public).is_ok_and(is_generated)
    {
        write_if_changed(public, text);
    }
}

fn write_if_changed(path: &Path, text: &str) {
    if !path.is_symlink() && std::fs::read_to_string(path).is_ok_and(|old| old == text) {
        return;
    }
    // Replace atomically, since clients may read it at any time. It needs no fsync, because each
    // start rewrites it.
    let new = path.with_extension("new");
    let written = std::fs::write(&new, text).and_then(|()| std::fs::rename(&new, path));
    if let Err(error) = written {
        tracing::warn!(
                path = %path.display(),
                %error,
                "failed to write the member list to {}: {error}",
                path.display() );
    }
}

/// The alert agents, and what they were last told.
pub(super) struct Alerter {
    pub(super) driver: crate::alerts::driver::Handle,
    /// Alert agents run only on nodes that can run resources. // rules/cluster §17.2
    pub(super) runs_resources: bool,
    /// Whether each node is a member; `None` before the first check.
    members: Option<BTreeMap<String, bool>>,
}

impl Alerter {
    pub(super) fn new(driver: crate::alerts::driver::Handle, runs_resources: bool) -> Self {
        Self {
            driver,
            runs_resources,
            members: None,
        }
    }
}

impl Router {
    /// Passes this node's view of the CIB to the attribute manager.
    pub(super) async fn send_cib_to_attributes(&mut self, cib: Cib) {
        self.alert_members(&cib);
        self.attributes.send(Event::Cib(cib)).await;
    }

    pub(super) async fn on_attributes(&mut self, effect: Effect) {
        match effect {
            Effect::Send(to, message) => self.send_attributes(to, message),
            Effect::Write(id, command) => {
                let origin = cib::Origin {
                    node: self.name.to_string(),
                    client: "attribute-manager".into(),
                    ..cib::Origin::default()
                };
                let command = command.from(origin).at(wall_s());
                self.step(node::Event::Attributes(id, command)).await;
            }
            Effect::Changed(values) => {
                for change in values {
                    let kind = AlertKind::Attribute {
                        id: change.id.parse().unwrap_or(0),
                        name: change.name,
                        value: change.value.unwrap_or_default(),
                    };
                    self.alert(change.host, kind);
                }
            }
            // The driver has already responded to the client.
            Effect::Respond(..) => {}
        }
    }

    pub(super) fn write_attributes(&self, id: WriteId, command: Command) {
        let (raft, attributes) = (self.raft.clone(), self.attributes.clone());
        tokio::spawn(async move {
            let result = match raft.propose(command).await {
                Ok(response) => response.outcome.message().map_or(Ok(()), Err),
                Err(e) => Err(e.to_string()),
            };
            if let Err(why) = &result {
                tracing::warn!(error = %why, "failed to write transient attributes: {why}");
            }
            attributes.send(Event::Written(id, result)).await;
        });
    }

    fn alert(&self, node: NodeName, kind: AlertKind) {
        if self.alerts.runs_resources {
            let at = Moment::now();
            self.alerts.driver.notify(AlertEvent {
                at,
                node,
                what: kind,
            });
        }
    }

    /// Sends alerts for nodes that joined or left since the last call. A daemon sends no alerts
    /// before its first lease, because it is still replaying old events.
    fn alert_members(&mut self, cib: &Cib) {
        let states = NodeState::all(cib);
        let is_member = |s: &NodeState| s.in_ccm.unwrap_or(0) > 0;
        let now = states.iter().map(|s| (s.id.clone(), is_member(s)));
        let before = self.alerts.members.replace(now.collect());
        let Some(before) = before.filter(|_| self.node.held().is_some()) else {
            return;
        };
        for state in &states {
            let member = is_member(state);
            if before.get(&state.id).copied().unwrap_or(false) == member {
                continue;
            }
            let kind = AlertKind::Node {
                id: state.id.parse().unwrap_or(0),
                state: if member { "member" } else { "lost" },
            };
            self.alert(NodeName::from(state.name.as_str()), kind);
        }
    }

    /// Sends alerts for operation results. // rules/cluster §17.2
    pub(super) fn alert_results(&self, reports: &[executor::Report]) {
        for report in reports {
            let executor::Report::Result(e) = report else {
                continue;
            };
            let done = e.status == ExecStatus::Done;
            let expected = done && e.rc.0 == e.key.target_rc;
            if e.op.task == Verb::MetaData || (e.op.is_probe() && expected) {
                continue;
            }
            let kind = AlertKind::Resource {
                rsc: e.op.rsc.to_string(),
                task: e.op.task.to_string(),
                interval_ms: e.op.interval_ms,
                target_rc: e.key.target_rc,
                rc: e.rc.0,
                status: e.status.code(),
                exec_ms: e.exec_ms.unwrap_or(0),
                desc: if done { e.rc.text() } else { e.status.text() }.to_owned(),
            };
            self.alert(e.node.clone(), kind);
        }
    }

    /// Sends an alert for a fencing operation, whichever node requested it. // rules/cluster §17.2
    pub(super) fn alert_fencing(&self, record: &fencer::Record) {
        let done = record.state == fencer::State::Done;
        let by = record
            .delegate
            .as_ref()
            .map(Delegate::name)
            .unwrap_or("<no-one>");
        let reason = record.reason.as_ref().map(|it| it.text()).filter(|_| !done);
        let desc = format!(
            "Operation {} of {} by {by} for {}@{}: {}{} (ref={})",
            record.action,
            record.target,
            record.client,
            record.origin,
            if done { "OK" } else { "Error" },
            reason.map(|r| format!(" ({r})")).unwrap_or_default(),
            record.op,
        );
        let kind = AlertKind::Fencing {
            task: record.action.to_string(),
            desc,
            // A negative errno: EIO.
            rc: if done { 0 } else { -5 },
        };
        self.alert(record.target.clone(), kind);
    }

    fn send_attributes(&self, to: NodeId, message: Message) {
        let (peers, attributes) = (self.peers.clone(), self.attributes.clone());
        tokio::spawn(async move {
            let request = PeerRequest::from(PeerCall::Attributes(message));
            let arrived = matches!(
                peers.call(to, &request).await,
                Ok(crate::rpc::PeerResponse::Done)
            );
            attributes.send(Event::Sent(to, arrived)).await;
        });
    }
}
