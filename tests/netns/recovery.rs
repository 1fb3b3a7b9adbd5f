//! Disaster recovery with the commands of the manual: two of three nodes are destroyed, then all.

use std::fs;

use crate::cluster::{Stage, on_stage_of};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[(
    "recovery::service_and_secret_survive_the_loss_of_two_nodes_and_then_all",
    service_and_secret_survive_the_loss_of_two_nodes_and_then_all,
)];

const MANUAL: &str = include_str!("../../docs/administration.md");

/// Returns the commands in the `sh` blocks of a section of the manual.
fn manual_commands<const N: usize>(stage: &Stage<'_>, heading: &str) -> [String; N] {
    let (_, rest) = MANUAL.split_once(heading).unwrap();
    let blocks = rest.split("\n## ").next().unwrap().split("```sh\n").skip(1);
    let lines = blocks.flat_map(|block| block.split("```").next().unwrap().lines());
    let lines = lines.map(str::trim).filter(|line| !line.is_empty());
    let shared = stage.lab.dir().display().to_string();
    let commands: Vec<String> = lines.map(|line| line.replace("/root", &shared)).collect();
    commands.try_into().unwrap()
}

/// Runs a shell command that must exit with `code`, and returns its output.
fn expect(stage: &Stage<'_>, host: &str, code: i32, command: &str) -> String {
    let output = stage
        .cluster
        .run(host, &["/bin/sh", "-c", command])
        .unwrap();
    assert_eq!(output.code, code, "{command} on {host}: {output:?}");
    output.out + &output.err
}

fn await_service(stage: &Stage<'_>, host: &str) {
    let Stage { cluster, .. } = stage;
    // The resource cannot start without its secret.
    let runs = || {
        let status = cluster.crm(host, &["resource", "status", "db"]);
        status.is_ok_and(|text| text.contains("running on"))
    };
    cluster.wait("db to run", 30_000, runs).unwrap();
    stage.active();
    let secret = expect(stage, host, 0, "crm resource secret db show passwd");
    assert_eq!(secret, "s3cret\n");
    let history = expect(stage, host, 0, "crm cib log -n 99");
    assert!(history.contains("before the disaster"), "{history}");
}

fn service_and_secret_survive_the_loss_of_two_nodes_and_then_all() {
    on_stage_of(3, false, |stage| {
        let Stage { lab, cluster, .. } = stage;
        let run = |host: &str, command: &str| expect(stage, host, 0, command);
        let create_token = |host: &str| {
            let create = || cluster.systole(host, &["token", "--short", "--reusable"]);
            let is_ready = || create().is_ok();
            cluster.wait("a token", 20_000, is_ready).unwrap();
            create().unwrap()
        };
        let destroy = |host: &str| {
            if lab.is_on(host) {
                lab.crash(host).unwrap();
            }
            fs::remove_dir_all(lab.disk(host)).unwrap();
            fs::create_dir(lab.disk(host)).unwrap();
        };
        for command in [
            "crm configure primitive db ocf:systole:Dummy",
            "crm resource secret db set passwd s3cret",
            "crm -w --comment 'before the disaster' node attribute host1 set rack a",
        ] {
            run("host2", command);
        }
        let [stop, force_quorum, start] =
            manual_commands(stage, "## Recover from permanent loss of quorum");
        let confirmed = format!("{force_quorum} --yes");
        assert!(expect(stage, "host2", 107, &confirmed).contains("has quorum"));

        lab.crash("host1").unwrap();
        destroy("host3");
        run("host2", &stop);
        let fencing = lab.switch_log();
        let prompt = expect(stage, "host2", 107, &force_quorum);
        assert!(prompt.contains("host3 does not respond"), "{prompt}");
        run("host2", &confirmed);
        assert!(run("host2", &confirmed).starts_with("unchanged"));
        cluster.start_daemon("host2").unwrap();
        let token = create_token("host2");
        run("host2", "crm cluster wait 20");
        assert!(lab.holders(stage.vip).is_empty());
        run("host2", &start);
        await_service(stage, "host2");
        let former = lab.disk("host2").join("former/1");
        let saved = format!("systole backup --dir {} /tmp/old", former.display());
        assert!(run("host2", &saved).contains("secrets: 1"));

        // A lost node returns with its old data. It is refused until it rejoins.
        lab.boot("host1").unwrap();
        fs::write(lab.log("host1", "daemon"), "").unwrap();
        cluster.start_daemon("host1").unwrap();
        let is_refused = || {
            let log = fs::read_to_string(lab.log("host1", "daemon")).unwrap();
            log.contains("certificate")
        };
        cluster.wait("a refusal", 20_000, is_refused).unwrap();
        assert_eq!(cluster.online("host2"), ["host2"]);
        let rejoin = format!("systole join --rejoin {token}");
        assert!(expect(stage, "host1", 107, &rejoin).contains("systole stop"));
        run("host1", &stop);
        run("host1", &rejoin);
        cluster.start_daemon("host1").unwrap();
        let is_back = || cluster.online("host1") == ["host1", "host2"];
        cluster.wait("host1 to rejoin", 30_000, is_back).unwrap();
        let rack = run("host1", "crm node attribute host1 show rack");
        assert!(rack.contains("value=a"), "{rack}");
        assert_eq!(lab.switch_log(), fencing, "no node was fenced");

        for command in manual_commands::<2>(stage, "## Backup and restore") {
            run("host2", &command);
        }
        let hosts = ["host2", "host1", "host3"];
        hosts.into_iter().for_each(destroy);
        hosts.into_iter().for_each(|host| lab.boot(host).unwrap());
        let [init, restore] = manual_commands(stage, "## Recover from the loss of all nodes");
        run("host3", &format!("{init} --cluster demo"));
        cluster.start_daemon("host3").unwrap();
        let token = create_token("host3");
        for host in ["host1", "host2"] {
            run(host, &format!("systole join {token}"));
            cluster.start_daemon(host).unwrap();
        }
        cluster.await_all_online(30_000).unwrap();
        run("host3", &format!("{restore} --yes"));
        await_service(stage, "host1");
        assert_eq!(lab.overlaps(stage.vip), []);
    });
}
