//! Replicated PostgreSQL with an address. It becomes an ordinary promotable clone.

use std::time::Duration;

use super::service::{
    add_checked, address, check_name, database_resources, mistake, numbered, require_no_failure,
};
use crate::access::Access;
use crate::analysis::service::{MAX_STALL_MS, ReplicaRole, record_path, services};
use crate::cib::Command;
use crate::failure::Failure;
use crate::language::value_text;
use crate::ops::configuration::ConfigSession;
use crate::ops::facts::facts_of;
use crate::policy::facts::Facts;
use crate::terms::CrmExit;
use crate::waiting::InterruptibleWait;
use crate::xml::Element;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A database to add.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NewDatabase {
    /// The name of the service, and of its clone.
    pub name: String,
    /// The addresses that follow the primary, each with an optional prefix length.
    pub ips: Vec<String>,
    /// The routing daemon that announces them.
    pub bgp: Option<String>,
    /// The agent's parameters, without the password.
    pub params: Vec<(&'static str, String)>,
}

/// Returns the id of a database's primitive.
pub fn server_id(name: &str) -> String {
    format!("{name}-server")
}

impl NewDatabase {
    /// Returns the statements that define the database. Its password is a secret.
    pub fn statements(&self) -> Result<String, Failure> {
        let (name, server) = (check_name(&self.name)?, server_id(&self.name));
        if self.ips.is_empty() {
            return Err(
                mistake("the database has no address".into()).with_hint("name one with --ip")
            );
        }
        let params = String::from_iter(
            self.params
                .iter()
                .map(|(name, value)| format!(" {name}={}", value_text(value))),
        );
        let mut text = format!(
            "primitive {server} ocf:systole:postgresql params password=lrm://{params} \
             op start timeout=60s op stop timeout=30s op promote timeout=300s op demote timeout=600s op notify timeout=30s \
             op monitor interval=2s timeout=60s role=Promoted op monitor interval=3s timeout=60s role=Unpromoted\n\
             clone {name} {server} meta promotable=true notify=true failure-timeout=15s stop-grace=2s\n"
        );
        for (at, ip) in self.ips.iter().enumerate() {
            let id = format!("{name}-{}", numbered("ip", at));
            text += &format!(
                "primitive {id} {}\ncolocation {id}-with-primary inf: {id} {name}:Promoted\n\
                 order {id}-after-promote Mandatory: {name}:promote {id}:start symmetrical=false\n\
                 order {id}-after-demote Optional: {name}:demote {id}:stop symmetrical=false\n",
                address(ip, self.bgp.as_deref())?
            );
        }
        Ok(text)
    }

    /// Adds the database to a session, and returns notes for the user.
    pub fn add_to(&self, session: &mut ConfigSession) -> Result<Vec<String>, Failure> {
        add_checked(session, &self.name, &self.statements()?, false)
    }
}

/// Deletes what the cluster has recorded about an earlier database of this name.
pub fn forget_database(access: &mut dyn Access, name: &str) -> Result<(), Failure> {
    access
        .write(Command::delete_xpath(&record_path(&server_id(name))))
        .map(drop)
}

fn wanted_instances(facts: &Facts, name: &str) -> usize {
    let available = facts
        .nodes
        .iter()
        .filter(|it| it.available() && !it.pacemaker_remote)
        .count();
    facts
        .rsc_named(name)
        .map_or(0, |clone| facts.leaves(clone).len().min(available))
}

/// Waits until a new database serves and its standbys are synchronous. Returns the state of each instance.
pub fn await_database(access: &mut dyn Access, name: &str) -> Result<String, Failure> {
    let (mut waiting, mut last) = (
        InterruptibleWait::begin(),
        (String::new(), crate::clock::Mono::now()),
    );
    loop {
        let cib = access.cib()?;
        let (facts, ids) = (
            facts_of(&cib),
            database_resources(&cib, name).unwrap_or_default(),
        );
        require_no_failure(&facts, |it| {
            ids.iter().any(|id| facts.rscs[it].xml_id == id.as_str())
        })?;
        let all = services(&cib, &facts, None);
        let server = all
            .get(&server_id(name))
            .ok_or_else(|| Failure::new(CrmExit::NO_SUCH, format!("{name} was deleted")))?;
        let roles = || server.replicas.iter().map(|it| it.1.role);
        let state = server.describe_replicas();
        let ready =
            roles().filter(|it| matches!(it, ReplicaRole::Primary | ReplicaRole::Synchronous));
        if ready.count() >= wanted_instances(&facts, name)
            && ids.iter().all(|id| all[id].is_available())
        {
            return Ok(state);
        }
        let now = crate::clock::Mono::now();
        let is_working = roles().any(|it| {
            matches!(
                it,
                ReplicaRole::Rebuilding | ReplicaRole::Recovering | ReplicaRole::Asynchronous
            )
        });
        if state != last.0 || is_working || !crate::ops::plan::is_settled(&cib) {
            last = (state.clone(), now);
        } else if now.since(last.1) > MAX_STALL_MS {
            return Err(Failure::new(
                CrmExit::ERROR,
                format!("{name} is incomplete: {state}"),
            ));
        }
        waiting.show_progress(&format!("{name}: {state}"));
        waiting.pause(POLL_INTERVAL)?;
    }
}

/// Fails unless every node that is up can run the new database. Returns what was not checked.
pub fn require_database_nodes(
    access: &mut dyn Access,
    old: &Element,
    new: &Element,
    name: &str,
) -> Result<Vec<String>, Failure> {
    let mut new = new.clone();
    // The nodes get the secret only with the commit.
    crate::ops::resource::put_pair(
        &mut new,
        crate::ops::object::AttributeSetKind::Params,
        &server_id(name),
        "password",
        Some("unset"),
    )?;
    super::service::require_ready_nodes(access, old, &new)
}

#[cfg(test)]
mod tests {
    use super::super::service::without_service;
    use super::*;
    use crate::cib::Cib;

    #[test]
    fn a_database_is_a_promotable_clone_that_can_be_removed() {
        let database = NewDatabase {
            name: "db".into(),
            ips: vec!["192.0.2.100".into(), "2001:db8::1/64".into()],
            bgp: None,
            params: vec![("settings", "a=1; b=2".into())],
        };
        let mut session = ConfigSession::new(Cib::empty());
        database.add_to(&mut session).unwrap();
        let cib = Cib::new(session.changed());
        let facts = facts_of(&cib);
        assert!(facts.rscs[facts.rsc_named("db").unwrap()].flags.promotable);
        assert_eq!(
            database_resources(&cib, "db").unwrap(),
            ["db-ip", "db-ip2", "db-server"]
        );
        let rest = Cib::new(without_service(&cib, "db").unwrap().0);
        assert!(
            ["resources", "constraints"]
                .iter()
                .all(|it| !rest.section(it).unwrap().has_children())
        );
    }
}
