//! The first data directory: a new one, or that of a Debian cluster.

use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;

use systole_host::process::ProcessSpec;

use crate::cluster::Cluster;
use crate::debian::{self, DebianCluster};
use crate::params::Params;
use crate::record::Holding;
use crate::server::{Server, run, version_of};
use crate::state::{Marker, Phase, remove_dir, rename};
use crate::{Context, Result};

const MIN_VERSION: u32 = 15;
/// The certificate with which Debian's own clusters encrypt connections.
const CERTIFICATE: &str = "/etc/ssl/certs/ssl-cert-snakeoil.pem";
const KEY: &str = "/etc/ssl/private/ssl-cert-snakeoil.key";

fn adopted_name<'p>(params: &'p Params, node: &str) -> Option<&'p str> {
    params
        .adopt
        .as_ref()
        .filter(|it| it.node == node)
        .map(|it| it.cluster.as_str())
}

fn find(name: &str) -> Result<DebianCluster> {
    let found = debian::clusters()?.into_iter().find(|it| it.name == name);
    found.ok_or(format!(
        "there is no cluster {name} to adopt; see pg_lsclusters"
    ))
}

/// Checks that a node without a copy can get one. Returns the empty clusters that are in the way.
pub(crate) fn check_host(server: &Server, node: &str) -> Result<Vec<DebianCluster>> {
    let (params, adopted) = (&server.params, adopted_name(&server.params, node));
    let data = params.paths.data();
    if fs::read_dir(&data).is_ok_and(|mut it| it.next().is_some()) {
        return Err(format!(
            "{} was not created by Systole; move it away, or choose another directory",
            data.display()
        ));
    }
    if version_of(&params.paths.home).is_some() {
        return Err(format!(
            "{} is a data directory; adopt it, or choose another directory",
            params.paths.home.display()
        ));
    }
    let mut rivals = debian::clusters()?;
    rivals
        .retain(|it| it.port == params.port && it.is_in_use() && Some(it.name.as_str()) != adopted);
    match rivals.iter().find(|it| !it.is_empty()) {
        Some(DebianCluster { name, port, .. }) => Err(format!(
            "{name} has data on port {port}; use --adopt {name} there, or --port, or stop it and write \
             manual into /etc/postgresql/{name}/start.conf"
        )),
        None => Ok(rivals),
    }
}

/// Checks the cluster that this node is to adopt, if any.
pub(crate) fn check_adoption(server: &Server, node: &str) -> Result<Option<DebianCluster>> {
    let Some(name) = adopted_name(&server.params, node) else {
        return Ok(None);
    };
    let (cluster, home) = (find(name)?, &server.params.paths.home);
    let version = version_of(&cluster.data).and_then(|it| it.parse::<u32>().ok());
    let server = Server::new(server.params.clone(), version_of(&cluster.data).as_deref())?;
    let device = |path: &Path| {
        path.ancestors()
            .find_map(|it| fs::metadata(it).ok())
            .map(|it| it.dev())
    };
    let has_tablespaces =
        fs::read_dir(cluster.data.join("pg_tblspc")).is_ok_and(|mut it| it.next().is_some());
    let obstacle = if version.is_none_or(|it| it < MIN_VERSION) {
        format!("it is not a data directory of PostgreSQL {MIN_VERSION} or later")
    } else if cluster.data.is_symlink() {
        format!("{} is a symbolic link", cluster.data.display())
    } else if cluster.data.join("standby.signal").exists() {
        "it is a standby; adopt its primary".into()
    } else if cluster.port != server.params.port {
        format!("it has another port; add --port {}", cluster.port)
    } else if has_tablespaces {
        "it has tablespaces, which the agent cannot copy again".into()
    } else if server
        .control_data(&cluster.data)?
        .get("wal_level setting")
        .is_some_and(|it| it == "minimal")
    {
        "it has wal_level=minimal; set replica, and restart it".into()
    } else if [Some(home.as_path()), cluster.data.parent()]
        .iter()
        .any(|it| it.and_then(device) != device(&cluster.data))
    {
        format!(
            "{} cannot be renamed into {}; choose a --directory on its file system",
            cluster.data.display(),
            home.display()
        )
    } else {
        return Ok(Some(cluster));
    };
    Err(format!("cannot adopt {name}: {obstacle}"))
}

/// Checks that this node, which has no data, may begin the database.
pub(crate) fn check_creator(params: &Params, cluster: &Cluster) -> Result<()> {
    if let Some(record) = &cluster.record {
        return Err(format!(
            "has no copy, and waits for a primary; the last one was {}",
            record.primary
        ));
    }
    let mut others = cluster.reports.iter().filter(|it| *it.0 != cluster.me.name);
    if let Some((node, _)) = others.find(|it| it.1.holding != Holding::Nothing) {
        return Err(format!("has no copy, and waits for the one on {node}"));
    }
    match params
        .adopt
        .as_ref()
        .filter(|it| it.node != cluster.me.name)
    {
        Some(it) => Err(format!("waits for {} to adopt {}", it.node, it.cluster)),
        None => Ok(()),
    }
}

pub(crate) fn create(server: &Server, node: &str) -> Result<()> {
    let paths = &server.params.paths;
    let adopted = check_adoption(server, node)?;
    let source = adopted
        .as_ref()
        .map_or(paths.incoming(), |it| it.data.clone());
    match &adopted {
        Some(cluster) => {
            // Copies then carry the configuration to the standbys.
            let copy = ProcessSpec::new("/bin/cp")
                .arg("--recursive")
                .arg("--dereference");
            run(copy.arg(cluster.config_dir().join(".")).arg(&source))?;
            cluster.retire("disabled")?;
        }
        None => initialize(server)?,
    }
    Marker::store(paths, 0, Phase::Standby)?;
    rename(&source, &paths.data())?;
    match adopted {
        // For backup scripts and Debian's tools.
        Some(_) => {
            symlink(paths.data(), &source).context(format_args!("link {}", source.display()))
        }
        None => Ok(()),
    }
}

fn initialize(server: &Server) -> Result<()> {
    let incoming = server.params.paths.incoming();
    remove_dir(&incoming)?;
    let spec = server
        .command("initdb")
        .arg("--data-checksums")
        .arg("--auth-local=peer")
        .arg("--auth-host=scram-sha-256");
    run(spec.arg("-D").arg(&incoming))?;
    if version_of(&incoming).and_then(|it| it.parse::<u32>().ok()) < Some(MIN_VERSION) {
        return Err(format!("the agent needs PostgreSQL {MIN_VERSION} or later"));
    }
    if fs::File::open(KEY).is_err() {
        return Ok(());
    }
    let path = incoming.join("postgresql.conf");
    let text = fs::read_to_string(&path).context(format_args!("read {}", path.display()))?;
    let tls = format!("ssl = on\nssl_cert_file = '{CERTIFICATE}'\nssl_key_file = '{KEY}'\n");
    crate::state::write_if_changed(&path, &(text + &tls)).map(drop)
}
