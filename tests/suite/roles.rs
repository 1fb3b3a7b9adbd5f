//! `crm cluster role` turns running nodes into witnesses and back.

use crate::backup::rejected;
use crate::loopback::{Cluster, free_addresses};

/// Returns the nodes on which the resource has its state file.
fn active_on(cluster: &Cluster) -> Vec<usize> {
    let state_file = |n| cluster.home(n).join("run/rsctmp/systole-Dummy-db.state");
    (1..=3).filter(|n| state_file(*n).exists()).collect()
}

/// Returns a cluster whose node n3 started as a witness, and now runs the resource.
fn with_former_witness() -> Cluster {
    let mut cluster = Cluster::start();
    cluster.say(1, "crm configure property stonith-enabled=false");
    cluster.say(1, "crm cluster role n3 witness");
    cluster.say(3, "stop");
    cluster.daemons[2].wait().expect("the daemon exits");
    cluster.daemon(3);
    cluster.eventually("n3 is up", |c| c.run(3, &["crm", "cluster", "wait", "5"]).0);
    cluster.say(1, "crm configure primitive db ocf:systole:Dummy");
    cluster.say(1, "crm -w resource secret db set passwd s3cret");
    // Any change of the members makes the coordinator forget the witness.
    cluster.say(1, "crm cluster role n2 voter");
    cluster.say(1, "crm cluster role n3 voter");
    cluster.eventually("n3 is online", |c| {
        c.say(1, "crm status").contains("Online: [ n1 n2 n3 ]")
    });
    cluster.say(1, "crm configure location db-home db inf: n3");
    cluster.eventually("db runs on n3", |c| active_on(c) == [3]);
    cluster
}

#[test]
fn former_witness_stops_its_resources_when_it_shuts_down() {
    let cluster = with_former_witness();
    cluster.say(3, "stop");
    assert!(!active_on(&cluster).contains(&3));
    cluster.eventually("db runs elsewhere", |c| active_on(c).len() == 1);
}

#[test]
fn former_witness_stops_its_resources_without_quorum() {
    let mut cluster = with_former_witness();
    for daemon in &mut cluster.daemons[..2] {
        daemon.kill().expect("the signal is sent");
    }
    cluster.eventually("db has stopped", |c| active_on(c).is_empty());
}

#[test]
fn only_an_idle_node_becomes_a_witness() {
    let cluster = Cluster::start();
    cluster.say(1, "crm configure property stonith-enabled=false");
    cluster.say(1, "crm configure primitive db ocf:systole:Dummy");
    cluster.say(1, "crm -w configure location db-home db inf: n3");
    rejected(
        &cluster,
        1,
        "crm cluster role n3 witness",
        "node standby n3",
    );
    assert_eq!(active_on(&cluster), [3]);
    cluster.say(1, "crm -w node standby n3");
    cluster.say(1, "crm cluster role n3 witness");
    cluster.say(1, "crm cluster wait 30");
    std::assert_matches!(active_on(&cluster)[..], [1 | 2]);

    cluster.say(1, "crm cluster role n3 voter");
    cluster.eventually("db is back on n3", |c| active_on(c) == [3]);
}

#[test]
fn node_that_joined_as_a_witness_signs_certificates_after_its_promotion() {
    let mut cluster = Cluster::start();
    cluster.say(1, "crm configure property stonith-enabled=false");
    let addresses = free_addresses(2);
    let join = |n: usize, token: &str| {
        format!(
            "join --name n{n} --address {} {}",
            addresses[n - 4],
            token.trim()
        )
    };
    cluster.say(4, &join(4, &cluster.say(1, "token --role witness")));
    cluster.daemon(4);
    cluster.eventually("n4 is up", |c| c.run(4, &["crm", "cluster", "wait", "5"]).0);
    let key_file = systole_cluster::rpc::Paths::new(Some(cluster.home(4)))
        .data
        .join("ca.key");
    assert!(!key_file.exists());

    cluster.say(1, "crm cluster role n4 voter");
    cluster.eventually("n4 has the CA key", |_| key_file.exists());
    // A token lists only the members that run resources.
    for n in 1..=3 {
        cluster.say(4, &format!("crm cluster role n{n} witness"));
    }
    cluster.say(5, &join(5, &cluster.say(4, "token")));
}
