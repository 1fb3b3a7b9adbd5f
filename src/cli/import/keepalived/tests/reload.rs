//! Tests of a repeated import, which works like a reload.

use super::*;
use crate::import::draft::Superseded;
use crate::import::note::BlockSyntaxError;
use crate::language::{Document, Mode, parse_all};
use crate::xml::Element;

fn try_reload(
    document: &mut Document,
    conf: &str,
    is_mixed: bool,
) -> Result<Superseded, BlockSyntaxError> {
    let context = ImportContext {
        is_mixed,
        existing: Some(&*document),
        ..default_context()
    };
    import(&[keepalived_source(None, "k.conf", conf)], &context)?.apply_to(document)
}

pub(super) fn reload(document: &mut Document, conf: &str, is_mixed: bool) -> Superseded {
    try_reload(document, conf, is_mixed).unwrap_or_else(|error| panic!("{error}"))
}

fn instance(name: &str, addresses: &[u8]) -> String {
    let lines: Vec<String> = addresses.iter().map(|n| format!("10.0.0.{n}/24")).collect();
    format!(
        "vrrp_instance {name} {{\n interface eth0\n@a priority 150\n@b priority 100\n virtual_ipaddress {{\n{}\n }}\n}}\n",
        lines.join("\n")
    )
}

fn configured(text: &str) -> Document {
    let mut document = Document::new(Element::new("configuration"));
    add(&mut document, text);
    document
}

fn add(document: &mut Document, text: &str) {
    let objects = parse_all(text).expect("the statements parse");
    document.put_all(objects, Mode::Update).expect("they apply");
}

fn show(document: &Document) -> String {
    document.show(|_, _| true)
}

/// Imports twice, and returns `TOP/ID=LAST_OCTET` for each address, in start order.
fn addresses_after(document: &mut Document, conf: &str) -> String {
    reload(document, conf, false);
    let once = show(document);
    assert!(reload(document, conf, false).removed.is_empty());
    assert_eq!(show(document), once);
    let resources = document.configuration().child("resources");
    let mut found = Vec::new();
    for top in resources.expect("there are resources").children() {
        for it in top.children().chain([top]).filter(|it| it.is("primitive")) {
            let mut values = it.descendants().filter_map(|pair| pair.get("value"));
            if let Some(n) = values.find_map(|value| value.strip_prefix("10.0.0.")) {
                let ids = [top, it].map(|it| it.id().unwrap_or_default());
                found.push(format!("{}={n}", ids.join("/")));
            }
        }
    }
    found.join(" ")
}

#[test]
fn addresses_keep_their_ids() {
    let mut document = configured("");
    let mut after = |conf: String| addresses_after(&mut document, &conf);
    assert_eq!(after(instance("V", &[1, 2])), "V/V-ip-1=1 V/V-ip-2=2");
    assert_eq!(after(instance("V", &[3, 2])), "V/V-ip-2=2 V/V-ip-3=3");
    assert_eq!(after(instance("V", &[3])), "V/V-ip-3=3");
    assert_eq!(after(instance("V", &[4])), "V/V-ip-1=4");
    assert_eq!(after(instance("W", &[4, 5])), "W/V-ip-1=4 W/W-ip-1=5");
    let split = after(instance("X", &[4]) + &instance("W", &[5]));
    assert_eq!(split, "W/W-ip-1=5 V-ip-1/V-ip-1=4");
}

#[test]
fn single_address_keeps_its_id_in_a_new_group() {
    let mut document = configured("");
    assert_eq!(
        addresses_after(&mut document, &instance("V", &[1])),
        "V/V=1"
    );
    add(&mut document, "location mine V 5: b");
    assert_eq!(
        addresses_after(&mut document, &instance("V", &[2, 1])),
        "V-group/V=1 V-group/V-ip-1=2"
    );
    let text = show(&document);
    assert!(text.contains("location mine V-group 5: b"), "{text}");
    assert_eq!(text.matches("150: a").count(), 1, "{text}");
}

#[test]
fn instances_of_another_file_stay() {
    let mut document = configured("");
    for (file, name, address) in [("v.conf", "V", 1), ("w.conf", "W", 2), ("v.conf", "V", 3)] {
        let context = ImportContext {
            existing: Some(&document),
            ..default_context()
        };
        let sources = [keepalived_source(None, file, &instance(name, &[address]))];
        let imported = import(&sources, &context).expect("a valid file");
        imported.apply_to(&mut document).expect("it applies");
    }
    let text = show(&document);
    for (part, is_expected) in [
        ("ip=10.0.0.1 ", false),
        ("ip=10.0.0.2 ", true),
        ("ip=10.0.0.3 ", true),
        ("location W-on-a", true),
        ("location W-if-carrier-eth0", true),
    ] {
        assert_eq!(text.contains(part), is_expected, "{part}: {text}");
    }
}

#[test]
fn what_left_the_file_is_removed() {
    let mut document = configured("");
    reload(&mut document, BOTH, false);
    let own =
        "primitive own ocf:systole:IPaddr2 params ip=10.9.0.1\nlocation own-on-lb1 own 5: lb1\n";
    add(&mut document, own);
    let conf = instance("W", &[1])
        .replace("@a", "@lb1")
        .replace("@b", "@lb2");
    reload(&mut document, &conf, false);
    let mut fresh = configured(own);
    reload(&mut fresh, &conf, false);
    assert_eq!(show(&document), show(&fresh));
}

#[test]
fn additions_and_other_hosts_are_left_alone() {
    let mut document = configured("primitive f stonith:fence_hook\nproperty stonith-enabled=true");
    let other = instance("O", &[9]).replace("@a", "@c").replace("@b", "@d");
    reload(&mut document, &other, false);
    reload(&mut document, &instance("V", &[1, 2]), false);
    add(
        &mut document,
        "primitive web ocf:systole:Dummy\ngroup V V-ip-1 V-ip-2 web",
    );
    reload(&mut document, &instance("V", &[2]), false);
    let text = show(&document);
    for part in ["group V V-ip-2 web", "O 150: c", "stonith-enabled=true"] {
        assert!(text.contains(part), "{part} is not in\n{text}");
    }
}

#[test]
fn address_of_another_resource_is_refused() {
    let mut document = configured("primitive own ocf:heartbeat:IPaddr2 params ip=10.0.0.1");
    let before = show(&document);
    let error = try_reload(&mut document, &instance("V", &[1]), false).expect_err("a duplicate");
    let message = error.to_string();
    assert!(message.contains("own already has the address"), "{message}");
    assert_eq!(show(&document), before);
}

#[test]
fn resources_that_resemble_imported_ones_stay() {
    let ops = "op start interval=0 timeout=20s op stop interval=0 timeout=20s";
    let address =
        |id: &str, n: u8| format!("primitive {id} ocf:systole:IPaddr2 params ip=10.0.0.{n} {ops}");
    let mut document = configured(&format!(
        "{} meta resource-stickiness=100\nlocation own-on-a own 50: a\n{}\n{}\n\
         group V V-ip-1 V-extra meta resource-stickiness=0\nlocation V-on-a V 150: a\n",
        address("own", 9),
        address("V-ip-1", 1) + " meta imported-from=keepalived",
        address("V-extra", 8),
    ));
    let superseded = reload(&mut document, &instance("V", &[1]), false);
    assert_eq!(superseded.removed, Vec::<String>::new());
    let text = show(&document);
    for part in ["group V V-ip-1 V-extra", "own 50: a"] {
        assert!(text.contains(part), "{part} is not in\n{text}");
    }
}

#[test]
fn constraints_with_ids_like_generated_ones_stay() {
    let mut document = configured("");
    let conf = instance("V", &[1]) + &instance("W", &[2]);
    reload(&mut document, &conf, false);
    add(
        &mut document,
        "order V-before-W Mandatory: V W\ncolocation W-beside-V inf: W V\n\
         location V-if-daytime V 5: b",
    );
    reload(&mut document, &conf, false);
    for id in ["V-before-W", "W-beside-V", "V-if-daytime"] {
        assert!(document.find(id).is_some(), "{id} was removed");
    }
}

#[test]
fn notify_alert_of_an_earlier_import_is_replaced() {
    let plain = instance("V", &[1]);
    let conf = plain.replace(" interface", " notify_master /bin/a\n interface");
    let mut document = configured("");
    reload(&mut document, &plain, false);
    let without_scripts = show(&document);
    add(
        &mut document,
        "alert V-notify \"/agents/alert_notify\" attributes resources=V instance=V kind=INSTANCE",
    );
    assert_eq!(reload(&mut document, &conf, false).removed, ["V-notify"]);
    assert!(document.find("notify-V-clone").is_some());
    reload(&mut document, &plain, false);
    assert_eq!(show(&document), without_scripts);
}

#[test]
fn notifier_starts_after_the_speaker_has_stopped() {
    let lines = " notify_master /bin/a\n virtual_router_id 5\n interface";
    let conf = instance("V", &[1]).replace(" interface", lines);
    let mut document = configured("");
    reload(&mut document, &conf, true);
    reload(&mut document, &conf, false);
    let order = document.find("V-vrrp-before-notify-V-clone");
    assert!(order.is_some(), "{}", show(&document));
}

#[test]
fn many_addresses_start_at_once_but_before_their_routes() {
    let conf = |count: u8| {
        instance("V", &Vec::from_iter(1..=count)).replace(
            " interface eth0\n",
            " interface eth0\n virtual_routes {\n10.9.0.0/16 via 10.0.0.254\n}\n",
        )
    };
    let mut document = configured("");
    for (count, is_unordered) in [(8, false), (10, true), (9, true), (2, false)] {
        addresses_after(&mut document, &conf(count));
        let text = show(&document);
        assert_eq!(text.contains("ordered=false"), is_unordered, "{text}");
        assert_eq!(text.contains("V-addresses-first"), is_unordered, "{text}");
        assert_eq!(
            text.contains(&format!("V-ip-{count} ) V-routes")),
            is_unordered,
            "{text}"
        );
    }
}

#[test]
fn short_adverts_of_all_instances_set_the_address_lease_once() {
    let fast = instance("V", &[1]).replace(" interface", " version 3\n advert_int 0.2\n interface");
    let imported = |existing, conf: &str| {
        let mut document = configured(existing);
        reload(&mut document, conf, false);
        show(&document)
    };
    assert!(imported("", &fast).contains("address-lease=500ms"));
    assert!(imported("property address-lease=1s", &fast).contains("address-lease=1s"));
    assert!(!imported("", &(fast + &instance("W", &[2]))).contains("address-lease"));
}

fn combine(document: &mut Document, conf: &str) -> Result<Vec<String>, BlockSyntaxError> {
    let context = ImportContext {
        may_combine: true,
        existing: Some(&*document),
        ..default_context()
    };
    import(&[keepalived_source(None, "k.conf", conf)], &context)?.apply_to(document)?;
    let all = document
        .configuration()
        .descendants()
        .filter(|it| it.is("primitive") && it.get("type") != Some("linkmonitor"));
    Ok(all.filter_map(|it| it.id().map(str::to_owned)).collect())
}

fn large(name: &str, numbers: std::ops::Range<u8>) -> String {
    let server =
        |n| format!("virtual_server 10.0.0.{n} 80 {{\nreal_server 10.1.0.1 80 {{\n}}\n}}\n");
    instance(name, &Vec::from_iter(numbers.clone())) + &String::from_iter(numbers.map(server))
}

#[test]
fn combined_resources_keep_their_ids() {
    let mut document = configured("");
    for conf in [large("A", 1..20), large("A", 5..40), large("B", 7..9)] {
        let mut ids = combine(&mut document, &conf).unwrap();
        ids.sort();
        assert_eq!(ids, ["A-addresses-1", "director-1"]);
    }
    assert_eq!(show(&document).matches("real_server").count(), 2);
    let split = large("B", 7..8) + &large("C", 8..9);
    assert!(
        combine(&mut document, &split)
            .unwrap_err()
            .message
            .contains("regrouped")
    );
}

#[test]
fn separate_resources_stay_separate() {
    let mut document = configured("");
    reload(&mut document, &large("A", 1..20), false);
    let before = show(&document);
    combine(&mut document, &large("A", 1..20)).unwrap();
    assert_eq!(show(&document), before);
}
