//! `--list-options`: the meta attributes of primitives, and the parameters common to all fence
//! devices.

use crate::{
    failure::Failure,
    show::{
        resource_options::{FENCING, Opt, PRIMITIVE, parameter},
        xml::text_element,
    },
    tools::tool::Tool,
    xml::Element,
};

/// A name, a title, and the options.
type OptionList = (&'static str, &'static str, &'static [Opt]);

fn find_option_list(kind: &str) -> Option<OptionList> {
    match kind {
        "primitive" => Some((
            "primitive-meta",
            "Meta attributes of a primitive resource",
            PRIMITIVE,
        )),
        "fencing" => Some((
            "fence-attributes",
            "Parameters of any fence device",
            FENCING,
        )),
        _ => None,
    }
}

/// Rejects an unknown option list type.
pub(super) fn check_kind(kind: &str) -> Result<(), Failure> {
    require_option_list(kind).map(|_| ())
}

fn require_option_list(kind: &str) -> Result<OptionList, Failure> {
    find_option_list(kind).ok_or_else(|| {
        Failure::usage(format!("unknown option list type '{kind}'"))
            .with_hint("--list-options=primitive or fencing")
    })
}

/// Lists the options of one type. Text output omits advanced options unless `all` is set; XML
/// includes all.
pub(super) fn list_options(tool: &mut Tool, kind: &str, all: bool) -> Result<(), Failure> {
    let (name, title, list) = require_option_list(kind)?;
    tool.line(title)?;
    tool.line("")?;
    for opt in list.iter().filter(|opt| !opt.advanced) {
        print_option(tool, opt)?;
    }
    if all && list.iter().any(|opt| opt.advanced) {
        tool.line("ADVANCED OPTIONS:\n")?;
        for opt in list.iter().filter(|opt| opt.advanced) {
            print_option(tool, opt)?;
        }
    }
    let parameters = list.iter().map(parameter);
    tool.element(
        Element::new("resource-agent")
            .with("name", name)
            .with("version", "3.0.2")
            .with_child(text_element("version", "1.1"))
            .with_child(text_element("longdesc", title).with("lang", "en"))
            .with_child(text_element("shortdesc", title).with("lang", "en"))
            .with_child(Element::new("parameters").with_children(parameters)),
    );
    Ok(())
}

fn print_option(tool: &mut Tool, opt: &Opt) -> Result<(), Failure> {
    let values = if opt.choice.is_empty() {
        match opt.default {
            Some(default) => format!("{} (default: \"{default}\")", opt.kind),
            None => format!("{} (no default)", opt.kind),
        }
    } else {
        let words = opt.choice.iter().map(|word| {
            let default = if opt.default == Some(*word) {
                " (default)"
            } else {
                ""
            };
            format!("\"{word}\"{default}")
        });
        words.collect::<Vec<_>>().join(", ")
    };
    tool.line(&format!("  * {}: {}", opt.name, opt.help))?;
    tool.line(&format!("    * Possible values: {values}\n"))
}
