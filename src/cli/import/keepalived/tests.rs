mod keywords;
mod mixed;
mod pair;
mod reload;
mod script_security;
mod servers;
mod tracks;

use crate::import::tests::{default_context, import_error, imported, source, text, verdicts};
use crate::import::{ImportContext, ImportFormat, Source, import};

fn keepalived_source(node: Option<&str>, file: &str, text: &str) -> Source {
    Source {
        kind: Some(ImportFormat::Keepalived),
        node: node.map(str::to_owned),
        ..source(file, text)
    }
}

const BOTH: &str = r#"! One file for both balancers
global_defs {
    notification_email {
        ops@example.com
        night@example.com
    }
    notification_email_from lb@example.com
    smtp_server 192.0.2.25
    router_id LVS_DEVEL
}
$NIC=eth0

vrrp_script proxy {
    script "/usr/bin/pgrep -x haproxy"   # is it there?
    interval 2
    weight -20
    fall 3
    rise 2
}

vrrp_instance VI_1 {
    @lb1 state MASTER
    @lb2 state BACKUP
    interface $NIC
    virtual_router_id 51
    @lb1 priority 150
    @^lb1 priority 100
    advert_int 1
    authentication {
        auth_type PASS
        auth_pass 1111
    }
    virtual_ipaddress {
        192.0.2.100/24 label eth0:1
        192.0.2.101
    }
    virtual_routes {
        198.51.100.0/24 via 192.0.2.1 dev eth0 metric 10
    }
    track_script {
        proxy
    }
    track_interface {
        eth1
        eth2 weight -30
    }
    notify_master "/usr/local/bin/came now"
    smtp_alert
}

virtual_server 192.0.2.100 80 {
    delay_loop 6
    real_server 10.0.0.1 80 {
        weight 1
    }
}
"#;

#[test]
fn imports_one_file_for_two_hosts() {
    let read = imported(&[keepalived_source(None, "k.conf", BOTH)]);
    let text = text(&read);
    for line in [
        "location VI_1-on-lb1 VI_1 150: lb1",
        "location VI_1-on-lb2 VI_1 100: lb2",
        "location VI_1-if-check-proxy VI_1 \\\n\trule -20: check-proxy eq 0",
        "location VI_1-if-carrier-eth1 VI_1 \\\n\trule -inf: carrier-eth1 eq 0",
        "location VI_1-if-carrier-eth2 VI_1 \\\n\trule -30: carrier-eth2 eq 0",
        "group VI_1 VI_1-ip-1 VI_1-ip-2 VI_1-routes",
        "resource-stickiness=0",
        "clone check-proxy-clone check-proxy",
        "clone carrier-eth1-clone carrier-eth1",
        "iflabel=1",
        "cidr_netmask=32",
        "routes=\"198.51.100.0/24 via 192.0.2.1 dev eth0 metric 10\"",
        "email_server=192.0.2.25",
        "address=\"192.0.2.100 80\" config=\"delay_loop 6; real_server 10.0.0.1 80 { weight 1 }\"",
        "order vs-192.0.2.100-80-before-VI_1 Optional: vs-192.0.2.100-80-all VI_1",
        "stonith-enabled=false",
        "email_sender=\"lb@example.com\"",
    ] {
        let plain = |text: &str| {
            text.replace(['\t', '"', '\\', '\n'], " ")
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" ")
        };
        assert!(
            plain(&text).contains(&plain(line)),
            "{line} is not in\n{text}"
        );
    }
    assert_eq!(verdicts(&read, "virtual_server"), ["51 became"]);
    assert_eq!(verdicts(&read, "protocol"), ["51 became"]);
    assert_eq!(verdicts(&read, "198.51.100.0/24"), ["38 became"]);
    assert_eq!(verdicts(&read, "authentication"), ["29 not needed"]);
    assert_eq!(verdicts(&read, "priority"), ["26 became", "27 became"]);
    assert_eq!(verdicts(&read, "notify_master"), ["47 became"]);
    assert_eq!(verdicts(&read, "smtp_server"), ["8 became"]);
    // Each line is reported once, however many hosts the file applies to.
    assert_eq!(verdicts(&read, "interface"), ["24 became"]);
}

#[test]
fn merges_one_file_per_host() {
    let one = |id: &str, priority: u32, nic: &str, extra: &str| {
        format!(
            "global_defs {{\n router_id {id}\n}}\nvrrp_instance VI_{id} {{\n interface {nic}\n virtual_router_id 7\n \
             priority {priority}\n {extra}\n virtual_ipaddress {{\n 2001:db8::5/64 preferred_lft 0\n }}\n}}\n"
        )
    };
    let read = imported(&[
        keepalived_source(None, "a.conf", &one("lb1", 200, "eth0", "nopreempt")),
        keepalived_source(
            Some("two"),
            "b.conf",
            &one("lb2", 90, "ens3", "preempt_delay 30"),
        ),
    ]);
    let text = text(&read);
    assert!(
        text.contains("VI_lb1 200: lb1") && text.contains("VI_lb1 90: two"),
        "{text}"
    );
    assert!(text.contains("resource-stickiness=INFINITY"), "{text}");
    assert!(text.contains("rule #uname eq lb1 nic=eth0"), "{text}");
    assert!(text.contains("rule #uname eq two nic=ens3"), "{text}");
    assert_eq!(text.matches("IPaddr2").count(), 1, "{text}");
    assert_eq!(verdicts(&read, "preempt_delay"), ["8 not needed"]);
    assert_eq!(verdicts(&read, "vrrp_instance VI_lb2"), ["4 became"]);
}

#[test]
fn sync_group_becomes_one_group() {
    let conf = "vrrp_sync_group both {\n group {\n  in\n  out\n }\n notify /bin/told\n}\n\
                vrrp_instance in {\n interface eth0\n virtual_router_id 1\n priority 150\n virtual_ipaddress {\n 10.0.0.1/8\n }\n}\n\
                vrrp_instance out\n{\n interface eth1\n virtual_router_id 2\n priority 120\n virtual_ipaddress { 10.1.0.1/16 }\n notify_fault /bin/x\n}\n";
    let read = imported(&[keepalived_source(Some("n"), "k.conf", conf)]);
    let text = text(&read);
    assert!(
        text.contains("group both both-in-ip-1 both-out-ip-1"),
        "{text}"
    );
    assert!(text.contains("location both-on-n both 120: n"), "{text}");
    assert!(text.contains("on_any=\"/bin/told\""), "{text}");
    // The group and its members notify separately.
    for part in [
        "instance=both kind=GROUP",
        "on_fault=\"/bin/x\" instance=out",
        "10.0.0.1%eth0 10.1.0.1%eth1",
        "rule carrier-eth1 eq 0 fault=true",
        "Optional: notify-out-clone both",
    ] {
        assert!(text.contains(part), "{part} is not in\n{text}");
    }
    assert!(!text.contains("notify-in"), "{text}");
    assert_eq!(verdicts(&read, "vrrp_instance out"), ["16 became"]);
}

#[test]
fn files_are_included() {
    let include = |from: &str, pattern: &str| {
        assert_eq!(from, "k.conf");
        assert_eq!(pattern, "conf.d/*.conf");
        let text = "vrrp_instance A {\n virtual_ipaddress {\n 10.0.0.1\n }\n}\n";
        Ok(vec![crate::blocks::IncludedFile {
            file: "conf.d/a.conf".to_owned(),
            text: text.to_owned(),
        }])
    };
    let context = ImportContext {
        include: &include,
        ..default_context()
    };
    let source = keepalived_source(None, "k.conf", "include conf.d/*.conf\n");
    let read = import(&[source], &context).expect("the import succeeds");
    let text = text(&read);
    assert!(text.contains("location A-on-here A 100: here"), "{text}");
    let note = read
        .notes
        .iter()
        .find(|note| note.what == "10.0.0.1")
        .expect("the address has a note");
    assert_eq!(note.at.to_string(), "conf.d/a.conf:3");
}

#[test]
fn instance_without_addresses_becomes_dummy_resource() {
    let read = imported(&[keepalived_source(
        Some("n"),
        "k.conf",
        "vrrp_instance A {\n notify_backup /bin/b\n}\n",
    )]);
    let text = text(&read);
    assert!(text.contains("primitive A ocf:systole:Dummy"), "{text}");
    assert!(text.contains("on_backup=\"/bin/b\""), "{text}");
    assert!(text.contains("systole-Dummy-A.state"), "{text}");
}

#[test]
fn weights_match_keepalived_semantics() {
    let score = |script: &str, track: &str| {
        let conf = format!(
            "vrrp_script s {{\n script /bin/true\n {script}\n}}\nvrrp_instance A {{\n track_script {{\n s {track}\n }}\n}}\n"
        );
        let text = text(&imported(&[keepalived_source(Some("n"), "k.conf", &conf)]));
        let at = text.find("rule ").expect("there is a rule");
        text[at..].lines().next().expect("a line").to_owned()
    };
    assert_eq!(score("", ""), "rule -inf: check-s eq 0");
    assert_eq!(score("", "reverse"), "rule -inf: check-s eq 1");
    assert_eq!(score("weight 10", ""), "rule 10: check-s eq 1");
    assert_eq!(score("weight -10", ""), "rule -10: check-s eq 0");
    assert_eq!(score("weight 10", "weight -3"), "rule -3: check-s eq 0");
    assert_eq!(score("weight 10", "reverse"), "rule -10: check-s eq 1");
    assert_eq!(score("weight -10", "reverse"), "rule 10: check-s eq 0");
}

#[test]
fn errors_report_line_numbers() {
    for (text, expected) in [
        (
            "vrrp_instance A {\n priority 300\n}\n",
            "f:2: \"300\" is not a number from 0 to 255",
        ),
        (
            "vrrp_instance A {\n virtual_ipaddress {\n",
            "f:2: the block virtual_ipaddress is never closed",
        ),
        ("vrrp_instance A {\n}\n}\n", "f:3: unmatched }"),
        ("vrrp_instance {\n}\n", "f:1: vrrp_instance has no name"),
        ("vrrp_script a {\n script \"x\n}\n", "f:2: the quote"),
        ("include gone.conf\n", "f:1: failed to include gone.conf"),
        ("{\n}\n", "f:1: { without a block name"),
        ("vrrp_instance A {\n}\n~SEQ(A, 2, 1, 1) $A\n", "f:3: ~SEQ("),
    ] {
        let message = import_error(text, ImportFormat::Keepalived);
        assert!(message.starts_with(expected), "{message}");
    }
    let both = [
        keepalived_source(Some("n"), "a", "vrrp_instance A {\n}\n"),
        keepalived_source(Some("n"), "b", "vrrp_instance A {\n}\n"),
    ];
    let message = import(&both, &default_context())
        .expect_err("two files for one node are rejected")
        .to_string();
    assert!(message.contains("both a and this file"), "{message}");
}

/// Covers lines that keepalived warns about and ignores.
#[test]
fn omits_lines_that_keepalived_ignores() {
    let conf = "vrrp_script empty {\n interval 2\n}\nvrrp_script s {\n script /bin/true\n weight 999\n rise 0\n}\n\
                vrrp_instance A {\n virtual_ipaddress {\n 10.0.0.300\n 10.0.0.3/33\n }\n track_script {\n nix\n empty\n s\n }\n}\n\
                vrrp_sync_group G {\n group {\n gone\n A\n }\n}\nvrrp_sync_group H {\n group {\n gone\n }\n}\n";
    let read = imported(&[keepalived_source(Some("n"), "k.conf", conf)]);
    let text = text(&read);
    assert!(text.contains("ip=10.0.0.3 cidr_netmask=32"), "{text}");
    assert!(
        text.contains("rule -inf: check-s eq 0") && text.contains("rise=1"),
        "{text}"
    );
    assert!(!text.contains("nix") && !text.contains("empty"), "{text}");
    for (what, line) in [
        ("vrrp_script empty", 1),
        ("weight 999", 6),
        ("rise 0", 7),
        ("10.0.0.300", 11),
        ("10.0.0.3/33", 12),
        ("nix", 15),
        ("gone", 22),
        ("vrrp_sync_group H", 26),
    ] {
        let verdicts = verdicts(&read, what);
        assert!(
            verdicts.contains(&format!("{line} no equivalent")),
            "{what}: {verdicts:?}"
        );
    }
}

/// Imports one file for two hosts: `@a` lines apply to the first, `@b` lines to the second.
fn two_hosts(lines: &str) -> (String, crate::import::ImportResult) {
    let conf = format!(
        "vrrp_instance V {{\n@a priority 100\n@b priority 90\n virtual_ipaddress {{\n 10.0.0.1/8\n }}\n{lines}}}\n"
    );
    let read = imported(&[keepalived_source(None, "k.conf", &conf)]);
    (text(&read), read)
}

#[test]
fn each_host_has_its_own_interface() {
    let (text, _) = two_hosts(
        "@a interface eth0\n@b interface ens3\n track_interface {\n@a eth0\n@b ens3\n }\n",
    );
    for line in [
        "params ip=10.0.0.1 cidr_netmask=8",
        "rule #uname eq a nic=eth0",
        "rule #uname eq b nic=ens3",
        "rule -inf: carrier-eth0 eq 0 and #uname eq a",
        "rule -inf: carrier-ens3 eq 0 and #uname eq b",
        "location carrier-eth0-on-a carrier-eth0 resource-discovery=exclusive 0: a",
    ] {
        assert!(text.contains(line), "{line} is not in\n{text}");
    }
}

#[test]
fn check_applies_only_to_hosts_that_track_it() {
    let script = "vrrp_script s {\n@a script \"/bin/check a\"\n@b script \"/bin/check b\"\n@a weight 7\n@b weight 8\n}\n";
    let conf = |tracks: &str| {
        let conf = format!("{script}vrrp_instance V {{\n track_script {{\n{tracks} s\n }}\n}}\n");
        text(&imported(&[keepalived_source(None, "k.conf", &conf)]))
    };
    let both = conf("");
    for line in [
        "primitive check-s-a ocf:systole:check",
        "command=\"/bin/check b\" attribute=check-s",
        "rule 7: check-s eq 1 and #uname eq a",
        "rule 8: check-s eq 1 and #uname eq b",
        "location check-s-b-on-b check-s-b resource-discovery=exclusive 0: b",
    ] {
        assert!(both.contains(line), "{line} is not in\n{both}");
    }
    let one = conf("@a");
    assert!(
        one.contains("primitive check-s ocf") && !one.contains("check b"),
        "{one}"
    );
    assert!(!one.contains("eq b"), "{one}");
}

#[test]
fn each_host_has_its_own_notify_scripts() {
    let (text, _) = two_hosts("@a notify_master /bin/a\n@b notify_master /bin/b\n");
    assert!(text.contains("#uname eq a on_master=\"/bin/a\""), "{text}");
    assert!(text.contains("#uname eq b on_master=\"/bin/b\""), "{text}");
    let (text, _) = two_hosts("notify_master /bin/a\n");
    assert!(!text.contains("#uname eq a on_master"), "{text}");
}

#[test]
fn preemption_maps_to_stickiness() {
    let stickiness = |lines: &str| {
        let (text, read) = two_hosts(lines);
        let at = text
            .find("resource-stickiness=")
            .expect("the stickiness is set");
        let value = text[at..].split(['=', '\n', ' ']).nth(1).expect("a value");
        (value.to_owned(), verdicts(&read, "nopreempt"))
    };
    let lines = |verdicts: &[&str]| {
        verdicts
            .iter()
            .map(|verdicts| (*verdicts).to_owned())
            .collect::<Vec<_>>()
    };
    assert_eq!(stickiness(""), ("0".into(), lines(&[])));
    let both = "@a state MASTER\n@b state BACKUP\n nopreempt\n";
    assert_eq!(
        stickiness(both),
        ("0".into(), lines(&["9 not needed", "9 not needed"]))
    );
    let neither = "state BACKUP\n@a nopreempt\n";
    assert_eq!(
        stickiness(neither),
        ("INFINITY".into(), lines(&["8 became"]))
    );
    assert_eq!(
        stickiness("@b nopreempt\n"),
        ("0".into(), lines(&["7 not needed"]))
    );
}

#[test]
fn master_state_breaks_priority_tie() {
    let conf = "vrrp_instance V {\n@a state BACKUP\n@b state MASTER\n virtual_ipaddress {\n 10.0.0.1\n }\n}\n";
    let read = imported(&[keepalived_source(None, "k.conf", conf)]);
    let text_of = text(&read);
    assert!(
        text_of.contains("V 100: a") && text_of.contains("V 101: b"),
        "{text_of}"
    );
    assert!(
        read.notes
            .iter()
            .any(|note| note.verdict.text().contains("are equal"))
    );
    let read = imported(&[keepalived_source(
        None,
        "k.conf",
        &conf.replace("MASTER", "BACKUP"),
    )]);
    assert!(text(&read).contains("resource-stickiness=1"));
}

#[test]
fn instances_match_by_name_then_router_id() {
    let one = |name: &str, id: u32, priority: u32, ip: &str| {
        format!(
            "vrrp_instance {name} {{\n interface eth0\n virtual_router_id {id}\n priority {priority}\n virtual_ipaddress {{\n {ip}\n }}\n}}\n"
        )
    };
    let merged = |a: String, b: String| {
        let text = text(&imported(&[
            keepalived_source(Some("a"), "a", &a),
            keepalived_source(Some("b"), "b", &b),
        ]));
        let is_priority = |line: &&str| line.starts_with("location") && line.contains("-on-");
        let found = text.lines().filter(is_priority);
        found.map(str::to_owned).collect::<Vec<_>>()
    };
    // IPv4 and IPv6 share a router id, and the other file lists them in reverse order.
    let a = one("V4", 51, 100, "10.0.0.1") + &one("V6", 51, 100, "fd00::1");
    let b = one("V6", 51, 150, "fd00::1") + &one("V4", 51, 90, "10.0.0.1");
    let all = [
        "location V4-on-a V4 100: a",
        "location V4-on-b V4 90: b",
        "location V6-on-a V6 100: a",
        "location V6-on-b V6 150: b",
    ];
    assert_eq!(merged(a.clone(), b), all);
    let b = one("six", 51, 150, "fd00::1") + &one("four", 51, 90, "10.0.0.1");
    assert_eq!(merged(a, b), all);
    // Each host names its primary instance VI_1.
    let a = one("VI_1", 1, 150, "10.0.0.1") + &one("VI_2", 2, 100, "10.0.0.2");
    let b = one("VI_1", 2, 150, "10.0.0.2") + &one("VI_2", 1, 100, "10.0.0.1");
    let all = [
        "location VI_1-on-a VI_1 150: a",
        "location VI_1-on-b VI_1 100: b",
        "location VI_2-on-a VI_2 100: a",
        "location VI_2-on-b VI_2 150: b",
    ];
    assert_eq!(merged(a, b), all);
}

#[test]
fn address_is_banned_from_hosts_without_the_instance() {
    let a = "vrrp_instance V {\n virtual_ipaddress {\n 10.0.0.1\n }\n}\n";
    let text = text(&imported(&[
        keepalived_source(Some("a"), "a", a),
        keepalived_source(Some("b"), "b", "global_defs {\n}\n"),
    ]));
    assert!(text.contains("location V-on-b V -inf: b"), "{text}");
}

#[test]
fn comments_begin_anywhere_and_end_with_their_line() {
    let conf = "vrrp_instance V {\n interface eth0#outside\n # priority 90 \\\n priority 150!higher \\\n\
                virtual_ipaddress {\n 10.0.0.1\n }\n notify_master \"/bin/a #1\"\n}\n";
    let text = text(&imported(&[keepalived_source(Some("n"), "k.conf", conf)]));
    assert!(
        text.contains("nic=eth0 ") || text.contains("nic=eth0\n"),
        "{text}"
    );
    assert!(
        text.contains("V 150: n") && text.contains("/bin/a #1"),
        "{text}"
    );
}

#[test]
fn accepts_cr_line_endings() {
    let conf = "vrrp_instance V {\r priority 150\r virtual_ipaddress {\r 10.0.0.1\r }\r}\r";
    assert!(text(&imported(&[keepalived_source(Some("n"), "k.conf", conf)])).contains("V 150: n"));
}

#[test]
fn reports_include_without_matches() {
    let no_includes = |_: &str, _: &str| Ok(Vec::new());
    let context = ImportContext {
        include: &no_includes,
        ..default_context()
    };
    let source = keepalived_source(Some("n"), "k.conf", "include conf.d/*.conf\n");
    let read = import(&[source], &context).expect("the import succeeds");
    assert_eq!(
        verdicts(&read, "include conf.d/*.conf"),
        ["1 no equivalent"]
    );
}

#[test]
fn default_interface_applies_to_instances_without_one() {
    let conf = "vrrp_instance V {\n virtual_ipaddress {\n 10.0.0.1\n }\n}\nglobal_defs {\n default_interface eth1\n}\n";
    let read = imported(&[keepalived_source(Some("n"), "k.conf", conf)]);
    assert!(text(&read).contains("nic=eth1"));
    assert_eq!(verdicts(&read, "default_interface"), ["7 became"]);
}

const LOW_PRIORITY: &str = "vrrp_script web {\n script /bin/true\n weight -150\n}
vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51
@high priority 100\n@low priority 90
 track_script {\n web\n }\n virtual_ipaddress {\n 192.0.2.10/24\n }\n}\n";

#[test]
fn weights_never_ban_a_host() {
    let sources = [keepalived_source(None, "f", LOW_PRIORITY)];
    let result = import(&sources, &default_context()).expect("the file is valid");
    let text = result.text().expect("the result is valid");
    assert!(
        text.contains("61: #uname eq high or #uname eq low"),
        "{text}"
    );
}

#[test]
fn config_id_selects_the_lines_of_a_node() {
    let sources = [keepalived_source(Some("lb1:low"), "f", LOW_PRIORITY)];
    let result = import(&sources, &default_context()).expect("the file is valid");
    let text = result.text().expect("the result is valid");
    assert!(text.contains("90: lb1"), "{text}");
    let notes = format!("{:?}", result.notes);
    assert!(notes.contains("NODE:high=FILE") && !notes.contains("NODE:low"));
}
