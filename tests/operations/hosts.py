"""Hosts in namespaces that boot systemd and run the packages. This process is their switch and client."""

import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from ..support.namespaces import ENVIRONMENT, Namespaces, need, sh, within

HERE = Path(__file__).resolve().parent
SHARED = Path("/mnt")
NAMES = ["host1", "host2", "host3"]
SSH = """printf '192.0.2.1%s host%s\\n' 1 1 2 2 3 3 >/etc/hosts; echo 127.0.0.1 localhost >>/etc/hosts
[ -e /mnt/key ] || ssh-keygen -q -t ed25519 -N '' -f /mnt/key
rm -rf /root/.ssh; install -Dm600 /mnt/key /root/.ssh/id_ed25519; cp /mnt/key.pub /root/.ssh/authorized_keys
echo StrictHostKeyChecking accept-new >/root/.ssh/config; systemctl -q enable --now ssh"""


def take_lines(name):
    """Empties a shared log, and returns the words that it had."""
    path = SHARED / name
    words = path.read_text().split() if path.exists() else []
    path.write_text("")
    return words


def enter(packages, names=("systole", "systole-pacemaker-tools")):
    """Runs the program again in namespaces without a route to the outside, and sets up the network."""
    if "HOSTS_CGROUP" not in os.environ:
        own = Path("/proc/self/cgroup").read_text().split("0::")[-1].strip()
        group = tempfile.mkdtemp(dir=sh("findmnt -no TARGET -t cgroup2")[1].split()[0] + own)
        environment = {**ENVIRONMENT, "HOSTS_CGROUP": group}
        unshare = ["setpriv", "--pdeathsig", "KILL", "unshare", "-mnpiu", "--kill-child", "--mount-proc"]
        try:
            sys.exit(subprocess.call([*unshare, sys.executable, "-uB", *sys.orig_argv[1:]], env=environment))
        finally:
            within(10, lambda: not sh(f"find {group} -depth -type d -delete", check=False)[0])
    sh(f"""set -e; mount -t tmpfs tmpfs /mnt; cp {HERE}/power {HERE}/boot {HERE}/../support/systemd-host /mnt
        for it in {' '.join(names)}; do dpkg-deb -x {packages}/"$it"_*.deb /mnt/packages; done
        ip link set lo up; ip link add br0 up address 02:00:00:00:00:fe type bridge; ip address add 192.0.2.1/24 dev br0""")
    for n in (1, 2, 3):
        sh(f"""ip address add 203.0.113.1{n} dev lo; mkdir /mnt/bmc{n}; cd /mnt/bmc{n}
            setsid -f {HERE}/../support/ipmi-bmc host{n} 203.0.113.1{n} 623 /mnt/power
            until ss -Hnul src 203.0.113.1{n}:623 | grep -q .; do sleep 0.05; done""")


class Host:
    # Gives each host a disk of its own, which a test can fill.
    disk_mib = None

    def __init__(self, name):
        self.name, self.home, self.address = name, SHARED / name, f"192.0.2.1{name[-1]}"
        sh(f"umount --lazy {self.home}", check=False)
        shutil.rmtree(self.home, ignore_errors=True)
        self.home.mkdir()
        if self.disk_mib:
            sh(f"mount -t tmpfs -o size={self.disk_mib}m,mode=755 tmpfs {self.home}")
        self.power_on()

    @property
    def is_on(self):
        return (self.home / "on").exists()

    def power_on(self):
        group = tempfile.mkdtemp(dir=os.environ["HOSTS_CGROUP"])
        with open(self.home / "console", "w") as console:
            self.namespaces = Namespaces(["/mnt/boot", self.name], group, console)
        self.namespaces.connect("eth0", f"02:00:00:00:00:0{self.name[-1]}", "br0", self.name)
        sh(f"cd {self.home}; rm -f cut bmc-off; touch on")
        self.run(f"ip link set eth0 up gso_max_segs 1; ip address add {self.address}/24 brd + dev eth0")
        self.run("ip route add 203.0.113.0/24 via 192.0.2.1")
        os.write(self.namespaces.holder.stdin.fileno(), b"\n")
        threading.Thread(target=self.await_power_cut, args=[self.namespaces], daemon=True).start()
        need("the boot", lambda: not self.is_on or self.succeeds("systemctl is-active dbus"))

    def await_power_cut(self, namespaces):
        while namespaces.holder.poll() is None and not (self.home / "cut").exists():
            time.sleep(0.1)
        sh(f"ip link delete {self.name}", check=False)
        namespaces.kill()
        (self.home / "on").unlink()

    def crash(self):
        (self.home / "cut").touch()
        need("the power cut", lambda: not self.is_on)

    def run(self, script, check=True):
        return self.namespaces.run('crm() { systole crm "$@"; }; ' + script, check)

    def output(self, script):
        return self.run(script, check=False)[1]

    def succeeds(self, script):
        return not self.run(script, check=False)[0]


class Cluster:
    """A new cluster, on whose hosts `preparation` has run."""

    def __init__(self, preparation, roles=("voter",) * 3, kind=Host):
        self.hosts = [kind(f"host{n + 1}") for n in range(len(roles))]
        self.workers = [host.name for host, role in zip(self.hosts, roles) if role != "witness"]
        for host, role in zip(self.hosts, roles):
            host.run(preparation)
            command = "init" if host is self.any else "join " + self.token(f"--role {role}")
            host.run(f"systole {command} --name {host.name} --address {host.address}")
            need("the daemon", lambda: self.any.succeeds("systole token"))
        self.await_online()
        take_lines("fenced")

    @property
    def any(self):
        return next(it for it in self.hosts if it.is_on)

    def token(self, options):
        return self.any.run(f"systole token {options}")[1].split()[-1]

    def await_online(self):
        need("all nodes", lambda: f"Online: [ {' '.join(self.workers)} ]" in self.any.output("systole crm_mon -1"))

    def load(self, text, method="update"):
        (SHARED / "load.crm").write_text(text + "\n")
        self.any.run(f"crm -F configure load {method} /mnt/load.crm")

    def settle(self):
        """Waits until the cluster is idle. The node that is asked may be fenced meanwhile."""
        return any(self.any.succeeds("sleep 0.3; crm_resource --wait --timeout=30s") for _ in range(2))

    def holder(self, address):
        return next((it for it in self.hosts if it.is_on and f" {address}/" in it.output("ip -o address")), None)

    def destroy(self):
        for host in self.hosts:
            host.crash()
