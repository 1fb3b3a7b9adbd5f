//! Runs the scripts of a keepalived configuration.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::{ProcessExit, ProcessSpec, nss, run_with_grace, signal_text};

/// Searched after the inherited `PATH`.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// Time from SIGTERM to SIGKILL.
const GRACE: Duration = Duration::from_secs(1);
/// How long a notify script holds up the next one.
const HEAD_START: Duration = Duration::from_secs(2);
const QUEUE_CAPACITY: usize = 1024;

/// Returns the directories in which programs are searched.
pub(crate) fn search_path() -> String {
    std::env::var("PATH").map_or_else(|_| PATH.to_owned(), |own| format!("{own}:{PATH}"))
}

/// A command and who runs it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Script {
    pub(crate) words: Vec<String>,
    /// `USER` or `USER:GROUP`.
    pub(crate) user: Option<String>,
}

impl Script {
    /// Returns the IDs of its user and group.
    pub(crate) async fn ids(&self) -> Result<Option<(u32, u32)>, String> {
        let Some(user) = self.user.clone() else {
            return Ok(None);
        };
        let ids = tokio::task::spawn_blocking(move || match user.split_once(':') {
            Some((user, group)) => nss::ids(user, Some(group).filter(|it| !it.is_empty())),
            None => nss::ids(&user, None),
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
        let (program, path) = (self.program()?, search_path());
        // There is no pipe, whose closing would kill a service that the script has started. The shell
        // also runs a script without a `#!` line.
        let mut spec = ProcessSpec::new("/bin/sh")
            .arg("-c")
            .arg(r#"exec "$@" >/dev/null 2>&1"#)
            .arg("sh")
            .arg(program);
        spec.args.extend(self.words[1..].iter().map(Into::into));
        // An agent's variables hold passwords, and mark a process as part of its resource.
        let is_private = |name: &str| {
            ["OCF_", "NOTIFY_SOCKET", "SYSTOLE_PAIR_"]
                .iter()
                .any(|it| name.starts_with(it))
        };
        spec.env = std::env::vars_os()
            .filter(|it| !is_private(&it.0.to_string_lossy()))
            .collect();
        (spec.timeout, spec.run_as) = (limit, self.ids().await?);
        match run_with_grace(spec.env("PATH", &path), Some(GRACE), stop)
            .await
            .how
        {
            ProcessExit::Exited(status) => Ok(status),
            ProcessExit::Signaled(signal) => {
                Err(format!("terminated by signal: {}", signal_text(signal)))
            }
            ProcessExit::TimedOut | ProcessExit::Stopped => Err(format!(
                "killed after {} s",
                limit.unwrap_or_default().as_secs_f64()
            )),
            ProcessExit::CannotExec(_, error) => Err(format!("failed to execute: {error}")),
        }
    }

    /// Like [`Self::status`], but any status other than 0 is an error.
    pub(crate) async fn run(&self, limit: Option<Duration>) -> Result<(), String> {
        match self.status(limit, std::future::pending()).await? {
            0 => Ok(()),
            status => Err(format!("exit status {status}")),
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
                let run = tokio::spawn(async move {
                    if let Err(why) = script.run(None).await {
                        log(&format!(
                            "notify script '{}' failed: {why}",
                            script.words.join(" ")
                        ));
                    }
                });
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
