"""migration DEBS [CASE...]: migrates clusters of Debian's Pacemaker, cuts a node's power, and migrates back. Needs root."""

import sys
import threading
import time
from pathlib import Path

from ..support.namespaces import need, sh
from .hosts import NAMES, SHARED, SSH, Host, enter, take_lines

VIP = "192.0.2.100"
MIGRATE = "systole migrate --yes"
PREPARATION = """set -e; rm /etc/corosync/corosync.conf
install -d -o hacluster -g haclient /var/lib/pacemaker/{,cib,pengine,cores,blackbox}
printf '[Service]\\nExecStartPre=sh -c "echo %%H >>/mnt/starts"\\nExecStart=sleep infinity\\n' >/etc/systemd/system/app.service
cp /mnt/corosync.conf /etc/corosync; systemctl daemon-reload"""
SECRET = """install -d -m 700 /var/lib/pacemaker/lrm/secrets/{0}; cd /var/lib/pacemaker/lrm/secrets/{0}
echo secret >password; printf secret | md5sum | cut -c-32 >password.sign"""
DEVICE = """primitive fence-host{0} stonith:fence_ipmilan params ip=203.0.113.1{0} username=admin password="lrm://" \
auth=md5 pcmk_host_list=host{0}
"""
COMMON = f"""rsc_defaults resource-stickiness=100
property stonith-enabled=true stonith-action=off dc-deadtime=5s
primitive vip ocf:heartbeat:IPaddr2 params ip={VIP} cidr_netmask=24 op monitor interval=10s
primitive app systemd:app op monitor interval=10s
"""
WINDOW = """<cluster_property_set id="window"><rule id="w1" score="0"><date_expression id="w2" operation="lt" end="2020-01-01"/></rule>
<nvpair id="w3" name="maintenance-mode" value="true"/></cluster_property_set>"""
hosts = {}


def pacemaker(count, quorum, configuration, totem="", preparation=""):
    """Starts a fenced Pacemaker cluster on the first hosts, and returns them."""
    nodes = "".join(f"node {{\nname: host{n}\nnodeid: {9 - n}\nring0_addr: 192.0.2.1{n}\n}}\n" for n in range(1, count + 1))
    (SHARED / "corosync.conf").write_text(
        f"totem {{\nversion: 2\ncluster_name: shop\n{totem}\n}}\nsystem {{\nsched_rr: no\nmove_to_root_cgroup: no\n}}\n"
        f"quorum {{\nprovider: corosync_votequorum\n{quorum}\n}}\nnodelist {{\n{nodes}}}\n"
    )
    has_device = "device" in quorum
    for name in NAMES[: count + has_device]:
        hosts[name] = Host(name)
        hosts[name].run("\n".join([PREPARATION, SSH, preparation, *(SECRET.format(f"fence-{it}") for it in NAMES)]))
    if has_device:
        hosts["host3"].run("mkdir /run/corosync-qnetd; systemd-run corosync-qnetd -f -s off")
    members = list(hosts.values())[:count]
    for host in members:
        host.run("systemctl enable --now corosync pacemaker" + " corosync-qdevice" * has_device)
    await_online("", count)
    (SHARED / "load.crm").write_text(COMMON + "".join(DEVICE.format(n + 1) for n in range(count)) + configuration)
    members[0].run("/usr/sbin/crm -F configure load update /mnt/load.crm")
    return members


def await_online(via, count):
    need("all nodes", lambda: f"Online: [ {' '.join(NAMES[:count])} ]" in hosts["host1"].output(f"{via} crm_mon -1"))


def holder():
    return next((it for it in hosts.values() if it.is_on and it.succeeds("systemctl is-active app")), None)


def undisturbed(*commands):
    """Runs commands on host1, and checks that the service and everything before it in its group keep running."""
    need("the service", holder)
    before = holder()
    take_lines("starts"), take_lines("fenced")
    for command in commands:
        began = time.monotonic()
        hosts["host1"].run(command)
        print(f"  {time.monotonic() - began:.0f} s: {command}")
    time.sleep(5)
    assert (holder(), take_lines("starts"), take_lines("fenced")) == (before, [], [])


def interrupted(words, options=""):
    """Returns a command that kills a migration as it begins a step."""
    wait = f"until grep -q '^{words}.* \\.\\.\\.' /run/out; do kill -0 $! || {{ cat /run/out; exit 1; }}; sleep 0.1; done"
    return f": >/run/out; {MIGRATE} {options} >>/run/out 2>&1 & {wait}; sleep 0.3; kill -9 $!; wait; true"


def lose_holder(via, count):
    lost = holder()
    lost.crash()
    need("the failover", holder)
    lost.power_on()
    await_online(via, count)
    hosts["host1"].run(f"{via} crm_resource --wait")


def there_and_back(count, forth=(), back=()):
    need("the service", holder)
    hosts["host1"].run("crm_resource --wait")
    undisturbed(*forth, MIGRATE, "! systemctl is-active pacemaker corosync")
    lose_holder("systole", count)
    hosts["host1"].run("crm -w configure primitive added ocf:heartbeat:Dummy")
    undisturbed(*back, f"{MIGRATE} --undo", "! systemctl is-active systole", "crm_resource -r added -W | grep host")
    lose_holder("", count)


def database():
    """A fenced pair with PostgreSQL on shared storage, under a writing client."""
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    sh(f"""set -e; cd /mnt; install -d -o postgres pg; runuser -u postgres -- {programs}/initdb -N -A trust pg
        echo 'host all all all trust' >>pg/pg_hba.conf; echo "listen_addresses='*'" >>pg/postgresql.conf""")
    text = f"primitive db ocf:heartbeat:pgsql params pgctl={programs}/pg_ctl pgdata=/mnt/pg op monitor interval=10s timeout=60s\n"
    pacemaker(2, "two_node: 1", text + "group all vip db app\n")
    psql, acknowledged, done = f"timeout 3 {programs}/psql -h {VIP} -U postgres -qAtc", set(), threading.Event()
    need("the database", lambda: not sh(f"{psql} 'create table if not exists rows (n bigint)'", check=False)[0])

    def write():
        while not done.wait(0.2):
            number = str(time.monotonic_ns())
            if not sh(f"{psql} 'insert into rows values ({number})'", check=False)[0]:
                acknowledged.add(number)

    writer = threading.Thread(target=write, daemon=True)
    writer.start()
    there_and_back(2)
    done.set()
    writer.join()
    assert acknowledged and acknowledged <= set(sh(f"{psql} 'select n from rows'")[1].split())
    print(f"  {len(acknowledged)} acknowledged rows, none lost")


def rules():
    """Three nodes with a ping rule, a ticket and a promotable clone. Each step is interrupted."""
    first, *_ = pacemaker(3, "", """group all vip app
primitive ping ocf:pacemaker:ping params host_list=192.0.2.1 attempts=1 dampen=1 op monitor interval=10s timeout=60s
clone pings ping
location connected all rule -inf: not_defined pingd or pingd lte 0
rsc_ticket here site: all loss-policy=stop
primitive state ocf:pacemaker:Stateful
clone states state meta promotable=true
primitive dlm ocf:pacemaker:controld meta target-role=Stopped
""", "token: 6000")
    code, text = first.run(MIGRATE, check=False)
    assert code == 107 and "dlm" in text and not first.succeeds("ls /var/lib/systole*/*"), text
    first.run("crm_resource -D -r dlm -t primitive; crm_ticket -t site -g -f")
    forth = [interrupted("Copy"), f"{MIGRATE} --undo", *map(interrupted, ["Start", "Put", "Copy", "Check", "Stop", "Let"])]
    there_and_back(3, forth, [interrupted(it, "--undo") for it in ["Start", "Copy", "Stop"]])


def witness():
    """A pair whose quorum device becomes a witness."""
    device = "device {\nmodel: net\nvotes: 1\nnet {\nhost: host3\ntls: off\nalgorithm: ffsplit\n}\n}"
    pacemaker(2, device, "group all vip app\n")
    refused = f"! {MIGRATE} 2>/run/errors && grep fence-host2 /run/errors && crm_attribute -Gqn maintenance-mode | grep false"
    forth = ["ip route add unreachable 203.0.113.12", refused, "ip route delete 203.0.113.12"]
    there_and_back(2, forth, back=["crm status | grep 'host3 (witness)'"])


def shared_disk():
    """A pair with SBD. Its watchdog is a file, which sbd cannot use and therefore leaves out."""
    disk = sh("truncate -s 4M /mnt/disk; losetup -f --show /mnt/disk")[1].strip()
    with open(disk):
        sh(f"losetup -d {disk}; cp -a {disk} /mnt/sbd; sbd -d /mnt/sbd -1 10 -4 20 create")
        preparation = """touch /var/watchdog; echo SYSTOLE_TEST_WATCHDOG_FILE=1 >/etc/default/systole
            printf '%s\\n' SBD_DEVICE=/mnt/sbd SBD_WATCHDOG_DEV=/var/watchdog SBD_MOVE_TO_ROOT_CGROUP=no \\
                'SBD_OPTS="-W -W -R"' SBD_WATCHDOG_TIMEOUT=10 >>/etc/default/sbd; systemctl -q enable sbd"""
        text = "group all vip app\nprimitive pill stonith:external/sbd\n"
        pacemaker(2, "two_node: 1", text, preparation=preparation)
        is_read = "sbd -d /mnt/sbd message host2 test && until sbd -d /mnt/sbd list | grep 'host2.clear'; do sleep 1; done"
        undisturbed("crm_resource --wait", interrupted("Hand"), MIGRATE, "! pidof sbd", is_read, "systole stonith_admin -l host2 | grep pill")
        undisturbed(f"{MIGRATE} --undo", "pidof sbd", is_read, "cibadmin -Q | grep external/sbd")


def by_hand():
    """The manual's separate steps, for a pair with secrets and a ticket."""
    first, second = pacemaker(2, "two_node: 1", "group all vip app\nrsc_ticket here site: all loss-policy=stop\n")
    first.run("crm_ticket -t site -g -f; crm_resource --wait; crm_attribute -n maintenance-mode -v true; cibadmin -Q >/mnt/cib")
    for host in first, second:
        host.run("systemctl disable --now pacemaker corosync")
    first.run(f"systole init --address {first.address}")
    need("the daemon", lambda: first.succeeds("systole token >/mnt/token"))
    second.run(f"systole join --address {second.address} --file /mnt/token")
    undisturbed("crm -w configure load replace /mnt/cib", "crm -w configure property maintenance-mode=false")
    lose_holder("systole", 2)


def packages():
    """The units' settings and late changes are carried over, and apt then replaces Pacemaker's packages."""
    sh(f"cp {Path(sys.argv[1]).resolve()}/*.deb /mnt")
    preparation = """echo SITE=shop >>/etc/default/pacemaker; cd /etc/systemd/system; mkdir pacemaker.service.d dbus.service.d
        printf '[Unit]\\nRequires=corosync.service\\n[Service]\\nLimitNOFILE=4321\\n' >pacemaker.service.d/own.conf
        printf '[Unit]\\nBefore=pacemaker.service corosync.service\\n' >dbus.service.d/own.conf
        rm -f /usr/sbin/policy-rc.d; dpkg --force-confnew -i /mnt/systole_*.deb"""
    pacemaker(3, "", "group all vip app\nprimitive spare ocf:heartbeat:Dummy\n", preparation=preparation)
    apt = "DEBIAN_FRONTEND=noninteractive apt-get -qy --no-install-recommends -o Dpkg::Use-Pty=0"
    install = f"{apt} install /mnt/systole-pacemaker-tools_*.deb"
    undisturbed(
        f"crm_resource --wait; {install} 2>&1 | grep 'migrate first'",
        f"systemd-run -u tied -p Requires=corosync.service sleep 999; {MIGRATE} 2>&1 | grep 'tied.* would stop' && systemctl stop tied",
        f"cibadmin -C -o crm_config -X '{WINDOW}'; {MIGRATE} 2>&1 | grep 'set window' && cibadmin -D -X '{WINDOW}'",
        "crm_attribute -n maintenance-mode -v true; crm_resource -r spare -p fake -v new",
        f"{MIGRATE} 2>&1 | grep 'pending restart of spare'",
        "crm_attribute -n maintenance-mode -v false; crm_resource --wait; systemctl -q disable pacemaker",
        "(while crm_resource -r spare --meta -p note -v $((++n)); do echo $n >/run/note; sleep 1; done) >/dev/null 2>&1 &",
        MIGRATE,
        "[ $(systole crm_resource -r spare --meta -g note) -ge $(cat /run/note) ] && ! systemctl is-enabled systole",
        *(f"ssh {it} '{install}'" for it in NAMES),
        f"{apt} purge pacemaker corosync pacemaker-common && ls /etc/corosync/corosync.conf /var/lib/pacemaker/cib/",
        "ls /usr/share/pacemaker/alerts/* && crm_mon -bD1 2",
    )
    for host in hosts.values():
        host.run("systemctl is-active systole && cd /proc/$(systemctl show -P MainPID pacemaker) && grep SITE=shop environ && grep 4321 limits")
        print(f"  {host.name}: {host.output('journalctl -u systole | grep -c Started').strip()} starts of the daemon")


def lost_node():
    """The active node loses power while Pacemaker is being stopped."""
    first, _, third = pacemaker(3, "", "group all vip app\nlocation home all 50: host3\n")
    undisturbed("crm_resource --wait", interrupted("Stop"))
    assert holder() is third
    third.run("timeout 60 crm_attribute -n batch-limit -v 7 && crm_ticket -t late -gf")
    need("the late change", lambda: "true" in hosts["host2"].output("crm_ticket -t late -G granted"))
    third.crash()
    first.run(f"{MIGRATE} --force 2>&1 | tee /dev/fd/2 | grep 'unfinished on host3'")
    need("the failover", holder)
    first.run("systole crm_attribute -Gqn batch-limit | grep -x 7 && systole crm_ticket -t late -G granted | grep -x true")
    third.power_on()
    await_online("systole", 3)
    first.run("systole crm_resource --wait && systole crm_attribute -n maintenance-mode -v true")
    undisturbed(MIGRATE, "ssh host3 '! systemctl is-active pacemaker corosync'", "systole crm_attribute -Gqn maintenance-mode | grep -x true")


def failed_start():
    """A start fails just as maintenance mode begins. Either cluster manager must soon be allowed to recover it."""
    (SHARED / "late").write_text("""[ -e /mnt/via ] || exit 0; touch /mnt/begun
        until $(cat /mnt/via) crm_attribute -Gqn maintenance-mode | grep true; do sleep 0.2; done; rm /mnt/via; exit 1""")
    unit = "printf '[Service]\\nExecStartPre=sh /mnt/late\\nExecStart=sleep infinity\\n' >/etc/systemd/system/late.service"
    text = "group all vip app\nprimitive late systemd:late meta target-role=Stopped op start timeout=200s\n"
    first, _ = pacemaker(2, "two_node: 1", text, preparation=unit)
    need("the service", holder)
    for via, command in ("", MIGRATE), ("systole", f"{MIGRATE} --undo"):
        role = f"{via} crm_resource -r late --meta -p target-role -v"
        first.run(f"{role} Stopped && {via} crm_resource -C -r late && {via} crm_resource --wait; echo {via} >/mnt/via")
        start = f"{role} Started; until rm /mnt/begun 2>&-; do sleep 0.2; done"
        run = f"timeout 150 {command} >/run/out 2>&1"
        # On the way there, a start that is already pending would be refused.
        late = f"{run} & until grep -qs ^Start /run/out; do sleep 0.1; done; pkill -STOP -P $!; {start}; pkill -CONT -P $!; wait"
        undisturbed((f"{start}; {run}" if via else late) + "; cat /run/out; grep -q 'still manages' /run/out")
        need("the recovery", lambda: any(it.succeeds("systemctl is-active late") for it in hosts.values()))
        undisturbed(f"{via} crm_resource --wait", command)


def main():
    enter(Path(sys.argv[1]).resolve(), ["systole"])
    for case in [it for it in (database, rules, witness, shared_disk, by_hand, packages, lost_node, failed_start) if it.__name__ in sys.argv[2:] or not sys.argv[2:]]:
        print(case.__name__)
        try:
            case()
        except (OSError, AssertionError):
            for host in hosts.values():
                print(host.output("timeout 5 crm_mon -1Ar; systole crm status; journalctl -n 25 -o cat"))
            raise
        while hosts:
            hosts.popitem()[1].crash()
    print("passed")


if __name__ == "__main__":
    main()
