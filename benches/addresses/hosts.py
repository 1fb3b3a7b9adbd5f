"""Hosts in namespaces that run Systole or keepalived. The calling process is their switch and client."""

import os
import re
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from tests.support.namespaces import ENVIRONMENT, IDLE, Namespaces, need

BOOT = """set -e; hostname $1; cd $2
for d in /run /var/lib /etc/systole; do [ ! -d $d ] || mount -t tmpfs -o mode=755 tmpfs $d; done
mkdir -p /run/resource-agents /var/lib/systole $1; mount --bind $1 /var/lib/systole
"""
# The guard runs under the name of the binary's file, which may be any.
DAEMONS = "^[^ ]* (daemon|guard)( |$)"
# The results of a scenario by name, with their units.
Measures = dict[str, str]


def in_ms(seconds: float) -> str:
    """Formats a time."""
    return f"{1000 * seconds:,.0f} ms"


def ip(commands: str) -> None:
    """Runs `ip` commands, one per line, on the switch."""
    subprocess.run(["ip", "-b", "-"], input=commands, text=True, check=True, env=ENVIRONMENT)


def wait(what: str, condition: Callable[[], object], seconds: float = 120, pause: float = 0.05) -> None:
    """Polls until the condition holds, often enough to measure the time."""
    need(what, condition, seconds, pause)


class Host:
    """Host number n. The cluster uses eth0 (10.70.0.n); the addresses are on eth1 (10.71.0.n/16)."""

    def __init__(self, number: int, directory: Path) -> None:
        self.number, self.name, self.directory = number, f"h{number}", directory
        self.daemon = ""
        self.power_on()

    def power_on(self) -> None:
        """Boots the host, and starts the daemon that it ran before."""
        (self.directory / f"{self.name}.off").unlink(missing_ok=True)
        self.namespaces = Namespaces(["bash", "-c", BOOT + IDLE, "-", self.name, str(self.directory)])
        self.pid = self.namespaces.pid
        for n in (0, 1):
            self.namespaces.connect(f"eth{n}", f"02:00:00:00:0{n}:{self.number:02x}", f"br{n}", f"{self.name}-{n}")
            self.run(f"ip link set eth{n} up; ip address add 10.7{n}.0.{self.number}/16 dev eth{n}")
        self.run("sysctl -q net.ipv4.conf.all.arp_ignore=1")
        if self.daemon:
            self.start(self.daemon)

    def power_off(self) -> None:
        """Disconnects the host and kills its processes."""
        ip(f"link set {self.name}-0 nomaster\nlink set {self.name}-1 nomaster")
        (self.directory / f"{self.name}.off").touch()
        with open(f"/proc/{self.pid}/ns/net", "rb"):  # keeps the links until they are deleted
            self.namespaces.kill()
            ip(f"link delete {self.name}-0\nlink delete {self.name}-1")

    def run(self, script: str, check: bool = True) -> str:
        """Runs a shell script in the shared directory, and returns its output."""
        return self.namespaces.run(f"cd {self.directory}; PATH=$PWD:$PATH; {script}", check)[1]

    def start(self, daemon: str) -> None:
        """Starts a daemon in the background."""
        self.daemon = daemon
        self.run(f"setsid {daemon} >> {self.name}.log 2>&1 &")

    def processes(self, pattern: str) -> list[int]:
        """Returns the processes of this host whose command line matches."""
        command = ["pgrep", "--ns", str(self.pid), "--nslist", "pid", "-f", pattern]
        return [int(pid) for pid in subprocess.run(command, capture_output=True, check=False).stdout.split()]

    def run_time(self, pattern: str) -> float:
        """Returns the CPU seconds of the matching processes' threads. Unlike `usage`, it is not sampled."""
        threads = (it for pid in self.processes(pattern) for it in Path(f"/proc/{pid}/task").glob("*/schedstat"))
        return sum(int(it.read_text().split()[0]) for it in threads) / 1e9

    def usage(self, pattern: str, children: bool = False) -> tuple[float, float]:
        """Returns the CPU seconds of the matching processes, or of their ended children, and their MiB (PSS)."""
        fields = slice(15, 17) if children else slice(13, 15)
        ticks = kib = 0
        for pid in self.processes(pattern):
            try:
                ticks += sum(map(int, Path(f"/proc/{pid}/stat").read_text().split()[fields]))
                kib += sum(map(int, re.findall(r"\nPss: +(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text())))
            except OSError:
                pass  # it has exited
        return ticks / os.sysconf("SC_CLK_TCK"), kib / 1024


def create_hosts(count: int, directory: Path) -> list[Host]:
    """Creates the two networks and boots the hosts."""
    ip("link set lo up\nlink add br0 up type bridge\nlink add br1 up address 02:00:00:00:01:fe type bridge")
    ip("address add 10.71.0.254/16 dev br1")
    hosts = [Host(number, directory) for number in range(1, count + 1)]
    # All namespaces share one limit on learnt neighbours, which 32 hosts reach.
    entries = (f"neigh add 10.70.0.{it.number} lladdr 02:00:00:00:00:{it.number:02x} dev eth0\n" for it in hosts)
    (directory / "neighbours").write_text("".join(entries))
    for host in hosts if count > 16 else []:
        host.run("ip -b neighbours")
    return hosts


def form_cluster(hosts: list[Host], options: str = "") -> None:
    """Makes a cluster of the hosts, which chooses its voters. `options` are passed to each daemon."""
    for host in hosts:
        identity = f"--name {host.name} --address 10.70.0.{host.number}"
        if host is hosts[0]:
            host.run(f"systole init {identity}")
        else:
            token = hosts[0].run("systole token")
            host.run(f"systole join {identity} {token.split()[-1]}")
        host.start(f"systole daemon {options}")
        await_online(hosts[0], host)
    time.sleep(11)  # a younger daemon waits out the leases that it may have granted before


def await_online(observer: Host, host: Host) -> None:
    """Waits until the observer's status shows the host as online."""
    pattern = rf"Online:.* {host.name} "
    wait(f"{host.name} to join", lambda: re.search(pattern, observer.run("systole crm_mon -1", check=False)), pause=0.2)


def configure(host: Host, text: str) -> None:
    """Loads configuration in crm syntax."""
    (host.directory / "load.crm").write_text(text + "\n")
    host.run("crm --force configure load update load.crm")
