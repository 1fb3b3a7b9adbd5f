//! `attrd_updater`: manages transient attributes through the local daemon's attribute manager.
//! Without a daemon (`CIB_file`), it reads and edits the CIB directly, with no dampening and no
//! private attributes.

use std::io::{Read as _, Write as _};

use crate::{
    attributes::{Answer, Refusal, Request, Wait, Which},
    decode,
    failure::Failure,
    ops::{
        attribute::{self, known},
        attribute_manager,
        node::attribute_node,
        object,
    },
    terms::{CrmExit, NodeName, span},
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
    ('W', "wait", true),
    ('l', "lifetime", true),
    ('\0', "output-as", true),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Do {
    Update,
    Both,
    Delay,
    Query,
    Delete,
    Lines,
    Refresh,
}

#[derive(Default)]
struct Asked {
    name: Option<String>,
    pattern: Option<String>,
    node: Option<String>,
    value: Option<String>,
    command: Option<Do>,
    all: bool,
    delay: Option<String>,
    set: Option<String>,
    private: bool,
    wait: Wait,
    xml: bool,
}

/// `attrd_updater`.
pub fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let mut options = Options::new(OPTIONS, args);
    let mut asked = Asked::default();
    while let Some((option, given)) = options.next()? {
        match option {
            "help" => {
                let what = "query and change transient attributes";
                return help(tool, "attrd_updater", what, OPTIONS);
            }
            "version" => return version(tool),
            "name" => asked.name = Some(given),
            "pattern" => asked.pattern = Some(given),
            "node" => asked.node = Some(given),
            "update" => (asked.command, asked.value) = (Some(Do::Update), Some(given)),
            "update-both" => (asked.command, asked.value) = (Some(Do::Both), Some(given)),
            "update-delay" => asked.command = Some(Do::Delay),
            "query" => asked.command = Some(Do::Query),
            "delete" => asked.command = Some(Do::Delete),
            "lines" => asked.command = Some(Do::Lines),
            "refresh" => asked.command = Some(Do::Refresh),
            "all" => asked.all = true,
            "delay" => asked.delay = Some(given),
            "set" => asked.set = Some(given),
            "private" => asked.private = true,
            "wait" => asked.wait = wait(&given)?,
            "output-as" => asked.xml = given == "xml",
            _ => {}
        }
    }
    // Default to a query, as old agents expect.
    let command = asked.command.unwrap_or(Do::Query);
    if command == Do::Refresh {
        return match tool.access.live() {
            true => attribute_manager::done(attribute_manager::ask(
                &mut *tool.access,
                &Request::Refresh,
            )?),
            // A file has no pending writes.
            false => Ok(()),
        };
    }
    if tool.access.live() {
        live(tool, command, asked)
    } else {
        on_file(tool, command, asked)
    }
}

fn wait(word: &str) -> Result<Wait, Failure> {
    match word {
        // `no` also waits for the local node, to learn whether the change was accepted.
        "no" | "local" => Ok(Wait::Local),
        "cluster" => Ok(Wait::Cluster),
        other => Err(Failure::usage(format!("invalid --wait value {other:?}"))
            .cure("one of no, local, cluster")),
    }
}

fn live(tool: &mut Tool, command: Do, asked: Asked) -> Result<(), Failure> {
    let dampening_ms = match asked.delay.as_deref().map(span::parse_ms) {
        None => None,
        Some(Ok(ms)) => Some(ms),
        Some(Err(e)) => return Err(Failure::usage(format!("--delay: {e}"))),
    };
    if matches!(command, Do::Both | Do::Delay) && dampening_ms.is_none() {
        return Err(Failure::usage("no dampening delay specified").cure("specify -d SECONDS"));
    }
    let node = node_name(&asked).map(NodeName::from);
    if command == Do::Lines {
        // Waiting for a CIB write after each of hundreds of lines would be slow.
        let wait = match asked.wait {
            Wait::Written | Wait::Local => Wait::Local,
            Wait::Cluster => Wait::Cluster,
        };
        let mut done = Ok(());
        for (name, value) in lines()? {
            let update = Request::Update {
                which: Which::Name(name),
                node: node.clone(),
                value,
                dampening_ms,
                both: false,
                set_id: asked.set.clone(),
                private: asked.private,
                wait,
            };
            let answer = attribute_manager::ask(&mut *tool.access, &update)?;
            done = done.and(attribute_manager::done(answer));
        }
        return done;
    }
    let which = match (asked.name, asked.pattern) {
        (Some(name), _) => Which::Name(name),
        (None, Some(pattern)) if command != Do::Query => Which::Pattern(pattern),
        _ => return Err(nameless()),
    };
    let request = match (command, which) {
        (Do::Query, which) => {
            let name = match which {
                Which::Name(name) | Which::Pattern(name) => name,
            };
            let request = Request::Query {
                name: name.clone(),
                node,
                all: asked.all,
            };
            return match attribute_manager::ask(&mut *tool.access, &request)? {
                Answer::Values(values) => show(tool, &name, &values, asked.xml),
                Answer::Done => Ok(()),
                Answer::Refused(Refusal::Unknown(name)) => Err(missing(&name)),
                Answer::Refused(why) => Err(attribute_manager::refused(&why)),
            };
        }
        (Do::Delay, which) => Request::Dampen {
            which,
            dampening_ms: dampening_ms.unwrap_or(0),
        },
        (_, which) => Request::Update {
            which,
            node,
            value: asked.value.filter(|_| command != Do::Delete),
            dampening_ms,
            both: command == Do::Both,
            set_id: asked.set,
            private: asked.private,
            wait: asked.wait,
        },
    };
    attribute_manager::done(attribute_manager::ask(&mut *tool.access, &request)?)
}

/// Reads names and values from standard input; a name without a value is deleted.
fn lines() -> Result<Vec<(String, Option<String>)>, Failure> {
    let mut bytes = Vec::new();
    std::io::stdin().lock().read_to_end(&mut bytes)?;
    let text = decode::read("standard input", &bytes)?.text;
    let lines = text.lines().filter(|line| !line.is_empty());
    let pair = |line: &str| match line.split_once('=') {
        Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
        None => (line.to_owned(), None),
    };
    Ok(lines.map(pair).collect())
}

/// Returns the explicitly named node. Agents on remote nodes name their node.
fn node_name(asked: &Asked) -> Option<String> {
    let node = asked.node.clone();
    node.filter(|n| !matches!(n.as_str(), "" | "auto" | "localhost"))
}

fn nameless() -> Failure {
    Failure::usage("no attribute specified").cure("specify -n NAME")
}

/// One line per node. Agents `eval` it, so what a shell would expand between double quotes is escaped.
fn show(
    tool: &mut Tool,
    name: &str,
    values: &[(NodeName, String)],
    xml: bool,
) -> Result<(), Failure> {
    if xml {
        let elements = values.iter().map(|(host, value)| {
            Element::new("attribute")
                .with("name", name)
                .with("value", value)
                .with("host", host.as_str())
        });
        let whole = crate::show::xml::envelope("attrd_updater", elements, CrmExit::OK, &[]);
        write!(tool.out, "{}", crate::xml::write::pretty(&whole))?;
        return Ok(());
    }
    for (host, value) in values {
        let (name, value) = (quoted(name), quoted(value));
        writeln!(
            tool.out,
            "name=\"{name}\" host=\"{host}\" value=\"{value}\""
        )?;
    }
    Ok(())
}

fn quoted(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if matches!(c, '"' | '\\' | '$' | '`') {
            out.push('\\');
        }
        out.push(c);
    }
    out
}

fn on_file(tool: &mut Tool, command: Do, asked: Asked) -> Result<(), Failure> {
    if command == Do::Delay {
        return Ok(());
    }
    let node = node_name(&asked);
    if command == Do::Lines {
        let root = tool.access.cib()?.into_root();
        let (uname, id) = whose(tool, &root, node)?;
        for (name, value) in lines()? {
            attribute::transient(&mut *tool.access, &uname, &id, &name, value.as_deref())?;
        }
        return Ok(());
    }
    let name = asked.name.ok_or_else(nameless)?;
    let root = tool.access.cib()?.into_root();
    if command == Do::Query && asked.all {
        let status = root.child("status").into_iter();
        let states = status.flat_map(|status| status.children_named("node_state"));
        let value = |state: &Element| {
            let value = object::transient(&root, state.id()?, &name)?;
            Some((NodeName::from(state.get("uname")?), value.to_owned()))
        };
        let values: Vec<_> = states.filter_map(value).collect();
        if values.is_empty() {
            return Err(missing(&name));
        }
        return show(tool, &name, &values, asked.xml);
    }
    let (uname, id) = whose(tool, &root, node)?;
    if command == Do::Query {
        let value = object::transient(&root, &id, &name).ok_or_else(|| missing(&name))?;
        let values = [(NodeName::from(&uname), value.to_owned())];
        return show(tool, &name, &values, asked.xml);
    }
    let value = asked.value.filter(|_| command != Do::Delete);
    attribute::transient(&mut *tool.access, &uname, &id, &name, value.as_deref())
}

/// Returns the name and id of the given node, defaulting to the local one.
fn whose(
    tool: &mut Tool,
    root: &Element,
    node: Option<String>,
) -> Result<(String, String), Failure> {
    let uname = match node {
        Some(node) => node,
        None => attribute_node(&mut *tool.access)?,
    };
    known(root, &uname)
}

fn missing(name: &str) -> Failure {
    Failure::new(
        CrmExit::NO_SUCH,
        format!("Could not query value of {name}: attribute does not exist"),
    )
}
