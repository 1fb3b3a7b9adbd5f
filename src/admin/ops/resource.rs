//! Resource operations: meta attributes, cleanup, failure injection and deletion.

use crate::{
    access::{Access, edit},
    cib::{
        Cib, Command,
        status::{
            attribute, cleanup, history,
            node_state::{NodeIdentity, NodeState},
            record::{self, Execution, FailCountOffsets},
        },
    },
    clock,
    failure::Failure,
    language::closest_match,
    node::flatten_transactions,
    ops::{
        facts::{facts_of, require_node, require_resource},
        node::unknown_node_error,
    },
    rpc::{AdminRequest, AdminResponse},
    terms::{
        AgentName, CrmExit, ExecStatus, FEATURE_SET, OcfExit, OpKey, Role, TransitionKey, text,
    },
    xml::Element,
};

use super::object::{self, AttributeSetKind};

/// Returns the error for an unknown resource, suggesting a similar name.
pub fn unknown_resource_error(root: &Element, id: &str) -> Failure {
    let resources = root.descend(&["configuration", "resources"]);
    let names: Vec<&str> = resources
        .into_iter()
        .flat_map(Element::descendants)
        .filter(|element| object::is_resource(element.tag()))
        .filter_map(Element::id)
        .collect();
    let failure = Failure::new(CrmExit::NO_SUCH, format!("there is no resource {id:?}"));
    match closest_match(id, names.iter().copied()) {
        Some(meant) => failure.with_hint(format!("did you mean {meant:?}?")),
        None => failure.with_hint("crm resource status lists all resources"),
    }
}

/// Returns the resource whose meta attributes apply: the clone for a cloned resource, otherwise the
/// resource itself.
pub(crate) fn meta_attribute_owner(root: &Element, id: &str) -> Result<String, Failure> {
    let (element, parent) =
        object::find_resource_element(root, id).ok_or_else(|| unknown_resource_error(root, id))?;
    Ok(match parent {
        Some(parent) if matches!(parent.tag(), "clone" | "master") => parent.id(),
        _ => element.id(),
    }
    .unwrap_or(id)
    .to_owned())
}

/// Sets or removes a meta attribute. For a cloned resource, the attribute is changed on the clone.
/// Members' own values are removed unless they are more restrictive, so a stopped or unmanaged
/// member remains stopped or unmanaged.
pub(crate) fn put_meta(
    root: &mut Element,
    id: &str,
    name: &str,
    value: Option<&str>,
) -> Result<(), Failure> {
    let id = meta_attribute_owner(root, id)?;
    let used = object::used_ids(root);
    object::with_resource(root, &id, &mut |element| {
        object::put_nvpair(element, AttributeSetKind::Meta, name, value, &id, &used);
        if let Some(value) = value {
            remove_member_overrides(element, name, value);
        }
    });
    Ok(())
}

fn remove_member_overrides(element: &mut Element, name: &str, requested: &str) {
    // A clone and its child are treated as one resource, no matter which of the two the user named.
    let is_clone = !element.is("group");
    for member in element
        .children_mut()
        .filter(|child| object::is_resource(child.tag()))
    {
        let own = object::get_nvpair(member, AttributeSetKind::Meta, name);
        if own.is_some_and(|own| is_clone || is_more_permissive(name, own, requested)) {
            object::put_nvpair(
                member,
                AttributeSetKind::Meta,
                name,
                None,
                "",
                &Default::default(),
            );
        }
        remove_member_overrides(member, name, requested);
    }
}

/// Whether a member's own value is more restrictive than the value requested for its parent.
pub(crate) fn is_more_restrictive(name: &str, own: &str, requested: &str) -> bool {
    match name {
        "target-role" => target_role_rank(own) < target_role_rank(requested),
        _ => !allows_management(name, own) && allows_management(name, requested),
    }
}

/// Whether a member's own value is more permissive than the value requested for its group. If it
/// is, the request would not take effect for that member.
fn is_more_permissive(name: &str, own: &str, requested: &str) -> bool {
    match name {
        "target-role" | "is-managed" | "maintenance" => is_more_restrictive(name, requested, own),
        _ => true,
    }
}

/// Ranks a target role: stopped, unpromoted or unrestricted.
fn target_role_rank(role: &str) -> u8 {
    match Role::parse(role) {
        Some(Role::Stopped) => 0,
        Some(Role::Unpromoted) => 1,
        _ => 2,
    }
}

/// Whether this attribute value lets the cluster manage the resource.
pub(crate) fn allows_management(name: &str, value: &str) -> bool {
    match (name, text::boolean(value)) {
        ("maintenance", Some(on)) => !on,
        ("is-managed", Some(on)) => on,
        _ => true,
    }
}

/// Sets or removes one attribute of a resource.
pub fn put_pair(
    root: &mut Element,
    set: AttributeSetKind,
    id: &str,
    name: &str,
    value: Option<&str>,
) -> Result<(), Failure> {
    object::find_resource_element(root, id).ok_or_else(|| unknown_resource_error(root, id))?;
    let used = object::used_ids(root);
    object::with_resource(root, id, &mut |element| {
        object::put_nvpair(element, set, name, value, id, &used)
    });
    Ok(())
}

/// Builds the CIB writes for an offline cleanup. // rules/cluster §18.2
fn offline_cleanup_commands(
    cib: &Cib,
    id: Option<&str>,
    node: Option<&str>,
    refresh: bool,
) -> Vec<Command> {
    let mut states = NodeState::all(cib);
    states.retain(|state| node.is_none_or(|node| state.name == node));
    let identities = states
        .iter()
        .map(|state| NodeIdentity::new(&state.id, state.name.as_str()));
    let cleaned = identities.flat_map(|identity| {
        let resources = cleanup::resources_to_clean(cib, &identity.id, id, refresh).into_iter();
        resources.map(move |rsc| record::cleaned(&identity, &rsc))
    });
    flatten_transactions(cleaned.collect())
}

/// Injects a failure: increments the fail count so that the cluster recovers the resource.
pub fn inject_failure(access: &mut dyn Access, id: &str, node: &str) -> Result<(), Failure> {
    let cib = access.cib()?;
    let facts = facts_of(&cib);
    require_resource(&facts, &cib, id)?;
    let node = &facts.nodes[require_node(&facts, node)?];
    let leaves = facts.leaves(require_resource(&facts, &cib, id)?);
    let [leaf] = leaves.as_slice() else {
        return Err(Failure::usage(format!("{id} has no agent of its own"))
            .with_hint("name one of its members"));
    };
    let it = &facts.rscs[*leaf];
    let provider = it.agent.provider.as_deref();
    let execution = Execution {
        agent: AgentName::new(&it.agent.class, provider, &it.agent.kind),
        op: OpKey::new(it.xml_id.clone(), "asyncmon", 0),
        key: TransitionKey {
            action: 0,
            transition: -1,
            target_rc: 0,
            uuid: uuid::Uuid::new_v4().to_string(),
        },
        call_id: next_call_id(&cib, &node.id),
        status: ExecStatus::Done,
        rc: OcfExit::ERROR,
        exit_reason: "declared as failed by crm_resource --fail".to_owned(),
        last_rc_change_s: Some(clock::wall_s()),
        exec_ms: Some(0),
        queue_ms: Some(0),
        digests: record::Digests::default(),
        feature_set: FEATURE_SET.to_owned(),
        node: node.name.clone(),
        notify: None,
        migrate: None,
        container: None,
        shutdown_lock: None,
        ignore_failure: false,
        recurrence: Default::default(),
    };
    let identity = NodeIdentity::new(&node.id, node.name.clone());
    let command = record::result(&identity, &execution, FailCountOffsets::from_cib(&cib));
    access.write(command).map(drop)
}

/// Returns a call id greater than all in the node's history.
fn next_call_id(cib: &Cib, node: &str) -> i64 {
    let entries = history::of_node(cib, node);
    entries.iter().map(|entry| entry.call_id).max().unwrap_or(0) + 1
}

/// Deletes a resource from the configuration.
pub fn delete(access: &mut dyn Access, id: &str) -> Result<(), Failure> {
    edit(access, |root| {
        let resources = root.child_or_new("configuration").child_or_new("resources");
        remove_resource_element(resources, id);
        Ok(())
    })
    .map(drop)
}

fn remove_resource_element(parent: &mut Element, id: &str) {
    parent.retain_children(|child| !(object::is_resource(child.tag()) && child.id() == Some(id)));
    for child in parent
        .children_mut()
        .filter(|child| object::is_resource(child.tag()))
    {
        remove_resource_element(child, id);
    }
}

/// The result of a cleanup.
#[derive(Debug, Default)]
pub struct CleanupOutcome {
    /// The daemon's message.
    pub text: Option<String>,
    /// Whether the cleanup may trigger actions to wait for.
    pub changed: bool,
}

/// Clears failures so that the cluster probes again. With `refresh`, also clears successful
/// results.
pub fn clean_up(
    access: &mut dyn Access,
    id: Option<&str>,
    node: Option<&str>,
    refresh: bool,
) -> Result<CleanupOutcome, Failure> {
    let cib = access.cib()?;
    check_cleanup_target(cib.root(), id, node)?;
    if !access.live() {
        let commands = offline_cleanup_commands(&cib, id, node, refresh);
        let changed = !commands.is_empty();
        if changed {
            access.write(Command::transaction(commands))?;
        }
        return Ok(CleanupOutcome {
            text: None,
            changed,
        });
    }
    let response = access.ask(AdminRequest::Cleanup {
        rsc: id.map(str::to_owned),
        node: node.map(str::to_owned),
        refresh,
    })?;
    let text = match response {
        AdminResponse::Text(text) => Some(text.to_string()),
        _ => None,
    };
    Ok(CleanupOutcome {
        text,
        changed: true,
    })
}

/// Clears the fail count of one operation. On nodes where that operation has failed, the resource's
/// whole history is deleted so that the cluster probes again. The fail counts of other operations
/// remain.
///
/// A lost node's history must not be deleted, because that history is what delays recovery until
/// the loss is proven. In a live cluster, this function therefore cleans up only online nodes. If a
/// node is lost during the cleanup, the ownership record (`<ownership>` in the status section)
/// still delays recovery. If the CIB has no such record, the daemons do a full [`clean_up`]
/// instead.
#[doc(hidden)]
pub fn clean_up_operation(
    access: &mut dyn Access,
    id: Option<&str>,
    node: Option<&str>,
    operation: &str,
    interval_ms: u64,
) -> Result<CleanupOutcome, Failure> {
    let cib = access.cib()?;
    let has_record = cib
        .status()
        .is_some_and(|it| it.child("ownership").is_some());
    if access.live() && !has_record {
        return clean_up(access, id, node, false);
    }
    check_cleanup_target(cib.root(), id, node)?;
    let mut states = NodeState::all(&cib);
    states.retain(|state| state.is_active() || !access.live());
    states.retain(|state| node.is_none_or(|node| state.name.as_str().eq_ignore_ascii_case(node)));
    let (mut commands, mut lines) = (Vec::new(), Vec::new());
    for state in &states {
        let identity = NodeIdentity::new(&state.id, state.name.as_str());
        for rsc in cleanup::resources_to_clean(&cib, &identity.id, id, false) {
            let op = OpKey::new(rsc.clone(), operation, interval_ms);
            let names = [
                attribute::fail_count_name(&op),
                attribute::last_failure_name(&op),
            ];
            if names
                .iter()
                .all(|name| attribute::get(&cib, &identity.id, name).is_none())
            {
                continue;
            }
            commands.push(record::delete_resource_history(&identity, &rsc));
            commands.push(attribute::clear_failures(
                &identity,
                &rsc,
                Some((&op.task, interval_ms)),
            ));
            lines.push(format!("Cleaned up {rsc} on {}", state.name));
        }
    }
    let changed = !commands.is_empty();
    if changed {
        access.write(Command::transaction(commands))?;
    }
    Ok(CleanupOutcome {
        text: (changed && access.live()).then(|| lines.join("\n")),
        changed,
    })
}

/// Fails if the resource or node of a cleanup is unknown.
fn check_cleanup_target(
    root: &Element,
    id: Option<&str>,
    node: Option<&str>,
) -> Result<(), Failure> {
    if let Some(id) = id
        && object::find_resource_element(root, id).is_none()
        && root
            .child("status")
            .is_none_or(|status| status.find_id(id).is_none())
    {
        return Err(unknown_resource_error(root, id));
    }
    if let Some(node) = node
        && super::attribute::resolve_node(root, node).is_err()
    {
        return Err(unknown_node_error(root, node));
    }
    Ok(())
}

/// Sets a meta attribute on several resources atomically. For a cloned resource, the attribute is
/// set on the clone. Returns whether anything changed.
pub(crate) fn set_meta(
    access: &mut dyn Access,
    ids: &[String],
    name: &str,
    value: &str,
) -> Result<bool, Failure> {
    edit(access, |root| {
        let mut ids = ids.iter();
        ids.try_for_each(|id| put_meta(root, id, name, Some(value)))
    })
}

/// Sets the target role of a promotable resource.
pub fn set_role(access: &mut dyn Access, id: &str, role: &str) -> Result<bool, Failure> {
    let cib = access.cib()?;
    let facts = facts_of(&cib);
    let rsc = facts
        .rsc_named(id)
        .ok_or_else(|| unknown_resource_error(cib.root(), id))?;
    if !facts.rscs[facts.top_of(rsc)].flags.promotable {
        let text = format!("{id} is not promotable");
        return Err(Failure::new(CrmExit::CONFIG, text).with_hint(format!(
            "if its agent supports promotion, run: crm configure clone NAME {id} meta \
             promotable=true"
        )));
    }
    set_meta(access, &[id.to_owned()], "target-role", role)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::{AdminRequest, AdminResponse};
    use crate::xml::Limits;

    /// A live cluster in which a monitor of `db` has failed on `n1`.
    struct LiveCluster {
        cib: Cib,
        writes: usize,
        requests: usize,
    }

    impl Access for LiveCluster {
        fn cib(&mut self) -> Result<Cib, Failure> {
            Ok(self.cib.clone())
        }

        fn write(&mut self, _: Command) -> Result<Option<Element>, Failure> {
            self.writes += 1;
            Ok(None)
        }

        fn ask(&mut self, _: AdminRequest) -> Result<AdminResponse, Failure> {
            self.requests += 1;
            Err(Failure::usage("no daemon in this test"))
        }

        fn live(&self) -> bool {
            true
        }
    }

    /// Returns the numbers of direct writes and of requests to the daemon.
    fn clean_up_monitor(join: &str, record: &str) -> (usize, usize) {
        let text = format!(
            "<cib><configuration><nodes><node id='1' uname='n1'/></nodes><resources>\
             <primitive id='db' class='ocf' provider='systole' type='Dummy'/></resources></configuration>\
             <status><node_state id='1' uname='n1' in_ccm='true' crmd='online' join='{join}'>\
             <transient_attributes id='1'><instance_attributes id='status-1'>\
             <nvpair id='f' name='fail-count-db#monitor_10000' value='1'/></instance_attributes>\
             </transient_attributes></node_state>{record}</status></cib>"
        );
        let mut cluster = LiveCluster {
            cib: Cib::parse(text, &Limits::CIB).expect("well-formed"),
            writes: 0,
            requests: 0,
        };
        let _ = clean_up_operation(&mut cluster, Some("db"), None, "monitor", 10_000);
        (cluster.writes, cluster.requests)
    }

    #[test]
    fn cleanup_of_an_operation_keeps_the_history_of_a_node_that_may_be_lost() {
        assert_eq!(clean_up_monitor("member", "<ownership/>"), (1, 0));
        assert_eq!(clean_up_monitor("down", "<ownership/>"), (0, 0));
        assert_eq!(clean_up_monitor("member", ""), (0, 1));
    }
}
