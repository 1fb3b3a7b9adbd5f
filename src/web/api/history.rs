//! API endpoints for history: events, transitions and configuration changes.

use axum::http::StatusCode;
use serde::Serialize;

use super::formats::{Time, convert_all};
use super::problem::Problem;
use super::request::{Answer, Ask};
use crate::rpc::AdminRequest;
use systole_admin::failure::Failure;
use systole_admin::ops::config_history::{configuration, entries, entry};
use systole_admin::ops::transition_archive;
use systole_admin::reports::changes::ChangeReport;
use systole_admin::reports::events::{self, EventReport};
use systole_admin::reports::explain::explain_transition;
use systole_admin::reports::transitions::{self, TransitionReport};
use systole_admin::scheduler_inputs::{Name, Saved};
use systole_admin::show::changes::lines_changed;
use systole_admin::show::json_fields::TimeFormat;
use systole_cluster::raft::{How, Touched};

/// Default number of entries returned.
const LAST: u64 = 100;
/// Maximum number of entries returned; the cluster retains no more.
const MOST: u64 = 500;

/// An event in the cluster's history.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Event {
    time: Time,
    kind: &'static str,
    text: String,
    about: Vec<String>,
}

impl From<EventReport> for Event {
    fn from(report: EventReport) -> Self {
        Self {
            time: Time::from_seconds(report.time_s),
            kind: report.kind,
            text: report.text,
            about: report.about,
        }
    }
}

/// `crm history log --json`, oldest first.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct History {
    events: Vec<Event>,
}

/// A transition computed by a coordinator, and its actions.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Transition {
    input: String,
    transition: Option<i64>,
    time: Time,
    version: String,
    actions: u64,
    summary: Vec<String>,
    /// The node that computed the transition.
    coordinator: Option<String>,
}

impl From<TransitionReport> for Transition {
    fn from(report: TransitionReport) -> Self {
        Self {
            input: report.name.to_string(),
            transition: report.transition,
            time: Time::from_seconds(report.time_s),
            version: report.version,
            actions: report.actions as u64,
            summary: report.summary,
            coordinator: report.coordinator,
        }
    }
}

/// A node whose transitions are missing from the list.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Missing {
    /// The node's name.
    node: Option<String>,
    /// Why its transitions are unavailable.
    why: String,
}

/// `crm history --json`, oldest first.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Transitions {
    transitions: Vec<Transition>,
    /// Nodes that were unreachable or do not support the request yet.
    missing: Vec<Missing>,
}

/// A configuration change.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Changed {
    number: u64,
    index: u64,
    time: Time,
    version: String,
    client: String,
    user: String,
    uid: Option<u32>,
    node: String,
    comment: String,
    objects: Vec<Concerned>,
    patch: Option<String>,
    configuration: Option<String>,
}

impl From<ChangeReport> for Changed {
    fn from(report: ChangeReport) -> Self {
        Self {
            number: report.number,
            index: report.index,
            time: Time::from_seconds(report.time_s),
            version: report.version,
            client: report.client,
            user: report.user,
            uid: report.uid,
            node: report.node,
            comment: report.comment,
            objects: convert_all(report.objects),
            patch: report.patch,
            configuration: report.configuration,
        }
    }
}

/// An affected object, and how it changed.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Concerned {
    id: String,
    #[cfg_attr(test, schema(value_type = String))]
    how: How,
}

impl From<Touched> for Concerned {
    fn from(object: Touched) -> Self {
        Self {
            id: object.id,
            how: object.how,
        }
    }
}

/// `crm cib log --json`, oldest first.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Changes {
    changes: Vec<Changed>,
}

/// `crm cib diff`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Difference {
    from: u64,
    to: u64,
    /// Changed lines in crm shell syntax, prefixed with `+` or `-`.
    diff: String,
}

fn last(ask: &Ask) -> Result<usize, Problem> {
    let last = ask.number("last")?.unwrap_or(LAST).min(MOST);
    Ok(usize::try_from(last).unwrap_or(usize::MAX))
}

pub(super) fn happened(ask: &mut Ask) -> Result<Answer, Problem> {
    let usage = |detail: String| Problem::new(StatusCode::BAD_REQUEST, "usage", &detail, "");
    let since_s = ask.given("since").map(Time::seconds).transpose();
    let (since_s, last) = (since_s.map_err(usage)?, last(ask)?);
    let about = ask.given("about").unwrap_or_default().split(',');
    let about: Vec<String> = about
        .filter(|it| !it.is_empty())
        .map(str::to_owned)
        .collect();
    let found = events::list(&mut ask.seen, &ask.data, &about, since_s, last)?;
    let events = convert_all(found);
    Answer::of(History { events })
}

pub(super) fn transitions(ask: &mut Ask) -> Result<Answer, Problem> {
    let last = last(ask)?;
    let (found, missing) = transitions::list(&mut ask.seen, &ask.data, last)?;
    let missing = missing.into_iter().map(|it| Missing {
        node: it.node,
        why: it.why,
    });
    Answer::of(Transitions {
        transitions: convert_all(found),
        missing: missing.collect(),
    })
}

pub(super) fn one(ask: &mut Ask) -> Result<Answer, Problem> {
    let (kept, node) = (kept(ask)?, ask.word("node"));
    Answer::of(Transition::from(TransitionReport::from_node(node, &kept)))
}

/// Fetches the requested scheduler input from the node that stores it.
fn kept(ask: &mut Ask) -> Result<Saved, Problem> {
    let (node, number) = (ask.word("node").to_owned(), ask.word("number"));
    let name = Name::parse(number).ok_or_else(|| {
        Failure::usage(format!("{number:?} is not a transition"))
            .cure("use its number, or its `input` as listed by GET /api/v1/transitions")
    })?;
    Ok(transition_archive::fetch(&mut ask.seen, &node, name)?)
}

pub(super) fn transition(ask: &mut Ask) -> Result<Answer, Problem> {
    Answer::of(explain_transition(kept(ask)?, TimeFormat::Rfc3339))
}

pub(super) fn graph(ask: &mut Ask) -> Result<Answer, Problem> {
    Ok(Answer::Text(
        "image/svg+xml",
        transitions::render_svg(&kept(ask)?),
    ))
}

pub(super) fn changes(ask: &mut Ask) -> Result<Answer, Problem> {
    let (last, before) = (last(ask)?, ask.number("before")?);
    let wanted = if before.is_some() { usize::MAX } else { last };
    let mut found = entries(&mut ask.seen, AdminRequest::Log { last: wanted })?;
    found.retain(|one| before.is_none_or(|before| one.number < before));
    let newest = found.len().saturating_sub(last);
    let reports = found[newest..].iter().map(ChangeReport::from);
    let changes = reports.map(Changed::from).collect();
    Answer::of(Changes { changes })
}

/// Returns one change (`7`), or the diff between two (`5..7`).
pub(super) fn change(ask: &mut Ask) -> Result<Answer, Problem> {
    let word = ask.word("number").to_owned();
    let number = |text: &str| {
        text.parse::<u64>().map_err(|_| {
            Failure::usage(format!("{text:?} is not a change number"))
                .cure("GET /api/v1/changes lists the changes; use 5..7 for the diff between two")
        })
    };
    let Some((from, to)) = word.split_once("..") else {
        let found = entry(&mut ask.seen, number(&word)?)?;
        return Answer::of(Changed::from(ChangeReport::from(&found)));
    };
    let (from, to) = (number(from)?, number(to)?);
    let old = configuration(&entry(&mut ask.seen, from)?)?;
    let new = configuration(&entry(&mut ask.seen, to)?)?;
    let diff = lines_changed(&old, &new);
    Answer::of(Difference { from, to, diff })
}
