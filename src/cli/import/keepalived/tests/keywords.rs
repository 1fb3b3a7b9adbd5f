//! Checks that every keepalived keyword gets a note and none is dropped silently.

use std::collections::BTreeSet;

use super::*;

const TOP: &str = "\
vrrp_sync_group G { group { A B } track_script { s } track_process { p } track_file { f } track_interface { eth0 } track_bfd { b }
 global_tracking
 sync_group_tracking_weight
 notify_master /bin/a
 smtp_alert
}
garp_group { interface eth0 }
virtual_server_group W { 192.0.2.7 80 }
virtual_server group W { protocol TCP }
SSL { ca /etc/ca.pem }
static_ipaddress { 10.0.0.9 }
static_routes { 10.1.0.0/16 via 10.0.0.1 }
static_rules { from 10.0.0.9 table 5 }
track_group T { group { A } }
bfd_instance b { neighbor_ip 10.0.0.3 }
linkbeat_interfaces { eth0 }
interface_up_down_delays { eth0 1 }
net_namespace one
net_namespace_ipvs two
namespace_with_ipsets
instance main
use_pid_dir
linkbeat_use_polling
child_wait_time 5
vrrp_script s { script /bin/true }
vrrp_track_process p { process nginx }
track_file f { file /run/f }
vrrp_track_file g { file /run/g }
vrrp_instance B { virtual_ipaddress { 10.0.0.2 } }
";

const GLOBAL: &str = "\
router_id lb1; notification_email { a@example.com }; notification_email_from b@example.com; smtp_server 192.0.2.25 25;
smtp_helo_name lb1; smtp_connect_timeout 30; smtp_alert; smtp_alert_vrrp; smtp_alert_checker; no_email_faults; no_checker_emails;
checker_log_all_failures; default_interface eth0; lvs_sync_daemon eth0 inst A id 3; lvs_timeouts tcp 900; lvs_flush;
lvs_flush_on_stop; rs_init_notifies; startup_script /bin/a; startup_script_timeout 3; shutdown_script /bin/b;
shutdown_script_timeout 3; script_user nobody; enable_script_security; notify_fifo /run/a; notify_fifo_script /bin/a;
vrrp_notify_fifo /run/b; vrrp_notify_fifo_script /bin/b; lvs_notify_fifo /run/c; lvs_notify_fifo_script /bin/c;
fifo_write_vrrp_states_on_reload; vrrp_version 3; vrrp_mcast_group4 224.0.0.18; vrrp_mcast_group6 ff02::12; vrrp_strict;
vrrp_iptables; vrrp_ipsets; vrrp_startup_delay 5; vrrp_notify_priority_changes; vrrp_down_timer_adverts 4; vrrp_garp_master_delay 5;
vrrp_garp_master_repeat 3; vrrp_garp_master_refresh 60; vrrp_garp_master_refresh_repeat 2; vrrp_garp_extra_if 5;
vrrp_garp_lower_prio_delay 5; vrrp_garp_lower_prio_repeat 2; vrrp_garp_interval 0; vrrp_gna_interval 0; vrrp_min_garp;
vrrp_lower_prio_no_advert; vrrp_higher_prio_send_advert; vrrp_check_unicast_src; vrrp_skip_check_adv_addr; nftables; nftables_priority 1;
nftables_counters; nftables_ifindex; nftables_ipvs; nftables_ipvs_priority 1; nftables_ipvs_start_fwmark 7; disable_local_igmp;
dynamic_interfaces; vmac_prefix v; vmac_addr_prefix w; log_unknown_vrids; process_names; process_name a; vrrp_process_name b;
checker_process_name c; bfd_process_name d; vrrp_priority -20; checker_priority -20; bfd_priority -20; vrrp_rt_priority 50;
checker_rt_priority 50; bfd_rt_priority 50; vrrp_no_swap; checker_no_swap; bfd_no_swap; vrrp_cpu_affinity 1; checker_cpu_affinity 1;
bfd_cpu_affinity 1; vrrp_rlimit_rttime 9; checker_rlimit_rttime 9; bfd_rlimit_rttime 9; max_auto_priority 99; min_auto_priority_delay 9;
vrrp_netlink_cmd_rcv_bufs 9; vrrp_netlink_cmd_rcv_bufs_force; vrrp_netlink_monitor_rcv_bufs 9; vrrp_netlink_monitor_rcv_bufs_force;
lvs_netlink_cmd_rcv_bufs 9; lvs_netlink_cmd_rcv_bufs_force; lvs_netlink_monitor_rcv_bufs 9; lvs_netlink_monitor_rcv_bufs_force;
process_monitor_rcv_bufs 9; process_monitor_rcv_bufs_force; vrrp_rx_bufs_policy MTU; vrrp_rx_bufs_multiplier 3; snmp_socket a;
enable_snmp_vrrp; enable_snmp_checker; enable_snmp_rfc; enable_snmp_rfcv2; enable_snmp_rfcv3; enable_snmp_keepalived; enable_traps;
enable_dbus; dbus_service_name a; umask 022; random_seed 3; tmp_config_directory /t; config_save_dir /t; data_use_instance;
include_check; reload_check_config; reload_time_file /t; reload_repeat; reload_file /t; stmp_connect_timeout 30; lvs_id x;
use_symlink_paths; v3_checksum_as_v2; snmp_vs_stats_update_interval 1; snmp_rs_stats_update_interval 1; dbus_no_interface_name x;
json_version 2; state_file_location /t/; stats_file_location /t; json_file_location /t; state_dump_file /t; stats_dump_file /t;
json_dump_file /t; iproute_usr_dir /t; iproute_etc_dir /t; vrrp_delay_after_boot 30";

const INSTANCE: &str = "\
state BACKUP; interface eth0; vrf v; use_vmac; use_vmac_addr; vmac_xmit_base; use_ipvlan; native_ipv6; dont_track_primary;
track_interface { eth1 }; track_script { s }; track_file { f }; track_process { p }; track_bfd { b }; track_src_ip;
mcast_src_ip 10.0.0.3; unicast_src_ip 10.0.0.3; mcast_dst_ip 224.0.0.18; version 2; check_unicast_src; unicast_peer { 10.0.0.4 min_ttl 9 };
unicast_fault_no_peer; unicast_ttl 64; old_unicast_checksum never; garp_master_delay 5; garp_master_repeat 5; garp_lower_prio_delay 5;
garp_lower_prio_repeat 5; garp_master_refresh 5; garp_master_refresh_repeat 5; garp_extra_if all 5; down_timer_adverts 3;
lower_prio_no_advert; higher_prio_send_advert; virtual_router_id 5; priority 100; advert_int 1; authentication { auth_type PASS };
virtual_ipaddress { 10.0.0.1 }; virtual_ipaddress_excluded { 10.0.0.5 }; promote_secondaries; virtual_routes { 10.5.0.0/16 via 10.0.0.8 };
virtual_rules { from 10.0.0.1 table 3 }; accept; no_accept; nopreempt; preempt; preempt_delay 5; skip_check_adv_addr; strict_mode;
debug 1; notify_master /bin/a; notify_backup /bin/a; notify_fault /bin/a; notify_stop /bin/a; notify_deleted /bin/a;
notify_master_rx_lower_pri /bin/a; notify /bin/a; notify_priority_changes; smtp_alert; kernel_rx_buf_size 9; linkbeat_use_polling;
lvs_sync_daemon_interface eth0; vrrp_unicast_bind 10.0.0.3; vrrp_unicast_peer 10.0.0.4; v3_checksum_as_v2;
no_virtual_ipaddress; timer_expired_backup 200; thread_timer_expired; owner_ignore_adverts";

/// Puts each keyword on its own line.
fn lines(text: &str) -> String {
    text.replace(';', "\n")
}

/// Keywords that are reported on other lines, because their effect depends on the whole file.
const REPORTED_ELSEWHERE: &[&str] = &["preempt"];

#[test]
fn every_keyword_is_recognized() {
    let conf = format!(
        "global_defs {{\n{}\n}}\nvrrp_instance A {{\n{}\n}}\n{TOP}",
        lines(GLOBAL),
        lines(INSTANCE)
    );
    for is_mixed in [false, true] {
        let context = ImportContext {
            is_mixed,
            ..default_context()
        };
        let read = import(&[keepalived_source(Some("n"), "k.conf", &conf)], &context)
            .unwrap_or_else(|error| panic!("{error}"));
        text(&read);
        let unknown = read
            .notes
            .iter()
            .filter(|note| note.verdict.text().contains("not known"));
        let unknown: Vec<String> = unknown.map(ToString::to_string).collect();
        assert!(unknown.is_empty(), "{}", unknown.join("\n"));
        let noted_lines: BTreeSet<u32> = read.notes.iter().map(|note| note.at.line).collect();
        for (number, line) in (1..).zip(conf.lines()) {
            let word = line.split_whitespace().next().unwrap_or_default();
            let is_frame =
                matches!(word, "" | "}" | "global_defs") || REPORTED_ELSEWHERE.contains(&word);
            assert!(
                is_frame || noted_lines.contains(&number),
                "no note for line {number}: {line}"
            );
        }
    }
}

#[test]
fn problems_of_a_pair_have_no_advice_for_clusters() {
    let addresses = "virtual_ipaddress {\n10.0.0.7 home -nodad use_vmac scope x peer y\n}";
    let conf = format!(
        "global_defs {{\n{}\n}}\nvrrp_instance A {{\n{}\n{addresses}\n}}\n{TOP}",
        lines(GLOBAL),
        lines(INSTANCE)
    );
    let notes = super::pair::import_for("n", &conf).notes;
    for note in notes.iter().filter(|it| it.verdict.is_problem()) {
        for word in [
            "params", "ocf:", "crm", "cluster", "alert", "attr", "import",
        ] {
            assert!(!note.verdict.text().contains(word), "{note}");
        }
    }
}

#[test]
fn reports_unknown_keywords() {
    let conf = "frob 1\nglobal_defs {\n frob 2\n}\nvrrp_instance A {\n frob 3\n}\nvrrp_script s {\n script /bin/a\n frob 4\n}\n";
    let read = imported(&[keepalived_source(Some("n"), "k.conf", conf)]);
    for (what, line) in [("frob 1", 1), ("frob 2", 3), ("frob 3", 6), ("frob 4", 10)] {
        assert_eq!(verdicts(&read, what), [format!("{line} no equivalent")]);
    }
}
