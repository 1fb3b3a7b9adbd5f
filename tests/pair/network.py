"""Two hosts in namespaces, joined by two bridges, that run keepalived or the pair process."""

import os
import shutil
import tempfile
from pathlib import Path

from ..support.namespaces import ENVIRONMENT, IDLE, Namespaces

BOOT = """set -e; hostname $0; cd $1; mount -t tmpfs -o mode=755 tmpfs /run; mkdir /run/t; mount -c --bind . /run/t
for it in /tmp /var/lib; do mount -t tmpfs tmpfs $it; done; [ ! -S /dev/log ] || mount --bind /dev/null /dev/log
"""
# After the word "quoted" and a name, it shows how the further words were split.
TELL = """#!/bin/sh
[ "$1" != quoted ] || set -- "$1" "$2" "$(shift 2; printf '[%s]' "$@" | tr ' ' _)"
printf '%s\\n' "$*" >>/run/told
"""


class Host(Namespaces):
    def __init__(self, name, shared):
        super().__init__(["bash", "-c", BOOT + IDLE, name, shared])
        self.name = name

    def output(self, script):
        return self.run(f"exec 2>/dev/null; {script}", check=False)[1]


class Network:
    """Each host runs one of `programs`: keepalived, or the path of systole."""

    START = "setsid /run/t/$(hostname)/keepalived -nlG -f /run/k.conf >>/run/log 2>&1 &"
    STOP = "p=$(cat /run/keepalived.pid) && kill $p && while kill -0 $p; do sleep 0.1; done"
    RELOAD = "kill -HUP $(cat /run/keepalived.pid)"

    def __init__(self, *programs):
        self.shared = Path(tempfile.mkdtemp(dir="/var/tmp"))
        self.shared.chmod(0o755)
        for host, program in zip(("h1", "h2"), programs, strict=True):
            source, target = shutil.which(program, path=ENVIRONMENT["PATH"]), self.shared / host / "keepalived"
            target.parent.mkdir(0o755)
            try:
                os.link(source, target)
            except OSError:
                shutil.copy(source, target)
        (self.shared / "tell").write_text(TELL)
        (self.shared / "tell").chmod(0o755)
        self.switch, *self.hosts = (Host(name, self.shared) for name in ("switch", "h1", "h2"))
        for net in (0, 1):
            self.switch.run(f"ip link add br{net} up type bridge mcast_snooping 0")
            for number, host in enumerate(self.hosts, 11):
                switch = ["nsenter", "-t", str(self.switch.pid), "-n"]
                host.connect(f"eth{net}", f"02:00:00:00:0{net}:{number}", f"br{net}", f"{host.name}-{net}", switch)
                host.output(f"sysctl net.ipv6.conf.eth{net}.accept_dad=0; ip link set eth{net} up")
                host.run(f"ip address add 10.77.{net}.{number}/24 dev eth{net}")

    def write(self, text):
        for host in self.hosts:
            (host.root / "run/k.conf").write_text(text)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for host in [*self.hosts, self.switch]:
            host.kill()
        shutil.rmtree(self.shared)
