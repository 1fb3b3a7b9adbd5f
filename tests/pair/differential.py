"""differential SYSTOLE FIRST END [JOBS]: runs generated configurations beside keepalived.

Each seed gives a file and eight faults or edits. After each step, both must reach the same addresses, routes and rules, and
must have told their scripts the same last state. Steps in which they got there by other calls are counted. With every third
seed, Systole has keepalived as its peer. The variable KEEPALIVED names another keepalived than the installed one.
"""

import os
import random
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from ..support.namespaces import within
from .network import Network

KEEPALIVED = os.environ.get("KEEPALIVED", "keepalived")
# keepalived 2.3.3 disables a script whose path has a symbolic link, such as /bin.
CHECKS = """global_defs {
script_user root
}
vrrp_script a {
script "/usr/bin/test ! -e /run/a"
timeout 10
}
vrrp_script b {
script "/usr/bin/test ! -e /run/b"
timeout 10
fall 2
}
vrrp_script slow {
script "/usr/bin/dash -c 'sleep 2; test ! -e /run/slow'"
timeout 10
}
vrrp_script hung {
script "/usr/bin/sleep 500"
interval 600
}
track_file f {
file /run/f
init_file 0
}
"""
KERNEL = """ip -o address show scope global | awk '{ print $2, $4 }'
ip route show table all proto 18 | sed 's/linkdown//'; ip rule | grep -F 10.8"""
# keepalived 2.2.7 and 2.3.3 agree on these.
PASSWORDS = ["'secret'", '"a b"', 'ab"cd"e', "it's", "'a b'", '"a#b"', r"a\\b", "a!b"]
COMMANDS = ['"{} \'a b\' c"', "'{} a b'", r'"{} a\.b \x41 \101"', '''"{} 'a \\"b\\" c'"''', '"{} a#b !c"', ''' '{} "a b"' ''']
DEAF = "nft 'add table netdev {0}; add chain netdev {0} in {{ type filter hook ingress device {0} priority 0; policy drop; }}'"
MASQUERADE = """nft 'add table ip nat; add chain ip nat out { type nat hook postrouting priority 100; }
add rule ip nat out ip protocol 112 ip daddr & 255.255.0.252 == 10.77.0.20 masquerade'"""
HEAR = "nft delete table netdev {0}"


def block(name, lines):
    return f"{name} {{\n" + "".join(f"{it}\n" for it in lines if it) + "}" if lines else ""


class Instance:
    def __init__(self, rng, number, is_grouped):
        self.number, self.net, self.is_grouped = number, rng.randrange(2), is_grouped
        self.is_v6 = rng.random() < 0.2
        self.priorities = [151, 100] if is_grouped else rng.choice([[151, 100], [101, 120]])
        self.extras, self.routes = rng.randrange(2), rng.randrange(3)
        self.lines = [rng.choice(["", "", "state MASTER", "preempt_delay 1"]) * (not is_grouped)]
        if not self.is_v6:
            unicast = block("unicast_peer", [f"@h1 10.77.{self.net}.12", f"@h2 10.77.{self.net}.11"])
            unlisted = block("unicast_peer", [f"@h1 10.77.{self.net}.22", f"@h2 10.77.{self.net}.21"])
            unlisted += "".join(f"\n@h{it} unicast_src_ip 10.77.{self.net}.2{it}" for it in (1, 2))
            self.lines += [rng.choice(["", "", unicast, f"use_vmac mac{number}"])]
        if not self.is_v6 and not is_grouped and rng.random() < 0.4:
            # Masquerading changes the sender, which would break the checksum of version 3.
            self.lines[-1] = rng.choice([self.lines[-1], unlisted, unlisted, unlisted + "\ncheck_unicast_src"])
            self.lines += ["version 2", block("authentication", ["auth_type PASS", f"auth_pass {rng.choice(PASSWORDS)}"])]
        else:
            self.lines += ["version 3", "advert_int 0.3"]
        self.lines += ["notify_stop " + rng.choice(COMMANDS).format(f"/run/t/tell quoted VI_{number}")] * (rng.random() < 0.4)
        weights = [0] if is_grouped else [0, 0, -60, 60, -10, "-60 reverse"]
        scripts = [f"{it} weight {rng.choice(weights)}" for it, odds in (("a", 0.6), ("b", 0.6), ("slow", 0.3)) if rng.random() < odds]
        scripts += [f"hung weight {rng.choice([-60, 60])}"] * (not is_grouped and rng.random() < 0.2)
        self.lines += [block("track_script", scripts)]
        if rng.random() < 0.4:
            self.lines += [block("track_file", [f"f weight {0 if is_grouped else rng.choice([0, 1, -1])}"])]
        if rng.random() < 0.3:
            self.lines += [block("track_interface", [f"eth{1 - self.net} weight {rng.choice(weights[:3])}"])]

    def __str__(self):
        n, net = self.number, self.net
        lines = [f"interface eth{net}", f"virtual_router_id {50 + n}", *self.lines]
        lines += [f"@h{host} priority {it}" for host, it in enumerate(self.priorities, 1)]
        lines += [
            block("virtual_ipaddress", [f"fd77:{net}::10{n}/64" if self.is_v6 else f"10.77.{net}.10{n}/32"]),
            block("virtual_ipaddress_excluded", [f"10.79.{n}.{it + 1}/32" for it in range(self.extras)]),
            block("virtual_routes", [f"10.8{n}.{it}.0/24 via 10.77.{net}.1 dev eth{net}" for it in range(self.routes)]),
            block("virtual_rules", [f"from 10.8{n}.0.0/16 table 7 priority 10{n}"] * (self.routes == 2)),
            "notify /run/t/tell",
            *(f'notify_{it} "/run/t/tell own VI_{n} {it}"' for it in ("master", "backup", "fault", "stop")),
        ]
        return block(f"vrrp_instance VI_{n}", lines)


def scenario(seed):
    """Yields the file, the host's index or None for the switch, and a command."""
    rng = random.Random(seed)
    has_group = rng.random() < 0.3
    instances = [Instance(rng, n, has_group and n < 2) for n in range(rng.randint(1 + has_group, 3))]
    head = [CHECKS, block("static_ipaddress", ["10.78.0.1/32 dev lo"] * rng.randrange(2))]
    head += [block("vrrp_sync_group G", [block("group", ["VI_0", "VI_1"]), "notify /run/t/tell"] * has_group)]
    active = set()

    def text():
        return "\n".join(map(str, head + instances)) + "\n"

    for host in range(2):
        yield text(), host, f"for net in 0 1; do ip address add 10.77.$net.2{host + 1}/24 dev eth$net; done; {MASQUERADE}; {Network.START}"
    for _ in range(8):
        host, instance = rng.randrange(2), rng.choice(instances)
        port = f"ip link set h{host + 1}-{instance.net}"
        faults = [(host, f"touch /run/{it}", f"rm /run/{it}") for it in ("a", "b", "slow")]
        nic = f"eth{instance.net}"
        late = f"ip link set {nic} down; {Network.START} sleep 2; ip link set {nic} up"
        faults += [(host, DEAF.format(nic), HEAR.format(nic)), (host, f"{Network.STOP}; {late}", ":")]
        faults += [(host, f": >/run/k.conf; {Network.RELOAD}", Network.RELOAD)]
        faults += [(host, f"echo {rng.choice([-30, 30])} >/run/f", "echo >/run/f"), (host, Network.STOP, Network.START)]
        faults += [(None, f"{port} down", f"{port} up"), (None, f"{port} nomaster", f"{port} master br{instance.net}")]
        if rng.random() < 0.3:
            instance.extras, instance.routes = rng.randrange(3), rng.randrange(3)
            if not instance.is_grouped:
                instance.priorities[host] = rng.choice([80, 110, 140]) + 1 - host
            yield text(), host, Network.RELOAD
            continue
        fault = rng.choice(sorted(active, key=str) if active and rng.random() < 0.4 else faults)
        active ^= {fault}
        yield text(), fault[0], fault[1 if fault in active else 2]


class Observer:
    def __init__(self, network):
        self.network, self.calls = network, {}

    def state(self):
        self.calls, found = {}, set()
        for host in self.network.hosts:
            found |= {f"{host.name} {' '.join(it.split())}" for it in host.output(KERNEL).splitlines()}
            for subject, state in re.findall(r"^(\S+ \S+) (\S+)", host.output("cat /run/told"), re.MULTILINE):
                self.calls.setdefault(f"{host.name} {subject}", []).append(state)
        return found | {f"{subject} {states[-1]}" for subject, states in self.calls.items()}


def compare(seed):
    """Returns the number of steps, those with other calls, and whether there was a difference."""
    programs = [sys.argv[1]] * 2
    if seed % 3 == 1:
        programs[seed % 2] = KEEPALIVED
    with Network(KEEPALIVED, KEEPALIVED) as theirs, Network(*programs) as ours:
        sides, steps, detours = [Observer(theirs), Observer(ours)], [], 0
        for text, host, command in scenario(seed):
            steps.append((host, command))
            before = [it.calls for it in sides]
            for it in (theirs, ours):
                it.write(text)
                (it.switch if host is None else it.hosts[host]).output(command)
            time.sleep(5)
            if not within(15, lambda: sides[0].state() == sides[1].state(), 1):
                a, b = (it.state() for it in sides)
                print(f"seed {seed} differs: {steps}\n  keepalived: {sorted(a - b)}\n  systole: {sorted(b - a)}", flush=True)
                return len(steps), detours, 1
            assert sides[0].calls or len(steps) == 1, "keepalived has called no script"
            a, b = ({key: it[len(old.get(key, [])) :] for key, it in side.calls.items()} for side, old in zip(sides, before, strict=True))
            if a != b:
                detours += 1
                print(f"seed {seed}, {command[:24]}:", [(key, it, b[key]) for key, it in a.items() if it != b[key]][:2], flush=True)
        return len(steps), detours, 0


if __name__ == "__main__":
    first, end, *jobs = map(int, sys.argv[2:])
    with ThreadPoolExecutor(*(jobs or [4])) as pool:
        steps, detours, different = map(sum, zip(*pool.map(compare, range(first, end)), strict=True))
    print(f"{end - first} files, {steps} steps, {detours} with other calls, {different} files differ")
    sys.exit(different > 0)
