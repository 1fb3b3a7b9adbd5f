//! Typical mistakes and failures during the first use of a cluster, against real daemons on
//! loopback.

#![expect(clippy::disallowed_methods, reason = "the test waits as a person does")]

use std::time::{Duration, Instant};

use crate::SYSTOLE;
use crate::fencing_live::HOOK;
use crate::loopback::{Cluster, Node, free_addresses};
use crate::terminal::{Person, is_there};
use crate::wait::until;

/// Returns a CIB in a schema older than 2.0, with the nodes of this or another cluster.
fn old(nodes: &str, admin_epoch: usize) -> String {
    format!(
        r#"<cib crm_feature_set="3.0.6" validate-with="pacemaker-1.2" admin_epoch="{admin_epoch}" epoch="12" num_updates="4">
  <configuration>
    <crm_config><cluster_property_set id="opts"><nvpair id="opts-fencing" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
    <nodes>{nodes}</nodes>
    <resources><primitive id="app" class="ocf" provider="systole" type="Dummy"/></resources>
    <constraints/>
  </configuration>
  <status/>
</cib>"#
    )
}

#[test]
fn imported_configuration_keeps_all_members() {
    let node = Node::start();
    node.ok("crm configure property stonith-enabled=false");
    let file = node.dir.path().join("old.xml");
    let file = file.display();
    let kinds = [
        "",
        r#"<node id="1" uname="n1" type="normal"/>"#,
        r#"<node id="1084752129" uname="n1"/><node id="1084752130" uname="n2"/>"#,
        r#"<node id="7" uname="old7" type="normal"/>"#,
    ];
    for (round, nodes) in kinds.into_iter().enumerate() {
        // Raise `admin_epoch`, because an older CIB does not replace a newer one.
        let text = old(nodes, 100 * (round + 1));
        std::fs::write(node.dir.path().join("old.xml"), text).expect("a file");
        let entry_points = [
            format!("cibadmin --replace --xml-file {file}"),
            format!("crm -w configure load xml update {file}"),
            format!("crm -w configure load xml replace {file}"),
            format!("crm -w apply -f {file}"),
        ];
        for entry_point in entry_points {
            node.ok("crm -F -w configure erase");
            node.ok(&entry_point);
            let case = format!("{entry_point} with {nodes:?}");
            until(&format!("the start: {case}"), || {
                node.ok("crm_resource -W -r app -Q") == "n1\n"
            });
            until(&format!("the membership: {case}"), || {
                node.ok("crm_node -l") == "1 n1 member\n"
            });
        }
        node.ok("cibadmin --erase --force");
        until("the membership after an erase", || {
            node.ok("crm_node -l") == "1 n1 member\n"
        });
    }

    for entry_point in [
        "cibadmin --delete --scope nodes --xml-text <node/>",
        "cibadmin --delete --xpath //node[@id='1']",
        "cibadmin --modify --scope nodes --xml-text <node\u{a0}id='1'\u{a0}type='normal'/>",
    ] {
        let words: Vec<String> = entry_point
            .split(' ')
            .map(|word| word.replace('\u{a0}', " "))
            .collect();
        let refused = node.run(&words.iter().map(String::as_str).collect::<Vec<_>>());
        let told = String::from_utf8_lossy(&refused.stderr);
        assert_eq!(refused.status.code(), Some(78), "{entry_point}: {told}");
        assert!(told.contains("`n1` is a member of this cluster"), "{told}");
        assert!(told.contains("crm cluster remove n1"), "{told}");
    }
}

#[test]
fn scripts_are_told_what_changed() {
    let node = Node::start();
    let file = node.home().join("two.crm");
    let text = "property stonith-enabled=false\nprimitive a ocf:systole:Dummy\nprimitive b ocf:systole:Dummy\n";
    std::fs::write(&file, text).expect("writable");
    let apply = format!("crm apply -f {}", file.display());
    let output = node.ok(&apply);
    assert!(
        output.starts_with("changed: ") && output.contains("+a +b"),
        "{output}"
    );
    assert_eq!(node.ok(&apply), "unchanged\n");
    node.ok("crm configure group g a b");
    let log = node.ok("crm cib log");
    assert!(log.contains("~a") && !log.contains("-a"), "{log}");
    std::fs::write(&file, "node 1: n1 attributes rack=7\n").expect("writable");
    let errors = |args: &[&str]| String::from_utf8(node.run(args).stderr).expect("valid UTF-8");
    let output = errors(&[
        "crm",
        "configure",
        "load",
        "update",
        &file.display().to_string(),
    ]);
    assert_eq!(output, "changed: ~n1\n");
    let output = errors(&["crm", "-F", "configure", "erase"]);
    assert!(
        output.contains(" -g") && output.contains("crm undo"),
        "{output}"
    );
    node.ok("crm undo");
    assert!(node.ok("crm configure show g").contains("group g a b"));
}

#[test]
fn erase_prompts_on_a_terminal_but_not_in_a_script() {
    let node = Node::start();
    node.ok("crm configure property stonith-enabled=false");
    node.ok("crm -w configure primitive vip ocf:systole:Dummy");
    let seen = node.ok("crm configure erase --dry-run");
    assert!(seen.contains("deletes vip"), "{seen}");
    assert!(node.ok("crm configure show vip").contains("primitive vip"));
    if is_there("script") {
        let line = format!("{SYSTOLE} crm configure erase");
        let mut person = Person::before(&node.home(), &line);
        let shown = person.sees("Apply this change? [y/N]");
        assert!(shown.contains("vip"), "{shown}");
        person.types("n\r");
        person.sees("nothing was changed");
        person.leaves();
        assert!(node.ok("crm configure show vip").contains("primitive vip"));
    }
    assert_eq!(node.refused("crm configure erase").0, 107);
    assert_eq!(node.refused("crm cib rollback 1").0, 107);
    assert_eq!(
        node.ok("crm -F -w configure erase"),
        "",
        "without a terminal, erase does not prompt"
    );
    node.refused("crm configure show vip");
}

/// Configures a fence device for all nodes that calls `hook`.
fn device(cluster: &Cluster, hook: &str) {
    let hook = cluster.script("hook", hook);
    let asked = cluster.dir.path().join("asked");
    let line = format!(
        "crm configure primitive power stonith:fence_hook params hook={hook} hook_arg={} pcmk_host_check=none",
        asked.display()
    );
    cluster.say(1, &line);
    cluster.say(1, "crm -w configure property stonith-enabled=true");
}

/// Returns the hook's calls, without the queries of the power state that a late heartbeat causes.
fn fencings(cluster: &Cluster) -> String {
    let calls = cluster.file("asked");
    let lines = calls.split_inclusive('\n');
    lines.filter(|it| !it.starts_with("status ")).collect()
}

#[test]
fn newly_joined_node_is_not_fenced() {
    let mut cluster = Cluster::start();
    device(&cluster, HOOK);
    let address = free_addresses(1).remove(0);
    let token = cluster.say(1, "token");
    let join = ["join", "--name", "n4", "--address", &address, token.trim()];
    cluster.ok(4, &join);
    let status = cluster.say(1, "crm -w status");
    cluster.say(1, "crm_resource --wait");
    std::thread::sleep(Duration::from_secs(3));
    assert_eq!(fencings(&cluster), "", "{status}\n{}", cluster.logs());
    let status = cluster.say(1, "crm status");
    assert!(status.contains("OFFLINE: [ n4 ]"), "{status}");

    // Once n4 has started for the first time, it is fenced on failure like any other node.
    cluster.daemon(4);
    let online = |c: &Cluster| c.say(1, "crm status").contains("Online: [ n1 n2 n3 n4 ]");
    cluster.eventually("n4 is online", online);
    assert_eq!(fencings(&cluster), "");
    cluster.daemons[3].kill().expect("the signal is sent");
    cluster.daemons[3]
        .wait()
        .expect("waiting for the process succeeds");
    cluster.eventually("n4 is fenced", |c| fencings(c).contains(" n4\n"));
}

#[test]
fn joining_learner_causes_no_lease_loss() {
    let mut cluster = Cluster::start();
    let address = free_addresses(1).remove(0);
    let token = cluster.say(1, "token --role learner");
    let join = ["join", "--name", "n4", "--address", &address, token.trim()];
    cluster.ok(4, &join);
    cluster.daemon(4);
    let online = |c: &Cluster| c.say(1, "crm status").contains("Online: [ n1 n2 n3 n4 ]");
    cluster.eventually("n4 is online", online);
    // A lease that is not renewed would expire within this time.
    std::thread::sleep(Duration::from_secs(3));
    for n in 1..=4 {
        let log = cluster.file(&format!("log{n}"));
        assert!(!log.contains("lease has expired"), "n{n}: {log}");
    }
}

#[test]
fn failed_fencing_shows_how_to_confirm_manually() {
    let mut cluster = Cluster::start();
    device(
        &cluster,
        "#!/bin/sh\necho the power switch does not answer >&2\nexit 1\n",
    );
    cluster.say(1, "crm -w configure primitive vip ocf:systole:Dummy");
    cluster.say(1, "crm -w resource move vip n3");
    assert_eq!(cluster.say(1, "crm_resource -W -r vip -Q"), "n3\n");
    cluster.daemons[2].kill().expect("the signal is sent");
    cluster.daemons[2]
        .wait()
        .expect("waiting for the process succeeds");
    let failed = |text: &str| {
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        text.contains("encing")
            && text.contains("has failed")
            && text.contains("crm node clearstate n3")
    };
    for line in ["crm status", "crm explain node n3", "crm explain vip"] {
        cluster.eventually(line, |c| failed(&c.say(1, line)));
    }
    let told = cluster.say(1, "crm explain vip");
    assert!(!told.contains("crm configure location"), "{told}");
    assert!(!told.contains("will be moved"), "{told}");

    let seen = cluster.say(1, "crm node clearstate n3 --dry-run");
    assert!(seen.contains("You confirm that n3 is off"), "{seen}");
    assert!(seen.contains("has failed"), "{seen}");
    assert!(seen.contains("vip"), "{seen}");
    if is_there("script") {
        for (line, answer) in [
            ("crm cluster confirm-off n3", "n"),
            ("crm cluster remove n3", "n"),
            ("crm node clearstate n3", "y"),
        ] {
            let mut person = Person::before(&cluster.home(1), &format!("{SYSTOLE} {line}"));
            person.sees("You confirm that n3 is off");
            person.sees("Is n3 definitely off? [y/N]");
            person.types(&format!("{answer}\r"));
            person.leaves();
        }
    } else {
        cluster.say(1, "crm node clearstate n3");
    }
    cluster.eventually("vip runs again", |c| {
        matches!(
            c.say(1, "crm_resource -W -r vip -Q").as_str(),
            "n1\n" | "n2\n"
        )
    });
}

#[test]
fn isolated_node_can_be_stopped() {
    let mut cluster = Cluster::start();
    // With `no-quorum-policy=ignore`, losing quorum does not stop the isolated node's resources.
    cluster.say(
        1,
        "crm configure property stonith-enabled=false no-quorum-policy=ignore",
    );
    cluster.say(1, "crm -w configure primitive vip ocf:systole:Dummy");
    cluster.say(1, "crm -w resource move vip n3");
    for n in [0, 1] {
        cluster.daemons[n].kill().expect("the signal is sent");
        cluster.daemons[n]
            .wait()
            .expect("waiting for the process succeeds");
    }
    cluster.eventually("n3 knows that it is cut off", |c| {
        c.file("log3").contains("applying no-quorum-policy locally")
    });
    let began = Instant::now();
    assert_eq!(
        cluster.say(3, "stop"),
        "cluster services stopped on this node\n"
    );
    let took = began.elapsed();
    assert!(
        took < Duration::from_secs(30),
        "{took:?}\n{}",
        cluster.logs()
    );
    assert!(
        cluster.file("log3").contains("vip_stop_0 on n3: OK"),
        "{}",
        cluster.logs()
    );
    cluster.daemons[2]
        .wait()
        .expect("waiting for the process succeeds");
}

#[test]
fn stop_does_not_rely_on_the_approval_of_a_withdrawn_shutdown_request() {
    let mut cluster = Cluster::start();
    cluster.say(1, "crm configure property stonith-enabled=false");
    cluster.say(1, "crm_attribute -N n3 -l reboot -n shutdown -v 17");
    cluster.eventually("the shutdown is approved", |c| {
        c.say(1, "cibadmin -Q -o status")
            .contains(r#"expected="down""#)
    });
    cluster.say(1, "crm_attribute -N n3 -l reboot -n shutdown -D");
    cluster.say(1, "crm configure primitive app ocf:systole:Dummy");
    cluster.say(1, "crm -w resource move app n3");
    assert_eq!(cluster.say(1, "crm_resource -W -r app -Q"), "n3\n");
    let stops = |c: &Cluster| {
        let log: String = (1..=3).map(|n| c.file(&format!("log{n}"))).collect();
        log.matches("app_stop_0 on n3: OK").count()
    };
    let stops_before = stops(&cluster);
    cluster.say(3, "stop");
    cluster.daemons[2].wait().expect("the daemon exits");
    assert!(stops(&cluster) > stops_before, "{}", cluster.logs());
}

#[test]
fn stop_kills_a_hung_daemon_after_the_timeout() {
    let mut node = Node::start();
    let pid = rustix::process::Pid::from_child(&node.daemon);
    rustix::process::kill_process(pid, rustix::process::Signal::STOP).expect("the signal is sent");
    let (code, told) = node.refused("stop --within 3s");
    assert!(code == 124 && told.contains("was killed"), "{code} {told}");
    let ended = node
        .daemon
        .wait()
        .expect("waiting for the process succeeds");
    assert!(!ended.success());
}

#[test]
fn failed_agent_output_is_shown_on_every_node() {
    let cluster = Cluster::start();
    cluster.say(1, "crm configure property stonith-enabled=false");
    let agent = "#!/bin/sh\ncase $1 in\nstart) printf '\\033[31mconnection to 10.0.0.5 refused\\033[0m\\n' >&2; \
        echo started nothing; exit 1;;\nmonitor) exit 7;;\nmeta-data) echo '<resource-agent name=\"speaks\"><actions/></resource-agent>';;\n\
        esac\n";
    for n in 1..=3 {
        let folder = cluster.home(n).join("agents/ocf/test");
        std::fs::create_dir_all(&folder).expect("writable");
        let name = format!("speaks{n}");
        std::fs::rename(cluster.script(&name, agent), folder.join("speaks"))
            .expect("both paths are on one file system");
    }
    cluster.say(1, "crm -F configure primitive s ocf:test:speaks");
    for n in 1..=3 {
        cluster.eventually("crm explain shows the agent's output", |c| {
            let told = c.say(n, "crm explain s");
            told.contains("Its agent printed:")
                && told.contains("  | connection to 10.0.0.5 refused\n")
        });
    }
    let logs = (1..=3)
        .map(|n| cluster.file(&format!("log{n}")))
        .collect::<String>();
    let line = logs
        .lines()
        .find(|line| line.contains("WARN") && line.contains("s_start_0 on n"));
    assert!(line.is_some(), "{logs}");
    assert!(logs.contains("connection to 10.0.0.5 refused"), "{logs}");
}
