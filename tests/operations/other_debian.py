"""other_debian DEBS ROOT: installs, uses and removes the packages on another Debian, with its systemd and keepalived. Needs root."""

import shutil
import sys
import urllib.request
from pathlib import Path

from ..support.namespaces import need
from .hosts import SHARED, Cluster, Host, enter

ADDRESS = "192.0.2.100"
INSTALL = "rm -f /usr/sbin/policy-rc.d; DEBIAN_FRONTEND=noninteractive apt-get install -y /mnt/debs/systole_*.deb /mnt/debs/systole-{}_*.deb"
CONFIG = f"""vrrp_instance VI_1 {{
interface eth0
virtual_router_id 51
@host1 priority 150
virtual_ipaddress {{
{ADDRESS}/24
}}
}}
"""
UNIT = """mkdir -p /srv/shop; hostname > /srv/shop/index.html
printf '[Service]\\nExecStart=python3 -m http.server -d /srv/shop 8080\\nTimeoutStopSec=3\\n' > /etc/systemd/system/shop.service; systemctl daemon-reload"""


def server():
    try:
        return urllib.request.urlopen(f"http://{ADDRESS}:8080", timeout=0.5).read().decode().strip()
    except OSError:
        return None


def pair():
    hosts = first, second = Host("host1"), Host("host2")

    def holders():
        return [it for it in hosts if it.is_on and f" {ADDRESS}/" in it.output("ip -o address")]

    for host in hosts:
        (host.namespaces.root / "etc/keepalived/keepalived.conf").write_text(CONFIG)
        host.run("systemctl enable --now keepalived")
    need("keepalived's election", lambda: holders() == [first])
    print(first.output(". /etc/os-release; echo $PRETTY_NAME; keepalived -v 2>&1 | head -n 1").strip())
    first.run(INSTALL.format("keepalived"))
    need("the pair process", lambda: holders() == [first] and first.succeeds("keepalived --status"))
    first.crash()
    need("keepalived's takeover", lambda: holders() == [second])
    first.power_on()
    need("the preemption", lambda: holders() == [first])
    for host in hosts:
        host.crash()


def cluster():
    nodes = Cluster(f"{INSTALL.format('pacemaker-tools')}; {UNIT}")
    nodes.any.run(f"crm service add shop --unit shop.service --ip {ADDRESS}/24 --check http://localhost:8080/")
    lost = next(it for it in nodes.hosts if it.name == server())
    lost.crash()
    need("the failover", lambda: server() not in (None, lost.name))
    lost.power_on()
    nodes.await_online()
    lost.run("DEBIAN_FRONTEND=noninteractive apt-get purge -y systole && ! pgrep -x systole")
    assert server() not in (None, lost.name)
    nodes.destroy()


if __name__ == "__main__":
    packages, root = (Path(it).resolve() for it in sys.argv[1:])
    enter(packages, names=())
    (SHARED / "packages").mkdir()
    (SHARED / "base").symlink_to(root)
    shutil.copytree(packages, SHARED / "debs")
    for case in pair, cluster:
        case()
        print(f"ok {case.__name__}")
