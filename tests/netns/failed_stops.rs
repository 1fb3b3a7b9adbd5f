//! A resource that cannot be stopped costs at most one node.

use std::os::unix::fs::PermissionsExt;

use crate::cluster::{Stage, on_stage_of};
use crate::lifecycle::count_in_logs;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    ("failed_stops::invalid_parameter_fences_nobody", || {
        on_stage_of(3, false, invalid_parameter_fences_nobody)
    }),
    ("failed_stops::mistyped_agent_fences_nobody", || {
        on_stage_of(3, false, mistyped_agent_fences_nobody)
    }),
    ("failed_stops::replaced_agent_is_not_forgotten", || {
        on_stage_of(3, false, replaced_agent_is_not_forgotten)
    }),
    (
        "failed_stops::resource_that_never_ran_fences_nobody",
        || {
            on_stage_of(3, false, |stage| {
                add(stage, "broken", "it never ran there");
                assert_eq!(count_in_logs(stage, "fencing operation started"), 0);
            })
        },
    ),
    ("failed_stops::broken_agent_fences_one_node", || {
        on_stage_of(3, false, broken_agent_fences_one_node)
    }),
];

/// With `mode=invalid` every action fails, and with `mode=broken` start and stop do.
const AGENT: &str = r#"#!/bin/sh
case "$1 $OCF_RESKEY_mode" in
meta-data*) echo '<resource-agent name="picky"><parameters><parameter name="mode"/></parameters><actions/></resource-agent>' ;;
*invalid) exit 6 ;;
monitor*) [ -e "$0.runs" ] || exit 7 ;;
*broken) exit 1 ;;
start*) touch "$0.runs" ;;
stop*) rm -f "$0.runs" ;;
esac
"#;

fn add(stage: &Stage<'_>, mode: &str, awaited: &str) {
    for host in stage.lab.names() {
        let agent = stage.lab.disk(&host).join("agents/ocf/systole/picky");
        std::fs::write(&agent, AGENT).unwrap();
        std::fs::set_permissions(&agent, std::fs::Permissions::from_mode(0o755)).unwrap();
    }
    let before = count_in_logs(stage, awaited);
    stage
        .cluster
        .load(&format!(
            "primitive bad ocf:systole:picky params mode={mode}\n"
        ))
        .unwrap();
    let is_logged = || count_in_logs(stage, awaited) > before;
    stage.cluster.wait(awaited, 60_000, is_logged).unwrap();
}

fn invalid_parameter_fences_nobody(stage: &Stage<'_>) {
    let crm = |words: &str| {
        stage
            .cluster
            .crm_on_any_host(&words.split(' ').collect::<Vec<_>>())
            .unwrap()
    };
    add(stage, "invalid", "the agent rejects the configuration");
    let is_shown = || crm("status").contains("correct or delete bad");
    stage.cluster.wait("the remedy", 30_000, is_shown).unwrap();
    crm("-F configure delete bad");
    let is_gone = || !crm("status").contains("bad");
    stage.cluster.wait("the deletion", 30_000, is_gone).unwrap();

    add(stage, "invalid", "the agent rejects the configuration");
    crm("resource param bad set mode valid");
    let runs = |host: &String| {
        stage
            .lab
            .disk(host)
            .join("agents/ocf/systole/picky.runs")
            .exists()
    };
    stage
        .cluster
        .wait("the start", 30_000, || stage.lab.names().iter().any(runs))
        .unwrap();
    assert_eq!(count_in_logs(stage, "requesting fencing"), 0);
}

fn mistyped_agent_fences_nobody(stage: &Stage<'_>) {
    for (agent, holders) in [("IPadr2", 0), ("IPaddr2", 1), ("Dummy", 0)] {
        let line = format!(
            "crm configure show vip | sed 's/ocf:systole:[^ ]*/ocf:systole:{agent}/' | crm -F configure load update -; crm cluster wait 20"
        );
        stage.cluster.run("host1", &["sh", "-c", &line]).unwrap();
        let is_done = || stage.lab.holders(stage.vip).len() == holders;
        stage.cluster.wait(agent, 30_000, is_done).unwrap();
        assert_eq!(count_in_logs(stage, "requesting fencing"), 0);
    }
}

fn replaced_agent_is_not_forgotten(stage: &Stage<'_>) {
    let line = "crm -w resource unmanage vip; crm configure show vip | sed 's/:IPaddr2/:Dummy/' | crm -F configure load update -; \
        crm cluster wait 20; crm -w resource refresh vip; crm -w resource manage vip";
    stage.cluster.run("host1", &["sh", "-c", line]).unwrap();
    let is_removed = || stage.lab.holders(stage.vip).is_empty();
    stage.cluster.wait("the stop", 30_000, is_removed).unwrap();
}

fn broken_agent_fences_one_node(stage: &Stage<'_>) {
    // It is found running where it must not.
    std::fs::write(
        stage
            .lab
            .disk("host3")
            .join("agents/ocf/systole/picky.runs"),
        "",
    )
    .unwrap();
    add(
        stage,
        "broken\nlocation away bad -inf: host3",
        "it has had a node fenced already",
    );
    let is_held = || stage.lab.holders(stage.vip).len() == 1;
    stage.cluster.wait("the address", 30_000, is_held).unwrap();
    std::thread::sleep(std::time::Duration::from_secs(2));
    assert_eq!(count_in_logs(stage, "fencing operation started"), 1);
}
