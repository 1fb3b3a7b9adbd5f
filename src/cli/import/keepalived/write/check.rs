//! Converts tracked checks into resources that maintain node attributes, and location rules on
//! those attributes.

use std::collections::{BTreeMap, BTreeSet};

use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::{HostConfig, ScriptRunSettings, Track, TrackedCheck};
use crate::import::note::{BlockSyntaxError, SourceLocation};
use crate::language::value_text;

use super::{
    FailoverUnit, params::format_pairs, params::format_per_host, sanitize_name, unique_id,
};

/// keepalived's first election takes this long by default.
const START_LIMIT_S: f64 = 3.0;

/// The hosts that run each check.
#[derive(Default)]
pub(super) struct Checks<'m> {
    checks: BTreeMap<&'m TrackedCheck, (&'m SourceLocation, BTreeSet<&'m str>)>,
    /// The top-level resources that depend on each check.
    dependents: BTreeMap<&'m TrackedCheck, Vec<String>>,
    /// The checks that are configured explicitly, as opposed to implicitly tracked interfaces.
    explicit: BTreeSet<&'m TrackedCheck>,
    /// The checks whose failure is a fault somewhere.
    unweighted: BTreeSet<&'m TrackedCheck>,
}

/// Returns the node attribute that holds a check's result.
pub(super) fn result_attribute(check: &TrackedCheck) -> String {
    let name = sanitize_name(check.name());
    match check {
        TrackedCheck::Link(_) => format!("carrier-{name}"),
        TrackedCheck::Script(_) => format!("check-{name}"),
        TrackedCheck::Process(_) => format!("process-{name}"),
        TrackedCheck::File(_, 1) => format!("file-{name}"),
        TrackedCheck::File(_, factor) => format!("file-{name}-{factor}"),
    }
}

/// Returns the id suffixes and scored rules for a tracked check.
pub(super) fn rules(track: &Track) -> Vec<(&'static str, String)> {
    let attribute = result_attribute(&track.check);
    if let TrackedCheck::File(_, factor) = track.check {
        return match (factor, track.reverse) {
            (0, false) => vec![(
                "",
                format!("-inf: defined {attribute} and {attribute} ne 0"),
            )],
            (0, true) => vec![("", format!("-inf: {attribute} eq 0"))],
            // The attribute's value is used as a score; a value below -253 is a fault.
            _ => vec![
                ("", format!("{attribute}: defined {attribute}")),
                ("-fault", format!("-inf: {attribute} lt -253")),
            ],
        };
    }
    // Success adds a positive weight, failure adds a negative one, and `reverse` inverts the sign.
    // Without a weight, failure is a fault.
    let (score, value) = match (track.weight, track.reverse) {
        (0, is_reverse) => ("-inf".to_owned(), u8::from(is_reverse)),
        (weight, true) => ((-weight).to_string(), u8::from(weight > 0)),
        (weight, false) => (weight.to_string(), u8::from(weight > 0)),
    };
    vec![("", format!("{score}: {attribute} eq {value}"))]
}

/// Returns the largest number of points that a tracked check can subtract without being a fault.
fn max_penalty(track: &Track) -> i64 {
    let weight = i64::from(track.weight);
    match track.check {
        TrackedCheck::File(_, 0) => 0,
        TrackedCheck::File(..) => 253,
        _ if track.reverse => weight.max(0),
        _ => (-weight).max(0),
    }
}

/// Raises the scores of all hosts equally if weights could reduce any host's score below 1.
/// keepalived never lowers a priority below 1, whereas a negative score would ban the host.
fn write_score_offset(
    unit: &FailoverUnit<'_>,
    name: &str,
    tracks: &[(&str, &Track)],
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let shortfalls = unit.instances().map(|(host, instance)| {
        let own = tracks.iter().filter(|(name, _)| *name == host.name);
        let penalty: i64 = own.map(|(_, track)| max_penalty(track)).sum();
        1 + penalty - i64::from(instance.priority.1)
    });
    let Some(offset) = shortfalls.max().filter(|offset| *offset > 0) else {
        return Ok(());
    };
    let names: BTreeSet<&str> = unit
        .instances()
        .map(|(host, _)| host.name.as_str())
        .collect();
    let condition = |name: &&str| format!("#uname eq {}", value_text(name));
    let hosts = names.iter().map(condition).collect::<Vec<_>>().join(" or ");
    let location = unique_id(&format!("{name}-offset"), builder);
    builder.add_statement(
        unit.at,
        &format!("location {location} {name} rule {offset}: {hosts}"),
    )
}

/// A check, and how each host tracks it.
type CheckTracks<'m> = (&'m TrackedCheck, Vec<(&'m str, &'m Track)>);

/// Groups the tracks of a failover unit by check. Only a host's first track of a check counts.
fn tracks_by_check<'m>(unit: &FailoverUnit<'m>) -> Vec<CheckTracks<'m>> {
    let mut found: Vec<CheckTracks<'m>> = Vec::new();
    for (host, track) in unit.tracks() {
        let at = found.iter().position(|(check, _)| **check == track.check);
        let at = at.unwrap_or_else(|| {
            found.push((&track.check, Vec::new()));
            found.len() - 1
        });
        let per_host = &mut found[at].1;
        if !per_host.iter().any(|(known, _)| *known == host) {
            per_host.push((host, track));
        }
    }
    found
}

/// Generates the location rules of a failover unit. Checks that are identical on all its hosts need
/// no host condition.
pub(super) fn write_location_rules(
    unit: &FailoverUnit<'_>,
    name: &str,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let hosts = unit.hosts();
    let found = tracks_by_check(unit);
    let tracks: Vec<_> = found.iter().flat_map(|(_, it)| it).copied().collect();
    write_score_offset(unit, name, &tracks, builder)?;
    for (check, per_host) in found {
        let first = per_host[0].1;
        let uniform = per_host.len() == hosts.len()
            && per_host
                .iter()
                .all(|(_, track)| rules(track) == rules(first));
        for (host, track) in &per_host {
            for (suffix, rule) in rules(track) {
                let mut location = format!("{name}-if-{}{suffix}", result_attribute(check));
                let mut host_condition = String::new();
                if !uniform {
                    location.push_str(&format!("-{host}"));
                    host_condition = format!(" and #uname eq {}", value_text(host));
                }
                let location = unique_id(&location, builder);
                builder.add_statement(
                    &track.at,
                    &format!("location {location} {name} rule {rule}{host_condition}"),
                )?;
            }
            if uniform {
                break;
            }
        }
    }
    Ok(())
}

impl<'m> Checks<'m> {
    /// Records the checks that a failover unit tracks. `name` is its top-level resource.
    pub(super) fn add_unit(&mut self, unit: &FailoverUnit<'m>, name: &str) {
        let explicit = unit.tracks().filter(|(_, track)| !track.is_implicit);
        self.explicit
            .extend(explicit.map(|(_, track)| &track.check));
        let unweighted = unit.tracks().filter(|(_, track)| track.weight == 0);
        self.unweighted
            .extend(unweighted.map(|(_, track)| &track.check));
        for (check, per_host) in tracks_by_check(unit) {
            let first = per_host[0].1;
            let (_, tracking_hosts) = self
                .checks
                .entry(check)
                .or_insert((&first.at, BTreeSet::new()));
            tracking_hosts.extend(per_host.iter().map(|(host, _)| *host));
            let dependents = self.dependents.entry(check).or_default();
            dependents.push(name.to_owned());
        }
    }

    /// Makes `resource` depend on the same checks as the resource `unit`, so that it also waits for
    /// their first results.
    pub(super) fn add_dependent(&mut self, unit: &str, resource: &str) {
        for dependents in self.dependents.values_mut() {
            if dependents.iter().any(|name| name == unit) {
                dependents.push(resource.to_owned());
            }
        }
    }

    /// Generates the resources that run the checks.
    pub(super) fn write(
        &self,
        hosts: &'m [HostConfig],
        builder: &mut ImportBuilder,
    ) -> Result<(), BlockSyntaxError> {
        for (check, (at, tracking_hosts)) in &self.checks {
            let resources = match check {
                TrackedCheck::Link(_) => {
                    // Keep the agent type `ethmonitor` for `track_interface`: earlier releases
                    // generated it, and external scripts identify the resource by that type.
                    let agent = match self.explicit.contains(check) {
                        true => "ethmonitor",
                        false => "linkmonitor",
                    };
                    vec![write_link_resource(
                        at,
                        agent,
                        check,
                        tracking_hosts,
                        hosts,
                        builder,
                    )?]
                }
                _ => {
                    let is_awaited = self.unweighted.contains(check);
                    write_script_resources((check, is_awaited), tracking_hosts, hosts, builder)?
                }
            };
            for resource in &resources {
                for unit in &self.dependents[check] {
                    write_first_result_orders(at, resource, unit, builder)?;
                }
            }
        }
        for (host, script) in hosts
            .iter()
            .flat_map(|it| it.scripts.iter().map(move |s| (it, s)))
        {
            let is_tracked = |(check, (_, tracking_hosts)): (
                &&TrackedCheck,
                &(&SourceLocation, BTreeSet<&str>),
            )| {
                check.is_same_check(&script.check) && tracking_hosts.contains(host.name.as_str())
            };
            if !self.checks.iter().any(is_tracked) {
                let what = format!("{} {}", script.check.keyword(), script.check.name());
                let text = format!("no instance of {} tracks it", host.name);
                builder.note_not_needed(&script.at, what, text);
            }
        }
        Ok(())
    }
}

/// Generates the resource that follows the state of an interface. Returns its name.
fn write_link_resource(
    at: &SourceLocation,
    agent: &str,
    check: &TrackedCheck,
    tracking_hosts: &BTreeSet<&str>,
    hosts: &[HostConfig],
    builder: &mut ImportBuilder,
) -> Result<String, BlockSyntaxError> {
    let name = unique_id(&result_attribute(check), builder);
    let per_host: Vec<_> = hosts
        .iter()
        .filter(|host| tracking_hosts.contains(host.name.as_str()))
        .map(|host| {
            let mut params = vec![
                ("interface", check.name().to_owned()),
                ("attribute", result_attribute(check)),
            ];
            let namespace = host.globals.namespace.clone();
            params.extend(namespace.map(|name| ("network_namespace", name)));
            (host.name.as_str(), params)
        })
        .collect();
    let body = format!(
        "ocf:systole:{agent} {} {}",
        format_per_host(&per_host),
        super::operations(Some(30))
    );
    let on_hosts: Vec<&str> = tracking_hosts.iter().copied().collect();
    write_resource_on_hosts(at, &name, &body, &on_hosts, hosts, builder)
}

/// Orders a failover unit's start and stop after the start of a check, so that the scheduler can
/// replan with the check's first result. A location rule could instead ban hosts where the check's
/// attribute is undefined, but that would stop the addresses whenever a check is added or
/// restarted.
fn write_first_result_orders(
    at: &SourceLocation,
    check: &str,
    unit: &str,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    for action in ["start", "stop"] {
        let id = unique_id(&format!("{check}-before-{unit}-{action}"), builder);
        let line = format!("order {id} Optional: {check}:start {unit}:{action} symmetrical=false");
        builder.add_statement(at, &line)?;
    }
    Ok(())
}

/// Generates one resource for each set of hosts that run a script identically. Each sets the same
/// attribute on its own host.
fn write_script_resources(
    (check, is_awaited): (&TrackedCheck, bool),
    tracking_hosts: &BTreeSet<&str>,
    hosts: &[HostConfig],
    builder: &mut ImportBuilder,
) -> Result<Vec<String>, BlockSyntaxError> {
    let mut resources = Vec::new();
    let mut variants: Vec<(&SourceLocation, &ScriptRunSettings, Vec<&str>)> = Vec::new();
    for host in hosts
        .iter()
        .filter(|host| tracking_hosts.contains(host.name.as_str()))
    {
        let Some(found) = host.script(check) else {
            continue;
        };
        match variants.iter_mut().find(|(_, run, _)| **run == found.run) {
            Some((.., on_hosts)) => on_hosts.push(&host.name),
            None => variants.push((&found.at, &found.run, vec![&host.name])),
        }
    }
    for (at, run, on_hosts) in &variants {
        let name = match variants.len() {
            1 => result_attribute(check),
            _ => format!("{}-{}", result_attribute(check), on_hosts[0]),
        };
        let name = unique_id(&name, builder);
        let what = match on_hosts.len() == hosts.len() {
            true => format!("the resource {name}, on all nodes (ocf:systole:check)"),
            false => format!(
                "the resource {name}, on {} (ocf:systole:check)",
                on_hosts.join(", ")
            ),
        };
        builder.note_converted(at, format!("{} {}", check.keyword(), check.name()), what);
        let body = check_resource_body(run, check, is_awaited);
        resources.push(write_resource_on_hosts(
            at, &name, &body, on_hosts, hosts, builder,
        )?);
    }
    Ok(resources)
}

fn check_resource_body(run: &ScriptRunSettings, check: &TrackedCheck, is_awaited: bool) -> String {
    let limit = run.timeout.as_ref().unwrap_or(&run.interval);
    let mut params = vec![
        ("command", run.command.clone()),
        ("attribute", result_attribute(check)),
        ("rise", run.rise.to_string()),
        ("fall", run.fall.to_string()),
        ("limit", limit.clone()),
    ];
    // The agent multiplies the value in the file by the factor. It does not multiply the initial
    // value (the `first` parameter), so do that here.
    let multiplier = match check {
        TrackedCheck::File(_, factor) if *factor != 0 => i64::from(*factor),
        _ => 1,
    };
    params.extend(run.first.clone().map(|first| {
        let number = first.parse::<i64>();
        let first = number.map_or(first, |number| (number * multiplier).to_string());
        ("first", first)
    }));
    params.extend(run.user.clone().map(|user| ("user", user)));
    if let TrackedCheck::File(_, factor) = check {
        params.push(("number", "true".to_owned()));
        if !matches!(factor, 0 | 1) {
            params.push(("factor", factor.to_string()));
        }
        params.push(("immediate", "true".to_owned()));
    } else {
        if run.first.is_none() {
            params.push(("first", "result".to_owned()));
            // A check with a weight may hang until some host has the addresses.
            if !is_awaited && limit.parse::<f64>().is_ok_and(|it| it > START_LIMIT_S) {
                params.push(("start_limit", START_LIMIT_S.to_string()));
            }
        }
        let reason = format!("{}-reason", result_attribute(check));
        params.push(("reason_attribute", reason));
    }
    // keepalived uses fractional seconds; cluster intervals are whole milliseconds.
    let ms = |seconds: &str| {
        seconds
            .parse::<f64>()
            .map_or(1000.0, |s| (s * 1000.0).max(100.0))
            .round()
    };
    let timeout_s = (ms(limit) / 1000.0).ceil() + 10.0;
    format!(
        "ocf:systole:check params {} op start interval=0 timeout={}s op stop interval=0 timeout=20s op monitor \
         interval={}ms timeout={timeout_s}s",
        format_pairs(&params),
        timeout_s.max(20.0),
        ms(&run.interval),
    )
}

/// Generates a resource that runs only on the hosts in `on_hosts`, whose files define it. Returns
/// the name of the resource or its clone.
pub(super) fn write_resource_on_hosts(
    at: &SourceLocation,
    name: &str,
    body: &str,
    on_hosts: &[&str],
    hosts: &[HostConfig],
    builder: &mut ImportBuilder,
) -> Result<String, BlockSyntaxError> {
    builder.add_statement(at, &format!("primitive {name} {body}"))?;
    let everywhere = on_hosts.len() == hosts.len();
    let mut resource_id = name.to_owned();
    if everywhere || on_hosts.len() > 1 {
        resource_id = format!("{name}-clone");
        builder.add_statement(at, &format!("clone {resource_id} {name}"))?;
    }
    if everywhere {
        return Ok(resource_id);
    }
    // Do not even probe on other hosts, where the script may be missing.
    for host in on_hosts {
        let location = unique_id(&format!("{name}-on-{host}"), builder);
        let host = value_text(host);
        builder.add_statement(
            at,
            &format!("location {location} {resource_id} resource-discovery=exclusive 0: {host}"),
        )?;
    }
    Ok(resource_id)
}
