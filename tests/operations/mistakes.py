"""mistakes PACKAGES [FIRST END]: applies generated mistakes in the example configurations to a live cluster.

Prints a JSON object for each of the seeds FIRST to END - 1. Fails if a mistake was not contained.
"""

import json
import random
import re
import shlex
import sys
import xml.etree.ElementTree as ET

from ..support.namespaces import need, sh, within
from .hosts import HERE, SHARED, Cluster, enter, take_lines

PREPARATION = r"""mkdir -p /srv/postgres; sed -i 's/^worker_processes.*//' /etc/nginx/nginx.conf
printf '[Service]\nExecStart=sleep infinity\nExecStopPost=sh -c "echo %%H >>/mnt/stopped"\n' \
    >/etc/systemd/system/bystander.service"""
DATABASE = """install -d -o postgres /mnt/volume; cd /mnt/volume
runuser -u postgres -- /usr/lib/postgresql/15/bin/initdb -N data; echo "listen_addresses='*'" >>data/postgresql.conf"""
BASE = """primitive bystander systemd:bystander op monitor interval=60s
clone bystanders bystander
primitive power stonith:fence_hook params hook=/mnt/power pcmk_host_list="{}"
property stonith-enabled=true
"""
PING = "ping -c1 -W1 192.0.2.100"
GET = "curl -sm2 http://192.0.2.10{}"
DEBIAN = {"systole:IPaddr2": "heartbeat:IPaddr2"}
NGINX = {"systemd:haproxy": "systemd:nginx"}
PROCESS = {
    "heartbeat:nginx": "systole:process",
    "configfile=\\S+": """command=/usr/bin/busybox args="httpd -f -h /srv" user=root""",
}
# A bind mount stands for the shared volume. ipmi_sim does not list its ciphers.
BIND = {
    "primitive postgres-volumes.*| postgres-volumes": "",
    "lanplus=1": "lanplus=1 cipher=3",
    "/dev/shared/postgres": "/mnt/volume",
    "fstype=xfs": "fstype=none options=bind",
}
# The example, its changes, and what a client does.
EXAMPLES = [
    ("vip", {}, PING),
    ("web", {}, GET.format(0)),
    ("postgres", BIND, "pg_isready -t2 -h 192.0.2.100"),
    ("haproxy-pair", NGINX, GET.format(1) + " && " + GET.format(2)),
    ("web", PROCESS | DEBIAN, GET.format(0)),
    ("haproxy-pair", NGINX | DEBIAN, GET.format(1) + " && " + GET.format(2)),
]
SEEDS_PER_EXAMPLE = 50


def mistype(text, rng):
    while True:
        at = rng.randrange(len(text))
        head, tail = text[:at], text[at + 1 :]
        typed = head + rng.choice([tail, text[at] * 2 + tail, tail[:1] + text[at] + tail[1:], rng.choice("ox,.") + tail])
        if typed and typed != text:
            return typed


def parameters(primitive):
    return {it.get("name"): it.get("value") for it in primitive.iterfind("instance_attributes/nvpair")}


def mutate_parameter(primitive, rng):
    pairs = primitive.find("instance_attributes")
    pair = rng.choice(pairs)
    others = [it for it in pairs if it is not pair]
    kind = rng.choice(["value", "value", "value", "name", "missing"] + ["swapped"] * bool(others))
    if kind == "missing":
        pairs.remove(pair)
    elif kind == "swapped":
        other = rng.choice(others)
        pair.attrib["value"], other.attrib["value"] = other.get("value"), pair.get("value")
    else:
        pair.set(kind, mistype(pair.get(kind), rng))


def mutate_constraint(configuration, ids, rng):
    constraints = configuration.find("constraints")
    kinds = ["location"] + ["order", "colocation"] * (len(ids) > 1) + ["missing", "swapped", "name"] * bool(len(constraints))
    kind = rng.choice(kinds)
    one, other = rng.sample(ids, 2) if len(ids) > 1 else ids * 2
    if kind == "location":
        it = ET.SubElement(constraints, "rsc_location", id="added", rsc=one)
        rule = ET.SubElement(it, "rule", id="added-rule", score="-INFINITY")
        node = rng.choice(["host1", mistype("host1", rng)])
        ET.SubElement(rule, "expression", id="added-node", attribute="#uname", operation="ne", value=node)
    elif kind == "order":
        it = ET.SubElement(constraints, "rsc_order", id="added", first=one, then=other)
    elif kind == "colocation":
        it = ET.SubElement(constraints, "rsc_colocation", {"with-rsc": other}, id="added", rsc=one, score="-INFINITY")
    else:
        it = rng.choice(constraints)
        a, b = ("first", "then") if it.tag == "rsc_order" else ("rsc", "with-rsc")
        if kind == "missing":
            constraints.remove(it)
        else:
            it.attrib.update({a: it.get(b), b: it.get(a)} if kind == "swapped" else {b: mistype(it.get(b), rng)})
    return f"{kind} {ET.tostring(it, encoding='unicode').strip()}"


def mutate(configuration, rng):
    """Makes a mistake. Returns its kind, the resource, and the changed parameters or a description."""
    primitives = [it for it in configuration.iter("primitive") if it.get("id") not in ("bystander", "power")]
    primitive, share = rng.choice(primitives), rng.random()
    before = parameters(primitive)
    if share < 0.25:
        ids = [it.get("id") for it in primitives if it.get("class") != "stonith"]
        return "constraint", "", mutate_constraint(configuration, ["proxies" if it == "proxy" else it for it in ids], rng)
    if share < 0.35 or not before:
        key = rng.choice([it for it in ("type", "provider") if primitive.get(it)])
        primitive.set(key, mistype(primitive.get(key), rng))
        return "agent", primitive.get("id"), primitive.get(key)
    mutate_parameter(primitive, rng)
    after = parameters(primitive)
    return "parameter", primitive.get("id"), {it: after.get(it, "") for it in before | after if before.get(it) != after.get(it)}


class Example:
    def __init__(self, number):
        self.number = number
        self.name, changes, self.request = EXAMPLES[number]
        text = (HERE / f"../../cib-examples/{self.name}.crm").read_text().replace("\\\n", "")
        for pattern, replacement in (changes | {r"\btimeout=\d+s": "timeout=15s"}).items():
            text = re.sub(pattern, replacement, text)
        self.address = re.search(r"ip=(192\S+)", text)[1]
        self.base = BASE.format("host3" if "fence_ipmilan" in text else "host1 host2 host3")
        self.cluster = Cluster(PREPARATION)
        self.cluster.load(self.base + text)
        need("the example", lambda: self.cluster.settle() and self.is_served())
        self.cib = self.cluster.any.run("cibadmin -Q")[1]
        (SHARED / "sound.xml").write_bytes(ET.tostring(ET.fromstring(self.cib).find("configuration")))

    def is_served(self):
        return within(2, lambda: not sh(f"ip neigh flush dev br0; {self.request}", check=False)[0])

    def survives(self, resource):
        """Takes the service's node away, or fences the node of a changed device."""
        cluster = self.cluster
        if resource.startswith("fence-"):
            target = resource.removeprefix("fence-")
            return cluster.hosts[2].succeeds(f"stonith_admin --fence {target} --timeout 15")
        cluster.any.run(f"crm -F node standby {cluster.holder(self.address).name}")
        cluster.settle()
        return self.is_served()

    def restore(self):
        """Undoes the mistake. Returns whether that was enough."""
        cluster = self.cluster
        undo = "cibadmin -R -o configuration -x /mnt/sound.xml && crm_resource --cleanup"
        return (
            all(it.is_on for it in cluster.hosts)
            and any(
                cluster.any.succeeds(undo)
                and cluster.settle()
                and not re.search("FAILED|Stopped|ORPHANED|Failed Resource", cluster.any.output("crm_mon -1r"))
                for _ in range(2)
            )
            and self.is_served()
        )

    def play(self, seed):
        rng, cluster, cib = random.Random(seed), self.cluster, ET.fromstring(self.cib)
        kind, resource, change = mutate(cib.find("configuration"), rng)
        (SHARED / "cib.xml").write_bytes(ET.tostring(cib))
        (SHARED / "new.xml").write_bytes(ET.tostring(cib.find("configuration")))
        client, is_new = ["crm", "pcs", "cibadmin"][seed % 3], rng.random() < 0.4
        command = {
            "crm": "crm -F configure load replace /mnt/cib.xml",
            "pcs": "pcs cluster cib-push /mnt/cib.xml --config",
            "cibadmin": "cibadmin -R -o configuration -x /mnt/new.xml",
        }[client]
        if is_new:
            cluster.load(self.base, "replace")
            cluster.settle()
            cluster.any.run("crm_resource --refresh")
            cluster.settle()
        elif kind == "parameter" and client == "pcs":
            words = shlex.join(f"{name}={value}" for name, value in change.items())
            command = f"pcs {'stonith' if 'fence' in resource else 'resource'} update {resource} {words} --force"
        take_lines("stopped")
        take_lines("fenced")
        refused, preview = cluster.any.run("crm apply -f /mnt/cib.xml --dry-run --safe", check=False)
        code, printed = cluster.any.run(command, check=False)
        is_idle = cluster.settle()
        fenced = set(take_lines("fenced")) | {it.name for it in cluster.hosts if not it.is_on}
        violations = {
            "quorum lost": cluster.any.output("crm_node -q").strip() != "1",
            "fenced": len(fenced) > (kind != "parameter"),
            "unrelated service stopped": set(take_lines("stopped")) - fenced,
        }
        status = cluster.any.output("crm status")
        return {
            "seed": seed, "example": self.name, "client": client, "new": is_new, "kind": kind, "resource": resource,
            "change": change, "exit": code, "printed": printed, "idle": is_idle, "fenced": sorted(fenced),
            "violations": [name for name, found in violations.items() if found],
            "harmful": not code and not (self.is_served() and self.survives(resource)),
            "refused": bool(refused), "preview": preview, "status": status,
        }  # fmt: skip


def main():
    enter(sys.argv[1])
    sh(DATABASE)
    example, violations = None, 0
    for seed in range(*map(int, sys.argv[2:] or [len(EXAMPLES) * SEEDS_PER_EXAMPLE])):
        number = seed // SEEDS_PER_EXAMPLE % len(EXAMPLES)
        if example and not (example.number == number and example.restore()):
            example.cluster.destroy()
            sh("rm -f /mnt/volume/data/postmaster.pid")
            example = None
        example = example or Example(number)
        result = example.play(seed)
        violations += bool(result["violations"])
        print(json.dumps(result))
    sys.exit(bool(violations))


if __name__ == "__main__":
    main()
