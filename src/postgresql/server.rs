//! PostgreSQL's programs and the server process.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;
use systole_host::clock::Mono;
use systole_host::ocf;
use systole_host::process::{self, ProcessExit, ProcessSpec};

use crate::config::{Node, PREFIX, ROLE};
use crate::params::{Params, Paths, SOCKET_DIR};
use crate::record::Lsn;
use crate::state::Launch;
use crate::{Context, Result};

const INSTALLED: &str = "/usr/lib/postgresql";
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// A standby does not start with less than its primary had: the setting, and its name in the control file.
const LIMITS: [(&str, &str); 5] = [
    ("max_connections", "max_connections setting"),
    ("max_worker_processes", "max_worker_processes setting"),
    ("max_wal_senders", "max_wal_senders setting"),
    ("max_prepared_transactions", "max_prepared_xacts setting"),
    ("max_locks_per_transaction", "max_locks_per_xact setting"),
];

/// Runs a program, and returns its output, or the end of its messages.
pub(crate) fn run(spec: ProcessSpec) -> Result<String> {
    let name = spec
        .program
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned();
    let output =
        ocf::block_on(process::run(spec, std::future::pending())).map_err(|it| it.reason)?;
    let messages = output.stderr.text();
    let lines = Vec::from_iter(messages.lines().map(str::trim).filter(|it| !it.is_empty()));
    match output.how {
        ProcessExit::Exited(0) => Ok(output.stdout.text()),
        ProcessExit::TimedOut => Err(format!("{name} has timed out")),
        ProcessExit::CannotExec(_, cause) => Err(format!("failed to run {name}: {cause}")),
        _ if lines.is_empty() => Err(format!("{name} has failed")),
        _ => Err(lines[lines.len().saturating_sub(3)..].join(" ")),
    }
}

/// Calls `check` until it returns a value, for at most `limit`.
pub(crate) fn poll<T>(limit: Duration, mut check: impl FnMut() -> Option<T>) -> Option<T> {
    let began = Mono::now();
    loop {
        let (found, waited_ms) = (check(), Mono::now().since(began));
        if found.is_some() || Duration::from_millis(waited_ms) >= limit {
            return found;
        }
        std::thread::sleep(Duration::from_millis((waited_ms / 10).clamp(10, 200)));
    }
}

/// A standby, as its primary sees it.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Sender {
    pub(crate) name: String,
    pub(crate) flushed: Lsn,
    pub(crate) is_synchronous: bool,
}

#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Slot {
    pub(crate) name: String,
    pub(crate) is_lost: bool,
    pub(crate) is_active: bool,
}

/// The state of a server that accepts connections.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Status {
    #[serde(skip)]
    pub(crate) system_id: String,
    #[serde(skip)]
    pub(crate) timeline: u32,
    pub(crate) is_standby: bool,
    /// The end of the log on disk. On a standby, it may be too low unless `has_read_log`.
    pub(crate) position: Lsn,
    pub(crate) replayed: Option<Lsn>,
    pub(crate) has_read_log: bool,
    /// Whether a standby has replayed all that it can.
    pub(crate) is_idle: bool,
    /// The end of the upstream's log, while a standby streams.
    pub(crate) upstream_position: Option<Lsn>,
    /// Whether the WAL receiver has been silent for far longer than it would wait for its upstream.
    pub(crate) is_receiver_hung: bool,
    pub(crate) is_paused: bool,
    pub(crate) pending_restart: bool,
    pub(crate) senders: Vec<Sender>,
    pub(crate) slots: Vec<Slot>,
}

fn status_query() -> String {
    format!(
        "select json_build_object('is_standby', pg_is_in_recovery(), \
         'position', case when pg_is_in_recovery() then greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) \
             else pg_current_wal_flush_lsn() end - '0/0', \
         'replayed', pg_last_wal_replay_lsn() - '0/0', \
         'has_read_log', is_idle or pg_last_wal_receive_lsn() is not null, 'is_idle', is_idle, \
         'upstream_position', (select latest_end_lsn - '0/0' from pg_stat_wal_receiver where status = 'streaming'), \
         'is_receiver_hung', exists (select from pg_stat_wal_receiver where status = 'streaming' and now() - last_msg_receipt_time \
             > 2 * nullif(current_setting('wal_receiver_timeout')::interval, '0')), \
         'is_paused', case when pg_is_in_recovery() then pg_is_wal_replay_paused() else false end, \
         'pending_restart', exists (select from pg_settings where pending_restart), \
         'senders', array(select json_build_object('name', application_name, 'flushed', flush_lsn - '0/0', \
             'is_synchronous', sync_priority > 0) from pg_stat_replication \
             where usename = '{ROLE}' and starts_with(application_name, '{PREFIX}') and state = 'streaming' and flush_lsn is not null), \
         'slots', array(select json_build_object('name', slot_name, 'is_lost', wal_status is not distinct from 'lost', \
             'is_active', active) from pg_replication_slots where slot_name ~ '^{PREFIX}[0-9]+$')) \
         from (select exists (select from pg_stat_activity where backend_type = 'startup' \
             and wait_event in ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream')) as is_idle) as startup"
    )
}

/// The programs of one major version, applied to the resource's data directory.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) params: Params,
    bindir: PathBuf,
}

/// Returns the major version of a data directory.
pub(crate) fn version_of(data: &Path) -> Option<String> {
    Some(
        fs::read_to_string(data.join("PG_VERSION"))
            .ok()?
            .trim()
            .to_owned(),
    )
}

fn newest_version() -> Option<String> {
    let entries = fs::read_dir(INSTALLED).into_iter().flatten().flatten();
    let servers = entries.filter(|it| it.path().join("bin/postgres").exists());
    servers
        .filter_map(|it| it.file_name().to_str()?.parse::<u32>().ok())
        .max()
        .map(|it| it.to_string())
}

impl Server {
    /// Uses the version of the data directory, else `version`, else the newest.
    pub(crate) fn new(params: Params, version: Option<&str>) -> Result<Self> {
        let version = version_of(&params.paths.data())
            .or(version.map(str::to_owned))
            .or_else(newest_version);
        let bindir = params
            .bindir
            .clone()
            .or(version.map(|it| Path::new(INSTALLED).join(it).join("bin")));
        match bindir {
            Some(bindir) if bindir.join("postgres").exists() => Ok(Self { params, bindir }),
            Some(bindir) => Err(format!("{}/postgres is not installed", bindir.display())),
            None => Err("PostgreSQL is not installed; install the package postgresql".into()),
        }
    }

    pub(crate) fn command(&self, program: &str) -> ProcessSpec {
        ProcessSpec::new(self.bindir.join(program))
            .env("PATH", "/usr/local/bin:/usr/bin:/bin")
            .env("LANG", "C.UTF-8")
    }

    fn psql(&self, node: Option<&Node>, options: &str, script: &str) -> ProcessSpec {
        let local = || {
            format!(
                "host={SOCKET_DIR} port={} user=postgres dbname=postgres",
                self.params.port
            )
        };
        let target = node.map_or_else(local, |it| it.conninfo(&self.params));
        let mut spec = (self.command("psql").arg("-XqAt").arg("--set=ON_ERROR_STOP=1"))
            .arg(format!("{target} {options}"))
            .env("PGOPTIONS", "-c synchronous_commit=local -c search_path=pg_catalog -c default_transaction_read_only=off")
            .timeout(if node.is_some() { QUERY_TIMEOUT / 2 } else { QUERY_TIMEOUT });
        spec.stdin = Some(script.into());
        spec
    }

    /// Runs statements on a node's server, or on the local one as its superuser.
    pub(crate) fn sql(&self, node: Option<&Node>, script: &str) -> Result<String> {
        run(self.psql(node, "", script))
    }

    /// Like [`Self::sql`], with a time limit of its own.
    pub(crate) fn sql_within(
        &self,
        node: Option<&Node>,
        script: &str,
        limit: Duration,
    ) -> Result<String> {
        run(self.psql(node, "", script).timeout(limit))
    }

    pub(crate) fn status(&self, node: Option<&Node>) -> Result<Status> {
        // In this order, a server that has just been promoted reports its new timeline.
        let script = format!("{};\nIDENTIFY_SYSTEM", status_query());
        let output = run(self.psql(node, "replication=database", &script))?;
        let parse = || {
            let (json, identity) = output.split_once('\n')?;
            let mut fields = identity.split('|');
            let (system_id, timeline) = (fields.next()?.to_owned(), fields.next()?.parse().ok()?);
            Some(Status {
                system_id,
                timeline,
                ..serde_json::from_str(json).ok()?
            })
        };
        parse().ok_or(format!("unexpected answer from PostgreSQL: {output}"))
    }

    pub(crate) fn history(&self, node: &Node, timeline: u32) -> Result<String> {
        let output = run(self.psql(
            Some(node),
            "replication=database",
            &format!("TIMELINE_HISTORY {timeline}"),
        ))?;
        Ok(output.split_once('|').unwrap_or_default().1.to_owned())
    }

    /// Whether the server answers at all, if only to refuse a connection.
    pub(crate) fn responds(&self) -> bool {
        let spec = (self.command("pg_isready").arg("--timeout=10")).arg(format!(
            "--dbname=host={SOCKET_DIR} port={} user=postgres dbname=postgres",
            self.params.port
        ));
        let output = ocf::block_on(process::run(spec, std::future::pending()));
        output.is_ok_and(|it| matches!(it.how, ProcessExit::Exited(0 | 1)))
    }

    /// Ends a user's pause of the replay, during which a standby cannot change its upstream.
    pub(crate) fn resume_replay(&self, status: &Status) -> Result<()> {
        match status.is_paused {
            true => self.sql(None, "select pg_wal_replay_resume()").map(drop),
            false => Ok(()),
        }
    }

    /// Fails if a setting preloads a library that is not installed. The server would not start, or admit no client.
    pub(crate) fn check_libraries(&self) -> Result<()> {
        let settings = &self.params.settings;
        let named = |suffix| {
            settings
                .iter()
                .filter(move |it| it.0.to_lowercase().ends_with(suffix))
        };
        if named("dynamic_library_path").next().is_some() {
            return Ok(());
        }
        for (name, list) in
            named("shared_preload_libraries").chain(named("session_preload_libraries"))
        {
            // Some distributions have this program only in the package for developers.
            let Ok(home) = run(self.command("pg_config").arg("--pkglibdir")) else {
                return Ok(());
            };
            let libraries = list.split(',').map(|it| it.trim().trim_matches('"'));
            for library in libraries.filter(|it| !it.is_empty()) {
                let path = Path::new(home.trim()).join(library.trim_start_matches("$libdir/"));
                if !path.exists() && !path.with_added_extension("so").exists() {
                    return Err(format!("{name}: the library '{library}' is not installed"));
                }
            }
        }
        Ok(())
    }

    /// Returns the fields of a data directory's control file.
    pub(crate) fn control_data(&self, data: &Path) -> Result<BTreeMap<String, String>> {
        let output = run(self.command("pg_controldata").arg(data))?;
        let fields = output.lines().filter_map(|line| line.split_once(':'));
        Ok(fields
            .map(|(name, value)| (name.to_owned(), value.trim().to_owned()))
            .collect())
    }

    /// Whether a standby runs with lower limits than its log needs. PostgreSQL then pauses its replay for good.
    pub(crate) fn has_low_limits(&self) -> Result<bool> {
        let control = self.control_data(&self.params.paths.data())?;
        let tests = LIMITS.iter().filter_map(|(name, field)| {
            let needed: u64 = control.get(*field)?.parse().ok()?;
            Some(format!(" or current_setting('{name}')::int < {needed}"))
        });
        let query = format!("select false{}", String::from_iter(tests));
        Ok(self.sql(None, &query)?.trim() == "t")
    }

    /// Returns the options that a standby needs, because its log was written with higher limits than are configured.
    fn raised_limits(&self) -> Result<String> {
        let paths = &self.params.paths;
        let (control, mut options) = (self.control_data(&paths.data())?, String::new());
        for (name, field) in LIMITS {
            let spec = self.command("postgres").arg("-C").arg(name);
            let configured = run(spec.arg(format!("--config-file={}", paths.config().display())))?;
            let needed = control.get(field).and_then(|it| it.parse::<u64>().ok());
            if let Some(needed) =
                needed.filter(|it| configured.trim().parse().is_ok_and(|own: u64| own < *it))
            {
                options += &format!(" -c {name}={needed}");
            }
        }
        Ok(options)
    }

    /// Starts the server without waiting for it. It is a standby if the directory has `standby.signal`.
    pub(crate) fn launch(&self) -> Result<Launch> {
        let paths = &self.params.paths;
        let raised = match is_standby(paths) {
            true => self.raised_limits()?,
            false => String::new(),
        };
        let log_offset = fs::metadata(&paths.log).map_or(0, |it| it.len());
        // After a reboot, another process of this user may have the number in the file.
        drop(fs::remove_file(paths.data().join("postmaster.pid")));
        let spec = (self
            .command("pg_ctl")
            .arg("start")
            .arg("--no-wait")
            .arg("-D")
            .arg(paths.data()))
        .arg("-l")
        .arg(&paths.log)
        .arg("-o")
        .arg(format!(
            "--config-file={}{raised}",
            paths.config().display()
        ));
        run(spec.timeout(QUERY_TIMEOUT))?;
        let has_failed = || fatal_message(&log_since(paths, log_offset)).is_some();
        poll(Duration::from_secs(3), || {
            (postmaster(paths).is_some() || has_failed()).then_some(())
        });
        Ok(Launch {
            at_ms: Mono::now().0,
            log_offset,
            has_raised_limits: !raised.is_empty(),
        })
    }
}

pub(crate) fn is_standby(paths: &Paths) -> bool {
    paths.data().join("standby.signal").exists()
}

/// Whether a process works in the data directory, as all of a server's processes do. A zombie does not.
fn works_in(pid: &str, data: &Path) -> bool {
    let is_server =
        fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|it| it.trim() == "postgres");
    is_server
        && fs::read_link(format!("/proc/{pid}/cwd"))
            .is_ok_and(|cwd| data.canonicalize().is_ok_and(|it| it == cwd))
}

/// Returns the server's main process, if it runs.
pub(crate) fn postmaster(paths: &Paths) -> Option<Pid> {
    let text = fs::read_to_string(paths.data().join("postmaster.pid")).ok()?;
    let pid = text
        .lines()
        .next()
        .filter(|it| works_in(it, &paths.data()))?;
    Pid::from_raw(pid.parse().ok()?)
}

/// Returns the main process of a server whose data directory was deleted or moved. It goes on acknowledging commits.
pub(crate) fn orphaned_postmaster(paths: &Paths) -> Option<Pid> {
    let text = fs::read_to_string(paths.external_pid_file()).ok()?;
    let pid = Pid::from_raw(text.trim().parse().ok()?)?;
    let command = fs::read_to_string(format!("/proc/{}/cmdline", text.trim())).ok()?;
    let option = format!("--config-file={}", paths.config().display());
    (command.split('\0').any(|it| it == option) && postmaster(paths) != Some(pid)).then_some(pid)
}

fn is_stopping(paths: &Paths) -> bool {
    let text = fs::read_to_string(paths.data().join("postmaster.pid")).unwrap_or_default();
    text.lines().any(|it| it.trim() == "stopping")
}

fn waits_for_disk(pid: Pid) -> bool {
    fs::read_to_string(format!("/proc/{pid}/status")).is_ok_and(|it| it.contains("\nState:\tD"))
}

/// Returns a number that grows while a shutdown checkpoint works: each write or flush blocks it anew.
fn checkpoint_progress(paths: &Paths) -> Option<u64> {
    let read = |pid: Pid, file| fs::read_to_string(format!("/proc/{pid}/{file}")).ok();
    let is_checkpointer = |pid: &Pid| {
        read(*pid, "cmdline").is_some_and(|it| it.contains("checkpointer performing shutdown"))
    };
    let status = read(
        processes(paths).into_iter().find(is_checkpointer)?,
        "status",
    )?;
    let switches = status.lines().filter(|it| it.contains("ctxt_switches:"));
    switches
        .map(|it| it.split_whitespace().next_back()?.parse::<u64>().ok())
        .sum()
}

fn processes(paths: &Paths) -> Vec<Pid> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let names = entries.filter_map(|it| it.file_name().into_string().ok());
    names
        .filter_map(|it| Pid::from_raw(it.parse().ok().filter(|_| works_in(&it, &paths.data()))?))
        .collect()
}

pub(crate) fn reload(paths: &Paths) -> Result<()> {
    postmaster(paths)
        .map_or(Ok(()), |pid| kill_process(pid, Signal::HUP))
        .context("signal PostgreSQL")
}

/// Stops the server cleanly if that takes less than `limit`, and otherwise by force, which loses no commit.
pub(crate) fn stop(paths: &Paths, limit: Duration) -> Result<()> {
    stop_within(paths, limit, limit)
}

/// Like [`stop`], but a shutdown checkpoint may take until `checkpoint_limit` while it makes progress.
pub(crate) fn stop_within(
    paths: &Paths,
    limit: Duration,
    checkpoint_limit: Duration,
) -> Result<()> {
    let began = Mono::now();
    if let Some(pid) = orphaned_postmaster(paths) {
        let _ = kill_process(pid, Signal::QUIT);
        let has_ended = || orphaned_postmaster(paths).is_none().then_some(());
        poll(Duration::from_secs(6), has_ended).ok_or("PostgreSQL does not end")?;
    }
    let has_ended = || postmaster(paths).is_none().then_some(());
    if let Some(pid) = postmaster(paths) {
        // It may have exited meanwhile.
        let _ = kill_process(pid, Signal::INT);
        // A server that hangs does not even begin its shutdown. A slow disk only delays it.
        let has_begun =
            || has_ended().or((is_stopping(paths) || waits_for_disk(pid)).then_some(()));
        let mut is_waiting = poll(limit.min(Duration::from_secs(2)), has_begun).is_some();
        let (mut left, mut progress) = (limit, None);
        while is_waiting && poll(left.min(limit), has_ended).is_none() {
            left = checkpoint_limit.saturating_sub(Duration::from_millis(Mono::now().since(began)));
            let before = std::mem::replace(&mut progress, checkpoint_progress(paths));
            is_waiting = !left.is_zero() && progress.is_some() && progress != before;
        }
    }
    if let Some(pid) = postmaster(paths) {
        let _ = kill_process(pid, Signal::QUIT);
        poll(Duration::from_secs(2), has_ended);
    }
    let kill_all = || {
        let left = processes(paths);
        left.iter()
            .for_each(|pid| _ = kill_process(*pid, Signal::KILL));
        left.is_empty().then_some(())
    };
    poll(Duration::from_secs(3), kill_all).ok_or("PostgreSQL's processes do not end".into())
}

/// Returns the end of what the server has logged after an offset.
pub(crate) fn log_since(paths: &Paths, offset: u64) -> String {
    const MAX_BYTES: u64 = 4096;
    let read = || {
        let (mut file, mut bytes) = (fs::File::open(&paths.log)?, Vec::new());
        let length = file.metadata()?.len();
        // The file is shorter after a rotation.
        let offset = if offset > length { 0 } else { offset };
        file.seek(SeekFrom::Start(
            offset.max(length.saturating_sub(MAX_BYTES)),
        ))?;
        file.take(MAX_BYTES).read_to_end(&mut bytes).map(|_| bytes)
    };
    String::from_utf8_lossy(&read().unwrap_or_default()).into_owned()
}

/// Returns the last fatal error in a log, apart from refused connections.
pub(crate) fn fatal_message(log: &str) -> Option<&str> {
    let fatal = log
        .lines()
        .filter_map(|it| it.split_once("FATAL:  ").or(it.split_once("PANIC:  ")));
    let is_routine =
        |it: &str| it.starts_with("the database system is") || it.starts_with("terminating");
    fatal.map(|it| it.1).rfind(|it| !is_routine(it))
}
