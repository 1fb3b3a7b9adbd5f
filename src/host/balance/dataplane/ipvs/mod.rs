//! IPVS data plane, configured over generic netlink.
//!
//! Inputs: a `Table`; the current kernel state.
//!
//! Outputs: requests that apply the differences.
//!
//! Side effects: netlink; sets sysctls under `/proc/sys/net/ipv4/vs` when creating the first
//! virtual server of a network namespace.

mod diff;
mod message;
mod sync;

use std::io;

use netlink_packet_generic::GenlMessage;
use netlink_packet_generic::ctrl::nlas::GenlCtrlAttrs;
use netlink_packet_generic::ctrl::{GenlCtrl, GenlCtrlCmd};
use netlink_proto::sys::protocols::NETLINK_GENERIC;
use nix::errno::Errno;

use super::netlink::NetlinkSocket;
use super::{DataPlaneError, SyncDaemon, SyncRoles};
use crate::balance::table::{Table, Timeouts};
use diff::{IpvsOperation, ServiceWithDests};
use message::{Command, Message, Service};

const SYSCTL_DIR: &str = "/proc/sys/net/ipv4/vs";
/// Sysctls that end connections and persistence entries of removed or drained servers, and accept
/// connections that started on another director (spec keepalived §5.3).
const REQUIRED_SYSCTLS: [&str; 3] = [
    "expire_nodest_conn",
    "expire_quiescent_template",
    "sloppy_tcp",
];
/// Maximum attempts to apply a table that is being modified concurrently.
const MAX_APPLY_ATTEMPTS: u32 = 3;

/// Handle to the kernel's IPVS.
#[derive(Debug)]
pub(super) struct Ipvs {
    /// Generic netlink family ID.
    family: u16,
}

impl Ipvs {
    /// Returns `None` if the kernel lacks IPVS. The kernel loads the module on demand.
    pub(super) async fn detect() -> Result<Option<Self>, DataPlaneError> {
        let refused = |e: io::Error| kernel_error("query the kernel for IPVS", &e);
        let line = NetlinkSocket::open(NETLINK_GENERIC).map_err(refused)?;
        let mut question = GenlMessage::from_payload(GenlCtrl {
            cmd: GenlCtrlCmd::GetFamily,
            nlas: vec![GenlCtrlAttrs::FamilyName("IPVS".to_owned())],
        });
        question.finalize();
        let told = match line.query(question).await {
            Err(e) if e.raw_os_error() == Some(Errno::ENOENT as i32) => return Ok(None),
            told => told.map_err(refused)?,
        };
        let mut told = told.iter().flat_map(|answer| &answer.payload.nlas);
        Ok(told.find_map(|nla| match nla {
            GenlCtrlAttrs::FamilyId(family) => Some(Self { family: *family }),
            _ => None,
        }))
    }

    pub(super) async fn apply(&self, table: &Table) -> Result<bool, DataPlaneError> {
        let line = open()?;
        self.set_timeouts(&line, table.timeouts).await?;
        let wanted = diff::desired_services(table);
        let mut differed = false;
        let mut trouble = None;
        for _ in 0..MAX_APPLY_ATTEMPTS {
            let services = self.services(&line).await?;
            if services.is_empty() {
                set_sysctls();
            }
            let seen = self.current_state(&line, &wanted, services).await?;
            let steps = diff::diff_services(&wanted, &seen);
            if steps.is_empty() {
                return Ok(differed);
            }
            differed = true;
            trouble = self.execute_operations(&line, &steps).await.err();
            if trouble.is_none() {
                return Ok(true);
            }
        }
        trouble.map_or(Ok(true), Err)
    }

    async fn execute_operations(
        &self,
        line: &NetlinkSocket<GenlMessage<Message>>,
        steps: &[IpvsOperation],
    ) -> Result<(), DataPlaneError> {
        for step in steps {
            let told = line.execute(self.message(step.message())).await;
            told.map_err(|e| self::operation_error(step, &e))?;
        }
        Ok(())
    }

    pub(super) async fn remove(&self, table: &Table) -> Result<(), DataPlaneError> {
        let line = open()?;
        for virtual_server in diff::desired_services(table) {
            let step = IpvsOperation {
                command: Command::DelService,
                service: virtual_server.service,
                dest: None,
            };
            match line.execute(self.message(step.message())).await {
                Err(e) if e.raw_os_error() == Some(Errno::ESRCH as i32) => {}
                told => told.map_err(|e| operation_error(&step, &e))?,
            }
        }
        Ok(())
    }

    pub(super) async fn is_applied(&self, table: &Table) -> Result<bool, DataPlaneError> {
        let line = open()?;
        let wanted = diff::desired_services(table);
        let services = self.services(&line).await?;
        let seen = self.current_state(&line, &wanted, services).await?;
        Ok(diff::diff_services(&wanted, &seen).is_empty())
    }

    pub(super) async fn connections(&self, table: &Table) -> Result<Vec<u32>, DataPlaneError> {
        let line = open()?;
        let mut counts = vec![0u32; table.servers.len()];
        let services = self.services(&line).await?;
        for front in &table.fronts {
            let wanted = diff::to_ipvs_service(table, *front);
            if !services.iter().any(|s| diff::is_same_service(s, &wanted)) {
                continue;
            }
            for (dest, active) in self.dests(&line, &wanted).await? {
                let at = |s: &crate::balance::table::Server| {
                    diff::to_ipvs_dest(s, *front).is_some_and(|d| diff::is_same_dest(&d, &dest))
                };
                if let Some(place) = table.servers.iter().position(at) {
                    counts[place] = counts[place].saturating_add(active);
                }
            }
        }
        Ok(counts)
    }

    /// Starts or stops the sync daemons that send and receive connection state.
    pub(super) async fn configure_sync(
        &self,
        sync: &SyncDaemon,
        roles: SyncRoles,
    ) -> Result<(), DataPlaneError> {
        let line = open()?;
        let question = self.message(Message::for_sync_daemon(Command::GetDaemon, None));
        let told = line.dump(question).await;
        let told = told.map_err(|e| kernel_error("list the IPVS sync daemons", &e))?;
        let seen: Vec<_> = told.iter().filter_map(|m| m.payload.daemon()).collect();
        for (role, is_wanted) in sync::kernel_roles(roles) {
            let is_there = seen.iter().any(|daemon| daemon.get_u32(1) == Some(role));
            let fits = seen
                .iter()
                .any(|daemon| sync::daemon_matches(daemon, role, sync));
            // There is one daemon per role, and it cannot be modified.
            if is_there && !(is_wanted && fits) {
                self.stop_sync_daemon(&line, role, sync).await?;
            }
            if is_wanted && !fits {
                let new = Message::for_sync_daemon(
                    Command::NewDaemon,
                    Some(sync::daemon_attribute(role, sync)),
                );
                let done = line.execute(self.message(new)).await;
                let what = format!("synchronize connections on interface {}", sync.interface);
                done.map_err(|e| kernel_error(&what, &e))?;
            }
        }
        Ok(())
    }

    /// Sets the idle connection timeouts, which all virtual servers of a network namespace share.
    async fn set_timeouts(
        &self,
        line: &NetlinkSocket<GenlMessage<Message>>,
        timeouts: Timeouts,
    ) -> Result<(), DataPlaneError> {
        if timeouts == Timeouts::default() {
            return Ok(());
        }
        let told = line
            .execute(self.message(Message::for_timeouts(timeouts)))
            .await;
        told.map_err(|e| kernel_error("set the IPVS timeouts", &e))
    }

    async fn stop_sync_daemon(
        &self,
        line: &NetlinkSocket<GenlMessage<Message>>,
        role: u32,
        sync: &SyncDaemon,
    ) -> Result<(), DataPlaneError> {
        let old =
            Message::for_sync_daemon(Command::DelDaemon, Some(sync::daemon_attribute(role, sync)));
        match line.execute(self.message(old)).await {
            Err(e) if e.raw_os_error() == Some(Errno::ESRCH as i32) => Ok(()),
            done => done.map_err(|e| kernel_error("stop an IPVS sync daemon", &e)),
        }
    }

    async fn services(
        &self,
        line: &NetlinkSocket<GenlMessage<Message>>,
    ) -> Result<Vec<Service>, DataPlaneError> {
        let question = self.message(Message::new(Command::GetService, None, None));
        let told = line.dump(question).await;
        let told = told.map_err(|e| kernel_error("list the IPVS virtual servers", &e))?;
        Ok(told.iter().filter_map(|m| m.payload.service()).collect())
    }

    /// Returns the current kernel state of the wanted services.
    async fn current_state(
        &self,
        line: &NetlinkSocket<GenlMessage<Message>>,
        wanted: &[ServiceWithDests],
        services: Vec<Service>,
    ) -> Result<Vec<ServiceWithDests>, DataPlaneError> {
        let mut seen = Vec::new();
        for service in services {
            if wanted
                .iter()
                .any(|w| diff::is_same_service(&w.service, &service))
            {
                let dests = self.dests(line, &service).await?;
                let dests = dests.into_iter().map(|(dest, _)| dest).collect();
                seen.push(ServiceWithDests { service, dests });
            }
        }
        Ok(seen)
    }

    async fn dests(
        &self,
        line: &NetlinkSocket<GenlMessage<Message>>,
        service: &Service,
    ) -> Result<Vec<(message::Dest, u32)>, DataPlaneError> {
        let question = self.message(Message::new(Command::GetDest, Some(service), None));
        let told = line.dump(question).await;
        let told = told.map_err(|e| kernel_error("list the IPVS real servers", &e))?;
        Ok(told
            .iter()
            .filter_map(|m| m.payload.dest(service))
            .collect())
    }

    fn message(&self, payload: Message) -> GenlMessage<Message> {
        let mut message = GenlMessage::from_payload(payload);
        message.set_resolved_family_id(self.family);
        message.finalize();
        message
    }
}

fn open() -> Result<NetlinkSocket<GenlMessage<Message>>, DataPlaneError> {
    NetlinkSocket::open(NETLINK_GENERIC)
        .map_err(|e| kernel_error("open an IPVS netlink socket", &e))
}

/// Sets the sysctls. Called only for the first virtual server, so later changes by the
/// administrator are kept.
fn set_sysctls() {
    for sysctl in REQUIRED_SYSCTLS {
        let path = format!("{SYSCTL_DIR}/{sysctl}");
        if let Err(error) = std::fs::write(&path, "1") {
            tracing::warn!(path, %error, "failed to set {path} to 1: {error}");
        }
    }
}

fn operation_error(step: &IpvsOperation, error: &io::Error) -> DataPlaneError {
    let adds = matches!(step.command, Command::NewService | Command::SetService);
    if adds && error.raw_os_error() == Some(Errno::ENOENT as i32) {
        let service = &step.service;
        let engine = service.engine.as_deref();
        let engine = engine.map_or(String::new(), |e| format!(", or no persistence engine {e}"));
        return DataPlaneError::Refused {
            what: step.to_string(),
            cause: format!(
                "this kernel has no scheduler {}{engine}; choose another one, or plane=nftables",
                service.scheduler
            ),
        };
    }
    kernel_error(&step.to_string(), error)
}

fn kernel_error(what: &str, error: &io::Error) -> DataPlaneError {
    if error.kind() == io::ErrorKind::PermissionDenied {
        return DataPlaneError::Permission(what.to_owned());
    }
    DataPlaneError::Refused {
        what: what.to_owned(),
        cause: error.to_string(),
    }
}
