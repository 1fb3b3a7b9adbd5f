//! The settings that the leader makes unasked: a new cluster's resource defaults, two-node mode, and migrations.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use systole_admin::analysis::two_nodes;

use super::{Service, database_migration};
use crate::cib::config::automatic::RESOURCE_DEFAULTS;
use crate::cib::{Cib, Command};
use crate::outcome::{Failure, check_accepted, write_failure};
use crate::presence::PeerState;
use crate::raft::{ClusterChange, State};
use crate::rpc::AdminResponse;
use crate::xml::Element;

/// Interval between checks while nothing changes, which is also the delay of a retry.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

impl Service {
    /// Makes each setting when it becomes due.
    pub(crate) async fn run_automatic_settings(self: Arc<Self>) {
        // A test of the fence devices may take minutes.
        tokio::join!(self.run_quick_settings(), self.run_auto_fencing());
    }

    async fn run_quick_settings(&self) {
        let (mut states, mut leadership) = (self.raft.watch(), self.raft.leadership().clone());
        let mut rejected: Option<Cib> = None;
        loop {
            let state = states.borrow_and_update().clone();
            let result = match leadership.borrow_and_update().mine {
                true if is_new_cluster(&state) => Some(Setting::ResourceDefaults),
                true if self.may_enter_two_node_mode(&state, &mut rejected) => {
                    Some(Setting::TwoNode)
                }
                true if state.trial.is_none() => {
                    database_migration::command(&state.cib).map(|it| Setting::Migration(it.into()))
                }
                _ => None,
            };
            let result = match result {
                Some(Setting::Migration(command)) => {
                    tracing::info!("migrating the PostgreSQL services of 0.3.0");
                    self.write_options(*command).await
                }
                Some(Setting::ResourceDefaults) => self.write_options(defaults_command()).await,
                Some(Setting::TwoNode) => self.enter_two_node_mode().await,
                None => Ok(()),
            };
            if let Err((_, why)) = result {
                tracing::warn!("failed to apply an automatic setting; retrying: {why}");
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
            tokio::select! {
                Ok(()) = states.changed() => {}
                Ok(()) = leadership.changed() => {}
                () = tokio::time::sleep(CHECK_INTERVAL) => rejected = None,
            }
        }
    }

    /// `rejected` remembers a configuration that does not qualify, so that results cause no work.
    fn may_enter_two_node_mode(&self, state: &State, rejected: &mut Option<Cib>) -> bool {
        let voters: Vec<_> = state
            .members
            .values()
            .filter(|it| it.role.votes())
            .collect();
        let is_known = rejected
            .as_ref()
            .is_some_and(|it| it.configuration() == state.cib.configuration());
        if state.two_node || state.trial.is_some() || voters.len() != 2 || is_known {
            return false;
        }
        // If a node were lost before both have the same voters, the other could not fence it.
        if self.raft.voters() != [voters.iter().map(|it| it.id).collect::<BTreeSet<_>>()] {
            return false;
        }
        // Both nodes pause until they have contacted each other.
        let peers = self.presence.snapshot().peers;
        let is_ready = voters.iter().all(|voter| {
            let is_alive = |it: &(_, PeerState, _)| {
                it.0 == voter.id && matches!(it.1, PeerState::Alive { .. })
            };
            voter.role.runs_resources() && (voter.id == self.me || peers.iter().any(is_alive))
        });
        let names = [&voters[0].name, &voters[1].name];
        let qualifies = is_ready && two_nodes::enters_two_node_mode(&state.cib, names);
        *rejected = (is_ready && !qualifies).then(|| state.cib.clone());
        qualifies
    }

    async fn enter_two_node_mode(&self) -> Result<(), Failure> {
        tracing::info!("entering two-node mode: each of the two voters can fence the other");
        let propose = async {
            let written = self.raft.change(ClusterChange::TwoNode { on: true }).await;
            Some(
                match written
                    .map_err(write_failure)
                    .and_then(|it| check_accepted(&it))
                {
                    Ok(()) => AdminResponse::Done,
                    Err((exit, message)) => AdminResponse::Failed { exit, message },
                },
            )
        };
        match self.enable_two_node_mode(propose).await? {
            Some(AdminResponse::Failed { exit, message }) => Err((exit, message)),
            _ => Ok(()),
        }
    }
}

enum Setting {
    ResourceDefaults,
    TwoNode,
    Migration(Box<Command>),
}

/// Whether nobody has configured anything since the cluster was created.
fn is_new_cluster(state: &State) -> bool {
    let is_empty = |name| (state.cib.section(name)).is_none_or(|it| it.children().next().is_none());
    // The coordinator may have written this option first.
    let options = state.cib.section("crm_config").into_iter();
    let mut names = (options.flat_map(Element::descendants)).filter_map(|it| it.get("name"));
    state.members.len() == 1
        && state.history.entries().nth(2).is_none()
        && ["resources", "rsc_defaults"].into_iter().all(is_empty)
        && names.all(|name| name == "have-watchdog")
}

/// The set has the id that the crm shell uses, so that `rsc_defaults` statements update it.
fn defaults_command() -> Command {
    let pairs = RESOURCE_DEFAULTS.map(|(name, value)| {
        let pair = Element::new("nvpair").with("id", format!("rsc-options-{name}"));
        pair.with("name", name).with("value", value)
    });
    let set = Element::new("meta_attributes").with("id", "rsc-options");
    let section = Element::new("rsc_defaults").with_child(set.with_children(pairs));
    Command::modify("configuration", section).or_create()
}
