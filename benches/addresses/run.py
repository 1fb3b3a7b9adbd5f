"""Measures virtual addresses and the cost per resource, with hosts in namespaces and their data in /var/tmp.

Each PROGRAM is a release build of Systole, or `keepalived`; they are measured in turn. Needs root.
"""

import argparse
import json
import os
import random
import re
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from argparse import Namespace
from pathlib import Path

from .client import Client
from .hosts import (
    DAEMONS,
    Host,
    Measures,
    await_online,
    configure,
    create_hosts,
    form_cluster,
    in_ms,
    ip,
    wait,
)
from .recovery import busy, churn, notice

EVERYTHING = f"^[^ ]*(systole|keepalived) |{DAEMONS}"
# Reports the true power state, and fails to switch off a host that is on.
POWER_HOOK = '#!/bin/sh\noff="${0%/*}/$2.off"\ncase $1 in status) [ ! -e $off ] || exit 2 ;; off|reboot) [ -e $off ] ;; esac\n'
# Takes 3 s to confirm, and never reports a node as off beforehand.
FENCE_HOOK = '#!/bin/sh\ncase "$*" in *off*|*reboot*) echo "$*" >> "$0.calls"; sleep 3 ;; esac\n'


def address(number: int) -> str:
    """Returns a virtual address."""
    return f"10.71.{1 + number // 250}.{1 + number % 250}"


def prepare(args: Namespace, hosts: list[Host]) -> None:
    """Forms the cluster, unless keepalived or a pair is measured."""
    if args.pair:
        return
    form_cluster(hosts, f"--profile {args.profile}" if args.profile else "")
    text = "property stonith-enabled=false"
    if args.device:
        hook = hosts[0].directory / "fence"
        hook.write_text(FENCE_HOOK)
        hook.chmod(0o755)
        text = f"primitive power stonith:fence_hook params hook={hook} pcmk_host_check=none\n"
        text += "rsc_defaults requires=quorum\nproperty stonith-enabled=true"
    configure(hosts[0], text + (f" address-lease={args.lease}ms" if args.lease else ""))


def deploy(args: Namespace, hosts: list[Host], count: int, more: str = "") -> None:
    """Runs or imports a keepalived.conf with one instance. The first host is preferred."""
    first, *others = (f"{address(n)}/16\n" for n in range(count))
    for host, priority in zip(hosts, (150, 100), strict=False):
        (host.directory / f"{host.name}.conf").write_text(
            f"vrrp_instance VI {{\nversion 3\ninterface eth1\nvirtual_router_id 51\npriority {priority}\n"
            f"advert_int {args.advert}\nvirtual_ipaddress {{\n{first}}}\n"
            f"virtual_ipaddress_excluded {{\n{''.join(others)}}}\n}}\n{more}"
        )
        if args.pair:
            prefix = "" if args.program == "keepalived" else "systole "
            host.start(f"{prefix}keepalived -nl -f {host.directory}/{host.name}.conf")
    if not args.pair:
        hosts[0].run("crm --force import --apply " + " ".join(f"{it.name}={it.name}.conf" for it in hosts))


def inject(fault: str, host: Host) -> None:
    """Makes the host fail. After `cut`, `freeze` and `kill`, the client still reaches it."""
    if fault == "power":
        host.power_off()
    elif fault == "cut":
        ip(f"link set {host.name}-0 nomaster")
    elif fault == "carrier":
        ip(f"link set {host.name}-1 down")
    else:
        for pid in host.processes("systole daemon" if fault == "freeze" else DAEMONS):
            os.kill(pid, signal.SIGSTOP if fault == "freeze" else signal.SIGKILL)


def start_load(args: Namespace, host: Host) -> None:
    """Starts --busy processes per core."""
    host.run("".join("setsid sh -c 'while :; do :; done' & " for _ in range(args.busy * (os.cpu_count() or 1))))


def choose_victim(args: Namespace, hosts: list[Host]) -> Host:
    """Moves the address to a node with the requested role."""
    leader = re.findall(r"Current DC: (\w+)", hosts[0].run("systole crm_mon -1"))[0]
    victim = next(it for it in hosts if (it.name == leader) == (args.victim == "leader"))
    configure(victim, f"location home vip 100: {victim.name}")
    return victim


def fail_over(args: Namespace, client: Client, victim: Host) -> tuple[float, float, bool]:
    """Returns the outage, the time from the first address to the last, and whether two hosts answered."""

    def announcements() -> list[float]:
        return [at for (host, _), at in client.announced.copy().items() if host != victim.number]

    wait("all addresses", lambda: victim.run("ip -4 -o address show eth1").count("\n") > args.count, 300, 0.5)
    time.sleep(2 + random.random() + args.count / 100)
    wait("the address", lambda: client.holder() == victim.number)
    client.reset()
    inject(args.fault, victim)
    wait("the failover", lambda: client.holder() not in (None, victim.number) and len(announcements()) >= args.count)
    time.sleep(0.5)
    return client.outage(), max(announcements()) - min(announcements()), client.moves() > 1


def failover(args: Namespace, hosts: list[Host]) -> Measures:
    """Outage after a fault of the host that has --count addresses."""
    prepare(args, hosts)
    is_cluster = not args.pair
    if args.victim and is_cluster:
        configure(hosts[0], f"primitive vip ocf:systole:IPaddr2 params ip={address(0)} op monitor interval=10s")
    else:
        deploy(args, hosts[1:3], args.count)
    client, rounds = Client(address(0)), []
    while True:
        victim = choose_victim(args, hosts) if args.victim and is_cluster else hosts[1]
        rounds.append(fail_over(args, client, victim))
        if len(rounds) == args.rounds:
            break
        if args.fault == "carrier":
            ip(f"link set {victim.name}-1 up")
            continue
        if args.fault != "power":
            victim.power_off()
        time.sleep(9 * args.device)
        victim.power_on()
        if is_cluster:
            await_online(victim, victim)
            time.sleep(9)
    outages, spreads, overlaps = map(list, zip(*rounds, strict=True))
    holder = hosts[client.echoes[-1][1] - 1]
    return {
        "Median outage": in_ms(statistics.median(outages)),
        "Longest outage": in_ms(max(outages)),
        "First to last address": in_ms(statistics.median(spreads)),
        "Rounds with two hosts": f"{sum(overlaps)} of {args.rounds}",
        "Processes": str(len(holder.processes(EVERYTHING))),
        "Memory": f"{holder.usage(EVERYTHING)[1]:.0f} MiB",
    }


def servers(args: Namespace, hosts: list[Host]) -> Measures:
    """Time until --count virtual servers with five real servers each answer the last host.

    keepalived needs IPVS.
    """

    def serve(listener: socket.socket) -> None:
        while True:
            listener.accept()[0].close()

    *directors, client = hosts
    prepare(args, directors)
    # This process is every real server.
    ip("address add 10.70.0.254/16 dev br0\nroute add local 10.70.128.0/17 dev lo")
    ip(f"route add 10.71.0.{client.number} via 10.70.0.1")
    threading.Thread(target=serve, args=(socket.create_server(("", 80), backlog=4096),), daemon=True).start()
    for host in directors:
        # One neighbour for all real servers, because the hosts share the kernel's limit on them.
        host.run("sysctl -q net.ipv4.ip_forward=1; ip route add 10.70.128.0/17 via 10.70.0.254")
    text = ""
    for n in range(args.count):
        text += f"virtual_server {address(0)} {1000 + n} {{\ndelay_loop 6\nlb_algo rr\nlb_kind NAT\nprotocol TCP\n"
        for real in range(5 * n, 5 * n + 5):
            text += f"real_server 10.70.{128 + real // 250}.{1 + real % 250} 80 {{\nTCP_CHECK {{\n}}\n}}\n"
        text += "}\n"
    start_load(args, client)
    began = time.monotonic()
    deploy(args, directors[:2], 1, text)
    imported = time.monotonic() - began
    script = f"for p in $(seq 1000 {999 + args.count}); do : < /dev/tcp/{address(0)}/$p || exit; done; echo served"
    wait("the address", lambda: address(0) in Path(f"/proc/{hosts[0].pid}/net/fib_trie").read_text(), 200)
    wait("all ports", lambda: client.run(f"timeout 20 bash -c '{script}'", check=False) == "served\n", 200, 0.2)
    return {"Serving after": f"{time.monotonic() - began:.1f} s", "Loading the file": f"{imported:.1f} s"}


def starts(args: Namespace, hosts: list[Host]) -> Measures:
    """CPU time of daemons and guards to start --count ocf:heartbeat:Dummy resources."""
    prepare(args, hosts)
    agents_before = sum(it.usage(DAEMONS, children=True)[0] for it in hosts)
    began, before = time.monotonic(), sum(it.usage(DAEMONS)[0] for it in hosts)
    lines = (f"primitive d{n} ocf:heartbeat:Dummy op monitor interval=600s" for n in range(args.count))
    configure(hosts[0], "\n".join(lines))
    states = [Path(f"/proc/{it.pid}/root/run/resource-agents") for it in hosts]
    wait("the starts", lambda: sum(len(list(it.glob("Dummy-*"))) for it in states) == args.count, 600, 0.5)
    hosts[0].run("systole crm_resource --wait")
    used = sum(it.usage(DAEMONS)[0] for it in hosts) - before
    took = time.monotonic() - began
    agents = sum(it.usage(DAEMONS, children=True)[0] for it in hosts) - agents_before
    mib = max(it.usage(DAEMONS)[1] for it in hosts)
    return {"Time": f"{took:.1f} s", "Daemons' CPU": f"{used:.1f} s", "Agents' CPU": f"{agents:.1f} s", "Memory": f"{mib:.0f} MiB"}


def scale(args: Namespace, hosts: list[Host]) -> Measures:
    """Stability and cost of --nodes with --count resources for --seconds, then the loss of an address's node."""
    began = time.monotonic()
    form_cluster(hosts)
    formed = time.monotonic()
    hook = hosts[0].directory / "fence"
    hook.write_text(POWER_HOOK)
    hook.chmod(0o755)
    text = f"primitive power stonith:fence_hook params hook={hook} pcmk_host_check=none\n"
    text += "rsc_defaults resource-stickiness=1\nproperty enable-startup-probes=false stonith-enabled=true\n"
    text += "".join(f"primitive d{n} ocf:systole:Dummy op monitor interval=60s\n" for n in range(args.count - 1))
    text += f"primitive vip ocf:systole:IPaddr2 params ip={address(0)} op monitor interval=10s\n"
    configure(hosts[0], f"{text}location home vip 100: {hosts[-1].name}")
    hosts[0].run("systole crm_resource --wait")
    result = {"Forming": f"{formed - began:.0f} s", "Starting": f"{time.monotonic() - formed:.0f} s"}
    time.sleep(10)

    def events() -> int:
        logs = (it.read_text() for it in hosts[0].directory.glob("*.log"))
        return sum(len(re.findall("heartbeat timed out|became DC|is lost", it)) for it in logs)

    earlier, before, began = events(), sum(it.usage(DAEMONS)[0] for it in hosts), time.monotonic()
    time.sleep(args.seconds)
    cpu, mib = map(sum, zip(*(it.usage(DAEMONS) for it in hosts), strict=True))
    share = 1000 * (cpu - before) / (time.monotonic() - began) / len(hosts)
    result |= {"CPU": f"{share:.1f} ms/s", "Memory": f"{mib / len(hosts):.0f} MiB", "Suspicions": str(events() - earlier)}
    args.count = 1
    outage, _, has_overlap = fail_over(args, Client(address(0)), hosts[-1])
    return result | {"Outage": in_ms(outage), "Rounds with two hosts": f"{has_overlap:d} of 1"}


def features(args: Namespace, hosts: list[Host]) -> Measures:
    """Time of each feature in the shell, the API and the web UI, with --count resources in groups and clones."""
    prepare(args, hosts)
    lines = [f"primitive d{n} ocf:systole:Dummy op monitor interval=1h" for n in range(args.count)]
    for group, first in enumerate(range(0, args.count - 4, 5)):
        lines.append(f"group g{group} d{first} d{first + 1} d{first + 2}")
        lines.append(f"colocation with-{group} 100: d{first + 3} g{group}")
        lines += [f"clone c{group} d{first + 4}"] if group % 10 == 0 else []
    configure(hosts[0], "\n".join(lines))
    hosts[0].run("systole crm_resource --wait")
    hosts[0].start("systole web")
    wait("the web UI", lambda: ":9664 " in hosts[0].run("ss -ltn"))
    times = json.loads(hosts[0].run(f"{sys.executable} {Path(__file__).resolve().with_name('features.py')}"))
    return {call: in_ms(seconds) for call, seconds in times.items()}


def hold(args: Namespace, hosts: list[Host]) -> Measures:
    """Moves, CPU time and memory during --seconds without a fault, optionally with --busy and --loss."""
    prepare(args, hosts)
    deploy(args, hosts[:2], args.count)
    client = Client(address(0))
    wait("the address", lambda: client.holder() == 1)
    time.sleep(10)
    for host in hosts if args.loss else []:
        rule = f"iifname eth0 numgen random mod 100 < {args.loss} drop"
        host.run(f"nft 'add table ip loss {{ chain c {{ type filter hook input priority 0; {rule}; }}; }}'")
    start_load(args, hosts[0])
    client.reset()
    before = [it.usage(EVERYTHING)[0] for it in hosts]
    time.sleep(args.seconds)
    wait("the address", client.holder)
    used = [it.usage(EVERYTHING)[0] - first for it, first in zip(hosts, before, strict=True)]
    fenced = (hosts[0].directory / "fence.calls").exists()
    result = {"Moves": str(client.moves()), "Fenced": "yes" if fenced else "no", "Longest outage": in_ms(client.outage())}
    return result | costs(args, hosts, used)


def costs(args: Namespace, hosts: list[Host], cpu_seconds: list[float]) -> Measures:
    """Formats the least and the most that a host has used during --seconds."""
    mib = [it.usage(EVERYTHING)[1] for it in hosts]
    low, high = (1000 * pick(cpu_seconds) / args.seconds for pick in (min, max))
    memory = " to ".join(dict.fromkeys(f"{pick(mib):.0f}" for pick in (min, max)))
    return {"CPU": f"{low:.1f} to {high:.1f} ms/s", "Memory": f"{memory} MiB"}


def idle(args: Namespace, hosts: list[Host]) -> Measures:
    """CPU time and memory of each host with one address and no client, during --seconds."""
    prepare(args, hosts)
    if args.pair:
        hosts = hosts[:2]
        deploy(args, hosts, 1)
    else:
        configure(hosts[0], f"primitive vip ocf:systole:IPaddr2 params ip={address(0)} op monitor interval=10s")
    time.sleep(20)
    before = [it.run_time(EVERYTHING) for it in hosts]
    time.sleep(args.seconds)
    return costs(args, hosts, [it.run_time(EVERYTHING) - first for it, first in zip(hosts, before, strict=True)])


def main() -> int:
    """Measures each program in a network namespace of its own."""
    scenarios = {it.__name__: it for it in (failover, servers, starts, features, hold, idle, scale, busy, notice, churn)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("scenario", choices=scenarios, help=" ".join(f"{k}: {v.__doc__}" for k, v in scenarios.items()))
    parser.add_argument("programs", nargs="+", metavar="PROGRAM")
    parser.add_argument("--fault", choices=["power", "cut", "carrier", "freeze", "kill"], default="power")
    parser.add_argument("--victim", choices=["leader", "follower"], help="fail this role, with one plain IPaddr2")
    parser.add_argument("--device", action="store_true", help="use a 3 s fence device and requires=quorum")
    parser.add_argument("--during", choices=["start", "stop", "promote", "monitor"], help="the unrelated action")
    parser.add_argument("--profile", help="timing profile")
    parser.add_argument("--lease", type=int, default=250, help="address-lease in ms; 0 sets none")
    parser.add_argument("--advert", type=float, default=0.1, help="VRRP advert interval in seconds")
    parser.add_argument("--busy", type=int, default=0, help="busy processes per core")
    parser.add_argument("--loss", type=int, default=0, help="packet loss between nodes, in percent")
    for name, default in {"count": 1, "nodes": 3, "rounds": 5, "seconds": 30}.items():
        parser.add_argument(f"--{name}", type=int, default=default)
    parser.add_argument("--logs", type=Path, help="copy the daemons' logs to this directory")
    parser.add_argument("--program", help=argparse.SUPPRESS)
    parser.add_argument("--pair", action="store_true", help="run the pair process instead of a cluster")
    args = parser.parse_args()
    args.pair |= args.program == "keepalived"
    if not args.program:
        command = ["unshare", "--net", sys.executable, *sys.orig_argv[1:], "--program"]
        return max(subprocess.call([*command, program]) for program in args.programs)
    with tempfile.TemporaryDirectory(dir="/var/tmp") as name:
        directory = Path(name)
        for link in ("systole", "crm"):
            (directory / link).symlink_to(Path(args.program).resolve())
        hosts = create_hosts(args.nodes, directory)
        try:
            print(args.program, flush=True)
            for measure, value in scenarios[args.scenario](args, hosts).items():
                print(f"  {measure}: {value}", flush=True)
        finally:
            for host in hosts:
                if host.namespaces.holder.returncode is None:
                    host.power_off()
            for log in directory.glob("*.log") if args.logs else []:
                args.logs.mkdir(parents=True, exist_ok=True)
                shutil.copy(log, args.logs)
    return 0


if __name__ == "__main__":
    sys.exit(main())
