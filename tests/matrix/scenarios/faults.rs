//! What a scenario's cluster runs, and what is done to it.

use std::process::Command;
use std::thread;

use super::cluster::{ALL, Cluster, Device, H1, H2, H3, Host, Nodes, WAIT_S, need, sleep};
use crate::hosts::{file, run_here, set_file};
use crate::setup::note;

/// The services of a scenario, and how they stop.
#[derive(Debug, Clone, Copy)]
pub(super) enum Load {
    QuickStop,
    SlowStop,
    HungStop,
    FailedStop,
    /// The service is outside the daemon's cgroups, so only its agent can stop it.
    Outside,
    OutsideFailedStop,
    Group,
    OutsideGroup,
    Primary,
    OutsidePrimary,
}

/// A fault of one host, unless it says otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Cut,
    Crash,
    /// It receives nothing.
    Deaf,
    /// It sends nothing.
    Mute,
    FromLeader,
    FromFollower,
    /// It loses a tenth of its packets in each direction.
    Lossy,
    BriefCut,
    /// The whole network fails for 3 s.
    Blackout,
    /// The daemon gets SIGSTOP.
    Freeze,
    /// The daemon is killed, and stays down.
    Kill,
    /// The same, and the guard too.
    KillBoth,
    /// The daemon is killed, and systemd restarts it.
    Restart,
    RestartGuard,
    RestartBoth,
    CutRestart,
    CutRestartBoth,
    /// The unit is stopped for 8 s.
    Stop,
    /// All units are stopped, and then started.
    Cold,
    /// host1 and host3 crash.
    Quorum,
}

/// Shell code for the IDs of a host's processes.
pub(super) const DAEMON: &str = "$(systemctl show --property MainPID --value systole | grep -vx 0)";
const GUARD: &str = "$(pgrep --full '^[^ ]+ guard( |$)')";

/// Makes an action of `svc` fail on a host, as `host/agent` describes.
pub(super) fn break_action(host: Host, action: &str, mode: &str) {
    let path = file(host, &format!("svc.{action}"));
    set_file(&path, Some(&format!("{mode}-if-running\n")));
}

impl Cluster {
    /// Returns a cluster whose service is on host2, and needs 3 s to stop.
    pub(super) fn serving(device: Device, nodes: Nodes) -> Self {
        Self::with_load(device, nodes, Load::SlowStop, H2)
    }

    pub(super) fn with_load(device: Device, nodes: Nodes, load: Load, at: Host) -> Self {
        let mut c = Self::new(device, nodes);
        match load {
            Load::QuickStop | Load::FailedStop => c.add_service(at, ""),
            Load::SlowStop => c.add_service(at, "stop_s=3"),
            Load::HungStop => c.add_service(at, "op stop timeout=8s"),
            Load::Outside => c.add_service(at, "outside=1 stop_s=3"),
            Load::OutsideFailedStop => c.add_service(at, "outside=1"),
            Load::Group => c.add_group(at, &["", "stop_s=1", "stop_s=2"]),
            Load::OutsideGroup => c.add_group(at, &["outside=1", "outside=1 stop_s=2"]),
            Load::Primary => c.add_primary(at, "demote_s=3 stop_s=3"),
            Load::OutsidePrimary => c.add_primary(at, "outside=1 demote_s=3 stop_s=3"),
        }
        match load {
            Load::HungStop => break_action(at, "stop", "hung"),
            Load::FailedStop | Load::OutsideFailedStop => break_action(at, "stop", "error"),
            _ => {}
        }
        c
    }

    pub(super) fn inject(&self, fault: Fault, at: Host) {
        note(&format!("{at}: {fault:?}"));
        let both = format!("{DAEMON} {GUARD}");
        match fault {
            Fault::Cut | Fault::CutRestart | Fault::CutRestartBoth => {
                self.hosts.lab.cut(at).unwrap();
            }
            Fault::Kill | Fault::KillBoth => self.forbid_restart(at),
            _ => {}
        }
        match fault {
            Fault::Cut => {}
            Fault::Crash => self.hosts.power_off(at),
            Fault::Deaf => self.drop_packets(at, &["input"], ""),
            Fault::Mute => self.drop_packets(at, &["output"], ""),
            Fault::FromLeader => self.separate(at, H1),
            Fault::FromFollower => self.separate(at, H3),
            Fault::Lossy => self.drop_packets(at, &["input", "output"], "numgen random mod 10 < 1"),
            Fault::BriefCut => self.interrupt(1.5, &[at]),
            Fault::Blackout => self.interrupt(3, ALL),
            Fault::Freeze => self.signal(at, "STOP", DAEMON),
            Fault::Kill | Fault::Restart | Fault::CutRestart => self.signal(at, "KILL", DAEMON),
            Fault::KillBoth | Fault::RestartBoth | Fault::CutRestartBoth => {
                self.signal(at, "KILL", &both);
            }
            Fault::RestartGuard => self.signal(at, "KILL", GUARD),
            Fault::Stop => {
                self.run(
                    at,
                    "systemctl stop systole; sleep 8; systemctl start systole",
                );
            }
            Fault::Cold => {
                self.in_turn("stop", &[H2, H3, H1]);
                self.in_turn("start", &[H2, H3, H1]);
            }
            Fault::Quorum => [H1, H3].iter().for_each(|it| self.hosts.power_off(it)),
        }
    }

    /// Starts or stops the daemons, 3 s apart.
    pub(super) fn in_turn(&self, verb: &str, hosts: &[Host]) {
        for host in hosts {
            self.run(host, &format!("systemctl {verb} systole"));
            sleep(3);
        }
    }

    /// Asks all daemons to shut down, and does not wait. If they were asked in turn on a loaded
    /// machine, the first could be gone before the last is asked.
    pub(super) fn stop_all(&self) {
        note("stopping all daemons");
        let hosts = &self.hosts;
        thread::scope(|scope| {
            for host in hosts.lab.names() {
                scope.spawn(move || hosts.require(&host, "systemctl stop --no-block systole"));
            }
        });
    }

    #[track_caller]
    pub(super) fn await_exits(&self, limit_s: u64, hosts: &[Host]) {
        let have_exited = || !hosts.iter().any(|it| self.has_daemon(it));
        need("the exits", limit_s, have_exited);
    }

    /// Boots a host, which may be fenced meanwhile.
    pub(super) fn power_on(&self, host: Host) {
        self.hosts.boot(host);
        let has_ended = || self.hosts.has_booted(host) || !self.hosts.lab.is_on(host);
        need("the boot", WAIT_S, has_ended);
    }

    pub(super) fn signal(&self, host: Host, signal: &str, processes: &str) {
        self.run(host, &format!("kill -s {signal} {processes}"));
    }

    /// Makes a service exit without the cluster's knowledge.
    pub(super) fn end_service(&self, host: Host, service: &str) {
        self.signal(host, "USR1", &format!("$(cat /srv/{service}.pid)"));
    }

    fn forbid_restart(&self, host: Host) {
        let code = "cd /run/systemd/system; mkdir -p systole.service.d
            printf '[Service]\\nRestart=no\\n' > systole.service.d/once.conf
            systemctl daemon-reload";
        self.run(host, code);
    }

    /// Stops or resumes forwarding without a loss of carrier, like a switch that reconverges.
    pub(super) fn set_forwarding(&self, hosts: &[Host], is_on: bool) {
        note(&format!("forwarding for {hosts:?}: {is_on}"));
        let state = if is_on { "3" } else { "0" };
        for host in hosts {
            run_here(Command::new("bridge").args(["link", "set", "dev", host, "state", state]));
        }
    }

    pub(super) fn interrupt(&self, seconds: impl Into<f64>, hosts: &[Host]) {
        self.set_forwarding(hosts, false);
        sleep(seconds);
        self.set_forwarding(hosts, true);
    }

    /// Drops the packets that an nftables expression matches in these hooks.
    pub(super) fn drop_packets(&self, host: Host, hooks: &[&str], expression: &str) {
        for &hook in hooks {
            let side = if hook == "input" { "iif" } else { "oif" };
            let rule = format!("{side} eth0 {expression} drop");
            let chain = format!("chain {hook} {{ type filter hook {hook} priority 0; {rule}; }}");
            self.run(host, &format!("nft 'table ip faults {{ {chain}; }}'"));
        }
    }

    /// Drops all packets between two hosts.
    pub(super) fn separate(&self, one: Host, other: Host) {
        let address = self.hosts.lab.ip(other);
        self.drop_packets(one, &["input"], &format!("ip saddr {address}"));
        self.drop_packets(one, &["output"], &format!("ip daddr {address}"));
    }
}
