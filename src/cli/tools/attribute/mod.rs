//! `crm_attribute`, `crm_master`: query and change node attributes and cluster options, one at a
//! time. Agents use them to communicate, so a written value is immediately readable on every node.
//! On a running cluster, transient attributes go through the attribute manager, as with
//! `attrd_updater`.
//! Inputs: arguments as Pacemaker's tools accept them.
//! Outputs: the same output and exit codes; one command per attribute written.
//! Side effects: the same as `cli`.

mod list;

use regex::Regex;

use crate::{
    failure::Failure,
    ops::{
        attribute::{self, AttributeLocation, AttributeMatch, resolve_node},
        attribute_manager,
        node::attribute_node,
        object::{self, AttributeSetKind},
    },
    terms::CrmExit,
    tools::{
        options::{OptionParser, help, version},
        tool::Tool,
    },
    xml::Element,
};

const OPTIONS: &[(char, &str, bool)] = &[
    ('?', "help", false),
    ('$', "version", false),
    ('V', "verbose", false),
    ('Q', "quiet", false),
    ('q', "quiet", false),
    ('n', "name", true),
    ('\0', "attr-name", true),
    ('N', "node", true),
    ('U', "uname", true),
    ('v', "update", true),
    ('\0', "attr-value", true),
    ('G', "query", false),
    ('\0', "get-value", false),
    ('D', "delete", false),
    ('\0', "delete-attr", false),
    ('t', "type", true),
    ('l', "lifetime", true),
    ('d', "default", true),
    ('p', "promotion", false),
    ('s', "set-name", true),
    ('i', "id", true),
    ('z', "utilization", false),
    ('P', "pattern", true),
    ('r', "resource", true),
    ('\0', "score", false),
    ('!', "inhibit-policy-engine", false),
    ('\0', "list-options", true),
    ('\0', "all", false),
    ('\0', "output-as", true),
];

/// The parsed request for one or more attributes.
#[derive(Default)]
pub(super) struct AttributeArgs {
    pub(super) name: Option<String>,
    pub(super) node: Option<String>,
    pub(super) value: Option<String>,
    pub(super) query: bool,
    pub(super) delete: bool,
    pub(super) quiet: bool,
    pub(super) kind: Option<String>,
    pub(super) lifetime: Option<String>,
    pub(super) default: Option<String>,
    pub(super) promotion: bool,
    pub(super) resource: Option<String>,
    pub(super) set: Option<String>,
    pub(super) id: Option<String>,
    pub(super) pattern: Option<String>,
    pub(super) utilization: bool,
    pub(super) list: Option<String>,
    pub(super) all: bool,
}

/// `crm_attribute`.
pub fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    run_with_presets(AttributeArgs::default(), tool, args)
}

/// Applies the command line on top of the presets in `asked`, then runs the request.
fn run_with_presets(
    mut asked: AttributeArgs,
    tool: &mut Tool,
    args: &[String],
) -> Result<(), Failure> {
    let mut options = OptionParser::new(OPTIONS, args).with_optional(&["promotion"]);
    while let Some((name, value)) = options.next()? {
        match name {
            "help" => {
                return help(
                    tool,
                    "crm_attribute",
                    "query and change attributes",
                    OPTIONS,
                );
            }
            "version" => return version(tool),
            "quiet" => asked.quiet = true,
            "name" | "attr-name" => asked.name = Some(value),
            "node" | "uname" => asked.node = Some(value),
            "update" | "attr-value" => asked.value = Some(value),
            "query" | "get-value" => asked.query = true,
            "delete" | "delete-attr" => asked.delete = true,
            "type" => asked.kind = Some(value),
            "lifetime" => asked.lifetime = Some(value),
            "default" => asked.default = Some(value),
            "promotion" => {
                asked.promotion = true;
                asked.resource = options.take_optional().or(asked.resource);
            }
            "resource" => asked.resource = Some(value),
            "set-name" => asked.set = Some(value),
            "id" => asked.id = Some(value),
            "pattern" => asked.pattern = Some(value),
            "utilization" => asked.utilization = true,
            "list-options" => asked.list = Some(value),
            "all" => asked.all = true,
            "output-as" => tool.set_output_format(&value)?,
            _ => {}
        }
    }
    if let Some(word) = options.free.first() {
        return Err(Failure::usage(format!("{word:?} is not expected")).cure("see --help"));
    }
    match asked.list.take() {
        Some(kind) => list::list_options(tool, &kind, asked.all),
        None => execute_request(tool, &asked),
    }
}

/// `crm_master`: the promotion score of the calling agent's resource.
pub fn master(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    // Quirk: the attribute is permanent unless `-l reboot` is given, as agents do.
    let asked = AttributeArgs {
        promotion: true,
        lifetime: Some("forever".to_owned()),
        ..AttributeArgs::default()
    };
    run_with_presets(asked, tool, args)
}

/// Selects attributes by name.
enum NameSelector {
    /// An exact name.
    One(String),
    /// A name pattern.
    Like(Regex),
}

impl NameSelector {
    fn from_args(asked: &AttributeArgs) -> Result<NameSelector, Failure> {
        if asked.promotion {
            let instance = asked.resource.clone().filter(|name| !name.is_empty());
            let instance = instance
                .or_else(|| std::env::var("OCF_RESOURCE_INSTANCE").ok())
                .filter(|name| !name.is_empty())
                .ok_or_else(|| {
                    Failure::usage("no resource specified, and OCF_RESOURCE_INSTANCE is not set")
                        .cure("say --promotion=RESOURCE")
                })?;
            return Ok(NameSelector::One(format!("master-{instance}")));
        }
        match (&asked.pattern, &asked.name) {
            (Some(pattern), _) => Regex::new(pattern)
                .map(NameSelector::Like)
                .map_err(|error| {
                    Failure::usage(format!(
                        "{pattern:?} is not a valid regular expression: {error}"
                    ))
                }),
            (None, Some(name)) => Ok(NameSelector::One(name.clone())),
            // A query without a name lists all attributes.
            (None, None) if asked.query || (asked.value.is_none() && !asked.delete) => Ok(
                NameSelector::Like(Regex::new("").expect("it matches everything")),
            ),
            (None, None) => Err(Failure::usage("no attribute specified").cure("specify -n NAME")),
        }
    }

    fn matches(&self, name: &str) -> bool {
        match self {
            NameSelector::One(own) => own == name,
            NameSelector::Like(pattern) => pattern.is_match(name),
        }
    }
}

/// Returns the selected section, under the name shown in the output.
fn section(asked: &AttributeArgs) -> &str {
    let lifetime = match asked.lifetime.as_deref() {
        None if asked.promotion => Some("reboot"),
        other => other,
    };
    match (lifetime, asked.kind.as_deref()) {
        (Some("reboot" | "status" | "transient"), _) | (_, Some("reboot" | "status")) => "status",
        (Some("forever" | "nodes" | "permanent"), _) | (_, Some("forever")) => "nodes",
        (_, Some(kind)) => kind,
        (_, None) if asked.node.is_some() || asked.utilization => "nodes",
        _ => "crm_config",
    }
}

/// Runs the query, update or deletion.
pub(super) fn execute_request(tool: &mut Tool, asked: &AttributeArgs) -> Result<(), Failure> {
    let names = NameSelector::from_args(asked)?;
    let section = section(asked);
    let root = tool.access.cib()?.into_root();
    let owner = match section {
        "nodes" | "status" => {
            let name = match &asked.node {
                Some(name) if !matches!(name.as_str(), "auto" | "localhost" | "") => name.clone(),
                _ => attribute_node(&mut *tool.access)?,
            };
            Some(resolve_node(&root, &name)?)
        }
        _ => None,
    };
    let set = if asked.utilization {
        AttributeSetKind::Utilization
    } else {
        AttributeSetKind::Params
    };
    let transient_of = owner
        .as_ref()
        .filter(|_| section == "status")
        .map(|(uname, _)| uname.clone());
    // Only remote nodes can lack a node entry.
    let has_entry =
        |(uname, _): &(String, String)| object::find_node_element(&root, uname).is_some();
    let new_remote = !owner.as_ref().is_none_or(has_entry);
    let place =
        AttributeLocation::new(section, owner, set, asked.set.clone())?.with_remote(new_remote);
    let mut found = place.find(&root);
    found.retain(|pair| {
        names.matches(&pair.name) && asked.id.as_ref().is_none_or(|id| *id == pair.id)
    });
    if let (Some(uname), NameSelector::One(name)) = (&transient_of, &names)
        && try_attribute_manager(tool, asked, uname, name, &found)?
    {
        return Ok(());
    }
    match (&asked.value, asked.delete) {
        (_, true) => delete(tool, asked.quiet, &place, &names, &found),
        (Some(value), false) if !asked.query => {
            update(tool, &place, &names, &found, asked.id.as_deref(), value)
        }
        _ => query(tool, section, &names, &found, asked),
    }
}

/// Handles a transient attribute through the attribute manager, which alone knows private ones.
/// Returns false if the CIB must be used instead: for a file, or to query a value that is already
/// in the CIB.
fn try_attribute_manager(
    tool: &mut Tool,
    asked: &AttributeArgs,
    uname: &str,
    name: &str,
    found: &[AttributeMatch],
) -> Result<bool, Failure> {
    let set = asked.set.as_deref();
    match (&asked.value, asked.delete) {
        (_, true) => attribute_manager::set(&mut *tool.access, uname, name, None, set),
        (Some(value), false) if !asked.query => {
            attribute_manager::set(&mut *tool.access, uname, name, Some(value), set)
        }
        _ if found.is_empty() => match attribute_manager::get(&mut *tool.access, uname, name) {
            Some(value) => {
                print_value(tool, "status", name, &value, asked)?;
                Ok(true)
            }
            None => Ok(false),
        },
        _ => Ok(false),
    }
}

fn query(
    tool: &mut Tool,
    section: &str,
    names: &NameSelector,
    found: &[AttributeMatch],
    asked: &AttributeArgs,
) -> Result<(), Failure> {
    let mut shown: Vec<(&str, &str)> = found
        .iter()
        .map(|pair| (pair.name.as_str(), pair.value.as_str()))
        .collect();
    if let (true, NameSelector::One(name), Some(default)) =
        (shown.is_empty(), names, &asked.default)
    {
        shown.push((name, default));
    }
    if shown.is_empty() {
        return Err(missing_attribute_error(asked, names));
    }
    for (name, value) in shown {
        print_value(tool, section, name, value, asked)?;
    }
    Ok(())
}

fn print_value(
    tool: &mut Tool,
    section: &str,
    name: &str,
    value: &str,
    asked: &AttributeArgs,
) -> Result<(), Failure> {
    tool.element(
        Element::new("attribute")
            .with("name", name)
            .with("value", value)
            .with("scope", section),
    );
    if asked.quiet {
        tool.line(value)
    } else {
        tool.line(&format!("scope={section}  name={name} value={value}"))
    }
}

fn missing_attribute_error(asked: &AttributeArgs, names: &NameSelector) -> Failure {
    let name = match names {
        NameSelector::One(name) => name,
        NameSelector::Like(_) => asked.pattern.as_deref().unwrap_or_default(),
    };
    Failure::new(
        CrmExit::NO_SUCH,
        format!(
            "Error performing operation: No such device or address (attribute not found: {name})"
        ),
    )
}

fn print_ambiguous_matches(
    tool: &mut Tool,
    name: &str,
    found: &[AttributeMatch],
) -> Result<(), Failure> {
    let lines = attribute::ambiguous_match_lines(name, found);
    lines.iter().try_for_each(|line| tool.line(line))
}

fn update(
    tool: &mut Tool,
    place: &AttributeLocation,
    names: &NameSelector,
    found: &[AttributeMatch],
    id: Option<&str>,
    value: &str,
) -> Result<(), Failure> {
    let NameSelector::One(name) = names else {
        for pair in found {
            tool.access.write(place.update_command(pair, value))?;
        }
        return Ok(());
    };
    print_ambiguous_matches(tool, name, found)?;
    attribute::set(&mut *tool.access, place, found, name, id, value)
}

fn delete(
    tool: &mut Tool,
    quiet: bool,
    place: &AttributeLocation,
    names: &NameSelector,
    found: &[AttributeMatch],
) -> Result<(), Failure> {
    let gone: Vec<&AttributeMatch> = match names {
        NameSelector::One(name) => {
            print_ambiguous_matches(tool, name, found)?;
            attribute::single_match(name, found)?.into_iter().collect()
        }
        NameSelector::Like(_) => found.iter().collect(),
    };
    for pair in gone {
        tool.access.write(place.delete_command(pair))?;
        if quiet {
            continue;
        }
        tool.line(&format!(
            "Deleted {} {}: id={}{} name={}",
            place.section(),
            if place.is_node_location() {
                "attribute"
            } else {
                "option"
            },
            pair.id,
            place
                .named_set()
                .map(|set| format!(" set={set}"))
                .unwrap_or_default(),
            pair.name
        ))?;
    }
    Ok(())
}
