//! The virtual MAC address. It belongs to the virtual router rather than to a host, so clients'
//! caches stay valid when the master changes. The address is assigned to a separate interface that
//! exists for the speaker's lifetime.
// spec keepalived §3.6

use std::fs;

use rtnetlink::packet_route::link::MacVlanMode;
use rtnetlink::{Handle, LinkMacVlan};

use super::addresses::AddressManager;
use super::param::VrrpParams;
use crate::net::{LinkInfo, NetworkSnapshot};

/// Sysctls for the parent interface, which shares a subnet with the virtual MAC interface. The
/// parent must not answer ARP requests for the virtual addresses, nor send ARP requests from them.
/// In both cases, clients would learn the host's own MAC for a virtual address.
const PARENT_SYSCTLS: [(&str, &str); 3] = [
    ("ipv4/conf/{}/arp_ignore", "1"),
    ("ipv4/conf/{}/arp_filter", "1"),
    ("ipv4/conf/{}/arp_announce", "2"),
];
const VMAC_SYSCTLS: [(&str, &str); 5] = [
    ("ipv4/conf/{}/arp_ignore", "1"),
    ("ipv4/conf/{}/arp_filter", "0"),
    ("ipv4/conf/{}/accept_local", "1"),
    ("ipv4/conf/{}/promote_secondaries", "1"),
    // Do not generate an IPv6 link-local address for this interface.
    ("ipv6/conf/{}/addr_gen_mode", "1"),
];

/// Returns the two candidate interface names. The first is `vrrp.51`, as in keepalived. The second
/// appends the parent's index, as in `vrrp.51.3`, for when another interface uses the same VRID.
/// A configured name replaces both.
fn candidate_names(parent: u32, param: &VrrpParams) -> Vec<String> {
    let VrrpParams { vrid, is_v4, .. } = *param;
    if let Some(name) = &param.vmac_name {
        return vec![name.clone()];
    }
    let kind = if is_v4 { "vrrp" } else { "vrrp6" };
    vec![format!("{kind}.{vrid}"), format!("{kind}.{vrid}.{parent}")]
}

/// Finds the existing virtual MAC interface. It is identified by its parent interface, so it is
/// found again after a restart.
pub(super) fn find<'a>(
    snapshot: &'a NetworkSnapshot,
    parent: u32,
    param: &VrrpParams,
) -> Option<&'a LinkInfo> {
    let names = candidate_names(parent, param);
    let mut existing = names.iter().filter_map(|name| snapshot.find_link(name));
    existing.find(|link| link.up && is_ours(link, parent, param))
}

/// Creates the interface.
///
/// # Errors
/// Returns the kernel's error.
pub(super) async fn create(
    handle: &Handle,
    snapshot: &NetworkSnapshot,
    parent: &LinkInfo,
    param: &VrrpParams,
) -> Result<(), String> {
    let mut names = candidate_names(parent.index, param).into_iter();
    // A name is taken if it exists on another parent interface.
    let is_taken = |name: &String| {
        let existing = snapshot.find_link(name);
        existing.is_some_and(|link| !is_ours(link, parent.index, param))
    };
    let name = names.find(|name| !is_taken(name)).ok_or_else(|| {
        format!(
            "interface {} already exists, but is not this router's on {}; use another name or vrid, or remove it with `ip link delete`",
candidate_names(parent.index, param)[0],parent.name
        )
    })?;
    let failed = |e: rtnetlink::Error| format!("failed to create interface {name}: {e}");
    let mac = mac_of(param).to_vec();
    // Use VEPA mode. In private mode, the parent interface would not receive multicast frames whose
    // source is the virtual MAC, and so would miss the adverts of every peer that uses that MAC.
    let link = LinkMacVlan::new(&name, parent.index, MacVlanMode::Vepa).address(mac);
    // If a killed speaker left the interface half configured, finish its setup.
    if let Err(error) = handle.link().add(link.build()).execute().await
        && !matches!(&error, rtnetlink::Error::NetlinkError(e) if e.raw_code() == -17)
    {
        return Err(failed(error));
    }
    let parent_sysctls = PARENT_SYSCTLS.iter().map(|it| (it, &parent.name));
    let rp_filter = ("ipv4/conf/{}/rp_filter", rp_filter_mode());
    let vmac_sysctls = VMAC_SYSCTLS.iter().chain([&rp_filter]);
    for ((file, value), link) in parent_sysctls.chain(vmac_sysctls.map(|it| (it, &name))) {
        let path = format!("/proc/sys/net/{}", file.replace("{}", link));
        // The IPv6 sysctl does not exist if IPv6 is disabled.
        if let Err(error) = fs::write(&path, value)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            return Err(format!("failed to set {path} to {value}: {error}"));
        }
    }
    let up = rtnetlink::LinkUnspec::new_with_name(&name).up().build();
    handle.link().set(up).execute().await.map_err(failed)
}

/// Returns the `rp_filter` value for the virtual MAC interface. Strict mode (1) would drop all
/// traffic that arrives there, since the route back to the clients uses the parent interface. The
/// kernel applies the higher of the `all` and per-interface values, so only loose mode (2)
/// overrides a strict `all`.
fn rp_filter_mode() -> &'static str {
    match fs::read_to_string("/proc/sys/net/ipv4/conf/all/rp_filter") {
        Ok(all) if all.trim() == "0" => "0",
        _ => "2",
    }
}

/// Returns the virtual router's MAC.
pub(super) fn mac_of(param: &VrrpParams) -> [u8; 6] {
    [0, 0, 0x5e, 0, if param.is_v4 { 1 } else { 2 }, param.vrid]
}

fn is_ours(link: &LinkInfo, parent: u32, param: &VrrpParams) -> bool {
    link.below == Some(parent) && link.mac == mac_of(param)
}

/// Deletes the interface, if there is one.
pub(super) async fn remove(manager: &AddressManager, param: &VrrpParams) {
    if param.vmac
        && let Ok(snapshot) = manager.snapshot().await
        && let Some(parent) = snapshot.find_link(&param.interface)
        && let Some(macvlan) = find(&snapshot, parent.index, param)
    {
        let _ = manager.handle().link().del(macvlan.index).execute().await;
    }
}
