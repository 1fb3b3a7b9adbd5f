//! What must hold before a migration changes anything.

use std::collections::{BTreeMap, BTreeSet};

use systole_protocol::readiness::{FaultKind, recorded_faults};

use super::hosts::{self, Hosts, Stack, quote};
use super::journal::{Journal, Step};
use super::sbd::{self, Sbd};
use super::state;
use crate::cib::Cib;
use crate::failure::Failure;
use crate::import::CorosyncCluster;
use crate::ops::{corosync, facts::facts_of, glue_plugins};
use crate::terms::CrmExit;
use crate::xml::Element;

pub(super) const STORED_CIB: &str = "/var/lib/pacemaker/cib/cib.xml";
pub(super) const COROSYNC_CONF: &str = "/etc/corosync/corosync.conf";

const NO_DEPENDENT_UNIT: &str = r#"for it in $(systemctl show --value -p RequiredBy -p BoundBy -p ConsistsOf corosync pacemaker); do
case $it in pacemaker.service | corosync*.service | sbd.service) continue ;; esac
! systemctl -q is-active $it || { echo "$it would stop with Corosync or Pacemaker; remove that dependency, or use --force" >&2; exit 1; }
done"#;

/// Fails if setting `maintenance-mode` would edit a maintenance window, or be ambiguous.
fn plain_maintenance_mode(cib: &Cib) -> Result<(), Failure> {
    let sets = cib
        .section("crm_config")
        .into_iter()
        .flat_map(Element::children);
    let mut sets = sets
        .filter(|set| {
            set.children()
                .any(|it| it.get("name") == Some("maintenance-mode"))
        })
        .enumerate();
    sets.find(|(n, set)| *n > 0 || set.child("rule").is_some()).map_or(Ok(()), |(_, set)| {
        let id = set.id().unwrap_or_default();
        Err(Failure::new(CrmExit::UNSAFE, format!("the property set {id} also decides on maintenance-mode; remove it, and add it again afterwards")))
    })
}

/// Returns a script that fails with `why` unless `condition` holds.
pub(super) fn require(condition: &str, why: &str) -> String {
    format!(
        "{{ {condition}; }} >/dev/null 2>&1 || {{ echo {} >&2; exit 1; }}\n",
        quote(why)
    )
}

fn has_pacemaker() -> String {
    require(
        "[ -x /usr/sbin/pacemakerd ] && ! [ /usr/sbin/cibadmin -ef /usr/sbin/systole ]",
        "Pacemaker's own packages are not installed; install pacemaker and pacemaker-cli-utils",
    )
}

fn refuse(problems: &[String]) -> Result<(), Failure> {
    match problems {
        [] => Ok(()),
        _ => Err(Failure::new(
            CrmExit::UNSAFE,
            format!("nothing was changed, because:\n  {}", problems.join("\n  ")),
        )),
    }
}

/// Inspects the Pacemaker cluster, and returns the plan.
pub(super) fn before_migration(rsh: &str, force: bool) -> Result<Journal, Failure> {
    let running = require(
        "systemctl is-active pacemaker",
        "Pacemaker is not running; run this on a node of its cluster",
    );
    let local = Hosts::new(rsh, "this host")
        .here(&(has_pacemaker() + &running + &Stack::Pacemaker.tool("crm_node --name")))?;
    let hosts = Hosts::new(rsh, &local);
    let cib = hosts.cib(Stack::Pacemaker)?;
    let text = hosts.here(&format!("cat {COROSYNC_CONF}"))?;
    let (cluster, mut problems) = CorosyncCluster::read(&text, COROSYNC_CONF, &cib)
        .map_err(crate::cmd::import::import_failure)?;
    let mut journal = Journal {
        target: Stack::Systole,
        remaining: Step::TO_SYSTOLE.into(),
        cluster,
        local,
        enabled: BTreeMap::new(),
        sbd: BTreeMap::new(),
        stays_in_maintenance: state::is_in_maintenance(&cib),
        has_paused_source: false,
        snapshot: String::new(),
        has_late_changes: false,
        has_taken_over: false,
        reverses_takeover: false,
        absent: Vec::new(),
    };

    problems.extend(all_online(&cib, &journal).err().map(|it| it.message));
    problems.extend(inspect_hosts(&hosts, &cib, &mut journal));
    problems.extend(unsupported(&cib, &journal));
    problems.extend(plain_maintenance_mode(&cib).err().map(|it| it.message));
    if problems.is_empty() && !force {
        problems.extend(
            journal
                .nodes()
                .filter_map(|it| Some(hosts.run(it, NO_DEPENDENT_UNIT).err()?.message)),
        );
    }
    if problems.is_empty() && !force {
        let checked = match journal.stays_in_maintenance {
            true => no_pending_restart(&hosts, &cib),
            false => no_disruption(&hosts, Stack::Systole, &cib),
        };
        problems.extend(checked.err().map(|it| it.message));
    }
    refuse(&problems).map(|()| journal)
}

/// Returns the plan for the way back.
pub(super) fn before_undo(rsh: &str, journal: Journal) -> Result<Journal, Failure> {
    let (hosts, was_complete) = (
        Hosts::new(rsh, &journal.local),
        journal.remaining.is_empty() || journal.has_taken_over,
    );
    let mut journal = journal.reversed();
    (journal.reverses_takeover, journal.has_paused_source) = (was_complete, !was_complete);
    let mut results = Vec::from_iter(
        journal
            .hosts(Stack::Systole)
            .map(|it| hosts.run(it, "true").map(drop)),
    );
    if journal.remaining.contains(&Step::Start) {
        let cib = hosts.cib(Stack::Systole)?;
        if was_complete {
            journal.stays_in_maintenance = state::is_in_maintenance(&cib);
        }
        results.extend([all_online(&cib, &journal), plain_maintenance_mode(&cib)]);
        let stored = format!(
            "CIB_file={STORED_CIB} {}",
            maintenance_test(Stack::Pacemaker)
        );
        let script = has_pacemaker()
            + &require(
                &stored,
                "Pacemaker's stored configuration is missing, or not in maintenance mode",
            );
        results.extend(journal.nodes().map(|it| hosts.run(it, &script).map(drop)));
    }
    refuse(&Vec::from_iter(
        results.into_iter().filter_map(|it| Some(it.err()?.message)),
    ))
    .map(|()| journal)
}

/// Returns a command that succeeds in the maintenance mode that a migration has set.
pub(super) fn maintenance_test(stack: Stack) -> String {
    stack.tool("crm_attribute --query --quiet --name maintenance-mode | grep -qx true")
}

/// Fails unless exactly the nodes of the plan are members, and online.
pub(super) fn all_online(cib: &Cib, journal: &Journal) -> Result<(), Failure> {
    let facts = facts_of(cib);
    let is_online = |name: &&str| {
        facts
            .nodes
            .iter()
            .any(|it| it.name.as_str() == *name && it.online)
    };
    let offline = journal
        .nodes()
        .find(|it| !is_online(it))
        .map(|it| format!("node {it} is not online; start or remove it"));
    let unknown = facts
        .nodes
        .iter()
        .find(|it| journal.nodes().all(|name| name != it.name.as_str()));
    let unknown = unknown.map(|it| format!("node {} is not in {COROSYNC_CONF}; remove it first, also if it is a remote or guest node", it.name));
    offline
        .or(unknown)
        .map_or(Ok(()), |it| Err(Failure::new(CrmExit::UNSAFE, it)))
}

fn planned_disruptions(hosts: &Hosts, stack: Stack, cib: &Cib) -> Result<Vec<String>, Failure> {
    let script = stack.tool(
        "crm_simulate --xml-file $file --save-graph $dir/graph --run >/dev/null; cat $dir/graph",
    );
    Ok(state::disruptions(&hosts::parse(
        &hosts.with_file(&state::without_maintenance(cib), &script)?,
    )?))
}

/// Fails if maintenance mode holds back a restart. Only the history shows that a resource runs with
/// old parameters, and it is not copied.
pub(super) fn no_pending_restart(hosts: &Hosts, source: &Cib) -> Result<(), Failure> {
    let actions = planned_disruptions(hosts, Stack::Systole, source)?;
    let mut split = actions.iter().filter_map(|it| it.split_once(' '));
    let pending = split.find(|(verb, what)| {
        verb.starts_with("reload") || *verb == "stop" && actions.contains(&format!("start {what}"))
    });
    pending.map_or(Ok(()), |(_, what)| {
        Err(Failure::new(CrmExit::UNSAFE, format!("the pending restart of {what} would be forgotten; with --force, restart it afterwards")))
    })
}

/// Fails if the scheduler of `stack` would act on this CIB after maintenance mode.
pub(super) fn no_disruption(hosts: &Hosts, stack: Stack, cib: &Cib) -> Result<(), Failure> {
    let actions = planned_disruptions(hosts, stack, cib)?;
    match actions.is_empty() {
        true => Ok(()),
        false => Err(Failure::new(
            CrmExit::UNSAFE,
            format!(
                "{stack:?} would {}; --force accepts that",
                actions.join(", ")
            ),
        )),
    }
}

/// Fails if Systole's nodes find a fault, such as a closed port or a fence device that they cannot use.
pub(super) fn ready_to_fail_over(journal: &Journal) -> Result<(), Failure> {
    let mut access = crate::access::connect_to_socket(crate::rpc::Paths::new(None).socket);
    let mut problems = crate::ops::readiness::refresh(&mut *access);
    let faults = recorded_faults(access.cib()?.status())
        .into_iter()
        .filter(|(_, it)| match it.kind {
            FaultKind::Harmless | FaultKind::NotTarget => false,
            // The daemons take the UDP port once Corosync has stopped.
            FaultKind::Port => !journal.cluster.shares_heartbeat_port() || it.cause.contains("TCP"),
            _ => true,
        });
    problems.extend(faults.map(|(node, it)| format!("{node}: {}: {}", it.subject, it.cause)));
    match problems.is_empty() {
        true => Ok(()),
        false => Err(Failure::new(
            CrmExit::UNSAFE,
            format!(
                "a failover might not work; --force accepts that:\n  {}",
                problems.join("\n  ")
            ),
        )),
    }
}

fn unsupported(cib: &Cib, journal: &Journal) -> Vec<String> {
    let has_disks = journal.sbd.values().any(|it| !it.disks.is_empty());
    let resources = || {
        cib.section("resources")
            .into_iter()
            .flat_map(Element::descendants)
    };
    let is_device = |it: &Element| it.get("class") == Some("stonith");
    let mut problems = Vec::from_iter(
        resources()
            .filter(|it| !has_disks || it.get("type") != Some(sbd::PLUGIN))
            .filter_map(|it| {
                let plugin =
                    glue_plugins::replacement_for(it.get("type")?).filter(|_| is_device(it));
                let plugin = plugin
                    .map(|it| format!("cluster-glue plugins are not supported; use instead: {it}"));
                Some(format!(
                    "{}: {}",
                    it.id()?,
                    corosync::why_requires_corosync(it).or(plugin.as_deref())?
                ))
            }),
    );
    let can_fence = facts_of(cib).options.fencing_enabled && resources().any(is_device);
    if journal.cluster.is_two_node
        && !can_fence
        && !crate::clock::effective_options(cib).ignores_quorum()
    {
        problems.push("two nodes without fencing cannot use two-node mode; add fence devices or a quorum device, or set no-quorum-policy=ignore".to_owned());
    }
    problems
}

/// Records each node's enabled units, and returns the problems of all hosts.
fn inspect_hosts(hosts: &Hosts, cib: &Cib, journal: &mut Journal) -> Vec<String> {
    let version = env!("CARGO_PKG_VERSION");
    let any_host = require(
        &format!("systole --version | grep -Fw {version} && systemctl cat systole"),
        &format!("the package systole {version} is not installed"),
    ) + &require(
        "[ ! -e /var/lib/systole/node.toml ]",
        "it is a Systole node already; continue that migration where it was begun",
    );
    let mut node = has_pacemaker();
    node += "echo units: $(for it in corosync corosync-qdevice pacemaker; do ! systemctl -q is-enabled $it 2>/dev/null || echo $it; done)\n";
    for secret in state::secrets(cib) {
        let file = quote(&format!("{}/{secret}", Stack::Pacemaker.secrets()));
        node += &(require(
            &format!("[ -f {file} ]"),
            &format!("the secret {secret} is missing; run `cibsecret sync`"),
        ) + &format!("sha256sum {file}\n"));
    }
    let (mut problems, mut secrets) = (Vec::new(), BTreeSet::new());
    for (name, _) in &journal.cluster.nodes {
        let output = hosts.run(name, &format!("{any_host}{node}"));
        match output.and_then(|it| Ok((it, Sbd::read(hosts, name)?))) {
            Ok((output, sbd)) => {
                journal.sbd.extend(sbd.map(|it| (name.clone(), it)));
                // A login script may have printed something first.
                let own = output.rsplit_once("units:").map_or("", |it| it.1);
                let (units, digests) = own.split_once('\n').unwrap_or((own, ""));
                journal.enabled.insert(name.clone(), units.to_owned());
                secrets.insert(digests.to_owned());
            }
            Err(failure) => problems.push(failure.message),
        }
    }
    problems.extend((secrets.len() > 1).then(|| {
        "the nodes have different secrets; run `cibsecret sync` on the right one".to_owned()
    }));
    problems.extend(
        journal
            .cluster
            .witness
            .iter()
            .filter_map(|it| Some(hosts.run(it, &any_host).err()?.message)),
    );
    problems
}
