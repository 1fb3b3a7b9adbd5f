//! Parses the `OCF_RESKEY_*` parameters of a virtual server into types.

use std::net::SocketAddr;
use std::sync::Arc;

use super::config::{self, CheckKind, HttpCheck, Program, User, VirtualServerConfig};
use super::dataplane::{DataPlaneChoice, SyncDaemon};
use super::global;
use super::machine::{Effect, Event, Machine};
use super::table::Table;
use crate::clock::Mono;
use crate::ocf::{self, Env, OcfError};

/// Parsed parameters of a virtual server.
#[derive(Debug, Clone)]
pub(super) struct BalancerParams {
    pub(super) service: Arc<VirtualServerConfig>,
    pub(super) plane: DataPlaneChoice,
    /// Whether features that the data plane lacks are errors.
    pub(super) strict: bool,
    pub(super) drained: Vec<SocketAddr>,
    /// Connection synchronization between directors.
    pub(super) sync: Option<SyncDaemon>,
}

/// Parses the parameters.
pub(super) fn parse_params(params: &Env) -> Result<BalancerParams, OcfError> {
    let text = |name: &str| params.get(name).map_or("", |value| value.trim());
    let mut service = config::read(text("address"), text("config")).map_err(|error| {
        let hint = error
            .cure
            .as_deref()
            .map(|hint| format!("; {hint}"))
            .unwrap_or_default();
        OcfError::config(format!("parameter {error}{hint}"))
    })?;
    if is_true(params, "log_all")? {
        for check in service.servers.iter_mut().flat_map(|real| &mut real.checks) {
            check.tell_all = true;
        }
    }
    if !text("user").is_empty() {
        set_default_user(&mut service, text("user"));
    }
    let invalid =
        |name| move |reason: String| OcfError::config(format!("parameter {name}: {reason}"));
    let sync = global::sync(text("sync")).map_err(invalid("sync"))?;
    service.timeouts = global::timeouts(text("timeouts")).map_err(invalid("timeouts"))?;
    service.pipes = parse_fifo_paths(text("fifo"))?;
    let identity = global::identity(text("ssl")).map_err(invalid("ssl"))?;
    for check in service.servers.iter_mut().flat_map(|real| &mut real.checks) {
        if let CheckKind::Http(_, HttpCheck { tls: Some(tls), .. }) = &mut check.probe {
            tls.identity.clone_from(&identity);
        }
    }
    let drained = parse_drained(text("drained"), &service)?;
    let plane = match text("plane") {
        "" | "auto" => DataPlaneChoice::Auto,
        "ipvs" => DataPlaneChoice::Ipvs,
        "nftables" => DataPlaneChoice::Nftables,
        other => {
            return Err(OcfError::config(format!(
                "parameter plane: unknown value '{other}'; use auto, ipvs or nftables"
            )));
        }
    };
    Ok(BalancerParams {
        service: Arc::new(service),
        plane,
        strict: is_true(params, "strict")?,
        drained,
        sync,
    })
}

/// Parses space-separated FIFO paths.
fn parse_fifo_paths(text: &str) -> Result<Vec<String>, OcfError> {
    let words: Vec<String> = text.split_whitespace().map(str::to_owned).collect();
    match words.iter().find(|word| !word.starts_with('/')) {
        None => Ok(words),
        Some(word) => Err(OcfError::config(format!(
            "parameter fifo: '{word}' is not an absolute path; use, for example, /run/servers.fifo"
        ))),
    }
}

impl BalancerParams {
    /// Returns the initial kernel table.
    pub(super) fn table(&self, name: &str) -> Option<Table> {
        let mut effects = Vec::new();
        let event = Event::Configured {
            name: name.to_owned(),
            service: Arc::clone(&self.service),
            drained: self.drained.clone(),
            known: None,
        };
        Machine::default().step(Mono(0), event, &mut effects);
        effects.into_iter().find_map(|effect| match effect {
            Effect::Table { table, .. } => Some(table),
            _ => None,
        })
    }
}

/// Sets the default user of scripts that specify none.
fn set_default_user(service: &mut VirtualServerConfig, text: &str) {
    let mut words = text.split_whitespace().map(str::to_owned);
    let Some(name) = words.next() else { return };
    let user = User {
        name,
        group: words.next(),
    };
    let set = |program: &mut Program| {
        program.user.get_or_insert_with(|| user.clone());
    };
    service
        .quorum_up
        .iter_mut()
        .chain(&mut service.quorum_down)
        .for_each(set);
    for real in &mut service.servers {
        real.up.iter_mut().chain(&mut real.down).for_each(set);
        for check in &mut real.checks {
            if let CheckKind::Program(script) = &mut check.probe {
                set(&mut script.program);
            }
        }
    }
}

pub(super) fn parse_drained(
    text: &str,
    service: &VirtualServerConfig,
) -> Result<Vec<SocketAddr>, OcfError> {
    let words = text.split([',', ' ', '\n']).filter(|word| !word.is_empty());
    words
        .map(|word| {
            let matching = service
                .servers
                .iter()
                .map(|real| real.address)
                .find(|address| {
                    word.parse() == Ok(*address)
                        || word.parse() == Ok(address.ip()) && address.port() == 0
                });
            matching.ok_or_else(|| {
                let valid: Vec<String> = service
                    .servers
                    .iter()
                    .map(|real| real.address.to_string())
                    .collect();
                OcfError::config(format!(
                    "parameter drained: '{word}' is not a configured real server; valid values \
                     are {}",
                    valid.join(", ")
                ))
            })
        })
        .collect()
}

fn is_true(params: &Env, name: &str) -> Result<bool, OcfError> {
    let text = params.get(name).map(String::as_str);
    Ok(ocf::parse_bool(name, text)?.unwrap_or(false))
}
