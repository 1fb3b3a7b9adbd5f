//! Tests of the virtual server import.

use super::*;

const VIP: &str = "vrrp_instance V {\n virtual_ipaddress {\n 10.0.0.1/24\n }\n}\n";

fn flat(text: &str) -> String {
    text.replace(['\\', '\n', '\t'], " ")
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
}

fn server(blocks: &str) -> (String, crate::import::ImportResult) {
    let read = imported(&[keepalived_source(
        Some("n"),
        "k.conf",
        &format!("{blocks}{VIP}"),
    )]);
    (flat(&text(&read)), read)
}

#[test]
fn virtual_server_settings_are_passed_to_agent() {
    let (text, read) = server(
        "track_file load {\n file /run/load\n weight 3\n}\nvirtual_server 10.0.0.1 80 {\n lb_algo wrr\n lb_kind DR\n nat_mask 255.0.0.0\n protocol TCP\n smtp_alert\n \
         real_server 10.0.0.2 80\n {\n notify_down \"/bin/x 'a; b' #1\"\n TCP_CHECK {\n }\n HTTP_GET {\n url {\n path /\n digest 9b3a0c85a887a256d6939da88aabd8cd\n }\n nb_get_retry 3\n }\n \
         FILE_CHECK {\n track_file load\n }\n }\n}\n",
    );
    for part in [
        "address=\"10.0.0.1 80\" config=\"lvs_sched wrr; lvs_method DR; protocol TCP; real_server 10.0.0.2 80 { notify_down",
        "TCP_CHECK { }; HTTP_GET { url { path /; digest 9b3a0c85a887a256d6939da88aabd8cd }; retry 3 }; FILE_CHECK { weight 3; track_file /run/load } }\"",
        "clone vs-10.0.0.1-80-all vs-10.0.0.1-80",
        "order vs-10.0.0.1-80-before-V Optional: vs-10.0.0.1-80-all V",
        "colocation V-beside-vs-10.0.0.1-80 1000: V vs-10.0.0.1-80-all",
        "rule 1000: lb-vs-10.0.0.1-80 eq 1",
    ] {
        assert!(text.contains(part), "{part} is not in\n{text}");
    }
    assert_eq!(verdicts(&read, "nat_mask"), ["8 not needed"]);
    assert_eq!(verdicts(&read, "lb_algo"), ["6 became"]);
}

/// The agent's parser reads back exactly what the importer wrote.
#[test]
fn config_round_trips_through_agent_parser() {
    let conf = "virtual_server 10.0.0.1 80 {\n quorum_up \"/bin/x \\\"a; b\\\" #1 {\"\n real_server 10.0.0.2 80 {\n weight 3\n }\n ops\n}\n";
    let read = imported(&[keepalived_source(
        Some("n"),
        "k.conf",
        &format!("{conf}{VIP}"),
    )]);
    let config = read
        .objects
        .iter()
        .flat_map(|object| object.element.descendants());
    let config = config
        .filter(|it| it.get("name") == Some("config"))
        .find_map(|it| it.get("value"));
    let parsed = crate::blocks::read_parameter("config", config.expect("config is set"))
        .expect("the block parses");
    let no_includes = |_: &str, _: &str| Ok(Vec::new());
    let original = crate::blocks::read("k.conf", conf, None, &no_includes, &|_| None)
        .expect("the block parses");
    let words = |items: &[crate::blocks::Item]| {
        let mut all = Vec::new();
        let mut stack: Vec<_> = items.iter().collect();
        while let Some(item) = stack.pop() {
            all.push(item.words.clone());
            stack.extend(item.block.iter().flatten());
        }
        all
    };
    assert_eq!(
        words(&parsed),
        words(original.items[0].block.as_deref().expect("a block"))
    );
}

#[test]
fn server_groups_are_expanded() {
    let (text, read) = server(
        "virtual_server_group G {\n 10.0.0.1-3 80\n 10.0.0.8/31 81\n fwmark 7\n 10.0.0.0/8 80\n}\nvirtual_server group G {\n protocol TCP\n real_server 10.9.0.1 80 {\n }\n}\n",
    );
    let all =
        "address=\"10.0.0.1 80, 10.0.0.2 80, 10.0.0.3 80, 10.0.0.8 81, 10.0.0.9 81, fwmark 7\"";
    assert!(
        text.contains(all) && text.contains("clone vs-G-all vs-G"),
        "{text}"
    );
    assert_eq!(verdicts(&read, "10.0.0.0/8 80"), ["5 no equivalent"]);
    let (text, read) =
        server("virtual_server group gone {\n}\nvirtual_server 10.0.0.1 http {\n}\n");
    assert!(!text.contains("VirtualServer"), "{text}");
    assert_eq!(
        verdicts(&read, "virtual_server group gone"),
        ["1 no equivalent"]
    );
}

#[test]
fn each_host_has_its_own_servers() {
    let conf = |real: &str, more: &str| {
        format!(
            "{VIP}virtual_server 10.0.0.1 3306 {{\n protocol TCP\n real_server {real} 3306 {{\n }}\n}}\n{more}"
        )
    };
    let only = "virtual_server 10.0.0.1 53 {\n protocol UDP\n real_server 10.0.0.2 53 {\n }\n}\n";
    let read = imported(&[
        keepalived_source(Some("a"), "a.conf", &conf("10.0.0.2", "")),
        keepalived_source(Some("b"), "b.conf", &conf("10.0.0.3", only)),
    ]);
    let text = flat(&text(&read));
    assert!(
        text.contains(
            "params rule #uname eq b config=\"protocol TCP; real_server 10.0.0.3 3306 { }\""
        ),
        "{text}"
    );
    assert_eq!(verdicts(&read, "vs-10.0.0.1-53"), ["11 no equivalent"]);
}

#[test]
fn global_settings_become_parameters_of_each_server() {
    let instance = "vrrp_instance W {\n virtual_router_id 51\n}\n";
    let (text, read) = server(&format!(
        "global_defs {{\n lvs_sync_daemon eth1 W maxlen 1400\n lvs_timeouts tcp 900 udp 30\n notify_fifo /run/all\n \
         lvs_notify_fifo /run/lvs\n lvs_notify_fifo_script /bin/read\n}}\nSSL {{\n certificate /a.pem\n key /a.key\n password x\n ca /b.pem\n}}\n\
         {instance}virtual_server 10.0.0.1 443 {{\n protocol TCP\n real_server 10.9.0.1 443 {{\n }}\n}}\n"
    ));
    for part in [
        "sync=\"eth1 maxlen 1400 id 51\"",
        "timeouts=\"tcp 900 udp 30\"",
        "fifo=\"/run/all /run/lvs\"",
        "ssl=\"certificate /a.pem; key /a.key\"",
        "args=\"--reader /run/lvs /bin/read\"",
        "order notify-reader-before-vs-10.0.0.1-443-all Optional: notify-reader-clone vs-10.0.0.1-443-all",
    ] {
        assert!(text.contains(part), "{part} is not in\n{text}");
    }
    assert_eq!(verdicts(&read, "password"), ["11 no equivalent"]);
    assert_eq!(verdicts(&read, "ca /b.pem"), ["12 not needed"]);
    let (text, read) = server(
        "global_defs {\n lvs_sync_daemon eth1 id 300\n lvs_timeouts 900\n}\nvirtual_server 10.0.0.1 80 {\n real_server 10.9.0.1 80 {\n }\n}\n",
    );
    assert!(
        !text.contains("sync=") && !text.contains("timeouts="),
        "{text}"
    );
    assert_eq!(
        verdicts(&read, "lvs_sync_daemon eth1 id 300"),
        ["2 no equivalent"]
    );
}

/// keepalived ignores invalid lines, and so does the imported configuration.
#[test]
fn omits_lines_that_agent_rejects() {
    let (text, read) = server(
        "virtual_server 10.0.0.1 80 {\n protocol TCP\n quorum 9\n frob 1\n real_server 10.0.0.2 80 {\n weight much\n TCP_CHECK {\n connect_port 81\n frob 2\n }\n }\n \
         real_server host.example 80 {\n weight 1\n }\n}\nvirtual_server 10.0.0.1 81 {\n protocol TCP\n}\n",
    );
    let wanted =
        "config=\"protocol TCP; real_server 10.0.0.2 80 { TCP_CHECK { connect_port 81 } }\"";
    assert!(
        text.contains(wanted) && !text.contains("10.0.0.1 81"),
        "{text}"
    );
    for (what, line) in [
        ("quorum 9", 3),
        ("frob 1", 4),
        ("weight much", 6),
        ("frob 2", 9),
        ("real_server host.example 80", 12),
        ("virtual_server 10.0.0.1 81", 16),
    ] {
        let verdicts = verdicts(&read, what);
        assert_eq!(verdicts, [format!("{line} no equivalent")], "{what}");
    }
}
