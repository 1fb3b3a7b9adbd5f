//! The OCF actions.

use std::fs;
use std::time::Duration;

use systole_admin::analysis::service::ReplicaRole;
use systole_core::terms::OcfExit;
use systole_host::ocf::{self, Env, OcfError};
use systole_host::process::{ProcessSpec, nss};

use crate::clean_stop;
use crate::config::Upstream;
use crate::instance::{Instance, describe_exit, score};
use crate::params::{Params, Paths, REBUILD_ACTION, SOCKET_DIR};
use crate::server::{self, Server};
use crate::state::{self, Marker, Phase, Runtime};
use crate::{Context, Result, account, cluster, creation, primary, promotion, rebuild, standby};

/// How long a primary's shutdown may take apart from its checkpoint, without which unlogged tables are lost.
const SHUTDOWN_PATIENCE: Duration = Duration::from_secs(22);

pub(crate) fn run(action: &str, env: &Env) -> std::result::Result<OcfExit, OcfError> {
    let (id, paths) = (ocf::resource(env), Paths::new(env));
    let limit = ocf::action_timeout(env)
        .saturating_sub(Duration::from_secs(8))
        .max(Duration::from_secs(1));
    let is_active = Runtime::path(&paths).exists() || server::postmaster(&paths).is_some();
    match action {
        "stop" | "notify" | "reload-agent" if !is_active => return Ok(OcfExit::OK),
        "monitor" | "promote" | "demote" if !is_active => return Ok(OcfExit::NOT_RUNNING),
        _ => {}
    }
    let not_installed = |cause| OcfError::new(OcfExit::NOT_INSTALLED, cause);
    let user = account::find().map_err(not_installed)?;
    let params = Params::parse(env).map_err(OcfError::config);
    if action == "start" && params.is_ok() {
        create_directories(&paths, &user).map_err(OcfError::error)?;
    }
    account::switch_to(&user).map_err(OcfError::error)?;
    let done = match action {
        "stop" => stop(id, (&paths, params.ok()), limit),
        "demote" => demote(id, (&paths, params.ok()), limit),
        "monitor" => return monitor(env, &paths, params.ok()),
        "validate-all" => return validate(env, params?),
        REBUILD_ACTION => rebuild::main(env, params?),
        "start" => {
            // The setting may be valid on other nodes, whose servers a configuration error would stop.
            validate(env, params.clone()?).map_err(|it| not_installed(it.reason))?;
            start(id, params?)
        }
        "promote" => promote(id, params?, limit),
        // What these two leave undone, the next monitor does.
        "notify" => notify(env, params?).or(Ok(())),
        _ => reconcile(id, params?).or(Ok(())),
    };
    done.map(|()| OcfExit::OK).map_err(OcfError::error)
}

/// Creates the directories that `postgres` cannot. It creates the others itself.
fn create_directories(paths: &Paths, user: &nss::User) -> Result<()> {
    let home = Some(paths.home.as_path()).filter(|it| !it.starts_with(&user.home));
    let shared = [Some(SOCKET_DIR.as_ref()), paths.log.parent()]
        .into_iter()
        .flatten();
    for (path, mode) in shared
        .filter(|it| !it.exists())
        .map(|it| (it, "755"))
        .chain(home.map(|it| (it, "700")))
    {
        let is_used = fs::read_dir(path)
            .is_ok_and(|mut all| all.any(|it| it.is_ok_and(|it| it.file_name() != "lost+found")));
        if !is_used && !path.is_symlink() {
            let spec = ProcessSpec::new("/usr/bin/install")
                .arg("-d")
                .arg("-m")
                .arg(mode);
            server::run(
                spec.arg("-o")
                    .arg(user.uid.to_string())
                    .arg("-g")
                    .arg(user.gid.to_string())
                    .arg(path),
            )?;
        }
    }
    Ok(())
}

fn validate(env: &Env, params: Params) -> std::result::Result<OcfExit, OcfError> {
    let here = |cause| OcfError::new(OcfExit::NOT_INSTALLED, cause);
    let server = Server::new(params, None).map_err(here)?;
    if !server.params.settings.is_empty() {
        let check = server
            .command("postgres")
            .arg("-C")
            .arg("port")
            .arg("--config-file=/dev/null")
            .arg("--data-directory=/")
            .arg("--hba-file=/dev/null")
            .arg("--ident-file=/dev/null");
        let check = (server.params.settings.iter()).fold(check, |spec, (name, value)| {
            spec.arg(format!("--{name}={value}"))
        });
        server::run(check).map_err(|cause| match server::fatal_message(&cause) {
            Some(message) => OcfError::config(format!("parameter settings: {message}")),
            None => here(cause),
        })?;
        server.check_libraries().map_err(here)?;
    }
    if Marker::load(&server.params.paths)
        .map_err(OcfError::error)?
        .is_none()
    {
        let cluster = cluster::Cluster::read(ocf::resource(env)).ok();
        let node = cluster.as_ref().map_or("", |it| &it.me.name);
        if cluster.as_ref().is_some_and(|it| it.record.is_none()) {
            creation::check_adoption(&server, node).map_err(here)?;
        }
        creation::check_host(&server, node).map_err(here)?;
    }
    Ok(OcfExit::OK)
}

fn start(id: &str, params: Params) -> Result<()> {
    let paths = &params.paths;
    for path in [&paths.home, &paths.run] {
        fs::create_dir_all(path).context(format_args!("create {}", path.display()))?;
    }
    if !Runtime::path(paths).exists() {
        // A server that was started by hand has another configuration, and may be a primary.
        server::stop(paths, Duration::from_secs(20))?;
        state::store(&Runtime::path(paths), &Runtime::default())?;
    }
    reconcile(id, params)
}

/// Stops the server, so that a primary can resume without a recovery.
fn stop_server((paths, params): (&Paths, Option<Params>), limit: Duration) -> Result<()> {
    let runtime = state::load::<Runtime>(&Runtime::path(paths)).unwrap_or_default();
    let is_primary =
        runtime.is_some_and(|it| it.is_promoted) && server::postmaster(paths).is_some();
    let server = params
        .filter(|_| is_primary)
        .map(|it| Server::new(it, None));
    // A monitor has noted the run already, unless the promotion was interrupted.
    drop(server.map(|it| clean_stop::note_run(&it?)));
    match is_primary {
        true => server::stop_within(paths, limit.min(SHUTDOWN_PATIENCE), limit),
        false => server::stop(paths, limit),
    }
}

fn stop(id: &str, (paths, params): (&Paths, Option<Params>), limit: Duration) -> Result<()> {
    rebuild::kill(paths);
    stop_server((paths, params), limit)?;
    // The cluster deletes the attributes of a node that it has lost.
    drop(cluster::withdraw(id));
    state::remove_dir(&paths.run)
}

fn promote(id: &str, params: Params, limit: Duration) -> Result<()> {
    let mut instance = Instance::open(id, params)?;
    if !instance.runtime.is_promoted {
        promotion::promote(&mut instance, limit)?;
    }
    let status = instance.server.status(None)?;
    let report = primary::reconcile(&mut instance, &status);
    instance.cluster.publish(report)
}

/// Stops the server. It starts again as a standby when another node is to be promoted.
fn demote(id: &str, (paths, params): (&Paths, Option<Params>), limit: Duration) -> Result<()> {
    let announce = || {
        let mut instance = Instance::open(id, params.clone()?).ok()?;
        // The standbys must not take the end of their connection for a fault of their own.
        let own = instance
            .cluster
            .reports
            .get(&instance.cluster.me.name)
            .map_or(score::UNUSABLE, |it| it.score);
        instance
            .cluster
            .publish(instance.report(ReplicaRole::Waiting, own, "is demoted"))
            .ok()
    };
    announce();
    stop_server((paths, params), limit)?;
    fs::create_dir_all(&paths.run).context(format_args!("create {}", paths.run.display()))?;
    state::store(&Runtime::path(paths), &Runtime::default())
}

fn reconcile(id: &str, params: Params) -> Result<()> {
    let mut instance = Instance::open(id, params)?;
    let report = match instance.runtime.is_promoted {
        true => {
            let status = instance.server.status(None)?;
            primary::reconcile(&mut instance, &status)
        }
        false => standby::reconcile(&mut instance),
    };
    instance.cluster.publish(report)
}

fn notify(env: &Env, params: Params) -> Result<()> {
    let (id, meta) = (ocf::resource(env), |name| {
        ocf::param(env, name).unwrap_or_default()
    });
    let runtime: Runtime = state::load(&Runtime::path(&params.paths))?.unwrap_or_default();
    match (
        meta("CRM_meta_notify_type"),
        meta("CRM_meta_notify_operation"),
    ) {
        ("pre", "promote") if !runtime.is_promoted => prepare_for_election(
            Instance::open(id, params)?,
            meta("CRM_meta_notify_promote_uname"),
        ),
        ("post", "promote") if runtime.is_promoted => {
            primary::await_standby(&Instance::open(id, params.clone())?)?;
            reconcile(id, params)
        }
        ("post", "promote") => reconcile(id, params),
        ("post", "start" | "stop") if runtime.is_promoted => reconcile(id, params),
        _ => Ok(()),
    }
}

fn prepare_for_election(mut instance: Instance, candidate: &str) -> Result<()> {
    // If the same node is promoted again, its new timeline must not be followed before it is recorded.
    instance.follow(Upstream::None)?;
    // The election may need the answer of an instance that has just been demoted.
    let was_primary = instance
        .marker
        .as_ref()
        .is_some_and(|it| it.phase == Phase::Primary || it.run.is_some());
    let is_asked = was_primary && candidate.trim() != instance.cluster.me.name;
    match is_asked && !rebuild::is_running(instance.paths())? {
        true => instance.launch_standby(),
        false => Ok(()),
    }
}

fn monitor(
    env: &Env,
    paths: &Paths,
    params: Option<Params>,
) -> std::result::Result<OcfExit, OcfError> {
    let runtime: Option<Runtime> = state::load(&Runtime::path(paths)).map_err(OcfError::error)?;
    let failed = |cause: String| OcfError::new(OcfExit::FAILED_PROMOTED, cause);
    let is_running = server::postmaster(paths).is_some();
    let is_primary = is_running && !server::is_standby(paths);
    let is_managed =
        ocf::parse_bool("is-managed", ocf::param(env, "CRM_meta_is_managed")) != Ok(Some(false));
    let params = params.filter(|_| is_managed && !ocf::is_probe(env));
    match runtime {
        Some(Runtime {
            is_promoted: true,
            launch,
            ..
        }) if !is_running => {
            let log = server::log_since(paths, launch.map_or(0, |it| it.log_offset));
            Err(failed(describe_exit(paths, &log)))
        }
        Some(Runtime {
            is_promoted: true, ..
        }) if is_primary => {
            params
                .map_or(Ok(()), |it| monitor_primary(ocf::resource(env), it))
                .map_err(failed)?;
            Ok(OcfExit::PROMOTED)
        }
        Some(Runtime {
            is_promoted: false, ..
        }) if !is_primary => {
            // Without quorum there is nothing to follow, and that is not the instance's failure.
            drop(params.map(|it| reconcile(ocf::resource(env), it)));
            Ok(OcfExit::OK)
        }
        _ => Err(failed(
            "the server was started or promoted by someone other than the cluster".into(),
        )),
    }
}

fn monitor_primary(id: &str, params: Params) -> Result<()> {
    let server = Server::new(params.clone(), None)?;
    let instance = Instance::open(id, params);
    match (server.status(None), instance) {
        (Ok(status), Ok(mut instance)) => {
            primary::check_record(&mut instance, &status)?;
            let report = primary::reconcile(&mut instance, &status);
            instance.cluster.publish(report).or(Ok(()))
        }
        (Err(cause), _) if !server.responds() => {
            Err(format!("PostgreSQL does not respond: {cause}"))
        }
        // It recovers from the crash of a backend, it has no connection to spare, or the cluster is unavailable.
        _ => Ok(()),
    }
}
