//! The login page, which exchanges a one-time code printed on a cluster node for a session cookie.
//! It needs no JavaScript and reveals nothing about the cluster to unauthenticated clients.

use std::net::IpAddr;

use axum::body::{Body, Bytes, to_bytes};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use maud::{DOCTYPE, Html, html};

use super::admission::{AdmissionControl, presented_token, rejection_response};
use super::daemon::{AdmissionError, DAEMON_TIMEOUT};
use super::parse::{self, header_text, requested_host};
use super::proxy;
use crate::i18n::Locale;
use crate::rpc::{BearerSecret, Scope, WebAuthRequest, WebSessionRequest};

/// Name of the session cookie. The `__Host-` prefix makes browsers send it only to the host that
/// set it, and only over TLS.
pub(super) const SESSION_COOKIE: &str = "__Host-systole";
/// Lifetime of the session cookie, equal to the maximum length of a session. The token in the
/// cookie expires sooner.
const SESSION_COOKIE_MAX_AGE_S: u32 = 12 * 3600;
/// Lifetime of a cookie that holds an API token, as used for a wall display. The value is the
/// maximum that browsers allow.
const TOKEN_COOKIE_MAX_AGE_S: u32 = 400 * 86_400;
/// Maximum length of a login code. Longer input is treated as a token.
const MAX_CODE_LEN: usize = 64;

/// Content security policy: no external resources, no external requests and no framing.
pub(super) const CSP_HEADER: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                                 form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

const STYLE: &str = include_str!("../assets/style.css");
const ICONS: &str = include_str!("../assets/icons.svg");

/// Maximum size of a login form.
const MAX_FORM_BYTES: usize = 4096;
/// Maximum size of a handover form, which contains a ticket and the page's path.
const MAX_HANDOVER_FORM_BYTES: usize = 32 << 10;

/// Returns the session cookie for a token.
pub(super) fn session_cookie(token: &BearerSecret) -> HeaderValue {
    build_cookie(&token.0, SESSION_COOKIE_MAX_AGE_S)
}

fn build_cookie(value: &str, max_age_s: u32) -> HeaderValue {
    let cookie = format!(
        "{SESSION_COOKIE}={value}; Path=/; Max-Age={max_age_s}; Secure; HttpOnly; SameSite=Strict"
    );
    // Tokens contain only letters, digits, dots and dashes.
    HeaderValue::try_from(cookie).unwrap_or_else(|_| HeaderValue::from_static(""))
}

/// Shows the login form, or accepts a code from the form or from a link.
pub(super) async fn login(
    admission: &AdmissionControl,
    client_ip: IpAddr,
    head: Parts,
    body: Body,
) -> Response {
    let locale = Locale::from_headers(&head.headers);
    let query = head.uri.query().unwrap_or_default().to_owned();
    let form_data = match head.method {
        Method::GET => query,
        // Link checkers must not consume the code.
        Method::HEAD => String::new(),
        Method::POST if !is_same_origin(&head) => {
            return rejection_response(StatusCode::FORBIDDEN, "cross-site login request rejected");
        }
        Method::POST => match to_bytes(body, MAX_FORM_BYTES).await {
            Ok(form) => String::from_utf8_lossy(&form).into_owned(),
            Err(_) => {
                return rejection_response(
                    StatusCode::PAYLOAD_TOO_LARGE,
                    "the login request is too large",
                );
            }
        },
        _ => {
            return rejection_response(
                StatusCode::METHOD_NOT_ALLOWED,
                "the login page accepts only GET and POST",
            );
        }
    };
    let to = parse::field(&form_data, "to").unwrap_or_default();
    let to = parse::local_path(&to).unwrap_or("/");
    let code = parse::field(&form_data, "code").filter(|code| !code.trim().is_empty());
    let Some(code) = code else {
        return render_login_form(locale, StatusCode::OK, to, None);
    };
    if let Err(rejection) = admission.check_login_rate(client_ip) {
        return rejection.into();
    }
    // Accept tokens only by POST. URLs end up in browser histories and logs, so only one-time codes
    // are allowed in them.
    if code.trim().len() > MAX_CODE_LEN && head.method == Method::POST {
        return login_with_token(locale, admission, client_ip, code.trim(), to).await;
    }
    let form =
        parse::field(&form_data, "form").filter(|it| head.method == Method::POST && !it.is_empty());
    match admission
        .submissions
        .redeem(&admission.daemon, form, code)
        .await
    {
        Ok(client) => match client.ticket {
            Some(token) => redirect_after_login(locale, session_cookie(&token), to),
            None => render_login_form(
                locale,
                StatusCode::SERVICE_UNAVAILABLE,
                to,
                Some(&render_message("the daemon did not issue an access token")),
            ),
        },
        Err(AdmissionError::Denied(why)) => {
            admission.record_failed_login(client_ip);
            render_login_form(
                locale,
                StatusCode::FORBIDDEN,
                to,
                Some(&render_denial(locale, &why)),
            )
        }
        Err(AdmissionError::Unavailable(why)) => render_login_form(
            locale,
            StatusCode::SERVICE_UNAVAILABLE,
            to,
            Some(&render_unavailable(locale, &why)),
        ),
    }
}

/// Logs in with an API token instead of a code, by storing it as the cookie.
async fn login_with_token(
    locale: Locale,
    admission: &AdmissionControl,
    client_ip: IpAddr,
    token: &str,
    to: &str,
) -> Response {
    let secret = BearerSecret(token.to_owned());
    let request = WebAuthRequest::Whose {
        ticket: secret.clone(),
        active: false,
    };
    match admission.daemon.authenticate(request).await {
        Ok(client) if client.scope == Scope::Metrics => {
            let why = "this token is only valid for /metrics: create one for the web UI with `systole \
                 token --web --name NAME --scope read`";
            render_login_form(
                locale,
                StatusCode::FORBIDDEN,
                to,
                Some(&render_message(why)),
            )
        }
        Ok(_) => redirect_after_login(locale, build_cookie(&secret.0, TOKEN_COOKIE_MAX_AGE_S), to),
        Err(AdmissionError::Denied(why)) => {
            admission.record_failed_login(client_ip);
            render_login_form(
                locale,
                StatusCode::FORBIDDEN,
                to,
                Some(&render_denial(locale, &why)),
            )
        }
        Err(AdmissionError::Unavailable(why)) => render_login_form(
            locale,
            StatusCode::SERVICE_UNAVAILABLE,
            to,
            Some(&render_unavailable(locale, &why)),
        ),
    }
}

/// Accepts a handover ticket from a page of another node. The request is necessarily cross-site.
/// Like a login link, it carries its own proof and does not use the browser's cookie.
pub(super) async fn continue_session(
    admission: &AdmissionControl,
    head: Parts,
    body: Body,
) -> Response {
    let locale = Locale::from_headers(&head.headers);
    let form = match head.method {
        Method::POST => to_bytes(body, MAX_HANDOVER_FORM_BYTES)
            .await
            .unwrap_or_default(),
        // A ticket in a URL is not accepted.
        _ => Bytes::new(),
    };
    let form = String::from_utf8_lossy(&form);
    let to = parse::field(&form, "to").unwrap_or_default();
    let to = parse::local_path(&to).unwrap_or("/");
    let Some(ticket) = parse::field(&form, "ticket") else {
        return retry_from_own_origin(locale, to);
    };
    let request = WebSessionRequest::RedeemHandover(BearerSecret(ticket));
    match admission.daemon.open_session(request).await {
        Ok((_, token)) => redirect_after_login(locale, session_cookie(&token), to),
        // The browser may already have a session here. If not, it gets the login page next.
        Err(AdmissionError::Denied(why)) => {
            tracing::info!(error = %why, "rejected a session handover: {why}");
            retry_from_own_origin(locale, to)
        }
        Err(AdmissionError::Unavailable(why)) => {
            let status = StatusCode::SERVICE_UNAVAILABLE;
            render_login_form(locale, status, to, Some(&render_unavailable(locale, &why)))
        }
    }
}

/// Makes the browser repeat the request from our own origin, so that it sends its cookie, if it has
/// one.
pub(super) fn retry_from_own_origin(locale: Locale, to: &str) -> Response {
    let to = parse::local_path(to).unwrap_or("/");
    let body = html! { p { a href=(to) { (locale.continue_label()) } } };
    let head = html! { meta http-equiv="refresh" content=(format!("0;url={to}")); };
    render_page(
        locale,
        StatusCode::OK,
        locale.continue_label(),
        to,
        [&head, &body],
    )
}

/// Ends the session on this node and on all members.
pub(super) async fn logout(admission: &AdmissionControl, head: &Parts) -> Response {
    let locale = Locale::from_headers(&head.headers);
    if proxy::is_proxy_request(&head.headers) {
        let why = "you are logged in through a proxy, so this node cannot end the session: log out \
             at the proxy";
        return rejection_response(StatusCode::CONFLICT, why);
    }
    if head.method == Method::POST && !is_same_origin(head) {
        let why = "cross-site logout request rejected; you are still logged in";
        return rejection_response(StatusCode::FORBIDDEN, why);
    }
    if head.method != Method::POST {
        return render_simple_page(
            locale,
            StatusCode::OK,
            locale.log_out(),
            "/logout",
            &render_logout_form(locale),
        );
    }
    if let Some((token, _)) = presented_token(&head.headers)
        && let Err(AdmissionError::Unavailable(why)) = admission
            .daemon
            .request(WebAuthRequest::Leave(token), DAEMON_TIMEOUT)
            .await
    {
        tracing::warn!(error = %why, "failed to revoke a session: {why}");
        let why = "you are still logged in, because this node's daemon does not respond: try again, \
             or log out on another node";
        return rejection_response(StatusCode::SERVICE_UNAVAILABLE, why);
    }
    let mut response = render_login_form(
        locale,
        StatusCode::OK,
        "/",
        Some(&html! { (locale.you_are_logged_out()) }),
    );
    response
        .headers_mut()
        .insert(header::SET_COOKIE, build_cookie("", 0));
    response
}

/// Returns whether a form was submitted from the same origin.
fn is_same_origin(head: &Parts) -> bool {
    match header_text(&head.headers, "sec-fetch-site") {
        "" => {
            let origin = header_text(&head.headers, "origin").split_once("://");
            origin.is_some_and(|(_, from)| from == requested_host(head))
        }
        site => site == "same-origin",
    }
}

/// Serves the stylesheet at a path that needs no login.
pub(super) fn serve_stylesheet() -> Response {
    let headers = [
        (header::CONTENT_TYPE, "text/css; charset=utf-8"),
        (header::CACHE_CONTROL, "public, max-age=600"),
    ];
    (headers, STYLE).into_response()
}

/// Returns a page that redirects by meta refresh. The user may have followed a link from another
/// site or from an email. An HTTP redirect would count as part of that cross-site navigation, so
/// the browser would not send the cookie.
fn redirect_after_login(locale: Locale, cookie: HeaderValue, to: &str) -> Response {
    let body = html! {
        section.answer.ok #answer {
            svg.sign aria-hidden="true" { use href="#i-ok" {} }
            h1 { (locale.you_are_logged_in()) }
            p { a href=(to) { (locale.continue_label()) } }
        }
    };
    let head = html! { meta http-equiv="refresh" content=(format!("0;url={to}")); };
    let mut response = render_page(
        locale,
        StatusCode::OK,
        locale.logged_in(),
        to,
        [&head, &body],
    );
    response.headers_mut().insert(header::SET_COOKIE, cookie);
    response
}

fn render_login_form(locale: Locale, status: StatusCode, to: &str, why: Option<&Html>) -> Response {
    let body = html! {
        section.answer.meant #answer aria-labelledby="said" {
            svg.sign aria-hidden="true" { use href="#i-meant" {} }
            h1 #said { (locale.log_in_with_code()) }
            div.stack {
                @if let Some(why) = why { p role="alert" { strong { (why) } } }
                p { (locale.no_passwords()) }
            }
        }
        form.tile.stack.narrow method="post" action="/login" {
            input type="hidden" name="to" value=(to);
            input type="hidden" name="form" value=(uuid::Uuid::new_v4().to_string());
            ol.steps {
                li.stack {
                    p { (locale.run_on_a_node()) }
                    p { code.cmd { "systole token --web" } }
                    p { (locale.link_and_code(5)) }
                }
                li.stack {
                    label.field for="code" { (locale.or_type_the_code()) }
                    input #code name="code" autocomplete="one-time-code" autocapitalize="characters" spellcheck="false"
                        required size="22" aria-describedby="code-like";
                    p.dim #code-like { (locale.code_example(&html! { code { "K7QP-2M9X-4DTW-8HRC" } })) }
                    p.dim { (locale.or_a_token()) }
                    button.do { (locale.log_in()) }
                }
            }
        }
    };
    let back = format!("/login?to={}", parse::encode_field(to));
    render_simple_page(locale, status, locale.log_in(), &back, &body)
}

fn render_logout_form(locale: Locale) -> Html {
    html! {
        section.answer.meant #answer {
            svg.sign aria-hidden="true" { use href="#i-meant" {} }
            h1 { (locale.log_out_prompt()) }
            form method="post" action="/logout" { button.do { (locale.log_out()) } " " a href="/" { (locale.stay_logged_in()) } }
        }
    }
}

/// Renders why a code or token was refused. The daemon's reason is in English, so other languages get their own first.
fn render_denial(locale: Locale, why: &str) -> Html {
    html! { @if locale != Locale::En { (locale.login_denied()) " " } (render_message(why)) }
}

fn render_unavailable(locale: Locale, why: &str) -> Html {
    html! { (locale.login_unavailable()) " " (render_message(why)) }
}

/// Renders an English message from the daemon, with commands in backticks shown as code.
fn render_message(text: &str) -> Html {
    html! {
        span lang="en" {
            @for (at, part) in text.split('`').enumerate() {
                @if at % 2 == 0 { (part) } @else { code.cmd { (part) } }
            }
        }
    }
}

fn render_simple_page(
    locale: Locale,
    status: StatusCode,
    title: &str,
    back: &str,
    body: &Html,
) -> Response {
    render_page(locale, status, title, back, [&html! {}, body])
}

/// Renders a login page. A language change returns to `back`.
fn render_page(
    locale: Locale,
    status: StatusCode,
    title: &str,
    back: &str,
    [head, body]: [&Html; 2],
) -> Response {
    let page = html! {
        (DOCTYPE)
        html lang=(locale.lang()) {
            head {
                meta charset="utf-8";
                title { (title) " - Systole" }
                meta name="viewport" content="width=device-width";
                meta name="color-scheme" content="light dark";
                link rel="stylesheet" href="/login.css";
                (head)
            }
            body {
                (Html::from_already_escaped_const(ICONS))
                main #main tabindex="-1" { (body) }
                footer.foot { (locale.render_language_links(back)) }
            }
        }
    };
    let kind = [(header::CONTENT_TYPE, "text/html; charset=utf-8")];
    (status, kind, page.into_string()).into_response()
}
