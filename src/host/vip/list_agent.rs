//! The actions of `ocf:systole:Addresses`.
//!
//! ```text
//!   HA_RSCTMP/systole-IPaddr2/
//!     list-ID.started   exists from a start to the beginning of a stop
//!     list-ID.probed    the cluster takes the parameters of a probe as applied; the next monitor does that
//!     list-ID.json      the parameters whose addresses may be configured, the current ones last
//! ```

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::PathBuf;

use futures_util::future::{join_all, try_join_all};

use super::duties::{self, Duty, HelperScope};
use super::param::{AddressConfig, VipParams};
use super::plan::{self, Health};
use super::session::NetworkSession;
use super::{agent, list, state_files};
use crate::net::{NetworkChange, NetworkSnapshot, gate, link};
use crate::ocf::{Env, OcfError, is_probe, warn};
use crate::terms::OcfExit;

struct Resource<'a> {
    session: &'a NetworkSession,
    scope: HelperScope,
    env: &'a Env,
    base: PathBuf,
    recorded: Vec<Env>,
}

/// Returns the network namespace that an action needs.
pub(super) fn namespace(env: &Env) -> Option<&str> {
    env.get("OCF_RESKEY_network_namespace")
        .map(|it| it.trim())
        .filter(|it| !it.is_empty())
}

pub(super) fn run(action: &str, env: &Env) -> Result<OcfExit, OcfError> {
    agent::in_namespace(namespace(env), action, env, async |session| {
        perform(session, HelperScope::Address, action, env).await
    })
}

/// Runs an action in the current network namespace.
pub(super) async fn perform(
    session: &NetworkSession,
    scope: HelperScope,
    action: &str,
    env: &Env,
) -> Result<OcfExit, OcfError> {
    let base = state_files::list_path(env);
    let record = fs::read(base.with_added_extension("json")).unwrap_or_default();
    let recorded = serde_json::from_slice(&record).unwrap_or_default();
    let resource = Resource {
        session,
        scope,
        env,
        base,
        recorded,
    };
    match action {
        "start" => resource.start().await,
        "stop" => resource.stop().await,
        "reload" | "reload-agent" => resource.reload().await,
        "validate-all" => {
            let all = list::parse(env)?;
            let snapshot = resource.snapshot(&all).await?;
            all.iter()
                .try_for_each(|it| plan::start(&it.address, &snapshot).map(drop))
        }
        _ => resource.monitor().await,
    }
    .map(|()| OcfExit::OK)
}

impl Resource<'_> {
    fn file(&self, extension: &str) -> PathBuf {
        self.base.with_added_extension(extension)
    }

    fn write(&self, extension: &str, content: &[&Env]) -> Result<(), OcfError> {
        let (path, new) = (self.file(extension), self.file("new"));
        state_files::create_parent(&path)
            .and_then(|()| fs::write(&new, serde_json::to_vec(content)?))
            .and_then(|()| fs::rename(new, &path))
            .map_err(|error| {
                OcfError::error(format!("failed to write {}: {error}", path.display()))
            })
    }

    fn is_started(&self) -> bool {
        self.file("started").exists()
    }

    /// Returns the kernel's state, with the routes that these addresses need.
    async fn snapshot(&self, all: &[VipParams]) -> Result<NetworkSnapshot, OcfError> {
        let mut snapshot = (*self.session.snapshot(None).await?).clone();
        let unplaced = all
            .iter()
            .map(|it| &it.address)
            .filter(|it| it.nic.is_none() || it.prefix.is_none());
        for first in [true, false]
            .iter()
            .filter_map(|is_v4| unplaced.clone().find(|it| it.ip.is_ipv4() == *is_v4))
        {
            snapshot
                .routes
                .extend_from_slice(&self.session.snapshot(Some(first.ip)).await?.routes);
        }

        Ok(snapshot)
    }

    async fn start(&self) -> Result<(), OcfError> {
        let all = list::parse_valid(self.env)?;
        self.write("started", &[])?;
        self.configure(self.env, &all).await
    }

    async fn reload(&self) -> Result<(), OcfError> {
        let running = self.recorded.last().filter(|_| self.is_started());
        let running =
            running.ok_or_else(|| OcfError::error("the addresses have not been started"))?;
        // The daemon decides on the lease at a start.
        let mut env = self.env.clone();
        for name in ["OCF_RESKEY_lease", "OCF_RESKEY_CRM_meta_lease_file"] {
            env.extend(running.get(name).map(|it| (name.to_owned(), it.clone())));
        }
        self.configure(&env, &list::parse_valid(&env)?).await
    }

    /// Applies the difference between the kernel's addresses and `all`, which `env` lists.
    async fn configure(&self, env: &Env, all: &[VipParams]) -> Result<(), OcfError> {
        let assign = |duty| {
            duties::assign_at(&self.base, env, self.scope, duty).map_err(|error| {
                OcfError::error(format!(
                    "failed to start the helper process of the addresses: {error}"
                ))
            })
        };
        let renew = || Duty::bound_of(env, &all[0]).map_or(Ok(()), assign);
        self.write("json", &Vec::from_iter(self.recorded.iter().chain([env])))?;
        let obsolete = distinct(&self.recorded, all);
        if !obsolete.is_empty() {
            renew()?;
            self.remove(&obsolete).await?;
        }
        let added = self.add(all).await;
        let renewed = renew();
        let result = async {
            let tentative = added?;
            renewed?;
            try_join_all(
                tentative
                    .iter()
                    .map(|(it, placement)| agent::await_dad(self.session, it, *placement)),
            )
            .await?;
            assign(Duty::Announce)
        }
        .await;
        if !self.is_started() {
            // The guard has stopped the resource meanwhile.
            self.stop().await?;
            return Err(OcfError::new(
                OcfExit::NOT_RUNNING,
                "the addresses' lease has ended",
            ));
        }
        result.and_then(|()| self.write("json", &[env]))
    }

    /// Adds and announces what is missing. Returns the addresses that await duplicate address detection.
    async fn add<'p>(
        &self,
        all: &'p [VipParams],
    ) -> Result<Vec<(&'p VipParams, plan::AddressPlacement)>, OcfError> {
        let snapshot = self.snapshot(all).await?;
        let (mut links, mut tentative) = (BTreeSet::new(), Vec::new());
        for it in all {
            let (placement, steps) = match plan::start(&it.address, &snapshot) {
                Ok(plan) => plan,
                // Another node may have the interface.
                Err(error) if self.recorded.is_empty() && error.exit != OcfExit::INVALID_PARAM => {
                    return Err(error);
                }
                Err(error) => {
                    warn(&error.reason);
                    continue;
                }
            };
            let (link, ip) = (snapshot.link(placement.link), it.address.ip);
            if links.insert((link.index, it.address.check_link)) {
                link::promotes_secondaries(link);
                if it.address.check_link {
                    agent::await_carrier(self.session, &snapshot, placement, &steps).await?;
                }
            }
            for step in &steps {
                self.session.apply(step).await?;
            }
            if !matches!(steps.last(), Some(NetworkChange::Add(_))) {
                continue;
            }
            // Only a start is known to have the lease.
            let is_silenced =
                || !self.recorded.is_empty() && it.announce.may_be_gated && gate::is_closed(ip);
            if ip.is_ipv6() && !it.address.nodad {
                tentative.push((it, placement));
            } else if link.is_ethernet() && link.carrier && it.announce.count > 0 && !is_silenced()
            {
                // The helper repeats it.
                drop(self.session.announce(link, ip));
            }
        }
        Ok(tentative)
    }

    async fn remove(&self, all: &[VipParams]) -> Result<(), OcfError> {
        // A renewal in progress would add them back.
        drop(
            link::await_lock(File::try_lock_shared)
                .await
                .map_err(agent::lock_error)?,
        );
        // Each removal of a subnet's first address makes the kernel rebuild the routes of the others.
        join_all(all.iter().rev().map(|it| agent::remove(self.session, it)))
            .await
            .into_iter()
            .collect()
    }

    async fn stop(&self) -> Result<(), OcfError> {
        let _ = fs::remove_file(self.file("started"));
        for duty in Duty::ALL {
            duties::withdraw_at(&self.base, duty);
        }
        self.remove(&distinct(self.recorded.iter().chain([self.env]), &[]))
            .await?;
        let _ = fs::remove_file(self.file("json"));
        Ok(())
    }

    async fn monitor(&self) -> Result<(), OcfError> {
        let env = self.recorded.last().unwrap_or(self.env);
        let is_outdated = || {
            let configured = |env| {
                list::parse_each(env, true)
                    .flatten()
                    .map(|it| AddressConfig {
                        lease: false,
                        ..it.address
                    })
            };
            self.is_started() && !configured(env).eq(configured(self.env))
        };
        if is_probe(self.env) {
            let _ = is_outdated().then(|| self.write("probed", &[]));
        } else if fs::remove_file(self.file("probed")).is_ok() && is_outdated() {
            return self.reload().await;
        }
        let all = distinct([env], &[]);
        let mut missing = Vec::from_iter(&all);
        // A dump may miss an entry while another process removes addresses.
        for _ in 0..2 {
            let snapshot = self.session.snapshot(None).await?;
            for it in std::mem::take(&mut missing) {
                match plan::check(&it.address, &snapshot) {
                    Health::Running { .. } => {}
                    Health::NotRunning { .. } => missing.push(it),
                    Health::Failed { reason } => return Err(OcfError::error(reason)),
                }
            }
            if missing.is_empty() && !all.is_empty() {
                return list::parse(env)
                    .map(drop)
                    .map_err(|it| OcfError::new(OcfExit::DEGRADED, it.reason));
            }
        }
        if missing.len() == all.len() {
            let reason = if is_probe(self.env) {
                ""
            } else {
                "none of the addresses is on its interface"
            };
            return Err(OcfError::new(OcfExit::NOT_RUNNING, reason));
        }
        let lost = format!(
            "{} of {} addresses missing, such as {}",
            missing.len(),
            all.len(),
            missing[0].address.ip
        );
        if !self.is_started() {
            return Err(OcfError::error(lost));
        }
        // A restart would interrupt the others. A probe changes nothing.
        let (valid, snapshot) = (list::parse_valid(env)?, self.snapshot(&all).await?);
        let can_be_added =
            |it: &VipParams| plan::start(&it.address, &snapshot).is_ok_and(|it| !it.1.is_empty());
        if !is_probe(self.env) && valid.iter().any(can_be_added) {
            self.configure(env, &valid).await?;
        }
        Err(OcfError::new(OcfExit::DEGRADED, lost))
    }
}

/// Returns each address of these parameters once, except those in `kept`.
fn distinct<'e>(envs: impl IntoIterator<Item = &'e Env>, kept: &[VipParams]) -> Vec<VipParams> {
    let key = |it: &VipParams| (it.address.ip, it.address.nic.clone());
    let mut seen: BTreeSet<_> = kept.iter().map(key).collect();
    envs.into_iter()
        .flat_map(|it| list::parse_each(it, true).flatten())
        .filter(|it| seen.insert(key(it)))
        .collect()
}
