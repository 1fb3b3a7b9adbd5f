//! Manual confirmation that a node is off. The cluster trusts the confirmation and recovers the
//! node's resources, so an interactive user is shown the consequences first. Scripts are not
//! prompted.

use crate::{
    analysis::{fencing_attempts::FencingAttempts, forecast},
    args::ConfirmFencingArgs,
    change::{is_two_node_mode, manual_confirmation_warning, why_confirmation_unneeded},
    cib::Cib,
    clock,
    failure::Failure,
    ops::facts::facts_of,
    policy::{Input, NodeIdx, facts::Facts},
    rpc::{AdminRequest, ClusterStatus},
    shell::Shell,
    show::FencingHistoryView,
    simulate::WorkingCib,
    terms::CrmExit,
};

/// The reason why an operator confirms that a node is off.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConfirmationPurpose {
    /// Recover the node's resources.
    Recovery,
    /// Remove the node from the cluster, which also recovers its resources.
    Removal,
}

/// The result of asking the operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Decision {
    /// Dry run; do nothing.
    Stop,
    /// No prompt was shown, or no confirmation was needed.
    Proceed,
    /// The operator confirmed that a lost node is off.
    Confirmed,
}

/// Confirms manually that a node is off, after prompting an interactive user.
pub(crate) fn confirm(
    shell: &mut Shell,
    node: String,
    options: &ConfirmFencingArgs,
) -> Result<(), Failure> {
    if shell.access.live()
        && decide(shell, &node, ConfirmationPurpose::Recovery, options)? == Decision::Stop
    {
        return Ok(());
    }
    shell.request_and_print(AdminRequest::Confirm { node })?;
    shell.settle(true)
}

/// Whether a member may be removed now. Removing a lost member allows its resources to be recovered
/// elsewhere.
pub(crate) fn may_remove(
    shell: &mut Shell,
    node: &str,
    options: &ConfirmFencingArgs,
) -> Result<bool, Failure> {
    let decision = decide(shell, node, ConfirmationPurpose::Removal, options)?;
    if decision == Decision::Confirmed {
        // The cluster removes a lost node only after its fencing has been confirmed.
        let node = node.to_owned();
        shell.request_and_print(AdminRequest::Confirm { node })?;
    }
    Ok(decision != Decision::Stop)
}

/// Shows the meaning and consequences of the confirmation, and prompts an interactive user.
fn decide(
    shell: &mut Shell,
    node: &str,
    purpose: ConfirmationPurpose,
    options: &ConfirmFencingArgs,
) -> Result<Decision, Failure> {
    let should_prompt =
        options.ask || (shell.person && !options.yes && !shell.force && !options.dry_run);
    let confirms = options.yes && purpose == ConfirmationPurpose::Removal;
    let default_decision = match options.dry_run {
        true => Decision::Stop,
        false => Decision::Proceed,
    };
    if !should_prompt && !confirms && !options.dry_run {
        return Ok(default_decision);
    }
    let (cib, status) = shell.access.whole()?;
    let facts = facts_of(&cib);
    // Send the request anyway: the daemon's error for an unknown node lists the known ones.
    let Some(at) = facts.node_by_name(node) else {
        return Ok(default_decision);
    };
    let text = match describe_confirmation(&cib, &facts, at, status.as_ref(), purpose) {
        Ok(text) => text,
        Err(reason) => {
            // Removing a node that is not lost needs no message.
            if options.dry_run || purpose == ConfirmationPurpose::Recovery {
                shell.print_line(&reason)?;
            }
            return Ok(default_decision);
        }
    };
    shell.show(&text)?;
    if options.dry_run {
        return Ok(Decision::Stop);
    }
    if confirms || shell.confirm(&format!("Is {node} definitely off?"))? {
        return Ok(Decision::Confirmed);
    }
    Err(Failure::new(CrmExit::ERROR, "nothing was done"))
}

/// Describes the confirmation and its consequences. If no confirmation is needed, returns the
/// reason as `Err`.
fn describe_confirmation(
    cib: &Cib,
    facts: &Facts,
    at: NodeIdx,
    status: Option<&ClusterStatus>,
    purpose: ConfirmationPurpose,
) -> Result<String, String> {
    let name = facts.nodes[at].name.as_str();
    let recovery_status = status.filter(|_| purpose == ConfirmationPurpose::Recovery);
    if let Some(why) = why_confirmation_unneeded(cib, facts, at, recovery_status) {
        return Err(why);
    }
    let mut text = manual_confirmation_warning(name) + "\n";
    if is_two_node_mode(recovery_status) {
        text.push_str(&format!(
            "You also confirm that {name} has not run the cluster on its own since the two nodes lost contact: any changes it made are \
             discarded.\n"
        ));
    }
    if purpose == ConfirmationPurpose::Removal {
        text.push_str(&format!(
            "Removing {name} from the cluster implies this confirmation, because it is lost and \
             was not fenced.\n"
        ));
    }
    let attempts = FencingAttempts::for_node(facts, at, &FencingHistoryView::fetch(status));
    if let Some(failures) = attempts
        .as_ref()
        .and_then(FencingAttempts::describe_failures)
    {
        text.push_str(&format!("So far, {failures}\n"));
    }
    text.push_str(&match resulting_actions(cib, name, status) {
        None => "The effect can't be previewed.\n".to_owned(),
        Some(actions) if actions.is_empty() => {
            "No resources will be started or moved.\n".to_owned()
        }
        Some(actions) => format!("Planned actions:\n  {}\n", actions.join("\n  ")),
    });
    Ok(text)
}

/// Returns the actions that follow once the node is considered off; `None` if ACLs hide part of the
/// CIB.
fn resulting_actions(cib: &Cib, name: &str, status: Option<&ClusterStatus>) -> Option<Vec<String>> {
    if !crate::access::missing_sections(cib).is_empty() {
        return None;
    }
    let input = Input {
        quorum: status.map(|status| status.quorate),
        ..clock::input_at(clock::wall_s())
    };
    let mut working = WorkingCib::new(cib.root(), input.now_s);
    working.take_down(name, None).ok()?;
    let simulation = forecast::simulate_until_stable(working.cib(), &input).ok()?;
    let actions = simulation
        .rounds
        .iter()
        .flat_map(|round| round.summary_lines());
    Some(actions.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::Limits;

    #[test]
    fn confirmation_shows_warning_and_consequences() {
        let history = |node: &str, rc: u8| {
            let task = if rc == 0 { "start" } else { "monitor" };
            format!(
                r#"<lrm id="{node}"><lrm_resources><lrm_resource id="vip" class="ocf" provider="systole" type="Dummy"><lrm_rsc_op id="vip_last_0" operation_key="vip_{task}_0" operation="{task}" transition-key="1:1:{rc}:u" transition-magic="0:{rc};1:1:{rc}:u" call-id="1" rc-code="{rc}" op-status="0" interval="0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/></lrm_resource></lrm_resources></lrm>"#
            )
        };
        let text = format!(
            r#"<cib validate-with="pacemaker-4.0" have-quorum="1" dc-uuid="1"><configuration><crm_config/><nodes><node id="1" uname="a"/><node id="2" uname="b"/><node id="3" uname="c"/></nodes><resources><primitive id="fence" class="stonith" type="x"/><primitive id="vip" class="ocf" provider="systole" type="Dummy"/></resources><constraints/></configuration><status>
            <node_state id="1" uname="a" in_ccm="9" crmd="9" join="member" expected="member">{}</node_state>
            <node_state id="2" uname="b" in_ccm="0" crmd="0" join="down" expected="member">{}</node_state>
            <node_state id="3" uname="c" in_ccm="0" crmd="0" join="down" expected="down"/></status></cib>"#,
            history("1", 7),
            history("2", 0)
        );
        let cib = Cib::parse(&text, &Limits::CIB).expect("a CIB");
        let facts = facts_of(&cib);
        let describe = |name: &str, purpose| {
            let at = facts.node_by_name(name).expect("configured");
            describe_confirmation(&cib, &facts, at, None, purpose)
        };
        let recovery = describe("b", ConfirmationPurpose::Recovery).expect("the node is lost");
        assert!(recovery.contains("You confirm that b is off"), "{recovery}");
        assert!(recovery.contains("vip"), "{recovery}");
        assert!(
            recovery.contains("(a)") || recovery.contains("-> a"),
            "{recovery}"
        );
        assert!(!recovery.contains("from the cluster"), "{recovery}");
        let removal = describe("b", ConfirmationPurpose::Removal).expect("the node is lost");
        assert!(removal.contains("Removing b from the cluster"), "{removal}");
        for (name, why) in [("a", "is up"), ("c", "is known to be off")] {
            let reason = describe(name, ConfirmationPurpose::Removal)
                .expect_err("no confirmation is needed");
            assert!(reason.contains(why), "{reason}");
        }
    }
}
