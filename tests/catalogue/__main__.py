"""Takes Debian's servers through their life on a cluster, with and without a fence device. Needs root.

A life is named ROW.fenced or ROW.unfenced. The run fails on any fault that known-faults.txt does not list.
"""

import argparse
import json
import random
import re
import shutil
import subprocess
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from ..operations.hosts import SHARED, enter
from ..support.namespaces import sh
from . import image
from .life import Life, Stuck
from .steps import ADD, MIDDLE, REMOVE
from .table import ROWS

LIVES = {f"{row.name}.{mode}": row for row in ROWS for mode in ("unfenced", "fenced")}
KNOWN_FAULTS = Path(__file__).with_name("known-faults.txt")
SAMPLE_STEPS = 3


def live(options):
    """Runs one life in namespaces of its own, and writes its result and its hosts' journals."""
    enter(options.packages, names=())
    # The watch reads the hosts' TCP tables, which takes 6 ms each time if they share this machine's.
    sh("sysctl -e net.ipv4.tcp_child_ehash_entries=256")
    name, logs = options.life, options.logs / options.life
    row, rng = LIVES[name], random.Random(f"{options.seed} {name}")
    steps = rng.sample(MIDDLE, SAMPLE_STEPS if options.sample else len(MIDDLE))
    if options.steps is not None:
        steps = [it for wanted in options.steps for it in MIDDLE if it.name == wanted]
    life = Life(row, name.endswith(".fenced"), rng, image.prepare(row, options.packages))
    try:
        for step in [ADD, *steps, REMOVE]:
            life.take(step)
        life.judge_end()
    except (Stuck, OSError) as error:
        traceback.print_exc()
        life.fault("stuck", str(error).splitlines()[0])
    for host in life.hosts if life.faults else []:
        sh(f"journalctl -o short-precise -D {SHARED}/{host.name}/upper/var/log/journal >{logs}/{host.name}.journal", check=False)
    (logs / "result.json").write_text(json.dumps({"faults": life.faults, "outages": life.outages}))


def read_known_faults():
    lines = [it.split(None, 2) for it in KNOWN_FAULTS.read_text().splitlines() if it and not it.startswith("#")]
    return [(oracles.split(","), re.compile(pattern), reason) for oracles, pattern, reason in lines]


def run_life(options, name):
    logs = options.logs / name
    shutil.rmtree(logs, ignore_errors=True)
    logs.mkdir(parents=True)
    began = time.monotonic()
    with open(logs / "timeline", "w") as timeline:
        subprocess.call([sys.executable, *sys.orig_argv[1:], "--life", name], stdout=timeline, stderr=timeline)
    try:
        result = json.loads((logs / "result.json").read_text())
    except FileNotFoundError:
        result = {"faults": [("setup", "stuck", (logs / "timeline").read_text().strip().split("\n")[-1])], "outages": {}}
    print(f"{name}: {len(result['faults'])} faults in {time.monotonic() - began:.0f} s", flush=True)
    return result


def print_table(results):
    """Prints for each step the oracles that it violated, or else the client's longest wait in seconds."""
    steps = [it.name for it in (ADD, *MIDDLE, REMOVE)]
    print("\n| " + " | ".join(["Life", *steps]) + " |\n" + "|---" * (len(steps) + 1) + "|")
    for name, result in results.items():
        cells = {step: f"{seconds:.0f}" for step, seconds in result["outages"].items()}
        if result["outages"] and all(it[1] != "stuck" for it in result["faults"]):
            cells |= {"add": "ok", "remove": "ok"}
        for step in steps:
            cells[step] = ", ".join(sorted({it[1] for it in result["faults"] if it[0] == step})) or cells.get(step, "")
        print("| " + " | ".join([name, *(cells[it] for it in steps)]) + " |")


def judge(results):
    """Prints the faults, and returns the number of lives with one that is not known."""
    known, failed = read_known_faults(), set()
    for name, result in results.items():
        for step, oracle, text in result["faults"]:
            is_known = any(oracle in oracles and pattern.search(f"{name}.{step}") for oracles, pattern, _ in known)
            print(f"{'known fault' if is_known else 'NEW FAULT'}: {oracle} {name}.{step}: {text}")
            if not is_known:
                failed.add(name)
    return len(failed)


def main():
    parser = argparse.ArgumentParser(prog="python3 -m tests.catalogue", description=__doc__)
    parser.add_argument("packages", type=lambda it: Path(it).resolve(), help="a directory with the Debian packages")
    parser.add_argument("filters", nargs="*", default=[""], help="the beginnings of the names of lives")
    parser.add_argument("--seed", default="1", help="draws the order of the steps and their nodes")
    parser.add_argument("--sample", action="store_true", help=f"run only {SAMPLE_STEPS} steps of one life, which the seed draws")
    parser.add_argument("--steps", nargs="*", choices=[it.name for it in MIDDLE], help="run only these steps, in this order")
    parser.add_argument("--jobs", type=int, default=4)
    parser.add_argument("--logs", type=lambda it: Path(it).resolve(), default="target/catalogue")
    parser.add_argument("--life", help=argparse.SUPPRESS)
    options = parser.parse_intermixed_args()
    if options.life:
        return live(options)
    for wanted in options.filters:
        if not any(it.startswith(wanted) for it in LIVES):
            parser.error(f"no life begins with {wanted}: the rows are {', '.join(it.name for it in ROWS)}")
    names = [it for it in LIVES if it.startswith(tuple(options.filters))]
    if options.sample:
        names = [random.Random(options.seed).choice(names)]
    for name in names:
        image.layers(LIVES[name])
    began = time.monotonic()
    with ThreadPoolExecutor(options.jobs) as pool:
        results = dict(zip(names, pool.map(lambda it: run_life(options, it), names)))
    print_table(results)
    failed = judge(results)
    print(f"seed {options.seed}, {time.monotonic() - began:.0f} s; the logs are in {options.logs}")
    print(f"{len(names) - failed} passed, {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
