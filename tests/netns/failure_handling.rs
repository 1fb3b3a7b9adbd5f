//! Failures that the host reports, health checks, and recovery beside a slow action.

use systole_lab::lab::Lab;

use crate::cluster::lab_of;
use crate::takeover::{Logged, NO_FENCING};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "failure_handling::removed_address_and_mount_are_noticed_between_monitors",
        kernel_objects,
    ),
    (
        "failure_handling::health_check_restarts_a_service_beside_a_hung_action",
        health_check,
    ),
];

const APP: &str = "primitive app ocf:systole:logged params log=LOG";

const MOUNT_AGENT: &str = r#"#!/bin/sh
case $1 in
meta-data) echo '<resource-agent><parameters><parameter name="directory"/></parameters></resource-agent>' ;;
start) mkdir -p /run/data && mount -t tmpfs tmpfs /run/data ;;
stop) umount /run/data || true ;;
monitor) mountpoint -q /run/data || exit 7 ;;
esac
"#;

fn start<'a>(lab: &'a Lab, configuration: &str) -> Logged<'a> {
    Logged::start(lab, &[NO_FENCING, APP, configuration], &["start app"])
}

fn assert_restart(it: &Logged<'_>, fault: &str) {
    let starts = || it.read("actions").matches("start app").count();
    let before = starts();
    it.cluster.run("host1", &["sh", "-ec", fault]).unwrap();
    it.cluster
        .wait(fault, 60_000, || starts() > before)
        .unwrap();
}

fn kernel_objects() {
    let lab = lab_of(1, false);
    let it = start(&lab, "\n");
    let agent = lab.disk("host1").join("agents/ocf/vendor/Filesystem");
    std::fs::copy(agent.with_file_name("delegating"), &agent).unwrap();
    std::fs::write(agent, MOUNT_AGENT).unwrap();
    let text = "primitive vip ocf:systole:IPaddr2 params ip=10.77.0.100 op monitor interval=1h\n\
                primitive fs ocf:vendor:Filesystem params directory=/run/data/ op monitor interval=1h\n\
                group all vip fs app\n";
    it.cluster.load(text).unwrap();
    // The second time shows that a recovered resource is watched again.
    for fault in ["ip address del 10.77.0.100/24 dev eth0", "umount /run/data"].repeat(2) {
        it.cluster
            .crm_on_any_host(&["cluster", "wait", "60"])
            .unwrap();
        assert_restart(&it, fault);
    }
}

fn health_check() {
    let lab = lab_of(1, false);
    let it = start(
        &lab,
        " op monitor interval=1s tolerated-failures=2 \
         health-check=\"/bin/sh -c 'test ! -e /run/sick || ! echo sick >>LOG'\"\n",
    );
    let typo = "--force configure primitive typo ocf:systole:Dummy op monitor interval=1s health-check=/missing";
    it.cluster
        .crm("host1", &Vec::from_iter(typo.split(' ')))
        .unwrap();
    let hung = "primitive hung ocf:systole:Dummy op monitor interval=1s timeout=1h health-check=/bin/false\n";
    it.cluster.load(hung).unwrap();
    assert_restart(&it, "touch /run/sick");
    let actions = it.read("actions");
    let (before, _) = actions.split_once("stop app").unwrap();
    // Three monitors, each with three attempts.
    assert_eq!(before.matches("sick").count(), 9, "{actions}");
    let status = it.cluster.crm("host1", &["status"]).unwrap();
    assert!(
        status.contains("typo") && !status.contains("typo 1s-interval"),
        "{status}"
    );
}
