//! Daemons shut down, or are reloaded as in an upgrade of the package.

use super::Scenario;
use super::cluster::Device::{self, *};
use super::cluster::Nodes::{self, *};
use super::cluster::{ALL, Cluster, H1, H2, H3, Host, WAIT_S, need, sleep};
use super::faults::DAEMON;
use super::faults::Fault::*;
use super::faults::Load::SlowStop;

pub(super) fn scenarios() -> Vec<Scenario> {
    table! {
        shutdown: (Unfenced) (Power);
        reload_in_shutdown: ();
        reload_in_fencing: ();
        slow_reload:
            (Unfenced, Three, H2, 0, 7) (Power, Three, H2, 0, 7) (Unfenced, Three, H2, 2, 15)
            (Power, Three, H1, 2, 15) (Watchdog, Three, H2, 2, 15)
            (Power, Two, H2, 0, 7) (Power, Two, H1, 2, 15);
        slow_reload_degraded: ();
        failed_reload:
            (Unfenced, Three, "crash") (Unfenced, Three, "stays") (Power, Three, "stays")
            (Watchdog, Three, "stays") (Power, Two, "stays");
    }
}

/// All nodes stop at once, and the service needs 30 s.
fn shutdown(device: Device) {
    let mut c = Cluster::new(device, Three);
    c.add_service(H2, "stop_s=30 op stop timeout=60s");
    c.begin(&[]).kept.clear();
    c.needed.clear();
    c.stop_all();
    c.await_exits(120, ALL);
    c.judge(2);
    let tenures = c.tenures("svc");
    assert!(tenures.iter().all(|it| it.is_clean), "killed: {tenures:?}");
}

/// A package upgrade must not turn a shutdown into a restart.
fn reload_in_shutdown() {
    let mut c = Cluster::serving(Unfenced, Three);
    c.begin(&[H2]);
    c.signal(H2, "TERM", DAEMON);
    c.await_action(H2, "stop");
    c.signal(H2, "USR2", DAEMON);
    c.judge(12);
    c.run(H2, "! systemctl is-active systole");
}

/// A package upgrade must not interrupt the fencing of the peer, which the next daemon could not
/// repeat.
fn reload_in_fencing() {
    let mut c = Cluster::serving(Slowest, Two);
    c.begin(&[H2]);
    c.inject(Cut, H2);
    c.inject(Freeze, H2);
    c.await_request(H2);
    c.signal(H1, "USR2", DAEMON);
    c.await_takeover();
    c.judge(2);
}

/// Reloads into a binary that needs this long to check the settings, and to start. Returns once the
/// old daemon has exited.
fn reload_slowly(c: &Cluster, at: Host, check_s: f64, start_s: u32) {
    let is_alive = format!("kill -0 {}", c.run(at, &format!("echo {DAEMON}")));
    let install = format!(
        r#"cd /usr/sbin; mv systole systole.real; cat > systole <<'END'; chmod +x systole
#!/bin/bash
case $1 in check-settings) sleep {check_s} ;; daemon) sleep {start_s} ;; esac
exec -a "$0" /usr/sbin/systole.real "$@"
END"#
    );
    c.run(at, &install);
    c.run(at, "systemctl reload systole");
    need("the exit", WAIT_S, || !c.succeeds(at, &is_alive));
}

/// A new daemon that needs longer than the loss timeout to start must cost no service.
fn slow_reload(device: Device, nodes: Nodes, at: Host, check_s: u32, start_s: u32) {
    let mut c = Cluster::with_load(device, nodes, SlowStop, at);
    c.begin(&[]).keep_service();
    reload_slowly(&c, at, check_s.into(), start_s);
    c.judge(start_s + 10);
    c.run(at, "systemctl is-active systole");
}

/// The same while another voter is down.
fn slow_reload_degraded() {
    let mut c = Cluster::serving(Unfenced, Three);
    c.begin(&[H3]).keep_service();
    c.inject(Crash, H3);
    sleep(10);
    reload_slowly(&c, H2, 0.0, 7);
    c.judge(17);
    c.run(H2, "systemctl is-active systole");
}

/// A node that does not return from a restart is lost after all.
fn failed_reload(device: Device, nodes: Nodes, sequel: &str) {
    let mut c = Cluster::serving(device, nodes);
    c.begin(&[H2]);
    reload_slowly(&c, H2, 1.5, 600);
    if sequel == "crash" {
        c.inject(Crash, H2);
    }
    c.await_takeover();
    c.judge(3);
}
