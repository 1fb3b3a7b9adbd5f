//! VRRP sync groups (several speakers on one machine) alongside Debian's keepalived, and notify
//! scripts.

use std::net::Ipv4Addr;
use std::time::Duration;

use systole_lab::cluster::Cluster;
use systole_lab::lab::{CLIENT, Lab, Output};

use crate::cluster::lab_of;
use crate::vrrp::{agent, has_partner, keepalived, shell};
use crate::wait::until_within;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "vrrp_sync_groups::all_members_are_master_or_none",
        all_members_are_master_or_none,
    ),
    (
        "vrrp_sync_groups::cluster_moves_the_whole_group",
        cluster_moves_the_whole_group,
    ),
    (
        "vrrp_sync_groups::no_accept_addresses_still_route_traffic",
        no_accept_addresses_still_route_traffic,
    ),
    (
        "vrrp_sync_groups::two_interfaces_share_a_vrid",
        two_interfaces_share_a_vrid,
    ),
    (
        "vrrp_sync_groups::notify_scripts_run_on_the_affected_node",
        notify_scripts_run_on_the_affected_node,
    ),
];

const SECOND: Duration = Duration::from_secs(1);
const IN: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 100);
const OUT: Ipv4Addr = Ipv4Addr::new(10, 78, 0, 100);

/// Runs the agent for one speaker of a router that has an interface in each network.
fn leg(lab: &Lab, action: &str, name: &str, more: &str) -> Output {
    let (nic, vrid, ip) = match name {
        "gw-in" => ("eth0", 51, IN),
        _ => ("eth1", 52, OUT),
    };
    let parameters =
        format!("interface={nic}; vrid={vrid}; addresses={ip}/24; together=gw-in gw-out; {more}");
    agent(lab, "host1", action, name, &parameters)
}

fn good(output: &Output) -> String {
    assert_eq!(output.code, 0, "{output:?}");
    output.out.trim().to_owned()
}

fn both_at(lab: &Lab, host: &str, what: &str) {
    let mut last = None;
    until_within(what, 10 * SECOND, || {
        let holders = [lab.holders(IN), lab.holders(OUT)];
        if last.replace(holders.clone()).as_ref() != Some(&holders) {
            println!("{what}: held by {holders:?}");
        }
        holders == [[host], [host]]
    });
    println!("{what}: {host} has both");
}

fn all_members_are_master_or_none() {
    if !has_partner() {
        return;
    }
    let lab = lab_of(2, true);
    let instance = |name: &str, nic: &str, vrid: u8, ip: Ipv4Addr| {
        format!(
            "vrrp_instance {name} {{\n state BACKUP\n interface {nic}\n virtual_router_id {vrid}\n priority 100\n advert_int 1\n \
             virtual_ipaddress {{\n {ip}/24\n }}\n}}\n"
        )
    };
    let conf = instance("in", "eth0", 51, IN) + &instance("out", "eth1", 52, OUT);
    let group = "vrrp_sync_group G {\n group {\n in\n out\n }\n}\n";
    let outsider = keepalived(&lab, "host2", &(group.to_owned() + &conf));
    both_at(&lab, "host2", "keepalived alone");

    good(&leg(&lab, "start", "gw-in", "priority=150"));
    std::thread::sleep(5 * SECOND);
    let said = good(&leg(&lab, "monitor", "gw-in", "priority=150"));
    assert!(
        said.ends_with("waiting for gw-out, whose speaker is not running on this node"),
        "{said}"
    );
    assert_eq!(
        (
            lab.address_holds("host1", IN),
            lab.address_holds("host1", OUT)
        ),
        (vec![], vec![])
    );
    good(&leg(&lab, "start", "gw-out", "priority=150"));
    both_at(&lab, "host1", "the second speaker has started");

    // A fault in one speaker puts both in the fault state.
    shell(&lab, "host1", "ip link set eth1 down");
    both_at(&lab, "host2", "one interface is down");
    let said = leg(&lab, "monitor", "gw-in", "priority=150");
    assert_eq!(said.code, 1, "{said:?}");
    assert!(
        said.err
            .contains("gw-out, a member of the same sync group, has a fault"),
        "{said:?}"
    );
    shell(&lab, "host1", "ip link set eth1 up");
    both_at(&lab, "host1", "it is up again");

    // Lower one speaker's priority below the peer's. The peer's sync group stays backup, because it
    // does not win both elections.
    good(&leg(&lab, "reload-agent", "gw-out", "priority=50"));
    std::thread::sleep(6 * SECOND);
    both_at(&lab, "host1", "one priority is low");
    // If the peer has no sync group, one of our speakers loses its election, and so both step down.
    lab.signal(&outsider, rustix::process::Signal::TERM)
        .unwrap();
    lab.wait_for_exit(&outsider, 5 * SECOND).unwrap();
    keepalived(&lab, "host2", &conf);
    both_at(&lab, "host2", "one election is lost");
    std::thread::sleep(6 * SECOND);
    both_at(&lab, "host2", "the higher-priority speaker waits");
    let said = good(&leg(&lab, "monitor", "gw-in", "priority=150"));
    assert!(
        said.ends_with("waiting for gw-out, which is not master"),
        "{said}"
    );
    good(&leg(&lab, "reload-agent", "gw-out", "priority=150"));
    both_at(&lab, "host1", "it is high again");

    // One speaker dies without sending a final advert. The newest match may be a speaker's child.
    shell(&lab, "host1", "kill -9 $(pgrep -of '[a]gent vrrp speak')");
    both_at(&lab, "host2", "one was killed");
    for name in ["gw-out", "gw-in"] {
        good(&leg(&lab, "stop", name, "priority=150"));
    }
    let twice = [lab.overlaps(IN), lab.overlaps(OUT)].concat();
    println!("held twice: {twice:?}");
}

/// A cluster runs a sync group imported from keepalived.conf, alongside a remaining keepalived
/// router.
fn cluster_moves_the_whole_group() {
    if !has_partner() {
        return;
    }
    let lab = lab_of(3, true);
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    cluster.await_all_online(30_000).unwrap();
    let leg = |name: &str, nic: &str, vrid: u8, ip: Ipv4Addr, priority: u8| {
        format!(
            "vrrp_instance {name} {{\n state BACKUP\n interface {nic}\n virtual_router_id {vrid}\n priority {priority}\n \
             advert_int 1\n virtual_ipaddress {{\n {ip}/24\n }}\n}}\n"
        )
    };
    let router = |priority| {
        "vrrp_sync_group G {\n group {\n in\n out\n }\n}\n".to_owned()
            + &leg("in", "eth0", 51, IN, priority)
            + &leg("out", "eth1", 52, OUT, priority)
    };
    let file = lab.dir().join("k.conf");
    std::fs::write(&file, router(150)).unwrap();
    let files = ["host1", "host2", "host3"].map(|host| format!("{host}={}", file.display()));
    let mut words = vec!["import", "--mixed", "--apply", "--quiet"];
    words.extend(files.iter().map(String::as_str));
    cluster.crm("host1", &words).unwrap();

    until_within("a host holds both addresses", 20 * SECOND, || {
        lab.holders(IN).len() == 1 && lab.holders(IN) == lab.holders(OUT)
    });
    let first = lab.holders(IN).remove(0);
    let mut others = lab.names();
    others.retain(|host| *host != first);
    cluster
        .crm_on_any_host(&["resource", "move", "G-vrrp", &others[0]])
        .unwrap();
    both_at(&lab, &others[0], "it was moved");
    cluster
        .crm_on_any_host(&["resource", "clear", "G-vrrp"])
        .unwrap();

    // An external router with a higher priority takes both addresses. When it stops, the cluster
    // takes them back.
    let outsider = keepalived(&lab, CLIENT, &router(200));
    until_within("the cluster holds no address", 15 * SECOND, || {
        lab.holders(IN).is_empty() && lab.holders(OUT).is_empty()
    });
    lab.signal(&outsider, rustix::process::Signal::TERM)
        .unwrap();
    both_at(&lab, &others[0], "the external router has stopped");
    lab.crash(&others[0]).unwrap();
    until_within("another host holds both addresses", 20 * SECOND, || {
        [&first, &others[1]]
            .iter()
            .any(|host| lab.holders(IN) == [host.as_str()] && lab.holders(OUT) == [host.as_str()])
    });
    let twice = [lab.overlaps(IN), lab.overlaps(OUT)].concat();
    assert!(twice.is_empty(), "two members had an address: {twice:?}");
}

fn no_accept_addresses_still_route_traffic() {
    if !crate::has_programs(&["ip", "nft"]) {
        return;
    }
    let lab = crate::vip::lab(1);
    let ours = |accept: bool| {
        format!("interface=eth0; vrid=51; addresses={IN}/24; priority=150; accept={accept}")
    };
    let answers = |ip: &str| {
        let argv = ["ping", "-c", "3", "-i", "0.2", "-W", "1", ip];
        lab.run(CLIENT, &argv, &[], 10 * SECOND).unwrap().code == 0
    };
    shell(
        &lab,
        "host1",
        "ip address add 198.51.100.1/32 dev lo && ip link set lo up",
    );
    shell(&lab, CLIENT, &format!("ip route add 198.51.100.1 via {IN}"));
    good(&agent(&lab, "host1", "start", "gw", &ours(false)));
    until_within("master", 5 * SECOND, || lab.holders(IN) == ["host1"]);
    assert!(
        answers("198.51.100.1"),
        "traffic must be routed through the address"
    );
    assert!(
        !answers(&IN.to_string()),
        "the address itself must not reply"
    );
    good(&agent(&lab, "host1", "reload-agent", "gw", &ours(true)));
    assert!(answers(&IN.to_string()), "the address must reply now");
    good(&agent(&lab, "host1", "reload-agent", "gw", &ours(false)));
    assert!(!answers(&IN.to_string()));
    // Stop removes the firewall rules even if the speaker is dead.
    shell(&lab, "host1", "kill -9 $(pgrep -f '[a]gent vrrp speak')");
    good(&agent(&lab, "host1", "stop", "gw", &ours(false)));
    assert_eq!(shell(&lab, "host1", "nft list tables"), "");
}

fn two_interfaces_share_a_vrid() {
    if !crate::has_programs(&["ip"]) {
        return;
    }
    let lab = lab_of(1, true);
    let start = |action: &str, name: &str| {
        let (nic, ip) = match name {
            "in" => ("eth0", IN),
            _ => ("eth1", OUT),
        };
        let ours = format!("interface={nic}; vrid=51; addresses={ip}/24; vmac=true");
        good(&agent(&lab, "host1", action, name, &ours))
    };
    let links = || {
        let all = shell(&lab, "host1", "ip -o link");
        let names = all
            .lines()
            .filter_map(|line| line.split_whitespace().nth(1));
        let mut ours: Vec<String> = names
            .filter(|name| name.starts_with("vrrp"))
            .map(str::to_owned)
            .collect();
        ours.sort();
        ours
    };
    let index = shell(&lab, "host1", "ip -o link show eth1 | cut -d: -f1");
    let both = [
        format!("vrrp.51.{}@eth1:", index.trim()),
        "vrrp.51@eth0:".to_owned(),
    ];
    start("start", "in");
    start("start", "out");
    let master = || lab.holders(IN) == ["host1"] && lab.holders(OUT) == ["host1"];
    until_within("both are master", 8 * SECOND, master);
    assert_eq!(links(), both);
    // Stop the first speaker, then kill and restart the second. The second must still find its own
    // interface.
    start("stop", "in");
    shell(&lab, "host1", "kill -9 $(pgrep -f '[a]gent vrrp speak')");
    start("start", "out");
    assert_eq!(links(), both[..1]);
    start("start", "in");
    until_within("both are master again", 8 * SECOND, master);
    assert_eq!(links(), both);
    start("stop", "in");
    start("stop", "out");
    assert_eq!(links(), [""; 0]);
}

/// Notify scripts run on the node whose state changes, in a three-node cluster where an external
/// router takes the address for a while.
fn notify_scripts_run_on_the_affected_node() {
    if !has_partner() {
        return;
    }
    let lab = lab_of(3, false);
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    cluster.await_all_online(30_000).unwrap();
    let theirs = |priority: u8, more: &str| {
        format!(
            "vrrp_instance VI_1 {{\n state BACKUP\n interface eth0\n virtual_router_id 51\n priority {priority}\n advert_int 1\n {more}\n \
             virtual_ipaddress {{\n {IN}/24\n }}\n}}\n"
        )
    };
    let program = lab.dir().join("told");
    std::fs::write(&program, "#!/bin/sh\necho \"$*\" >> /run/told\n").unwrap();
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(&program, executable).unwrap();
    let program = program.display();
    let more = format!("notify_master \"{program} came\"\n notify {program}");
    let file = lab.dir().join("k.conf");
    std::fs::write(&file, theirs(100, &more)).unwrap();
    let files = ["host1", "host2", "host3"].map(|host| format!("{host}={}", file.display()));
    let mut words = vec!["import", "--mixed", "--apply", "--quiet"];
    words.extend(files.iter().map(String::as_str));
    cluster.crm("host1", &words).unwrap();

    let told = |host: &str| {
        let said = shell(&lab, host, "cat /run/told 2> /dev/null || true");
        let words = said.replace("INSTANCE VI_1 ", "").replace(" 100", "");
        words.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let hears = |host: &str, words: &str| {
        let what = format!("{words:?} on {host}");
        let is_so = || told(host) == words;
        let done = cluster.wait(&what, 15_000, is_so);
        assert!(done.is_ok(), "{}, not {words}: {done:?}", told(host));
    };
    let holder = || lab.holders(IN).first().cloned();
    until_within("a host is master", 20 * SECOND, || holder().is_some());
    let first = holder().unwrap();
    let second = if first == "host2" { "host3" } else { "host2" };
    hears(&first, "BACKUP came MASTER");
    cluster
        .crm_on_any_host(&["resource", "move", "VI_1-vrrp", second])
        .unwrap();
    hears(second, "BACKUP came MASTER");
    hears(&first, "BACKUP came MASTER BACKUP");

    let outsider = keepalived(&lab, CLIENT, &theirs(200, ""));
    hears(second, "BACKUP came MASTER BACKUP");
    lab.signal(&outsider, rustix::process::Signal::TERM)
        .unwrap();
    hears(second, "BACKUP came MASTER BACKUP came MASTER");
    hears(&first, "BACKUP came MASTER BACKUP");
    // The node shuts down, which stops its speaker.
    cluster.systole(second, &["stop"]).unwrap();
    hears(second, "BACKUP came MASTER BACKUP came MASTER STOP");
}
