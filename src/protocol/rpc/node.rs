//! A node's file locations, local settings and identity (`node.toml`).

use std::fs::DirBuilder;
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use uuid::Uuid;

use super::{Error, ProxySettings, WebSettings, settings_files};
use crate::files;
use crate::process::nss;
use crate::raft::{Identity, MemberRole};
use crate::terms::encoding::{self, DecodedFile, REPLACEMENT, UNDECODABLE};
use crate::terms::{CrmExit, NodeId, NodeName};

/// The default peer port. Lease traffic uses this port + 1.
pub const PORT: u16 = 5405;
/// The default admin group.
pub const ADMIN_GROUP: &str = "haclient";

/// A node's file locations.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Paths {
    /// The data directory: keys, log and node configuration.
    pub data: PathBuf,
    /// The admin socket.
    pub socket: PathBuf,
}

impl Paths {
    /// Places all files in `dir`, or in the default locations if `dir` is `None`. Separate
    /// directories allow several daemons on one machine.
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

    /// Whether these are the paths of the host's own daemon, rather than one of several.
    pub fn is_system(&self) -> bool {
        self.data == Self::new(None).data
    }

    /// Uses the directory in `SYSTOLE_DIR` if it is set, or else the default locations.
    pub fn from_env() -> Self {
        let dir = std::env::var_os("SYSTOLE_DIR").filter(|dir| !dir.is_empty());
        Self::new(dir.map(PathBuf::from))
    }

    /// Uses the given directory, or falls back to [`Self::from_env`].
    pub fn from_dir_or_env(dir: Option<&Path>) -> Self {
        dir.map_or_else(Self::from_env, |dir| Self::new(Some(dir.to_owned())))
    }

    /// Returns the path of the node configuration.
    pub fn config(&self) -> PathBuf {
        self.data.join("node.toml")
    }

    /// Returns the agents' state directory (`HA_RSCTMP`). With the default locations, this is the
    /// directory that Pacemaker uses. After a switch between Pacemaker and Systole, agents
    /// therefore find the resources that are already running. The node's own directory is used
    /// instead if an earlier release left state in it.
    pub fn agent_state(&self) -> PathBuf {
        let own = self.data.join("run/rsctmp");
        let in_use = std::fs::read_dir(&own).is_ok_and(|mut files| files.next().is_some());
        match in_use || !self.is_default() {
            true => own,
            false => AGENT_STATE_DIR.into(),
        }
    }

    /// Returns the path of the administrator's settings file. Returns `None` unless the default
    /// locations are in use.
    pub fn settings(&self) -> Option<PathBuf> {
        self.is_default().then(|| SETTINGS_FILE.into())
    }

    /// Whether these paths are the default locations. Also true if the defaults were passed
    /// explicitly, as the daemon does when it starts its guard process.
    fn is_default(&self) -> bool {
        self.data == Self::new(None).data
    }
}

/// The default state directory of Debian's and Red Hat's agents.
const AGENT_STATE_DIR: &str = "/run/resource-agents";

/// The administrator's settings file.
pub(super) const SETTINGS_FILE: &str = "/etc/systole/systole.toml";

/// The administrator's settings. Each overrides the setting of the same name in `node.toml`, which
/// is where the first release stored these settings.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Settings {
    /// `fast`, `normal` or `wan`.
    pub profile: Option<Profile>,
    /// Members of this group have full access.
    pub admin_group: Option<String>,
    /// The watchdog that resets this node if it cannot stop its resources.
    pub watchdog: Option<Watchdog>,
    /// The shared disks that this node watches for a poison pill.
    pub sbd: Option<SbdConfig>,
    /// Access to this node's metrics.
    pub metrics: Option<MetricsSettings>,
    /// Remote access to this node's web UI.
    pub web: Option<WebSettings>,
    /// The reverse proxy that may authenticate web users.
    #[serde(rename = "web-proxy")]
    pub web_proxy: Option<ProxySettings>,
}

impl Settings {
    /// Loads the settings. All are unset if the file does not exist.
    ///
    /// # Errors
    /// Names the file and line of an invalid setting.
    pub fn load(paths: &Paths) -> Result<Self, Error> {
        match paths.settings().filter(|path| path.exists()) {
            Some(path) => load_toml(&path),
            None => Ok(Self::default()),
        }
    }

    /// Like [`Self::load`], but an invalid file is replaced by its last good version.
    pub(super) fn load_or_last_good(paths: &Paths) -> Result<Self, Error> {
        let loaded = paths
            .settings()
            .map(|file| settings_files::load(paths, &file));
        loaded.unwrap_or_else(|| Ok(Self::default()))
    }
}

/// A node's configuration, written by `init` and `join`. The administrator may edit `profile` and
/// the fields after it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NodeConfig {
    /// Name of the cluster.
    pub cluster_name: String,
    /// Identity of the cluster.
    pub cluster: Uuid,
    /// This node's id.
    pub node: NodeId,
    /// Generated randomly when the node joined.
    pub incarnation: Uuid,
    /// Whether this node bootstrapped the cluster.
    #[serde(default)]
    pub founder: bool,
    /// SHA-256 of the node's public key.
    pub key: String,
    /// The node name.
    pub name: NodeName,
    /// The node's role when it joined.
    pub role: MemberRole,
    /// Listen addresses for peers.
    pub addresses: Vec<SocketAddr>,
    /// Listen addresses for leases. Defaults to the peer addresses with their port + 1.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lease_addresses: Vec<SocketAddr>,
    /// `fast`, `normal` or `wan`.
    #[serde(default)]
    pub profile: Profile,
    /// Members of this group have full access.
    #[serde(default = "default_admin_group")]
    pub admin_group: String,
    /// The watchdog, if any, that resets this node if it cannot stop its resources.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watchdog: Option<Watchdog>,
    /// The shared disks, if any, that this node watches for a poison pill.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sbd: Option<SbdConfig>,
    /// Settings for access to this node's metrics and for their format. By default only local
    /// access is allowed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metrics: Option<MetricsSettings>,
    /// Settings for remote access to this node's web UI, including the UI's host names. Remote
    /// access is disabled by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web: Option<WebSettings>,
}

/// How `systole web` serves metrics.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct MetricsSettings {
    /// Networks that may read the metrics.
    pub from: Vec<String>,
    /// Use the role names `master` and `slave`, for rules written for Pacemaker before 2.1.
    pub old_roles: bool,
    /// Also export the DRBD state from `drbdsetup`.
    pub drbd: bool,
    /// Which nodes export cluster-wide metrics in addition to their own.
    pub cluster: ClusterMetricsExporters,
}

/// The nodes that export cluster-wide metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterMetricsExporters {
    /// Every node exports its own view.
    #[default]
    All,
    /// Only the leader, so that thousands of resources are not exported once per node.
    Leader,
}

impl Default for MetricsSettings {
    fn default() -> Self {
        Self {
            from: vec!["127.0.0.0/8".into(), "::1".into()],
            old_roles: false,
            drbd: false,
            cluster: ClusterMetricsExporters::All,
        }
    }
}

impl MetricsSettings {
    /// Loads the current settings. The metrics process may not have access to the node's data
    /// directory, and does not need it.
    ///
    /// # Errors
    /// Names the file and line of an invalid setting.
    pub fn load(paths: &Paths) -> Result<Self, Error> {
        let found = match paths.settings() {
            Some(_) => Settings::load(paths)?.metrics,
            None => NodeConfig::load_stored(paths)?.metrics,
        };
        Ok(found.unwrap_or_default())
    }

    /// Returns the file that holds these settings.
    pub fn file(paths: &Paths) -> PathBuf {
        paths.settings().unwrap_or_else(|| paths.config())
    }
}

/// Shared disks initialized by Debian's `sbd`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SbdConfig {
    /// One to three disks, by stable path: `/dev/disk/by-id/...`.
    pub devices: Vec<PathBuf>,
}

/// The watchdog configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watchdog {
    /// A watchdog's character device, such as `/dev/watchdog`.
    pub device: PathBuf,
    /// Time without a keepalive after which the watchdog resets the node.
    #[serde(default = "default_watchdog_timeout")]
    pub timeout: String,
}

impl Watchdog {
    /// Returns the timeout in milliseconds, at least one second.
    ///
    /// # Errors
    /// Fails if the timeout is not a valid time span.
    pub fn timeout_ms(&self) -> Result<u64, crate::terms::span::InvalidTimeSpan> {
        Ok(crate::terms::span::parse_ms(&self.timeout)?.max(1_000))
    }
}

fn default_watchdog_timeout() -> String {
    "5s".into()
}

/// The timing profile, which selects all timeouts at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Profile {
    /// For machines and networks without latency spikes.
    Fast,
    /// Safe on loaded virtual machines.
    #[default]
    Normal,
    /// For distant sites.
    Wan,
}

fn default_admin_group() -> String {
    ADMIN_GROUP.into()
}

impl NodeConfig {
    /// Loads the configuration and applies the administrator's settings.
    ///
    /// # Errors
    /// Fails if the node has not joined, or a file is invalid and no daemon has saved a good
    /// version of it.
    pub fn load(paths: &Paths) -> Result<Self, Error> {
        if !paths.config().exists() {
            return Err(crate::raft::Error::NotJoined.into());
        }
        let config: Self = settings_files::load(paths, &paths.config())?;
        Ok(config.with_settings(Settings::load_or_last_good(paths)?))
    }

    /// Loads the configuration as stored in the data directory.
    pub fn load_stored(paths: &Paths) -> Result<Self, Error> {
        let path = paths.config();
        if !path.exists() {
            return Err(crate::raft::Error::NotJoined.into());
        }
        let config: Self = load_toml(&path)?;
        match sbd_problem(config.sbd.as_ref(), config.watchdog.as_ref()) {
            None => Ok(config),
            Some(detail) => Err(Error::Config {
                path: path.display().to_string(),
                detail: detail.into(),
            }),
        }
    }

    fn with_settings(self, set: Settings) -> Self {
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

    /// Stores new peer addresses and resets the lease addresses to match.
    ///
    /// # Errors
    /// Fails if the configuration cannot be written.
    pub fn move_to(addresses: &[SocketAddr], paths: &Paths) -> Result<(), Error> {
        let moved = Self {
            addresses: addresses.to_vec(),
            lease_addresses: Vec::new(),
            ..Self::load_stored(paths)?
        };
        moved.save(paths)
    }

    /// Writes the configuration, which marks the node as a cluster member.
    pub fn save(&self, paths: &Paths) -> Result<(), Error> {
        let text = toml::to_string_pretty(self).map_err(|e| Error::Config {
            path: paths.config().display().to_string(),
            detail: e.to_string(),
        })?;
        write_private_file(&paths.config(), &text)?;
        settings_files::refresh_node_config(paths)
    }

    /// Returns the identity that the data directory must match.
    pub fn identity(&self) -> Identity {
        Identity {
            cluster: self.cluster,
            node: self.node,
            incarnation: self.incarnation,
            founder: self.founder,
        }
    }

    /// Returns the listen addresses for leases.
    pub fn leases(&self) -> Vec<SocketAddr> {
        if self.lease_addresses.is_empty() {
            self.addresses.iter().copied().map(lease_address).collect()
        } else {
            self.lease_addresses.clone()
        }
    }
}

/// Stores the names of the cluster and of this node.
///
/// # Errors
/// Fails if the configuration cannot be written.
pub fn store_names(paths: &Paths, cluster: &str, node: &NodeName) -> Result<(), Error> {
    let renamed = NodeConfig {
        cluster_name: cluster.into(),
        name: node.clone(),
        ..NodeConfig::load_stored(paths)?
    };
    renamed.save(paths)
}

/// Returns the problem with an invalid SBD configuration.
pub(super) fn sbd_problem(
    sbd: Option<&SbdConfig>,
    watchdog: Option<&Watchdog>,
) -> Option<&'static str> {
    let devices = &sbd?.devices;
    let mut different = devices.clone();
    different.sort();
    different.dedup();
    if !(1..=3).contains(&devices.len()) || different.len() < devices.len() {
        return Some(
            "[sbd] requires one, two or three different disks: devices = \
             [\"/dev/disk/by-id/...\"]",
        );
    }
    watchdog.is_none().then_some(
        "[sbd] requires a [watchdog], which resets this node when its disks and peers are \
         unreachable: add a [watchdog] section with device = \"/dev/watchdog\"",
    )
}

/// Parses an address with an optional port.
///
/// # Errors
/// Describes the accepted formats.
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
        digits => digits.parse().ok(),
    };
    let ip = nss::addresses(parts.0)
        .ok()
        .and_then(|all| all.first().copied());
    let found = ip.zip(port).map(|(ip, port)| SocketAddr::new(ip, port));
    found.ok_or_else(|| Error::Refused {
        exit: CrmExit::NO_HOST,
        message: format!(
            "`{text}` is not an address or a known host name: use a form such as 192.0.2.11, \
             192.0.2.11:5405 or [2001:db8::1]:5405"
        ),
    })
}

/// Returns the lease address for a peer address: the same IP address with the next port.
pub fn lease_address(mut peer: SocketAddr) -> SocketAddr {
    peer.set_port(peer.port().saturating_add(1));
    peer
}

/// Loads a TOML settings file. Unknown settings, such as those of a newer release, only cause a
/// warning.
pub(super) fn load_toml<T: DeserializeOwned>(path: &Path) -> Result<T, Error> {
    let bytes = std::fs::read(path).map_err(|e| file_error("read", path, &e))?;
    let (settings, warnings) = parse_toml(path, &decode_toml(path, &bytes)?)?;
    for warning in warnings {
        tracing::warn!(path = %path.display(), "{warning}");
    }
    Ok(settings)
}

/// Decodes a settings file. Only its comments may have undecodable bytes.
pub(super) fn decode_toml(path: &Path, bytes: &[u8]) -> Result<String, Error> {
    let invalid = |detail| Error::Config {
        path: path.display().to_string(),
        detail,
    };
    let DecodedFile { text, is_lossy } =
        encoding::read(bytes).map_err(|e| invalid(e.to_string()))?;
    // A character is in a comment if the settings do not depend on it. Invalid syntax is reported
    // when the text is parsed.
    if is_lossy && let Ok(settings) = text.parse::<toml::Table>() {
        for (at, replaced) in text.match_indices(REPLACEMENT) {
            let without = [&text[..at], &text[at + replaced.len()..]].concat();
            if without.parse::<toml::Table>().ok().as_ref() != Some(&settings) {
                let line = encoding::line_at(&text, at);
                return Err(invalid(format!("line {line}: {UNDECODABLE}")));
            }
        }
    }
    Ok(text.into_owned())
}

/// Parses the text of a settings file. Also returns a warning for each unknown setting.
pub(super) fn parse_toml<T: DeserializeOwned>(
    path: &Path,
    text: &str,
) -> Result<(T, Vec<String>), Error> {
    let bad = |e: toml::de::Error| Error::Config {
        path: path.display().to_string(),
        detail: e.to_string().trim().into(),
    };
    let mut warnings = Vec::new();
    let settings = toml::Deserializer::parse(text).map_err(bad)?;
    let parsed = serde_ignored::deserialize(settings, |name| {
        let (path, name) = (path.display(), setting_name(&name));
        warnings.push(format!(
            "{path}: `{name}` is not a setting of this release and is ignored"
        ));
    });
    Ok((parsed.map_err(bad)?, warnings))
}

/// Returns a setting's dotted key. `Path` itself prints an optional table as an extra `?` component.
fn setting_name(path: &serde_ignored::Path<'_>) -> String {
    path.to_string().replace("?.", "")
}

/// Reads a text file.
pub fn read_text_file(path: &Path) -> Result<String, Error> {
    std::fs::read_to_string(path).map_err(|e| file_error("read", path, &e))
}

/// Atomically replaces a file. The new file is private and is synced before the rename.
pub fn write_private_file(path: &Path, text: &str) -> Result<(), Error> {
    files::replace(path, text.as_bytes()).map_err(|e| file_error("write", path, &e))
}

/// Creates the data directory. Other users cannot list it, but agents running as another user can
/// traverse it to reach their tools.
pub fn create_data_dir(dir: &Path) -> Result<(), Error> {
    let created = DirBuilder::new().recursive(true).mode(0o711).create(dir);
    created.map_err(|e| file_error("create", dir, &e))
}

/// Describes a failed operation on a file.
pub fn file_error(action: &'static str, path: &Path, e: &std::io::Error) -> Error {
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
    fn only_comments_may_have_undecodable_bytes() {
        let decode = |bytes: &[u8]| decode_toml(Path::new("f"), bytes).map_err(|e| e.to_string());
        assert!(decode(b"# caf\xe9\nprofile = 'wan' # \xfc\n").is_ok());
        assert_eq!(decode(b"\xef\xbb\xbfa = 1").as_deref(), Ok("a = 1"));
        let error = decode(b"# \xe9\na = '''\n# caf\xe9'''").unwrap_err();
        assert!(error.contains("line 3: "), "{error}");
    }

    #[test]
    fn misplaced_setting_is_named_by_its_key() {
        let text = toml::Deserializer::parse("[metrics]\nprofile = \"fast\"\n").unwrap();
        let mut unknown = Vec::new();
        let _: Settings =
            serde_ignored::deserialize(text, |name| unknown.push(setting_name(&name))).unwrap();
        assert_eq!(unknown, ["metrics.profile"]);
    }

    /// Returns settings in which every key is set. Keys that have a default are set to that
    /// default.
    fn every_setting() -> Settings {
        Settings {
            profile: Some(Profile::default()),
            admin_group: Some(default_admin_group()),
            watchdog: Some(Watchdog {
                device: "unset".into(),
                timeout: default_watchdog_timeout(),
            }),
            sbd: Some(SbdConfig {
                devices: vec!["unset".into()],
            }),
            metrics: Some(MetricsSettings::default()),
            web: Some(WebSettings {
                from: Some(vec!["unset".into()]),
                listen: Some("unset".into()),
                names: vec!["unset".into()],
                certificate: Some("unset".into()),
                key: Some("unset".into()),
                clusters: vec![crate::rpc::LinkedCluster {
                    name: "unset".into(),
                    addresses: vec!["unset".into()],
                    token_file: "unset".into(),
                }],
            }),
            web_proxy: Some(ProxySettings {
                from: vec!["unset".into()],
                secret_file: "unset".into(),
            }),
        }
    }

    /// The man page must be complete, because the settings reference is generated from it.
    #[test]
    fn man_page_is_a_complete_reference_of_keys_and_defaults() {
        let settings = every_setting();
        // Serialization omits a key that is `None` or an empty list.
        let debug = format!("{settings:?}");
        assert!(!debug.contains("None") && !debug.contains("[]"), "{debug}");
        let man_page = include_str!("../../cli/man/systole.toml.5").replace("\\-", "-");
        let mut sections = man_page.split("\n.SS ");
        let mut section = sections.next().expect("the top-level keys");
        let text = toml::to_string(&settings).expect("settings are TOML");
        let mut keys = 0;
        for line in text.lines().filter(|line| !line.is_empty()) {
            let Some((key, value)) = line.split_once(" = ") else {
                let found = sections.clone().find(|it| it.starts_with(line));
                section = found.unwrap_or_else(|| panic!("systole.toml(5) lacks {line}"));
                continue;
            };
            let mut entries = section.split("\n.TP\n.B ");
            let entry = entries.find(|entry| entry.lines().next() == Some(key));
            let entry = entry.unwrap_or_else(|| panic!("systole.toml(5) lacks the key {key}"));
            assert!(
                value.contains("unset") || entry.contains(&format!("Default: \\fB{value}\\fR")),
                "systole.toml(5) lacks the default {line}"
            );
            keys += 1;
        }
        let documented = man_page.matches("\n.TP\n").count();
        assert_eq!(documented, keys, "systole.toml(5) has an unknown key");
    }

    #[test]
    fn administrator_settings_override_node_toml() {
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
        assert_eq!(stored.clone().with_settings(none), stored);
        let config = stored.with_settings(set);
        assert_eq!(
            (config.profile, config.admin_group.as_str()),
            (Profile::Wan, "wheel")
        );
        assert_eq!(config.watchdog.expect("one is set").timeout, "5s");
        assert_eq!(Paths::new(None).settings(), Some(SETTINGS_FILE.into()));
        assert_eq!(Paths::new(Some("/tmp/n1".into())).settings(), None);
        // The guard is started with the explicit path, and must see the watchdog setting.
        let named = Paths::new(Some("/var/lib/systole".into()));
        assert_eq!(named.settings(), Some(SETTINGS_FILE.into()));
        // Nodes on the same machine must not share agent state.
        let own = Paths::new(Some("/tmp/n1".into())).agent_state();
        assert_eq!(own, Path::new("/tmp/n1/run/rsctmp"));
    }

    #[test]
    fn unknown_settings_do_not_prevent_startup() {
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
        let error = NodeConfig::load(&paths)
            .expect_err("the node id is not a number")
            .to_string();
        assert!(
            error.contains("node.toml") && error.contains("node = 'x'"),
            "{error}"
        );
    }

    #[test]
    fn sbd_requires_a_watchdog() {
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
        for (more, hint) in [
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
                why.contains("node.toml") && why.contains(hint),
                "{more}: {why}"
            );
        }
    }
}
