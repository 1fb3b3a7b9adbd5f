//! Generates crm shell statements for all hosts. Settings common to all hosts are written once, and
//! the rest under a rule that selects the host.
//!
//! ```text
//! instance, sync group   a primitive, or a group of several; a location with each host's priority
//!                        in mixed mode: a VRRP speaker, which sets the addresses itself
//! script, interface      a clone that maintains a node attribute; a location rule on it
//! virtual server         a clone, started before the address
//! notify                 a clone that reports the state of its host
//! mail                   an alert
//! ```

mod address_list;
mod alert;
mod check;
mod fifo_reader;
mod host;
mod ids;
mod lease;
mod notify;
mod pair;
mod params;
mod placement;
mod server;
mod speaker;
mod vip;

use std::collections::BTreeSet;

use crate::import::ImportContext;
use crate::import::draft::ImportBuilder;
use crate::import::note::{BlockSyntaxError, SourceLocation};
use crate::language::is_id;

use super::merge::{self, MergedSyncGroup, Router};
use super::model::{HostConfig, Instance, Notify, Track};
use check::Checks;

/// More new addresses of an instance, or more new virtual servers, share one resource.
const MAX_SEPARATE: usize = 8;

/// Generates all statements.
pub(super) fn write(
    hosts: &[HostConfig],
    context: &ImportContext<'_>,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let alerts = context.alerts;
    builder.may_combine = context.may_combine;
    let routers = merge::merge_routers(hosts);
    for router in &routers {
        let first = router.first();
        for (_, instance) in &router.per_host {
            let new = match instance.name == first.name {
                true => "its addresses, which move together".to_owned(),
                false => format!("the same as {} in {}", first.name, first.at),
            };
            let what = format!("vrrp_instance {}", instance.name);
            builder.note_converted(&instance.at, what, new);
        }
    }
    let groups = merge::merge_sync_groups(hosts, &routers);
    let units = failover_units(&routers, &groups);
    if let Some((settings, host)) = context.pair.zip(hosts.first()) {
        return pair::write(host, &units, settings, context, builder);
    }
    let is_mixed = hosts.iter().any(|host| host.is_mixed);
    let mut written = BTreeSet::new();
    let mut ids = ids::ResourceIds::new(&routers, builder);
    let mut checks = Checks::default();
    let mut subjects = alert::MailSubjects::default();
    let mut timers = placement::DelayTimers::default();
    let mut placed = Vec::new();
    let mut notifiers = Vec::new();
    for unit in &units {
        let foreign = written.clone();
        let (name, primitives) = match is_mixed {
            true => speaker::write_speakers(unit, &mut written, builder)?,
            false => vip::write_vip_resources(unit, &mut written, &mut ids, builder)?,
        };
        checks.add_unit(unit, &name);

        placement::write_priorities(unit, &name, hosts, &mut timers, builder)?;
        placement::write_master_bonus(unit, &name, builder)?;
        check::write_location_rules(unit, &name, builder)?;
        if !is_mixed {
            let resources = notify::UnitResources {
                name: &name,
                primitives: &primitives,
                foreign: &foreign,
                lists: &ids.lists,
            };
            for clone in notify::write(unit, &resources, hosts, builder)? {
                checks.add_dependent(&name, &clone);
                notifiers.push(clone);
            }
        }
        subjects.add_unit(unit, &primitives);
        placed.push((unit, name));
    }
    checks.write(hosts, builder)?;
    timers.write(hosts, builder)?;
    host::write(hosts, &placed, builder)?;
    let clones = server::write(hosts, &placed, &mut subjects, builder)?;
    fifo_reader::write(hosts, &placed, &notifiers, &clones, alerts, builder)?;
    alert::write_mail_alert(hosts, &subjects, alerts, builder)?;
    if let Some(at) = units.first().map(|unit| unit.at) {
        disable_fencing_without_device(at, hosts, context, builder)?;
    }
    if !is_mixed {
        lease::write(&units, context.existing, builder)?;
    }
    if is_mixed && let Some(unit) = units.first() {
        speaker::warn_mixed_mode(unit.at, builder);
    }
    Ok(())
}

/// Returns the sync groups and the instances that are not in one.
fn failover_units<'m>(
    routers: &'m [Router<'m>],
    groups: &'m [MergedSyncGroup<'m>],
) -> Vec<FailoverUnit<'m>> {
    let mut units = Vec::new();
    for group in groups {
        let (_, first) = group.per_host[0];
        let per_host = group.per_host.iter();
        units.push(FailoverUnit {
            at: &first.at,
            name: &first.name,
            kind: "GROUP",
            per_host: per_host
                .map(|(host, it)| (*host, it.tracks.as_slice(), &it.notify))
                .collect(),
            routers: group.members.iter().map(|at| &routers[*at]).collect(),
        });
    }
    for (at, router) in routers.iter().enumerate() {
        if groups.iter().any(|group| group.members.contains(&at)) {
            continue;
        }
        let mut per_host: Vec<(&HostConfig, &[Track], &Notify)> = Vec::new();
        for (host, it) in &router.per_host {
            per_host.push((host, &[], &it.notify));
        }
        units.push(FailoverUnit {
            at: &router.first().at,
            name: &router.first().name,
            kind: "INSTANCE",
            per_host,
            routers: vec![router],
        });
    }
    units
}

/// A unit of failover: a sync group or a single instance.
struct FailoverUnit<'m> {
    at: &'m SourceLocation,
    name: &'m str,
    /// `GROUP` or `INSTANCE`, as passed to notification scripts.
    kind: &'static str,
    /// Each host's tracked checks and notification scripts for the unit as a whole.
    per_host: Vec<(&'m HostConfig, &'m [Track], &'m Notify)>,
    routers: Vec<&'m Router<'m>>,
}

impl<'m> FailoverUnit<'m> {
    /// Returns every host's definition of each instance.
    fn instances(&self) -> impl Iterator<Item = (&'m HostConfig, &'m Instance)> {
        self.routers
            .iter()
            .flat_map(|router| router.per_host.iter().copied())
    }

    /// Returns what each host tracks, for the unit as a whole and for its instances.
    fn tracks(&self) -> impl Iterator<Item = (&'m str, &'m Track)> {
        let own = self
            .per_host
            .iter()
            .map(|(host, tracks, _)| (*host, *tracks));
        let inner = self.instances().map(|(host, it)| (host, &it.tracks[..]));
        own.chain(inner)
            .flat_map(|(host, tracks)| tracks.iter().map(move |it| (host.name.as_str(), it)))
    }

    /// Whether a check can change a host's priority.
    fn has_weights(&self) -> bool {
        self.tracks().any(|(_, track)| track.weight != 0)
    }

    /// Returns the hosts that can run the unit, in file order.
    fn hosts(&self) -> Vec<&'m str> {
        let mut names: Vec<&str> = Vec::new();
        for (host, _) in self.instances() {
            if !names.contains(&host.name.as_str()) {
                names.push(&host.name);
            }
        }
        names
    }
}

fn sanitize_name(name: &str) -> String {
    let sanitize = |c: char| match c.is_ascii_alphanumeric() || "-_.".contains(c) {
        true => c,
        false => '-',
    };
    name.chars().map(sanitize).collect()
}

/// Returns the start and stop operations, plus a monitor if there is an interval.
fn operations(interval_s: Option<u32>) -> String {
    let start_stop = "op start interval=0 timeout=20s op stop interval=0 timeout=20s";
    match interval_s {
        Some(s) => format!("{start_stop} op monitor interval={s}s timeout=20s"),
        None => start_stop.to_owned(),
    }
}

/// Derives a valid, unused id from a name.
fn unique_id(name: &str, builder: &ImportBuilder) -> String {
    let mut id = sanitize_name(name);
    if !is_id(&id) {
        id.insert_str(0, "vrrp-");
    }
    let is_unused = |id: &String| !builder.is_taken(id);
    if is_unused(&id) {
        return id;
    }
    let numbered = (2..).map(|number: u32| format!("{id}-{number}"));
    numbered.into_iter().find(is_unused).unwrap_or(id)
}

/// Disables fencing if there is no fence device. keepalived does not fence, and with fencing
/// enabled (our default) but no device, no resource would start.
fn disable_fencing_without_device(
    at: &SourceLocation,
    hosts: &[HostConfig],
    context: &ImportContext<'_>,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let existing = context.existing.into_iter();
    let mut existing = existing.flat_map(|it| it.configuration().descendants());
    if builder.has_fence_device() || existing.any(|it| it.get("class") == Some("stonith")) {
        return Ok(());
    }
    if hosts.len() == 2 && !context.has_third_vote {
        let names = format!("{} and {}", hosts[0].name, hosts[1].name);
        builder.note_no_equivalent(
            at,
            "two machines",
            format!(
                "{names} cannot tell which of them is isolated, so neither takes over when the \
                 other fails. Add a small third host as a witness: run `systole token --role \
                 witness --short`, then `systole join` on the witness. Alternatively, give both \
                 hosts a fence device and run `crm cluster two-node on`. With neither, run \
                 `systole pair` on each host instead of this import; like keepalived, a pair can \
                 have two masters during a network partition"
            ),
        );
        builder.prepend_step(
            "systole token --role witness --short   # two hosts without fence devices need a \
             third vote: run systole join on the witness",
        );
    }
    if builder.has_option(&["stonith-enabled", "fencing-enabled"]) {
        return Ok(());
    }
    builder.note_no_equivalent(
        at,
        "fencing",
        "keepalived has no fencing, so fencing is disabled: a failed host's addresses move once \
         its run lease has expired and the host has released them. With a fence device, the \
         addresses move sooner. To add one, run `crm configure primitive ... stonith:...`, then \
         `crm configure property stonith-enabled=true`",
    );
    builder.add_statement(at, "property stonith-enabled=false")
}
