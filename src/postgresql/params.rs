//! The agent's parameters, and the paths that follow from them.

use std::path::PathBuf;

use ipnetwork::IpNetwork;
use systole_host::ocf::{self, Env, OcfMetadata, parameter};

use crate::{Result, config};

pub(crate) const DEFAULT_PORT: u16 = 5432;
pub(crate) const SOCKET_DIR: &str = "/run/postgresql";
/// The internal action that rewinds or copies a standby.
pub(crate) const REBUILD_ACTION: &str = "rebuild";

pub(crate) const METADATA: OcfMetadata = OcfMetadata {
    name: "postgresql",
    short: "Replicated PostgreSQL that repairs its standbys",
    long: "Runs PostgreSQL 15 or later with synchronous replication, as a promotable clone with notify=true. \
        It creates or adopts the database, copies and rewinds standbys, and promotes only a standby that has \
        every acknowledged commit. crm service add --postgresql writes the configuration.",
    parameters: &[
        parameter(
            "password",
            "string",
            None,
            "Password for replication",
            "The password of the role systole_replication, which the agent creates.",
        )
        .required()
        .reloadable(),
        parameter("port", "integer", Some("5432"), "TCP port", "The port on which all nodes listen.").unique(),
        parameter(
            "directory",
            "string",
            None,
            "Directory of the database",
            "Holds the data directory, new copies and discarded data. Default: /var/lib/postgresql/RESOURCE.",
        )
        .unique(),
        parameter(
            "clients",
            "string",
            None,
            "Networks of the clients",
            "Networks from which any role may log in with its password, separated by spaces; samenet stands for \
             those of the node. They come after the rules of pg_hba.conf in the data directory.",
        )
        .reloadable(),
        parameter(
            "settings",
            "string",
            None,
            "PostgreSQL settings for all nodes",
            "NAME=VALUE pairs, separated by semicolons. They override postgresql.conf in the data directory.",
        )
        .reloadable(),
        parameter(
            "adopt",
            "string",
            None,
            "Debian cluster to adopt",
            "NODE:VERSION/NAME, such as host1:15/main. That cluster becomes the first primary. It is ignored \
             once the database exists.",
        )
        .reloadable(),
        parameter(
            "bindir",
            "string",
            None,
            "Directory of PostgreSQL's programs",
            "Default: /usr/lib/postgresql/VERSION/bin, with the database's version or else the newest.",
        ),
    ],
    actions: &[
        ("start", r#"timeout="60s""#),
        ("stop", r#"timeout="30s""#),
        ("promote", r#"timeout="300s""#),
        ("demote", r#"timeout="600s""#),
        ("notify", r#"timeout="30s""#),
        ("monitor", r#"timeout="60s" interval="2s" role="Promoted""#),
        ("monitor", r#"timeout="60s" interval="3s" role="Unpromoted""#),
        ("reload-agent", r#"timeout="60s""#),
        ("validate-all", r#"timeout="20s""#),
        ("meta-data", r#"timeout="5s""#),
    ],
    own: &[REBUILD_ACTION],
};

/// The files of one resource on this node.
#[derive(Debug, Clone)]
pub(crate) struct Paths {
    /// What outlives a reboot.
    pub(crate) home: PathBuf,
    /// What is generated. It is in memory, so a full disk does not keep the agent from reconfiguring the server.
    pub(crate) run: PathBuf,
    pub(crate) log: PathBuf,
}

impl Paths {
    /// Never fails, so that a probe and a stop work with invalid parameters.
    pub(crate) fn new(env: &Env) -> Self {
        let id = ocf::resource(env);
        let default = format!("/var/lib/postgresql/{id}");
        Self {
            home: ocf::param(env, "directory").unwrap_or(&default).into(),
            run: format!("{SOCKET_DIR}/systole-{id}").into(),
            log: format!("/var/log/postgresql/systole-{id}.log").into(),
        }
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.home.join("data")
    }

    /// An unfinished data directory.
    pub(crate) fn incoming(&self) -> PathBuf {
        self.home.join("incoming")
    }

    pub(crate) fn discarded(&self) -> PathBuf {
        self.home.join("discarded")
    }

    pub(crate) fn config(&self) -> PathBuf {
        self.run.join("postgresql.conf")
    }

    pub(crate) fn external_pid_file(&self) -> PathBuf {
        self.run.join("postmaster.pid")
    }

    pub(crate) fn hba(&self) -> PathBuf {
        self.run.join("pg_hba.conf")
    }

    pub(crate) fn passfile(&self) -> PathBuf {
        self.run.join("pgpass")
    }
}

/// A Debian cluster on one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Adoption {
    pub(crate) node: String,
    /// `VERSION/NAME`.
    pub(crate) cluster: String,
}

#[derive(Debug, Clone)]
pub(crate) struct Params {
    pub(crate) paths: Paths,
    pub(crate) password: String,
    pub(crate) port: u16,
    pub(crate) clients: Vec<String>,
    pub(crate) settings: Vec<(String, String)>,
    pub(crate) adopt: Option<Adoption>,
    pub(crate) bindir: Option<PathBuf>,
}

impl Params {
    pub(crate) fn parse(env: &Env) -> Result<Self> {
        let get = |name| ocf::param(env, name);
        for name in ["password", "directory", "bindir"] {
            if get(name).is_some_and(|it| it.contains(char::is_control)) {
                return Err(format!("parameter {name} has a control character"));
            }
        }
        for name in ["directory", "bindir"] {
            if let Some(path) = get(name).filter(|it| !it.starts_with('/')) {
                return Err(format!(
                    "parameter {name}: '{path}' is not an absolute path"
                ));
            }
        }
        let port = |text: &str| {
            let port = text.parse().ok().filter(|it| *it >= 1024);
            port.ok_or(format!(
                "parameter port: '{text}' is not between 1024 and 65535"
            ))
        };
        Ok(Self {
            paths: Paths::new(env),
            password: get("password")
                .ok_or("parameter password is missing")?
                .into(),
            port: get("port").map_or(Ok(DEFAULT_PORT), port)?,
            clients: parse_clients(get("clients").unwrap_or_default())?,
            settings: parse_settings(get("settings").unwrap_or_default())?,
            adopt: get("adopt").map(parse_adoption).transpose()?,
            bindir: get("bindir").map(PathBuf::from),
        })
    }
}

fn parse_clients(text: &str) -> Result<Vec<String>> {
    let words = text.split([' ', ',']).filter(|it| !it.is_empty());
    let network = |word: &str| match word.parse::<IpNetwork>() {
        Ok(network) => Ok(network.to_string()),
        Err(_) if ["samenet", "all"].contains(&word) => Ok(word.to_owned()),
        Err(_) => Err(format!(
            "parameter clients: '{word}' is not a network such as 192.0.2.0/24"
        )),
    };
    words.map(network).collect()
}

fn parse_settings(text: &str) -> Result<Vec<(String, String)>> {
    let pairs = text
        .split([';', '\n'])
        .map(str::trim)
        .filter(|it| !it.is_empty());
    let is_name = |it: &str| {
        !it.is_empty()
            && it
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "_.".contains(c))
    };
    let setting = |pair: &str| {
        let parts = pair.split_once('=').filter(|it| is_name(it.0.trim()));
        let (name, value) =
            parts.ok_or(format!("parameter settings: '{pair}' is not NAME=VALUE"))?;
        let (name, value) = (name.trim().to_ascii_lowercase(), value.trim());
        if config::is_managed(&name) || name.starts_with("include") {
            return Err(format!("parameter settings: {name} is set by the agent"));
        }
        let unquoted = value
            .strip_prefix('\'')
            .and_then(|it| it.strip_suffix('\''));
        Ok((name, unquoted.unwrap_or(value).to_owned()))
    };
    pairs.map(setting).collect()
}

fn parse_adoption(text: &str) -> Result<Adoption> {
    let parts = text.split_once(':').filter(|it| it.1.contains('/'));
    let (node, cluster) = parts.ok_or(format!(
        "parameter adopt: '{text}' is not of the form host1:15/main"
    ))?;
    Ok(Adoption {
        node: node.into(),
        cluster: cluster.into(),
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn parse(pairs: &[(&str, &str)]) -> Result<Params> {
        let all = [("password", "x")].into_iter().chain(pairs.iter().copied());
        Params::parse(
            &all.map(|(name, value)| (format!("OCF_RESKEY_{name}"), value.into()))
                .collect(),
        )
    }

    #[test]
    fn settings_are_read_as_people_type_them() {
        let params = parse(&[("settings", " Work_Mem = 8MB;search_path='a, b';")]).unwrap();
        let expected = [("work_mem", "8MB"), ("search_path", "a, b")];
        assert_eq!(
            params.settings,
            expected.map(|it| (it.0.to_owned(), it.1.to_owned()))
        );
    }

    #[test]
    fn mistakes_are_named() {
        for (name, value, expected) in [
            ("port", "80", "between 1024"),
            ("directory", "db", "not an absolute path"),
            ("clients", "192.0.2.0/24 trust", "'trust' is not a network"),
            ("settings", "work_mem 8MB", "not NAME=VALUE"),
            ("settings", "synchronous_standby_names=", "set by the agent"),
            ("adopt", "15/main", "host1:15/main"),
            ("password", "a\nb", "control character"),
        ] {
            let message = parse(&[(name, value)]).unwrap_err();
            assert!(message.contains(expected), "{message}");
        }
    }
}
