//! The layout around each view (navigation, data age, current user), and the headers of every
//! response.

use std::sync::LazyLock;

use axum::extract::Path;
use axum::http::{HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response};
use maud::{DOCTYPE, Html, html};
use md5::{Digest, Md5};

use super::components::{format_datetime, isolated_name, render_icon, render_time, submit_button};
use super::peer_links;
use super::permissions::UiPermission;
use super::snapshot::PageContext;
use crate::auth::WebRequest;
use crate::clock;
use crate::i18n::Locale;
use systole_admin::out::escape_controls;

/// Static assets: name, content type and content.
const ASSETS: [(&str, &str, &str); 3] = [
    (
        "style.css",
        "text/css; charset=utf-8",
        include_str!("../assets/style.css"),
    ),
    (
        "page.js",
        "text/javascript; charset=utf-8",
        include_str!("../assets/page.js"),
    ),
    ("icons.svg", "image/svg+xml", ICONS),
];
const ICONS: &str = include_str!("../assets/icons.svg");

/// Digest of the assets. It is part of their URLs, so browsers can cache them forever.
static ASSETS_DIGEST: LazyLock<String> = LazyLock::new(|| {
    let mut all = Md5::new();
    ASSETS.iter().for_each(|(.., text)| all.update(text));
    let digest = all.finalize();
    digest
        .iter()
        .take(6)
        .map(|byte| format!("{byte:02x}"))
        .collect()
});

/// Returns the security headers: no external resources, no external requests and no framing.
fn security_headers() -> [(HeaderName, &'static str); 3] {
    [
        (
            header::CONTENT_SECURITY_POLICY,
            "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; \
             base-uri 'none'; frame-ancestors 'none'",
        ),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
    ]
}

/// A view's path and title.
type NavEntry = (&'static str, fn(Locale) -> &'static str);
const NAV_ENTRIES: [NavEntry; 6] = [
    ("/", Locale::overview),
    ("/resources", Locale::resources),
    ("/nodes", Locale::nodes),
    ("/timeline", Locale::timeline),
    ("/configuration", Locale::configuration),
    ("/what-if", Locale::what_if),
];

/// A view's content, without the layout.
pub(super) struct PageContent {
    /// The page title: a short status summary.
    pub(super) title: String,
    /// Number of services that are down.
    pub(super) down: usize,
    /// Whether the page refreshes on changes. False for forms.
    pub(super) live: bool,
    /// Whether this is the only view, so that there is no navigation.
    pub(super) is_standalone: bool,
    /// The content of the main element.
    pub(super) body: Html,
}

impl PageContent {
    /// Creates a live view with no services down.
    pub(super) fn new(title: String, body: Html) -> Self {
        Self {
            title,
            down: 0,
            live: true,
            is_standalone: false,
            body,
        }
    }

    /// Creates a form view, which does not refresh.
    pub(super) fn form(title: String, body: Html) -> Self {
        Self {
            live: false,
            ..Self::new(title, body)
        }
    }
}

/// Capitalizes a message, unless it may begin with a name, whose case matters.
pub(super) fn capitalize(text: &str) -> String {
    const FIRST_WORDS: &str = "a add all an another cannot check choose create expected failed fencing for if in it its \
        no none not nothing omit only permission review run see set the there these this to unknown use";
    let word = text.split([' ', ':', ',']).next().unwrap_or_default();
    match FIRST_WORDS.split(' ').any(|it| it == word) {
        true => capitalize_any(text),
        false => text.to_owned(),
    }
}

/// Capitalizes the first letter.
pub(super) fn capitalize_any(text: &str) -> String {
    let mut characters = text.chars();
    let first = characters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(characters).collect()
}

/// Turns a CLI message into a headline, with commands as plain text.
pub(super) fn to_headline(message: &str) -> String {
    format!("{}.", capitalize(&message.replace('`', "")))
}

/// Serves a static asset.
pub(super) async fn serve_asset(
    request: WebRequest,
    Path((digest, name)): Path<(String, String)>,
) -> Response {
    if let Err(rejection) = request.require_local() {
        return rejection.into_response();
    }
    let found = ASSETS.iter().find(|(known, ..)| *known == name);
    let Some((_, kind, text)) = found.filter(|_| digest == *ASSETS_DIGEST) else {
        return (security_headers(), StatusCode::NOT_FOUND).into_response();
    };
    let headers = [
        (header::CONTENT_TYPE, *kind),
        (header::CACHE_CONTROL, "public, max-age=31536000, immutable"),
    ];
    (security_headers(), headers, *text).into_response()
}

/// Returns a non-HTML response.
pub(super) fn file_response(kind: &'static str, text: String) -> Response {
    let headers = [
        (header::CONTENT_TYPE, kind),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (security_headers(), headers, text).into_response()
}

/// Builds the full response. A user without access gets no navigation.
pub(super) fn page_response(
    status: StatusCode,
    request: &WebRequest,
    context: Option<&PageContext>,
    content: PageContent,
) -> Response {
    let cluster = context.map_or("Systole", |context| context.status().name.as_str());
    let title = format!("{} - {cluster}", content.title);
    let version = context.map(PageContext::version);
    let main = html! {
        main #main tabindex="-1" data-at=(format_datetime(clock::wall_s())) data-down=(content.down) data-live[content.live]
            data-version=[version] data-failed[!status.is_success()] {
            (unconfirmed_change_banner(request, context))
            (content.body)
        }
    };
    let page = match request.main_only {
        true => html! { title { (title) } (main) },
        false => {
            let has_links = status != StatusCode::FORBIDDEN && !content.is_standalone;
            let top = render_header(request, context, cluster, has_links);
            let parts = [&top, &main];
            render_document(request, context, &title, content.live, parts)
        }
    };
    let headers = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    // Escape invisible control characters, whatever their source.
    let page = escape_controls(&page.into_string()).into_owned();
    (status, security_headers(), headers, page).into_response()
}

fn render_document(
    request: &WebRequest,
    context: Option<&PageContext>,
    title: &str,
    is_live: bool,
    [top, main]: [&Html; 2],
) -> Html {
    let asset = |name: &str| format!("/assets/{}/{name}", *ASSETS_DIGEST);
    let locale = request.locale;
    let on = isolated_name(context.map_or(locale.this_machine(), PageContext::node_name));
    html! {
        (DOCTYPE)
        html lang=(locale.lang()) data-theme=[request.theme] {
            head {
                meta charset="utf-8";
                title { (title) }
                meta name="viewport" content="width=device-width";
                meta name="color-scheme" content="light dark";
                link rel="stylesheet" href=(asset("style.css"));
                link rel="icon" type="image/svg+xml" href=(asset("icons.svg"));
                script type="module" src=(asset("page.js")) {}
                @if is_live { noscript { meta http-equiv="refresh" content="10"; } }
            }
            body {
                (Html::from_already_escaped_const(ICONS))
                a.skip href="#main" { (locale.skip_to_content()) }
                header.head {
                    div.top { (top) }
                    div.band.lit #old hidden {
                        p { (locale.stale_since(&on, &html! { span {} })) }
                        (peer_links::render_links(request, context))
                    }
                }
                (main)
                footer.foot {
                    p {
                        (locale.seen_from(&on)) " "
                        span.no-script { (locale.times_are_utc()) }
                        span.script { (locale.times_are_local()) }
                        @if context.is_some() { " " a href="/metrics" { (locale.metrics()) } }
                    }
                    (locale.render_language_links(&request.path_and_query))
                }
                p.unseen #say role="status" {}
                p.unseen #alarm role="alert" {}
                dialog #dialog aria-labelledby="plan-title" {}
            }
        }
    }
}

fn render_header(
    request: &WebRequest,
    context: Option<&PageContext>,
    cluster: &str,
    has_links: bool,
) -> Html {
    let locale = request.locale;
    let on = context.map_or(locale.this_machine(), PageContext::node_name);
    // Highlight a navigation entry on its subpages too.
    let is_current = |path: &str| match path {
        "/" => request.path == "/",
        path => request.path.starts_with(path),
    };
    let aria_current = |path: &str| is_current(path).then_some("page");
    html! {
        @if has_links {
            button.open-menu type="button" popovertarget="menu" aria-label=(locale.menu()) { (render_icon("menu")) }
        }
        a.brand href="/" { (isolated_name(cluster)) }
        @if has_links {
            nav #menu popover aria-label=(locale.views()) {
                @for (path, text) in NAV_ENTRIES { a href=(path) aria-current=[aria_current(path)] { (text(locale)) } }
                @if context.is_some_and(|context| !context.clusters.is_empty()) { a href="/clusters" aria-current=[aria_current("/clusters")] { (locale.clusters()) } }
            }
        }
        span.live #live data-live=(locale.live()) data-late=(locale.late()) data-old=(locale.stale()) data-left=(locale.left())
            data-tell-old=(locale.node_not_responding(on)) data-tell-live=(locale.live_again())
            data-unsent=(locale.no_response_to_submit()) data-login=(locale.session_expired()) {
            (render_icon("beat"))
            span { span.less { (locale.as_of()) " " } (render_time(clock::wall_s(), "clock")) }
        }
        @if let Some(context) = context {
            @let user = isolated_name(&context.caller.user);
            @let user = request.token_name().map(|name| locale.user_with_token(&user, &isolated_name(&name))).unwrap_or(user);
            button.script.user type="button" popovertarget="me" { span { (user) } }
            div.me #me popover {
                p { (locale.logged_in_as(&user)) }
                fieldset.row {
                    legend { (locale.theme()) }
                    @for (theme, text) in [("auto", locale.system_theme()), ("light", locale.light()), ("dark", locale.dark())] {
                        button type="button" name="theme" value=(theme) { (text) }
                    }
                }
                @if request.is_remote() && !request.is_proxied() { p { a href="/logout" { (locale.log_out()) } } }
            }
        }
    }
}

/// Renders the banner for an unconfirmed change, which every user sees.
fn unconfirmed_change_banner(request: &WebRequest, context: Option<&PageContext>) -> Html {
    let Some((context, trial)) =
        context.and_then(|context| Some((context, context.status().trial.as_ref()?)))
    else {
        return html! {};
    };
    let (locale, allowed) = (
        request.locale,
        context.check_allowed(UiPermission::EndTrial),
    );
    html! {
        div.band #trial role="region" aria-label=(locale.unconfirmed_change()) {
            p {
                (locale.rollback_countdown(trial.number, &isolated_name(&trial.user), &render_time(trial.until_s, "left")))
                @if context.readable_cib.is_none() && !trial.comment.is_empty() { " " q { (isolated_name(&trial.comment)) } }
            }
            @if context.check_permission(UiPermission::EndTrial).is_ok() { form method="post" action="/trial" {
                input type="hidden" name="back" value=(request.path);
                input type="hidden" name="change" value=(trial.number);
                (submit_button("do", "keep", locale.confirm(), "crm configure confirm", &allowed))
                (submit_button("do", "revert", locale.roll_back_now(), "crm configure revert", &allowed))
                @if let Err(why) = &allowed { small { (why) } }
            } }
        }
    }
}
