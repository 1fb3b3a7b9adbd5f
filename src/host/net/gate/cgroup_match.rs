//! Matches a packet by the cgroup of its socket. Pure.
//!
//! The rules look up a hash of the cgroup's ID. `nft` would list the ID itself as a path, and an
//! administrator's saved rule set would then fail to load at the next boot.

use netlink_packet_core::DefaultNla;
use netlink_packet_netfilter::nftables::Expressions;

use super::rules::REGISTER;

/// The number by which `nft` knows an integer.
pub(super) const KEY_TYPE: u32 = 4;
/// A rule names one level of the hierarchy. Kernels count differently inside a container, so all are tried.
const MAX_LEVEL: u32 = 12;

fn expression(name: &str, attributes: &[u32]) -> Expressions {
    let attribute = |(kind, it): (u16, &u32)| DefaultNla::new(kind, it.to_be_bytes().into());
    Expressions::Other {
        expression_type: name.into(),
        attributes: (1..).zip(attributes).map(attribute).collect(),
    }
}

/// Returns for each level the expressions that load the key of the socket's ancestor there.
pub(super) fn load_keys() -> impl Iterator<Item = [Expressions; 2]> {
    const SOCKET_CGROUPV2: u32 = 3;
    let (register, id_bytes, modulus, seed) = (u32::from(REGISTER), 8, u32::MAX, 0);
    (0..=MAX_LEVEL).map(move |level| {
        [
            expression("socket", &[SOCKET_CGROUPV2, register, level]),
            expression("hash", &[register, register, id_bytes, modulus, seed]),
        ]
    })
}

/// Returns what [`load_keys`] computes for an ID: Bob Jenkins's lookup3, scaled to the modulus.
pub(super) fn key(id: u64) -> [u8; 4] {
    let (start, words) = (0xdead_beef_u32 + 8, u64::from_le_bytes(id.to_ne_bytes()));
    let mut state = [words as u32, (words >> 32) as u32, 0].map(|it| it.wrapping_add(start));
    for (round, bits) in [14, 11, 25, 16, 4, 14, 24].into_iter().enumerate() {
        let (source, target) = (state[(round + 1) % 3], &mut state[(round + 2) % 3]);
        *target = (*target ^ source).wrapping_sub(source.rotate_left(bits));
    }
    state[2].saturating_sub(1).to_ne_bytes()
}

/// Makes `nft` list a set of keys as `typeof meta length`. It cannot load a plain integer type.
pub(super) fn set_user_data() -> Vec<u8> {
    const HOST_BYTE_ORDER: u32 = 1;
    const EXPRESSION_META: u32 = 9;
    const META_LENGTH: u32 = 0;
    let field = |kind: u8, value: &[u8]| [&[kind, value.len() as u8], value].concat();
    let number = |value: u32| field(0, &value.to_ne_bytes());
    let type_of = [number(EXPRESSION_META), field(1, &number(META_LENGTH))].concat();
    [number(HOST_BYTE_ORDER), field(3, &type_of)].concat()
}
