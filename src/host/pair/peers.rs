//! Lets the hosts of a pair see each other, since a VRRP backup sends nothing. Reports are not
//! authenticated, so they are only shown and never affect an election.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};

use serde::{Deserialize, Serialize};
use tokio::net::UdpSocket;

use super::config::Instance;
use crate::clock::Mono;
use crate::vrrp::status::SpeakerState;
use crate::xml::digest;

const PORT: u16 = 5407;
const TIMEOUT_MS: u64 = 10_000;
const MAX_PEERS: usize = 8;

/// What a host says about one instance.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Hello {
    vrid: String,
    /// The lowest address, which tells apart routers with the same id.
    address: String,
    host: String,
    state: String,
    priority: u8,
    /// Digests of what must be equal on all hosts.
    settings: BTreeMap<String, String>,
}

impl Hello {
    pub(super) fn new(instance: &Instance, status: &SpeakerState, servers: &str) -> Self {
        let addresses = Vec::from_iter(instance.addresses());
        let settings = [
            ("addresses", &*addresses.join(" ")),
            ("virtual servers", servers),
            ("routes", &instance.routes.len().to_string()),
        ]
        .map(|(name, text)| (name.to_owned(), digest::bytes(text.as_bytes())));
        let state = if status.refused.is_some() {
            "mismatched"
        } else {
            &status.state
        };
        Self {
            vrid: instance.param("vrid").into(),
            address: addresses.first().copied().unwrap_or_default().into(),
            host: rustix::system::uname().nodename().to_string_lossy().into(),
            state: state.into(),
            priority: status.priority,
            settings: settings.into(),
        }
    }

    /// Returns the name of the instance that it is about.
    pub(super) fn subject<'a>(
        &self,
        instances: &'a BTreeMap<String, Instance>,
    ) -> Option<&'a String> {
        let all = instances
            .iter()
            .filter(|it| it.1.param("vrid") == self.vrid);
        all.max_by_key(|it| it.1.addresses().contains(&*self.address))
            .map(|it| it.0)
    }
}

/// The other hosts of one instance, by name.
#[derive(Default)]
pub(super) struct Peers(BTreeMap<String, (SocketAddr, Mono, Hello)>);

impl Peers {
    pub(super) fn record(&mut self, now: Mono, from: SocketAddr, hello: Hello) {
        // A silent host matters only while there is no other.
        self.0.retain(|_, it| now.since(it.1) < TIMEOUT_MS);
        if self.0.len() < MAX_PEERS || self.0.contains_key(&hello.host) {
            self.0.insert(hello.host.clone(), (from, now, hello));
        }
    }

    /// Returns a phrase for each peer, and whether it is a problem.
    pub(super) fn describe(&self, now: Mono, own: &Hello) -> Vec<(String, bool)> {
        let phrases = self.0.iter().map(|(host, (_, at, it))| {
            let different = own
                .settings
                .iter()
                .find(|(name, own)| it.settings.get(*name).is_some_and(|it| it != *own));
            let problem = match (&*it.state, different) {
                _ if now.since(*at) >= TIMEOUT_MS => "is down or stopped".to_owned(),
                (_, Some((what, _))) => format!("has other {what}"),
                ("mismatched", _) => "drops adverts, because its settings differ".into(),
                ("master", _) if own.state == "master" && now.since(*at) < TIMEOUT_MS / 4 => {
                    "is master too".into()
                }
                ("master" | "backup", _) => {
                    return (
                        format!("peer {host} is {} (priority {})", it.state, it.priority),
                        false,
                    );
                }
                (state, _) => format!("cannot take over ({state})"),
            };
            (format!("peer {host} {problem}"), true)
        });
        phrases.collect()
    }
}

pub(super) struct PeerSocket(UdpSocket);

impl PeerSocket {
    pub(super) async fn open() -> io::Result<Self> {
        let any = [
            SocketAddr::from((Ipv6Addr::UNSPECIFIED, PORT)),
            (Ipv4Addr::UNSPECIFIED, PORT).into(),
        ];
        UdpSocket::bind(&any[..]).await.map(Self)
    }

    /// Reports to the master and to the known peers.
    pub(super) fn send(
        &self,
        hello: &Hello,
        interface: &str,
        master: Option<IpAddr>,
        peers: &Peers,
    ) {
        let master = master
            .filter(|ip| peers.0.values().all(|it| it.0.ip().to_canonical() != *ip))
            .map(|ip| match ip {
                IpAddr::V4(ip) => SocketAddr::from((ip, PORT)),
                IpAddr::V6(ip) => SocketAddrV6::new(
                    ip,
                    PORT,
                    0,
                    nix::net::if_::if_nametoindex(interface).unwrap_or(0),
                )
                .into(),
            });
        let bytes = serde_json::to_vec(hello).unwrap_or_default();
        for to in peers.0.values().map(|it| it.0).chain(master) {
            let _ = self.0.try_send_to(&bytes, to);
        }
    }

    pub(super) async fn receive(&self) -> (SocketAddr, Hello) {
        let is_name = |it: &str| {
            it.len() <= 64
                && it
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        };
        let mut buffer = [0; 1024];
        loop {
            if let Ok((length, from)) = self.0.recv_from(&mut buffer).await
                && let Ok(hello) = serde_json::from_slice::<Hello>(&buffer[..length])
                && from.port() == PORT
                && is_name(&hello.host)
                && is_name(&hello.state)
            {
                return (from, hello);
            }
        }
    }
}
