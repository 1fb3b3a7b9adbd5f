#!/usr/bin/env python3
"""figures.py PROGRAM [WORD]: runs the commands in the tables of docs/performance.md, and rewrites their results.

PROGRAM is the packaged binary. WORD selects the commands that contain it. Needs root, keepalived and an idle machine.

A table has its commands in the last column or the last row. Its headings are the names of their results.
"""

import json
import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PAGE = ROOT / "docs/performance.md"
TABLE = re.compile(r"(?:^\|.*\|\n)+", re.MULTILINE)

Cells = list[list[str]]


def demo(program: str, words: list[str]) -> dict[str, str]:
    """Returns the figures of `systole demo`, which fails if two nodes held the address."""
    result = json.loads(subprocess.check_output([program, "demo", *words, "--json"]))
    times = result["cold_start_ms"] or result["outage_ms"]
    return {"Median outage": f"{times['median']:,.0f} ms", "Longest outage": f"{times['max']:,.0f} ms"}


def addresses(program: str, words: list[str]) -> dict[str, str]:
    """Returns the results of benches/addresses/run.py for the program, unless the command names keepalived."""
    scenario, *options = words
    programs = [] if "keepalived" in options else [program]
    command = [sys.executable, "-Bm", "benches.addresses.run", scenario, *programs, *options]
    return dict(re.findall(r"^  (.+): (.+)$", subprocess.check_output(command, text=True, cwd=ROOT), re.MULTILINE))


def transpose(cells: Cells) -> Cells:
    """Swaps rows and columns."""
    return [list(it) for it in zip(*cells, strict=True)]


def measure(program: str, word: str, cells: Cells, failures: list[str]) -> Cells:
    """Fills in the rows whose command contains the word."""
    if cells[-1][0] == "Command":
        return transpose(measure(program, word, transpose(cells), failures))
    headings, *rows = cells
    for row in (it for it in rows if word in it[-1]):
        tool, *words = row[-1].strip("`").split()
        try:
            results = {"demo": demo, "run.py": addresses}[tool](program, words)
            row[1:-1] = [results[it.strip("`")] for it in headings[1:-1]]
        except (subprocess.CalledProcessError, KeyError) as error:
            failures.append(f"figures: {row[-1]} failed, so its results are unchanged: {error!r}")
            continue
        print(" | ".join(row), flush=True)
    return cells


def main() -> str | None:
    """Saves the page after each table, and returns the failures."""
    if len(sys.argv) not in (2, 3) or not Path(sys.argv[1]).is_file():
        return __doc__
    program, word = str(Path(sys.argv[1]).resolve()), "".join(sys.argv[2:])
    failures: list[str] = []
    tables = [it for it in TABLE.findall(PAGE.read_text()) if word in it]
    for table in tables:
        head, rule, *body = table.splitlines()
        cells = [[it.strip() for it in line.split("|")[1:-1]] for line in (head, *body)]
        head, *body = (f"| {' | '.join(row)} |" for row in measure(program, word, cells, failures))
        PAGE.write_text(PAGE.read_text().replace(table, "\n".join([head, rule, *body, ""])))
    return "\n".join(failures) or (None if tables else "figures: no command contains that word")


if __name__ == "__main__":
    sys.exit(main())
