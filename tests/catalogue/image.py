"""The hosts' root file system: a Debian, a layer with a row's packages, and one with Systole. The first two are cached."""

import hashlib
import os
import shlex
import shutil
import subprocess
from pathlib import Path

from ..operations.hosts import SHARED
from ..support.namespaces import sh

# Outside the checkout, so that a clean one need not build the images again.
CACHE = Path("/var/cache/systole-catalogue")
BASE = "systemd systemd-sysv dbus iproute2 procps psmisc nftables needrestart busybox-static curl resource-agents fence-agents ipmitool"
# The step `upgrade` installs these again. Most servers use the library.
UPGRADES = "/var/cache/upgrades"
INSTALL = r"""set -e; export DEBIAN_FRONTEND=noninteractive
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
apt-get update -q; apt-get install -qy --no-install-recommends {packages} libssl3
mkdir {upgrades}; cd {upgrades}; apt-get download {packages} libssl3
rm -rf /usr/sbin/policy-rc.d /var/lib/apt/lists/* /var/cache/apt/archives/*.deb"""
# The bystander is linked statically, so no upgrade concerns it.
HOST = r"""set -e; dpkg -i /mnt/systole_*.deb
printf '127.0.0.1 localhost\n192.0.2.1 client\n' >/etc/hosts; for n in 1 2 3; do echo 192.0.2.1$n host$n; done >>/etc/hosts
rm -f /etc/hostname /var/lib/dbus/machine-id; : >/etc/resolv.conf; : >/etc/machine-id; touch /etc/prepared
printf '[Service]\nExecStart=/bin/busybox httpd -f -p 8000 -h /srv\nTimeoutStopSec=2\n' >/etc/systemd/system/bystander.service
systemctl -q mask apt-daily.timer apt-daily-upgrade.timer console-getty.service
"""


def in_overlay(lower, upper, script):
    """Returns a command that runs a script in a root whose changes go to `upper`."""
    steps = f"""set -e; mkdir -p {upper} {upper}.work {upper}.root; cd {upper}.root
        mount -t overlay overlay -o lowerdir={lower},upperdir={upper},workdir={upper}.work,index=off,metacopy=off .; cd "$PWD"
        mount -t proc proc proc; mount --rbind /dev dev; mount --bind /mnt mnt; mount -t tmpfs tmpfs run
        chroot . bash -c {shlex.quote(script)}"""
    return ["unshare", "-mpuf", "bash", "-c", steps]


def cached(key, build):
    path = CACHE / hashlib.sha256(key.encode()).hexdigest()[:12]
    if not path.exists():
        scratch = CACHE / "new"
        shutil.rmtree(scratch, ignore_errors=True)
        scratch.mkdir(parents=True)
        result = subprocess.run(build(scratch / "root"), stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if result.returncode:
            raise OSError(f"failed to build an image: {result.stdout[-2000:]}{result.stderr[-4000:]}")
        (scratch / "root").rename(path)
    return path


def layers(row):
    """Returns the cached layers as an overlay's `lowerdir`. Builds missing ones, which needs Debian's mirror."""
    mirror = os.environ.get("DEBIAN_MIRROR", "").split()
    base = cached(BASE, lambda root: ["mmdebstrap", "--variant=important", f"--include={BASE}", "bookworm", root, *mirror])
    script = INSTALL.format(packages=row.packages, upgrades=UPGRADES)
    return f"{cached(BASE + script, lambda root: in_overlay(base, root, script))}:{base}"


def prepare(row, packages):
    """Completes the root that the hosts boot, and returns a copy of it for the client."""
    lower, top, client = layers(row), SHARED / "packages", SHARED / "client"
    shutil.copy(next(packages.glob("systole_*.deb")), SHARED)
    sh(shlex.join(in_overlay(lower, top, HOST + row.setup)))
    (SHARED / "base").symlink_to(lower)
    sh(f"""set -e; mkdir -p {client}/{{upper,work,root}}; cd {client}
        mount -t overlay overlay -o lowerdir={top}:{lower},upperdir=upper,workdir=work,index=off root; mount --rbind /dev root/dev""")
    return client / "root"
