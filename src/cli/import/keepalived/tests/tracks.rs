//! Tests of tracked processes and files, preemption delays and notification scripts.

use super::*;

fn single_host(blocks: &str, lines: &str) -> String {
    let conf = format!(
        "{blocks}vrrp_instance V {{\n interface eth0\n{lines}\n virtual_ipaddress {{\n 10.0.0.1\n }}\n}}\n"
    );
    text(&imported(&[keepalived_source(Some("n"), "k.conf", &conf)]))
}

fn assert_contains(text: &str, lines: &[&str]) {
    for line in lines {
        assert!(text.contains(line), "{line} is not in\n{text}");
    }
}

#[test]
fn tracked_process_becomes_check_command() {
    let command = |lines: &str| {
        let block = format!("vrrp_track_process p {{\n{lines}\n}}\n");
        let text = single_host(&block, "track_process {\n p\n }");
        let at = text.find("command=").expect("there is a command");
        let rest = &text[at + 9..];
        let end = rest
            .find("\" attribute=")
            .expect("an attribute follows the command");
        rest[..end].replace("\\\"", "\"").replace("\\\\", "\\")
    };
    assert_eq!(command("process nginx"), "pidof nginx");
    assert_eq!(
        command("process nginx\nfull_command"),
        "pgrep -fc -- '^nginx$'"
    );
    assert_eq!(
        command("process a.b -c x\nparam_match initial"),
        "pgrep -fc -- '^a\\.b -c x'"
    );
    assert_eq!(
        command("process a b\nparam_match partial"),
        "pgrep -fc -- '^a b( .*)?$'"
    );
    assert_eq!(
        command("process nginx\nquorum 2\nquorum_max 3"),
        "sh -c 'n=$(pgrep -c -- \"$1\"); test $n -ge 2 -a $n -le 3' sh '^nginx$'"
    );
    let text = single_host(
        "vrrp_track_process p {\n process nginx\n delay 2.5\n}\n",
        "track_process {\n p\n }",
    );
    assert_contains(
        &text,
        &[
            "rise=4 fall=4",
            "rule -inf: process-p eq 0",
            "clone process-p-clone process-p",
        ],
    );
}

#[test]
fn tracked_file_value_is_added_to_score() {
    let file = "track_file f {\n file \"/run/a b\"\n weight 2\n init_file 5\n}\n";
    let text = single_host(file, "track_file {\n f\n }");
    assert_contains(
        &text,
        &[
            "command=\"cat '/run/a b'\" attribute=file-f-2 rise=1 fall=1 limit=1 first=10 number=true factor=2",
            "rule file-f-2: defined file-f-2",
            "rule -inf: file-f-2 lt -253",
        ],
    );
    let text = single_host(file, "track_file {\n f weight 0\n }");
    assert_contains(&text, &["rule -inf: defined file-f-0 and file-f-0 ne 0"]);
    let text = single_host(file, "track_file {\n f weight 1 reverse\n }");
    assert_contains(&text, &["attribute=file-f--1", "factor=-1"]);
}

#[test]
fn preempt_delay_postpones_failback() {
    let (text, read) = two_hosts("state BACKUP\n@a preempt_delay 35\n");
    assert_contains(
        &text,
        &[
            "rule 100: settled-35 eq 1 and #uname eq a",
            "location V-on-b V 90: b",
            "resource-stickiness=1",
            "attribute=settled-35 first=bad rise=5",
            "location settled-35-on-a settled-35 resource-discovery=exclusive 0: a",
        ],
    );
    assert_eq!(verdicts(&read, "preempt_delay"), ["8 became"]);
    let (text, read) = two_hosts("state MASTER\n preempt_delay 35\n");
    assert!(!text.contains("settled"), "{text}");
    assert_eq!(verdicts(&read, "preempt_delay"), ["8 not needed"]);
}

#[test]
fn scripts_run_as_configured_user() {
    let user = |lines: &str| single_host("global_defs {\n script_user web www\n}\n", lines);
    assert_contains(
        &user("notify_master \"/bin/a b\""),
        &["on_master=\"/bin/a b\" user=\"web:www\""],
    );
    assert_contains(
        &user("notify_stop /bin/a root"),
        &["on_stop=\"/bin/a\" user=root"],
    );
    let mixed = user("notify_master /bin/a root\n notify_backup /bin/b");
    assert_contains(
        &mixed,
        &[
            "on_master=\"runuser -u root -- /bin/a\"",
            "on_backup=\"runuser -u web -g www -- /bin/b\"",
        ],
    );
    // A state name after the script is imported as an argument, although keepalived treats it as a
    // user name.
    assert_contains(
        &user("notify_backup /bin/a backup"),
        &["on_backup=\"/bin/a backup\""],
    );
}

#[test]
fn notify_fifo_gets_reader_resource() {
    let text = single_host(
        "global_defs {\n notify_fifo /run/k\n notify_fifo_script \"/bin/read x\"\n}\n",
        "priority 120",
    );
    assert_contains(
        &text,
        &[
            "fifo=\"/run/k\" instance=V priority=120",
            "Optional: notify-reader-clone notify-V-clone",
            "command=\"/agents/alert_notify\" args=\"--reader /run/k /bin/read x\"",
            "order notify-reader-before-V Optional: notify-reader-clone V",
        ],
    );
}

#[test]
fn mail_uses_keepalived_subjects() {
    let text = single_host(
        "global_defs {\n notification_email {\n a@example.com\n }\n smtp_server ::1 2525\n stmp_connect_timeout 5\n smtp_helo_name lb\n}\n",
        "smtp_alert",
    );
    assert_contains(
        &text,
        &[
            "email_helo=lb email_server=\"[::1]:2525\" email_timeout=5 email_style=keepalived email_about=\"V=VRRP Instance V\"",
        ],
    );
}

#[test]
fn two_hosts_need_a_witness() {
    let (_, read) = two_hosts("");
    assert!(
        read.steps[0].starts_with("systole token --role witness"),
        "{:?}",
        read.steps
    );
    assert_eq!(verdicts(&read, "two machines"), ["1 no equivalent"]);
    assert!(
        imported(&[keepalived_source(Some("n"), "k", "vrrp_instance A {\n}\n")])
            .steps
            .is_empty()
    );
}

#[test]
fn witness_is_not_demanded_from_a_cluster_with_three_votes() {
    let context = ImportContext {
        has_third_vote: true,
        ..default_context()
    };
    let source = keepalived_source(None, "k.conf", BOTH);
    let read = import(&[source], &context).expect("the import succeeds");
    assert!(read.steps.is_empty(), "{:?}", read.steps);
}

#[test]
fn mail_requires_smtp_alert() {
    let globals = |more: &str| {
        format!("global_defs {{\n notification_email {{\n a@example.com\n }}\n{more}\n}}\n")
    };
    let mails = |more: &str, own: &str| single_host(&globals(more), own).contains("alert_mail");
    assert!(!mails("", "") && !mails("smtp_alert", "smtp_alert off"));
    assert!(mails("smtp_alert", "") && mails("smtp_alert_vrrp", "") && mails("", "smtp_alert"));
}

#[test]
fn every_interface_in_use_is_tracked() {
    let lines = "virtual_ipaddress {\n 10.1.0.1 dev eth1\n 10.2.0.1 dev eth2 no_track\n }\n\
                 virtual_routes {\n 10.9.0.0/16 dev eth3\n }\n";
    let text = single_host("", lines);
    assert_contains(
        &text,
        &[
            "rule -inf: carrier-eth0 eq 0",
            "rule -inf: carrier-eth1 eq 0",
            "rule -inf: carrier-eth3 eq 0",
            "check_link_status=false watch=true",
        ],
    );
    assert!(!text.contains("carrier-eth2"), "{text}");
    assert!(!single_host("", "dont_track_primary").contains("carrier-"));
}

#[test]
fn addresses_wait_for_the_first_result_of_a_check() {
    let text = single_host(
        "vrrp_script s {\n script /bin/a\n}\n",
        "track_script {\n s\n }",
    );
    assert_contains(
        &text,
        &[
            "first=result",
            "Optional: check-s-clone:start V:start symmetrical=false",
            "Optional: check-s-clone:start V:stop symmetrical=false",
        ],
    );
}

#[test]
fn ipv6_addresses_have_keepalived_defaults() {
    let lines =
        "virtual_ipaddress {\n fd00::1\n fd00::2/64 -nodad\n fe80::1/64\n fe80::1/64 dev eth1\n }";
    let text = single_host("", lines);
    assert_contains(
        &text,
        &[
            "cidr_netmask=128 nic=eth0 nodad=true preferred_lft=0",
            "cidr_netmask=64 nic=eth0 check_link_status",
        ],
    );
    assert_eq!(text.matches("fe80::1").count(), 2, "{text}");
}

#[test]
fn weights_and_faults_affect_preemption() {
    let with_script = |weight: i32, lines: &str| {
        let conf = format!(
            "vrrp_script s {{\n script /bin/a\n weight {weight}\n}}\nvrrp_instance V {{\n@a priority 150\n\
             @b priority 100\n track_script {{\n s\n }}\n{lines}\n}}\n"
        );
        text(&imported(&[keepalived_source(None, "k.conf", &conf)]))
    };
    let text = with_script(-80, "@a nopreempt");
    assert_contains(&text, &["rule 600: master-V eq 1 and #uname eq b"]);
    assert!(
        !text.contains("INFINITY") && !text.contains("eq a"),
        "{text}"
    );
    let text = with_script(0, "preempt_delay 10");
    assert_contains(
        &text,
        &["settled-10-clone \\\n\trule -inf: check-s eq 0 and #uname eq a"],
    );
    let text = with_script(200, "@a priority 255");
    assert_contains(
        &text,
        &["V 855: a", "rule 200: check-s eq 1 and #uname eq b"],
    );
}

#[test]
fn warns_of_scripts_that_are_missing_or_stop_keepalived() {
    let warns = |script: Option<&str>| {
        let context = ImportContext {
            read_program: &|_| script.map(str::to_owned),
            ..default_context()
        };
        let source = keepalived_source(Some("n"), "k", "vrrp_script s {\n script /bin/a\n}\n");
        let read = import(&[source], &context).expect("the import succeeds");
        verdicts(&read, "/bin/a") == ["1 warning"]
    };
    assert!(warns(None));
    for line in [
        "pidof nginx || systemctl stop keepalived",
        "/etc/init.d/keepalived stop",
    ] {
        assert!(warns(Some(line)), "{line}");
    }
    for line in [
        "kill $(cat /run/keepalived.pid)",
        "# pkill keepalived",
        "killall -0 keepalived",
        "exit 1",
    ] {
        assert!(!warns(Some(line)), "{line}");
    }
}

#[test]
fn static_entries_and_a_script_that_stops_keepalived_get_its_process() {
    let conf = "static_routes {\n 10.9.0.0/16 via 10.0.0.1\n}\nvrrp_instance V {\n interface eth0\n notify_fault \"/bin/pkill keepalived\"\n}\n";
    let read = import(
        &[keepalived_source(Some("n"), "k", conf)],
        &default_context(),
    );
    assert_contains(
        &text(&read.expect("the import succeeds")),
        &[
            "ocf:systole:hostconfig",
            "static_routes { ;; 10.9.0.0/16 via 10.0.0.1 ;; }",
            "-inf: check-keepalived eq 0",
        ],
    );
}
