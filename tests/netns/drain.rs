//! Moving addresses with `drain` while clients have open connections: no connection breaks, and new
//! ones go to the new host.

use std::time::{Duration, Instant};

use systole_lab::cluster::Cluster;
use systole_lab::lab::{CLIENT, Lab};

use crate::connections::Talk;
use crate::vip::{agent, lab, shell};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "drain::two_addresses_drain_on_one_interface",
        two_addresses_drain_on_one_interface,
    ),
    (
        "drain::connections_survive_the_loss_of_the_watcher",
        connections_survive_the_loss_of_the_watcher,
    ),
    (
        "drain::connections_survive_repeated_moves",
        connections_survive_repeated_moves,
    ),
    (
        "drain::real_server_is_drained_and_restored",
        real_server_is_drained_and_restored,
    ),
    (
        "drain::connections_survive_repeated_moves_ipv6",
        connections_survive_repeated_moves_ipv6,
    ),
    (
        "drain::connections_survive_a_tentative_link_local_address",
        connections_survive_a_tentative_link_local_address,
    ),
];

const HOSTS: [&str; 3] = ["host1", "host2", "host3"];

/// Number of connections of each kind. Set `CONNECTIONS` to override it for measurements.
fn count() -> usize {
    std::env::var("CONNECTIONS").map_or(100, |n| n.parse().unwrap())
}

/// Recent kernels refuse the rules that forward packets in a user namespace.
fn can_forward() -> bool {
    crate::has_real_root("forwarding with nftables")
}

fn parameters(ip: &str, drain_s: u32) -> String {
    format!("ip={ip} nic=eth0 drain={drain_s}")
}

fn done(lab: &Lab, host: &str, action: &str, parameters: &str) {
    let output = agent(lab, host, action, parameters);
    assert_eq!(output.code, 0, "{action} on {host}: {output:?}");
    assert!(!output.err.contains("connections"), "{}", output.err);
}

/// Runs the agent actions that the cluster runs for `crm resource move`.
fn move_it(lab: &Lab, from: &str, to: &str, parameters: &str) {
    done(lab, from, "migrate_to", parameters);
    done(lab, to, "migrate_from", parameters);
    done(lab, from, "stop", parameters);
}

fn all(host: &str) -> String {
    format!("{host}={}", count())
}

/// Flushes the neighbour caches, forcing new ARP and NDP lookups.
fn forget_neighbours(lab: &Lab) {
    for host in [&HOSTS[..], &[CLIENT]].concat() {
        let line = "ip neigh flush dev eth0; ip -6 neigh flush dev eth0";
        drop(lab.run(host, &["sh", "-c", line], &[], Duration::from_secs(5)));
    }
}

fn is_on_loopback(lab: &Lab, host: &str, ip: &str) -> bool {
    shell(lab, host, "ip addr show dev lo").contains(ip)
}

fn until_gone(lab: &Lab, host: &str, ip: &str) {
    let what = format!("the removal of {ip} from lo");
    let is_gone = || !is_on_loopback(lab, host, ip);
    crate::wait::until_within(&what, Duration::from_secs(8), is_gone);
}

/// Two addresses drain at once. When one has finished, the old host must still not answer ARP
/// requests for the other.
fn two_addresses_drain_on_one_interface() {
    if !can_forward() {
        return;
    }
    let lab = lab(3);
    let Some(talk) = Talk::begin(&lab, &HOSTS) else {
        return;
    };
    let (one, other) = ("10.77.0.100", "10.77.0.101");
    let mut from = "host1";
    done(&lab, from, "start", &parameters(one, 30));
    done(&lab, from, "start", &parameters(other, 30));
    for (to, first, second) in [("host2", one, other), ("host3", other, one)] {
        assert_eq!(talk.open("first", first, count()), all(from));
        assert_eq!(talk.open("second", second, count()), all(from));
        move_it(&lab, from, to, &parameters(first, 30));
        move_it(&lab, from, to, &parameters(second, 30));
        forget_neighbours(&lab);
        assert_eq!(talk.ask("first"), all(from), "{first}");
        assert_eq!(talk.ask("second"), all(from), "{second}");

        talk.close("first");
        until_gone(&lab, from, first);
        assert!(is_on_loopback(&lab, from, second));
        for _ in 0..3 {
            forget_neighbours(&lab);
            assert_eq!(talk.ask("second"), all(from), "{second}");
            for ip in [first, second] {
                assert_eq!(talk.open("new", ip, 10), format!("{to}=10"), "{ip}");
                talk.close("new");
            }
        }
        talk.close("second");
        until_gone(&lab, from, second);
        let left = shell(&lab, from, "nft list tables");
        assert!(
            !left.contains(&format!("table arp systole_drain_{second}")),
            "{left}"
        );
        from = to;
    }
}

/// On the new host, the process that monitors the old host is killed. Connections made to the new
/// host survive, however long they are idle.
fn connections_survive_the_loss_of_the_watcher() {
    if !can_forward() {
        return;
    }
    let lab = lab(3);
    let Some(talk) = Talk::begin(&lab, &HOSTS) else {
        return;
    };
    let (ip, vip) = ("10.77.0.100", parameters("10.77.0.100", 4));
    done(&lab, "host1", "start", &vip);
    assert_eq!(talk.open("old", ip, count()), all("host1"));
    move_it(&lab, "host1", "host2", &vip);
    assert_eq!(talk.open("new", ip, count()), all("host2"));
    shell(&lab, "host2", "kill -9 $(pgrep -f '[I]Paddr2 forward')");
    assert_eq!(talk.ask("old"), all("host1"));
    std::thread::sleep(Duration::from_secs(5));
    // Simulate the connections being idle until all their entries have expired.
    shell(
        &lab,
        "host2",
        "nft flush set netdev systole_drain_10.77.0.100 ours",
    );
    assert_eq!(talk.ask("new"), all("host2"));
    done(&lab, "host2", "stop", &vip);
    let left = shell(&lab, "host2", "nft list tables");
    assert!(!left.contains("systole_drain"), "{left}");
}

fn connections_survive_repeated_moves() {
    if !can_forward() {
        return;
    }
    let lab = lab(3);
    moves(&lab, "10.77.0.100", &parameters("10.77.0.100", 60));
}

/// The kernel's duplicate address detection runs during the moves and finds no duplicate.
fn connections_survive_repeated_moves_ipv6() {
    if !can_forward() || !crate::has_programs(&["ip"]) {
        return;
    }
    moves(&ipv6_lab(), "fd77::100", &parameters("fd77::100", 60));
}

/// For the first seconds after its link comes up, a host cannot send from its link-local address.
fn connections_survive_a_tentative_link_local_address() {
    if !can_forward() || !crate::has_programs(&["ip"]) {
        return;
    }
    let lab = ipv6_lab();
    let tentative = "echo 1000 > /proc/sys/net/ipv6/conf/eth0/dad_transmits && \
        echo 1 > /proc/sys/net/ipv6/conf/eth0/addr_gen_mode && \
        ip -6 addr flush dev eth0 scope link && ip addr add fe80::2/64 dev eth0";
    shell(&lab, "host2", tentative);
    let Some(talk) = Talk::begin(&lab, &HOSTS) else {
        return;
    };
    let (ip, vip) = ("fd77::100", parameters("fd77::100", 60) + " nodad=true");
    done(&lab, "host1", "start", &vip);
    assert_eq!(talk.open("old", ip, count()), all("host1"));
    move_it(&lab, "host1", "host2", &vip);
    assert_eq!(talk.open("new", ip, 10), "host2=10");
    assert_eq!(talk.ask("old"), all("host1"));
}

fn ipv6_lab() -> Lab {
    let lab = lab(3);
    for (host, number) in [&HOSTS[..], &[CLIENT]].concat().iter().zip(1..) {
        let line = format!("ip addr add fd77::{number}/64 dev eth0 nodad");
        shell(&lab, host, &line);
    }
    lab
}

/// Each host keeps its established connections while the address moves on to other hosts and back.
fn moves(lab: &Lab, ip: &str, vip: &str) {
    let Some(talk) = Talk::begin(lab, &HOSTS) else {
        return;
    };
    done(lab, "host1", "start", vip);
    assert_eq!(talk.open("host1", ip, count()), all("host1"));
    for pair in ["host1", "host2", "host3", "host2", "host1", "host3"].windows(2) {
        let begin = Instant::now();
        move_it(lab, pair[0], pair[1], vip);
        println!(
            "{ip} moved in {:.0} ms",
            begin.elapsed().as_secs_f64() * 1e3
        );
        assert_eq!(talk.open("new", ip, 10), format!("{}=10", pair[1]));
        if talk.ask(pair[1]).is_empty() {
            assert_eq!(talk.open(pair[1], ip, count()), all(pair[1]));
        }
        forget_neighbours(lab);
        for host in HOSTS {
            let said = talk.ask(host);
            assert!(said.is_empty() || said == all(host), "{host}: {said}");
        }
    }
    assert_eq!(talk.ask("host2"), all("host2"));
}

/// Drains a real server behind a virtual server and puts it back, on a running cluster.
fn real_server_is_drained_and_restored() {
    let lab = lab(3);
    let Some(talk) = Talk::begin(&lab, &["host2", "host3"]) else {
        return;
    };
    let director = "ip addr add 10.79.0.1/24 dev eth0 && echo 1 > /proc/sys/net/ipv4/ip_forward && \
        for f in /proc/sys/net/ipv4/conf/*/send_redirects; do echo 0 > $f; done";
    shell(&lab, "host1", director);
    shell(&lab, CLIENT, "ip addr add 10.79.0.250/24 dev eth0");
    for host in ["host2", "host3"] {
        shell(&lab, host, "ip route add 10.79.0.0/24 via 10.77.0.1");
    }
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    cluster.await_all_online(20_000).unwrap();
    let config = "property stonith-enabled=false\n\
        primitive vip ocf:systole:IPaddr2 params ip=10.79.0.100 cidr_netmask=24 nic=eth0 op monitor interval=5s\n\
        primitive web-lb ocf:systole:VirtualServer params address=\"10.79.0.100 80\" config=\"protocol TCP; lvs_sched rr; \
        delay_loop 1; real_server 10.77.0.2 80 { TCP_CHECK { } }; real_server 10.77.0.3 80 { TCP_CHECK { } }\" \
        op monitor interval=2s timeout=20s\n\
        clone web-lb-all web-lb\n\
        order web-lb-first Optional: web-lb-all vip\n\
        colocation vip-beside-lb inf: vip web-lb-all\n\
        location vip-home vip inf: host1\n";
    cluster.load(config).unwrap();
    let vip = "10.79.0.100";
    let until = |what: &str, expected: &str| {
        let is_so = || {
            lab.holders(vip.parse().unwrap()) == ["host1"] && talk.open("new", vip, 4) == expected
        };
        cluster.wait(what, 20_000, is_so).unwrap();
    };
    until("both servers", "host2=2 host3=2");
    let half = count() / 2;
    let both = format!("host2={half} host3={half}");
    assert_eq!(talk.open("old", vip, half * 2), both);

    let param = ["resource", "param", "web-lb"];
    let set = [&param[..], &["set", "drained", "10.77.0.2:80"]].concat();
    cluster.crm("host3", &set).unwrap();
    until("new connections avoid the server", "host3=4");
    assert_eq!(
        talk.ask("old"),
        both,
        "established connections must survive"
    );
    let delete = [&param[..], &["delete", "drained"]].concat();
    cluster.crm("host3", &delete).unwrap();
    until("the server to be restored", "host2=2 host3=2");
    assert_eq!(talk.ask("old"), both);
}
