//! The `ocf:systole:vrrp` speaker alongside Debian's keepalived. Observed by a client that probes
//! every 5 ms, and by the kernels' record of which host holds the address.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use systole_lab::cluster::{Cluster, Prober};
use systole_lab::lab::{CLIENT, Job, Lab, Output};
use systole_lab::prober::ProbeLog;

use crate::vip::lab;
use crate::wait::until_within;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    ("vrrp::is_moved_by_a_cluster", is_moved_by_a_cluster),
    (
        "vrrp::fails_over_to_and_from_keepalived",
        fails_over_to_and_from_keepalived,
    ),
    (
        "vrrp::interoperates_in_every_protocol_variant",
        interoperates_in_every_protocol_variant,
    ),
    (
        "vrrp::silent_master_keeps_its_address",
        silent_master_keeps_its_address,
    ),
    (
        "vrrp::recovers_from_a_link_failure",
        recovers_from_a_link_failure,
    ),
    (
        "vrrp::address_of_a_frozen_speaker_expires",
        address_of_a_frozen_speaker_expires,
    ),
    ("vrrp::moves_within_the_cluster", moves_within_the_cluster),
    (
        "vrrp::clients_keep_the_virtual_mac",
        clients_keep_the_virtual_mac,
    ),
];

const VIP: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 100);
const KEEPALIVED: &str = "/usr/sbin/keepalived";
const SECOND: Duration = Duration::from_secs(1);

/// Whether keepalived is installed. Reports a skip if not.
pub(crate) fn has_partner() -> bool {
    let is_here = Path::new(KEEPALIVED).exists();
    if !is_here {
        crate::skip("keepalived is not installed");
    }
    is_here
}

pub(crate) fn agent(lab: &Lab, host: &str, action: &str, name: &str, parameters: &str) -> Output {
    let mut env = vec![
        ("HA_RSCTMP".to_owned(), "/run/resource-agents".to_owned()),
        ("OCF_RESOURCE_INSTANCE".to_owned(), name.to_owned()),
        // Cluster tools are looked up next to the binary first.
        (
            "PATH".to_owned(),
            format!(
                "{}:/usr/sbin:/usr/bin:/sbin:/bin",
                lab.dir().join("tools").display()
            ),
        ),
        ("SYSTOLE_HOST".to_owned(), host.to_owned()),
    ];
    env.extend(parameters.split(';').map(|pair| {
        let (name, value) = pair.trim().split_once('=').unwrap();
        (format!("OCF_RESKEY_{name}"), value.to_owned())
    }));
    let env: Vec<(&str, String)> = env.iter().map(|(n, v)| (n.as_str(), v.clone())).collect();
    let program = lab.bin().join("systole");
    let argv = [program.to_str().unwrap(), "agent", "vrrp", action];
    lab.run(host, &argv, &env, 20 * SECOND).unwrap()
}

pub(crate) fn done(lab: &Lab, host: &str, action: &str, parameters: &str) -> Output {
    let output = agent(lab, host, action, "gw", parameters);
    assert_eq!(output.code, 0, "{action} on {host}: {output:?}");
    output
}

fn ours(priority: u8, more: &str) -> String {
    format!("interface=eth0; vrid=51; addresses={VIP}/24; priority={priority}{more}")
}

pub(crate) fn shell(lab: &Lab, host: &str, line: &str) -> String {
    let output = lab.run(host, &["sh", "-c", line], &[], 5 * SECOND).unwrap();
    assert_eq!(output.code, 0, "{line}: {}", output.err);
    output.out
}

pub(crate) fn keepalived(lab: &Lab, host: &str, conf: &str) -> Job {
    let file = lab.dir().join(format!("keepalived-{host}.conf"));
    std::fs::write(&file, conf).unwrap();
    let argv = [KEEPALIVED, "-n", "-l", "-D", "-f", file.to_str().unwrap()];
    lab.start(host, "keepalived", &argv, &[]).unwrap()
}

fn theirs(priority: u8, more: &str) -> String {
    format!(
        "vrrp_instance VI_1 {{\n state BACKUP\n interface eth0\n virtual_router_id 51\n priority {priority}\n advert_int 1\n {more}\n \
         virtual_ipaddress {{\n {VIP}/24\n }}\n}}\n"
    )
}

/// Starts probing the address every 5 ms, and returns a function that reads the record.
fn ask_always(lab: &Lab) -> impl Fn() -> ProbeLog {
    let file = lab.log(CLIENT, "prober");
    let program = lab.bin().join("systole");
    let ip = VIP.to_string();
    let argv = [
        program.to_str().unwrap(),
        "lab-prober",
        &ip,
        "5",
        file.to_str().unwrap(),
    ];
    lab.start(CLIENT, "prober.err", &argv, &[]).unwrap();
    move || ProbeLog::read(&file).unwrap_or_default()
}

/// Waits until `host` replies and is the only holder. Returns the outage in milliseconds.
fn answered_by(
    lab: &Lab,
    record: &dyn Fn() -> ProbeLog,
    host: &str,
    since_us: u64,
    what: &str,
) -> f64 {
    until_within(what, 8 * SECOND, || {
        let answers = record().answers;
        answers.last().is_some_and(|a| a.who == host) && lab.holders(VIP) == [host]
    });
    let silence = record().longest_gap(since_us, systole_host::clock::boot_us());
    println!("{what}: outage of {:.0} ms", silence.ms());
    silence.ms()
}

fn fails_over_to_and_from_keepalived() {
    if !has_partner() {
        return;
    }
    let lab = lab(2);
    let record = ask_always(&lab);
    let now = systole_host::clock::boot_us;
    let partner = keepalived(&lab, "host2", &theirs(100, ""));
    answered_by(&lab, &record, "host2", now(), "keepalived alone");

    let before = now();
    done(&lab, "host1", "start", &ours(150, ""));
    let silence = answered_by(&lab, &record, "host1", before, "we preempt");
    assert!(silence < 500.0, "{silence}");
    let said = done(&lab, "host1", "monitor", &ours(150, ""));
    assert_eq!(said.out.trim(), "master (priority 150)");

    let before = now();
    done(&lab, "host1", "stop", &ours(150, ""));
    let silence = answered_by(&lab, &record, "host2", before, "our priority-0 advert");
    assert!(
        (300.0..1500.0).contains(&silence),
        "expected an outage of about the skew time, 609 ms; got {silence} ms"
    );
    assert_eq!(
        agent(&lab, "host1", "monitor", "gw", &ours(150, "")).code,
        7
    );

    // Without preemption, a lower-priority master stays. A reload enables preemption without
    // restarting the speaker.
    done(&lab, "host1", "start", &ours(150, "; preempt=false"));
    std::thread::sleep(5 * SECOND);
    assert_eq!(lab.holders(VIP), ["host2"]);
    let said = done(&lab, "host1", "monitor", &ours(150, "; preempt=false"));
    assert_eq!(
        said.out.trim(),
        "backup of 10.77.0.2 (priority 100, ours 150)"
    );
    let before = now();
    done(&lab, "host1", "reload-agent", &ours(150, ""));
    answered_by(&lab, &record, "host1", before, "preemption by a reload");

    lab.signal(&partner, Signal::TERM).unwrap();
    lab.wait_for_exit(&partner, 5 * SECOND).unwrap();
    let partner = keepalived(&lab, "host2", &theirs(200, ""));
    let before = now();
    let silence = answered_by(&lab, &record, "host2", before, "keepalived preempts");
    assert!(silence < 500.0, "{silence}");
    let before = now();
    lab.signal(&partner, Signal::TERM).unwrap();
    let silence = answered_by(
        &lab,
        &record,
        "host1",
        before,
        "keepalived's priority-0 advert",
    );
    assert!(
        (200.0..1000.0).contains(&silence),
        "expected an outage of about the skew time, 414 ms; got {silence} ms"
    );

    // Both hosts briefly hold the address in each preemption, because VRRP takes it before the old
    // master releases it.
    let twice = lab.overlaps(VIP);
    println!("held twice: {twice:?}");
    assert!(twice.iter().all(|t| t.for_us < 200_000), "{twice:?}");
}

/// Tests every authentication, checksum and transport variant at once, each with its own virtual
/// router.
fn interoperates_in_every_protocol_variant() {
    if !has_partner() {
        return;
    }
    let unicast = "unicast_src_ip 10.77.0.2\n unicast_peer {\n 10.77.0.1\n }";
    let signed =
        |kind: &str| format!("authentication {{\n auth_type {kind}\n auth_pass secret\n }}");
    let dialects = [
        ("plain", String::new(), ""),
        ("pass", signed("PASS"), "; auth_pass=secret"),
        ("ah", signed("AH"), "; auth_type=ah; auth_pass=secret"),
        ("three", "version 3".to_owned(), "; version=3"),
        ("unicast", unicast.to_owned(), "; peers=10.77.0.2"),
        (
            "unicast3",
            format!("version 3\n {unicast}"),
            "; version=3; peers=10.77.0.2",
        ),
        ("six", String::new(), ""),
        ("vmac", "use_vmac".to_owned(), "; vmac=true"),
        ("six-vmac", "use_vmac".to_owned(), "; vmac=true"),
        (
            "vmac-base",
            "use_vmac\n vmac_xmit_base".to_owned(),
            "; vmac=true; vmac_xmit_base=true",
        ),
        (
            "vmac-unicast",
            format!("use_vmac\n vmac_xmit_base\n {unicast}"),
            "; vmac=true; peers=10.77.0.2",
        ),
        (
            "ah-unicast",
            format!("{}\n {unicast}", signed("AH")),
            "; auth_type=ah; auth_pass=secret; peers=10.77.0.2",
        ),
        (
            "ah-long",
            signed("AH").replace("secret", "morethaneight"),
            "; auth_type=ah; auth_pass=morethaneight",
        ),
    ];
    let address = |i: usize| match dialects[i].0 {
        "six" => "fe80::77/64".to_owned(),
        "six-vmac" => "fe80::78/64".to_owned(),
        _ => format!("10.77.0.{}/24", 110 + i),
    };
    let lab = lab(2);
    let conf: String = (0..dialects.len())
        .map(|i| {
            let (name, more, _) = &dialects[i];
            format!(
                "vrrp_instance {name} {{\n state BACKUP\n interface eth0\n virtual_router_id {}\n priority 100\n advert_int 1\n {more}\n \
                 virtual_ipaddress {{\n {}\n }}\n}}\n",
                60 + i,
                address(i)
            )
        })
        .collect();
    keepalived(&lab, "host2", &conf);
    let parameters = |i: usize, priority: u8| {
        let more = dialects[i].2;
        let (vrid, ip) = (60 + i, address(i));
        format!("interface=eth0; vrid={vrid}; addresses={ip}; priority={priority}{more}")
    };
    let has = |host: &str, i: usize| {
        let ip = address(i);
        shell(&lab, host, "ip -o address show").contains(&format!(" {ip} "))
    };
    let call = |action: &str, i: usize, priority: u8| {
        let said = agent(
            &lab,
            "host1",
            action,
            dialects[i].0,
            &parameters(i, priority),
        );
        assert_eq!(said.code, 0, "{action} {}: {said:?}", dialects[i].0);
        said.out.trim().to_owned()
    };
    let all = 0..dialects.len();
    until_within("keepalived holds all addresses", 8 * SECOND, || {
        all.clone().all(|i| has("host2", i))
    });
    for i in all.clone() {
        call("start", i, 50);
    }
    std::thread::sleep(2 * SECOND);
    for i in all.clone() {
        let name = dialects[i].0;
        let said = call("monitor", i, 50);
        assert!(
            said.starts_with("backup of ") && said.ends_with("(priority 100, ours 50)"),
            "we must accept the adverts of {name}: {said}"
        );
        call("reload-agent", i, 150);
    }
    for i in all {
        let name = dialects[i].0;
        until_within(
            &format!("keepalived accepts the adverts of {name}"),
            8 * SECOND,
            || has("host1", i) && !has("host2", i),
        );
    }
}

fn silent_master_keeps_its_address() {
    if !has_partner() {
        return;
    }
    let lab = lab(2);
    let wrong = "authentication {\n auth_type PASS\n auth_pass theirs\n }";
    keepalived(&lab, "host2", &theirs(100, wrong));
    until_within("keepalived is master", 8 * SECOND, || {
        lab.holders(VIP) == ["host2"]
    });
    done(&lab, "host1", "start", &ours(150, "; auth_pass=ours"));
    std::thread::sleep(6 * SECOND);
    let said = done(&lab, "host1", "monitor", &ours(150, "; auth_pass=ours"));
    assert!(said.out.starts_with("contested: "), "{}", said.out);
    assert!(
        said.out
            .contains("dropped an advert from 10.77.0.2: password does not match"),
        "{}",
        said.out
    );
    assert_eq!(lab.overlap_us(VIP), 0);
    done(
        &lab,
        "host1",
        "reload-agent",
        &ours(90, "; auth_pass=theirs"),
    );
    std::thread::sleep(2 * SECOND);
    let said = done(&lab, "host1", "monitor", &ours(90, "; auth_pass=theirs"));
    assert!(said.out.starts_with("backup of 10.77.0.2"), "{}", said.out);

    // Kill both keepalived processes: adverts stop, but the address stays configured.
    shell(&lab, "host2", "kill -9 $(pidof keepalived)");
    std::thread::sleep(6 * SECOND);
    assert_eq!(lab.holders(VIP), ["host2"]);
    let said = done(&lab, "host1", "monitor", &ours(90, "; auth_pass=theirs"));
    assert!(said.out.starts_with("contested: "), "{}", said.out);
    shell(&lab, "host2", &format!("ip address del {VIP}/24 dev eth0"));
    until_within("we take over the released address", 5 * SECOND, || {
        lab.holders(VIP) == ["host1"]
    });
    assert_eq!(lab.overlap_us(VIP), 0);
}

fn recovers_from_a_link_failure() {
    if !has_partner() {
        return;
    }
    let lab = lab(2);
    let record = ask_always(&lab);
    let now = systole_host::clock::boot_us;
    keepalived(&lab, "host2", &theirs(100, ""));
    done(&lab, "host1", "start", &ours(150, ""));
    answered_by(&lab, &record, "host1", now(), "we are master");
    let before = now();
    lab.cut("host1").unwrap();
    let silence = answered_by(&lab, &record, "host2", before, "our cable is cut");
    assert!(silence < 5000.0, "{silence}");
    let fault = agent(&lab, "host1", "monitor", "gw", &ours(150, ""));
    assert_eq!(fault.code, 1, "{fault:?}");
    assert!(
        fault.err.contains("interface eth0 has no link"),
        "{fault:?}"
    );
    let before = now();
    lab.heal("host1").unwrap();
    answered_by(&lab, &record, "host1", before, "our cable is back");

    // The peer's machine crashes without sending a final advert.
    let before = now();
    lab.crash("host2").unwrap();
    std::thread::sleep(5 * SECOND);
    assert_eq!(lab.holders(VIP), ["host1"]);
    lab.boot("host2").unwrap();
    keepalived(&lab, "host2", &theirs(200, ""));
    answered_by(
        &lab,
        &record,
        "host2",
        before,
        "keepalived has the higher priority",
    );
    let before = now();
    lab.crash("host2").unwrap();
    let silence = answered_by(&lab, &record, "host1", before, "a master is lost");
    assert!(
        (2000.0..5000.0).contains(&silence),
        "expected an outage of about the master down interval, 3414 ms; got {silence} ms"
    );
}

fn address_of_a_frozen_speaker_expires() {
    if !crate::has_programs(&["pgrep"]) {
        return;
    }
    let lab = lab(1);
    done(&lab, "host1", "start", &ours(150, ""));
    until_within("master", 5 * SECOND, || lab.holders(VIP) == ["host1"]);
    std::thread::sleep(3 * SECOND);
    assert_eq!(
        lab.holders(VIP),
        ["host1"],
        "the address lease must be renewed"
    );
    let before = Instant::now();
    shell(&lab, "host1", "kill -STOP $(pgrep -f '[a]gent vrrp speak')");
    until_within("the address expires", 5 * SECOND, || {
        lab.holders(VIP).is_empty()
    });
    println!("frozen: gone after {} ms", before.elapsed().as_millis());
    assert!(before.elapsed() < 3 * SECOND);
    let frozen = agent(&lab, "host1", "monitor", "gw", &ours(150, ""));
    assert_eq!(frozen.code, 1, "{frozen:?}");
    done(&lab, "host1", "stop", &ours(150, ""));
    assert_eq!(
        agent(&lab, "host1", "monitor", "gw", &ours(150, "")).code,
        7
    );
    // The agent must not take over an address that was configured by something else.
    shell(&lab, "host1", &format!("ip address add {VIP}/24 dev eth0"));
    let refused = agent(&lab, "host1", "start", "gw", &ours(150, ""));
    assert_eq!(refused.code, 1);
    assert!(
        refused.err.contains("is already on interface eth0"),
        "{refused:?}"
    );
}

/// Migrates the speaker as the cluster does: the source releases the address and the target becomes
/// master immediately, before an external router notices.
fn moves_within_the_cluster() {
    if !has_partner() {
        return;
    }
    let lab = lab(3);
    // Fake the cluster's node attributes with a directory shared by all hosts.
    let tools = lab.dir().join("tools");
    std::fs::create_dir_all(&tools).unwrap();
    let tool = tools.join("attrd_updater");
    let script = format!(
        "#!/bin/sh\ncd {} || exit 1\ncase \"$3\" in\n-U) echo \"$4\" > \"$2@$SYSTOLE_HOST\" ;;\n-D) rm -f \"$2@$SYSTOLE_HOST\" ;;\n\
         -Q) echo \"name=\\\"$2\\\" host=\\\"$5\\\" value=\\\"$(cat \"$2@$5\")\\\"\" ;;\nesac\n",
        tools.display()
    );
    std::fs::write(&tool, script).unwrap();
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(&tool, executable).unwrap();

    let record = ask_always(&lab);
    let now = systole_host::clock::boot_us;
    // A slow notify script does not delay the migration.
    let slow = ours(150, "; notify_backup=/bin/sleep 4");
    done(&lab, "host1", "start", &slow);
    answered_by(&lab, &record, "host1", now(), "we are master");
    keepalived(&lab, "host3", &theirs(100, ""));
    until_within("the attribute reports master", 5 * SECOND, || {
        std::fs::read_to_string(tools.join("vrrp-gw@host1")).is_ok_and(|word| word == "master\n")
    });
    std::thread::sleep(4 * SECOND);
    let before = now();
    let both = "; CRM_meta_migrate_source=host1; CRM_meta_migrate_target=host2";
    done(&lab, "host1", "migrate_to", &ours(150, both));
    done(&lab, "host2", "migrate_from", &ours(150, both));
    done(&lab, "host1", "stop", &ours(150, ""));
    let silence = answered_by(&lab, &record, "host2", before, "moved");
    assert!(silence < 500.0, "{silence}");
    assert_eq!(
        lab.address_holds("host3", VIP),
        [],
        "the external router must not take over"
    );
    assert_eq!(lab.overlap_us(VIP), 0);
    assert!(
        !tools.join("vrrp-gw@host1").exists(),
        "the old node kept its attribute"
    );
}

fn clients_keep_the_virtual_mac() {
    if !crate::has_programs(&["ip"]) {
        return;
    }
    let lab = lab(2);
    let record = ask_always(&lab);
    let now = systole_host::clock::boot_us;
    let parameters = ours(150, "; vmac=true");
    let learnt = || shell(&lab, CLIENT, &format!("ip neighbour show {VIP}"));
    for host in ["host1", "host2"] {
        shell(&lab, host, "echo 1 > /proc/sys/net/ipv4/conf/all/rp_filter");
        let before = now();
        done(&lab, host, "start", &parameters);
        answered_by(&lab, &record, host, before, "with a virtual MAC");
        // The host also sends its own traffic to the client. That traffic must not replace the
        // virtual MAC in the client's neighbour cache.
        std::thread::sleep(2 * SECOND);
        let neighbour = learnt();
        assert!(neighbour.contains("00:00:5e:00:01:33"), "{neighbour}");
        done(&lab, host, "stop", &parameters);
        let links = shell(&lab, host, "ip -o link");
        assert!(!links.contains("vrrp.51"), "{links}");
        assert_eq!(lab.holders(VIP), [""; 0]);
    }
}

/// Real daemons move the speaker while an external router listens. It receives no priority-0 advert
/// and never takes over.
fn is_moved_by_a_cluster() {
    if !has_partner() {
        return;
    }
    let lab = lab(3);
    let cluster = Cluster::bootstrap(&lab, None).unwrap();
    cluster.await_all_online(30_000).unwrap();
    let speaker = format!(
        "property stonith-enabled=false\nprimitive gw ocf:systole:vrrp params interface=eth0 vrid=51 addresses={VIP}/24 priority=150 \
         op monitor interval=2s timeout=20s meta allow-migrate=true\n"
    );
    cluster.load(&speaker).unwrap();
    let prober = Prober::start(&lab, VIP).unwrap();
    let first = prober.await_reply(30_000).unwrap();
    keepalived(&lab, CLIENT, &theirs(50, ""));
    let attribute = |host: &str| {
        cluster
            .crm(host, &["node", "status-attr", host, "show", "vrrp-gw"])
            .unwrap_or_default()
    };
    until_within("the attribute reports master", 10 * SECOND, || {
        attribute(&first).contains("master")
    });
    std::thread::sleep(4 * SECOND);
    let second = if first == "host1" { "host2" } else { "host1" };
    let before = systole_host::clock::boot_us();
    cluster
        .crm_on_any_host(&["resource", "move", "gw", second])
        .unwrap();
    until_within("the speaker has moved", 20 * SECOND, || {
        prober.active().as_deref() == Some(second) && lab.holders(VIP) == [second]
    });
    let silence = prober
        .record()
        .longest_gap(before, systole_host::clock::boot_us());
    println!("moved by the cluster: outage of {:.0} ms", silence.ms());
    assert!(silence.ms() < 1000.0, "{silence:?}");
    assert_eq!(
        lab.address_holds(CLIENT, VIP),
        [],
        "the external router must not take over"
    );
    assert_eq!(lab.overlap_us(VIP), 0);
    until_within("the attribute has moved, too", 10 * SECOND, || {
        attribute(second).contains("master") && !attribute(&first).contains("master")
    });
}
