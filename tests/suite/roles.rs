//! The cluster chooses its voters, and `crm cluster role` assigns roles to running nodes.

use serde_json::Value;

use crate::backup::rejected;
use crate::loopback::{Cluster, Node, free_addresses};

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

/// Waits until Raft's voters, as node `n` knows them, are these, and the roles agree.
#[track_caller]
fn await_voters(cluster: &Cluster, n: usize, wanted: &[u64]) {
    cluster.eventually(&format!("{wanted:?} vote"), |c| {
        let text = c.run(n, &["crm", "cluster", "status", "--json"]).1;
        let status: Value = serde_json::from_str(&text).unwrap_or_default();
        let members = status["members"].as_array().into_iter().flatten();
        let voting = members.filter(|it| it["role"] != "learner");
        status["more"]["voters"] == Value::from(wanted) && voting.map(|it| &it["id"]).eq(wanted)
    });
}

#[test]
fn votes_move_away_from_nodes_that_stop_or_fail() {
    let mut cluster = Cluster::empty().with_nodes(1);
    cluster.say(1, "crm configure property stonith-enabled=false");
    cluster = cluster.with_nodes(7);
    await_voters(&cluster, 8, &[1, 2, 3, 4, 5]);

    // A majority of the voters, among them the first leader.
    let running = &cluster;
    std::thread::scope(|scope| {
        for n in 1..=3 {
            scope.spawn(move || running.say(n, "stop --yes"));
        }
    });
    await_voters(&cluster, 8, &[4, 5, 6, 7, 8]);

    for n in 1..=2 {
        cluster.daemons[n - 1].wait().expect("the daemon exits");
        cluster.daemon(n);
        cluster.await_ready(n);
    }
    cluster.say(8, "crm cluster role n1 learner");
    cluster.daemons[3].kill().expect("the signal is sent");
    await_voters(&cluster, 8, &[2, 5, 6, 7, 8]);
    assert!(
        cluster
            .say(8, "crm cluster status")
            .contains("Assigned roles: n1\n")
    );

    cluster.say(8, "crm configure property voter-replace-after=5s");
    cluster.say(8, "crm node attribute n1 set fault-domain elsewhere");
    cluster.say(8, "crm cluster role n1 auto");
    cluster.eventually("n1 votes for its fault domain", |c| {
        let status = c.run(8, &["crm", "cluster", "status"]).1;
        status.contains("n1 (voter)") && status.matches("(voter)").count() == 5
    });
}

#[test]
fn default_token_admits_voters_up_to_five_and_an_explicit_one_always() {
    let node = Node::start();
    let default = node.ok("token --reusable");
    let voter = node.ok("token --role voter");
    let listed = node.ok("token list");
    assert!(
        listed.contains("  auto") && listed.contains("  voter"),
        "{listed}"
    );
    let addresses = free_addresses(9);
    let join = |n: usize, token: &str| {
        let home = node.dir.path().join(format!("n{n}"));
        let (home, address, token) = (home.display(), &addresses[n - 2], token.trim());
        node.ok(&format!(
            "join --dir {home} --name n{n} --address {address} {token}"
        ));
    };
    std::thread::scope(|scope| {
        for n in 2..=9 {
            let (join, default) = (&join, &default);
            scope.spawn(move || join(n, default));
        }
    });
    let read =
        || -> Value { serde_json::from_str(&node.ok("crm cluster status --json")).expect("JSON") };
    let status = read();
    for (id, member) in (1..).zip(status["members"].as_array().expect("members")) {
        assert_eq!(member["role"], if id <= 5 { "voter" } else { "learner" });
        assert_eq!(status["more"]["role_origins"][id.to_string()], "automatic");
    }
    join(10, &voter);
    let status = read();
    assert_eq!(status["members"][9]["role"], "voter");
    assert_eq!(status["more"]["role_origins"]["10"], "assigned");
}
