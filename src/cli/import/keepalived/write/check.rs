//! Converts tracked checks into resources that maintain node attributes, and location rules on
//! those attributes.

use std::collections::{BTreeMap, BTreeSet};

use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::{HostConfig, ScriptRunSettings, Track, TrackedCheck};
use crate::import::note::{BlockSyntaxError, SourceLocation};
use crate::language::value_text;

use super::{FailoverUnit, params::format_pairs, sanitize_name, unique_id};

/// The hosts that run each check.
#[derive(Default)]
pub(super) struct Checks<'m> {
    tests: BTreeMap<&'m TrackedCheck, (&'m SourceLocation, BTreeSet<&'m str>)>,
}

/// Returns the node attribute that holds a check's result.
pub(super) fn result_attribute(test: &TrackedCheck) -> String {
    let name = sanitize_name(test.name());
    match test {
        TrackedCheck::Link(_) => format!("ethmonitor-{name}"),
        TrackedCheck::Script(_) => format!("check-{name}"),
        TrackedCheck::Process(_) => format!("process-{name}"),
        TrackedCheck::File(_, 1) => format!("file-{name}"),
        TrackedCheck::File(_, factor) => format!("file-{name}-{factor}"),
    }
}

/// Returns the id suffixes and scored rules for a tracked check.
fn rules(track: &Track) -> Vec<(&'static str, String)> {
    let attribute = result_attribute(&track.test);
    if let TrackedCheck::File(_, factor) = track.test {
        return match (factor, track.reverse) {
            (0, false) => vec![(
                "",
                format!("-inf: defined {attribute} and {attribute} ne 0"),
            )],
            (0, true) => vec![("", format!("-inf: {attribute} eq 0"))],
            // The number is used as a score, and a low enough value is a fault.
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

impl<'m> Checks<'m> {
    /// Generates the location rules of a target. Checks that are identical on all its hosts need no
    /// host condition.
    pub(super) fn write_location_rules(
        &mut self,
        target: &FailoverUnit<'m>,
        name: &str,
        draft: &mut ImportBuilder,
    ) -> Result<(), BlockSyntaxError> {
        let hosts = target.hosts();
        let mut found: Vec<(&'m TrackedCheck, Vec<(&'m str, &'m Track)>)> = Vec::new();
        let own = target.sides.iter().flat_map(|(host, tracks, _)| {
            let host = host.name.as_str();
            tracks.iter().map(move |track| (host, track))
        });
        let inner = target.instances().flat_map(|(host, it)| {
            let host = host.name.as_str();
            it.tracks.iter().map(move |track| (host, track))
        });
        for (host, track) in own.chain(inner) {
            let at = found.iter().position(|(test, _)| **test == track.test);
            let at = at.unwrap_or_else(|| {
                found.push((&track.test, Vec::new()));
                found.len() - 1
            });
            let sides = &mut found[at].1;
            if !sides.iter().any(|(known, _)| *known == host) {
                sides.push((host, track));
            }
        }
        for (test, sides) in found {
            let first = sides[0].1;
            let (_, looking) = self
                .tests
                .entry(test)
                .or_insert((&first.at, BTreeSet::new()));
            looking.extend(sides.iter().map(|(host, _)| *host));
            let alike = sides.len() == hosts.len()
                && sides.iter().all(|(_, track)| rules(track) == rules(first));
            for (host, track) in &sides {
                for (end, rule) in rules(track) {
                    let mut location = format!("{name}-if-{}{end}", result_attribute(test));
                    let mut only = String::new();
                    if !alike {
                        location.push_str(&format!("-{host}"));
                        only = format!(" and #uname eq {}", value_text(host));
                    }
                    let location = unique_id(&location, draft);
                    draft.add_statement(
                        &track.at,
                        &format!("location {location} {name} rule {rule}{only}"),
                    )?;
                }
                if alike {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Generates the resources that run the checks.
    pub(super) fn write(
        &self,
        hosts: &'m [HostConfig],
        draft: &mut ImportBuilder,
    ) -> Result<(), BlockSyntaxError> {
        for (test, (at, looking)) in &self.tests {
            match test {
                TrackedCheck::Link(nic) => {
                    let name = unique_id(&format!("link-{nic}"), draft);
                    let params = [("interface", nic.clone()), ("name", result_attribute(test))];
                    let body = format!(
                        "ocf:heartbeat:ethmonitor params {} op start interval=0 timeout=60s op stop interval=0 \
                         timeout=20s op monitor interval=10s timeout=60s",
                        format_pairs(&params)
                    );
                    let on: Vec<&str> = looking.iter().copied().collect();
                    write_resource_on_hosts(at, &name, &body, &on, hosts, draft)?;
                }
                _ => write_script_resources(test, looking, hosts, draft)?,
            }
        }
        for (host, script) in hosts
            .iter()
            .flat_map(|it| it.scripts.iter().map(move |s| (it, s)))
        {
            let looks =
                |(test, (_, looking)): (&&TrackedCheck, &(&SourceLocation, BTreeSet<&str>))| {
                    test.is_same_check(&script.test) && looking.contains(host.name.as_str())
                };
            if !self.tests.iter().any(looks) {
                let what = format!("{} {}", script.test.keyword(), script.test.name());
                let text = format!("no instance of {} tracks it", host.name);
                draft.note_not_needed(&script.at, what, text);
            }
        }
        Ok(())
    }
}

/// Generates one resource for each set of hosts that run a script identically. Each sets the same
/// attribute on its own host.
fn write_script_resources(
    test: &TrackedCheck,
    looking: &BTreeSet<&str>,
    hosts: &[HostConfig],
    draft: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let mut ways: Vec<(&SourceLocation, &ScriptRunSettings, Vec<&str>)> = Vec::new();
    for host in hosts
        .iter()
        .filter(|host| looking.contains(host.name.as_str()))
    {
        let Some(found) = host.script(test) else {
            continue;
        };
        match ways.iter_mut().find(|(_, run, _)| **run == found.run) {
            Some((.., on)) => on.push(&host.name),
            None => ways.push((&found.at, &found.run, vec![&host.name])),
        }
    }
    for (at, run, on) in &ways {
        let name = match ways.len() {
            1 => result_attribute(test),
            _ => format!("{}-{}", result_attribute(test), on[0]),
        };
        let name = unique_id(&name, draft);
        let what = match on.len() == hosts.len() {
            true => format!("the resource {name}, on all nodes (ocf:systole:check)"),
            false => format!(
                "the resource {name}, on {} (ocf:systole:check)",
                on.join(", ")
            ),
        };
        draft.note_converted(at, format!("{} {}", test.keyword(), test.name()), what);
        write_resource_on_hosts(at, &name, &check(run, test), on, hosts, draft)?;
    }
    Ok(())
}

fn check(run: &ScriptRunSettings, test: &TrackedCheck) -> String {
    let limit = run.timeout.as_ref().unwrap_or(&run.interval);
    let mut params = vec![
        ("command", run.command.clone()),
        ("attribute", result_attribute(test)),
        ("rise", run.rise.to_string()),
        ("fall", run.fall.to_string()),
        ("limit", limit.clone()),
    ];
    // The agent multiplies the value that it reads, but not the initial value.
    let times = match test {
        TrackedCheck::File(_, factor) if *factor != 0 => i64::from(*factor),
        _ => 1,
    };
    params.extend(run.first.clone().map(|first| {
        let number = first.parse::<i64>();
        let first = number.map_or(first, |number| (number * times).to_string());
        ("first", first)
    }));
    params.extend(run.user.clone().map(|user| ("user", user)));
    if let TrackedCheck::File(_, factor) = test {
        params.push(("number", "true".to_owned()));
        if !matches!(factor, 0 | 1) {
            params.push(("factor", factor.to_string()));
        }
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
        "ocf:systole:check params {} op start interval=0 timeout=20s op stop interval=0 timeout=20s op monitor \
         interval={}ms timeout={timeout_s}s",
        format_pairs(&params),
        ms(&run.interval),
    )
}

/// Generates a resource that runs on the hosts in `on`, and not on hosts whose files lack it.
/// Returns the name of the resource or its clone.
pub(super) fn write_resource_on_hosts(
    at: &SourceLocation,
    name: &str,
    body: &str,
    on: &[&str],
    hosts: &[HostConfig],
    draft: &mut ImportBuilder,
) -> Result<String, BlockSyntaxError> {
    draft.add_statement(at, &format!("primitive {name} {body}"))?;
    let everywhere = on.len() == hosts.len();
    let mut runs = name.to_owned();
    if everywhere || on.len() > 1 {
        runs = format!("{name}-clone");
        draft.add_statement(at, &format!("clone {runs} {name}"))?;
    }
    if everywhere {
        return Ok(runs);
    }
    // Do not even probe on other hosts, where the script may be missing.
    for host in on {
        let location = unique_id(&format!("{name}-on-{host}"), draft);
        let host = value_text(host);
        draft.add_statement(
            at,
            &format!("location {location} {runs} resource-discovery=exclusive 0: {host}"),
        )?;
    }
    Ok(runs)
}
