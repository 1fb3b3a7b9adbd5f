//! Reads notification scripts, the users they run as, and mail settings.

use crate::blocks::Item;
use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::{HostConfig, Notify, NotifyScript};
use crate::import::note::BlockSyntaxError;

use super::{is_on, keyword_of, value};

/// Formats a user and optional group as the built-in agents expect them.
pub(super) fn format_user(words: &[String]) -> Option<String> {
    match words {
        [] => None,
        [user] => Some(user.clone()),
        [user, group, ..] => Some(format!("{user}:{group}")),
    }
}

/// Handles notification keywords. Returns whether the line was one.
pub(super) fn read_notify_keyword(
    line: &Item,
    host: &HostConfig,
    notify: &mut Notify,
    builder: &mut ImportBuilder,
) -> Result<bool, BlockSyntaxError> {
    let (at, text) = (&line.at, line.text());
    let parameter = match keyword_of(line) {
        "notify_master" => "on_master",
        "notify_backup" => "on_backup",
        "notify_fault" => "on_fault",
        "notify_stop" => "on_stop",
        "notify" => "on_any",
        "notify_master_rx_lower_pri" if host.is_mixed => "on_lower",
        "notify_master_rx_lower_pri" => {
            let why = "the cluster assigns the address, so a lower-priority host never claims it";
            builder.note_not_needed(at, text, why);
            return Ok(true);
        }
        "notify_deleted" if host.is_pair => {
            builder.note_no_equivalent(
                at,
                text,
                "an instance that leaves the file reports FAULT to `notify` and the FIFO",
            );
            return Ok(true);
        }
        "notify_deleted" => {
            let why =
                "a resource is stopped before it is deleted, and the stop runs its notify scripts";
            builder.note_not_needed(at, text, why);
            return Ok(true);
        }
        "notify_priority_changes" => {
            if is_on(line) {
                let alternative = "priorities are scores modified by rules: use an alert on the node attributes \
                     in those rules (select attributes { NAME })";
                builder.note_cluster_alternative(at, text, alternative);
            } else {
                builder.note_not_needed(at, text, "it is disabled");
            }
            return Ok(true);
        }
        "smtp_alert" => {
            notify.mails = Some(is_on(line));
            if is_on(line) {
                let new = "the alert that runs alert_mail, if notification_email is set";
                builder.note_converted(at, text, new);
            } else {
                builder.note_not_needed(at, text, "it is disabled");
            }
            return Ok(true);
        }
        _ => return Ok(false),
    };
    let (command, rest) = split_command(line, builder)?;
    let new = match host.is_mixed {
        true => format!("params {} of ocf:systole:vrrp", keyword_of(line)),
        false => format!("params {parameter} of ocf:systole:notify"),
    };
    builder.note_converted(at, text, new);
    let program = NotifyScript {
        at: at.clone(),
        command,
        user: format_user(rest).or(host.globals.user.clone()),
    };
    notify.commands.insert(parameter, program);
    Ok(true)
}

/// Splits a line into the command with its arguments, and the user and group. A user and group can
/// follow only a command that is quoted or has no arguments.
fn split_command<'l>(
    line: &'l Item,
    builder: &mut ImportBuilder,
) -> Result<(String, &'l [String]), BlockSyntaxError> {
    let program = value(line)?;
    let rest = &line.words[2..];
    if user_words(line) != rest {
        let words = rest.join(" ");
        let new = "arguments of the script; keepalived treats them as a user name because the script \
             and its arguments are not quoted";
        builder.note_converted(&line.at, words.as_str(), new);
        return Ok((format!("{program} {words}"), &[]));
    }
    Ok((program.to_owned(), rest))
}

/// Returns the user and group that follow the command of a line, if any.
pub(in crate::import::keepalived) fn user_words(line: &Item) -> &[String] {
    let rest = line.words.get(2..).unwrap_or_default();
    // `notify_master /etc/keepalived/notify.sh master` is common. keepalived takes `master` as a
    // user name, but such a user rarely exists, so treat the word as an argument of the script.
    let is_state = |word: &String| {
        let word = word.to_ascii_lowercase();
        matches!(word.as_str(), "master" | "backup" | "fault" | "stop")
    };
    match rest.first().is_some_and(is_state) || rest.len() > 2 {
        true => &[],
        false => rest,
    }
}

/// Reads the script of a FIFO. Its user is unset if the line names none.
pub(super) fn read_fifo_script(line: &Item) -> Result<NotifyScript, BlockSyntaxError> {
    Ok(NotifyScript {
        at: line.at.clone(),
        command: value(line)?.to_owned(),
        user: format_user(user_words(line)),
    })
}
