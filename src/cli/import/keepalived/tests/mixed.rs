//! Tests of mixed mode, in which a host still runs keepalived, and of the switch out of it.

use super::*;
use crate::language::Document;
use crate::xml::Element;

const PAIR: &str = "\
vrrp_script s {
 script /bin/true
 weight -30
}
vrrp_instance V {
 interface eth0
 virtual_router_id 51
@a priority 150
@b priority 100
 advert_int 2
 authentication {
  auth_type PASS
  auth_pass 1111
 }
@a unicast_src_ip 10.0.0.2/32
@b unicast_src_ip 10.0.0.3
 unicast_peer {
@a 10.0.0.3/32
@b 10.0.0.2
 }
 virtual_ipaddress {
  10.0.0.1/24 dev eth0
  10.0.0.4/24
 }
 virtual_routes {
  10.5.0.0/16 via 10.0.0.9
 }
 track_script {
  s
 }
 notify_master /bin/came
}
";

fn read(is_mixed: bool) -> crate::import::ImportResult {
    let context = ImportContext {
        is_mixed,
        ..default_context()
    };
    import(&[keepalived_source(None, "k.conf", PAIR)], &context)
        .unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn mixed_mode_creates_vrrp_speaker() {
    let read = read(true);
    let text = text(&read).replace(['\\', '\n', '\t'], " ");
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in [
        "primitive V-vrrp ocf:systole:vrrp params interface=eth0 vrid=51 addresses=\"10.0.0.1/24 dev eth0, 10.0.0.4/24\" priority=100 \
         advert_int=2 auth_pass=1111 auth_type=pass",
        "params rule #uname eq a peers=10.0.0.3 source=10.0.0.2",
        "params rule check-s eq 0 priority=70",
        "allow-migrate=true",
        "rule -inf: vrrp-V-vrrp ne master",
        "notify_master=\"/bin/came\"",
    ] {
        assert!(text.contains(part), "{part} is not in\n{text}");
    }
    assert!(!text.contains("IPaddr2"), "{text}");
    assert_eq!(verdicts(&read, "advert_int"), ["10 became"]);
    assert_eq!(verdicts(&read, "--mixed"), ["5 no equivalent"]);
}

#[test]
fn speaker_gets_the_settings_that_keepalived_uses() {
    let context = ImportContext {
        is_mixed: true,
        local_host: "a",
        ..default_context()
    };
    let conf = format!("global_defs {{\n vrrp_strict\n}}\n{PAIR}")
        .replace("priority 150", "priority 255\n preempt_delay 5")
        .replace("10.0.0.3\n", "10.0.0.3/32\n");
    let read = import(&[keepalived_source(None, "k.conf", &conf)], &context)
        .unwrap_or_else(|error| panic!("{error}"));
    let text = text(&read);
    assert!(text.contains("priority=255"), "{text}");
    for part in ["auth_", "preempt_delay", "/32", "priority=22"] {
        assert!(!text.contains(part), "{part} is in\n{text}");
    }
}

/// The host that migrates first keeps its priority in the VRRP election.
#[test]
fn the_cluster_has_one_priority() {
    let priority = |here: &str, more: &str| {
        let context = ImportContext {
            is_mixed: true,
            local_host: here,
            ..default_context()
        };
        let conf = PAIR.replace("weight -30", more);
        let read = import(&[keepalived_source(None, "k.conf", &conf)], &context)
            .unwrap_or_else(|error| panic!("{error}"));
        let text = text(&read);
        let all = text.split("priority=").skip(1).map(|rest| {
            let end = rest
                .find(|c: char| !c.is_ascii_digit())
                .unwrap_or(rest.len());
            rest[..end].to_owned()
        });
        all.collect::<Vec<_>>().join(" ")
    };
    assert_eq!(priority("a", "weight -30"), "150 120");
    assert_eq!(priority("elsewhere", "weight -30"), "100 70");
    assert_eq!(priority("b", "weight 20"), "120 100");
    assert_eq!(priority("b", "weight -30 reverse"), "100 130");
}

/// keepalived drops adverts from a speaker with different settings.
#[test]
fn reports_mismatched_vrrp_settings() {
    let context = ImportContext {
        is_mixed: true,
        ..default_context()
    };
    let conf = PAIR.replace(" advert_int 2\n", "@a advert_int 2\n@b advert_int 1\n");
    let read = import(&[keepalived_source(None, "k.conf", &conf)], &context)
        .unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(
        verdicts(&read, "advert_int"),
        ["5 no equivalent", "10 became", "11 became"]
    );
}

/// Members of a sync group change state together and notify under the group's name.
#[test]
fn sync_group_speakers_change_state_together() {
    let conf = "global_defs {\n vrrp_startup_delay 4.5\n}\nvrrp_sync_group G {\n group {\n  in\n  out\n }\n notify /bin/told\n}\n\
                vrrp_instance in {\n interface eth0\n virtual_router_id 1\n no_accept\n virtual_ipaddress {\n 10.0.0.1/8\n }\n notify_master /bin/in\n}\n\
                vrrp_instance out {\n interface eth1\n virtual_router_id 2\n use_vmac\n virtual_ipaddress {\n 10.1.0.1/16\n }\n notify_fault /bin/x\n}\n";
    let context = ImportContext {
        is_mixed: true,
        ..default_context()
    };
    let read = import(&[keepalived_source(Some("n"), "k.conf", conf)], &context)
        .unwrap_or_else(|error| panic!("{error}"));
    let text = text(&read).replace('"', "");
    for part in [
        "accept=false startup_delay=5",
        "together=G-vrrp-out notify_master=/bin/in",
        "startup_delay=5 vmac=true",
        "together=G-vrrp-in notify=/bin/told notify_as=GROUP G",
        "group G-vrrp G-vrrp-in G-vrrp-out",
    ] {
        assert!(text.contains(part), "{part} is not in\n{text}");
    }
    assert_eq!(verdicts(&read, "no_accept"), ["14 became"]);
    assert_eq!(verdicts(&read, "on_fault"), ["27 no equivalent"]);
}

/// After a second import, the previous owner of the addresses stops before the new one starts.
#[test]
fn addresses_are_handed_over_in_both_directions() {
    let mut document = Document::new(Element::new("configuration"));
    let stopped = |document: &Document| {
        let ids = ["V-vrrp", "V-vrrp-routes", "V"].into_iter();
        let is_stopped = |id: &&str| {
            let text = document.text(id).unwrap_or_default();
            text.contains("target-role=Stopped")
        };
        ids.filter(is_stopped).collect::<Vec<_>>().join(" ")
    };
    assert!(reload::reload(&mut document, PAIR, true).stopped.is_empty());
    for _ in 0..2 {
        let names = reload::reload(&mut document, PAIR, false).stopped;
        assert_eq!(names, ["V-vrrp", "V-vrrp-routes"]);
        assert_eq!(stopped(&document), "V-vrrp V-vrrp-routes");
        let order = document.text("V-vrrp-before-V").expect("there is an order");
        assert!(order.contains("V-vrrp:stop V:start"), "{order}");
        assert_eq!(reload::reload(&mut document, PAIR, true).stopped, ["V"]);
        assert_eq!(stopped(&document), "V");
        assert!(
            document.find("V-before-V-vrrp").is_some()
                && document.find("V-vrrp-before-V").is_none()
        );
    }
}

#[test]
fn rejects_mixed_mode_without_keepalived_file() {
    let context = ImportContext {
        is_mixed: true,
        ..default_context()
    };
    let error = import(&[source("c.xml", "<cib><configuration/></cib>")], &context)
        .expect_err("--mixed needs a keepalived file");
    assert!(
        error.to_string().contains("--mixed") && error.cure.is_some(),
        "{error}"
    );
}
