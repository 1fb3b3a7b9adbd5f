//! Renames a member or the cluster, together with what refers to it in the configuration.

use std::collections::BTreeSet;

use super::Service;
use crate::backup::nodes::{parameters_naming, visit};
use crate::cib::{Cib, Command, Op, Target, patch};
use crate::lifecycle::Transition;
use crate::outcome::{Failure, check_accepted, write_failure};
use crate::raft::{self, State};
use crate::terms::{CrmExit, Verb};
use crate::xml::Element;
use crate::{clock, policy, rpc};

impl Service {
    /// Renames the member `node`, or else the cluster.
    pub(super) async fn rename(
        &self,
        node: Option<&str>,
        name: &str,
        user: &str,
    ) -> Result<String, Failure> {
        self.require_majority()?;
        let state = self.raft.barrier().await.map_err(write_failure)?;
        let node = node.map(|it| self.resolve_member(it)).transpose()?;
        let old = node.map_or(state.name.clone(), |id| self.member_name(id).to_string());
        if old == name {
            return Ok(format!("unchanged: the name is {name}"));
        }
        let refuse =
            |exit, why: &str| Err((exit, format!("cannot rename {old} to `{name}`: {why}")));
        if rpc::check_name(&name.into()).is_err() {
            return refuse(
                CrmExit::USAGE,
                "use letters, digits, `-`, `_` and `.`, and start with a letter or digit",
            );
        }
        if state.trial.is_some() {
            return refuse(
                CrmExit::UNSAFE,
                "run `crm configure confirm` or `crm configure revert` first",
            );
        }
        if node.is_some() && is_taken(&state, name) {
            return refuse(CrmExit::EXISTS, "a node has that name; choose another");
        }
        if node.is_some_and(|id| !super::removal::is_idle(&state, id)) {
            return refuse(
                CrmExit::UNSAFE,
                &format!("resources may be active on it; run `crm -w node standby {old}` first"),
            );
        }
        let rewrite = if node.is_some() {
            rename_node
        } else {
            rename_cluster
        };
        let mut root = state.cib.root().clone();
        visit(root.child_or_new("configuration"), &mut |it| {
            rewrite(it, &old, name)
        });
        let stale = parameters_naming(root.child_or_new("configuration"), &[&old]);
        let mut diff = patch::diff(state.cib.root(), &root);
        (diff.source, diff.target) = (None, None);
        visit(root.child_or_new("status"), &mut |it| {
            rewrite(it, &old, name)
        });
        if let Some(rsc) =
            (&stopped_services(&Cib::new(root)) - &stopped_services(&state.cib)).first()
        {
            return refuse(
                CrmExit::UNSAFE,
                &format!("that would stop or restart {rsc}; stop it first"),
            );
        }
        let transition = Transition::Rename {
            node,
            name: name.into(),
            change: state.history.newest(),
        };
        let change = Command::new(Op::Patch, Target::Whole, Some(diff.to_element()));
        let mut command =
            Command::transaction(vec![transition.command(), change]).at(clock::wall_s());
        command.origin.client = raft::EXECUTOR_CLIENTS[0].into();
        command.origin.node = self.name.to_string();
        command.origin.comment = format!("{user} renamed {old} to {name}");
        check_accepted(&self.raft.propose(command).await.map_err(write_failure)?)?;
        let mut text = format!("{old} is now {name}");
        if node.is_some() {
            text += "; give the host the same name, and run `crm doctor` to check that it can be fenced";
        }
        if !stale.is_empty() {
            text += &format!("\nthese parameters keep the old name: {}", stale.join(", "));
        }
        Ok(text)
    }
}

fn is_taken(state: &State, name: &str) -> bool {
    let facts = systole_admin::ops::facts::facts_of(&state.cib);
    let mut names = facts
        .nodes
        .iter()
        .map(|it| &it.name)
        .chain(state.members.values().map(|it| &it.name));
    names.any(|it| it.as_str().eq_ignore_ascii_case(name))
}

/// Returns the resources, other than fence devices, that the scheduler would stop or demote.
fn stopped_services(cib: &Cib) -> BTreeSet<String> {
    let plan = policy::schedule(cib.root(), &clock::input_at(clock::wall_s()));
    let stops = plan
        .graph
        .actions()
        .filter(|it| it.node.is_some())
        .filter_map(|it| it.op());
    let ids = stops
        .filter(|it| matches!(it.task, Verb::Stop | Verb::Demote))
        .map(|it| it.rsc.to_string());
    let class = |id: &str| {
        cib.section("resources")?
            .find_id(id.split(':').next()?)?
            .get("class")
    };
    ids.filter(|id| class(id) != Some("stonith")).collect()
}

fn replace(element: &mut Element, attribute: &str, old: &str, new: &str) {
    if element
        .get(attribute)
        .is_some_and(|it| it.eq_ignore_ascii_case(old))
    {
        element.set(attribute, new);
    }
}

fn rename_cluster(element: &mut Element, old: &str, new: &str) {
    if element.get("name") == Some("cluster-name")
        || element.get("attribute") == Some("#cluster-name")
    {
        replace(element, "value", old, new);
    }
}

fn rename_node(element: &mut Element, old: &str, new: &str) {
    // `crm resource clear` finds a ban by its id.
    let ban = element.id().filter(|id| id.starts_with("cli-ban-"));
    if let Some(id) = ban.and_then(|id| {
        Some(format!(
            "{}-on-{new}",
            id.strip_suffix(&format!("-on-{old}"))?
        ))
    }) {
        element.set("id", &id);
    }
    match (
        element.tag(),
        element.get("attribute").or(element.get("name")),
    ) {
        ("node" | "node_state", _) => replace(element, "uname", old, new),
        ("rsc_location", _) => replace(element, "node", old, new),
        ("fencing-level", _) => replace(element, "target", old, new),
        ("expression", Some("#uname")) => replace(element, "value", old, new),
        ("nvpair", Some("pcmk_host_list" | "pcmk_host_map" | "pcmk_delay_base")) => {
            if let Some(value) = element.get("value").map(|it| rename_keys(it, old, new)) {
                element.set("value", &value);
            }
        }
        _ => {}
    }
}

/// Renames a node in a list of nodes, or of `NODE:VALUE` entries.
fn rename_keys(list: &str, old: &str, new: &str) -> String {
    let is_separator = |c: char| c.is_whitespace() || ",;".contains(c);
    let renamed = list.split_inclusive(is_separator).map(|entry| {
        let end = entry.find(|c| is_separator(c) || ":=".contains(c));
        let (key, rest) = entry.split_at(end.unwrap_or(entry.len()));
        [
            if key.eq_ignore_ascii_case(old) {
                new
            } else {
                key
            },
            rest,
        ]
        .concat()
    });
    renamed.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_and_longer_names_stay() {
        assert_eq!(rename_keys("n1,n10 N1", "n1", "x"), "x,n10 x");
        assert_eq!(
            rename_keys("n2:n1;n1:n1; n1=3", "n1", "x"),
            "n2:n1;x:n1; x=3"
        );
    }
}
