//! Containment tests, with a temporary directory in place of `/proc` and the cgroup tree.

use std::fs;
use std::path::Path;

use super::*;

const START: Ticks = Ticks(1_000);

struct Host {
    dir: tempfile::TempDir,
    local: LocalResourceTracker,
}

impl Host {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut host = Self {
            dir,
            local: LocalResourceTracker::default(),
        };
        host.restart_daemon();
        host.spawn(1, "systemd", 0, "init.scope");
        host
    }

    fn restart_daemon(&mut self) {
        self.local = LocalResourceTracker::default();
        self.local.state().processes = ProcessTable::new(&self.dir.path().join("proc"));
    }

    fn cgroup(&self, name: &str) -> PathBuf {
        let cgroup = self.dir.path().join(name);
        fs::create_dir_all(&cgroup).unwrap();
        cgroup
    }

    /// Adds a fake process. The parent of every process has pid 10.
    fn spawn(&self, pid: u32, name: &str, started: u64, cgroup: &str) {
        let dir = self.dir.path().join(format!("proc/{pid}"));
        fs::create_dir_all(&dir).unwrap();
        let stat = format!("{pid} ({name}) S 10 {}{started} 0", "0 ".repeat(17));
        fs::write(dir.join("stat"), stat).unwrap();
        fs::write(dir.join("cgroup"), format!("0::/system.slice/{cgroup}\n")).unwrap();
        let cgroup = self.cgroup(cgroup);
        let pids = fs::read_to_string(cgroup.join("cgroup.procs")).unwrap_or_default();
        fs::write(cgroup.join("cgroup.procs"), format!("{pids}{pid}\n")).unwrap();
        fs::write(cgroup.join("cgroup.events"), "populated 1\n").unwrap();
    }

    fn exit(&self, pid: u32) {
        fs::remove_dir_all(self.dir.path().join(format!("proc/{pid}"))).unwrap();
    }

    fn run(&self, rsc: &str, task: Verb, agent: impl FnOnce()) {
        let path = self.cgroup(rsc);
        self.run_in(
            rsc,
            task,
            ServiceCgroup::Agent(path.clone()),
            Some(&path),
            agent,
        );
    }

    fn run_in(
        &self,
        rsc: &str,
        task: Verb,
        cgroup: ServiceCgroup,
        path: Option<&Path>,
        agent: impl FnOnce(),
    ) {
        self.local.set_may_run(&rsc.into(), true);
        let call = self
            .local
            .begin_observation_in(&rsc.into(), &task, Some(cgroup), START);
        agent();
        let site = Site {
            cgroups: Vec::from_iter(path.map(|it| ControlGroup::at(it.into()))),
            unit: None,
        };
        self.local
            .observe_at(&call, &site, &Outcome::done(0), Ticks(1_010));
    }

    fn is_contained(&self, rsc: &str) -> bool {
        self.local.take_change();
        self.local.state().contained.contains(&RscId::from(rsc))
    }
}

#[test]
fn service_in_its_cgroup_is_contained() {
    let host = Host::new();
    host.run("db", Verb::Start, || {
        host.spawn(20, "postgres", 1_001, "db")
    });
    host.run("web", Verb::Start, || {
        host.spawn(21, "nginx", 1_001, "web");
        host.spawn(22, "kworker/0:1", 1_001, "root");
    });
    assert!(host.is_contained("db") && host.is_contained("web"));
    host.run("mount", Verb::Start, || {});
    assert!(!host.is_contained("mount"), "its cgroup is empty");
}

#[test]
fn helper_in_the_cgroup_does_not_contain_a_service_outside() {
    let host = Host::new();
    host.run("app", Verb::Start, || {
        host.spawn(20, "tail", 1_000, "app");
        host.spawn(21, "a) b", 1_002, "supervisor.service");
    });
    assert!(!host.is_contained("app"));
    // The stray process outlives the grace period and then exits. Its supervisor may replace it, so
    // the resource is still not contained.
    let later = Ticks::now().plus_seconds(STRAY_PROCESS_GRACE_S);
    host.local.state().review_all_strays(later);
    host.exit(21);
    host.run("app", Verb::Monitor, || {});
    assert!(!host.is_contained("app"));
}

#[test]
fn a_process_that_systemd_has_not_yet_put_into_its_unit_causes_no_lasting_doubt() {
    let host = Host::new();
    let process = host.dir.path().join("proc/21");
    host.run("db", Verb::Start, || {
        host.spawn(20, "postgres", 1_001, "db");
        host.spawn(21, "systemd", 1_002, "init.scope");
        let stat = fs::read_to_string(process.join("stat")).unwrap();
        fs::write(process.join("stat"), stat.replace("S 10 ", "S 1 ")).unwrap();
    });
    assert!(!host.is_contained("db"));
    let unit = "0::/system.slice/system-systole_part.slice/part.service\n";
    fs::write(process.join("cgroup"), unit).unwrap();
    assert!(host.is_contained("db"));
}

#[test]
fn the_delivery_of_an_alert_causes_no_doubt() {
    let host = Host::new();
    host.run("db", Verb::Start, || {
        host.spawn(20, "postgres", 1_001, "db");
        host.spawn(21, "smtp", 1_002, "postfix@-.service");
    });
    assert!(host.is_contained("db"));
}

#[test]
fn unrelated_process_prevents_containment_only_until_it_exits() {
    let host = Host::new();
    host.run("db", Verb::Start, || {
        host.spawn(20, "postgres", 1_001, "db");
        host.spawn(21, "logrotate", 1_002, "cron.service");
    });
    assert!(!host.is_contained("db"));
    host.exit(21);
    assert!(host.is_contained("db"));
}

#[test]
fn running_resource_may_fork_workers_but_not_run_another_service() {
    for (child, is_contained) in [("supervisord", true), ("java", false)] {
        let host = Host::new();
        host.spawn(10, "supervisord", 500, "other");
        host.run("other", Verb::Monitor, || {});
        host.run("app", Verb::Start, || {
            host.spawn(20, "tail", 1_001, "app");
            host.spawn(21, child, 1_002, "other");
        });
        assert_eq!(host.is_contained("app"), is_contained, "{child}");
    }
}

#[test]
fn client_of_a_container_engine_is_not_the_service() {
    let host = Host::new();
    host.run("app", Verb::Start, || host.spawn(20, "sh", 1_001, "app"));
    host.spawn(21, "docker", 1_500, "app");
    host.run("app", Verb::Monitor, || {});
    assert!(!host.is_contained("app"));
}

#[test]
fn restarted_daemon_trusts_only_a_recorded_verdict() {
    let mut host = Host::new();
    host.run("db", Verb::Start, || {
        host.spawn(20, "postgres", 1_001, "db")
    });
    // The result can be recorded only if the temporary directory supports extended attributes.
    let is_recorded = ControlGroup::at(host.cgroup("db")).verdict().is_some();
    host.spawn(21, "nginx", 500, "adopted");
    host.restart_daemon();
    host.run("db", Verb::Monitor, || {});
    host.run("adopted", Verb::Monitor, || {});
    assert_eq!(host.is_contained("db"), is_recorded);
    assert!(!host.is_contained("adopted"));
}

#[test]
fn real_process_table_lists_a_new_child() {
    let (mut table, began) = (ProcessTable::default(), Ticks::now());
    #[expect(clippy::disallowed_methods, reason = "it needs no supervision")]
    let mut child = std::process::Command::new("sleep")
        .arg("60")
        .spawn()
        .unwrap();
    let mut is_listed = |since| {
        let seen = std::cell::Cell::new(false);
        table.newcomers(since, false, |_| seen.replace(true));
        seen.get()
    };
    let found = [began, began.plus_seconds(600)].map(&mut is_listed);
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(found, [true, false]);
}

#[test]
fn gate_covers_a_service_only_if_all_of_it_is_in_its_cgroup() {
    let host = Host::new();
    host.run("db", Verb::Start, || {
        host.spawn(20, "postgres", 1_001, "db")
    });
    host.run("state", Verb::Start, || {});
    host.run("app", Verb::Start, || {
        host.spawn(21, "tail", 1_001, "app");
        host.spawn(22, "java", 1_002, "supervisor.service");
    });
    let is_whole = |rsc: &str| host.local.state().is_whole.get(rsc).copied();
    assert_eq!(
        ["db", "state", "app"].map(is_whole),
        [Some(true), Some(false), None]
    );
    let later = Ticks::now().plus_seconds(STRAY_PROCESS_GRACE_S);
    host.local.state().review_all_strays(later);
    assert_eq!(is_whole("app"), Some(false));
}

#[test]
fn unit_is_contained_only_while_its_cgroup_is_known() {
    let host = Host::new();
    let name = "system-db.slice/db@main.service";
    let unit = || ServiceCgroup::Unit("db@main.service".into());
    host.run_in("db", Verb::Start, unit(), Some(&host.cgroup(name)), || {
        host.spawn(20, "postgres", 1_001, name)
    });
    assert!(host.is_contained("db"));
    host.run_in("db", Verb::Monitor, unit(), None, || {});
    assert!(!host.is_contained("db"));
}

#[test]
fn child_of_the_process_agent_is_contained_if_it_is_in_the_cgroup() {
    let host = Host::new();
    for (rsc, pid, cgroup) in [("app", 20, "app"), ("escaped", 21, "systole.service")] {
        let path = host.cgroup(rsc);
        let child = ServiceCgroup::Child(path.clone());
        host.run_in(rsc, Verb::Start, child, Some(&path), || {
            host.spawn(pid, "perl", 1_001, cgroup);
            host.spawn(pid + 10, "logrotate", 1_001, "cron.service");
        });
        assert_eq!(host.is_contained(rsc), rsc == cgroup);
    }
}
