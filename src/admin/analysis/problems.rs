//! The problem list of `crm status`. Each entry has a short reason and a command for details,
//! usually `crm explain`.

use super::{
    degraded,
    explain::{self, ExplainContext},
    fencing_attempts::FencingAttempts,
    incidents::IncidentKind,
    pending_ops,
    problem_record::{ProblemKind, RecordedProblem, Subject, recorded_problems},
    readiness,
    service::{Impairment, Service, ServiceState, pending_state, services, services_of},
};
use crate::{
    cib::Cib,
    clock,
    ops::maintenance::recorded_round,
    policy::{
        Input, NodeIdx, Outcome, RscIdx,
        facts::{Facts, FailedOp, NodeKind, ResourceKind, Rsc},
    },
    raft::Member,
    rpc::ClusterStatus,
    show::{self, PageEntry, Protection},
    terms::{DateTime, ExecStatus, OcfExit, OpKey, Role},
};

/// Seconds after which an operation in progress is listed as a problem.
const SLOW_OPERATION_S: i64 = 10;

/// Seconds for which a resource that was active on several nodes stays listed.
const OVERLAP_SHOWN_S: i64 = 86_400;
/// Seconds for which that is an open problem.
const OVERLAP_OPEN_S: i64 = 60;

/// The age of a problem at which its message should have arrived.
const UNDELIVERED_MS: i64 = 60_000;

/// One problem.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterProblem {
    /// The affected object: `node n1`, `resource db` or `cluster`.
    pub what: Subject,
    /// Description of the problem.
    pub why: String,
    /// Whether `why` is a full sentence that names the object.
    pub is_sentence: bool,
    /// Command that shows details or fixes the problem.
    pub look: String,
    /// Its kind and subject in the record. `None` if it is only worth a line in the status.
    pub class: Option<(ProblemKind, Subject)>,
}

impl ClusterProblem {
    /// Returns the description, with the name of the object.
    pub fn sentence(&self) -> String {
        match self.is_sentence {
            true => self.why.clone(),
            false => format!("{}: {}", self.what, self.why),
        }
    }
}

fn service_class(facts: &Facts, kind: ProblemKind, rsc: RscIdx) -> Option<(ProblemKind, Subject)> {
    Some((
        kind,
        Subject::Resource(facts.rscs[facts.root_of(rsc)].xml_id.to_string()),
    ))
}

/// An election does not take this long.
const LEADERLESS_LIMIT_MS: u64 = 10_000;

/// The stall after which a node's peers also count its disk as failed.
const STALL_LIMIT_MS: u64 = 10_000;

fn quorum_problem(cluster: &ClusterStatus) -> Option<&'static str> {
    if !cluster.quorate {
        return Some("no quorum: too few voters are reachable");
    }
    if cluster.more.leaderless_ms > LEADERLESS_LIMIT_MS {
        return Some(
            "heartbeats pass, but no leader responds: this status may be outdated, and failures wait",
        );
    }
    lacks_working_disks(cluster).then_some(
        "too few voters can write to their disks: this status may be outdated, and failures wait",
    )
}

/// Whether failed or stalled disks leave no majority. The CIB cannot record that.
fn lacks_working_disks(cluster: &ClusterStatus) -> bool {
    let more = &cluster.more;
    let lacks_disk = |member: &&Member| match member.id == cluster.me {
        true => more.disk_error.is_some() || more.disk_busy_ms > STALL_LIMIT_MS,
        false => (more.peers_without_disk.iter()).any(|it| it == member.name.as_str()),
    };
    let voters = (cluster.members.iter()).filter(|it| more.votes(it.id, false));
    let failed = voters.clone().filter(lacks_disk).count();
    failed > 0 && 2 * failed >= voters.count()
}

/// Returns what is wrong now, each with its course if it is on record, and the recorded problems of
/// services that have not proven to be over.
pub fn find_problems(
    cib: &Cib,
    facts: &Facts,
    cluster: Option<&ClusterStatus>,
) -> Vec<ClusterProblem> {
    let mut found = current_problems(cib, facts, cluster);
    let record = recorded_problems(cib);
    found.extend(undelivered_alerts(cib, &record));
    for open in record
        .into_iter()
        .filter(|it| it.is_open() && it.subject.resource().is_some())
    {
        let is_about = |it: &&mut ClusterProblem| match &it.class {
            Some((_, subject)) => *subject == open.subject,
            None => open.about.iter().any(|id| it.what.resource() == Some(id)),
        };
        if let Some(it) = found.iter_mut().find(is_about) {
            it.why += &format!(" ({})", open.describe_course());
        } else if open.failures > 1 && cluster.is_none_or(|it| it.quorate) {
            found.push(ClusterProblem {
                why: format!("{} ({})", open.latest, open.describe_course()),
                what: open.subject,
                is_sentence: true,
                look: open.command,
                class: None,
            });
        }
    }
    found
}

/// Names the alert recipients that messages do not reach. No alert can report that.
fn undelivered_alerts(cib: &Cib, record: &[RecordedProblem]) -> Option<ClusterProblem> {
    let is_late = |since_ms: i64| clock::wall_ms() - since_ms > UNDELIVERED_MS;
    let owed = record
        .iter()
        .filter(|it| is_late(it.from_ms))
        .flat_map(|it| &it.untold);
    let alerts = cib.section("alerts")?;
    // A recipient's id is ALERT or ALERT/RECIPIENT.
    let alerts = owed.filter_map(|id| alerts.child_by_id("alert", id.split('/').next()?)?.id());
    let names = Vec::from_iter(std::collections::BTreeSet::from_iter(alerts));
    (!names.is_empty()).then(|| ClusterProblem {
        what: "cluster".into(),
        why: format!(
            "messages of the alert {} are not being delivered",
            names.join(", ")
        ),
        is_sentence: true,
        look: "journalctl -u systole -g alert on the DC".into(),
        class: None,
    })
}

/// Returns what is wrong now: cluster first, then nodes, then resources, then latent faults.
pub(super) fn current_problems(
    cib: &Cib,
    facts: &Facts,
    cluster: Option<&ClusterStatus>,
) -> Vec<ClusterProblem> {
    let mut found = Vec::new();
    if let Some(why) = cluster.and_then(quorum_problem) {
        found.push(ClusterProblem {
            what: "cluster".into(),
            why: why.into(),
            class: None,
            is_sentence: false,
            look: "crm doctor".into(),
        });
    }
    found.extend(maintenance_problem(cib));
    let protections = show::protections(cib, facts);
    let fencing = show::FencingHistoryView::fetch(cluster);
    for node in facts.node_order.iter().copied() {
        let attempts = FencingAttempts::for_node(facts, node, &fencing);
        found.extend(node_problem(facts, node, &protections, attempts.as_ref()));
    }
    let degraded = degraded::degraded_nodes(cib, facts).into_iter();
    found.extend(degraded.map(|node| ClusterProblem {
        what: Subject::Node(node.name.to_string()),
        why: node.symptom().into(),
        class: Some((
            ProblemKind::NodeDegraded,
            Subject::Node(node.name.to_string()),
        )),
        is_sentence: false,
        look: "crm doctor".into(),
    }));
    // Run the policy engine only if a resource has a problem.
    let mut planned: Option<ExplainContext> = None;
    let plan = || {
        let input = Input {
            quorum: cluster.map(|cluster| cluster.quorate),
            ..clock::input_at(clock::wall_s())
        };
        ExplainContext::with_input(cib.clone(), input)
    };
    let (mut awaited, services) = (None, services(cib, facts, cluster));
    for top in facts.top.iter().copied() {
        let (unhealthy, others): (Vec<RscIdx>, Vec<RscIdx>) = primitives_to_check(facts, top)
            .into_iter()
            .partition(|rsc| is_unhealthy(facts, *rsc));
        let parts = services_of(facts, top, &services);
        let wait = (!unhealthy.is_empty()).then(|| super::takeover::describe_wait(cib, facts, top));
        if let Some(why) = wait.flatten() {
            let id = &facts.rscs[top].xml_id;
            found.push(ClusterProblem {
                what: Subject::Resource(id.to_string()),
                why: why.trim_end_matches('.').replace('`', ""),
                is_sentence: true,
                look: format!("crm explain {id}"),
                class: service_class(facts, ProblemKind::ServiceDown, top),
            });
        } else if !unhealthy.is_empty() {
            let outcome = &planned.get_or_insert_with(plan).outcome;
            let awaited =
                awaited.get_or_insert_with(|| pending_ops::awaited_operations(cib, outcome));
            let kind = match parts.iter().any(|it| it.is_down()) {
                true => Some(ProblemKind::ServiceDown),
                false if parts.iter().any(|it| it.state == ServiceState::Waiting) => None,
                false => Some(ProblemKind::ServiceDegraded),
            };
            let class = kind.and_then(|kind| service_class(facts, kind, top));
            found.extend(planned_outcome_problems(
                facts,
                outcome,
                (top, class),
                &unhealthy,
                awaited,
            ));
        }
        if lacks_promotion(facts, top) {
            let outcome = &planned.get_or_insert_with(plan).outcome;
            let id = &facts.rscs[top].id;
            let planned_top = outcome.facts.rsc_by_id(id.as_str());
            let why = planned_top.and_then(|it| explain::summarize_missing_promotion(outcome, it));
            found.extend(why.map(|why| ClusterProblem {
                what: Subject::Resource(id.to_string()),
                why: why.trim_end_matches('.').to_owned(),
                is_sentence: true,
                look: format!("crm explain {id}"),
                class: service_class(facts, ProblemKind::ServiceDown, top),
            }));
        }
        let impaired = parts
            .iter()
            .find(|it| it.is_available() && !it.impaired_on.is_empty());
        found.extend(impaired.map(|it| instances_problem(facts, top, it)));
        found.extend(others.into_iter().filter_map(|rsc| {
            slow_operation_problem(facts, rsc).or_else(|| leftover_problem(facts, rsc))
        }));
    }
    found.extend(
        super::pair::problems(cib, facts)
            .into_iter()
            .map(|it| ClusterProblem {
                what: match facts.rsc_by_id(&it.object) {
                    Some(_) => Subject::Resource(it.object.clone()),
                    None => Subject::Node(it.object.clone()),
                },
                class: Some((
                    ProblemKind::NotReady,
                    Subject::Other(format!("{} {}", it.kind, it.object)),
                )),
                why: it.text,
                is_sentence: true,
                look: it.command,
            }),
    );
    let overlaps = IncidentKind::MultipleActive.recorded(cib.status());
    found.extend(
        overlaps
            .filter(|it| facts.now_s - it.from_ms / 1000 < OVERLAP_SHOWN_S)
            .map(|it| ClusterProblem {
                what: "cluster".into(),
                class: (facts.now_s - it.from_ms / 1000 < OVERLAP_OPEN_S)
                    .then(|| (ProblemKind::Overlap, "overlap".into())),
                why: format!(
                    "{} at {}: check the data",
                    it.describe_overlap(),
                    DateTime::from_epoch(it.from_ms / 1000)
                ),
                is_sentence: true,
                look: "crm doctor".into(),
            }),
    );
    // Without quorum, the record may be outdated.
    let faults = readiness::current_faults(cib)
        .into_iter()
        .filter(|_| cluster.is_none_or(|it| it.quorate));
    found.extend(faults.map(|it| ClusterProblem {
        what: Subject::Node(it.nodes[0].to_string()),
        class: Some((
            ProblemKind::NotReady,
            Subject::Other(format!("readiness {}", it.subject)),
        )),
        why: it.text,
        is_sentence: true,
        look: "crm doctor".into(),
    }));
    found
}

fn maintenance_problem(cib: &Cib) -> Option<ClusterProblem> {
    let class = Some((ProblemKind::MaintenanceFailed, "maintenance".into()));
    let halt = match recorded_round(cib) {
        Ok(round) => round.halt?,
        Err(failure) => {
            return Some(ClusterProblem {
                what: "maintenance".into(),
                why: failure.message,
                is_sentence: true,
                look: "systole maintain --status".into(),
                class,
            });
        }
    };
    Some(ClusterProblem {
        what: Subject::Node(halt.node.to_string()),
        why: halt.describe(),
        is_sentence: true,
        look: "systole maintain --status, then systole maintain --clear".into(),
        class,
    })
}

/// Describes a clone that serves with fewer instances than it could.
fn instances_problem(facts: &Facts, top: RscIdx, service: &Service) -> ClusterProblem {
    let (id, (usable, wanted)) = (&facts.rscs[top].xml_id, service.instances());
    let reasons = service
        .impaired_on
        .iter()
        .take(3)
        .map(|(node, impairment)| match impairment {
            Impairment::Unpromotable => match service.replicas.iter().find(|it| it.0 == *node) {
                Some((_, report)) => format!("the one on {node} is {report}"),
                None => format!(
                    "the one on {node} has a negative promotion score, so it may not be replicating"
                ),
            },
            Impairment::Stopped => {
                let is_there = |it: &&FailedOp| {
                    facts.nodes[it.node].name == node.as_str() && facts.top_of(it.rsc) == top
                };
                let failure = facts.failed_ops.iter().rfind(is_there);
                format!(
                    "one is stopped after a failed {}",
                    failure.map_or("action".into(), |it| describe_failure(facts, it))
                )
            }
        });
    let is_stopped = service
        .impaired_on
        .iter()
        .any(|it| it.1 == Impairment::Stopped);
    ClusterProblem {
        what: Subject::Resource(id.to_string()),
        why: format!(
            "{id} has {usable} of {wanted} usable instances: {}",
            Vec::from_iter(reasons).join("; ")
        ),
        is_sentence: true,
        look: match is_stopped {
            true => format!("crm explain {id}, then crm resource refresh {id}"),
            false => format!("crm explain {id}"),
        },
        class: service_class(facts, ProblemKind::ServiceDegraded, top),
    }
}

/// Whether a running promotable clone should have a promoted instance but has none.
fn lacks_promotion(facts: &Facts, top: RscIdx) -> bool {
    let leaves = facts.leaves(top).into_iter().map(|it| &facts.rscs[it]);
    let is_wanted = |it: &&Rsc| !matches!(it.target_role, Some(Role::Stopped | Role::Unpromoted));
    let running: Vec<&Rsc> = leaves
        .filter(|it| !it.active.is_empty())
        .filter(is_wanted)
        .collect();
    facts.rscs[top]
        .clone_facts()
        .is_some_and(|it| it.promoted_max > 0)
        && !running.is_empty()
        && running
            .iter()
            .all(|it| it.role != Role::Promoted && it.pending.is_none() && it.flags.managed)
}

/// Describes the planned outcome for the unhealthy parts of a resource, using the sentences of
/// `crm explain`.
fn planned_outcome_problems(
    facts: &Facts,
    outcome: &Outcome,
    (top, class): (RscIdx, Option<(ProblemKind, Subject)>),
    unhealthy: &[RscIdx],
    awaited: &std::collections::BTreeMap<String, String>,
) -> Vec<ClusterProblem> {
    let same = |rsc: RscIdx| outcome.facts.rsc_by_id(facts.rscs[rsc].id.as_str());
    let Some(planned_top) = same(top) else {
        return Vec::new();
    };
    let parts: Vec<RscIdx> = unhealthy.iter().filter_map(|rsc| same(*rsc)).collect();
    let owner = match unhealthy {
        [one] => *one,
        _ => top,
    };
    let owner = &facts.rscs[owner].xml_id;
    let awaited = (unhealthy.iter()).find_map(|it| {
        let rsc = &facts.rscs[*it];
        awaited
            .get(rsc.xml_id.as_str())
            .filter(|_| rsc.pending.is_none())
    });
    let wait_suffix = |sentence: &str| match awaited {
        Some(it) if !sentence.contains("waiting for") => format!("; this waits for {it}"),
        _ => String::new(),
    };
    let sentences = explain::summarize_resource(outcome, planned_top, &parts).into_iter();
    sentences
        .map(|sentence| ClusterProblem {
            what: Subject::Resource(owner.to_string()),
            why: format!(
                "{}{}",
                sentence.trim_end_matches('.'),
                wait_suffix(&sentence)
            ),
            is_sentence: true,
            look: format!("crm explain {owner}"),
            class: class.clone(),
        })
        .collect()
}

/// Formats the problems as a status section; `None` if there are none.
pub fn problems_section(problems: &[ClusterProblem]) -> Option<PageEntry> {
    let line = |it: &ClusterProblem| {
        PageEntry::Item(format!(
            "{}; details: {}",
            it.sentence(),
            crate::links::runnable(&it.look)
        ))
    };
    let lines: Vec<PageEntry> = problems.iter().map(line).collect();
    (!lines.is_empty()).then(|| PageEntry::List("Problems".into(), lines))
}

fn node_problem(
    facts: &Facts,
    node: NodeIdx,
    protections: &[Protection],
    attempts: Option<&FencingAttempts>,
) -> Option<ClusterProblem> {
    let it = &facts.nodes[node];
    let protection = protections.iter().find(|one| one.node == it.name.as_str());
    let proof = protection.and_then(|one| one.proof.as_deref());
    let failures = attempts.and_then(FencingAttempts::describe_failures);
    let why = if it.unclean && it.online {
        "must be fenced to recover from a failure".to_owned()
    } else if it.unclean {
        match protection.map(|one| one.by) {
            Some(crate::show::Mechanism::Nothing) => {
                "lost, and no fencing method can confirm that it is off: its resources are not recovered"
            }
            _ => "lost, and not yet proven to be off: its resources are not recovered yet",
        }
        .to_owned()
            + &failures
                .as_ref()
                .map_or(String::new(), |why| format!("; {why}"))
    } else if it.pending {
        "joining the cluster".to_owned()
    } else if !it.online && it.expected_up {
        let proof = proof.map(|proof| format!(" (proof of its loss: {proof})"));
        format!("lost{}", proof.unwrap_or_default())
    } else if it.standby_on_fail && it.online {
        "in standby because of a failure".to_owned()
    } else if !it.online && facts.node_kind(node) == NodeKind::Cluster {
        "offline".to_owned()
    } else {
        return None;
    };
    let command = match protection.map(|one| one.by) {
        Some(crate::show::Mechanism::Nothing) if it.unclean && !it.online => {
            format!(
                "crm explain node {0}, then crm node clearstate {0}",
                it.name
            )
        }
        _ if failures.is_some() => format!(
            "crm explain node {0}; if it is definitely off: crm node clearstate {0}",
            it.name
        ),
        _ => format!("crm explain node {}", it.name),
    };
    let kind = match it.online {
        true if it.unclean => Some(ProblemKind::NodeLost),
        true if !it.pending => Some(ProblemKind::NodeDegraded),
        false if !it.pending && (it.expected_up || proof.is_some()) => Some(ProblemKind::NodeLost),
        // The operator has taken it out of service.
        _ if it.standby || it.maintenance => None,
        _ => Some(ProblemKind::NodeAbsent),
    };
    Some(ClusterProblem {
        what: Subject::Node(it.name.to_string()),
        class: kind.map(|kind| (kind, Subject::Node(it.name.to_string()))),
        why,
        is_sentence: false,
        look: command,
    })
}

/// Returns the primitives to check for a top-level resource. For clones and bundles these are the
/// active instances, if any.
fn primitives_to_check(facts: &Facts, top: RscIdx) -> Vec<RscIdx> {
    let (leaves, is_replicated): (Vec<RscIdx>, bool) = match &facts.rscs[top].kind {
        ResourceKind::Bundle(bundle) => {
            let containers = bundle.replicas.iter().map(|one| one.container);
            (containers.collect(), true)
        }
        ResourceKind::Clone(_) => (facts.leaves(top), true),
        ResourceKind::Primitive | ResourceKind::Group(_) => (facts.leaves(top), false),
    };
    if !is_replicated {
        return leaves;
    }
    let runs = |rsc: &RscIdx| !facts.rscs[*rsc].active.is_empty();
    let running: Vec<RscIdx> = leaves.iter().copied().filter(runs).collect();
    if running.is_empty() {
        return leaves;
    }
    running
}

/// Whether the resource is blocked, failed, multiply active or unexpectedly stopped.
fn is_unhealthy(facts: &Facts, rsc: RscIdx) -> bool {
    let it = &facts.rscs[rsc];
    let is_clone = facts.rscs[facts.top_of(rsc)].clone_facts().is_some();
    let several = it.active.len() > 1 && !it.flags.unique && !is_clone;
    let missing = it.active.is_empty()
        && it.pending.is_none()
        && it.flags.managed
        && !is_target_stopped(facts, rsc);
    !it.flags.removed && (it.flags.blocked || it.flags.failed || several || missing)
}

/// Reports a start, stop, promotion or demotion that has been in progress for a long time.
fn slow_operation_problem(facts: &Facts, rsc: RscIdx) -> Option<ClusterProblem> {
    pending_state(facts, rsc)?;
    let operation = pending_ops::pending_of(facts, rsc)?;
    let id = &facts.rscs[rsc].xml_id;
    (operation.elapsed_s? >= SLOW_OPERATION_S).then(|| ClusterProblem {
        what: Subject::Resource(id.to_string()),
        why: format!(
            "its {} on {} has been in progress {}",
            operation.task,
            operation.node,
            operation.progress()
        ),
        is_sentence: false,
        look: format!("crm explain {id}"),
        class: None,
    })
}

/// Reports an otherwise healthy resource that is an orphan or has a failure not yet cleaned up.
fn leftover_problem(facts: &Facts, rsc: RscIdx) -> Option<ClusterProblem> {
    let id = &facts.rscs[rsc].xml_id;
    let what = Subject::Resource(id.to_string());
    let is_sentence = false;
    if facts.rscs[rsc].flags.removed {
        return (!facts.rscs[rsc].active.is_empty()).then(|| ClusterProblem {
            what,
            why: "no longer configured, but still running".into(),
            is_sentence,
            look: format!("crm explain {id}"),
            class: None,
        });
    }
    Some(ClusterProblem {
        what,
        why: format!("it failed: {}", last_failure(facts, rsc)?),
        is_sentence,
        look: format!("crm explain {id}, then crm resource cleanup {id}"),
        class: None,
    })
}

/// Whether the resource's `target-role`, which members inherit from their group, is `Stopped`. In a
/// bundle, all ancestors are checked too.
pub(super) fn is_target_stopped(facts: &Facts, rsc: RscIdx) -> bool {
    if facts.bundle_of(rsc).is_none() {
        return facts.rscs[rsc].target_role == Some(Role::Stopped);
    }
    let mut at = Some(rsc);
    while let Some(here) = at {
        if facts.rscs[here].target_role == Some(Role::Stopped) {
            return true;
        }
        at = facts.rscs[here].parent;
    }
    false
}

/// Describes the resource's most recent failure shown in the status.
fn last_failure(facts: &Facts, rsc: RscIdx) -> Option<String> {
    let of = |failed: &&FailedOp| failed.rsc == rsc && is_failure(facts, failed);
    let failed = facts
        .failed_ops
        .iter()
        .filter(of)
        .max_by_key(|it| failure_time_s(facts, it))?;
    Some(describe_failure(facts, failed))
}

/// Returns when an operation failed, on its node's clock.
pub(super) fn failure_time_s(facts: &Facts, failed: &FailedOp) -> Option<i64> {
    facts.history.at(failed.entry.0).recorded.ops[failed.entry.1].last_rc_change
}

/// Describes a failure as `TASK on NODE: RESULT, REASON`.
pub(crate) fn describe_failure(facts: &Facts, failed: &FailedOp) -> String {
    let (entry, at) = failed.entry;
    let op = &facts.history.at(entry).recorded.ops[at];
    let key = failed.key.parse::<OpKey>();
    let task = key.map_or_else(|_| failed.key.to_string(), |key| key.task.to_string());
    let node = &facts.nodes[failed.node].name;
    let status = ExecStatus::from_code(failed.status);
    let result = match status {
        Some(ExecStatus::Done) | None => OcfExit(failed.rc).text().to_lowercase(),
        Some(status) => status.text().to_lowercase(),
    };
    let reason = op
        .element
        .get("exit-reason")
        .filter(|text| !text.is_empty());
    let reason = reason.map(|text| format!(", {text}"));
    format!("{task} on {node}: {result}{}", reason.unwrap_or_default())
}

/// Whether this is more than a probe which has found that the resource cannot run on its node.
pub(crate) fn is_failure(facts: &Facts, failed: &FailedOp) -> bool {
    let (entry, at) = failed.entry;
    let probe = facts.history.at(entry).recorded.ops[at].is_probe();
    let rc = OcfExit(failed.rc);
    !probe || rc != OcfExit::NOT_INSTALLED && rc != OcfExit::INVALID_PARAM
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::MemberRole;
    use crate::terms::NodeId;

    #[test]
    fn only_the_disks_of_voters_count_toward_a_majority() {
        let member = |id: u32| Member {
            id: NodeId(id),
            name: format!("n{id}").as_str().into(),
            addresses: Vec::new(),
            role: MemberRole::Voter,
            key: String::new(),
        };
        let lacks = |voters: &[u32], own_ms: u64, peers: &[&str]| {
            lacks_working_disks(&ClusterStatus {
                me: NodeId(1),
                members: (1..=3).map(member).collect(),
                more: serde_json::from_value(serde_json::json!({ "voters": voters, "disk_busy_ms": own_ms, "peers_without_disk": peers })).expect("a valid status"),
                ..ClusterStatus::default()
            })
        };
        assert!(lacks(&[1], 11_000, &[]));
        assert!(!lacks(&[1], 2_000, &["n2", "n3"]));
        assert!(lacks(&[1, 2], 0, &["n2"]));
        assert!(!lacks(&[1, 2, 3], 11_000, &[]));
        assert!(lacks(&[1, 2, 3], 11_000, &["n3"]));
    }
}
