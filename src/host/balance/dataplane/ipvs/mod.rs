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
/// Sysctls that IPVS needs (spec keepalived §5.3). They make it expire the connections of removed
/// servers and the persistence entries of drained servers. They also make it accept connections
/// that started on another director.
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
    /// Set once the sysctls have been considered.
    prepared: tokio::sync::OnceCell<()>,
}

impl Ipvs {
    /// Returns `None` if the kernel lacks IPVS. The kernel loads the module on demand.
    pub(super) async fn detect() -> Result<Option<Self>, DataPlaneError> {
        let query_error = |e: io::Error| kernel_error("query the kernel for IPVS", &e);
        let socket = NetlinkSocket::open(NETLINK_GENERIC).map_err(query_error)?;
        let mut request = GenlMessage::from_payload(GenlCtrl {
            cmd: GenlCtrlCmd::GetFamily,
            nlas: vec![GenlCtrlAttrs::FamilyName("IPVS".to_owned())],
        });
        request.finalize();
        let response = match socket.query(request).await {
            Err(e) if e.raw_os_error() == Some(Errno::ENOENT as i32) => return Ok(None),
            response => response.map_err(query_error)?,
        };
        let mut response = response.iter().flat_map(|reply| &reply.payload.nlas);
        Ok(response.find_map(|nla| match nla {
            GenlCtrlAttrs::FamilyId(family) => Some(Self {
                family: *family,
                prepared: Default::default(),
            }),
            _ => None,
        }))
    }

    pub(super) async fn apply(&self, table: &Table) -> Result<bool, DataPlaneError> {
        let socket = open()?;
        self.prepared
            .get_or_try_init(|| self.prepare(&socket))
            .await?;
        self.set_timeouts(&socket, table.timeouts).await?;
        let desired = diff::desired_services(table);
        let mut changed = false;
        let mut last_error = None;
        for _ in 0..MAX_APPLY_ATTEMPTS {
            let current = self.current_state(&socket, &desired).await?;
            let steps = diff::diff_services(&desired, &current);
            if steps.is_empty() {
                return Ok(changed);
            }
            changed = true;
            last_error = self.execute_operations(&socket, &steps).await.err();
            if last_error.is_none() {
                return Ok(true);
            }
        }
        last_error.map_or(Ok(true), Err)
    }

    async fn execute_operations(
        &self,
        socket: &NetlinkSocket<GenlMessage<Message>>,
        steps: &[IpvsOperation],
    ) -> Result<(), DataPlaneError> {
        for step in steps {
            let response = socket.execute(self.message(step.message())).await;
            response.map_err(|e| self::operation_error(step, &e))?;
        }
        Ok(())
    }

    pub(super) async fn remove(&self, table: &Table) -> Result<(), DataPlaneError> {
        let socket = open()?;
        for virtual_server in diff::desired_services(table) {
            let step = IpvsOperation {
                command: Command::DelService,
                service: virtual_server.service,
                dest: None,
            };
            match socket.execute(self.message(step.message())).await {
                Err(e) if e.raw_os_error() == Some(Errno::ESRCH as i32) => {}
                response => response.map_err(|e| operation_error(&step, &e))?,
            }
        }
        Ok(())
    }

    pub(super) async fn is_applied(&self, table: &Table) -> Result<bool, DataPlaneError> {
        let socket = open()?;
        let desired = diff::desired_services(table);
        let current = self.current_state(&socket, &desired).await?;
        Ok(diff::diff_services(&desired, &current).is_empty())
    }

    pub(super) async fn connections(&self, table: &Table) -> Result<Vec<u32>, DataPlaneError> {
        let socket = open()?;
        let mut counts = vec![0u32; table.servers.len()];
        for frontend in &table.fronts {
            let desired = diff::to_ipvs_service(table, *frontend);
            if self.service(&socket, &desired).await?.is_none() {
                continue;
            }
            for (dest, active) in self.dests(&socket, &desired).await? {
                let at = |s: &crate::balance::table::Server| {
                    diff::to_ipvs_dest(s, *frontend).is_some_and(|d| diff::is_same_dest(&d, &dest))
                };
                if let Some(index) = table.servers.iter().position(at) {
                    counts[index] = counts[index].saturating_add(active);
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
        let socket = open()?;
        let request = self.message(Message::for_sync_daemon(Command::GetDaemon, None));
        let response = socket.dump(request).await;
        let response = response.map_err(|e| kernel_error("list the IPVS sync daemons", &e))?;
        let current: Vec<_> = response.iter().filter_map(|m| m.payload.daemon()).collect();
        for (role, is_wanted) in sync::kernel_roles(roles) {
            let is_running = current.iter().any(|daemon| daemon.get_u32(1) == Some(role));
            let is_current = current
                .iter()
                .any(|daemon| sync::daemon_matches(daemon, role, sync));
            // There is one sync daemon per role. A running daemon cannot be reconfigured, so it
            // must be stopped first.
            if is_running && !(is_wanted && is_current) {
                self.stop_sync_daemon(&socket, role, sync).await?;
            }
            if is_wanted && !is_current {
                let new = Message::for_sync_daemon(
                    Command::NewDaemon,
                    Some(sync::daemon_attribute(role, sync)),
                );
                let result = socket.execute(self.message(new)).await;
                let operation = format!("synchronize connections on interface {}", sync.interface);
                result.map_err(|e| kernel_error(&operation, &e))?;
            }
        }
        Ok(())
    }

    /// Sets the idle connection timeouts, which all virtual servers of a network namespace share.
    async fn set_timeouts(
        &self,
        socket: &NetlinkSocket<GenlMessage<Message>>,
        timeouts: Timeouts,
    ) -> Result<(), DataPlaneError> {
        if timeouts == Timeouts::default() {
            return Ok(());
        }
        let response = socket
            .execute(self.message(Message::for_timeouts(timeouts)))
            .await;
        response.map_err(|e| kernel_error("set the IPVS timeouts", &e))
    }

    async fn stop_sync_daemon(
        &self,
        socket: &NetlinkSocket<GenlMessage<Message>>,
        role: u32,
        sync: &SyncDaemon,
    ) -> Result<(), DataPlaneError> {
        let old =
            Message::for_sync_daemon(Command::DelDaemon, Some(sync::daemon_attribute(role, sync)));
        match socket.execute(self.message(old)).await {
            Err(e) if e.raw_os_error() == Some(Errno::ESRCH as i32) => Ok(()),
            result => result.map_err(|e| kernel_error("stop an IPVS sync daemon", &e)),
        }
    }

    async fn prepare(
        &self,
        socket: &NetlinkSocket<GenlMessage<Message>>,
    ) -> Result<(), DataPlaneError> {
        let request = self.message(Message::new(Command::GetService, None, None));
        let response = socket.dump(request).await;
        let response = response.map_err(|e| kernel_error("list the IPVS virtual servers", &e))?;
        if response.iter().all(|it| it.payload.service().is_none()) {
            set_sysctls();
        }
        Ok(())
    }

    /// Reads one service. Listing all would make the monitors' cost quadratic.
    async fn service(
        &self,
        socket: &NetlinkSocket<GenlMessage<Message>>,
        wanted: &Service,
    ) -> Result<Option<Service>, DataPlaneError> {
        let request = self.message(Message::new(Command::GetService, Some(wanted), None));
        match socket.query(request).await {
            Ok(response) => Ok(response.iter().find_map(|it| it.payload.service())),
            Err(e) if e.raw_os_error() == Some(Errno::ESRCH as i32) => Ok(None),
            Err(e) => Err(kernel_error("read an IPVS virtual server", &e)),
        }
    }

    /// Returns the current kernel state of the wanted services.
    async fn current_state(
        &self,
        socket: &NetlinkSocket<GenlMessage<Message>>,
        desired: &[ServiceWithDests],
    ) -> Result<Vec<ServiceWithDests>, DataPlaneError> {
        let mut current = Vec::new();
        for wanted in desired {
            if let Some(service) = self.service(socket, &wanted.service).await? {
                let dests = self.dests(socket, &service).await?;
                let dests = dests.into_iter().map(|(dest, _)| dest).collect();
                current.push(ServiceWithDests { service, dests });
            }
        }
        Ok(current)
    }

    async fn dests(
        &self,
        socket: &NetlinkSocket<GenlMessage<Message>>,
        service: &Service,
    ) -> Result<Vec<(message::Dest, u32)>, DataPlaneError> {
        let request = self.message(Message::new(Command::GetDest, Some(service), None));
        let response = socket.dump(request).await;
        let response = response.map_err(|e| kernel_error("list the IPVS real servers", &e))?;
        Ok(response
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
                "this kernel has no scheduler {}{engine}; choose another, or set plane=nftables",
                service.scheduler
            ),
        };
    }
    kernel_error(&step.to_string(), error)
}

fn kernel_error(operation: &str, error: &io::Error) -> DataPlaneError {
    if error.kind() == io::ErrorKind::PermissionDenied {
        return DataPlaneError::Permission(operation.to_owned());
    }
    DataPlaneError::Refused {
        what: operation.to_owned(),
        cause: error.to_string(),
    }
}
