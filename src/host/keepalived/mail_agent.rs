//! The alert agent `alert_mail`, which mails problems or events through sendmail or an SMTP server.

use std::io::{self, Write as _};
use std::path::Path;
use std::time::Duration;

use super::mail::{Message, Relay, state_subject};
use super::metadata::MAIL;
use crate::ocf::{self, Env, OcfError};
use crate::process;
use crate::terms::OcfExit;

const USAGE: &str = include_str!("mail_usage.txt");
const MAX_ATTEMPTS: u32 = 60;
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Runs the agent and returns its exit status.
pub(super) fn main(args: &[String]) -> u8 {
    let env = ocf::env();
    let result = match args.first().map(String::as_str) {
        Some("-h" | "--help") => print(USAGE.trim_end()),
        Some("meta-data" | "metadata" | "--metadata") => print(&MAIL.metadata()),
        _ if variable(&env, "CRM_alert_kind").is_none() => {
            ocf::warn(USAGE.trim_end());
            return 2;
        }
        _ => run(&env),
    };
    result.map_or_else(
        |error| {
            ocf::warn(&format!("alert_mail: {}", error.reason));
            u8::try_from(error.exit.0).unwrap_or(1)
        },
        |()| 0,
    )
}

fn print(text: &str) -> Result<(), OcfError> {
    writeln!(io::stdout(), "{text}").map_err(|error| OcfError::error(error.to_string()))
}

fn variable<'e>(env: &'e Env, name: &str) -> Option<&'e str> {
    env.get(name)
        .map(String::as_str)
        .filter(|it| !it.is_empty())
}

/// Addresses and host names become arguments, commands and headers: nothing in them may end one.
fn check_word<'a>(word: &'a str, punctuation: &str, what: &str) -> Result<&'a str, OcfError> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || punctuation.contains(c);
    match !word.starts_with('-') && word.chars().all(is_allowed) {
        true => Ok(word),
        false => Err(OcfError::config(format!("'{word}' is not a valid {what}"))),
    }
}

fn run(env: &Env) -> Result<(), OcfError> {
    let recipient = variable(env, "CRM_alert_recipient").ok_or_else(|| {
        OcfError::new(
            OcfExit(2),
            "the alert has no recipient; add one: to admin@example.com",
        )
    })?;
    let address = |it| check_word(it, ".@_+=%-", "mail address");
    let (from, to) = (
        address(variable(env, "email_sender").unwrap_or("root"))?,
        address(recipient)?,
    );
    let host_name = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    let relay = variable(env, "email_server").map(|it| parse_relay(env, it, &host_name));
    let relay = relay.transpose()?;
    let subject = match variable(env, "email_style") {
        None => Some(plain_subject(env)),
        Some("keepalived") => keepalived_subject(env),
        Some(other) => {
            let reason = format!("email_style must be keepalived or empty, not '{other}'");
            return Err(OcfError::config(reason));
        }
    };
    let Some(subject) = subject else {
        return Ok(());
    };
    let fields = env.iter().filter_map(|(name, value)| {
        Some(format!("{}={value}\n", name.strip_prefix("CRM_alert_")?))
    });
    let body = variable(env, "CRM_alert_details").map_or_else(|| fields.collect(), str::to_owned);
    let to = [to.to_owned()];
    let message = Message {
        from,
        to: &to,
        subject: &subject,
        body: &body,
    };
    match relay {
        Some(relay) => ocf::block_on(send_with_retries(&relay, &message))?,
        None => Err(become_sendmail(env, &message)),
    }
}

fn parse_relay<'a>(
    env: &'a Env,
    server: &'a str,
    host_name: &'a str,
) -> Result<Relay<'a>, OcfError> {
    let host = |it| check_word(it, "[].:_-", "host name");
    let seconds = variable(env, "email_timeout").unwrap_or("30");
    let timeout = seconds
        .parse()
        .ok()
        .and_then(|it| Duration::try_from_secs_f64(it).ok());
    let timeout = timeout.ok_or_else(|| {
        OcfError::config(format!(
            "email_timeout must be a number of seconds, not '{seconds}'"
        ))
    })?;
    Ok(Relay {
        server: host(server)?,
        helo: variable(env, "email_helo").map_or(Ok(host_name), host)?,
        timeout: if timeout.is_zero() {
            Duration::MAX
        } else {
            timeout
        },
    })
}

/// Tries again unless the server has refused the mail, because it may be starting.
async fn send_with_retries(relay: &Relay<'_>, message: &Message<'_>) -> Result<(), OcfError> {
    let mut attempts = 1;
    while let Err(error) = relay.send(message).await {
        let reason = format!("failed to send mail through {}: {error}", relay.server);
        if error.is_final() || attempts == MAX_ATTEMPTS {
            return Err(OcfError::error(reason));
        }
        ocf::warn(&reason);
        attempts += 1;
        tokio::time::sleep(RETRY_DELAY).await;
    }
    Ok(())
}

/// Replaces this process, so that the alert's timeout applies to sendmail. Returns only if that fails.
fn become_sendmail(env: &Env, message: &Message<'_>) -> OcfError {
    let program = variable(env, "email_sendmail").unwrap_or("/usr/sbin/sendmail");
    let args = ["-i", "-f", message.from, "--", &message.to[0]];
    let error = process::exec_with_input(Path::new(program), &args, message.text().as_bytes());
    let reason = format!(
        "failed to run {program}: {error}; install a mail transfer agent, or set email_server or \
         email_sendmail"
    );
    OcfError::new(OcfExit::NOT_INSTALLED, reason)
}

fn field<'e>(env: &'e Env, name: &str) -> &'e str {
    variable(env, &format!("CRM_alert_{name}")).unwrap_or_default()
}

fn plain_subject(env: &Env) -> String {
    let [node, desc, rsc, task] = ["node", "desc", "rsc", "task"].map(|it| field(env, it));
    let [name, value] = ["attribute_name", "attribute_value"].map(|it| field(env, it));
    match field(env, "kind") {
        "node" => format!("[cluster] node {node} is {desc}"),
        "problem" => match field(env, "state") {
            "closed" => format!("[{}] resolved: {desc}", field(env, "cluster")),
            _ => format!(
                "[{}] {}: {desc}",
                field(env, "cluster"),
                field(env, "severity")
            ),
        },
        "fencing" => format!("[cluster] fencing of {node}"),
        "attribute" => format!("[cluster] {name} of {node} is '{value}'"),
        "resource" => format!("[cluster] {rsc}: {task} on {node}: {desc}"),
        kind => format!("[cluster] {kind} on {node}"),
    }
}

/// Returns `None` for an event that is not mailed.
fn keepalived_subject(env: &Env) -> Option<String> {
    let label = |name| {
        let pairs = variable(env, "email_about")?
            .split(',')
            .filter_map(|it| it.split_once('='));
        let mut pairs =
            pairs.filter(|(key, text)| key.trim() == field(env, name) && !text.is_empty());
        pairs
            .next()
            .map(|(_, text)| format!("[{}] {text}", field(env, "node")))
    };
    let has_succeeded = field(env, "rc") == field(env, "target_rc");
    Some(match field(env, "kind") {
        "resource" => match (label("rsc"), field(env, "task"), has_succeeded) {
            (Some(label), "start", true) => state_subject(&label, "MASTER"),
            (Some(label), "stop", true) => state_subject(&label, "BACKUP"),
            (Some(label), "start" | "monitor", false) => state_subject(&label, "FAULT"),
            (_, _, true) => return None,
            _ => plain_subject(env),
        },
        "attribute" => match (label("attribute_name"), field(env, "attribute_value")) {
            (Some(label), "1") => format!("{label} - UP"),
            (Some(label), "0") => format!("{label} - DOWN"),
            (Some(label), state @ ("master" | "backup" | "fault")) => {
                state_subject(&label, &state.to_uppercase())
            }
            // It went with its resource, whose stop is mailed.
            (Some(_), "") => return None,
            _ => plain_subject(env),
        },
        _ => plain_subject(env),
    })
}
