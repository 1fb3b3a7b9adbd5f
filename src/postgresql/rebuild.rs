//! Rewinds or copies a standby, in a process that outlives the action that starts it.

use std::fs::{self, File};
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use systole_host::clock::Mono;
use systole_host::ocf::{self, Env};
use systole_host::process::{EnvMarker, ProcessSpec, kill_marked};

use crate::config::Node;
use crate::params::{METADATA, Params, Paths, REBUILD_ACTION};
use crate::record::Lsn;
use crate::server::{self, Server, run};
use crate::space::{self, Space};
use crate::state::{self, Marker, Phase, remove_dir, rename};
use crate::{Context, Result, timeline};

const TASK_VARIABLE: &str = "POSTGRESQL_REBUILD_TASK";
/// Marks the processes of a rebuild with the resource's directory.
const MARKER_VARIABLE: &str = "POSTGRESQL_REBUILD";
const MIN_RETRY_MS: u64 = 3_000;
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Method {
    /// Undoes the log between these positions, which the primary does not have.
    Rewind(Lsn, Lsn),
    Copy,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Task {
    pub(crate) method: Method,
    pub(crate) primary: Node,
    pub(crate) term: u64,
    pub(crate) version: String,
    /// This node's slot on the primary.
    pub(crate) slot: String,
}

/// Keeps a copy that fails from occupying the primary more than half of the time.
#[derive(Debug, Serialize, Deserialize)]
struct LastFailure {
    cause: String,
    retry_at_ms: u64,
}

fn failure_path(paths: &Paths) -> PathBuf {
    paths.run.join("rebuild-failure.json")
}

/// Returns the lock that a rebuild holds, unless one is running.
fn lock(paths: &Paths) -> Result<Option<File>> {
    let file = File::create(paths.run.join("rebuild.lock")).context("create a lock")?;
    Ok(file.try_lock().is_ok().then_some(file))
}

pub(crate) fn is_running(paths: &Paths) -> Result<bool> {
    Ok(lock(paths)?.is_none())
}

/// Fails with the cause of the last failure, until it is time to try again.
pub(crate) fn spawn(paths: &Paths, task: &Task) -> Result<()> {
    let last: Option<LastFailure> = state::load(&failure_path(paths))?;
    if let Some(it) = last.filter(|it| Mono::now().0 < it.retry_at_ms) {
        return Err(it.cause);
    }
    let Some(lock) = lock(paths)? else {
        return Ok(());
    };
    let mut command = ocf::background_command(METADATA.name, &[REBUILD_ACTION]);
    command
        .env(TASK_VARIABLE, serde_json::json!(task).to_string())
        .env(MARKER_VARIABLE, &paths.home);
    // The child holds the lock from its first moment to its last.
    command
        .stdin(lock)
        .spawn()
        .map(drop)
        .context("start the copy")
}

pub(crate) fn kill(paths: &Paths) {
    if is_running(paths) == Ok(true) {
        let home = paths.home.to_string_lossy();
        kill_marked(&EnvMarker {
            all: (MARKER_VARIABLE, &home),
            each: (MARKER_VARIABLE, vec![&home]),
        });
    }
}

/// The body of the process that [`spawn`] starts.
pub(crate) fn main(env: &Env, params: Params) -> Result<()> {
    ocf::detach_session();
    let task: Task = serde_json::from_str(env.get(TASK_VARIABLE).map_or("", |it| it))
        .context("read the task")?;
    let (began, paths) = (Mono::now(), params.paths.clone());
    let result =
        Server::new(params, Some(&task.version)).and_then(|server| Rebuild { server, task }.run());
    if let Err(cause) = result {
        remove_dir(&paths.incoming())?;
        let retry_at_ms = Mono::now()
            .plus(Mono::now().since(began).max(MIN_RETRY_MS))
            .0;
        return state::store(&failure_path(&paths), &LastFailure { cause, retry_at_ms });
    }
    Ok(())
}

struct Rebuild {
    server: Server,
    task: Task,
}

impl Rebuild {
    fn paths(&self) -> &Paths {
        &self.server.params.paths
    }

    fn command(&self, program: &str) -> ProcessSpec {
        self.server
            .command(program)
            .env(MARKER_VARIABLE, &self.paths().home)
    }

    fn log(&self, text: &str) {
        ocf::syslog_warning(&format!(
            "PostgreSQL in {}: {text}",
            self.paths().home.display()
        ));
    }

    fn run(&self) -> Result<()> {
        remove_dir(&self.paths().incoming())?;
        if let Method::Rewind(fork, end) = self.task.method {
            // pg_rewind reads the primary's timeline from its last checkpoint.
            self.server
                .sql_within(Some(&self.task.primary), "checkpoint", CHECKPOINT_TIMEOUT)?;
            server::stop(self.paths(), CHECKPOINT_TIMEOUT)?;
            self.keep_log((fork, end))?;
            match self.rewind() {
                Ok(()) => return Ok(()),
                Err(cause) => self.log(&format!("copying, because the rewind has failed: {cause}")),
            }
        }
        self.copy()
    }

    /// Saves the segments with the transactions that a rewind undoes.
    fn keep_log(&self, range: (Lsn, Lsn)) -> Result<()> {
        let entries = fs::read_dir(self.paths().data().join("pg_wal")).context("list pg_wal")?;
        let sized = entries
            .flatten()
            .filter_map(|it| Some((it.metadata().ok()?.len(), it)));
        let segments = Vec::from_iter(sized.filter(|(size, it)| {
            timeline::is_segment_between(&it.file_name().to_string_lossy(), *size, range)
        }));
        if !space::make_room(self.paths(), segments.iter().map(|it| it.0).sum())? {
            self.log(
                "the disk has no room to keep the unacknowledged transactions that are undone",
            );
            return Ok(());
        }
        let target = space::new_discard(self.paths())?;
        for (_, entry) in segments {
            let copy = target.join(entry.file_name());
            (fs::copy(entry.path(), &copy).and_then(|_| File::open(&copy)?.sync_all()))
                .context(format_args!("write {}", copy.display()))?;
        }
        self.log(&format!(
            "the log of the unacknowledged transactions that are undone is in {}",
            target.display()
        ));
        Ok(())
    }

    fn rewind(&self) -> Result<()> {
        let term = Marker::load(self.paths())?.map_or(0, |it| it.term);
        Marker::store(self.paths(), term, Phase::Rewinding)?;
        let source = format!(
            "--source-server={}",
            self.task.primary.conninfo(&self.server.params)
        );
        run(self
            .command("pg_rewind")
            .arg("--no-ensure-shutdown")
            .arg(source)
            .arg("-D")
            .arg(self.paths().data()))?;
        Marker::store(self.paths(), self.task.term, Phase::Inconsistent).map(drop)
    }

    fn copy(&self) -> Result<()> {
        let (paths, primary) = (self.paths(), &self.task.primary);
        let size = self.server.sql(
            Some(primary),
            "select sum(pg_database_size(oid)) from pg_database",
        )?;
        let needed: u64 = size
            .trim()
            .parse()
            .context("read the size of the database")?;
        server::stop(paths, Duration::from_secs(10))?;
        if !space::make_room(paths, needed)? {
            let available = Space::measure(paths)?.free + space::size_of_dir(&paths.data());
            if available < needed {
                return Err(format!(
                    "a copy needs {} MiB, and {} has {} MiB",
                    needed >> 20,
                    paths.home.display(),
                    available >> 20
                ));
            }
            self.log("the disk has no room for the old copy beside the new one");
            self.delete_data()?;
        }
        let spec = (self
            .command("pg_basebackup")
            .arg("--checkpoint=fast")
            .arg("--no-manifest")
            .arg("--status-interval=1"))
        .arg(format!("--slot={}", self.task.slot))
        .arg(format!(
            "--dbname={}",
            primary.conninfo(&self.server.params)
        ));
        run(spec.arg("-D").arg(paths.incoming()))?;
        let phase = Marker::load(paths)?.map(|it| it.phase);
        if matches!(phase, Some(Phase::Primary | Phase::Elected | Phase::Forked))
            && paths.data().exists()
        {
            let target = space::new_discard(paths)?.join("data");
            rename(&paths.data(), &target)?;
            self.log(&format!(
                "the former primary's data is in {}",
                target.display()
            ));
        }
        self.delete_data()?;
        Marker::store(paths, self.task.term, Phase::Inconsistent)?;
        rename(&paths.incoming(), &paths.data())
    }

    /// A directory without the marker is not the agent's, and is removed only if it is empty.
    fn delete_data(&self) -> Result<()> {
        let paths = self.paths();
        let Some(marker) = Marker::load(paths)? else {
            return match paths.data().exists() {
                true => fs::remove_dir(paths.data())
                    .context(format_args!("replace {}", paths.data().display())),
                false => Ok(()),
            };
        };
        Marker::store(paths, marker.term, Phase::Rewinding)?;
        remove_dir(&paths.data())
    }
}
