//! Keeps the primary's slots and synchronous standbys in step with the cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use systole_admin::analysis::service::ReplicaRole;
use systole_host::clock::Mono;

use crate::config::{self, ROLE, Synchrony};
use crate::instance::{Instance, score};
use crate::record::{Holding, Record, Report};
use crate::server::{Server, Status};
use crate::state::Phase;
use crate::{Result, clean_stop, promotion, space};

/// A standby that is further behind would delay commits.
pub(crate) const MAX_JOIN_LAG: u64 = 16 << 20;
/// How long commits wait for a standby that is started but not connected.
const STANDBY_GRACE_MS: u64 = 5_000;
/// Until then, standbys may still be connecting to a new primary.
const ROLE_CHECK_DELAY_MS: u64 = 2_000;
const PATIENCE: Duration = Duration::from_secs(2);

/// Creates the role for replication and `pg_rewind`, and sets its password.
pub(crate) fn create_role(instance: &Instance) -> Result<()> {
    let password = instance.server.params.password.replace('\'', "''");
    let script = format!(
        "set log_statement = none; set log_min_error_statement = panic; set log_min_duration_statement = -1;
         set password_encryption = 'scram-sha-256'; set standard_conforming_strings = on; begin;
         select 'create role {ROLE}' where to_regrole('{ROLE}') is null \\gexec
         alter role {ROLE} login replication connection limit -1 password '{password}' valid until 'infinity';
         grant pg_monitor, pg_checkpoint to {ROLE};
         grant connect on database postgres to {ROLE};
         grant execute on function pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), pg_read_binary_file(text),
             pg_read_binary_file(text, bigint, bigint, boolean) to {ROLE};
         commit;"
    );
    instance.server.sql(None, &script)?;
    instance.write_passfile()
}

/// Returns the slots to have: `true` for those to create, `false` for those of stopped instances, which are only kept.
fn wanted_slots(instance: &Instance) -> Vec<(String, bool)> {
    let cluster = &instance.cluster;
    cluster
        .others()
        .map(|it| (it.slot.clone(), cluster.reports.contains_key(&it.name)))
        .collect()
}

/// Drops the agent's slots that are not wanted or have exceeded their bound, and creates the missing ones.
pub(crate) fn keep_slots(
    server: &Server,
    status: &Status,
    wanted: &[(String, bool)],
) -> Result<()> {
    let (dropped, kept): (Vec<_>, Vec<_>) = (status.slots.iter()).partition(|slot| {
        !slot.is_active && (slot.is_lost || wanted.iter().all(|it| it.0 != slot.name))
    });
    let missing = wanted
        .iter()
        .filter(|(name, is_needed)| *is_needed && kept.iter().all(|it| it.name != *name));
    let script = String::from_iter(
        (dropped
            .iter()
            .map(|it| format!("select pg_drop_replication_slot('{}');", it.name)))
        .chain(missing.map(|it| {
            format!(
                "select pg_create_physical_replication_slot('{}', true);",
                it.0
            )
        })),
    );
    if script.is_empty() {
        Ok(())
    } else {
        server.sql(None, &script).map(drop)
    }
}

/// Fails if the record names another primary. Writes the record again if the cluster has lost it.
pub(crate) fn check_record(instance: &mut Instance, status: &Status) -> Result<()> {
    let term = instance.marker.as_ref().map_or(0, |it| it.term);
    match &instance.cluster.record {
        Some(it) if it.primary == instance.cluster.me.name && it.term == term => Ok(()),
        Some(it) => Err(format!("the recorded primary is {}", it.primary)),
        None if instance.cluster.reports.values().any(|it| it.term > term) => {
            Err("another node has been promoted since".into())
        }
        None => {
            let record = Record {
                term,
                ..promotion::next_record(instance, status, term)
            };
            // The next monitor tries again.
            drop(instance.cluster.store(record));
            Ok(())
        }
    }
}

/// Whether another instance has a copy from which it may soon stream.
fn expects_standby(instance: &Instance) -> bool {
    let cluster = &instance.cluster;
    let mut reports = cluster.started().map(|it| &cluster.reports[&it.name]);
    reports.any(|it| matches!(it.holding, Holding::Unknown | Holding::Ranked(_)))
}

/// Waits briefly for the first standby after a promotion.
pub(crate) fn await_standby(instance: &Instance) -> Result<Status> {
    let is_expected = expects_standby(instance);
    instance.await_status(PATIENCE, |it| !is_expected || !it.senders.is_empty())
}

pub(crate) fn reconcile(instance: &mut Instance, status: &Status) -> Report {
    let noted = clean_stop::note_run(&instance.server);
    let trouble = maintain(instance, status).and(noted).err();
    let is_alone = instance.runtime.synchrony == Synchrony::Off;
    let detail = trouble.or(is_alone.then(|| "no standby confirms its commits".into()));
    let mut report = instance.report(
        ReplicaRole::Primary,
        score::PRIMARY,
        detail.unwrap_or_default(),
    );
    report.replica.pending_restart = status.pending_restart;
    report
}

fn maintain(instance: &mut Instance, status: &Status) -> Result<()> {
    instance.configure()?;
    let slots = keep_slots(&instance.server, status, &wanted_slots(instance));
    choose_standbys(instance, status).and(slots)?;
    let passfile = std::fs::read_to_string(instance.paths().passfile()).unwrap_or_default();
    // Someone may have changed or dropped the role.
    let is_lasting = |since| Mono::now().since(Mono(since)) > ROLE_CHECK_DELAY_MS;
    let misses_standbys =
        instance.runtime.alone_since_ms.is_some_and(is_lasting) && expects_standby(instance);
    if misses_standbys || passfile != config::passfile(&instance.server.params) {
        create_role(instance)?;
    }
    space::make_room(instance.paths(), 0).map(drop)
}

fn choose_standbys(instance: &mut Instance, status: &Status) -> Result<()> {
    let is_recorded = instance
        .marker
        .as_ref()
        .is_some_and(|it| it.phase == Phase::Primary);
    let record = instance
        .cluster
        .record
        .clone()
        .filter(|_| is_recorded)
        .ok_or("its promotion is not recorded")?;
    let streaming = instance.cluster.started().filter(|node| {
        let sender = status.senders.iter().find(|it| it.name == node.slot);
        sender.is_some_and(|it| {
            record.synchronous.contains(&node.name)
                || status.position.saturating_sub(it.flushed) <= MAX_JOIN_LAG
        })
    });
    let (names, slots): (BTreeSet<_>, Vec<_>) = streaming
        .map(|it| (it.name.clone(), it.slot.clone()))
        .unzip();
    let now = Mono::now();
    let alone_since = names
        .is_empty()
        .then(|| instance.runtime.alone_since_ms.unwrap_or(now.0));
    instance.runtime.alone_since_ms = alone_since;
    instance.save()?;
    let is_expected = expects_standby(instance);
    if alone_since.is_some_and(|since| is_expected && now.since(Mono(since)) < STANDBY_GRACE_MS) {
        return Ok(());
    }
    let synchrony = if slots.is_empty() {
        Synchrony::Off
    } else {
        Synchrony::AnyOf(slots)
    };
    if instance.runtime.synchrony != synchrony {
        // Also if the set stays the same: only a successful write proves that this record is the current one.
        instance.cluster.store(Record {
            synchronous: record.transitional(&names),
            ..record.clone()
        })?;
        instance.runtime.was_asynchronous |= synchrony == Synchrony::Off;
        instance.runtime.synchrony = synchrony.clone();
        instance.configure()?;
    }
    if instance
        .cluster
        .record
        .as_ref()
        .is_some_and(|it| it.synchronous != names)
    {
        if let Synchrony::AnyOf(slots) = &synchrony {
            await_handover(instance, slots)?;
        }
        instance.cluster.store(Record {
            synchronous: names,
            ..record
        })?;
    }
    Ok(())
}

/// Waits until only these standbys confirm commits, and one of them has all that were confirmed in another way.
fn await_handover(instance: &mut Instance, slots: &[String]) -> Result<()> {
    let is_applied = |status: &Status| {
        let has_sender = status.senders.iter().any(|it| it.is_synchronous);
        has_sender
            && status
                .senders
                .iter()
                .all(|it| it.is_synchronous == slots.contains(&it.name))
    };
    let mut status = instance.await_status(PATIENCE, is_applied)?;
    if is_applied(&status) && instance.runtime.was_asynchronous {
        // It is the checkpointer that makes backends wait, and it reads the configuration between checkpoints.
        instance.server.sql(None, "checkpoint")?;
        instance.runtime.was_asynchronous = false;
        instance.save()?;
        status = instance.server.status(None)?;
    }
    let has_all = |it: &Status| {
        it.senders
            .iter()
            .any(|it| slots.contains(&it.name) && it.flushed >= status.position)
    };
    match is_applied(&status)
        && (has_all(&status) || has_all(&instance.await_status(PATIENCE, has_all)?))
    {
        true => Ok(()),
        false => Err("waits for its standbys to catch up".into()),
    }
}
