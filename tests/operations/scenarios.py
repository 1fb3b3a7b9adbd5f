"""Fault scenarios, named FAMILY:ARGUMENT:... host1 leads, and the service is on host2 unless an argument says otherwise."""

from time import sleep, time

from hosts import SHARED
from ledger import Judged, primitive, runs, switch, where
from namespaces import need, sh, within

NAMES, FAMILIES = [], {}
ALL, TWO, FOUR, WITNESS = (1, 2, 3), ["voter"] * 2, ["voter"] * 4, ["voter", "voter", "witness"]
LOADS = {
    "quick": lambda c, at: c.service(at),
    "slow": lambda c, at: c.service(at, stop_s=3),
    "hang": lambda c, at: c.service(at, bad_stop="hang", stop_timeout=8),
    "fail": lambda c, at: c.service(at, bad_stop="fail"),
    "outside": lambda c, at: c.service(at, outside=1, stop_s=3),
    "outside-fail": lambda c, at: c.service(at, outside=1, bad_stop="fail"),
    "group": lambda c, at: c.group(at, {}, {"stop_s": 1}, {"stop_s": 2}),
    "outside-group": lambda c, at: c.group(at, {"outside": 1}, {"outside": 1, "stop_s": 2}),
    "primary": lambda c, at: c.primary(at, demote_s=3, stop_s=3),
    "outside-primary": lambda c, at: c.primary(at, demote_s=3, stop_s=3, outside=1),
}
FAULTS = {
    "cut": lambda c, at: c.cut(at),
    "crash": lambda c, at: c[at].crash(),
    "deaf": lambda c, at: c.drop(at, inward=""),
    "mute": lambda c, at: c.drop(at, outward=""),
    "from-leader": lambda c, at: c.separate(at, 1),
    "from-follower": lambda c, at: c.separate(at, 3),
    "lossy": lambda c, at: c.drop(at, *["numgen random mod 10 < 1"] * 2),
    "brief-cut": lambda c, at: c.interrupt(1.5, at),
    "blackout": lambda c, at: c.interrupt(3, *ALL),
    "freeze": lambda c, at: c.signal(at, "STOP"),
    "kill": lambda c, at: c.signal(at, "KILL", restarts=False),
    "kill-both": lambda c, at: c.signal(at, "KILL", "daemon|guard", restarts=False),
    "restart": lambda c, at: c.signal(at, "KILL"),
    "restart-guard": lambda c, at: c.signal(at, "KILL", "guard"),
    "restart-both": lambda c, at: c.signal(at, "KILL", "daemon|guard"),
    "cut-restart": lambda c, at: (c.cut(at), c.signal(at, "KILL")),
    "cut-restart-both": lambda c, at: (c.cut(at), c.signal(at, "KILL", "daemon|guard")),
    "stop": lambda c, at: c[at].run("systemctl stop systole; sleep 8; systemctl start systole"),
    "cold": lambda c, at: [c[n].run(f"systemctl {verb} systole; sleep 3") for verb in ("stop", "start") for n in (2, 3, 1)],
    "quorum": lambda c, at: (c[1].crash(), c[3].crash()),
}
HANDS_OFF = {
    "cluster": "-F configure property maintenance-mode=true",
    "node": "node maintenance host2",
    "resource": "resource maintenance svc on",
    "unmanaged": "resource unmanage svc",
    "freeze": "configure property no-quorum-policy=freeze",
}


def family(cases):
    def register(function):
        name = function.__name__.replace("_", "-")
        FAMILIES[name] = function
        NAMES.extend(f"{name}:{it}" for it in cases.split())

    return register


def await_device(c):
    need("the device", lambda: list(c[2].home.glob("request-*")))


def serving(fencing, load="slow", at=2, **cluster):
    c = Judged(fencing, **cluster)
    LOADS[load](c, at)
    return c


@family("""none:crash:quick none:cut:slow none:cut:hang none:cut:fail none:cut:group none:cut:primary none:cut:outside
    none:cut:outside-group none:cut:outside-primary none:deaf:slow none:mute:slow none:cut:slow:1 none:freeze:slow
    none:freeze:hang none:freeze:group none:freeze:primary none:kill:slow none:cut-restart:slow none:cut-restart-both:quick
    power:cut:outside-fail power:freeze:primary power:kill-both:slow power:deaf:outside:1 slow:cut:outside-primary
    slow:mute:outside watchdog:cut:outside-fail watchdog:kill-both:slow watchdog:freeze:hang""")
def loss(fencing, fault, load, at=2):
    """What a lost node ran must never run beside its successor."""
    c = serving(fencing, load, at)
    c.begin(at)
    FAULTS[fault](c, at)
    c.await_takeover()
    c.judge(4)


@family("""none:start:3 none:stop:2 none:promote:3 none:demote:2 none:migrate:2 none:migrate:3 power:migrate:3 slow:start:3
    slow:promote:3 watchdog:migrate:3""")
def during(fencing, action, victim):
    """A node is cut off in the middle of an action."""
    c, times = Judged(fencing), {"stop_s": 2, f"{action}_s": 4}
    if action in ("promote", "demote"):
        c.primary(**times)
    elif action == "migrate":
        c.service(outside=1, more="meta allow-migrate=true", **times)
    else:
        c.service(**times)
    c.begin(victim)
    c.load(f"location at {'dbs rule role=Promoted' if 'db' in c.needed else 'svc rule'} inf: #uname eq host3")
    c.await_action(*((2, "migrate_to") if action == "migrate" else (victim, action)))
    c.cut(victim)
    c.judge(35 if action == "migrate" else 15)


@family("none:5 none:6.5 slow:5 slow:6.5 watchdog:6")
def heal(fencing, seconds):
    """The network returns while the loss is being handled."""
    c = serving(fencing)
    c.begin(2)
    c.interrupt(seconds, 2)
    c.judge(20)


@family("""none:brief-cut power:brief-cut watchdog:brief-cut none:blackout power:blackout none:lossy power:lossy none:restart
    power:restart none:restart-guard none:restart-both none:from-follower
    none:crash:1 none:freeze:1 power:crash:1 power:freeze:1""")
def harmless(fencing, fault, *other):
    """The fault is too small for a failover, or on another node."""
    c = serving(fencing)
    c.begin(*other, keep=["svc"])
    FAULTS[fault](c, *other or [2])
    c.judge(30 if fault == "lossy" else 14)


@family("none:30 power:8 power:15 power:30")
def blackout(fencing, seconds):
    """No node is fenced for an outage of the whole network. With a device, nothing stops for 10 s."""
    c = serving(fencing)
    c.begin(keep=["svc"])
    if int(seconds) > 10:
        c.kept = []
    c.interrupt(seconds, *ALL)
    c.judge(10)


@family("""none:cluster:cut none:node:cut none:resource:cut none:unmanaged:cut none:freeze:cut none:cluster:kill
    none:unmanaged:kill none:node:stop none:cluster:stop none:cluster:cold none:cluster:cut-restart power:node:stop
    power:unmanaged:quorum power:cluster:cold power:cluster:stop:2 power:cluster:cut:2""")
def hands_off(fencing, how, fault, nodes=3):
    """What the cluster does not manage must not be stopped."""
    c = serving(fencing, roles=["voter"] * int(nodes))
    c.crm(HANDS_OFF[how])
    c.begin(*ALL, keep=["svc"])
    FAULTS[fault](c, 2)
    c.judge(16)


@family("""none:manage:cluster none:unfreeze:freeze none:refresh:freeze none:standby broken:remove slow:remove none:remove
    broken:no-fencing none:demote none:rename""")
def operator(fencing, command, before=None):
    """An operator acts while a node is cut off and still runs the service. The command may be refused."""
    c = Judged(fencing, FOUR[: 3 + (command == "demote")])
    c.service(**{"outside": 1, "stop_s": 15} if command == "rename" else {"stop_s": 3})
    if before:
        c.crm(HANDS_OFF[before])
    c.begin(2)
    c.needed = []
    c.cut(2)
    sleep(8 if command == "rename" else 2)
    lines = {
        "manage": "configure property maintenance-mode=false",
        "unfreeze": "configure property no-quorum-policy=stop",
        "refresh": "resource refresh svc",
        "standby": "node standby host2",
        "remove": "cluster remove host2",
        "no-fencing": "configure property stonith-enabled=false",
        "demote": "cluster role host2 learner",
        "rename": "configure rename svc new",
    }
    print(c[1].output(f"timeout 30 systole crm {lines[command]}"))
    c.judge(20)


@family("none:outward power:inward none:inward:fails power:outward:fails")
def new_replica(fencing, direction, primary=None):
    """A clone's notifications do not pass host3's firewall. That costs host3 its services only if a promotion waits."""
    c = Judged(fencing)
    db = primitive("db", "op monitor interval=4s role=Promoted") + "clone dbs db meta promotable=true notify=true\n"
    c.add(db + "location at dbs rule role=Promoted 5000: #uname eq host2\nlocation late dbs -inf: host1", ["db"], 2)
    c.begin(*[3] * bool(primary), keep=[] if primary else ["db"])
    c.drop(3, **{direction: "tcp dport 5405"})
    c.crm("-F configure delete late")
    c.judge(35)
    if primary:
        assert where("on-host3"), "host3 was lost too early"
        c[2].run("rm /run/ledger-db")
        c.await_takeover()
    else:
        c[3].run("nft delete table ip faults")
    c.await_action(1, "start")
    c.judge(3)


@family("none:members power:members power:own-address+authority power:secret power:authority:remote")
def frozen_disk(fencing, changes, role="voter"):
    """Changes that host3 stores in files must not keep it from recovering its service while its disk hangs."""
    commands = {
        "members": "ip address add 192.0.2.21/24 dev eth0; crm cluster set-address host1 192.0.2.11 192.0.2.21",
        "own-address": "crm cluster set-address host3 192.0.2.13 192.0.2.23",
        "authority": "crm cluster rotate-certificate --authority",
        # Each peer then asks host3 for newer secrets every 10 s.
        "secret": "crm resource secret spare set passwd x; crm resource param spare show passwd && sleep 45",
    }
    disk = sh("truncate -s 200M /mnt/image; mkfs.ext4 -q /mnt/image; losetup -f --show /mnt/image")[1].strip()
    sh(f"mkdir /mnt/data; mount {disk} /mnt/data; losetup -d {disk}; cp -a {disk} /mnt/disk; rmdir /mnt/data/lost+found")
    mount = "[ $HOSTNAME != host3 ] || mount -m /mnt/disk /var/lib/systole\n"
    c = serving(fencing, "quick", 3, roles=["voter", "voter", role], preparation=mount)
    c[3].run("ip address add 192.0.2.23/24 dev eth0")
    c.load(primitive("spare", "meta target-role=Stopped"))
    c.begin()
    sh("fsfreeze -f /mnt/data")
    try:
        for change in changes.split("+"):
            c[1].run(commands[change])
        sleep(12)
        c[3].run("rm /run/ledger-svc")
        c.await_takeover()
        c.judge(10)
    finally:
        sh("fsfreeze -u /mnt/data")
    c.judge(5)


@family("none:reload none:demote power:demote")
def degraded(fencing, work):
    """One of three voters is down. Work on another must be refused or harmless."""
    c = serving(fencing, at=1)
    c.begin(3, keep=["svc"])
    c[3].crash()
    sleep(4)
    print(c[2].output("systemctl reload systole" if work == "reload" else "crm cluster role host2 learner"))
    c.judge(15)


@family("none power")
def voter_change(fencing):
    """The leader is lost while four voters become three."""
    c = serving(fencing, roles=FOUR)
    c.begin(1, keep=["svc"])
    c.crm("cluster role host4 learner")
    c[1].crash()
    need("a leader", lambda: c[3].succeeds("crm_attribute -n note -v 1"), 25)
    c.judge(12)


@family("power:cut power:crash power:freeze login:cut slow:cut broken:cut broken:brief-cut power:brief-cut")
def two_node(fencing, fault):
    c = serving(fencing, "outside", roles=TWO)
    if fencing == "broken" or fault == "brief-cut":
        c.begin(keep=["svc"])
    else:
        c.begin(1, 2)
    FAULTS[fault](c, 2)
    c.judge(20)


@family("1:1:stop:2 1:2:cut:1 2:2:stop:2")
def leaving(leaver, at, first, seconds):
    """One of two nodes shuts down around a partition. It must not fence its only successor."""
    c = Judged("login", roles=TWO)
    c.service(at, stop_s=15, stop_timeout=30)
    c.begin(leaver, keep=["svc"] * (at != leaver))
    steps = [lambda: c[leaver].run("systemctl stop --no-block systole"), lambda: c.separate(1, 2)]
    for step in steps if first == "stop" else reversed(steps):
        step()
        sleep(int(seconds))
    need("the fencing", lambda: c.fenced, 60)
    c.judge(8)


@family("crash:1 crash:2 cut:1 cut:2 cut-restart:2")
def fencing_off(fault, at):
    """Fencing is disabled in two-node mode. The service stays where it is, until an operator confirms a node as off."""
    c = serving("power", roles=TWO)
    c.crm("configure property stonith-enabled=false")
    c.begin(*[at] * (fault == "crash"), keep=["svc"] * ((fault, at) != ("crash", "2")))
    FAULTS[fault](c, at)
    sleep(20)
    if fault == "crash":
        assert "host1" not in where("svc")
        c[3 - int(at)].run(f"crm -F cluster confirm-off host{at}")
    c.judge(5)
    assert not c.fenced, c.fenced


@family("standby maintenance ban")
def idle_leader(why):
    """The leader of two nodes could not run the service, so it must lose the fence race."""
    c = serving("login", roles=TWO)
    c.crm("-w resource ban svc host1" if why == "ban" else f"-w node {why} host1")
    c.begin(1, keep=["svc"])
    c.separate(1, 2)
    need("the fencing", lambda: c.fenced, 60)
    c.judge(5)


@family("cable:1 cable:2 interface:2 address:2")
def disconnected_leader(fault, at):
    """The leader of two nodes reaches the fence device but no client, so it must lose the fence race."""
    c = serving("login", at=at, roles=TWO)
    c.load("primitive vip ocf:heartbeat:IPaddr2 params ip=192.0.2.100\ncolocation together inf: vip svc")
    need("the address", lambda: c.holder("192.0.2.100") is c[at])
    c.begin(1, keep=["svc"] * (at == "2"))
    if fault == "cable":
        c.cut(1)
    else:
        c[1].run("ip link set eth0 down" if fault == "interface" else "ip address flush eth0")
    need("the fencing", lambda: c.fenced, 60)
    c.judge(5)
    need("the address", lambda: c.holder("192.0.2.100") is c[2])


@family("2:1 2:2 3:2")
def queries(nodes, at):
    """Agents read the CIB in their monitors, so a query must end soon after its node has lost contact."""
    c = serving("broken", roles=["voter"] * int(nodes))
    c.begin(*ALL)
    c.cut(at)
    for limit_s in (13, 3, 3, 3):
        c[at].run(f"timeout {limit_s} cibadmin -Q && sleep 2")
    c[at].run(f"crm_mon -1 | grep 'Node host{3 - int(at)}: UNCLEAN'")


@family("broken")
def temporary_device(fencing):
    """The survivor of two nodes cannot correct its device in the CIB, but can register another."""
    c = serving(fencing, roles=TWO)
    c.begin(2)
    c.separate(1, 2)
    need("the failure", lambda: c[1].succeeds("crm cluster status | grep 'could not be fenced'"))
    c[1].run("stonith_admin --register spare -a fence_hook -o hook=/mnt/switch -o hook_arg=2 -o pcmk_host_list=host2")
    c.await_takeover()
    c.judge(3)


@family("1 2")
def wrong_confirmation(last):
    """The node that ran alone is confirmed as off, and returns. It must disturb nothing."""
    first = 3 - int(last)
    c = serving("power", "quick", roles=TWO)
    for at in (first, last):
        c[at].run("systemctl stop systole; sleep 3")
    c[first].run(f"systemctl start systole; sleep 2; crm -F cluster confirm-off host{last}")
    need("the service", lambda: where("svc"))
    c.began, c.victims, c.kept = time(), [], ["svc"]
    c[last].run("systemctl start systole")
    c.judge(30)
    c[last].run("crm cluster status | grep 'stopped permanently'")
    c[first].run("crm_attribute -n note -v 1")


@family("1:1 1:2 2:1 2:2 2:2:all")
def joint_shutdown(at, first, how=None):
    """Both nodes shut down together, so neither has run alone, and each waits for the other."""
    c = serving("power", at=at, roles=TWO)
    c.begin()
    if how:
        c.crm("cluster stop --all")
    for host in c.hosts:
        host.run("systemctl stop --no-block systole")
    need("the exits", lambda: not any(it.succeeds("pgrep -f '^[^ ]+ daemon'") for it in c.hosts), 14)
    assert all(it.is_clean for it in runs()), "a service was killed"
    c[first].run("systemctl start systole; sleep 3; crm cluster status | grep 'waiting for peer'")
    c[3 - int(first)].run("systemctl start systole")
    if how:
        need("the start", lambda: c[1].succeeds("crm cluster start --all"))
    c.kept = []
    c.judge(12)


@family("1 2")
def blocked_joint_shutdown(at):
    """Both nodes shut down, and a stop fails on one. The other must not wait for it."""
    c = serving("power", "fail", at=at, roles=TWO)
    c.begin(at)
    for host in c.hosts:
        host.run("systemctl stop --no-block systole")
    need("the exit", lambda: not c[3 - int(at)].succeeds("pgrep -f '^[^ ]+ daemon'"), 40)
    assert set(c.fenced) <= set(c.victims), c.fenced


@family("power")
def superseded(fencing):
    """After a wrong confirmation, the peer returns without a network. It must stop the service once they meet."""
    c = serving(fencing, "quick", roles=TWO)
    for at in (1, 2):
        c[at].run("systemctl stop systole; sleep 3")
    c[1].run("systemctl start systole; sleep 2; crm -F cluster confirm-off host2")
    sh("bridge link set dev host2 state 0")
    c[2].run("systemctl start systole")
    need("both instances", lambda: len(where("svc")) == 2, 40)
    sh("bridge link set dev host2 state 3")
    need("the stop", lambda: where("svc") == ["host1"], 20)
    sleep(10)
    assert where("svc") == ["host1"] and not c.fenced, (where("svc"), c.fenced)


@family("USR2 KILL")
def alone(signal):
    """The peer cannot be fenced, and then the survivor's daemon restarts."""
    c = serving("broken", at=1, roles=TWO)
    c.begin(2, keep=["svc"])
    c[2].crash()
    sleep(13)
    c.signal(1, signal)
    c.judge(15)


@family("login:crash:1:0 login:crash:2:0 broken:crash:1:13 slow:cut:1:3 slow:cut:2:3 broken:cut:1:13")
def successor(fencing, fault, at, seconds):
    """One of two nodes loses its peer, and its daemon crashes before that is fenced. A broken device is then repaired."""
    peer = 3 - int(at)
    c = serving(fencing, at=peer, roles=TWO)
    c.begin(peer, *[at] * (fault == "cut"))
    FAULTS[fault](c, peer)
    sleep(int(seconds))
    c.signal(at, "KILL")
    sleep(8)
    (SHARED / "device").write_text("login")
    need("the fencing", lambda: c.fenced, 60)
    c.judge(25)
    assert len(set(c.fenced)) == 1, c.fenced


@family("1 2")
def successor_in_maintenance(at):
    """The last write before a partition and a crash of the daemon forbids fencing."""
    c = serving("power", roles=TWO)
    c.begin(keep=["svc"])
    c.crm(HANDS_OFF["cluster"])
    sleep(1)
    FAULTS["cut-restart"](c, at)
    c.judge(45)


@family("KILL:1 KILL:2 KILL:1:2 USR2:1")
def patient_successor(signal, *hosts):
    """Daemons restart during a short interruption, which is no reason to fence."""
    c = serving("power", roles=TWO)
    c.begin(keep=["svc"])
    for at in hosts:
        c.signal(at, signal)
    c.interrupt(2, 2)
    c.judge(30)


@family("1 2")
def late_successor(at):
    """A daemon returns while a slow device is fencing it. It must not fence its peer in return."""
    c = serving("slowest", at=3 - int(at), roles=TWO)
    c.begin(at, keep=["svc"])
    c.signal(at, "KILL", restarts=False)
    need("the device", lambda: list(c[at].home.glob("request-*")))
    c[at].run("systemctl start systole")
    c.judge(45)


@family("none:cut:2 none:from-leader:2 none:crash:3 power:cut:2 power:crash:3")
def witness(fencing, fault, at):
    c = serving(fencing, roles=WITNESS)
    c.begin(at, *[1] * (fault == "from-leader"), keep=["svc"] * (at == "3"))
    FAULTS[fault](c, at)
    c.judge(15)


@family("none:slow:4 none:primary:4 none:slow:2 none:slow:2:4 power:slow:4 power:slow:2")
def remote(fencing, load, *lost):
    """The service is on the remote node host4, whose connection is on host2."""
    c = serving(fencing, load, 4, roles=[*FOUR[:3], "remote"])
    c.begin(*lost, keep=c.needed * ("4" not in lost))
    c.cut(*lost)
    c.judge(45)


@family("none power watchdog")
def failed_stop(fencing):
    c = serving(fencing, "fail")
    c.begin(2)
    c.crm("resource move svc host3")
    if fencing != "none":
        c.await_takeover()
    c.judge(10)


@family("3 1")
def two_operators(second):
    """Two requests to fence a node overlap, and the device runs once."""
    c = serving("slow")
    c.begin(2)
    c[1].run("setsid -f stonith_admin --reboot host2")
    await_device(c)
    c[second].run("stonith_admin --reboot host2")
    c.judge(10)
    assert c.fenced == ["host2"], c.fenced


@family("none power")
def shutdown(fencing):
    """All nodes stop at once, and the service needs 30 s."""
    c = Judged(fencing)
    c.service(stop_s=30, stop_timeout=60)
    c.begin()
    c.needed = c.kept = []
    for host in c.hosts:
        host.run("systemctl stop --no-block systole")
    need("the exits", lambda: not any(it.succeeds("pgrep -f '^[^ ]+ daemon'") for it in c.hosts), 120)
    c.judge(2)
    assert all(it.is_clean for it in runs("svc")), "the service was killed"


@family("30")
def late_boot(seconds):
    """After a power failure, one node boots late, but within dc-deadtime."""
    c = serving("power", options="dc-deadtime=60s")
    c.begin()
    c.kept = []
    c.cut(*ALL)
    c.destroy()
    c[1].power_on()
    c[2].power_on()
    assert not within(int(seconds), lambda: c.fenced)
    c[3].power_on()
    c.judge(5)


@family("none")
def blocked(fencing):
    """A monitor with on-fail=block fails because its node is cut off."""
    c = Judged(fencing)
    c.add(primitive("svc", "", 9, "on-fail=block", outside=1, stop_s=6) + "location at svc 500: host2", ["svc"], 2)
    c.begin(2)
    c.cut(2)
    c[2].run("touch /run/ledger-svc.fails")
    c.judge(30)


@family("maintenance-mode")
def expired_option(name):
    """An option's rule has expired, so it must not prevent a failover."""
    c = serving("none")
    c[1].run(f"""cibadmin -C -o crm_config -X '<cluster_property_set id="window"><rule id="r" score="INFINITY">
        <date_expression id="d" operation="lt" end="2020-01-02"/></rule>
        <nvpair id="n" name="{name}" value="true"/></cluster_property_set>'""")
    c.begin(2)
    c[2].crash()
    c.judge(3)


@family("1.5")
def unused_outlet(seconds):
    """The second level's outlet is always off, which says nothing about the node."""
    (SHARED / "device2").write_text("unused")
    c = serving("power", devices=switch("bmc") + switch("outlet", "2") + "fencing_topology host2: bmc outlet\n")
    c.begin(keep=["svc"])
    c.interrupt(seconds, 2)
    c.judge(8)


@family("none")
def demote_policy(fencing):
    """With no-quorum-policy=demote, an isolated instance keeps running if it demotes within its timeout."""
    c = Judged(fencing, options="no-quorum-policy=demote")
    c.primary()
    c.begin(2)
    c.cut(2)
    c.await_takeover()
    c.judge(3)
    assert "host2" not in where("db") and c[2].succeeds("pgrep -f 'Ledger [s]erve db'")


@family("reboot:3 reboot:2 start:3 confirm:3")
def overtaken(how, nodes):
    """The service's preferred node returns before the device acts. It must not be given the service."""
    c = serving("slowest", roles=["voter"] * int(nodes))
    c.load("location at svc inf: host2")
    c.begin(2)
    c[2].run("systemctl stop systole" if how == "start" else "ip link set eth0 down")
    if how != "reboot":
        c[1].run("setsid -f stonith_admin --fence host2")
    await_device(c)
    if how == "start":
        c[2].run("systemctl start systole")
    else:
        c[2].crash()
        if how == "confirm":
            need("the confirmation", lambda: c[1].succeeds("crm -F node clearstate host2"))
        c[2].power_on()
    need("the power cut", lambda: c.fenced)
    assert within(10, lambda: set(where("svc")) - {"host2"}), "the service waits for a second fencing"
    c.judge(3)
    assert len(runs("svc")) == 2, runs("svc")


@family("none")
def reload_in_shutdown(fencing):
    """A package upgrade must not turn a shutdown into a restart."""
    c = serving(fencing)
    c.begin(2)
    c.signal(2, "TERM")
    c.await_action(2, "stop")
    c.signal(2, "USR2")
    c.judge(12)
    assert not c[2].succeeds("systemctl is-active systole")


SLOW_BINARY = r"""mv /usr/sbin/systole /usr/sbin/systole.real; cat >/usr/sbin/systole <<'END'; chmod +x /usr/sbin/systole
#!/bin/bash
case $1 in check-settings) sleep %s ;; daemon) sleep %s ;; esac
exec -a "$0" /usr/sbin/systole.real "$@"
END"""


def reload_slowly(c, at, check_s, start_s):
    """Returns once the old daemon has exited."""
    daemon = c[at].output("systemctl show -p MainPID --value systole").strip()
    c[at].run(SLOW_BINARY % (check_s, start_s))
    c[at].run("systemctl reload systole")
    need("the exit", lambda: not c[at].succeeds(f"kill -0 {daemon}"))


@family("""none:0:7 power:0:7 none:2:15 power:2:15:1 watchdog:2:15 none:0:7:2:degraded power:0:7:2:two power:2:15:1:two""")
def slow_reload(fencing, check_s, start_s, at=2, cluster="three"):
    """A new daemon that needs longer than the loss timeout to start must cost no service."""
    c = serving(fencing, at=at, **{"roles": TWO} if cluster == "two" else {})
    c.begin(*[3] * (cluster == "degraded"), keep=["svc"])
    if cluster == "degraded":
        c[3].crash()
        sleep(10)
    reload_slowly(c, at, check_s, start_s)
    c.judge(int(start_s) + 10)
    assert c[at].succeeds("systemctl is-active systole")


@family("none:crash none:stays power:stays watchdog:stays power:stays:two")
def failed_reload(fencing, fault, cluster="three"):
    """A node that does not return from a restart is lost after all."""
    c = serving(fencing, **{"roles": TWO} if cluster == "two" else {})
    c.begin(2)
    reload_slowly(c, 2, 1.5, 600)
    if fault == "crash":
        c[2].crash()
    c.await_takeover()
    c.judge(3)


@family("slowest")
def reload_in_fencing(fencing):
    """A package upgrade must not interrupt the fencing of the peer, which the next daemon could not repeat."""
    c = serving(fencing, roles=TWO)
    c.begin(2)
    c.cut(2)
    c.signal(2, "STOP")
    await_device(c)
    c.signal(1, "USR2")
    c.await_takeover()
    c.judge(2)


@family("managed cluster resource unmanaged")
def enabled_unit(how):
    """A standby's reboot starts no second instance. What the cluster does not manage can be started by hand."""
    unit = r"[Service]\nExecStart=/bin/sleep 9999\n[Install]\nWantedBy=multi-user.target\n"
    c = Judged("none", preparation=f"\nprintf '{unit}' >/etc/systemd/system/db.service; systemctl -q enable db\n")

    def active():
        return [n for n in ALL if c[n].succeeds("systemctl is-active db")]

    c.load("primitive db systemd:db op monitor interval=5s\nlocation home db 100: host2")
    need("the start", lambda: active() == [2])
    if how != "managed":
        c.crm(HANDS_OFF[how].replace("svc", "db"))
    sleep(3)
    c[3].crash()
    c[3].power_on()
    c.await_online()
    assert active() == [2]
    c[3].run("systemctl is-system-running --wait; systemctl start db", check=False)
    assert active() == ([2] if how == "managed" else [2, 3])
