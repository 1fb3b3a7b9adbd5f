//! Real servers fail in many ways at once, and each must be removed and re-added at the time that
//! keepalived's documentation specifies. The failure kinds are in `health_checks/kinds.txt` and the
//! servers in `health_checks/servers.pl`, so that the same test can be run against keepalived.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::Signal;
use systole_lab::lab::Lab;

use crate::balance::{SECOND, agent_with, nginx, shell};
use crate::vip::lab;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[(
    "health_checks::failures_are_detected_at_the_documented_times",
    failures_are_detected_at_the_documented_times,
)];

const TIMES: &str =
    "protocol TCP; delay_loop 2; retry 1; delay_before_retry 0.5; connect_timeout 1;";
/// The values from `TIMES`, in seconds.
const PAUSE: f64 = 2.0;
const RETRY_PAUSE: f64 = 0.5;
const TIMEOUT: f64 = 1.0;
/// Timing tolerance in seconds: the time that two cores need to run 30 programs in sequence.
const SLACK: f64 = 0.8;
const FIRST_PORT: u16 = 8001;

/// A line of `kinds.txt`.
struct Kind {
    name: &'static str,
    check: String,
    port: u16,
    good: &'static str,
    bad: &'static str,
    /// Duration of one failing check, or `None` if the server must stay in the pool.
    takes: Option<f64>,
}

fn kinds(dir: &Path) -> Vec<Kind> {
    let lines = include_str!("health_checks/kinds.txt").lines();
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    (FIRST_PORT..)
        .zip(lines)
        .map(|(port, line)| {
            let words: Vec<&str> = line.split('|').map(str::trim).collect();
            let [name, check, good, bad, takes] = words[..] else {
                panic!("not five columns: {line}");
            };
            let check = check
                .replace("DIR", dir.to_str().unwrap())
                .replace("NAME", name)
                .replace("MD5", "2670f929ce8c93af815ba0ae8fd591ff");
            Kind {
                name,
                check,
                port,
                good,
                bad,
                takes: takes.parse().ok(),
            }
        })
        .collect()
}

/// Sets a server's behaviour, healthy or failing.
fn be(dir: &Path, kind: &Kind, how: &str) {
    let script = dir.join(format!("{}.sh", kind.name));
    match how.split_once('-') {
        Some(("script", "gone")) => fs::remove_file(script).unwrap(),
        Some(("script", status)) => {
            fs::write(dir.join(kind.name), status).unwrap();
            program(&script, "exit 0");
        }
        Some(("file", number)) => fs::write(dir.join(kind.name), number).unwrap(),
        _ => fs::write(dir.join(kind.port.to_string()), how).unwrap(),
    }
}

fn program(path: &Path, text: &str) {
    use std::os::unix::fs::PermissionsExt as _;
    // Replace the file atomically, so that a running instance keeps the old one.
    let new = path.with_extension("new");
    fs::write(&new, format!("#!/bin/sh\n{text}\n")).unwrap();
    fs::set_permissions(&new, fs::Permissions::from_mode(0o755)).unwrap();
    fs::rename(new, path).unwrap();
}

/// Returns the uptime in seconds, the clock that the notify scripts use.
fn now() -> f64 {
    let text = fs::read_to_string("/proc/uptime").unwrap();
    text.split(' ').next().unwrap().parse().unwrap()
}

/// Returns the notifications since `since`, such as `refused down`, each with its delay.
fn told(dir: &Path, since: f64) -> Vec<(String, f64)> {
    let log = fs::read_to_string(dir.join("log")).unwrap_or_default();
    log.lines()
        .filter_map(|line| {
            let (at, what) = line.split_once(' ')?;
            let after = at.parse::<f64>().ok()? - since;
            (after >= 0.0).then(|| (what.to_owned(), after))
        })
        .collect()
}

/// Records a fault unless the notification came exactly once, within this time range.
fn once(told: &[(String, f64)], what: &str, from: f64, to: f64, faults: &mut Vec<String>) {
    let found = told.iter().filter(|(said, _)| said == what);
    let times: Vec<f64> = found.map(|(_, after)| *after).collect();
    let is_right = matches!(times[..], [after] if (from..=to).contains(&after));
    println!("{what:<20} {times:.2?}, due between {from:.1} and {to:.1} s");
    if !is_right {
        faults.push(format!(
            "{what}: expected once between {from:.1} and {to:.1} s, got {times:.2?}"
        ));
    }
}

fn start(lab: &Lab, name: &str, port: u16, config: &str) {
    let address = format!("10.79.0.100 {port}");
    let more = [("OCF_RESKEY_address", address.as_str())];
    let output = agent_with(lab, name, "start", config, &more);
    assert_eq!(output.code, 0, "{output:?}");
}

fn wait(seconds: f64) {
    std::thread::sleep(Duration::from_secs_f64(seconds));
}

fn failures_are_detected_at_the_documented_times() {
    for program in [
        "/usr/sbin/nginx",
        "/usr/sbin/nft",
        "/usr/bin/perl",
        "/usr/bin/openssl",
    ] {
        if !Path::new(program).exists() {
            return crate::skip(&format!("{program} is not installed"));
        }
    }
    let lab = lab(4);
    let dir: PathBuf = lab.dir().join("faulty");
    let text = dir.to_str().unwrap();
    fs::create_dir(&dir).unwrap();
    program(
        &dir.join("told"),
        &format!("echo \"$(cut -d' ' -f1 /proc/uptime) $*\" >> {text}/log"),
    );
    program(
        &dir.join("check"),
        &format!("how=$(cat {text}/$1); [ $how != hang ] || sleep 60; exit $how"),
    );
    for word in ["tls", "tls-other"] {
        let make = format!(
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN={word} -days 2 -keyout {text}/k -out {text}/c \
             2>&1 && cat {text}/k {text}/c > {text}/{word}.pem"
        );
        shell(&lab, "host2", &make);
    }
    let mut faults = Vec::new();

    // One server per failure kind.
    let kinds = kinds(&dir);
    let mut config = TIMES.to_owned();
    let calls = |name: &str| {
        format!("notify_up \"{text}/told {name} up\"; notify_down \"{text}/told {name} down\";")
    };
    for kind in &kinds {
        be(&dir, kind, kind.good);
        config.push_str(&format!(
            " real_server 10.77.0.2 {} {{ {} {} }};",
            kind.port,
            calls(kind.name),
            kind.check
        ));
    }
    // Two servers that start as down (`alpha`); one of them stays down for a while.
    let alpha = format!(
        "{TIMES} alpha; omega; real_server 10.77.0.2 9001 {{ {} TCP_CHECK {{ }} }}; \
         real_server 10.77.0.2 9002 {{ {} TCP_CHECK {{ }} }}",
        calls("first"),
        calls("second")
    );
    fs::write(dir.join("9001"), "tcp").unwrap();
    fs::write(dir.join("9002"), "closed").unwrap();
    // A virtual server with three real servers. It gains quorum when all three are up, and loses it
    // when all are down.
    let mut trio = format!(
        "{TIMES} quorum 2; hysteresis 1; quorum_up \"{text}/told quorum up\"; quorum_down \"{text}/told quorum down\"; \
         sorry_server 10.77.0.2 9001;"
    );
    let hosts = ["host2", "host3", "host4"];
    for (host, number) in hosts.iter().zip(2..) {
        trio.push_str(&format!(
            " real_server 10.77.0.{number} 80 {{ {} HTTP_GET {{ url {{ path / }} }} }};",
            calls(host)
        ));
    }
    let mut webs: Vec<_> = hosts.iter().map(|host| nginx(&lab, host)).collect();
    fs::write(
        dir.join("servers.pl"),
        include_str!("health_checks/servers.pl"),
    )
    .unwrap();
    let ports: Vec<String> = kinds.iter().map(|kind| kind.port.to_string()).collect();
    let mut words = vec!["/usr/bin/perl", "servers.pl", text, "9001", "9002"];
    let script = format!("{text}/servers.pl");
    words[1] = &script;
    words.extend(ports.iter().map(String::as_str));
    let path = [("PATH", "/usr/sbin:/usr/bin:/sbin:/bin".to_owned())];
    let _servers = lab.start("host2", "servers", &words, &path).unwrap();
    wait(1.5);

    let begun = now();
    start(&lab, "kinds", 80, &config);
    start(&lab, "alpha", 81, &alpha);
    start(&lab, "trio", 82, &trio);
    wait(PAUSE + TIMEOUT + SLACK);
    let said = told(&dir, begun);
    once(&said, "first up", 0.0, PAUSE + SLACK, &mut faults);
    once(&said, "quorum up", 0.0, SLACK, &mut faults);
    assert_eq!(said.len(), 2, "no other server may change state: {said:?}");

    // Trigger all failure kinds at once, and kill one of the three quorum servers.
    let broken = now();
    for kind in &kinds {
        be(&dir, kind, kind.bad);
    }
    fs::write(dir.join("9002"), "tcp").unwrap();
    lab.signal(&webs[0], Signal::KILL).unwrap();
    wait(PAUSE + 3.0 * TIMEOUT + RETRY_PAUSE + 2.0 * SLACK);
    let said = told(&dir, broken);
    let out = |takes: f64| {
        let least = 2.0 * takes + RETRY_PAUSE;
        // A successful check may still be in flight, for up to its timeout.
        (least - 0.1, least + PAUSE + TIMEOUT + SLACK)
    };
    let listed = shell(
        &lab,
        "host1",
        "nft list table ip systole_lb_kinds 2>/dev/null || ipvsadm -Ln",
    );
    for kind in &kinds {
        let is_in = listed.contains(&format!("10.77.0.2:{}", kind.port));
        if is_in != kind.takes.is_none() {
            faults.push(format!("{}: in the table: {is_in}", kind.name));
        }
        match kind.takes {
            Some(takes) => {
                let (from, to) = out(takes);
                once(&said, &format!("{} down", kind.name), from, to, &mut faults);
            }
            None if said.iter().any(|(what, _)| what.starts_with(kind.name)) => {
                faults.push(format!("{} changed: {said:?}", kind.name));
            }
            None => {}
        }
    }
    once(&said, "second up", 0.0, PAUSE + SLACK, &mut faults);
    once(&said, "host2 down", out(0.0).0, out(0.0).1, &mut faults);
    assert!(
        !said.iter().any(|(what, _)| what == "quorum down"),
        "{said:?}"
    );

    // All failure kinds recover. Kill the remaining two quorum servers.
    let mended = now();
    for kind in &kinds {
        be(&dir, kind, kind.good);
    }
    for web in &webs[1..] {
        lab.signal(web, Signal::KILL).unwrap();
    }
    wait(PAUSE + 2.0 * TIMEOUT + 2.0 * SLACK);
    let said = told(&dir, mended);
    for kind in kinds.iter().filter(|kind| kind.takes.is_some()) {
        let what = format!("{} up", kind.name);
        once(
            &said,
            &what,
            0.0,
            PAUSE + 2.0 * TIMEOUT + SLACK,
            &mut faults,
        );
    }
    let (from, to) = out(0.0);
    for what in ["host3 down", "host4 down", "quorum down"] {
        once(&said, what, from, to, &mut faults);
    }

    // Two running servers are not enough to regain quorum; all three are needed.
    let returned = now();
    webs = hosts[1..].iter().map(|host| nginx(&lab, host)).collect();
    wait(PAUSE + 2.0 * SLACK);
    let said = told(&dir, returned);
    for what in ["host3 up", "host4 up"] {
        once(&said, what, 0.0, PAUSE + SLACK, &mut faults);
    }
    assert!(
        !said.iter().any(|(what, _)| what == "quorum up"),
        "{said:?}"
    );
    let complete = now();
    webs.push(nginx(&lab, "host2"));
    wait(PAUSE + 2.0 * SLACK);
    let said = told(&dir, complete);
    once(&said, "quorum up", 0.0, PAUSE + SLACK, &mut faults);

    // Stopping sends notifications only with `omega`.
    let ended = now();
    for name in ["kinds", "trio", "alpha"] {
        assert_eq!(agent_with(&lab, name, "stop", "", &[]).code, 0);
    }
    wait(0.5);
    let said = told(&dir, ended);
    once(&said, "first down", 0.0, 2.0 * SLACK, &mut faults);
    once(&said, "second down", 0.0, 2.0 * SLACK, &mut faults);
    assert_eq!(said.len(), 2, "{said:?}");
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    let log = || shell(&lab, "host1", "cat /run/servers.log");
    assert!(now() - begun < 55.0 * SECOND.as_secs_f64(), "{}", log());
}
