//! Notifications of real server and quorum changes: runs the configured script and writes to the
//! FIFOs in keepalived's format (spec keepalived §7.1).

use std::net::IpAddr;

use super::Effect;
use crate::balance::config::{Program, RealServerConfig, VirtualServerConfig};
use crate::balance::table::{Frontend, Protocol};

/// Reports that a real server went up or down.
pub(super) fn real_server_changed(
    name: &str,
    service: &VirtualServerConfig,
    real: &RealServerConfig,
    is_up: bool,
    effects: &mut Vec<Effect>,
) {
    push_script_call(name, if is_up { &real.up } else { &real.down }, effects);
    let (ip, port) = (real.address.ip(), real.address.port());
    let server = format_endpoint(service.protocol, ip, port);
    push_fifo_lines(name, service, &format!("RS {server} "), is_up, effects);
}

/// Reports that quorum was gained or lost.
pub(super) fn quorum_changed(
    name: &str,
    service: &VirtualServerConfig,
    is_up: bool,
    effects: &mut Vec<Effect>,
) {
    let program = if is_up {
        &service.quorum_up
    } else {
        &service.quorum_down
    };
    push_script_call(name, program, effects);
    push_fifo_lines(name, service, "VS ", is_up, effects);
}

fn push_script_call(name: &str, program: &Option<Program>, effects: &mut Vec<Effect>) {
    effects.extend(program.clone().map(|program| Effect::Call {
        name: name.to_owned(),
        program,
    }));
}

/// Writes one line per virtual address.
fn push_fifo_lines(
    name: &str,
    service: &VirtualServerConfig,
    prefix: &str,
    is_up: bool,
    effects: &mut Vec<Effect>,
) {
    if service.pipes.is_empty() {
        return;
    }
    let state = if is_up { "UP" } else { "DOWN" };
    effects.extend(service.fronts.iter().map(|frontend| {
        let frontend = match frontend {
            Frontend::Address(ip, port) => format_endpoint(service.protocol, *ip, *port),
            Frontend::Mark { mark, .. } => format!("FWM {mark}"),
        };
        Effect::Write {
            name: name.to_owned(),
            pipes: service.pipes.clone(),
            line: format!("{prefix}{frontend} {state}"),
        }
    }));
}

fn format_endpoint(protocol: Protocol, ip: IpAddr, port: u16) -> String {
    let protocol = match protocol {
        Protocol::Tcp => "tcp",
        Protocol::Udp => "udp",
        Protocol::Sctp => "sctp",
    };
    format!("[{ip}]:{protocol}:{port}")
}
