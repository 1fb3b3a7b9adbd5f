//! Generates the mail alert, and the parameters for notification scripts.

use std::collections::BTreeMap;

use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::{HostConfig, Notify, NotifyScript, VirtualServerBlock};
use crate::import::note::BlockSyntaxError;
use crate::language::value_text;

use super::params::{Params, format_pairs};
use super::{FailoverUnit, unique_id};

/// Returns a host's notification scripts as parameters of `ocf:systole:notify`.
pub(super) fn script_params(host: &HostConfig, notify: &Notify) -> Params {
    let scripts: Vec<(&&'static str, &NotifyScript)> = notify.commands.iter().collect();
    let user = scripts.first().and_then(|(_, first)| first.user.clone());
    // If all scripts run as the same user, that user is passed as a parameter. Otherwise each
    // command switches to its own user.
    let uniform = scripts.iter().all(|(_, script)| script.user == user);
    let mut params: Params = scripts
        .iter()
        .map(|(key, script)| {
            let command = match &script.user {
                Some(user) if !uniform => {
                    let (user, group) = user.split_once(':').unwrap_or((user, ""));
                    let group = if group.is_empty() {
                        String::new()
                    } else {
                        format!(" -g {group}")
                    };
                    format!("runuser -u {user}{group} -- {}", script.command)
                }
                _ => script.command.clone(),
            };
            (**key, command)
        })
        .collect();
    params.extend(user.filter(|_| uniform).map(|user| ("user", user)));
    params.extend(
        host.globals
            .fifo
            .as_ref()
            .map(|(_, fifo)| ("fifo", fifo.clone())),
    );
    params
}

/// Returns the notification scripts as parameters of a VRRP speaker. The speaker calls them itself,
/// because an alert on its state attribute would run on only one node.
pub(super) fn speaker_notify_params(
    host: &HostConfig,
    notify: &Notify,
    kind: &str,
    name: &str,
) -> Params {
    let named = |(key, value): (&'static str, String)| {
        let key = match key {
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
        // keepalived searches `PATH` for a program, but the speaker needs an absolute path.
        let is_script = !matches!(key, "notify_fifo" | "notify_user");
        match is_script && !value.trim_start_matches(['\'', '"']).starts_with('/') {
            true => (key, format!("/usr/bin/env {value}")),
            false => (key, value),
        }
    };
    let mut params: Params = script_params(host, notify).into_iter().map(named).collect();
    let reads_names = |(key, _): &(&str, String)| matches!(*key, "notify" | "notify_fifo");
    if params.iter().any(reads_names) {
        params.push(("notify_as", format!("{kind} {name}")));
    }
    params
}

/// The objects reported by mail, with the names that keepalived uses in its subjects.
#[derive(Default)]
pub(super) struct MailSubjects {
    about: Vec<String>,
    attributes: Vec<String>,
}

impl MailSubjects {
    /// Adds a failover unit, so that mail is sent when it starts, stops or fails.
    pub(super) fn add_unit(&mut self, unit: &FailoverUnit<'_>, ids: &[String]) {
        let own = unit.per_host.iter().map(|(host, _, it)| (*host, *it));
        let mut all = own.chain(unit.instances().map(|(host, it)| (host, &it.notify)));
        let is_wanted = all.any(|(host, notify)| {
            let default = host.globals.smtp_alert_vrrp.or(host.globals.smtp_alert);
            notify.mails.or(default) == Some(true)
        });
        let Some(last) = ids.last().filter(|_| is_wanted) else {
            return;
        };
        let kind = if unit.kind == "GROUP" {
            "Group"
        } else {
            "Instance"
        };
        let is_mixed = unit.per_host.iter().any(|(host, ..)| host.is_mixed);
        let source = if is_mixed {
            format!("vrrp-{last}")
        } else {
            last.clone()
        };
        self.about
            .push(format!("{source}=VRRP {kind} {}", unit.name));
        if is_mixed {
            self.attributes.push(source);
        }
    }

    /// Adds a virtual server, so that mail is sent when it loses or regains its quorum of real
    /// servers.
    pub(super) fn add_virtual_server(&mut self, name: &str, server: &VirtualServerBlock) {
        if !server.mails {
            return;
        }
        let protocol = server.config.iter().find(|line| line.is("protocol"));
        let protocol = protocol
            .and_then(|line| line.words.get(1))
            .map_or("udp".to_owned(), |it| it.to_lowercase());
        let frontend = match server.frontends[0].split_once(' ') {
            Some(("fwmark", mark)) => format!("FWM {mark}"),
            Some((address, port)) => format!("[{address}]:{protocol}:{port}"),
            None => format!("[{}]:{protocol}:0", server.frontends[0]),
        };
        self.about
            .push(format!("lb-{name}=Virtualserver {frontend}"));
        self.attributes.push(format!("lb-{name}"));
        self.attributes.push(format!("lb-{name}-servers"));
    }
}

/// Generates one mail alert for all hosts.
pub(super) fn write_mail_alert(
    hosts: &[HostConfig],
    subjects: &MailSubjects,
    alerts: &str,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let all = hosts.iter().flat_map(|host| &host.globals.mails);
    let mut to = Vec::new();
    for (at, address) in all {
        let has = |host: &HostConfig| host.globals.mails.iter().any(|(_, known)| known == address);
        if !hosts.iter().all(has) {
            let text = "this recipient gets mail about all hosts, including those whose files do not \
                 list it";
            builder.note_no_equivalent(at, address.as_str(), text);
        }
        if !to.contains(address) {
            to.push(address.clone());
        }
    }
    let Some((at, _)) = hosts.iter().find_map(|host| host.globals.mails.first()) else {
        return Ok(());
    };
    if subjects.about.is_empty() {
        let text = "smtp_alert is not enabled anywhere, so no mail is sent, as with keepalived";
        builder.note_not_needed(at, "notification_email", text);
        return Ok(());
    }
    let name = unique_id("mail", builder);
    let mut params: BTreeMap<&'static str, String> = BTreeMap::new();
    for (key, (at, text)) in hosts.iter().flat_map(|host| &host.globals.mail) {
        let first = params.entry(key).or_insert_with(|| text.clone());
        if first != text {
            builder.note_no_equivalent(
                at,
                text.as_str(),
                format!("one alert sends the mail for all hosts, with {key}={first}"),
            );
        }
    }
    let mut params: Params = params.into_iter().collect();
    params.push(("email_style", "keepalived".to_owned()));
    params.push(("email_about", subjects.about.join(", ")));
    let mut line = format!(
        "alert {name} {} attributes {}",
        value_text(&format!("{alerts}/alert_mail")),
        format_pairs(&params)
    );
    if !subjects.attributes.is_empty() {
        let names = subjects.attributes.join(" ");
        line.push_str(&format!(
            " select nodes fencing resources attributes {{ {names} }}"
        ));
    }
    for address in to {
        line.push_str(&format!(" to {}", value_text(&address)));
    }
    builder.add_statement(at, &line)
}
