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
        option_scope::warn_about_unused,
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
    view: MonitorOptions,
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
    let mut options = CrmMonArgs::default();
    let words = insert_empty_values(args);
    let mut parser = OptionParser::new(OPTIONS, &words);
    while let Some((name, value)) = parser.next()? {
        match name {
            "help" | "help-all" => {
                return help(tool, "crm_mon", "show the state of the cluster", OPTIONS);
            }
            "version" => return version(tool),
            "xml-file" => {
                tool.access = Box::new(access::FileAccess::new(value));
                options.once = true;
            }
            name => options.apply_option(name, value)?,
        }
    }
    // crmsh passes a stray descriptor number, which Pacemaker ignores.
    if let Some(word) = parser.free.iter().find(|it| it.parse::<u8>().is_err()) {
        return Err(Failure::usage(format!("unexpected argument `{word}`")).with_hint("see --help"));
    }
    if options.view.form != MonitorFormat::Html {
        for name in parser
            .given()
            .iter()
            .filter(|name| name.starts_with("html-"))
        {
            tool.warn(format!("--{name} has no effect without --output-as=html"));
        }
    }
    match options.view.form {
        MonitorFormat::Xml => tool.set_output_format("xml")?,
        MonitorFormat::Nothing => tool.set_output_format("none")?,
        _ => {}
    }
    if options.daemonize {
        // The status goes to the output file, so do not also print an XML envelope to the caller.
        tool.set_output_format("text")?;
    }
    if options.daemonize && !options.foreground {
        return detach(tool, &options, args);
    }
    let xml = matches!(
        options.view.form,
        MonitorFormat::Xml | MonitorFormat::OldXml
    );
    let repeats = options.daemonize && options.view.form == MonitorFormat::Xml;
    let once = options.once || options.view.simple || (xml && !repeats) || !tool.access.live();
    if let Some(path) = options.output_to.clone().filter(|_| once) {
        tool.out = OutputWriter::from_writer(std::fs::File::create(&path).map_err(|error| {
            let text = format!("failed to write {}: {error}", path.display());
            Failure::new(CrmExit::CANNOT_CREATE, text)
        })?);
    }
    if once {
        warn_about_unused(tool, "crm_mon", &["one-shot"], &parser);
        return print_once(tool, &options);
    }
    refresh_loop(tool, &mut options)
}

/// Inserts an empty value after `-m`, `-L` and their long forms if no value follows, since the
/// option parser requires a value.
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
        let display = &mut self.view.wanted;
        let add = SectionChange::Add;
        match name {
            "output-as" => {
                self.view.form = match value.as_str() {
                    "console" => MonitorFormat::Console,
                    "text" => MonitorFormat::Text,
                    "html" => MonitorFormat::Html,
                    "xml" => MonitorFormat::Xml,
                    "none" => MonitorFormat::Nothing,
                    other => {
                        let text = format!("unknown output format `{other}`");
                        return Err(Failure::usage(text)
                            .with_hint("--output-as=console, text, html, xml or none"));
                    }
                }
            }
            "output-to" => {
                self.output_to = (value != "-").then(|| PathBuf::from(value));
            }
            "as-html" => {
                self.view.form = MonitorFormat::Html;
                self.output_to = Some(PathBuf::from(value));
            }
            "as-xml" => self.view.form = MonitorFormat::OldXml,
            "disable-ncurses" => self.view.form = MonitorFormat::Text,
            "web-cgi" => {
                self.view.form = MonitorFormat::Html;
                self.view.head.cgi = true;
                self.once = true;
            }
            "html-cgi" => self.view.head.cgi = true,
            "html-stylesheet" => self.view.head.stylesheet = Some(value),
            "html-title" => self.view.head.title = Some(value),
            "include" => self.view.changes.push(SectionChange::Include(value)),
            "exclude" => self.view.changes.push(SectionChange::Exclude(value)),
            "node" => self.view.node = Some(value),
            "resource" => self.view.rsc = Some(value),
            "group-by-node" => display.by_node = true,
            "inactive" => display.inactive = true,
            "brief" => display.brief = true,
            "show-detail" => self.view.detail(),
            "show-description" => display.descriptions = true,
            "failcounts" => self.view.changes.push(add(Sections::FAILCOUNTS)),
            "operations" => self.view.operations(),
            "timing-details" => self.view.timing(),
            "tickets" => self.view.changes.push(add(Sections::TICKETS)),
            "neg-locations" => {
                self.view.ban_prefix = value;
                self.view.changes.push(add(Sections::BANS));
            }
            "show-node-attributes" => self.view.changes.push(add(Sections::ATTRIBUTES)),
            "hide-headers" | "hide-summary" => {
                self.view
                    .changes
                    .push(SectionChange::Exclude("summary".into()));
            }
            "quiet" => self
                .view
                .changes
                .push(SectionChange::Exclude("times".into())),
            "fence-history" => self.set_fence_history(&value)?,
            "one-shot" => self.once = true,
            "simple-status" => self.view.simple = true,
            "interval" => {
                let ms = span::parse_ms(&value).map_err(|_| {
                    Failure::usage(format!("`{value}` is not a valid interval"))
                        .with_hint("use for example 5, 500ms, 2min or PT10S")
                })?;
                self.interval = Some(Duration::from_millis(ms.max(100)));
            }
            "daemonize" => self.daemonize = true,
            "foreground" => self.foreground = true,
            "pid-file" => self.pid_file = Some(PathBuf::from(value)),
            "external-agent" => self.agent = Some(value),
            "external-recipient" => self.recipient = value,
            "watch-fencing" => self.watch_fencing = true,
            // `pending` and `verbose` have no effect.
            _ => {}
        }
        Ok(())
    }

    fn set_fence_history(&mut self, level: &str) -> Result<(), Failure> {
        self.view.all_fencing = level == "3";
        self.view.changes.push(match level {
            "0" => SectionChange::Exclude("fencing".into()),
            "1" => SectionChange::Add(Sections::FENCING_FAILED | Sections::FENCING_PENDING),
            "" | "2" | "3" => SectionChange::Include("fencing".into()),
            other => {
                let text = format!("invalid fence history level `{other}`");
                return Err(Failure::usage(text).with_hint("--fence-history=0, 1, 2 or 3"));
            }
        });
        Ok(())
    }
}

/// Fetches and prints the status once.
fn print_once(tool: &mut Tool, options: &CrmMonArgs) -> Result<(), Failure> {
    let (cib, cluster) = tool.access.whole()?;
    match options
        .view
        .page(&cib, cluster.as_ref(), &options.view.head)?
    {
        RenderedStatus::Text(text) => write!(tool.out, "{text}")?,
        RenderedStatus::Elements(elements) => elements.into_iter().for_each(|it| tool.element(it)),
    }
    Ok(())
}

/// Default refresh interval.
const DEFAULT_REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// Polling interval when an external agent is set. It is short, so that each operation is seen
/// before the next operation replaces it in the history.
const AGENT_INTERVAL: Duration = Duration::from_millis(500);

/// Refreshes the status periodically, redrawing the terminal or replacing the output file.
fn refresh_loop(tool: &mut Tool, options: &mut CrmMonArgs) -> Result<(), Failure> {
    let pause = match options.agent {
        Some(_) => AGENT_INTERVAL,
        None => options.interval.unwrap_or(DEFAULT_REFRESH_INTERVAL),
    };
    let mut notifier = options.agent.as_ref().map(|agent| {
        external::ExternalNotifier::new(agent, &options.recipient, options.watch_fencing)
    });
    let terminal = options.view.form == MonitorFormat::Console
        && options.output_to.is_none()
        && std::io::stdout().is_terminal();
    if let Some(path) = &options.pid_file {
        access::store_atomically(path, &format!("{}\n", std::process::id()))?;
    }
    let mut head = HtmlHead {
        refresh_s: options.output_to.as_ref().map(|_| pause.as_secs().max(1)),
        title: options.view.head.title.clone(),
        stylesheet: options.view.head.stylesheet.clone(),
        cgi: options.view.head.cgi,
    };
    let mut has_rendered = false;
    let keyboard = terminal.then(Keyboard::open);
    loop {
        let text = match render_once(tool, options, &head, &mut notifier) {
            Ok(text) => text,
            // Exit if the first poll fails. After a later failure, keep polling, since the cluster
            // may come back.
            Err(failure) if !has_rendered => return Err(failure),
            Err(failure) if options.view.form == MonitorFormat::Xml => {
                wrap_in_envelope(tool, Vec::new(), failure.exit, &[failure.message])
            }
            Err(failure) => format!("Not connected to CIB: {failure}\n"),
        };
        has_rendered = true;
        head.cgi = false;
        match &options.output_to {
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
                keys::toggle(key, &mut options.view.wanted, &mut options.view.changes)?;
            }
            _ => {}
        }
    }
}

/// Replaces the output file, keeping its mode. A new file gets its mode from the umask, so that a
/// web server can read it.
fn store_page(path: &Path, text: &str) -> Result<(), Failure> {
    // Create the file if it is missing. Ignore errors: usually the file already exists, and
    // `store_atomically` reports any other problem.
    let _ = std::fs::File::create_new(path);
    access::store_atomically(path, text)
}

fn render_once(
    tool: &mut Tool,
    options: &CrmMonArgs,
    head: &HtmlHead,
    notifier: &mut Option<external::ExternalNotifier>,
) -> Result<String, Failure> {
    let (cib, cluster) = tool.access.whole()?;
    let fencing = FencingHistoryView::fetch(cluster.as_ref());
    for errors in notifier
        .iter_mut()
        .map(|notifier| notifier.poll(&cib, &fencing))
    {
        errors?.iter().for_each(|errors| tool.error(errors));
    }
    Ok(match options.view.page(&cib, cluster.as_ref(), head)? {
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
    let document = show::xml::envelope(&tool.output.request, elements, exit, errors);
    write::pretty(&crate::api_version::adapt_to_local_clients(document))
}

/// Restarts `crm_mon` as a background process. The status is rendered once beforehand, so that
/// startup errors reach the caller. The output file and the pid file exist by the time this
/// function returns.
fn detach(tool: &mut Tool, options: &CrmMonArgs, args: &[String]) -> Result<(), Failure> {
    if options.output_to.is_none() && options.agent.is_none() {
        let text = "--daemonize requires an output file";
        return Err(Failure::usage(text).with_hint("add --output-to=FILE"));
    }
    let text = render_once(tool, options, &options.view.head, &mut None)?;
    if let Some(path) = &options.output_to {
        store_page(path, &text)?;
    }
    let program = std::env::current_exe()?;
    let words = std::iter::once("crm_mon")
        .chain(args.iter().map(String::as_str))
        .chain(["--foreground"]);
    let words: Vec<&std::ffi::OsStr> = words.map(std::ffi::OsStr::new).collect();
    let child = process::detach_silent(&program, &words)?;
    match &options.pid_file {
        Some(path) => access::store_atomically(path, &format!("{child}\n")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt as _};

    #[test]
    fn status_page_has_the_mode_of_an_ordinary_file() {
        let dir = tempfile::tempdir().unwrap();
        let [page, other] = ["page", "other"].map(|name| dir.path().join(name));
        let mode = |path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        fs::write(&other, "").unwrap();
        super::store_page(&page, "first").unwrap();
        assert_eq!(mode(&page), mode(&other));
        fs::set_permissions(&page, fs::Permissions::from_mode(0o600)).unwrap();
        super::store_page(&page, "second").unwrap();
        assert_eq!(mode(&page), 0o600);
    }
}
