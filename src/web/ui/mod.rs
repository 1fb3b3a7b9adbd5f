//! The web UI. It shows the same information as `crm`, computed by the same functions.
//!
//! Inputs: HTTP requests; responses from the local daemon.
//! Outputs: HTML that works without JavaScript, change notifications, and static assets.
//! Side effects: uses the daemon's client socket with the user's permissions; reads the kernel's
//! TCP table to identify local users.

mod actions;
mod changes;
mod clusters;
mod components;
mod configuration;
mod confirm;
mod forecast_cache;
mod forms;
mod incident;
mod layout;
mod load_balancer;
mod merge;
mod node;
mod overview;
mod peer_links;
mod permissions;
mod plan;
mod report;
mod resource;
mod restricted;
mod resubmit;
mod snapshot;
mod strings;
mod timeline;
mod what_if;

#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, FromRequest, Request, State};
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Form, Router};
use maud::{Markup, html};
use tokio::sync::Mutex;

use super::auth::Visit;
use super::clusters::{Cluster, Clusters};
use super::i18n::{self, Tongue};
use super::metrics::Metrics;
use super::subscribers::Pages;
use crate::rpc::Paths;
use crate::terms::CrmExit;
use crate::xml::Limits;
use actions::{Act, Whom};
use components::{answer, crm, decoded, told};
use forecast_cache::Foreseen;
use forms::{Reply, Sent};
use layout::{Content, answered, assets};
use permissions::Deed;
use snapshot::Now;
use systole_admin::failure::Failure;

/// How long the overview waits for a forecast; it refreshes when the forecast is ready.
const GLANCE: Duration = Duration::from_millis(300);
/// How long the forecast view waits for a forecast.
const PATIENCE: Duration = Duration::from_secs(30);

/// A view of the web UI.
#[derive(Debug, Clone, PartialEq, Eq)]
enum View {
    Overview,
    Resources,
    Resource(String),
    Nodes,
    Node(String),
    Timeline,
    /// Export of one incident.
    Report(report::Form),
    Configuration,
    Change(u64),
    WhatIf,
    /// The multi-cluster overview.
    Clusters,
    /// Only the status summary, for another cluster's overview.
    Answer,
    /// An action on a resource, node or change.
    Act(Act),
    /// Confirmation or rollback of the unconfirmed change.
    Trial,
    /// An unknown path.
    Nothing,
}

impl View {
    /// Returns the view at a path.
    fn at(path: &str) -> Self {
        let names: Option<Vec<String>> = path.split('/').skip(1).map(decoded).collect();
        let names = names.unwrap_or_default();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        match names.as_slice() {
            [""] => Self::Overview,
            ["resources"] => Self::Resources,
            ["resources", id] => Self::Resource((*id).to_owned()),
            ["nodes"] => Self::Nodes,
            ["nodes", name] => Self::Node((*name).to_owned()),
            ["timeline"] => Self::Timeline,
            ["timeline", file] => report::Form::of(file).map_or(Self::Nothing, Self::Report),
            ["configuration"] => Self::Configuration,
            ["configuration", "changes", number] => match number.parse() {
                Ok(number) => Self::Change(number),
                Err(_) => Self::Nothing,
            },
            ["configuration", "changes", number, word] => match number.parse() {
                Ok(number) => Self::act(Whom::Change(number), word),
                Err(_) => Self::Nothing,
            },
            ["what-if"] => Self::WhatIf,
            ["clusters"] => Self::Clusters,
            ["answer"] => Self::Answer,
            ["trial"] => Self::Trial,
            ["resources", id, word] => Self::act(Whom::Resource((*id).to_owned()), word),
            ["nodes", name, word] => Self::act(Whom::Node((*name).to_owned()), word),
            _ => Self::Nothing,
        }
    }

    fn act(whom: Whom, word: &str) -> Self {
        Act::at(whom, word).map_or(Self::Nothing, Self::Act)
    }

    /// Returns whether the view is a form with a preview.
    fn is_form(&self) -> bool {
        matches!(self, Self::Act(_) | Self::Configuration)
    }

    /// Returns the permission needed to submit this view's form.
    fn needs(&self) -> Option<Deed> {
        match self {
            Self::Act(act) => Some(act.verb.needs()),
            Self::Configuration => Some(Deed::Configure),
            Self::Trial => Some(Deed::EndTrial),
            _ => None,
        }
    }

    /// Returns how long to wait for a forecast, or `None` if the view shows none.
    fn foresees(&self) -> Option<Duration> {
        match self {
            Self::Overview | Self::Answer => Some(GLANCE),
            Self::Resource(_) => Some(GLANCE),
            Self::WhatIf => Some(PATIENCE),
            _ => None,
        }
    }

    /// Renders the view, or executes the submitted form.
    fn reply(&self, now: &mut Now, sent: &Sent) -> Result<Reply, Failure> {
        // The UI offers no button for this request.
        if sent.does
            && let Some(deed) = self.needs()
            && let Err(why) = now.has_right(deed)
        {
            let content = unsure(now.say.no_button_led_here(), &html! { p { (why) } });
            return Ok(Reply::Page(StatusCode::FORBIDDEN, content));
        }
        if let Some(part) = now.part.clone() {
            return restricted::reply(now, &part, self);
        }
        match self {
            Self::Report(form) => report::reply(now, sent, *form),
            Self::Answer => Ok(Reply::File("application/json", clusters::own(now))),
            Self::Act(act) => actions::reply(now, act, sent),
            Self::Configuration => configuration::reply(now, sent),
            Self::Timeline => timeline::content(now, sent).map(Reply::from),
            Self::Trial => confirm::ended(now, sent),
            Self::Nothing => Ok(Reply::Page(StatusCode::NOT_FOUND, nowhere(now.say))),
            _ => self.content(now).map(Reply::from),
        }
    }

    fn content(&self, now: &mut Now) -> Result<Content, Failure> {
        match self {
            Self::Overview => Ok(overview::content(now)),
            Self::Resources => Ok(resource::all(now)),
            Self::Resource(id) => resource::one(now, id),
            Self::Nodes => Ok(node::all(now)),
            Self::Node(name) => node::one(now, name),
            Self::Change(number) => changes::one(now, *number),
            Self::WhatIf => Ok(what_if::content(now)),
            Self::Clusters => Ok(clusters::content(now.say, &now.clusters)),
            Self::Act(_)
            | Self::Configuration
            | Self::Timeline
            | Self::Report(_)
            | Self::Answer
            | Self::Trial
            | Self::Nothing => Err(Failure::new(CrmExit::NO_SUCH, "there is no such page")),
        }
    }
}

/// State shared by all page handlers.
struct Site {
    metrics: Arc<Mutex<Metrics>>,
    foreseen: Foreseen,
    clusters: Arc<Clusters>,
    socket: PathBuf,
}

/// Builds the router for the web UI.
pub(super) fn routes(
    metrics: &Arc<Mutex<Metrics>>,
    pages: &Arc<Pages>,
    clusters: &Arc<Clusters>,
    paths: &Paths,
) -> Router {
    let site = Arc::new(Site {
        metrics: Arc::clone(metrics),
        foreseen: Foreseen::new(Arc::clone(pages)),
        clusters: Arc::clone(clusters),
        socket: paths.socket.clone(),
    });
    Router::new()
        .route("/assets/{digest}/{name}", get(assets))
        .route(i18n::PATH, get(i18n::choose))
        .fallback_service(get(show).post(show).with_state(Arc::clone(&site)))
        .layer(DefaultBodyLimit::max(Limits::CIB.bytes))
        .with_state(site)
}

/// Builds a router with only the static assets and the language switch.
pub(super) fn assets_alone() -> Router {
    Router::new()
        .route("/assets/{digest}/{name}", get(assets))
        .route(i18n::PATH, get(i18n::choose))
}

/// Renders the multi-cluster overview on a host that belongs to no cluster.
pub(super) fn clusters_alone(visit: &Visit, all: &[Cluster]) -> Response {
    let mut content = clusters::content(visit.say, all);
    content.alone = true;
    answered(StatusCode::OK, visit, None, content)
}

/// Handles a page request or form submission.
async fn show(State(site): State<Arc<Site>>, visit: Visit, request: Request) -> Response {
    let is_sent = request.method() == Method::POST;
    let refused = match is_sent {
        true => visit.is_local().and_then(|()| visit.is_meant()),
        false => visit.is_local(),
    };
    if let Err(refusal) = refused {
        return refusal.into_response();
    }
    // A form's path plus `/plan` is its preview.
    let above = visit.path.strip_suffix("/plan").map(View::at);
    let above = above.filter(View::is_form);
    let plans = above.is_some();
    let view = above.unwrap_or_else(|| View::at(&visit.path));
    let sent = match Form::from_request(request, &()).await {
        Ok(Form(fields)) => Sent::new(fields, is_sent && !plans),
        Err(refusal) => return refusal.into_response(),
    };
    let (seen, notes) = {
        let mut metrics = site.metrics.lock().await;
        let notes = match view {
            View::Timeline | View::Report(_) => metrics.diary.notes(),
            _ => Vec::new(),
        };
        (metrics.seen().await, notes)
    };
    let seen = match seen {
        Ok(seen) => seen,
        Err(why) => {
            let status = StatusCode::SERVICE_UNAVAILABLE;
            let kept = (view == View::Configuration)
                .then(|| resubmit::content(visit.say, &why, &sent))
                .flatten();
            let content = kept.unwrap_or_else(|| gone(visit.say, &why));
            return answered(status, &visit, None, content);
        }
    };
    let verdicts = match view.foresees() {
        Some(patience) => site.foreseen.of(&seen, patience).await,
        None => None,
    };
    let made = tokio::task::spawn_blocking(move || {
        let visitor = match visit.viewer(&seen) {
            Ok(visitor) => visitor,
            Err(why) => {
                let content = denied(visit.say, &why);
                return answered(StatusCode::FORBIDDEN, &visit, None, content);
            }
        };
        let (caller, socket) = (visitor.caller.clone(), site.socket.clone());
        let (scope, part) = (visitor.scope, visitor.part.clone());
        let reach = Arc::new(move || visitor.access(&socket));
        let mut now = Now::new(seen, verdicts, &site.socket, caller, reach);
        (now.notes, now.say) = (notes, visit.say);
        (now.scope, now.part) = (scope, part);
        if now.part.is_none() {
            now.clusters = site.clusters.all();
        }
        let (status, content) = match view.reply(&mut now, &sent) {
            Ok(Reply::Page(status, content)) => (status, content),
            Ok(Reply::See(path)) => {
                return (StatusCode::SEE_OTHER, [(header::LOCATION, path)]).into_response();
            }
            Ok(Reply::File(kind, text)) => return layout::file(kind, text),
            Err(failure) => failed(&failure),
        };
        answered(status, &visit, Some(&now), content)
    });
    made.await.unwrap_or_else(|e| {
        tracing::error!("failed to render a page: {e}");
        (
            StatusCode::INTERNAL_SERVER_ERROR,
            "internal error: see the server log\n",
        )
            .into_response()
    })
}

/// Renders a failure with the same wording as `crm`.
fn failed(failure: &Failure) -> (StatusCode, Content) {
    let status = match failure.exit {
        CrmExit::NO_SUCH | CrmExit::NO_HOST => StatusCode::NOT_FOUND,
        CrmExit::INSUFFICIENT_PRIV => StatusCode::FORBIDDEN,
        CrmExit::DISCONNECTED | CrmExit::QUORUM => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    };
    let reason = html! {
        @if let Some(help) = &failure.help { p { (crm(help)) } }
    };
    let sentence = layout::sentence(&failure.message);
    let body = answer(components::Face::UNSURE, crm(&sentence), &reason);
    (status, Content::new(sentence, body))
}

fn nowhere(say: Tongue) -> Content {
    unsure(
        say.no_such_page(),
        &html! { p { (say.views_are_on_top()) } },
    )
}

fn denied(say: Tongue, why: &str) -> Content {
    unsure(say.may_not_see(), &html! { p { (crm(why)) } })
}

fn unsure(sentence: &str, reason: &Markup) -> Content {
    let body = answer(components::Face::UNSURE, sentence, reason);
    Content::new(sentence.to_owned(), body)
}

/// Renders the alert for an unresponsive daemon, without any stale data.
fn gone(say: Tongue, why: &str) -> Content {
    let reason = html! {
        p { (say.no_answer_means()) }
        p { (crm(why)) }
        p { (told(say.to_start_it())) }
    };
    let body = answer(components::Face::LIT, say.no_answer(), &reason);
    let mut content = Content::new(say.no_answer().to_owned(), body);
    content.down = 1;
    content
}
