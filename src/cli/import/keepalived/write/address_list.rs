//! Decides which addresses of an instance share one `ocf:systole:Addresses` resource.

use std::collections::BTreeSet;

use systole_host::vip::list;

use super::ids::ResourceIds;
use super::params::{Params, format_per_host};
use super::vip::{AddressDefinitions, vip_params};
use super::{MAX_SEPARATE, operations};
use crate::import::draft::ImportBuilder;
use crate::import::handover::HeldAddress;
use crate::import::keepalived::merge::Router;
use crate::import::note::BlockSyntaxError;

/// The guard removes this many within its timeout.
const MAX_ADDRESSES: usize = 2_000;
/// Half of an environment variable, because a stop during a reload gets the new addresses too.
const MAX_BYTES: usize = 64_000;

type Defined<'m> = (HeldAddress, AddressDefinitions<'m>);

/// The resource for the addresses of one instance.
pub(super) struct AddressList {
    pub(super) id: String,
    pub(super) body: String,
    /// Its position in the existing configuration.
    pub(super) position: Option<usize>,
}

/// Moves addresses into a list. Each stays with the resource that it has.
pub(super) fn extract<'m>(
    addresses: &mut Vec<Defined<'m>>,
    router: &Router<'m>,
    base: &str,
    ids: &mut ResourceIds,
    builder: &mut ImportBuilder,
) -> Result<Option<AddressList>, BlockSyntaxError> {
    let listed = |it: &Defined<'_>| {
        ids.retained(&it.0)
            .filter(|it| builder.previous.is_list(&it.1))
    };
    let earlier = addresses.iter().find_map(listed);
    let has_moved = |it: &&Defined<'_>| {
        listed(it).is_some_and(|own| Some(&own) != earlier.as_ref() || ids.lists.contains(&own.1))
    };
    if let Some((address, per_host)) = addresses.iter().find(has_moved) {
        let text = format!(
            "the addresses that move with {} would be regrouped, and one could be on two nodes meanwhile",
            address.ip
        );
        return Err(BlockSyntaxError::at(&per_host[0].2.at, text).with_hint(
            "to move an address to another instance, import the files without it first",
        ));
    }
    let size = |it: &Defined<'_>| {
        hosts(router)
            .map(|host| entry(it, host, &shared(&addresses[0], host)).len() + 2)
            .max()
            .unwrap_or(0)
    };
    let kept = addresses.iter().filter(|it| listed(it).is_some());
    let (mut bytes, mut members) = (
        kept.clone().map(size).sum::<usize>(),
        BTreeSet::from_iter(kept.map(|it| it.0.clone())),
    );
    // The monitor of a list would restore an address with `no_track`.
    for it in addresses
        .iter()
        .filter(|it| ids.retained(&it.0).is_none() && it.1.iter().all(|it| !it.2.no_track))
    {
        bytes += size(it);
        if bytes <= MAX_BYTES && members.len() < MAX_ADDRESSES {
            members.insert(it.0.clone());
        }
    }
    if earlier.is_none() && (members.len() <= MAX_SEPARATE || !builder.may_combine) {
        return Ok(None);
    }
    let members = Vec::from_iter(addresses.extract_if(.., |it| members.contains(&it.0)));
    let params = Vec::from_iter(hosts(router).map(|host| {
        let mut params = shared(&members[0], host);
        let entries = Vec::from_iter(members.iter().map(|it| entry(it, host, &params)));
        params.push((list::PARAMETER, entries.join(", ")));
        (host, params)
    }));
    let (position, id) = earlier.unzip();
    let id = id.unwrap_or_else(|| ids.allocate(base, "addresses", builder));
    ids.lists.insert(id.clone());
    let first = router.first();
    builder.note_converted(
        &first.at,
        first.name.as_str(),
        format!("one resource for {} addresses", members.len()),
    );
    let body = format!(
        "ocf:systole:{} {} {}",
        list::AGENT,
        format_per_host(&params),
        operations(Some(10))
    );
    Ok(Some(AddressList { id, body, position }))
}

fn hosts<'m>(router: &Router<'m>) -> impl Iterator<Item = &'m str> {
    router.per_host.iter().map(|it| it.0.name.as_str())
}

fn params_on(address: &Defined<'_>, host: &str) -> Params {
    let (host, instance, address) = address
        .1
        .iter()
        .find(|it| it.0.name == host)
        .unwrap_or(&address.1[0]);
    vip_params(address, instance, host)
}

/// Returns the parameters that are usually the same for all addresses of an instance.
fn shared(address: &Defined<'_>, host: &str) -> Params {
    let mut params = params_on(address, host);
    params.retain(|it| {
        matches!(it.0, "nic" | "network_namespace" | "check_link_status")
            || it.0.starts_with("arp_")
    });
    params
}

fn entry(address: &Defined<'_>, host: &str, shared: &Params) -> String {
    let own = params_on(address, host)
        .into_iter()
        .filter(|it| !shared.contains(it));
    own.fold(String::new(), |text, (name, value)| match name {
        "ip" => value,
        "cidr_netmask" => format!("{text}/{value}"),
        "watch" | "network_namespace" => text,
        _ => format!("{text} {name}={value}"),
    })
}
