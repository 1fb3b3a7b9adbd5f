//! `stonith_admin`: fences nodes, confirms fencing manually, queries fence devices and shows the
//! fencing history. // rules/cluster §16.11

use std::{collections::BTreeMap, time::Duration};

use crate::{
    access::{send_request, unexpected_response},
    clock,
    failure::Failure,
    fencer::{
        self, Action, Device, FencerToolRequest, Level, LevelTarget, PriorityDelay, Reply, State,
    },
    ops::{agents, facts::facts_of, node::unknown_node_error},
    rpc::{AdminRequest, AdminResponse},
    show::{DisplayOptions, FencingHistoryView, xml::text_element},
    terms::{CrmExit, DateTime, NodeName, span},
    tools::{
        option_scope::warn_about_unused,
        options::{OptionParser, help, version},
        tool::Tool,
    },
    xml::Element,
};

const OPTIONS: &[(char, &str, bool)] = &[
    ('?', "help", false),
    ('\0', "help-all", false),
    ('$', "version", false),
    ('V', "verbose", false),
    ('q', "quiet", false),
    ('l', "list", true),
    ('L', "list-registered", false),
    ('I', "list-installed", false),
    ('s', "list-targets", true),
    ('M', "metadata", false),
    ('Q', "query", true),
    ('H', "history", true),
    ('h', "last", true),
    ('K', "validate", false),
    ('R', "register", true),
    ('D', "deregister", true),
    ('r', "register-level", true),
    ('d', "deregister-level", true),
    ('F', "fence", true),
    ('U', "unfence", true),
    ('B', "reboot", true),
    ('C', "confirm", true),
    ('c', "cleanup", false),
    ('b', "broadcast", false),
    ('a', "agent", true),
    ('o', "option", true),
    ('e', "env-option", true),
    ('T', "tag", true),
    ('v', "device", true),
    ('i', "index", true),
    ('n', "as-node-id", false),
    ('t', "timeout", true),
    ('y', "delay", true),
    ('\0', "tolerance", true),
    ('\0', "output-as", true),
    ('\0', "output-to", true),
    ('\0', "text-fancy", false),
    ('\0', "html-cgi", false),
    ('\0', "html-stylesheet", true),
    ('\0', "html-title", true),
];

/// Default timeout per device. // rules/cluster §16.3
const DEFAULT_TIMEOUT_MS: u64 = 120_000;

/// The command-line options other than the command.
#[derive(Debug, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent switches of a command line"
)]
struct StonithAdminArgs {
    agent: Option<String>,
    params: BTreeMap<String, String>,
    devices: Vec<String>,
    index: u32,
    timeout_ms: u64,
    tolerance_ms: u64,
    delay: PriorityDelay,
    tag: Option<String>,
    verbose: bool,
    quiet: bool,
    cleanup: bool,
    broadcast: bool,
    by_id: bool,
}

/// Runs `stonith_admin`.
pub fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let mut parser = OptionParser::new(OPTIONS, args);
    let mut options = StonithAdminArgs {
        timeout_ms: DEFAULT_TIMEOUT_MS,
        ..StonithAdminArgs::default()
    };
    let mut command = None;
    while let Some((name, value)) = parser.next()? {
        match name {
            "help" | "help-all" => {
                return help(
                    tool,
                    "stonith_admin",
                    "fence nodes, query fence devices, show the fencing history",
                    OPTIONS,
                );
            }
            "version" => return version(tool),
            "output-as" => tool.set_output_format(&value)?,
            "output-to" => tool.redirect_output(&value)?,
            name if options.apply_option(name, &value)? => {}
            // The first command wins.
            _ => drop(command.get_or_insert((name, value))),
        }
    }
    let (command, given) =
        command.ok_or_else(|| Failure::usage("no command specified").with_hint("see --help"))?;
    warn_about_unused(tool, "stonith_admin", &[command], &parser);
    // The other commands pass the timeout to the fence device.
    let is_answered_by_daemon = matches!(
        command,
        "history" | "last" | "list-registered" | "confirm" | "register" | "deregister"
    ) || command.ends_with("-level");
    if is_answered_by_daemon && parser.given().contains(&"timeout") && options.timeout_ms > 0 {
        let timeout = Duration::from_millis(options.timeout_ms);
        tool.access.set_timeout(timeout);
    }
    match command {
        "fence" => fence(tool, &options, given, Action::Off),
        "reboot" => fence(tool, &options, given, Action::Reboot),
        "unfence" => fence(tool, &options, given, Action::On),
        "confirm" => {
            ensure_node_exists(tool, &given)?;
            confirm(tool, given)
        }
        "history" => history(tool, &options, &given),
        "last" => print_last_fenced(tool, &options, given),
        "list-registered" => {
            let names = query_names(tool, FencerToolRequest::Registered)?;
            print_names(tool, ("registered fence devices", "fence device"), names)
        }
        "list" => {
            let request = FencerToolRequest::Able(given.as_str().into(), options.timeout_ms);
            let names = query_names(tool, request)?;
            print_names(tool, ("registered fence devices", "fence device"), names)
        }
        "list-targets" => list_targets(tool, &options, &given),
        "list-installed" => {
            let names = agents::fence_agents().into_iter().collect();
            print_names(tool, ("installed fence devices", "fence device"), names)
        }
        "query" => {
            let request = FencerToolRequest::Status(given.as_str().into(), options.timeout_ms);
            let failed = |exit, why| Failure::new(exit, format!("device {given}: {why}"));
            check_reply(send_fencer_request(tool, request)?, failed)
        }
        "metadata" => {
            let agent = format!("stonith:{}", options.agent("--metadata")?);
            let (_, text) = agents::metadata(&agent)?;
            tool.cdata_element("metadata", &text);
            tool.line(text.trim_end())
        }
        "validate" => validate(tool, &options),
        "register" => {
            let device = Device {
                id: given.as_str().into(),
                agent: options.agent("--register")?,
                params: options.params,
                provides_unfencing: false,
            };
            let failed = |exit, why| Failure::new(exit, format!("Can't register {given}: {why}"));
            check_reply(
                send_fencer_request(tool, FencerToolRequest::Register(device))?,
                failed,
            )
        }
        "deregister" => {
            let request = FencerToolRequest::Deregister(given.as_str().into());
            let failed = |exit, why| Failure::new(exit, format!("Can't deregister {given}: {why}"));
            check_reply(send_fencer_request(tool, request)?, failed)
        }
        "register-level" | "deregister-level" => {
            change_topology_level(tool, options, command, &given)
        }
        other => Err(Failure::usage(format!("--{other} is not a command"))),
    }
}

impl StonithAdminArgs {
    /// Applies an option. Returns false if `name` is a command rather than an option.
    fn apply_option(&mut self, name: &str, value: &str) -> Result<bool, Failure> {
        let ms = |value: &str| {
            let to_failure =
                |_| Failure::usage(format!("--{name} {value}: expected a time such as 60s"));
            span::parse_ms(value).map_err(to_failure)
        };
        match name {
            "agent" => self.agent = Some(value.to_owned()),
            "option" => {
                let pair = value.split_once('=').filter(|(name, _)| !name.is_empty());
                let (name, value) = pair.ok_or_else(|| {
                    Failure::usage(format!("Invalid option: -o {value}"))
                        .with_hint("use -o NAME=VALUE")
                })?;
                self.params.insert(name.to_owned(), value.to_owned());
            }
            "env-option" => {
                let found = std::env::var(format!("OCF_RESKEY_{value}"));
                let found = found.map_err(|_| {
                    let text = format!("Invalid option: -e {value}");
                    Failure::usage(text).with_hint(format!("set OCF_RESKEY_{value}"))
                })?;
                self.params.insert(value.to_owned(), found);
            }
            "device" => self.devices.push(value.to_owned()),
            // Turn a non-numeric index into an invalid level instead of failing here. The error is
            // then reported later, when it can name the fencing target.
            "index" => self.index = value.parse().unwrap_or(u32::MAX),
            "timeout" => self.timeout_ms = ms(value)?,
            "tolerance" => self.tolerance_ms = ms(value)?,
            "delay" => {
                self.delay = match value.trim() {
                    "-1" => PriorityDelay::Disabled,
                    value => match ms(value)? {
                        0 => PriorityDelay::None,
                        ms => PriorityDelay::Add(ms),
                    },
                }
            }
            "tag" => self.tag = Some(value.to_owned()),
            "verbose" => self.verbose = true,
            "quiet" => self.quiet = true,
            "cleanup" => self.cleanup = true,
            "broadcast" => self.broadcast = true,
            "as-node-id" => self.by_id = true,
            "html-cgi" | "html-stylesheet" | "html-title" => {
                let text = format!("--{name} is not supported: this tool has no HTML output");
                return Err(Failure::usage(text).with_hint(
                    "crm_mon --output-as=html --fence-history shows the fencing history",
                ));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn agent(&self, command: &str) -> Result<String, Failure> {
        self.agent.clone().ok_or_else(|| {
            Failure::usage(format!("{command} needs an agent")).with_hint("specify --agent=AGENT")
        })
    }
}

fn send_fencer_request(tool: &mut Tool, request: FencerToolRequest) -> Result<Reply, Failure> {
    send_request(&mut *tool.access, request)
}

/// Converts a fencer reply to success, or to an error with its exit code.
fn check_reply(reply: Reply, failed: impl Fn(CrmExit, String) -> Failure) -> Result<(), Failure> {
    match reply {
        Reply::NoDevice(_) => Err(failed(CrmExit::NO_SUCH, "No such device".into())),
        Reply::Failed(why) => Err(failed(failure_exit_code(&why), failure_text(&why))),
        Reply::Done | Reply::Names(_) | Reply::History(_) => Ok(()),
    }
}

/// Whether there was no usable device.
fn lacks_device(why: &fencer::Failure) -> bool {
    match why {
        fencer::Failure::NoDevice(_) | fencer::Failure::CannotRun(_) => true,
        // When all topology levels have failed, the cause is only available as text.
        fencer::Failure::Failed(text) => text.contains("(no node can use device '"),
        _ => false,
    }
}

fn failure_exit_code(why: &fencer::Failure) -> CrmExit {
    match why {
        why if lacks_device(why) => CrmExit::NO_SUCH,
        fencer::Failure::TimedOut(_) => CrmExit::TIMEOUT,
        _ => CrmExit::ERROR,
    }
}

/// Formats a fencer failure; clients match on the first words.
fn failure_text(why: &fencer::Failure) -> String {
    match why {
        why if lacks_device(why) => format!("No such device ({why})"),
        fencer::Failure::TimedOut(_) => format!("Timer expired ({why})"),
        why => format!("No data available ({why})"),
    }
}

fn fence(
    tool: &mut Tool,
    options: &StonithAdminArgs,
    node: String,
    action: Action,
) -> Result<(), Failure> {
    ensure_node_exists(tool, &node)?;
    let request = FencerToolRequest::Fence {
        target: NodeName::from(node.as_str()),
        action,
        timeout_ms: options.timeout_ms,
        delay: options.delay,
        tolerance_ms: options.tolerance_ms,
        client: options.tag.clone().unwrap_or_else(|| {
            // The client name format of Pacemaker's tools.
            format!("stonith_admin.{}", std::process::id())
        }),
    };
    let verb = if action == Action::On {
        "unfence"
    } else {
        "fence"
    };
    let failed = |exit, why| Failure::new(exit, format!("Couldn't {verb} {node}: {why}"));
    check_reply(send_fencer_request(tool, request)?, failed)
}

/// Fails if the node is unknown.
fn ensure_node_exists(tool: &mut Tool, node: &str) -> Result<(), Failure> {
    let cib = tool.access.cib()?;
    let facts = facts_of(&cib);
    let mut nodes = facts.nodes.iter();
    if nodes.any(|known| known.name.as_str().eq_ignore_ascii_case(node)) {
        Ok(())
    } else {
        Err(unknown_node_error(cib.root(), node))
    }
}

fn confirm(tool: &mut Tool, node: String) -> Result<(), Failure> {
    match tool.access.ask(AdminRequest::Confirm { node })? {
        AdminResponse::Done => Ok(()),
        AdminResponse::Text(text) => tool.line(text.trim_end()),
        AdminResponse::Failed { exit, message } => Err(Failure::new(exit, message)),
        other => Err(unexpected_response(&other)),
    }
}

fn query_names(tool: &mut Tool, request: FencerToolRequest) -> Result<Vec<String>, Failure> {
    match send_fencer_request(tool, request)? {
        Reply::Names(names) => Ok(names),
        other => {
            check_reply(other, Failure::new)?;
            Ok(Vec::new())
        }
    }
}

/// `-s`: lists the nodes that a device can fence.
fn list_targets(tool: &mut Tool, options: &StonithAdminArgs, device: &str) -> Result<(), Failure> {
    let failed = |exit, why| Failure::new(exit, format!("Couldn't list targets: {why}"));
    let request = FencerToolRequest::Targets(device.into(), options.timeout_ms);
    let Reply::Names(names) = send_checked(tool, request, failed)? else {
        return Err(failed(CrmExit::ERROR, "No data available".into()));
    };
    print_names(tool, ("fence targets", "fence target"), names)
}

/// Sends a request and converts a failure reply to an error.
fn send_checked(
    tool: &mut Tool,
    request: FencerToolRequest,
    failed: impl Fn(CrmExit, String) -> Failure,
) -> Result<Reply, Failure> {
    let reply = send_fencer_request(tool, request)?;
    check_reply(reply.clone(), failed)?;
    Ok(reply)
}

/// Prints names and their count.
fn print_names(
    tool: &mut Tool,
    (title, noun): (&str, &str),
    names: Vec<String>,
) -> Result<(), Failure> {
    for name in &names {
        tool.line(name)?;
    }
    print_count(tool, noun, names.len())?;
    let what = (noun == "fence device").then_some("device");
    tool.element(
        Element::new("list")
            .with("name", title)
            .with("count", names.len().to_string())
            .with_children(
                names
                    .iter()
                    .map(|name| text_element("item", name).with_some("name", what)),
            ),
    );
    Ok(())
}

fn print_count(tool: &mut Tool, noun: &str, number: usize) -> Result<(), Failure> {
    let s = if number == 1 { "" } else { "s" };
    tool.line(&format!("{number} {noun}{s} found"))
}

/// `-r`, `-d`: adds or removes fencing topology levels at run time, without changing the CIB.
fn change_topology_level(
    tool: &mut Tool,
    options: StonithAdminArgs,
    command: &str,
    given: &str,
) -> Result<(), Failure> {
    let target = match (given.strip_prefix('@'), given.split_once('=')) {
        (Some(pattern), _) => LevelTarget::Pattern(pattern.to_owned()),
        (None, Some((name, value))) => LevelTarget::Attribute(name.to_owned(), value.to_owned()),
        (None, None) => LevelTarget::Node(given.to_owned()),
    };
    let register = command == "register-level";
    let (verb, min_index) = if register {
        ("register", 1)
    } else {
        ("unregister", 0)
    };
    let index = options.index;
    let failed = |exit, why: String| {
        let text = format!("Can't {verb} topology level {index} for {given}: {why}");
        Failure::new(exit, text).with_hint("use --index=LEVEL with a level from 1 to 9")
    };
    if !(min_index..=9).contains(&index) {
        return Err(failed(CrmExit::SOFTWARE, "Invalid argument".into()));
    }
    let request = if register {
        let devices = options.devices.iter().flat_map(|words| words.split(','));
        FencerToolRequest::Level(Level {
            target,
            index,
            devices: devices.map(|device| device.trim().into()).collect(),
        })
    } else {
        FencerToolRequest::Unlevel(target, index)
    };
    check_reply(send_fencer_request(tool, request)?, failed)
}

/// `-K`: validates the parameters with the agent.
fn validate(tool: &mut Tool, options: &StonithAdminArgs) -> Result<(), Failure> {
    let agent = options.agent("--validate")?;
    let installed = agents::fence_agents().contains(&agent);
    let result = if installed {
        let device = options.devices.first().map_or("validate", String::as_str);
        agents::validate_fence_agent(device, &agent, &options.params, options.timeout_ms)?
    } else {
        (Err(format!("Agent {agent} not found")), String::new())
    };
    let (valid, output) = (result.0 == Ok(0), result.1.trim().to_owned());
    let verb = if valid { "succeeded" } else { "failed" };
    let output = match &result.0 {
        Err(why) => why.clone(),
        Ok(_) => output,
    };
    if !options.quiet {
        tool.line(&format!("Validation of {agent} {verb}"))?;
        if !output.is_empty() {
            tool.line(&output)?;
        }
    }
    let code = if valid { "0" } else { "1" };
    let mut command = Element::new("command").with("code", code);
    if !output.is_empty() {
        command.push(text_element("output", &output).with("source", "stderr"));
    }
    tool.element(
        Element::new("validate")
            .with("agent", &agent)
            .with("valid", valid.to_string())
            .with_children([command]),
    );
    if valid {
        return Ok(());
    }
    // The error has already been printed.
    let exit = if installed {
        CrmExit::ERROR
    } else {
        CrmExit::NO_SUCH
    };
    Err(Failure::new(exit, ""))
}

/// `-H`: the fencing history.
fn history(tool: &mut Tool, options: &StonithAdminArgs, node: &str) -> Result<(), Failure> {
    let all = node == "*" || node.is_empty();
    if options.cleanup {
        if !options.quiet {
            tool.line(&format!("cleaning up fencing-history for node {node}"))?;
        }
        let target = (!all).then(|| NodeName::from(node));
        let failed = |exit, why| Failure::new(exit, format!("Can't clean up the history: {why}"));
        return check_reply(
            send_fencer_request(tool, FencerToolRequest::Cleanup(target))?,
            failed,
        );
    }
    if options.broadcast && !options.quiet {
        tool.line("gather fencing-history from all nodes")?;
    }
    let of_node = fetch_history(tool, options.broadcast)?
        .only(|record| all || record.target.as_str().eq_ignore_ascii_case(node));
    let display = display_options();
    // Text output shows only the last success unless verbose; XML includes everything.
    let shown = if options.verbose {
        of_node.clone()
    } else {
        of_node.reduced().only(|record| record.state == State::Done)
    };
    for record in shown.records() {
        let text = match record.completed_ms {
            Some(ms) if options.quiet => (ms / 1000).to_string(),
            _ => shown.line(record, &display),
        };
        tool.line(&text)?;
    }
    print_count(tool, "event", shown.records().len())?;
    let events: Vec<Element> = of_node.events(&display).collect();
    tool.element(
        Element::new("list")
            .with("name", "fencing history")
            .with("count", events.len().to_string())
            .with_children(events),
    );
    Ok(())
}

fn display_options() -> DisplayOptions {
    DisplayOptions {
        utc_offset_s: clock::utc_offset_s(clock::wall_s()),
        ..DisplayOptions::default()
    }
}

fn fetch_history(tool: &mut Tool, gather: bool) -> Result<FencingHistoryView, Failure> {
    match send_fencer_request(tool, FencerToolRequest::History { gather })? {
        Reply::History(records) => Ok(FencingHistoryView::new(records)),
        other => {
            check_reply(other, Failure::new)?;
            Ok(FencingHistoryView::default())
        }
    }
}

/// `-h`: when a node was last fenced.
fn print_last_fenced(
    tool: &mut Tool,
    options: &StonithAdminArgs,
    node: String,
) -> Result<(), Failure> {
    let name = if options.by_id {
        let cib = tool.access.cib()?;
        let facts = facts_of(&cib);
        let mut nodes = facts.nodes.iter();
        let found = nodes.find(|known| *known.id == *node);
        found.map_or(node, |known| known.name.to_string())
    } else {
        node
    };
    let of_node = fetch_history(tool, false)?.only(|record| {
        record.state == State::Done
            && record.action.kills()
            && record.target.as_str().eq_ignore_ascii_case(&name)
    });
    let newest = of_node.records().first();
    let Some(at_ms) = newest.and_then(|record| record.completed_ms) else {
        return tool.line(&format!("Node {name} has never been fenced"));
    };
    let at_s = at_ms / 1000;
    let when = DateTime::from_epoch(at_s).at_offset(clock::utc_offset_s(at_s));
    let when = when.ctime();
    tool.line(&format!("Node {name} last fenced at: {when}"))?;
    tool.element(
        Element::new("last-fenced")
            .with("target", &name)
            .with("when", &when),
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topology_without_usable_device_exits_with_no_such() {
        let exit = |cause: &str| {
            let text = format!("All topology levels failed ({cause})");
            failure_exit_code(&fencer::Failure::Failed(text))
        };
        assert_eq!(exit("no node can use device 'pdu'"), CrmExit::NO_SUCH);
        assert_eq!(exit("the agent failed"), CrmExit::ERROR);
    }
}
