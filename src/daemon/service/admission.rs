//! Admission checks for client writes. A write must not exclude a member from scheduling: the
//! member would get no new resources, and its running resources would not be monitored.
//!
//! The checks run on the receiving node before the write enters the log, because every node must
//! apply log entries identically, whatever its release. A whole CIB is upgraded from its schema to
//! the newest one, and rejected if invalid. If a whole configuration lists different nodes, its
//! node list is replaced with this cluster's. Any other write that would exclude a member is
//! rejected. So is a write that breaks the rules of pair mode, gives a setting an invalid value,
//! adds an element that cannot work, or has a result that the parser would not read back.

mod node_addresses;
mod settings;
mod unusable;

use std::collections::BTreeMap;

use systole_admin::analysis::pair;

use super::{Service, live_status};
use crate::cib::config::chains;
use crate::cib::config::members::{self, ExclusionReason};
use crate::cib::schema::{self, SchemaStrictness};
use crate::cib::status::node_state::NodeState;
use crate::cib::{self, Cib, Command, Op, Target};
use crate::outcome::Failure;
use crate::raft::State;
use crate::rpc::AdminRequest;
use crate::terms::{CrmExit, NodeId, NodeName};
use crate::xml::extent::{self, Extent};
use crate::xml::{self, Element};

impl Service {
    /// Checks a request and returns it, rewritten if necessary.
    pub(super) fn admit(&self, mut request: AdminRequest) -> Result<AdminRequest, Failure> {
        let needs_confirmation = matches!(request, AdminRequest::Try { .. });
        let (AdminRequest::Write { command, .. } | AdminRequest::Try { command, .. }) =
            &mut request
        else {
            return Ok(request);
        };
        upgrade_schema(command);
        if crate::raft::EXECUTOR_CLIENTS.contains(&command.origin.client.as_str()) {
            command.origin.client = format!("{} (client)", command.origin.client);
        }
        let state = self.raft.local();
        validate_whole_cib(command)?;
        live_status::preserve_live_status(&state.cib, command)?;
        if may_touch_nodes(command) {
            let running = state.members.values().filter(|m| m.role.runs_resources());
            let running = running.map(|m| (m.id, m.name.clone())).collect();
            let was_removed = |id| state.was_removed(id);
            if let Some(other) = rewrite_for_admission(&state.cib, &running, was_removed, command)?
            {
                tracing::info!(
                    "a configuration from {} lists different nodes; keeping this cluster's nodes",
                    match command.origin.client.as_str() {
                        "" => "a client",
                        client => client,
                    }
                );
                **command = other;
            }
        }
        check_parser_limits(&state.cib, command)?;
        check_dependency_chains(&state.cib, command)?;
        check_pair_mode(&state, command, needs_confirmation)?;
        node_addresses::check(&state, command)?;
        settings::check(&state, command)?;
        unusable::check(&state.cib, command)?;
        Ok(request)
    }
}

/// Rejects a write that breaks the rules of pair mode.
fn check_pair_mode(
    state: &State,
    command: &Command,
    needs_confirmation: bool,
) -> Result<(), Failure> {
    fn names_option(root: &Element) -> bool {
        let mut attributes = root.descendants().flat_map(Element::attrs);
        attributes.any(|(_, value)| value == pair::OPTION)
    }
    fn sets_option(command: &Command) -> bool {
        match &command.op {
            Op::CommitTransaction(parts) => parts.iter().any(sets_option),
            _ => command.input.as_ref().is_some_and(names_option),
        }
    }
    // Skip the dry run in clusters that have never used the mode.
    let has_option = || state.cib.section("crm_config").is_some_and(names_option);
    if command.is_status_only() || !(has_option() || sets_option(command)) {
        return Ok(());
    }
    let Some(after) = dry_run_cib(&state.cib, command) else {
        return Ok(()); // The write will be rejected anyway, with its own error.
    };
    let refusal = |why: &str| (CrmExit::UNSAFE, format!("nothing was changed: {why}"));
    // A rollback does not pass through this check, so it must never cross a change of the mode.
    if (needs_confirmation || state.trial.is_some())
        && pair::is_enabled(&state.cib) != pair::is_enabled(&after)
    {
        return Err(refusal(
            "pair mode cannot be turned on or off while a change may be rolled back. Omit \
             --confirm-within, and confirm or revert any earlier change first",
        ));
    }
    let membership = pair::Membership::classify(state.members.values(), state.two_node);
    pair::check_change(&state.cib, &after, membership).map_err(|why| refusal(&why))
}

/// Rejects a write after which the CIB could not be read back. The input has passed the parser, but
/// the document that contains it has not.
fn check_parser_limits(cib: &Cib, command: &Command) -> Result<(), Failure> {
    // Skip the dry run if the result is certain to fit.
    let fits = match (&command.op, &command.input) {
        (Op::Query | Op::Delete | Op::DeleteAll | Op::Erase | Op::Bump, _) => true,
        (Op::Create | Op::Modify | Op::Replace, Some(input)) => {
            !command.flags.multiple && Extent::measure(cib.root()).has_room_for(input)
        }
        _ => false,
    };
    if fits {
        return Ok(());
    }
    let Some(after) = dry_run_cib(cib, command) else {
        return Ok(()); // The write will be rejected anyway, with its own error.
    };
    extent::check_change(cib.root(), after.root()).map_err(|why| (CrmExit::CONFIG, why))
}

/// Rejects a write that makes a dependency chain longer than the scheduler supports.
fn check_dependency_chains(cib: &Cib, command: &Command) -> Result<(), Failure> {
    fn added(command: &Command) -> usize {
        match &command.op {
            Op::CommitTransaction(parts) => parts.iter().map(added).sum(),
            _ => command.input.as_ref().map_or(0, chains::count_resources),
        }
    }
    // Skip the dry run if there are too few resources for any chain to exceed the limit.
    let existing = || cib.section("resources").map_or(0, chains::count_resources);
    if command.is_status_only() || existing() + added(command) <= chains::LIMIT {
        return Ok(());
    }
    let after = dry_run_cib(cib, command);
    let Some(chain) = after.and_then(|after| chains::check(after.root()).err()) else {
        return Ok(());
    };
    // Allow the write if the longest chain was already too long and does not grow. This keeps a
    // configuration editable if an older release accepted it.
    match chains::check(cib.root()) {
        Err(before) if chain.length <= before.length => Ok(()),
        _ => Err((CrmExit::CONFIG, format!("nothing was changed: {chain}"))),
    }
}

/// Upgrades the CIB in a command's input to the newest schema before the command enters the log,
/// because the policy engine does not understand obsolete syntax. The input is upgraded even if the
/// command uses only one of its sections.
fn upgrade_schema(command: &mut Command) {
    if let Op::CommitTransaction(parts) = &mut command.op {
        parts.iter_mut().for_each(upgrade_schema);
    }
    let Some(input) = command.input.as_mut().filter(|input| input.is("cib")) else {
        return;
    };
    let has_configuration = matches!(command.op, Op::Replace | Op::Modify | Op::Create)
        && input.has("validate-with")
        && input.child("configuration").is_some();
    let digest = &mut command.flags.digest;
    if !has_configuration
        || digest
            .as_ref()
            .is_some_and(|it| *it != xml::digest::v2(input))
    {
        return; // Input with a wrong digest is rejected later.
    }
    let new = cib::upgrade::latest(input);
    if let Ok(new) = new.map(|new| cib::upgrade::convert_obsolete_syntax(&new).unwrap_or(new))
        && new != *input
    {
        *input = new;
        *digest = None;
    }
}

/// Validates a whole CIB before it enters the log. A whole CIB can be validated this early because
/// it does not depend on the current CIB. Partial changes are validated when they are applied,
/// because this node's copy of the CIB may be stale.
fn validate_whole_cib(command: &Command) -> Result<(), Failure> {
    if let Op::CommitTransaction(parts) = &command.op {
        // Check only the transaction's last command, since it may fix what an earlier command left
        // invalid.
        let last = parts.last();
        return last.map_or(Ok(()), validate_whole_cib);
    }
    let (Op::Replace, Target::Whole, Some(input)) = (&command.op, &command.target, &command.input)
    else {
        return Ok(());
    };
    if !input.is("cib") {
        return Ok(()); // The input is a single object, located by its ID.
    }
    let violations = schema::check_replicated(&Cib::new(input.clone()), SchemaStrictness::Lenient);
    if violations.is_empty() {
        return Ok(());
    }
    let error = cib::Error::Schema(violations);
    Err((error.exit(), error.to_string()))
}

/// Whether a write may change the `nodes` section. Most writes name another section.
fn may_touch_nodes(command: &Command) -> bool {
    const OTHERS: [&str; 10] = [
        "status",
        "crm_config",
        "resources",
        "constraints",
        "op_defaults",
        "rsc_defaults",
        "acls",
        "fencing-topology",
        "tags",
        "alerts",
    ];
    match (&command.op, &command.target) {
        (Op::Query | Op::Bump, _) => false,
        (Op::CommitTransaction(parts), _) => parts.iter().any(may_touch_nodes),
        (_, Target::Section(section)) => !OTHERS.contains(&section.as_str()),
        _ => true,
    }
}

/// Returns a replacement for `command`, or `None` if `command` can be written unchanged.
fn rewrite_for_admission(
    cib: &Cib,
    running: &BTreeMap<NodeId, NodeName>,
    was_removed: impl Fn(NodeId) -> bool,
    command: &Command,
) -> Result<Option<Command>, Failure> {
    let outcome = |command: &Command| dry_run_cib(cib, command);
    let Some(after) = outcome(command) else {
        return Ok(None); // The write will be rejected anyway, with its own error.
    };
    let excluded = newly_excluded_member(cib, &after, running);
    if (excluded.is_some() || restores_removed_member(cib, &after, was_removed))
        && replaces_node_list(command)
        && let Some(now) = cib.section("nodes")
    {
        let nodes = members::merge_imported_nodes(now, after.section("nodes"));
        let other = combine_commands(
            command,
            Command::new(Op::Replace, Target::Section("nodes".into()), Some(nodes)),
        );
        if outcome(&other)
            .is_some_and(|after| newly_excluded_member(cib, &after, running).is_none())
        {
            return Ok(Some(other));
        }
    }
    let Some((name, why)) = excluded else {
        return Ok(None);
    };
    Err((
        CrmExit::CONFIG,
        format!(
            "`{name}` is a member of this cluster, and this change would exclude it from \
             scheduling: {why}. Nothing was changed. Keep the cluster's own <node> elements \
             unchanged (`cibadmin --query --scope nodes`); to remove `{name}`, stop its daemon \
             (`systole stop` on that node), then run `crm cluster remove {name}`"
        ),
    ))
}

/// Returns the CIB that a dry run of the command produces.
fn dry_run_cib(cib: &Cib, command: &Command) -> Option<Cib> {
    let mut command = command.clone();
    command.flags.dry_run = true;
    let applied = cib::apply(cib, &command);
    applied.answer.ok()?;
    applied.preview.map(|preview| preview.cib)
}

/// Returns the first member that the change would exclude from scheduling. The `<node>` entry of a
/// member that has shut down may be removed; the member gets a new one when it rejoins.
fn newly_excluded_member(
    before: &Cib,
    after: &Cib,
    running: &BTreeMap<NodeId, NodeName>,
) -> Option<(NodeName, ExclusionReason)> {
    let (old, new) = (before.section("nodes"), after.section("nodes"));
    if old.zip(new).is_some_and(|(old, new)| old.ptr_eq(new)) {
        return None;
    }
    let states = NodeState::all(before);
    let has_left = |id: &str| {
        let mut states = states.iter();
        states.any(|it| it.id == id && it.expected.as_deref() == Some("down") && !it.is_active())
    };
    running.iter().find_map(|(id, name)| {
        let id = id.to_string();
        let why = members::exclusion_reason(new, &id, name.as_str())?;
        let was_excluded = members::exclusion_reason(old, &id, name.as_str()).is_some();
        let may_be_removed = why == ExclusionReason::Missing && has_left(&id);
        (!was_excluded && !may_be_removed).then(|| (name.clone(), why))
    })
}

/// Whether the change brings back the `<node>` of a removed member, as an old configuration does.
/// The scheduler would fence that machine, because the cluster has no state for it.
fn restores_removed_member(
    before: &Cib,
    after: &Cib,
    was_removed: impl Fn(NodeId) -> bool,
) -> bool {
    let has_entry = |id: &str| {
        let nodes = before.section("nodes");
        nodes.is_some_and(|nodes| nodes.child_by_id("node", id).is_some())
    };
    let nodes = after
        .section("nodes")
        .into_iter()
        .flat_map(Element::children);
    let mut added = nodes.filter_map(Element::id).filter(|id| !has_entry(id));
    added.any(|id| id.parse().is_ok_and(|id| was_removed(NodeId(id))))
}

/// Whether the command replaces the whole node list instead of editing it.
fn replaces_node_list(command: &Command) -> bool {
    let whole = |input: &Element| matches!(input.tag(), "cib" | "configuration" | "nodes");
    match &command.op {
        Op::Erase => true,
        Op::Replace => command.input.as_ref().is_some_and(whole),
        Op::CommitTransaction(parts) => parts.iter().any(replaces_node_list),
        _ => false,
    }
}

/// Combines two commands into one transaction with the origin of the first.
fn combine_commands(command: &Command, next: Command) -> Command {
    let mut parts = match &command.op {
        Op::CommitTransaction(parts) => parts.clone(),
        _ => vec![command.clone()],
    };
    parts.push(next);
    for part in &mut parts {
        part.flags.dry_run = false;
    }
    let mut both = Command::transaction(parts);
    both.flags.dry_run = command.flags.dry_run;
    both.origin.clone_from(&command.origin);
    both.time_s = command.time_s;
    both
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse};

    fn element(text: &str) -> Element {
        parse(text, &Limits::CIB).expect("well-formed")
    }

    /// Three members: a is online, b is lost, and c has shut down.
    fn cluster() -> (Cib, BTreeMap<NodeId, NodeName>) {
        let mut root = Cib::empty().into_root();
        let configuration = root.child_or_new("configuration");
        *configuration.child_or_new("nodes") = element(
            r#"<nodes><node id="1" uname="a"/><node id="2" uname="b"/><node id="3" uname="c"/></nodes>"#,
        );
        *root.child_or_new("status") = element(
            r#"<status><node_state id="1" uname="a" in_ccm="9" crmd="9" join="member" expected="member"/>
            <node_state id="2" uname="b" in_ccm="0" crmd="0" join="down" expected="member"/>
            <node_state id="3" uname="c" in_ccm="0" crmd="0" join="down" expected="down"/></status>"#,
        );
        let names = ["a", "b", "c"].map(NodeName::from);
        (Cib::new(root), (1..).map(NodeId).zip(names).collect())
    }

    /// Returns the `<nodes>` section after the write, or the rejection message.
    fn after(command: &Command) -> Result<String, String> {
        let (cib, running) = cluster();
        assert!(may_touch_nodes(command));
        let was_removed = |id| id == NodeId(4);
        let other =
            rewrite_for_admission(&cib, &running, was_removed, command).map_err(|(_, why)| why)?;
        let applied = cib::apply(&cib, other.as_ref().unwrap_or(command));
        applied.answer.expect("the admitted write applies");
        Ok(applied
            .cib
            .section("nodes")
            .expect("the entry exists")
            .to_string())
    }

    fn whole(nodes: &str) -> Element {
        element(&format!(
            r#"<cib validate-with="pacemaker-1.2" admin_epoch="7" epoch="0" num_updates="0"><configuration><crm_config/>{nodes}<resources/><constraints/></configuration><status/></cib>"#
        ))
    }

    #[test]
    fn only_a_cleanly_stopped_member_may_lose_its_node_entry() {
        let delete = |id: &str| Command::delete("nodes", Element::new("node").with("id", id));
        for (id, name) in [("1", "a"), ("2", "b")] {
            let why = after(&delete(id)).expect_err("a member's entry cannot be deleted");
            assert!(why.contains(&format!("`{name}` is a member")), "{why}");
            assert!(why.contains(&format!("crm cluster remove {name}")), "{why}");
        }
        assert!(
            !after(&delete("3"))
                .expect("a cleanly stopped member's entry can be deleted")
                .contains("\"c\"")
        );
        let all = Command::delete_xpath("//nodes/node[@uname='a']");
        after(&all).expect_err("deletion by XPath is rejected too");
        let renamed = Element::new("node").with("id", "1").with("uname", "z");
        let why =
            after(&Command::modify("nodes", renamed)).expect_err("a member cannot be renamed");
        assert!(why.contains("would be called `z`"), "{why}");
        let twice = Element::new("node").with("id", "1084").with("uname", "a");
        after(&Command::create("nodes", twice)).expect_err("a member's name cannot be used twice");
        let attribute = Element::new("node")
            .with("id", "1")
            .with_child(Element::new("instance_attributes").with("id", "nodes-1"));
        after(&Command::modify("nodes", attribute)).expect("adding attributes is allowed");
        let new = Element::new("node").with("id", "d").with("uname", "d");
        after(&Command::create("nodes", new)).expect("an entry for a future member is allowed");
    }

    #[test]
    fn foreign_configuration_gets_the_nodes_of_this_cluster() {
        let (cib, _) = cluster();
        let own = cib.section("nodes").expect("the entry exists").to_string();
        for nodes in [
            "<nodes/>",
            r#"<nodes><node id="1" uname="a" type="normal"/><node id="2" uname="b" type="normal"/></nodes>"#,
            r#"<nodes><node id="1084" uname="a"/><node id="1085" uname="old"/></nodes>"#,
            r#"<nodes><node id="1" uname="a"/><node id="2" uname="b"/><node id="3" uname="c"/><node id="4" uname="removed"/></nodes>"#,
        ] {
            let input = whole(nodes);
            let configuration = input.child("configuration").cloned();
            let replace = |target, input| Command::new(Op::Replace, target, input);
            for command in [
                replace(Target::Whole, Some(input)),
                replace(Target::Section("configuration".into()), configuration),
                replace(Target::Section("nodes".into()), Some(element(nodes))),
            ] {
                assert_eq!(after(&command).as_ref(), Ok(&own), "{nodes}");
            }
        }
        assert_eq!(
            after(&Command::new(Op::Erase, Target::Whole, None)),
            Ok(own)
        );
    }

    #[test]
    fn upgrades_cib_with_an_older_schema() {
        let master = r#"<cib validate-with="pacemaker-2.10" admin_epoch="7" epoch="0" num_updates="0"><configuration><resources>
            <master id="m"><primitive id="db" class="ocf" provider="pacemaker" type="Stateful"/></master></resources></configuration></cib>"#;
        let mut command = Command::new(Op::Replace, Target::Whole, Some(element(master)));
        command.flags.digest = Some("another".into());
        let sent = command.clone();
        upgrade_schema(&mut command);
        assert_eq!(
            command, sent,
            "input with a wrong digest is left unchanged, to be rejected when applied"
        );
        command.flags.digest = sent.input.as_ref().map(xml::digest::v2);
        let mut whole = Command::transaction(vec![command]);
        upgrade_schema(&mut whole);
        let Op::CommitTransaction(parts) = whole.op else {
            unreachable!("the command is a transaction");
        };
        let text = parts[0].input.as_ref().expect("a CIB").to_string();
        assert!(
            text.contains("<clone id=\"m\">") && text.contains("pacemaker-4.0"),
            "{text}"
        );
        assert_eq!(parts[0].flags.digest, None);
    }

    #[test]
    fn upgrades_cib_when_only_a_section_is_used() {
        let master = r#"<cib validate-with="pacemaker-2.10"><configuration><resources>
            <master id="m"><primitive id="db" class="ocf" provider="pacemaker" type="Stateful"/></master></resources></configuration></cib>"#;
        for op in [Op::Replace, Op::Modify] {
            let mut command = Command::new(
                op,
                Target::Section("configuration".into()),
                Some(element(master)),
            );
            upgrade_schema(&mut command);
            let text = command.input.expect("a CIB").to_string();
            assert!(text.contains("<clone id=\"m\">"), "{text}");
        }
        // Input with only a schema name is a request to set that schema.
        let named = element(r#"<cib validate-with="pacemaker-3.9"/>"#);
        let mut command = Command::new(Op::Modify, Target::Whole, Some(named.clone()));
        upgrade_schema(&mut command);
        assert_eq!(command.input, Some(named));
    }

    #[test]
    fn validates_whole_cib_before_it_enters_the_log() {
        let with = |resources: &str| {
            let text = format!(
                r#"<cib validate-with="pacemaker-4.0" admin_epoch="7" epoch="0" num_updates="0"><configuration><crm_config/><nodes/>
                <resources>{resources}</resources><constraints/></configuration><status/></cib>"#
            );
            let mut command = Command::new(Op::Replace, Target::Whole, Some(element(&text)));
            upgrade_schema(&mut command);
            command
        };
        let db = |op: &str| {
            with(&format!(
                r#"<primitive id="db" class="ocf" provider="pacemaker" type="Dummy"><operations>{op}</operations></primitive>"#
            ))
        };
        let late = db(r#"<op id="o" name="monitor" interval="10s" timeout="bad"/>"#);
        assert_eq!(validate_whole_cib(&late), Ok(()));
        let nameless = db(r#"<op id="o" interval="10s"/>"#);
        validate_whole_cib(&nameless).expect_err("the operation has no name");
        let all = Command::transaction(vec![late, nameless]);
        validate_whole_cib(&all).expect_err("the last part is invalid");
        // Obsolete syntax, as written by older versions of crmsh or pcs, is converted.
        let master = with(
            r#"<master id="m"><primitive id="db" class="ocf" provider="pacemaker" type="Stateful"/></master>"#,
        );
        assert_eq!(validate_whole_cib(&master), Ok(()));
    }

    #[test]
    fn write_that_excludes_no_member_is_unchanged() {
        let (cib, running) = cluster();
        let nodes = cib.section("nodes").expect("the entry exists").to_string();
        let mut command = Command::new(Op::Replace, Target::Whole, Some(whole(&nodes)));
        assert_eq!(
            rewrite_for_admission(&cib, &running, |_| false, &command),
            Ok(None)
        );
        // A dry run remains a dry run when its nodes are replaced.
        command.input = Some(whole("<nodes/>"));
        command.flags.dry_run = true;
        let other = rewrite_for_admission(&cib, &running, |_| false, &command)
            .expect("the write is admitted")
            .expect("the write is rewritten");
        assert!(other.flags.dry_run);
        assert!(cib::apply(&cib, &other).preview.is_some());
        assert!(!may_touch_nodes(&Command::modify(
            "status",
            Element::new("node_state")
        )));
    }
}
