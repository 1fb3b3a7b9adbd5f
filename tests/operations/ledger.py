"""A cluster that is judged by what its services write, and by the log of its power switch."""

import itertools
import re
import threading
import time
from dataclasses import dataclass

from hosts import HERE, SHARED, Cluster
from namespaces import need, sh, within

LEDGER = SHARED / "ledger"
AGENT = "/usr/lib/ocf/resource.d/test/Ledger"
PREPARATION = f"install -D /mnt/Ledger {AGENT}; mkdir -p /var/log/journal; journalctl --flush\n"
WATCHDOG = r"""mkdir -p /etc/systole; echo SYSTOLE_TEST_WATCHDOG_FILE=1 >/etc/default/systole; touch /mnt/$HOSTNAME/dog
printf '[watchdog]\ndevice = "/mnt/%s/dog"\ntimeout = "5s"\n' $HOSTNAME >/etc/systole/systole.toml"""
# In a daemon's first ten seconds, recovery waits longer, which would hide overlaps.
YOUNG_S = 12


def primitive(name, more="", stop_timeout=20, monitor="", **parameters):
    pairs = " ".join(f"{key}={value}" for key, value in parameters.items())
    operations = f"op monitor interval=3s {monitor} op stop timeout={stop_timeout}s"
    return f"primitive {name} ocf:test:Ledger params name={name} {pairs} {operations} {more}\n"


def switch(name, label=""):
    parameters = f"hook=/mnt/switch pcmk_host_check=none {label and 'hook_arg=' + label}"
    return f"primitive {name} stonith:fence_hook params {parameters}\n"


def ledger():
    return [line.split() for line in LEDGER.read_text().split("\n")[:-1]]


@dataclass
class Run:
    """One process's time in one role."""

    host: str
    name: str
    role: str
    first: float
    last: float
    is_clean: bool = False
    is_live: bool = False


def runs(name=None):
    """Returns the runs of a service, or of all. The service `db` counts only while it is promoted."""
    found, latest, now = [], {}, time.time()
    for at, host, service, what, pid in ledger():
        run = latest.get((host, service, pid))
        if what == "clean-exit" and run:
            run.is_clean, run.is_live = True, False
        elif what in ("S", "P"):
            if not run or run.role != what:
                found.append(run := Run(host, service, what, float(at), 0))
                latest[host, service, pid] = run
            run.last, run.is_live = float(at), now - float(at) < 1.5
    return [it for it in found if name in (None, it.name) and (it.name != "db" or it.role == "P")]


def where(name):
    return [it.host for it in runs(name) if it.is_live]


class Judged(Cluster):
    """Hosts are numbered from 1. Each runs a bystander, `on-hostN`, that can run nowhere else.

    `fencing` is none, watchdog, or a device: power, slow or slowest (act after 3 and 20 s), login (its agent needs
    3 s) or broken.
    """

    def __init__(self, fencing, roles=("voter",) * 3, options="", devices=None, preparation=""):
        sh(f"cp {HERE}/Ledger {HERE}/switch /mnt; touch {LEDGER}")
        self.fencing, self.fenced, self.needed = fencing, [], []
        super().__init__(PREPARATION + preparation + WATCHDOG * (fencing == "watchdog"), roles)
        self.began = time.time()
        text = {"none": "property stonith-enabled=false\n", "watchdog": "property stonith-watchdog-timeout=10s\n"}
        text = text.get(fencing, devices or switch("power")) + "rsc_defaults resource-stickiness=1000\n"
        self.bystanders = []
        for host, role in zip(self.hosts, roles):
            threading.Thread(target=self.play_hardware, args=[host], daemon=True).start()
            if role == "remote":
                text += f"primitive {host.name} ocf:pacemaker:remote params server={host.address} op start timeout=8s "
                text += f"op monitor interval=3s timeout=5s\nlocation connection {host.name} 500: host2\n"
            if role != "witness":
                self.bystanders.append(name := f"on-{host.name}")
                text += primitive(name) + f"location only-{name} {name} rule -inf: #uname ne {host.name}\n"
        self.load(text)
        if options:
            self.crm(f"configure property {options}")
        if len(roles) == 2:
            need("two-node mode", lambda: self[1].succeeds("crm cluster two-node on"))
        need("the bystanders", lambda: all(map(where, self.bystanders)))

    def __getitem__(self, number):
        return self.hosts[int(number) - 1]

    def play_hardware(self, host):
        """Acts as a host's power switch, watchdog and hypervisor."""
        dog, migration = host.home / "dog", host.home / "migration"
        while not time.sleep(0.1):
            for request in host.home.glob("request-*"):
                time.sleep({"slow": 3, "slowest": 20}.get(self.fencing, 0))
                self.fenced.append(host.name)
                host.crash()
                request.unlink()
            fed = dog.exists() and re.search(r"fed_at=(\d+)", dog.read_text())
            if host.is_on and fed and time.clock_gettime(time.CLOCK_BOOTTIME) > int(fed[1]) / 1000 + 5:
                self.fenced.append(host.name)
                host.crash()
            if migration.exists():
                host.output(f"OCF_RESKEY_outside=1 {AGENT} start svc")
                migration.unlink()

    def crm(self, line):
        self[1].run(f"crm {line}")

    def add(self, text, names, at):
        self.load(text)
        self.needed = names
        need("the services", lambda: all(where(it) == [f"host{at}"] for it in names))

    def service(self, at=2, **parameters):
        self.add(primitive("svc", **parameters) + f"location at svc 500: host{at}", ["svc"], at)

    def group(self, at, *members):
        names = [f"g{i}" for i in range(len(members))]
        text = "".join(primitive(name, **it) for name, it in zip(names, members))
        self.add(f"{text}group all {' '.join(names)}\nlocation at all 500: host{at}", names, at)

    def primary(self, at=2, **parameters):
        text = primitive("db", "op monitor interval=4s role=Promoted", **parameters) + "clone dbs db meta promotable=true\n"
        self.add(f"{text}location at dbs rule role=Promoted inf: #uname eq host{at}", ["db"], at)

    def begin(self, *victims, keep=()):
        """Makes host1 the leader. From now on, only the victims may be fenced or lose their bystanders."""
        self.settle()
        lead = "crmadmin -D | grep host1 || { crm cluster step-down host1; false; }"
        need("the leader", lambda: self[1].succeeds(lead))
        time.sleep(max(1.5, self.began + YOUNG_S - time.time()))
        (SHARED / "device").write_text(self.fencing)
        self.victims = [f"host{it}" for it in victims]
        self.kept = [it for it in self.bystanders if it[3:] not in self.victims] + list(keep)
        self.began = time.time()

    def cut(self, *numbers):
        sh(";".join(f"ip link set host{it} down" for it in numbers))

    def interrupt(self, seconds, *numbers):
        """Loses frames without a loss of carrier, like a switch that reconverges."""
        off, on = (";".join(f"bridge link set dev host{it} state {state}" for it in numbers) for state in (0, 3))
        sh(f"set -e; {off}; sleep {seconds}; {on}")

    def drop(self, number, inward=None, outward=None):
        """Drops the packets that these nftables expressions match."""
        for hook, side, match in (("input", "iif", inward), ("output", "oif", outward)):
            if match is not None:
                chain = f"chain {hook} {{ type filter hook {hook} priority 0; {side} eth0 {match} drop; }}"
                self[number].run(f"nft 'table ip faults {{ {chain}; }}'")

    def separate(self, one, other):
        self.drop(one, f"ip saddr {self[other].address}", f"ip daddr {self[other].address}")

    def signal(self, number, name, processes="daemon", restarts=True):
        if not restarts:
            unit = "/run/systemd/system/systole.service.d"
            self[number].run(rf"mkdir -p {unit}; printf '[Service]\nRestart=no\n' >{unit}/a.conf; systemctl daemon-reload")
        self[number].run(f"pkill -{name} -f '^[^ ]+ ({processes})( |$)'")

    def await_action(self, number, action):
        need(action, lambda: any(float(it[0]) > self.began and it[1::2] == [f"host{number}", action] for it in ledger()))

    def await_takeover(self):
        need("the takeover", lambda: all(runs(it)[-1].first > self.began for it in self.needed), 120)

    def judge(self, seconds):
        """Watches the cluster for this long, and until what is needed runs."""
        time.sleep(seconds)
        within(90, lambda: all(map(where, self.needed)))
        found = [it for it in runs() if it.last > self.began - 1]
        for a, b in itertools.combinations(found, 2):
            assert a.name != b.name or min(a.last, b.last) <= max(a.first, b.first), f"active twice: {a} and {b}"
        for name in self.kept:
            assert [it.is_live and it.first < self.began for it in found if it.name == name] == [True], f"{name} was stopped"
        assert set(self.fenced) <= set(self.victims), f"fenced: {self.fenced}"
        assert all(map(where, self.needed)), "a service is down"
        for a, b in itertools.pairwise(runs(it)[0] for it in self.needed):
            assert not a.is_clean or b.last - a.last < 0.1, f"{a.name} stopped before {b.name}, which needs it"
