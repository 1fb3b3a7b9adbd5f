//! Keeps an unpromoted instance replicating. It never fails: it repairs itself, and reports what it waits for.

use std::time::Duration;

use systole_admin::analysis::service::ReplicaRole;

use crate::clean_stop::CleanStop;
use crate::config::{Node, Upstream};
use crate::instance::{Instance, score};
use crate::rebuild::{self, Method, Task};
use crate::record::{Holding, Record, Report};
use crate::server::{self, Status};
use crate::space::{self, Space};
use crate::state::{Marker, Phase};
use crate::{Result, creation, promotion, timeline};

/// How long an action waits for the server. A start or a notification delays a promotion.
const PATIENCE: Duration = Duration::from_secs(2);
const RELAUNCH_DELAY_MS: u64 = 5_000;
/// Lag is published in steps, so that it does not rewrite the CIB at every monitor.
const LAG_STEP: u64 = 1 << 20;
const REPLAYING: &str = "replays its log";
/// Errors after which only a new copy helps.
const DAMAGE: [&str; 8] = [
    "has already been removed",
    "requested starting point",
    "is not a child of this server's history",
    "does not contain minimum recovery point",
    "could not locate",
    "invalid page",
    "WAL ends before",
    "incorrect checksum in control file",
];

pub(crate) fn reconcile(instance: &mut Instance) -> Report {
    repair(instance).unwrap_or_else(|cause| {
        match cause == REPLAYING || cause.contains("FATAL:  the database system is") {
            true => instance.report(ReplicaRole::Recovering, score::UNUSABLE, ""),
            false => instance.waiting(cause),
        }
    })
}

fn repair(instance: &mut Instance) -> Result<Report> {
    if rebuild::is_running(instance.paths())? {
        return Ok(rebuilding(instance));
    }
    if server::orphaned_postmaster(instance.paths()).is_some() {
        server::stop(instance.paths(), Duration::ZERO)?;
    }
    instance.write_passfile()?;
    space::make_room(instance.paths(), 0)?;
    let Some(marker) = instance.marker.clone() else {
        return get_first_copy(instance);
    };
    let record = instance.cluster.record.clone();
    if record.as_ref().is_some_and(|it| needs_copy(&marker, it)) || marker.phase == Phase::Rewinding
    {
        return begin_rebuild(instance, Method::Copy);
    }
    if let Some(stop) = CleanStop::find(instance) {
        return Ok(stay_stopped(instance, &marker, &stop));
    }
    let status = match bring_up(instance, &marker) {
        Ok(status) => status,
        Err(cause)
            if is_damaged(&cause)
                || is_damaged(&instance.log())
                || lacks_control_file(instance) =>
        {
            return begin_rebuild(instance, Method::Copy);
        }
        Err(cause) => return Err(cause),
    };
    if let Some(record) = &record {
        check_identity(instance, &status.system_id, record)?;
    }
    if status.is_receiver_hung && stays_hung(instance)? {
        server::stop(instance.paths(), Duration::ZERO)?;
        return Err("is restarted, because its WAL receiver hung".into());
    }
    if status.is_paused && instance.server.has_low_limits()? {
        server::stop(instance.paths(), PATIENCE)?;
        return Err("is restarted, because the primary has higher limits".into());
    }
    if marker.phase == Phase::Inconsistent {
        instance.mark(marker.term, Phase::Standby)?;
    }
    // A standby's slots would hold back its log for ever.
    crate::primary::keep_slots(&instance.server, &status, &[])?;
    let mut report = match instance
        .cluster
        .primary()
        .map(|(node, record)| (node.clone(), record.clone()))
    {
        Some((primary, record)) => follow(instance, (&primary, &record), status.clone())?,
        None => stand_for_election(instance, &status)?,
    };
    let has_raised_limits = instance
        .runtime
        .launch
        .as_ref()
        .is_some_and(|it| it.has_raised_limits);
    report.replica.pending_restart = status.pending_restart || has_raised_limits;
    Ok(report)
}

/// A step of the wall clock looks like a long silence too. A live receiver then reconnects when a reload wakes it.
fn stays_hung(instance: &Instance) -> Result<bool> {
    server::reload(instance.paths())?;
    let status = instance.await_status(PATIENCE, |it| !it.is_receiver_hung)?;
    Ok(status.is_receiver_hung)
}

/// Whether the directory is on a timeline, or needs a log, that the primary's history may not have.
fn needs_copy(marker: &Marker, record: &Record) -> bool {
    let is_unfinished = matches!(marker.phase, Phase::Elected | Phase::Inconsistent);
    (is_unfinished && marker.term < record.term) || record.abandoned.contains(&marker.term)
}

fn is_damaged(log: &str) -> bool {
    // The log may create a tablespace that has been dropped since.
    let lacks_tablespace = |message: &str| message.starts_with("directory \"");
    server::fatal_message(log).is_some_and(|message| {
        lacks_tablespace(message) || DAMAGE.iter().any(|it| message.contains(it))
    })
}

fn lacks_control_file(instance: &Instance) -> bool {
    let path = instance.paths().data().join("global/pg_control");
    path.try_exists().is_ok_and(|exists| !exists)
}

fn check_identity(instance: &Instance, system_id: &str, record: &Record) -> Result<()> {
    match system_id == record.system_id {
        true => Ok(()),
        false => Err(format!(
            "{} holds another database; stop this instance and move it away",
            instance.paths().data().display()
        )),
    }
}

fn get_first_copy(instance: &mut Instance) -> Result<Report> {
    for rival in creation::check_host(&instance.server, &instance.cluster.me.name)? {
        rival.retire("manual")?;
    }
    if instance.cluster.primary().is_some() {
        return begin_rebuild(instance, Method::Copy);
    }
    creation::check_creator(&instance.server.params, &instance.cluster)?;
    Ok(instance.report(
        ReplicaRole::Waiting,
        score::STANDBY,
        "the database is being created",
    ))
}

fn bring_up(instance: &mut Instance, marker: &Marker) -> Result<Status> {
    if server::postmaster(instance.paths()).is_none()
        && instance
            .runtime
            .launch
            .as_ref()
            .is_none_or(|it| it.age_ms() > RELAUNCH_DELAY_MS)
    {
        instance.runtime.upstream = Upstream::None;
        instance.launch_standby()?;
    }
    if marker.phase == Phase::Inconsistent {
        let primary = instance
            .cluster
            .primary()
            .map(|it| Upstream::Primary(it.0.clone()));
        instance.runtime.upstream = primary.unwrap_or_default();
    }
    instance.configure()?;
    let status = instance.await_status(PATIENCE, |it| it.has_read_log)?;
    match status.has_read_log {
        true => Ok(status),
        false => Err(REPLAYING.into()),
    }
}

/// Checks that the primary is what the record says, and that this node can log in.
fn check_primary(instance: &Instance, (primary, record): (&Node, &Record)) -> Result<()> {
    let status = instance
        .server
        .status(Some(primary))
        .map_err(|cause| format!("cannot reach the primary {}: {cause}", primary.name))?;
    if status.is_standby
        || (status.timeline, &status.system_id) != (record.timeline, &record.system_id)
    {
        return Err(format!(
            "the server on {} is not the recorded primary",
            primary.name
        ));
    }
    match status
        .slots
        .iter()
        .any(|it| it.name == instance.cluster.me.slot && !it.is_lost)
    {
        true => Ok(()),
        false => Err(format!("waits for its slot on {}", primary.name)),
    }
}

fn follow(
    instance: &mut Instance,
    (primary, record): (&Node, &Record),
    mut status: Status,
) -> Result<Report> {
    if instance
        .marker
        .as_ref()
        .is_some_and(|it| it.phase == Phase::Forked)
    {
        return begin_rebuild(instance, Method::Copy);
    }
    let upstream = Upstream::Primary(primary.clone());
    let is_current = instance
        .marker
        .as_ref()
        .is_some_and(|it| it.term == record.term);
    let is_streaming =
        |it: &Status| it.upstream_position.is_some() && it.timeline == record.timeline;
    if !(is_current && instance.runtime.upstream == upstream && is_streaming(&status)) {
        instance.server.resume_replay(&status)?;
        if let Err(cause) = check_primary(instance, (primary, record)) {
            instance.follow(Upstream::None)?;
            return Err(cause);
        }
        if !is_current {
            if let Some(method) = find_divergence(instance, (primary, record), &status)? {
                return begin_rebuild(instance, method);
            }
            instance.mark(record.term, Phase::Standby)?;
        }
        instance.follow(upstream)?;
        status = instance.await_status(PATIENCE / 2, is_streaming)?;
    }
    let Some(end) = status.upstream_position.filter(|_| is_streaming(&status)) else {
        let log = instance.log();
        if is_damaged(&log) {
            return begin_rebuild(instance, Method::Copy);
        }
        let cause = server::fatal_message(&log).unwrap_or("it is still connecting or replaying");
        return Err(format!("does not stream from {}: {cause}", primary.name));
    };
    let is_behind = end.saturating_sub(status.position) > crate::primary::MAX_JOIN_LAG;
    let lag = end.saturating_sub(status.replayed.unwrap_or(0));
    let detail = if status.is_paused {
        "its replay is paused"
    } else {
        ""
    };
    let mut report = match record.synchronous.contains(&instance.cluster.me.name) {
        // Its promotion would first have to replay all that.
        true if status.is_paused || lag > crate::primary::MAX_JOIN_LAG => {
            instance.report(ReplicaRole::Synchronous, score::BEHIND, detail)
        }
        true => instance.report(ReplicaRole::Synchronous, score::STANDBY, ""),
        false if is_behind => {
            instance.report(ReplicaRole::Asynchronous, score::UNUSABLE, "catches up")
        }
        false => instance.report(ReplicaRole::Asynchronous, score::BEHIND, detail),
    };
    report.replica.lag_bytes = Some(lag / LAG_STEP * LAG_STEP);
    Ok(report)
}

/// Returns how to remove what this node has replayed and the primary's history lacks.
fn find_divergence(
    instance: &mut Instance,
    (primary, record): (&Node, &Record),
    status: &Status,
) -> Result<Option<Method>> {
    if status.timeline >= record.timeline {
        // Unless the primary has only restarted, the timeline's number was used twice.
        let terms = record.resumed_term.zip(instance.marker.as_ref());
        let is_prefix = status.timeline == record.timeline
            && terms.is_some_and(|(resumed, marker)| marker.term >= resumed);
        return Ok((!is_prefix).then_some(Method::Copy));
    }
    let history = instance.server.history(primary, record.timeline)?;
    let Some(fork) = timeline::fork_point(&history, status.timeline) else {
        return Ok(Some(Method::Copy));
    };
    if status.position <= fork {
        return Ok(None);
    }
    // What lies beyond the fork may be part of a record, which is never replayed.
    instance.follow(Upstream::None)?;
    match instance.await_status(PATIENCE, |it| it.is_idle)? {
        it if it.replayed > Some(fork) => Ok(Some(Method::Rewind(fork, it.position))),
        it if it.is_idle => Ok(None),
        _ => Err(REPLAYING.into()),
    }
}

fn begin_rebuild(instance: &mut Instance, method: Method) -> Result<Report> {
    instance.follow(Upstream::None)?;
    let (primary, record) = instance
        .cluster
        .primary()
        .ok_or("needs a new copy, and waits for a primary")?;
    check_primary(instance, (primary, record))?;
    if record.synchronous.contains(&instance.cluster.me.name) {
        return Err("needs a new copy, and waits until the primary no longer relies on it".into());
    }
    let control = instance
        .server
        .control_data(&instance.paths().data())
        .unwrap_or_default();
    if let Some(system_id) = control.get("Database system identifier") {
        check_identity(instance, system_id, record)?;
    }
    if Space::measure(instance.paths())?.is_full() && matches!(method, Method::Rewind(..)) {
        return Err("waits for disk space".into());
    }
    let task = Task {
        method,
        primary: primary.clone(),
        term: record.term,
        version: record.version.clone(),
        slot: instance.cluster.me.slot.clone(),
    };
    rebuild::spawn(instance.paths(), &task)?;
    instance.runtime.launch = None;
    instance.save()?;
    Ok(rebuilding(instance))
}

fn rebuilding(instance: &Instance) -> Report {
    let detail = match space::size_of_dir(&instance.paths().incoming()) >> 20 {
        0 => "is being rewound or copied".into(),
        copied => format!("has copied {copied} MiB"),
    };
    instance.report(ReplicaRole::Rebuilding, score::UNUSABLE, detail)
}

/// Scores this instance while there is no primary.
fn stand_for_election(instance: &mut Instance, status: &Status) -> Result<Report> {
    instance.follow(Upstream::None)?;
    instance.server.resume_replay(status)?;
    let was_primary = instance
        .marker
        .as_ref()
        .is_some_and(|it| it.phase != Phase::Standby);
    let mut report = match promotion::elect(instance, status) {
        Ok(None) if was_primary => {
            instance.report(ReplicaRole::Waiting, score::PRIMARY, "can be promoted")
        }
        Ok(None) => instance.report(ReplicaRole::Waiting, score::STANDBY, "can be promoted"),
        Ok(Some(_)) => instance.report(ReplicaRole::Waiting, score::BEHIND, "can be promoted"),
        Err(_) if can_ask_stopped_primary(instance, status) => {
            instance.report(ReplicaRole::Waiting, score::BEHIND, "can be promoted")
        }
        Err(cause) => instance.waiting(cause),
    };
    let rank = promotion::rank(instance, status.position);
    report.holding = rank.map_or(report.holding, Holding::Ranked);
    Ok(report)
}

/// Whether this standby could catch up with a primary that starts only for an election.
fn can_ask_stopped_primary(instance: &Instance, status: &Status) -> bool {
    let (cluster, marker) = (&instance.cluster, instance.marker.as_ref());
    (cluster.record.as_ref()).is_some_and(|record| {
        (cluster.reports.get(&record.primary)).is_some_and(|it| it.is_stopped_primary)
            && marker.is_some_and(|it| it.term == record.term && it.phase == Phase::Standby)
            && status.system_id == record.system_id
    })
}

/// Scores a cleanly stopped primary while there is no other.
fn stay_stopped(instance: &Instance, marker: &Marker, stop: &CleanStop) -> Report {
    let (score, detail) = match marker.has_failed_to_resume {
        true => (score::LAST_RESORT, "has failed to start, and is stopped"),
        false => (score::PRIMARY, "is stopped, and can be promoted"),
    };
    let mut report = match promotion::elect_stopped(instance, stop) {
        Ok(()) => instance.report(ReplicaRole::Waiting, score, detail),
        Err(cause) => instance.waiting(cause),
    };
    let rank = promotion::rank(instance, stop.checkpoint);
    report.holding = rank.map_or(report.holding, Holding::Ranked);
    report.is_stopped_primary = !marker.has_failed_to_resume;
    report
}
