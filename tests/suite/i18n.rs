//! Localization of the web UI: no UI string may remain untranslated.

use std::collections::{BTreeMap, BTreeSet};

use crate::loopback::Node;
use crate::metrics::{Web, get};

const LANGUAGES: [&str; 3] = ["en", "de", "zh-Hans"];
/// Elements that contain user input, names, times or no readable text.
const OTHERS: [&str; 11] = [
    "code", "pre", "textarea", "bdi", "time", "q", "script", "style", "svg", "option", "title",
];
/// Void elements, which have no closing tag.
const VOID: [&str; 5] = ["meta", "link", "input", "br", "hr"];
/// Attributes that are read by screen readers or displayed by the script.
const READ: [&str; 9] = [
    "aria-label",
    "placeholder",
    "data-live",
    "data-late",
    "data-old",
    "data-left",
    "data-tell-old",
    "data-tell-live",
    "title",
];

/// Returns the readable text of a page, excluding names, commands and text marked as another
/// language.
fn read(html: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    // Stack of open elements, and whether each is excluded.
    let mut open: Vec<(&str, bool)> = Vec::new();
    let mut rest = html;
    while let Some(at) = rest.find('<') {
        let left_out = open.iter().any(|(_, left_out)| *left_out);
        let text = rest[..at].trim();
        if !left_out && text.chars().any(char::is_alphabetic) {
            found.insert(text.to_owned());
        }
        let end = rest[at..].find('>').map_or(rest.len(), |end| at + end);
        let tag = &rest[at + 1..end];
        rest = rest.get(end + 1..).unwrap_or_default();
        if let Some(name) = tag.strip_prefix('/') {
            let last = open.pop().map(|(name, _)| name);
            assert_eq!(last, Some(name), "before {rest}");
            continue;
        }
        let name = tag.split_whitespace().next().unwrap_or_default();
        let is_other = name != "html" && tag.contains(" lang=\"");
        for attribute in READ.iter().filter(|_| !left_out && !is_other) {
            let value = tag.split_once(&format!(" {attribute}=\""));
            let value = value.and_then(|(_, value)| value.split('"').next());
            found.extend(
                value
                    .filter(|it| it.chars().any(char::is_alphabetic))
                    .map(str::to_owned),
            );
        }
        if !name.starts_with('!') && !tag.ends_with('/') && !VOID.contains(&name) {
            open.push((name, is_other || OTHERS.contains(&name)));
        }
    }
    found
}

/// Whether a text is a command, name, score or time, which are not translated.
fn is_typed(text: &str) -> bool {
    let unit = text.trim_start_matches(|c: char| !c.is_alphabetic());
    text.starts_with("crm ")
        || text.starts_with("ocf:")
        || ["UTC", "INFINITY", "n1", "ms", "s"].contains(&unit)
}

#[test]
fn every_view_is_translated_into_every_language() {
    let node = Node::start();
    node.ok("crm configure property stonith-enabled=false");
    node.ok("crm -w configure primitive one ocf:systole:Dummy op monitor interval=10s");
    node.ok("crm -w configure primitive two ocf:systole:Dummy op monitor interval=10s");
    node.ok("crm configure group web one two");
    node.ok("crm -w resource stop two");
    let web = Web::start(&node);
    for path in [
        "/",
        "/resources",
        "/resources/one",
        "/resources/two",
        "/resources/web/move",
        "/resources/web/ban",
        "/resources/one/clear",
        "/resources/two/start",
        "/resources/one/stop",
        "/resources/one/restart",
        "/resources/one/cleanup",
        "/resources/one/maintenance",
        "/resources/one/care",
        "/nodes",
        "/nodes/n1",
        "/nodes/n1/standby",
        "/nodes/n1/online",
        "/nodes/n1/fence",
        "/timeline",
        "/configuration",
        "/configuration/changes/2",
        "/configuration/changes/2/rollback",
        "/what-if",
        "/nowhere",
    ] {
        let pages: BTreeMap<&str, BTreeSet<String>> = LANGUAGES
            .into_iter()
            .map(|lang| {
                let accept = format!("*/*\r\nAccept-Language: fr, {lang};q=0.9, en;q=0.1");
                let (_, body) = get(web.at, path, &accept).expect("the server responds");
                assert!(
                    body.contains(&format!("<html lang=\"{lang}\"")),
                    "{path}: {body}"
                );
                (lang, read(&body))
            })
            .collect();
        let [english, german, chinese] = LANGUAGES.map(|lang| &pages[lang]);
        assert!(english.len() > 10, "{path}: {english:?}");
        let in_all = english
            .iter()
            .filter(|it| german.contains(*it) && chinese.contains(*it));
        let left: Vec<&String> = in_all.filter(|it| !is_typed(it)).collect();
        assert!(left.is_empty(), "{path} has untranslated text: {left:?}");
    }

    // Switching the language works without JavaScript and returns to the same page.
    let (_, page) = get(web.at, "/nodes?x=1", "*/*").expect("the server responds");
    let link = page
        .split('"')
        .find(|it| it.starts_with("/language?speak=de"));
    let link = link.expect("a link").replace("&amp;", "&");
    let (head, _) = get(web.at, &link, "*/*").expect("the server responds");
    assert!(
        head.contains(" 303 ") && head.contains("location: /nodes?x=1"),
        "{head}"
    );
    let cookie = head
        .split("set-cookie: ")
        .nth(1)
        .and_then(|it| it.split(';').next());
    let shown = format!(
        "*/*\r\nAccept-Language: zh\r\nCookie: {}",
        cookie.expect("a cookie")
    );
    let (_, page) = get(web.at, "/nodes", &shown).expect("the server responds");
    assert!(
        page.contains("<html lang=\"de\"") && page.contains("Alle Knoten sind online."),
        "{page}"
    );
}
