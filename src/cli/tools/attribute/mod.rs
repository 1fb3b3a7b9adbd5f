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
        cluster::cluster_status,
        node::attribute_node,
        object::{self, AttributeSetKind},
    },
    terms::CrmExit,
    tools::{
        option_scope::warn_about_unused,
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

/// What to do with the selected attributes. The last one on the command line applies.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) enum AttributeAction {
    #[default]
    Query,
    Update(String),
    Delete,
}

impl AttributeAction {
    /// Returns the long name of the option that selects this action.
    pub(super) fn option_name(&self) -> &'static str {
        match self {
            AttributeAction::Query => "query",
            AttributeAction::Update(_) => "update",
            AttributeAction::Delete => "delete",
        }
    }
}

/// The parsed request for one or more attributes.
#[derive(Default)]
pub(super) struct AttributeArgs {
    pub(super) name: Option<String>,
    pub(super) node: Option<String>,
    pub(super) action: AttributeAction,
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

/// Applies the command line on top of the presets in `options`, then runs the request.
fn run_with_presets(
    mut options: AttributeArgs,
    tool: &mut Tool,
    args: &[String],
) -> Result<(), Failure> {
    let mut parser = OptionParser::new(OPTIONS, args).with_optional(&["promotion"]);
    while let Some((name, value)) = parser.next()? {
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
            "quiet" => options.quiet = true,
            "name" | "attr-name" => options.name = Some(value),
            "node" | "uname" => options.node = Some(value),
            "update" | "attr-value" => options.action = AttributeAction::Update(value),
            "query" | "get-value" => options.action = AttributeAction::Query,
            "delete" | "delete-attr" => options.action = AttributeAction::Delete,
            "type" => options.kind = Some(value),
            "lifetime" => options.lifetime = Some(value),
            "default" => options.default = Some(value),
            "promotion" => {
                options.promotion = true;
                options.resource = parser.take_optional().or(options.resource);
            }
            "resource" => options.resource = Some(value),
            "set-name" => options.set = Some(value),
            "id" => options.id = Some(value),
            "pattern" => options.pattern = Some(value),
            "utilization" => options.utilization = true,
            "list-options" => options.list = Some(value),
            "all" => options.all = true,
            "output-as" => tool.set_output_format(&value)?,
            "output-to" => tool.redirect_output(&value)?,
            _ => {}
        }
    }
    if let Some(word) = parser.free.first() {
        return Err(Failure::usage(format!("unexpected argument {word:?}")).with_hint("see --help"));
    }
    let command = match options.list {
        Some(_) => "list-options",
        None => options.action.option_name(),
    };
    warn_about_unused(tool, "crm_attribute", &[command], &parser);
    match options.list.take() {
        Some(kind) => list::list_options(tool, &kind, options.all),
        None => execute_request(tool, &options),
    }
}

/// `crm_master`: the promotion score of the calling agent's resource.
pub fn master(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    // Quirk of `crm_master`: the attribute is permanent by default. Agents pass `-l reboot`.
    let options = AttributeArgs {
        promotion: true,
        lifetime: Some("forever".to_owned()),
        ..AttributeArgs::default()
    };
    run_with_presets(options, tool, args)
}

/// Selects attributes by name.
enum NameSelector {
    /// An exact name.
    Exact(String),
    /// A name pattern.
    Pattern(Regex),
}

impl NameSelector {
    fn from_args(options: &AttributeArgs) -> Result<NameSelector, Failure> {
        if options.promotion {
            let instance = options.resource.clone().filter(|name| !name.is_empty());
            let instance = instance
                .or_else(|| std::env::var("OCF_RESOURCE_INSTANCE").ok())
                .filter(|name| !name.is_empty())
                .ok_or_else(|| {
                    Failure::usage("no resource specified, and OCF_RESOURCE_INSTANCE is not set")
                        .with_hint("specify --promotion=RESOURCE")
                })?;
            return Ok(NameSelector::Exact(format!("master-{instance}")));
        }
        match (&options.pattern, &options.name) {
            (Some(pattern), _) => Regex::new(pattern)
                .map(NameSelector::Pattern)
                .map_err(|error| {
                    Failure::usage(format!(
                        "{pattern:?} is not a valid regular expression: {error}"
                    ))
                }),
            (None, Some(name)) => Ok(NameSelector::Exact(name.clone())),
            // A query without a name lists all attributes.
            (None, None) if options.action == AttributeAction::Query => Ok(NameSelector::Pattern(
                Regex::new("").expect("the empty regex is valid"),
            )),
            (None, None) => {
                Err(Failure::usage("no attribute specified").with_hint("specify -n NAME"))
            }
        }
    }

    fn matches(&self, name: &str) -> bool {
        match self {
            NameSelector::Exact(own) => own == name,
            NameSelector::Pattern(pattern) => pattern.is_match(name),
        }
    }
}

/// The values of `--lifetime` that [`section`] knows.
const LIFETIMES: [&str; 7] = [
    "reboot",
    "status",
    "transient",
    "forever",
    "nodes",
    "permanent",
    "",
];

/// Returns the selected section, under the name shown in the output.
fn section(options: &AttributeArgs) -> &str {
    let lifetime = match options.lifetime.as_deref() {
        None if options.promotion => Some("reboot"),
        other => other,
    };
    let lowercase = lifetime.map(str::to_ascii_lowercase);
    match (lowercase.as_deref(), options.kind.as_deref()) {
        (Some("reboot" | "status" | "transient"), _) | (_, Some("reboot" | "status")) => "status",
        (Some("forever" | "nodes" | "permanent"), _) | (_, Some("forever")) => "nodes",
        // Only nodes have utilization attributes.
        _ if options.utilization => "nodes",
        (_, Some(kind)) => kind,
        (_, None) if options.node.is_some() => "nodes",
        _ => "crm_config",
    }
}

/// Runs the query, update or deletion.
pub(super) fn execute_request(tool: &mut Tool, options: &AttributeArgs) -> Result<(), Failure> {
    let names = NameSelector::from_args(options)?;
    let section = section(options);
    let node = match (section, options.node.as_deref()) {
        ("nodes" | "status", None | Some("auto" | "localhost" | "")) => {
            Some(attribute_node(&mut *tool.access)?)
        }
        ("nodes" | "status", Some(name)) => Some(name.to_owned()),
        _ => None,
    };
    let name = match &names {
        NameSelector::Exact(name) => Some(name.as_str()),
        NameSelector::Pattern(_) => None,
    };
    let root = attribute::fetch(&mut *tool.access, node.as_deref(), name)?;
    let owner = node.map(|it| resolve_node(&root, &it)).transpose()?;
    // Earlier releases accept any lifetime, so an unknown one is not an error.
    if let Some(lifetime) = options.lifetime.as_deref()
        && !LIFETIMES.contains(&lifetime.to_ascii_lowercase().as_str())
    {
        tool.warn(format!(
            "--lifetime {lifetime:?} is neither reboot nor forever; using the section {section}"
        ));
    }
    if owner.is_none() && options.node.is_some() {
        tool.warn(format!("--node has no effect in the section {section}"));
    }
    let set = if options.utilization {
        AttributeSetKind::Utilization
    } else {
        AttributeSetKind::Params
    };
    // The attribute manager holds no utilization attributes.
    let transient_node = owner
        .as_ref()
        .filter(|_| section == "status" && !options.utilization)
        .map(|(uname, _)| uname.clone());
    // Only remote nodes can lack a `<node>` entry.
    let has_entry =
        |(uname, _): &(String, String)| object::find_node_element(&root, uname).is_some();
    let new_remote = !owner.as_ref().is_none_or(has_entry);
    let location =
        AttributeLocation::new(section, owner, set, options.set.clone())?.with_remote(new_remote);
    let mut found = location.find(&root);
    found.retain(|pair| {
        names.matches(&pair.name) && options.id.as_ref().is_none_or(|id| *id == pair.id)
    });
    if let (Some(uname), NameSelector::Exact(name)) = (&transient_node, &names)
        && try_attribute_manager(tool, options, uname, name, &found)?
    {
        return Ok(());
    }
    match &options.action {
        AttributeAction::Delete => delete(tool, options.quiet, &location, &names, &found),
        AttributeAction::Update(value) => update(
            tool,
            &location,
            &names,
            &found,
            options.id.as_deref(),
            value,
        ),
        AttributeAction::Query => query(tool, section, &names, &found, options),
    }
}

/// Handles a transient attribute through the attribute manager, which is the only place where
/// private attributes exist. Returns false if the caller must use the CIB instead. That is the case
/// when the tool works on a file, and when a queried value is already in the CIB.
fn try_attribute_manager(
    tool: &mut Tool,
    options: &AttributeArgs,
    uname: &str,
    name: &str,
    found: &[AttributeMatch],
) -> Result<bool, Failure> {
    let set = options.set.as_deref();
    match &options.action {
        AttributeAction::Delete => {
            attribute_manager::set(&mut *tool.access, uname, name, None, set)
        }
        AttributeAction::Update(value) => {
            attribute_manager::set(&mut *tool.access, uname, name, Some(value), set)
        }
        AttributeAction::Query if found.is_empty() => {
            match attribute_manager::get(&mut *tool.access, uname, name) {
                Some(value) => {
                    print_value(tool, "status", name, &value, options)?;
                    Ok(true)
                }
                None => Ok(false),
            }
        }
        AttributeAction::Query => Ok(false),
    }
}

fn query(
    tool: &mut Tool,
    section: &str,
    names: &NameSelector,
    found: &[AttributeMatch],
    options: &AttributeArgs,
) -> Result<(), Failure> {
    let mut shown: Vec<(&str, &str)> = found
        .iter()
        .map(|pair| (pair.name.as_str(), pair.value.as_str()))
        .collect();
    let implied = match names {
        NameSelector::Exact(name) if shown.is_empty() && section == "crm_config" => {
            implied_property(tool, name)
        }
        _ => None,
    };
    if let (true, NameSelector::Exact(name), Some(default)) = (
        shown.is_empty(),
        names,
        implied.as_ref().or(options.default.as_ref()),
    ) {
        shown.push((name, default));
    }
    if shown.is_empty() {
        return Err(missing_attribute_error(options, names));
    }
    for (name, value) in shown {
        print_value(tool, section, name, value, options)?;
    }
    Ok(())
}

/// Returns a property that Pacemaker writes into its CIB, and for which clients wait.
fn implied_property(tool: &mut Tool, name: &str) -> Option<String> {
    let mut cluster = || cluster_status(&mut *tool.access).ok();
    match name {
        "dc-version" => cluster().map(|_| env!("CARGO_PKG_VERSION").to_owned()),
        "cluster-infrastructure" => cluster().map(|_| "systole".to_owned()),
        "cluster-name" => cluster().map(|it| it.name),
        _ => None,
    }
}

fn print_value(
    tool: &mut Tool,
    section: &str,
    name: &str,
    value: &str,
    options: &AttributeArgs,
) -> Result<(), Failure> {
    tool.element(
        Element::new("attribute")
            .with("name", name)
            .with("value", value)
            .with("scope", section),
    );
    if options.quiet {
        tool.line(value)
    } else {
        tool.line(&format!("scope={section}  name={name} value={value}"))
    }
}

fn missing_attribute_error(options: &AttributeArgs, names: &NameSelector) -> Failure {
    let name = match names {
        NameSelector::Exact(name) => name,
        NameSelector::Pattern(_) => options.pattern.as_deref().unwrap_or_default(),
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
    location: &AttributeLocation,
    names: &NameSelector,
    found: &[AttributeMatch],
    id: Option<&str>,
    value: &str,
) -> Result<(), Failure> {
    let NameSelector::Exact(name) = names else {
        for pair in found {
            tool.access.write(location.update_command(pair, value))?;
        }
        return Ok(());
    };
    print_ambiguous_matches(tool, name, found)?;
    attribute::set(&mut *tool.access, location, found, name, id, value)
}

fn delete(
    tool: &mut Tool,
    quiet: bool,
    location: &AttributeLocation,
    names: &NameSelector,
    found: &[AttributeMatch],
) -> Result<(), Failure> {
    let to_delete: Vec<&AttributeMatch> = match names {
        NameSelector::Exact(name) => {
            print_ambiguous_matches(tool, name, found)?;
            attribute::single_match(name, found)?.into_iter().collect()
        }
        NameSelector::Pattern(_) => found.iter().collect(),
    };
    for pair in to_delete {
        tool.access.write(location.delete_command(pair))?;
        if quiet {
            continue;
        }
        tool.line(&format!(
            "Deleted {} {}: id={}{} name={}",
            location.section(),
            if location.is_node_location() {
                "attribute"
            } else {
                "option"
            },
            pair.id,
            location
                .named_set()
                .map(|set| format!(" set={set}"))
                .unwrap_or_default(),
            pair.name
        ))?;
    }
    Ok(())
}
