//! The reference of cluster options, resource meta attributes and fence device parameters.

use systole::cib::config::options::{Audience, ClusterOption, Kind, OPTIONS};
use systole::xml::{Limits, parse};

use super::agents::write_parameters;
use super::output;
use super::page::{Page, code, code_list, prose};

const SECTIONS: [&str; 6] = [
    "General options",
    "Options specific to Systole",
    "Advanced options",
    "Options set by the cluster",
    "Deprecated options",
    "Options without effect",
];

fn section(option: &ClusterOption) -> &'static str {
    SECTIONS[match option.audience {
        _ if option.no_effect_reason().is_some() => 5,
        Audience::Everyone => 0,
        Audience::Systole => 1,
        Audience::Advanced => 2,
        Audience::Cluster => 3,
        Audience::Deprecated => 4,
    }]
}

fn type_name(kind: Kind) -> String {
    match kind {
        Kind::Boolean => "boolean".into(),
        Kind::Integer => "integer".into(),
        Kind::Count => "non-negative integer".into(),
        Kind::Score => "score".into(),
        Kind::Duration => "duration".into(),
        Kind::DurationBetween(min, max) => format!("duration, {min} to {max} ms"),
        Kind::Timeout => "duration, or `-1`".into(),
        Kind::Percentage => "percentage".into(),
        Kind::Text => "string".into(),
        Kind::Version => "version".into(),
        Kind::Choice(choices) => code_list(choices.iter().copied()),
    }
}

fn row(option: &ClusterOption) -> [String; 4] {
    let name = match option.old_name {
        Some(old) => format!("`{}` (also `{old}`)", option.name),
        None => code(option.name),
    };
    let default = code(option.default.unwrap_or_default());
    [name, type_name(option.kind), default, prose(option.help)]
}

#[test]
fn cluster_options_page_is_current() {
    let mut page = Page::new(
        "Cluster option reference",
        "Set a cluster option with `crm configure property NAME=VALUE`. A duration is written as \
         `30s` or `5min`. For per-node settings, see [Node settings](settings.md).",
    );
    for title in SECTIONS {
        let options = OPTIONS.iter().filter(|option| section(option) == title);
        let mut rows: Vec<_> = options.map(row).collect();
        rows.sort();
        if !rows.is_empty() {
            page.block(&format!("## {title}"));
            page.table(["Name", "Type", "Default", "Description"], &rows);
        }
    }
    for (title, kind) in [
        ("Resource meta attributes", "primitive"),
        ("Parameters of all fence devices", "fencing"),
    ] {
        let list = format!("--list-options={kind}");
        let xml = output("crm_resource", &[&list, "--all", "--output-as=xml"]);
        let root = parse(xml.as_bytes(), &Limits::METADATA).expect("well-formed XML");
        page.block(&format!("## {title}"));
        write_parameters(&mut page, &root);
    }
    page.check("cluster-options.md");
}
