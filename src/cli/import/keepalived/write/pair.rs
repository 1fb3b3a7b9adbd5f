//! Generates what one host of a pair needs: the configuration of the pair process, and the resources
//! through which the daemon shows and suspends its instances and virtual servers.

use std::time::Duration;

use systole_host::ocf::Env;
use systole_host::pair::config::{
    self, Check, Command, Config, Entry, Mail, Notifications, Server,
};
use systole_host::pair_control::{DIGEST_PARAMETER, FILE_PARAMETER, digest};

use super::alert::{self, MailSubjects};
use super::params::{Params, format_pairs};
use super::{FailoverUnit, check, operations, server, speaker, unique_id, vip};
use crate::analysis::pair::OPTION;
use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::{
    HostConfig, Instance, Notify, NotifyScript, RouteOrRule, TrackedCheck,
};
use crate::import::note::BlockSyntaxError;
use crate::import::{ImportContext, PairSettings};
use crate::language::value_text;

/// Neither the guard nor a loss of quorum stops these resources, and no failure bans them for good.
const META: &str = "meta requires=nothing failure-timeout=30s";
/// Rules without a priority get this one and those below it, as with keepalived.
const FIRST_RULE_PRIORITY: u32 = 16_384;

struct Writer<'a> {
    host: &'a HostConfig,
    settings: PairSettings<'a>,
    config: Config,
    numbered_rules: u32,
}

/// Generates everything.
pub(super) fn write(
    host: &HostConfig,
    units: &[FailoverUnit<'_>],
    settings: PairSettings<'_>,
    context: &ImportContext<'_>,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let mut writer = Writer {
        host,
        settings,
        config: globals(host),
        numbered_rules: 0,
    };
    writer.config.statics = host
        .statics
        .iter()
        .map(|it| writer.entry(it, it.words.clone()))
        .collect();
    writer.config.statics.sort_by_key(|it| it.object);
    let mut subjects = MailSubjects::default();
    for unit in units {
        subjects.add_unit(unit, &writer.write_unit(unit, builder)?);
    }
    for it in &host.servers {
        let (id, params) = (unique_id(&it.name, builder), server::parameters(host, it));
        builder.add_statement(&it.at, &writer.primitive(&id, "VirtualServer", &params, 5))?;
        builder.add_statement(
            &it.at,
            &format!("clone {} {id}", unique_id(&format!("{id}-all"), builder)),
        )?;
        subjects.add_virtual_server(&id, it);
        writer.config.servers.insert(
            id,
            Server {
                params: to_env(params),
                mails: it.mails,
            },
        );
    }
    if writer.config.mail.is_none() {
        // Without an SMTP server, the daemon uses sendmail.
        alert::write_mail_alert(
            std::slice::from_ref(host),
            &subjects,
            context.alerts,
            builder,
        )?;
    }
    builder.pair = writer.config;
    let options = format!("property stonith-enabled=false {OPTION}=true");
    units
        .first()
        .map_or(Ok(()), |unit| builder.add_statement(unit.at, &options))
}

fn to_env(params: Params) -> Env {
    params
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

fn duration(seconds: Option<&String>) -> Option<Duration> {
    let seconds = seconds?.parse::<f64>().ok().filter(|it| *it > 0.0)?;
    Duration::try_from_secs_f64(seconds.max(0.1)).ok()
}

fn globals(host: &HostConfig) -> Config {
    let globals = &host.globals;
    let command = |it: &NotifyScript, timeout| Command {
        line: it.command.clone(),
        user: it.user.clone().or(globals.user.clone()),
        timeout,
    };
    let hook = |name| {
        let timeout = duration(globals.hook_timeouts.get(name)).unwrap_or(Duration::from_secs(10));
        Some(command(globals.hooks.get(name)?, Some(timeout)))
    };
    let fifos = [
        (globals.fifo.as_ref().map(|it| &it.1), &globals.fifo_reader),
        (globals.server_fifo.as_ref(), &globals.server_fifo_reader),
    ];
    let mail = |name| globals.mail.get(name).map(|it| it.1.clone());
    Config {
        fifos: fifos
            .into_iter()
            .filter_map(|(path, reader)| {
                Some((path?.clone(), reader.as_ref().map(|it| command(it, None))))
            })
            .collect(),
        startup: hook("startup"),
        shutdown: hook("shutdown"),
        mail: mail("email_server")
            .filter(|_| !globals.mails.is_empty())
            .map(|server| Mail {
                server,
                from: mail("email_sender").unwrap_or_else(|| format!("root@{}", host.name)),
                to: globals.mails.iter().map(|it| it.1.clone()).collect(),
                helo: mail("email_helo").unwrap_or_else(|| host.name.clone()),
                router_id: globals
                    .router_id
                    .clone()
                    .unwrap_or_else(|| host.name.clone()),
                timeout: duration(mail("email_timeout").as_ref())
                    .unwrap_or(Duration::from_secs(30)),
            }),
        namespace: globals.namespace.clone(),
        name: globals.process_name.clone(),
        dump_files: globals.dump_files.clone(),
        ..Config::default()
    }
}

impl Writer<'_> {
    fn primitive(&self, id: &str, agent: &str, params: &Params, interval_s: u32) -> String {
        let digest = digest(&to_env(params.clone()));
        let (params, file) = (format_pairs(params), value_text(self.settings.file));
        format!(
            "primitive {id} ocf:systole:{agent} params {params} {FILE_PARAMETER}={file} {DIGEST_PARAMETER}={digest} {} {META}",
            operations(Some(interval_s))
        )
    }

    /// Returns the ids of the unit's primitives.
    fn write_unit(
        &mut self,
        unit: &FailoverUnit<'_>,
        builder: &mut ImportBuilder,
    ) -> Result<Vec<String>, BlockSyntaxError> {
        let (name, ids) = speaker::resource_ids(unit, builder);
        let group = (unit.kind == "GROUP").then(|| unit.name.to_owned());
        let (_, shared, notify) = unit.per_host[0];
        if let Some(name) = &group {
            self.config
                .groups
                .insert(name.clone(), self.notifications(notify, unit.kind, name));
        }
        for ((_, it), id) in unit.instances().zip(&ids) {
            speaker::note_unsupported_settings(self.host, it, builder);
            let params = self.speaker_params(it);
            builder.add_statement(&it.at, &self.primitive(id, "vrrp", &params, 2))?;
            let mut tracks = Vec::<config::Track>::new();
            for track in it.tracks.iter().chain(shared) {
                let key = check::result_attribute(&track.check);
                if let Some(check) = self
                    .check(&track.check)
                    .filter(|_| tracks.iter().all(|it| it.check != key))
                {
                    self.config.checks.insert(key.clone(), check);
                    let label = format!("{} {}", track.check.keyword(), track.check.name());
                    tracks.push(config::Track {
                        check: key,
                        label,
                        weight: track.weight,
                        reverse: track.reverse,
                    });
                }
            }
            let instance = config::Instance {
                id: id.clone(),
                params: to_env(params),
                priority: u8::try_from(it.priority.1).unwrap_or(100),
                group: group.clone(),
                tracks,
                routes: it
                    .routes
                    .iter()
                    .map(|route| self.entry(route, vip::format_route(route, it)))
                    .collect(),
                notifications: self.notifications(&it.notify, "INSTANCE", &it.name),
            };
            self.config.instances.insert(it.name.clone(), instance);
        }
        if ids.len() > 1 {
            // In an ordered group, a new member would restart those after it.
            builder.add_statement(
                unit.at,
                &format!("group {name} {} meta ordered=false", ids.join(" ")),
            )?;
        }
        // The parameters are wrong on a node that joins later.
        let (id, host) = (
            unique_id(&format!("{name}-on-{}", self.host.name), builder),
            value_text(&self.host.name),
        );
        builder.add_statement(
            unit.at,
            &format!("location {id} {name} resource-discovery=exclusive 0: {host}"),
        )?;
        Ok(ids)
    }

    fn speaker_params(&self, it: &Instance) -> Params {
        let mut params = speaker::speaker_params(self.host, it, it.priority.1.max(1));
        params.push(("pair", "true".to_owned()));
        if !self.settings.probes {
            params.push(("ask", "false".to_owned()));
        }
        // When a partition heals, the winner may never hear the loser. It would then not announce the
        // addresses again, and the loser's clients would keep using the wrong MAC.
        let last_advert = "higher_prio_send_advert";
        if !params.iter().any(|(name, _)| *name == last_advert) {
            params.push((last_advert, "true".to_owned()));
        }
        params
    }

    fn notifications(&self, notify: &Notify, kind: &str, name: &str) -> Notifications {
        let globals = &self.host.globals;
        Notifications {
            params: to_env(alert::speaker_notify_params(self.host, notify, kind, name)),
            mails: notify
                .mails
                .or(globals.smtp_alert_vrrp)
                .or(globals.smtp_alert)
                == Some(true),
        }
    }

    fn entry(&mut self, line: &RouteOrRule, mut words: String) -> Entry {
        let object = match line.parameter {
            "routes" => "route",
            "rules" => "rule",
            _ => "address",
        };
        if object == "rule"
            && !words
                .split(' ')
                .any(|it| it.starts_with("prio") || it.starts_with("pref") || it == "order")
        {
            words += &format!(
                " priority {}",
                FIRST_RULE_PRIORITY.saturating_sub(self.numbered_rules)
            );
            self.numbered_rules += 1;
        }
        Entry { object, words }
    }

    fn check(&self, check: &TrackedCheck) -> Option<Check> {
        if let TrackedCheck::Link(name) = check {
            return Some(Check::Link(name.clone()));
        }
        let script = self.host.script(check)?;
        let run = &script.run;
        let interval = duration(Some(&run.interval)).unwrap_or(Duration::from_secs(1));
        Some(match check {
            TrackedCheck::File(_, factor) => Check::File {
                path: script.file.clone()?,
                factor: if *factor == 0 { 1 } else { i64::from(*factor) },
                initial: run.first.clone().map(|it| (it, script.overwrites)),
            },
            _ => Check::Script {
                name: check.name().to_owned(),
                command: Command {
                    line: run.command.clone(),
                    user: run.user.clone(),
                    // A slow search says nothing about a process.
                    timeout: matches!(check, TrackedCheck::Script(_))
                        .then(|| duration(run.timeout.as_ref()).unwrap_or(interval)),
                },
                interval,
                rise: run.rise,
                fall: run.fall,
                init_fail: run.first.is_some(),
            },
        })
    }
}
