//! Decodes frames captured from keepalived, and re-encodes them from keepalived's configuration. A
//! few frames are inline. The full set is outside the repository; the test that needs it reports a
//! skip if the set is missing.

use proptest::prelude::*;

use super::*;

/// Configuration and frame for each authentication type and checksum variant.
const INLINE_FRAMES: [(&str, &str); 4] = [
    (
        "virtual_router_id 51\n priority 100\n auth_type PASS\n auth_pass 1234\n virtual_ipaddress {\n 192.0.2.100/24\n }",
        "01005e000012 02000000000a 0800 45c0002800010000ff701891c0000201e0000012 2133640101 0152ff c0000264 3132333400000000",
    ),
    (
        "virtual_router_id 51\n priority 100\n auth_type AH\n auth_pass 1234\n virtual_ipaddress {\n 192.0.2.100/24\n }",
        "01005e000012 02000000000a 0800 45c0004000010000ff3318b6c0000201e0000012 70040000c000020100000001045275e27f9a584678eed01c \
         213364010201b665 c0000264 0000000000000000",
    ),
    (
        "virtual_router_id 51\n priority 100\n version 3\n old_unicast_checksum\n virtual_ipaddress {\n 192.0.2.100/24\n }",
        "02000000000b 02000000000a 0800 45c0002000010000ff7036a9c0000201c0000202 3133640100640572 c0000264",
    ),
    (
        "virtual_router_id 51\n priority 100\n virtual_ipaddress {\n fe80::100/64\n 2001:db8::100/64\n }",
        "333300000012 02000000000a 86dd 6c0cd414002870ff fe80000000000000000000fffe00000a ff020000000000000000000000000012 \
         3133640200643ef4 fe800000000000000000000000000100 20010db8000000000000000000000100",
    ),
];

fn bytes(hex: &str) -> Vec<u8> {
    let digits: String = hex.split_whitespace().collect();
    hex::decode(digits).unwrap()
}

/// Derives the expected advert from a keepalived configuration.
fn settings(conf: &str, is_v4: bool) -> (Advert, Checksum, Option<&str>) {
    let setting = |name: &str| {
        conf.lines()
            .filter_map(|line| line.trim().split_once(' '))
            .find_map(|(key, value)| (key == name).then_some(value))
    };
    let version = match setting("version") {
        Some("3") => Version::V3,
        None if !is_v4 => Version::V3,
        _ => Version::V2,
    };
    let interval: f64 = setting("advert_int").unwrap_or("1").parse().unwrap();
    let (_, listed) = conf.split_once("virtual_ipaddress {").unwrap_or_default();
    let listed = listed.split('}').next().unwrap_or_default();
    let signs = version == Version::V2 && !conf.contains("vrrp_strict");
    let password = setting("auth_pass").filter(|_| signs);
    let auth = match (setting("auth_type"), password) {
        (Some("PASS"), Some(password)) => Auth::pass(password),
        (Some("AH"), Some(_)) => Auth::Ah,
        _ => Auth::None,
    };
    let advert = Advert {
        version,
        vrid: setting("virtual_router_id").unwrap().parse().unwrap(),
        priority: setting("priority").unwrap().parse().unwrap(),
        interval_ms: match version {
            Version::V2 => interval.ceil() as u32 * 1000,
            Version::V3 => (interval * 1000.0).round() as u32,
        },
        addresses: listed
            .split_whitespace()
            .map(|ip| ip.split('/').next().unwrap().parse().unwrap())
            .collect(),
        auth,
    };
    let variant = if conf.contains("old_unicast_checksum") {
        Checksum::Group
    } else {
        Checksum::Pseudo
    };
    (advert, variant, password.filter(|_| auth == Auth::Ah))
}

/// Decodes an advert and checks that encoding its settings gives the same bytes.
fn assert_round_trip(name: &str, conf: &str, frame: &[u8], is_resignation: bool) {
    let is_v4 = frame[12..14] == [8, 0];
    let packet = &frame[14..];
    let datagram = if is_v4 {
        Datagram::v4(packet).unwrap()
    } else {
        let ip = |at: usize| Ipv6Addr::from(<[u8; 16]>::try_from(&packet[at..at + 16]).unwrap());
        Datagram::v6(ip(8), ip(24), packet[7], &packet[40..])
    };
    let (mut expected, variant, ah_password) = settings(conf, is_v4);
    if is_resignation {
        expected.priority = 0;
    }
    let (read, read_variant) = datagram.advert().unwrap_or_else(|e| panic!("{name}: {e}"));
    assert_eq!(read, expected, "{name}");
    let expected_variant = if is_v4 { variant } else { Checksum::Pseudo };
    let has_variants = is_v4 && read.version == Version::V3;
    assert!(
        !has_variants || read_variant == expected_variant,
        "{name}: {read_variant:?}"
    );

    let message = expected.message(datagram.from, datagram.to, variant);
    let (IpAddr::V4(from), IpAddr::V4(to)) = (datagram.from, datagram.to) else {
        assert_eq!(message, packet[40..], "{name}");
        return;
    };
    let number = u32::from(u16::from_be_bytes([packet[4], packet[5]]));
    if let Some(password) = ah_password {
        let auth_header = datagram.seal.as_ref().expect("signed");
        assert_eq!(auth_header.sequence, number, "{name}");
        assert!(
            auth_header.verify(password) && !auth_header.verify("other"),
            "{name}"
        );
    }
    let header = Ipv4HeaderFields {
        from,
        to,
        ttl: datagram.ttl,
        number,
        ah_password,
    };
    assert_eq!(header.encapsulate(&message), packet, "{name}");
}

#[test]
fn inline_frames_round_trip() {
    for (conf, frame) in INLINE_FRAMES {
        assert_round_trip(conf, conf, &bytes(frame), false);
    }
}

#[test]
fn recorded_frames_round_trip() {
    let Some(dir) = crate::fixtures::shared("conformance/vrrp") else {
        return;
    };
    let files = std::fs::read_dir(dir).unwrap();
    let mut count = 0;
    for file in files.map(|file| file.unwrap().path()) {
        if file.extension().is_none_or(|kind| kind != "hex") {
            continue;
        }
        let name = file.file_stem().unwrap().to_string_lossy().into_owned();
        let conf = std::fs::read_to_string(file.with_extension("conf")).unwrap();
        for frame in std::fs::read_to_string(&file).unwrap().split("\n\n") {
            let (kind, hex) = frame.split_once('\n').unwrap();
            if kind != "# announcement" {
                assert_round_trip(&name, &conf, &bytes(hex), kind == "# goodbye");
                count += 1;
            }
        }
    }
    assert!(count >= 58, "{count} adverts decoded");
}

#[test]
fn ah_digest_has_a_short_key_and_no_unicast_ttl() {
    let is_valid = |to: Ipv4Addr, hops: u8, password: &str| {
        let header = Ipv4HeaderFields {
            from: Ipv4Addr::new(192, 0, 2, 1),
            to,
            ttl: 255,
            number: 1,
            ah_password: Some("morethaneight"),
        };
        let mut packet = header.encapsulate(&[0; 16]);
        packet[8] -= hops;
        Datagram::v4(&packet)
            .unwrap()
            .seal
            .unwrap()
            .verify(password)
    };
    assert!(is_valid(GROUP_V4, 0, "morethan"));
    assert!(!is_valid(GROUP_V4, 0, "moretha"));
    assert!(!is_valid(GROUP_V4, 1, "morethan"));
    assert!(is_valid(Ipv4Addr::new(192, 0, 2, 2), 1, "morethan"));
}

#[test]
fn decodes_rfc_9568_plain_checksum() {
    let (from, to) = ("192.0.2.1".parse().unwrap(), GROUP_V4.into());
    let (advert, ..) = settings("virtual_router_id 7\n priority 9\n version 3", true);
    let message = advert.message(from, to, Checksum::Plain);
    assert_eq!(
        fold_checksum(&message, 0),
        0,
        "the checksum covers only the message"
    );
    let (IpAddr::V4(from), IpAddr::V4(to)) = (from, to) else {
        unreachable!()
    };
    let header = Ipv4HeaderFields {
        from,
        to,
        ttl: 255,
        number: 1,
        ah_password: None,
    };
    let packet = header.encapsulate(&message);
    let read = Datagram::v4(&packet).unwrap().advert().unwrap();
    assert_eq!(read, (advert, Checksum::Plain));
}

/// Truncation and bit flips never cause a panic or yield a different advert.
#[test]
fn rejects_corrupt_frames() {
    for (conf, frame) in INLINE_FRAMES {
        let frame = bytes(frame);
        if frame[12..14] != [8, 0] {
            continue;
        }
        let packet = &frame[14..];
        for len in 0..packet.len() {
            assert!(Datagram::v4(&packet[..len]).is_err(), "{conf}: {len} bytes");
        }
        let whole = Datagram::v4(packet).unwrap().advert().unwrap();
        for at in 0..packet.len() * 8 {
            let mut corrupt = packet.to_vec();
            corrupt[at / 8] ^= 1 << (at % 8);
            if let Ok(datagram) = Datagram::v4(&corrupt)
                && let Ok(read) = datagram.advert()
            {
                assert_eq!(read, whole, "{conf}: bit {at}");
            }
        }
    }
}

proptest! {
    /// Arbitrary input is parsed or rejected; only a correct checksum yields an advert.
    #[test]
    fn arbitrary_bytes_never_panic(
        mut bytes in prop::collection::vec(any::<u8>(), 0..120),
        words in 0_u8..16,
        is_signed: bool,
        is_v3: bool,
    ) {
        let len = bytes.len() as u16;
        if len >= 60 {
            bytes[0] = 0x40 | words;
            bytes[2..4].copy_from_slice(&len.to_be_bytes());
            bytes[9] = if is_signed { AH } else { VRRP };
            let message_at = usize::from(words) * 4 + if is_signed { AH_HEADER_LEN } else { 0 };
            if let Some(first) = bytes.get_mut(message_at) {
                *first = if is_v3 { 0x31 } else { 0x21 };
            }
        }
        if let Ok(datagram) = Datagram::v4(&bytes) {
            if let Some(auth_header) = &datagram.seal {
                prop_assert!(!auth_header.verify("1234"));
            }
            if let Ok((advert, variant)) = datagram.advert() {
                let message = advert.message(datagram.from, datagram.to, variant);
                prop_assert_eq!(message.len(), 8 + advert.addresses.len() * 4 + if is_v3 { 0 } else { 8 });
            }
        }
        let ip = Ipv6Addr::LOCALHOST;
        let _ = Datagram::v6(ip, ip, 255, &bytes).advert();
    }
}
