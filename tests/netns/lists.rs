//! Imports whose addresses or virtual servers share one resource.

use rustix::process::Signal;
use systole_lab::cluster::Cluster;
use systole_lab::lab::Lab;

use crate::balance::shell;
use crate::cluster::lab_of;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    ("lists::addresses_and_routes", addresses_and_routes),
    ("lists::virtual_servers", virtual_servers),
];

fn start(lab: &Lab) -> Cluster<'_> {
    let cluster = Cluster::bootstrap(lab, None).unwrap();
    cluster.await_all_online(60_000).unwrap();
    cluster.await_level(60_000).unwrap();
    cluster
}

fn import(cluster: &Cluster<'_>, addresses: std::ops::Range<u8>, inside: &str, after: &str) {
    let addresses = String::from_iter(addresses.map(|n| format!("10.77.0.{n}/24\n")));
    let conf = format!(
        "vrrp_instance list {{\ninterface eth0\n@host1 priority 150\nvirtual_ipaddress {{\n{addresses}}}\n{inside}\n}}\n{after}"
    );
    let file = cluster.lab.dir().join("k.conf");
    std::fs::write(&file, conf).unwrap();
    let files = Vec::from_iter(
        cluster
            .lab
            .names()
            .iter()
            .take(2)
            .map(|it| format!("{it}={}", file.display())),
    );
    let words = ["--force", "--wait", "import", "--apply"]
        .into_iter()
        .chain(files.iter().map(String::as_str));
    cluster.crm("host1", &Vec::from_iter(words)).unwrap();
}

fn await_lines(cluster: &Cluster<'_>, host: &str, command: &str, count: usize) {
    let is_so = || {
        shell(cluster.lab, host, &format!("{command}; true"))
            .lines()
            .count()
            == count
    };
    cluster
        .wait(
            &format!("{count} lines from {command} on {host}"),
            60_000,
            is_so,
        )
        .unwrap();
}

fn addresses_and_routes() {
    const ADDRESSES: &str = "ip -o address show to 10.77.0.128/26 permanent";
    const ROUTES: &str = "ip route show root 10.78.0.0/16";
    if !crate::has_programs(&["ip", "nft"]) {
        return;
    }
    let lab = lab_of(3, false);
    let cluster = start(&lab);
    let routes = |more| format!("virtual_routes {{\n10.78.0.0/24 via 10.77.0.9\n{more}\n}}");
    import(&cluster, 128..158, &routes(""), "");
    await_lines(&cluster, "host1", ADDRESSES, 30);
    assert!(
        !cluster
            .crm("host1", &["configure", "show"])
            .unwrap()
            .contains("IPaddr2")
    );

    shell(&lab, "host1", "ip monitor route > /run/routes 2>&1 &");
    import(
        &cluster,
        129..160,
        &routes("10.78.2.0/24 via 10.1.1.1\n10.78.1.0/24 via 10.77.0.9"),
        "",
    );
    await_lines(&cluster, "host1", ADDRESSES, 31);
    await_lines(&cluster, "host1", ROUTES, 2);
    shell(
        &lab,
        "host1",
        "grep 10.78.1 /run/routes && ! grep 'Deleted 10.78' /run/routes",
    );
    for typo in ["s/0.130/0.13O/", "s/eth0/eht0/"] {
        let line = format!(
            "cd /run; sed {typo} {}/k.conf > k.conf; systole crm import --apply host1=k.conf host2=k.conf",
            lab.dir().display()
        );
        let output = cluster.run("host1", &["sh", "-c", &line]).unwrap();
        assert_eq!(output.code, 107, "{typo}: {}", output.err);
    }
    let list = Vec::from_iter((129..160).map(|n| format!("10.77.0.{n}/24"))).join(",");
    for list in [format!("{list},10.77.0.1600,10.9.9.9 nic=absent"), list] {
        cluster
            .crm(
                "host1",
                &[
                    "-F",
                    "-w",
                    "resource",
                    "param",
                    "list-addresses-1",
                    "set",
                    "addresses",
                    &list,
                ],
            )
            .unwrap();
    }
    shell(&lab, "host1", "ip address flush to 10.77.0.130");
    await_lines(&cluster, "host1", ADDRESSES, 31);
    assert_eq!(
        lab.address_holds("host1", [10, 77, 0, 140].into()).len(),
        1,
        "the others were interrupted"
    );

    // The gate covers an address that a reload has added.
    let answers = || {
        shell(
            &lab,
            "host1",
            "timeout 1 bash -c ': </dev/tcp/10.77.0.159/9' 2>&1; true",
        )
        .contains("refused")
    };
    assert!(answers());
    cluster.signal_daemon("host1", Signal::STOP).unwrap();
    assert!(lab.block_inbound("host1", true));
    await_lines(&cluster, "host2", ADDRESSES, 31);
    assert!(!answers(), "both hosts answer");
    await_lines(&cluster, "host2", ROUTES, 2);
    await_lines(&cluster, "host1", ADDRESSES, 0);
}

fn virtual_servers() {
    const TABLES: &str =
        "nft list tables | grep systole_lb; tail -n +4 /proc/net/ip_vs 2>/dev/null | grep TCP";
    if !crate::has_programs(&["nft"]) {
        return;
    }
    let lab = lab_of(1, false);
    let cluster = start(&lab);
    let servers = |ports: std::ops::Range<u16>| {
        let all = ports.map(|n| format!("virtual_server 10.77.0.100 {n} {{\nprotocol TCP\nreal_server 10.77.0.2 {n} {{\n}}\n}}\n"));
        String::from_iter(all) + "static_ipaddress {\n10.77.9.1/24 dev eth0\n}\n"
    };
    let crm = |line: &str| {
        cluster
            .crm("host1", &Vec::from_iter(line.split(' ')))
            .unwrap()
    };
    let shows = |text| {
        cluster
            .wait(text, 60_000, || crm("status").contains(text))
            .unwrap()
    };
    import(&cluster, 100..101, "", &servers(80..92));
    shows("12 of 12 virtual servers");
    import(&cluster, 100..111, "", &servers(81..91));
    await_lines(&cluster, "host1", TABLES, 10);
    // A refresh erases the history that would cause a reload.
    crm("--wait configure property maintenance-mode=true");
    import(&cluster, 100..112, "", &servers(82..93));
    crm("--wait resource refresh");
    crm("--force configure property maintenance-mode=false");
    await_lines(&cluster, "host1", "ip -o address show to 10.77.0.111", 1);
    await_lines(&cluster, "host1", TABLES, 11);
    assert!(crm("status --json").contains("\"name\": \"vs-"));

    crm("--force resource param director-1 set drained 10.77.0.2:85");
    shows("10.77.0.2:85 drained");
    crm("--force resource param director-1 set drained typo");
    shows("'typo' is not a configured real server");
    crm("--force resource param director-1 set servers typo");
    shows("the previous configuration still runs");
    await_lines(&cluster, "host1", TABLES, 11);

    crm("--force --wait node standby host1");
    await_lines(&cluster, "host1", TABLES, 0);
    await_lines(&cluster, "host1", "ip -o address show to 10.77.9.1", 1);
}
