"""routed DEBS [NODES:ROUTER[:ipmi]...]: addresses that BIRD or FRR announce from three subnets, configured as in the manual. Needs root."""

import re
import socket
import sys
import threading
import time
from pathlib import Path

from ..support.namespaces import need, sh, within
from .hosts import HERE, Cluster, Host, enter

ADDRESSES = {"vip": "198.51.100.1", "vip6": "2001:db8:100::1"}
GUIDE = (HERE.parent.parent / "docs/routed-addresses.md").read_text()
CONFIGS = dict(zip(["bird", "frr"], re.findall(r"```text\n(.*?)```", GUIDE, re.DOTALL)))
PEERS = [f"192.0.2.{16 * n + 2}" for n in (1, 2, 3)] + [f"2001:db8:{n}::2" for n in (1, 2, 3)]
ROUTERS = {
    "bird": "router id 192.0.2.254; protocol device {} protocol kernel { ipv4 { export all; }; } protocol kernel { ipv6 { export all; }; }\n"
    + "".join(f"protocol bgp {{ local as 65000; neighbor {it} as 65001; ipv{6 if ':' in it else 4} {{ import all; export all; }}; }}\n" for it in PEERS),
    "frr": "router bgp 65000\n no bgp ebgp-requires-policy\n"
    + "".join(f" neighbor {it} remote-as 65001\n" for it in PEERS)
    + " address-family ipv6 unicast\n"
    + "".join(f"  neighbor {it} activate\n" for it in PEERS[3:]),
}
DEVICE = "primitive fence{0} stonith:fence_ipmilan params ip=203.0.113.1{0} username=admin password=secret auth=md5 pcmk_host_list=host{0}\n"
ANNOUNCED = "ip -o address show lo; ip route show proto 179; ip -6 route show proto 179"
ANSWER = """import socket
s = socket.create_server(("", 7), family=socket.AF_INET6, dualstack_ipv6=True)
while True:
    with s.accept()[0] as c:
        c.send(socket.gethostname().encode())
"""


def write(host, path, text):
    (host.namespaces.root / path).write_text(text)


def start_routing(host, daemon, config):
    write(host, f"etc/{daemon}/{daemon}.conf", config)
    host.run(f"sed -i s/^bgpd=no/bgpd=yes/ /etc/frr/daemons; systemctl -q enable --now {daemon}")


class Node(Host):
    """Is behind a switch of its own, so the router does not see its link go down."""

    def power_on(self):
        super().power_on()
        n = int(self.name[-1])
        self.address = f"192.0.2.{16 * n + 2}"
        sh(f"ip link set {self.name} master lan{n}")
        self.run(f"""ip address flush dev eth0 scope global; ip address add {self.address}/28 dev eth0; ip address add 2001:db8:{n}::2/64 dev eth0 nodad
            ip route add default via 192.0.2.{16 * n + 1}; ip route add default via 2001:db8:{n}::1""")
        write(self, "answer.py", ANSWER)
        self.run("systemd-run -q python3 /answer.py")


def start_router(daemon):
    """This process is a client behind it."""
    router = Host("router4")
    router.run("sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1; ip address flush dev eth0 scope global")
    router.run("ip address add 192.0.2.14/28 dev eth0; ip address add 2001:db8::2/64 dev eth0 nodad")
    router.run("ip route replace 203.0.113.0/24 via 192.0.2.1")
    for n in 1, 2, 3:
        sh(f"ip link delete port{n}", check=False)
        router.namespaces.connect(f"eth{n}", f"02:00:00:00:01:0{n}", f"lan{n}", f"port{n}")
        router.run(f"ip link set eth{n} up; ip address add 192.0.2.{16 * n + 1}/28 dev eth{n}; ip address add 2001:db8:{n}::1/64 dev eth{n} nodad")
    start_routing(router, daemon, ROUTERS[daemon])
    return router


def ask(address):
    try:
        with socket.create_connection((address, 7), 0.1) as connection:
            return connection.recv(99).decode()
    except OSError:
        return None


class Client(threading.Thread):
    def __init__(self, address):
        super().__init__(daemon=True)
        self.address, self.answers, self.is_running = address, [], True
        self.start()

    def run(self):
        while self.is_running:
            if name := ask(self.address):
                self.answers.append((time.monotonic(), name))
            time.sleep(0.01)


def kill_for_good(host):
    host.run("""mkdir -p /run/systemd/system/systole.service.d; printf '[Service]\\nRestart=no\\nExecStopPost=\\n' > /run/systemd/system/systole.service.d/no.conf
        systemctl daemon-reload; pkill -KILL -f '^[^ ]*systole (daemon|guard)'""")


def boot_after_fencing(host):
    need("the fencing", lambda: not host.is_on and sh("pgrep -x fence_ipmilan", check=False)[0])
    host.power_on()


def run(router, cluster, daemon, router_daemon, device=None):
    for n, host in enumerate(cluster.hosts, 1):
        config = CONFIGS[daemon].replace("192.0.2.2", host.address).replace("192.0.2.1 ", f"192.0.2.{16 * n + 1} ")
        start_routing(host, daemon, config.replace("2001:db8:1::1", f"2001:db8:{n}::1"))
    hosts = {it.name: it for it in cluster.hosts}
    count = "birdc show protocols | grep -c Established" if router_daemon == "bird" else "vtysh -c 'show bgp neighbors' | grep -c '= Established'"

    def await_sessions():
        need("all sessions", lambda: router.output(count).strip() == "6", 200)

    def is_announced_once():
        listings = [it.output(ANNOUNCED) for it in cluster.hosts]
        return all(sum(address in it for it in listings) == 1 and ask(address) for address in ADDRESSES.values())

    await_sessions()
    cluster.load("".join(map(DEVICE.format, (1, 2, 3))) if device else "property stonith-enabled=false")
    cluster.any.run(f"crm -w configure primitive vip ocf:systole:IPaddr2 params ip={ADDRESSES['vip']} bgp={daemon} op monitor interval=2s")
    cluster.any.run(f"crm -w configure primitive vip6 ocf:systole:IPaddr2 params ip={ADDRESSES['vip6']} bgp={daemon} lease=true op monitor interval=2s")
    signal = "pkill -{} -f '^[^ ]*systole '"
    faults = {
        "power cut": (Host.crash, Node.power_on),
        "cut cable": (lambda it: sh(f"ip link set {it.name} down"), lambda it: sh(f"ip link set {it.name} up")),
        "frozen daemon": (lambda it: it.run("pkill -STOP -f '^[^ ]*systole daemon'"), lambda it: it.run(signal.format("CONT"))),
        "frozen daemon and guard": (lambda it: it.run(signal.format("STOP")), lambda it: it.run(signal.format("CONT"))),
        "killed daemon and guard": (kill_for_good, lambda it: it.run("rm /run/systemd/system/systole.service.d/no.conf; systemctl daemon-reload; systemctl start systole")),
        "stopped routing daemon": (lambda it: it.run(f"systemctl stop --no-block {daemon}"), lambda it: it.run(f"systemctl start {daemon}")),
    }
    if device:
        faults = {it: (faults[it][0], boot_after_fencing) for it in ("power cut", "cut cable", "frozen daemon")}
    for fault, (inject, repair) in faults.items():
        for address in ADDRESSES.values():
            need("one announcement", is_announced_once, 30)
            time.sleep(2)
            old, client, began = hosts[ask(address)], Client(address), time.monotonic()
            inject(old)
            need(f"a new owner after the {fault}", lambda c=client, old=old: c.answers and c.answers[-1][1] != old.name, 30, 0.01)
            first = next(at for at, it in enumerate(client.answers) if it[1] != old.name)
            print(f"{daemon} behind {router_daemon}, {fault}, {address}: served after {client.answers[first][0] - began:.2f} s")
            assert not old.is_on or "routing" in fault or not old.succeeds(f"ping -c1 -W0.2 -I {address} {address}")
            if "killed" in fault:
                need("the withdrawal", lambda old=old, it=address: it not in old.output(ANNOUNCED), 5)
            if "routing" in fault:
                assert "no BGP session" in " ".join(old.output("crm doctor").split())
            repair(old)
            cluster.await_online()
            await_sessions()
            cluster.settle()
            client.is_running = False
            assert len({it[1] for it in client.answers[first:]}) == 1, client.answers[first:][::50]

    if daemon == "bird":
        # An IPv6 session does not make a node eligible for an IPv4 address.
        old = cluster.holder(ADDRESSES["vip"])
        old.run("birdc disable bgp1")
        need("the move", lambda: ask(ADDRESSES["vip"]) not in (None, old.name), 30)
        need("the report", lambda: "BGP session for IPv4" in " ".join(old.output("crm doctor").split()), 30)
        old.run("birdc enable bgp1")
        await_sessions()
        need("the cleanup", lambda: "fail-count-vip#" not in old.output("cibadmin -Q"), 15)

    # The addresses return by themselves after the router's outage.
    router.run(f"systemctl stop {router_daemon}")
    need("the stop", lambda: not any(cluster.holder(it) for it in ADDRESSES.values()))
    time.sleep(20)
    router.run(f"systemctl start {router_daemon}")
    need("a session", lambda: router.output(count).strip() != "0", 200)
    assert within(15, is_announced_once), cluster.any.output("crm status")


if __name__ == "__main__":
    enter(Path(sys.argv[1]).resolve())
    sh("""set -e; ip address flush dev br0 scope global; ip address add 192.0.2.1/28 dev br0; ip address add 2001:db8::1/64 dev br0 nodad
        ip route add 198.51.100.0/24 via 192.0.2.14; ip route add 192.0.2.0/24 via 192.0.2.14; ip route add 2001:db8:100::/64 via 2001:db8::2
        for n in 1 2 3; do ip link add lan$n up type bridge; done""")
    for pair in sys.argv[2:] or ["bird:frr", "frr:bird", "bird:bird", "frr:frr", "bird:bird:ipmi"]:
        router, cluster = start_router(pair.split(":")[1]), Cluster("true", kind=Node)
        try:
            run(router, cluster, *pair.split(":"))
        except (OSError, AssertionError):
            for host in (it for it in [router, *cluster.hosts] if it.is_on):
                print(f"== {host.name}", host.output("ip -br address; ip route; ip -6 route; birdc show route; vtysh -c 'show bgp all'; journalctl -u systole -n 20"))
            raise
        print(f"ok {pair}")
        cluster.destroy()
        router.crash()
