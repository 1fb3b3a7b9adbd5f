//! Unauthenticated input to the web UI: host names, cookies, tokens and forms. No forged access
//! token is accepted, and no redirect leaves the site.
#![no_main]

use libfuzzer_sys::fuzz_target;
use systole::rpc::{Notes, Sealer, is_named};
use systole::web::outside::words;

fuzz_target!(|text: &str| {
    let names = ["host1".to_owned(), "*.example.org".to_owned(), "192.0.2.11".to_owned()];
    if let Some(host) = words::host(text) {
        assert!(!host.is_empty());
        let _ = is_named(&names, host);
    }
    let shown = words::cookie(text, "__Host-systole").or_else(|| words::bearer(text));
    for shown in shown.into_iter().chain([text]) {
        assert!(Sealer::new("kept").verify(shown).is_none(), "accepted a forged token");
    }
    if let Some(code) = words::field(text, "code") {
        let _ = Notes::digest(&code);
    }
    let written = format!("to={}", words::as_field(text));
    assert_eq!(words::field(&written, "to").as_deref(), Some(text));
    if let Some(place) = words::own_place(text) {
        assert!(place.starts_with('/') && !place[1..].starts_with(['/', '\\']));
    }
});
