//! Carries out the steps of a migration.

use super::check::{
    STORED_CIB, all_online, maintenance_test, no_disruption, no_pending_restart,
    ready_to_fail_over, require,
};
use super::hosts::{self, Hosts, Stack, quote, retry};
use super::journal::{Journal, Step};
use super::state;
use crate::cib::Cib;
use crate::failure::Failure;
use crate::terms::CrmExit;
use crate::xml::{self, Element};

/// Runs one step.
pub(super) fn run(
    step: Step,
    hosts: &Hosts,
    journal: &mut Journal,
    force: bool,
) -> Result<(), Failure> {
    let (target, source) = (journal.target, journal.target.other());
    let verify = |journal: &Journal| {
        let cib = hosts.cib(target)?;
        all_online(&cib, journal)?;
        if !force {
            no_pending_restart(hosts, &Cib::new(hosts::parse(&journal.snapshot)?))?;
        }
        match force || journal.stays_in_maintenance {
            true => Ok(()),
            false => no_disruption(hosts, target, &cib),
        }
    };
    match (step, target) {
        (Step::Start, Stack::Systole) => start_systole(hosts, journal),
        (Step::Start, Stack::Pacemaker) => start_pacemaker(hosts, journal),
        (Step::Pause, _) => {
            if !journal.has_paused_source {
                journal.stays_in_maintenance = state::is_in_maintenance(&hosts.cib(source)?);
                journal.has_paused_source = true;
                journal.save()?;
            }
            set_maintenance(hosts, source, true)?;
            journal.snapshot = xml::write::pretty(retry(|| idle_cib(hosts, source))?.root());
            Ok(())
        }
        (Step::Transfer, _) => transfer(hosts, journal),
        (Step::Verify, Stack::Systole) if !force && journal.sbd.is_empty() => {
            verify(journal).and_then(|()| ready_to_fail_over(journal))
        }
        (Step::Verify, _) => verify(journal),
        (Step::Stop, Stack::Systole) => stop_pacemaker(hosts, journal),
        (Step::Stop, Stack::Pacemaker) => stop_systole(hosts, journal),
        (Step::Watchdog, Stack::Systole) if !force => {
            hand_over_watchdog(hosts, journal)?;
            let is_armed = require(
                "systole crm_attribute -Gqn have-watchdog | grep -x true",
                "a node has not armed its watchdog; see `systole crm doctor`",
            );
            retry(|| hosts.here(&is_armed)).and_then(|_| ready_to_fail_over(journal))
        }
        (Step::Watchdog, _) => hand_over_watchdog(hosts, journal),
        (Step::Resume, _) => {
            let is_off = require(
                &format!("! systemctl is-active {}", source.unit()),
                &format!("{source:?} is running again; stop it"),
            );
            on_all(hosts, journal.nodes(), &is_off)?;
            let is_manual = |node: &&str| {
                journal
                    .enabled
                    .get(*node)
                    .is_some_and(|it| !it.contains("pacemaker"))
            };
            on_all(
                hosts,
                journal.nodes().filter(is_manual),
                "systemctl -q disable systole",
            )?;
            if journal.has_taken_over {
                return Ok(());
            }
            // A Pacemaker that never handed over only resumes its work.
            if !journal.snapshot.is_empty() && state::is_in_maintenance(&hosts.cib(target)?) {
                verify(journal)?;
            }
            set_maintenance(hosts, target, journal.stays_in_maintenance)
        }
    }
}

/// Lets the source manage the resources again after a step has failed, if it is still whole. The
/// next attempt pauses it again. Returns whether it manages them.
pub(super) fn hand_back(failed: Step, hosts: &Hosts, journal: &Journal) -> bool {
    let resume = journal
        .target
        .other()
        .tool("crm_attribute --name maintenance-mode --update false");
    // Systole may have given up its watchdog, or never have passed its own checks.
    let is_verified = || {
        journal.reverses_takeover
            || hosts
                .cib(Stack::Systole)
                .and_then(|it| no_disruption(hosts, Stack::Systole, &it))
                .is_ok()
    };
    let is_ready = || journal.target == Stack::Systole || journal.sbd.is_empty() && is_verified();
    match failed {
        _ if journal.stays_in_maintenance => false,
        Step::Start => journal.target == Stack::Systole,
        Step::Pause | Step::Transfer | Step::Verify if is_ready() => hosts
            .here(&(require_idle(journal.target) + &resume))
            .is_ok(),
        _ => false,
    }
}

/// Returns the unreachable hosts, if the target could take over without them. The source is in
/// maintenance mode there, so it does nothing when they return.
pub(super) fn dispensable_hosts(hosts: &Hosts, journal: &Journal) -> Vec<String> {
    let is_verified = matches!(journal.remaining.first(), Some(Step::Stop | Step::Resume));
    let is_possible = is_verified && journal.sbd.is_empty() && !journal.stays_in_maintenance;
    let all = journal.hosts(journal.target.other());
    all.filter(|it| is_possible && hosts.run(it, "true").is_err())
        .map(str::to_owned)
        .collect()
}

/// Runs the last steps on the other hosts. The journal keeps them for the absent ones.
pub(super) fn take_over_without(
    absent: &[String],
    hosts: &Hosts,
    mut journal: Journal,
) -> Result<(), Failure> {
    journal.absent = absent.into();
    if journal.remaining.contains(&Step::Stop) {
        run(Step::Stop, hosts, &mut journal, true)?;
    }
    // From now on, the target's configuration is the current one.
    journal.snapshot.clear();
    journal.save()?;
    run(Step::Resume, hosts, &mut journal, true)?;
    journal.has_taken_over = true;
    journal.save()
}

fn on_all<'a>(
    hosts: &Hosts,
    mut names: impl Iterator<Item = &'a str>,
    script: &str,
) -> Result<(), Failure> {
    names.try_for_each(|it| hosts.run(it, script).map(drop))
}

fn set_maintenance(hosts: &Hosts, stack: Stack, is_on: bool) -> Result<(), Failure> {
    hosts.here(&stack.tool(&format!(
        "crm_attribute --name maintenance-mode --update {is_on}"
    )))?;
    if state::is_in_maintenance(&hosts.cib(stack)?) != is_on {
        return Err(Failure::new(
            CrmExit::CONFIG,
            "a rule or a second property set overrides maintenance-mode",
        ));
    }
    hosts.here(&stack.wait_script()).map(drop)
}

/// Returns the CIB, unless an operation that began before maintenance mode is still running.
fn idle_cib(hosts: &Hosts, stack: Stack) -> Result<Cib, Failure> {
    let cib = hosts.cib(stack)?;
    let mut all = cib.status().into_iter().flat_map(Element::descendants);
    match all.find(|it| it.get("op-status") == Some("-1") && it.get("interval") == Some("0")) {
        Some(it) => Err(Failure::new(
            CrmExit::UNSAFE,
            format!(
                "{} is still running",
                it.get("operation_key").unwrap_or("an operation")
            ),
        )),
        None => Ok(cib.clone()),
    }
}

/// Forms the cluster. Nodes join in Corosync's order, on which the keys of `fence_scsi` depend.
fn start_systole(hosts: &Hosts, journal: &Journal) -> Result<(), Failure> {
    let cluster = &journal.cluster;
    let first = journal.nodes().next().unwrap_or_default();
    let nodes = cluster.nodes.iter().map(|(name, addresses)| {
        let addresses = String::from_iter(
            addresses
                .iter()
                .map(|it| format!(" --address {}", quote(it))),
        );
        (name, "voter", format!("--name {}{addresses}", quote(name)))
    });
    let profile = match &*cluster.profile {
        "normal" => String::new(),
        name => format!(
            "file=/etc/systole/systole.toml; mkdir -p /etc/systole; [ -s $file ] || echo >$file\n\
             grep -q '^ *profile' $file || sed -i '1i profile = \"{name}\"' $file\n"
        ),
    };
    for (host, role, options) in nodes.chain(
        cluster
            .witness
            .iter()
            .map(|it| (it, "witness", String::new())),
    ) {
        if hosts
            .run(host, " [ -e /var/lib/systole/node.toml ]")
            .is_err()
        {
            let command = if host == first {
                format!("systole init --cluster {} {options}", quote(&cluster.name))
            } else {
                let token = retry(|| {
                    hosts.run(first, &format!("systole token --role {role} --valid 10m"))
                })?;
                format!(
                    "echo {} | systole join --wait=30s {options} -",
                    quote(token.split_whitespace().last().unwrap_or_default())
                )
            };
            if role == "voter" {
                hosts.run(host, include_str!("unit_settings.sh"))?;
            }
            hosts.run(host, &format!("{profile}{command}"))?;
        }
        hosts.run(host, "systemctl -q enable --now systole")?;
    }
    retry(|| all_online(&hosts.cib(Stack::Systole)?, journal))
}

/// Only one process can open a watchdog, and the guard opens it when it starts.
fn hand_over_watchdog(hosts: &Hosts, journal: &Journal) -> Result<(), Failure> {
    for (node, sbd) in &journal.sbd {
        let script = require_idle(Stack::Systole) + &sbd.settings_script(journal.target);
        hosts.run(node, &format!("{script}systemctl restart systole"))?;
        retry(|| hosts.run(node, "systole corosync-quorumtool"))?;
        retry(|| all_online(&hosts.cib(Stack::Systole)?, journal))?;
        retry(|| hosts.here(&Stack::Systole.wait_script()))?;
    }
    if journal.target == Stack::Systole {
        // A restart deletes the node's transient attributes.
        let source = Cib::new(hosts::parse(&journal.snapshot)?);
        hosts.here(
            &(state::status_commands(&source, Stack::Systole) + &Stack::Systole.wait_script()),
        )?;
    }
    Ok(())
}

fn corosync_units(journal: &Journal) -> &'static str {
    if journal.cluster.witness.is_some() {
        "corosync corosync-qdevice"
    } else {
        "corosync"
    }
}

fn start_pacemaker(hosts: &Hosts, journal: &Journal) -> Result<(), Failure> {
    on_all(
        hosts,
        journal.sbd.keys().map(String::as_str),
        "systemctl -q enable sbd",
    )?;
    for units in [corosync_units(journal), "pacemaker"] {
        on_all(hosts, journal.nodes(), &format!("systemctl start {units}"))?;
    }
    for (node, units) in journal.enabled.iter().filter(|it| !it.1.is_empty()) {
        hosts.run(node, &format!("systemctl -q enable {units}"))?;
    }
    retry(|| all_online(&hosts.cib(Stack::Pacemaker)?, journal))?;
    set_maintenance(hosts, Stack::Pacemaker, true)
}

fn transfer(hosts: &Hosts, journal: &Journal) -> Result<(), Failure> {
    let mut source = hosts::parse(&journal.snapshot)?;
    source.child_or_new("status").retain_children(|it| {
        journal
            .absent
            .iter()
            .all(|name| it.get("uname") != Some(name))
    });
    let (target, source) = (journal.target, Cib::new(source));
    let (from, to) = (target.other().secrets(), target.secrets());
    for name in state::secrets(&source).iter().map(|it| quote(it)) {
        on_all(
            hosts,
            journal.nodes(),
            &format!("umask 077; mkdir -p {to}; cd {from}; cp --parents {name} {name}.sign {to}"),
        )?;
    }
    let (status, current) = (state::status_commands(&source, target), hosts.cib(target)?);
    let (upgrade, replace) = (
        target.tool("cibadmin --upgrade --force"),
        target.tool("cibadmin --replace --scope configuration --xml-file $file"),
    );
    let mut configuration = state::configuration(&source, &current, target)?;
    if let Some(sbd) = journal.sbd.values().next() {
        sbd.convert_devices(&mut configuration, target);
    }
    // Agents read node attributes in their probes.
    hosts.with_file(&configuration, &format!("{status}{upgrade}\n{replace}"))?;
    // The history of a lost node must stay for its recovery.
    if !journal.absent.is_empty() {
        return set_loss_timeout(hosts, journal);
    }
    if current
        .section("resources")
        .is_some_and(Element::has_children)
    {
        // The earlier probes may have had other parameters. A refresh also deletes the fail counts.
        let refresh = target.tool("crm_resource --refresh");
        hosts.here(&format!("{}\n{refresh}", target.wait_script()))?;
    }
    hosts.here(&format!(
        "{wait}\n{status}{wait}",
        wait = target.wait_script()
    ))?;
    let cib = retry(|| idle_cib(hosts, target))?;
    set_loss_timeout(hosts, journal)?;
    // Without fencing, the pair relies on no-quorum-policy=ignore.
    let is_fenced = crate::clock::effective_options(&cib).fencing_enabled();
    if target == Stack::Systole && journal.cluster.is_two_node && is_fenced {
        retry(|| hosts.here("systole crm cluster two-node on"))?;
    }
    Ok(())
}

fn set_loss_timeout(hosts: &Hosts, journal: &Journal) -> Result<(), Failure> {
    if let (Stack::Systole, Some(ms)) = (journal.target, journal.cluster.loss_timeout_ms) {
        hosts.here(&format!(
            "systole crm_attribute --name node-loss-timeout --update {ms}ms"
        ))?;
    }
    Ok(())
}

/// Returns a script that fails if stopping this cluster manager would stop resources.
fn require_idle(stack: Stack) -> String {
    let has_resources = stack.tool("cibadmin --query --xpath //primitive");
    let condition = format!(
        "! systemctl is-active {} || {} || {{ {has_resources}; [ $? = 105 ]; }}",
        stack.unit(),
        maintenance_test(stack)
    );
    require(
        &condition,
        &format!(
            "{stack:?} does not respond, or has resources outside maintenance mode; set its maintenance-mode"
        ),
    )
}

/// Adds to the snapshot what the source has accepted since. `query` prints its CIB, if it still can.
fn record_late_changes(
    hosts: &Hosts,
    journal: &mut Journal,
    node: &str,
    query: &str,
) -> Result<(), Failure> {
    if let Ok(snapshot) = hosts::parse(&journal.snapshot)
        && let Ok(text) = hosts.run(node, query)
        // A login script may have printed something first.
        && let Some(start) = text.find("<cib")
        && let Some(merged) = state::with_late_changes(&snapshot, &hosts::parse(&text[start..])?)
        && state::is_in_maintenance(&Cib::new(merged.clone()))
    {
        (journal.snapshot, journal.has_late_changes) = (xml::write::pretty(&merged), true);
        journal.save()?;
    }
    Ok(())
}

fn transfer_late_changes(hosts: &Hosts, journal: &mut Journal) -> Result<(), Failure> {
    if journal.has_late_changes {
        transfer(hosts, journal)?;
        journal.has_late_changes = false;
        journal.save()?;
    }
    Ok(())
}

fn stop_pacemaker(hosts: &Hosts, journal: &mut Journal) -> Result<(), Failure> {
    for node in Vec::from_iter(journal.nodes().map(str::to_owned)) {
        record_late_changes(
            hosts,
            journal,
            &node,
            &Stack::Pacemaker.tool("cibadmin --query"),
        )?;
        hosts.run(
            &node,
            &(require_idle(Stack::Pacemaker) + "systemctl -q disable --now pacemaker"),
        )?;
        record_late_changes(hosts, journal, &node, &format!("cat {STORED_CIB}"))?;
    }
    // Last, so that no Pacemaker loses quorum.
    on_all(
        hosts,
        journal.nodes(),
        &format!("systemctl -q disable --now {}", corosync_units(journal)),
    )?;
    // It stops with Corosync.
    let disable = require(
        "[ $(systemctl show --value -p MainPID sbd) = 0 ]",
        "sbd is still running",
    ) + "systemctl -q disable sbd";
    retry(|| on_all(hosts, journal.sbd.keys().map(String::as_str), &disable))?;
    transfer_late_changes(hosts, journal)
}

fn stop_systole(hosts: &Hosts, journal: &mut Journal) -> Result<(), Failure> {
    on_all(hosts, journal.nodes(), &require_idle(Stack::Systole))?;
    let (local, query) = (
        journal.local.clone(),
        Stack::Systole.tool("cibadmin --query"),
    );
    record_late_changes(hosts, journal, &local, &query)?;
    // All at once, while the cluster has quorum to record it.
    on_all(
        hosts,
        journal.hosts(Stack::Systole),
        "systemctl -q disable systole; systemctl stop --no-block systole",
    )?;
    // The secrets are in the data directory.
    transfer_late_changes(hosts, journal)?;
    let set_aside = "systemctl stop systole\n\
                     [ ! -d /var/lib/systole ] || mv /var/lib/systole /var/lib/systole.undone-$(date +%s)";
    on_all(hosts, journal.hosts(Stack::Systole), set_aside)?;
    match journal.cluster.shares_heartbeat_port() {
        true => reopen_corosync_links(hosts, journal),
        false => Ok(()),
    }
}

/// Corosync does not retry a port that was in use when it started. Pacemaker restarts with it.
fn reopen_corosync_links(hosts: &Hosts, journal: &Journal) -> Result<(), Failure> {
    let restore = state::status_commands(&hosts.cib(Stack::Pacemaker)?, Stack::Pacemaker);
    let restart = require_idle(Stack::Pacemaker) + "systemctl restart corosync pacemaker";
    for node in journal.nodes() {
        hosts.run(node, &restart)?;
        retry(|| all_online(&hosts.cib(Stack::Pacemaker)?, journal))?;
        retry(|| hosts.here(&Stack::Pacemaker.wait_script()))?;
    }
    // A restart deletes the node's transient attributes.
    let script = restore + &Stack::Pacemaker.wait_script();
    hosts.here(&script).map(drop)
}
