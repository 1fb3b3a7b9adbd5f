//! The members that `systole force-quorum` left behind. They are probed once more before resources
//! start, because they may have returned and formed the old cluster again.

use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::{
    access::{Access, edit},
    cib::Cib,
    failure::Failure,
    raft::Member,
    xml::Element,
};

const SET_ID: &str = "force-quorum-former-members";
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Adds the members' addresses to the `crm_config` element.
pub fn record<'a>(properties: &mut Element, members: impl Iterator<Item = &'a Member>) {
    let addresses = members.flat_map(|it| {
        it.addresses
            .iter()
            .map(|address| format!("{}@{address}", it.name))
    });
    let pair = Element::new("nvpair")
        .with("id", format!("{SET_ID}-list"))
        .with("name", "former-members")
        .with("value", addresses.collect::<Vec<_>>().join(" "));
    properties.retain_children(|it| it.id() != Some(SET_ID));
    properties.push(
        Element::new("cluster_property_set")
            .with("id", SET_ID)
            .with_child(pair),
    );
}

/// Returns a former member, as `NAME@ADDRESS`, whose daemon responds although it has not rejoined.
pub fn find_running<'a>(cib: &'a Cib, members: &[Member]) -> Option<&'a str> {
    let list = cib
        .section("crm_config")?
        .find_id(SET_ID)?
        .child("nvpair")?
        .get("value")?;
    let probe = |entry: &'a str| {
        let address: SocketAddr = entry.rsplit_once('@')?.1.parse().ok()?;
        let has_rejoined = members.iter().any(|it| it.addresses.contains(&address));
        (!has_rejoined && TcpStream::connect_timeout(&address, PROBE_TIMEOUT).is_ok())
            .then_some(entry)
    };
    std::thread::scope(|scope| {
        let probes: Vec<_> = list
            .split(' ')
            .map(|it| scope.spawn(move || probe(it)))
            .collect();
        probes.into_iter().find_map(|it| it.join().ok()?)
    })
}

/// Removes the record, if there is one.
pub fn forget(access: &mut dyn Access) -> Result<bool, Failure> {
    edit(access, |root| {
        let properties = root
            .child_or_new("configuration")
            .child_or_new("crm_config");
        properties.retain_children(|it| it.id() != Some(SET_ID));
        Ok(())
    })
}
