//! Warns of check and notification scripts that will not work as they did with keepalived.

use crate::import::ImportContext;
use crate::import::draft::ImportBuilder;

use super::model::{HostConfig, TrackedCheck};

/// Inspects the copies of all scripts on the importing host.
pub(super) fn inspect(
    hosts: &[HostConfig],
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
            if let Some(pair) = context.pair {
                let uses_unit = |it: &str| {
                    ["systemctl", "service ", "init.d/"]
                        .iter()
                        .any(|word| it.contains(word))
                };
                if let Some(line) =
                    lines.find(|it| !pair.has_unit_name && stops_keepalived(it) && uses_unit(it))
                {
                    builder.note_warning(
                        at,
                        command.as_str(),
                        format!(
                            "`{}` needs the package systole-keepalived; install it",
                            line.trim()
                        ),
                    );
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
    }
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
