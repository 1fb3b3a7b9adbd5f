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
        attribute::{self, Found, Place, known},
        attribute_manager,
        node::attribute_node,
        object::{self, Set},
    },
    terms::CrmExit,
    tools::{
        options::{Options, help, version},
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
pub(super) struct Asked {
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
    beginning_with(Asked::default(), tool, args)
}

/// Applies the command line on top of the presets in `asked`, then runs the request.
fn beginning_with(mut asked: Asked, tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let mut options = Options::new(OPTIONS, args).with_optional(&["promotion"]);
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
                asked.resource = options.optional().or(asked.resource);
            }
            "resource" => asked.resource = Some(value),
            "set-name" => asked.set = Some(value),
            "id" => asked.id = Some(value),
            "pattern" => asked.pattern = Some(value),
            "utilization" => asked.utilization = true,
            "list-options" => asked.list = Some(value),
            "all" => asked.all = true,
            "output-as" => tool.output_as(&value)?,
            _ => {}
        }
    }
    if let Some(word) = options.free.first() {
        return Err(Failure::usage(format!("{word:?} is not expected")).cure("see --help"));
    }
    match asked.list.take() {
        Some(kind) => list::options(tool, &kind, asked.all),
        None => one(tool, &asked),
    }
}

/// `crm_master`: the promotion score of the calling agent's resource.
pub fn master(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    // Quirk: the attribute is permanent unless `-l reboot` is given, as agents do.
    let asked = Asked {
        promotion: true,
        lifetime: Some("forever".to_owned()),
        ..Asked::default()
    };
    beginning_with(asked, tool, args)
}

/// Selects attributes by name.
enum Names {
    /// An exact name.
    One(String),
    /// A name pattern.
    Like(Regex),
}

impl Names {
    fn of(asked: &Asked) -> Result<Names, Failure> {
        if asked.promotion {
            let instance = asked.resource.clone().filter(|name| !name.is_empty());
            let instance = instance
                .or_else(|| std::env::var("OCF_RESOURCE_INSTANCE").ok())
                .filter(|name| !name.is_empty())
                .ok_or_else(|| {
                    Failure::usage("no resource specified, and OCF_RESOURCE_INSTANCE is not set")
                        .cure("say --promotion=RESOURCE")
                })?;
            return Ok(Names::One(format!("master-{instance}")));
        }
        match (&asked.pattern, &asked.name) {
            (Some(pattern), _) => Regex::new(pattern).map(Names::Like).map_err(|error| {
                Failure::usage(format!(
                    "{pattern:?} is not a valid regular expression: {error}"
                ))
            }),
            (None, Some(name)) => Ok(Names::One(name.clone())),
            // A query without a name lists all attributes.
            (None, None) if asked.query || (asked.value.is_none() && !asked.delete) => {
                Ok(Names::Like(Regex::new("").expect("it matches everything")))
            }
            (None, None) => Err(Failure::usage("no attribute specified").cure("specify -n NAME")),
        }
    }

    fn fit(&self, name: &str) -> bool {
        match self {
            Names::One(own) => own == name,
            Names::Like(pattern) => pattern.is_match(name),
        }
    }
}

/// Returns the selected section, under the name shown in the output.
fn section(asked: &Asked) -> &str {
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
pub(super) fn one(tool: &mut Tool, asked: &Asked) -> Result<(), Failure> {
    let names = Names::of(asked)?;
    let section = section(asked);
    let root = tool.access.cib()?.into_root();
    let owner = match section {
        "nodes" | "status" => {
            let name = match &asked.node {
                Some(name) if !matches!(name.as_str(), "auto" | "localhost" | "") => name.clone(),
                _ => attribute_node(&mut *tool.access)?,
            };
            Some(known(&root, &name)?)
        }
        _ => None,
    };
    let set = if asked.utilization {
        Set::Utilization
    } else {
        Set::Params
    };
    let transient_of = owner
        .as_ref()
        .filter(|_| section == "status")
        .map(|(uname, _)| uname.clone());
    // Only remote nodes can lack a node entry.
    let has_entry = |(uname, _): &(String, String)| object::node(&root, uname).is_some();
    let new_remote = !owner.as_ref().is_none_or(has_entry);
    let place = Place::new(section, owner, set, asked.set.clone())?.of_new_remote(new_remote);
    let mut found = place.find(&root);
    found.retain(|pair| names.fit(&pair.name) && asked.id.as_ref().is_none_or(|id| *id == pair.id));
    if let (Some(uname), Names::One(name)) = (&transient_of, &names)
        && managed(tool, asked, uname, name, &found)?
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
fn managed(
    tool: &mut Tool,
    asked: &Asked,
    uname: &str,
    name: &str,
    found: &[Found],
) -> Result<bool, Failure> {
    let set = asked.set.as_deref();
    match (&asked.value, asked.delete) {
        (_, true) => attribute_manager::set(&mut *tool.access, uname, name, None, set),
        (Some(value), false) if !asked.query => {
            attribute_manager::set(&mut *tool.access, uname, name, Some(value), set)
        }
        _ if found.is_empty() => match attribute_manager::get(&mut *tool.access, uname, name) {
            Some(value) => {
                said(tool, "status", name, &value, asked)?;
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
    names: &Names,
    found: &[Found],
    asked: &Asked,
) -> Result<(), Failure> {
    let mut shown: Vec<(&str, &str)> = found
        .iter()
        .map(|pair| (pair.name.as_str(), pair.value.as_str()))
        .collect();
    if let (true, Names::One(name), Some(default)) = (shown.is_empty(), names, &asked.default) {
        shown.push((name, default));
    }
    if shown.is_empty() {
        return Err(no_attribute(asked, names));
    }
    for (name, value) in shown {
        said(tool, section, name, value, asked)?;
    }
    Ok(())
}

fn said(
    tool: &mut Tool,
    section: &str,
    name: &str,
    value: &str,
    asked: &Asked,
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

fn no_attribute(asked: &Asked, names: &Names) -> Failure {
    let name = match names {
        Names::One(name) => name,
        Names::Like(_) => asked.pattern.as_deref().unwrap_or_default(),
    };
    Failure::new(
        CrmExit::NO_SUCH,
        format!(
            "Error performing operation: No such device or address (attribute not found: {name})"
        ),
    )
}

fn tell_doubles(tool: &mut Tool, name: &str, found: &[Found]) -> Result<(), Failure> {
    let lines = attribute::doubles(name, found);
    lines.iter().try_for_each(|line| tool.line(line))
}

fn update(
    tool: &mut Tool,
    place: &Place,
    names: &Names,
    found: &[Found],
    id: Option<&str>,
    value: &str,
) -> Result<(), Failure> {
    let Names::One(name) = names else {
        for pair in found {
            tool.access.write(place.update(pair, value))?;
        }
        return Ok(());
    };
    tell_doubles(tool, name, found)?;
    attribute::set(&mut *tool.access, place, found, name, id, value)
}

fn delete(
    tool: &mut Tool,
    quiet: bool,
    place: &Place,
    names: &Names,
    found: &[Found],
) -> Result<(), Failure> {
    let gone: Vec<&Found> = match names {
        Names::One(name) => {
            tell_doubles(tool, name, found)?;
            attribute::single(name, found)?.into_iter().collect()
        }
        Names::Like(_) => found.iter().collect(),
    };
    for pair in gone {
        tool.access.write(place.delete(pair))?;
        if quiet {
            continue;
        }
        tool.line(&format!(
            "Deleted {} {}: id={}{} name={}",
            place.section(),
            if place.of_a_node() {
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
