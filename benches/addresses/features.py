"""Prints the median time of each feature in seconds, as JSON. `run.py features` runs it on a node, whose configuration it changes."""

import json
import statistics
import subprocess
import time
import urllib.request

RUNS = 3
# The calls of a group run in turn, so that each finds the state that it expects.
GROUPS = [
    ["crm_attribute -l reboot -n load -v 1", "attrd_updater -Q -n load", "crm_attribute -l reboot -n load -D"],
    ["crm status", "crm_resource --locate -r d1", "crm_mon --output-as=xml", "cibadmin -Q"],
    ["crm service list", "crm service problems"],
    ["crm explain d1", "crm explain node h2"],
    ["crm configure show", "crm verify load.crm", "crm apply -f load.crm --dry-run --force"],
    ["crm doctor", "crm drill --all-single-failures", "crm history log", "crm cib log"],
    ["crm configure primitive extra ocf:systole:Dummy", "crm undo --yes"],
    ["crm service add shop --ip 10.71.9.9/16", "crm service remove shop"],
    ["crm -w resource ban g1", "crm -w resource clear g1", "crm -w resource restart g2"],
    [f"GET /api/v1/{it}" for it in ("status", "services", "problems", "resources/d1/explain", "configuration")],
    [f"GET /api/v1/{it}" for it in ("doctor", "history", "changes")],
    ["POST /api/v1/drills {}", 'POST /api/v1/plans {"text": "primitive extra ocf:systole:Dummy", "how": "update"}'],
    ["POST /api/v1/resources/d0/unmanage {}", "POST /api/v1/resources/d0/manage {}"],
    ['POST /api/v1/services {"name": "shop", "ips": ["10.71.9.9/16"]}', "DELETE /api/v1/services/shop {}"],
    [f"GET /{it}" for it in ("", "resources", "resources/d1", "nodes/h2", "timeline", "configuration", "what-if", "metrics")],
]


def call(line: str) -> float:
    """Returns the time of a command or request, after the cluster has settled."""
    subprocess.run(["systole", "crm_resource", "--wait"], check=True, capture_output=True)
    began = time.monotonic()
    if line[0].islower():
        result = subprocess.run(["systole", *line.split()], check=False, capture_output=True, text=True)
        # The doctor's exit code is the severity of its findings.
        if result.returncode > 2 * (line == "crm doctor"):
            raise RuntimeError(f"{line}: {result.stderr}")
    else:
        method, path, *body = line.split(" ", 2)
        request = urllib.request.Request(f"http://localhost:9664{path}", "".join(body).encode() or None, method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
            response.read()
    return time.monotonic() - began


if __name__ == "__main__":
    medians: dict[str, float] = {}
    for group in GROUPS:
        rounds = [[call(line) for line in group] for _ in range(RUNS)]
        for line, times in zip(group, zip(*rounds, strict=True), strict=True):
            medians[line.split(" {")[0]] = statistics.median(times)
    print(json.dumps(medians))
