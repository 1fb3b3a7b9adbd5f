//! `crm_resource`: lists, explains, moves and cleans up resources, changes single attributes, and
//! runs agents manually.
//! Inputs: the command line and the CIB.
//! Outputs: lines or elements through `cli::tools::tool`, CIB changes and daemon requests.
//! Side effects: the same as `cli`; runs local agents through the executor.

pub(super) mod agents;
use std::io::Write;

mod constraints;
mod digests;
mod force;
mod locations;
mod metadata;
mod params;
mod query;
mod why;

use crate::{
    failure::Failure,
    ops::{
        facts::{facts_of, find_resource, require_node, running_on},
        object::{self, AttributeSetKind},
        resource::{self, unknown_resource_error},
        restart,
        run_agent::{self, AgentTask},
        wait,
    },
    show,
    terms::CrmExit,
    tools::{
        options::{OptionParser, help, version},
        tool::{Format, Tool},
    },
    xml::Element,
};

const OPTIONS: &[(char, &str, bool)] = &[
    ('?', "help", false),
    ('$', "version", false),
    ('V', "verbose", false),
    ('Q', "quiet", false),
    ('r', "resource", true),
    ('N', "node", true),
    ('H', "host-uname", true),
    // Queries.
    ('L', "list", false),
    ('l', "list-raw", false),
    ('O', "list-operations", false),
    ('o', "list-all-operations", false),
    ('\0', "list-options", true),
    ('\0', "list-standards", false),
    ('\0', "list-ocf-providers", false),
    ('\0', "list-agents", true),
    ('\0', "list-ocf-alternatives", true),
    ('\0', "show-metadata", true),
    ('q', "query-xml", false),
    ('w', "query-xml-raw", false),
    ('g', "get-parameter", true),
    ('W', "locate", false),
    ('a', "constraints", false),
    ('A', "stack", false),
    ('Y', "why", false),
    // Commands.
    ('\0', "validate", false),
    ('C', "cleanup", false),
    ('R', "refresh", false),
    ('p', "set-parameter", true),
    ('d', "delete-parameter", true),
    ('M', "move", false),
    ('B', "ban", false),
    ('U', "clear", false),
    ('D', "delete", false),
    ('F', "fail", false),
    ('\0', "restart", false),
    ('\0', "wait", false),
    ('\0', "digests", false),
    ('\0', "force-demote", false),
    ('\0', "force-stop", false),
    ('\0', "force-start", false),
    ('\0', "force-promote", false),
    ('\0', "force-check", false),
    // Command arguments.
    ('e', "expired", false),
    ('u', "lifetime", true),
    ('\0', "promoted", false),
    ('\0', "master", false),
    ('\0', "recursive", false),
    ('t', "resource-type", true),
    ('v', "parameter-value", true),
    ('m', "meta", false),
    ('z', "utilization", false),
    ('\0', "element", false),
    ('n', "operation", true),
    ('I', "interval", true),
    ('\0', "class", true),
    ('\0', "agent", true),
    ('\0', "provider", true),
    ('\0', "option", true),
    ('s', "set-name", true),
    ('i', "nvpair", true),
    ('T', "timeout", true),
    ('\0', "all", false),
    ('f', "force", false),
    ('\0', "output-as", true),
    ('\0', "output-to", true),
];

/// The parsed command line.
#[derive(Debug, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent switches of a command line"
)]
struct CrmResourceArgs {
    command: &'static str,
    /// The value of the command's own option.
    given: String,
    rsc: Option<String>,
    node: Option<String>,
    value: Option<String>,
    kind: ResourceAttributeKind,
    set_id: Option<String>,
    pair_id: Option<String>,
    element_tag: Option<String>,
    lifetime: Option<String>,
    timeout_ms: Option<u64>,
    operation: Option<String>,
    interval: Option<String>,
    class: Option<String>,
    agent: Option<String>,
    provider: Option<String>,
    /// Parameter overrides from `--option NAME=VALUE` and positional `NAME=VALUE` arguments.
    pairs: Vec<(String, String)>,
    level: Option<String>,
    quiet: bool,
    force: bool,
    promoted: bool,
    recursive: bool,
    expired: bool,
    all: bool,
}

/// The kind of resource attribute to operate on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ResourceAttributeKind {
    /// Attributes in a set.
    Pairs(AttributeSetKind),
    /// Attributes of the resource's XML element.
    Element,
}

impl Default for ResourceAttributeKind {
    fn default() -> Self {
        ResourceAttributeKind::Pairs(AttributeSetKind::Params)
    }
}

/// Runs `crm_resource`.
pub fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    match parse(tool, args) {
        Ok(Some(asked)) => {
            check_agent(&asked)?;
            dispatch(tool, &asked)
        }
        Ok(None) => Ok(()),
        Err(failure) => {
            // Report parse errors as text, since the format option itself may be invalid.
            tool.answer.format = Format::Text;
            Err(failure)
        }
    }
}

/// Parses the command line. Returns `None` after printing the help or version.
fn parse(tool: &mut Tool, args: &[String]) -> Result<Option<CrmResourceArgs>, Failure> {
    let (args, level) = extract_check_level(args);
    let mut options = OptionParser::new(OPTIONS, &args);
    let mut asked = CrmResourceArgs {
        command: "list",
        level,
        ..CrmResourceArgs::default()
    };
    while let Some((name, given)) = options.next()? {
        match name {
            "help" => {
                help(tool, "crm_resource", "show and change resources", OPTIONS)?;
                return Ok(None);
            }
            "version" => {
                version(tool)?;
                return Ok(None);
            }
            "output-as" => tool.set_output_format(&given)?,
            "output-to" => tool.redirect_output(&given)?,
            _ => apply_option(&mut asked, name, given)?,
        }
    }
    let overrides =
        matches!(asked.command, "digests" | "validate") || asked.command.starts_with("force-");
    for word in std::mem::take(&mut options.free) {
        match word.split_once('=') {
            Some((name, value)) if overrides => {
                asked.pairs.push((name.to_owned(), value.to_owned()));
            }
            _ => {
                return Err(
                    Failure::usage(format!("unexpected argument {word:?}")).cure(
                        "NAME=VALUE overrides a parameter, for --digests, --validate and --force-*",
                    ),
                );
            }
        }
    }
    Ok(Some(asked))
}

/// Extracts the optional `=LEVEL` of `--validate` and `--force-check`.
fn extract_check_level(args: &[String]) -> (Vec<String>, Option<String>) {
    let mut level = None;
    let args = args.iter().map(|word| {
        let split = word.split_once('=');
        match split {
            Some((name @ ("--validate" | "--force-check"), value)) => {
                level = Some(value.to_owned());
                name.to_owned()
            }
            _ => word.clone(),
        }
    });
    (args.collect(), level)
}

fn apply_option(
    asked: &mut CrmResourceArgs,
    name: &'static str,
    given: String,
) -> Result<(), Failure> {
    match name {
        "resource" => asked.rsc = Some(given),
        "node" | "host-uname" => asked.node = Some(given),
        "lifetime" => asked.lifetime = Some(given),
        "parameter-value" => asked.value = Some(given),
        "meta" => asked.kind = ResourceAttributeKind::Pairs(AttributeSetKind::Meta),
        "utilization" => asked.kind = ResourceAttributeKind::Pairs(AttributeSetKind::Utilization),
        "element" => asked.kind = ResourceAttributeKind::Element,
        "set-name" => asked.set_id = Some(given),
        "nvpair" => asked.pair_id = Some(given),
        "resource-type" => asked.element_tag = Some(given),
        "class" => asked.class = Some(given),
        "agent" => asked.agent = Some(given),
        "provider" => asked.provider = Some(given),
        "option" => asked.pairs.push(run_agent::parse_parameter(&given)?),
        "timeout" => {
            let wrong =
                |_| Failure::usage(format!("--timeout {given}: expected a time such as 30s"));
            asked.timeout_ms = Some(crate::terms::span::parse_ms(&given).map_err(wrong)?);
        }
        "quiet" => asked.quiet = true,
        "force" => asked.force = true,
        "promoted" | "master" => asked.promoted = true,
        "recursive" => asked.recursive = true,
        "expired" => asked.expired = true,
        "all" => asked.all = true,
        "operation" => asked.operation = Some(given),
        "interval" => asked.interval = Some(given),
        "verbose" => {}
        "list-options" => {
            metadata::check_kind(&given)?;
            asked.command = name;
            asked.given = given;
        }
        "stack" => {
            asked.command = "constraints";
            asked.recursive = true;
        }
        command => {
            asked.command = command;
            asked.given = given;
        }
    }
    Ok(())
}

/// Validates the agent options, which replace a resource in commands that run agents.
fn check_agent(asked: &CrmResourceArgs) -> Result<(), Failure> {
    let named = asked.class.is_some() || asked.agent.is_some() || asked.provider.is_some();
    if !named {
        return Ok(());
    }
    if asked.command != "validate" && !asked.command.starts_with("force-") {
        return Err(Failure::usage(
            "--class, --agent and --provider can only be used with --validate and --force-*",
        ));
    }
    if asked.rsc.is_some() {
        return Err(Failure::usage(
            "--resource can't be used with --class, --agent and --provider",
        )
        .cure("specify either a resource or an agent"));
    }
    Ok(())
}

fn dispatch(tool: &mut Tool, asked: &CrmResourceArgs) -> Result<(), Failure> {
    match asked.command {
        "list" => query::list(tool),
        "list-raw" => query::list_raw(tool),
        "list-operations" => operations(tool, asked, true),
        "list-all-operations" => operations(tool, asked, false),
        "list-options" => metadata::list_options(tool, &asked.given, asked.all),
        "list-standards" => agents::standards(tool),
        "list-ocf-providers" => agents::providers(tool),
        "list-agents" => agents::agents(tool, &asked.given),
        "list-ocf-alternatives" => agents::alternatives(tool, &asked.given),
        "show-metadata" => agents::metadata(tool, &asked.given),
        "query-xml" => query::query(tool, asked, true),
        "query-xml-raw" => query::query(tool, asked, false),
        "get-parameter" => params::get(tool, asked),
        "set-parameter" => params::set(tool, asked),
        "delete-parameter" => params::delete(tool, asked),
        "locate" => query::locate(tool, asked),
        "constraints" => constraints::show(tool, asked),
        "why" => why::show(tool, asked),
        "move" => locations::relocate(tool, asked),
        "ban" => locations::ban(tool, asked),
        "clear" => locations::clear(tool, asked),
        "delete" => delete(tool, asked),
        "digests" => digests::show(tool, asked),
        "cleanup" => run_cleanup(tool, asked, false),
        "refresh" => run_cleanup(tool, asked, true),
        "restart" => restart(tool, asked),
        "wait" => {
            let seconds = asked.timeout_ms.map_or(3600, |ms| ms.div_ceil(1000));
            wait::until_ready(&mut *tool.access, seconds)
        }
        "fail" => fail(tool, asked),
        "force-check" => force::run(tool, asked, AgentTask::Check),
        "force-start" => force::run(tool, asked, AgentTask::Start),
        "force-stop" => force::run(tool, asked, AgentTask::Stop),
        "force-promote" => force::run(tool, asked, AgentTask::Promote),
        "force-demote" => force::run(tool, asked, AgentTask::Demote),
        _ => force::run(tool, asked, AgentTask::Validate),
    }
}

/// `--list-operations` (resources that are not stopped) or `--list-all-operations`.
fn operations(tool: &mut Tool, asked: &CrmResourceArgs, active: bool) -> Result<(), Failure> {
    let cib = tool.access.cib()?;
    let facts = facts_of(&cib);
    let node = asked.node.as_deref();
    if let Some(node) = node {
        require_node(&facts, node)?;
    }
    let recorded = show::recorded_operations(&cib, &facts, asked.rsc.as_deref(), node, active);
    let mut operations = Element::new("operations");
    for (line, element) in recorded {
        tool.line(&line)?;
        operations.push(element);
    }
    if operations.has_children() {
        tool.element(operations);
    }
    Ok(())
}

fn restart(tool: &mut Tool, asked: &CrmResourceArgs) -> Result<(), Failure> {
    let id = asked.require_resource()?.to_owned();
    let facts = facts_of(&tool.access.cib()?);
    if running_on(&facts, &id).is_none() && find_resource(&facts, &id).is_some() {
        let message = format!("{id} is not running anywhere and so cannot be restarted");
        return Err(Failure::new(CrmExit::NO_SUCH, message));
    }
    match &asked.node {
        Some(node) => restart::restart_on(&mut *tool.access, &id, node),
        None => restart::restart(&mut *tool.access, &[id]),
    }
}

/// `--cleanup` and `--refresh`.
fn run_cleanup(tool: &mut Tool, asked: &CrmResourceArgs, refresh: bool) -> Result<(), Failure> {
    let (rsc, node) = (asked.rsc.as_deref(), asked.node.as_deref());
    let forgotten = match asked.operation.as_deref().filter(|_| !refresh) {
        Some(operation) => {
            let interval = asked.interval.as_deref().unwrap_or("0");
            let interval_ms = crate::terms::span::parse_ms(interval).map_err(|_| {
                Failure::usage(format!(
                    "--interval {interval}: expected a time such as 10s"
                ))
            })?;
            resource::clean_up_operation(&mut *tool.access, rsc, node, operation, interval_ms)?
        }
        None => resource::clean_up(&mut *tool.access, rsc, node, refresh)?,
    };
    match forgotten.text {
        // Plain text would corrupt the XML document.
        Some(text) if !tool.is_xml() => Ok(writeln!(tool.out, "{}", text.trim_end_matches('\n'))?),
        _ => Ok(()),
    }
}

/// `--fail`: injects a resource failure.
fn fail(tool: &mut Tool, asked: &CrmResourceArgs) -> Result<(), Failure> {
    resource::inject_failure(
        &mut *tool.access,
        asked.require_resource()?,
        asked.require_node()?,
    )
}

/// Deletes a resource from the configuration.
fn delete(tool: &mut Tool, asked: &CrmResourceArgs) -> Result<(), Failure> {
    let id = asked.require_resource()?;
    let tag = asked.element_tag.as_deref().ok_or_else(|| {
        Failure::usage("You need to specify a resource type with -t")
            .cure("-t primitive, group, clone or bundle")
    })?;
    let root = tool.access.cib()?.into_root();
    let (element, _) = object::find_resource_element(&root, id)
        .ok_or_else(|| unknown_resource_error(&root, id))?;
    if !element.is(tag) {
        // No element of that type exists, so the deletion trivially succeeds.
        if !tool.is_xml() {
            tool.error(&format!(
                "'{id}' is a {}, not a {tag}: nothing was deleted",
                element.tag()
            ));
        }
        return Ok(());
    }
    resource::delete(&mut *tool.access, id)
}

impl CrmResourceArgs {
    fn require_resource(&self) -> Result<&str, Failure> {
        let id = self.rsc.as_deref();
        id.ok_or_else(|| Failure::usage("Must supply a resource id with -r"))
    }

    fn require_node(&self) -> Result<&str, Failure> {
        let node = self.node.as_deref();
        node.ok_or_else(|| Failure::usage("Must supply a node name with -N"))
    }
}

#[cfg(test)]
mod tests;
