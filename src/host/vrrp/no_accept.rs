//! VRRP without accept mode: traffic can be routed through the virtual addresses, but nftables
//! rules drop packets from and to them. The rules stay installed for the speaker's lifetime, since
//! they have no effect while another host has the addresses.
// spec keepalived §3.6

use std::net::IpAddr;

use super::control::resource_name;
use super::param::VrrpParams;
use crate::net::nft::{Nft, NftError};
use crate::ocf::Env;

/// Returns the nftables table name of the resource.
fn nft_table_name(env: &Env) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() { c } else { '_' };
    let name: String = resource_name(env).chars().map(plain).collect();
    format!("systole_vrrp_{name}")
}

/// Installs or removes the rules according to the parameters.
///
/// # Errors
/// Returns the `nft` error, prefixed with the parameter.
pub(super) async fn apply_rules(env: &Env, param: &VrrpParams) -> Result<(), String> {
    let ips: Vec<IpAddr> = param.all_addresses().map(|address| address.ip).collect();
    let result = match Nft::find() {
        _ if !param.drops_packets() => remove(env).await,
        Ok(nft) => nft.apply(render_table(&nft_table_name(env), &ips)).await,
        Err(missing) => Err(missing),
    };
    let accept = param.accept;
    result.map_err(|error| format!("accept={accept}: {error}"))
}

/// Removes the rules, if present.
///
/// # Errors
/// Returns the `nft` error.
pub(super) async fn remove(env: &Env) -> Result<(), NftError> {
    // Without `nft`, no rules can have been installed.
    let Ok(nft) = Nft::find() else { return Ok(()) };
    let result = nft
        .query(&["delete", "table", "inet", &nft_table_name(env)])
        .await;
    match result {
        Err(error) if !error.is_absent() => Err(error),
        _ => Ok(()),
    }
}

/// Renders the table. IPv6 neighbour discovery is exempt, so that the addresses stay resolvable.
fn render_table(table: &str, ips: &[IpAddr]) -> String {
    let side = |direction: &str| -> String {
        let rule = |ip: &IpAddr| match ip {
            IpAddr::V4(_) => format!("    ip {direction} {ip} drop\n"),
            IpAddr::V6(_) => format!(
                "    ip6 {direction} {ip} icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert }} accept\n    ip6 {direction} {ip} drop\n"
            ),
        };
        ips.iter().map(rule).collect()
    };
    format!(
        "add table inet {table}\ndelete table inet {table}\ntable inet {table} {{\n  chain input {{\n    type filter hook input priority -1;\n{}  }}\n  \
         chain output {{\n    type filter hook output priority -1;\n{}  }}\n}}\n",
        side("daddr"),
        side("saddr")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drop_rules_exempt_neighbour_discovery() {
        let ips = ["192.0.2.1".parse().unwrap(), "2001:db8::1".parse().unwrap()];
        insta::assert_snapshot!(render_table("systole_vrrp_gw", &ips));
    }
}
