//! `systole pair --vip`: sets up an empty machine.

use std::net::IpAddr;
use std::path::Path;

use systole_host::health_check::HealthCheck;
use systole_host::net::link::RouteNetlink;

use super::block_on;
use crate::failure::Failure;
use crate::process::{self, ProcessExit, ProcessSpec};
use crate::rpc::Paths;
use crate::terms::CrmExit;

pub(super) const CHECK_TIMEOUT_S: u64 = 10;

/// A keepalived.conf for one address.
pub(super) struct Template {
    pub(super) text: String,
    /// This host's address in the same subnet.
    own: IpAddr,
}

fn bits(ip: IpAddr) -> u128 {
    match ip {
        IpAddr::V4(ip) => u128::from(ip.to_bits()) << 96,
        IpAddr::V6(ip) => ip.to_bits(),
    }
}

/// Returns the `vrrp_script` block of a health check.
fn check_script(check: &str, vip: IpAddr) -> Result<String, Failure> {
    let parsed: HealthCheck = check.parse().map_err(Failure::usage)?;
    if let Some(program) = parsed.missing_program() {
        return Err(Failure::usage(format!(
            "--check: {program} is missing or not executable"
        )));
    }
    if parsed.address() == Some(vip) {
        return Err(Failure::usage(format!(
            "--check {check} cannot pass on a host that lacks {vip}, so none would take it"
        ))
        .with_hint("check the service at localhost"));
    }
    let command = match check.starts_with('/') {
        true => check.replace('\n', " "),
        false => format!(
            "'{}' pair --run-check '{}'",
            std::env::current_exe()?.display(),
            check.replace('\'', "%27")
        ),
    };
    // A command's escapes are resolved twice.
    let command = command.replace('\\', r"\\\\").replace('"', "\\\"");
    Ok(format!(
        "vrrp_script service {{\n    script \"{command}\"\n    interval 2\n    timeout {CHECK_TIMEOUT_S}\n    fall 2\n}}\n"
    ))
}

impl Template {
    pub(super) fn new(
        vip: &str,
        peer: Option<IpAddr>,
        vrid: Option<u8>,
        check: Option<&str>,
    ) -> Result<Self, Failure> {
        let invalid = || {
            Failure::usage(format!("--vip {vip} is not a host's address"))
                .with_hint("write, for example, 192.0.2.100/24")
        };
        let (ip, prefix) = vip
            .split_once('/')
            .map_or((vip, None), |it| (it.0, Some(it.1)));
        let ip: IpAddr = ip.parse().map_err(|_| invalid())?;
        let prefix = prefix
            .map(|it| {
                it.parse::<u8>()
                    .ok()
                    .filter(|it| (8..=if ip.is_ipv4() { 32 } else { 128 }).contains(it))
                    .ok_or_else(invalid)
            })
            .transpose()?;
        if peer.is_some_and(|it| it.is_ipv4() != ip.is_ipv4()) {
            return Err(Failure::usage(
                "--peer and --vip must have the same IP version",
            ));
        }
        let script = check
            .map(|it| check_script(it, ip))
            .transpose()?
            .unwrap_or_default();
        let tracks = check.map_or("", |_| "    track_script {\n        service\n    }\n");
        let network = block_on(async { RouteNetlink::connect()?.snapshot(None).await })?;
        let network = network.map_err(|it| Failure::new(CrmExit::ERROR, it.to_string()))?;
        let mut others = network
            .addresses
            .iter()
            .filter(|it| it.ip != ip && it.ip.is_ipv4() == ip.is_ipv4());
        let own = others.find(|it| (bits(it.ip) ^ bits(ip)).leading_zeros() >= it.prefix.into()).ok_or_else(|| {
            Failure::new(CrmExit::CONFIG, format!("this host has no other address in the subnet of {ip}"))
                .with_hint("choose an unused address in one of its subnets, or write the file yourself: see docs/pair.md")
        })?;
        // Both hosts derive the same id, and other pairs in a /24 get other ones.
        let vrid = vrid.unwrap_or(((bits(ip) >> if ip.is_ipv4() { 96 } else { 0 }) as u8).max(1));
        let peer = peer
            .map(|it| format!("    unicast_peer {{\n        {it}\n    }}\n"))
            .unwrap_or_default();
        let (interface, prefix) = (&network.link(own.link).name, prefix.unwrap_or(own.prefix));
        let text = format!(
            "# After an edit, run `systole pair`.\n{script}vrrp_instance VI_1 {{\n    interface {interface}\n    virtual_router_id {vrid}\n    \
             priority 100\n{peer}    virtual_ipaddress {{\n        {ip}/{prefix}\n    }}\n{tracks}}}\n"
        );
        Ok(Self { text, own: own.ip })
    }

    /// Creates the node and the file, unless they exist.
    pub(super) fn install(&self, file: &Path) -> Result<(), Failure> {
        if file.exists() && std::fs::read(file)? != self.text.as_bytes() {
            return Err(Failure::new(
                CrmExit::UNSAFE,
                format!("nothing was changed: {} exists", file.display()),
            )
            .with_hint("add the address to that file, and run `systole pair` without --vip"));
        }
        if !Paths::from_env().config().exists() {
            let mut init = ProcessSpec::new(std::env::current_exe()?)
                .arg("init")
                .arg("--address")
                .arg(self.own.to_string());
            init.env = std::env::vars_os().collect();
            let output = block_on(process::run(init, std::future::pending()))?;
            if output.how != ProcessExit::Exited(0) {
                return Err(Failure::new(CrmExit::ERROR, output.stderr.text().trim()));
            }
        }
        let written = file
            .parent()
            .map_or(Ok(()), std::fs::create_dir_all)
            .and_then(|()| systole_host::files::replace(file, self.text.as_bytes()));
        written.map_err(|error| {
            Failure::new(
                CrmExit::ERROR,
                format!("failed to write {}: {error}", file.display()),
            )
        })
    }
}
