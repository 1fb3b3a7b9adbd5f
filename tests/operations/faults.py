"""Runs the fault scenarios of scenarios.py, each in its own namespaces. Needs root."""

import argparse
import fnmatch
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from hosts import enter
from namespaces import sh
from scenarios import FAMILIES, NAMES

JOURNALS = r"""grep -v ' [SP] ' /mnt/ledger
for it in /mnt/host?; do journalctl -D $it/upper/var/log/journal -u 'systole*' -n 60 -o short-unix; done"""


def run_here(packages, name):
    enter(packages)
    family, *arguments = name.split(":")
    try:
        FAMILIES[family](*arguments)
    except (OSError, AssertionError):
        print(sh(JOURNALS, check=False)[1])
        raise


def passes(packages, name):
    child = subprocess.run([sys.executable, "-B", __file__, packages, name], capture_output=True, text=True, check=False)
    print(f"{child.stdout}{child.stderr}FAILED {name}" if child.returncode else f"ok {name}", flush=True)
    return not child.returncode


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("packages", type=lambda it: Path(it).resolve(), help="a directory with the Debian packages")
    parser.add_argument("names", nargs="*", default=["*"], help="shell patterns, or FAMILY:ARGUMENT:... with any arguments")
    parser.add_argument("--jobs", type=int, default=6)
    options = parser.parse_args()
    names = [name for it in options.names for name in fnmatch.filter(NAMES, it) or [it]]
    for name in names:
        if name.split(":")[0] not in FAMILIES:
            parser.error(f"no scenario matches {name}: the families are {', '.join(FAMILIES)}")
    if len(names) == 1:
        return run_here(options.packages, names[0])
    with ThreadPoolExecutor(options.jobs) as pool:
        passed = sum(pool.map(lambda it: passes(options.packages, it), names))
    print(f"{passed} passed, {len(names) - passed} failed")
    return int(passed < len(names))


if __name__ == "__main__":
    sys.exit(main())
