"""Two hosts in namespaces, joined by two bridges, that run keepalived or the pair process."""

import os
import shutil
import signal
import subprocess
import tempfile
import time
from pathlib import Path

ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C"}
BOOT = """set -e; hostname $0; cd $1; mount -t tmpfs -o mode=755 tmpfs /run; mkdir /run/t; mount -c --bind . /run/t
for it in /tmp /var/lib; do mount -t tmpfs tmpfs $it; done; [ ! -S /dev/log ] || mount --bind /dev/null /dev/log
ip link set lo up; echo ready; exec >/dev/null; while :; do sleep 3600 & wait; done"""


def within(seconds, condition, pause=0.2):
    end = time.monotonic() + seconds
    while not (result := condition()) and time.monotonic() < end:
        time.sleep(pause)
    return result


class Host:
    def __init__(self, name, shared):
        command = ["setpriv", "--pdeathsig", "KILL", "unshare", "-mnup", "--mount-proc", "--kill-child", "bash", "-c", BOOT]
        self.name, self.holder = name, subprocess.Popen([*command, name, shared], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=ENVIRONMENT)
        assert self.holder.stdout.readline() == b"ready\n"
        self.pid = int(Path(f"/proc/{self.holder.pid}/task/{self.holder.pid}/children").read_text())
        self.root = Path(f"/proc/{self.pid}/root")

    def run(self, script):
        command = ["nsenter", "-t", str(self.pid), "-m", "-n", "-u", "-p", "timeout", "120", "bash", "-c", script]
        return subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, check=False).stdout


class Network:
    """`program` is "keepalived", or the path of systole."""

    START = "setsid /run/t/keepalived -nlG -f /run/k.conf >>/run/log 2>&1 &"
    STOP = "p=$(cat /run/keepalived.pid) && kill $p && while kill -0 $p; do sleep 0.1; done"
    RELOAD = "kill -HUP $(cat /run/keepalived.pid)"

    def __init__(self, program):
        self.shared = Path(tempfile.mkdtemp(dir="/var/tmp"))
        self.shared.chmod(0o755)
        source = shutil.which(program, path=ENVIRONMENT["PATH"])
        try:
            os.link(source, self.shared / "keepalived")
        except OSError:
            shutil.copy(source, self.shared / "keepalived")
        subprocess.run(["sh", "-c", """printf '#!/bin/sh\\necho "$*" >>/run/told\\n' >tell; chmod 755 tell"""], cwd=self.shared, check=True)
        self.switch, *self.hosts = (Host(name, self.shared) for name in ("switch", "h1", "h2"))
        for net in (0, 1):
            self.switch.run(f"ip link add br{net} up type bridge mcast_snooping 0")
            for number, host in enumerate(self.hosts, 11):
                peer = f"eth{net} address 02:00:00:00:0{net}:{number} netns {host.pid}"
                link = f"nsenter -t {self.switch.pid} -n ip link add {host.name}-{net} up master br{net} type veth peer name {peer}"
                subprocess.run(link.split(), env=ENVIRONMENT, check=True)
                host.run(f"sysctl net.ipv6.conf.eth{net}.accept_dad=0; ip link set eth{net} up")
                host.run(f"ip address add 10.77.{net}.{number}/24 dev eth{net}")

    def write(self, text):
        for host in self.hosts:
            (host.root / "run/k.conf").write_text(text)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for host in [*self.hosts, self.switch]:
            os.kill(host.pid, signal.SIGKILL)
            host.holder.communicate()
        shutil.rmtree(self.shared)
