//! The kernel state from which a routing daemon learns a routed address and its metric.

use std::net::IpAddr;

use netlink_packet_route::address::AddressAttribute;
use netlink_packet_route::route::{RouteProtocol, RouteScope, RouteType};
use nix::libc::{ENOENT, ESRCH};
use rtnetlink::RouteMessageBuilder;

use super::link::{LinkError, RouteNetlink, errno, link_error};

/// Marks the routes of routed addresses. Users' filters name this number.
const PROTOCOL: u8 = 179;
const LOOPBACK_INDEX: u32 = 1;

/// Returns the prefix length of a host route.
pub(crate) fn host_prefix(ip: IpAddr) -> u8 {
    if ip.is_ipv4() { 32 } else { 128 }
}

fn marker(ip: IpAddr) -> RouteMessageBuilder {
    let route = RouteMessageBuilder::<IpAddr>::new().destination_prefix(ip, host_prefix(ip));
    route
        .expect("a new route has no address family yet")
        .kind(RouteType::BlackHole)
        .protocol(RouteProtocol::from(PROTOCOL))
}

impl RouteNetlink {
    /// Adds an address to `lo`, or replaces its metric.
    pub(crate) async fn add_with_metric(&self, ip: IpAddr, metric: u32) -> Result<(), LinkError> {
        let addresses = self.handle.address();
        let mut add = addresses.add(LOOPBACK_INDEX, ip, host_prefix(ip)).replace();
        let attributes = &mut add.message_mut().attributes;
        attributes.retain(|it| !matches!(it, AddressAttribute::Broadcast(_)));
        attributes.push(AddressAttribute::RoutePriority(metric));
        let added = add.execute().await;
        added.map_err(|e| link_error(format!("add address {ip}"), &e))
    }

    /// Adds a route that carries no traffic, because the local address takes precedence.
    pub(crate) async fn add_marker_route(&self, ip: IpAddr, metric: u32) -> Result<(), LinkError> {
        let route = marker(ip).priority(metric).build();
        let added = self.handle.route().add(route).replace().execute().await;
        added.map_err(|e| link_error(format!("add the route to {ip}"), &e))
    }

    /// Removes those routes, whatever their metrics.
    pub(crate) async fn remove_marker_routes(&self, ip: IpAddr) -> Result<(), LinkError> {
        loop {
            let route = marker(ip).scope(RouteScope::NoWhere).build();
            match self.handle.route().del(route).execute().await {
                Ok(()) => {}
                Err(e) if [ESRCH, ENOENT].contains(&errno(&e)) => return Ok(()),
                Err(e) => return Err(link_error(format!("remove the route to {ip}"), &e)),
            }
        }
    }
}
