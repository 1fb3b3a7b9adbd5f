//! Operations on the test VMs, implemented by `lab/vmlab`.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use super::cluster::HOSTS;

/// Default timeout. Emulated machines are many times slower than real ones, especially while
/// compilers are running.
pub(crate) const LONG: Duration = Duration::from_secs(240);

/// Packages installed in addition to Debian's essential ones.
const PACKAGES: &str = "apt postgresql";

pub(crate) struct Lab {
    script: PathBuf,
    name: &'static str,
    packages: String,
}

impl Lab {
    /// Starts three VMs without a cluster, with these additional packages.
    pub(crate) fn start(name: &'static str, packages: &str) -> Self {
        Self::start_some(name, packages, 3)
    }

    /// Like `start`, with `count` VMs.
    pub(crate) fn start_some(name: &'static str, packages: &str, count: usize) -> Self {
        let lab = Self {
            script: Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/machines/lab/vmlab"),
            name,
            packages: format!("{PACKAGES} {packages}").trim().to_owned(),
        };
        // Stop any VMs left over from an aborted test.
        lab.call(&["stop"]);
        let started = lab.call(&["start", &count.to_string()]);
        assert!(started.status.success(), "{}", text(&started));
        lab
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(&self.script);
        command.args(words).stdin(Stdio::null());
        command
            .env("VMLAB_NAME", self.name)
            .env("VMLAB_PACKAGES", &self.packages);
        command
    }

    fn call(&self, words: &[&str]) -> Output {
        self.command(words).output().expect("vmlab starts")
    }

    /// Cuts power to, boots, resets, pauses, resumes, plugs in or unplugs machines.
    pub(crate) fn power(&self, verb: &str, hosts: &[&str]) {
        let done = self.call(&[&[verb], hosts].concat());
        assert!(done.status.success(), "{verb} {hosts:?}: {}", text(&done));
    }

    /// Runs a bash command on a machine. Returns whether it succeeded, and its output including
    /// standard error.
    pub(crate) fn tried(&self, host: &str, line: &str) -> (bool, String) {
        self.tried_for(host, line, LONG)
    }

    fn tried_for(&self, host: &str, line: &str, limit: Duration) -> (bool, String) {
        // The Pacemaker-compatible tools are in a separate package; agents find them in this
        // directory.
        let line = format!("PATH=$PATH:/var/lib/systole/tools; {line}");
        let mut command = self.command(&["run", host, &line]);
        command.env("VMLAB_SECONDS", limit.as_secs().to_string());
        let done = command.output().expect("vmlab starts");
        (done.status.success(), text(&done))
    }

    /// Like `tried`, but panics if the command fails.
    pub(crate) fn run(&self, host: &str, line: &str) -> String {
        self.run_within(host, line, LONG)
    }

    /// Like `run`, with a custom time limit.
    pub(crate) fn run_within(&self, host: &str, line: &str, limit: Duration) -> String {
        let (fine, said) = self.tried_for(host, line, limit);
        assert!(fine, "{host}: {line}\n{said}");
        said.trim().to_owned()
    }

    pub(crate) fn copy(&self, host: &str, file: &Path, dir: &str) {
        let file = file.to_str().expect("a plain name");
        let done = self.call(&["copy", host, file, dir]);
        assert!(done.status.success(), "{}", text(&done));
    }

    /// Retries a command on a machine until it succeeds, even across reboots.
    pub(crate) fn until(&self, host: &str, line: &str) -> String {
        self.until_within(host, line, LONG)
    }

    /// Like `until`, with a custom time limit.
    pub(crate) fn until_within(&self, host: &str, line: &str, limit: Duration) -> String {
        let mut said = String::new();
        let done = crate::wait::within(limit, || {
            // Use a short timeout, because a machine that is going down never responds.
            let fine;
            (fine, said) = self.tried_for(host, line, LONG / 8);
            fine
        });
        assert!(
            done.is_some(),
            "{host}: {line}: not within {limit:?}\n{said}"
        );
        said.trim().to_owned()
    }

    /// Runs a command as an external client on the machines' network.
    pub(crate) fn client(&self, words: &[&str]) -> (bool, String) {
        let done = self.call(&[&["client"], words].concat());
        (done.status.success(), text(&done))
    }

    /// Runs a local program that controls the VMs itself. Returns whether it succeeded, and its
    /// output.
    pub(crate) fn driven_by(&self, program: &Path, argument: &Path) -> (bool, String) {
        let done = Command::new(program)
            .arg(argument)
            .env("VMLAB_NAME", self.name)
            .output()
            .expect("python3 is installed");
        (done.status.success(), text(&done))
    }

    /// Starts a client that continuously pings an address.
    pub(crate) fn ping(&self, address: &str) -> Ping {
        let words = [
            "client", "ping", "-D", "-O", "-i", "0.2", "-W", "1", address,
        ];
        let child = self.command(&words).stdout(Stdio::piped()).spawn();
        Ping(child.expect("ping starts"))
    }

    /// Starts the power switch, through which the machines can fence each other.
    pub(crate) fn power_switch(&self) -> Server {
        Server(self.command(&["switch"]).spawn().expect("vmlab starts"))
    }

    /// Serves a directory to the machines, over HTTP on port 8000.
    pub(crate) fn serve(&self, dir: &Path) -> Server {
        let words = ["client", "python3", "-m", "http.server", "-b", "192.0.2.1"];
        let mut command = self.command(&words);
        command.current_dir(dir).stdout(Stdio::null());
        Server(command.spawn().expect("vmlab starts"))
    }

    /// Returns the end of each machine's console.
    fn consoles(&self) -> String {
        let last = |host: &str| {
            let said = text(&self.call(&["console", host]));
            let lines: Vec<&str> = said.lines().collect();
            lines[lines.len().saturating_sub(60)..].join("\n")
        };
        HOSTS
            .map(|host| format!("--- {host}:\n{}\n", last(host)))
            .concat()
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        // Stopping deletes the consoles.
        if std::thread::panicking() {
            println!("{}", self.consoles());
        }
        self.call(&["stop"]);
    }
}

pub(crate) struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(crate) struct Ping(Child);

impl Ping {
    /// Stops pinging and returns the longest run of unanswered pings.
    pub(crate) fn longest_silence(mut self) -> usize {
        let pid = self.0.id().to_string();
        Command::new("kill")
            .args(["-INT", &pid])
            .status()
            .expect("kill");
        let mut said = String::new();
        let mut out = self.0.stdout.take().expect("piped");
        std::io::Read::read_to_string(&mut out, &mut said).expect("text");
        self.0.wait().expect("it ends");
        let (mut longest, mut now) = (0, 0);
        for line in said.lines() {
            if line.contains("no answer yet") || line.contains("Unreachable") {
                now += 1;
                longest = longest.max(now);
            } else if line.contains("bytes from") {
                now = 0;
            }
        }
        assert!(said.contains("bytes from"), "no ping was answered:\n{said}");
        longest
    }
}

impl Drop for Ping {
    /// Kills the ping process, which would otherwise run forever after a failed test.
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn text(output: &Output) -> String {
    let (out, err) = (&output.stdout, &output.stderr);
    format!(
        "{}{}",
        String::from_utf8_lossy(out),
        String::from_utf8_lossy(err)
    )
}
