//! Enables two-node mode and waits for it to take effect, so that a client's next request finds a
//! working cluster.

use std::time::Duration;

use systole_admin::analysis::two_nodes;

use super::Service;
use crate::cib::{self, Command, Op, Patch, Target};
use crate::clock;
use crate::outcome::{Failure, check_accepted, write_failure};
use crate::raft::TwoNodePhase;
use crate::raft::two_node::{fencing_disabled_message, is_first_fencing_option_on};
use crate::rpc::AdminResponse;
use crate::terms::CrmExit;
use crate::xml::{Element, Node};

/// How long the two nodes may take to contact each other and agree on a leader.
const ACTIVATION_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The id of the property set that [`add_default_command`] creates.
const DEFAULT_SET_ID: &str = "two-node-precondition";

/// Returns the write that states the default of `stonith-enabled` as the document's first option.
/// That changes no effective value: the set has the lowest precedence, and so has the name.
fn add_default_command() -> Command {
    let pair = Element::new("nvpair")
        .with("id", format!("{DEFAULT_SET_ID}-stonith-enabled"))
        .with("name", "stonith-enabled")
        .with("value", "true");
    let set = Element::new("cluster_property_set")
        .with("id", DEFAULT_SET_ID)
        .with("score", "-INFINITY")
        .with_child(pair);
    let patch = Patch {
        changes: vec![cib::Change::Create {
            path: "/cib/configuration/crm_config".into(),
            position: Some(0),
            node: Node::Element(set),
        }],
        ..Patch::default()
    };
    Command::new(Op::Patch, Target::Whole, Some(patch.to_element()))
}

fn remove_default_command() -> Command {
    let set = Element::new("cluster_property_set").with("id", DEFAULT_SET_ID);
    Command::delete("crm_config", set)
}

impl Service {
    /// Runs `propose`, which enables the mode, if fencing is in effect. The log entry itself sees
    /// only the first fencing option, so one that is overridden or out of date is hidden meanwhile.
    pub(super) async fn enable_two_node_mode(
        &self,
        propose: impl Future<Output = Option<AdminResponse>>,
    ) -> Result<Option<AdminResponse>, Failure> {
        let cib = self.raft.local().cib.clone();
        if !clock::effective_options(&cib).fencing_enabled() {
            return Err((CrmExit::UNSAFE, fencing_disabled_message()));
        }
        let needs_default = !is_first_fencing_option_on(&cib);
        if needs_default {
            self.write_options(add_default_command()).await?;
        }
        let response = propose.await;
        let activated = match response {
            Some(AdminResponse::Done) => self.await_two_node_mode().await,
            _ => Ok(()),
        };
        if needs_default {
            let removed = self.write_options(remove_default_command()).await;
            return activated.and(removed).map(|()| response);
        }
        activated.map(|()| response)
    }

    /// Keeps the leader from turning the mode on again.
    pub(super) async fn disable_automatic_two_node_mode(&self) -> Result<(), Failure> {
        let (set, name) = (cib::config::nvset::BOOTSTRAP, two_nodes::AUTOMATIC_OPTION);
        let pair = Element::new("nvpair").with("id", format!("{set}-{name}"));
        let pair = pair.with("name", name).with("value", "false");
        let set = Element::new("cluster_property_set").with("id", set);
        let command = Command::modify("crm_config", set.with_child(pair)).or_create();
        self.write_options(command).await
    }

    pub(super) async fn write_options(&self, command: Command) -> Result<(), Failure> {
        let origin = cib::Origin {
            node: self.name.to_string(),
            client: "systole".into(),
            ..cib::Origin::default()
        };
        let written = self.raft.propose(command.from(origin).at(clock::wall_s()));
        check_accepted(&written.await.map_err(write_failure)?)
    }

    /// Returns when the mode is active. Both nodes pause Raft from the moment at which the mode is
    /// enabled until they have contacted each other.
    pub(super) async fn await_two_node_mode(&self) -> Result<(), Failure> {
        let state = self.raft.local();
        if state.members.values().filter(|it| it.role.votes()).count() != 2 {
            return Ok(());
        }
        let active = async {
            loop {
                let phase = self.raft.two_node().map(|now| now.phase);
                let is_active = matches!(phase, Some(TwoNodePhase::Together | TwoNodePhase::Alone));
                if is_active && self.raft.barrier().await.is_ok() {
                    return;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        let waited = tokio::time::timeout(ACTIVATION_TIMEOUT, active).await;
        waited.map_err(|_| {
            let text = format!(
                "two-node mode is enabled, but not active after {} s: see `crm cluster status`",
                ACTIVATION_TIMEOUT.as_secs()
            );
            (CrmExit::TIMEOUT, text)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::Cib;

    #[test]
    fn overridden_option_is_hidden_from_the_log_entry_and_restored() {
        let text = "<cib validate-with='pacemaker-4.0' admin_epoch='0' epoch='1' num_updates='0'>\
            <configuration><crm_config><cluster_property_set id='cib-bootstrap-options'>\
            <nvpair id='a' name='stonith-enabled' value='false'/>\
            <nvpair id='b' name='fencing-enabled' value='true'/></cluster_property_set></crm_config>\
            <nodes/><resources/><constraints/></configuration><status/></cib>";
        let before = Cib::parse(text, &crate::xml::Limits::CIB).expect("well-formed");
        assert!(!is_first_fencing_option_on(&before));
        let during = cib::apply(&before, &add_default_command()).cib;
        assert!(is_first_fencing_option_on(&during));
        let [old, new] = [&before, &during].map(clock::effective_options);
        assert_eq!(old.as_cib(), new.as_cib());
        let after = cib::apply(&during, &remove_default_command()).cib;
        assert_eq!(after.configuration(), before.configuration());
    }
}
