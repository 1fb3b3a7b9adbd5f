"""One service on one cluster: the commands that the steps share, and the oracles that follow each step."""

import json
import time
from dataclasses import dataclass

from ..operations.hosts import Cluster, take_lines
from ..support.namespaces import need, sh, within
from .table import NAME
from .watch import BYSTANDER_ADDRESS, BYSTANDER_PORT, Watch

DEVICE = "primitive fence{0} stonith:fence_ipmilan params ip=203.0.113.1{0} username=admin password=secret auth=md5 pcmk_host_list=host{0}\n"
# What an outage may take beyond the announced wait and the service's own times: the fence agent, the client, a busy machine.
MARGIN_S = 15
# A problem ends 20 s after its last symptom, or up to 10 min after it if it has recurred.
PROBLEM_LINGERS_S = 620
MISTAKES = [
    f"crm resource move {NAME} host9",
    f"crm service add {NAME} --unit bystander",
    "crm service add other --unit mistyped --ip 192.0.2.102/24",
    "crm service add other --ip 192.0.2.1/24",
    f"crm configure location other {NAME} rule",
    "crm cluster remove host2",
]


class Stuck(Exception):
    """The life cannot continue."""


@dataclass
class Expected:
    """What a step may cost."""

    # Zero forbids any interruption, and None permits any.
    outage_s: float | None = 0
    # The node that may be fenced.
    victim: str = ""
    # Whether the step must open a problem, or must not. None permits both.
    opens_problem: bool | None = False
    spares_bystander: bool = True


def summary(text):
    return " ".join(text.replace("│", " ").split())[-300:]


class Life:
    def __init__(self, row, has_device, rng, client_root):
        self.row, self.has_device, self.rng = row, has_device, rng
        self.faults, self.outages, self.step = [], {}, "setup"
        self.cluster = Cluster("timeout 120 systemctl is-system-running --wait || true")
        self.hosts = self.cluster.hosts
        self.watch = Watch(row, self.hosts, client_root)
        self.stop_s, self.start_s = self.time_units(self.hosts[0])
        if has_device:
            self.cluster.load("".join(map(DEVICE.format, "123")))
        self.hosts[0].run(f"crm service add bystander --unit bystander --ip {BYSTANDER_ADDRESS}/24")
        self.is_managed = False
        self.began = self.broken_at = time.monotonic()

    def time_units(self, host):
        """Returns how long the service needs to stop and to start without a cluster. Also tests the row itself."""
        need("the package's own service", lambda: all(map(self.watch.serves, self.hosts)))
        began = time.monotonic()
        host.run(f"systemctl stop {self.row.units}")
        within(60, lambda: not self.watch.serves(host) or ".socket" in self.row.units, 0.1)
        stopped = time.monotonic()
        self.stop_copy(host)
        host.run(f"systemctl start {self.row.units}")
        need("its client", lambda: self.watch.serves(host) if self.row.replica_file else self.watch.request(host.address), pause=0.1)
        return stopped - began, time.monotonic() - stopped

    def allowance(self, wait_s=0, stops=0):
        return wait_s + stops * self.stop_s + 2 * self.start_s + MARGIN_S

    def fault(self, oracle, text):
        self.faults.append((self.step, oracle, text))
        print(f"{time.strftime('%T')} FAULT {oracle}: {text}")

    @property
    def owner(self):
        return self.watch.servers()[0]

    def idle_host(self):
        """Draws a host that runs neither service."""
        return self.rng.choice([it for it in self.hosts if it not in (self.owner, self.watch.bystander_host())])

    def report(self, command, host=None):
        code, text = (host or self.cluster.any).run(f"crm {command} --json 2>/dev/null", check=False)
        if code:
            raise Stuck(f"crm {command} failed with exit status {code}")
        return json.loads(text)

    def service(self, host=None):
        return next((it for it in self.report("service list", host)["services"] if it["name"] == NAME), {})

    def problems(self):
        return self.report("service problems")["problems"]

    def fingerprint(self, host):
        return host.output("crm configure show"), self.watch.sockets(self.row.port), self.watch.sockets(BYSTANDER_PORT)

    def command(self, script, host=None, is_mistake=False):
        """Runs an operator's command, and returns whether it was accepted. One that fails must change nothing."""
        host = host or self.cluster.any
        before = self.fingerprint(host)
        code, text = host.run(script, check=False)
        print(f"{time.strftime('%T')} {host.name}$ {script}\n{text}", end="")
        if bool(code) != is_mistake:
            self.fault("command", f"`{summary(script)}` exits with {code}: {summary(text)}")
        if code and host.is_on and self.fingerprint(host) != before:
            self.fault("refusal", f"`{summary(script)}` failed, but changed the configuration or a service")
        return not code

    def await_answer(self, seconds):
        began = time.monotonic()
        return within(seconds, lambda: self.watch.client.is_served(began), 0.2)

    def boot(self, host):
        # A fence agent would wait for the host to be off.
        need("the fence agent", lambda: not self.is_fencing())
        if not host.is_on:
            host.power_on()

    def is_fencing(self):
        return not sh("pgrep -f 'fence_ipmila[n]'", check=False)[0]

    def online(self, host=None):
        return [it["name"] for it in self.report("status", host)["nodes"] if it["online"] and not it["unclean"]]

    def await_nodes(self, seconds=60):
        return within(seconds, lambda: "Online: [ host1 host2 host3 ]" in self.cluster.any.output("crm status"), 1)

    def stop_copy(self, host):
        host.run(f"systemctl stop {self.row.units}; fuser -sk {self.row.port}/tcp", check=False)

    def repair(self):
        """Does what an operator would after a fault, so that the next step begins with a healthy cluster."""
        for host in self.hosts:
            self.boot(host)
            host.run("systemctl start systole", check=False)
        if not self.await_nodes():
            raise Stuck("a node stays offline")
        self.cluster.any.run(f"crm cluster start --all; crm resource cleanup {NAME}; crm cluster wait 120", check=False)
        owners = self.service().get("serving_on")
        for host in self.watch.servers():
            if host.name not in owners:
                self.stop_copy(host)
        if not self.watch.servers():
            self.cluster.any.run(f"crm resource restart {NAME}", check=False)
        if not (self.await_answer(60) and len(self.watch.servers()) == 1):
            raise Stuck("the service does not serve from one node after a cleanup")

    def place_bystander(self, is_beside):
        """Beside the service it is most exposed. It must be elsewhere if the service's node is to go down."""
        owner = self.owner
        if (self.watch.bystander_host() is owner) != is_beside:
            target = owner if is_beside else self.idle_host()
            target.run(f"crm -w resource move bystander {target.name} && crm -w resource clear bystander")
        began = time.monotonic()
        need("the bystander", lambda: self.watch.bystander.is_served(began), pause=0.1)

    def take(self, step):
        self.step = step.name
        print(f"{time.strftime('%T')} == {step.name}")
        if self.is_managed:
            self.place_bystander(not step.takes_node_down)
        sockets = self.watch.sockets(self.row.port), self.watch.sockets(BYSTANDER_PORT)
        known, faults = {it["id"] for it in self.problems()}, len(self.faults)
        self.began, was_managed = time.monotonic(), self.is_managed
        expected = step.act(self)
        if self.is_managed:
            self.judge_service(expected, sockets[0], self.began if was_managed else time.monotonic())
        if expected.spares_bystander:
            self.judge_bystander(sockets[1])
        if fenced := set(take_lines("fenced")) - {expected.victim}:
            self.fault("fencing", f"{' and '.join(sorted(fenced))} was fenced")
        is_sound = len(self.faults) == faults
        self.judge_problems(expected, known, is_sound)
        if self.is_managed:
            self.judge_status()
            if not is_sound or expected.opens_problem is not False:
                self.repair()
                self.broken_at = time.monotonic()
            self.command(self.rng.choice(MISTAKES), is_mistake=True)

    def judge_service(self, expected, sockets, exclusive_since):
        self.cluster.any.run("crm cluster wait 120", check=False)
        if not self.await_answer(self.allowance(stops=1)):
            self.fault("down", "the service does not answer")
        overlaps = [it for it in self.watch.overlaps if it[0] > exclusive_since]
        if overlaps:
            self.fault("twice", f"it listened on {' and '.join(overlaps[0][1])} for {overlaps[-1][0] - overlaps[0][0]:.1f} s")
        outage = self.outages[self.step] = self.watch.client.outage(self.began)
        if expected.outage_s == 0 and (outage or not sockets & self.watch.sockets(self.row.port)):
            self.fault("outage", f"the healthy service was interrupted; its client waited {outage:.1f} s")
        elif expected.outage_s and outage > expected.outage_s:
            self.fault("outage", f"the client waited {outage:.1f} s, where {expected.outage_s:.1f} s were to be expected")

    def judge_bystander(self, sockets):
        outage = self.watch.bystander.outage(self.began)
        if outage or sockets != self.watch.sockets(BYSTANDER_PORT):
            self.fault("bystander", f"an unrelated service was interrupted; its client waited {outage:.1f} s")

    def judge_status(self):
        def lie():
            service, serving = self.service(), [it.name for it in self.watch.servers()]
            if service.get("state") in ("running", "degraded") and sorted(service["serving_on"]) != serving:
                return f"it is said to run on {service['serving_on']}, and listens on {serving}"
            if service.get("state") not in ("running", "degraded") and len(serving) == 1 and self.watch.client.is_served(self.began):
                return f"it is said to be {service.get('state')}, and serves"
            running = [it.name for it in self.hosts if it.is_on and it.succeeds("systemctl is-active systole")]
            if (online := sorted(self.online())) != running:
                return f"{online} are said to be online, and {running} are"
            return None

        if not within(10, lambda: not lie(), 1):
            self.fault("status", lie() or "it is not stable")

    def judge_problems(self, expected, known, is_sound):
        problems = self.problems()
        new = [it for it in problems if it["id"] not in known]
        is_open = [it for it in problems if not it["until"]]
        if expected.opens_problem and not new and not is_open:
            self.fault("problems", "the failure opened no problem")
        # What has gone wrong in a step may be reported, also just after it.
        if expected.opens_problem is False and new and is_sound and self.began - self.broken_at > MARGIN_S:
            self.fault("problems", f"planned work opened a problem: {new[0]['cause']}")

    def judge_end(self):
        """Every problem must end once its cause has."""
        self.step = "end"

        def stale():
            # The report of two copies is meant to outlast them.
            return [it["latest"] for it in self.problems() if not it["until"] and "ran on several nodes" not in it["latest"]]

        if not within(PROBLEM_LINGERS_S, lambda: not stale(), 2):
            self.fault("problems", f"a problem stays open: {'; '.join(stale())}")
