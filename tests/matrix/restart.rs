//! How systemd restarts the daemon while a unit that is ordered before it has a job.

use std::thread;
use std::time::{Duration, Instant};

use crate::hosts::{COMMAND_LIMIT_S, Hosts};

pub(crate) const NAME: &str = "a_restart_of_the_daemon_does_not_wait_for_other_units";

const HOST: &str = "host1";
const WAIT_LIMIT: Duration = Duration::from_secs(120);

/// Stands in for iSCSI's daemon, whose start and stop last while `/srv/held` exists.
const INSTALL_DEPENDENCY: &str = r#"
    hold='/bin/sh -c "while [ -e /srv/held ]; do sleep 0.2; done"'
    printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nTimeoutSec=infinity\nExecStart=%s\nExecStop=%s\n' \
        "$hold" "$hold" > /etc/systemd/system/iscsid.service
    systemctl daemon-reload"#;
const MAIN_PID: &str = "systemctl show --value -p MainPID systole";
/// Succeeds once the unit's `ExecStopPost=` command has finished its background work.
const IS_SETTLED: &str = "! pgrep -f '[i]gnore-dependencies'";

struct Node<'a>(&'a Hosts);

impl Node<'_> {
    fn run(&self, code: &str) -> String {
        let output = self.0.shell(HOST, COMMAND_LIMIT_S, code);
        assert_eq!(output.code, 0, "{code}: {}{}", output.out, output.err);
        output.out.trim().to_owned()
    }

    fn wait(&self, code: &str) {
        let deadline = Instant::now() + WAIT_LIMIT;
        while !self.0.has_booted(HOST) || self.0.shell(HOST, COMMAND_LIMIT_S, code).code != 0 {
            assert!(
                Instant::now() < deadline,
                "timed out: {code}\n{}",
                self.run("systemctl list-jobs; journalctl -n 30")
            );
            thread::sleep(Duration::from_millis(250));
        }
    }

    fn await_job(&self, unit: &str, job: &str) {
        self.wait(&format!("systemctl list-jobs {unit} | grep -E '{job}'"));
    }

    fn hold_dependency(&self, verb: &str) {
        self.run(&format!(
            "touch /srv/held; systemctl {verb} --no-block iscsid"
        ));
        self.await_job("iscsid.service", &format!("{verb} +running"));
    }

    fn release_dependency(&self) {
        self.run("rm /srv/held");
        self.wait("! systemctl list-jobs | grep service");
    }

    fn signal(&self, signal: &str) {
        self.run(&format!("kill -s {signal} $({MAIN_PID})"));
    }
}

/// Runs the test on a lab with one host. Panics if it fails.
pub(crate) fn run(hosts: &Hosts) {
    let node = Node(hosts);
    hosts.boot(HOST);
    node.wait(INSTALL_DEPENDENCY);
    node.wait("systole init --if-needed --address 10.77.0.1");

    for (verb, signal) in [("start", "KILL"), ("stop", "USR2")] {
        node.wait("systole crm status");
        let old = node.run(MAIN_PID);
        node.hold_dependency(verb);
        node.signal(signal);
        node.wait(&format!(
            "[ $({MAIN_PID}) != {old} ] && systemctl is-active systole"
        ));
        node.release_dependency();
    }

    // The operator's restart keeps the order.
    node.hold_dependency("start");
    node.run("systemctl restart --no-block systole");
    node.await_job("systole.service", "start +waiting");
    node.wait(IS_SETTLED);
    assert_eq!(node.run(MAIN_PID), "0");
    node.release_dependency();

    // A daemon that systemd does not restart stays down.
    node.run(
        "mkdir /etc/systemd/system/systole.service.d
         printf '[Service]\\nRestart=no\\n' > /etc/systemd/system/systole.service.d/once.conf
         systemctl daemon-reload",
    );
    node.signal("KILL");
    node.wait("systemctl is-failed systole");
    node.wait(IS_SETTLED);
    assert_eq!(node.run(MAIN_PID), "0");
}
