//! Three real daemons on loopback: one dies, is fenced and rejoins. Checks the fencing history and
//! the alerts on the other nodes.

use crate::loopback::Cluster;

/// Hook for `fence_hook` that always succeeds and logs its arguments.
pub(crate) const HOOK: &str = "#!/bin/sh\necho \"$1 $2\" >> \"$3\"\n";

/// Alert agent that appends each event to a per-node file.
const TELL: &str = "#!/bin/sh\n\
    echo \"$CRM_alert_kind $CRM_alert_node $CRM_alert_task $CRM_alert_rc $CRM_alert_desc\" \
    >> \"$CRM_alert_recipient.$(basename \"$SYSTOLE_DIR\")\"\n";

#[test]
fn fencing_history_is_replicated_and_alerts_are_sent() {
    let mut cluster = Cluster::start();
    let hook = format!("{HOOK}echo \"$SITE_SETTING\" >> \"$3.env\"\n");
    let hook = cluster.script("hook", &hook);
    let tell = cluster.script("tell", TELL);
    let (asked, heard) = (cluster.dir.path().join("asked"), "heard");
    cluster.say(
        1,
        &format!(
            "crm configure alert a {tell} to {}",
            cluster.dir.path().join(heard).display()
        ),
    );
    cluster.say(
        1,
        &format!(
            "crm configure primitive power stonith:fence_hook params hook={hook} hook_arg={} \
             pcmk_host_check=none",
            asked.display()
        ),
    );
    cluster.say(1, "crm -w configure property stonith-enabled=true");
    let on = |name: &str, n: usize, c: &Cluster| c.file(&format!("{name}.n{n}"));
    for n in 1..=3 {
        cluster.eventually("the device is registered", |c| {
            c.say(n, "stonith_admin -L")
                .contains("1 fence device found")
        });
    }
    assert!(
        cluster
            .say(2, "stonith_admin -l n3")
            .starts_with("power\n1 fence device found")
    );
    assert_eq!(cluster.say(2, "stonith_admin -H *"), "0 events found\n");

    // The node crashes and is fenced.
    cluster.daemons[2].kill().expect("the signal is sent");
    cluster.daemons[2]
        .wait()
        .expect("waiting for the process succeeds");
    for n in 1..=2 {
        cluster.eventually("the history has the fencing", |c| {
            let text = c.say(n, "stonith_admin -H n3");
            text.starts_with("reboot of n3 by n")
                && text.contains(" for coordinator@n")
                && text.contains(" last successful at ")
                && text.ends_with("\n1 event found\n")
        });
        cluster.eventually("the alerts are sent", |c| {
            let text = on(heard, n, c);
            let fenced = text
                .lines()
                .any(|line| line.starts_with("fencing n3 reboot 0 Operation reboot of n3 by n"));
            fenced && text.contains("node n3   lost\n")
        });
    }
    assert!(cluster.file("asked").contains("reboot n3\n"));
    assert!(cluster.file("asked.env").starts_with("inherited\n"));
    let xml = cluster.say(2, "crm_mon -1 --output-as=xml");
    assert!(
        xml.contains("<fence_event action=\"reboot\" target=\"n3\" client=\"coordinator\""),
        "{xml}"
    );
    let text = cluster.say(2, "crm_mon -1 -m2");
    assert!(
        text.contains("Fencing History:\n  * reboot of n3 by n"),
        "{text}"
    );
    assert!(!cluster.say(2, "crm_mon -1").contains("Fencing"));

    // The node rejoins and receives the fencing history, and the others send membership alerts.
    cluster.daemon(3);
    cluster.eventually("the node receives its fencing record", |c| {
        let text = c.run(3, &["stonith_admin", "-H", "*", "-V"]).1;
        text.contains("reboot of n3 by n")
    });
    for n in 1..=2 {
        cluster.eventually("the alerts are sent", |c| {
            on(heard, n, c).contains("node n3   member\n")
        });
    }
    // It sends no alerts for events from before it rejoined.
    assert!(
        !on(heard, 3, &cluster).contains("fencing"),
        "{}",
        on(heard, 3, &cluster)
    );

    // Manual requests also work from a follower, using the devices of all nodes.
    let leader = (1..=3)
        .find(|n| {
            cluster
                .say(1, "crm status")
                .contains(&format!("Current DC: n{n} "))
        })
        .expect("there is a leader");
    let (follower, target) = ((leader % 3) + 1, ((leader + 1) % 3) + 1);
    let (ok, said) = cluster.run(follower, &["stonith_admin", "-U", &format!("n{target}")]);
    assert!(ok, "{said}\n{}", cluster.logs());
    cluster.eventually("all nodes have the fencing in their history", |c| {
        (1..=3).all(|n| c.say(n, "stonith_admin -H * -V").contains("unfencing of n"))
    });
    cluster.say(follower, "stonith_admin -H * --cleanup");
    cluster.eventually("the fencing history is empty on all nodes", |c| {
        (1..=3).all(|n| c.say(n, "stonith_admin -H * -V") == "0 events found\n")
    });
}
