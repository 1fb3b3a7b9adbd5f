//! The clusters that Debian's package has created, one of which usually listens on the default port.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use systole_host::process::ProcessSpec;

use crate::server::run;
use crate::{Context, Result, account};

const LIST: &str = "/usr/bin/pg_lsclusters";
/// PostgreSQL numbers the objects that users create from here.
const FIRST_USER_OID: u32 = 16_384;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DebianCluster {
    /// `VERSION/NAME`.
    pub(crate) name: String,
    pub(crate) port: u16,
    pub(crate) is_online: bool,
    pub(crate) data: PathBuf,
}

fn tool(path: &str) -> ProcessSpec {
    ProcessSpec::new(path)
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
        .timeout(Duration::from_secs(120))
}

/// Returns none on other distributions.
pub(crate) fn clusters() -> Result<Vec<DebianCluster>> {
    if !Path::new(LIST).exists() {
        return Ok(Vec::new());
    }
    let parse = |line: &str| match Vec::from_iter(line.split_whitespace())[..] {
        [version, name, port, status, _, data, ..] => Some(DebianCluster {
            name: format!("{version}/{name}"),
            port: port.parse().ok()?,
            is_online: status.starts_with("online"),
            data: data.into(),
        }),
        _ => None,
    };
    Ok(run(tool(LIST).arg("--no-header"))?
        .lines()
        .filter_map(parse)
        .collect())
}

impl DebianCluster {
    pub(crate) fn config_dir(&self) -> PathBuf {
        Path::new("/etc/postgresql").join(&self.name)
    }

    /// Whether it runs, or would at the next boot.
    pub(crate) fn is_in_use(&self) -> bool {
        let mode = fs::read_to_string(self.config_dir().join("start.conf")).unwrap_or_default();
        let is_off = |line: &str| line.starts_with("manual") || line.starts_with("disabled");
        self.is_online || !mode.lines().any(is_off)
    }

    /// Whether it has no database or table of a user.
    pub(crate) fn is_empty(&self) -> bool {
        fn has_user_object(dir: &Path) -> bool {
            let is_own = |entry: fs::DirEntry| {
                let oid = entry
                    .file_name()
                    .to_str()
                    .and_then(|it| it.parse::<u32>().ok());
                oid.is_some_and(|it| it >= FIRST_USER_OID)
                    || (entry.path().is_dir() && has_user_object(&entry.path()))
            };
            fs::read_dir(dir).map_or(true, |entries| entries.flatten().any(is_own))
        }
        !has_user_object(&self.data.join("base")) && !has_user_object(&self.data.join("pg_tblspc"))
    }

    /// Stops it for good. `mode` is `manual`, or `disabled` if Debian's tools must not start it either.
    pub(crate) fn retire(&self, mode: &str) -> Result<()> {
        if self.is_online {
            let (version, name) = self.name.split_once('/').unwrap_or_default();
            account::as_root(|| {
                run(tool("/usr/bin/pg_ctlcluster")
                    .arg(version)
                    .arg(name)
                    .arg("stop"))
            })?;
        }
        let path = self.config_dir().join("start.conf");
        fs::write(
            &path,
            format!("# Systole runs PostgreSQL on this port.\n{mode}\n"),
        )
        .context(format_args!("write {}", path.display()))?;
        if Path::new("/run/systemd/system").exists() {
            // A generator has made postgresql.service want the cluster, so a package upgrade would start it.
            account::as_root(|| run(tool("/bin/systemctl").arg("daemon-reload")))?;
        }
        Ok(())
    }
}
