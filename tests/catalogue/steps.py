"""What happens in a service's life. Each step acts as the manual says, and returns what that may cost."""

import re
import time
from collections.abc import Callable
from dataclasses import dataclass

from ..operations.hosts import Host
from ..support.namespaces import need, sh, within
from .image import UPGRADES
from .life import MARGIN_S, Expected, Stuck, summary
from .table import NAME

# The longest acceptable wait for a recovery while another node could serve.
LONGEST_WAIT_S = 30
BOOT_INTERVAL_S = 15
UPGRADE = f"DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=a apt-get install -qy --reinstall {UPGRADES}/*.deb"
# What a service that is added and removed must leave as it was.
INVENTORY = """find /etc/systemd/system /run/systemd/system /etc/rc?.d /etc/postgresql ! -type d -exec md5sum {} + 2>&1
    find /sys/fs/cgroup -type d -name '*subject*'; ip -o address | awk '{ print $4 }'; nft list ruleset | grep -F 192.0.2.100"""


@dataclass(frozen=True)
class Step:
    name: str
    act: Callable
    # Whether the node that runs the service goes down.
    takes_node_down: bool = False


def inventory(host):
    # The bystander may have moved, and the cluster's own target stays with it.
    return {it for it in host.output(INVENTORY).splitlines() if not re.search(r"bystander|192.0.2.101|systole-resources", it)}


def add(life):
    life.inventories = {it.name: inventory(it) for it in life.hosts}
    # A refusal is a fault, but the operator then insists, as its message suggests.
    if not any(map(life.command, (life.row.add, life.row.add.replace("crm ", "crm --force ", 1)))):
        raise Stuck("the service could not be added")
    # The packages have started a copy on each host.
    life.cluster.any.run("crm cluster wait 120", check=False)
    life.is_managed = True
    return Expected(outage_s=None, opens_problem=None)


def remove(life):
    if not life.command(f"crm service remove {NAME}"):
        return Expected()
    life.is_managed = False
    within(6, lambda: all(inventory(it) == life.inventories[it.name] for it in life.hosts), 3)
    for host in life.hosts:
        differences = sorted(inventory(host) ^ life.inventories[host.name])
        if cgroups := [it for it in differences if it.startswith("/sys/fs/cgroup")]:
            life.fault("leak", f"{host.name} keeps {summary(' '.join(cgroups))}")
        if others := [it for it in differences if it not in cgroups]:
            life.fault("removal", f"{host.name} differs: {summary(' '.join(others))}")
        host.run(f"systemctl start {life.row.units}", check=False)
        if not within(life.allowance(), lambda host=host: life.watch.serves(host)):
            life.fault("removal", f"systemd cannot start the service on {host.name}")
    return Expected()


def shut_down(host):
    host.run("systemctl poweroff --no-block", check=False)
    need("the shutdown", lambda: not host.is_on, 200)


def return_to_service(life, host):
    life.boot(host)
    host.run("timeout 120 systemctl is-system-running --wait", check=False)
    if not life.await_nodes():
        life.fault("down", f"{host.name} does not rejoin")


def reboot_idle(life):
    shut_down(host := life.idle_host())
    return_to_service(life, host)
    return Expected()


def move(life):
    target = life.idle_host()
    if life.command(f"crm -w resource move {NAME} {target.name}"):
        life.command(f"crm -w resource clear {NAME}")
        if not within(life.allowance(), lambda: life.watch.serves(target)):
            life.fault("command", f"the service has not arrived on {target.name}")
    return Expected(life.allowance(stops=1))


def restart(life):
    owner, sockets = life.owner, life.watch.sockets(life.row.port)
    if life.command(f"crm resource restart {NAME}"):
        if sockets & life.watch.sockets(life.row.port):
            life.fault("command", "the service was not restarted")
        elif life.await_answer(life.allowance()) and not life.watch.serves(owner):
            life.fault("moved", f"the restart has moved the service away from {owner.name}")
    return Expected(life.allowance(stops=1))


def upgrade(life):
    for host in life.idle_host(), life.owner:
        code, text = host.run(UPGRADE, check=False)
        print(text)
        if code:
            life.fault("command", f"apt fails on {host.name}: {summary(text)}")
    # The package stops the service while it is unpacked, which a monitor may notice.
    return Expected(life.allowance(time.monotonic() - life.began, stops=1), opens_problem=None)


def break_it(life):
    host, program = life.owner, life.row.program
    host.run(f"chmod -x {program}; fuser -sk {program}", check=False)
    within(life.allowance(LONGEST_WAIT_S), lambda: any(it is not host for it in life.watch.servers()) and life.await_answer(2))
    host.run(f"chmod +x {program}")
    if not life.await_answer(MARGIN_S):
        life.fault("down", f"it has not left {host.name}, and a repair there does not bring it back")
        life.repair()
    return Expected(life.allowance(LONGEST_WAIT_S), opens_problem=True)


def announced_wait_s(life, host):
    resources = life.report(f"drill --node {host.name}")[0]["resources"]
    return max(it["wait_ms"] or 0 for it in resources if it["resource"].startswith(NAME)) / 1000


def lose_node(life, cut):
    host, witness = life.owner, life.idle_host()
    wait_s = announced_wait_s(life, host)
    expected = Expected(life.allowance(wait_s), victim=host.name, opens_problem=True)
    cut(host)
    life.watch.cut_off = host
    time.sleep(1)
    if not life.await_answer(life.allowance(wait_s) if wait_s <= LONGEST_WAIT_S else LONGEST_WAIT_S):
        if life.service(witness).get("state") == "running":
            life.fault("status", "the service is said to run while it is down")
        if wait_s > LONGEST_WAIT_S:
            life.fault("wait", f"no failover in {time.monotonic() - life.began:.0f} s; the announced wait is {wait_s:.0f} s")
            expected.outage_s = None
        # The operator does not wait any longer.
        if host.is_on:
            host.crash()
        life.command(f"crm -F node clearstate {host.name}", witness)
        life.await_answer(life.allowance())
    sh(f"ip link set {host.name} up", check=False)
    return_to_service(life, host)
    life.cluster.any.run("crm cluster wait 120", check=False)
    life.watch.cut_off = None
    return expected


def cut_power(host):
    (host.home / "bmc-off").touch()
    host.crash()


def cut_cable(host):
    sh(f"ip link set {host.name} down")


def maintenance_mode(life):
    """A node reboots while the cluster manages nothing."""
    life.command("crm -w maintenance on")
    shut_down(host := life.idle_host())
    return_to_service(life, host)
    life.command("crm -w maintenance off")
    return Expected()


def maintain(life):
    host, witness = life.owner, life.idle_host()
    # The reboot may end the command before it exits.
    host.run("systemd-run -q systole maintain --reboot")
    if within(life.allowance(60, stops=1), lambda: not host.is_on):
        return_to_service(life, host)
    if not within(90, lambda: witness.succeeds("systole maintain --status"), 1):
        life.fault("command", f"the round has not succeeded: {summary(witness.output('systole maintain --status'))}")
        witness.run("systole maintain --clear", check=False)
    return Expected(life.allowance(stops=1))


def stop_all(life):
    """The hosts boot one after another, as servers do after work on their power supply."""
    life.command("crm cluster stop --all")
    for host in life.hosts:
        shut_down(host)
    for host in life.rng.sample(life.hosts, len(life.hosts)):
        if any(it.is_on for it in life.hosts):
            time.sleep(BOOT_INTERVAL_S)
        life.boot(host)
    stopped = [it.name for it in life.hosts if not it.succeeds("systemctl is-system-running --wait; systemctl is-active systole")]
    if stopped or not life.await_nodes():
        life.fault("down", "the cluster has not formed" + "".join(f"; no daemon runs on {it}" for it in stopped))
        life.repair()
    life.command("crm cluster start --all")
    return Expected(outage_s=None, spares_bystander=False)


def replace(life):
    """An idle node dies. Its successor has the packages, so it runs the service when it joins."""
    old, helper = life.idle_host(), life.owner
    cut_power(old)
    need("the loss", lambda: old.name not in life.online(helper))
    # The removal is refused until the loss is proven.
    if not within(60, lambda: helper.succeeds(f"crm cluster remove {old.name}"), 2):
        life.command(f"crm cluster remove {old.name}", helper)
    life.watch.outsider = old.name
    new = life.hosts[life.hosts.index(old)] = Host(old.name)
    new.run("timeout 120 systemctl is-system-running --wait", check=False)
    token = helper.output("systole token").split()[-1]
    code, text = new.run(f"systole join {token} --name {new.name} --address {new.address}", check=False)
    if code:
        life.fault("command", f"the new node cannot join: {summary(text)}")
    life.await_nodes()
    helper.run("crm cluster wait 120", check=False)
    life.watch.outsider = None
    # The removal can be quicker than the report of the loss.
    return Expected(victim=old.name, opens_problem=None)


ADD, REMOVE = Step("add", add), Step("remove", remove)
MIDDLE = [
    Step("reboot-idle", reboot_idle),
    Step("move", move),
    Step("restart", restart),
    Step("upgrade", upgrade),
    Step("break", break_it),
    Step("cut-power", lambda life: lose_node(life, cut_power), takes_node_down=True),
    Step("cut-cable", lambda life: lose_node(life, cut_cable), takes_node_down=True),
    Step("maintenance-mode", maintenance_mode),
    Step("maintain", maintain, takes_node_down=True),
    Step("stop-all", stop_all),
    Step("replace", replace),
]
