//! Reads `global_defs`: mail, names, defaults for instances and virtual servers, and keepalived's
//! process settings.

use crate::blocks::Item;
use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::{Globals, HostConfig};
use crate::import::note::BlockSyntaxError;

use super::{KEEPALIVED_ONLY_REASON, common, instance, is_on, notify, parse_seconds, value};

/// Keywords that only affect the keepalived process and need no conversion.
const PROCESS_KEYWORDS: &[&str] = &[
    "process_names",
    "process_name",
    "max_auto_priority",
    "min_auto_priority_delay",
    "umask",
    "random_seed",
    "tmp_config_directory",
    "config_save_dir",
    "data_use_instance",
    "include_check",
    "log_unknown_vrids",
    "dynamic_interfaces",
    "disable_local_igmp",
    "vrrp_rx_bufs_policy",
    "vrrp_rx_bufs_multiplier",
    "use_symlink_paths",
    "thread_timer_expired",
    "json_version",
    "dbus_no_interface_name",
    "iproute_usr_dir",
    "iproute_etc_dir",
    "child_wait_time",
    "use_pid_dir",
    "instance",
];

/// Keywords that configure one of keepalived's processes when prefixed, e.g. with `vrrp_`,
/// `checker_` or `bfd_`.
const PER_PROCESS_KEYWORDS: &[&str] = &[
    "process_name",
    "priority",
    "rt_priority",
    "no_swap",
    "cpu_affinity",
    "rlimit_rttime",
    "rlimit_rtime",
    "netlink_cmd_rcv_bufs",
    "netlink_cmd_rcv_bufs_force",
    "netlink_monitor_rcv_bufs",
    "netlink_monitor_rcv_bufs_force",
    "rcv_bufs",
    "rcv_bufs_force",
    "monitor_rcv_bufs",
    "monitor_rcv_bufs_force",
];

fn is_process_keyword(word: &str) -> bool {
    let prefixes = ["vrrp_", "checker_", "bfd_", "lvs_", "process_"];
    PROCESS_KEYWORDS.contains(&word)
        || word.starts_with("reload_")
        || prefixes
            .iter()
            .filter_map(|prefix| word.strip_prefix(prefix))
            .any(|rest| PER_PROCESS_KEYWORDS.contains(&rest))
}

pub(super) fn read(
    lines: &[Item],
    host: &mut HostConfig,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    for line in lines {
        if super::read_garp_keyword(line, &mut host.globals.garp, builder)
            || read_mail_keyword(line, &mut host.globals, builder)?
            || common::read_lvs_keyword(line, &mut host.globals, builder)?
        {
            continue;
        }
        let mut vrrp_params = std::mem::take(&mut host.globals.vrrp_params);
        let is_vrrp_keyword = instance::read_speaker_keyword(line, host, &mut vrrp_params, builder);
        host.globals.vrrp_params = vrrp_params;
        if !is_vrrp_keyword? {
            read_other_keyword(line, host, builder)?;
        }
    }
    Ok(())
}

/// Handles mail keywords. Returns whether the line was one.
fn read_mail_keyword(
    line: &Item,
    globals: &mut Globals,
    builder: &mut ImportBuilder,
) -> Result<bool, BlockSyntaxError> {
    let (parameter, text) = match super::keyword_of(line) {
        "notification_email" => {
            for mail in super::block(line)? {
                for address in &mail.words {
                    builder.note_converted(
                        &mail.at,
                        address.as_str(),
                        "a recipient of the alert that runs alert_mail",
                    );
                    if !globals.mails.iter().any(|(_, known)| known == address) {
                        globals.mails.push((mail.at.clone(), address.clone()));
                    }
                }
            }
            return Ok(true);
        }
        "notification_email_from" => ("email_sender", value(line)?.to_owned()),
        "smtp_server" => {
            let host = value(line)?;
            let host = if host.contains(':') {
                format!("[{host}]")
            } else {
                host.to_owned()
            };
            let port = line
                .words
                .get(2)
                .map_or(String::new(), |port| format!(":{port}"));
            ("email_server", host + &port)
        }
        "smtp_helo_name" => ("email_helo", value(line)?.to_owned()),
        // The second spelling is a typo found in many files.
        "smtp_connect_timeout" | "stmp_connect_timeout" => match parse_seconds(line, builder) {
            Some(seconds) => ("email_timeout", seconds),
            None => return Ok(true),
        },
        word @ ("smtp_alert" | "smtp_alert_vrrp" | "smtp_alert_checker" | "email_faults") => {
            match word {
                "smtp_alert" => globals.smtp_alert = Some(is_on(line)),
                "smtp_alert_vrrp" => globals.smtp_alert_vrrp = Some(is_on(line)),
                "smtp_alert_checker" => globals.smtp_alert_checker = Some(is_on(line)),
                _ => {}
            }
            let new = "the alert that runs alert_mail, if notification_email is set";
            match is_on(line) {
                true => builder.note_converted(&line.at, line.text(), new),
                false if word != "email_faults" => {
                    builder.note_not_needed(&line.at, line.text(), "it is disabled");
                }
                false => builder.note_cluster_alternative(
                    &line.at,
                    line.text(),
                    "mail covers the whole cluster: to exclude events, add a rule or a select \
                     clause to the alert",
                ),
            }
            return Ok(true);
        }
        "no_email_faults" | "no_checker_emails" => {
            let alternative = "mail covers the whole cluster: to exclude events, add a rule or a \
                 select clause to the alert";
            builder.note_cluster_alternative(&line.at, line.text(), alternative);
            return Ok(true);
        }
        _ => return Ok(false),
    };
    builder.note_converted(
        &line.at,
        line.text(),
        format!("{parameter} of the alert that runs alert_mail"),
    );
    globals.mail.insert(parameter, (line.at.clone(), text));
    Ok(true)
}

fn read_other_keyword(
    line: &Item,
    host: &mut HostConfig,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let (at, text) = (&line.at, line.text());
    let has_process = host.has_process();
    let globals = &mut host.globals;
    match super::keyword_of(line) {
        word @ ("startup_script"
        | "shutdown_script"
        | "startup_script_timeout"
        | "shutdown_script_timeout")
            if has_process =>
        {
            builder.note_converted(at, text, "params config of ocf:systole:hostconfig");
            let hook = if word.starts_with("startup") {
                "startup"
            } else {
                "shutdown"
            };
            match word.ends_with("timeout") {
                true => globals
                    .hook_timeouts
                    .extend(parse_seconds(line, builder).map(|it| (hook, it))),
                false => drop(globals.hooks.insert(hook, notify::read_fifo_script(line)?)),
            }
        }
        word @ ("state_file_location"
        | "stats_file_location"
        | "json_file_location"
        | "state_dump_file"
        | "stats_dump_file"
        | "json_dump_file") => {
            let kind = word
                .split('_')
                .next()
                .unwrap_or_default()
                .replace("state", "data");
            globals.dump_files.insert(kind, value(line)?.to_owned());
            builder.note_not_needed(at, text, KEEPALIVED_ONLY_REASON);
        }
        "json_version" if host.is_pair && value(line)? != "1" => {
            builder.note_no_equivalent(at, text, "the JSON dump has the form of version 1")
        }
        "router_id" | "lvs_id" => {
            globals.router_id = line.words.get(1).cloned();
            builder.note_not_needed(at, text, "node names are set with systole init or join");
        }
        "default_interface" => {
            let nic = value(line)?;
            globals.nic = Some(nic.to_owned());
            builder.note_converted(
                at,
                text,
                format!("params nic={nic} of instances without an interface"),
            );
        }
        "script_user" => {
            value(line)?;
            globals.user = notify::format_user(&line.words[1..]);
            builder.note_converted(
                at,
                text,
                "params user of checks, alerts and virtual servers",
            );
        }
        "enable_script_security" => builder.note_converted(
            at,
            text,
            "the import leaves out scripts that would run as root and that other users can change",
        ),
        "notify_fifo" | "vrrp_notify_fifo" => {
            let fifo = value(line)?;
            globals.fifo = Some((at.clone(), fifo.to_owned()));
            let mut new = "params fifo of ocf:systole:notify".to_owned();
            if line.is("notify_fifo") {
                common::add_notify_fifo(globals, fifo);
                new.push_str(", and params fifo of the virtual servers");
            }
            builder.note_converted(at, text, new);
        }
        "notify_fifo_script" | "vrrp_notify_fifo_script" => {
            globals.fifo_reader = Some(notify::read_fifo_script(line)?);
            builder.note_converted(
                at,
                text,
                "a clone of ocf:systole:process that runs this FIFO reader on each node",
            );
        }
        "fifo_write_vrrp_states_on_reload" => builder.note_cluster_alternative(
            at,
            text,
            "a configuration reload moves nothing and sends no notifications; crm status shows \
             the current state",
        ),
        "vrrp_notify_priority_changes" => builder.note_cluster_alternative(
            at,
            text,
            "priorities are scores modified by rules: use an alert on the node attributes in \
             those rules (select attributes { NAME })",
        ),
        "startup_script"
        | "shutdown_script"
        | "startup_script_timeout"
        | "shutdown_script_timeout" => builder.note_no_equivalent(
            at,
            text,
            "add it to the daemon's unit: ExecStartPre= and ExecStopPost= of systole.service",
        ),
        "checker_log_all_failures" => {
            globals
                .lvs_params
                .insert("log_all", is_on(line).to_string());
            builder.note_converted(at, text, "params log_all of the virtual servers");
        }
        "lvs_flush" | "lvs_flush_on_stop" => builder.note_not_needed(
            at,
            text,
            "each virtual server manages only its own IPVS entries",
        ),
        "rs_init_notifies" => builder.note_cluster_alternative(
            at,
            text,
            "scripts are called only on changes; to get the current state, run: crm_attribute \
             --name lb-NAME-servers",
        ),
        "net_namespace" | "net_namespace_ipvs" => {
            builder.note_no_equivalent(at, text, "move this line out of global_defs");
        }
        "vrrp_strict" if is_on(line) && host.is_mixed => {
            globals.vrrp_params.insert("accept", "false".to_owned());
            builder.note_converted(at, text, "params accept=false of ocf:systole:vrrp");
        }
        "vrrp_strict" if is_on(line) => builder.note_no_equivalent(
            at,
            text,
            "this setting would stop the addresses from accepting connections, which is rarely \
             intended; to block connections anyway, use a firewall rule",
        ),
        "vrrp_strict" => builder.note_not_needed(at, text, "the addresses accept connections"),
        "vmac_prefix" if host.is_mixed => {
            builder.note_no_equivalent(at, text, "name each interface: use_vmac NAME")
        }
        "vmac_prefix" | "vmac_addr_prefix" => {
            builder.note_not_needed(
                at,
                text,
                "an address uses the MAC address of its host and has no interface of its own",
            );
        }
        "namespace_with_ipsets" => builder.note_not_needed(at, text, KEEPALIVED_ONLY_REASON),
        word if word.starts_with("nftables")
            || word.starts_with("vrrp_iptables")
            || word.starts_with("vrrp_ipsets")
            || word == "iptables" =>
        {
            builder.note_not_needed(
                at,
                text,
                "only virtual servers use firewall tables, and each has its own",
            );
        }
        word if word.starts_with("snmp_")
            || word.starts_with("enable_snmp")
            || word == "enable_traps"
            || word == "enable_dbus"
            || word == "dbus_service_name" =>
        {
            builder.note_cluster_alternative(
                at,
                text,
                "query the state instead with crm_mon --output-as=xml or systole web \
                 (Prometheus), or use an alert",
            );
        }
        word if is_process_keyword(word) => {
            builder.note_not_needed(at, text, KEEPALIVED_ONLY_REASON)
        }
        _ => super::note_unknown(line, builder),
    }
    Ok(())
}
