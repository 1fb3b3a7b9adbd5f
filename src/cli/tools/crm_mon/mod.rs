//! `crm_mon`: cluster status as text, XML or HTML, once or continuously.
//! // rules/simulation §14 to §16
//! Inputs: the options of Pacemaker's tool, and a CIB.
//! Outputs: one status page, or a series of them.
//! Side effects: the output file and the terminal.

mod external;
mod keys;

use std::{
    io::IsTerminal,
    io::Write,
    path::{Path, PathBuf},
    time::Duration,
};

use self::keys::KeyAction;
use crate::{
    access,
    failure::Failure,
    out::OutputWriter,
    process,
    show::{
        self, FencingHistoryView,
        monitor::{
            HtmlHead, MonitorFormat, MonitorOptions, RenderedStatus, SectionChange, Sections,
        },
    },
    terminal::{self, keyboard::Keyboard},
    terms::{CrmExit, span},
    tools::{
        options::{OptionParser, help, version},
        tool::Tool,
    },
    xml::{Element, write},
};

const OPTIONS: &[(char, &str, bool)] = &[
    ('?', "help", false),
    ('\0', "help-all", false),
    ('$', "version", false),
    ('V', "verbose", false),
    ('Q', "quiet", false),
    ('\0', "output-as", true),
    ('\0', "output-to", true),
    ('\0', "html-cgi", false),
    ('\0', "html-stylesheet", true),
    ('\0', "html-title", true),
    ('\0', "text-fancy", false),
    ('I', "include", true),
    ('U', "exclude", true),
    ('\0', "node", true),
    ('\0', "resource", true),
    ('n', "group-by-node", false),
    ('r', "inactive", false),
    ('f', "failcounts", false),
    ('o', "operations", false),
    ('t', "timing-details", false),
    ('c', "tickets", false),
    ('m', "fence-history", true),
    ('L', "neg-locations", true),
    ('A', "show-node-attributes", false),
    ('D', "hide-headers", false),
    ('\0', "hide-summary", false),
    ('R', "show-detail", false),
    ('\0', "show-description", false),
    ('b', "brief", false),
    ('j', "pending", false),
    ('s', "simple-status", false),
    ('i', "interval", true),
    ('1', "one-shot", false),
    ('d', "daemonize", false),
    ('\0', "foreground", false),
    ('p', "pid-file", true),
    ('E', "external-agent", true),
    ('e', "external-recipient", true),
    ('W', "watch-fencing", false),
    ('h', "as-html", true),
    ('X', "as-xml", false),
    ('N', "disable-ncurses", false),
    ('w', "web-cgi", false),
    ('x', "xml-file", true),
];

/// The parsed command line.
#[derive(Debug, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent switches of a command line"
)]
struct CrmMonArgs {
    look: MonitorOptions,
    output_to: Option<PathBuf>,
    interval: Option<Duration>,
    once: bool,
    daemonize: bool,
    foreground: bool,
    pid_file: Option<PathBuf>,
    /// The external agent to run for completed operations; `recipient` is passed to it.
    agent: Option<String>,
    recipient: String,
    /// Whether to run the agent for fencing events only.
    watch_fencing: bool,
}

/// Runs `crm_mon`.
pub fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let mut asked = CrmMonArgs::default();
    let words = insert_empty_values(args);
    let mut options = OptionParser::new(OPTIONS, &words);
    while let Some((name, value)) = options.next()? {
        match name {
            "help" | "help-all" => {
                return help(tool, "crm_mon", "show the state of the cluster", OPTIONS);
            }
            "version" => return version(tool),
            "xml-file" => {
                tool.access = Box::new(access::FileAccess::new(value));
                asked.once = true;
            }
            name => asked.apply_option(name, value)?,
        }
    }
    if let Some(word) = options.free.first() {
        return Err(Failure::usage(format!("unexpected argument `{word}`")).cure("see --help"));
    }
    match asked.look.form {
        MonitorFormat::Xml => tool.set_output_format("xml")?,
        MonitorFormat::Nothing => tool.set_output_format("none")?,
        _ => {}
    }
    if asked.daemonize {
        // The document goes to the file, so print none to the caller.
        tool.set_output_format("text")?;
    }
    if asked.daemonize && !asked.foreground {
        return detach(tool, &asked, args);
    }
    let xml = matches!(asked.look.form, MonitorFormat::Xml | MonitorFormat::OldXml);
    let again = asked.daemonize && asked.look.form == MonitorFormat::Xml;
    let once = asked.once || asked.look.simple || (xml && !again) || !tool.access.live();
    if let Some(path) = asked.output_to.clone().filter(|_| once) {
        tool.out = OutputWriter::to(std::fs::File::create(&path).map_err(|error| {
            let text = format!("failed to write {}: {error}", path.display());
            Failure::new(CrmExit::CANNOT_CREATE, text)
        })?);
    }
    if once {
        return print_once(tool, &asked);
    }
    refresh_loop(tool, &mut asked)
}

/// Inserts an empty value after `-m`, `-L` and their long forms if none follows, since the option
/// parser requires one.
fn insert_empty_values(args: &[String]) -> Vec<String> {
    let mut words = Vec::with_capacity(args.len());
    let mut rest = args.iter().peekable();
    while let Some(word) = rest.next() {
        words.push(word.clone());
        let long = matches!(word.as_str(), "--fence-history" | "--neg-locations");
        let flags = word
            .strip_prefix('-')
            .filter(|flags| !flags.starts_with('-'));
        let short = flags.is_some_and(|flags| {
            let mut before = flags.chars();
            let last = before.next_back();
            matches!(last, Some('m' | 'L')) && before.all(is_switch)
        });
        let follows = rest.peek().is_some_and(|next| !next.starts_with('-'));
        if (long || short) && !follows {
            words.push(String::new());
        }
    }
    words
}

fn is_switch(flag: char) -> bool {
    let known = OPTIONS.iter().find(|(short, ..)| *short == flag);
    known.is_some_and(|(.., value)| !value)
}

impl CrmMonArgs {
    fn apply_option(&mut self, name: &str, value: String) -> Result<(), Failure> {
        let wanted = &mut self.look.wanted;
        let add = SectionChange::Add;
        match name {
            "output-as" => {
                self.look.form = match value.as_str() {
                    "console" => MonitorFormat::Console,
                    "text" => MonitorFormat::Text,
                    "html" => MonitorFormat::Html,
                    "xml" => MonitorFormat::Xml,
                    "none" => MonitorFormat::Nothing,
                    other => {
                        let text = format!("unknown output format `{other}`");
                        return Err(Failure::usage(text)
                            .cure("--output-as=console, text, html, xml or none"));
                    }
                }
            }
            "output-to" => {
                self.output_to = (value != "-").then(|| PathBuf::from(value));
            }
            "as-html" => {
                self.look.form = MonitorFormat::Html;
                self.output_to = Some(PathBuf::from(value));
            }
            "as-xml" => self.look.form = MonitorFormat::OldXml,
            "disable-ncurses" => self.look.form = MonitorFormat::Text,
            "web-cgi" => {
                self.look.form = MonitorFormat::Html;
                self.look.head.cgi = true;
                self.once = true;
            }
            "html-cgi" => self.look.head.cgi = true,
            "html-stylesheet" => self.look.head.stylesheet = Some(value),
            "html-title" => self.look.head.title = Some(value),
            "include" => self.look.changes.push(SectionChange::Include(value)),
            "exclude" => self.look.changes.push(SectionChange::Exclude(value)),
            "node" => self.look.node = Some(value),
            "resource" => self.look.rsc = Some(value),
            "group-by-node" => wanted.by_node = true,
            "inactive" => wanted.inactive = true,
            "brief" => wanted.brief = true,
            "show-detail" => self.look.detail(),
            "show-description" => wanted.descriptions = true,
            "failcounts" => self.look.changes.push(add(Sections::FAILCOUNTS)),
            "operations" => self.look.operations(),
            "timing-details" => self.look.timing(),
            "tickets" => self.look.changes.push(add(Sections::TICKETS)),
            "neg-locations" => {
                self.look.ban_prefix = value;
                self.look.changes.push(add(Sections::BANS));
            }
            "show-node-attributes" => self.look.changes.push(add(Sections::ATTRIBUTES)),
            "hide-headers" | "hide-summary" => {
                self.look
                    .changes
                    .push(SectionChange::Exclude("summary".into()));
            }
            "quiet" => self
                .look
                .changes
                .push(SectionChange::Exclude("times".into())),
            "fence-history" => self.set_fence_history(&value)?,
            "one-shot" => self.once = true,
            "simple-status" => self.look.simple = true,
            "interval" => {
                let ms = span::parse_ms(&value).map_err(|_| {
                    Failure::usage(format!("`{value}` is not a valid interval"))
                        .cure("use for example 5, 500ms, 2min or PT10S")
                })?;
                self.interval = Some(Duration::from_millis(ms.max(100)));
            }
            "daemonize" => self.daemonize = true,
            "foreground" => self.foreground = true,
            "pid-file" => self.pid_file = Some(PathBuf::from(value)),
            "external-agent" => self.agent = Some(value),
            "external-recipient" => self.recipient = value,
            "watch-fencing" => self.watch_fencing = true,
            // `pending`, `verbose` and `text-fancy` have no effect.
            _ => {}
        }
        Ok(())
    }

    fn set_fence_history(&mut self, level: &str) -> Result<(), Failure> {
        self.look.all_fencing = level == "3";
        self.look.changes.push(match level {
            "0" => SectionChange::Exclude("fencing".into()),
            "1" => SectionChange::Add(Sections::FENCING_FAILED | Sections::FENCING_PENDING),
            "" | "2" | "3" => SectionChange::Include("fencing".into()),
            other => {
                let text = format!("invalid fence history level `{other}`");
                return Err(Failure::usage(text).cure("--fence-history=0, 1, 2 or 3"));
            }
        });
        Ok(())
    }
}

/// Fetches and prints the status once.
fn print_once(tool: &mut Tool, asked: &CrmMonArgs) -> Result<(), Failure> {
    let (cib, cluster) = tool.access.whole()?;
    match asked.look.page(&cib, cluster.as_ref(), &asked.look.head)? {
        RenderedStatus::Text(text) => write!(tool.out, "{text}")?,
        RenderedStatus::Elements(elements) => elements.into_iter().for_each(|it| tool.element(it)),
    }
    Ok(())
}

/// Default refresh interval.
const DEFAULT_REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// Polling interval with an external agent; short, so that an operation is seen before another
/// replaces it in the history.
const AGENT_INTERVAL: Duration = Duration::from_millis(500);

/// Refreshes the status periodically, redrawing the terminal or replacing the output file.
fn refresh_loop(tool: &mut Tool, asked: &mut CrmMonArgs) -> Result<(), Failure> {
    let pause = match asked.agent {
        Some(_) => AGENT_INTERVAL,
        None => asked.interval.unwrap_or(DEFAULT_REFRESH_INTERVAL),
    };
    let mut watch = asked
        .agent
        .as_ref()
        .map(|agent| external::ExternalNotifier::new(agent, &asked.recipient, asked.watch_fencing));
    let terminal = asked.look.form == MonitorFormat::Console
        && asked.output_to.is_none()
        && std::io::stdout().is_terminal();
    if let Some(path) = &asked.pid_file {
        access::store_atomically(path, &format!("{}\n", std::process::id()))?;
    }
    let mut head = HtmlHead {
        refresh_s: asked.output_to.as_ref().map(|_| pause.as_secs().max(1)),
        title: asked.look.head.title.clone(),
        stylesheet: asked.look.head.stylesheet.clone(),
        cgi: asked.look.head.cgi,
    };
    let mut known = false;
    let keyboard = terminal.then(Keyboard::open);
    loop {
        let text = match render_once(tool, asked, &head, &mut watch) {
            Ok(text) => text,
            // A failure on the first poll is an error; after that, the cluster may come back.
            Err(failure) if !known => return Err(failure),
            Err(failure) if asked.look.form == MonitorFormat::Xml => {
                wrap_in_envelope(tool, Vec::new(), failure.exit, &[failure.message])
            }
            Err(failure) => format!("Not connected to CIB: {failure}\n"),
        };
        known = true;
        head.cgi = false;
        match &asked.output_to {
            Some(path) => store_page(path, &text)?,
            None if terminal => {
                tool.out.write_styled(&terminal::redraw_sequence(&text))?;
            }
            None => writeln!(tool.out, "{text}")?,
        }
        tool.out.flush()?;
        let Some(keyboard) = &keyboard else {
            std::thread::sleep(pause);
            continue;
        };
        let mut pressed = keyboard.wait_for_key(pause).map(KeyAction::from_byte);
        if pressed == Some(KeyAction::Help) {
            tool.out
                .write_styled(&format!("\x1b[H\x1b[J{}", keys::help()))?;
            tool.out.flush()?;
            pressed = keyboard
                .wait_for_key(Duration::from_secs(3600))
                .map(KeyAction::from_byte);
        }
        match pressed {
            Some(KeyAction::Quit) => return Ok(()),
            Some(KeyAction::Toggle(key)) => {
                keys::toggle(key, &mut asked.look.wanted, &mut asked.look.changes)?;
            }
            _ => {}
        }
    }
}

/// Replaces the output file, keeping its mode. A new file gets its mode from the umask, so that a
/// web server can read it.
fn store_page(path: &Path, text: &str) -> Result<(), Failure> {
    // The file usually exists; the replacement reports any other error.
    let _ = std::fs::File::create_new(path);
    access::store_atomically(path, text)
}

fn render_once(
    tool: &mut Tool,
    asked: &CrmMonArgs,
    head: &HtmlHead,
    watch: &mut Option<external::ExternalNotifier>,
) -> Result<String, Failure> {
    let (cib, cluster) = tool.access.whole()?;
    let fencing = FencingHistoryView::of(cluster.as_ref());
    for wrong in watch.iter_mut().map(|watch| watch.poll(&cib, &fencing)) {
        wrong?.iter().for_each(|wrong| tool.error(wrong));
    }
    Ok(match asked.look.page(&cib, cluster.as_ref(), head)? {
        RenderedStatus::Text(text) => text,
        RenderedStatus::Elements(elements) => wrap_in_envelope(tool, elements, CrmExit::OK, &[]),
    })
}

/// Wraps elements in the XML result envelope.
fn wrap_in_envelope(
    tool: &Tool,
    elements: Vec<Element>,
    exit: CrmExit,
    errors: &[String],
) -> String {
    let document = show::xml::envelope(&tool.answer.request, elements, exit, errors);
    write::pretty(&crate::api_version::adapt_to_local_clients(document))
}

/// Continues in a background process. Startup errors are reported first, and the output and pid
/// files exist when this returns.
fn detach(tool: &mut Tool, asked: &CrmMonArgs, args: &[String]) -> Result<(), Failure> {
    if asked.output_to.is_none() && asked.agent.is_none() {
        let text = "--daemonize requires an output file";
        return Err(Failure::usage(text).cure("add --output-to=FILE"));
    }
    let text = render_once(tool, asked, &asked.look.head, &mut None)?;
    if let Some(path) = &asked.output_to {
        store_page(path, &text)?;
    }
    let program = std::env::current_exe()?;
    let words = std::iter::once("crm_mon")
        .chain(args.iter().map(String::as_str))
        .chain(["--foreground"]);
    let words: Vec<&std::ffi::OsStr> = words.map(std::ffi::OsStr::new).collect();
    let child = process::detach_silent(&program, &words)?;
    match &asked.pid_file {
        Some(path) => access::store_atomically(path, &format!("{child}\n")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt as _};

    #[test]
    fn status_page_has_the_mode_of_an_ordinary_file() {
        let folder = tempfile::tempdir().unwrap();
        let [page, other] = ["page", "other"].map(|name| folder.path().join(name));
        let mode = |path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        fs::write(&other, "").unwrap();
        super::store_page(&page, "first").unwrap();
        assert_eq!(mode(&page), mode(&other));
        fs::set_permissions(&page, fs::Permissions::from_mode(0o600)).unwrap();
        super::store_page(&page, "second").unwrap();
        assert_eq!(mode(&page), 0o600);
    }
}
