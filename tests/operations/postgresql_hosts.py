"""Hosts that run replicated PostgreSQL under Systole or Patroni, a writing client, and a watch for two primaries."""

import itertools
import json
import socket
import threading
import time
from pathlib import Path

import psycopg2

from ..support.namespaces import need, sh
from .hosts import Cluster, Host

ADDRESS = "192.0.2.100"
HOME = "var/lib/postgresql/db-server"
# As after `apt-get install postgresql`.
INSTALL = "pg_dropcluster 15 main; pg_createcluster 15 main --start >/dev/null"
DEVICE = "primitive fence{0} stonith:fence_ipmilan params ip=203.0.113.1{0} username=admin password=secret auth=md5 pcmk_host_list=host{0}\n"
SCHEMA = "create role app login password 'secret'; create table writes (n int primary key, pad text); grant all on writes to app"
ETCD = """cat >/etc/default/etcd <<END
ETCD_NAME={0.name}
ETCD_LISTEN_PEER_URLS=http://{0.address}:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://{0.address}:2380
ETCD_INITIAL_CLUSTER=host1=http://192.0.2.11:2380,host2=http://192.0.2.12:2380,host3=http://192.0.2.13:2380
ETCD_ENABLE_V2=true
END
rm -rf /var/lib/etcd/*; systemctl enable --now --no-block etcd"""
PATRONI = """pg_dropcluster 15 main; printf 'etcd:\\n  host: 127.0.0.1:2379\\n' >/etc/patroni/dcs.yml
pg_createconfig_patroni --hostip={0.address} --network=192.0.2.0/24 --port=5432 15 main
sed -i '/^ *pg_hba:/a\\      - host all all 192.0.2.0/24 md5' /etc/patroni/15-main.yml; systemctl enable --now patroni@15-main"""


def sql(host, statements):
    return host.run(f"""cd /; runuser -u postgres -- /usr/lib/postgresql/15/bin/psql -XqAt -v ON_ERROR_STOP=1 <<'END'\n{statements}\nEND""")[1].strip()


def is_primary(host, data=f"{HOME}/data"):
    """Looks at the processes and files, because a client may not reach the host."""
    root = host.namespaces.root
    try:
        lines = (root / data / "postmaster.pid").read_text().split("\n")
        is_standby = any((root / data / it).exists() for it in ("standby.signal", "recovery.signal"))
        return not is_standby and lines[7].strip() == "ready" and "(postgres) Z" not in (stat := (root / "proc" / lines[0] / "stat").read_text()) and "(postgres)" in stat
    except (OSError, IndexError):
        return False


def boot(host):
    """Powers a host on, but not under the hands of a fence agent, which would wait for it to be off."""
    if not host.is_on and sh("pgrep -x fence_ipmilan", check=False)[0]:
        host.power_on()
    return host.is_on


def phase(host):
    try:
        return json.loads(Path(host.namespaces.root / HOME / "state.json").read_text())["phase"]
    except (OSError, ValueError):
        return None


class Database:
    """Systole's."""

    addresses, data = [ADDRESS], f"{HOME}/data"

    def __init__(self, roles=("voter",) * 3, has_device=True, preparation=INSTALL):
        self.cluster = Cluster(preparation, roles)
        self.hosts = [it for it in self.cluster.hosts if it.name in self.cluster.workers]
        if has_device:
            self.cluster.load("".join(DEVICE.format(it.name[-1]) for it in self.hosts))

    def add(self, options=""):
        print(self.hosts[0].run(f"crm service add db --postgresql --ip {ADDRESS}/24 {options} 2>&1")[1].splitlines()[-1])
        sql(self.primary, SCHEMA)
        return self

    @property
    def primary(self):
        return next((it for it in self.hosts if it.is_on and is_primary(it, self.data)), None)

    @property
    def standbys(self):
        primary = self.primary
        return [it for it in self.hosts if it is not primary]

    def replicas(self):
        lines = self.cluster.any.output("timeout 10 systole crm status").splitlines()
        return "".join(it for it in lines if "Replicas of" in it)

    def is_whole(self):
        for host in self.hosts:
            boot(host)
        wanted, primary = len(self.hosts) - 1, self.primary
        if not primary or self.replicas().count(" synchronous") != wanted:
            return False
        try:
            return sql(primary, "select count(*) from pg_stat_replication where sync_state = 'quorum'") == str(wanted)
        except OSError:
            return False

    def switch_over(self, target):
        target.run(f"crm -w resource move db {target.name} && crm resource clear db")


class Patroni(Database):
    data = "var/lib/postgresql/15/main"

    def __init__(self):
        self.hosts = [Host(f"host{n}") for n in (1, 2, 3)]
        self.addresses = [it.address for it in self.hosts]
        for step in ETCD, PATRONI:
            for host in self.hosts:
                host.run(step.format(host))
            need("etcd", lambda: self.hosts[0].succeeds("curl -sf localhost:2379/health"))
        need("Patroni's standbys", self.is_whole, 180)
        sql(self.primary, SCHEMA)

    def is_whole(self):
        for host in self.hosts:
            boot(host)
        try:
            states = self.primary and sql(self.primary, "select state from pg_stat_replication where application_name like 'host_'")
        except OSError:
            return False
        return states == "streaming\nstreaming" and self.hosts[0].output("patronictl -c /etc/patroni/15-main.yml list").count("running") == 3

    def switch_over(self, target):
        target.run(f"patronictl -c /etc/patroni/15-main.yml switchover --force --candidate {target.name}")

    def copy(self, host):
        host.run(f"patronictl -c /etc/patroni/15-main.yml reinit --force 15-main {host.name}")


class Client:
    """Inserts rows all the time, and notes which were acknowledged and when two servers were primaries."""

    def __init__(self, database, first=0):
        self.database, self.acknowledged, self.times, self.overlaps, self.is_running = database, [], [], [], True
        self.next = first
        self.threads = [threading.Thread(target=it, daemon=True) for it in (self.write, self.watch)]
        for it in self.threads:
            it.start()
        self.await_write()

    def connect(self):
        for address in self.database.addresses:
            try:
                socket.create_connection((address, 5432), 0.2).close()
                return psycopg2.connect(
                    host=address, user="app", password="secret", dbname="postgres", target_session_attrs="read-write",
                    connect_timeout=2, tcp_user_timeout=1000, keepalives_idle=1, keepalives_interval=1, keepalives_count=1,
                )
            except (OSError, psycopg2.Error):
                continue
        raise OSError("no server accepts writes")

    def write(self):
        while self.is_running:
            try:
                connection = self.connect()
                connection.autocommit = True
                while self.is_running:
                    self.next += 1
                    connection.cursor().execute("insert into writes values (%s, repeat('x', 200))", [self.next])
                    self.acknowledged.append(self.next)
                    self.times.append(time.monotonic())
                    time.sleep(0.01)
            except (OSError, psycopg2.Error):
                time.sleep(0.05)

    def watch(self):
        while self.is_running:
            found = [it for it in self.database.hosts if it.is_on and is_primary(it, self.database.data)]
            # The first may have stopped before the second was looked at.
            if len(found) > 1 and is_primary(found[0], self.database.data):
                self.overlaps.append([it.name for it in found])
            time.sleep(0.05)

    def await_write(self, seconds=120):
        count = len(self.times) + 1
        need("a write", lambda: len(self.times) > count, seconds, 0.05)

    def longest_wait(self, since):
        times = [since, *(it for it in self.times if it > since)]
        return max(b - a for a, b in itertools.pairwise(times))

    def lost_rows(self):
        acknowledged = set(self.acknowledged)
        return sorted(acknowledged - {int(it) for it in sql(self.database.primary, "select n from writes").split()})

    def check(self):
        self.await_write()
        assert not self.overlaps, self.overlaps[:3]
        assert not (lost := self.lost_rows()), f"{len(lost)} acknowledged rows are lost: {lost[:10]}"

    def stop(self):
        self.is_running = False
