//! Preflight checks that `init` and `join` run before writing anything, so that the operator sees
//! problems immediately instead of a daemon that fails to start.

use std::net::{IpAddr, SocketAddr, TcpListener, UdpSocket};

use super::outcome::Failure;
use crate::clock::wall_s;
use crate::process::describe_bind_error;
use crate::rpc::{PORT, lease_address};
use crate::terms::{CrmExit, NodeName};

/// A clock earlier than this (2026-01-01) predates the binary and must be wrong.
const MIN_PLAUSIBLE_TIME_S: i64 = 1_767_225_600;
/// Maximum clock skew in seconds. Certificates and leases tolerate more, but logs become hard to
/// compare.
const MAX_CLOCK_SKEW_S: i64 = 10;

/// Checks the node name, the clock and the addresses.
///
/// # Errors
/// Lists all problems, each with its remedy.
pub(super) fn check(
    name: &NodeName,
    addresses: &[SocketAddr],
    cluster_s: Option<i64>,
) -> Result<(), Failure> {
    let mut problems = Vec::new();
    if matches!(name.as_str().split('.').next(), Some("localhost") | None) {
        problems.push(format!(
            "`{name}` is not a unique host name: set one with `hostnamectl set-hostname NAME`, or \
             use --name"
        ));
    }
    problems.extend(check_clock(wall_s(), cluster_s));
    for &address in addresses {
        for address in [address, lease_address(address)] {
            if let Err(e) = TcpListener::bind(address) {
                problems.push(describe_bind_error(address, &e));
            }
        }
    }
    problems.dedup();
    match problems.is_empty() {
        true => Ok(()),
        false => Err((
            CrmExit::CONFIG,
            format!(
                "preflight checks failed; no changes made:\n  {}\nuse --force to skip these checks",
                problems.join("\n  ")
            ),
        )),
    }
}

/// Fails if the node would listen only on loopback, while the cluster is on other machines.
pub(super) fn check_reachable(own: &[SocketAddr], cluster: &[SocketAddr]) -> Result<(), Failure> {
    let is_local = |it: &SocketAddr| it.ip().is_loopback();
    match own {
        [first, ..] if own.iter().all(is_local) && !cluster.iter().any(is_local) => Err((
            CrmExit::CONFIG,
            format!("no changes made: {}", describe_loopback(first)),
        )),
        _ => Ok(()),
    }
}

/// Warns of a host name that resolves to loopback, as Debian's `/etc/hosts` has it.
pub(super) fn warn_of_loopback_names(typed: &[String], resolved: &[SocketAddr]) {
    for (text, address) in typed.iter().zip(resolved) {
        if address.ip().is_loopback() && !text.contains(&address.ip().to_string()) {
            crate::outcome::warn(&format!("{text}: {}", describe_loopback(address)));
        }
    }
}

fn describe_loopback(address: &SocketAddr) -> String {
    format!(
        "{} is a loopback address, which other machines cannot reach; give --address an IP \
         address, or correct /etc/hosts",
        address.ip()
    )
}

fn check_clock(local_s: i64, cluster_s: Option<i64>) -> Option<String> {
    let hint = "set the clock, for example with `timedatectl set-ntp true`";
    if local_s < MIN_PLAUSIBLE_TIME_S {
        let time = jiff::Timestamp::from_second(local_s).unwrap_or_default();
        return Some(format!("this machine's clock says {time}: {hint}"));
    }
    let skew_s = local_s - cluster_s?;
    (skew_s.abs() > MAX_CLOCK_SKEW_S).then(|| {
        let side = if skew_s > 0 { "ahead of" } else { "behind" };
        format!(
            "this machine's clock is {} s {side} the cluster's: {hint}",
            skew_s.abs()
        )
    })
}

/// Returns the local address that the kernel would use to reach `peer`.
pub(super) fn source_address_for(peer: SocketAddr) -> Option<SocketAddr> {
    let any: IpAddr = match peer {
        SocketAddr::V4(_) => std::net::Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => std::net::Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    // Nothing is sent: the kernel only looks up the route.
    socket.connect(peer).ok()?;
    Some(SocketAddr::new(socket.local_addr().ok()?.ip(), PORT))
}

/// Filters out virtual addresses that the machine currently holds. To test an address, asks the
/// kernel which source address it would use to reach an adjacent address. If the kernel selects a
/// different local address (the primary address), the tested address is virtual.
fn without_virtual_addresses(
    all: &[IpAddr],
    source_for: impl Fn(IpAddr) -> Option<SocketAddr>,
) -> Vec<IpAddr> {
    let is_own = |ip: &IpAddr| {
        let neighbour = |bits: u8| match *ip {
            IpAddr::V4(ip) => IpAddr::from((u32::from(ip) ^ u32::from(bits)).to_be_bytes()),
            IpAddr::V6(ip) => IpAddr::from((u128::from(ip) ^ u128::from(bits)).to_be_bytes()),
        };
        // One neighbour may be the network or broadcast address, which cannot be connected to.
        let mut others = (1..4).map(neighbour).filter(|other| !all.contains(other));
        let by = others.find_map(&source_for);
        by.is_none_or(|by| by.ip() == *ip || !all.contains(&by.ip()))
    };
    all.iter().copied().filter(is_own).collect()
}

/// Returns this machine's only usable address.
///
/// # Errors
/// Lists the candidates if there is not exactly one.
pub(super) fn sole_address() -> Result<SocketAddr, Failure> {
    let all = nix::ifaddrs::getifaddrs().into_iter().flatten();
    let mut found: Vec<IpAddr> = all
        .filter_map(|one| {
            let address = one.address?;
            let v4 = address.as_sockaddr_in().map(|a| IpAddr::V4(a.ip()));
            v4.or_else(|| address.as_sockaddr_in6().map(|a| IpAddr::V6(a.ip())))
        })
        .filter(|ip| match ip {
            IpAddr::V4(ip) => !ip.is_loopback() && !ip.is_link_local(),
            IpAddr::V6(ip) => !ip.is_loopback() && !ip.is_unicast_link_local(),
        })
        .collect();
    // Prefer IPv4 on a dual-stack machine.
    if found.iter().any(IpAddr::is_ipv4) {
        found.retain(IpAddr::is_ipv4);
    }
    let mut found = without_virtual_addresses(&found, |neighbour| {
        source_address_for(SocketAddr::new(neighbour, PORT))
    });
    if let [ip] = found[..] {
        return Ok(SocketAddr::new(ip, PORT));
    }
    found.sort();
    let choices: Vec<String> = found.iter().map(|ip| format!("--address {ip}")).collect();
    let text = match choices.is_empty() {
        true => {
            "this machine has no address that other nodes could reach: configure one, then use \
             --address"
                .into()
        }
        false => format!(
            "this machine has several addresses; choose the one for cluster traffic: {} (several \
             may be given, one for each network)",
            choices.join(", or ")
        ),
    };
    Err((CrmExit::USAGE, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignores_virtual_addresses() {
        let [own_ip, virtual_ip, other_net] =
            ["192.0.2.11", "192.0.2.1", "198.51.100.11"].map(|ip| ip.parse().unwrap());
        let all = [own_ip, virtual_ip, other_net];
        let source_for = |neighbour: IpAddr| {
            let near = neighbour.to_string().starts_with("192.0.2.");
            let by = SocketAddr::new(if near { own_ip } else { other_net }, PORT);
            (neighbour.to_string() != "192.0.2.0").then_some(by)
        };
        assert_eq!(
            without_virtual_addresses(&all, source_for),
            [own_ip, other_net]
        );
        assert_eq!(
            without_virtual_addresses(&all, |_| None),
            all,
            "without a route, no address can be identified as virtual"
        );
    }

    #[test]
    fn reports_all_problems_at_once() {
        let busy = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let taken = busy.local_addr().expect("the socket is bound");
        let elsewhere: SocketAddr = "192.0.2.1:5405".parse().expect("an address");
        let (exit, text) = check(
            &"localhost.localdomain".into(),
            &[taken, elsewhere],
            Some(wall_s() - 60),
        )
        .expect_err("every check fails");
        assert_eq!(exit, CrmExit::CONFIG);
        for part in [
            "hostnamectl",
            "in use by",
            "no interface",
            "60 s ahead",
            "--force",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
        // A node needs two consecutive free ports, so some candidates may be rejected.
        let is_accepted = |port| {
            let address = SocketAddr::from(([127, 0, 0, 1], port));
            check(&"host1".into(), &[address], Some(wall_s())).is_ok()
        };
        assert!((25405..25425).any(is_accepted));
    }

    #[test]
    fn rejects_clock_set_to_1970() {
        let problem = check_clock(3600, None).expect("the clock is rejected");
        assert!(
            problem.contains("1970") && problem.contains("timedatectl"),
            "{problem}"
        );
        assert_eq!(check_clock(MIN_PLAUSIBLE_TIME_S + 5, None), None);
        assert_eq!(
            check_clock(MIN_PLAUSIBLE_TIME_S + 5, Some(MIN_PLAUSIBLE_TIME_S)),
            None
        );
    }

    #[test]
    fn route_to_a_peer_determines_the_local_address() {
        let peer = "127.0.0.1:5405".parse().expect("an address");
        assert_eq!(source_address_for(peer), Some(peer));
    }
}
