//! Finds scripts that are missing, or that stop keepalived to give up the addresses.

use crate::import::ImportContext;
use crate::import::draft::ImportBuilder;

use super::model::{HostConfig, Script, ScriptRunSettings, Track, TrackedCheck};

/// Inspects the copies of all scripts on the importing host.
pub(super) fn inspect(
    hosts: &mut [HostConfig],
    context: &ImportContext<'_>,
    builder: &mut ImportBuilder,
) {
    for host in hosts {
        let checks = host.scripts.iter();
        let checks = checks.filter(|it| matches!(it.check, TrackedCheck::Script(_)));
        let checks = checks.map(|it| (&it.at, &it.run.command, true));
        let groups = host.groups.iter().map(|it| &it.notify);
        let notify = host.instances.iter().map(|it| &it.notify).chain(groups);
        let notify = notify.flat_map(|it| it.commands.values());
        let lines = host.servers.iter().flat_map(|it| &it.config);
        let lines = lines.flat_map(|it| it.block.iter().flatten().chain([it]));
        let servers = lines
            .filter(|it| it.is("notify_down") || it.is("quorum_down"))
            .filter_map(|it| Some((&it.at, it.words.get(1)?, false)));
        for (at, command, is_check) in checks
            .chain(notify.map(|it| (&it.at, &it.command, false)))
            .chain(servers)
        {
            let program = command.split_whitespace().next().unwrap_or_default();
            let program = program.trim_matches(['\'', '"']);
            let text = (context.read_program)(program);
            if text.is_none() && is_check && !program.starts_with('<') {
                let problem = format!(
                    "{program} does not exist on this host. keepalived disables a missing script, \
                     but the imported check fails on each node that lacks the script. Install the \
                     script, or remove the vrrp_script"
                );
                builder.note_warning(at, command.as_str(), problem);
            }
            let text = text.unwrap_or_default();
            let mut lines = text.lines().chain([command.as_str()]);
            if host.has_process() {
                if lines.clone().any(stops_keepalived) {
                    host.stopped_by = Some(at.clone());
                }
                let lacks_unit = |it: &str| {
                    !context.pair.is_some_and(|it| it.has_unit_name)
                        && ["systemctl", "service ", "init.d/"]
                            .iter()
                            .any(|word| it.contains(word))
                };
                if let Some(line) = lines.find(|it| stops_keepalived(it) && lacks_unit(it)) {
                    builder.note_warning(at, command.as_str(), format!("`{}` moves the address only on a host with the package systole-keepalived", line.trim()));
                }
            } else if let Some(line) = lines.find(|line| stops_keepalived(line)) {
                let problem = format!(
                    "`{}` no longer moves the address: make the check exit with a non-zero status \
                     instead, and track it without a weight",
                    line.trim()
                );
                builder.note_warning(at, command.as_str(), problem);
            }
        }
        track_process(host);
    }
}

/// Makes the end of the process that stands in for keepalived a fault of all instances of a cluster node.
fn track_process(host: &mut HostConfig) {
    let Some(at) = host.stopped_by.clone().filter(|_| !host.is_pair) else {
        return;
    };
    let mut names = (0..).map(|n| TrackedCheck::Script(format!("keepalived{}", "_".repeat(n))));
    let Some(check) = names.find(|it| host.script(it).is_none()) else {
        return;
    };
    for it in &mut host.instances {
        it.tracks.push(Track {
            at: at.clone(),
            check: check.clone(),
            weight: 0,
            reverse: false,
            is_implicit: true,
        });
    }
    let run = ScriptRunSettings {
        // The socket exists once the process has started.
        command:
            "sh -c 'test ! -e /run/keepalived.systole/socket || pkill -0 -F /run/keepalived.pid'"
                .into(),
        timeout: Some("10".into()),
        fall: 2,
        ..ScriptRunSettings::new()
    };
    host.scripts.push(Script {
        at,
        check,
        weight: 0,
        reverse: false,
        run,
        file: None,
        overwrites: false,
    });
}

/// Whether a line of a shell script stops, restarts or kills keepalived.
fn stops_keepalived(line: &str) -> bool {
    let code = line.split('#').next().unwrap_or_default();
    code.split([';', '&', '|']).any(|command| {
        let words = command.split(|c: char| c.is_whitespace() || "`()'\"".contains(c));
        let names: Vec<&str> = words.filter_map(|word| word.rsplit('/').next()).collect();
        let has = |all: &[&str]| names.iter().any(|name| all.contains(name));
        has(&["keepalived", "keepalived.service", "keepalived.pid"])
            && has(&["stop", "restart", "kill", "killall", "pkill"])
            && !has(&["-0"])
    })
}
