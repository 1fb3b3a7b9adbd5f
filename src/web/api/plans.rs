//! API endpoints that preview and commit changes. No state is kept between the two steps, so any
//! node can serve either.

use std::sync::{Mutex, PoisonError};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::formats::Trial;
use super::problem::Problem;
use super::request::{Answer, Ask, read};
use super::status::whole;
use systole_admin::access::Access;
use systole_admin::change::{
    Change, Committed, How, Interrupted, Language, Lasting, Mark, NodeDeed, Plan, RscDeed, Terms,
    commit, end_trial, plan,
};
use systole_admin::duration::parse_seconds;
use systole_admin::failure::Failure;
use systole_admin::ops::config_history::entry;

/// The desired configuration.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Wanted {
    /// Statements in crm shell syntax, or XML.
    text: String,
    /// Syntax of the text. If omitted, it is detected from the first character.
    language: Option<Written>,
    /// `replace` deletes all objects that the text does not name, except nodes; `update` keeps
    /// them.
    #[serde(default)]
    how: Becomes,
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
enum Written {
    Crm,
    Xml,
}

#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
enum Becomes {
    #[default]
    Replace,
    Update,
}

/// Options for committing a change.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Under {
    /// Return the plan without applying the change.
    #[serde(default)]
    dry_run: bool,
    /// `version` and `digest` of the plan that was reviewed. If the plan has changed since, nothing
    /// is applied.
    shown: Option<Mark>,
    /// Comment for the configuration history.
    comment: Option<String>,
    /// Roll the change back after this many seconds unless it is confirmed; 0 disables this.
    confirm_within_s: Option<u64>,
}

/// Field names of the commit options.
const TERMS: [&str; 4] = ["dry_run", "shown", "comment", "confirm_within_s"];

/// Parameters of an action on a resource or a node.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Deed {
    /// For `cleanup` and `refresh`: act only on this node.
    node: Option<String>,
    /// For `maintenance` of a resource: false ends maintenance.
    on: Option<bool>,
    /// For `standby`: only until the node restarts.
    #[serde(default)]
    until_reboot: bool,
}

/// A request to move or ban a resource.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Place {
    /// The resource's id.
    resource: String,
    /// The target node. If omitted, the resource is moved off its current node.
    node: Option<String>,
    /// Ban the resource from the node instead of moving it there.
    #[serde(default)]
    ban: bool,
    /// Lifetime of the constraint: `30m`, `2h` or `forever`. Defaults to the cluster option
    /// `move-lifetime`.
    r#for: Option<String>,
}

/// The predicted effects of a change.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Planned {
    #[serde(flatten)]
    plan: Plan,
    /// True if the change affects neither the configuration nor any running resource.
    nothing: bool,
    /// Longest expected downtime of any service; null if a service would remain stopped.
    away_ms: Option<u64>,
}

impl From<Plan> for Planned {
    fn from(plan: Plan) -> Self {
        let away = |it: &Interrupted| it.expected_ms;
        let all: Option<Vec<u64>> = plan.interrupted.iter().map(away).collect();
        Self {
            nothing: plan.is_nothing(),
            away_ms: all.map(|all| all.into_iter().max().unwrap_or(0)),
            plan,
        }
    }
}

/// The result of a change.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Done {
    /// The equivalent shell command.
    command: String,
    /// Whether anything was changed.
    changed: bool,
    /// Notes about the change.
    notes: Vec<String>,
}

/// The change awaiting confirmation.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct OnTrial {
    /// Null if no change is awaiting confirmation.
    trial: Option<Trial>,
}

/// Parameters for confirming or rolling back an unconfirmed change.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Word {
    /// Comment for the configuration history.
    #[serde(default)]
    comment: String,
}

impl Wanted {
    fn change(&self) -> Change {
        Change::Text {
            text: self.text.clone(),
            language: self.language.map(|language| match language {
                Written::Crm => Language::Crm,
                Written::Xml => Language::Xml,
            }),
            how: match self.how {
                Becomes::Replace => How::Replace,
                Becomes::Update => How::Update,
            },
        }
    }
}

/// Splits the request body into the change and its commit options. Unknown fields are rejected,
/// since they may have been meant to restrict the change.
fn sent<T: DeserializeOwned>(ask: &Ask) -> Result<(T, Under), Problem> {
    let mut wanted: Map<String, Value> = ask.sent()?;
    let terms = TERMS.iter().filter_map(|name| wanted.remove_entry(*name));
    let terms = Value::Object(terms.collect());
    let (wanted, terms) = (read(Value::Object(wanted))?, read(terms)?);
    Ok((wanted, terms))
}

/// Computes the plan for a change. Plans are CPU-bound, so only one is computed at a time.
fn planned(access: &mut dyn Access, change: &Change) -> Result<Answer, Problem> {
    static ONE: Mutex<()> = Mutex::new(());
    let _one = ONE.lock().unwrap_or_else(PoisonError::into_inner);
    Answer::of(Planned::from(plan(access, change)?))
}

/// Commits the change, or returns its plan for a dry run.
fn done(ask: &mut Ask, change: &Change, terms: Under) -> Result<Answer, Problem> {
    if terms.dry_run {
        return planned(&mut ask.seen, change);
    }
    let terms = Terms {
        shown: terms.shown,
        comment: terms.comment,
        confirm_within_s: terms.confirm_within_s.filter(|seconds| *seconds > 0),
    };
    let Committed { changed, notes } = commit(ask.cluster(), change, &terms)?;
    Answer::of(Done {
        command: change.line(),
        changed,
        notes,
    })
}

pub(super) fn foresee(ask: &mut Ask) -> Result<Answer, Problem> {
    let (wanted, _): (Wanted, _) = sent(ask)?;
    // A preview changes nothing, so it works without quorum.
    planned(&mut ask.seen, &wanted.change())
}

pub(super) fn make(ask: &mut Ask) -> Result<Answer, Problem> {
    let (wanted, terms): (Wanted, _) = sent(ask)?;
    done(ask, &wanted.change(), terms)
}

pub(super) fn roll_back(ask: &mut Ask) -> Result<Answer, Problem> {
    let word = ask.word("number").to_owned();
    let number = word.parse().map_err(|_| {
        Failure::usage(format!("{word:?} is not a change number"))
            .cure("GET /api/v1/changes lists them")
    })?;
    let mut terms: Under = ask.sent()?;
    let usual = || format!("rolled back to change {number}");
    terms.comment.get_or_insert_with(usual);
    // Report a nonexistent change before any other error.
    entry(&mut ask.seen, number)?;
    done(ask, &Change::Rollback { number }, terms)
}

pub(super) fn trial(ask: &mut Ask) -> Result<Answer, Problem> {
    let trial = whole(ask)?.trial;
    Answer::of(OnTrial { trial })
}

pub(super) fn confirm(ask: &mut Ask) -> Result<Answer, Problem> {
    end(ask, true)
}

pub(super) fn revert(ask: &mut Ask) -> Result<Answer, Problem> {
    end(ask, false)
}

fn end(ask: &mut Ask, keep: bool) -> Result<Answer, Problem> {
    let word: Word = ask.sent()?;
    end_trial(ask.cluster(), keep, &word.comment)?;
    let command = if keep { "confirm" } else { "revert" };
    Answer::of(Done {
        command: format!("crm configure {command}"),
        changed: true,
        notes: Vec::new(),
    })
}

impl Deed {
    /// Rejects parameters of other actions, since they may have been meant to restrict this one.
    fn fits(&self, action: &str, of_resource: bool) -> Result<(), Problem> {
        let for_one_node = matches!(action, "cleanup" | "refresh");
        let for_maintenance = of_resource && action == "maintenance";
        let wrong = [
            ("node", self.node.is_some() && !for_one_node),
            ("on", self.on.is_some() && !for_maintenance),
            ("until_reboot", self.until_reboot && action != "standby"),
        ];
        let Some((name, _)) = wrong.into_iter().find(|it| it.1) else {
            return Ok(());
        };
        let text = format!("nothing was done: {action} does not accept {name:?}");
        let cure = "omit the field; use \"dry_run\": true to preview the action";
        Err(Failure::usage(text).cure(cure).into())
    }
}

pub(super) fn resource(ask: &mut Ask) -> Result<Answer, Problem> {
    let (sent, terms): (Deed, _) = sent(ask)?;
    sent.fits(ask.word("action"), true)?;
    let (id, node) = (ask.word("id").to_owned(), sent.node);
    let deed = match ask.word("action") {
        "start" => RscDeed::Start,
        "stop" => RscDeed::Stop,
        "restart" => RscDeed::Restart,
        "promote" => RscDeed::Promote,
        "demote" => RscDeed::Demote,
        "cleanup" => RscDeed::Cleanup { node },
        "refresh" => RscDeed::Refresh { node },
        "manage" => RscDeed::Manage,
        "unmanage" => RscDeed::Unmanage,
        "maintenance" => RscDeed::Maintenance {
            on: sent.on.unwrap_or(true),
        },
        other => {
            return Err(unknown(
                other,
                "start, stop, restart, promote, demote, cleanup, refresh, manage, unmanage, maintenance",
            ));
        }
    };
    done(ask, &Change::Resource { id, deed }, terms)
}

pub(super) fn node(ask: &mut Ask) -> Result<Answer, Problem> {
    let (sent, terms): (Deed, _) = sent(ask)?;
    sent.fits(ask.word("action"), false)?;
    let name = ask.word("name").to_owned();
    let deed = match ask.word("action") {
        "standby" => NodeDeed::Standby {
            until_reboot: sent.until_reboot,
        },
        "online" => NodeDeed::Online,
        "maintenance" => NodeDeed::Maintenance,
        "ready" => NodeDeed::Ready,
        "fence" => NodeDeed::Fence,
        "confirm" => NodeDeed::Confirm,
        other => {
            let known = "standby, online, maintenance, ready, fence, confirm";
            return Err(unknown(other, known));
        }
    };
    done(ask, &Change::Node { name, deed }, terms)
}

fn unknown(word: &str, known: &str) -> Problem {
    let text = format!("unknown action {word:?}");
    let failure = Failure::new(crate::terms::CrmExit::NO_SUCH, text);
    failure.cure(format!("valid actions: {known}")).into()
}

pub(super) fn place(ask: &mut Ask) -> Result<Answer, Problem> {
    let (sent, terms): (Place, _) = sent(ask)?;
    let (id, node) = (sent.resource, sent.node);
    let lasting = match sent.r#for.as_deref() {
        None => Lasting::Usual,
        Some("forever") => Lasting::Forever,
        Some(time) => Lasting::Seconds(parse_seconds(time).map_err(Failure::usage)?),
    };
    let deed = match sent.ban {
        true => RscDeed::Ban { node, lasting },
        false => RscDeed::Move { node, lasting },
    };
    done(ask, &Change::Resource { id, deed }, terms)
}

/// Clears a move or ban constraint, and any equivalent ones for the same resource and node.
pub(super) fn clear(ask: &mut Ask) -> Result<Answer, Problem> {
    let terms: Under = ask.sent()?;
    let wanted = ask.word("id").to_owned();
    let mut moves = whole(ask)?.moves.into_iter();
    let found = moves.find(|it| it.id == wanted).ok_or_else(|| {
        let text = format!("no move or ban has the id {wanted:?}");
        Failure::new(crate::terms::CrmExit::NO_SUCH, text).cure("GET /api/v1/moves lists them")
    })?;
    let deed = RscDeed::Clear { node: found.node };
    let id = found.resource;
    done(ask, &Change::Resource { id, deed }, terms)
}
