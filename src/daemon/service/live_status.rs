//! Keeps client writes from replacing the live status section.
//!
//! A saved CIB holds a stale operation history. If it replaced the live one, the scheduler would
//! lose track of running resources and start them again. On admission, a write of a saved CIB is
//! therefore rewritten into commands that leave the status alone. Every release applies these
//! commands identically. The decision depends only on the command, so no concurrent status update
//! can be lost. // rules/cluster §8.6

use crate::cib::{Cib, Command, Op, Target};
use crate::outcome::Failure;
use crate::terms::CrmExit;
use crate::xml::{self, Element, XPath};

/// Attributes of `<cib>` that describe the cluster at the time when the document was saved.
const RUNTIME_ATTRIBUTES: [&str; 5] = [
    "num_updates",
    "have-quorum",
    "dc-uuid",
    "execution-date",
    "no-quorum-panic",
];

/// Rewrites a client's write so that it keeps the live status, or rejects it.
pub(crate) fn preserve_live_status(cib: &Cib, command: &mut Command) -> Result<(), Failure> {
    let original = match &command.op {
        Op::CommitTransaction(parts) => parts.clone(),
        _ => vec![command.clone()],
    };
    let (mut parts, mut changed) = (Vec::new(), false);
    for part in original {
        if let Some(rewritten) = to_configuration_only(cib, &part) {
            parts.extend(rewritten);
            changed = true;
        } else {
            reject_status_write(&part)?;
            parts.push(part);
        }
    }
    if changed {
        let mut all = Command::transaction(parts).from(command.origin.clone());
        all.flags.dry_run = command.flags.dry_run;
        *command = all.at(command.time_s);
    }
    Ok(())
}

/// Returns the configuration-only equivalent of a command that acts on a whole CIB.
fn to_configuration_only(cib: &Cib, command: &Command) -> Option<Vec<Command>> {
    if command.op == Op::Erase {
        let mut increment = modify_root(Element::new("cib").with("admin_epoch", "admin_epoch++"));
        (increment.flags.score, increment.flags.from_zero) = (true, true);
        return Some(vec![replace_configuration(&Cib::empty()), increment]);
    }
    let input = effective_input(command).filter(|input| input.is("cib"))?;
    match command.op {
        Op::Replace if targets_root(cib, &command.target) && !has_wrong_digest(command) => {
            let saved = Cib::new(input);
            // The epochs are set explicitly so that an outdated document is still rejected.
            let version = saved.version();
            let root = without_runtime_attributes(saved.root().without_children())
                .with("admin_epoch", version.admin_epoch.to_string())
                .with("epoch", version.epoch.to_string());
            Some(vec![modify_root(root), replace_configuration(&saved)])
        }
        Op::Modify | Op::Create
            if input.child("configuration").is_some() && input.child("status").is_some() =>
        {
            let mut input = without_runtime_attributes(input);
            input.retain_children(|child| !child.is("status"));
            let mut merge = command.clone();
            merge.flags.dry_run = false;
            merge.input = Some(input);
            Some(vec![merge])
        }
        _ => None,
    }
}

/// Rejects a command that writes status which only the nodes or the coordinator may record.
fn reject_status_write(command: &Command) -> Result<(), Failure> {
    let Some(input) = effective_input(command) else {
        return Ok(());
    };
    // Let a write with a wrong digest pass: it is rejected later, when it is applied.
    if command.op == Op::Replace && input.is("cib") && has_wrong_digest(command) {
        return Ok(());
    }
    let adds = matches!(
        command.op,
        Op::Create | Op::Modify | Op::Replace | Op::Patch
    );
    let problem = |element: &Element| match element.tag() {
        "ownership" | "owner" if command.op.writes() => Some(
            "only the cluster can change the ownership record; to release the resources of a \
             node that is powered off, run `crm node clearstate NODE`",
        ),
        crate::lifecycle::RECORD_TAG if command.op.writes() => {
            Some("only the cluster can change the lifecycle record")
        }
        crate::coordinator::containment::RECORD_TAG if command.op.writes() => {
            Some("only the cluster can change the record of failed stops")
        }
        "status" if command.op == Op::Replace => Some(
            "the status section of a running cluster cannot be replaced; to rebuild it from the \
             nodes, run `crm resource refresh`",
        ),
        // `crm_resource --fail` reports a failure as an asynchronous monitor.
        "lrm_rsc_op" if adds && element.get("operation") != Some("asyncmon") => Some(
            "only the nodes can write operation history (<lrm_rsc_op>); leave it out of the \
             update, or run `crm resource refresh` to probe again",
        ),
        _ => None,
    };
    match problem(&input).or_else(|| input.descendants().find_map(problem)) {
        Some(problem) => Err((CrmExit::UNSAFE, format!("nothing was changed: {problem}"))),
        None => Ok(()),
    }
}

/// Returns the part of the input that the command uses. If the input is a whole CIB and the target
/// is a section, returns only that section of the input.
fn effective_input(command: &Command) -> Option<Element> {
    let input = command.input.as_ref()?;
    let section = match &command.target {
        Target::Section(name) if input.is("cib") && command.op != Op::Patch => {
            Cib::new(input.clone()).section(name).cloned()
        }
        _ => None,
    };
    Some(section.unwrap_or_else(|| input.clone()))
}

fn targets_root(cib: &Cib, target: &Target) -> bool {
    let Target::XPath(xpath) = target else {
        return true;
    };
    let xpath = XPath::parse(xpath).ok();
    let found = xpath.and_then(|xpath| xpath.select(cib.root()).ok());
    found.is_some_and(|found| found.first().is_some_and(|first| first.path.is_empty()))
}

fn has_wrong_digest(command: &Command) -> bool {
    let sent = command.flags.digest.as_ref().zip(command.input.as_ref());
    sent.is_some_and(|(digest, input)| *digest != xml::digest::v2(input))
}

fn without_runtime_attributes(mut root: Element) -> Element {
    for name in RUNTIME_ATTRIBUTES {
        root.unset(name);
    }
    root
}

fn modify_root(attributes: Element) -> Command {
    Command::new(Op::Modify, Target::Whole, Some(attributes))
}

fn replace_configuration(from: &Cib) -> Command {
    // If the document has no configuration, use an empty element, which also fails validation.
    let configuration = from.configuration().cloned();
    let configuration = configuration.unwrap_or_else(|| Element::new("configuration"));
    let target = Target::Section("configuration".into());
    Command::new(Op::Replace, target, Some(configuration))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::{self, patch};
    use crate::xml::{Limits, parse};

    fn element(text: &str) -> Element {
        parse(text, &Limits::CIB).expect("well-formed")
    }

    /// A CIB with one resource, which was started on the given node.
    fn document(epoch: u32, resource: &str, node: u32) -> Element {
        element(&format!(
            r#"<cib validate-with="pacemaker-4.0" admin_epoch="0" epoch="{epoch}" num_updates="{node}" dc-uuid="{node}">
            <configuration><crm_config/><nodes/><resources><primitive id="{resource}" class="ocf" provider="systole" type="Dummy"/>
            </resources><constraints/></configuration><status><node_state id="{node}"><lrm id="{node}"><lrm_resources>
            <lrm_resource id="app"><lrm_rsc_op id="app_last_0" operation="start"/></lrm_resource></lrm_resources></lrm>
            </node_state></status></cib>"#
        ))
    }

    fn live() -> Cib {
        Cib::new(document(5, "app", 2))
    }

    /// Admits the command on a replica that lags behind, and applies it to the live CIB.
    fn write(mut command: Command) -> Result<Cib, CrmExit> {
        preserve_live_status(&Cib::empty(), &mut command).map_err(|(exit, _)| exit)?;
        let applied = cib::apply(&live(), &command);
        applied.answer.map_err(|error| error.exit())?;
        Ok(applied.cib)
    }

    fn section(name: &str) -> Target {
        Target::Section(name.into())
    }

    #[test]
    fn a_saved_cib_changes_only_the_configuration() {
        for (op, target) in [
            (Op::Replace, Target::Whole),
            (Op::Replace, section("all")),
            // If the input lacks the target section, the whole document is used.
            (Op::Replace, section("tags")),
            (Op::Replace, section("resources")),
            (Op::Replace, Target::XPath("/cib".into())),
            (Op::Modify, Target::Whole),
            (Op::Create, Target::Whole),
        ] {
            let command = Command::new(op, target, Some(document(5, "new", 1)));
            for command in [command.clone(), Command::transaction(vec![command])] {
                let after = write(command.clone()).expect("accepted");
                assert_eq!(after.status(), live().status(), "{command:?}");
                assert_eq!(after.root().get("dc-uuid"), Some("2"));
                assert!(after.root().find_id("new").is_some(), "{command:?}");
                assert_eq!(after.version().to_string(), "0.6.0");
            }
        }
    }

    #[test]
    fn erase_keeps_the_status() {
        let after = write(Command::new(Op::Erase, Target::Whole, None)).expect("accepted");
        assert_eq!(after.status(), live().status());
        assert_eq!(after.configuration(), Cib::empty().configuration());
        assert_eq!(after.version().to_string(), "1.6.0");
    }

    #[test]
    fn versions_digests_and_dry_runs_still_apply() {
        let replace = |input| Command::new(Op::Replace, Target::Whole, Some(input));
        for resource in ["app", "new"] {
            assert_eq!(write(replace(document(4, resource, 1))), Err(CrmExit::OLD));
        }
        let mut command = replace(document(6, "new", 1));
        command.flags.digest = Some("wrong".into());
        assert_eq!(write(command.clone()), Err(CrmExit::SOFTWARE));
        command.flags.digest = command.input.as_ref().map(xml::digest::v2);
        let after = write(command.clone()).expect("accepted");
        assert_eq!(after.status(), live().status());
        command.flags.dry_run = true;
        assert_eq!(write(command), Ok(live()));
    }

    #[test]
    fn history_and_ownership_cannot_be_written() {
        let saved = document(5, "app", 1);
        let status = saved.child("status").expect("present").clone();
        let state = status.child("node_state").expect("present").clone();
        let patch = patch::diff(live().root(), &saved).without_versions();
        let xpath = Target::XPath("//status".into());
        for command in [
            Command::new(Op::Replace, section("status"), Some(saved.clone())),
            Command::new(Op::Replace, Target::Whole, Some(element("<status/>"))),
            Command::new(Op::Replace, xpath, Some(status.clone())),
            Command::new(Op::Patch, Target::Whole, Some(patch.to_element())),
            Command::modify("status", saved),
            Command::modify("status", status),
            Command::create("status", state),
            Command::create("status", element("<ownership/>")),
            Command::delete("status", element("<owner/>")),
        ] {
            assert_eq!(write(command.clone()), Err(CrmExit::UNSAFE), "{command:?}");
        }
    }

    #[test]
    fn targeted_status_writes_are_left_alone() {
        let modify = |text| Command::modify("status", element(text));
        let cleared = element(r#"<node_state id="2" in_ccm="false" expected="down"/>"#);
        for command in [
            modify(r#"<node_state id="2"><transient_attributes id="2"/></node_state>"#),
            modify(r#"<status><tickets><ticket_state id="a" granted="true"/></tickets></status>"#),
            modify(r#"<lrm_resource id="app"><lrm_rsc_op operation="asyncmon"/></lrm_resource>"#),
            Command::new(Op::Replace, section("status"), Some(cleared)),
            Command::delete("status", element(r#"<lrm_rsc_op id="app_last_0"/>"#)),
            Command::delete_xpath("//node_state[@id='2']/lrm"),
        ] {
            let mut admitted = command.clone();
            assert_eq!(preserve_live_status(&live(), &mut admitted), Ok(()));
            assert_eq!(admitted, command);
        }
    }
}
