//! A cluster of three VMs, set up with the exact commands from the guide.

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use super::lab::{LONG, Lab};
use super::repository;

/// The getting-started guide.
pub(crate) const PAGE: &str = include_str!("../../docs/first-cluster.md");

pub(crate) const HOSTS: [&str; 3] = ["host1", "host2", "host3"];
/// The virtual IP used in the guide.
pub(crate) const ADDRESS: &str = "192.0.2.100";

/// The stop timeout of the database. Its recovery waits this long unless the gate covers it.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(100);

pub(crate) struct Cluster {
    lab: Lab,
    pub(crate) package: PathBuf,
}

impl Deref for Cluster {
    type Target = Lab;

    fn deref(&self) -> &Lab {
        &self.lab
    }
}

impl Cluster {
    pub(crate) fn found() -> Self {
        let cluster = Self {
            lab: Lab::start("test", repository::TOOLS),
            package: package(),
        };
        repository::install_on_all(&cluster, &cluster.package);
        for host in HOSTS {
            cluster.copy(host, &cluster.package, "/root");
            let running = cluster.tried(host, "systemctl is-active systole").0;
            assert!(
                !running,
                "nothing may run before `systole init` or `systole join`"
            );
        }
        found(&cluster);
        for line in block(PAGE, "On any machine") {
            cluster.run(HOSTS[2], &line);
        }
        cluster
    }

    /// Installs the package from its file, as described in the guide.
    pub(crate) fn install(&self, host: &str) {
        self.copy(host, &self.package, "/root");
        install(self, host, &block(PAGE, "On every machine"));
    }

    /// Waits until the host `asked` reports the resource as running, and returns the host that runs
    /// it.
    pub(crate) fn host_of(&self, rsc: &str, asked: &str) -> String {
        let line = format!(
            "crm_resource --locate -r {rsc} | grep -o 'running on: host[0-9]' | grep -o 'host.'"
        );
        self.until(asked, &line)
    }

    /// Waits until the host `asked` reports the database as running on a machine other than `lost`.
    pub(crate) fn await_takeover(&self, lost: &str, asked: &str) {
        let locate = "crm_resource --locate -r db";
        let line = format!("! {locate} | grep -q {lost} && {locate} | grep -q running");
        self.until_within(asked, &line, LONG + 2 * STOP_TIMEOUT);
    }

    /// Waits until all nodes are online and no actions are pending.
    pub(crate) fn settle(&self) {
        for host in HOSTS {
            self.until(host, "test $(crm_mon -1 | grep -c 'Online: \\[ host1 host2 host3 \\]') = 1 && crm cluster wait");
        }
    }
}

/// Installs the package by running `lines` in `/root`. Selects the `wan` timing profile, because
/// emulated machines are slow.
pub(crate) fn install(lab: &Lab, host: &str, lines: &[String]) {
    for line in lines {
        lab.run(host, &format!("cd /root; {line}"));
    }
    let slow = "sed -i 's/^#profile = .*/profile = \"wan\"/' /etc/systole/systole.toml";
    lab.run(host, slow);
}

/// Bootstraps a cluster on machines that have the package installed.
pub(crate) fn found(lab: &Lab) {
    let mut token = String::new();
    for line in block(PAGE, "On the first machine") {
        let said = lab.run(HOSTS[0], &line);
        if line.starts_with("systole token") {
            token = said;
        }
    }
    for host in &HOSTS[1..] {
        for line in block(PAGE, "On each further machine") {
            // Replace the guide's example token with the real one.
            let shown = line
                .split_whitespace()
                .last()
                .expect("the command is not empty");
            lab.run(host, &line.replace(shown, &token));
        }
        token = lab.run(HOSTS[0], "systole token --short");
    }
    lab.until(
        HOSTS[0],
        "systole crm cluster status | grep -c voter | grep -qx 3",
    );
}

/// Whether [`package`] contains an optimized program.
pub(crate) fn has_release_package() -> bool {
    std::env::var_os("SYSTOLE_PACKAGES").is_some() || crate::fixtures::in_ci()
}

/// Returns the package under test: the prebuilt one in `SYSTOLE_PACKAGES`, if set. Otherwise it
/// packages a release build in CI, and this debug build elsewhere.
pub(crate) fn package() -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let dir = match std::env::var_os("SYSTOLE_PACKAGES") {
        Some(dir) => root.join(dir),
        None => {
            let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("packages");
            let debug = ["--program", env!("CARGO_BIN_EXE_systole")];
            let build = Command::new(root.join("src/packages/build"))
                .args(["--only", "deb"])
                .args(debug.iter().filter(|_| !has_release_package()))
                .arg(&dir)
                .output()
                .expect("it starts");
            let said = String::from_utf8_lossy(&build.stderr);
            assert!(build.status.success(), "{said}");
            dir
        }
    };
    find_package(&dir, "systole")
}

/// Returns the package of the Pacemaker-compatible tools that was built with `package`.
pub(crate) fn tools_package(package: &Path) -> PathBuf {
    find_package(package.parent().unwrap(), "systole-pacemaker-tools")
}

/// Downloads one of Debian's packages.
pub(crate) fn download(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let mut download = Command::new("apt-get");
    download.args(["-qq", "-o", "APT::Sandbox::User=root", "download", name]);
    assert!(download.current_dir(dir).status().unwrap().success());
    find_package(dir, name)
}

pub(crate) fn find_package(dir: &Path, package: &str) -> PathBuf {
    let files = std::fs::read_dir(dir).expect("a folder with packages");
    let mut names = files.flatten().map(|file| file.path());
    let found = names.find(|path| {
        let name = path.file_name().unwrap().to_string_lossy();
        name.starts_with(&format!("{package}_")) && name.ends_with(".deb")
    });
    found.unwrap_or_else(|| panic!("no {package}_*.deb in {}", dir.display()))
}

/// Returns the commands of the first shell block after the text `after` in a page, without
/// comments.
pub(crate) fn block(page: &str, after: &str) -> Vec<String> {
    let (_, text) = page
        .split_once(after)
        .unwrap_or_else(|| panic!("the guide does not contain `{after}`"));
    let (_, text) = text.split_once("```sh\n").expect("a code block follows");
    let (text, _) = text.split_once("```").expect("the code block is closed");
    let lines = text
        .lines()
        .map(|line| line.split(" # ").next().unwrap().trim());
    lines
        .filter(|line| !line.is_empty())
        .map(str::to_owned)
        .collect()
}
