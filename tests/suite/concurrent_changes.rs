//! Changes by several users and by pipelines, through the shell.

use std::io::Write as _;
use std::process::Stdio;

use serde_json::Value;

use crate::loopback::{Cluster, Node};
use crate::wait::until;

fn node() -> Node {
    let node = Node::start();
    node.ok("crm configure property stonith-enabled=false");
    node.ok("crm -w configure primitive db ocf:systole:Dummy params passwd=first fake=1");
    node
}

fn write(node: &Node, name: &str, text: &str) -> String {
    let path = node.dir.path().join(name);
    std::fs::write(&path, text).expect("writable");
    path.display().to_string()
}

/// Adds two resources and changes a value without confirming, and has others build on that.
fn unconfirmed_change_with_dependents(node: &Node, within: &str) {
    let text = "primitive new ocf:systole:Dummy\nprimitive spare ocf:systole:Dummy\n\
        primitive db ocf:systole:Dummy params passwd=first fake=2";
    node.ok(&format!(
        "crm configure load update {} --confirm-within {within}",
        write(node, "a.crm", text)
    ));
    let text = "primitive theirs ocf:systole:Dummy\norder after new theirs\n\
        primitive db ocf:systole:Dummy params passwd=second fake=3";
    node.ok(&format!(
        "crm configure load update {}",
        write(node, "b.crm", text)
    ));
}

fn assert_configured(node: &Node, present: &[&str], absent: &[&str]) {
    let text = node.ok("crm configure save -");
    assert!(
        present.iter().all(|it| text.contains(it)) && !absent.iter().any(|it| text.contains(it)),
        "{text}"
    );
}

#[test]
fn the_timer_undoes_only_its_own_change() {
    let node = node();
    unconfirmed_change_with_dependents(&node, "8s");
    until("the rollback", || {
        (!node.ok("crm status").contains("confirm")).then_some(())
    });
    let kept = [
        "primitive theirs",
        "passwd=second fake=3",
        "order after",
        "primitive new",
        "made after depend on new",
    ];
    assert_configured(&node, &kept, &["spare"]);
    assert!(
        node.ok("crm cib log -n 1")
            .contains("set fake of db; that value stays")
    );
}

#[test]
fn a_revert_names_what_depends_on_it_first() {
    let node = node();
    unconfirmed_change_with_dependents(&node, "1h");
    let (code, told) = node.refused("crm configure revert");
    assert!(
        code == 107 && told.contains("made after depend on new"),
        "{code} {told}"
    );
    assert_configured(&node, &["primitive spare"], &[]);
    node.ok("crm --force configure revert");
    assert_configured(
        &node,
        &["primitive theirs", "passwd=second fake=3"],
        &["new", "spare"],
    );
    assert_eq!(node.refused("crm configure confirm").0, 105);
}

#[test]
fn an_undo_keeps_later_changes() {
    let node = node();
    node.ok("crm resource param db set fake 2");
    let number = node.ok("crm cib log -n 1");
    node.ok("crm resource param db set passwd second");
    node.ok(&format!(
        "crm undo {}",
        number.split_whitespace().next().unwrap()
    ));
    assert_configured(&node, &["passwd=second fake=1"], &[]);
}

#[test]
fn an_editor_merges_by_field_and_reports_a_conflict() {
    let node = node();
    let edit = |theirs: &str, mine: &str| {
        let program = node.launcher.program.display();
        let script = write(
            &node,
            "editor",
            &format!("{program} crm resource param db set {theirs}; sed -i '{mine}' \"$1\""),
        );
        let mut command = node
            .launcher
            .command(&node.home(), &["crm", "configure", "edit", "db"]);
        let output = command
            .env("EDITOR", format!("sh {script}"))
            .output()
            .unwrap();
        (
            output.status.success(),
            String::from_utf8(output.stderr).unwrap(),
        )
    };
    assert!(edit("passwd second", "s/fake=1/fake=2/").0);
    assert_configured(&node, &["passwd=second fake=2"], &[]);
    let (is_committed, told) = edit("passwd third", "s/second/mine/");
    assert!(
        !is_committed && told.contains("has set passwd of db") && !told.contains("third"),
        "{told}"
    );
    assert_configured(&node, &["passwd=third"], &[]);
    std::fs::remove_dir_all(
        std::path::Path::new(told.split("saved in").last().unwrap().trim())
            .parent()
            .unwrap(),
    )
    .ok();
}

#[test]
fn a_damaged_mask_and_a_second_definition_are_rejected() {
    let node = node();
    for (text, why) in [
        (
            "primitive db ocf:systole:Dummy params passwd=\"*****\"",
            "damaged mask",
        ),
        (
            "primitive db ocf:systole:Dummy params passwd=\"******x\"",
            "damaged mask",
        ),
        (
            "primitive db ocf:systole:Dummy params fake=5\nprimitive db ocf:systole:Dummy",
            "already a definition",
        ),
    ] {
        let (_, told) = node.refused(&format!("crm apply -f {}", write(&node, "x.crm", text)));
        assert!(told.contains(why), "{told}");
    }
}

#[test]
fn clearing_a_group_clears_its_members() {
    let node = node();
    node.ok("crm configure group g db");
    node.ok("crm --force resource ban db n1");
    node.ok("crm resource clear g");
    assert_configured(&node, &[], &["cli-ban"]);
}

#[test]
fn a_dry_run_shows_values_and_drift_in_one_shape() {
    let node = node();
    let file = write(&node, "all.crm", &node.ok("crm configure save -"));
    let dry_run = format!("crm apply -f {file} --dry-run");
    let keys = |text: &str| {
        Vec::from_iter(
            serde_json::from_str::<Value>(text)
                .unwrap()
                .as_object()
                .unwrap()
                .keys()
                .cloned(),
        )
    };
    let unchanged = keys(&node.ok(&format!("{dry_run} --exit-code --json")));
    node.ok("crm resource param db set fake 2");
    node.ok("crm resource param db set passwd second");
    assert_eq!(keys(&node.ok(&format!("{dry_run} --json"))), unchanged);
    assert_eq!(node.refused(&format!("{dry_run} --exit-code")).0, 104);
    let text = node.ok(&dry_run);
    assert!(
        ["fake=2", "fake=1", "(changed)"]
            .iter()
            .all(|it| text.contains(it))
            && !text.contains("second"),
        "{text}"
    );
}

#[test]
fn a_secret_is_applied_with_its_resource() {
    let node = node();
    let text = node.ok("crm configure save -") + "primitive app ocf:systole:Dummy\n";
    let file = write(&node, "all.crm", &text);
    let apply = |value: &str, more: &[&str]| {
        let words = [
            &[
                "crm",
                "-w",
                "apply",
                "-f",
                &file,
                "--secret",
                "app.passwd=-",
            ],
            more,
        ]
        .concat();
        let mut command = node.launcher.command(&node.home(), &words);
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        child
            .stdin
            .take()
            .unwrap()
            .write_all(value.as_bytes())
            .unwrap();
        let output = child.wait_with_output().unwrap();
        (
            output.status.code().unwrap(),
            String::from_utf8(output.stdout).unwrap(),
        )
    };
    assert_eq!(
        apply("hunter2\n", &["--dry-run", "--safe", "--exit-code"]).0,
        104
    );
    assert!(!node.home().join("secrets/app").exists());
    assert_eq!(apply("hunter2\r\n", &[]).0, 0);
    assert_eq!(node.ok("crm resource secret app show passwd"), "hunter2\n");
    assert!(node.ok("crm resource status app").contains("running on"));
    assert_configured(&node, &["lrm://"], &["hunter2"]);
    assert_eq!(apply("hunter2", &[]), (0, "unchanged\n".into()));
    assert_eq!(apply("hunter2", &["--confirm-within", "5m"]).0, 0);
    assert_eq!(apply("other", &["--confirm-within", "5m"]).0, 64);
    assert_eq!(node.ok("crm resource secret app show passwd"), "hunter2\n");
    assert_eq!(apply("other", &[]), (0, "changed: ~app.passwd\n".into()));
    assert_eq!(apply("", &[]).0, 65);
}

#[test]
fn a_file_is_verified_without_a_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let verify = |text: &str| {
        let file = dir.path().join("cluster.crm");
        std::fs::write(&file, format!("primitive a ocf:systole:Dummy\nprimitive b ocf:vendor:Elsewhere params password=\"******\"\n{text}")).unwrap();
        let output = crate::loopback::Launcher::new("wan")
            .run(dir.path(), &["crm", "verify", file.to_str().unwrap()]);
        (
            output.status.success(),
            String::from_utf8(output.stderr).unwrap(),
        )
    };
    let (is_valid, told) = verify("location l a 5: anywhere");
    assert!(is_valid && !told.contains("anywhere"), "{told}");
    for (text, why) in [
        ("primitve c", "primitve"),
        ("order o a missing", "missing"),
        ("property no-quorum-policy=stpo", "stpo"),
        (
            "primitive c ocf:systole:Dummy op monitor interval=soon",
            "soon",
        ),
        (
            "primitive c ocf:systole:Dummy\norder o a c\norder p c a",
            "dependency cycle",
        ),
    ] {
        let (is_valid, told) = verify(text);
        assert!(!is_valid && told.contains(why), "{text}: {told}");
    }
}

#[test]
fn a_node_without_quorum_answers_no_drift_check() {
    let mut cluster = Cluster::start();
    cluster.say(1, "crm configure property stonith-enabled=false");
    cluster.say(
        1,
        "crm configure primitive db ocf:systole:Dummy meta target-role=Stopped",
    );
    let file = cluster.home(3).join("all.crm").display().to_string();
    cluster.say(3, &format!("crm configure save {file}"));
    for daemon in &mut cluster.daemons[..2] {
        daemon.kill().unwrap();
        daemon.wait().unwrap();
    }
    cluster.eventually("n3 knows that it is cut off", |it| {
        it.file("log3")
            .contains("applying no-quorum-policy locally")
    });
    for words in [
        &["crm", "apply", "-f", &file][..],
        &["crm", "apply", "-f", &file, "--dry-run", "--exit-code"],
        &["crm", "undo", "--dry-run"],
        &["crm", "resource", "stop", "db"],
    ] {
        let (is_answered, told) = cluster.run(3, words);
        assert!(
            !is_answered && told.contains("no quorum"),
            "{words:?}: {told}"
        );
    }
    cluster.say(3, "crm configure show");
}

#[test]
fn concurrent_one_line_changes_all_apply() {
    let node = node();
    let mut lines = vec!["crm resource stop db".to_owned()];
    for n in 0..4 {
        lines.push(format!("crm resource meta db set shell{n} {n}"));
        lines.push(format!("crm_resource -r db --meta -p tool{n} -v {n}"));
        lines.push(format!("crm node utilization n1 set node{n} {n}"));
        lines.push(format!("crm configure rsc_defaults default{n}={n}"));
    }
    let start = |line: &String| {
        let words = Vec::from_iter(line.split(' '));
        let mut command = node.launcher.command(&node.home(), &words);
        command
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap()
    };
    let children = Vec::from_iter(lines.iter().map(start));
    let outputs = Vec::from_iter(
        children
            .into_iter()
            .map(|it| it.wait_with_output().unwrap()),
    );
    for (line, output) in lines.iter().zip(outputs) {
        assert!(output.status.success(), "{line}: {output:?}");
    }
    assert_configured(&node, &["target-role=Stopped"], &[]);
    for n in 0..4 {
        let pairs = ["shell", "tool", "node", "default"].map(|it| format!("{it}{n}={n}"));
        assert_configured(&node, &pairs.each_ref().map(String::as_str), &[]);
    }
}

#[test]
fn a_file_lifts_only_the_holds_that_it_sets() {
    let node = node();
    node.ok("crm node attribute n1 set site a");
    let text = node.ok("crm configure save -");
    let file = write(&node, "all.crm", &text);
    for (hold, shown) in [
        ("resource move db n1 for 1h", "cli-prefer-db"),
        ("resource stop db", "target-role=Stopped"),
        ("node standby n1", "standby=on"),
        ("node maintenance n1", "maintenance=on"),
    ] {
        node.ok(&format!("crm -w --force {hold}"));
        for command in [
            "apply --safe -f",
            "configure load update",
            "configure load replace",
        ] {
            node.ok(&format!("crm {command} {file}"));
            assert_configured(&node, &[shown], &[]);
        }
    }
    let text = text.replace("site=a", "site=a standby=off");
    let file = write(&node, "online.crm", &text);
    let (code, told) = node.refused(&format!("crm apply -f {file} --safe"));
    assert!(
        code == 107 && told.contains("takes n1 out of standby"),
        "{code} {told}"
    );
    node.ok(&format!("crm apply -f {file}"));
    assert_configured(&node, &["standby=off", "maintenance=on"], &[]);
}

#[test]
fn a_shadow_commit_keeps_the_changes_of_others() {
    let mut node = node();
    let dir = node.dir.path().join("shadows").display().to_string();
    node.launcher.env.push(("CIB_shadow_dir", dir.clone()));
    node.ok("crm cib new plan");
    node.ok("crm -c plan resource param db set fake 2");
    node.ok("crm configure primitive hot ocf:systole:Dummy");
    node.ok("crm resource param db set passwd second");
    node.ok("crm node standby n1");
    node.ok("crm cib commit plan");
    assert_configured(
        &node,
        &["primitive hot", "passwd=second fake=2", "standby=on"],
        &[],
    );

    // An edit that was committed is not applied again.
    node.ok("crm resource param db set fake 3");
    node.ok("crm cib commit plan");
    assert_configured(&node, &["fake=3"], &[]);
    node.ok("crm -c plan resource param db set fake 4");
    let (code, told) = node.refused("crm cib commit plan");
    assert!(
        code == 107 && told.contains("has set fake of db"),
        "{code} {told}"
    );
    assert!(node.ok("crm cib commit plan --dry-run").contains("fake=4"));
    assert_configured(&node, &["fake=3"], &[]);
    node.ok("crm --force cib commit plan");
    assert_configured(&node, &["primitive hot", "fake=4"], &[]);

    node.ok("crm --force cib new plan empty");
    assert_eq!(node.refused("crm cib commit plan").0, 107);
    node.ok("crm --force cib commit plan");
    assert_configured(&node, &["n1"], &["primitive"]);
    node.ok("crm cib delete plan");
    assert_eq!(std::fs::read_dir(dir).unwrap().count(), 0);
}

#[test]
fn a_rollback_names_the_option_that_it_needs() {
    let node = node();
    let log = node.ok("crm cib log -n 1");
    node.ok("crm -w configure primitive new ocf:systole:Dummy");
    let number = log.split_whitespace().next().unwrap();
    let output = node.run(&["crm", "cib", "rollback", number, "--dry-run"]);
    assert!(
        String::from_utf8(output.stderr)
            .unwrap()
            .contains("this needs --yes")
    );
}

#[test]
fn the_rollback_of_a_first_change_leaves_fencing_off_for_other_services() {
    let node = Node::start();
    let text = "property stonith-enabled=false\nprimitive first ocf:systole:Dummy";
    let file = write(&node, "first.crm", text);
    node.ok(&format!(
        "crm -w configure load update {file} --confirm-within 6s"
    ));
    node.ok("crm configure primitive second ocf:systole:Dummy");
    until("the first service to stop", || {
        (!node.ok("crm status").contains("first")).then_some(())
    });
    assert_configured(&node, &["stonith-enabled=false", "second"], &["first"]);
}

#[test]
fn a_secret_follows_a_rename_and_ends_with_its_resource() {
    let node = node();
    node.ok("crm resource secret db set passwd hunter2");
    node.ok("crm -w resource stop db");
    // The daemon looks once a second, and gives a secret that it never saw in use an hour.
    let await_daemon = || std::thread::sleep(std::time::Duration::from_secs(4));
    await_daemon();
    node.ok("crm configure rename db store");
    await_daemon();
    let exists = |id: &str| node.home().join("secrets").join(id).join("passwd").exists();
    assert_eq!(
        node.ok("crm resource secret store show passwd").trim(),
        "hunter2"
    );
    let (code, told) = node.refused("crm undo");
    assert!(
        code == 107 && told.contains("secret passwd of store"),
        "{code} {told}"
    );
    assert!(exists("store"));
    node.ok("crm configure delete store");
    until("the removal", || {
        (!exists("store") && !exists("db")).then_some(())
    });
}
