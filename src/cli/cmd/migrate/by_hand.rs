//! Completes a migration by hand, whose `crm configure load` would copy only the configuration.

use std::path::Path;

use super::check::{COROSYNC_CONF, STORED_CIB};
use super::hosts::{self, Hosts, Stack};
use super::state;
use crate::access::send_request;
use crate::cib::Cib;
use crate::failure::Failure;
use crate::import::CorosyncCluster;
use crate::process::secrets::Secret;
use crate::rpc::{Paths, SecretRequest};
use crate::shell::Shell;
use crate::xml::Element;

/// The last CIB of the Pacemaker cluster that this one replaces.
pub(crate) struct ManualMigration(Cib);

impl ManualMigration {
    /// Recognizes the first load into a new cluster, of the CIB that this host's Pacemaker has left in
    /// maintenance mode since the boot. The tickets in any other file may be out of date.
    pub(crate) fn detect(shell: &mut Shell, text: &str) -> Option<Self> {
        let is_system = shell.access.live() && Paths::from_env().data == Paths::new(None).data;
        let age = is_system.then(|| {
            std::fs::metadata(STORED_CIB)
                .ok()?
                .modified()
                .ok()?
                .elapsed()
                .ok()
        })??;
        let cib = Cib::new(hosts::parse(text).ok()?);
        let stored = hosts::parse(&std::fs::read_to_string(STORED_CIB).ok()?).ok()?;
        let is_current = age.as_micros() < u128::from(crate::clock::boot_us())
            && ["admin_epoch", "epoch"]
                .iter()
                .all(|it| cib.root().get(it) == stored.get(it));
        let is_new = !shell
            .cib()
            .ok()?
            .section("resources")
            .is_some_and(Element::has_children);
        (is_current && is_new && state::is_in_maintenance(&cib)).then_some(Self(cib))
    }

    /// Copies the secrets. Call this before the commit, because probes need them.
    pub(crate) fn copy_secrets(&self, shell: &mut Shell) -> Result<(), Failure> {
        for (rsc, param) in state::secrets(&self.0)
            .iter()
            .filter_map(|it| it.split_once('/'))
        {
            let read = |stack: Stack| Secret::read(Path::new(stack.secrets()), rsc, param);
            match (read(Stack::Systole), read(Stack::Pacemaker)) {
                (Some(_), _) => {}
                (None, Some(secret)) => drop(send_request(
                    &mut *shell.access,
                    SecretRequest::Keep(secret),
                )?),
                (None, None) => shell.warn(&format!(
                    "a secret is missing: run `crm resource secret {rsc} set {param} VALUE`"
                )),
            }
        }
        Ok(())
    }

    /// Copies the tickets, the transient attributes and the quorum mode.
    pub(crate) fn copy_state(&self, shell: &mut Shell) {
        if !shell.cib().is_ok_and(|it| state::is_in_maintenance(&it)) {
            return shell.warn("without a commit, Pacemaker's tickets, transient attributes and two-node mode are not copied");
        }
        let text = crate::decode::read_lossy(COROSYNC_CONF).unwrap_or_default();
        let was_two_node =
            CorosyncCluster::read(&text, COROSYNC_CONF, &self.0).is_ok_and(|it| it.0.is_two_node);
        let has_two = shell
            .access
            .whole()
            .is_ok_and(|it| it.1.is_some_and(|it| it.members.len() == 2));
        let two_node = (was_two_node && has_two).then(|| {
            (
                "two-node mode",
                "systole crm cluster two-node on".to_owned(),
            )
        });
        let status = (
            "tickets and transient attributes",
            state::status_commands(&self.0, Stack::Systole),
        );
        for (what, script) in [status].into_iter().chain(two_node) {
            match Hosts::new("", "this host").here(&script) {
                Ok(_) => shell.note(&format!("copied Pacemaker's {what}")),
                Err(failure) => shell.warn(&format!("failed to copy Pacemaker's {what}; fix that before you leave maintenance mode: {failure}")),
            }
        }
    }
}
