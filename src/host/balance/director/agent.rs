//! The actions of a director, each of which is an action of `VirtualServer` for every member.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;

use futures_util::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until};

use super::{LISTS, PROBLEM_ATTRIBUTE, members};
use crate::balance::agent::{perform, resource_name};
use crate::balance::param::{parse_drained, parse_params};
use crate::ocf::{self, Env, OcfError};
use crate::terms::OcfExit;

/// Each request to the balancer process needs a socket.
const MAX_REQUESTS: usize = 256;

/// Parameters by name.
type Servers = BTreeMap<String, Env>;

/// The state of a started director.
#[derive(Default, Serialize, Deserialize)]
struct Record {
    wanted: Servers,
    /// Those of `wanted` that need a start.
    pending: BTreeSet<String>,
    /// Those that need a stop.
    obsolete: Servers,
    /// Whether the node attribute may be set.
    has_problem: bool,
}

struct Director {
    /// The environment without the parameters.
    base: Env,
    path: PathBuf,
    /// When work is left to the next monitor: a timeout would restart all virtual servers.
    deadline: Instant,
}

pub(super) fn run(action: &str, env: &Env) -> Result<OcfExit, OcfError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime =
        runtime.map_err(|e| OcfError::error(format!("failed to create the async runtime: {e}")))?;
    let state = ocf::state_dir(env).display();
    let mut director = Director {
        base: env.clone(),
        path: format!("{state}/systole-Director-{}.json", resource_name(env)?).into(),
        deadline: Instant::now() + ocf::action_timeout(env) * 4 / 5,
    };
    director
        .base
        .retain(|name, _| !name.starts_with("OCF_RESKEY_"));
    runtime.block_on(director.perform(action, env))
}

/// Returns the members with their parameters, and a mistake that does not prevent their start.
fn parse(env: &Env) -> Result<(Servers, Option<String>), OcfError> {
    let params = env.iter().filter_map(|(name, value)| {
        Some((name.strip_prefix("OCF_RESKEY_")?.to_owned(), value.clone()))
    });
    let (lists, mut shared): (Env, Env) = params
        .filter(|it| !it.0.to_lowercase().starts_with("crm_"))
        .partition(|it| LISTS.contains(&&*it.0));
    let drained = shared.remove("drained").unwrap_or_default();
    let drained = Vec::from_iter(drained.split([',', ' ', '\n']).filter(|it| !it.is_empty()));
    let (mut all, mut unknown) = (Servers::new(), drained.clone());
    for (parameter, list) in &lists {
        let invalid = |why| OcfError::config(format!("parameter {parameter}: {why}"));
        for it in members(list).map_err(invalid)? {
            let mut params = shared.clone();
            params.extend([
                ("address".into(), it.address.into()),
                ("config".into(), it.config.into()),
            ]);
            // The member's own start reports invalid parameters.
            let parsed = parse_params(&params);
            let own = Vec::from_iter(drained.iter().copied().filter(|word| {
                parsed
                    .as_ref()
                    .is_ok_and(|it| parse_drained(word, &it.service).is_ok())
            }));
            unknown.retain(|it| !own.contains(it));
            params.insert("drained".into(), own.join(","));
            if all.insert(it.name.to_owned(), params).is_some() {
                return Err(invalid(format!("{} is listed twice; rename one", it.name)));
            }
        }
    }
    if all.is_empty() {
        return Err(OcfError::config(
            "parameter servers: missing; list each as NAME ADDRESS { CONFIG }",
        ));
    }
    Ok((
        all,
        unknown.first().map(|it| {
            format!("parameter drained: '{it}' is not a configured real server; use ADDRESS:PORT")
        }),
    ))
}

impl Record {
    fn want(&mut self, wanted: Servers) {
        let changed = wanted
            .iter()
            .filter(|it| self.wanted.get(it.0) != Some(it.1));
        self.pending.extend(changed.map(|it| it.0.clone()));
        self.pending.retain(|it| wanted.contains_key(it));
        let old = std::mem::replace(&mut self.wanted, wanted).into_iter();
        self.obsolete.extend(old.filter(|(name, old)| {
            self.wanted
                .get(name)
                .is_none_or(|it| it.get("address") != old.get("address"))
        }));
    }
}

impl Director {
    async fn perform(&self, action: &str, env: &Env) -> Result<OcfExit, OcfError> {
        let record: Option<Record> = fs::read(&self.path)
            .ok()
            .and_then(|it| serde_json::from_slice(&it).ok());
        let first =
            |errors: BTreeMap<_, _>| errors.into_values().next().map_or(Ok(OcfExit::OK), Err);
        match (action, record) {
            ("validate-all", _) => {
                let (all, mistake) = parse(env)?;
                first(self.for_each(&all, |_| action).await)?;
                mistake.map_or(Ok(OcfExit::OK), |it| Err(OcfError::config(it)))
            }
            ("stop", None) => Ok(OcfExit::OK),
            ("stop", Some(mut record)) => {
                record.want(Servers::new());
                first(self.for_each(&record.obsolete, |_| action).await)?;
                self.publish(&mut record, None).await?;
                fs::remove_file(&self.path)
                    .map(|()| OcfExit::OK)
                    .map_err(|it| self.file_error(&it))
            }
            ("start", record) => {
                self.configure(record.unwrap_or_default(), parse(env)?.0)
                    .await
            }
            (_, None) => Ok(OcfExit::NOT_RUNNING),
            ("reload" | "reload-agent", Some(record)) => match parse(env) {
                Ok((wanted, _)) => self.configure(record, wanted).await,
                // The monitor reports it.
                Err(_) => Ok(OcfExit::OK),
            },
            // After a probe, the cluster takes these parameters as applied. The next monitor does that.
            (_, Some(mut record)) if ocf::is_probe(env) => {
                if let Ok((wanted, _)) = parse(env) {
                    record.want(wanted);
                    let _ = self.save(&record);
                }
                Ok(OcfExit::OK)
            }
            (_, Some(mut record)) => {
                let mistake = parse(env).map_or_else(
                    |it| {
                        Some(format!(
                            "the previous configuration still runs: {}",
                            it.reason
                        ))
                    },
                    |it| it.1,
                );
                let problem = self.converge(&mut record).await?.or(mistake);
                self.publish(&mut record, problem.clone()).await?;
                problem.map_or(Ok(OcfExit::OK), |it| {
                    Err(OcfError::new(OcfExit::DEGRADED, it))
                })
            }
        }
    }

    /// The CIB does not record the reason of a degraded result.
    async fn publish(&self, record: &mut Record, problem: Option<String>) -> Result<(), OcfError> {
        let has_problem = problem.is_some();
        let update = [(
            format!("{PROBLEM_ATTRIBUTE}{}", resource_name(&self.base)?),
            problem,
        )]
        .into();
        if (has_problem || record.has_problem)
            && ocf::attributes::send_updates(&self.base, &update).await
        {
            record.has_problem = has_problem;
            let _ = self.save(record);
        }
        Ok(())
    }

    async fn configure(&self, mut record: Record, wanted: Servers) -> Result<OcfExit, OcfError> {
        record.want(wanted);
        self.save(&record)?;
        self.converge(&mut record)
            .await?
            .inspect(|it| ocf::warn(it));
        Ok(OcfExit::OK)
    }

    /// Stops, starts or monitors each member, and returns the first problem. Fails only if all members do.
    async fn converge(&self, record: &mut Record) -> Result<Option<String>, OcfError> {
        let was_settled = record.pending.is_empty() && record.obsolete.is_empty();
        let stuck = self.for_each(&record.obsolete, |_| "stop").await;
        record.obsolete.retain(|name, _| stuck.contains_key(name));
        let errors = self
            .for_each(&record.wanted, |it| {
                if record.pending.contains(it) {
                    "start"
                } else {
                    "monitor"
                }
            })
            .await;
        record.pending = errors.keys().cloned().collect();
        if !was_settled || !errors.is_empty() {
            // Repeating the work does no harm.
            let _ = self.save(record);
        }
        // A running member keeps its configuration if the new one is refused.
        let is_running =
            |name: &str| crate::balance::state_dir::StateDir::find(&self.base, name).is_some();
        let failures = errors
            .iter()
            .filter(|(name, it)| {
                it.exit != OcfExit::DEGRADED
                    && !(it.exit == OcfExit::NOT_CONFIGURED && is_running(name))
            })
            .count();
        match errors.into_values().chain(stuck.into_values()).next() {
            Some(error) if failures == record.wanted.len() => Err(error),
            error => Ok(error.map(|it| it.reason)),
        }
    }

    /// Runs an action for each server, and returns the errors by name.
    async fn for_each<'a>(
        &self,
        servers: &Servers,
        action: impl Fn(&str) -> &'a str,
    ) -> BTreeMap<String, OcfError> {
        let late = |name: &String| {
            let exit = if action(name) == "stop" {
                OcfExit::ERROR
            } else {
                OcfExit::DEGRADED
            };
            (
                name.clone(),
                OcfError::new(
                    exit,
                    format!("{name}: its {} has not finished yet", action(name)),
                ),
            )
        };
        let mut errors: BTreeMap<_, _> = servers.keys().map(late).collect();
        let results = stream::iter(servers).map(|(name, params)| {
            let (action, env) = (action(name), ocf::action_env(&self.base, name, params));
            async move { (name, perform(action, &env).await) }
        });
        let mut results = std::pin::pin!(
            results
                .buffer_unordered(MAX_REQUESTS)
                .take_until(sleep_until(self.deadline))
        );
        while let Some((name, result)) = results.next().await {
            match result {
                Ok(OcfExit::OK) => errors.remove(name),
                Ok(_) => errors.insert(
                    name.clone(),
                    OcfError::error(format!("{name} is not running")),
                ),
                Err(it) => errors.insert(
                    name.clone(),
                    OcfError::new(it.exit, format!("{name}: {}", it.reason)),
                ),
            };
        }
        errors
    }

    fn save(&self, record: &Record) -> Result<(), OcfError> {
        let new = self.path.with_added_extension("new");
        let file = fs::File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&new);
        file.and_then(|mut it| it.write_all(&serde_json::to_vec(record)?))
            .and_then(|()| fs::rename(new, &self.path))
            .map_err(|it| self.file_error(&it))
    }

    fn file_error(&self, error: &std::io::Error) -> OcfError {
        OcfError::error(format!("failed to change {}: {error}", self.path.display()))
    }
}
