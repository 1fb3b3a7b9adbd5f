//! Reads tracked checks (scripts, processes, files and interfaces) and the lines that reference
//! them.

use crate::blocks::Item;
use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::{
    HostConfig, Instance, Script, ScriptRunSettings, Track, TrackedCheck,
};
use crate::import::note::BlockSyntaxError;

use super::{
    block, keyword_of, name, note_ignored, note_unknown, notify, parse_number, parse_number_from,
    parse_seconds, value,
};

/// The suggested alternative to BFD.
pub(super) const BFD_ALTERNATIVE: &str = "BFD is not supported: a node failure is detected through its lease in under a second; to \
     detect a path failure, use ocf:pacemaker:ping with a location rule";

/// The valid weight range. This is keepalived's range for files and processes; for other checks it
/// allows only -253 to 253.
const WEIGHT_RANGE: (i32, i32) = (-254, 254);

/// Reads a `weight N [reverse]` line. Returns the note text that says what the line was converted
/// to.
fn read_weight(
    line: &Item,
    script: &mut Script,
    range: (i32, i32),
    builder: &mut ImportBuilder,
) -> Option<&'static str> {
    let number = parse_number_from(line, value(line).ok()?, range, builder)?;
    script.weight = number;
    script.reverse = line.words.get(2).is_some_and(|word| word == "reverse");
    Some("the score in the location rules")
}

/// Stores a check unless its name is already taken.
fn store_check(item: &Item, script: Script, host: &mut HostConfig, builder: &mut ImportBuilder) {
    match host.script(&script.check) {
        Some(known) => {
            let why = format!(
                "{} is already defined on line {}",
                script.check.name(),
                known.at.line
            );
            note_ignored(item, &why, builder);
        }
        None => host.scripts.push(script),
    }
}

fn new_script(item: &Item, check: TrackedCheck, weight: i32) -> Script {
    Script {
        at: item.at.clone(),
        check,
        weight,
        reverse: false,
        run: ScriptRunSettings::new(),
        file: None,
        overwrites: false,
    }
}

/// Reads a `vrrp_script`.
pub(super) fn read_script(
    item: &Item,
    host: &mut HostConfig,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let name = name(item)?.to_owned();
    let resource = format!("check-{name}");
    let mut script = new_script(item, TrackedCheck::Script(name), 0);
    script.run.user.clone_from(&host.globals.user);
    for line in block(item)? {
        let run = &mut script.run;
        let converted = match keyword_of(line) {
            "script" => {
                run.command = value(line)?.to_owned();
                if line.words.len() > 2 {
                    let alternative = "without quotes, keepalived runs the script without these arguments, and \
                         so does the imported check: quote the script and its arguments to pass \
                         them";
                    builder.note_mistake(&line.at, line.words[2..].join(" "), alternative);
                }
                Some("params command")
            }
            "interval" => parse_seconds(line, builder).map(|interval| {
                run.interval = interval;
                "the interval of the monitor"
            }),
            "timeout" => parse_seconds(line, builder).map(|timeout| {
                run.timeout = Some(timeout);
                "params limit"
            }),
            "weight" => {
                value(line)?;
                read_weight(line, &mut script, WEIGHT_RANGE, builder)
            }
            "rise" => parse_number(line, (1, 1_000_000), builder).map(|rise| {
                run.rise = rise;
                "params rise"
            }),
            "fall" => parse_number(line, (1, 1_000_000), builder).map(|fall| {
                run.fall = fall;
                "params fall"
            }),
            "user" => {
                value(line)?;
                run.user = notify::format_user(&line.words[1..]);
                Some("params user")
            }
            "init_fail" => {
                run.first = Some("bad".to_owned());
                Some("params first=bad")
            }
            _ => {
                note_unknown(line, builder);
                None
            }
        };
        if let Some(converted) = converted {
            builder.note_converted(&line.at, line.text(), format!("{converted} of {resource}"));
        }
    }
    if script.run.command.is_empty() {
        note_ignored(item, "the block specifies no script", builder);
        return Ok(());
    }
    store_check(item, script, host, builder);
    Ok(())
}

/// Reads a `vrrp_track_process`.
pub(super) fn read_track_process(
    item: &Item,
    host: &mut HostConfig,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let name = name(item)?.to_owned();
    let resource = format!("process-{name}");
    let mut script = new_script(item, TrackedCheck::Process(name), 0);
    let mut required = RequiredProcesses::default();
    for line in block(item)? {
        let converted = match keyword_of(line) {
            "process" => {
                value(line)?;
                required.words = line.words[1..].to_vec();
                Some("params command")
            }
            "param_match" => {
                required.args_pattern = match value(line)? {
                    "initial" => Some(""),
                    "partial" => Some("( .*)?$"),
                    other => {
                        note_ignored(
                            line,
                            &format!("{other:?} is neither initial nor partial"),
                            builder,
                        );
                        continue;
                    }
                };
                Some("params command")
            }
            "full_command" => {
                required.full_command = true;
                Some("params command")
            }
            "quorum" => parse_number(line, (1, 65_535), builder).map(|min_count| {
                required.min_count = min_count;
                "the process count in params command"
            }),
            "quorum_max" => parse_number(line, (0, 65_535), builder).map(|max_count| {
                required.max_count = Some(max_count);
                "the process count in params command"
            }),
            "weight" => {
                value(line)?;
                read_weight(line, &mut script, WEIGHT_RANGE, builder)
            }
            // The check runs once per second, so a delay of N seconds spans N + 1 consecutive
            // results.
            word @ ("delay" | "fork_delay" | "terminate_delay") => parse_seconds(line, builder)
                .map(|s| {
                    let consecutive = s.parse::<f64>().unwrap_or(0.0).ceil() as u32 + 1;
                    if word != "terminate_delay" {
                        script.run.rise = consecutive;
                    }
                    if word != "fork_delay" {
                        script.run.fall = consecutive;
                    }
                    "params rise and fall"
                }),
            _ => {
                note_unknown(line, builder);
                None
            }
        };
        if let Some(converted) = converted {
            builder.note_converted(&line.at, line.text(), format!("{converted} of {resource}"));
        }
    }
    if required.words.is_empty() {
        note_ignored(item, "no process is specified", builder);
        return Ok(());
    }
    script.run.command = required.command();
    store_check(item, script, host, builder);
    Ok(())
}

/// The processes that must be running.
struct RequiredProcesses {
    words: Vec<String>,
    /// Pattern suffix for further arguments, if they are allowed.
    args_pattern: Option<&'static str>,
    full_command: bool,
    min_count: u32,
    max_count: Option<u32>,
}

impl Default for RequiredProcesses {
    fn default() -> Self {
        RequiredProcesses {
            words: Vec::new(),
            args_pattern: None,
            full_command: false,
            min_count: 1,
            max_count: None,
        }
    }
}

impl RequiredProcesses {
    /// Builds the command that checks for the processes.
    fn command(&self) -> String {
        let is_plain = !self.full_command && self.args_pattern.is_none() && self.words.len() == 1;
        let name = &self.words[0];
        if is_plain
            && self.min_count == 1
            && self.max_count.is_none()
            && !name.contains(char::is_whitespace)
        {
            return format!("pidof {name}");
        }
        // Match further arguments only if `param_match` allows them. Without -f, pgrep compares
        // process names, which the kernel truncates to 15 characters.
        let limit = if is_plain { 15 } else { usize::MAX };
        let text: String = self.words.join(" ").chars().take(limit).collect();
        let pattern = format!(
            "^{}{}",
            escape_regex(&text),
            self.args_pattern.unwrap_or("$")
        );
        let flags = if is_plain { "-c" } else { "-fc" };
        if self.min_count == 1 && self.max_count.is_none() {
            return format!("pgrep {flags} -- {}", quote_for_xargs(&pattern));
        }
        let limit = self
            .max_count
            .map_or(String::new(), |limit| format!(" -a $n -le {limit}"));
        format!(
            "sh -c 'n=$(pgrep {flags} -- \"$1\"); test $n -ge {}{limit}' sh {}",
            // `quorum_max 0` requires that no such process runs.
            if self.max_count == Some(0) {
                0
            } else {
                self.min_count
            },
            quote_for_xargs(&pattern)
        )
    }
}

/// Escapes text for use in a regular expression.
fn escape_regex(text: &str) -> String {
    let mut out = String::new();
    for c in text.chars() {
        if "\\.[]{}()*+?^$|".contains(c) {
            out.push('\\');
        }
        out.push(c);
    }
    out
}

/// Quotes one argument for `xargs`, which cannot escape a quote inside quotes of the same kind.
fn quote_for_xargs(text: &str) -> String {
    let parts: Vec<String> = text.split('\'').map(|part| format!("'{part}'")).collect();
    parts.join("\"'\"")
}

/// Reads a `track_file`.
pub(super) fn read_track_file(
    item: &Item,
    host: &mut HostConfig,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let name = name(item)?.to_owned();
    let resource = format!("file-{name}");
    let mut script = new_script(item, TrackedCheck::File(name, 0), 1);
    for line in block(item)? {
        let converted = match keyword_of(line) {
            "file" => {
                let file = value(line)?;
                script.run.command = format!("cat {}", quote_for_xargs(file));
                script.file = Some(file.to_owned());
                Some("params command")
            }
            "weight" => {
                value(line)?;
                read_weight(line, &mut script, (-1_000_000, 1_000_000), builder)
                    .map(|_| "params factor")
            }
            "init_file" => {
                let overwrites = line.words.iter().any(|word| word == "overwrite");
                let number = line.words.get(1).filter(|word| word.parse::<i32>().is_ok());
                script.run.first = Some(number.map_or("0", String::as_str).to_owned());
                script.overwrites = overwrites;
                if overwrites && !host.is_pair {
                    let alternative = "the file is not modified when a host starts; reset it from \
                         the program that writes it";
                    builder.note_no_equivalent(&line.at, "overwrite", alternative);
                }
                Some(
                    "params first (the value used while the file does not exist; the file is not \
                     created)",
                )
            }
            _ => {
                note_unknown(line, builder);
                None
            }
        };
        if let Some(converted) = converted {
            builder.note_converted(&line.at, line.text(), format!("{converted} of {resource}"));
        }
    }
    if script.file.is_none() {
        note_ignored(item, "no file is specified", builder);
        return Ok(());
    }
    store_check(item, script, host, builder);
    Ok(())
}

/// Whether the keyword starts a block of tracked checks.
pub(super) fn is_tracking(word: &str) -> bool {
    matches!(
        word,
        "track_interface" | "track_script" | "track_process" | "track_file" | "track_bfd"
    )
}

/// Adds an implicit check for each interface used by the instance, its addresses or its routes, as
/// keepalived does. A link failure on any of these interfaces is a fault, even if `track_interface`
/// gives the interface a weight.
pub(super) fn track_used_interfaces(instance: &mut Instance, has_speaker: bool) {
    let addresses = instance
        .addresses
        .iter()
        .filter(|it| !it.no_track && !has_speaker);
    let addresses = addresses.filter_map(|it| it.dev.as_deref());
    let routes = instance.routes.iter();
    let routes = routes.filter(|it| it.parameter == "routes" && !it.no_track);
    let routes = routes.filter_map(|route| {
        let words = route.words.split(' ');
        words.skip_while(|it| !matches!(*it, "dev" | "oif")).nth(1)
    });
    let primary = instance.nic.as_deref();
    for nic in primary.into_iter().chain(addresses).chain(routes) {
        if instance.dont_track_primary && Some(nic) == primary {
            continue;
        }
        // A VRRP speaker follows its own interface itself.
        if has_speaker && Some(nic) == primary {
            continue;
        }
        let check = TrackedCheck::Link(nic.to_owned());
        match instance.tracks.iter_mut().find(|it| it.check == check) {
            Some(track) => (track.weight, track.reverse) = (0, false),
            None => instance.tracks.push(Track {
                at: instance.at.clone(),
                check,
                weight: 0,
                reverse: false,
                is_implicit: true,
            }),
        }
    }
}

/// Reads the checks that an instance or group tracks.
pub(super) fn read_tracks(
    item: &Item,
    host: &HostConfig,
    tracks: &mut Vec<Track>,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let kind = keyword_of(item);
    for line in block(item)? {
        let Some(name) = line.words.first() else {
            continue;
        };
        let check = match kind {
            "track_script" => TrackedCheck::Script(name.clone()),
            "track_process" => TrackedCheck::Process(name.clone()),
            "track_file" => TrackedCheck::File(name.clone(), 0),
            "track_interface" => TrackedCheck::Link(name.clone()),
            _ => {
                builder.note_cluster_alternative(&line.at, line.text(), BFD_ALTERNATIVE);
                continue;
            }
        };
        let script = host.script(&check);
        if script.is_none() && kind != "track_interface" {
            note_ignored(
                line,
                &format!("there is no {} {name}", check.keyword()),
                builder,
            );
            continue;
        }
        let default = script.map_or((0, false), |it| (it.weight, it.reverse));
        let mut track = Track {
            at: line.at.clone(),
            check,
            weight: default.0,
            reverse: default.1,
            is_implicit: false,
        };
        let mut words = line.words[1..].iter();
        while let Some(word) = words.next() {
            match word.as_str() {
                "weight" => {
                    let text = words.next().map_or("", String::as_str);
                    track.weight =
                        parse_number_from(line, text, WEIGHT_RANGE, builder).unwrap_or(default.0);
                }
                "reverse" => track.reverse = true,
                "noreverse" => track.reverse = false,
                _ => builder.note_mistake(
                    &line.at,
                    word.as_str(),
                    "this keyword is not known to the importer or to keepalived; remove it",
                ),
            }
        }
        if let TrackedCheck::File(_, factor) = &mut track.check {
            // The attribute is used directly as a score, so the factor applied to the file's value
            // must include the weight and `reverse`.
            *factor = if track.reverse {
                -track.weight
            } else {
                track.weight
            };
        }
        let what = match &track.check {
            TrackedCheck::Link(nic) => {
                format!("ocf:systole:ethmonitor, and a location rule on carrier-{nic}")
            }
            TrackedCheck::Script(name) => {
                format!("a location rule on the node attribute check-{name}")
            }
            TrackedCheck::Process(name) => {
                format!("a location rule on the node attribute process-{name}")
            }
            TrackedCheck::File(name, _) => {
                format!("the node attribute file-{name} is added to the location scores")
            }
        };
        builder.note_converted(&line.at, line.text(), what);
        if !tracks
            .iter()
            .any(|known| known.check.is_same_check(&track.check))
        {
            tracks.push(track);
        }
    }
    Ok(())
}
