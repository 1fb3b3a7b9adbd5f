//! The source address of outgoing connections. The kernel may prefer a virtual IP address, and such
//! a connection breaks when the address moves. Sockets are therefore bound to the node's own address
//! on the link. If it has none there, as behind NAT, the kernel chooses.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::{Mutex, MutexGuard};

use nix::sys::socket::SockaddrStorage;
use tokio::net::{TcpSocket, TcpStream};

/// The configured addresses of the cluster's members.
#[derive(Clone)]
struct MemberAddresses {
    own: Vec<SocketAddr>,
    others: Vec<SocketAddr>,
}

/// Shared by the lease thread and the rest of the daemon.
static MEMBERS: Mutex<MemberAddresses> = Mutex::new(MemberAddresses {
    own: Vec::new(),
    others: Vec::new(),
});

fn members() -> MutexGuard<'static, MemberAddresses> {
    MEMBERS.lock().expect("no panic while held")
}

/// Sets the addresses of this node, in its order of preference, and those of the other members.
pub(crate) fn set_member_addresses(own: Vec<SocketAddr>, others: Vec<SocketAddr>) {
    *members() = MemberAddresses { own, others };
}

/// An address of a local interface.
struct LocalAddress {
    interface: String,
    ip: IpAddr,
    netmask: IpAddr,
}

impl LocalAddress {
    fn is_in_subnet(&self, other: IpAddr) -> bool {
        match (self.ip, self.netmask, other) {
            (IpAddr::V4(ip), IpAddr::V4(mask), IpAddr::V4(other)) => ip & mask == other & mask,
            (IpAddr::V6(ip), IpAddr::V6(mask), IpAddr::V6(other)) => ip & mask == other & mask,
            _ => false,
        }
    }
}

fn local_addresses() -> Vec<LocalAddress> {
    let ip = |storage: Option<SockaddrStorage>| {
        let storage = storage?;
        let v4 = storage.as_sockaddr_in().map(|it| IpAddr::from(it.ip()));
        v4.or(storage.as_sockaddr_in6().map(|it| IpAddr::from(it.ip())))
    };
    let all = nix::ifaddrs::getifaddrs().into_iter().flatten();
    all.filter_map(|it| {
        Some(LocalAddress {
            // An IPv4 address may have a label such as `eth0:1`.
            interface: it.interface_name.split(':').next()?.to_owned(),
            ip: ip(it.address)?,
            netmask: ip(it.netmask)?,
        })
    })
    .collect()
}

/// Returns the source address that the kernel would choose. Sends nothing.
fn routed_source(to: SocketAddr) -> io::Result<IpAddr> {
    let socket = match to {
        SocketAddr::V4(_) => UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?,
        SocketAddr::V6(_) => UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0))?,
    };
    socket.connect(to)?;
    Ok(socket.local_addr()?.ip())
}

/// Returns the own address to use instead of `routed`, the kernel's choice.
fn choose_source(
    members: &MemberAddresses,
    local: &[LocalAddress],
    (to, routed): (IpAddr, IpAddr),
) -> Option<SocketAddr> {
    let find = |ip: IpAddr| local.iter().find(|it| it.ip == ip);
    let scope = |ip: IpAddr| {
        let is_link_local = matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
        (ip.is_ipv4(), ip.is_loopback(), is_link_local)
    };
    let own_where = |fits: &dyn Fn(&LocalAddress) -> bool| {
        let mut usable = members.own.iter().filter(|it| scope(it.ip()) == scope(to));
        usable.find(|it| find(it.ip()).is_some_and(fits)).copied()
    };
    // A member connects to this node's addresses, so it has a route back. A remote node may not.
    let is_member = members.others.iter().any(|it| it.ip() == to);
    let interface = find(routed).filter(|_| is_member).map(|it| &it.interface);
    own_where(&|own| own.is_in_subnet(to))
        .or_else(|| own_where(&|own| own.is_in_subnet(routed)))
        .or_else(|| own_where(&|own| Some(&own.interface) == interface))
}

/// Returns the address from which to connect, or `None` if the kernel should choose.
pub(crate) async fn source_address(to: SocketAddr) -> Option<SocketAddr> {
    let members = Some(members().clone()).filter(|it| !it.own.is_empty())?;
    let routed = routed_source(to).ok()?;
    let mut source = match members.own.iter().find(|it| it.ip() == routed) {
        Some(own) => *own,
        None => {
            // Listing the interfaces may wait for a kernel lock, which the lease thread must not.
            let local = tokio::task::spawn_blocking(local_addresses).await.ok()?;
            choose_source(&members, &local, (to.ip(), routed))?
        }
    };
    source.set_port(0);
    Some(source)
}

/// The TCP segment size in both directions. Such packets fit IPv6's minimum MTU, so they pass a
/// tunnel or switch that silently drops larger ones.
const MAX_SEGMENT_BYTES: u32 = 1_200;

/// Opens a TCP connection from the result of [`source_address`].
pub(crate) async fn connect_from(
    source: Option<SocketAddr>,
    to: SocketAddr,
) -> io::Result<TcpStream> {
    let socket = match to {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    if let Err(e) = socket2::SockRef::from(&socket).set_tcp_mss(MAX_SEGMENT_BYTES) {
        tracing::debug!(error = %e, "failed to limit the segment size for {to}: {e}");
    }
    // The address may be gone, or still tentative. Any source is better than no connection.
    if let Some(source) = source
        && let Err(e) = socket.bind(source)
    {
        tracing::debug!(error = %e, "failed to bind a connection to {to} to {source}: {e}");
    }
    socket.connect(to).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_address_on_the_link_replaces_a_virtual_one() {
        let ip = |text: &str| text.parse::<IpAddr>().expect("an address");
        let local = [
            ("eth0", "10.0.0.1", "255.255.255.0"),
            ("eth0", "10.0.0.100", "255.255.255.0"),
            ("eth0", "192.0.2.100", "255.255.255.255"),
            ("eth1", "10.1.0.1", "255.255.255.0"),
            ("eth1", "fd00::1", "ffff:ffff:ffff:ffff::"),
            ("eth1", "fd00::100", "ffff:ffff:ffff:ffff::"),
            ("eth2", "10.2.0.1", "255.255.255.0"),
            ("vrrp1", "10.1.0.100", "255.255.255.0"),
        ];
        let local = local.map(|(interface, address, netmask)| LocalAddress {
            interface: interface.into(),
            ip: ip(address),
            netmask: ip(netmask),
        });
        let at_port = |text: &&str| SocketAddr::new(ip(text), 5405);
        let own = ["203.0.113.1", "10.0.0.1", "10.1.0.1", "fd00::1"];
        let members = MemberAddresses {
            own: own.iter().map(at_port).collect(),
            others: ["10.9.0.2", "10.2.0.2"].iter().map(at_port).collect(),
        };
        for (to, routed, expected) in [
            ("10.0.0.2", "10.0.0.100", Some("10.0.0.1")),
            ("10.1.0.2", "10.1.0.100", Some("10.1.0.1")),
            ("fd00::2", "fd00::100", Some("fd00::1")),
            ("fd01::2", "fd00::100", Some("fd00::1")),
            ("10.9.0.2", "192.0.2.100", Some("10.0.0.1")),
            // Not a member; a link on which this node's address is translated.
            ("10.9.0.3", "192.0.2.100", None),
            ("10.2.0.2", "10.2.0.1", None),
        ] {
            let source = choose_source(&members, &local, (ip(to), ip(routed)));
            assert_eq!(source.map(|it| it.ip()), expected.map(ip), "to {to}");
        }
    }

    #[tokio::test]
    async fn connection_uses_its_source_if_that_can_be_bound() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let to = listener.local_addr().expect("its address");
        for (source, expected) in [("127.0.0.7:0", "127.0.0.7"), ("[::1]:0", "127.0.0.1")] {
            let stream = connect_from(source.parse().ok(), to).await;
            let local = stream.and_then(|it| it.local_addr()).expect("connected");
            assert_eq!(local.ip().to_string(), expected);
        }
    }
}
