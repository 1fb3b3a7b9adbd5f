#!/usr/bin/env python3
"""figures.py PROGRAM [WORD]: measures each row of docs/performance.md that ends in a command, and rewrites its result.

PROGRAM is the packaged binary. WORD selects the rows that contain it. Needs root, keepalived and an idle machine.
"""

import json
import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PAGE = ROOT / "docs/performance.md"
ROW = re.compile(r"^\| ([^|]+) \|[^|]*\| `((?:demo|run\.py) [^`]+)` \|$", re.MULTILINE)


def demo(program: str, words: list[str]) -> str:
    """Returns the figures of `systole demo`, which fails if two nodes held the address."""
    result = json.loads(subprocess.check_output([program, "demo", *words, "--json"]))
    if result["idle"]:
        return ", ".join(f"{it['cpu_percent']:.1f} % and {it['pss_kib'] / 1024:.0f} MiB" for it in result["idle"])
    return "{min:.0f} / {median:.0f} / {max:.0f} ms".format(**(result["cold_start_ms"] or result["outage_ms"]))


def addresses(program: str, words: list[str]) -> str:
    """Returns the results of benches/addresses/run.py, one line for each program."""
    command = [sys.executable, "-B", str(ROOT / "benches/addresses/run.py"), words[0], program, *words[1:]]
    text = subprocess.check_output(command, text=True).replace(f"{program}: ", "")
    return "<br>".join(re.sub(r"; first to last address median 0, p95 0, max 0 ms|, p95 \d+", "", text).splitlines())


def main() -> str | None:
    """Saves the page after each row, and returns the failures."""
    if len(sys.argv) not in (2, 3) or not Path(sys.argv[1]).is_file():
        return __doc__
    program, failures = str(Path(sys.argv[1]).resolve()), []
    rows = [it for it in ROW.finditer(PAGE.read_text()) if "".join(sys.argv[2:]) in it[0]]
    for row in rows:
        tool, *words = row[2].split()
        try:
            result = (demo if tool == "demo" else addresses)(program, words)
        except subprocess.CalledProcessError:
            failures.append(f"figures: `{row[2]}` failed; its row is unchanged")
            continue
        print(f"{row[1]}: {result}", flush=True)
        PAGE.write_text(PAGE.read_text().replace(row[0], f"| {row[1]} | {result} | `{row[2]}` |"))
    return "\n".join(failures) or (None if rows else "figures: no row contains that word")


if __name__ == "__main__":
    sys.exit(main())
