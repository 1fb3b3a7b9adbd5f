//! Export of one incident, as text for a customer report or as JSON.

use serde_json::{Value, json};

use super::components::utc;
use super::forms::{Reply, Sent};
use super::incident::{Incident, Moment, Sort, incidents};
use super::snapshot::Now;
use super::timeline::moments;
use crate::i18n::Tongue;
use crate::terms::CrmExit;
use systole_admin::failure::Failure;

/// Tolerance for matching a start time: after this process restarts, times are known only to the
/// second.
const ROUGH_MS: i64 = 1_000;

/// The export format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Text,
    Json,
}

impl Form {
    /// Returns the format for a file name.
    pub(super) fn of(file: &str) -> Option<Self> {
        match file {
            "incident.txt" => Some(Self::Text),
            "incident.json" => Some(Self::Json),
            _ => None,
        }
    }
}

/// Returns an incident's export links in both formats.
pub(super) fn addresses(say: Tongue, it: &Incident) -> [(&'static str, String); 2] {
    let at = |end: &str| format!("/timeline/incident.{end}?at={}", it.begins_ms());
    [
        (say.incident_as_text(), at("txt")),
        (say.incident_as_json(), at("json")),
    ]
}

/// Exports the incident that started at the requested time.
pub(super) fn reply(now: &mut Now, sent: &Sent, form: Form) -> Result<Reply, Failure> {
    let at: Option<i64> = sent.get("at").and_then(|it| it.parse().ok());
    let at = at.ok_or_else(|| {
        Failure::usage("no incident was specified").cure("use an incident's link in the timeline")
    })?;
    let all = incidents(moments(now)?);
    let away = |it: &&Incident| it.begins_ms().abs_diff(at);
    let found = all.iter().min_by_key(away);
    let found = found.filter(|it| away(it) <= ROUGH_MS.unsigned_abs());
    let found = found.ok_or_else(|| {
        let text = "no retained incident started at that time";
        Failure::new(CrmExit::NO_SUCH, text).cure("the timeline lists the retained incidents")
    })?;
    let (cluster, node, say) = (now.status().name.as_str(), now.node(), now.say);
    Ok(match form {
        Form::Text => Reply::File("text/plain; charset=utf-8", text(say, found, cluster, node)),
        Form::Json => Reply::File(
            "application/json",
            format!("{:#}\n", value(say, found, cluster, node)),
        ),
    })
}

/// Formats a timestamp such as `2026-12-24T03:12:49.280Z`.
fn stamp(time_ms: i64) -> String {
    let second = utc(time_ms.div_euclid(1000));
    let whole = second.trim_end_matches('Z');
    format!("{whole}.{:03}Z", time_ms.rem_euclid(1000))
}

/// Returns the JSON name of an event kind, which is not localized.
fn word(sort: Sort) -> &'static str {
    match sort {
        Sort::Change => "change",
        Sort::Trigger => "trigger",
        Sort::Decision => "decision",
        Sort::Action => "action",
        Sort::Outage => "outage",
    }
}

fn span(say: Tongue, ms: i64) -> String {
    say.lasts(ms.max(0).unsigned_abs()).replace('\u{a0}', " ")
}

fn text(say: Tongue, it: &Incident, cluster: &str, node: &str) -> String {
    let (from, until) = (it.begins_ms(), it.until_ms());
    let mut out = format!(
        "{}\n{}\n\n{}\n",
        it.title(say).text().lines().next().unwrap_or_default(),
        say.cluster_seen_from(cluster, node),
        say.between_times(&stamp(from), &stamp(until), &span(say, until - from))
    );
    let outages: Vec<String> = it
        .outages()
        .map(|(service, ms)| format!("  {service}: {}\n", span(say, ms)))
        .collect();
    match outages.is_empty() {
        true => out.push_str(&format!("\n{}\n", say.no_outage_seen())),
        false => out.push_str(&format!("\n{}\n{}", say.outages(), outages.concat())),
    }
    out.push_str(&format!("\n{} (UTC)\n", say.what_happened()));
    for moment in &it.moments {
        let clock = stamp(moment.from_ms);
        let clock = match moment.rough {
            true => clock.get(11..19),
            false => clock.get(11..23),
        };
        let took = moment.until_ms - moment.from_ms;
        let took = (took > 0).then(|| format!("  ({})", span(say, took)));
        let mut lines = moment.text.text().lines();
        out.push_str(&format!(
            "  {:<12}  {:<12}  {}{}\n",
            clock.unwrap_or_default(),
            say.sort(moment.sort),
            lines.next().unwrap_or_default().replace('`', ""),
            took.unwrap_or_default()
        ));
        for line in lines {
            out.push_str(&format!("{:30}{}\n", "", line.replace('`', "")));
        }
    }
    out
}

fn value(say: Tongue, it: &Incident, cluster: &str, node: &str) -> Value {
    let moment = |moment: &Moment| {
        json!({
            "from": stamp(moment.from_ms),
            "until": stamp(moment.until_ms),
            "exact": !moment.rough,
            "kind": word(moment.sort),
            "text": moment.text.text(),
            "about": moment.about,
            "by": moment.by,
            "change": moment.change,
            "failed": moment.failed,
        })
    };
    let outages = it
        .outages()
        .map(|(service, ms)| json!({ "service": service, "ms": ms }));
    json!({
        "cluster": cluster,
        "seen_from": node,
        "title": it.title(say).text(),
        "from": stamp(it.begins_ms()),
        "until": stamp(it.until_ms()),
        "failed": it.failed(),
        "outages": outages.collect::<Vec<_>>(),
        "moments": it.moments.iter().map(moment).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event_log::{Note, What};

    #[test]
    fn exports_an_incident_as_text_and_json() {
        let at = 1_766_542_369_280;
        let note = |from: i64, until: i64, what: What| Note {
            from_ms: at + from,
            until_ms: at + until,
            what,
        };
        let all = [
            note(0, 300, What::Lost("h2".into())),
            note(
                300,
                300,
                What::Decided(vec!["vip goes to h3".into(), "`h3` is free".into()]),
            ),
            note(0, 570, What::Away("vip".into())),
        ];
        let all = incidents(
            all.iter()
                .map(|note| Moment::seen(Tongue::En, note))
                .collect(),
        );
        let said = text(Tongue::En, &all[0], "shop", "h1");
        for line in [
            "h2 was lost\nCluster shop, seen from h1\n",
            "2025-12-24T02:12:49.280Z to 2025-12-24T02:12:49.850Z, 570 ms\n",
            "Outages\n  vip: 570 ms\n",
            "  02:12:49.580  Decision      vip goes to h3\n                              h3 is free\n",
        ] {
            assert!(said.contains(line), "{line}\n{said}");
        }
        let value = value(Tongue::En, &all[0], "shop", "h1");
        assert_eq!(value["outages"][0]["ms"], 570);
        assert_eq!(value["moments"].as_array().map(Vec::len), Some(3));
        assert_eq!(value["from"], "2025-12-24T02:12:49.280Z");
    }
}
