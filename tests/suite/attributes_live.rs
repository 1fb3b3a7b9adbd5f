//! Transient attributes and alerts against one real daemon on loopback.

#![expect(
    clippy::disallowed_methods,
    reason = "the test starts the program as a person does"
)]

use std::time::{Duration, Instant};

use crate::loopback::Node;
use crate::wait::{until, until_within};

#[test]
fn attributes_support_dampening_private_increments_and_patterns() {
    let node = Node::start();
    let updater = |line: &str| node.ok(&format!("attrd_updater {line}"));
    let in_cib = |name: &str| {
        let text = node.ok("cibadmin --query --scope status");
        text.lines()
            .find(|line| line.contains(&format!("name=\"{name}\"")))
            .map(|line| line.split("value=\"").nth(1).expect("a value").to_owned())
            .map(|rest| rest.split('"').next().expect("a value").to_owned())
    };

    // Without dampening, the value is in the CIB when the tool exits.
    updater("-n plain -U 1");
    assert_eq!(in_cib("plain").as_deref(), Some("1"));
    assert_eq!(
        updater("-n plain -Q"),
        "name=\"plain\" host=\"n1\" value=\"1\"\n"
    );
    updater("-n plain -U value++");
    updater("-n plain -U value+=5");
    assert_eq!(in_cib("plain").as_deref(), Some("7"));

    // Batch update.
    updater("-n gone -U 1");
    let lines = node.home().join("lines");
    std::fs::write(&lines, "gone\nfirst=1\nlast=two=2\n").expect("writable");
    let program = "exec \"$0\" attrd_updater --lines < \"$SYSTOLE_DIR/lines\"";
    let done = std::process::Command::new("sh")
        .args(["-c", program, env!("CARGO_BIN_EXE_systole")])
        .env("SYSTOLE_DIR", node.home())
        .status();
    assert!(done.expect("sh starts").success());
    until("the last value", || {
        in_cib("last").as_deref() == Some("two=2")
    });
    until("the first value", || {
        in_cib("first").as_deref() == Some("1")
    });
    until("the deletion", || in_cib("gone").is_none());

    // With dampening, the value can be queried immediately and reaches the CIB later.
    let begun = Instant::now();
    updater("-n damp -d 3s -U 1");
    updater("-n damp -U 2");
    assert_eq!(
        updater("-n damp -Q -A"),
        "name=\"damp\" host=\"n1\" value=\"2\"\n"
    );
    let early = in_cib("damp");
    if begun.elapsed() < Duration::from_secs(3) {
        assert_eq!(early, None);
    }
    until("the dampened value", || in_cib("damp"));
    assert!(begun.elapsed() >= Duration::from_secs(3));
    assert_eq!(in_cib("damp").as_deref(), Some("2"));

    // A pending value is written on refresh, or when the dampening changes.
    updater("-n long -d 1h -U 1");
    assert_eq!(in_cib("long"), None);
    updater("-R");
    until("the refresh", || in_cib("long").as_deref() == Some("1"));
    updater("-n long -U 2");
    updater("-n long -Y -d 0");
    until("the new dampening", || {
        in_cib("long").as_deref() == Some("2")
    });
    let (code, said) = node.refused("attrd_updater -n nothing -Y -d 5");
    assert_eq!(code, 105);
    assert!(said.contains("Attribute nothing does not exist"), "{said}");

    updater("-n secret -p -U hidden");
    assert_eq!(
        updater("-n secret -Q"),
        "name=\"secret\" host=\"n1\" value=\"hidden\"\n"
    );
    assert_eq!(in_cib("secret"), None);
    assert_eq!(
        node.ok("crm_attribute -n secret -N n1 -l reboot -G -Q"),
        "hidden\n"
    );

    updater("-P ^l -U 9");
    assert_eq!(in_cib("long").as_deref(), Some("9"));
    assert_eq!(in_cib("plain").as_deref(), Some("7"));
    updater("-n long -D");
    assert_eq!(in_cib("long"), None);
    assert_eq!(node.refused("attrd_updater -n never -Q").0, 78);
    assert_eq!(node.refused("attrd_updater -n a -U 1 -N nobody").0, 105);

    let answer = updater("-n size -U 1 --output-as=xml");
    assert!(answer.contains("<status code=\"0\""), "{answer}");
    updater("-n cores -U 4 -z");
    assert!(node.ok("crm_simulate -LU").contains("cores=4"));
    assert!(updater("-n cores -Q -z").contains("value=\"4\""));
    updater("-n cores -D -z");
    assert_eq!(in_cib("cores"), None);
    assert_eq!(node.refused("attrd_updater -n cores -U 4 -z -d 5").0, 64);
    assert_eq!(node.ok("crm_node -l -p"), "n1\n");

    // The other tools write the same attributes.
    node.ok("crm_attribute -n plain -N n1 -l reboot -v 11");
    assert!(updater("-n plain -Q").contains("value=\"11\""));
    node.ok("crm node status-attr n1 delete plain");
    assert_eq!(in_cib("plain"), None);
    node.ok("crm_attribute --promotion r -N n1 -v 5");
    assert_eq!(in_cib("master-r").as_deref(), Some("5"));
    // Increments are evaluated where the value is written.
    updater("-n fail-count-x#start_0 -U value++");
    updater("-n fail-count-x#start_0 -U value++");
    assert!(updater("-n fail-count-x#start_0 -Q").contains("value=\"2\""));
}

/// A typical alert script, which appends each event to its recipient file.
const SCRIPT: &str = "#!/bin/sh\n\
    echo \"$CRM_alert_kind $CRM_alert_node $CRM_alert_rsc$CRM_alert_attribute_name $CRM_alert_task \
    $CRM_alert_rc $CRM_alert_target_rc $CRM_alert_desc$CRM_alert_attribute_value $color\" >> \"$CRM_alert_recipient\"\n";

#[test]
fn alert_script_receives_start_and_selected_attribute() {
    let node = Node::start();
    // Make these accessible to the user that runs alert agents, which may not be the daemon's.
    let place = node.dir.path().join("alerts");
    std::fs::create_dir(&place).expect("a directory");
    for (path, mode) in [(node.dir.path(), 0o755), (place.as_path(), 0o777)] {
        mode_of(path, mode);
    }
    let (script, heard) = (place.join("tell.sh"), place.join("heard"));
    std::fs::write(&script, SCRIPT).expect("a file");
    mode_of(&script, 0o755);
    let hang = place.join("hang.sh");
    std::fs::write(&hang, "#!/bin/sh\nsleep 600\n").expect("a file");
    mode_of(&hang, 0o755);
    let (script, file) = (script.display(), heard.display());
    node.ok(&format!(
        "crm configure alert a {script} attributes color=red to {file}"
    ));
    node.ok(&format!(
        "crm configure alert b {script} select attributes {{ ping }} to {file}"
    ));
    node.ok(&format!("crm configure alert slow {}", hang.display()));
    let shipped = node.home().join("agents/alert/alert_file");
    let lines = node.dir.path().join("lines");
    node.ok(&format!(
        "crm configure alert c {} to {}",
        shipped.display(),
        lines.display()
    ));
    node.ok("crm configure property stonith-enabled=false");
    let begun = Instant::now();
    node.ok("crm -w configure primitive d ocf:systole:Dummy op monitor interval=10s");
    // A hanging alert agent delays nothing, and is killed after 30 s.
    assert!(begun.elapsed() < Duration::from_secs(25));
    node.ok("attrd_updater -n ping -U 5");
    node.ok("attrd_updater -n pong -U 5");
    let says = |line: &str| {
        let text = std::fs::read_to_string(&heard).unwrap_or_default();
        text.lines().any(|l| l == line)
    };
    let before_the_kill = Duration::from_secs(20);
    until_within("the resource alert", before_the_kill, || {
        says("resource n1 d start 0 0 OK red")
    });
    until_within("the attribute alert", before_the_kill, || {
        says("attribute n1 ping    5 ")
    });
    // No alert for the probe with the expected result, or for the attribute that was not selected.
    let text = std::fs::read_to_string(&heard).expect("the alert agent wrote its file");
    assert!(!text.contains(" d monitor 7"), "{text}");
    assert!(!text.contains("pong"), "{text}");
    until("the line in the file", || {
        let text = std::fs::read_to_string(&lines).unwrap_or_default();
        text.contains(" resource d: start on n1: OK\n")
    });
    let shown = node.ok("crm configure show");
    assert!(shown.contains("select attributes { ping }"), "{shown}");
}

fn mode_of(path: &std::path::Path, mode: u32) {
    use std::os::unix::fs::PermissionsExt;
    let mode = std::fs::Permissions::from_mode(mode);
    std::fs::set_permissions(path, mode).expect("chmod succeeds");
}

#[test]
fn cleanup_of_one_operation_keeps_other_fail_counts() {
    let node = Node::start();
    node.ok("crm configure property stonith-enabled=false");
    node.ok("crm -w configure primitive one ocf:systole:Dummy op monitor interval=10s");
    for (operation, count) in [("monitor_10000", 2), ("monitor_20000", 3)] {
        node.ok(&format!(
            "attrd_updater -n fail-count-one#{operation} -U {count}"
        ));
    }
    node.ok("crm_resource --cleanup -r one -n monitor -I 10s");
    assert_eq!(node.ok("crm_failcount -G -q -r one"), "3\n");
    // The deleted history is rebuilt by a probe.
    until("the monitor", || {
        node.ok("cibadmin --query --scope status")
            .contains("one_monitor_10000")
    });
    node.ok("crm_failcount -v 0 -r one");
    assert_eq!(node.ok("crm_failcount -G -q -r one"), "0\n");
}
