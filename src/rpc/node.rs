//! Where a node keeps its things, and the file in which it remembers who it is.

use std::fs::DirBuilder;
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use uuid::Uuid;

use super::{Error, WebSettings};
use crate::files;
use crate::process::names;
use crate::raft::{Identity, MemberRole, Timing};
use crate::terms::{CrmExit, NodeId, NodeName};

/// Port for peers, if none is given. Leases use the next one.
pub const PORT: u16 = 5405;
/// Members of this group administrate the cluster, if nothing else is configured.
pub const ADMIN_GROUP: &str = "haclient";

/// Where a node keeps its things.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Paths {
    /// Data: keys, log, configuration of the node.
    pub data: PathBuf,
    /// The socket for tools.
    pub socket: PathBuf,
}

impl Paths {
    /// Everything below `dir`, or in the usual places. So several daemons fit on one machine.
    pub fn new(dir: Option<PathBuf>) -> Self {
        match dir {
            Some(dir) => Self {
                socket: dir.join("systole.sock"),
                data: dir,
            },
            None => Self {
                data: "/var/lib/systole".into(),
                socket: "/run/systole/systole.sock".into(),
            },
        }
    }

    /// As [`Self::new`] with the directory of `SYSTOLE_DIR`, if it is set.
    pub fn from_env() -> Self {
        let dir = std::env::var_os("SYSTOLE_DIR").filter(|dir| !dir.is_empty());
        Self::new(dir.map(PathBuf::from))
    }

    /// Everything below the directory that was named, or as [`Self::from_env`].
    pub fn of(dir: Option<&Path>) -> Self {
        dir.map_or_else(Self::from_env, |dir| Self::new(Some(dir.to_owned())))
    }

    /// The node's configuration.
    pub fn config(&self) -> PathBuf {
        self.data.join("node.toml")
    }

    /// Where agents keep what they know of what they started (`HA_RSCTMP`). For the node in the usual places that is where
    /// Pacemaker has it: whoever takes over a machine finds what the other one started there. What an earlier release left in
    /// the node's own directory is still in use.
    pub fn agent_state(&self) -> PathBuf {
        let own = self.data.join("run/rsctmp");
        let in_use = std::fs::read_dir(&own).is_ok_and(|mut files| files.next().is_some());
        match in_use || !self.is_usual() {
            true => own,
            false => AGENT_STATE.into(),
        }
    }

    /// What an administrator sets for this machine. Only the node in the usual places has it.
    pub fn settings(&self) -> Option<PathBuf> {
        self.is_usual().then(|| SETTINGS.into())
    }

    /// Also when somebody names the usual directory, as the daemon does to its guard.
    fn is_usual(&self) -> bool {
        self.data == Self::new(None).data
    }
}

/// Where Debian's and Red Hat's agents keep their state when nobody tells them otherwise.
const AGENT_STATE: &str = "/run/resource-agents";

/// Where an administrator's settings are.
pub(super) const SETTINGS: &str = "/etc/systole/systole.toml";

/// What an administrator may set. Each counts before the same in `node.toml`, where the first release had them.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Settings {
    /// `fast`, `normal` or `wan`.
    pub profile: Option<Profile>,
    /// Users of this group may do everything.
    pub admin_group: Option<String>,
    /// The watchdog that resets this machine when it can't stop what it runs.
    pub watchdog: Option<Watchdog>,
    /// Shared disks on which this machine reads whether it is to end.
    pub sbd: Option<Sbd>,
    /// Who may read this machine's metrics.
    pub metrics: Option<MetricsSettings>,
    /// Who reaches this machine's page from others.
    pub web: Option<WebSettings>,
}

impl Settings {
    /// Reads them; none set if there is no such file.
    ///
    /// # Errors
    /// Names file and line.
    pub(super) fn load(paths: &Paths) -> Result<Self, Error> {
        match paths.settings().filter(|path| path.exists()) {
            Some(path) => load(&path),
            None => Ok(Self::default()),
        }
    }
}

/// How a node is configured: written by `init` and `join`; the last part may be edited.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NodeConfig {
    /// Name of the cluster.
    pub cluster_name: String,
    /// Identity of the cluster.
    pub cluster: Uuid,
    /// This node's id.
    pub node: NodeId,
    /// Drawn when it joined.
    pub incarnation: Uuid,
    /// It founded the cluster.
    #[serde(default)]
    pub founder: bool,
    /// SHA-256 of its public key.
    pub key: String,
    /// Its name.
    pub name: NodeName,
    /// Its role when it joined.
    pub role: MemberRole,
    /// Where it listens for peers.
    pub addresses: Vec<SocketAddr>,
    /// Where it listens for leases; the same addresses with the next port if none are given.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lease_addresses: Vec<SocketAddr>,
    /// `fast`, `normal` or `wan`.
    #[serde(default)]
    pub profile: Profile,
    /// Users of this group may do everything.
    #[serde(default = "admin_group")]
    pub admin_group: String,
    /// The watchdog that resets this machine when it can't stop what it runs; none if not given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watchdog: Option<Watchdog>,
    /// The shared disks from which this machine takes the order to end itself; none if not given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sbd: Option<Sbd>,
    /// Who may read this machine's metrics, and in which words; this machine alone if not given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metrics: Option<MetricsSettings>,
    /// Who reaches this machine's page from others, and by which names; nobody if not given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web: Option<WebSettings>,
}

/// How `systole web` serves metrics.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct MetricsSettings {
    /// Networks that may read them.
    pub from: Vec<String>,
    /// Say `master` and `slave`, for rules that were written for Pacemaker before 2.1.
    pub old_roles: bool,
    /// Ask `drbdsetup` for the state of replicated disks, too.
    pub drbd: bool,
    /// Which nodes tell of the cluster, beside what each tells of itself.
    pub cluster: Tellers,
}

/// Nodes that tell of the cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Tellers {
    /// Each one, as it sees it.
    #[default]
    All,
    /// The leader: a cluster of thousands of resources is told once, not by each node.
    Leader,
}

impl Default for MetricsSettings {
    fn default() -> Self {
        Self {
            from: vec!["127.0.0.0/8".into(), "::1".into()],
            old_roles: false,
            drbd: false,
            cluster: Tellers::All,
        }
    }
}

impl MetricsSettings {
    /// As they are now. The process that serves metrics may not see the node's own directory, and needs nothing of it.
    ///
    /// # Errors
    /// Names file and line.
    pub fn load(paths: &Paths) -> Result<Self, Error> {
        let found = match paths.settings() {
            Some(_) => Settings::load(paths)?.metrics,
            None => NodeConfig::stored(paths)?.metrics,
        };
        Ok(found.unwrap_or_default())
    }

    /// Where they are written.
    pub fn file(paths: &Paths) -> PathBuf {
        paths.settings().unwrap_or_else(|| paths.config())
    }
}

/// Shared disks that Debian's `sbd` has prepared.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sbd {
    /// One, two or three, named so that they stay the same: `/dev/disk/by-id/...`.
    pub devices: Vec<PathBuf>,
}

/// A watchdog, as it is configured.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watchdog {
    /// A watchdog's character device, such as `/dev/watchdog`.
    pub device: PathBuf,
    /// It resets the machine when it was not fed for so long.
    #[serde(default = "watchdog_timeout")]
    pub timeout: String,
}

impl Watchdog {
    /// The timeout in milliseconds, at least one second.
    ///
    /// # Errors
    /// Says what cannot be read.
    pub fn timeout_ms(&self) -> Result<u64, crate::terms::span::InvalidSpan> {
        Ok(crate::terms::span::parse_ms(&self.timeout)?.max(1_000))
    }
}

fn watchdog_timeout() -> String {
    "5s".into()
}

/// How long is long: one word for all times.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Profile {
    /// Machines and network without hiccups.
    Fast,
    /// Safe on loaded virtual machines.
    #[default]
    Normal,
    /// Sites far apart.
    Wan,
}

fn admin_group() -> String {
    ADMIN_GROUP.into()
}

impl NodeConfig {
    /// Reads it.
    ///
    /// # Errors
    /// Says that the node has not joined, or names file and line.
    pub fn load(paths: &Paths) -> Result<Self, Error> {
        let config = Self::stored(paths)?;
        Ok(config.with(Settings::load(paths)?))
    }

    /// As it stands in the data directory.
    pub(super) fn stored(paths: &Paths) -> Result<Self, Error> {
        let path = paths.config();
        if !path.exists() {
            return Err(crate::raft::Error::NotJoined.into());
        }
        let config: Self = load(&path)?;
        match config.trouble() {
            None => Ok(config),
            Some(detail) => Err(Error::Config {
                path: path.display().to_string(),
                detail: detail.into(),
            }),
        }
    }

    /// What can't be meant.
    fn trouble(&self) -> Option<&'static str> {
        let devices = &self.sbd.as_ref()?.devices;
        let mut different = devices.clone();
        different.sort();
        different.dedup();
        if !(1..=3).contains(&devices.len()) || different.len() < devices.len() {
            return Some(
                "[sbd] wants one, two or three different disks: devices = [\"/dev/disk/by-id/...\"]",
            );
        }
        self.watchdog.is_none().then_some(
            "[sbd] wants a [watchdog], which ends this machine when its disks and its peers are out of reach: write \
             [watchdog] and device = \"/dev/watchdog\" before it",
        )
    }

    fn with(self, set: Settings) -> Self {
        Self {
            profile: set.profile.unwrap_or(self.profile),
            admin_group: set.admin_group.unwrap_or(self.admin_group),
            watchdog: set.watchdog.or(self.watchdog),
            sbd: set.sbd.or(self.sbd),
            metrics: set.metrics.or(self.metrics),
            web: set.web.or(self.web),
            ..self
        }
    }

    /// The same with other addresses. Leases follow them.
    ///
    /// # Errors
    /// Names what cannot be written.
    pub fn move_to(addresses: &[SocketAddr], paths: &Paths) -> Result<(), Error> {
        let moved = Self {
            addresses: addresses.to_vec(),
            lease_addresses: Vec::new(),
            ..Self::stored(paths)?
        };
        moved.save(paths)
    }

    /// Writes it: from now on the node belongs to the cluster.
    pub(super) fn save(&self, paths: &Paths) -> Result<(), Error> {
        let text = toml::to_string_pretty(self).map_err(|e| Error::Config {
            path: paths.config().display().to_string(),
            detail: e.to_string(),
        })?;
        write(&paths.config(), &text)
    }

    /// Whose data its directory must hold.
    pub fn identity(&self) -> Identity {
        Identity {
            cluster: self.cluster,
            node: self.node,
            incarnation: self.incarnation,
            founder: self.founder,
        }
    }

    /// What raft needs to know.
    pub fn raft(&self, paths: &Paths) -> crate::raft::Config {
        let timing = match self.profile {
            Profile::Fast | Profile::Normal => Timing::default(),
            Profile::Wan => Timing::scaled(5),
        };
        crate::raft::Config {
            dir: paths.data.clone(),
            identity: self.identity(),
            cluster_name: self.cluster_name.clone(),
            name: self.name.clone(),
            addresses: self.addresses.clone(),
            key: self.key.clone(),
            timing,
            snapshot_every: 1000,
        }
    }

    /// Where it listens for leases.
    pub fn leases(&self) -> Vec<SocketAddr> {
        if self.lease_addresses.is_empty() {
            self.addresses.iter().copied().map(lease_address).collect()
        } else {
            self.lease_addresses.clone()
        }
    }
}

/// An address with or without a port.
///
/// # Errors
/// Says how one is written.
pub fn parse_address(text: &str, port: u16) -> Result<SocketAddr, Error> {
    if let Ok(ip) = text.parse() {
        return Ok(SocketAddr::new(ip, port));
    }
    if let Ok(address) = text.parse() {
        return Ok(address);
    }
    let parts = text.rsplit_once(':').unwrap_or((text, ""));
    let port = match parts.1 {
        "" => Some(port),
        said => said.parse().ok(),
    };
    let ip = names::addresses(parts.0)
        .ok()
        .and_then(|all| all.first().copied());
    let found = ip.zip(port).map(|(ip, port)| SocketAddr::new(ip, port));
    found.ok_or_else(|| Error::Refused {
        exit: CrmExit::NO_HOST,
        message: format!(
            "`{text}` is not an address: write 192.0.2.11, 192.0.2.11:5405 or [2001:db8::1]:5405"
        ),
    })
}

/// The lease address that belongs to a peer address.
pub fn lease_address(mut peer: SocketAddr) -> SocketAddr {
    peer.set_port(peer.port().saturating_add(1));
    peer
}

/// A file of settings. What a newer release has written into it does not keep this one from starting.
pub(super) fn load<T: DeserializeOwned>(path: &Path) -> Result<T, Error> {
    let bad = |e: toml::de::Error| Error::Config {
        path: path.display().to_string(),
        detail: e.to_string().trim().into(),
    };
    let text = read(path)?;
    let mut unknown = Vec::new();
    let settings = toml::Deserializer::parse(&text).map_err(bad)?;
    let known = serde_ignored::deserialize(settings, |name| unknown.push(name.to_string()));
    for name in unknown {
        tracing::warn!(
            "{}: `{name}` is not a setting of this release, and does nothing here",
            path.display()
        );
    }
    known.map_err(bad)
}

/// A text file.
pub(super) fn read(path: &Path) -> Result<String, Error> {
    std::fs::read_to_string(path).map_err(|e| disk("read", path, &e))
}

/// Replaces a file as a whole: private, on disk before it gets its name.
pub(super) fn write(path: &Path, text: &str) -> Result<(), Error> {
    files::replace(path, text.as_bytes()).map_err(|e| disk("write", path, &e))
}

/// The data directory. Nobody else sees what is in it, but agents that act as another user pass through it to their tools.
pub(super) fn make_dir(dir: &Path) -> Result<(), Error> {
    let made = DirBuilder::new().recursive(true).mode(0o711).create(dir);
    made.map_err(|e| disk("create", dir, &e))
}

pub(super) fn disk(action: &'static str, path: &Path, e: &std::io::Error) -> Error {
    crate::raft::Error::Disk {
        action,
        path: path.display().to_string(),
        detail: e.to_string(),
    }
    .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_an_administrator_sets_counts_before_what_was_there() {
        let text = "profile = 'wan'\n[watchdog]\ndevice = '/dev/watchdog1'\n";
        let set: Settings = toml::from_str(text).expect("settings");
        let none: Settings = toml::from_str("# all is commented out\n").expect("settings");
        let stored = NodeConfig {
            cluster_name: "c".into(),
            cluster: Uuid::nil(),
            node: NodeId(1),
            incarnation: Uuid::nil(),
            founder: true,
            key: String::new(),
            name: "n1".into(),
            role: MemberRole::Voter,
            addresses: Vec::new(),
            lease_addresses: Vec::new(),
            profile: Profile::Fast,
            admin_group: "wheel".into(),
            watchdog: None,
            sbd: None,
            metrics: None,
            web: None,
        };
        assert_eq!(stored.clone().with(none), stored);
        let config = stored.with(set);
        assert_eq!(
            (config.profile, config.admin_group.as_str()),
            (Profile::Wan, "wheel")
        );
        assert_eq!(config.watchdog.expect("one is set").timeout, "5s");
        assert_eq!(Paths::new(None).settings(), Some(SETTINGS.into()));
        assert_eq!(Paths::new(Some("/tmp/n1".into())).settings(), None);
        // So the guard is started: it has to know of the machine's watchdog.
        let named = Paths::new(Some("/var/lib/systole".into()));
        assert_eq!(named.settings(), Some(SETTINGS.into()));
        // Several nodes of one machine must not find each other's.
        let own = Paths::new(Some("/tmp/n1".into())).agent_state();
        assert_eq!(own, Path::new("/tmp/n1/run/rsctmp"));
    }

    #[test]
    fn a_setting_of_a_newer_release_does_not_keep_a_node_from_starting() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let paths = Paths::new(Some(dir.path().into()));
        let text = r#"
            cluster_name = "c"
            cluster = "00000000-0000-0000-0000-000000000007"
            node = 1
            incarnation = "00000000-0000-0000-0000-000000000001"
            key = "key"
            name = "n1"
            role = "voter"
            addresses = ["127.0.0.1:5405"]
            colour = "blue"
            [watchdog]
            device = "/dev/watchdog"
            bark = "loud"
        "#;
        std::fs::write(paths.config(), text).expect("written");
        let config = NodeConfig::load(&paths).expect("it starts");
        assert_eq!(config.name, "n1");
        std::fs::write(paths.config(), text.replace("node = 1", "node = 'x'")).expect("written");
        let error = NodeConfig::load(&paths).expect_err("no number").to_string();
        assert!(
            error.contains("node.toml") && error.contains("node = 'x'"),
            "{error}"
        );
    }

    #[test]
    fn shared_disks_want_a_watchdog() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let paths = Paths::new(Some(dir.path().into()));
        let refused = |more: &str| {
            let text = format!(
                "cluster_name = 'c'\ncluster = '00000000-0000-0000-0000-000000000007'\nnode = 1\n\
                 incarnation = '00000000-0000-0000-0000-000000000001'\nkey = 'key'\nname = 'n1'\nrole = 'voter'\n\
                 addresses = ['127.0.0.1:5405']\n{more}"
            );
            std::fs::write(paths.config(), text).expect("written");
            NodeConfig::load(&paths).err().map(|e| e.to_string())
        };
        let disks =
            |all: &str| format!("[watchdog]\ndevice = '/dev/watchdog'\n[sbd]\ndevices = [{all}]\n");
        assert_eq!(refused(&disks("'/dev/a', '/dev/b'")), None);
        for (more, cure) in [
            (
                "[sbd]\ndevices = ['/dev/a']\n",
                "device = \"/dev/watchdog\"",
            ),
            (&disks(""), "one, two or three"),
            (&disks("'/dev/a', '/dev/a'"), "different"),
            (&disks("'/a', '/b', '/c', '/d'"), "one, two or three"),
        ] {
            let why = refused(more).unwrap_or_default();
            assert!(
                why.contains("node.toml") && why.contains(cure),
                "{more}: {why}"
            );
        }
    }
}
