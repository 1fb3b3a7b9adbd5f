//! A daemon outlives mistakes in its settings, and a log that nobody reads.

#![expect(
    clippy::disallowed_methods,
    reason = "the tests start the program as a person does"
)]

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::SYSTOLE;
use crate::loopback::{Node, spawn};
use crate::wait::until;

fn kill(node: &mut Node) {
    node.daemon.kill().expect("the daemon runs");
    node.daemon.wait().expect("the daemon ends");
}

fn request_reload(node: &Node) {
    kill_process(Pid::from_child(&node.daemon), Signal::USR2).expect("the daemon runs");
}

fn await_reload(node: &mut Node) {
    until("the daemon exits", || {
        node.daemon
            .try_wait()
            .expect("the daemon is a child process")
            .is_some()
    });
    assert_eq!(
        node.daemon
            .wait()
            .expect("the daemon is a child process")
            .code(),
        Some(75)
    );
}

#[test]
fn invalid_settings_refuse_a_reload_and_survive_a_crash() {
    let mut node = Node::start();
    let file = node.home().join("node.toml");
    until("the settings are saved", || {
        file.with_added_extension("good").exists()
    });
    let good = std::fs::read_to_string(&file).unwrap();
    std::fs::write(
        &file,
        format!("{good}\n[watchdog]\ndevice = /dev/unquoted\n"),
    )
    .unwrap();
    let (code, message) = node.refused("check-settings");
    assert!(code == 78 && message.contains("/dev/unquoted"), "{message}");

    let is_reported = |node: &Node| node.ok("crm status").contains("INVALID SETTINGS");
    request_reload(&node);
    until("the mistake is reported", || is_reported(&node));
    let doctor = node.run(&["crm", "doctor"]).stdout;
    assert!(String::from_utf8_lossy(&doctor).contains("/dev/unquoted"));
    assert!(node.daemon.try_wait().unwrap().is_none());

    kill(&mut node);
    node.daemon = spawn(&node.home());
    node.wait_until_ready();
    until("the next daemon reports it", || is_reported(&node));

    std::fs::write(&file, good).unwrap();
    until("the report ends", || !is_reported(&node));
    request_reload(&node);
    await_reload(&mut node);
}

/// Moves each file aside in turn, and requires that `check-settings` names it.
fn assert_files_are_required(home: &Path, files: &[&str]) {
    let check = || {
        let mut command = Command::new(SYSTOLE);
        command.args(["check-settings", "--dir"]).arg(home);
        command.output().expect("the program starts")
    };
    let aside = home.join("aside");
    for name in files {
        std::fs::rename(home.join(name), &aside).expect("the file exists");
        let output = check();
        std::fs::rename(&aside, home.join(name)).expect("the file was moved aside");
        let message = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(78), "{name}: {message}");
        assert!(message.contains(name), "{name}: {message}");
    }
    let output = check();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn check_settings_requires_the_files_of_a_member_or_remote_node() {
    let node = Node::start();
    let files = ["node.toml", "raft.redb", "ca.pem", "node.pem"];
    assert_files_are_required(&node.home(), &files);

    // A machine that has not joined needs no files.
    let remote = tempfile::tempdir().unwrap();
    assert_files_are_required(remote.path(), &[]);
    let token = node.ok("token --remote far");
    let token = token.split_whitespace().last().unwrap();
    let dir = remote.path().display();
    node.ok(&format!("remote join --dir {dir} {token}"));
    assert_files_are_required(remote.path(), &["remote.pem", "ca.pem"]);
}

#[test]
fn daemon_works_and_exits_while_its_log_is_not_read() {
    let mut node = Node::start();
    kill(&mut node);
    let (_reader, mut writer) = std::io::pipe().unwrap();
    let capacity = rustix::pipe::fcntl_getpipe_size(&writer).unwrap();
    writer.write_all(&vec![b'\n'; capacity]).unwrap();
    node.daemon = Command::new(SYSTOLE)
        .args(["daemon", "--profile", "wan", "--dir"])
        .arg(node.home())
        .env_remove("JOURNAL_STREAM")
        .stdout(Stdio::null())
        .stderr(writer)
        .spawn()
        .unwrap();
    node.wait_until_ready();
    node.ok("crm --wait configure property stonith-enabled=false");
    request_reload(&node);
    await_reload(&mut node);
}
