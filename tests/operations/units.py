"""units DEBS [CASE...]: who may start a managed unit, and when its stop counts. Needs root."""

import sys
import time
from pathlib import Path

from ..support.namespaces import need, sh
from .hosts import SHARED, Cluster, enter

UNITS = {
    "worker": "ExecStart=sleep infinity",
    # Like the unit of a container, it only asks another daemon.
    "controller": "Type=oneshot\nRemainAfterExit=yes\nExecStart=systemctl start worker\nExecStop=false",
    "careless": "ExecStart=perl -e sleep\nExecStop=false",
    "launcher": "Type=oneshot\nRemainAfterExit=yes\nExecStart=setsid -f perl -e 'sleep 7777'\nExecStop=pkill -f 'sleep [7]777'",
    "forking": "ExecStart=sh -c 'sleep 86400 & exec sleep infinity'\nKillMode=process",
    "switcher": "ExecStart=sh -c \"su - -c 'setsid -f sleep 5555'; systemd-run --scope sleep 5555 & exec perl -e sleep\"",
    "parent": "ExecStart=sh -c \"su - -c 'exec sleep 6666' & exec perl -e sleep\"",
    "tardy": "ExecStart=perl -e sleep\nExecStartPost=sleep 6",
    "wanted": "ExecStart=perl -e sleep",
    "named": "ExecStart=perl -e sleep\nRestart=always\n[Install]\nAlias=alias.service",
    "main": "ExecStart=perl -e sleep\nTimeoutStartSec=3",
    "companion": "ExecStart=perl -e sleep\nRestart=always\n[Unit]\nBindsTo=main.service\nAfter=main.service\n[Install]\nWantedBy=multi-user.target",
    "exporter": "ExecStart=perl -e sleep\n[Unit]\nPartOf=main.service\n[Install]\nWantedBy=multi-user.target",
    "app": "ExecStart=sleep infinity\n[Install]\nWantedBy=multi-user.target",
}
# Each stop holds one lock for 4 s.
LOCKING_AGENT = """#!/bin/sh
state=/run/locking-$OCF_RESOURCE_INSTANCE
case $1 in
start) touch $state ;;
stop) flock /run/tool.lock sleep 4 && rm -f $state ;;
monitor) [ -e $state ] || exit 7 ;;
meta-data) echo '<resource-agent name="locking"><parameters/><actions/></resource-agent>' ;;
esac
"""


def build(*resources, timeout=""):
    """Returns a cluster without fencing whose first host runs these resources."""
    for name, text in UNITS.items():
        (SHARED / f"{name}.service").write_text(f"[Service]\n{text}\n")
    (SHARED / "locking").write_text(LOCKING_AGENT)
    cluster = Cluster("cp /mnt/*.service /etc/systemd/system; systemctl -q enable app; install -D /mnt/locking /usr/lib/ocf/resource.d/test/locking")
    lines = [f"primitive r{n} {it} op monitor interval=5s {timeout}\nlocation l{n} r{n} 100: host1\n" for n, it in enumerate(resources)]
    cluster.load("property stonith-enabled=false\n" + "".join(lines))
    cluster.settle()
    return cluster


def active(cluster, unit):
    return [it.name for it in cluster.hosts if it.is_on and it.succeeds(f"systemctl is-active {unit}")]


def stops():
    cluster = build("systemd:controller", "systemd:careless", "systemd:forking", "systemd:launcher")
    first = cluster.hosts[0]
    assert "no effect" in first.run("crm resource meta r0 set stop-grace 2s", check=False)[1]
    first.run("pkill -f 'sleep [7]777'; crm -F node standby host1")
    need("the moves", lambda: all(active(cluster, it) in (["host2"], ["host3"]) for it in ("careless", "forking", "launcher")))
    cluster.settle()
    assert not first.succeeds("pgrep -f 'sleep [8]6400'")
    for _ in range(2):
        assert active(cluster, "worker") == ["host1"] and "reset-failed controller.service" in first.output("crm status")
        first.run("crm resource cleanup r0", check=False)
        cluster.settle()
    first.run("systemctl stop worker; systemctl reset-failed controller; crm resource cleanup r0")
    need("the recovery", lambda: active(cluster, "worker") in (["host2"], ["host3"]))
    return cluster


def queued_stops():
    cluster = build(*["ocf:test:locking"] * 3, timeout="op stop timeout=7s")
    cluster.any.run("crm -w node standby host1")
    assert not cluster.any.succeeds("ls /run/locking-*") and "FAILED" not in cluster.any.output("crm status")
    return cluster


def permits():
    cluster = build("systemd:app")
    first, second, third = cluster.hosts
    assert "systole release app.service" in second.output("systemctl start app; systemctl status app")
    assert active(cluster, "app") == ["host1"]

    # An unmanaged unit returns only where it ran.
    first.run("crm -w resource unmanage r0")
    need("the note", lambda: first.succeeds("grep -r Resumes /etc/systemd/system/app.service.d"))
    for host in second, first:
        host.crash()
        host.power_on()
        cluster.await_online()
    need("the unmanaged unit", lambda: active(cluster, "app") == ["host1"])

    # Unless it has been started by hand elsewhere.
    first.crash()
    second.run("systemctl start app")
    need("its probe", lambda: "host2" in second.output("crm resource status r0"), 30)
    first.power_on()
    cluster.await_online()
    time.sleep(5)
    assert active(cluster, "app") == ["host2"]
    first.run("crm -w resource manage r0")

    sh("ip link set host3 down")
    time.sleep(7)
    third.run("systole release app && systemctl start app && systemctl is-active app && systemctl stop app")
    sh("ip link set host3 up")
    cluster.await_online()
    third.run("systole stop")
    first.run("crm cluster remove host3")
    third.run("systole release --all && systemctl start app && systemctl is-active app")
    return cluster


def parts():
    """The only copy of a daemon is adopted, although one of its parts runs everywhere."""
    cluster = build()
    last = cluster.hosts[-1]
    for host in cluster.hosts:
        host.run("systemctl -q enable companion exporter; systemctl start exporter")
    process = last.run("systemctl start companion; systemctl show -p MainPID main")[1]
    cluster.load("primitive main systemd:main op monitor interval=5s meta resource-stickiness=100")
    need("one owner", lambda: active(cluster, "exporter") == ["host3"])
    cluster.settle()
    assert last.output("systemctl show -p MainPID main") == process
    last.run("systemctl kill -s KILL companion; sleep 1")
    need("systemd's restart of a part", lambda: active(cluster, "companion") == ["host3"], 10)
    last.run("crm -w resource move main host1")
    need("the parts", lambda: active(cluster, "companion") == active(cluster, "exporter") == ["host1"], 10)
    assert "systole_companion" in cluster.any.output("systemctl show -p ControlGroup companion")
    return cluster


def handovers():
    """A failed addition and the removal of an unmanaged service leave the units as they were."""
    cluster = build()
    for host in cluster.hosts[1:]:
        host.run("systemctl start companion")
    code, text = cluster.any.run("crm service add shop --unit main --check /bin/false", check=False)
    assert code and active(cluster, "main") == active(cluster, "companion") == ["host2", "host3"], text

    cluster.hosts[1].run("systemctl stop main")
    host = cluster.hosts[2]
    assert "serves on host3" in cluster.any.run("crm service add shop --unit main --ip 192.0.2.100/24")[1]
    host.run("crm -w resource unmanage shop")
    process = host.output("systemctl show -p MainPID main")
    cluster.any.run("crm service remove shop && systemctl start main && systemctl is-active main")
    need("the end of its record", lambda: 'resource="shop-unit"' not in host.output("cibadmin -Q -o status"))
    assert host.output("systemctl show -p MainPID main") == process and host.succeeds("ip address | grep -F 192.0.2.100/")
    need("the end of its drop-ins", lambda: not host.succeeds("systemctl cat main | grep -i cluster"))
    host.run("systemctl restart systole")
    assert host.output("systemctl show -p MainPID main") == process
    return cluster


def escapes():
    """A move takes along what `su` and `systemd-run` have started, what a target wants, and a unit whose alias is gone."""
    cluster = build()
    for host in cluster.hosts:
        host.run(r"""rm -f /run/nologin; systemctl start systemd-logind; systemctl -q enable named; cd /etc/systemd/system
            printf '[Unit]\nWants=wanted.service\n' >group.target; mkdir switcher.service.d
            printf '[Service]\nSlice=apps.slice\nRestart=always\n' >switcher.service.d/override.conf""")
    assert "systemd:named" in cluster.any.run("crm service add x --unit alias --dry-run")[1]
    kinds = "switcher", "group.target", "alias"
    cluster.load("".join(f"primitive r{n} systemd:{it} op monitor interval=5s\nlocation l{n} r{n} 100: host1\n" for n, it in enumerate(kinds)))
    cluster.settle()
    first = cluster.hosts[0]
    assert "session-" in first.output("cat /proc/$(pgrep -of '^sleep 5555')/cgroup")
    assert first.output("systemctl show --value -p Slice -p Restart switcher").split() == ["no", "apps-systole_switcher.slice"]
    first.run("systemctl -q disable named; crm -F -w node standby host1")
    assert not first.succeeds("pgrep -f '^[^ ]*sleep 5555'")
    for unit in "switcher", "wanted", "named":
        assert active(cluster, unit) in (["host2"], ["host3"]), unit
    return cluster


def adoptions():
    """A new group joins the only copy of its unit, whose probe is slow. A move takes along what an adopted unit had started with `su`."""
    cluster = build()
    last = cluster.hosts[-1]
    last.run("rm -f /run/nologin; systemctl start systemd-logind; systemctl start parent; systemctl start --no-block tardy")
    need("the session", lambda: "session-" in last.output("cat /proc/$(pgrep -of '^sleep 6666')/cgroup"))
    cluster.load("primitive ip IPaddr2 params ip=192.0.2.100 cidr_netmask=24\nprimitive tardy systemd:tardy\ngroup all ip tardy")
    need("the address", lambda: cluster.holder("192.0.2.100"))
    assert cluster.holder("192.0.2.100") is last
    cluster.load("primitive parent systemd:parent op monitor interval=5s")
    cluster.settle()
    assert last.succeeds("pgrep -f '^sleep 6666'")
    last.run("crm -w node standby host3")
    assert not last.succeeds("pgrep -f '^[^ ]*sleep 6666'")
    return cluster


def upgrades():
    """A unit that a package has stopped is left to the package, but only while that runs."""
    cluster = build("systemd:app")
    first = cluster.any
    hold = "import fcntl, os, sys; file = open('/var/lib/dpkg/lock-frontend', 'w'); fcntl.lockf(file, fcntl.LOCK_EX); sys.exit(os.system(sys.argv[1]) != 0)"
    first.run(f'/usr/bin/python3 -c "{hold}" "systemctl stop app; sleep 12; ! systemctl is-active app && systemctl start app"')
    time.sleep(6)
    assert active(cluster, "app") == ["host1"] and "fail-count" not in first.output("cibadmin -Q -o status")
    first.run(f'/usr/bin/python3 -c "{hold}" "systemctl stop app; sleep 6"')
    need("the recovery", lambda: active(cluster, "app") == ["host1"], 10)
    # A crash is no part of an upgrade.
    cluster.settle()
    first.run("crm -w resource cleanup r0; sleep 2")
    first.run(f'/usr/bin/python3 -c "{hold}" "systemctl kill -s KILL app; sleep 12; systemctl is-active app"')
    return cluster


CASES = {it.__name__: it for it in (stops, queued_stops, permits, parts, handovers, escapes, adoptions, upgrades)}

if __name__ == "__main__":
    enter(Path(sys.argv[1]).resolve())
    for name in sys.argv[2:] or CASES:
        print(f"== {name}")
        CASES[name]().destroy()
