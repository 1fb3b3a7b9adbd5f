//! Derives placement and failback from the priorities, states and `nopreempt` settings of all
//! hosts.

use std::collections::BTreeSet;

use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::{HostConfig, Instance, OWNER_PRIORITY};
use crate::import::note::{BlockSyntaxError, SourceLocation};
use crate::language::value_text;

use super::{FailoverUnit, check, operations, unique_id};

/// A score that outweighs any difference in priority. It stays below 1000, which is the score of a
/// node whose virtual server reaches enough real servers.
const DECISIVE_SCORE: i32 = 600;

/// One host's placement settings for a failover unit.
#[derive(Clone)]
struct HostPreference<'m> {
    host: &'m str,
    at: &'m SourceLocation,
    /// A group has the lowest priority of its instances.
    priority: i32,
    is_master: bool,
    nopreempt: bool,
    /// Seconds for which the host's priority is ignored after it comes back online.
    preempt_delay_s: Option<u32>,
}

/// Returns an instance's preemption delay, rounded up to whole seconds.
fn rounded_preempt_delay_s(instance: &Instance) -> Option<u32> {
    instance
        .effective_preempt_delay_s()
        .map(|s| s.ceil() as u32)
}

fn host_preferences<'m>(unit: &FailoverUnit<'m>) -> Vec<HostPreference<'m>> {
    let mut preferences: Vec<HostPreference<'m>> = Vec::new();
    for (host, instance) in unit.instances() {
        let (at, priority) = (&instance.priority.0, instance.priority.1);
        let (is_master, nopreempt) = (instance.is_master(), instance.is_nopreempt());
        match preferences
            .iter_mut()
            .find(|preference| preference.host == host.name)
        {
            Some(preference) => {
                if priority < preference.priority {
                    (preference.at, preference.priority) = (at, priority);
                }
                preference.is_master |= is_master;
                preference.nopreempt |= nopreempt;
                preference.preempt_delay_s = preference
                    .preempt_delay_s
                    .max(rounded_preempt_delay_s(instance));
            }
            None => preferences.push(HostPreference {
                host: &host.name,
                at,
                priority,
                is_master,
                nopreempt,
                preempt_delay_s: rounded_preempt_delay_s(instance),
            }),
        }
    }
    if is_failback_disabled(&preferences) {
        // Without failback, no delay is needed.
        for preference in &mut preferences {
            preference.preempt_delay_s = None;
        }
    }
    preferences
}

/// Whether failback is disabled. Only the `nopreempt` setting of the highest-priority host matters,
/// since the other hosts cannot preempt that host.
fn is_failback_disabled(preferences: &[HostPreference<'_>]) -> bool {
    highest_priority_hosts(preferences)
        .iter()
        .any(|preference| preference.nopreempt)
}

/// Whether the current master needs a bonus score. It does if the unit has weighted checks and only
/// some hosts have `nopreempt`. Stickiness cannot express a per-host `nopreempt`, because a
/// resource has the same stickiness on all hosts.
fn needs_master_bonus(unit: &FailoverUnit<'_>) -> bool {
    let preferences = host_preferences(unit);
    let count = preferences.iter().filter(|it| it.nopreempt).count();
    let is_mixed = unit.instances().any(|(host, _)| host.is_mixed);
    !is_mixed && unit.has_weights() && (1..preferences.len()).contains(&count)
}

/// Generates the bonus score that keeps the unit on its current host if the other hosts would not
/// preempt it (`nopreempt`). A colocated marker resource sets a node attribute on the current host,
/// and a location rule scores that attribute.
pub(super) fn write_master_bonus(
    unit: &FailoverUnit<'_>,
    name: &str,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    if !needs_master_bonus(unit) {
        return Ok(());
    }
    let marker = unique_id(
        &format!("master-{}", super::sanitize_name(unit.name)),
        builder,
    );
    let mut lines = vec![
        format!(
            "primitive {marker} ocf:systole:check params command=\"/bin/true\" attribute={marker} {}",
            operations(Some(10))
        ),
        format!("colocation {marker}-beside-{name} inf: {marker} {name}"),
    ];
    let preferences = host_preferences(unit);
    for master in &preferences {
        let mut rivals = preferences.clone();
        rivals.retain(|it| it.host != master.host);
        if is_failback_disabled(&rivals) {
            lines.push(format!(
                "location {name}-if-master-{} {name} rule {DECISIVE_SCORE}: {marker} eq 1 and #uname eq {}",
                master.host,
                value_text(master.host)
            ));
        }
    }
    for line in lines {
        builder.add_statement(unit.at, &line)?;
    }
    Ok(())
}

/// Returns the hosts with the highest priority.
fn highest_priority_hosts<'s, 'm>(
    preferences: &'s [HostPreference<'m>],
) -> Vec<&'s HostPreference<'m>> {
    let highest = preferences
        .iter()
        .map(|preference| preference.priority)
        .max();
    let best = preferences
        .iter()
        .filter(|preference| Some(preference.priority) == highest);
    best.collect()
}

/// Breaks a priority tie: returns the host whose state is MASTER, if there is exactly one.
fn initial_master<'m>(preferences: &[HostPreference<'m>]) -> Option<&'m str> {
    let best = highest_priority_hosts(preferences);
    let mut masters = best.iter().filter(|preference| preference.is_master);
    match (masters.next(), masters.next()) {
        (Some(preference), None) if best.len() > 1 => Some(preference.host),
        _ => None,
    }
}

/// Returns the `resource-stickiness` of a failover unit, and adds notes for its `nopreempt` and
/// `preempt_delay` lines.
pub(super) fn stickiness(unit: &FailoverUnit<'_>, builder: &mut ImportBuilder) -> &'static str {
    let preferences = host_preferences(unit);
    let best = highest_priority_hosts(&preferences);
    let no_failback = is_failback_disabled(&preferences);
    for (host, instance) in unit.instances() {
        let Some(at) = &instance.nopreempt else {
            continue;
        };
        if instance.is_master() {
            let why = "keepalived ignores nopreempt if the state is MASTER: the address fails \
                 back to the host with the highest priority";
            builder.note_not_needed(at, "nopreempt", why);
        } else if needs_master_bonus(unit) {
            let new = "a bonus score for the current master, so this host does not preempt it";
            builder.note_converted(at, "nopreempt", new);
        } else if no_failback {
            let new = "meta resource-stickiness=INFINITY: the address does not fail back";
            builder.note_converted(at, "nopreempt", new);
        } else if preferences.iter().any(|preference| {
            let own = preferences
                .iter()
                .find(|preference| preference.host == host.name);
            own.is_some_and(|own| preference.priority < own.priority)
        }) {
            let text = format!(
                "{} has the highest priority and preempts, so the stickiness is 0; stickiness \
                 cannot be set per host",
                best.first().map_or("", |preference| preference.host)
            );
            builder.note_no_equivalent(at, "nopreempt", text);
        } else {
            builder.note_not_needed(
                at,
                "nopreempt",
                "no host has a lower priority than this one",
            );
        }
    }
    let is_mixed = unit.instances().any(|(host, _)| host.is_mixed);
    for (_, instance) in unit.instances() {
        let Some((at, _)) = &instance.delay_s else {
            continue;
        };
        match rounded_preempt_delay_s(instance) {
            Some(_) if no_failback => {
                let why = "the host with the highest priority has nopreempt, so the address never fails \
                     back";
                builder.note_not_needed(at, "preempt_delay", why);
            }
            Some(_) if is_mixed => {
                builder.note_converted(
                    at,
                    "preempt_delay",
                    "params preempt_delay of ocf:systole:vrrp",
                );
            }
            Some(s) => {
                let new = format!(
                    "the host's priority applies once the host has been online without a fault \
                     for {s} s; the node attribute settled-{s} shows when that is the case"
                );
                builder.note_converted(at, "preempt_delay", new);
            }
            None if instance.nopreempt.is_some() && !instance.is_master() => {
                builder.note_not_needed(
                    at,
                    "preempt_delay",
                    "with nopreempt, this host never preempts",
                );
            }
            None => {
                let why = "preempt_delay applies only if the state is not MASTER: the address \
                     fails back immediately, as with keepalived";
                builder.note_not_needed(at, "preempt_delay", why);
            }
        }
    }
    let has_delay = preferences
        .iter()
        .any(|preference| preference.preempt_delay_s.is_some());
    if needs_master_bonus(unit) {
        return "1";
    }
    match (
        no_failback,
        has_delay || best.len() > 1 && initial_master(&preferences).is_none(),
    ) {
        (true, _) => "INFINITY",
        // Do not preempt a host of equal priority, or before the delay has passed.
        (false, true) => "1",
        (false, false) => "0",
    }
}

/// Generates a location score for each host.
pub(super) fn write_priorities<'m>(
    unit: &FailoverUnit<'m>,
    name: &str,
    hosts: &[HostConfig],
    timers: &mut DelayTimers<'m>,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let preferences = host_preferences(unit);
    let master = initial_master(&preferences);
    let best: Vec<&str> = highest_priority_hosts(&preferences)
        .iter()
        .map(|preference| preference.host)
        .collect();
    if best.len() > 1 {
        let text = match master {
            Some(host) => format!(
                "the priorities of {} are equal: {host}, whose state is MASTER, gets 1 extra \
                 point and starts with the address",
                best.join(" and ")
            ),
            None => format!(
                "the priorities of {} are equal: the address may start on any of these hosts and \
                 stays there",
                best.join(" and ")
            ),
        };
        for preference in preferences
            .iter()
            .filter(|preference| best.contains(&preference.host))
        {
            builder.note_converted(
                preference.at,
                format!("priority {}", preference.priority),
                text.as_str(),
            );
        }
    }
    for (host, instance) in unit.instances() {
        let Some((at, is_master)) = &instance.state else {
            continue;
        };
        let what = format!("state {}", if *is_master { "MASTER" } else { "BACKUP" });
        if master.is_some() && best.contains(&host.name.as_str()) {
            let new = "1 extra point in the initial master's location score, since the priorities are equal";
            builder.note_converted(at, what, new);
        } else if best.len() == 1 {
            builder.note_not_needed(at, what, "the priorities determine the initial master");
        } else {
            builder.note_not_needed(
                at,
                what,
                "the priorities are equal, and the initial master is undefined",
            );
        }
    }
    for preference in &preferences {
        let mut score = preference.priority + i32::from(master == Some(preference.host));
        if preference.priority == OWNER_PRIORITY && unit.has_weights() {
            // The address owner (priority 255) must always win, because keepalived caps the
            // weighted priorities of the other hosts at 254.
            score += DECISIVE_SCORE;
        }
        let is_mixed = hosts.iter().any(|host| host.is_mixed);
        match preference.preempt_delay_s.filter(|_| !is_mixed) {
            Some(s) => {
                let location = unique_id(&format!("{name}-on-{}", preference.host), builder);
                let host = value_text(preference.host);
                let settled = timers.add(unit, preference, s);
                let rule = format!("rule {score}: {settled} eq 1 and #uname eq {host}");
                builder
                    .add_statement(preference.at, &format!("location {location} {name} {rule}"))?;
            }
            None => write_location(
                preference.at,
                name,
                preference.host,
                &score.to_string(),
                builder,
            )?,
        }
    }
    // Ban the unit from hosts whose file lacks this instance.
    for host in hosts {
        if !preferences
            .iter()
            .any(|preference| preference.host == host.name)
        {
            let text = format!(
                "banned from {}, whose keepalived.conf does not define it",
                host.name
            );
            builder.note_converted(unit.at, unit.name, text);
            write_location(unit.at, name, &host.name, "-inf", builder)?;
        }
    }
    Ok(())
}

fn write_location(
    at: &SourceLocation,
    name: &str,
    host: &str,
    score: &str,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let location = unique_id(&format!("{name}-on-{host}"), builder);
    let host = value_text(host);
    builder.add_statement(at, &format!("location {location} {name} {score}: {host}"))
}

/// A node attribute that becomes 1 once a host has been online without a fault for the duration of
/// a `preempt_delay`.
struct DelayTimer<'m> {
    at: &'m SourceLocation,
    attribute: String,
    delay_s: u32,
    /// The faults that restart the delay, each as a host and a location rule expression.
    faults: BTreeSet<(&'m str, String)>,
    hosts: Vec<&'m str>,
}

/// The timers of all failover units. Units with the same delay and faults share one.
#[derive(Default)]
pub(super) struct DelayTimers<'m>(Vec<DelayTimer<'m>>);

impl<'m> DelayTimers<'m> {
    /// Adds a host to the timer of a unit, and returns the timer's attribute.
    fn add(&mut self, unit: &FailoverUnit<'m>, host: &HostPreference<'m>, delay_s: u32) -> &str {
        let rules = unit.tracks().flat_map(|(host, track)| {
            let rules = check::rules(track).into_iter();
            rules.map(move |(_, rule)| (host, rule))
        });
        let faults = rules.filter(|(_, rule)| rule.starts_with("-inf")).collect();
        let mut known = self.0.iter();
        let at = known.position(|it| it.delay_s == delay_s && it.faults == faults);
        let at = at.unwrap_or_else(|| {
            let attribute = match self.0.iter().filter(|it| it.delay_s == delay_s).count() {
                0 => format!("settled-{delay_s}"),
                others => format!("settled-{delay_s}-{}", others + 1),
            };
            self.0.push(DelayTimer {
                at: host.at,
                attribute,
                delay_s,
                faults,
                hosts: Vec::new(),
            });
            self.0.len() - 1
        });
        let timer = &mut self.0[at];
        if !timer.hosts.contains(&host.host) {
            timer.hosts.push(host.host);
        }
        &timer.attribute
    }

    /// Generates the timers. Each timer is a check that always succeeds and that sets its attribute
    /// after enough consecutive results. A fault on the host stops the timer.
    pub(super) fn write(
        &self,
        hosts: &[HostConfig],
        builder: &mut ImportBuilder,
    ) -> Result<(), BlockSyntaxError> {
        for timer in &self.0 {
            let DelayTimer { at, attribute, .. } = timer;
            // The first check runs at time 0, so a delay of N intervals takes N + 1 checks.
            let interval_s = timer.delay_s.min(10);
            let rise = timer.delay_s.div_ceil(interval_s) + 1;
            let body = format!(
                "ocf:systole:check params command=\"/bin/true\" attribute={attribute} first=bad rise={rise} {}",
                operations(Some(interval_s))
            );
            let name = unique_id(attribute, builder);
            let id =
                check::write_resource_on_hosts(at, &name, &body, &timer.hosts, hosts, builder)?;
            let faults = timer.faults.iter();
            for (host, rule) in faults.filter(|(host, _)| timer.hosts.contains(host)) {
                let location = unique_id(&format!("{name}-if-no-fault-{host}"), builder);
                let host = value_text(host);
                let line = format!("location {location} {id} rule {rule} and #uname eq {host}");
                builder.add_statement(at, &line)?;
            }
        }
        Ok(())
    }
}
