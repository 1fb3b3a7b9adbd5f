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

use super::auth::WebRequest;
use super::clusters::{ClusterMonitor, MonitoredCluster};
use super::i18n::{self, Locale};
use super::metrics::Metrics;
use super::subscribers::SubscriberHub;
use crate::remote_access::parse::percent_decode;
use crate::rpc::Paths;
use crate::terms::CrmExit;
use crate::xml::Limits;
use actions::{ActionTarget, UiAction};
use components::{crm_message, message_with_commands, render_headline};
use forecast_cache::ForecastCache;
use forms::{FormFields, PageResponse};
use layout::{PageContent, page_response, serve_asset};
use permissions::UiPermission;
use snapshot::PageContext;
use systole_admin::failure::Failure;

/// How long the overview waits for a forecast; it refreshes when the forecast is ready.
const OVERVIEW_FORECAST_WAIT: Duration = Duration::from_millis(300);
/// How long the forecast view waits for a forecast.
const FORECAST_WAIT: Duration = Duration::from_secs(30);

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
    Report(report::ExportFormat),
    Configuration,
    Change(u64),
    WhatIf,
    /// The multi-cluster overview.
    Clusters,
    /// Only the status summary, for another cluster's overview.
    Answer,
    /// An action on a resource, node or change.
    Act(UiAction),
    /// Confirmation or rollback of the unconfirmed change.
    Trial,
    /// An unknown path.
    Nothing,
}

impl View {
    /// Returns the view at a path.
    fn from_path(path: &str) -> Self {
        let names: Option<Vec<String>> = path.split('/').skip(1).map(percent_decode).collect();
        let names = names.unwrap_or_default();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        match names.as_slice() {
            [""] => Self::Overview,
            ["resources"] => Self::Resources,
            ["resources", id] => Self::Resource((*id).to_owned()),
            ["nodes"] => Self::Nodes,
            ["nodes", name] => Self::Node((*name).to_owned()),
            ["timeline"] => Self::Timeline,
            ["timeline", file] => {
                report::ExportFormat::from_file_name(file).map_or(Self::Nothing, Self::Report)
            }
            ["configuration"] => Self::Configuration,
            ["configuration", "changes", number] => match number.parse() {
                Ok(number) => Self::Change(number),
                Err(_) => Self::Nothing,
            },
            ["configuration", "changes", number, word] => match number.parse() {
                Ok(number) => Self::for_action(ActionTarget::Change(number), word),
                Err(_) => Self::Nothing,
            },
            ["what-if"] => Self::WhatIf,
            ["clusters"] => Self::Clusters,
            ["answer"] => Self::Answer,
            ["trial"] => Self::Trial,
            ["resources", id, word] => {
                Self::for_action(ActionTarget::Resource((*id).to_owned()), word)
            }
            ["nodes", name, word] => Self::for_action(ActionTarget::Node((*name).to_owned()), word),
            _ => Self::Nothing,
        }
    }

    fn for_action(whom: ActionTarget, word: &str) -> Self {
        UiAction::parse(whom, word).map_or(Self::Nothing, Self::Act)
    }

    /// Returns whether the view is a form with a preview.
    fn is_form(&self) -> bool {
        matches!(self, Self::Act(_) | Self::Configuration)
    }

    /// Returns the permission needed to submit this view's form.
    fn required_permission(&self) -> Option<UiPermission> {
        match self {
            Self::Act(act) => Some(act.verb.required_permission()),
            Self::Configuration => Some(UiPermission::Configure),
            Self::Trial => Some(UiPermission::EndTrial),
            _ => None,
        }
    }

    /// Returns how long to wait for a forecast, or `None` if the view shows none.
    fn forecast_wait(&self) -> Option<Duration> {
        match self {
            Self::Overview | Self::Answer => Some(OVERVIEW_FORECAST_WAIT),
            Self::Resource(_) => Some(OVERVIEW_FORECAST_WAIT),
            Self::WhatIf => Some(FORECAST_WAIT),
            _ => None,
        }
    }

    /// Renders the view, or executes the submitted form.
    fn handle_request(
        &self,
        now: &mut PageContext,
        sent: &FormFields,
    ) -> Result<PageResponse, Failure> {
        // The UI offers no button for this request.
        if sent.does
            && let Some(deed) = self.required_permission()
            && let Err(why) = now.check_permission(deed)
        {
            let content = notice_page(now.say.no_button_led_here(), &html! { p { (why) } });
            return Ok(PageResponse::Page(StatusCode::FORBIDDEN, content));
        }
        if let Some(part) = now.part.clone() {
            return restricted::render_view(now, &part, self);
        }
        match self {
            Self::Report(form) => report::export_incident(now, sent, *form),
            Self::Answer => Ok(PageResponse::File(
                "application/json",
                clusters::own_summary_json(now),
            )),
            Self::Act(act) => actions::handle_request(now, act, sent),
            Self::Configuration => configuration::handle_request(now, sent),
            Self::Timeline => timeline::render_view(now, sent).map(PageResponse::from),
            Self::Trial => confirm::confirm_or_revert(now, sent),
            Self::Nothing => Ok(PageResponse::Page(
                StatusCode::NOT_FOUND,
                not_found_page(now.say),
            )),
            _ => self.render(now).map(PageResponse::from),
        }
    }

    fn render(&self, now: &mut PageContext) -> Result<PageContent, Failure> {
        match self {
            Self::Overview => Ok(overview::render_view(now)),
            Self::Resources => Ok(resource::render_list(now)),
            Self::Resource(id) => resource::render_detail(now, id),
            Self::Nodes => Ok(node::render_list(now)),
            Self::Node(name) => node::render_detail(now, name),
            Self::Change(number) => changes::render_detail(now, *number),
            Self::WhatIf => Ok(what_if::render_view(now)),
            Self::Clusters => Ok(clusters::render_view(now.say, &now.clusters)),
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
struct UiState {
    metrics: Arc<Mutex<Metrics>>,
    foreseen: ForecastCache,
    clusters: Arc<ClusterMonitor>,
    socket: PathBuf,
}

/// Builds the router for the web UI.
pub(super) fn routes(
    metrics: &Arc<Mutex<Metrics>>,
    pages: &Arc<SubscriberHub>,
    clusters: &Arc<ClusterMonitor>,
    paths: &Paths,
) -> Router {
    let site = Arc::new(UiState {
        metrics: Arc::clone(metrics),
        foreseen: ForecastCache::new(Arc::clone(pages)),
        clusters: Arc::clone(clusters),
        socket: paths.socket.clone(),
    });
    Router::new()
        .route("/assets/{digest}/{name}", get(serve_asset))
        .route(i18n::LOCALE_SWITCH_PATH, get(i18n::switch_locale))
        .fallback_service(
            get(handle_page)
                .post(handle_page)
                .with_state(Arc::clone(&site)),
        )
        .layer(DefaultBodyLimit::max(Limits::CIB.bytes))
        .with_state(site)
}

/// Builds a router with only the static assets and the language switch.
pub(super) fn asset_routes() -> Router {
    Router::new()
        .route("/assets/{digest}/{name}", get(serve_asset))
        .route(i18n::LOCALE_SWITCH_PATH, get(i18n::switch_locale))
}

/// Renders the multi-cluster overview on a host that belongs to no cluster.
pub(super) fn standalone_clusters_page(visit: &WebRequest, all: &[MonitoredCluster]) -> Response {
    let mut content = clusters::render_view(visit.say, all);
    content.alone = true;
    page_response(StatusCode::OK, visit, None, content)
}

/// Handles a page request or form submission.
async fn handle_page(
    State(site): State<Arc<UiState>>,
    visit: WebRequest,
    request: Request,
) -> Response {
    let is_sent = request.method() == Method::POST;
    let refused = match is_sent {
        true => visit.require_local().and_then(|()| visit.check_csrf()),
        false => visit.require_local(),
    };
    if let Err(refusal) = refused {
        return refusal.into_response();
    }
    // A form's path plus `/plan` is its preview.
    let above = visit.path.strip_suffix("/plan").map(View::from_path);
    let above = above.filter(View::is_form);
    let plans = above.is_some();
    let view = above.unwrap_or_else(|| View::from_path(&visit.path));
    let sent = match Form::from_request(request, &()).await {
        Ok(Form(fields)) => FormFields::new(fields, is_sent && !plans),
        Err(refusal) => return refusal.into_response(),
    };
    let (seen, notes) = {
        let mut metrics = site.metrics.lock().await;
        let notes = match view {
            View::Timeline | View::Report(_) => metrics.diary.entries(),
            _ => Vec::new(),
        };
        (metrics.snapshot().await, notes)
    };
    let seen = match seen {
        Ok(seen) => seen,
        Err(why) => {
            let status = StatusCode::SERVICE_UNAVAILABLE;
            let kept = (view == View::Configuration)
                .then(|| resubmit::render_view(visit.say, &why, &sent))
                .flatten();
            let content = kept.unwrap_or_else(|| daemon_down_page(visit.say, &why));
            return page_response(status, &visit, None, content);
        }
    };
    let verdicts = match view.forecast_wait() {
        Some(patience) => site.foreseen.get_or_compute(&seen, patience).await,
        None => None,
    };
    let made = tokio::task::spawn_blocking(move || {
        let visitor = match visit.authenticate_partial_reader(&seen) {
            Ok(visitor) => visitor,
            Err(why) => {
                let content = access_denied_page(visit.say, &why);
                return page_response(StatusCode::FORBIDDEN, &visit, None, content);
            }
        };
        let (caller, socket) = (visitor.caller.clone(), site.socket.clone());
        let (scope, part) = (visitor.scope, visitor.part.clone());
        let reach = Arc::new(move || visitor.access(&socket));
        let mut now = PageContext::new(seen, verdicts, &site.socket, caller, reach);
        (now.notes, now.say) = (notes, visit.say);
        (now.scope, now.part) = (scope, part);
        if now.part.is_none() {
            now.clusters = site.clusters.all();
        }
        let (status, content) = match view.handle_request(&mut now, &sent) {
            Ok(PageResponse::Page(status, content)) => (status, content),
            Ok(PageResponse::See(path)) => {
                return (StatusCode::SEE_OTHER, [(header::LOCATION, path)]).into_response();
            }
            Ok(PageResponse::File(kind, text)) => return layout::file_response(kind, text),
            Err(failure) => failure_page(&failure),
        };
        page_response(status, &visit, Some(&now), content)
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
fn failure_page(failure: &Failure) -> (StatusCode, PageContent) {
    let status = match failure.exit {
        CrmExit::NO_SUCH | CrmExit::NO_HOST => StatusCode::NOT_FOUND,
        CrmExit::INSUFFICIENT_PRIV => StatusCode::FORBIDDEN,
        CrmExit::DISCONNECTED | CrmExit::QUORUM => StatusCode::SERVICE_UNAVAILABLE,
        CrmExit::USAGE => StatusCode::BAD_REQUEST,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    };
    let reason = html! {
        @if let Some(help) = &failure.help { p { (crm_message(help)) } }
    };
    let sentence = layout::to_headline(&failure.message);
    let body = render_headline(
        components::StatusStyle::UNKNOWN,
        crm_message(&sentence),
        &reason,
    );
    (status, PageContent::new(sentence, body))
}

fn not_found_page(say: Locale) -> PageContent {
    notice_page(
        say.no_such_page(),
        &html! { p { (say.views_are_on_top()) } },
    )
}

fn access_denied_page(say: Locale, why: &str) -> PageContent {
    notice_page(say.may_not_see(), &html! { p { (crm_message(why)) } })
}

fn notice_page(sentence: &str, reason: &Markup) -> PageContent {
    let body = render_headline(components::StatusStyle::UNKNOWN, sentence, reason);
    PageContent::new(sentence.to_owned(), body)
}

/// Renders the alert for an unresponsive daemon, without any stale data.
fn daemon_down_page(say: Locale, why: &str) -> PageContent {
    let reason = html! {
        p { (say.no_answer_means()) }
        p { (crm_message(why)) }
        p { (message_with_commands(say.to_start_it())) }
    };
    let body = render_headline(components::StatusStyle::ALERT, say.no_answer(), &reason);
    let mut content = PageContent::new(say.no_answer().to_owned(), body);
    content.down = 1;
    content
}
