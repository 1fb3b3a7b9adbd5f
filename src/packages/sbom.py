#!/usr/bin/env python3
"""Prints a CycloneDX bill of materials of the static binary.

    cargo metadata --locked --format-version 1 --filter-platform TARGET | src/packages/sbom.py GLIBC_VERSION RUST_VERSION
"""

import json
import sys
from typing import Any
from urllib.parse import quote

from notices import linked_crates


def library(source: str, name: str, version: str, licence: str | None) -> dict[str, Any]:
    """Returns a component. Old crates separate alternative licences with a slash."""
    licences = [{"expression": " OR ".join(map(str.strip, licence.split("/")))}] if licence else []
    purl = f"pkg:{source}/{name}@{quote(version)}"
    return {"type": "library", "name": name, "version": version, "purl": purl, "licenses": licences}


def main() -> None:
    """Reads the metadata from standard input."""
    metadata = json.load(sys.stdin)
    root = next(it for it in metadata["packages"] if it["id"] == metadata["resolve"]["root"])
    crates = [library("cargo", it["name"], it["version"], it["license"]) for it in linked_crates(metadata)]
    document = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "metadata": {"component": {"type": "application", "name": root["name"], "version": root["version"]}},
        "components": [
            *crates,
            library("deb/debian", "glibc", sys.argv[1], "LGPL-2.1-or-later"),
            # The standard library. Its version also determines those of the crates inside it.
            library("github/rust-lang", "rust", sys.argv[2], "MIT OR Apache-2.0"),
        ],
    }
    print(json.dumps(document, indent=2))


if __name__ == "__main__":
    main()
