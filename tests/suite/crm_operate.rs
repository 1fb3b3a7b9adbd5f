//! Previewing and rolling back changes, against one real daemon on loopback.

#![expect(
    clippy::disallowed_methods,
    reason = "the test starts the program as a person does"
)]

use std::io::{Read, Write};
use std::process::{Child, Command, Stdio};

use crate::SYSTOLE;
use crate::loopback::{self, Node};
use crate::wait::until;

/// What these tests do to a node.
trait Operate {
    /// Kills the daemon, simulating a machine crash.
    fn kill(&mut self);
    /// Stops the daemon gracefully if it is still running, and starts it again.
    fn restart(&mut self);
    /// Starts a command that prompts for confirmation.
    fn ask(&self, line: &str) -> Asked;
    /// Runs a command, answers its prompt, and returns its exit code and output.
    fn answered(&self, line: &str, answer: &str) -> (i32, String);
}

impl Operate for Node {
    fn kill(&mut self) {
        self.daemon.kill().expect("the signal is sent");
        self.daemon
            .wait()
            .expect("waiting for the process succeeds");
    }

    fn restart(&mut self) {
        if self.daemon.try_wait().expect("a child").is_none() {
            let pid = rustix::process::Pid::from_child(&self.daemon);
            rustix::process::kill_process(pid, rustix::process::Signal::TERM)
                .expect("the signal is sent");
            self.daemon
                .wait()
                .expect("waiting for the process succeeds");
        }
        self.daemon = loopback::spawn(&self.home());
        self.wait_until_ready();
    }

    fn ask(&self, line: &str) -> Asked {
        let child = Command::new(SYSTOLE)
            .args(line.split(' '))
            .env("SYSTOLE_DIR", self.home())
            .env_remove("CIB_file")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the program starts");
        let said = String::new();
        Asked { child, said }
    }

    fn answered(&self, line: &str, answer: &str) -> (i32, String) {
        let mut asked = self.ask(line);
        asked.wait_for("Apply this change?");
        asked.answer(answer)
    }
}

/// A command that is waiting at a prompt.
struct Asked {
    child: Child,
    said: String,
}

impl Asked {
    fn wait_for(&mut self, text: &str) {
        let out = self.child.stdout.as_mut().expect("piped");
        while !self.said.contains(text) {
            let mut byte = [0];
            assert_eq!(out.read(&mut byte).expect("readable"), 1, "{}", self.said);
            self.said.push(char::from(byte[0]));
        }
    }

    fn answer(mut self, answer: &str) -> (i32, String) {
        let mut input = self.child.stdin.take().expect("piped");
        input
            .write_all(answer.as_bytes())
            .expect("the command reads its input");
        drop(input);
        let ended = self
            .child
            .wait_with_output()
            .expect("waiting for the process succeeds");
        let mut said = self.said;
        said.push_str(&String::from_utf8_lossy(&ended.stdout));
        said.push_str(&String::from_utf8_lossy(&ended.stderr));
        (ended.status.code().expect("not killed"), said)
    }
}

fn values(text: &str) -> serde_json::Value {
    serde_json::from_str(text).expect("JSON")
}

#[test]
fn change_log_records_author_and_comment_and_supports_rollback() {
    let mut node = Node::start();
    node.ok("crm configure property stonith-enabled=false");
    node.ok(
        "crm -w --comment first configure primitive d ocf:systole:Dummy op monitor interval=10s",
    );
    node.ok("crm -w resource stop d");
    // A status update is not a configuration change.
    node.ok("crm_attribute -t status -N n1 -n x -v 1");

    let log = values(&node.ok("crm cib log --json"));
    let log = log.as_array().expect("a list");
    let newest = log.last().expect("changes");
    assert_eq!(newest["objects"][0]["id"], "d");
    assert_eq!(newest["objects"][0]["how"], "changed");
    assert_eq!(newest["client"], "crm");
    assert_eq!(newest["node"], "n1");
    let uid = rustix::process::geteuid().as_raw();
    assert_eq!(newest["uid"], u64::from(uid));
    let added = &log[log.len() - 2];
    assert_eq!(added["comment"], "first");
    let number = added["number"].as_u64().expect("a number");
    let line = node.ok("crm cib log -n 2");
    assert!(line.contains("+d  # first"), "{line}");

    let shown = node.ok(&format!("crm cib show {number}"));
    assert!(shown.contains("+primitive d ocf:systole:Dummy"), "{shown}");
    let diff = node.ok(&format!("crm cib diff {number}"));
    assert!(diff.contains("target-role=Stopped"), "{diff}");
    let (code, told) = node.refused("crm cib show 9999");
    assert!(code == 105 && told.contains("crm cib log"), "{code} {told}");

    // The log survives a daemon restart.
    let before = node.ok("crm cib log --json");
    node.restart();
    assert_eq!(node.ok("crm cib log --json"), before);

    // A rollback takes back the later resource, and keeps the stop.
    node.ok("crm -w configure primitive e ocf:systole:Dummy");
    let dry = node.ok(&format!("crm cib rollback {number} --dry-run"));
    assert!(
        dry.contains("Stop e (n1)") && !dry.contains("Start d"),
        "{dry}"
    );
    assert!(node.ok("crm resource status e").contains("running on: n1"));
    node.ok(&format!("crm -w cib rollback {number} --yes"));
    assert!(!node.ok("crm configure show").contains("primitive e"));
    assert!(node.ok("crm resource status d").contains("NOT running"));
    let line = node.ok("crm cib log -n 1");
    assert!(
        line.contains(&format!("# rolled back to change {number}")),
        "{line}"
    );
}

#[test]
fn repeated_undo_reverts_successive_changes() {
    let node = Node::start();
    node.ok("crm configure property stonith-enabled=false");
    node.ok("crm configure primitive d ocf:systole:Dummy op monitor interval=10s");
    node.ok("crm configure property maintenance-mode=true cluster-name=x");
    node.ok("crm configure property maintenance-mode=");
    let shown = node.ok("crm configure show");
    assert!(
        !shown.contains("maintenance-mode") && shown.contains("cluster-name=x"),
        "{shown}"
    );
    let dry = node.ok("crm undo --dry-run");
    assert!(
        dry.contains("-maintenance-mode") && dry.contains("+maintenance-mode"),
        "{dry}"
    );
    node.ok("crm undo");
    assert!(
        node.ok("crm configure show")
            .contains("maintenance-mode=true")
    );
    node.ok("crm cib undo");
    assert!(!node.ok("crm configure show").contains("cluster-name"));
    node.ok("crm --comment wrong configure undo");
    assert!(!node.ok("crm configure show").contains("primitive d"));
    let line = node.ok("crm cib log -n 1");
    assert!(
        line.contains("takes back change ") && line.contains(": wrong"),
        "{line}"
    );
}

#[test]
fn cluster_show_masks_passwords() {
    let node = Node::start();
    node.ok("crm configure primitive d ocf:systole:Dummy params passwd=hunter2");
    let log = node.ok("crm cluster log");
    let numbers = log
        .lines()
        .filter_map(|line| line.split_whitespace().next());
    let shown: String = numbers
        .map(|number| node.ok(&format!("crm cluster show {number}")))
        .collect();
    assert!(
        shown.contains("passwd") && !shown.contains("hunter2"),
        "{shown}"
    );
}

#[test]
fn daemon_stores_secrets_and_cib_copy_allows_offline_changes() {
    let node = Node::start();
    node.ok("crm configure property stonith-enabled=false");
    node.ok(
        "crm -w configure primitive d ocf:systole:Dummy params passwd=a op monitor interval=10s",
    );
    node.ok("crm -w resource secret d set passwd b");
    let show = node.ok("crm configure save - d");
    assert!(show.contains("lrm://"), "{show}");
    assert_eq!(node.ok("crm resource secret d show passwd"), "b\n");
    node.ok("crm resource secret d check passwd");
    node.ok("crm -w resource secret d unstash passwd");
    assert!(node.ok("crm configure save - d").contains("passwd=b"));
    assert!(!node.home().join("secrets/d/passwd").exists());

    let (code, told) = node.refused("crm configure delete d");
    assert!(code == 107 && told.contains("runs on n1"), "{code} {told}");
    // Deleting the resource from a copy of the CIB is allowed, because that affects nothing that is
    // running.
    let copy = node.dir.path().join("copy.xml");
    std::fs::write(&copy, node.ok("cibadmin -Q")).expect("a file");
    node.ok(&format!("crm -c {} configure delete d", copy.display()));
    let left = std::fs::read_to_string(&copy).expect("a file");
    assert!(!left.contains("<primitive"), "{left}");
    assert!(node.ok("crm resource status d").contains("running on: n1"));
}

#[test]
fn change_is_previewed_and_rejected_if_unsafe() {
    let node = Node::start();
    node.ok("crm configure property stonith-enabled=false");
    node.ok("crm -w configure primitive d ocf:systole:Dummy op monitor interval=10s");
    let file = node.dir.path().join("wanted.crm");
    std::fs::write(
        &file,
        "property stonith-enabled=false\nprimitive e ocf:systole:Dummy\n",
    )
    .expect("a file");
    let apply = format!("crm apply -f {}", file.display());

    let dry = values(&node.ok(&format!("{apply} --dry-run --json")));
    assert_eq!(dry["guard_rails"][0]["kind"], "deletes-running");
    assert!(dry["summary"].to_string().contains("Start e (n1)"), "{dry}");
    assert_eq!(dry["interrupted"][0]["resource"], "d");
    let (code, told) = node.refused(&format!("{apply} --safe"));
    assert!(code == 107 && told.contains("deletes d"), "{code} {told}");
    let (code, told) = node.answered(&format!("{apply} --ask"), "n\n");
    assert!(
        code == 1 && told.contains("deletes d, which runs on n1"),
        "{code} {told}"
    );
    assert!(node.ok("crm resource status d").contains("running on: n1"));

    // The preview did not show the deletion of a resource that another client adds meanwhile.
    let mut asked = node.ask(&format!("{apply} --ask"));
    asked.wait_for("Apply this change?");
    node.ok("crm -w configure primitive f ocf:systole:Dummy");
    let (code, told) = asked.answer("y\n");
    assert!(code == 0 && told.contains("+e"), "{code} {told}");
    node.ok("crm configure show e f");

    // In a script, `commit` takes the same options and does not prompt.
    let script = node.dir.path().join("script.crm");
    let lines =
        "configure\nprimitive g ocf:systole:Dummy\ncommit --dry-run\nup\nconfigure commit force\n";
    std::fs::write(&script, lines).expect("a file");
    let told = node.ok(&format!("crm -w -f {}", script.display()));
    assert!(told.contains("Start g (n1)"), "{told}");
    assert!(node.ok("crm configure show").contains("primitive g"));

    let (code, told) = node.answered(&format!("{apply} --ask"), "y\n");
    assert_eq!(code, 0, "{told}");
    node.ok("crm_resource --wait");
    assert!(node.ok("crm resource status e").contains("running on: n1"));
    assert!(!node.ok("crm configure show").contains("primitive d"));
    assert!(
        node.ok(&format!("{apply} --dry-run"))
            .contains("no changes to commit")
    );
}

#[test]
fn unconfirmed_change_is_rolled_back_even_after_daemon_restart() {
    let mut node = Node::start();
    node.ok("crm configure property stonith-enabled=false");
    let file = node.dir.path().join("d.crm");
    std::fs::write(&file, "primitive d ocf:systole:Dummy\n").expect("a file");
    let load = format!("crm configure load update {}", file.display());

    let told = node.ok(&format!("{load} --confirm-within 60s"));
    assert!(told.contains("crm configure confirm"), "{told}");
    let status = node.ok("crm status");
    assert!(status.contains("UNCONFIRMED: change "), "{status}");
    let (code, told) = node.refused(&format!("{load} --confirm-within 0s"));
    assert!(
        code == 64 && told.contains("is not a valid duration"),
        "{code} {told}"
    );
    node.ok("crm configure confirm");
    assert!(!node.ok("crm status").contains("UNCONFIRMED"));
    let (code, _) = node.refused("crm configure confirm");
    assert_eq!(code, 105);

    std::fs::write(&file, "primitive e ocf:systole:Dummy\n").expect("a file");
    node.ok(&format!("{load} --confirm-within 60s"));
    node.ok("crm configure revert");
    assert!(!node.ok("crm configure show").contains("primitive e"));

    node.ok(&format!("{load} --confirm-within 8s"));
    node.kill();
    node.restart();
    assert!(node.ok("crm configure show").contains("primitive e"));
    assert!(node.ok("crm status").contains("UNCONFIRMED"));
    until("the change is rolled back", || {
        !node.ok("crm configure show").contains("primitive e")
    });
    assert!(node.ok("crm configure show").contains("primitive d"));
    let line = node.ok("crm cib log -n 1");
    assert!(line.contains("not confirmed in time"), "{line}");
}

#[test]
fn timed_ban_expires_and_shows_its_author() {
    let node = Node::start();
    node.ok("crm configure property stonith-enabled=false");
    node.ok("crm -w configure primitive d ocf:systole:Dummy op monitor interval=10s");
    node.ok("crm -w resource ban d n1 for 6s");
    assert!(node.ok("crm resource status d").contains("NOT running"));
    let status = node.ok("crm status");
    let told = "d: banned from n1 (cli-ban-d-on-n1), by ";
    assert!(
        status.contains(told) && status.contains(", ends in "),
        "{status}"
    );
    until("the ban has expired", || {
        node.ok("crm resource status d").contains("running on: n1")
    });
    until("the constraint is removed", || {
        !node.ok("crm configure show").contains("cli-ban")
    });
    assert!(!node.ok("crm status").contains("Temporary Placement"));

    node.ok("crm configure property move-lifetime=2h");
    node.ok("crm resource ban d n1");
    let moves = values(&node.ok("crm status --json"));
    let left = moves["moves"][0]["remaining_s"].as_i64().expect("a time");
    assert!((7000..=7200).contains(&left), "{left}");
    node.ok("crm resource ban d n1 forever");
    let moves = values(&node.ok("crm status --json"));
    assert!(moves["moves"][0]["remaining_s"].is_null());
}

#[test]
fn drill_reports_losses_and_runs_only_when_confirmed() {
    let node = Node::start();
    node.ok("crm configure property stonith-enabled=false");
    node.ok("crm -w configure primitive d ocf:systole:Dummy op monitor interval=10s");

    let told = node.run(&["crm", "drill", "--all-single-failures", "--json"]);
    assert_eq!(told.status.code(), Some(113), "{told:?}");
    let told = values(&String::from_utf8_lossy(&told.stdout));
    assert_eq!(told[0]["failure"], "n1");
    assert_eq!(told[0]["quorate"], false);
    assert_eq!(told[0]["resources"][0]["verdict"], "lost");
    let (code, told) = node.refused("crm drill --node n2");
    assert!(
        code == 68 && told.contains("the nodes are: n1"),
        "{code} {told}"
    );
    let (code, told) = node.refused("crm drill --site a");
    assert!(
        code == 105 && told.contains("crm node attribute"),
        "{code} {told}"
    );

    let (code, told) = node.refused("crm drill --node n1 --really");
    assert!(
        code == 107 && told.contains("d would be lost"),
        "{code} {told}"
    );
    assert!(node.ok("crm resource status d").contains("running on: n1"));
    let told = node.ok("crm -F drill --node n1 --really");
    assert!(
        told.contains("d  DID NOT RECOVER (expected to remain stopped)"),
        "{told}"
    );
    // The node is back online and the resource runs as before.
    assert!(node.ok("crm resource status d").contains("running on: n1"));
}

#[test]
fn doctor_finds_missing_agent_and_monitor() {
    let node = Node::start();
    node.ok("crm configure property stonith-enabled=false");
    assert_eq!(node.run(&["crm", "doctor"]).status.code(), Some(0));
    let file = node.dir.path().join("d.crm");
    std::fs::write(&file, "primitive d ocf:systole:Dummy").expect("writable");
    node.ok(&format!("crm -w configure load update {}", file.display()));
    node.ok("crm -F configure primitive x ocf:nobody:Nothing op monitor interval=10s");
    let told = node.run(&["crm", "doctor", "--json"]);
    assert_eq!(told.status.code(), Some(2), "{told:?}");
    let told = values(&String::from_utf8_lossy(&told.stdout));
    let found = |kind: &str| {
        let all = told.as_array().expect("a list").iter();
        let of: Vec<_> = all.filter(|it| it["kind"] == kind).collect();
        of.first()
            .map(|it| (it["object"].clone(), it["command"].clone()))
    };
    let (object, _) = found("no-monitor").expect("d has no monitor");
    assert_eq!(object, "d");
    let (object, command) = found("agent-missing").expect("there is no such agent");
    assert_eq!(object, "ocf:nobody:Nothing");
    assert_eq!(command, "install it on n1");
    assert!(found("no-guard").is_none() && found("certificate").is_none());
}
