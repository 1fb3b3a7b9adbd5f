//! The layout around each view (navigation, data age, current user), and the headers of every
//! response.

use std::sync::LazyLock;

use axum::extract::Path;
use axum::http::{HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response};
use maud::{DOCTYPE, Markup, PreEscaped, html};
use md5::{Digest, Md5};

use super::components::{name, push, sign, time, utc};
use super::peer_links;
use super::permissions::Deed;
use super::snapshot::Now;
use crate::auth::Visit;
use crate::clock;
use crate::i18n::Tongue;
use systole_admin::out::visible;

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
static DIGEST: LazyLock<String> = LazyLock::new(|| {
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
fn guards() -> [(HeaderName, &'static str); 3] {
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
type View = (&'static str, fn(Tongue) -> &'static str);
const VIEWS: [View; 6] = [
    ("/", Tongue::overview),
    ("/resources", Tongue::resources),
    ("/nodes", Tongue::nodes),
    ("/timeline", Tongue::timeline),
    ("/configuration", Tongue::configuration),
    ("/what-if", Tongue::what_if),
];

/// A view's content, without the layout.
pub(super) struct Content {
    /// The page title: a short status summary.
    pub(super) title: String,
    /// Number of services that are down.
    pub(super) down: usize,
    /// Whether the page refreshes on changes. False for forms.
    pub(super) live: bool,
    /// Whether this is the only view, so that there is no navigation.
    pub(super) alone: bool,
    /// The content of the main element.
    pub(super) body: Markup,
}

impl Content {
    /// Creates a live view with no services down.
    pub(super) fn new(title: String, body: Markup) -> Self {
        Self {
            title,
            down: 0,
            live: true,
            alone: false,
            body,
        }
    }

    /// Creates a form view, which does not refresh.
    pub(super) fn form(title: String, body: Markup) -> Self {
        Self {
            live: false,
            ..Self::new(title, body)
        }
    }
}

/// Capitalizes the first letter.
pub(super) fn capital(text: &str) -> String {
    let mut letters = text.chars();
    let first = letters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(letters).collect()
}

/// Turns a CLI message into a headline, with commands as plain text.
pub(super) fn sentence(message: &str) -> String {
    format!("{}.", capital(&message.replace('`', "")))
}

/// Serves a static asset.
pub(super) async fn assets(visit: Visit, Path((digest, name)): Path<(String, String)>) -> Response {
    if let Err(refusal) = visit.is_local() {
        return refusal.into_response();
    }
    let found = ASSETS.iter().find(|(known, ..)| *known == name);
    let Some((_, kind, text)) = found.filter(|_| digest == *DIGEST) else {
        return (guards(), StatusCode::NOT_FOUND).into_response();
    };
    let kept = [
        (header::CONTENT_TYPE, *kind),
        (header::CACHE_CONTROL, "public, max-age=31536000, immutable"),
    ];
    (guards(), kept, *text).into_response()
}

/// Returns a non-HTML response.
pub(super) fn file(kind: &'static str, text: String) -> Response {
    let kept = [
        (header::CONTENT_TYPE, kind),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (guards(), kept, text).into_response()
}

/// Builds the full response. A user without access gets no navigation.
pub(super) fn answered(
    status: StatusCode,
    visit: &Visit,
    of: Option<&Now>,
    content: Content,
) -> Response {
    let cluster = of.map_or("Systole", |now| now.status().name.as_str());
    let title = format!("{} - {cluster}", content.title);
    let version = of.map(Now::version);
    let main = html! {
        main #main tabindex="-1" data-at=(utc(clock::wall_s())) data-down=(content.down) data-live[content.live]
            data-version=[version] data-failed[!status.is_success()] {
            (trial(visit, of))
            (content.body)
        }
    };
    let page = match visit.part {
        true => html! { title { (title) } (main) },
        false => {
            let has_links = status != StatusCode::FORBIDDEN && !content.alone;
            let top = top(visit, of, cluster, has_links);
            let parts = [&top, &main];
            whole(visit, of, &title, content.live, parts)
        }
    };
    let kept = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    // Escape invisible control characters, whatever their source.
    let page = visible(&page.into_string()).into_owned();
    (status, guards(), kept, page).into_response()
}

fn whole(
    visit: &Visit,
    now: Option<&Now>,
    title: &str,
    is_live: bool,
    [top, main]: [&Markup; 2],
) -> Markup {
    let asset = |name: &str| format!("/assets/{}/{name}", *DIGEST);
    let say = visit.say;
    let on = name(now.map_or(say.this_machine(), Now::node));
    html! {
        (DOCTYPE)
        html lang=(say.lang()) data-theme=[visit.theme] {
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
                (PreEscaped(ICONS))
                a.skip href="#main" { (say.skip_to_answer()) }
                header.head {
                    div.top { (top) }
                    div.band.lit #old hidden {
                        p { (say.old_since(&on, &html! { span {} })) }
                        (peer_links::links(visit, now))
                    }
                }
                (main)
                footer.foot {
                    p {
                        (say.seen_from(&on)) " "
                        span.no-script { (say.times_are_utc()) }
                        span.script { (say.times_are_here()) }
                        @if now.is_some() { " " a href="/metrics" { (say.metrics_for_programs()) } }
                    }
                    (say.choices(&visit.place))
                }
                p.unseen #say role="status" {}
                p.unseen #alarm role="alert" {}
                dialog #dialog aria-labelledby="plan-title" {}
            }
        }
    }
}

fn top(visit: &Visit, of: Option<&Now>, cluster: &str, has_links: bool) -> Markup {
    let say = visit.say;
    let on = of.map_or(say.this_machine(), Now::node);
    // A view's subpages count as that view.
    let is_here = |path: &str| match path {
        "/" => visit.path == "/",
        path => visit.path.starts_with(path),
    };
    let here = |path: &str| is_here(path).then_some("page");
    html! {
        @if has_links {
            button.open-menu type="button" popovertarget="menu" aria-label=(say.menu()) { (sign("menu")) }
        }
        a.brand href="/" { (name(cluster)) }
        @if has_links {
            nav #menu popover aria-label=(say.views()) {
                @for (path, text) in VIEWS { a href=(path) aria-current=[here(path)] { (text(say)) } }
                @if of.is_some_and(|now| !now.clusters.is_empty()) { a href="/clusters" aria-current=[here("/clusters")] { (say.clusters()) } }
            }
        }
        span.live #live data-live=(say.live()) data-late=(say.late()) data-old=(say.old()) data-left=(say.left())
            data-tell-old=(say.not_heard(on)) data-tell-live=(say.live_again())
            data-unsent=(say.not_sent()) data-login=(say.login_has_ended()) {
            (sign("beat"))
            span { span.less { (say.as_of()) " " } (time(clock::wall_s(), "clock")) }
        }
        @if let Some(now) = of {
            @let user = name(&now.caller.user);
            button.script type="button" popovertarget="me" { (user) }
            div.me #me popover {
                p { (say.known_as(&user)) }
                fieldset.row {
                    legend { (say.colours()) }
                    @for (theme, text) in [("auto", say.as_the_device()), ("light", say.light()), ("dark", say.dark())] {
                        button type="button" name="theme" value=(theme) { (text) }
                    }
                }
                @if visit.has_ticket() { p { a href="/logout" { (say.log_out()) } } }
            }
        }
    }
}

/// Renders the banner for an unconfirmed change, which every user sees.
fn trial(visit: &Visit, of: Option<&Now>) -> Markup {
    let Some((now, trial)) = of.and_then(|now| Some((now, now.status().trial.as_ref()?))) else {
        return html! {};
    };
    let (say, may) = (visit.say, now.may(Deed::EndTrial));
    html! {
        div.band #trial role="region" aria-label=(say.on_trial()) {
            p {
                (say.returns(trial.number, &name(&trial.user), &time(trial.until_s, "left")))
                @if now.part.is_none() && !trial.comment.is_empty() { " " q { (name(&trial.comment)) } }
            }
            @if now.has_right(Deed::EndTrial).is_ok() { form method="post" action="/trial" {
                input type="hidden" name="back" value=(visit.path);
                input type="hidden" name="change" value=(trial.number);
                (push("do", "keep", say.keep_it(), "crm configure confirm", &may))
                (push("do", "revert", say.take_it_back(), "crm configure revert", &may))
                @if let Err(why) = &may { small { (why) } }
            } }
        }
    }
}
