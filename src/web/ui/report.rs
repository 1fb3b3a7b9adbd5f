//! Export of one incident, as text for a customer report or as JSON.

use serde_json::{Value, json};

use super::components::format_datetime;
use super::forms::{FormFields, PageResponse};
use super::incident::{Incident, TimelineEvent, TimelineEventKind, group_incidents};
use super::snapshot::PageContext;
use super::timeline::collect_events;
use crate::i18n::Locale;
use crate::terms::CrmExit;
use systole_admin::failure::Failure;

/// Tolerance for finding an incident by its start time. After this process restarts, the times of
/// earlier events are known only to the second.
const START_TOLERANCE_MS: i64 = 1_000;

/// The export format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ExportFormat {
    Text,
    Json,
}

impl ExportFormat {
    /// Returns the format for a file name.
    pub(super) fn from_file_name(file: &str) -> Option<Self> {
        match file {
            "incident.txt" => Some(Self::Text),
            "incident.json" => Some(Self::Json),
            _ => None,
        }
    }
}

/// Returns an incident's export links in both formats.
pub(super) fn export_links(locale: Locale, it: &Incident) -> [(&'static str, String); 2] {
    let at = |end: &str| format!("/timeline/incident.{end}?at={}", it.start_ms());
    [
        (locale.incident_as_text(), at("txt")),
        (locale.incident_as_json(), at("json")),
    ]
}

/// Exports the incident that started at the requested time.
pub(super) fn export_incident(
    context: &mut PageContext,
    form: &FormFields,
    format: ExportFormat,
) -> Result<PageResponse, Failure> {
    let at: Option<i64> = form.get("at").and_then(|it| it.parse().ok());
    let at = at.ok_or_else(|| {
        Failure::usage("no incident was specified")
            .with_hint("use an incident's link in the timeline")
    })?;
    let all = group_incidents(collect_events(context)?);
    let distance = |it: &&Incident| it.start_ms().abs_diff(at);
    let found = all.iter().min_by_key(distance);
    let found = found.filter(|it| distance(it) <= START_TOLERANCE_MS.unsigned_abs());
    let found = found.ok_or_else(|| {
        let text = "no retained incident started at that time";
        Failure::new(CrmExit::NO_SUCH, text).with_hint("the timeline lists the retained incidents")
    })?;
    let (cluster, node, locale) = (
        context.status().name.as_str(),
        context.node_name(),
        context.locale,
    );
    Ok(match format {
        ExportFormat::Text => PageResponse::File(
            "text/plain; charset=utf-8",
            text_report(locale, found, cluster, node),
        ),
        ExportFormat::Json => PageResponse::File(
            "application/json",
            format!("{:#}\n", json_report(locale, found, cluster, node)),
        ),
    })
}

/// Formats a timestamp such as `2026-12-24T03:12:49.280Z`.
fn format_timestamp(time_ms: i64) -> String {
    let second = format_datetime(time_ms.div_euclid(1000));
    let whole = second.trim_end_matches('Z');
    format!("{whole}.{:03}Z", time_ms.rem_euclid(1000))
}

/// Returns the JSON name of an event kind, which is not localized.
fn event_kind_name(kind: TimelineEventKind) -> &'static str {
    match kind {
        TimelineEventKind::Change => "change",
        TimelineEventKind::Trigger => "trigger",
        TimelineEventKind::Decision => "decision",
        TimelineEventKind::Action => "action",
        TimelineEventKind::Outage => "outage",
    }
}

fn format_duration(locale: Locale, ms: i64) -> String {
    locale
        .format_duration(ms.max(0).unsigned_abs())
        .replace('\u{a0}', " ")
}

fn text_report(locale: Locale, it: &Incident, cluster: &str, node: &str) -> String {
    let (from, until) = (it.start_ms(), it.end_ms());
    let mut out = format!(
        "{}\n{}\n\n{}\n",
        it.title(locale).text().lines().next().unwrap_or_default(),
        locale.cluster_seen_from(cluster, node),
        locale.between_times(
            &format_timestamp(from),
            &format_timestamp(until),
            &format_duration(locale, until - from)
        )
    );
    let outages: Vec<String> = it
        .outages()
        .map(|(service, ms)| format!("  {service}: {}\n", format_duration(locale, ms)))
        .collect();
    match outages.is_empty() {
        true => out.push_str(&format!("\n{}\n", locale.no_outage_seen())),
        false => out.push_str(&format!("\n{}\n{}", locale.outages(), outages.concat())),
    }
    out.push_str(&format!("\n{} (UTC)\n", locale.events()));
    for event in &it.events {
        let clock = format_timestamp(event.from_ms);
        let clock = match event.is_approximate {
            true => clock.get(11..19),
            false => clock.get(11..23),
        };
        let took = event.until_ms - event.from_ms;
        let took = (took > 0).then(|| format!("  ({})", format_duration(locale, took)));
        let mut lines = event.text.text().lines();
        out.push_str(&format!(
            "  {:<12}  {:<12}  {}{}\n",
            clock.unwrap_or_default(),
            locale.event_kind(event.kind),
            lines.next().unwrap_or_default().replace('`', ""),
            took.unwrap_or_default()
        ));
        for line in lines {
            out.push_str(&format!("{:30}{}\n", "", line.replace('`', "")));
        }
    }
    out
}

fn json_report(locale: Locale, it: &Incident, cluster: &str, node: &str) -> Value {
    let event = |event: &TimelineEvent| {
        json!({
            "from": format_timestamp(event.from_ms),
            "until": format_timestamp(event.until_ms),
            "exact": !event.is_approximate,
            "kind": event_kind_name(event.kind),
            "text": event.text.text(),
            "about": event.about,
            "by": event.by,
            "change": event.change,
            "failed": event.failed,
        })
    };
    let outages = it
        .outages()
        .map(|(service, ms)| json!({ "service": service, "ms": ms }));
    json!({
        "cluster": cluster,
        "seen_from": node,
        "title": it.title(locale).text(),
        "from": format_timestamp(it.start_ms()),
        "until": format_timestamp(it.end_ms()),
        "failed": it.has_failure(),
        "outages": outages.collect::<Vec<_>>(),
        "moments": it.events.iter().map(event).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event_log::{EventLogEntry, EventLogKind};

    #[test]
    fn exports_an_incident_as_text_and_json() {
        let at = 1_766_542_369_280;
        let entry = |from: i64, until: i64, what: EventLogKind| EventLogEntry {
            from_ms: at + from,
            until_ms: at + until,
            kind: what,
        };
        let all = [
            entry(0, 300, EventLogKind::NodeLost("h2".into())),
            entry(
                300,
                300,
                EventLogKind::Decision(vec!["vip goes to h3".into(), "`h3` is free".into()]),
            ),
            entry(0, 570, EventLogKind::Outage("vip".into())),
        ];
        let all = group_incidents(
            all.iter()
                .map(|entry| TimelineEvent::from_log_entry(Locale::En, entry))
                .collect(),
        );
        let text = text_report(Locale::En, &all[0], "shop", "h1");
        for line in [
            "h2 was lost\nCluster shop, seen from h1\n",
            "2025-12-24T02:12:49.280Z to 2025-12-24T02:12:49.850Z, 570 ms\n",
            "Outages\n  vip: 570 ms\n",
            "  02:12:49.580  Decision      vip goes to h3\n                              h3 is free\n",
        ] {
            assert!(text.contains(line), "{line}\n{text}");
        }
        let value = json_report(Locale::En, &all[0], "shop", "h1");
        assert_eq!(value["outages"][0]["ms"], 570);
        assert_eq!(value["moments"].as_array().map(Vec::len), Some(3));
        assert_eq!(value["from"], "2025-12-24T02:12:49.280Z");
    }
}
