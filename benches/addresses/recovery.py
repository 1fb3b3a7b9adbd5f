"""Scenarios that time recoveries by the services' own log, and that look for growth under churn."""

import os
import re
import signal
import statistics
import time
from argparse import Namespace
from collections.abc import Callable
from functools import partial
from pathlib import Path

from .hosts import (
    DAEMONS,
    Host,
    Measures,
    await_online,
    configure,
    form_cluster,
    in_ms,
    wait,
)

# A service that is one process. Its action ACTION waits while the file `hold.GROUP.ACTION` exists.
AGENT = """#!/bin/bash
cd DIRECTORY; state=/run/resource-agents/$OCF_RESOURCE_INSTANCE
[ $1 != meta-data ] || { echo '<resource-agent name="Timed"><parameters/><actions/></resource-agent>'; exit; }
echo "$EPOCHREALTIME $OCF_RESOURCE_INSTANCE $1 $HOSTNAME" >> actions
while [ -e "hold.${OCF_RESOURCE_INSTANCE%%[0-9]*}.$1" ]; do sleep 1; done
case $1 in
start) (exec -a "service-$OCF_RESOURCE_INSTANCE" sleep 9999) >/dev/null 2>&1 & echo $! > $state ;;
stop) kill $(< $state); rm -f $state $state.promoted ;;
promote) : > $state.promoted ;;
demote) rm $state.promoted ;;
monitor) kill -0 $(< $state) || exit 7; [ ! -e $state.promoted ] || exit 8 ;;
esac 2>/dev/null
"""
ADDRESS = "10.71.1.1"


def prepare(hosts: list[Host], interval: str) -> None:
    """Forms a cluster in which `web` runs on h3. Its fence device reports every node as off at once."""
    form_cluster(hosts)
    directory = hosts[0].directory
    scripts = {directory / it.name / "agents/ocf/bench/Timed": AGENT for it in hosts}
    scripts[directory / "fence"] = '#!/bin/sh\n[ "$1" != status ] || exit 2\n'
    for path, text in scripts.items():
        path.parent.mkdir(exist_ok=True)
        path.write_text(text.replace("DIRECTORY", str(directory)))
        path.chmod(0o755)
    (directory / "actions").touch()
    configure(
        hosts[0],
        f"primitive power stonith:fence_hook params hook={directory}/fence pcmk_host_check=none\n"
        "property stonith-enabled=true\nop_defaults timeout=1h\n"
        f"primitive web ocf:bench:Timed op monitor interval={interval}\n"
        "location home web 100: h3\nlocation next web 50: h2",
    )
    hosts[0].run("systole crm_resource --wait")


def delay(host: Host, cause: Callable[[], object], action: str, limit: float = 70) -> float:
    """Returns the seconds from the cause until an agent begins this action, or infinity."""
    with (host.directory / "actions").open() as log:
        log.read()
        began, text = time.time(), ""
        cause()
        while time.time() < began + limit:
            text += log.read()
            if found := re.search(rf"^(\S+) {action}", text, re.MULTILINE):
                time.sleep(1)
                return float(found[1]) - began
            time.sleep(0.05)
    return float("inf")


def kill(host: Host) -> Callable[[], None]:
    """Returns a function that kills `web`."""
    (pid,) = host.processes("^service-web")
    return lambda: os.kill(pid, signal.SIGKILL)


def medians(series: dict[str, list[float]]) -> Measures:
    """Formats named series of times."""
    return {name: in_ms(statistics.median(times)) for name, times in series.items()}


def hold(host: Host, action: str, count: int) -> None:
    """Begins this action of `count` resources on h2, which does not end."""
    marker = host.directory / f"hold.slow.{action}"
    marker.touch()
    text = ""
    for n in range(count):
        text += f"primitive slow{n} ocf:bench:Timed\nclone c{n} slow{n} meta promotable=true clone-max=1\n"
        text += f"location at{n} c{n} resource-discovery=exclusive inf: h2\n"
        text += f"location up{n} c{n} rule $role=Promoted 10: defined #uname\n"
    configure(host, text)
    if action == "stop":
        host.run("systole crm_resource --wait")
        configure(host, text.replace("promotable=true", "promotable=true target-role=Stopped"))
    wait(f"the {action}", lambda: re.search(rf"slow\d+ {action}", (host.directory / "actions").read_text()))
    time.sleep(2)


def busy(args: Namespace, hosts: list[Host]) -> Measures:
    """Time until a service starts again during --count unrelated, unending actions of the kind --during."""
    prepare(hosts, "60s")
    first, _, victim = hosts[:3]
    if args.during:
        hold(first, args.during, args.count)
    times: dict[str, list[float]] = {"Move": [], "Failure": [], "Node loss": []}
    for _ in range(args.rounds):
        for node in ("h2", "h3"):
            change = f"""systole cibadmin -M -X '<rsc_location id="home" node="{node}"/>'"""
            times["Move"].append(delay(first, partial(first.run, change), f"web start {node}"))
            if times["Move"][-1] == float("inf"):
                raise TimeoutError("no move within 70 s")
        times["Failure"].append(delay(first, kill(victim), "web start"))
        times["Node loss"].append(delay(first, victim.power_off, "web start h2"))
        delay(first, victim.power_on, "web start h3")
        await_online(first, victim)
    return medians(times)


def notice(args: Namespace, hosts: list[Host]) -> Measures:
    """Time until the recovery of a killed process and a deleted address begins, with a monitor every 60 s."""
    prepare(hosts, "60s")
    host = hosts[2]
    vip = f"primitive vip ocf:systole:IPaddr2 params ip={ADDRESS} op monitor interval=60s"
    configure(host, f"{vip}\ncolocation with inf: vip web\norder before Mandatory: vip web")
    host.run("systole crm_resource --wait")
    times: dict[str, list[float]] = {"Killed process": [], "Deleted address": []}
    for _ in range(args.rounds):
        times["Killed process"].append(delay(host, kill(host), "web stop"))
        times["Deleted address"].append(delay(host, lambda: host.run(f"ip address del {ADDRESS}/16 dev eth1"), "web stop"))
        # Repeated failures would move the service.
        host.run("crm -w resource cleanup")
    return medians(times)


def footprint(host: Host) -> str:
    """Formats what a host's daemon and guard hold."""
    pids = host.processes(DAEMONS)
    descriptors = sum(len(os.listdir(f"/proc/{pid}/fd")) for pid in pids)
    root = host.run("findmnt -nt cgroup2 -o TARGET").split()[0] + host.run("sed -n 's/^0:://p' /proc/self/cgroup").strip()
    cgroups = len(list(Path(root, f"systole-{host.name}").glob("systole-*")))
    disk = host.run("du -sm /var/lib/systole", check=False).split()[-2]
    return f"{host.usage(DAEMONS)[1]:.0f} MiB, {descriptors} descriptors, {cgroups} cgroups, {disk} MiB on disk"


def churn(args: Namespace, hosts: list[Host]) -> Measures:
    """Memory, descriptors, cgroups and data size during --seconds of moves and failures."""
    prepare(hosts, "10s")
    # The default limits on stored scheduler inputs would be reached only after hours.
    configure(hosts[0], "property " + " ".join(f"pe-{it}-series-max=100" for it in ("input", "warn", "error")))
    began, rounds = time.monotonic(), 0
    for part in range(1, 7):
        while time.monotonic() < began + args.seconds * part / 6:
            host = hosts[rounds % 2]
            change = f"""systole cibadmin -M -X '<rsc_location id="home" node="{host.name}"/>'"""
            moved = delay(host, partial(host.run, change), f"web monitor {host.name}")
            if moved + delay(host, kill(host), "web start") == float("inf"):
                raise TimeoutError(f"no recovery in round {rounds}")
            rounds += 1
        print(f"{rounds} rounds: " + "; ".join(map(footprint, hosts[:2])), flush=True)
    return {"Moves": str(rounds), "Failures": str(rounds)}
