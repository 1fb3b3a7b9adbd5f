//! `systole force-quorum` with another survivor that still runs resources.

use crate::backup::rejected;
use crate::loopback::Cluster;

/// Returns the nodes on which the Dummy resource has its state file.
fn active_on(cluster: &Cluster, rsc: &str) -> Vec<usize> {
    let has_state = |n: &usize| {
        let files = std::fs::read_dir(cluster.home(*n).join("run/rsctmp"));
        let mut files = files.into_iter().flatten().flatten();
        files.any(|file| file.file_name().to_string_lossy().contains(rsc))
    };
    [2, 3].into_iter().filter(has_state).collect()
}

#[test]
fn resources_of_other_survivors_never_run_twice() {
    let mut cluster = Cluster::start();
    for line in [
        "crm cluster role n3 learner",
        "crm configure property stonith-enabled=false no-quorum-policy=freeze",
        "crm configure primitive frozen ocf:systole:Dummy",
        "crm configure primitive kept ocf:systole:Dummy",
        "crm configure location frozen-home frozen 100: n2",
        "crm -w configure location kept-home kept 100: n3",
        "crm -w node maintenance n3",
    ] {
        cluster.say(2, line);
    }
    let unconfirmed =
        cluster.say(2, "crm configure show") + "\nprimitive trial ocf:systole:Dummy\n";
    let file = cluster.script("trial.crm", &unconfirmed);
    cluster.say(2, &format!("crm apply -f {file} --confirm-within 10m"));
    cluster.daemons[0].kill().expect("the signal is sent");
    cluster.eventually("n2 has lost quorum", |c| {
        let (_, text) = c.run(2, &["force-quorum", "--dry-run"]);
        text.contains("the daemon of n3 is running")
    });
    rejected(&cluster, 2, "force-quorum --yes", "systole stop` on n3");
    cluster.say(3, "stop");
    rejected(&cluster, 2, "force-quorum", "it last ran kept");
    assert_eq!(active_on(&cluster, "frozen"), [2]);

    // The command stops the daemon that still runs here.
    let output = cluster.say(2, "force-quorum --yes");
    assert!(output.contains("kept may still run on n3"), "{output}");
    assert_eq!(active_on(&cluster, "frozen"), [0; 0]);
    cluster.daemon(2);
    cluster.eventually("the new cluster is up", |c| {
        c.run(2, &["token", "--reusable"]).0
    });
    rejected(&cluster, 2, "crm configure show trial", "trial");
    rejected(&cluster, 3, "force-quorum --yes", "join --rejoin");
    cluster.say(2, "crm cluster start --all");
    cluster.eventually("frozen runs", |c| active_on(c, "frozen") == [2]);
    cluster.say(2, "crm cluster wait 30");
    assert_eq!(active_on(&cluster, "kept"), [3]);

    let rejoin = format!("join --rejoin {}", cluster.say(2, "token").trim());
    cluster.say(3, &rejoin);
    assert!(cluster.say(3, &rejoin).starts_with("unchanged"));
    cluster.daemon(3);
    cluster.eventually("n3 is online", |c| {
        c.say(2, "crm_node -l").contains("n3 member")
    });
    cluster.say(2, "crm -w resource manage kept");
    cluster.say(2, "crm -w node ready n3");
    assert_eq!(active_on(&cluster, "kept"), [3]);
    assert_eq!(cluster.say(2, "crm_resource -W -r kept -Q"), "n3\n");
    let status = cluster.say(2, "cibadmin -Q -o status");
    assert_eq!(status.matches("<node_state").count(), 3, "{status}");
}
