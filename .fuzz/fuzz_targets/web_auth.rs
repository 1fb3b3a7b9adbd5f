//! Unauthenticated input to the web UI: host names, cookies, tokens and forms. No forged access
//! token is accepted, and no redirect leaves the site.
#![no_main]

use libfuzzer_sys::fuzz_target;
use systole_protocol::rpc::{LoginCodeStore, TokenSigner, matches_host};
use systole_web::remote_access::parse;

fuzz_target!(|text: &str| {
    let names = ["host1".to_owned(), "*.example.org".to_owned(), "192.0.2.11".to_owned()];
    if let Some(host) = parse::host(text) {
        assert!(!host.is_empty());
        let _ = matches_host(&names, host);
    }
    let shown = parse::cookie(text, "__Host-systole").or_else(|| parse::bearer(text));
    for shown in shown.into_iter().chain([text]) {
        assert!(TokenSigner::new("kept").verify(shown).is_none(), "accepted a forged token");
    }
    if let Some(code) = parse::field(text, "code") {
        let _ = LoginCodeStore::digest(&code);
    }
    let written = format!("to={}", parse::encode_field(text));
    assert_eq!(parse::field(&written, "to").as_deref(), Some(text));
    if let Some(place) = parse::local_path(text) {
        assert!(place.starts_with('/') && !place[1..].starts_with(['/', '\\']));
    }
});
