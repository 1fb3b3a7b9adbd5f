//! The most common two-node setups from keepalived tutorials, converted with `crm import` and run
//! with two nodes, a witness (as the importer recommends) and a client that continuously requests a
//! page. Each setup fails over once on a failed check and once on a machine failure.
//!
//! ```text
//!   client ---- host1, host2 (the pair), host3 (witness) ---- host4, host5 (real servers of the balancers)
//! ```

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::process::Signal;
use systole_lab::cluster::Cluster;
use systole_lab::lab::{CLIENT, Job, Lab};

use crate::balance::NGINX_TEMP_PATHS;
use crate::cluster::lab_of;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[
    (
        "keepalived_tutorials::web_server_with_a_track_script",
        web_server_with_a_track_script,
    ),
    (
        "keepalived_tutorials::load_balancers_with_nat",
        load_balancers_with_nat,
    ),
    (
        "keepalived_tutorials::load_balancers_with_direct_routing",
        load_balancers_with_direct_routing,
    ),
    (
        "keepalived_tutorials::active_active_pair",
        active_active_pair,
    ),
    (
        "keepalived_tutorials::unicast_with_notify_scripts",
        unicast_with_notify_scripts,
    ),
    (
        "keepalived_tutorials::database_with_a_preempt_delay",
        database_with_a_preempt_delay,
    ),
];

const SECOND: Duration = Duration::from_secs(1);

fn shell(lab: &Lab, host: &str, line: &str) -> String {
    let output = lab
        .run(host, &["sh", "-c", line], &[], 10 * SECOND)
        .unwrap();
    assert_eq!(output.code, 0, "{line} on {host}: {}", output.err);
    output.out
}

/// Builds the lab, or returns `None` if a required program is missing.
fn stage(hosts: u8, two_networks: bool) -> Option<Lab> {
    let programs = [
        "/usr/sbin/nginx",
        "/usr/sbin/nft",
        "/usr/bin/curl",
        "/usr/bin/killall",
    ];
    if let Some(missing) = programs.iter().find(|it| !Path::new(it).exists()) {
        crate::skip(&format!("{missing} is not installed"));
        return None;
    }
    Some(lab_of(hosts, two_networks))
}

/// Starts a web server under the given process name that responds with its host name.
fn serve(lab: &Lab, host: &str, name: &str) -> Job {
    let program = lab.dir().join(name);
    if !program.exists() {
        std::fs::copy("/usr/sbin/nginx", &program).unwrap();
    }
    let file = format!("/run/{name}.conf");
    let config = format!(
        "daemon off; master_process off; user root; pid /run/{name}.pid; error_log /dev/null; events {{ }} \
         http {{ {NGINX_TEMP_PATHS} access_log off; keepalive_timeout 0; server {{ listen 80; listen 3306; location / {{ return 200 {host}; }} }} }}"
    );
    shell(lab, host, &format!("echo '{config}' > {file}"));
    let argv = [program.to_str().unwrap(), "-c", &file];
    lab.start(host, name, &argv, &[]).unwrap()
}

/// Builds two nodes and a witness, and imports a keepalived pair with its addresses replaced by the
/// lab's.
fn imported<'a>(lab: &'a Lab, pair: &str, changes: &[(&str, &str)]) -> Cluster<'a> {
    let members = |name: &str| match name {
        "host1" | "host2" => vec![lab.ip(name)],
        _ => Vec::new(),
    };
    let cluster = Cluster::bootstrap_at(lab, None, members).unwrap();
    let token = cluster
        .systole("host1", &["token", "--role", "witness"])
        .unwrap();
    let token = token.split_whitespace().last().unwrap();
    let at = format!("{}:5405", lab.ip("host3"));
    let join = ["join", "--name", "host3", "--address", &at, token];
    cluster.systole("host3", &join).unwrap();
    cluster.start_daemon("host3").unwrap();
    let both = || cluster.online("host1").len() == 2 && cluster.online("host2").len() == 2;
    cluster.wait("both hosts online", 30_000, both).unwrap();
    // A newly elected leader takes longer to prove that another node's lease has expired.
    std::thread::sleep(10 * SECOND);

    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/suite/import/keepalived");
    let mut files: Vec<PathBuf> = std::fs::read_dir(folder.join(pair))
        .unwrap()
        .map(|file| file.unwrap().path())
        .filter(|path| path.extension().is_some_and(|end| end == "conf"))
        .collect();
    files.sort();
    let mut words = vec!["import".to_owned()];
    for (host, file) in ["host1", "host2"].iter().zip(&files) {
        let mut text = std::fs::read_to_string(file).unwrap();
        for (old, new) in changes {
            assert!(text.contains(old), "{old} is not in {}", file.display());
            text = text.replace(old, new);
        }
        let path = lab.dir().join(format!("{host}.conf"));
        std::fs::write(&path, text).unwrap();
        words.push(format!("{host}={}", path.display()));
    }
    words.extend(["--apply".to_owned(), "--quiet".to_owned()]);
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    cluster.crm("host1", &words).unwrap();
    cluster
}

fn program(lab: &Lab, name: &str, text: &str) -> String {
    let path = lab.dir().join(name);
    std::fs::write(&path, text).unwrap();
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(&path, executable).unwrap();
    path.display().to_string()
}

/// A client that requests a page in a loop.
struct Client<'a> {
    cluster: &'a Cluster<'a>,
    log: PathBuf,
    what: &'static str,
}

impl<'a> Client<'a> {
    fn of(cluster: &'a Cluster<'a>, what: &'static str, place: &str) -> Self {
        let name = place.replace(':', "-");
        let log = cluster.lab.dir().join(CLIENT).join(&name);
        let line = format!(
            "while :; do a=$(curl -s --max-time 0.3 http://{place}/); echo \"$(date +%s%N) ${{a:-nobody}}\"; sleep 0.02; done > {}",
            log.display()
        );
        cluster
            .lab
            .start(CLIENT, &name, &["sh", "-c", &line], &[])
            .unwrap();
        Self { cluster, log, what }
    }

    /// Returns the time in milliseconds and the server of each response.
    fn heard(&self) -> Vec<(u64, String)> {
        let text = std::fs::read_to_string(&self.log).unwrap_or_default();
        let line = |line: &str| {
            let (at, who) = line.split_once(' ')?;
            Some((at.parse::<u64>().ok()? / 1_000_000, who.to_owned()))
        };
        let all = text.lines().filter_map(line);
        all.filter(|(_, who)| who != "nobody").collect()
    }

    /// Waits until the last few responses all come from one of these hosts, and returns that host.
    fn hears(&self, who: &[&str], limit: Duration) -> String {
        self.hears_after(0, who, limit)
    }

    /// Like `hears`, counting only responses after `after_ms`.
    fn hears_after(&self, after_ms: u64, who: &[&str], limit: Duration) -> String {
        let end = Instant::now() + limit;
        loop {
            let mut heard = self.heard();
            heard.retain(|(at, _)| *at > after_ms);
            let last: Vec<&str> = heard.iter().rev().take(5).map(|it| it.1.as_str()).collect();
            let is_new = heard.last().is_some_and(|(at, _)| now_ms() < at + 500);
            if is_new && last.len() == 5 && last.iter().all(|it| *it == last[0] && who.contains(it))
            {
                return last[0].to_owned();
            }
            if Instant::now() > end {
                let status = self
                    .cluster
                    .crm_on_any_host(&["status"])
                    .unwrap_or_default();
                let attributes = self.cluster.crm_on_any_host(&["configure", "show"]);
                panic!(
                    "{}: {last:?} answers, not {who:?}\n{status}\n{attributes:?}",
                    self.what
                );
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Runs `act`, waits until one of `then` responds, and checks the outage. Returns the
    /// responding host.
    fn sees(&self, event: &str, act: impl FnOnce(), then: &[&str], limit: Duration) -> String {
        let since = now_ms();
        act();
        // Ignore responses that were already in flight.
        let who = self.hears_after(now_ms() + 50, then, limit);
        let heard = self.heard();
        let mut before = since;
        let mut silence = 0;
        for (at, _) in heard.iter().filter(|(at, _)| *at >= since) {
            silence = silence.max(at - before);
            before = *at;
        }
        println!(
            "{}: {event}: {who} answers, after an outage of {:.1} s",
            self.what,
            silence as f64 / 1000.0
        );
        assert!(Duration::from_millis(silence) < limit);
        who
    }
}

fn now_ms() -> u64 {
    let now = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap();
    u64::try_from(now.as_millis()).unwrap()
}

fn other(host: &str) -> &'static str {
    if host == "host1" { "host2" } else { "host1" }
}

fn web_server_with_a_track_script() {
    let Some(lab) = stage(3, false) else { return };
    let first = serve(&lab, "host1", "nginx");
    serve(&lab, "host2", "nginx");
    let check = program(
        &lab,
        "check_nginx.sh",
        "#!/bin/sh\npgrep -x nginx > /dev/null\n",
    );
    let changes = [
        ("/etc/keepalived/check_nginx.sh", check.as_str()),
        ("ens33", "eth0"),
        ("192.168.200.100", "10.77.0.100"),
    ];
    let cluster = imported(&lab, "nginx", &changes);
    let client = Client::of(&cluster, "nginx and a check", "10.77.0.100:80");
    client.hears(&["host1"], 30 * SECOND);
    let kill = || lab.signal(&first, Signal::KILL).unwrap();
    // Failover takes three failed checks, two seconds apart.
    client.sees("nginx is killed", kill, &["host2"], 30 * SECOND);
    let back = || drop(serve(&lab, "host1", "nginx"));
    client.sees("nginx is back", back, &["host1"], 30 * SECOND);
    let crash = || lab.crash("host1").unwrap();
    client.sees("the machine is lost", crash, &["host2"], 10 * SECOND);
}

/// Failures common to both kinds of load balancer.
fn balanced(client: &Client<'_>, servers: [Job; 2]) {
    let lab = client.cluster.lab;
    let who = client.hears(&["host4", "host5"], 40 * SECOND);
    let (at, then) = if who == "host4" {
        (0, "host5")
    } else {
        (1, "host4")
    };
    let kill = || lab.signal(&servers[at], Signal::KILL).unwrap();
    // The tutorial checks every 6 s and retries three times, 3 s apart. Until the last retry fails,
    // session persistence keeps the client on the dead server.
    client.sees("its server is killed", kill, &[then], 25 * SECOND);
    let crash = || lab.crash("host1").unwrap();
    client.sees("the balancer is lost", crash, &[then], 10 * SECOND);
}

fn load_balancers_with_nat() {
    let Some(lab) = stage(5, true) else { return };
    for host in ["host1", "host2"] {
        shell(&lab, host, "echo 1 > /proc/sys/net/ipv4/ip_forward");
    }
    let servers = ["host4", "host5"].map(|host| {
        // The real servers are behind the balancers and use their address as the gateway.
        shell(
            &lab,
            host,
            "ip link set eth0 down && ip route add default via 10.78.0.101",
        );
        serve(&lab, host, "nginx")
    });
    let changes = [
        ("10.0.0.100", "10.77.0.100"),
        ("172.16.0.11", "10.78.0.4"),
        ("172.16.0.12", "10.78.0.5"),
        ("172.16.0.1/", "10.78.0.101/"),
    ];
    let cluster = imported(&lab, "lvs-nat", &changes);
    let client = Client::of(&cluster, "LVS, NAT", "10.77.0.100:80");
    balanced(&client, servers);
}

fn load_balancers_with_direct_routing() {
    let Some(lab) = stage(5, false) else { return };
    let servers = ["host4", "host5"].map(|host| {
        let lines = "echo 1 > /proc/sys/net/ipv4/conf/all/arp_ignore && echo 2 > /proc/sys/net/ipv4/conf/all/arp_announce && \
             ip link set lo up && ip address add 10.77.0.100/32 dev lo";
        shell(&lab, host, lines);
        serve(&lab, host, "nginx")
    });
    let changes = [
        ("10.0.0.100", "10.77.0.100"),
        ("10.0.0.11", "10.77.0.4"),
        ("10.0.0.12", "10.77.0.5"),
    ];
    let cluster = imported(&lab, "lvs-dr", &changes);
    let client = Client::of(&cluster, "LVS, DR", "10.77.0.100:80");
    balanced(&client, servers);
}

fn active_active_pair() {
    let Some(lab) = stage(3, false) else { return };
    let first = serve(&lab, "host1", "haproxy");
    serve(&lab, "host2", "haproxy");
    let changes = [("192.168.1.", "10.77.0.")];
    let cluster = imported(&lab, "each-other", &changes);
    let one = Client::of(&cluster, "two instances, the first", "10.77.0.60:80");
    let two = Client::of(&cluster, "two instances, the second", "10.77.0.61:80");
    one.hears(&["host1"], 30 * SECOND);
    two.hears(&["host2"], 30 * SECOND);
    let kill = || lab.signal(&first, Signal::KILL).unwrap();
    one.sees(
        "haproxy is killed on its host",
        kill,
        &["host2"],
        10 * SECOND,
    );
    let back = || drop(serve(&lab, "host1", "haproxy"));
    one.sees("haproxy is back", back, &["host1"], 10 * SECOND);
    let crash = || lab.crash("host2").unwrap();
    two.sees("its machine is lost", crash, &["host1"], 10 * SECOND);
    one.hears(&["host1"], SECOND);
}

fn unicast_with_notify_scripts() {
    // In a user namespace, `/` belongs to another user, so no script counts as secure.
    if !crate::has_real_root("enable_script_security") {
        return;
    }
    let Some(lab) = stage(3, false) else { return };
    for host in ["host1", "host2"] {
        serve(&lab, host, "nginx");
    }
    let notify = program(
        &lab,
        "notify.sh",
        "#!/bin/sh\necho \"$1\" >> /run/notified\n",
    );
    let changes = [
        ("/etc/keepalived/notify.sh", notify.as_str()),
        ("10.132.0.2\n", "10.77.0.1\n"),
        ("10.132.0.3\n", "10.77.0.2\n"),
        ("10.132.0.50/32", "10.77.0.50/32"),
    ];
    let cluster = imported(&lab, "unicast", &changes);
    let client = Client::of(&cluster, "unicast with notify scripts", "10.77.0.50:80");
    client.hears(&["host1"], 30 * SECOND);
    let told = |host: &str, what: &str| {
        let said = || shell(&lab, host, "cat /run/notified || true");
        let done = cluster.wait(what, 10_000, || said().trim() == what);
        let log = || std::fs::read_to_string(lab.log(host, "daemon")).unwrap_or_default();
        assert!(
            done.is_ok(),
            "{:?} on {host}, not {what:?}\n{}",
            said(),
            log()
        );
    };
    told("host1", "backup\nmaster");
    told("host2", "backup");
    // Only the interface is tracked; there is no other check.
    let cut = || lab.cut("host1").unwrap();
    client.sees("the cable is cut", cut, &["host2"], 30 * SECOND);
    told("host2", "backup\nmaster");
    let heal = || lab.heal("host1").unwrap();
    client.sees("the cable is back", heal, &["host1"], 20 * SECOND);
    told("host2", "backup\nmaster\nbackup");
    let crash = || lab.crash("host1").unwrap();
    client.sees("the machine is lost", crash, &["host2"], 10 * SECOND);
    told("host2", "backup\nmaster\nbackup\nmaster");
}

fn database_with_a_preempt_delay() {
    let Some(lab) = stage(3, false) else { return };
    let mut servers = ["host1", "host2"].map(|host| serve(&lab, host, "mysqld"));
    let down = program(
        &lab,
        "mysql_down.sh",
        "#!/bin/sh\necho down >> /run/notified\n",
    );
    let changes = [
        ("/usr/local/bin/mysql_down.sh", down.as_str()),
        ("bond0", "eth0"),
        ("192.168.10.90", "10.77.0.90"),
        (".168.10.9", ".168.10."),
        ("192.168.10.", "10.77.0."),
    ];
    let cluster = imported(&lab, "database", &changes);
    let client = Client::of(&cluster, "a database pair", "10.77.0.90:3306");
    let first = client.hears(&["host1", "host2"], 40 * SECOND);
    let second = other(&first);
    let at = usize::from(first == "host2");
    let kill = || lab.signal(&servers[at], Signal::KILL).unwrap();
    client.sees("its server is killed", kill, &[second], 20 * SECOND);
    assert_eq!(shell(&lab, &first, "cat /run/notified").trim(), "down");
    servers[at] = serve(&lab, &first, "mysqld");
    // A recovered server takes over again only after a delay of one minute.
    std::thread::sleep(5 * SECOND);
    client.hears(&[second], SECOND);
    let crash = || lab.crash(second).unwrap();
    client.sees("the machine is lost", crash, &[&first], 10 * SECOND);
}
