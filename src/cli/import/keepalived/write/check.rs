//! Converts tracked checks into resources that maintain node attributes, and location rules on
//! those attributes.

use std::collections::{BTreeMap, BTreeSet};

use crate::import::draft::Draft;
use crate::import::keepalived::model::{Host, Run, Test, Track};
use crate::import::note::{Broken, Place};
use crate::language::value_text;

use super::{Target, id, params::pairs, plain};

/// The hosts that run each check.
#[derive(Default)]
pub(super) struct Checks<'m> {
    tests: BTreeMap<&'m Test, (&'m Place, BTreeSet<&'m str>)>,
}

/// Returns the node attribute that holds a check's result.
pub(super) fn attribute(test: &Test) -> String {
    let name = plain(test.name());
    match test {
        Test::Link(_) => format!("ethmonitor-{name}"),
        Test::Script(_) => format!("check-{name}"),
        Test::Process(_) => format!("process-{name}"),
        Test::File(_, 1) => format!("file-{name}"),
        Test::File(_, factor) => format!("file-{name}-{factor}"),
    }
}

/// Returns the id suffixes and scored rules for a tracked check.
fn rules(track: &Track) -> Vec<(&'static str, String)> {
    let attribute = attribute(&track.test);
    if let Test::File(_, factor) = track.test {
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
    pub(super) fn tracked(
        &mut self,
        target: &Target<'m>,
        name: &str,
        draft: &mut Draft,
    ) -> Result<(), Broken> {
        let hosts = target.hosts();
        let mut found: Vec<(&'m Test, Vec<(&'m str, &'m Track)>)> = Vec::new();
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
                    let mut location = format!("{name}-if-{}{end}", attribute(test));
                    let mut only = String::new();
                    if !alike {
                        location.push_str(&format!("-{host}"));
                        only = format!(" and #uname eq {}", value_text(host));
                    }
                    let location = id(&location, draft);
                    draft.statement(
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
    pub(super) fn write(&self, hosts: &'m [Host], draft: &mut Draft) -> Result<(), Broken> {
        for (test, (at, looking)) in &self.tests {
            match test {
                Test::Link(nic) => {
                    let name = id(&format!("link-{nic}"), draft);
                    let params = [("interface", nic.clone()), ("name", attribute(test))];
                    let body = format!(
                        "ocf:heartbeat:ethmonitor params {} op start interval=0 timeout=60s op stop interval=0 \
                         timeout=20s op monitor interval=10s timeout=60s",
                        pairs(&params)
                    );
                    let on: Vec<&str> = looking.iter().copied().collect();
                    runs_on(at, &name, &body, &on, hosts, draft)?;
                }
                _ => scripts(test, looking, hosts, draft)?,
            }
        }
        for (host, script) in hosts
            .iter()
            .flat_map(|it| it.scripts.iter().map(move |s| (it, s)))
        {
            let looks = |(test, (_, looking)): (&&Test, &(&Place, BTreeSet<&str>))| {
                test.is(&script.test) && looking.contains(host.name.as_str())
            };
            if !self.tests.iter().any(looks) {
                let what = format!("{} {}", script.test.word(), script.test.name());
                let text = format!("no instance of {} tracks it", host.name);
                draft.not_needed(&script.at, what, text);
            }
        }
        Ok(())
    }
}

/// Generates one resource for each set of hosts that run a script identically. Each sets the same
/// attribute on its own host.
fn scripts(
    test: &Test,
    looking: &BTreeSet<&str>,
    hosts: &[Host],
    draft: &mut Draft,
) -> Result<(), Broken> {
    let mut ways: Vec<(&Place, &Run, Vec<&str>)> = Vec::new();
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
            1 => attribute(test),
            _ => format!("{}-{}", attribute(test), on[0]),
        };
        let name = id(&name, draft);
        let what = match on.len() == hosts.len() {
            true => format!("the resource {name}, on all nodes (ocf:systole:check)"),
            false => format!(
                "the resource {name}, on {} (ocf:systole:check)",
                on.join(", ")
            ),
        };
        draft.became(at, format!("{} {}", test.word(), test.name()), what);
        runs_on(at, &name, &check(run, test), on, hosts, draft)?;
    }
    Ok(())
}

fn check(run: &Run, test: &Test) -> String {
    let limit = run.timeout.as_ref().unwrap_or(&run.interval);
    let mut params = vec![
        ("command", run.command.clone()),
        ("attribute", attribute(test)),
        ("rise", run.rise.to_string()),
        ("fall", run.fall.to_string()),
        ("limit", limit.clone()),
    ];
    // The agent multiplies the value that it reads, but not the initial value.
    let times = match test {
        Test::File(_, factor) if *factor != 0 => i64::from(*factor),
        _ => 1,
    };
    params.extend(run.first.clone().map(|first| {
        let number = first.parse::<i64>();
        let first = number.map_or(first, |number| (number * times).to_string());
        ("first", first)
    }));
    params.extend(run.user.clone().map(|user| ("user", user)));
    if let Test::File(_, factor) = test {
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
        pairs(&params),
        ms(&run.interval),
    )
}

/// Generates a resource that runs on the hosts in `on`, and not on hosts whose files lack it.
/// Returns the name of the resource or its clone.
pub(super) fn runs_on(
    at: &Place,
    name: &str,
    body: &str,
    on: &[&str],
    hosts: &[Host],
    draft: &mut Draft,
) -> Result<String, Broken> {
    draft.statement(at, &format!("primitive {name} {body}"))?;
    let everywhere = on.len() == hosts.len();
    let mut runs = name.to_owned();
    if everywhere || on.len() > 1 {
        runs = format!("{name}-clone");
        draft.statement(at, &format!("clone {runs} {name}"))?;
    }
    if everywhere {
        return Ok(runs);
    }
    // Do not even probe on other hosts, where the script may be missing.
    for host in on {
        let location = id(&format!("{name}-on-{host}"), draft);
        let host = value_text(host);
        draft.statement(
            at,
            &format!("location {location} {runs} resource-discovery=exclusive 0: {host}"),
        )?;
    }
    Ok(runs)
}
