//! Many addresses, virtual servers or checks on one node: they share processes, but not their failures.

use std::time::Duration;

use systole_lab::cluster::Cluster;
use systole_lab::lab::Lab;

use crate::balance::shell;
use crate::cluster::lab_of;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "many::addresses_share_one_helper",
        addresses_share_one_helper,
    ),
    (
        "many::virtual_servers_are_monitored_without_processes",
        virtual_servers_are_monitored_without_processes,
    ),
    (
        "many::a_check_runs_only_its_command",
        a_check_runs_only_its_command,
    ),
];

const COUNT: usize = 30;

/// Starts the resources `r0`, `r1`, ... on a single node.
fn start(lab: &Lab, agent: impl Fn(usize) -> String) -> Cluster<'_> {
    let cluster = Cluster::bootstrap(lab, None).unwrap();
    cluster.await_all_online(60_000).unwrap();
    cluster.await_level(60_000).unwrap();
    let lines: Vec<String> = (0..COUNT)
        .map(|n| {
            format!(
                "primitive r{n} ocf:systole:{} op monitor interval=1s timeout=60s\n",
                agent(n)
            )
        })
        .collect();
    cluster
        .load(&(lines.concat() + "property stonith-enabled=false\n"))
        .unwrap();
    cluster
}

fn await_count(lab: &Lab, cluster: &Cluster<'_>, command: &str, count: usize) {
    let is_so = || {
        shell(lab, "host1", &format!("{command} | wc -l"))
            .trim()
            .parse()
            == Ok(count)
    };
    cluster
        .wait(&format!("{count} lines from {command}"), 60_000, is_so)
        .unwrap();
}

/// Waits for a period in which every resource is monitored, but few processes are created.
fn await_monitors_without_processes(lab: &Lab, cluster: &Cluster<'_>) {
    let next_pid = || {
        shell(lab, "host1", "echo $$")
            .trim()
            .parse::<usize>()
            .unwrap()
    };
    let is_quiet = || {
        let before = next_pid();
        std::thread::sleep(Duration::from_secs(5));
        next_pid() - before < COUNT
    };
    cluster
        .wait("monitors without processes", 60_000, is_quiet)
        .unwrap();
}

fn addresses_share_one_helper() {
    const ADDRESSES: &str = "ip -o address show to 10.77.0.128/26";
    const HELPERS: &str = "pgrep -f '[a]gent IPaddr2'";
    let lab = lab_of(1, false);
    let cluster = start(&lab, |n| {
        format!("IPaddr2 params ip=10.77.0.{} lease=true", 128 + n)
    });
    await_count(&lab, &cluster, &format!("{ADDRESSES} dynamic"), COUNT);
    await_count(&lab, &cluster, HELPERS, 1);

    shell(&lab, "host1", &format!("kill -9 $({HELPERS})"));
    cluster
        .crm("host1", &["--force", "resource", "stop", "r0"])
        .unwrap();
    // This outlasts the addresses' lifetime.
    await_monitors_without_processes(&lab, &cluster);
    await_count(&lab, &cluster, ADDRESSES, COUNT - 1);
    let holds = lab.address_holds("host1", [10, 77, 0, 129].into());
    assert_eq!(holds.len(), 1, "the address was interrupted");

    // A lost address is recovered.
    shell(&lab, "host1", "ip address flush to 10.77.0.130");
    await_count(&lab, &cluster, ADDRESSES, COUNT - 1);

    cluster.load("property stop-all-resources=true\n").unwrap();
    await_count(&lab, &cluster, ADDRESSES, 0);
    await_count(&lab, &cluster, HELPERS, 0);
}

fn virtual_servers_are_monitored_without_processes() {
    const RULES: &str = "nft list ruleset | grep 'dnat to'";
    if !std::path::Path::new("/usr/sbin/nft").exists() {
        return crate::skip("nft is not installed");
    }
    let lab = lab_of(1, false);
    let cluster = start(&lab, |n| {
        let config = "protocol TCP; lvs_sched rr; real_server 10.77.0.2 80 { }";
        format!(
            "VirtualServer params plane=nftables address=\"10.77.0.100 {}\" config=\"{config}\"",
            1000 + n
        )
    });
    await_count(&lab, &cluster, RULES, COUNT);
    await_monitors_without_processes(&lab, &cluster);
    shell(&lab, "host1", "nft flush table ip systole_lb_r7");
    await_count(&lab, &cluster, RULES, COUNT);
    cluster.load("property stop-all-resources=true\n").unwrap();
    await_count(&lab, &cluster, "nft list tables", 0);
}

fn a_check_runs_only_its_command() {
    if !crate::has_real_root("running a check as another user") {
        return;
    }
    let lab = lab_of(1, false);
    let run = |command: &str| shell(&lab, "host1", command);
    let dir = lab.dir().display().to_string();
    let set_script = |text: &str| {
        run(&format!(
            "set -e; cd {dir}; echo '{text}' > new; mv new script"
        ))
    };
    set_script(&format!("echo $$ >> {dir}/pids"));
    let cluster = start(&lab, |n| match n {
        0 => format!(
            "check params command=\"sh '{dir}/script'\" fall=2 limit=2 reason_attribute=why"
        ),
        1 => format!("check params command=\"cat {dir}/number\" number=true factor=2"),
        2 => "check params command=\"id -u\" number=true user=nobody".to_owned(),
        _ => "check params command=true".to_owned(),
    });
    let await_value = |name: &str, value: &str| {
        let is_so = || {
            cluster
                .crm("host1", &["node", "status-attr", "host1", "show", name])
                .is_ok_and(|it| it.contains(&format!("value={value}")))
        };
        cluster
            .wait(&format!("{name}={value}"), 60_000, is_so)
            .unwrap();
    };
    (3..COUNT).for_each(|n| await_value(&format!("check-r{n}"), "1"));
    await_value("check-r2", "65534");
    let has_few_processes = || {
        let pids = run(&format!("set -e; cd {dir}; true > pids; sleep 5; cat pids"));
        let pids: Vec<usize> = pids.lines().map(|it| it.parse().unwrap()).collect();
        pids.len() > 2 && pids.windows(2).all(|it| it[1] - it[0] < 2 * COUNT)
    };
    cluster
        .wait("one process per check", 60_000, has_few_processes)
        .unwrap();

    // A lost attribute is restored.
    cluster
        .crm(
            "host1",
            &["node", "status-attr", "host1", "delete", "check-r0"],
        )
        .unwrap();
    await_value("check-r0", "1");

    for (number, value) in [("21", "42"), ("-03", "-6"), ("text", "0")] {
        run(&format!("echo {number} > {dir}/number"));
        await_value("check-r1", value);
    }
    for (script, reason) in [
        ("echo refused; exit 3", "exit status 3: refused"),
        (
            "trap \"echo cleanup; exit 0\" TERM; sleep 100 & wait",
            "killed after 2 s: cleanup",
        ),
        (
            "trap \"\" TERM; echo hung; sleep 100",
            "killed after 2 s: hung",
        ),
    ] {
        set_script(script);
        await_value("check-r0", "0");
        await_value("why", reason);
        set_script("true");
        await_value("check-r0", "1");
    }
}
