"""isolation DEBS [CASE[=ROUNDS]...]: takeover without a fence device, with Debian's Redis and default settings. Needs root.

Clients reach every host throughout: a partition separates only the hosts from each other. `cost` prints figures.
"""

import re
import socket
import statistics
import sys
import threading
import time
from pathlib import Path

from ..support.namespaces import need, sh, within
from .hosts import SHARED, Cluster, enter

ADDRESS, PORT = "192.0.2.100", 6379
# Redis waits this long for each key that it saves, and saves when it stops.
PREPARE = r"""printf 'bind *\nprotected-mode no\nrdb-key-save-delay 300000\n' >>/etc/redis/redis.conf
systemctl -q enable --now redis-server"""
ADD = f"crm service add cache --unit redis-server --ip {ADDRESS}/24"
PEERS = "{ 192.0.2.11, 192.0.2.12, 192.0.2.13 }"
PARTITION = f"""nft 'table inet cut {{ chain in {{ type filter hook input priority 0; iif != lo ip saddr {PEERS} drop; }}
    chain out {{ type filter hook output priority 0; oif != lo ip daddr {PEERS} drop; }}; }}'"""
HEAL = "nft delete table inet cut"
GUARD = "pkill -KILL -f 'systole [g]uard'"
# The loss timeout, two heartbeats, the start, and a busy machine.
TAKEOVER_S = 15


def ask(address, command="PING", connection=None):
    """Returns the answer of Redis, or None."""
    try:
        with connection.dup() if connection else socket.create_connection((address, PORT), 0.5) as it:
            it.sendall(command.encode() + b"\r\n")
            return it.recv(4096).decode().strip() or None
    except OSError:
        return None


def connects(address, port=PORT):
    """A server that is saving answers nothing, but its kernel still accepts connections."""
    try:
        socket.create_connection((address, port), 0.3).close()
    except OSError:
        return False
    return True


def serving(cluster):
    return [it for it in cluster.hosts if it.is_on and ask(it.address)]


def wait_of(cluster):
    return re.findall(r'"wait_for": *"([^"]*)"', cluster.any.output("crm drill --all-single-failures --json"))


def await_isolation(cluster):
    need("the service", lambda: ask(ADDRESS) and len(serving(cluster)) == 1)
    need("the short wait", lambda: set(wait_of(cluster)) == {"isolation"}, pause=0.5)
    return serving(cluster)[0]


def build():
    cluster = Cluster(PREPARE + "; rm -f /run/nologin; systemctl start systemd-logind user@0")
    assert "cuts it off" in cluster.any.run(ADD)[1]
    # A new cluster's first leases are longer.
    time.sleep(10)
    return cluster


def take_over(cluster, old):
    """Waits for the successor. From then on, no packet may come from the old copy."""
    began = time.monotonic()
    need("the successor", lambda: any(ask(it.address) for it in cluster.hosts if it is not old), TAKEOVER_S, pause=0.05)
    print(f"taken over after {time.monotonic() - began:.1f} s")
    assert not connects(old.address)
    need("the address", lambda: ask(ADDRESS), 5)
    return serving(cluster)[0]


def long_save(rounds):
    """The old copy saves for 45 s. Its node returns meanwhile in every second round."""
    cluster = build()
    for turn in range(int(rounds or 2)):
        old = await_isolation(cluster)
        assert ask(ADDRESS, f"EVAL \"redis.call('flushdb') for n = 1, 150 do redis.call('set', n, 'round-{turn}') end return 1\" 0") == ":1"
        old.run(PARTITION)
        new = take_over(cluster, old)
        process = new.output("pidof redis-server")
        assert old.succeeds("pidof redis-server"), "the successor has waited for the stop"
        if turn % 2:
            old.run(HEAL)
            # Nothing waits for the old copy, also if its node is preferred.
            cluster.await_online()
            new.run(f"crm resource move cache {old.name}; sleep 3; crm resource clear cache; pkill -KILL redis-server; true")
            need("the recovery", lambda: len(serving(cluster)) == 1 and ask(ADDRESS), 15)
            new = serving(cluster)[0]
            process = new.output("pidof redis-server")
            assert old.succeeds("pidof redis-server")
        while old.succeeds("pidof redis-server"):
            assert not connects(old.address) and ask(ADDRESS)
        assert old.output(f"grep -ao round-{turn} /var/lib/redis/dump.rdb | wc -l").strip() == "150"
        old.run(HEAL, check=False)
        cluster.await_online()
        cluster.settle()
        assert new.output("pidof redis-server") == process
        ask(ADDRESS, "FLUSHDB")
        new.run("crm -w resource cleanup cache")
    return cluster


def killed(_):
    """Nothing is left to stop the service, its package restarts it, and a new slice and a user each run a proxy."""
    cluster = build()
    old = await_isolation(cluster)
    old.run(r"mkdir /run/systemd/system/systole.service.d; printf '[Service]\nRestart=no\n' >/run/systemd/system/systole.service.d/own.conf")
    proxies = {PORT + 1: "--slice edge", PORT + 2: "--user"}
    for port, place in proxies.items():
        old.run(f"XDG_RUNTIME_DIR=/run/user/0 systemd-run {place} --socket-property ListenStream={port} /lib/systemd/systemd-socket-proxyd 127.0.0.1:{PORT}")
    old.run("systemctl daemon-reload; pkill -KILL -x systole; systemctl restart redis-server")
    connection = socket.create_connection((old.address, PORT), 1)
    proxied = {it: socket.create_connection((old.address, it), 1) for it in proxies}
    assert all(ask(None, connection=it) for it in proxied.values())
    new = take_over(cluster, old)
    assert not ask(None, connection=connection) and "PONG" in old.output("systemd-run -q --scope --slice user redis-cli ping")
    for port, it in proxied.items():
        assert not ask(None, connection=it) and not ask(None, connection=socket.create_connection((old.address, port), 1)), port
    old.run("systemctl restart redis-server")
    assert not connects(old.address)
    old.run("systemctl start systole")
    cluster.await_online()
    assert await_isolation(cluster) is new and not old.succeeds("pidof redis-server")
    return cluster


def undisturbed(rounds):
    """The gate drops no request to a healthy service."""
    cluster = build()
    host, failures, is_done = await_isolation(cluster), [], threading.Event()
    connection = socket.create_connection((ADDRESS, PORT), 2)

    def request():
        while not is_done.wait(0.01):
            failures.extend([time.strftime("%T")] * (not ask(None, connection=connection)))

    threading.Thread(target=request).start()
    firewall = "nft list ruleset >/tmp/rules; nft flush ruleset; sleep 1; (echo flush ruleset; cat /tmp/rules) | nft -f -"
    try:
        for _ in range(int(rounds or 1)):
            for disturbance in "systemctl reload systole", GUARD, firewall, f"{PARTITION}; sleep 3.8; {HEAL}":
                host.run(disturbance)
                time.sleep(2)
                assert await_isolation(cluster) is host and not failures, (disturbance, failures)
        host.run(f"crm -w resource unmanage cache; sleep 2; {PARTITION}; sleep 9; {HEAL}")
        assert not failures, failures
    finally:
        is_done.set()
    return cluster


def shared_storage(_):
    """Only a service that cannot write to a network file system gets the short wait."""
    cluster = Cluster(PREPARE + r"; mkdir /srv/shared; printf '[Service]\nExecStart=sleep infinity\n' >/etc/systemd/system/writer.service")
    for host in cluster.hosts:
        host.run("[ -e /dev/fuse ] || mknod /dev/fuse c 10 229; bindfs /mnt /srv/shared")
    text = cluster.any.run("crm service add writer --unit writer")[1]
    assert "storage" in text and "stop budget" in text, text
    # Debian's unit makes the file system read-only for Redis.
    assert "cuts it off" in cluster.any.run(ADD)[1]
    return cluster


def neighbours(_):
    """Another daemon's new child costs no service its short wait. A member that is not cut off can still save to one that is."""
    cluster = Cluster(PREPARE + r"""; cd /etc/systemd/system
        printf '[Service]\nExecStart=perl -e "fork or exec qw(sleep 60) while sleep 1"\n' >spawner.service
        printf '[Service]\nExecStart=perl -e sleep\nExecStartPost=sleep 2\nExecStop=sh -c "sleep 1; redis-cli set last word >/mnt/saved"\n' >app.service
        systemctl start spawner""")
    assert "cuts it off" in cluster.any.run(f"{ADD} --unit app")[1]
    old = await_isolation(cluster)
    old.run(f"crm -w resource meta cache-unit2 set shared-storage true; sleep 2; {PARTITION}")
    need("the stop", lambda: sh("cat /mnt/saved", check=False)[1].strip() == "OK", 30)
    return cluster


def shapes(_):
    """The verdict sees what a service opens after its start. The gate covers a slow start, and an instance that begins behind it."""
    redis = "redis-server --protected-mode no --save '' --port"
    units = {
        "late.service": f"ExecStart=sh -c \"sleep 0.5; exec {redis} 0 --unixsocket /run/late --unixsocketperm 666\"",
        "idle.socket": "[Socket]\nListenStream=/run/idle",
        "idle.service": "ExecStart=perl -e sleep",
        "git.socket": f"[Socket]\nListenStream={ADDRESS}:7003\nFreeBind=yes",
        "git.service": "ExecStart=perl -e sleep",
        "job.timer": "[Timer]\nOnCalendar=yearly",
        "job.service": "Type=oneshot\nExecStart=/opt/docker run job",
        "pool.service": "Type=oneshot\nRemainAfterExit=yes\nExecStart=true\n[Unit]\nWants=pool@7001.service",
        "pool@.service": f"ExecStart={redis} %i\n[Unit]\nPartOf=pool.service",
        "slow.service": f"ExecStart={redis} {PORT}\nExecStartPost=sh -c '[ %H != host1 ] || sleep 80'",
    }
    (SHARED / "units").mkdir(exist_ok=True)
    for name, text in units.items():
        (SHARED / "units" / name).write_text(f"{'[Service]' * name.endswith('.service')}\n{text}\n")
    cluster = Cluster("cp /mnt/units/* /etc/systemd/system; ln -s /bin/true /opt/docker")
    old = cluster.any
    for unit, cause in ("late", "Unix socket"), ("idle.socket", "Unix socket"), ("job.timer", "cgroup"):
        text = old.run(f"crm service add it --unit {unit} && crm service remove it")[1]
        assert cause in text, text
    old.run("crm service add pool --unit pool && crm -F -w resource move pool host1")
    old.run(f"crm service add git --unit git.socket --ip {ADDRESS}/24 && crm -F -w resource move git host1")
    old.run(f"systemd-run {redis} 7003 --bind {old.address}")
    cluster.load("primitive slow systemd:slow\nlocation first slow 100: host1")
    need("the start", lambda: ask(old.address))
    time.sleep(3)
    old.run(r"mkdir /run/systemd/system/systole.service.d; printf '[Service]\nRestart=no\n' >/run/systemd/system/systole.service.d/own.conf")
    old.run("systemctl daemon-reload; pkill -KILL -x systole")
    need("the successor", lambda: any(ask(it.address) for it in cluster.hosts[1:]), TAKEOVER_S)
    old.run("systemctl start pool@7002; until ss -Hltn sport 7002 | grep -q .; do sleep 0.1; done; systemctl status slow | grep -q activating")
    assert not any(connects(old.address, it) for it in (PORT, 7001, 7002))
    assert connects(old.address, 7003), "a bystander has the port of a socket unit on its own address"
    return cluster


def cost(_):
    cluster = build()
    host = await_isolation(cluster)
    host.run("crm -w resource unmanage cache")
    figures = {True: [], False: []}
    for has_gate in [True, False] * 7:
        host.run(f"crm -w resource {'manage' if has_gate else 'unmanage'} cache")
        assert within(10, lambda has_gate=has_gate: host.succeeds("nft list ruleset | grep -q 192.0.2.100") == has_gate)
        if not has_gate:
            host.run("systemctl stop systole")
        row = sh(f"redis-benchmark -h {ADDRESS} -t get -n 200000 -c 20 --csv")[1].splitlines()[-1].replace('"', "").split(",")
        figures[has_gate].append((float(row[1]), float(row[2])))
        host.run("systemctl start systole")
        cluster.await_online()
    for has_gate, runs in figures.items():
        rate, latency = map(statistics.median, zip(*runs))
        print(f"{'with' if has_gate else 'without'} the gate: {rate:.0f} requests/s, {latency:.3f} ms")
    return cluster


CASES = {it.__name__: it for it in (long_save, killed, undisturbed, shared_storage, neighbours, shapes)}

if __name__ == "__main__":
    enter(Path(sys.argv[1]).resolve())
    for case in sys.argv[2:] or CASES:
        name, _, argument = case.partition("=")
        print(f"== {name}")
        (CASES | {"cost": cost})[name](argument).destroy()
