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
mod events;
mod forecast_cache;
mod forms;
mod incident;
mod layout;
mod load_balancer;
mod node;
mod objects;
mod overview;
mod peer_links;
mod permissions;
mod plan;
mod progress;
mod report;
mod resource;
mod resource_list;
mod restricted;
mod resubmit;
mod snapshot;
mod strings;
mod timeline;
mod unpreviewed;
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
use maud::{Html, html};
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
use objects::ObjectRoute;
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
    /// The list of configuration objects, or the form of one.
    Objects(ObjectRoute),
    Change(u64),
    WhatIf,
    /// The multi-cluster overview.
    Clusters,
    /// Only the status summary, for another cluster's overview.
    Summary,
    /// An action on a resource, node or change.
    Action(UiAction),
    /// Confirmation or rollback of the unconfirmed change.
    Trial,
    /// An unknown path.
    NotFound,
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
                report::ExportFormat::from_file_name(file).map_or(Self::NotFound, Self::Report)
            }
            ["configuration"] => Self::Configuration,
            ["configuration", "changes", number] => match number.parse() {
                Ok(number) => Self::Change(number),
                Err(_) => Self::NotFound,
            },
            ["configuration", "changes", number, segment] => match number.parse() {
                Ok(number) => Self::for_action(ActionTarget::Change(number), segment),
                Err(_) => Self::NotFound,
            },
            ["configuration", rest @ ..] => {
                ObjectRoute::parse(rest).map_or(Self::NotFound, Self::Objects)
            }
            ["selection", segment] => Self::for_action(ActionTarget::Selection, segment),
            ["what-if"] => Self::WhatIf,
            ["clusters"] => Self::Clusters,
            ["answer"] => Self::Summary,
            ["trial"] => Self::Trial,
            ["resources", id, segment] => {
                Self::for_action(ActionTarget::Resource((*id).to_owned()), segment)
            }
            ["nodes", name, segment] => {
                Self::for_action(ActionTarget::Node((*name).to_owned()), segment)
            }
            _ => Self::NotFound,
        }
    }

    fn for_action(target: ActionTarget, segment: &str) -> Self {
        UiAction::parse(target, segment).map_or(Self::NotFound, Self::Action)
    }

    /// Returns whether the view is a form with a preview.
    fn is_form(&self) -> bool {
        matches!(self, Self::Action(_) | Self::Configuration) || self.is_object_form()
    }

    fn is_object_form(&self) -> bool {
        matches!(self, Self::Objects(route) if *route != ObjectRoute::List)
    }

    /// Returns the permission needed to submit this view's form.
    fn required_permission(&self) -> Option<UiPermission> {
        match self {
            Self::Action(action) => Some(action.kind.required_permission()),
            Self::Configuration | Self::Objects(_) => Some(UiPermission::Configure),
            Self::Trial => Some(UiPermission::EndTrial),
            _ => None,
        }
    }

    /// Returns how long to wait for a forecast, or `None` if the view shows none.
    fn forecast_wait(&self) -> Option<Duration> {
        match self {
            Self::Overview | Self::Summary => Some(OVERVIEW_FORECAST_WAIT),
            Self::Resource(_) => Some(OVERVIEW_FORECAST_WAIT),
            Self::WhatIf => Some(FORECAST_WAIT),
            _ => None,
        }
    }

    /// Renders the view, or executes the submitted form.
    fn handle_request(
        &self,
        context: &mut PageContext,
        form: &FormFields,
    ) -> Result<PageResponse, Failure> {
        // Reject a submission that the user has no permission for. The UI shows no button to such a
        // user, so this happens only if the page was out of date or the request came from
        // elsewhere. Such a user gets no object form either: it runs agents, and its preview would
        // confirm a guessed password.
        if (form.is_submission || self.is_object_form())
            && let Some(permission) = self.required_permission()
            && let Err(why) = context.check_permission(permission)
        {
            let content = notice_page(context.locale.permission_denied(), &html! { p { (why) } });
            return Ok(PageResponse::Page(StatusCode::FORBIDDEN, content));
        }
        if let Some(readable_cib) = context.readable_cib.clone() {
            if let Self::Action(action) = self
                && let Some(response) = unpreviewed::handle_request(context, action, form)
            {
                return Ok(response);
            }
            return restricted::render_view(context, &readable_cib, self);
        }
        match self {
            Self::Report(format) => report::export_incident(context, form, *format),
            Self::Summary => Ok(PageResponse::File(
                "application/json",
                clusters::own_summary_json(context),
            )),
            Self::Action(action) => actions::handle_request(context, action, form),
            Self::Configuration => configuration::handle_request(context, form),
            Self::Objects(route) => objects::handle_request(context, route, form),
            Self::Timeline => timeline::render_view(context, form).map(PageResponse::from),
            Self::Resources => Ok(resource_list::render_view(context, form).into()),
            Self::Trial => confirm::confirm_or_revert(context, form),
            Self::NotFound => Ok(PageResponse::Page(
                StatusCode::NOT_FOUND,
                not_found_page(context.locale),
            )),
            _ => self.render(context).map(PageResponse::from),
        }
    }

    fn render(&self, context: &mut PageContext) -> Result<PageContent, Failure> {
        match self {
            Self::Overview => Ok(overview::render_view(context)),

            Self::Resource(id) => resource::render_detail(context, id),
            Self::Nodes => Ok(node::render_list(context)),
            Self::Node(name) => node::render_detail(context, name),
            Self::Change(number) => changes::render_detail(context, *number),
            Self::WhatIf => Ok(what_if::render_view(context)),
            Self::Clusters => Ok(clusters::render_view(context.locale, &context.clusters)),
            Self::Resources => Ok(resource_list::render_view(context, &FormFields::default())),
            Self::Action(_)
            | Self::Configuration
            | Self::Objects(_)
            | Self::Timeline
            | Self::Report(_)
            | Self::Summary
            | Self::Trial
            | Self::NotFound => Err(Failure::new(CrmExit::NO_SUCH, "there is no such page")),
        }
    }
}

/// State shared by all page handlers.
struct UiState {
    metrics: Arc<Mutex<Metrics>>,
    forecast_cache: ForecastCache,
    clusters: Arc<ClusterMonitor>,
    hub: Arc<SubscriberHub>,
    socket: PathBuf,
}

/// Builds the router for the web UI.
pub(super) fn routes(
    metrics: &Arc<Mutex<Metrics>>,
    hub: &Arc<SubscriberHub>,
    clusters: &Arc<ClusterMonitor>,
    paths: &Paths,
) -> Router {
    let state = Arc::new(UiState {
        metrics: Arc::clone(metrics),
        forecast_cache: ForecastCache::new(Arc::clone(hub)),
        clusters: Arc::clone(clusters),
        hub: Arc::clone(hub),
        socket: paths.socket.clone(),
    });
    Router::new()
        .route("/assets/{digest}/{name}", get(serve_asset))
        .route(i18n::LOCALE_SWITCH_PATH, get(i18n::switch_locale))
        .fallback_service(
            get(handle_page)
                .post(handle_page)
                .with_state(Arc::clone(&state)),
        )
        .layer(DefaultBodyLimit::max(Limits::CIB.bytes))
        .with_state(state)
}

/// Builds a router with only the static assets and the language switch.
pub(super) fn asset_routes() -> Router {
    Router::new()
        .route("/assets/{digest}/{name}", get(serve_asset))
        .route(i18n::LOCALE_SWITCH_PATH, get(i18n::switch_locale))
}

/// Renders the multi-cluster overview on a host that belongs to no cluster.
pub(super) fn standalone_clusters_page(request: &WebRequest, all: &[MonitoredCluster]) -> Response {
    let mut content = clusters::render_view(request.locale, all);
    content.is_standalone = true;
    page_response(StatusCode::OK, request, None, content)
}

/// Handles a page request or form submission.
async fn handle_page(
    State(state): State<Arc<UiState>>,
    web_request: WebRequest,
    request: Request,
) -> Response {
    let is_post = request.method() == Method::POST;
    let checked = match is_post {
        true => web_request
            .require_local()
            .and_then(|()| web_request.check_csrf()),
        false => web_request.require_local(),
    };
    if let Err(rejection) = checked {
        return rejection.into_response();
    }
    // The preview of a form is served at the form's path followed by `/plan`.
    let previewed = web_request.path.strip_suffix("/plan").map(View::from_path);
    let previewed = previewed.filter(View::is_form);
    let is_preview = previewed.is_some();
    let view = previewed.unwrap_or_else(|| View::from_path(&web_request.path));
    let form = match Form::from_request(request, &()).await {
        Ok(Form(fields)) => FormFields::new(fields, is_post && !is_preview),
        Err(rejection) => return rejection.into_response(),
    };
    let (snapshot, log_entries) = {
        let mut metrics = state.metrics.lock().await;
        let log_entries = match view {
            View::Timeline | View::Report(_) => metrics.event_log.entries(),
            _ => Vec::new(),
        };
        (metrics.snapshot().await, log_entries)
    };
    let snapshot = match snapshot {
        Ok(snapshot) => snapshot,
        Err(why) => {
            let status = StatusCode::SERVICE_UNAVAILABLE;
            let resubmit_page = match &view {
                View::Configuration => resubmit::render_view(web_request.locale, &why, &form),
                View::Objects(route) if is_post => {
                    let path = route.path();
                    Some(resubmit::render_fields(
                        web_request.locale,
                        &why,
                        &path,
                        &form,
                    ))
                }
                _ => None,
            };
            let content =
                resubmit_page.unwrap_or_else(|| daemon_down_page(web_request.locale, &why));
            return page_response(status, &web_request, None, content);
        }
    };
    let forecast = match view.forecast_wait() {
        Some(timeout) => {
            state
                .forecast_cache
                .get_or_compute(&snapshot, timeout)
                .await
        }
        None => None,
    };
    let rendered = tokio::task::spawn_blocking(move || {
        let user = match web_request.authenticate_partial_reader(&snapshot) {
            Ok(user) => user,
            Err(why) => {
                let content = access_denied_page(web_request.locale, &why);
                return page_response(StatusCode::FORBIDDEN, &web_request, None, content);
            }
        };
        let (caller, socket) = (user.caller.clone(), state.socket.clone());
        let (scope, readable_cib) = (user.scope, user.readable_cib.clone());
        let connect = Arc::new(move || user.access(&socket));
        let mut context = PageContext::new(snapshot, forecast, &state.socket, caller, connect);
        (context.log_entries, context.locale) = (log_entries, web_request.locale);
        (context.scope, context.readable_cib) = (scope, readable_cib);
        let hub = Arc::clone(&state.hub);
        context.notify = Arc::new(move || hub.notify());
        if context.readable_cib.is_none() {
            context.clusters = state.clusters.all();
        }
        let (status, mut content) = match view.handle_request(&mut context, &form) {
            Ok(PageResponse::Page(status, content)) => (status, content),
            Ok(PageResponse::Redirect(path)) => {
                return (StatusCode::SEE_OTHER, [(header::LOCATION, path)]).into_response();
            }
            Ok(PageResponse::File(kind, text)) => return layout::file_response(kind, text),
            Err(failure) => failure_page(&failure),
        };
        if !matches!(view, View::Action(_) | View::Objects(ObjectRoute::Staged)) {
            content.body = html! { (objects::render_staged_banner(&context)) (content.body) };
        }
        content.body = html! { (progress::render_banner(&context)) (content.body) };
        page_response(status, &web_request, Some(&context), content)
    });
    rendered.await.unwrap_or_else(|e| {
        tracing::error!(error = %e, "failed to render a page: {e}");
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

fn not_found_page(locale: Locale) -> PageContent {
    notice_page(
        locale.no_such_page(),
        &html! { p { (locale.choose_a_view()) } },
    )
}

fn access_denied_page(locale: Locale, why: &str) -> PageContent {
    notice_page(locale.view_denied(), &html! { p { (crm_message(why)) } })
}

fn notice_page(sentence: &str, reason: &Html) -> PageContent {
    let body = render_headline(components::StatusStyle::UNKNOWN, sentence, reason);
    PageContent::new(sentence.to_owned(), body)
}

/// Renders the alert for an unresponsive daemon, without any stale data.
fn daemon_down_page(locale: Locale, why: &str) -> PageContent {
    let reason = html! {
        p { (locale.daemon_down_help()) }
        p { (crm_message(why)) }
        p { (message_with_commands(locale.how_to_start_daemon())) }
    };
    let body = render_headline(
        components::StatusStyle::ALERT,
        locale.daemon_down(),
        &reason,
    );
    let mut content = PageContent::new(locale.daemon_down().to_owned(), body);
    content.down = 1;
    content
}
