//! Promotes this instance, once it provably has every acknowledged commit.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::clean_stop::CleanStop;
use crate::config::{Node, Synchrony, Upstream};
use crate::instance::Instance;
use crate::record::{Lsn, Rank, Record, check_rank};
use crate::server::{self, Server, Status, poll};
use crate::state::Phase;
use crate::{Result, creation, primary, rebuild};

/// How long the other servers may take to answer, and to send more of the log.
const PEER_PATIENCE: Duration = Duration::from_secs(5);

pub(crate) fn rank(instance: &Instance, position: Lsn) -> Option<Rank> {
    let marker = instance.marker.as_ref()?;
    Some(Rank {
        term: marker.term,
        was_primary: marker.phase != Phase::Standby,
        position,
    })
}

/// Asks the other started instances for the ends of their logs. Fails if one is a primary.
fn ask_peers(instance: &Instance, record: &Record) -> Result<BTreeMap<String, Lsn>> {
    let server = &instance.server;
    let answers = std::thread::scope(|scope| {
        let threads = Vec::from_iter(
            instance
                .cluster
                .started()
                .map(|node| (node, scope.spawn(move || server.status(Some(node))))),
        );
        Vec::from_iter(
            threads
                .into_iter()
                .filter_map(|(node, thread)| Some((node, thread.join().ok()?.ok()?))),
        )
    });
    if let Some((node, _)) = answers.iter().find(|it| !it.1.is_standby) {
        return Err(format!("the server on {} is a primary", node.name));
    }
    let valid = answers.iter().filter(|it| has_recorded_log(&it.1, record));
    Ok(valid
        .map(|(node, status)| (node.name.clone(), status.position))
        .collect())
}

fn has_recorded_log(status: &Status, record: &Record) -> bool {
    status.has_read_log
        && status.timeline == record.timeline
        && status.system_id == record.system_id
}

fn elect_by_rank(instance: &Instance, position: Lsn) -> Result<()> {
    let (cluster, rank) = (&instance.cluster, rank(instance, position));
    let rank = rank.ok_or("has no copy")?;
    // Nothing can be more recent than what has just been created.
    let others = cluster
        .others()
        .filter(|it| rank.term > 0 || cluster.reports.contains_key(&it.name));
    check_rank(rank, others.map(|it| it.name.as_str()), &cluster.reports)
}

/// Decides whether a cleanly stopped primary may be promoted. A recorded one has every commit.
pub(crate) fn elect_stopped(instance: &Instance, stop: &CleanStop) -> Result<()> {
    match &instance.cluster.record {
        Some(record) => ask_peers(instance, record).map(drop),
        None => elect_by_rank(instance, stop.checkpoint),
    }
}

/// Repeats an election, because the other servers may still be starting.
fn await_election<T>(mut elect: impl FnMut() -> Result<T>) -> Result<T> {
    poll(PEER_PATIENCE, || elect().ok()).map_or_else(elect, Ok)
}

/// Decides whether this instance may be promoted. Returns the node that it must first catch up with, if any.
pub(crate) fn elect(instance: &Instance, own: &Status) -> Result<Option<(Node, Lsn)>> {
    let (cluster, marker) = (
        &instance.cluster,
        instance.marker.as_ref().ok_or("has no copy")?,
    );
    let by_rank = || elect_by_rank(instance, own.position).map(|()| None);
    let Some(record) = &cluster.record else {
        return by_rank();
    };
    if own.system_id != record.system_id {
        return Err("holds another database".into());
    }
    let mut positions = ask_peers(instance, record)?;
    let is_current = marker.term == record.term && marker.phase != Phase::Forked;
    if is_current && marker.phase == Phase::Elected {
        return Ok(None);
    }
    if is_current && has_recorded_log(own, record) {
        positions.insert(cluster.me.name.clone(), own.position);
    }
    match record.best(&positions) {
        Ok((node, _)) if !is_current => Err(format!("{node} has more recent data")),
        Ok((_, end)) if positions.get(&cluster.me.name) == Some(&end) => Ok(None),
        Ok((node, end)) => Ok(cluster.node(node).map(|it| (it.clone(), end))),
        Err(_) if cluster.node(&record.primary).is_none() => by_rank(),
        Err(silent) if silent.is_empty() => Err(format!(
            "waits for {}, which may have commits that no other node has",
            record.primary
        )),
        Err(silent) => Err(format!(
            "waits for {}, or for {}, which may have the last commits",
            record.primary,
            silent.join(" and ")
        )),
    }
}

fn catch_up(instance: &mut Instance, (node, end): (Node, Lsn)) -> Result<()> {
    instance.follow(Upstream::Standby(node.clone()))?;
    let timeline = instance.cluster.record.as_ref().map(|it| it.timeline);
    let is_complete = |it: &Status| it.position >= end && Some(it.timeline) == timeline;
    let mut before = None;
    loop {
        let status = instance.await_status(PEER_PATIENCE, is_complete)?;
        if is_complete(&status) {
            return Ok(());
        }
        if before.replace((status.position, status.replayed))
            == Some((status.position, status.replayed))
        {
            return Err(format!("failed to get the last commits from {}", node.name));
        }
    }
}

pub(crate) fn promote(instance: &mut Instance, limit: Duration) -> Result<()> {
    prepare(instance)?;
    let stop = CleanStop::find(instance);
    if let Some(stop) = &stop {
        await_election(|| elect_stopped(instance, stop))?;
    } else {
        let status = read_log(instance, limit)?;
        if let Some(source) = await_election(|| elect(instance, &status))? {
            catch_up(instance, source)?;
        }
    }
    let before = instance.marker.clone().ok_or("has no copy")?;
    let own_term = before.term;
    instance.mark(own_term, Phase::Elected)?;
    // No commit is acknowledged before the record is written.
    instance.runtime.synchrony = Synchrony::default();
    (
        instance.runtime.is_promoted,
        instance.runtime.was_asynchronous,
        instance.runtime.alone_since_ms,
    ) = (true, false, None);
    instance.follow(Upstream::None)?;
    let status = match &stop {
        Some(stop) => stop.resume(instance, before, limit)?,
        None => end_recovery(instance, limit)?,
    };
    primary::create_role(instance)?;
    let resumed_before = (instance.cluster.record.as_ref()).and_then(|it| it.resumed_term);
    let record = Record {
        resumed_term: stop.map(|_| resumed_before.unwrap_or(own_term)),
        ..next_record(instance, &status, own_term)
    };
    let term = record.term;
    instance.cluster.store(record)?;
    instance.mark(term, Phase::Primary)?;
    instance.runtime.synchrony = Synchrony::AnyOf(
        instance
            .cluster
            .started()
            .map(|it| it.slot.clone())
            .collect(),
    );
    instance.configure()
}

/// Checks that this node has a complete copy. Creates the database if there is none yet.
fn prepare(instance: &mut Instance) -> Result<()> {
    if instance.marker.is_none() && !rebuild::is_running(instance.paths())? {
        creation::check_creator(&instance.server.params, &instance.cluster)?;
        creation::create(&instance.server, &instance.cluster.me.name)?;
        instance.server = Server::new(instance.server.params.clone(), None)?;
        instance.mark(0, Phase::Standby)?;
    }
    let is_usable = instance
        .marker
        .as_ref()
        .is_some_and(|it| !matches!(it.phase, Phase::Rewinding | Phase::Inconsistent));
    if !is_usable || rebuild::is_running(instance.paths())? {
        return Err("has no complete copy".into());
    }
    instance.write_passfile()
}

/// Returns the status of a standby that has read its own log to the end.
fn read_log(instance: &mut Instance, limit: Duration) -> Result<Status> {
    instance.launch_standby()?;
    let status = instance.await_status(limit, |it| it.has_read_log)?;
    instance.server.resume_replay(&status)?;
    if status.has_read_log {
        Ok(status)
    } else {
        Err("has not finished replaying its log".into())
    }
}

fn end_recovery(instance: &mut Instance, limit: Duration) -> Result<Status> {
    instance.server.sql(None, "select pg_promote(false)")?;
    let mut status = instance.await_status(limit, |it| !it.is_standby)?;
    if !status.is_standby
        && instance
            .runtime
            .launch
            .as_ref()
            .is_some_and(|it| it.has_raised_limits)
    {
        // Only a primary can lower them.
        server::stop(instance.paths(), limit)?;
        status = instance.launch_primary(limit)?;
    }
    if status.is_standby {
        Err("has not finished its recovery".into())
    } else {
        Ok(status)
    }
}

/// Returns the record with this node as the primary of a new term, which continues `own_term`.
pub(crate) fn next_record(instance: &Instance, status: &Status, own_term: u64) -> Record {
    let (cluster, old) = (&instance.cluster, instance.cluster.record.as_ref());
    let known = cluster
        .reports
        .values()
        .map(|it| it.term)
        .chain(old.map(|it| it.term));
    let term = known.fold(own_term, u64::max) + 1;
    let earlier = old.iter().flat_map(|it| it.abandoned.iter().copied());
    Record {
        system_id: status.system_id.clone(),
        version: server::version_of(&instance.paths().data()).unwrap_or_default(),
        term,
        primary: cluster.me.name.clone(),
        timeline: status.timeline,
        resumed_term: None,
        synchronous: BTreeSet::new(),
        abandoned: earlier.chain(own_term + 1..term).collect(),
    }
}
