//! Real daemons on loopback: a single [`Node`], or a [`Cluster`].
//!
//! Node N has the name `nN`, and in a temporary directory the home `nN` and the log `logN`.

use std::fs;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use tempfile::TempDir;

use crate::wait;

/// Cargo names the binary under test in this variable.
const PROGRAM: &str = "CARGO_BIN_EXE_systole";

/// How daemons and tools are started.
#[derive(Clone)]
pub struct Launcher {
    pub program: PathBuf,
    pub cluster_name: Option<&'static str>,
    /// The daemon's timing profile.
    pub profile: &'static str,
    /// Variables for daemons and tools.
    pub env: Vec<(&'static str, String)>,
}

impl Launcher {
    /// Returns a launcher of this build.
    pub fn new(profile: &'static str) -> Self {
        Self {
            program: std::env::var_os(PROGRAM)
                .expect("cargo runs the test")
                .into(),
            cluster_name: None,
            profile,
            env: Vec::new(),
        }
    }

    /// Returns a launcher for a single node, on which a busy machine must cause no timeout.
    pub fn tolerant() -> Self {
        Self::new("wan").with_env("SYSTOLE_TEST_WATCHDOG_FILE", "1")
    }

    pub fn with_env(mut self, name: &'static str, value: &str) -> Self {
        self.env.push((name, value.to_owned()));
        self
    }

    /// Returns a command for the node with this home.
    pub fn command(&self, home: &Path, words: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        command.args(words).stdin(Stdio::null());
        for name in ["CIB_file", "CIB_shadow", "RUST_LOG"] {
            command.env_remove(name);
        }
        command.env("SYSTOLE_DIR", home).envs(self.env.clone());
        command
    }

    pub fn run(&self, home: &Path, words: &[&str]) -> Output {
        let output = self.command(home, words).output();
        output.expect("the program starts")
    }

    /// Creates a node's home: that of a new cluster, or with a token that of a further member.
    fn create(&self, home: &Path, token: Option<&str>) -> SocketAddr {
        let address = free_address();
        let (name, at) = (node_name(home), address.to_string());
        let mut words = vec![token.map_or("init", |_| "join")];
        words.extend(["--name", &name, "--address", &at]);
        match (token, self.cluster_name) {
            (Some(token), _) => words.push(token),
            (None, Some(cluster)) => words.extend(["--cluster", cluster]),
            (None, None) => {}
        }
        let output = self.run(home, &words);
        assert!(output.status.success(), "{words:?}: {output:?}");
        address
    }

    fn spawn(&self, home: &Path) -> Child {
        let mut options = fs::File::options();
        let log = options.create(true).append(true).open(log_path(home));
        let log = log.expect("the log is writable");
        self.command(home, &["daemon", "--profile", self.profile, "--dir"])
            .arg(home)
            // The daemon must set this variable for its agents itself.
            .env_remove("SYSTOLE_DIR")
            .stdout(log.try_clone().expect("a second handle"))
            .stderr(log)
            .spawn()
            .expect("the program starts")
    }

    fn await_ready(&self, home: &Path) {
        let words = ["crm", "cluster", "wait", "5"];
        let ready = wait::within(wait::TIMEOUT, || self.run(home, &words).status.success());
        assert!(
            ready.is_some(),
            "the daemon is not ready\n{}",
            log_tail(home)
        );
    }
}

/// A single-node cluster. The daemon and its guard are killed on drop.
pub struct Node {
    pub dir: TempDir,
    pub daemon: Child,
    pub address: SocketAddr,
    pub launcher: Launcher,
}

impl Node {
    pub fn start() -> Self {
        Self::start_with("")
    }

    /// Starts a node with `config` appended to its `node.toml`.
    pub fn start_with(config: &str) -> Self {
        Self::start_changed(|written| written + config)
    }

    /// Starts a node after applying `change` to its `node.toml`.
    pub fn start_changed(change: impl FnOnce(String) -> String) -> Self {
        Self::launch(Launcher::tolerant(), change)
    }

    pub fn launch(launcher: Launcher, change: impl FnOnce(String) -> String) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let home = dir.path().join("n1");
        let address = launcher.create(&home, None);
        let file = home.join("node.toml");
        let written = fs::read_to_string(&file).expect("init wrote node.toml");
        fs::write(&file, change(written)).expect("writable");
        let node = Node {
            daemon: launcher.spawn(&home),
            dir,
            address,
            launcher,
        };
        node.wait_until_ready();
        node
    }

    pub fn wait_until_ready(&self) {
        self.launcher.await_ready(&self.home());
    }

    pub fn home(&self) -> PathBuf {
        self.dir.path().join("n1")
    }

    pub fn log(&self) -> String {
        fs::read_to_string(log_path(&self.home())).unwrap_or_default()
    }

    pub fn run(&self, words: &[&str]) -> Output {
        self.launcher.run(&self.home(), words)
    }

    /// Runs a command that must succeed and returns its standard output.
    pub fn ok(&self, line: &str) -> String {
        let output = self.run(&line.split(' ').collect::<Vec<_>>());
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).expect("valid UTF-8")
    }

    /// Runs a command that must fail and returns its exit code and standard error.
    pub fn refused(&self, line: &str) -> (i32, String) {
        let output = self.run(&line.split(' ').collect::<Vec<_>>());
        let code = output.status.code().expect("the command exited normally");
        assert_ne!(code, 0, "{line}");
        (code, String::from_utf8(output.stderr).expect("valid UTF-8"))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let home = self.home();
        kill(&mut self.daemon, &home);
    }
}

/// Starts another daemon for the home of a [`Node`].
pub fn spawn(home: &Path) -> Child {
    Launcher::tolerant().spawn(home)
}

/// Nodes that are numbered from 1. The daemons and their guards are killed on drop.
pub struct Cluster {
    pub dir: TempDir,
    /// The latest daemon of each node.
    pub daemons: Vec<Child>,
    pub launcher: Launcher,
}

impl Cluster {
    /// Returns a cluster without nodes.
    pub fn empty() -> Self {
        Self::empty_in(tempfile::tempdir().expect("a temporary directory"))
    }

    pub fn empty_in(dir: TempDir) -> Self {
        // Alert agents run as a separate user if one exists.
        set_mode(dir.path(), 0o777);
        Self {
            dir,
            daemons: Vec::new(),
            launcher: Launcher::new("normal").with_env("SITE_SETTING", "inherited"),
        }
    }

    /// Starts three nodes.
    pub fn start() -> Self {
        Self::empty().with_nodes(3)
    }

    pub fn with_nodes(mut self, count: usize) -> Self {
        (0..count).for_each(|_| self.add_node());
        self
    }

    /// Bootstraps the cluster or joins a further node, and waits until the node takes part.
    pub fn add_node(&mut self) {
        let n = self.daemons.len() + 1;
        let printed = (n > 1).then(|| self.ok(1, &["token"]));
        let token = printed.as_ref().and_then(|it| it.split_whitespace().last());
        self.launcher.create(&self.home(n), token);
        self.daemon(n);
        self.await_ready(n);
        self.eventually("the node is online", |c| {
            let text = c.run(1, &["crm", "status"]).1;
            text.lines()
                .any(|line| line.contains("Online:") && line.contains(&format!("n{n}")))
        });
    }

    pub fn home(&self, n: usize) -> PathBuf {
        self.dir.path().join(format!("n{n}"))
    }

    /// Starts a node's daemon, without waiting for it.
    pub fn daemon(&mut self, n: usize) {
        let child = self.launcher.spawn(&self.home(n));
        if self.daemons.len() < n {
            self.daemons.push(child);
        } else {
            self.daemons[n - 1] = child;
        }
    }

    pub fn await_ready(&self, n: usize) {
        self.launcher.await_ready(&self.home(n));
    }

    /// Runs a command on a node. Returns whether it succeeded, and both of its outputs.
    pub fn run(&self, n: usize, words: &[&str]) -> (bool, String) {
        let output = self.launcher.run(&self.home(n), words);
        let text = [output.stdout, output.stderr].concat();
        (
            output.status.success(),
            String::from_utf8_lossy(&text).into_owned(),
        )
    }

    pub fn ok(&self, n: usize, words: &[&str]) -> String {
        let (ok, text) = self.run(n, words);
        assert!(ok, "{words:?} on n{n}: {text}\n{}", self.logs());
        text
    }

    /// Like `ok`, for a command whose arguments have no spaces.
    pub fn say(&self, n: usize, line: &str) -> String {
        self.ok(n, &line.split(' ').collect::<Vec<_>>())
    }

    /// Waits for a condition, and shows the logs on timeout.
    #[track_caller]
    pub fn eventually(&self, what: &str, condition: impl Fn(&Self) -> bool) {
        let met = wait::within(Duration::from_secs(60), || condition(self));
        assert!(
            met.is_some(),
            "timed out after 60 s waiting for: {what}\n{}",
            self.logs()
        );
    }

    pub fn file(&self, name: &str) -> String {
        fs::read_to_string(self.dir.path().join(name)).unwrap_or_default()
    }

    pub fn script(&self, name: &str, text: &str) -> String {
        let path = self.dir.path().join(name);
        fs::write(&path, text).expect("a file");
        set_mode(&path, 0o755);
        path.display().to_string()
    }

    /// Returns the tail of each daemon's log.
    pub fn logs(&self) -> String {
        let tails = (1..=self.daemons.len()).map(|n| log_tail(&self.home(n)));
        tails.collect::<Vec<_>>().join("\n")
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for n in 1..=self.daemons.len() {
            let home = self.home(n);
            kill(&mut self.daemons[n - 1], &home);
        }
    }
}

fn node_name(home: &Path) -> String {
    let name = home.file_name().expect("a home has a name");
    name.display().to_string()
}

fn log_path(home: &Path) -> PathBuf {
    home.with_file_name(node_name(home).replacen('n', "log", 1))
}

fn log_tail(home: &Path) -> String {
    let text = fs::read_to_string(log_path(home)).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    let last = &lines[lines.len().saturating_sub(25)..];
    format!("--- {}\n{}", node_name(home), last.join("\n"))
}

/// Kills a daemon and its guards, whatever state they are in.
fn kill(daemon: &mut Child, home: &Path) {
    let _ = daemon.kill();
    let _ = daemon.wait();
    for guard in guards_of(home) {
        let _ = rustix::process::kill_process(guard, rustix::process::Signal::KILL);
    }
}

pub fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("chmod succeeds");
}

/// Returns an unused address whose next port, used for leases, is also free. The ports are outside
/// the ephemeral range, where the kernel could reassign them before the daemon binds them.
pub fn free_address() -> SocketAddr {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let own = u16::try_from(std::process::id() % 100).expect("less than 100") * 100;
    loop {
        let port = 20_000 + (own + NEXT.fetch_add(2, Ordering::Relaxed)) % 10_000;
        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let free = |port| TcpListener::bind(at(port)).is_ok() && UdpSocket::bind(at(port)).is_ok();
        if free(port) && free(port + 1) {
            return at(port);
        }
    }
}

/// Returns unused addresses.
pub fn free_addresses(count: usize) -> Vec<String> {
    (0..count).map(|_| free_address().to_string()).collect()
}

/// Returns the guard processes of the daemon in this directory.
pub fn guards_of(home: &Path) -> Vec<rustix::process::Pid> {
    let home = home.display().to_string();
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries
        .filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok())
        .filter(|pid| {
            let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            let words: Vec<&[u8]> = line.split(|byte| *byte == 0).collect();
            words.contains(&b"guard".as_slice()) && words.contains(&home.as_bytes())
        })
        .filter_map(rustix::process::Pid::from_raw)
        .collect()
}
