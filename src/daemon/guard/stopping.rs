//! Carries out the stop plan: clean stops in their order, and a kill at each deadline.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::watch;

use super::event_loop::GuardJob;
use super::watch::StopTask;
use crate::clock::Mono;
use crate::executor::agent::{AgentEnvironment, systemd};
use crate::executor::{self, Invocation};
use crate::process::{self, ControlGroup};
use crate::terms::{AgentName, ExecStatus, OcfExit, RscId, Verb};

/// Timeout for removing an address. The watchdog gets no keepalives meanwhile.
const ADDRESS_TIMEOUT_MS: u64 = 1_000;

/// Lingering agents: agents whose notify scripts may still run after the stop action has returned.
const LINGERING_AGENTS: [&str; 3] = ["vrrp", "VirtualServer", "Director"];

/// A report from the agent thread to the real-time thread.
pub(super) enum Progress {
    /// This resource's cgroup must not be killed at its deadline.
    Done(RscId),
    /// This resource has certainly stopped.
    Stopped(RscId),
    /// All tasks have ended; true if everything has certainly stopped.
    Finished(bool),
}

/// A deadline that passed longer ago than this, as for a resource that was found running, is no reason
/// to reset the host before a stop has been tried.
const FRESH_DEADLINE_MS: u64 = 2_000;

/// What the real-time thread does unless the resources stop first.
pub(super) struct Deadlines {
    /// When each resource's cgroup is to be killed, and its agent.
    kills: BTreeMap<RscId, (Mono, AgentName)>,
    /// When the host is reset for each resource.
    resets: BTreeMap<RscId, Mono>,
}

pub(super) fn deadlines(tasks: &[StopTask], now: Mono) -> Deadlines {
    let kill = |StopTask { call, kill_at, .. }: &StopTask| {
        Some((call.rsc.clone(), ((*kill_at)?, call.agent.clone())))
    };
    let reset = |task: &StopTask| {
        let at = match task.kill_at.filter(|_| task.resets_host)? {
            at if now.since(at) > FRESH_DEADLINE_MS => now.plus(task.call.timeout_ms),
            at => at,
        };
        Some((task.call.rsc.clone(), at))
    };
    Deadlines {
        kills: tasks.iter().filter_map(kill).collect(),
        resets: tasks.iter().filter_map(reset).collect(),
    }
}

/// Kills cgroups or resets the host at the deadlines until the job is finished, and returns its
/// result. It touches no disk and starts no process, so it meets the deadlines even if agents or
/// systemd hang.
pub(super) fn enforce_deadlines(
    agent_env: &AgentEnvironment,
    groups: Option<&ControlGroup>,
    Deadlines {
        kills: mut deadlines,
        mut resets,
    }: Deadlines,
    progress: &Receiver<Progress>,
    reset_host: impl Fn(),
) -> bool {
    let reset_for = |rsc: &RscId| {
        tracing::error!(resource = %rsc, "{rsc} has not stopped and cannot be killed: resetting this host");
        reset_host();
    };
    loop {
        let now = Mono::now();
        for (rsc, (_, agent)) in deadlines.extract_if(.., |_, (at, _)| *at <= now) {
            systemd::kill_cgroup(agent_env, &agent);
            // Errors are ignored here: the agent thread repeats the kill and logs them.
            let _ = groups
                .and_then(|base| base.child(rsc.as_str()))
                .map(|it| it.kill());
        }
        if let Some((rsc, _)) = resets.extract_if(.., |_, at| *at <= now).next() {
            reset_for(&rsc);
        }
        let next = deadlines
            .values()
            .map(|(at, _)| at)
            .chain(resets.values())
            .min();
        match progress.recv_timeout(next.map_or(Duration::from_secs(60), |at| at.wait_from(now))) {
            Ok(Progress::Done(rsc)) => drop(deadlines.remove(&rsc)),
            Ok(Progress::Stopped(rsc)) => drop(resets.remove(&rsc)),
            Ok(Progress::Finished(stopped)) => {
                resets.keys().take(1).for_each(reset_for);
                return stopped;
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return false,
        }
    }
}

/// Runs the agents of a job.
pub(super) fn run_job(
    agent_env: &AgentEnvironment,
    registry: &Path,
    job: &GuardJob,
    progress: &Sender<Progress>,
) {
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
    else {
        return;
    };
    let stopper = ResourceStopper {
        agent_env,
        ended: watch::Sender::default(),
        progress,
    };
    let stopped = if job.replaces_daemon {
        // Kill leftover agents. Otherwise an unsupervised start could finish after the guard has
        // stopped the resource.
        let killed = process::kill_leftovers(registry);
        tracing::error!(
            "the daemon did not stop {} resources in time: killed it and {killed} of its agents; \
             the guard is stopping the resources",
            job.tasks.len()
        );
        runtime.block_on(join_all(
            job.tasks.iter().map(|task| stopper.stop_in_order(task)),
        ))
    } else {
        runtime.block_on(join_all(
            job.tasks.iter().map(|task| stopper.remove_address(task)),
        ))
    };
    if job.replaces_daemon {
        let has_stopped = |task: &&StopTask| {
            task.stops && !LINGERING_AGENTS.contains(&task.call.agent.kind.as_str())
        };
        kill_leftover_processes(
            agent_env,
            job.tasks
                .iter()
                .filter(has_stopped)
                .map(|task| task.call.rsc.as_str())
                .collect(),
        );
    }
    let _ = progress.send(Progress::Finished(stopped.into_iter().all(|it| it)));
}

fn kill_leftover_processes(agent_env: &AgentEnvironment, resources: Vec<&str>) {
    let groups = ControlGroup::base(agent_env.node.as_str());
    executor::driver::kill_leftover_processes(groups.as_ref(), &agent_env.node, resources);
}

struct ResourceStopper<'a> {
    agent_env: &'a AgentEnvironment,
    ended: watch::Sender<BTreeSet<RscId>>,
    progress: &'a Sender<Progress>,
}

impl ResourceStopper<'_> {
    async fn remove_address(&self, task: &StopTask) -> bool {
        self.run_agent(task, Verb::Stop, ADDRESS_TIMEOUT_MS).await
    }

    /// Stops a resource once its predecessors have stopped, or by force when its deadline arrives.
    /// Returns true if the resource has certainly stopped or, for a demote-only task, been demoted.
    async fn stop_in_order(&self, task: &StopTask) -> bool {
        let mut ended = self.ended.subscribe();
        let deadline = || async {
            match task.kill_at {
                Some(at) => tokio::time::sleep(at.wait_from(Mono::now())).await,
                None => std::future::pending().await,
            }
        };
        let cleanly = async {
            drop(ended.wait_for(|ended| task.after.is_subset(ended)).await);
            let demoted = match task.demote_ms {
                Some(timeout_ms) => {
                    self.run_agent_until(task, Verb::Demote, timeout_ms, deadline())
                        .await
                }
                None => true,
            };
            let is_late = task.kill_at.is_some_and(|at| at <= Mono::now());
            demoted && !task.stops
                || !is_late
                    && self
                        .run_agent_until(task, Verb::Stop, task.call.timeout_ms, deadline())
                        .await
        };
        let is_clean = tokio::select! {
            biased;
            () = deadline() => false,
            is_clean = cleanly => is_clean,
        };
        let is_lingering = LINGERING_AGENTS.contains(&task.call.agent.kind.as_str());
        let is_done = match is_clean {
            // Stop again, in case a start had only just begun.
            true if is_lingering => self.run_agent(task, Verb::Stop, task.call.timeout_ms).await,
            true => true,
            false => self.force_stop(task).await,
        };
        // Cancel the scheduled kill only for demoted resources and lingering agents. Every other
        // resource is still killed at its deadline, to remove any processes that a clean stop left
        // behind.
        if is_clean && (is_lingering || !task.stops) {
            let _ = self.progress.send(Progress::Done(task.call.rsc.clone()));
        }
        if is_done {
            let _ = self.progress.send(Progress::Stopped(task.call.rsc.clone()));
        }
        self.ended
            .send_modify(|ended| ended.extend([task.call.rsc.clone()]));
        is_done
    }

    /// Kills the resource, then runs its agent's stop to clean up and confirm the result.
    async fn force_stop(&self, task: &StopTask) -> bool {
        if systemd::is_unit(&task.call.agent) {
            self.run_agent(task, systemd::KILL.into(), task.call.timeout_ms)
                .await;
        }
        let (agent_env, rsc) = (self.agent_env.clone(), task.call.rsc.clone());
        let killing = tokio::task::spawn_blocking(move || {
            kill_leftover_processes(&agent_env, vec![rsc.as_str()])
        });
        let _ = killing.await;
        self.run_agent(task, Verb::Stop, task.call.timeout_ms).await
    }

    async fn run_agent(&self, task: &StopTask, verb: Verb, timeout_ms: u64) -> bool {
        // A native agent's own timeout does not include its wait for other actions.
        let end = tokio::time::sleep(Duration::from_millis(timeout_ms));
        self.run_agent_until(task, verb, timeout_ms, end).await
    }

    async fn run_agent_until(
        &self,
        task: &StopTask,
        verb: Verb,
        timeout_ms: u64,
        end: impl Future<Output = ()>,
    ) -> bool {
        let call = &task.call;
        let mut invocation = Invocation {
            agent: call.agent.clone(),
            rsc: call.rsc.clone(),
            task: verb.clone(),
            params: call.params.clone(),
            timeout_ms,
            kill_process_only: false,
        };
        systemd::mark_urgent(&mut invocation);
        let outcome =
            executor::driver::run_agent(self.agent_env, invocation, None, None, end).await;
        // An agent that was interrupted has no exit status; `rc` is then OK.
        let is_cancelled = outcome.status == ExecStatus::Cancelled;
        let result = match is_cancelled {
            true => "interrupted at its deadline",
            false => outcome.rc.text(),
        };
        let rsc = &call.rsc;
        match verb {
            Verb::Stop => tracing::warn!(resource = %rsc, "{rsc}: stopped by the guard: {result}"),
            verb => tracing::warn!(
                resource = %rsc,
                operation = %verb,
                "{rsc}: {verb} by the guard: {result}"
            ),
        }
        !is_cancelled && outcome.rc == OcfExit::OK
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;
    use crate::agent_env;
    use crate::guard::StopCall;
    use crate::rpc::Paths;
    use crate::terms::NodeName;

    /// A test agent. Its start action leaves a process behind that its stop action does not kill.
    /// With `hang=1`, the stop action waits for that process.
    const AGENT: &str = r#"#!/bin/sh
pid="$HA_RSCTMP/$OCF_RESOURCE_INSTANCE.pid"
case $1 in
start) setsid sleep 1000 </dev/null >/dev/null 2>&1 & echo $! >"$pid"; exit 0 ;;
stop) while [ "$OCF_RESKEY_hang" ] && [ -e "/proc/$(cat "$pid")/exe" ]; do sleep 0.05; done ;;
esac
sleep "${OCF_RESKEY_pause:-0}"
echo "$1 $OCF_RESOURCE_INSTANCE" >>"$HA_RSCTMP/calls"
"#;

    struct Node {
        dir: tempfile::TempDir,
        agent_env: AgentEnvironment,
    }

    impl Node {
        fn new() -> Self {
            let dir = tempfile::tempdir().expect("a temporary directory");
            let root = dir.path();
            let agent = root.join("ocf/resource.d/test/service");
            std::fs::create_dir_all(agent.parent().expect("a path")).expect("writable");
            std::fs::write(&agent, AGENT).expect("writable");
            std::fs::set_permissions(&agent, std::fs::Permissions::from_mode(0o755))
                .expect("the temporary file is writable");
            let name = NodeName::from(format!("guard-{}", root.display()));
            let agent_env = AgentEnvironment {
                ocf_root: root.join("ocf"),
                rsctmp: root.to_owned(),
                ..agent_env::agent_environment(&Paths::new(Some(root.to_owned())), &name)
            };
            Self { dir, agent_env }
        }

        fn started(&self, rsc: &str, params: &[(&str, &str)]) -> StopTask {
            let call = StopCall {
                rsc: rsc.into(),
                agent: AgentName::new("ocf", Some("test"), "service"),
                params: params
                    .iter()
                    .map(|(a, b)| ((*a).into(), (*b).into()))
                    .collect(),
                timeout_ms: 60_000,
            };
            let start = Invocation {
                agent: call.agent.clone(),
                rsc: call.rsc.clone(),
                task: Verb::Start,
                params: Vec::new(),
                timeout_ms: 60_000,
                kill_process_only: false,
            };
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            let run = executor::driver::run_agent(
                &self.agent_env,
                start,
                None,
                None,
                std::future::pending(),
            );
            assert_eq!(runtime.expect("a runtime").block_on(run).rc, OcfExit::OK);
            assert!(self.runs(rsc));
            StopTask {
                resets_host: false,
                call,
                demote_ms: None,
                stops: true,
                after: BTreeSet::new(),
                kill_at: None,
            }
        }

        fn runs(&self, rsc: &str) -> bool {
            let pid = std::fs::read_to_string(self.dir.path().join(format!("{rsc}.pid")));
            let stat =
                std::fs::read_to_string(format!("/proc/{}/stat", pid.expect("started").trim()));
            stat.is_ok_and(|stat| !stat.contains(") Z"))
        }

        /// Stops the tasks and returns the completed agent calls in order.
        fn stop(&self, tasks: Vec<StopTask>) -> Vec<String> {
            let (progress, reports) = std::sync::mpsc::channel();
            let names: Vec<RscId> = tasks.iter().map(|task| task.call.rsc.clone()).collect();
            let job = GuardJob {
                tasks,
                replaces_daemon: true,
            };
            run_job(
                &self.agent_env,
                &self.dir.path().join("agents"),
                &job,
                &progress,
            );
            assert!(enforce_deadlines(
                &self.agent_env,
                None,
                deadlines(&[], Mono::now()),
                &reports,
                || {}
            ));
            let mut attempts = 0..1000;
            while names.iter().any(|rsc| self.runs(rsc.as_str())) {
                assert!(attempts.next().is_some(), "a process is left");
                std::thread::sleep(Duration::from_millis(10));
            }
            let calls = std::fs::read_to_string(self.dir.path().join("calls"));
            calls
                .expect("agents ran")
                .lines()
                .map(str::to_owned)
                .collect()
        }
    }

    #[test]
    fn guard_kills_processes_that_a_stop_leaves_behind() {
        let node = Node::new();
        assert_eq!(node.stop(vec![node.started("quick", &[])]), ["stop quick"]);
    }

    #[test]
    fn dependants_stop_first_and_a_promoted_instance_is_demoted() {
        let node = Node::new();
        let db = StopTask {
            after: ["app".into()].into(),
            demote_ms: Some(60_000),
            ..node.started("db", &[])
        };
        let app = node.started("app", &[("pause", "0.3")]);
        assert_eq!(
            node.stop(vec![db, app]),
            ["stop app", "demote db", "stop db"]
        );
    }

    #[test]
    fn an_interrupted_stop_is_not_a_success() {
        let node = Node::new();
        let task = node.started("stuck", &[("hang", "1")]);
        let (progress, _reports) = std::sync::mpsc::channel();
        let stopper = ResourceStopper {
            agent_env: &node.agent_env,
            ended: watch::Sender::default(),
            progress: &progress,
        };
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let stop = stopper.run_agent_until(&task, Verb::Stop, 60_000, std::future::ready(()));
        let has_stopped = runtime.expect("a runtime").block_on(stop);
        kill_leftover_processes(&node.agent_env, vec!["stuck"]);
        assert!(!has_stopped);
    }

    #[test]
    fn a_stop_that_hangs_is_cut_short_at_its_deadline() {
        let node = Node::new();
        let stuck = StopTask {
            kill_at: Some(Mono::now().plus(300)),
            ..node.started("stuck", &[("hang", "1")])
        };
        let fs = StopTask {
            after: ["stuck".into()].into(),
            ..node.started("fs", &[])
        };
        let mut calls = node.stop(vec![fs, stuck]);
        // The hanging stop may complete too: it can see the awaited process die just before it is
        // killed itself.
        calls.dedup();
        assert_eq!(calls, ["stop stuck", "stop fs"]);
    }

    /// Runs the deadline thread for a mount whose deadline passed this long ago, while an agent
    /// reports this, and returns whether the host is reset.
    fn resets_host(late_ms: u64, reports: Vec<Progress>) -> bool {
        let (node, now) = (Node::new(), Mono::now());
        let mount = StopTask {
            kill_at: Some(now),
            resets_host: true,
            ..node.started("mount", &[])
        };
        let (progress, received) = std::sync::mpsc::channel();
        reports
            .into_iter()
            .for_each(|it| progress.send(it).unwrap());
        let is_reset = std::cell::Cell::new(false);
        let deadlines = deadlines(&[mount], now.plus(late_ms));
        enforce_deadlines(&node.agent_env, None, deadlines, &received, || {
            is_reset.set(true)
        });
        is_reset.get()
    }

    #[test]
    fn host_is_reset_unless_what_cannot_be_killed_stops_in_time() {
        let stopped = || vec![Progress::Stopped("mount".into()), Progress::Finished(true)];
        assert!(resets_host(0, stopped()));
        // What is found running long after the lease gets an attempt to stop first.
        assert!(!resets_host(60_000, stopped()));
        assert!(resets_host(60_000, vec![Progress::Finished(false)]));
    }
}
