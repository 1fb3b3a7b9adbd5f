//! `attrd_updater`: manages transient attributes through the local daemon's attribute manager.
//! Without a daemon (`CIB_file`), it reads and edits the CIB directly, with no dampening and no
//! private attributes.

use crate::{
    attributes::{AckMode, AttributeRejection, AttributeResponse, AttributeSelector, Request},
    cib::status::node_state::NodeIdentity,
    decode,
    failure::Failure,
    ops::{
        attribute::{self, resolve_node},
        attribute_manager,
        node::attribute_node,
        object,
    },
    terms::{CrmExit, NodeName, span},
    tools::{
        option_scope::warn_about_unused,
        options::{OptionParser, help, version},
        tool::Tool,
    },
    xml::Element,
    xml::Limits,
};

const OPTIONS: &[(char, &str, bool)] = &[
    ('?', "help", false),
    ('$', "version", false),
    ('V', "verbose", false),
    ('q', "quiet", false),
    ('n', "name", true),
    ('P', "pattern", true),
    ('U', "update", true),
    ('v', "update", true),
    ('B', "update-both", true),
    ('Y', "update-delay", false),
    ('Q', "query", false),
    ('D', "delete", false),
    ('\0', "lines", false),
    ('R', "refresh", false),
    ('N', "node", true),
    ('A', "all", false),
    ('d', "delay", true),
    ('S', "set", true),
    ('s', "set", true),
    ('p', "private", false),
    ('z', "utilization", false),
    ('W', "wait", true),
    ('l', "lifetime", true),
    ('\0', "output-as", true),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum AttrdAction {
    Update,
    Both,
    Delay,
    Query,
    Delete,
    Lines,
    Refresh,
}

impl AttrdAction {
    /// Returns the long name of the option that selects this action.
    fn option_name(self) -> &'static str {
        match self {
            AttrdAction::Update => "update",
            AttrdAction::Both => "update-both",
            AttrdAction::Delay => "update-delay",
            AttrdAction::Query => "query",
            AttrdAction::Delete => "delete",
            AttrdAction::Lines => "lines",
            AttrdAction::Refresh => "refresh",
        }
    }
}

#[derive(Default)]
struct AttrdArgs {
    name: Option<String>,
    pattern: Option<String>,
    node: Option<String>,
    value: Option<String>,
    command: Option<AttrdAction>,
    all: bool,
    delay: Option<String>,
    set: Option<String>,
    private: bool,
    wait: AckMode,
    utilization: bool,
}

/// `attrd_updater`.
pub fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let mut parser = OptionParser::new(OPTIONS, args);
    let mut options = AttrdArgs::default();
    while let Some((option, given)) = parser.next()? {
        match option {
            "help" => {
                let what = "query and change transient attributes";
                return help(tool, "attrd_updater", what, OPTIONS);
            }
            "version" => return version(tool),
            "name" => options.name = Some(given),
            "pattern" => options.pattern = Some(given),
            "node" => options.node = Some(given),
            "update" => (options.command, options.value) = (Some(AttrdAction::Update), Some(given)),
            "update-both" => {
                (options.command, options.value) = (Some(AttrdAction::Both), Some(given))
            }
            "update-delay" => options.command = Some(AttrdAction::Delay),
            "query" => options.command = Some(AttrdAction::Query),
            "delete" => options.command = Some(AttrdAction::Delete),
            "lines" => options.command = Some(AttrdAction::Lines),
            "refresh" => options.command = Some(AttrdAction::Refresh),
            "all" => options.all = true,
            "delay" => options.delay = Some(given),
            "set" => options.set = Some(given),
            "private" => options.private = true,
            "wait" => options.wait = parse_wait(&given)?,
            "utilization" => options.utilization = true,
            "output-as" => tool.set_output_format(&given)?,
            "output-to" => tool.redirect_output(&given)?,
            _ => {}
        }
    }
    // Default to a query, as old agents expect.
    let command = options.command.unwrap_or(AttrdAction::Query);
    warn_about_unused(tool, "attrd_updater", &[command.option_name()], &parser);
    if command == AttrdAction::Refresh {
        return match tool.access.live() {
            true => attribute_manager::check_response(attribute_manager::send_attribute_request(
                &mut *tool.access,
                &Request::Refresh,
            )?),
            // A file has no pending writes.
            false => Ok(()),
        };
    }
    if options.utilization {
        run_on_utilization(tool, command, &options)
    } else if tool.access.live() {
        run_on_cluster(tool, command, options)
    } else {
        run_on_file(tool, command, options)
    }
}

fn parse_wait(word: &str) -> Result<AckMode, Failure> {
    match word {
        // Even `--wait=no` waits for the local node, to learn whether it accepted the change.
        "no" | "local" => Ok(AckMode::Local),
        "cluster" => Ok(AckMode::Cluster),
        other => Err(Failure::usage(format!("invalid --wait value {other:?}"))
            .with_hint("one of no, local, cluster")),
    }
}

fn run_on_cluster(
    tool: &mut Tool,
    command: AttrdAction,
    options: AttrdArgs,
) -> Result<(), Failure> {
    let dampening_ms = match options.delay.as_deref().map(span::parse_ms) {
        None => None,
        Some(Ok(ms)) => Some(ms),
        Some(Err(e)) => return Err(Failure::usage(format!("--delay: {e}"))),
    };
    if matches!(command, AttrdAction::Both | AttrdAction::Delay) && dampening_ms.is_none() {
        return Err(Failure::usage("no dampening delay specified").with_hint("specify -d SECONDS"));
    }
    let in_agent = std::env::var_os("OCF_RESKEY_CRM_meta_on_node").is_some();
    let node = match node_name(&options) {
        None if in_agent => Some(attribute_node(&mut *tool.access)?),
        node => node,
    };
    let node = node.map(NodeName::from);
    if command == AttrdAction::Lines {
        // Do not wait for CIB writes here: the input may have hundreds of lines, and waiting after
        // each would be slow.
        let wait = match options.wait {
            AckMode::Written | AckMode::Local => AckMode::Local,
            AckMode::Cluster => AckMode::Cluster,
        };
        let mut result = Ok(());
        for (name, value) in read_stdin_pairs()? {
            let update = Request::Update {
                which: AttributeSelector::Name(name),
                node: node.clone(),
                value,
                dampening_ms,
                both: false,
                set_id: options.set.clone(),
                private: options.private,
                wait,
            };
            let response = attribute_manager::send_attribute_request(&mut *tool.access, &update)?;
            result = result.and(attribute_manager::check_response(response));
        }
        return result;
    }
    let selector = match (options.name, options.pattern) {
        (Some(name), _) => AttributeSelector::Name(name),
        (None, Some(pattern)) if command != AttrdAction::Query => {
            AttributeSelector::Pattern(pattern)
        }
        _ => return Err(missing_name_error()),
    };
    let request = match (command, selector) {
        (AttrdAction::Query, selector) => {
            let name = match selector {
                AttributeSelector::Name(name) | AttributeSelector::Pattern(name) => name,
            };
            let request = Request::Query {
                name: name.clone(),
                node,
                all: options.all,
            };
            return match attribute_manager::send_attribute_request(&mut *tool.access, &request)? {
                AttributeResponse::Values(values) => show(tool, &name, &values),
                AttributeResponse::Done => Ok(()),
                AttributeResponse::Refused(AttributeRejection::Unknown(name)) => {
                    Err(missing_attribute_error(tool, &name))
                }
                AttributeResponse::Refused(why) => Err(attribute_manager::rejection_error(&why)),
            };
        }
        (AttrdAction::Delay, selector) => Request::Dampen {
            which: selector,
            dampening_ms: dampening_ms.unwrap_or(0),
        },
        (_, selector) => Request::Update {
            which: selector,
            node,
            value: options.value.filter(|_| command != AttrdAction::Delete),
            dampening_ms,
            both: command == AttrdAction::Both,
            set_id: options.set,
            private: options.private,
            wait: options.wait,
        },
    };
    attribute_manager::check_response(attribute_manager::send_attribute_request(
        &mut *tool.access,
        &request,
    )?)
}

/// Reads names and values from standard input; a name without a value is deleted.
fn read_stdin_pairs() -> Result<Vec<(String, Option<String>)>, Failure> {
    let bytes = decode::read_stdin(Limits::CIB.bytes)?;
    decode::check_size("standard input", &bytes, Limits::CIB.bytes)?;
    let text = decode::decode_plain("standard input", &bytes)?;
    let lines = text.lines().filter(|line| !line.is_empty());
    let pair = |line: &str| match line.split_once('=') {
        Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
        None => (line.to_owned(), None),
    };
    Ok(lines.map(pair).collect())
}

/// Returns the node given on the command line, if any. Agents on remote nodes pass their own node's
/// name.
fn node_name(options: &AttrdArgs) -> Option<String> {
    let node = options.node.clone();
    node.filter(|n| !matches!(n.as_str(), "" | "auto" | "localhost"))
}

fn missing_name_error() -> Failure {
    Failure::usage("no attribute specified").with_hint("specify -n NAME")
}

/// Prints one line per node. Agents `eval` the output, so characters that a shell would expand
/// between double quotes are escaped.
fn show(tool: &mut Tool, name: &str, values: &[(NodeName, String)]) -> Result<(), Failure> {
    for (host, value) in values {
        tool.element(
            Element::new("attribute")
                .with("name", name)
                .with("value", value)
                .with("host", host.as_str()),
        );
        let (name, value) = (escape_for_shell(name), escape_for_shell(value));
        tool.line(&format!(
            "name=\"{name}\" host=\"{host}\" value=\"{value}\""
        ))?;
    }
    Ok(())
}

fn escape_for_shell(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if matches!(c, '"' | '\\' | '$' | '`') {
            out.push('\\');
        }
        out.push(c);
    }
    out
}

fn run_on_file(tool: &mut Tool, command: AttrdAction, options: AttrdArgs) -> Result<(), Failure> {
    if options.private || options.delay.is_some() || options.set.is_some() {
        tool.warn("--private, --delay and --set have no effect on a CIB file".to_owned());
    }
    if command == AttrdAction::Delay {
        return Ok(());
    }
    let node = node_name(&options);
    if command == AttrdAction::Lines {
        let root = tool.access.cib()?.into_root();
        let (uname, id) = resolve_target_node(tool, &root, node)?;
        for (name, value) in read_stdin_pairs()? {
            attribute::set_transient(&mut *tool.access, &uname, &id, &name, value.as_deref())?;
        }
        return Ok(());
    }
    let name = options.name.ok_or_else(missing_name_error)?;
    let root = tool.access.cib()?.into_root();
    if command == AttrdAction::Query && options.all {
        let status = root.child("status").into_iter();
        let states = status.flat_map(|status| status.children_named("node_state"));
        let value = |state: &Element| {
            let value = object::get_transient(&root, state.id()?, &name)?;
            Some((NodeName::from(state.get("uname")?), value.to_owned()))
        };
        let values: Vec<_> = states.filter_map(value).collect();
        if values.is_empty() {
            return Err(missing_attribute_error(tool, &name));
        }
        return show(tool, &name, &values);
    }
    let (uname, id) = resolve_target_node(tool, &root, node)?;
    if command == AttrdAction::Query {
        let value = object::get_transient(&root, &id, &name)
            .ok_or_else(|| missing_attribute_error(tool, &name))?;
        let values = [(NodeName::from(&uname), value.to_owned())];
        return show(tool, &name, &values);
    }
    let value = options.value.filter(|_| command != AttrdAction::Delete);
    attribute::set_transient(&mut *tool.access, &uname, &id, &name, value.as_deref())
}

/// Returns the name and id of the given node, defaulting to the local one.
fn resolve_target_node(
    tool: &mut Tool,
    root: &Element,
    node: Option<String>,
) -> Result<(String, String), Failure> {
    let uname = match node {
        Some(node) => node,
        None => attribute_node(&mut *tool.access)?,
    };
    resolve_node(root, &uname)
}

/// Handles `--utilization` directly in the CIB, since the attribute manager holds only instance
/// attributes.
fn run_on_utilization(
    tool: &mut Tool,
    command: AttrdAction,
    options: &AttrdArgs,
) -> Result<(), Failure> {
    let simple = matches!(
        command,
        AttrdAction::Update | AttrdAction::Delete | AttrdAction::Query
    );
    if !simple
        || options.private
        || options.all
        || options.delay.is_some()
        || options.pattern.is_some()
    {
        let text = "--utilization uses the CIB directly, for one attribute of one node";
        return Err(
            Failure::usage(text).with_hint("combine it only with -n, -N, -S and one of -U, -D, -Q")
        );
    }
    let name = options.name.as_deref().ok_or_else(missing_name_error)?;
    let node = match node_name(options) {
        Some(node) => node,
        None => attribute_node(&mut *tool.access)?,
    };
    let root = attribute::fetch(&mut *tool.access, Some(&node), Some(name))?;
    let (uname, id) = resolve_node(&root, &node)?;
    if command == AttrdAction::Query {
        let Some(value) = attribute::get_transient_utilization(&root, &id, name) else {
            return Err(missing_attribute_error(tool, name));
        };
        return show(tool, name, &[(NodeName::from(&uname), value.to_owned())]);
    }
    let value = options
        .value
        .as_deref()
        .filter(|_| command == AttrdAction::Update);
    let identity = NodeIdentity::new(id, uname.as_str());
    attribute::set_transient_utilization(
        &mut *tool.access,
        &identity,
        options.set.as_deref(),
        name,
        value,
    )
}

/// Returns the error for a query that finds nothing, with the exit code of Pacemaker's tool.
fn missing_attribute_error(tool: &mut Tool, name: &str) -> Failure {
    if let Some(warning) = tool.access.doubt() {
        tool.error(&format!("attrd_updater: {warning}"));
    }
    Failure::new(
        CrmExit::CONFIG,
        format!("Could not query value of {name}: attribute does not exist"),
    )
}
