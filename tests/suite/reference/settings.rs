//! The node settings reference, converted from `systole.toml(5)`. A unit test in
//! `src/protocol/rpc/node.rs` checks that man page against the settings struct.

use super::page::{Page, code};

const MAN_PAGE: &str = include_str!("../../../src/cli/man/systole.toml.5");

/// Converts roff text without requests to one line of Markdown. Bold text becomes code.
fn markdown(roff: &str) -> String {
    let has_request = roff.lines().any(|line| line.starts_with('.'));
    assert!(!has_request, "unsupported roff request in: {roff}");
    let line = roff.trim().replace('\n', " ").replace("\\-", "-");
    line.replace("\\fB", "`").replace("\\fR", "`")
}

/// Returns the body of a top-level section.
fn section(name: &str) -> &'static str {
    let mut sections = MAN_PAGE.split("\n.SH ");
    let body = sections.find_map(|text| text.strip_prefix(name)?.strip_prefix('\n'));
    body.unwrap_or_else(|| panic!("systole.toml(5) has no section {name}"))
}

fn row(entry: &str) -> [String; 3] {
    let (key, rest) = entry.split_once('\n').expect("a key and its description");
    let (description, default) = rest.split_once("\n.br\nDefault: ").expect("a default");
    let key = code(&markdown(key));
    [key, markdown(default), markdown(description)]
}

/// Appends an introduction and the keys that follow it.
fn write_keys(page: &mut Page, roff: &str) {
    let mut parts = roff.split("\n.TP\n.B ");
    page.block(&markdown(parts.next().unwrap_or_default()));
    let rows: Vec<_> = parts.map(row).collect();
    page.table(["Key", "Default", "Description"], &rows);
}

#[test]
fn settings_page_is_current() {
    let mut page = Page::new(
        "Node settings reference",
        "The keys of `/etc/systole/systole.toml`, as in `man systole.toml`.",
    );
    for paragraph in section("DESCRIPTION").split("\n.PP\n") {
        page.block(&markdown(paragraph));
    }
    let mut tables = section("SETTINGS").split("\n.SS ");
    page.block("## Top-level keys");
    write_keys(&mut page, tables.next().unwrap_or_default());
    for table in tables {
        let (name, roff) = table.split_once('\n').expect("a heading and its text");
        page.block(&format!("## `{}`", markdown(name)));
        write_keys(&mut page, roff);
    }
    page.check("settings.md");
}
