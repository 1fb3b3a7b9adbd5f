//! Tests against the real kernel. Each runs in its own network namespace, with servers and clients
//! on loopback. Requires root.

use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::{DataPlane, DataPlaneChoice, SyncDaemon, SyncRoles};
use crate::balance::table::{
    ForwardingMethod, Frontend, Persistence, Protocol, Scheduler, SchedulerFlags, Server, Table,
    Timeouts,
};
use crate::fixtures::skip;
use crate::process::{self, ProcessExit, ProcessSpec};

const VIP: &str = "192.0.2.100";
const SERVERS: [&str; 3] = ["10.0.1.1", "10.0.2.1", "10.0.3.1"];
const IO_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs the test on a thread in a new network namespace. If creating a namespace is not permitted,
/// the test reports a skip and passes.
fn in_new_namespace<F: Future<Output = ()>>(test: impl FnOnce() -> F + Send + 'static) {
    let thread = std::thread::spawn(move || {
        if let Err(error) = nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNET) {
            skip(&format!("a network namespace needs root ({error})"));
            return;
        }
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        runtime.block_on(async {
            shell("ip link set lo up").await;
            for ip in SERVERS.iter().chain([&VIP]) {
                shell(&format!("ip address add {ip}/32 dev lo")).await;
            }
            for ip in ["fd00::100", "fd00::1", "fd00::2"] {
                shell(&format!("ip address add {ip}/128 dev lo nodad")).await;
            }
            test().await;
        });
    });
    thread.join().unwrap();
}

/// Runs a shell command and returns its output.
async fn shell(line: &str) -> String {
    let spec = ProcessSpec::new("/bin/sh")
        .arg("-c")
        .arg(line)
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
    let output = process::run(spec, std::future::pending()).await;
    assert_eq!(
        output.how,
        ProcessExit::Exited(0),
        "{line}: {}",
        output.stderr.text()
    );
    output.stdout.text()
}

/// Starts a server that answers every request with its own IP address.
async fn serve(address: &str) {
    let name: SocketAddr = address.parse().unwrap();
    serve_as(address, name.ip().to_string()).await;
}

async fn serve_as(address: &str, name: String) {
    let listener = TcpListener::bind(address).await.unwrap();
    tokio::spawn(async move {
        loop {
            let (mut client, _) = listener.accept().await.unwrap();
            let name = name.clone();
            tokio::spawn(async move {
                while let Ok(1) = client.read(&mut [0; 1]).await {
                    let answer = format!("{name:>16}");
                    if client.write_all(answer.as_bytes()).await.is_err() {
                        break;
                    }
                }
            });
        }
    });
}

/// A persistent client connection.
struct Client(TcpStream);

impl Client {
    async fn connect(to: &str) -> Result<Self, std::io::Error> {
        let to: SocketAddr = to.parse().unwrap();
        let stream = timeout(IO_TIMEOUT, TcpStream::connect(to)).await??;
        Ok(Self(stream))
    }

    /// Returns the name of the server at the other end.
    async fn server_name(&mut self) -> Result<String, std::io::Error> {
        let mut name = [0; 16];
        self.0.write_all(b"?").await?;
        timeout(IO_TIMEOUT, self.0.read_exact(&mut name)).await??;
        Ok(String::from_utf8_lossy(&name).trim().to_owned())
    }
}

/// Opens `count` connections and returns the server of each.
async fn servers_reached(to: &str, count: usize) -> Vec<String> {
    let mut names = Vec::new();
    for _ in 0..count {
        let mut client = Client::connect(to).await.unwrap();
        names.push(client.server_name().await.unwrap());
    }
    names
}

fn server(ip: &str, weight: u32) -> Server {
    Server {
        ip: ip.parse().unwrap(),
        port: 80,
        weight,
        method: ForwardingMethod::Nat,
        upper: 0,
        lower: 0,
    }
}

fn table(weights: &[u32]) -> Table {
    let servers = SERVERS.iter().zip(weights);
    Table {
        name: "web".to_owned(),
        fronts: vec![Frontend::Address(VIP.parse::<IpAddr>().unwrap(), 80)],
        protocol: Protocol::Tcp,
        scheduler: Scheduler::Wrr,
        flags: SchedulerFlags::default(),
        persistence: None,
        one_packet: false,
        timeouts: Timeouts::default(),
        servers: servers.map(|(ip, weight)| server(ip, *weight)).collect(),
    }
}

async fn plane() -> DataPlane {
    for ip in SERVERS {
        serve(&format!("{ip}:80")).await;
    }
    DataPlane::find(DataPlaneChoice::Auto).await.unwrap()
}

#[test]
fn connections_are_balanced_by_weight() {
    in_new_namespace(|| async {
        let plane = plane().await;
        let table = table(&[3, 1]);
        assert!(!plane.is_installed(&table).await.unwrap());
        assert!(plane.install(&table).await.unwrap());
        assert!(plane.is_installed(&table).await.unwrap());
        assert!(!plane.install(&table).await.unwrap());
        let names = servers_reached("192.0.2.100:80", 8).await;
        let first = names.iter().filter(|n| *n == SERVERS[0]).count();
        assert_eq!(first, 6, "{names:?}");
        plane.remove(&table).await.unwrap();
        plane.remove(&table).await.unwrap();
        assert!(!plane.is_installed(&table).await.unwrap());
    });
}

#[test]
fn without_servers_clients_are_refused() {
    in_new_namespace(|| async {
        let plane = plane().await;
        serve("192.0.2.100:80").await;
        plane.install(&table(&[])).await.unwrap();
        let refused = Client::connect("192.0.2.100:80").await.err().unwrap();
        assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
    });
}

#[test]
fn drained_server_keeps_connections_and_removed_server_loses_them() {
    in_new_namespace(|| async {
        let plane = plane().await;
        plane.install(&table(&[1])).await.unwrap();
        let mut old = Client::connect("192.0.2.100:80").await.unwrap();
        assert_eq!(old.server_name().await.unwrap(), SERVERS[0]);
        assert_eq!(plane.connections(&table(&[1, 1])).await.unwrap(), [1, 0]);

        let drained = table(&[0, 1]);
        assert!(plane.install(&drained).await.unwrap());
        assert_eq!(old.server_name().await.unwrap(), SERVERS[0]);
        assert_eq!(servers_reached("192.0.2.100:80", 3).await, [SERVERS[1]; 3]);
        assert_eq!(plane.connections(&drained).await.unwrap()[0], 1);

        let mut removed = drained.clone();
        removed.servers.remove(0);
        plane.install(&removed).await.unwrap();
        let error = old.server_name().await.unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
        assert_eq!(servers_reached("192.0.2.100:80", 1).await, [SERVERS[1]]);
    });
}

#[test]
fn persistence_survives_changes_until_server_is_drained() {
    in_new_namespace(|| async {
        let plane = plane().await;
        let mut table = table(&[1, 1]);
        table.persistence = Some(Persistence {
            timeout_s: 300,
            prefix: 24,
            engine: None,
        });
        plane.install(&table).await.unwrap();
        let first = servers_reached("192.0.2.100:80", 1).await.remove(0);
        assert_eq!(
            servers_reached("192.0.2.100:80", 4).await,
            vec![first.clone(); 4]
        );
        table.servers.push(server(SERVERS[2], 5));
        plane.install(&table).await.unwrap();
        assert_eq!(
            servers_reached("192.0.2.100:80", 4).await,
            vec![first.clone(); 4]
        );
        let index = table.servers.iter().position(|s| s.ip.to_string() == first);
        table.servers[index.unwrap()].weight = 0;
        plane.install(&table).await.unwrap();
        let next = servers_reached("192.0.2.100:80", 1).await.remove(0);
        assert_ne!(next, first);
        // The client is now pinned to the second server, and stays there when the first server
        // comes back.
        table.servers[index.unwrap()].weight = 1;
        plane.install(&table).await.unwrap();
        assert_eq!(servers_reached("192.0.2.100:80", 4).await, vec![next; 4]);
    });
}

#[test]
fn idle_timeouts_are_applied() {
    in_new_namespace(|| async {
        let plane = plane().await;
        let mut table = table(&[1]);
        for tcp_s in [900, 901] {
            table.timeouts = Timeouts {
                tcp_s: Some(tcp_s),
                tcp_end_s: Some(33),
                udp_s: None,
            };
            plane.install(&table).await.unwrap();
            assert!(plane.is_installed(&table).await.unwrap());
            if plane.name() == "ipvs" {
                let listing = shell("ipvsadm -L --timeout").await;
                assert!(listing.contains(&format!("{tcp_s} 33 ")), "{listing}");
                continue;
            }
            let mut client = Client::connect("192.0.2.100:80").await.unwrap();
            client.server_name().await.unwrap();
            let listing = shell("cat /proc/thread-self/net/nf_conntrack").await;
            let line = listing.lines().find(|line| line.contains("ESTABLISHED"));
            let remaining_s = line.and_then(|line| line.split_whitespace().nth(4));
            let remaining_s: u32 = remaining_s.unwrap().parse().unwrap();
            assert!((tcp_s - 3..=tcp_s).contains(&remaining_s), "{listing}");
            drop(client);
            // Conntrack still lists the closed connection. Check that it is no longer established,
            // so that it cannot be mistaken for the next connection.
            tokio::time::sleep(Duration::from_millis(50)).await;
            let listing = shell("cat /proc/thread-self/net/nf_conntrack").await;
            assert!(!listing.contains("ESTABLISHED"), "{listing}");
        }
    });
}

#[test]
fn full_server_gets_no_new_connections() {
    in_new_namespace(|| async {
        let plane = plane().await;
        let mut table = table(&[100, 1]);
        table.servers[0].upper = 2;
        plane.install(&table).await.unwrap();
        let mut clients = Vec::new();
        let mut names = Vec::new();
        for _ in 0..5 {
            let mut client = Client::connect("192.0.2.100:80").await.unwrap();
            names.push(client.server_name().await.unwrap());
            clients.push(client);
        }
        let first = names.iter().filter(|n| *n == SERVERS[0]).count();
        assert_eq!(first, 2, "{names:?}");
    });
}

#[test]
fn every_scheduler_works_with_ipv4_and_ipv6() {
    in_new_namespace(|| async {
        let plane = plane().await;
        serve("[fd00::1]:80").await;
        let missing = ["twos", "mh", "fo", "ovf"];
        for scheduler in [
            Scheduler::Rr,
            Scheduler::Wrr,
            Scheduler::Lc,
            Scheduler::Wlc,
            Scheduler::Sh,
            Scheduler::Dh,
            Scheduler::Mh,
            Scheduler::Sed,
            Scheduler::Nq,
            Scheduler::Lblc,
            Scheduler::Lblcr,
            Scheduler::Fo,
            Scheduler::Ovf,
            Scheduler::Twos,
        ] {
            let mut table = table(&[2, 2]);
            table.scheduler = scheduler;
            table
                .fronts
                .push(Frontend::Address("fd00::100".parse().unwrap(), 80));
            table.servers.push(server("fd00::1", 1));
            match plane.install(&table).await {
                Ok(_) => {}
                // Old kernels lack some schedulers.
                Err(e)
                    if missing
                        .iter()
                        .any(|m| e.to_string().contains(&format!("no scheduler {m}"))) =>
                {
                    skip(&e.to_string());
                    continue;
                }
                Err(e) => panic!("{scheduler:?}: {e}"),
            }
            assert!(plane.is_installed(&table).await.unwrap(), "{scheduler:?}");
            let name = servers_reached("192.0.2.100:80", 1).await.remove(0);
            assert!(
                SERVERS[..2].contains(&name.as_str()),
                "{scheduler:?}: {name}"
            );
            assert_eq!(
                servers_reached("[fd00::100]:80", 1).await,
                ["fd00::1"],
                "{scheduler:?}"
            );
        }
    });
}

#[test]
fn tables_that_are_installed_together_are_recognized_one_by_one() {
    in_new_namespace(|| async {
        let plane = plane().await;
        let tables = Vec::from_iter((1..=20).map(|port| Table {
            name: format!("port{port}"),
            fronts: vec![Frontend::Address(VIP.parse().unwrap(), port)],
            ..table(&[1, 1])
        }));
        let installed = futures_util::future::join_all(tables.iter().map(|it| plane.install(it)));
        assert!(installed.await.into_iter().all(Result::unwrap));
        for table in &tables {
            assert!(plane.is_installed(table).await.unwrap(), "{}", table.name);
        }
    });
}

#[test]
fn external_changes_are_detected_and_repaired() {
    in_new_namespace(|| async {
        let plane = plane().await;
        let (web, mut mail) = (table(&[1, 1]), table(&[1]));
        mail.name = "mail \u{e9}".to_owned();
        mail.fronts = vec![Frontend::Address(VIP.parse().unwrap(), 25)];
        plane.install(&web).await.unwrap();
        plane.install(&mail).await.unwrap();
        shell(match plane.name() {
            "ipvs" => "ipvsadm -d -t 192.0.2.100:80 -r 10.0.1.1:80",
            _ => "nft flush chain ip systole_lb_web spread",
        })
        .await;
        assert!(!plane.is_installed(&web).await.unwrap());
        assert!(plane.is_installed(&mail).await.unwrap());
        assert!(plane.install(&web).await.unwrap());
        assert!(plane.is_installed(&web).await.unwrap());
        plane.remove(&web).await.unwrap();
        assert!(plane.is_installed(&mail).await.unwrap());
    });
}

/// Verifies the IPVS state with an independent tool.
#[test]
fn ipvsadm_shows_configured_table() {
    in_new_namespace(|| async {
        let plane = DataPlane::find(DataPlaneChoice::Auto).await.unwrap();
        if plane.name() != "ipvs" {
            skip("this kernel has no IPVS");
            return;
        }
        let mut table = table(&[3, 0]);
        table.scheduler = Scheduler::Sh;
        table.flags.port = true;
        table.servers[0].method = ForwardingMethod::Direct;
        table.servers[0].ip = "10.7.0.1".parse().unwrap();
        table.servers[1].ip = "10.7.0.2".parse().unwrap();
        table.servers[1].port = 8080;
        table.servers[1].upper = 100;
        table.fronts.push(Frontend::Mark { mark: 7, v6: false });
        table.persistence = Some(Persistence {
            timeout_s: 120,
            prefix: 24,
            engine: None,
        });
        plane.install(&table).await.unwrap();
        let listing = shell("ipvsadm -Sn").await;
        let expected = "-A -t 192.0.2.100:80 -s sh -p 120 -M 255.255.255.0 -b sh-port
-a -t 192.0.2.100:80 -r 10.7.0.1:80 -g -w 3
-a -t 192.0.2.100:80 -r 10.7.0.2:8080 -m -w 0
-A -f 7 -s sh -p 120 -M 255.255.255.0 -b sh-port
-a -f 7 -r 10.7.0.1:0 -g -w 3
-a -f 7 -r 10.7.0.2:8080 -m -w 0";
        let listing: Vec<&str> = listing.lines().map(str::trim_end).collect();
        assert_eq!(listing, expected.lines().collect::<Vec<_>>());
    });
}

#[test]
fn sync_daemons_follow_configuration() {
    in_new_namespace(|| async {
        let plane = DataPlane::find(DataPlaneChoice::Auto).await.unwrap();
        let mut sync = SyncDaemon {
            interface: "lo".to_owned(),
            id: 51,
            max_bytes: None,
            group: None,
            port: None,
            ttl: None,
        };
        if plane.name() != "ipvs" {
            let result = plane.configure_sync(&sync, SyncRoles::default()).await;
            let error = result.unwrap_err().to_string();
            assert!(
                error.contains("nftables cannot synchronize connections"),
                "{error}"
            );
            return;
        }
        shell("ip link add sync0 type dummy; ip link set sync0 up; ip address add 10.8.0.1/24 dev sync0").await;
        sync.interface = "sync0".to_owned();
        let both = SyncRoles {
            tells: true,
            listens: true,
        };
        let sends = SyncRoles {
            listens: false,
            ..both
        };
        for (id, roles, count) in [(51, both, 2), (51, both, 2), (52, both, 2), (52, sends, 1)] {
            sync.id = id;
            plane.configure_sync(&sync, roles).await.unwrap();
            let listing = shell("ipvsadm -Ln --daemon").await;
            let expected_line = format!("mcast=sync0, syncid={id}");
            assert_eq!(listing.matches(&expected_line).count(), count, "{listing}");
        }
        assert!(
            shell("ipvsadm -Ln --daemon")
                .await
                .starts_with("master sync daemon")
        );
        plane
            .configure_sync(&sync, SyncRoles::default())
            .await
            .unwrap();
        assert_eq!(shell("ipvsadm -Ln --daemon").await, "");
    });
}

/// A test host with its own network namespace.
struct Host(tokio::runtime::Runtime);

impl Host {
    /// Returns `None` if creating a namespace is not permitted.
    fn new() -> Option<Self> {
        let thread = std::thread::spawn(|| {
            nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNET).ok()?;
            // The runtime's threads are spawned here and inherit the namespace.
            let mut runtime = tokio::runtime::Builder::new_multi_thread();
            runtime.worker_threads(1).enable_all().build().ok()
        });
        thread.join().unwrap().map(Self)
    }

    fn run<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> T {
        self.0.block_on(self.0.spawn(task)).unwrap()
    }

    fn shell(&self, line: String) -> String {
        self.run(async move { shell(&line).await })
    }

    fn apply_and_count(&self, table: &Table) -> Vec<u32> {
        let table = table.clone();
        self.run(async move {
            let plane = DataPlane::find(DataPlaneChoice::Auto).await.unwrap();
            plane.install(&table).await.unwrap();
            assert!(plane.is_installed(&table).await.unwrap());
            plane.connections(&table).await.unwrap()
        })
    }
}

/// Creates hosts on one Ethernet segment, numbered from 10.9.0.1. The last `servers` hosts are DR
/// real servers that answer with their address. The switch is a separate host.
fn lan<const N: usize>(servers: usize) -> Option<(Host, [Host; N])> {
    let switch = Host::new()?;
    switch.shell("ip link add lan type bridge; ip link set lan up".to_owned());
    let hosts: [Option<Host>; N] = std::array::from_fn(|_| Host::new());
    for (host, number) in hosts.iter().flatten().zip(1..) {
        let thread = host.run(async { rustix::thread::gettid().as_raw_nonzero() });
        switch.shell(format!(
            "ip link add cable{number} type veth peer name eth0 netns {thread}; ip link set cable{number} master lan up"
        ));
        host.shell(format!(
            "ip link set lo up; ip link set eth0 up; ip address add 10.9.0.{number}/24 dev eth0"
        ));
        if number > N - servers {
            host.shell("sysctl -qw net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2; ip address add 10.9.0.100/32 dev lo".to_owned());
            host.run(serve_as("0.0.0.0:80", format!("10.9.0.{number}")));
        }
    }
    let hosts: Vec<Host> = hosts.into_iter().flatten().collect();
    Some((switch, hosts.try_into().ok()?))
}

/// Direct routing to hosts of the [`lan`].
fn direct(numbers: [u8; 2]) -> Table {
    let mut table = table(&[1, 1]);
    table.fronts = vec![Frontend::Address("10.9.0.100".parse().unwrap(), 80)];
    for (server, number) in table.servers.iter_mut().zip(numbers) {
        server.ip = IpAddr::from([10, 9, 0, number]);
        server.method = ForwardingMethod::Direct;
    }
    table
}

/// Opens `count` connections and returns them with the server of each.
async fn open(count: usize) -> (Vec<Client>, Vec<String>) {
    let mut clients = Vec::new();
    for _ in 0..count {
        clients.push(Client::connect("10.9.0.100:80").await.unwrap());
    }
    let names = server_name(&mut clients).await;
    (clients, names)
}

/// Returns the server name or the error for each connection.
async fn server_name(clients: &mut [Client]) -> Vec<String> {
    let mut names = Vec::new();
    for client in clients {
        names.push(
            client
                .server_name()
                .await
                .unwrap_or_else(|e| e.kind().to_string()),
        );
    }
    names
}

#[test]
fn direct_routing_servers_reply_directly() {
    let Some((_switch, [director, client, _one, _two])) = lan(2) else {
        skip("a network namespace needs root");
        return;
    };
    director.shell("ip address add 10.9.0.100/24 dev eth0".to_owned());
    let mut table = direct([3, 4]);
    assert_eq!(director.apply_and_count(&table), [0, 0]);
    let (mut clients, names) = client.run(open(20));
    let first = names.iter().filter(|n| *n == "10.9.0.3").count();
    assert!((1..20).contains(&first), "{names:?}");

    // Drained: existing connections stay and no new ones arrive.
    table.servers[0].weight = 0;
    assert_eq!(
        director.apply_and_count(&table),
        [first as u32, 20 - first as u32]
    );
    let (again, new) = client.run(async move {
        let again = server_name(&mut clients).await;
        (again, servers_reached("10.9.0.100:80", 10).await)
    });
    assert_eq!(again, names);
    assert_eq!(new, ["10.9.0.4"; 10]);
}

/// The address moves to a director that has no state for the connections. The environment variable
/// `CONNECTIONS` sets the number of connections, for measurements.
#[test]
fn hashed_connections_survive_director_failover() {
    let Some((_switch, [old, new, client, _one, _two])) = lan(2) else {
        skip("a network namespace needs root");
        return;
    };
    let count = std::env::var("CONNECTIONS").map_or(50, |n| n.parse().unwrap());
    let mut table = direct([4, 5]);
    table.scheduler = Scheduler::Sh;
    table.flags.port = true;
    old.apply_and_count(&table);
    new.apply_and_count(&table);
    old.shell("ip address add 10.9.0.100/24 dev eth0".to_owned());
    let (mut clients, names) = client.run(open(count));
    old.shell("ip address del 10.9.0.100/24 dev eth0".to_owned());
    new.shell("ip address add 10.9.0.100/24 dev eth0".to_owned());
    client.shell("ip neigh flush to 10.9.0.100".to_owned());
    let again = client.run(async move { server_name(&mut clients).await });
    let survived = names.iter().zip(&again).filter(|(a, b)| a == b).count();
    println!("{survived} of {count} connections survived");
    assert_eq!(again, names);
}

/// Failover with round-robin scheduling: the new director knows every connection, because
/// connection state is synchronized.
#[test]
fn synchronized_connections_survive_director_failover() {
    let Some((_switch, [old, new, client, _one, _two])) = lan(2) else {
        skip("a network namespace needs root");
        return;
    };
    let mut table = direct([4, 5]);
    table.scheduler = Scheduler::Rr;
    for (host, sends) in [(&old, true), (&new, false)] {
        host.apply_and_count(&table);
        let shared = host.run(async move {
            let plane = DataPlane::find(DataPlaneChoice::Auto).await.unwrap();
            let sync = SyncDaemon {
                interface: "eth0".to_owned(),
                id: 51,
                max_bytes: None,
                group: None,
                port: None,
                ttl: None,
            };
            let receives = !sends;
            let shared = plane
                .configure_sync(
                    &sync,
                    SyncRoles {
                        tells: sends,
                        listens: receives,
                    },
                )
                .await;
            plane.supports_sync().then(|| shared.unwrap())
        });
        if shared.is_none() {
            skip("this kernel has no IPVS");
            return;
        }
    }
    old.shell("ip address add 10.9.0.100/24 dev eth0".to_owned());
    let (clients, names) = client.run(open(50));
    // The kernel batches sync messages for two seconds.
    std::thread::sleep(IO_TIMEOUT);
    old.shell("ip address del 10.9.0.100/24 dev eth0".to_owned());
    new.shell("ip address add 10.9.0.100/24 dev eth0".to_owned());
    client.shell("ip neigh flush to 10.9.0.100".to_owned());
    // Reorder the clients so that round-robin cannot pick the same servers by chance.
    let mut pairs: Vec<_> = names.into_iter().zip(clients).collect();
    pairs.sort_by(|(one, _), (other, _)| one.cmp(other));
    let (names, mut clients): (Vec<_>, Vec<_>) = pairs.into_iter().unzip();
    let again = client.run(async move { server_name(&mut clients).await });
    assert_eq!(again, names);
}
