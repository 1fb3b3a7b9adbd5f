//! Guards that a daemon finds at its start: left by an earlier daemon, or by an earlier release.

#![expect(
    clippy::disallowed_methods,
    reason = "the tests start the program as a daemon does"
)]

use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::SYSTOLE;
use crate::loopback::{self, Node};
use crate::released::unpack_last_release;
use crate::wait::until;

/// Shuts the daemon down, and starts `count` guards of `program` in place of its own.
fn stop_and_leave_guards(node: &mut Node, program: &Path, count: usize) -> Vec<Child> {
    kill_process(Pid::from_child(&node.daemon), Signal::TERM).expect("the daemon runs");
    node.daemon.wait().expect("the daemon exits");
    until("its guard has exited", || {
        loopback::guards_of(&node.home()).is_empty()
    });
    let mut command = Command::new(program);
    command.args(["guard", "--dir"]).arg(node.home());
    command.stderr(Stdio::null());
    let guards = (0..count).map(|_| command.spawn().expect("it starts"));
    let guards = guards.collect();
    until("a guard listens", || {
        UnixStream::connect(node.home().join("guard.sock")).is_ok()
    });
    guards
}

fn start(node: &mut Node) {
    node.daemon = loopback::spawn(&node.home());
    node.wait_until_ready();
}

fn has_exited(guard: &mut Child) -> bool {
    guard.try_wait().expect("it is a child").is_some()
}

/// Configures a file as the watchdog, and returns a check that it is being fed.
fn configure_watchdog(node: &Node) -> impl Fn() -> bool + use<> {
    let (device, file) = (node.dir.path().join("dog"), node.home().join("node.toml"));
    let settings = std::fs::read_to_string(&file).expect("readable");
    let settings = format!("{settings}\n[watchdog]\ndevice = {device:?}\n");
    std::fs::write(file, settings).expect("writable");
    move || std::fs::read_to_string(&device).is_ok_and(|it| it.contains("fed_at"))
}

#[test]
fn start_arms_a_watchdog_that_an_idle_guard_does_not_know() {
    let mut node = Node::start();
    let mut guards = stop_and_leave_guards(&mut node, Path::new(SYSTOLE), 1);
    let is_armed = configure_watchdog(&node);
    start(&mut node);
    assert!(is_armed());
    until("the idle guard has exited", || has_exited(&mut guards[0]));
}

#[test]
fn start_keeps_an_idle_guard_with_the_same_settings() {
    let mut node = Node::start();
    let mut guards = stop_and_leave_guards(&mut node, Path::new(SYSTOLE), 1);
    start(&mut node);
    assert!(!has_exited(&mut guards[0]));
}

#[test]
fn start_keeps_a_guard_with_resources_although_the_settings_differ() {
    let mut node = Node::start();
    node.ok("crm configure property stonith-enabled=false");
    node.ok("crm -w configure primitive d ocf:systole:Dummy");
    let is_armed = configure_watchdog(&node);
    node.daemon.kill().expect("the daemon runs");
    node.daemon.wait().expect("the daemon exits");
    start(&mut node);
    assert!(!is_armed());
}

/// Whether the guard that listens runs this build.
fn is_current_guard_active(node: &Node) -> bool {
    let program = active_guard(node).map(|pid| format!("/proc/{}/exe", pid.as_raw_nonzero()));
    let program = program.and_then(|it| std::fs::read_link(it).ok());
    program == Path::new(SYSTOLE).canonicalize().ok()
}

fn active_guard(node: &Node) -> Option<Pid> {
    let stream = UnixStream::connect(node.home().join("guard.sock")).ok()?;
    Some(rustix::net::sockopt::socket_peercred(stream).ok()?.pid)
}

/// On a slow host, those releases left surplus guards, which may get the lock before a new one or
/// after it.
#[test]
fn upgrade_replaces_each_waiting_guard_of_an_earlier_release() {
    let mut node = Node::start();
    let program = node.dir.path().join("released");
    if unpack_last_release(&program) {
        let mut guards = stop_and_leave_guards(&mut node, &program, 3);
        let mut waiting = guards.iter().map(Pid::from_child);
        let late = waiting.find(|it| active_guard(&node) != Some(*it));
        let late = late.expect("two are waiting");
        kill_process(late, Signal::STOP).expect("it runs");
        start(&mut node);
        until("a new guard is active", || is_current_guard_active(&node));
        // Gives the daemon time to see that guard, which it checks after 2 s.
        std::thread::sleep(Duration::from_secs(3));
        kill_process(late, Signal::CONT).expect("it is stopped");
        until("the released guards have exited", || {
            let is_done = guards.iter_mut().all(has_exited);
            if !is_done && is_current_guard_active(&node) {
                active_guard(&node).map(|it| kill_process(it, Signal::KILL));
            }
            is_done
        });
        until("one new guard runs", || {
            loopback::guards_of(&node.home()).len() == 1 && is_current_guard_active(&node)
        });
    }
}
