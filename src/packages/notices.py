#!/usr/bin/env python3
"""Prints the licence notices of the crates that are linked into the binary.

    cargo metadata --locked --format-version 1 --filter-platform TARGET | src/packages/notices.py

The crates are those of Cargo.lock, without the dependencies of tests and build scripts. Each
distinct text is printed once, after the crates to which it applies.
"""

import json
import re
import sys
from pathlib import Path
from typing import Any

Crate = dict[str, Any]

NOTICE_FILE = re.compile(r"(licen[cs]e|copying|copyright|notice|unlicense)", re.IGNORECASE)
SOURCE_SUFFIXES = {".rs", ".py", ".toml", ".c", ".h"}
RULE = "=" * 100


def linked_crates(metadata: dict[str, Any]) -> list[Crate]:
    """Returns the third-party crates that the root package depends on at run time."""
    crates = {crate["id"]: crate for crate in metadata["packages"]}
    edges = {node["id"]: node["deps"] for node in metadata["resolve"]["nodes"]}
    found: set[str] = set()
    pending = [metadata["resolve"]["root"]]
    while pending:
        crate_id = pending.pop()
        is_macro = any("proc-macro" in target["kind"] for target in crates[crate_id]["targets"])
        if crate_id in found or is_macro:
            continue
        found.add(crate_id)
        for edge in edges[crate_id]:
            if any(use["kind"] is None for use in edge["dep_kinds"]):
                pending.append(edge["pkg"])
    third_party = (crates[crate_id] for crate_id in found if crates[crate_id]["source"])
    return sorted(third_party, key=lambda crate: (crate["name"], crate["version"]))


def notice_texts(crate: Crate) -> list[str]:
    """Returns the licence files of a crate, including those of the C code that it bundles."""
    files = sorted(Path(crate["manifest_path"]).parent.rglob("*"))
    return [
        file.read_text(encoding="utf-8", errors="replace").strip()
        for file in files
        if NOTICE_FILE.match(file.name) and file.suffix not in SOURCE_SUFFIXES and file.is_file()
    ]


def main() -> None:
    """Reads the metadata from standard input and prints the notices."""
    crates = linked_crates(json.load(sys.stdin))
    users: dict[str, list[str]] = {}
    print("Third-party software in Systole\n")
    print("The binary contains the Rust standard library (MIT OR Apache-2.0, copyright the Rust")
    print("Project Contributors) and these crates. Their sources are at https://crates.io.\n")
    for crate in crates:
        name = f"{crate['name']} {crate['version']}"
        if not crate["license"] and not crate["license_file"]:
            sys.exit(f"notices: {name} declares no licence: replace the dependency")
        print(f"{name}: {crate['license'] or 'see its text below'}")
        texts = notice_texts(crate)
        if not texts:
            authors = ", ".join(crate["authors"]) or f"the authors of {crate['name']}"
            print(f"    Copyright {authors}. The crate has no licence file; the standard text applies.")
        for text in dict.fromkeys(texts):
            users.setdefault(text, []).append(name)
    for text, names in users.items():
        print(f"\n{RULE}", *names, RULE, "", text, sep="\n")


if __name__ == "__main__":
    main()
