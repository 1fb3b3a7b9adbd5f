//! Parsers for request headers and form fields. All input is untrusted; anything malformed is
//! treated as absent.

use axum::http::HeaderMap;
use axum::http::request::Parts;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// The bytes that are percent-encoded in a form or query field.
const FIELD_ESCAPES: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~')
    .remove(b'/');

/// Returns the host of `host:7630` or `[fd00::1]:7630`: a name, or an address without brackets.
pub fn host(authority: &str) -> Option<&str> {
    if let Some(rest) = authority.strip_prefix('[') {
        let (host, port) = rest.split_once(']')?;
        return (port.is_empty() || is_port(port)).then_some(host);
    }
    match authority.split_once(':') {
        Some((host, port)) => port.bytes().all(|it| it.is_ascii_digit()).then_some(host),
        None => Some(authority),
    }
    .filter(|host| !host.is_empty())
}

/// Returns the port of `host:7630` or `[fd00::1]:7630`.
pub(super) fn port(authority: &str) -> Option<u16> {
    authority.rsplit_once(':')?.1.parse().ok()
}

/// Returns the requested host. HTTP/2 carries it in the URI.
pub(super) fn requested_host(head: &Parts) -> &str {
    let authority = head.uri.authority().map(|it| it.as_str());
    authority.unwrap_or_else(|| header_text(&head.headers, "host"))
}

/// Returns the value of a header; empty if it is absent or not ASCII.
pub(super) fn header_text<'h>(headers: &'h HeaderMap, name: &str) -> &'h str {
    let value = headers.get(name).and_then(|value| value.to_str().ok());
    value.unwrap_or_default()
}

fn is_port(text: &str) -> bool {
    let port = text.strip_prefix(':');
    port.is_some_and(|port| port.bytes().all(|it| it.is_ascii_digit()))
}

/// Returns the value of the cookie with this name.
pub fn cookie<'h>(header: &'h str, name: &str) -> Option<&'h str> {
    let mut all = header.split(';').map(str::trim);
    all.find_map(|cookie| cookie.strip_prefix(name)?.strip_prefix('='))
}

/// Returns the token of an `Authorization: Bearer ...` header.
pub fn bearer(header: &str) -> Option<&str> {
    let (kind, token) = header.split_once(' ')?;
    let token = token.trim();
    (kind.eq_ignore_ascii_case("bearer") && !token.is_empty()).then_some(token)
}

/// Returns a decoded field of a form or query string.
pub fn field(form: &str, name: &str) -> Option<String> {
    let mut fields = form.split('&').filter_map(|field| field.split_once('='));
    let (_, value) = fields.find(|field| field.0 == name)?;
    // Do not use `form_urlencoded`: it would accept malformed escapes and replace invalid UTF-8.
    percent_decode(&value.replace('+', " "))
}

/// Decodes percent-encoded text. Returns `None` if an escape is malformed or the result is not
/// UTF-8.
pub(crate) fn percent_decode(text: &str) -> Option<String> {
    let starts_with_hex_pair = |rest: &str| {
        let digits = rest.as_bytes().get(..2);
        digits.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
    };
    if !text.split('%').skip(1).all(starts_with_hex_pair) {
        return None;
    }
    Some(percent_decode_str(text).decode_utf8().ok()?.into_owned())
}

/// Percent-encodes text for a form or query field.
pub fn encode_field(text: &str) -> String {
    utf8_percent_encode(text, FIELD_ESCAPES).to_string()
}

/// Returns `text` if it is a path on this site, and therefore a safe redirect target. Browsers
/// treat `//host` and `/\host` as other hosts.
pub fn local_path(text: &str) -> Option<&str> {
    let is_plain = text
        .bytes()
        .all(|it| (b'!'..=b'~').contains(&it) && it != b'\\');
    (text.starts_with('/') && !text.starts_with("//") && is_plain).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_host_with_and_without_port() {
        for (written, read) in [
            ("host1", Some("host1")),
            ("host1:7630", Some("host1")),
            ("192.0.2.11:7630", Some("192.0.2.11")),
            ("[fd00::1]:7630", Some("fd00::1")),
            ("[fd00::1]", Some("fd00::1")),
            ("[fd00::1", None),
            ("[fd00::1]x", None),
            ("host1:x", None),
            (":7630", None),
            ("", None),
        ] {
            assert_eq!(host(written), read, "{written}");
        }
    }

    #[test]
    fn extracts_cookie_and_bearer_token() {
        let header = "systole_theme=dark; __Host-systole=a.b=; x__Host-systole=no";
        assert_eq!(cookie(header, "__Host-systole"), Some("a.b="));
        assert_eq!(cookie("__Host-systole2=x", "__Host-systole"), None);
        assert_eq!(bearer("bearer  abc "), Some("abc"));
        assert_eq!(bearer("Basic abc"), None);
        assert_eq!(bearer("Bearer "), None);
    }

    #[test]
    fn form_field_round_trips() {
        let text = "/nodes/a&b=c+d%€ ";
        let form = format!("x=1&to={}&y", encode_field(text));
        assert_eq!(field(&form, "to").as_deref(), Some(text));
        assert_eq!(
            field("code=K7QP+2M9X", "code").as_deref(),
            Some("K7QP 2M9X")
        );
        for broken in ["to=%", "to=%4", "to=%zz", "to=%ff", "to", ""] {
            assert_eq!(field(broken, "to"), None, "{broken}");
        }
    }

    proptest::proptest! {
        /// A short version of the fuzz target `guests`.
        #[test]
        fn arbitrary_input_is_parsed_or_rejected(text in ".*") {
            if let Some(host) = host(&text) {
                proptest::prop_assert!(!host.is_empty());
                let _ = crate::rpc::matches_host(&["*.example.org".to_owned()], host);
            }
            let token = cookie(&text, "a").or_else(|| bearer(&text)).unwrap_or(&text);
            proptest::prop_assert!(crate::rpc::TokenSigner::new("kept").verify(token).is_none());
            let written = format!("to={}", encode_field(&text));
            proptest::prop_assert_eq!(field(&written, "to"), Some(text));
        }
    }

    #[test]
    fn rejects_redirects_to_other_hosts() {
        assert_eq!(local_path("/nodes/h%201"), Some("/nodes/h%201"));
        for other in [
            "",
            "//evil.example",
            "/\\evil.example",
            "https://evil.example",
            "/\n/x",
        ] {
            assert_eq!(local_path(other), None, "{other}");
        }
    }
}
