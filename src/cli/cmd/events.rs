//! `crm history log`: a timeline built from the cluster's own records of configuration changes,
//! transitions, resource operations and fencing. It does not depend on the systemd journal.
//!
//! Changes are stored on every node, fencing by the fencers, and operations in the CIB status. The
//! status holds only the latest run of each operation, but each saved scheduler input contains the
//! status of its time.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};

use super::{history, history_inspect};
use crate::{
    access::Access,
    analysis::events::{Event, Kind, Operations, done_by_agents, remembered},
    cib::Cib,
    failure::Failure,
    ops::{object, transition_archive},
    rpc::Paths,
    scheduler_inputs,
    shell::{Shell, View},
    show::json_fields::moment,
    terms::{CrmExit, DateTime},
    xml::Element,
};

/// Filter and output options.
#[derive(Debug, Default)]
pub(super) struct Asked {
    /// Nodes and resources to filter by, or the transition to start from.
    pub(super) words: Vec<String>,
    /// Maximum number of events, keeping the newest.
    pub(super) last: usize,
    /// Whether to print JSON.
    pub(super) json: bool,
    /// End of the time range, if any.
    pub(super) to_s: Option<i64>,
}

/// Returns the events that match the filter, sorted.
fn asked_for(
    shell: &mut Shell,
    asked: &Asked,
    words: &[String],
    from_s: Option<i64>,
) -> Result<Vec<Event>, Failure> {
    let view = &shell.past;
    let data = &Paths::from_env().data;
    let mut events = collect(&mut *shell.access, data, asked.last, view)?;
    events.retain(|event| {
        view.shows_time(event.time_s)
            && from_s.is_none_or(|from_s| event.time_s >= from_s)
            && asked.to_s.is_none_or(|to_s| event.time_s <= to_s)
            && view.shows(&event.text)
            && (words.is_empty() || words.iter().any(|word| event.about.contains(word)))
    });
    events.sort();
    Ok(events)
}

/// Prints search tags for a period: whether there was a failure, fencing or a configuration change,
/// and the resources that had operations.
pub(super) fn tags(shell: &mut Shell, asked: &Asked) -> Result<(), Failure> {
    let (words, from_s) = meant(&shell.cib()?, &asked.words)?;
    let events = asked_for(shell, asked, &words, from_s)?;
    shell.say(&tags_of(&events).join(" "))
}

fn tags_of(events: &[Event]) -> Vec<&str> {
    let mut tags = BTreeSet::new();
    for event in events {
        match event.kind {
            Kind::Change | Kind::Fencing => drop(tags.insert(event.kind.word())),
            Kind::Transition => {}
            // The first entry of `about` is the node.
            Kind::Operation => tags.extend(event.about.iter().skip(1).map(String::as_str)),
        }
        if event.failed {
            tags.insert("error");
        }
    }
    tags.into_iter().collect()
}

/// Prints the timeline.
pub(super) fn run(shell: &mut Shell, asked: &Asked) -> Result<(), Failure> {
    let (words, from_s) = meant(&shell.cib()?, &asked.words)?;
    let events = asked_for(shell, asked, &words, from_s)?;
    let newest = events.len().saturating_sub(asked.last);
    let (older, shown) = events.split_at(newest);
    if asked.json {
        let values: Vec<Value> = shown.iter().map(as_json).collect();
        return shell.say(&format!("{:#}", Value::from(values)));
    }
    if shown.is_empty() {
        let about = match words.as_slice() {
            [] => String::new(),
            words => format!(" about {}", words.join(", ")),
        };
        let text = format!("nothing is recorded{about}");
        return Err(Failure::new(CrmExit::NO_SUCH, text)
            .cure(journal(from_s, asked.to_s.or(shell.past.to_s))));
    }
    if !older.is_empty() {
        let text = format!(
            "{} older events omitted; use --last to show more",
            older.len()
        );
        shell.warn(&text);
    }
    let lines: Vec<String> = shown.iter().map(as_text).collect();
    let from_s = from_s.or(shown.first().map(|event| event.time_s));
    let more = journal(from_s, asked.to_s.or(shell.past.to_s));
    shell.show(&lines.join("\n"))?;
    shell.say(&format!("Daemon and agent logs: {more}"))
}

/// Resolves arguments to node and resource names, and to the start time of a named transition.
fn meant(cib: &Cib, words: &[String]) -> Result<(Vec<String>, Option<i64>), Failure> {
    let known = names_in(cib.root());
    let (mut names, mut from_s) = (Vec::new(), None);
    for word in words {
        if known.contains(word.as_str()) {
            names.push(word.clone());
            // The operations of a group or clone are recorded for its members.
            let whole = object::resource(cib.root(), word).map(|(element, _)| element);
            let inside = whole.into_iter().flat_map(Element::descendants);
            let inside = inside.filter(|element| object::is_resource(element.tag()));
            names.extend(inside.filter_map(Element::id).map(str::to_owned));
        } else if word.starts_with('-') || scheduler_inputs::Name::parse(word).is_some() {
            from_s = Some(history_inspect::time_of(word)?);
        } else {
            let text = format!("there is no node, resource or transition {word:?}");
            return Err(Failure::new(CrmExit::NO_SUCH, text)
                .cure("crm node show, crm resource status and crm history list them"));
        }
    }
    Ok((names, from_s))
}

/// Returns the names of all nodes and resources, including those that exist only in the history.
fn names_in(root: &Element) -> BTreeSet<&str> {
    let all = root.descendants();
    all.filter_map(|element| match element.tag() {
        "node" | "node_state" => element.get("uname"),
        "primitive" | "group" | "clone" | "master" | "bundle" | "lrm_resource" => element.id(),
        _ => None,
    })
    .collect()
}

/// Returns as JSON the events since `since_s` for these nodes and resources, or for all if none are
/// given.
pub fn recorded(
    access: &mut dyn Access,
    data: &Path,
    about: &[String],
    since_s: Option<i64>,
    last: usize,
) -> Result<Vec<Value>, Failure> {
    let (names, _) = meant(&access.cib()?, about)?;
    let mut events = collect(access, data, last, &View::default())?;
    events.retain(|event| {
        since_s.is_none_or(|since_s| event.time_s >= since_s)
            && (names.is_empty() || names.iter().any(|name| event.about.contains(name)))
    });
    events.sort();
    let newest = events.len().saturating_sub(last);
    Ok(events[newest..].iter().map(as_json).collect())
}

fn collect(
    access: &mut dyn Access,
    data: &Path,
    last: usize,
    view: &View,
) -> Result<Vec<Event>, Failure> {
    let cib = access.cib()?;
    let mut operations = Operations::new();
    done_by_agents(cib.root(), &mut operations);
    let mut events = transitions(access, data, last, view, &mut operations);
    events.extend(operations.into_values());
    if access.live() {
        events.extend(remembered(access)?);
    }
    Ok(events)
}

/// Returns the transitions saved on all nodes that respond.
fn transitions(
    access: &mut dyn Access,
    data: &Path,
    last: usize,
    view: &View,
    operations: &mut Operations,
) -> Vec<Event> {
    let all = transition_archive::list(access, data, last).unwrap_or_default();
    let mut events = Vec::new();
    for name in &all.found {
        // The input may have been overwritten since it was listed.
        let Ok(kept) = transition_archive::read(access, data, name) else {
            continue;
        };
        done_by_agents(&kept.cib, operations);
        let (time_s, mut line) = history::line(name, &kept);
        line.deeds.retain(|deed| view.shows(deed));
        let what = match line.deeds.as_slice() {
            [] => format!("{} actions", line.actions),
            deeds => deeds.join(", "),
        };
        let named = names_in(&kept.cib);
        let about = line.deeds.iter().flat_map(|deed| history::words(deed));
        let about = about.filter(|word| named.contains(word));
        events.push(Event {
            time_s,
            kind: Kind::Transition,
            number: i64::from(name.name.number),
            text: format!("{name}: {what}"),
            about: about.map(str::to_owned).collect(),
            failed: false,
            routine: false,
            took_ms: None,
        });
    }
    events
}

fn as_text(event: &Event) -> String {
    let time = DateTime::from_epoch(event.time_s);
    format!("{time}  {:<10}  {}", event.kind.word(), event.text)
}

fn as_json(event: &Event) -> Value {
    json!({
        "time": event.time_s,
        "at": moment(event.time_s.saturating_mul(1000)),
        "kind": event.kind.word(),
        "text": event.text,
        "about": event.about,
    })
}

/// Returns the `journalctl` command for a time range.
fn journal(from_s: Option<i64>, to_s: Option<i64>) -> String {
    let mut line = "journalctl --unit=systole".to_owned();
    for (option, time_s) in [("since", from_s), ("until", to_s)] {
        if let Some(time_s) = time_s {
            line.push_str(&format!(" --{option}=@{time_s}"));
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::events::done;
    use crate::xml::{Limits, parse};

    #[test]
    fn tags_include_errors_and_resources() {
        let op = |rc: i32| {
            let text = format!(
                "<lrm_rsc_op operation=\"start\" call-id=\"3\" rc-code=\"{rc}\" op-status=\"0\" \
                 last-rc-change=\"9\" transition-key=\"1:1:0:u\"/>"
            );
            let op = parse(&text, &Limits::CIB).expect("XML");
            done("n1", "db:0", &op).expect("an event")
        };
        assert_eq!(tags_of(&[op(0)]), ["db", "db:0"]);
        assert_eq!(tags_of(&[op(0), op(1)]), ["db", "db:0", "error"]);
    }
}
