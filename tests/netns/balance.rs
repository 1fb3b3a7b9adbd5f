//! Virtual servers in front of real web servers. Clients connect to the director, which is a
//! separate host.
//!
//! ```text
//!   client 10.79.0.250 ---- 10.79.0.100 host1 10.77.0.1 ---- host2, host3 (nginx)
//! ```

use std::time::{Duration, Instant};

use rustix::process::Signal;
use systole_lab::cluster::Cluster;
use systole_lab::lab::{CLIENT, Job, Lab, Output};

use crate::vip::lab;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "balance::address_moves_to_a_node_that_reaches_the_servers",
        address_moves_to_a_node_that_reaches_the_servers,
    ),
    (
        "balance::failed_servers_are_removed_and_restored",
        failed_servers_are_removed_and_restored,
    ),
    (
        "balance::connections_survive_a_balancer_process_failure",
        connections_survive_a_balancer_process_failure,
    ),
    (
        "balance::reports_stopped_only_after_the_table_is_removed",
        reports_stopped_only_after_the_table_is_removed,
    ),
    (
        "balance::serves_a_recreated_network_namespace",
        serves_a_recreated_network_namespace,
    ),
    (
        "balance::hanging_checks_do_not_delay_other_checks",
        hanging_checks_do_not_delay_other_checks,
    ),
];

pub(crate) const SECOND: Duration = Duration::from_secs(1);
const WEB: &str = "protocol TCP; lvs_sched rr; delay_loop 0.5; warmup 0; retry 1; delay_before_retry 0.2; connect_timeout 1; \
    real_server 10.77.0.2 80 { HTTP_GET { url { path /health } } }; \
    real_server 10.77.0.3 80 { HTTP_GET { url { path /health } } }";
/// nginx changes the owner of these directories, so it must not use the machine's own.
pub(crate) const NGINX_TEMP_PATHS: &str = "client_body_temp_path /run/nginx; proxy_temp_path /run/nginx; \
    fastcgi_temp_path /run/nginx; uwsgi_temp_path /run/nginx; scgi_temp_path /run/nginx;";
const PROCESS: &str = "/run/resource-agents/systole-VirtualServer/process";

pub(crate) fn shell(lab: &Lab, host: &str, line: &str) -> String {
    let output = lab
        .run(host, &["sh", "-c", line], &[], 10 * SECOND)
        .unwrap();
    assert_eq!(output.code, 0, "{line}: {}", output.err);
    output.out
}

/// Runs the agent on the director. Its attribute updates are written to a file.
pub(crate) fn agent(lab: &Lab, name: &str, action: &str, config: &str) -> Output {
    agent_with(lab, name, action, config, &[])
}

/// Like `agent`, with additional or overridden parameters.
pub(crate) fn agent_with(
    lab: &Lab,
    name: &str,
    action: &str,
    config: &str,
    more: &[(&str, &str)],
) -> Output {
    let mut env = vec![
        (
            "PATH",
            "/run/tools:/usr/sbin:/usr/bin:/sbin:/bin".to_owned(),
        ),
        ("HA_RSCTMP", "/run/resource-agents".to_owned()),
        ("PCMK_logfile", "/run/servers.log".to_owned()),
        ("OCF_RESOURCE_INSTANCE", name.to_owned()),
        ("OCF_RESKEY_address", "10.79.0.100 80".to_owned()),
        ("OCF_RESKEY_config", config.to_owned()),
    ];
    env.extend(
        more.iter()
            .map(|(name, value)| (*name, (*value).to_owned())),
    );
    let program = lab.ocf_root().join("resource.d/systole/VirtualServer");
    lab.run(
        "host1",
        &[program.to_str().unwrap(), action],
        &env,
        20 * SECOND,
    )
    .unwrap()
}

fn done(lab: &Lab, action: &str) {
    let output = agent(lab, "web", action, WEB);
    assert_eq!(output.code, 0, "{action}: {output:?}");
}

pub(crate) fn nginx(lab: &Lab, host: &str) -> Job {
    let file = "/run/nginx.conf";
    let config = format!(
        "daemon off; master_process off; user root; pid /run/nginx.pid; error_log /dev/null; events {{ }} \
         http {{ {NGINX_TEMP_PATHS} access_log off; keepalive_timeout 0; server {{ listen 80; location / {{ return 200 {host}; }} }} }}"
    );
    shell(lab, host, &format!("echo '{config}' > {file}"));
    lab.start(host, "nginx", &["/usr/sbin/nginx", "-c", file], &[])
        .unwrap()
}

/// Builds a lab with a director and two web servers, or returns `None` if a required program is
/// missing.
fn directed() -> Option<(Lab, Job, Job)> {
    if !crate::has_programs(&["nginx", "nft", "curl", "ip"]) {
        return None;
    }
    let lab = lab(3);
    shell(
        &lab,
        "host1",
        "ip addr add 10.79.0.1/24 dev eth0 && ip addr add 10.79.0.100/24 dev eth0 && mkdir -p /run/tools && \
         printf '#!/bin/sh\\ncat >> /run/told\\n' > /run/tools/attrd_updater && chmod 755 /run/tools/attrd_updater && \
         echo 1 > /proc/sys/net/ipv4/ip_forward && for f in /proc/sys/net/ipv4/conf/*/send_redirects; do echo 0 > $f; done",
    );
    shell(&lab, CLIENT, "ip addr add 10.79.0.250/24 dev eth0");
    for host in ["host2", "host3"] {
        shell(&lab, host, "ip route add 10.79.0.0/24 via 10.77.0.1");
    }
    let (second, third) = (nginx(&lab, "host2"), nginx(&lab, "host3"));
    Some((lab, second, third))
}

/// Sends sequential requests from the client and returns the server that answered each.
fn answers(lab: &Lab, count: usize) -> Vec<String> {
    let line = format!(
        "for i in $(seq {count}); do curl -s --max-time 1 http://10.79.0.100/ || printf nobody; echo; done"
    );
    let said = lab
        .run(CLIENT, &["sh", "-c", &line], &[], 60 * SECOND)
        .unwrap();
    said.out.lines().map(str::to_owned).collect()
}

/// Waits until exactly these servers answer, and returns the elapsed time.
fn until(lab: &Lab, expected: &[&str]) -> Duration {
    let begin = Instant::now();
    loop {
        let mut found = answers(lab, 4);
        found.sort();
        found.dedup();
        if found == expected {
            return begin.elapsed();
        }
        let log = || {
            shell(
                lab,
                "host1",
                "cat /run/servers.log /run/told; nft list ruleset",
            )
        };
        assert!(
            begin.elapsed() < 15 * SECOND,
            "{found:?}, not {expected:?}\n{}",
            log()
        );
    }
}

fn failed_servers_are_removed_and_restored() {
    let Some((lab, second, _third)) = directed() else {
        return;
    };
    done(&lab, "validate-all");
    assert_eq!(agent(&lab, "web", "monitor", WEB).code, 7);
    done(&lab, "start");
    done(&lab, "start");
    done(&lab, "monitor");
    until(&lab, &["host2", "host3"]);
    lab.signal(&second, Signal::KILL).unwrap();
    let out = until(&lab, &["host3"]);
    assert!(!answers(&lab, 20).contains(&"nobody".to_owned()));
    let _second = nginx(&lab, "host2");
    let back = until(&lab, &["host2", "host3"]);
    println!(
        "a dead server out after {:.1} s, back after {:.1} s",
        out.as_secs_f64(),
        back.as_secs_f64()
    );
    let told = shell(&lab, "host1", "cat /run/told");
    assert!(told.contains("lb-web=1\n"), "{told}");
    assert!(
        told.contains("lb-web-servers=10.77.0.2:80=down:HTTP_GET 10.77.0.3:80=1\n"),
        "{told}"
    );

    // Reload a new configuration without an interruption.
    let alone = WEB.replace(
        "real_server 10.77.0.2 80 {",
        "real_server 10.77.0.2 80 { weight 0;",
    );
    assert_eq!(agent(&lab, "web", "reload-agent", &alone).code, 0);
    assert!(!answers(&lab, 4).contains(&"nobody".to_owned()));
    until(&lab, &["host3"]);
    let broken = agent(
        &lab,
        "web",
        "reload-agent",
        "protocol TCP; real_sever 10.77.0.2 80",
    );
    assert_eq!(broken.code, 6);
    assert!(
        broken.err.contains("did you mean real_server?"),
        "{}",
        broken.err
    );

    // Stop also works with an invalid configuration.
    assert_eq!(agent(&lab, "web", "stop", "what?").code, 0);
    done(&lab, "stop");
    assert_eq!(agent(&lab, "web", "monitor", WEB).code, 7);
    assert!(!shell(&lab, "host1", "nft list tables").contains("systole_lb_web"));
    shell(
        &lab,
        "host1",
        "for i in $(seq 50); do [ -e /run/resource-agents/systole-VirtualServer/socket ] || exit 0; sleep 0.1; done; exit 1",
    );
    assert!(shell(&lab, "host1", "cat /run/told").contains("\nlb-web\n"));
}

fn connections_survive_a_balancer_process_failure() {
    let Some((lab, _second, _third)) = directed() else {
        return;
    };
    done(&lab, "start");
    until(&lab, &["host2", "host3"]);
    for (signal, said) in [("KILL", "had exited"), ("STOP", "did not respond")] {
        shell(&lab, "host1", &format!("kill -{signal} $(cat {PROCESS})"));
        assert!(
            !answers(&lab, 10).contains(&"nobody".to_owned()),
            "the nftables table must outlive the balancer process"
        );
        let noticed = agent(&lab, "web", "monitor", WEB);
        assert_eq!(noticed.code, 190, "{noticed:?}");
        assert!(noticed.err.contains(said), "{}", noticed.err);
        done(&lab, "monitor");
    }
    if shell(&lab, "host1", "nft list tables").contains("systole_lb_web") {
        // A firewall's reload is repaired without a monitor.
        shell(&lab, "host1", "nft flush ruleset");
        until(&lab, &["host2", "host3"]);
        done(&lab, "monitor");
    }
    // Stop removes the nftables table even if the virtual server's process is dead.
    shell(&lab, "host1", &format!("kill -KILL $(cat {PROCESS})"));
    done(&lab, "stop");
    assert!(!shell(&lab, "host1", "nft list tables").contains("systole_lb_web"));
}

/// The director's `nft` fails to delete a table, or is slow to do so.
fn reports_stopped_only_after_the_table_is_removed() {
    let Some((lab, _second, _third)) = directed() else {
        return;
    };
    shell(
        &lab,
        "host1",
        "cp /usr/sbin/nft /run/nft.real && cat > /run/nft <<'X'\n#!/bin/sh\n\
         script=$(cat)\nif [ \"${script#delete table}\" != \"$script\" ]; then\n  [ ! -e /run/stuck ] || { echo 'Error: it is held' >&2; exit 1; }\n  \
         [ ! -e /run/slow ] || sleep 2\nfi\necho \"$script\" | /run/nft.real \"$@\"\nX\n\
         chmod 755 /run/nft && mount --bind /run/nft /usr/sbin/nft",
    );
    let agent = |action| {
        let plane = [("OCF_RESKEY_plane", "nftables")];
        agent_with(&lab, "web", action, WEB, &plane)
    };
    let has_table = || shell(&lab, "host1", "nft list tables").contains("systole_lb_web");
    assert_eq!(agent("start").code, 0);
    shell(&lab, "host1", "touch /run/stuck");
    for _ in 0..2 {
        for action in ["stop", "monitor"] {
            let refused = agent(action);
            assert_eq!(refused.code, 1, "{action}: {refused:?}");
            assert!(refused.err.contains("it is held"), "{}", refused.err);
        }
        assert!(has_table());
    }
    // After the virtual server's process is killed, stop still finds the table, whatever the
    // parameters are.
    shell(&lab, "host1", &format!("kill -KILL $(cat {PROCESS})"));
    assert_eq!(agent("stop").code, 1);

    shell(&lab, "host1", "rm /run/stuck && touch /run/slow");
    std::thread::scope(|scope| {
        let stop = scope.spawn(|| agent("stop"));
        std::thread::sleep(SECOND / 2);
        let looked = agent("monitor");
        assert_eq!(looked.code, 7, "{looked:?}");
        assert!(
            !has_table(),
            "a monitor must wait for the removal to finish"
        );
        assert_eq!(stop.join().unwrap().code, 0);
    });
    assert_eq!(agent("start").code, 0);
    assert!(has_table());
    assert_eq!(agent("stop").code, 0);
}

fn serves_a_recreated_network_namespace() {
    let lab = lab(1);
    if !std::path::Path::new("/usr/sbin/nft").exists() {
        return crate::skip("nft is not installed");
    }
    let act = |action| {
        let config = "protocol TCP; real_server 10.77.0.2 80 { }";
        let more = [("OCF_RESKEY_network_namespace", "front")];
        agent_with(&lab, "web", action, config, &more).code
    };
    let make = "ip netns add front && ip -n front link set lo up";
    let tables = || shell(&lab, "host1", "ip netns exec front nft list tables");
    shell(&lab, "host1", make);
    assert_eq!(act("start"), 0);
    assert!(tables().contains("systole_lb_web"));
    shell(&lab, "host1", &format!("ip netns delete front && {make}"));
    assert!(!tables().contains("systole_lb_web"));
    // 190: running, but degraded.
    assert_eq!(act("monitor"), 190);
    assert!(tables().contains("systole_lb_web"));
    assert_eq!(act("monitor"), 0);
    assert_eq!(act("stop"), 0);
    assert!(!tables().contains("systole_lb_web"));
}

/// 200 checks against a server that drops all packets must not delay the detection of another
/// server's failure.
fn hanging_checks_do_not_delay_other_checks() {
    let Some((lab, second, _third)) = directed() else {
        return;
    };
    shell(
        &lab,
        "host3",
        "nft add table ip t && nft add chain ip t c '{ type filter hook input priority 0; }' && nft add rule ip t c tcp dport 81 drop",
    );
    // Vary the timeouts, because identical checks are deduplicated.
    let checks = |seconds: u32| -> String {
        (0..200)
            .map(|n| format!("TCP_CHECK {{ connect_timeout {seconds}.{n:03} }}; "))
            .collect()
    };
    let config = format!(
        "protocol TCP; lvs_sched rr; delay_loop 1; retry 0; real_server 10.77.0.2 80 {{ {} }}; \
         real_server 10.77.0.3 81 {{ {} }}; real_server 10.77.0.3 80",
        checks(2),
        checks(3)
    );
    let output = agent(&lab, "web", "start", &config);
    assert_eq!(output.code, 0, "{output:?}");
    until(&lab, &["host2", "host3"]);
    std::thread::sleep(3 * SECOND);
    assert_eq!(
        until(&lab, &["host2", "host3"]).as_secs(),
        0,
        "none of the 200 healthy checks may time out"
    );
    lab.signal(&second, Signal::KILL).unwrap();
    let out = until(&lab, &["host3"]);
    println!(
        "a dead server among 400 checks, half of which hang: out after {:.1} s",
        out.as_secs_f64()
    );
    assert!(out < 3 * SECOND, "{out:?}");
    assert_eq!(agent(&lab, "web", "stop", &config).code, 0);
}

/// The cluster from the manual: the address moves to a node that can reach the servers, and the
/// checker survives a daemon restart.
fn address_moves_to_a_node_that_reaches_the_servers() {
    if !crate::has_programs(&["nginx", "nft", "curl"]) {
        return;
    }
    let lab = lab(3);
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    cluster.await_all_online(20_000).unwrap();
    let _web = nginx(&lab, "host3");
    let config = "property stonith-enabled=false\n\
        primitive vip ocf:systole:IPaddr2 params ip=10.77.0.100 op monitor interval=5s\n\
        primitive web-lb ocf:systole:VirtualServer params address=\"10.77.0.100 80\" config=\"protocol TCP; delay_loop 0.5; retry 0; \
        real_server 10.77.0.3 80 { TCP_CHECK { connect_timeout 0.5 } }\" op monitor interval=2s timeout=20s\n\
        clone web-lb-all web-lb\n\
        order web-lb-first Optional: web-lb-all vip\n\
        colocation vip-beside-lb inf: vip web-lb-all\n\
        location vip-sees-servers vip rule -1000: lb-web-lb eq 0\n\
        location vip-home vip 10: host1\n";
    cluster.load(config).unwrap();
    let vip = "10.77.0.100".parse().unwrap();
    cluster
        .wait("the address on host1", 20_000, || {
            lab.holders(vip) == ["host1"]
        })
        .unwrap();

    let process = || {
        shell(
            &lab,
            "host1",
            "pgrep -f '^systole agent VirtualServer serve'",
        )
    };
    let before = process();
    cluster.signal_daemon("host1", Signal::KILL).unwrap();
    cluster.start_daemon("host1").unwrap();
    cluster.await_all_online(20_000).unwrap();
    assert_eq!(
        process(),
        before,
        "the balancer process must survive a daemon restart"
    );

    shell(
        &lab,
        "host3",
        "nft add table ip t && nft add chain ip t c '{ type filter hook input priority 0; }' && \
         nft add rule ip t c ip saddr 10.77.0.1 tcp dport 80 drop",
    );
    let begin = Instant::now();
    cluster
        .wait(
            "the address to move",
            20_000,
            || matches!(lab.holders(vip).as_slice(), [one] if one != "host1"),
        )
        .unwrap();
    println!(
        "the address left the host that reaches no server after {:.1} s",
        begin.elapsed().as_secs_f64()
    );
}
