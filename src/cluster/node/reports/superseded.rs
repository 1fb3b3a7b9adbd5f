//! Removes the history entries of recurring operations that a change of state has cancelled.
//!
//! Such an entry is ignored only because it precedes the start, stop, promotion or demotion. Once a
//! probe overwrites that operation's entry, it would count as a running monitor, with its old role.

use crate::cib::status::node_state::NodeIdentity;
use crate::cib::{Cib, Command, Op};
use crate::executor::Report;
use crate::terms::{RscId, Verb};
use crate::xml::xpath::literal;

/// Returns the deletions that must precede the write of this report.
pub(super) fn deletions(cib: &Cib, node: &NodeIdentity, report: &Report) -> Vec<Command> {
    let executions = match report {
        Report::Pending(execution) | Report::Result(execution) => std::slice::from_ref(execution),
        Report::Known(all) => all,
        _ => &[],
    };
    let ops = executions.iter().map(|it| &it.op);
    let probes = ops.filter(|op| op.task == Verb::Monitor && op.interval_ms == 0);
    probes
        .filter_map(|op| deletion(cib, node, &op.rsc))
        .collect()
}

fn deletion(cib: &Cib, node: &NodeIdentity, rsc: &RscId) -> Option<Command> {
    let state = cib.status()?.child_by_id("node_state", &node.id)?;
    let resources = state.child("lrm")?.child("lrm_resources")?;
    let mut entries = resources
        .child_by_id("lrm_resource", rsc.as_str())?
        .children();
    entries.find(|it| it.get("interval") != Some("0"))?;
    // The call ids are compared when the write is applied, because the local CIB may be behind.
    let xpath = node.xpath(&format!(
        "/lrm/lrm_resources/lrm_resource[@id={}]/lrm_rsc_op[@interval!='0'][@id=@operation_key]\
         [@call-id > 0][@call-id < ../lrm_rsc_op[@id={}][@operation!='monitor']/@call-id]",
        literal(rsc.as_str()),
        literal(&format!("{rsc}_last_0")),
    ));
    Some(Command {
        op: Op::DeleteAll,
        ..Command::delete_xpath(&xpath)
    })
}
