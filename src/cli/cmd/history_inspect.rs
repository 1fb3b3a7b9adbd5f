//! `crm history` subcommands: show or compare saved transitions, or list the actions for a resource
//! or node.

use regex::Regex;

use super::{events, explain, history, shadow};
use crate::{
    access,
    args::{ExplainArgs, HistoryCommand},
    cib::Cib,
    clock,
    failure::Failure,
    graph,
    language::Document,
    ops::facts::facts_of,
    reports::{explain::load_transition, transitions},
    rpc::Paths,
    scheduler_inputs::{self, InputName},
    shell::Shell,
    show::{self, changes::masked_diff},
    terms::{CrmExit, DateTime},
    xml::Element,
};
use systole_admin::masking::masker_for;

/// Runs a `crm history` subcommand.
pub(crate) fn run(shell: &mut Shell, command: HistoryCommand) -> Result<(), Failure> {
    match command {
        HistoryCommand::Transitions => history::list(shell, usize::MAX, false),
        HistoryCommand::Latest => history::list(shell, 1, false),
        HistoryCommand::Info => info(shell),
        HistoryCommand::Transition { words } => transition(shell, &words),
        HistoryCommand::Graph { input, file, more } => {
            draw_transition(shell, input, &Vec::from_iter(file.into_iter().chain(more)))
        }
        HistoryCommand::Show { input, what } => {
            let cib = cib_of(shell, &input)?;
            if what == "status" {
                let facts = facts_of(&cib);
                let display = show::DisplayOptions {
                    inactive: true,
                    ..show::DisplayOptions::default()
                };
                let mut page = show::TextPage::new();
                for entry in show::status(&facts, &display) {
                    page.ensure_blank_line();
                    page.entry(0, &entry);
                }
                return shell.print_line(page.text());
            }
            let configuration = cib.configuration().cloned();
            let configuration = configuration.unwrap_or_else(|| Element::new("configuration"));
            let masked = masker_for(cib.root()).masked(&configuration);
            shell.print_line(&Document::new(masked).show(|_, _| true))
        }
        HistoryCommand::Diff { from, to } => {
            let (from, to) = (cib_of(shell, &from)?, cib_of(shell, &to)?);
            let empty = Element::new("configuration");
            let old = from.configuration().unwrap_or(&empty);
            let new = to.configuration().unwrap_or(&empty);
            shell.print_line(&masked_diff(&masker_for(to.root()), old, new))
        }
        HistoryCommand::Peinputs { inputs } => files(shell, &inputs),
        HistoryCommand::Resource { ids } => history::print_matching_actions(shell, &ids),
        HistoryCommand::Node { names } => history::print_matching_actions(shell, &names),
        HistoryCommand::Limit { from, to } => {
            let time = |text: Option<String>| text.map(|text| parse_time_s(&text)).transpose();
            let (from_s, to_s) = (time(from)?, time(to)?);
            require_session(shell)?;
            (shell.past.from_s, shell.past.to_s) = (from_s, to_s);
            Ok(())
        }
        HistoryCommand::Exclude { pattern } => exclude(shell, pattern.as_deref()),
        HistoryCommand::Detail { count } => {
            require_session(shell)?;
            shell.past.max_actions = Some(count);
            Ok(())
        }
        HistoryCommand::Log { words, last, json } => {
            let query = events::EventQuery {
                words,
                last,
                json,
                to_s: None,
            };
            events::run(shell, &query)
        }
        HistoryCommand::Refresh { words } => {
            super::unsupported::reject_command(shell, "history refresh", &words)
        }
    }
}

/// Runs `crm history graph`. `words` are the renderer, the output file and the format.
pub(crate) fn draw_transition(
    shell: &mut Shell,
    input: Option<String>,
    words: &[String],
) -> Result<(), Failure> {
    let (format, file) = GraphFormat::parse(words)?;
    let saved = load_input(&named_or_newest_input(input)?)?;
    output_graph(shell, &saved.root, saved.time_s, format, file)
}

/// Runs `crm history transition` with crmsh's arguments.
fn transition(shell: &mut Shell, words: &[String]) -> Result<(), Failure> {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let (what, rest) = match words.as_slice() {
        [what @ ("log" | "save" | "tags" | "showdot"), rest @ ..] => (*what, rest),
        // Without a keyword, explain the transition; that covers the details that crmsh shows.
        rest => ("", rest),
    };
    let input = named_or_newest_input(rest.first().map(|word| (*word).to_owned()))?;
    match (what, rest) {
        ("save", [] | [_] | [_, _]) => shadow::import(shell, &input, rest.get(1).copied()),
        ("log" | "tags", [] | [_]) => {
            let query = events::EventQuery {
                to_s: next_transition_time(&input),
                words: vec![input],
                last: usize::MAX,
                json: false,
            };
            match what {
                "log" => events::run(shell, &query),
                _ => events::print_tags(shell, &query),
            }
        }
        ("showdot", [] | [_]) => {
            let saved = load_input(&input)?;
            output_graph(shell, &saved.root, saved.time_s, GraphFormat::Dot, None)
        }
        ("", [] | [_]) => explain::run(
            shell,
            &ExplainArgs {
                what: Vec::new(),
                node: None,
                transition: Some(input),
                scores: false,
                json: false,
            },
        ),
        (_, [.., more]) => Err(Failure::usage(format!("unexpected argument {more:?}"))
            .with_hint("crm history transition [log|tags|showdot|save] [NUMBER [NAME]]")),
        (_, []) => Ok(()),
    }
}

/// Returns the start time of the transition that follows `input`.
fn next_transition_time(input: &str) -> Option<i64> {
    let data = &Paths::from_env().data;
    let name = scheduler_inputs::resolve_name(data, input)?;
    let names = history::saved_input_names().ok()?;
    let at = names.iter().position(|saved| *saved == name)?;
    start_time_s(*names.get(at + 1)?)
}

/// Returns the start time of a saved transition.
fn start_time_s(name: InputName) -> Option<i64> {
    let saved = scheduler_inputs::read(&Paths::from_env().data, name).ok()?;
    saved.cib.get("execution-date")?.parse().ok()
}

/// Returns the named input, or else the newest.
fn named_or_newest_input(input: Option<String>) -> Result<String, Failure> {
    if let Some(input) = input {
        return Ok(input);
    }
    let names = history::saved_input_names()?;
    let newest = names.last().map(ToString::to_string);
    newest.ok_or_else(history::no_inputs_error)
}

/// A saved scheduler input, or any CIB file.
struct LoadedInput {
    root: Element,
    time_s: i64,
}

fn load_input(input: &str) -> Result<LoadedInput, Failure> {
    let (context, _) = load_transition(&Paths::from_env().data, input)?;
    Ok(LoadedInput {
        time_s: context.input.now_s,
        root: context.cib.into_root(),
    })
}

fn cib_of(shell: &mut Shell, input: &str) -> Result<Cib, Failure> {
    match input {
        "live" | "now" => shell.cib(),
        input => load_input(input).map(|saved| Cib::new(saved.root)),
    }
}

/// Output format of a transition graph.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum GraphFormat {
    /// SVG image.
    Svg,
    /// Graphviz source.
    Dot,
}

impl GraphFormat {
    /// Parses crmsh's arguments: renderer, output file and format.
    pub(super) fn parse(words: &[String]) -> Result<(Self, Option<&str>), Failure> {
        let (dot, rest) = match words.split_first() {
            Some((first, rest)) if first == "dot" => (true, rest),
            _ => (false, words),
        };
        if let Some(word) = rest.get(2) {
            return Err(Failure::usage(format!("unexpected argument {word:?}"))
                .with_hint("the arguments are [dot] [FILE [svg|dot]]"));
        }
        let file = rest.first().map(String::as_str);
        match rest.get(1).map(String::as_str) {
            None if dot => Ok((GraphFormat::Dot, file)),
            None | Some("svg") => Ok((GraphFormat::Svg, file)),
            Some("dot" | "gv") => Ok((GraphFormat::Dot, file)),
            Some(other) => Err(
                Failure::usage(format!("unsupported graph format {other:?}")).with_hint(format!(
                    "use svg or dot; Graphviz converts dot to other formats: dot -T{other}"
                )),
            ),
        }
    }
}

/// Renders the transition computed from this CIB.
pub(super) fn output_graph(
    shell: &mut Shell,
    root: &Element,
    now_s: i64,
    format: GraphFormat,
    file: Option<&str>,
) -> Result<(), Failure> {
    let graph = transitions::compute_graph(root, now_s);
    let text = match format {
        GraphFormat::Svg => graph::svg(&graph),
        GraphFormat::Dot => graph::DotGraph::from_graph(&graph).to_string(),
    };
    match file {
        Some(file) => access::store_atomically(file.as_ref(), &text),
        None => shell.print_line(&text),
    }
}

fn info(shell: &mut Shell) -> Result<(), Failure> {
    let names = history::saved_input_names()?;
    let data = &Paths::from_env().data;
    let time =
        |name: Option<&InputName>| Some(DateTime::from_epoch(start_time_s(*name?)?).to_string());
    let unknown = || "an unknown time".to_owned();
    let (first, last) = (time(names.first()), time(names.last()));
    shell.print_line(&format!(
        "Transitions: {} from {} to {}\nSaved in: {}",
        names.len(),
        first.unwrap_or_else(unknown),
        last.unwrap_or_else(unknown),
        scheduler_inputs::folder(data).display()
    ))
}

/// Runs `crm history peinputs`: lists the files of the selected inputs, or of all inputs within the
/// session's time range.
fn files(shell: &mut Shell, words: &[String]) -> Result<(), Failure> {
    let data = &Paths::from_env().data;
    let names = history::saved_input_names()?;
    let shows_times = words.iter().any(|word| word == "v");
    let mut shown: Vec<InputName> = Vec::new();
    for word in words.iter().filter(|word| *word != "v") {
        let found = inputs_in_range(&names, word).unwrap_or_else(|| {
            let name = scheduler_inputs::resolve_name(data, word);
            Vec::from_iter(name.filter(|name| names.contains(name)))
        });
        if found.is_empty() {
            let text = format!("there is no saved transition {word:?}");
            return Err(Failure::new(CrmExit::NO_SUCH, text)
                .with_hint("crm history transitions lists them"));
        }
        shown.extend(found);
    }
    if shown.is_empty() {
        shown = names;
        if shell.past.from_s.is_some() || shell.past.to_s.is_some() {
            shown.retain(|name| start_time_s(*name).is_some_and(|at| shell.past.shows_time(at)));
        }
    }
    for name in shown {
        let path = scheduler_inputs::file(data, name).display().to_string();
        match shows_times.then(|| start_time_s(name)).flatten() {
            Some(time_s) => {
                shell.print_line(&format!("{}  {path}", DateTime::from_epoch(time_s)))?
            }
            None => shell.print_line(&path)?,
        }
    }
    Ok(())
}

/// Returns the saved inputs in the range `FIRST:LAST`, or `None` if the text is not a range. Each
/// series has its own numbers, and FIRST selects the series.
fn inputs_in_range(saved: &[InputName], range: &str) -> Option<Vec<InputName>> {
    let (first, last) = range.split_once(':')?;
    let (first, last) = (InputName::parse(first)?, InputName::parse(last)?);
    let is_in_range = |name: &InputName| {
        name.series == first.series && (first.number..=last.number).contains(&name.number)
    };
    Some(saved.iter().copied().filter(is_in_range).collect())
}

/// Rejects session settings outside an interactive or batch session, where they would have no
/// effect.
fn require_session(shell: &Shell) -> Result<(), Failure> {
    if shell.deferred {
        return Ok(());
    }
    Err(
        Failure::usage("this setting only lasts for an interactive session")
            .with_hint("run crm without arguments, enter history, then repeat the command"),
    )
}

fn parse_time_s(text: &str) -> Result<i64, Failure> {
    let now = DateTime::from_epoch(clock::wall_s());
    let date = DateTime::parse(text, now);
    date.map(DateTime::epoch_s).map_err(|_| {
        Failure::usage(format!("{text:?} is not a valid date and time"))
            .with_hint("use a format like \"2026-11-27 10:00:00Z\"")
    })
}

fn exclude(shell: &mut Shell, pattern: Option<&str>) -> Result<(), Failure> {
    let Some(pattern) = pattern.filter(|word| *word != "show") else {
        let lines: Vec<String> = shell
            .past
            .excluded
            .iter()
            .map(ToString::to_string)
            .collect();
        return match lines.as_slice() {
            [] => shell.print_line("nothing is excluded"),
            lines => shell.print_line(&lines.join("\n")),
        };
    };
    require_session(shell)?;
    if pattern == "clear" {
        shell.past.excluded.clear();
        return Ok(());
    }
    let pattern = Regex::new(pattern).map_err(|error| {
        Failure::usage(format!(
            "{pattern:?} is not a valid regular expression: {error}"
        ))
    })?;
    shell.past.excluded.push(pattern);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_selects_the_saved_inputs_between_two_numbers() {
        let saved = ["3", "pe-warn-4", "4", "6", "7"].map(|name| InputName::parse(name).unwrap());
        let select = |range| inputs_in_range(&saved, range);
        assert_eq!(select("4:6"), Some(saved[2..4].to_vec()));
        assert_eq!(select("pe-warn-0:9"), Some(vec![saved[1]]));
        assert_eq!(select("8:9"), Some(Vec::new()));
        assert_eq!(select("host2:7"), None);
    }

    #[test]
    fn parses_graph_arguments_like_crmsh() {
        let parse = |text: &str| {
            let words: Vec<String> = text.split_whitespace().map(str::to_owned).collect();
            GraphFormat::parse(&words).map(|(format, file)| (format, file.map(str::to_owned)))
        };
        let file = |name: &str| Some(name.to_owned());
        assert_eq!(parse(""), Ok((GraphFormat::Svg, None)));
        assert_eq!(parse("plan.svg"), Ok((GraphFormat::Svg, file("plan.svg"))));
        assert_eq!(parse("dot"), Ok((GraphFormat::Dot, None)));
        assert_eq!(
            parse("dot p.dot dot"),
            Ok((GraphFormat::Dot, file("p.dot")))
        );
        assert_eq!(
            parse("dot p.svg svg"),
            Ok((GraphFormat::Svg, file("p.svg")))
        );
        let hint = parse("dot p.png png")
            .expect_err("png is unsupported")
            .to_string();
        assert!(hint.contains("png"), "{hint}");
    }
}
