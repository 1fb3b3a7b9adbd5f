//! `crm status`: shows resources, nodes and problems, once, as JSON or continuously.

use std::{
    io::{IsTerminal, Write},
    time::Duration,
};

use crate::{
    access,
    analysis::{pair, problems, readiness, service, takeover},
    args::{StatusArgs, StatusKeyword},
    cib::Cib,
    clock,
    failure::Failure,
    ops::{
        cluster::{coordinator, quorate},
        config_history::move_constraints,
        facts::facts_of,
    },
    policy::facts::Facts,
    raft::{Member, MemberRole},
    reports,
    rpc::{ClusterStatus, DISK_FULL_MIB, DISK_HANGS_MS, UnconfirmedChangeInfo},
    shell::Shell,
    show::{
        self, DisplayOptions, FencingHistoryView, PageEntry, TextPage,
        monitor::{self, MonitorFormat, MonitorOptions, SectionChange, Sections},
    },
    terminal::{
        self,
        keyboard::{self, Keyboard},
    },
    terms::DateTime,
    waiting::InterruptibleWait,
};

/// Runs `crm status`.
pub fn run(shell: &mut Shell, status: &StatusArgs) -> Result<(), Failure> {
    if status.live && std::io::stdout().is_terminal() && !status.json {
        return watch_status(shell, status);
    }
    if status.live {
        shell.warn(
            "--live has no effect with --json or without a terminal: the status is shown once",
        );
    }
    let text = status_text(shell, status)?;
    if !status.json && monitor_options(status).is_some() {
        return Ok(write!(shell.out, "{text}")?);
    }
    if status.json || status.xml {
        return shell.print_line(&text);
    }
    shell.show(&text)
}

/// Returns `crm_mon` display options if the arguments ask for output that only `crm_mon`
/// implements.
fn monitor_options(status: &StatusArgs) -> Option<MonitorOptions> {
    use StatusKeyword as Word;
    let monitor_only = [
        Word::Ops,
        Word::Timing,
        Word::Brief,
        Word::Noheaders,
        Word::Html,
        Word::Simple,
    ];
    if !status.what.iter().any(|word| monitor_only.contains(word)) {
        return None;
    }
    let mut options = MonitorOptions::default();
    let add = SectionChange::Add;
    for word in &status.what {
        match word {
            Word::Full => {
                (options.wanted.by_node, options.wanted.inactive) = (true, true);
                let more = Sections::FAILCOUNTS | Sections::TICKETS | Sections::ATTRIBUTES;
                options.changes.push(add(more));
                options.operations();
            }
            Word::Bynode => options.wanted.by_node = true,
            Word::Inactive => options.wanted.inactive = true,
            Word::Xml => options.form = MonitorFormat::Xml,
            Word::Ops => options.operations(),
            Word::Timing => options.timing(),
            Word::Failcounts => options.changes.push(add(Sections::FAILCOUNTS)),
            Word::Tickets => options.changes.push(add(Sections::TICKETS)),
            Word::Detail => options.detail(),
            Word::Brief => options.wanted.brief = true,
            Word::Noheaders => options
                .changes
                .push(SectionChange::Exclude("summary".into())),
            Word::Html => options.form = MonitorFormat::Html,
            Word::Simple => options.simple = true,
            Word::Verbose => {}
            Word::Quiet => options.changes.push(SectionChange::Exclude("times".into())),
        }
    }
    options.wanted.inactive |= status.inactive;
    options.wanted.by_node |= status.by_node;
    if status.detail {
        options.detail();
    }
    if status.attributes {
        options.changes.push(add(Sections::ATTRIBUTES));
    }
    if status.xml {
        options.form = MonitorFormat::Xml;
    }
    Some(options)
}

fn status_text(shell: &mut Shell, status: &StatusArgs) -> Result<String, Failure> {
    if status.json {
        let value = serde_json::json!(reports::status::build(&mut *shell.access)?);
        return Ok(format!("{value:#}"));
    }
    let (cib, cluster) = shell.access.whole()?;
    if let Some(options) = monitor_options(status) {
        return Ok(match options.page(&cib, cluster.as_ref(), &options.head)? {
            monitor::RenderedStatus::Text(text) => text,
            monitor::RenderedStatus::Elements(elements) => monitor::document(elements),
        });
    }
    let facts = facts_of(&cib);
    let constraints = move_constraints(&mut *shell.access, &cib);
    if status.xml || status.what.contains(&StatusKeyword::Xml) {
        return Ok(monitor::xml(&cib, &facts, cluster.as_ref()));
    }
    let mut text = format_status(&cib, &facts, cluster.as_ref(), status);
    if let Some(moves) = show::move_list(&constraints, clock::wall_s()) {
        let mut page = TextPage::new();
        page.entry(0, &moves);
        text.push('\n');
        text.push_str(page.text());
    }
    Ok(text)
}

/// Formats the status as text.
pub(crate) fn format_status(
    cib: &Cib,
    facts: &Facts,
    cluster: Option<&ClusterStatus>,
    status: &StatusArgs,
) -> String {
    let full = status.what.contains(&StatusKeyword::Full);
    let display = DisplayOptions {
        inactive: status.inactive || full || status.what.contains(&StatusKeyword::Inactive),
        pending: true,
        detail: status.detail || status.what.contains(&StatusKeyword::Detail),
        fail_counts: status.what.contains(&StatusKeyword::Failcounts),
        by_node: status.by_node || status.what.contains(&StatusKeyword::Bynode),
        attributes: status.attributes || full,
        failures: true,
        tickets: full || status.what.contains(&StatusKeyword::Tickets),
        states: true,
        ..DisplayOptions::default()
    };
    let mut page = TextPage::new();
    for line in summary(cib, facts, cluster) {
        page.line(&line);
    }
    for section in show::status(facts, &display) {
        page.ensure_blank_line();
        page.entry(0, &section);
    }
    if full {
        page.ensure_blank_line();
        page.entry(0, &protection_section(cib, facts));
        if let Some(cluster) = cluster.filter(|cluster| !cluster.links.is_empty()) {
            page.ensure_blank_line();
            page.entry(0, &paths_section(cluster));
        }
    }
    let found_problems = problems::find_problems(cib, facts, cluster);
    if let Some(list) = problems::problems_section(&found_problems) {
        page.ensure_blank_line();
        page.entry(0, &list);
    }
    let fencing = FencingHistoryView::fetch(cluster).reduced();
    let mut lists = vec![fencing.without_resolved_failures().failed(&display)];
    lists.push(if full {
        fencing.history(&display)
    } else {
        fencing.pending(&display)
    });
    let losses = cluster
        .into_iter()
        .flat_map(|it| readiness::describe_losses(cib, facts, it));
    let losses: Vec<_> = losses.map(PageEntry::Item).collect();
    lists.push(
        (!losses.is_empty()).then(|| PageEntry::List("Not Ready for Failover".into(), losses)),
    );
    for list in lists.into_iter().flatten() {
        page.ensure_blank_line();
        page.entry(0, &list);
    }
    page.into_text()
}

/// Lists each node's protection: the mechanism (such as fencing) that guarantees that a lost node
/// has stopped its resources before they are recovered elsewhere.
fn protection_section(cib: &Cib, facts: &Facts) -> PageEntry {
    let lines = show::protections(cib, facts).into_iter().map(|protection| {
        let proof = protection
            .proof
            .map(|proof| format!(" (lost; proof: {proof})"));
        let (node, text) = (protection.node, protection.text);
        PageEntry::Item(format!("{node}: {text}{}", proof.unwrap_or_default()))
    });
    PageEntry::List("Protection of Nodes".into(), lines.collect())
}

/// Lists the network paths from this node to the others.
fn paths_section(cluster: &ClusterStatus) -> PageEntry {
    let lines = cluster.links.iter().map(|link| {
        let member = cluster.members.iter().find(|it| it.id == link.node);
        let name = member.map_or_else(|| link.node.to_string(), |it| it.name.to_string());
        PageEntry::Item(format!("{name}: {}", show::format_path(link)))
    });
    PageEntry::List("Paths from this Node".into(), lines.collect())
}

fn summary(cib: &Cib, facts: &Facts, cluster: Option<&ClusterStatus>) -> Vec<String> {
    let mut lines = vec!["Cluster Summary:".to_owned()];
    if let Some(cluster) = cluster {
        lines.push(format!("  * Cluster: {}", cluster.name));
        let hidden = access::missing_sections(cib);
        if !hidden.is_empty() {
            let hidden = hidden.join(", ");
            lines.push(format!(
                "  * Partial view: ACLs hide {hidden}, and anything derived from them"
            ));
        }
    }
    let quorum = if quorate(cib, cluster) {
        "partition with quorum"
    } else {
        "partition WITHOUT quorum"
    };
    lines.push(match coordinator(cib, facts, cluster) {
        Some((name, _)) => format!("  * Current DC: {name} - {quorum}"),
        None => format!("  * Current DC: NONE - {quorum}"),
    });
    lines.push(format!(
        "  * Last updated: {}",
        DateTime::from_epoch(clock::wall_s()).ctime()
    ));
    let root = cib.root();
    if let Some(when) = root.get("cib-last-written") {
        let part = |name: &str, word: &str| {
            root.get(name)
                .filter(|text| !text.is_empty())
                .map(|text| format!(" {word} {text}"))
                .unwrap_or_default()
        };
        lines.push(format!(
            "  * Last change:  {when}{}{}{}",
            part("update-user", "by"),
            part("update-client", "via"),
            part("update-origin", "on")
        ));
    }
    if let Some(trial) = cluster.and_then(|cluster| cluster.trial.as_ref()) {
        lines.push(format!("  * {}", unconfirmed_change_notice(trial)));
    }
    if let Some(cluster) = cluster {
        let lost = show::lost_paths(cluster).into_iter();
        lines.extend(lost.map(|text| format!("  * PATH DOWN to {text}")));
        let unresponsive = takeover::describe_unresponsive_nodes(facts, cluster);
        lines.extend(unresponsive.iter().map(|text| format!("  * {text}")));
        lines.extend(hung_disk_warning(cluster).map(|text| format!("  * {text}")));
        lines.extend(peer_disk_warnings(cluster).map(|text| format!("  * {text}")));
        lines.extend(full_disk_warning(cluster).map(|text| format!("  * {text}")));
        let watchdog = show::LocalWatchdog::from_status(cluster).and_then(|it| it.problem());
        lines.extend(watchdog.map(|text| format!("  * {text}")));
        let settings = cluster.more.settings_problem.as_deref();
        lines.extend(settings.map(|why| format!("  * INVALID SETTINGS on this node: {why}")));
        let restore = cluster.more.refused_restore.as_deref();
        lines.extend(restore.map(|why| format!("  * RESTORE REFUSED on this node: {why}")));
        lines.extend(repeating_actions_warning(cluster).map(|text| format!("  * {text}")));
        let failure = cluster.more.coordinator.plan_failure.as_deref();
        lines.extend(failure.map(|why| format!("  * POLICY ENGINE FAILED on this node: {why}")));
        if cluster.more.quorum_override {
            lines.push("  * QUORUM OVERRIDDEN: only this node votes, until a majority is back or it is restarted".into());
        }
        lines.push(format!("  * {}", format_voters(cluster)));
    }
    // A node that ignores the loss of quorum waits for no other.
    if quorate(cib, cluster)
        || facts.options.fencing_enabled
        || facts.options.no_quorum_policy != crate::policy::facts::QuorumPolicy::Ignore
    {
        lines.extend(
            takeover::describe_blocking_nodes(cib, facts)
                .iter()
                .map(|it| format!("  * {it}")),
        );
    }
    if pair::is_enabled(cib) {
        lines.push(format!("  * Pair mode: {}", pair::DESCRIPTION));
    } else if let Some(line) = protection_summary(cib, facts) {
        lines.push(format!("  * {line}"));
    }
    let nodes = facts.nodes.len();
    lines.push(format!(
        "  * {nodes} node{} configured",
        if nodes == 1 { "" } else { "s" }
    ));
    let (instances, disabled, blocked) = show::instances(facts);
    let mut line = format!(
        "  * {instances} resource instance{} configured",
        if instances == 1 { "" } else { "s" }
    );
    if disabled > 0 || blocked > 0 {
        let disabled = (disabled > 0).then(|| format!("{disabled} DISABLED"));
        let blocked =
            (blocked > 0).then(|| format!("{blocked} BLOCKED from further action due to failure"));
        let parts: Vec<String> = disabled.into_iter().chain(blocked).collect();
        line.push_str(&format!(" ({})", parts.join(", ")));
    }
    lines.push(line);
    if cluster.is_some() && access::missing_sections(cib).is_empty() {
        let services = service::services(cib, facts, cluster);
        let unsettled = service::summarize_unsettled(&services);
        lines.extend(unsettled.map(|text| format!("  * Services: {text}")));
        let databases = services.values().filter(|it| !it.replicas.is_empty());
        lines.extend(
            databases.map(|it| format!("  * Replicas of {}: {}", it.id, it.describe_replicas())),
        );
    }
    lines
}

/// Reports the other nodes whose disk hangs or fails.
fn peer_disk_warnings(cluster: &ClusterStatus) -> impl Iterator<Item = String> {
    (cluster.more.peers_without_disk.iter())
        .map(|node| format!("DISK FAILS on {node}: it cannot vote; check df -h and dmesg there"))
}

/// Reports a hung or failing disk on the queried node.
fn hung_disk_warning(cluster: &ClusterStatus) -> Option<String> {
    if let Some(error) = cluster.more.disk_error.as_deref() {
        return Some(format!(
            "DISK FAILS on this node: {error}; its resources keep running; check df -h and dmesg"
        ));
    }
    let busy_ms = cluster.more.disk_busy_ms;
    (busy_ms > DISK_HANGS_MS).then(|| {
        let busy = crate::terms::span::readable(busy_ms);
        format!("DISK HANGS on this node: a write has been pending for {busy}; check dmesg")
    })
}

/// Reports a nearly full disk on the queried node.
fn full_disk_warning(cluster: &ClusterStatus) -> Option<String> {
    let free = cluster.more.disk_free_mib?;
    (free < DISK_FULL_MIB).then(|| {
        format!(
            "DISK FULL on this node: {free} MiB left; when its reserve is used up, the node \
             cannot vote; check df -h"
        )
    })
}

/// Reports actions that repeat without effect. Only the coordinator knows them, so nothing is
/// reported if the queried node is not the coordinator. `crm doctor` queries every node.
fn repeating_actions_warning(cluster: &ClusterStatus) -> Option<String> {
    const SHOWN: usize = 3;
    let all = &cluster.more.coordinator.in_vain;
    let mut actions: Vec<&str> = all.iter().map(String::as_str).collect();
    actions.truncate(SHOWN);
    let more = match all.len() - actions.len() {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    (!actions.is_empty()).then(|| {
        format!(
            "Actions repeating without effect: {}{more}. Run `crm resource refresh RESOURCE` to \
             probe again.",
            actions.join(", ")
        )
    })
}

/// Formats the current voters, which may differ from the configured roles:
/// `Votes: n1, n2, w1 (witness); learners: n3`.
fn format_voters(cluster: &ClusterStatus) -> String {
    let is_voter = |member: &Member| cluster.more.votes(member.id, member.role.votes());
    let name = |member: &Member| {
        let note = match (member.role, is_voter(member)) {
            (MemberRole::Witness, true) => " (witness)",
            (MemberRole::Witness, false) => " (witness, does not vote yet)",
            (MemberRole::Voter, false) => " (not voting yet)",
            (MemberRole::Learner, true) => " (replacing a lost voter)",
            _ => "",
        };
        format!("{}{note}", member.name)
    };
    let list = |votes: bool| {
        let members = cluster.members.iter().filter(|one| is_voter(one) == votes);
        members.map(name).collect::<Vec<_>>().join(", ")
    };
    let learners = list(false);
    if learners.is_empty() {
        format!("Votes: {}", list(true))
    } else {
        format!("Votes: {}; learners: {learners}", list(true))
    }
}

/// Summarizes the nodes' protection (see `protection_section`) in one line:
/// `Protection: fencing (n1, n2), nothing (n3)`.
fn protection_summary(cib: &Cib, facts: &Facts) -> Option<String> {
    let all = show::protections(cib, facts);
    let parts = show::Mechanism::ALL.into_iter().filter_map(|kind| {
        let names = all.iter().filter(|protection| protection.by == kind);
        let names: Vec<&str> = names.map(|protection| protection.node.as_str()).collect();
        (!names.is_empty()).then(|| format!("{} ({})", kind.as_str(), names.join(", ")))
    });
    let parts: Vec<String> = parts.collect();
    (!parts.is_empty()).then(|| format!("Protection: {}", parts.join(", ")))
}

fn unconfirmed_change_notice(trial: &UnconfirmedChangeInfo) -> String {
    let by = if trial.user.is_empty() {
        String::new()
    } else {
        format!(" by {}", trial.user)
    };
    let comment = if trial.comment.is_empty() {
        String::new()
    } else {
        format!(" ({})", trial.comment)
    };
    let left = u64::try_from(trial.until_s - clock::wall_s()).unwrap_or(0);
    format!(
        "UNCONFIRMED: change {}{by}{comment} is rolled back in {} unless you run: crm configure \
         confirm",
        trial.number,
        crate::terms::span::readable(left * 1000)
    )
}

/// Redraws the status whenever it changes, until the user presses `q` or Ctrl-C.
fn watch_status(shell: &mut Shell, status: &StatusArgs) -> Result<(), Failure> {
    let mut shown = String::new();
    let keyboard = Keyboard::open();
    // Ctrl-C must work even without keyboard input.
    let waiting = (!keyboard.is_terminal()).then(InterruptibleWait::begin);
    let pause = Duration::from_secs_f64(status.interval.clamp(0.1, 3600.0));
    loop {
        let (text, failed) = match status_text(shell, status) {
            Ok(text) => (text, false),
            Err(failure) if shown.is_empty() => return Err(failure),
            Err(failure) => (format!("{shown}\n*** {failure} ***\n"), true),
        };
        let without_timestamp = |text: &str| -> Vec<String> {
            text.lines()
                .filter(|line| !line.contains("Last updated:"))
                .map(str::to_owned)
                .collect()
        };
        if without_timestamp(&text) != without_timestamp(&shown) || failed {
            shell.out.write_styled(&terminal::redraw_sequence(&text))?;
            shell.out.flush()?;
            if !failed {
                shown = text;
            }
        }
        let quit = match &waiting {
            Some(waiting) => waiting.pause(pause).is_err(),
            None => keyboard
                .wait_for_key(pause)
                .is_some_and(keyboard::is_quit_key),
        };
        if quit {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_hung_and_full_disk() {
        let warning_for = |busy_ms: u64| {
            hung_disk_warning(&ClusterStatus {
                more: serde_json::from_value(serde_json::json!({ "disk_busy_ms": busy_ms }))
                    .expect("a valid status"),
                ..ClusterStatus::default()
            })
        };
        assert_eq!(warning_for(40), None, "a short delay is not reported");
        let warning = warning_for(12_000).expect("a warning");
        assert!(
            warning.contains("DISK HANGS") && warning.contains("12s"),
            "{warning}"
        );
        assert_eq!(hung_disk_warning(&ClusterStatus::default()), None);
        let warning_for = |free: u64| {
            full_disk_warning(&ClusterStatus {
                more: serde_json::from_value(serde_json::json!({ "disk_free_mib": free }))
                    .expect("a valid status"),
                ..ClusterStatus::default()
            })
        };
        assert_eq!(warning_for(900), None);
        assert!(
            warning_for(3).is_some_and(|warning| warning.contains("DISK FULL on this node: 3 MiB"))
        );
    }

    #[test]
    fn reports_actions_repeating_without_effect() {
        let warning_for = |actions: &[&str]| {
            repeating_actions_warning(&ClusterStatus {
                more: serde_json::from_value(
                    serde_json::json!({ "coordinator": { "in_vain": actions } }),
                )
                .expect("a valid status"),
                ..ClusterStatus::default()
            })
        };
        assert_eq!(warning_for(&[]), None);
        let warning = warning_for(&["a_start_0 on n1", "b", "c", "d", "e"]).expect("a warning");
        assert!(
            warning.contains("a_start_0 on n1, b, c and 2 more"),
            "{warning}"
        );
        assert_eq!(repeating_actions_warning(&ClusterStatus::default()), None);
    }
}
