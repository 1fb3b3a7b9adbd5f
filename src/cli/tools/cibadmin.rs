//! `cibadmin`: queries and modifies the raw CIB. // rules/cluster §7

use std::io::{IsTerminal, Read, Write as _};

use crate::{
    cib::{Cib, Command, Flags, Op, Target, acl::Acl, patch},
    decode,
    failure::Failure,
    show::xml::text_element,
    terms::CrmExit,
    tools::{option_scope::warn_about_unused, options::OptionParser, tool::Tool},
    xml::{Element, Limits, XPath, digest, parse, write},
};

use super::drbd_handler;
use super::show_access::{self, AccessStyle};

const OPTIONS: &[(char, &str, bool)] = &[
    ('?', "help", false),
    ('$', "version", false),
    ('V', "verbose", false),
    ('Q', "query", false),
    ('C', "create", false),
    ('M', "modify", false),
    ('R', "replace", false),
    ('D', "delete", false),
    ('d', "delete-all", false),
    ('P', "patch", false),
    ('E', "erase", false),
    ('B', "bump", false),
    ('u', "upgrade", false),
    ('a', "empty", false),
    ('e', "node-path", false),
    ('5', "md5-sum", false),
    ('6', "md5-sum-versioned", false),
    ('x', "xml-file", true),
    ('X', "xml-text", true),
    ('p', "xml-pipe", false),
    ('o', "scope", true),
    ('A', "xpath", true),
    ('f', "force", false),
    ('c', "allow-create", false),
    ('\0', "score", false),
    ('n', "no-children", false),
    ('t', "timeout", true),
    ('U', "user", true),
    ('l', "local", false),
    ('s', "sync-call", false),
    ('N', "node", true),
    ('S', "show-access", false),
    ('I', "call-id", true),
    ('\0', "output-as", true),
];

const HELP: &str = "cibadmin - query and change the cluster configuration

Usage: cibadmin [COMMAND] [OPTIONS]

Commands:
  -Q, --query          Show the CIB or a part of it (the default)
  -C, --create         Create an element that does not exist yet
  -M, --modify         Merge the input into an existing element (-c: create it if missing)
  -R, --replace        Replace an existing element with the input
  -D, --delete         Remove the first match
  -d, --delete-all     Remove all matches of an XPath (needs --force)
  -P, --patch          Apply a patch
  -E, --erase          Erase the configuration (needs --force)
  -B, --bump           Increment the epoch
  -u, --upgrade        Upgrade to the latest schema (needs --force)
  -a, --empty          Print an empty CIB
  -5, --md5-sum        Print the on-disk digest of the input
  -6, --md5-sum-versioned   Print the on-the-wire digest of the input

Input:
  -x, --xml-file=FILE  Read XML from this file
  -X, --xml-text=TEXT  XML given as a string
  -p, --xml-pipe       Read XML from standard input

Target:
  -o, --scope=SECTION  Operate on this section
  -A, --xpath=PATH     Operate on the matches of this XPath

Other options:
  -?, --help           Show this help
  -$, --version        Show the version
  -f, --force          Proceed even if it is unsafe
  -c, --allow-create   With --modify: create the element if it is missing
      --score          Expand NAME++ and NAME+=N
  -n, --no-children    Show the matching element without its children
  -e, --node-path      With --xpath: show the paths of the matches
  -U, --user=USER      Apply the ACLs of this user
  -S, --show-access    With --user: annotate the CIB with the user's permissions
  -t, --timeout=TIME   How long to wait for the daemon (default: 120s)
      --output-as=FORMAT  Output format: text, xml or none
      --output-to=FILE    Write the output to this file; - is standard output
  -V, --verbose        Ignored; the tools write no debug log
  -s, --sync-call      Ignored; every call waits for its result
  -l, --local          Ignored; writes are always replicated, and an isolated node reads its own copy
  -N, --node=NODE      Ignored; every node with quorum serves the same CIB
  -I, --call-id=ID     Ignored; a call is never completed asynchronously

Examples:
  cibadmin -Q -o resources
  cibadmin --query --xpath \"//primitive[@id='vip']\"
  cibadmin -M -o constraints -X '<rsc_location id=\"l1\" rsc=\"vip\" node=\"node1\" score=\"100\"/>' -c
";

#[derive(Default)]
struct CibadminArgs {
    command: &'static str,
    file: Option<String>,
    text: Option<String>,
    pipe: bool,
    section: Option<String>,
    xpath: Option<String>,
    force: bool,
    flags: Flags,
    user: String,
    paths: bool,
    access: Option<AccessStyle>,
    schema: Option<String>,
}

/// Runs `cibadmin`.
pub fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let Some(options) = parse_args(tool, args)? else {
        return Ok(());
    };
    let dangerous = matches!(options.command, "erase" | "delete-all" | "upgrade");
    if dangerous && !options.force {
        return Err(Failure::new(
            CrmExit::UNSAFE,
            "this can destroy the configuration of the cluster",
        )
        .with_hint("use --force to proceed"));
    }
    if options.command == "erase" && (options.section.is_some() || options.xpath.is_some()) {
        return Err(Failure::usage(
            "--erase cannot be limited with --scope or --xpath: it erases the whole configuration",
        )
        .with_hint("nothing was changed; to empty a part, use --delete-all --force --xpath=PATH"));
    }
    let input = read_input(&options)?;
    match options.command {
        "empty" => {
            let mut root = Cib::empty().into_root();
            if let Some(schema) = &options.schema {
                root.set("validate-with", schema);
            }
            return output(tool, &root);
        }
        "md5-sum" | "md5-sum-versioned" => {
            let input = input.ok_or_else(missing_input)?;
            let text = if options.command == "md5-sum" {
                digest::on_disk(&input)
            } else {
                digest::v2(&input)
            };
            tool.element(Element::new("md5-sum").with("digest", &text));
            return tool.line(&text);
        }
        _ => {}
    }
    let op = match options.command {
        "create" => Op::Create,
        "modify" => Op::Modify,
        "replace" => Op::Replace,
        "delete" => Op::Delete,
        "delete-all" => Op::DeleteAll,
        "patch" => Op::Patch,
        "erase" => Op::Erase,
        "bump" => Op::Bump,
        "upgrade" => Op::Upgrade,
        _ => Op::Query,
    };
    let needs_input = matches!(op, Op::Create | Op::Modify | Op::Replace | Op::Patch)
        || matches!(op, Op::Delete | Op::DeleteAll) && options.xpath.is_none();
    if needs_input && input.is_none() {
        return Err(missing_input());
    }
    let target = match (options.xpath, options.section) {
        (Some(xpath), _) => Target::XPath(xpath),
        (None, Some(section)) => Target::Section(section),
        (None, None) => Target::Whole,
    };
    let query = op == Op::Query;
    let modify = op == Op::Modify;
    let mut input = input;
    if op == Op::Replace
        && let Some(root) = input
            .as_mut()
            .filter(|root| root.is("cib") && root.child("status").is_none())
    {
        root.push(Element::new("status"));
    }
    let given = input.clone();
    let creates = op == Op::Create;
    let mut command = Command::new(op, target, input);
    command.flags = options.flags;
    command.flags.score |= modify;
    command.origin.client = "cibadmin".to_owned();
    command.origin.user.clone_from(&options.user);
    if !query {
        // Only a terminal gets warnings.
        if std::io::IsTerminal::is_terminal(&std::io::stderr()) {
            let mistakes = crate::change::trial::probable_mistakes_in(&mut *tool.access, &command);
            tool.output.warnings.extend(mistakes);
        }
        return match (tool.access.write(command), &given) {
            (Err(failure), Some(given)) if failure.exit == CrmExit::CONFIG => {
                let file = options.file.as_deref().unwrap_or("the input");
                Err(add_line_numbers(failure, given, file))
            }
            (Err(failure), Some(given)) if creates && failure.exit == CrmExit::EXISTS => {
                output(tool, &failed_create_element(given))?;
                Err(failure)
            }
            (result, _) => result.map(|_| ()),
        };
    }
    let cib = tool.access.cib()?;
    if let (Some(style), false) = (options.access, options.user.is_empty()) {
        return show_access(tool, &cib, &command, style);
    }
    if let (true, Target::XPath(xpath)) = (options.paths, &command.target) {
        // Search only the part of the CIB that the user may read.
        let whole = Command {
            origin: command.origin.clone(),
            ..Command::new(Op::Query, Target::Whole, None)
        };
        let readable = crate::cib::query(&cib, &whole).map_err(cib_call_failure)?;
        return print_match_paths(tool, readable.as_ref().unwrap_or(cib.root()), xpath);
    }
    match crate::cib::query(&cib, &command).map_err(cib_call_failure)? {
        Some(mut result) => {
            if drbd_handler::is_caller() {
                drbd_handler::use_legacy_node_states(&mut result);
            }
            output(tool, &result)
        }
        None => Ok(()),
    }
}

/// Prints the result as a standalone document, or as text inside the XML envelope.
fn output(tool: &mut Tool, element: &Element) -> Result<(), Failure> {
    output_text(tool, &write::pretty(element))
}

fn output_text(tool: &mut Tool, text: &str) -> Result<(), Failure> {
    tool.element(text_element("output", text));
    tool.line(text.trim_end_matches('\n'))
}

/// Builds the element that the CIB manager returns for a failed create.
fn failed_create_element(input: &Element) -> Element {
    let update = Element::new("failed_update")
        .with_some("id", input.id())
        .with("object-type", input.tag())
        .with("operation", "cib_create")
        .with("reason", "File exists")
        .with_child(input.clone());
    Element::new("failed").with_child(update)
}

/// Prints the requested part of the CIB, annotated with the user's permissions.
fn show_access(
    tool: &mut Tool,
    cib: &Cib,
    command: &Command,
    style: AccessStyle,
) -> Result<(), Failure> {
    let Some(acl) = Acl::for_origin(cib, &command.origin) else {
        return output(tool, cib.root());
    };
    let (root, user) = (cib.root(), &command.origin.user);
    let mut by_root = command.clone();
    by_root.origin.user.clear();
    crate::cib::query(cib, &by_root).map_err(cib_call_failure)?;
    let index_paths = match &command.target {
        Target::Whole => vec![Vec::new()],
        Target::Section(name) => {
            let parts = ["/cib", "/cib/configuration"].map(|above| format!("{above}/{name}"));
            match match_index_paths(root, &parts.join("|"))? {
                // An unknown section name selects the whole CIB.
                none if none.is_empty() => vec![Vec::new()],
                found => found,
            }
        }
        Target::XPath(xpath) => match_index_paths(root, xpath)?,
    };
    let no_children = command.flags.no_children;
    let text = show_access::render(
        root,
        user,
        &acl.access_levels(root),
        style,
        &index_paths,
        no_children,
    );
    if style == AccessStyle::Color && !tool.is_xml() {
        return Ok(tool.out.write_styled(&text)?);
    }
    output_text(tool, &text)
}

/// Returns the index paths of an XPath's matches.
fn match_index_paths(root: &Element, xpath: &str) -> Result<Vec<Vec<usize>>, Failure> {
    let to_failure =
        |error: &dyn std::fmt::Display| Failure::usage(format!("invalid XPath {xpath:?}: {error}"));
    let parsed = XPath::parse(xpath).map_err(|error| to_failure(&error))?;
    let found = parsed.select(root).map_err(|error| to_failure(&error))?;
    Ok(found.into_iter().map(|found| found.path).collect())
}

/// Prints the paths of an XPath's matches.
fn print_match_paths(tool: &mut Tool, root: &Element, xpath: &str) -> Result<(), Failure> {
    let lines: Vec<String> = match_index_paths(root, xpath)?
        .iter()
        .map(|index_path| {
            let mut at = root;
            let mut path = patch::path_below("", root);
            for index in index_path {
                let Some(child) = at.at(&[*index]) else { break };
                path = patch::path_below(&path, child);
                at = child;
            }
            path
        })
        .collect();
    if lines.is_empty() {
        return Err(cib_call_failure(crate::cib::Error::NoSuch(
            xpath.to_owned(),
        )));
    }
    output_text(tool, &lines.join("\n"))
}

/// Extends an error with the input line numbers of the objects that it names. The error lacks them
/// because the stored CIB has no line numbers.
fn add_line_numbers(failure: Failure, input: &Element, file: &str) -> Failure {
    let named = |id: &str| failure.message.contains(&format!("id=\"{id}\""));
    let locations: Vec<String> = input
        .descendants()
        .filter(|it| it.line() > 0 && it.id().is_some_and(named))
        .map(|it| {
            let id = it.id().unwrap_or_default();
            format!("<{} id=\"{id}\"> in line {}", it.tag(), it.line())
        })
        .collect();
    if locations.is_empty() {
        return failure;
    }
    let hint = format!(
        "nothing was changed; in {file} correct {}",
        locations.join(", ")
    );
    failure.with_hint(hint)
}

fn cib_call_failure(error: crate::cib::Error) -> Failure {
    Failure::new(
        error.exit(),
        format!("CIB API call failed: {}", error.text()),
    )
    .with_hint(error.to_string())
}

fn missing_input() -> Failure {
    Failure::usage("no input specified").with_hint("use -x FILE, -X TEXT or -p")
}

fn parse_args(tool: &mut Tool, args: &[String]) -> Result<Option<CibadminArgs>, Failure> {
    let mut options = CibadminArgs {
        command: "query",
        ..CibadminArgs::default()
    };
    let mut parser = OptionParser::new(OPTIONS, args).with_optional(&["show-access", "empty"]);
    while let Some((name, value)) = parser.next()? {
        match name {
            "show-access" => options.access = Some(parse_style(parser.take_attached())?),
            "user" => options.user = value,
            "node-path" => options.paths = true,
            "output-as" => tool.set_output_format(&value)?,
            "output-to" => tool.redirect_output(&value)?,
            "help" => {
                write!(tool.out, "{HELP}")?;
                return Ok(None);
            }
            "version" => {
                writeln!(
                    tool.out,
                    "Pacemaker 3.0.2 (Systole {})",
                    env!("CARGO_PKG_VERSION")
                )?;
                return Ok(None);
            }
            "query" | "create" | "modify" | "replace" | "delete" | "delete-all" | "patch"
            | "erase" | "bump" | "upgrade" | "empty" | "md5-sum" | "md5-sum-versioned" => {
                options.command = name;
                if name == "empty" {
                    options.schema = parser.take_optional();
                }
            }
            "xml-file" => options.file = Some(value),
            "xml-text" => options.text = Some(value),
            "xml-pipe" => options.pipe = true,
            "scope" => {
                options.section = (value != "all" && value != "cib").then_some(value);
                options.xpath = None;
            }
            "xpath" => {
                options.xpath = Some(value);
                options.section = None;
            }
            "timeout" => tool.set_timeout(&value),
            "force" => options.force = true,
            "allow-create" => options.flags.can_create = true,
            "score" => options.flags.score = true,
            "no-children" => options.flags.no_children = true,
            // The help says why the other options have no effect.
            _ => {}
        }
    }
    if let Some(word) = parser.free.first() {
        return Err(Failure::usage(format!("unexpected argument {word:?}")).with_hint("see --help"));
    }
    warn_about_unused(tool, "cibadmin", &[options.command], &parser);
    if options.access.is_some() && options.user.is_empty() {
        tool.warn("--show-access has no effect without --user".to_owned());
    }
    if options.paths && options.xpath.is_none() {
        tool.warn("--node-path has no effect without --xpath".to_owned());
    }
    Ok(Some(options))
}

fn parse_style(word: Option<String>) -> Result<AccessStyle, Failure> {
    match word.as_deref() {
        None | Some("auto") if std::io::stdout().is_terminal() => Ok(AccessStyle::Color),
        None | Some("auto" | "text") => Ok(AccessStyle::Text),
        Some("color") => Ok(AccessStyle::Color),
        Some("namespace") => Ok(AccessStyle::Namespace),
        Some(other) => Err(
            Failure::usage(format!("invalid --show-access style {other:?}"))
                .with_hint("color, text, namespace or auto"),
        ),
    }
}

fn read_input(options: &CibadminArgs) -> Result<Option<Element>, Failure> {
    let bytes = if let Some(file) = &options.file {
        decode::read_file(file, Limits::CIB.bytes).map_err(|error| {
            let failure = Failure::from(error);
            Failure::new(failure.exit, format!("failed to read {file}: {failure}"))
        })?
    } else if let Some(text) = &options.text {
        text.as_bytes().to_vec()
    } else if options.pipe {
        let mut bytes = Vec::new();
        std::io::stdin()
            .lock()
            .take(Limits::CIB.bytes as u64 + 1)
            .read_to_end(&mut bytes)?;
        bytes
    } else {
        return Ok(None);
    };
    let element = parse(&bytes, &Limits::CIB).map_err(|error| {
        let from = options.file.as_deref().unwrap_or("the input");
        Failure::new(CrmExit::DATA, format!("{from} can't be read: {error}"))
            .with_hint("nothing was changed; correct it and run the command again")
    })?;
    Ok(Some(element))
}
