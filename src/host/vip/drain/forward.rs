//! Draining on the new host. Connections that did not start here belong to a previous host, so
//! their packets are forwarded there at ingress, with only the MAC addresses rewritten. If there
//! are several previous hosts, each gets a copy.
//!
//! The kernel stops forwarding when the drain time expires. The optional process that runs
//! [`watch_keepers`] can only make forwarding stop sooner.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use super::connections::{self, OpenConnection};
use super::discovery::DiscoverySocket;
use super::{nft_family, nft_table_name};
use crate::clock::Mono;
use crate::net::garp::{Mac, mac_text};
use crate::net::link::RouteNetlink;
use crate::net::nft::Nft;
use crate::net::{LinkInfo, NetworkSnapshot};
use crate::vip::param::VipParams;

/// Interval between queries for keepers, and the number of unanswered queries after which
/// forwarding stops.
const QUERY_INTERVAL: Duration = Duration::from_secs(1);
const MAX_MISSED_QUERIES: u32 = 3;
/// Maximum number of connections recorded as belonging to this host, and thus not forwarded.
const MAX_LOCAL_CONNECTIONS: u32 = 1_048_576;

/// Finds the keepers and sets up forwarding to them. Call before adding the address. Returns false
/// if there is no keeper.
pub(crate) async fn start_forwarding(
    param: &VipParams,
    ip: IpAddr,
    snapshot: &NetworkSnapshot,
    link: &LinkInfo,
) -> io::Result<bool> {
    if !link.is_ethernet() {
        return Ok(false);
    }
    let keepers = DiscoverySocket::open(snapshot, link, ip)?.find_keepers()?;
    if keepers.is_empty() {
        return Ok(false);
    }
    let local_mac = Mac::try_from(link.mac.as_slice()).map_err(io::Error::other)?;
    let text = render_table(
        ip,
        &link.name,
        local_mac,
        &keepers,
        &connections::list_open(ip)?,
        param.drain_s,
    );
    Nft::find()?.apply(text).await?;
    Ok(true)
}

/// Removes the forwarding table once no keeper responds. A keeper stops responding when its
/// connections have closed or its host is down. Without the table, remaining clients get a reset
/// instead of waiting.
pub(crate) async fn watch_keepers(param: &VipParams, ip: IpAddr) -> io::Result<()> {
    // Detach from the agent's session, as the keeper does.
    let _ = rustix::process::setsid();
    let nft = Nft::find()?;
    let deadline = Mono::now().plus(u64::from(param.drain_s) * 1000);
    let mut missed = 0;
    while Mono::now() < deadline && missed < MAX_MISSED_QUERIES {
        tokio::time::sleep(QUERY_INTERVAL).await;
        match any_keeper_responds(&nft, ip).await? {
            true => missed = 0,
            false => missed += 1,
        }
    }
    remove_table(ip).await
}

/// Queries for keepers on the interface that the table is attached to.
async fn any_keeper_responds(nft: &Nft, ip: IpAddr) -> io::Result<bool> {
    let listed = nft
        .query(&["-t", "list", "table", "netdev", &nft_table_name(ip)])
        .await?;
    let device = listed.split_once("device \"").map(|(_, rest)| rest);
    let nic = device.and_then(|rest| rest.split('"').next());
    let netlink = RouteNetlink::connect().map_err(io::Error::other)?;
    let snapshot = netlink.snapshot(None).await.map_err(io::Error::other)?;
    let Some(link) = nic.and_then(|nic| snapshot.find_link(nic)) else {
        return Ok(false);
    };
    let keepers = DiscoverySocket::open(&snapshot, link, ip)?.find_keepers()?;
    Ok(!keepers.is_empty())
}

/// Removes the table, if there is one.
pub(crate) async fn remove_table(ip: IpAddr) -> io::Result<()> {
    let Ok(nft) = Nft::find() else {
        return Ok(());
    };
    match nft
        .query(&["delete", "table", "netdev", &nft_table_name(ip)])
        .await
    {
        Err(e) if !e.is_absent() => Err(e.into()),
        _ => Ok(()),
    }
}

/// Renders the table, which replaces any older one. While the address is in the set `moved`,
/// packets go to the keepers. The exceptions are packets of new connections and of connections that
/// started on this host (the set `ours`). Entries in `ours` expire later than the address in
/// `moved`.
fn render_table(
    ip: IpAddr,
    nic: &str,
    local_mac: Mac,
    keepers: &BTreeSet<Mac>,
    local_connections: &[OpenConnection],
    drain_s: u32,
) -> String {
    let (name, local_mac, family) = (nft_table_name(ip), mac_text(&local_mac), nft_family(ip));
    let entry_timeout_s = drain_s.saturating_add(60);
    let key = format!("{family} saddr . tcp sport . tcp dport");
    let entry =
        |o: &OpenConnection| format!("{} . {} . {}", o.client.ip(), o.client.port(), o.port);
    let local_connections: Vec<String> = local_connections.iter().map(entry).collect();
    let local_connections = match local_connections.is_empty() {
        true => String::new(),
        false => format!(" elements = {{ {} }};", local_connections.join(", ")),
    };
    let send = |keeper| {
        let keeper = mac_text(keeper);
        format!("    ether daddr set {keeper} dup to \"{nic}\"\n")
    };
    let keepers: String = keepers.iter().map(send).collect();
    format!(
        "add table netdev {name}
delete table netdev {name}
table netdev {name} {{
  set moved {{ typeof {family} daddr; flags timeout; elements = {{ {ip} timeout {drain_s}s }}; }}
  set ours {{ typeof {key}; flags dynamic,timeout; timeout {entry_timeout_s}s; size {MAX_LOCAL_CONNECTIONS};{local_connections} }}
  chain arrive {{
    type filter hook ingress device \"{nic}\" priority 0;
    {family} daddr @moved meta l4proto tcp goto whose
  }}
  chain whose {{
    tcp flags & (syn|ack) == syn update @ours {{ {key} }}
    tcp flags & (syn|ack) == syn accept
    {key} @ours accept
    ether saddr set {local_mac}
{keepers}    drop
  }}
}}
"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_foreign_connections_are_forwarded() {
        let local_mac = [2, 0, 0, 0, 0, 1];
        let keepers = BTreeSet::from([[2, 0, 0, 0, 0, 2], [2, 0, 0, 0, 0, 3]]);
        let text = |ip: &str, client: &str| {
            let client = client.parse().unwrap();
            let local_connections = [OpenConnection { port: 80, client }];
            render_table(
                ip.parse().unwrap(),
                "eth0",
                local_mac,
                &keepers,
                &local_connections,
                30,
            )
        };
        insta::assert_snapshot!(text("10.9.0.100", "10.9.0.1:50000"));
        insta::assert_snapshot!(text("2001:db8::100", "[2001:db8::1]:50000"));
    }
}
