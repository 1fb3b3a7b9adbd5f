//! Generates alerts for notification scripts and mail.

use std::collections::BTreeMap;

use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::{HostConfig, Notify, NotifyScript, VirtualServerBlock};
use crate::import::note::BlockSyntaxError;
use crate::language::value_text;

use super::params::{Params, format_pairs};
use super::{FailoverUnit, unique_id};

/// Returns a host's notification scripts as alert parameters.
fn alert_params(host: &HostConfig, notify: &Notify) -> Params {
    let programs: Vec<(&&'static str, &NotifyScript)> = notify.commands.iter().collect();
    let user = programs.first().and_then(|(_, first)| first.user.clone());
    // A user shared by all scripts becomes a parameter; otherwise each command switches to its own
    // user.
    let alike = programs.iter().all(|(_, program)| program.user == user);
    let mut params: Params = programs
        .iter()
        .map(|(word, program)| {
            let command = match &program.user {
                Some(user) if !alike => {
                    let (user, group) = user.split_once(':').unwrap_or((user, ""));
                    let group = if group.is_empty() {
                        String::new()
                    } else {
                        format!(" -g {group}")
                    };
                    format!("runuser -u {user}{group} -- {}", program.command)
                }
                _ => program.command.clone(),
            };
            (**word, command)
        })
        .collect();
    params.extend(user.filter(|_| alike).map(|user| ("user", user)));
    params.extend(
        host.globals
            .fifo
            .as_ref()
            .map(|(_, fifo)| ("fifo", fifo.clone())),
    );
    params
}

/// Returns the scripts as parameters of a VRRP speaker, which calls them itself because alerts on
/// its attribute run on only one node.
pub(super) fn speaker_notify_params(
    host: &HostConfig,
    notify: &Notify,
    kind: &str,
    name: &str,
) -> Params {
    let named = |(word, value): (&'static str, String)| {
        let word = match word {
            "on_master" => "notify_master",
            "on_backup" => "notify_backup",
            "on_fault" => "notify_fault",
            "on_stop" => "notify_stop",
            "on_lower" => "notify_master_rx_lower_pri",
            "on_any" => "notify",
            "fifo" => "notify_fifo",
            "user" => "notify_user",
            other => other,
        };
        (word, value)
    };
    let mut params: Params = alert_params(host, notify).into_iter().map(named).collect();
    let reads_names = |(word, _): &(&str, String)| matches!(*word, "notify" | "notify_fifo");
    if params.iter().any(reads_names) {
        params.push(("notify_as", format!("{kind} {name}")));
    }
    params
}

/// Generates one alert for each set of hosts that call the same scripts.
pub(super) fn write_notify_alerts(
    target: &FailoverUnit<'_>,
    name: &str,
    ids: &[String],
    alerts: &str,
    draft: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let mut ways: Vec<(Params, Vec<&str>)> = Vec::new();
    for (host, _, notify) in &target.sides {
        let params = alert_params(host, notify);
        match ways.iter_mut().find(|(known, _)| *known == params) {
            Some((_, on)) => on.push(&host.name),
            None => ways.push((params, vec![&host.name])),
        }
    }
    let differ = ways.len() > 1;
    for (own, on) in ways.into_iter().filter(|(own, _)| !own.is_empty()) {
        let mut params = vec![
            ("resources", ids.join(" ")),
            ("instance", target.name.to_owned()),
            ("kind", target.kind.to_owned()),
        ];
        if target.kind == "INSTANCE"
            && own
                .iter()
                .any(|(word, _)| matches!(*word, "on_any" | "fifo"))
        {
            let told = |(host, it): (&HostConfig, &super::Instance)| {
                format!("{}={}", host.name, it.priority.1)
            };
            let all: Vec<String> = target.instances().map(told).collect();
            params.push(("priority", all.join(" ")));
        }
        let mut alert = format!("{name}-notify");
        if differ {
            params.push(("hosts", on.join(" ")));
            alert.push_str(&format!("-{}", on[0]));
        }
        params.extend(own);
        let alert = unique_id(&alert, draft);
        let path = value_text(&format!("{alerts}/alert_notify"));
        let line = format!(
            "alert {alert} {path} attributes {} select resources",
            format_pairs(&params)
        );
        draft.add_statement(target.at, &line)?;
    }
    if target.kind == "GROUP" {
        for (host, it) in target.instances() {
            let group = target
                .sides
                .iter()
                .find(|(known, ..)| known.name == host.name);
            for (word, program) in &it.notify.commands {
                if group.is_some_and(|(.., notify)| notify.commands.contains_key(word)) {
                    draft.note_not_needed(&program.at, *word, "its group has its own script");
                } else {
                    draft.note_no_equivalent(
                        &program.at,
                        *word,
                        "configure it on the group, whose instances change state together",
                    );
                }
            }
        }
    }
    Ok(())
}

/// The objects reported by mail, with the names that keepalived uses in its subjects.
#[derive(Default)]
pub(super) struct MailSubjects {
    about: Vec<String>,
    attributes: Vec<String>,
}

impl MailSubjects {
    /// Sends mail when the target starts, stops or fails.
    pub(super) fn add_target(&mut self, target: &FailoverUnit<'_>, ids: &[String]) {
        let Some(last) = ids.last() else { return };
        let kind = if target.kind == "GROUP" {
            "Group"
        } else {
            "Instance"
        };
        let is_mixed = target.sides.iter().any(|(host, ..)| host.is_mixed);
        let by = if is_mixed {
            format!("vrrp-{last}")
        } else {
            last.clone()
        };
        self.about.push(format!("{by}=VRRP {kind} {}", target.name));
        if is_mixed {
            self.attributes.push(by);
        }
    }

    /// Sends mail when the virtual server loses or regains its quorum of real servers.
    pub(super) fn add_virtual_server(&mut self, name: &str, server: &VirtualServerBlock) {
        let protocol = server.config.iter().find(|line| line.is("protocol"));
        let protocol = protocol
            .and_then(|line| line.words.get(1))
            .map_or("udp".to_owned(), |it| it.to_lowercase());
        let front = match server.fronts[0].split_once(' ') {
            Some(("fwmark", mark)) => format!("FWM {mark}"),
            Some((address, port)) => format!("[{address}]:{protocol}:{port}"),
            None => format!("[{}]:{protocol}:0", server.fronts[0]),
        };
        self.about.push(format!("lb-{name}=Virtualserver {front}"));
        self.attributes.push(format!("lb-{name}"));
        if server.mails {
            self.attributes.push(format!("lb-{name}-servers"));
        }
    }
}

/// Generates one mail alert for all hosts.
pub(super) fn write_mail_alert(
    hosts: &[HostConfig],
    told: &MailSubjects,
    alerts: &str,
    draft: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let all = hosts.iter().flat_map(|host| &host.globals.mails);
    let mut to = Vec::new();
    for (at, address) in all {
        let has = |host: &HostConfig| host.globals.mails.iter().any(|(_, known)| known == address);
        if !hosts.iter().all(has) {
            let text = "this recipient gets mail about all hosts, including those whose files do not \
                 list it";
            draft.note_no_equivalent(at, address.as_str(), text);
        }
        if !to.contains(address) {
            to.push(address.clone());
        }
    }
    let Some((at, _)) = hosts.iter().find_map(|host| host.globals.mails.first()) else {
        return Ok(());
    };
    let name = unique_id("mail", draft);
    let mut params: BTreeMap<&'static str, String> = BTreeMap::new();
    for (word, (at, text)) in hosts.iter().flat_map(|host| &host.globals.mail) {
        let first = params.entry(word).or_insert_with(|| text.clone());
        if first != text {
            draft.note_no_equivalent(
                at,
                text.as_str(),
                format!("one alert sends the mail for all hosts, with {word}={first}"),
            );
        }
    }
    let mut params: Params = params.into_iter().collect();
    params.push(("email_style", "keepalived".to_owned()));
    params.push(("email_about", told.about.join(", ")));
    let mut line = format!(
        "alert {name} {} attributes {}",
        value_text(&format!("{alerts}/alert_mail")),
        format_pairs(&params)
    );
    if !told.attributes.is_empty() {
        let names = told.attributes.join(" ");
        line.push_str(&format!(
            " select nodes fencing resources attributes {{ {names} }}"
        ));
    }
    for address in to {
        line.push_str(&format!(" to {}", value_text(&address)));
    }
    draft.add_statement(at, &line)
}
