//! The one runner of users' check and notify scripts: in pairs, load balancers and clusters.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::{ProcessExit, ProcessOutput, ProcessSpec, nss, signal_text, supervise};
use crate::clock::sleep_excluding_stalls;

/// Searched after the inherited `PATH`.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// Time from SIGTERM to SIGKILL.
pub(crate) const GRACE: Duration = Duration::from_secs(1);
/// How long a notify script holds up the next one.
pub(crate) const HEAD_START: Duration = Duration::from_secs(2);
const QUEUE_CAPACITY: usize = 1024;

/// Returns the directories in which programs are searched.
pub(crate) fn search_path() -> String {
    std::env::var("PATH").map_or_else(|_| PATH.to_owned(), |own| format!("{own}:{PATH}"))
}

/// Where a script's output goes. A pipe's closing would kill a service that the script has started.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Output<'a> {
    /// Both streams are appended to this file.
    File(&'a str),
    /// Standard output is returned.
    Captured,
}

/// Runs a command with the environment, user, time limit and registration of `spec`.
pub(crate) async fn execute(
    words: &[String],
    mut spec: ProcessSpec,
    output: Output<'_>,
    stop: impl Future<Output = ()>,
) -> ProcessOutput {
    // The shell runs a script without a `#!` line. It replaces itself, so
    // `pgrep -f` finds no wrapper.
    let mut args = match output {
        Output::Captured => vec!["-c", r#"exec "$@" 2>/dev/null"#, "sh"],
        Output::File(path) => vec!["-c", r#"exec >>"$1" 2>&1; shift; exec "$@""#, "sh", path],
    };
    args.extend(words.iter().map(String::as_str));
    (spec.program, spec.args) = ("/bin/sh".into(), args.into_iter().map(Into::into).collect());
    supervise(spec, sleep_excluding_stalls, Some(GRACE), None, stop).await
}

/// Splits a command line. One that begins with a redirection is a common test of a port,
/// `</dev/tcp/HOST/PORT`, and needs bash.
pub(crate) fn split(line: &str, escape: Option<char>) -> Option<Vec<String>> {
    match line.starts_with('<') {
        true => Some(vec!["bash".into(), "-c".into(), line.into()]),
        false => super::split_escaped(line, escape).filter(|it| !it.is_empty()),
    }
}

/// A command and who runs it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Script {
    pub(crate) words: Vec<String>,
    /// `USER` or `USER:GROUP`.
    pub(crate) user: Option<String>,
}

impl Script {
    /// Returns the IDs of its user and group. While a directory server is down, they are the last
    /// known ones.
    pub(crate) async fn ids(&self) -> Result<Option<(u32, u32)>, String> {
        static KNOWN: Mutex<BTreeMap<String, (u32, u32)>> = Mutex::new(BTreeMap::new());
        let Some(user) = self.user.clone() else {
            return Ok(None);
        };
        let ids = tokio::task::spawn_blocking(move || {
            let found = match user.split_once(':') {
                Some((user, group)) => nss::ids(user, Some(group).filter(|it| !it.is_empty())),
                None => nss::ids(&user, None),
            };
            let mut known = KNOWN.lock().expect("lock is not poisoned");
            known.extend(found.as_ref().map(|ids| (user.clone(), *ids)));
            found.or_else(|why| known.get(&user).copied().ok_or(why))
        });
        ids.await.map_err(|error| error.to_string())?.map(Some)
    }

    /// Returns the file to execute.
    pub(crate) fn program(&self) -> Result<std::path::PathBuf, String> {
        let (name, path) = (
            self.words.first().ok_or("empty command line")?,
            search_path(),
        );
        let mut files = path
            .split(':')
            .map(|dir| std::path::Path::new(dir).join(name));
        let is_executable = |it: &std::path::PathBuf| {
            it.is_file() && rustix::fs::access(it, rustix::fs::Access::EXEC_OK).is_ok()
        };
        files
            .find(is_executable)
            .ok_or_else(|| format!("failed to execute: {name} is missing or not executable"))
    }

    /// Runs the script until it ends, `limit` has passed or `stop` completes.
    ///
    /// # Errors
    /// Says why there is no exit status.
    pub(crate) async fn status(
        &self,
        limit: Option<Duration>,
        stop: impl Future<Output = ()>,
    ) -> Result<i32, String> {
        self.attempt(limit, stop).await.flatten()
    }

    /// Like [`Self::status`]. The outer error says why the script could not run, which says nothing
    /// about what it checks.
    pub(crate) async fn attempt(
        &self,
        limit: Option<Duration>,
        stop: impl Future<Output = ()>,
    ) -> Result<Result<i32, String>, String> {
        let program = self.program()?.display().to_string();
        let words = [&[program], &self.words[1..]].concat();
        let mut spec = ProcessSpec::new("");
        // An agent's variables hold passwords, and mark a process as part of its resource.
        let is_private = |name: &str| {
            ["OCF_", "NOTIFY_SOCKET", "SYSTOLE_PAIR_", "SYSTOLE_NOTIFY_"]
                .iter()
                .any(|it| name.starts_with(it))
        };
        spec.env = std::env::vars_os()
            .filter(|it| !is_private(&it.0.to_string_lossy()))
            .collect();
        (spec.timeout, spec.run_as) = (limit, self.ids().await?);
        let (spec, output) = (spec.env("PATH", search_path()), Output::File("/dev/null"));
        Ok(match execute(&words, spec, output, stop).await.how {
            ProcessExit::Exited(status) => Ok(status),
            ProcessExit::Signaled(signal) => {
                Err(format!("terminated by signal: {}", signal_text(signal)))
            }
            ProcessExit::TimedOut | ProcessExit::Stopped => Err(format!(
                "killed after {} s",
                limit.unwrap_or_default().as_secs_f64()
            )),
            ProcessExit::CannotExec(_, error) => return Err(format!("failed to execute: {error}")),
        })
    }

    /// Like [`Self::status`], but any status other than 0 is an error.
    pub(crate) async fn run(&self, limit: Option<Duration>) -> Result<(), String> {
        match self.status(limit, std::future::pending()).await? {
            0 => Ok(()),
            status => Err(format!("exit status {status}")),
        }
    }

    /// Runs a notify script, which has no time limit. A failure goes to `log`.
    pub(crate) async fn run_notify(self, log: fn(&str)) {
        if let Err(why) = self.run(None).await {
            log(&format!(
                "notify script '{}' failed: {why}",
                self.words.join(" ")
            ));
        }
    }
}

/// Starts notify scripts in order. They have no time limit; a slow one runs beside the next.
#[derive(Debug)]
pub(crate) struct ScriptQueue {
    scripts: mpsc::Sender<Script>,
    task: JoinHandle<()>,
    log: fn(&str),
}

impl ScriptQueue {
    /// Failures go to `log`. No script starts before `permit` completes, and its result is held
    /// until the queue has ended.
    pub(crate) fn new(log: fn(&str), permit: impl Future<Output: Send> + Send + 'static) -> Self {
        let (scripts, mut queued) = mpsc::channel::<Script>(QUEUE_CAPACITY);
        let task = tokio::spawn(async move {
            let _permit = permit.await;
            while let Some(script) = queued.recv().await {
                let run = tokio::spawn(script.run_notify(log));
                let _ = tokio::time::timeout(HEAD_START, run).await;
            }
        });
        Self { scripts, task, log }
    }

    pub(crate) fn push(&self, script: Script) {
        if let Err(error) = self.scripts.try_send(script) {
            (self.log)(&format!(
                "notify script '{}' is dropped: too many are waiting",
                error.into_inner().words.join(" ")
            ));
        }
    }

    /// Whether no script waits for its turn.
    pub(crate) fn is_empty(&self) -> bool {
        self.scripts.capacity() == QUEUE_CAPACITY
    }

    /// Waits until every script has had its turn.
    pub(crate) async fn finish(self) {
        drop(self.scripts);
        let _ = self.task.await;
    }
}
