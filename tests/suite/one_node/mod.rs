//! A single-node cluster with a real daemon, for tests of user-facing behaviour.

#![expect(
    clippy::disallowed_methods,
    reason = "the tests start the program as a person does"
)]

use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

pub(crate) const SYSTOLE: &str = env!("CARGO_BIN_EXE_systole");

/// A single-node cluster. The daemon and its guard are killed on drop.
pub(crate) struct Node {
    pub(crate) dir: tempfile::TempDir,
    pub(crate) daemon: Child,
}

impl Node {
    pub(crate) fn start() -> Self {
        Self::start_with("")
    }

    /// Starts a node with `config` appended to its `node.toml`.
    pub(crate) fn start_with(config: &str) -> Self {
        Self::start_changed(|written| written + config)
    }

    /// Starts a node after applying `change` to its `node.toml`.
    pub(crate) fn start_changed(change: impl FnOnce(String) -> String) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let address = free_address();
        let home = dir.path().join("n1");
        let init = Command::new(SYSTOLE)
            .args(["init", "--name", "n1", "--address", &address.to_string()])
            .env("SYSTOLE_DIR", &home)
            .output()
            .expect("the program starts");
        assert!(init.status.success(), "{init:?}");
        let file = home.join("node.toml");
        let written = std::fs::read_to_string(&file).expect("init wrote node.toml");
        std::fs::write(&file, change(written)).expect("writable");
        let daemon = spawn(&home);
        let node = Node { dir, daemon };
        node.wait_until_ready();
        node
    }

    pub(crate) fn wait_until_ready(&self) {
        let end = Instant::now() + Duration::from_secs(20);
        while !self.run(&["crm", "cluster", "wait", "5"]).status.success() {
            assert!(Instant::now() < end, "the daemon is not ready within 20 s");
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    pub(crate) fn home(&self) -> PathBuf {
        self.dir.path().join("n1")
    }

    pub(crate) fn run(&self, words: &[&str]) -> Output {
        Command::new(SYSTOLE)
            .args(words)
            .env("SYSTOLE_DIR", self.home())
            .env_remove("CIB_file")
            .output()
            .expect("the program starts")
    }

    /// Runs a command that must succeed and returns its standard output.
    pub(crate) fn ok(&self, line: &str) -> String {
        let output = self.run(&line.split(' ').collect::<Vec<_>>());
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).expect("valid UTF-8")
    }

    /// Runs a command that must fail and returns its exit code and standard error.
    pub(crate) fn refused(&self, line: &str) -> (i32, String) {
        let output = self.run(&line.split(' ').collect::<Vec<_>>());
        let code = output.status.code().expect("the command exited normally");
        assert_ne!(code, 0, "{line}");
        (code, String::from_utf8(output.stderr).expect("valid UTF-8"))
    }
}

/// Returns an unused address whose next port, used for leases, is also free. The ports are outside
/// the ephemeral range, where the kernel could reassign them before the daemon binds them.
pub(crate) fn free_address() -> SocketAddr {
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

/// Starts the daemon for this directory.
pub(crate) fn spawn(home: &Path) -> Child {
    Command::new(SYSTOLE)
        .args(["daemon", "--profile", "wan", "--dir"])
        .arg(home)
        .env("SYSTOLE_TEST_WATCHDOG_FILE", "1")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("the program starts")
}

impl Drop for Node {
    fn drop(&mut self) {
        let guards = guards_of(&self.home());
        // Ignore errors: the test is over, whatever state the daemon is in.
        let _ = self.daemon.kill();
        let _ = self.daemon.wait();
        for guard in guards {
            let _ = rustix::process::kill_process(guard, rustix::process::Signal::KILL);
        }
    }
}

/// Returns the guard processes of the daemon in this directory.
pub(crate) fn guards_of(home: &Path) -> Vec<rustix::process::Pid> {
    let home = home.display().to_string();
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    entries
        .filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok())
        .filter(|pid| {
            let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            let words: Vec<&[u8]> = line.split(|byte| *byte == 0).collect();
            words.contains(&b"guard".as_slice()) && words.contains(&home.as_bytes())
        })
        .filter_map(rustix::process::Pid::from_raw)
        .collect()
}
