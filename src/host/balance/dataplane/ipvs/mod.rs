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

use super::netlink::Line;
use super::{PlaneError, Roles, SyncDaemon};
use crate::balance::table::{Table, Timeouts};
use diff::{Step, Virtual};
use message::{Command, Message, Service};

const SWITCHES: &str = "/proc/sys/net/ipv4/vs";
/// Sysctls for connections whose server is removed or drained, or that started on another director.
/// // spec keepalived §5.3
const WANTED_SWITCHES: [&str; 3] = [
    "expire_nodest_conn",
    "expire_quiescent_template",
    "sloppy_tcp",
];
/// Maximum attempts to apply a table that is being modified concurrently.
const LOOKS: u32 = 3;

/// Handle to the kernel's IPVS.
#[derive(Debug)]
pub(super) struct Ipvs {
    /// Generic netlink family ID.
    family: u16,
}

impl Ipvs {
    /// Returns `None` if the kernel lacks IPVS. The kernel loads the module on demand.
    pub(super) async fn find() -> Result<Option<Self>, PlaneError> {
        let refused = |e: io::Error| refused("query the kernel for IPVS", &e);
        let line = Line::open(NETLINK_GENERIC).map_err(refused)?;
        let mut question = GenlMessage::from_payload(GenlCtrl {
            cmd: GenlCtrlCmd::GetFamily,
            nlas: vec![GenlCtrlAttrs::FamilyName("IPVS".to_owned())],
        });
        question.finalize();
        let told = match line.ask(question).await {
            Err(e) if e.raw_os_error() == Some(Errno::ENOENT as i32) => return Ok(None),
            told => told.map_err(refused)?,
        };
        let mut told = told.iter().flat_map(|answer| &answer.payload.nlas);
        Ok(told.find_map(|nla| match nla {
            GenlCtrlAttrs::FamilyId(family) => Some(Self { family: *family }),
            _ => None,
        }))
    }

    pub(super) async fn put(&self, table: &Table) -> Result<bool, PlaneError> {
        let line = open()?;
        self.remember(&line, table.timeouts).await?;
        let wanted = diff::wanted(table);
        let mut differed = false;
        let mut trouble = None;
        for _ in 0..LOOKS {
            let services = self.services(&line).await?;
            if services.is_empty() {
                set_switches();
            }
            let seen = self.seen(&line, &wanted, services).await?;
            let steps = diff::steps(&wanted, &seen);
            if steps.is_empty() {
                return Ok(differed);
            }
            differed = true;
            trouble = self.take(&line, &steps).await.err();
            if trouble.is_none() {
                return Ok(true);
            }
        }
        trouble.map_or(Ok(true), Err)
    }

    async fn take(
        &self,
        line: &Line<GenlMessage<Message>>,
        steps: &[Step],
    ) -> Result<(), PlaneError> {
        for step in steps {
            let told = line.tell(self.message(step.message())).await;
            told.map_err(|e| self::trouble(step, &e))?;
        }
        Ok(())
    }

    pub(super) async fn remove(&self, table: &Table) -> Result<(), PlaneError> {
        let line = open()?;
        for virtual_server in diff::wanted(table) {
            let step = Step {
                command: Command::DelService,
                service: virtual_server.service,
                dest: None,
            };
            match line.tell(self.message(step.message())).await {
                Err(e) if e.raw_os_error() == Some(Errno::ESRCH as i32) => {}
                told => told.map_err(|e| trouble(&step, &e))?,
            }
        }
        Ok(())
    }

    pub(super) async fn holds(&self, table: &Table) -> Result<bool, PlaneError> {
        let line = open()?;
        let wanted = diff::wanted(table);
        let services = self.services(&line).await?;
        let seen = self.seen(&line, &wanted, services).await?;
        Ok(diff::steps(&wanted, &seen).is_empty())
    }

    pub(super) async fn connections(&self, table: &Table) -> Result<Vec<u32>, PlaneError> {
        let line = open()?;
        let mut counts = vec![0u32; table.servers.len()];
        let services = self.services(&line).await?;
        for front in &table.fronts {
            let wanted = diff::service(table, *front);
            if !services.iter().any(|s| diff::is_same(s, &wanted)) {
                continue;
            }
            for (dest, active) in self.dests(&line, &wanted).await? {
                let at = |s: &crate::balance::table::Server| {
                    diff::dest(s, *front).is_some_and(|d| diff::is_at(&d, &dest))
                };
                if let Some(place) = table.servers.iter().position(at) {
                    counts[place] = counts[place].saturating_add(active);
                }
            }
        }
        Ok(counts)
    }

    /// Starts or stops the sync daemons that send and receive connection state.
    pub(super) async fn share(&self, sync: &SyncDaemon, roles: Roles) -> Result<(), PlaneError> {
        let line = open()?;
        let question = self.message(Message::of_daemon(Command::GetDaemon, None));
        let told = line.list(question).await;
        let told = told.map_err(|e| refused("list the IPVS sync daemons", &e))?;
        let seen: Vec<_> = told.iter().filter_map(|m| m.payload.daemon()).collect();
        for (role, is_wanted) in sync::numbered(roles) {
            let is_there = seen.iter().any(|daemon| daemon.long(1) == Some(role));
            let fits = seen.iter().any(|daemon| sync::fits(daemon, role, sync));
            // There is one daemon per role, and it cannot be modified.
            if is_there && !(is_wanted && fits) {
                self.end(&line, role, sync).await?;
            }
            if is_wanted && !fits {
                let new = Message::of_daemon(Command::NewDaemon, Some(sync::daemon(role, sync)));
                let done = line.tell(self.message(new)).await;
                let what = format!("synchronize connections on interface {}", sync.interface);
                done.map_err(|e| refused(&what, &e))?;
            }
        }
        Ok(())
    }

    /// Sets the idle connection timeouts, which all virtual servers of a network namespace share.
    async fn remember(
        &self,
        line: &Line<GenlMessage<Message>>,
        timeouts: Timeouts,
    ) -> Result<(), PlaneError> {
        if timeouts == Timeouts::default() {
            return Ok(());
        }
        let told = line
            .tell(self.message(Message::of_timeouts(timeouts)))
            .await;
        told.map_err(|e| refused("set the IPVS timeouts", &e))
    }

    async fn end(
        &self,
        line: &Line<GenlMessage<Message>>,
        role: u32,
        sync: &SyncDaemon,
    ) -> Result<(), PlaneError> {
        let old = Message::of_daemon(Command::DelDaemon, Some(sync::daemon(role, sync)));
        match line.tell(self.message(old)).await {
            Err(e) if e.raw_os_error() == Some(Errno::ESRCH as i32) => Ok(()),
            done => done.map_err(|e| refused("stop an IPVS sync daemon", &e)),
        }
    }

    async fn services(
        &self,
        line: &Line<GenlMessage<Message>>,
    ) -> Result<Vec<Service>, PlaneError> {
        let question = self.message(Message::new(Command::GetService, None, None));
        let told = line.list(question).await;
        let told = told.map_err(|e| refused("list the IPVS virtual servers", &e))?;
        Ok(told.iter().filter_map(|m| m.payload.service()).collect())
    }

    /// Returns the current kernel state of the wanted services.
    async fn seen(
        &self,
        line: &Line<GenlMessage<Message>>,
        wanted: &[Virtual],
        services: Vec<Service>,
    ) -> Result<Vec<Virtual>, PlaneError> {
        let mut seen = Vec::new();
        for service in services {
            if wanted.iter().any(|w| diff::is_same(&w.service, &service)) {
                let dests = self.dests(line, &service).await?;
                let dests = dests.into_iter().map(|(dest, _)| dest).collect();
                seen.push(Virtual { service, dests });
            }
        }
        Ok(seen)
    }

    async fn dests(
        &self,
        line: &Line<GenlMessage<Message>>,
        service: &Service,
    ) -> Result<Vec<(message::Dest, u32)>, PlaneError> {
        let question = self.message(Message::new(Command::GetDest, Some(service), None));
        let told = line.list(question).await;
        let told = told.map_err(|e| refused("list the IPVS real servers", &e))?;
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

fn open() -> Result<Line<GenlMessage<Message>>, PlaneError> {
    Line::open(NETLINK_GENERIC).map_err(|e| refused("open an IPVS netlink socket", &e))
}

/// Sets the sysctls. Called only for the first virtual server, so later changes by the
/// administrator are kept.
fn set_switches() {
    for switch in WANTED_SWITCHES {
        if let Err(error) = std::fs::write(format!("{SWITCHES}/{switch}"), "1") {
            tracing::warn!("failed to set {SWITCHES}/{switch} to 1: {error}");
        }
    }
}

fn trouble(step: &Step, error: &io::Error) -> PlaneError {
    let adds = matches!(step.command, Command::NewService | Command::SetService);
    if adds && error.raw_os_error() == Some(Errno::ENOENT as i32) {
        let service = &step.service;
        let engine = service.engine.as_deref();
        let engine = engine.map_or(String::new(), |e| format!(", or no persistence engine {e}"));
        return PlaneError::Refused {
            what: step.to_string(),
            cause: format!(
                "this kernel has no scheduler {}{engine}; choose another one, or plane=nftables",
                service.scheduler
            ),
        };
    }
    refused(&step.to_string(), error)
}

fn refused(what: &str, error: &io::Error) -> PlaneError {
    if error.kind() == io::ErrorKind::PermissionDenied {
        return PlaneError::Permission(what.to_owned());
    }
    PlaneError::Refused {
        what: what.to_owned(),
        cause: error.to_string(),
    }
}
