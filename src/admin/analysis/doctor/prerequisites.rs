//! Reports resources whose prerequisites are missing on a node: programs that their agents run,
//! and DRBD's fencing setup. Each node finds its own problems (see [`super::inspection`]).

use std::collections::BTreeMap;

use super::packages::{Package, install_advice};
use super::{DoctorInput, Finding, Severity};
use crate::rpc::PrerequisiteProblem as Problem;

/// Returns all findings of this module. Nodes with the same problem share one finding.
pub(super) fn findings(input: &DoctorInput<'_>) -> Vec<Finding> {
    let mut nodes: BTreeMap<(String, Problem), Vec<&str>> = BTreeMap::new();
    for node in input.nodes {
        for problem in node.prerequisites.iter().cloned() {
            nodes.entry(problem).or_default().push(&node.name);
        }
    }
    let all = nodes.into_iter();
    all.filter_map(|((resource, problem), nodes)| finding(resource, problem, &nodes.join(", ")))
        .collect()
}

fn finding(resource: String, problem: Problem, nodes: &str) -> Option<Finding> {
    const NO_PROMOTION: &str = "Start and switchover work, but DRBD cannot fence a failed peer. \
        After a node failure, it refuses the promotion or suspends all writes.";
    const SET_HANDLER: &str = "handlers { fence-peer \"/usr/lib/drbd/crm-fence-peer.9.sh\"; }";
    let (severity, kind, what, why, command) = match problem {
        Problem::ProgramMissing { program } => (
            Severity::Danger,
            "program-missing",
            format!("{resource} needs {program}, which is not installed on {nodes}"),
            "The resource cannot start or fail over there.",
            install_advice(Package::of_program(&program), nodes),
        ),
        Problem::ProgramPossiblyNeeded { program } => (
            Severity::Warning,
            "program-missing",
            format!("{resource} needs {program}, which is not installed on {nodes}"),
            "The resource cannot start or fail over there. This is harmless if constraints always \
             keep it on other nodes.",
            install_advice(Package::of_program(&program), nodes),
        ),
        Problem::DrbdConfiguration { cause } => (
            Severity::Danger,
            "drbd-configuration",
            format!("the DRBD configuration of {resource} is not usable on {nodes}: {cause}"),
            "The resource cannot start or fail over there.",
            format!("drbdadm dump all      (on {nodes})"),
        ),
        Problem::DrbdUnfenced => (
            Severity::Danger,
            "drbd-unfenced",
            format!("DRBD has neither a fencing policy nor quorum for {resource} on {nodes}"),
            "If replication is interrupted and the primary then fails, a node with outdated data \
             is promoted and acknowledged writes are lost.",
            "set `fencing resource-and-stonith;` and a fence-peer handler in the DRBD resource, \
             as in the example nfs-drbd.crm"
                .to_owned(),
        ),
        Problem::HandlerUnset => (
            Severity::Danger,
            "drbd-handler-missing",
            format!("DRBD has no fence-peer handler for {resource} on {nodes}"),
            NO_PROMOTION,
            format!("add `{SET_HANDLER}` to the DRBD resource (DRBD 8.4: without `.9`)"),
        ),
        Problem::HandlerMissing { handler } => (
            Severity::Danger,
            "drbd-handler-missing",
            format!(
                "the DRBD fence-peer handler of {resource}, {handler}, is not installed on {nodes}"
            ),
            NO_PROMOTION,
            install_advice(Package::of_agent("ocf:linbit:drbd"), nodes),
        ),
        Problem::HandlerToolsMissing { tools } => (
            Severity::Danger,
            "drbd-handler-tools",
            format!(
                "the DRBD fence-peer handler of {resource} does not find Systole's {} in \
                 /usr/sbin on {nodes}",
                tools.join(", ")
            ),
            NO_PROMOTION,
            format!(
                "install the package systole-pacemaker-tools on {nodes}, or run \
                 `systole links /usr/sbin` there"
            ),
        ),
        Problem::UnfenceHandlerUnset => (
            Severity::Warning,
            "drbd-unfence-handler",
            format!("DRBD has no handler that unfences the peer of {resource} on {nodes}"),
            "The constraint that the fence-peer handler creates remains after resynchronization, \
             and prevents the next failover.",
            "add `handlers { unfence-peer \"/usr/lib/drbd/crm-unfence-peer.9.sh\"; }` to the DRBD \
             resource (DRBD 8.4: without `.9`)"
                .to_owned(),
        ),
        Problem::NoCgroup => (
            Severity::Warning,
            "no-cgroup",
            format!("the daemon cannot create cgroups (v2) on {nodes}"),
            "Services cannot be killed reliably there. Without fencing, their failover waits for \
             the stop timeout, and a service whose stop hangs may run twice.",
            format!(
                "run the daemon as root from systole.service; if `findmnt -t cgroup2` prints \
                 nothing, boot with systemd.unified_cgroup_hierarchy=1      (on {nodes})"
            ),
        ),
        Problem::NoRealtimePriority => (
            Severity::Warning,
            "no-realtime-priority",
            format!("the daemon is refused real-time scheduling on {nodes}"),
            "Under high load, heartbeats and the guard can be delayed until the node counts as \
             lost.",
            format!(
                "run the daemon as root from systole.service; if that is not enough, \
                 `sysctl kernel.sched_rt_runtime_us=-1` and reload it      (on {nodes})"
            ),
        ),
        Problem::Unknown => return None,
    };
    Some(Finding {
        severity,
        kind,
        object: match resource.is_empty() {
            true => nodes.to_owned(),
            false => resource,
        },
        what,
        why,
        command,
    })
}
