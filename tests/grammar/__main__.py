"""Loads generated configurations into new clusters, and compares their effect with that in crmsh and Pacemaker.

python3 -m tests.grammar SYSTOLE FIRST END    runs the seeds from FIRST to before END
python3 -m tests.grammar SYSTOLE FILE         runs a saved case

It needs root, and Debian's crmsh and pacemaker. Cases that differ are shrunk, and saved in target/grammar.
"""

import argparse
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

from .case import Case, shrink
from .check import AGREES, DIFFERS, NO_ORACLE, Checker
from .generate import generate
from .known import CONDITIONAL, DOCUMENTED

REPOSITORY = Path(__file__).parents[2]


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path)
    parser.add_argument("first", metavar="FIRST|FILE")
    parser.add_argument("end", type=int, nargs="?")
    parser.add_argument("--keep", type=Path, default=REPOSITORY / "target/grammar", help="where to save cases that differ")
    parser.add_argument("--no-shrink", action="store_true", help="save them as they were generated")
    parser.add_argument("--verbose", action="store_true", help="show each case that does not agree")
    return parser.parse_args()


def run(checker, name, case, arguments):
    verdict = checker.check(case)
    if verdict.kind == DIFFERS:
        if not arguments.no_shrink:
            case = shrink(case, lambda smaller: (it := checker.check(smaller)).kind == DIFFERS and it.cause == verdict.cause)
            verdict = checker.check(case)
            print(case, end="")
        arguments.keep.mkdir(parents=True, exist_ok=True)
        (arguments.keep / f"{name}.crm").write_text(str(case))
    if verdict.kind == DIFFERS or (arguments.verbose and verdict.kind != AGREES):
        print(f"== {name}: {verdict.kind}: {verdict.cause}\n{verdict.detail}".strip(), flush=True)
    return verdict.kind, verdict.cause


def main():
    arguments = parse_arguments()
    for page, phrase, *_ in DOCUMENTED + CONDITIONAL:
        if phrase not in " ".join((REPOSITORY / "docs" / page).read_text().split()):
            sys.exit(f"docs/{page} no longer says {phrase!r}: update tests/grammar/known.py")
    if arguments.end is None:
        cases = [(Path(arguments.first).stem + "-replayed", Case.parse(Path(arguments.first).read_text()))]
    else:
        cases = [(seed, generate(seed)) for seed in range(int(arguments.first), arguments.end)]
    start = time.monotonic()
    with tempfile.TemporaryDirectory() as folder:
        checker = Checker(str(arguments.program.resolve()), Path(folder))
        try:
            counts = Counter(run(checker, name, case, arguments) for name, case in cases)
        finally:
            checker.crmsh.close()
    for (kind, cause), count in sorted(counts.items()):
        print(f"{count:6} {kind}{cause and ': '}{cause}")
    print(f"{len(cases)} configurations, {(time.monotonic() - start) / max(len(cases), 1):.2f} s each")
    kinds = Counter(kind for kind, _ in counts.elements())
    if kinds[NO_ORACLE] > len(cases) / 5:
        sys.exit("crmsh or Pacemaker rejected too many configurations; --verbose shows why")
    sys.exit(1 if kinds[DIFFERS] else 0)


if __name__ == "__main__":
    main()
