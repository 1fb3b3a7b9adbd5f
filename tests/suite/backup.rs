//! Backup, disaster recovery, repeatable setup and a full shutdown, against real daemons on
//! loopback.

use std::os::unix::fs::PermissionsExt as _;

use crate::loopback::{Cluster, Node, free_address};

const MANUAL: &str = include_str!("../../docs/administration.md");

/// Returns the commands in the `sh` blocks of a section of the manual, with the paths of node `n`.
fn manual_commands(cluster: &Cluster, n: usize, heading: &str) -> Vec<String> {
    let (_, rest) = MANUAL.split_once(heading).expect("the section exists");
    let section = rest.split("\n## ").next().unwrap_or_default();
    let blocks = section.split("```sh\n").skip(1);
    let lines = blocks.flat_map(|block| block.split("```").next().unwrap_or_default().lines());
    let commands = lines.map(|line| line.split('#').next().unwrap_or_default().trim());
    let localize = |line: &str| {
        line.replace("/root", &cluster.dir.path().display().to_string())
            .replace("/var/lib/systole", &cluster.home(n).display().to_string())
            .replace("systole ", "")
    };
    let commands = commands.filter(|line| !line.is_empty());
    commands.map(localize).collect()
}

pub(crate) fn rejected(cluster: &Cluster, n: usize, line: &str, reason: &str) {
    let (ok, text) = cluster.run(n, &line.split(' ').collect::<Vec<_>>());
    assert!(!ok && text.contains(reason), "{line} on n{n}: {text}");
}

#[test]
fn backup_is_restored_onto_other_nodes_by_the_manual() {
    let mut cluster = Cluster::start();
    for line in [
        "crm configure property stonith-enabled=false",
        "crm configure primitive db ocf:systole:Dummy",
        "crm resource secret db set passwd s3cret",
        "crm node attribute n2 set rack b",
        "crm -w configure location db-home db 100: n1",
    ] {
        cluster.say(2, line);
    }
    let old_log = cluster.say(2, "crm cluster log");
    for lost in [0, 2] {
        cluster.daemons[lost].kill().expect("the signal is sent");
    }

    cluster.say(2, "stop");
    for line in manual_commands(&cluster, 2, "## Backup and restore") {
        cluster.say(2, &line);
    }
    std::fs::remove_dir_all(cluster.home(2)).expect("the node is wiped");

    let mut restore = String::new();
    for line in manual_commands(&cluster, 2, "## Recover from the loss of all nodes") {
        match line.split(' ').next().unwrap_or_default() {
            "init" => {
                cluster.say(2, &format!("{line} --name n2 --address {}", free_address()));
                cluster.daemon(2);
                cluster.say(2, "crm cluster wait 30");
            }
            "restore" => restore = line,
            _ => drop(cluster.say(2, &line)),
        }
    }
    let token = cluster.say(2, "token");
    let join = format!("join --name new1 --address {}", free_address());
    cluster.say(4, &format!("{join} {}", token.trim()));
    cluster.daemon(4);
    cluster.eventually("new1 is online", |c| {
        c.say(2, "crm_node -l").contains("new1 member")
    });

    rejected(&cluster, 2, &restore, "not members of this cluster: n1, n3");
    let restore = format!("{restore} --node n1=new1 --without n3");
    rejected(&cluster, 2, &restore, "confirm with --yes");
    assert!(!cluster.home(2).join("secrets/db").exists());
    rejected(&cluster, 2, "crm configure show db", "db");
    cluster.say(2, &format!("{restore} --yes"));
    cluster.say(2, "crm cluster wait 30");
    assert_eq!(cluster.say(2, "crm_resource -W -r db -Q"), "new1\n");
    let secret = cluster.say(4, "crm resource secret db show passwd");
    assert_eq!(secret, "s3cret\n");
    assert_eq!(cluster.say(2, "crm_attribute -N n2 -n rack -G -q"), "b\n");
    let log = cluster.say(4, "crm cluster log -n 99");
    assert!(log.contains(&old_log), "{log}");
}

/// `tests/netns/upgrade.rs` restores the configuration and secrets of the same file.
#[test]
fn history_of_a_released_backup_is_restored() {
    for release in crate::released::stored() {
        let file = release.join("cluster.backup");
        if !file.exists() {
            continue; // The first two releases had no backups.
        }
        let mut cluster = Cluster::empty();
        let init = format!("init --name n1 --address {}", free_address());
        cluster.say(1, &format!("{init} --history {}", file.display()));
        cluster.daemon(1);
        cluster.say(1, "crm cluster wait 30");
        let log = cluster.say(1, "crm cib log");
        let saved = std::fs::read_to_string(release.join("state/log.txt")).expect("readable");
        for (saved, shown) in saved.lines().zip(log.lines().chain(std::iter::repeat(""))) {
            // The objects are left out: the log names nodes by this cluster's IDs.
            let head = |line: &str| line.split(['+', '~']).next().map(str::to_owned);
            assert_eq!(head(shown), head(saved), "{log}");
        }
    }
}

#[test]
fn damaged_or_foreign_backup_changes_nothing() {
    let (source, target) = (Node::start(), Node::start());
    source.ok("crm -F configure primitive db ocf:systole:Dummy");
    source.ok("crm resource secret db set passwd theirs");
    target.ok("crm -F configure primitive db ocf:systole:Dummy params state=/nonexistent");
    target.ok("crm resource secret db set passwd ours");
    let path = source.dir.path().join("backup");
    let file = path.display();
    source.ok(&format!("backup {file}"));
    let mode = path.metadata().expect("written").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    assert_eq!(source.refused(&format!("backup {file}")).0, 108);

    let intact = std::fs::read_to_string(&path).expect("readable");
    let before = target.ok("cibadmin -Q -o configuration");
    for (content, code) in [
        (intact.replace("theirs", "Theirs"), 65),
        (before.clone(), 65),
        (intact, 108),
    ] {
        std::fs::write(&path, content).expect("writable");
        assert_eq!(target.refused(&format!("restore {file} --yes")).0, code);
        assert_eq!(target.ok("cibadmin -Q -o configuration"), before);
        assert_eq!(target.ok("crm resource secret db show passwd"), "ours\n");
    }
    target.ok(&format!("restore {file} --yes --replace"));
    assert_eq!(target.ok("crm resource secret db show passwd"), "theirs\n");
    assert!(!target.ok("crm configure show db").contains("nonexistent"));

    std::fs::write(source.home().join("secrets/db/passwd"), "corrupt").expect("writable");
    let (_, text) = source.refused(&format!("backup {file} --overwrite"));
    assert!(text.contains("passwd of db"), "{text}");
}

#[test]
fn init_and_join_are_repeatable() {
    let (node, other) = (Node::start(), Node::start());
    let (code, text) = node.refused("init --name n1 --address 127.0.0.1");
    assert!(code == 108 && !text.contains("delete"), "{text}");
    assert!(node.ok("init --if-needed").starts_with("unchanged"));
    for difference in ["--cluster other", "--name n9", "--address 127.0.0.1:9"] {
        let line = format!("init --if-needed {difference}");
        assert_eq!(node.refused(&line).0, 108);
    }

    let dir = node.dir.path().join("n2");
    let join = format!("join --dir {} --name n2", dir.display());
    let join = format!("{join} --address {}", free_address());
    let token = node.ok("token --role learner --short");
    let repeatable = format!("{join} --if-needed --wait {}", token.trim());
    assert!(node.ok(&repeatable).starts_with("changed"));
    assert!(node.ok(&repeatable).starts_with("unchanged"));
    assert_eq!(node.refused(&format!("{join} {}", token.trim())).0, 108);
    let foreign = format!("{join} --if-needed {}", other.ok("token").trim());
    assert_eq!(node.refused(&foreign).0, 108);
}

#[test]
fn join_if_needed_rejects_a_new_cluster_at_a_member_address() {
    let mut cluster = Cluster::start();
    let token = cluster.say(1, "token --short");
    let (address, _) = token.trim().rsplit_once('/').expect("a short token");
    cluster.say(1, "stop");
    cluster.daemons[0].wait().expect("the daemon exits");
    cluster.say(4, &format!("init --name n1 --address {address}"));
    cluster.daemon(4);
    cluster.say(4, "crm cluster wait 30");
    let token = cluster.say(4, "token --short");
    let join = format!("join --if-needed {}", token.trim());
    rejected(&cluster, 3, &join, "not the requested cluster");
}

#[test]
fn full_shutdown_and_restart_move_nothing() {
    let mut cluster = Cluster::start();
    cluster.say(1, "crm configure property stonith-enabled=false");
    cluster.say(1, "crm configure primitive app ocf:systole:Dummy");
    cluster.say(1, "crm -w configure location app-home app 100: n3");
    let commands = manual_commands(&cluster, 1, "## Stop and start the whole cluster");
    let starts = |c: &Cluster| {
        let log: String = (1..=3).map(|n| c.file(&format!("log{n}"))).collect();
        let lines = log.lines().filter(|line| line.contains("app"));
        lines.filter(|line| line.contains("start")).count()
    };
    let starts_before = starts(&cluster);
    assert!(starts_before > 0, "{}", cluster.logs());
    cluster.say(2, &commands[0]);
    cluster.eventually("all daemons have exited", |c| {
        (1..=3).all(|n| (c.file(&format!("log{n}"))).contains("cluster services stopped"))
    });
    for n in 1..=3 {
        let exit = cluster.daemons[n - 1].wait().expect("the daemon exits");
        assert!(exit.success(), "{}", cluster.logs());
    }
    // Two nodes have quorum, but must not take over the resource of the third.
    cluster.daemon(1);
    cluster.daemon(2);
    cluster.say(1, "crm cluster wait 30");
    assert!(!cluster.say(1, "crm_mon -1").contains("UNCLEAN"));
    assert_eq!(starts(&cluster), starts_before, "{}", cluster.logs());
    cluster.daemon(3);
    cluster.say(1, commands.last().expect("the way back"));
    cluster.say(1, "crm cluster wait 30");
    assert_eq!(cluster.say(1, "crm_resource -W -r app -Q"), "n3\n");
}

#[test]
fn failed_unmanaged_resource_does_not_prevent_a_full_shutdown() {
    let cluster = Cluster::start();
    for line in [
        "crm configure property stonith-enabled=false",
        "crm configure primitive app ocf:systole:Dummy",
        "crm -w configure location app-home app 100: n1",
        "crm -w resource unmanage app",
        "crm_resource --fail -r app -N n1",
    ] {
        cluster.say(1, line);
    }
    cluster.eventually("the failure is recorded", |c| {
        c.run(1, &["crm", "status"]).1.contains("FAILED n1")
    });
    let text = cluster.say(1, "crm cluster stop --all");
    assert!(text.contains("keep running: app"), "{text}");
}

#[test]
fn daemons_wait_for_each_other_after_a_full_shutdown() {
    let mut cluster = Cluster::start();
    cluster.say(1, "crm configure property stonith-enabled=false");
    cluster.say(1, "crm -w configure primitive app ocf:systole:Dummy");
    cluster.say(1, "crm cluster stop --all");
    for daemon in &mut cluster.daemons {
        crate::wait::until("the exit", || daemon.try_wait().expect("a child"));
    }
    cluster.daemon(2);
    cluster.eventually("n2 acts without quorum", |it| {
        let status = it.run(2, &["cibadmin", "--query", "--local"]).1;
        status.contains("have-quorum=\"0\"") && status.contains("dc-uuid=\"2\"")
    });
    let exit = crate::wait::within(std::time::Duration::from_secs(5), || {
        cluster.daemons[1].try_wait().expect("a child")
    });
    assert_eq!(exit, None, "{}", cluster.logs());
    cluster.daemon(1);
    cluster.daemon(3);
    cluster.say(2, "crm -w cluster start --all");
    assert!(
        cluster
            .say(2, "crm_resource -W -r app")
            .contains("running on")
    );
}

#[test]
fn encrypted_backup_shows_no_secret_and_needs_its_passphrase() {
    let node = Node::start();
    node.ok("crm -F configure primitive db ocf:systole:Dummy");
    node.ok("crm resource secret db set passwd hunter22");
    let path = |name: &str| node.dir.path().join(name).display().to_string();
    let (file, right, wrong) = (path("backup"), path("right"), path("wrong"));
    std::fs::write(&right, "correct horse\n").unwrap();
    std::fs::write(&wrong, "battery staple\n").unwrap();
    node.ok(&format!("backup {file} --passphrase-file {right}"));
    let content = std::fs::read(&file).unwrap();
    assert!(!String::from_utf8_lossy(&content).contains("hunter22"));

    node.ok("crm resource secret db set passwd other");
    let restore = format!("restore {file} --yes --replace");
    assert_eq!(node.refused(&restore).0, 64);
    let (code, text) = node.refused(&format!("{restore} --passphrase-file {wrong}"));
    assert!(code == 65 && text.contains("another passphrase"), "{text}");
    // As an editor on Windows saves it.
    std::fs::write(&right, "\u{feff}correct horse\r\n").unwrap();
    node.ok(&format!("{restore} --passphrase-file {right}"));
    assert_eq!(node.ok("crm resource secret db show passwd"), "hunter22\n");
}
