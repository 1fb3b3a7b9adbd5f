//! `crm_resource`: lists, explains, moves and cleans up resources, changes single attributes, and
//! runs agents manually.
//! Inputs: the command line and the CIB.
//! Outputs: lines or elements through `cli::tools::tool`, CIB changes and daemon requests.
//! Side effects: the same as `cli`; runs local agents through the executor.

pub(super) mod agents;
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
        facts::{facts_of, fetch_resources, find_resource, require_node, running_on},
        object::{self, AttributeSetKind},
        resource::{self, unknown_resource_error},
        restart,
        run_agent::{self, AgentTask},
        wait,
    },
    show,
    terms::CrmExit,
    tools::{
        option_scope::warn_about_unused,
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
#[derive(Debug, Clone, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent switches of a command line"
)]
struct CrmResourceArgs {
    command: &'static str,
    /// The argument of the command option, such as NAME in `--get-parameter NAME`.
    argument: String,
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
        Ok(Some(options)) => {
            check_agent(&options)?;
            dispatch(tool, &options)
        }
        Ok(None) => Ok(()),
        Err(failure) => {
            // Report parse errors as text, since the format option itself may be invalid.
            tool.output.format = Format::Text;
            Err(failure)
        }
    }
}

/// Parses the command line. Returns `None` after printing the help or version.
fn parse(tool: &mut Tool, args: &[String]) -> Result<Option<CrmResourceArgs>, Failure> {
    let (args, level) = extract_check_level(args);
    let mut parser = OptionParser::new(OPTIONS, &args);
    let mut options = CrmResourceArgs {
        command: "list",
        level,
        ..CrmResourceArgs::default()
    };
    while let Some((name, argument)) = parser.next()? {
        match name {
            "help" => {
                help(tool, "crm_resource", "show and change resources", OPTIONS)?;
                return Ok(None);
            }
            "version" => {
                version(tool)?;
                return Ok(None);
            }
            "output-as" => tool.set_output_format(&argument)?,
            "output-to" => tool.redirect_output(&argument)?,
            _ => apply_option(&mut options, name, argument)?,
        }
    }
    let overrides =
        matches!(options.command, "digests" | "validate") || options.command.starts_with("force-");
    for word in std::mem::take(&mut parser.free) {
        match word.split_once('=') {
            Some((name, value)) if overrides => {
                options.pairs.push((name.to_owned(), value.to_owned()));
            }
            _ => {
                return Err(
                    Failure::usage(format!("unexpected argument {word:?}")).with_hint(
                        "NAME=VALUE overrides a parameter, for --digests, --validate and --force-*",
                    ),
                );
            }
        }
    }
    warn_about_unused(tool, "crm_resource", &[options.command], &parser);
    if options.command == "cleanup" && options.interval.is_some() && options.operation.is_none() {
        tool.warn("--interval has no effect without --operation".to_owned());
    }
    Ok(Some(options))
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
    options: &mut CrmResourceArgs,
    name: &'static str,
    argument: String,
) -> Result<(), Failure> {
    match name {
        "resource" => options.rsc = Some(argument),
        "node" | "host-uname" => options.node = Some(argument),
        "lifetime" => options.lifetime = Some(argument),
        "parameter-value" => options.value = Some(argument),
        "meta" => options.kind = ResourceAttributeKind::Pairs(AttributeSetKind::Meta),
        "utilization" => options.kind = ResourceAttributeKind::Pairs(AttributeSetKind::Utilization),
        "element" => options.kind = ResourceAttributeKind::Element,
        "set-name" => options.set_id = Some(argument),
        "nvpair" => options.pair_id = Some(argument),
        "resource-type" => options.element_tag = Some(argument),
        "class" => options.class = Some(argument),
        "agent" => options.agent = Some(argument),
        "provider" => options.provider = Some(argument),
        "option" => options.pairs.push(run_agent::parse_parameter(&argument)?),
        "timeout" => {
            let to_failure =
                |_| Failure::usage(format!("--timeout {argument}: expected a time such as 30s"));
            options.timeout_ms = Some(crate::terms::span::parse_ms(&argument).map_err(to_failure)?);
        }
        "quiet" => options.quiet = true,
        "force" => options.force = true,
        "promoted" | "master" => options.promoted = true,
        "recursive" => options.recursive = true,
        "expired" => options.expired = true,
        "all" => options.all = true,
        "operation" => options.operation = Some(argument),
        "interval" => options.interval = Some(argument),
        "verbose" => {}
        "list-options" => {
            metadata::check_kind(&argument)?;
            options.command = name;
            options.argument = argument;
        }
        "stack" => {
            options.command = name;
            options.recursive = true;
        }
        command => {
            options.command = command;
            options.argument = argument;
        }
    }
    Ok(())
}

/// Validates `--class`, `--provider` and `--agent`. Commands that run an agent accept these options
/// instead of `--resource`.
fn check_agent(options: &CrmResourceArgs) -> Result<(), Failure> {
    let named = options.class.is_some() || options.agent.is_some() || options.provider.is_some();
    if !named {
        return Ok(());
    }
    if options.command != "validate" && !options.command.starts_with("force-") {
        return Err(Failure::usage(
            "--class, --agent and --provider can only be used with --validate and --force-*",
        ));
    }
    if options.rsc.is_some() {
        return Err(Failure::usage(
            "--resource can't be used with --class, --agent and --provider",
        )
        .with_hint("specify either a resource or an agent"));
    }
    Ok(())
}

fn dispatch(tool: &mut Tool, options: &CrmResourceArgs) -> Result<(), Failure> {
    match options.command {
        "list" => query::list(tool),
        "list-raw" => query::list_raw(tool),
        "list-operations" => operations(tool, options, true),
        "list-all-operations" => operations(tool, options, false),
        "list-options" => metadata::list_options(tool, &options.argument, options.all),
        "list-standards" => agents::standards(tool),
        "list-ocf-providers" => agents::providers(tool),
        "list-agents" => agents::agents(tool, &options.argument),
        "list-ocf-alternatives" => agents::alternatives(tool, &options.argument),
        "show-metadata" => agents::metadata(tool, &options.argument),
        "query-xml" => query::query(tool, options, true),
        "query-xml-raw" => query::query(tool, options, false),
        "get-parameter" => params::get(tool, options),
        "set-parameter" => params::set(tool, options),
        "delete-parameter" => params::delete(tool, options),
        "locate" => query::locate(tool, options),
        "constraints" | "stack" => constraints::show(tool, options),
        "why" => why::show(tool, options),
        "move" => locations::relocate(tool, options),
        "ban" => locations::ban(tool, options),
        "clear" => locations::clear(tool, options),
        "delete" => delete(tool, options),
        "digests" => digests::show(tool, options),
        "cleanup" => run_cleanup(tool, options, false),
        "refresh" => run_cleanup(tool, options, true),
        "restart" => restart(tool, options),
        "wait" => {
            let seconds = options.timeout_ms.map_or(3600, |ms| ms.div_ceil(1000));
            wait::until_ready(&mut *tool.access, seconds)
        }
        "fail" => fail(tool, options),
        "force-check" => force::run(tool, options, AgentTask::Check),
        "force-start" => force::run(tool, options, AgentTask::Start),
        "force-stop" => force::run(tool, options, AgentTask::Stop),
        "force-promote" => force::run(tool, options, AgentTask::Promote),
        "force-demote" => force::run(tool, options, AgentTask::Demote),
        _ => force::run(tool, options, AgentTask::Validate),
    }
}

/// `--list-operations` (resources that are not stopped) or `--list-all-operations`.
fn operations(tool: &mut Tool, options: &CrmResourceArgs, active: bool) -> Result<(), Failure> {
    let cib = tool.access.cib()?;
    let facts = facts_of(&cib);
    let node = options.node.as_deref();
    if let Some(node) = node {
        require_node(&facts, node)?;
    }
    let recorded = show::recorded_operations(&cib, &facts, options.rsc.as_deref(), node, active);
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

fn restart(tool: &mut Tool, options: &CrmResourceArgs) -> Result<(), Failure> {
    let id = options.require_resource()?.to_owned();
    let facts = facts_of(&fetch_resources(&mut *tool.access, &[&id])?);
    if running_on(&facts, &id).is_none() && find_resource(&facts, &id).is_some() {
        let message = format!("{id} is not running anywhere and so cannot be restarted");
        return Err(Failure::new(CrmExit::NO_SUCH, message));
    }
    let timeout_ms = options.timeout_ms.filter(|ms| *ms > 0);
    restart::restart_within(&mut *tool.access, &id, options.node.as_deref(), timeout_ms)
}

/// `--cleanup` and `--refresh`.
fn run_cleanup(tool: &mut Tool, options: &CrmResourceArgs, refresh: bool) -> Result<(), Failure> {
    let (rsc, node) = (options.rsc.as_deref(), options.node.as_deref());
    let cleanup = match options.operation.as_deref().filter(|_| !refresh) {
        Some(operation) => {
            let interval = options.interval.as_deref().unwrap_or("0");
            let interval_ms = crate::terms::span::parse_ms(interval).map_err(|_| {
                Failure::usage(format!(
                    "--interval {interval}: expected a time such as 10s"
                ))
            })?;
            resource::clean_up_operation(&mut *tool.access, rsc, node, operation, interval_ms)?
        }
        None => resource::clean_up(&mut *tool.access, rsc, node, refresh)?,
    };
    match cleanup.text {
        Some(text) => options.inform(tool, text.trim_end_matches('\n')),
        None => Ok(()),
    }
}

/// `--fail`: injects a resource failure.
fn fail(tool: &mut Tool, options: &CrmResourceArgs) -> Result<(), Failure> {
    resource::inject_failure(
        &mut *tool.access,
        options.require_resource()?,
        options.require_node()?,
    )
}

/// Deletes a resource from the configuration.
fn delete(tool: &mut Tool, options: &CrmResourceArgs) -> Result<(), Failure> {
    let id = options.require_resource()?;
    let tag = options.element_tag.as_deref().ok_or_else(|| {
        Failure::usage("You need to specify a resource type with -t")
            .with_hint("-t primitive, group, clone or bundle")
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
    /// Prints a progress message, unless `--quiet` was given.
    fn inform(&self, tool: &mut Tool, text: &str) -> Result<(), Failure> {
        match self.quiet {
            true => Ok(()),
            false => tool.line(text),
        }
    }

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
