"""Hosts in namespaces, for the tests and benchmarks that are written in Python."""

import os
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import IO, TypeVar

T = TypeVar("T")
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8", "HOME": "/root"}
# Ends a boot script whose host needs no init system.
IDLE = "ip link set lo up; echo ready; exec >/dev/null; while :; do sleep 3600 & wait $! || :; done"


def within(seconds: float, condition: Callable[[], T], pause: float = 0.4) -> T:
    """Polls until the condition holds or the time is up, and returns its last result."""
    end = time.monotonic() + seconds
    while not (result := condition()) and time.monotonic() < end:
        time.sleep(pause)
    return result


def need(what: str, condition: Callable[[], object], seconds: float = 90, pause: float = 0.4) -> None:
    """Polls until the condition holds, and fails if the time is up."""
    if not within(seconds, condition, pause):
        raise TimeoutError(f"waited {seconds} s for {what}")


def sh(script: str, prefix: Sequence[str] = (), check: bool = True) -> tuple[int, str]:
    """Runs a shell script, and returns its exit code and both outputs. It may leave processes in the background."""
    with tempfile.TemporaryFile("w+", errors="replace") as output:
        command = [*prefix, "timeout", "-k2", "300", "bash", "-c", script]
        code = subprocess.call(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=ENVIRONMENT)
        output.seek(0)
        text = output.read()
    if check and code:
        raise OSError(f"{script}: exit {code}: {text[-4000:]}")
    return code, text


class Namespaces:
    """One boot of a host."""

    def __init__(self, boot: Sequence[str], cgroup: str = "", console: IO[str] | None = None) -> None:
        """Runs `boot` as the first process, and waits until it prints "ready".

        A host that boots systemd needs `cgroup`, an empty one that becomes its root. Any other ends with the calling thread.
        """
        self.flags = ["-m", "-n", "-u", "-i", "-p", *["-C"] * bool(cgroup)]
        prefix = ["setpriv", "--pdeathsig", "KILL"]
        if cgroup:
            prefix = ["sh", "-c", 'chmod 755 "$0"; echo 0 >"$0/cgroup.procs"; exec "$@"', cgroup]
        command = [*prefix, "unshare", *self.flags, "--mount-proc", "--kill-child", *boot]
        errors = console or subprocess.STDOUT
        self.holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, env=ENVIRONMENT)
        line = self.holder.stdout.readline().decode() if self.holder.stdout else ""
        if line != "ready\n":
            raise OSError(f"failed to boot a host, which needs root: {Path(console.name).read_text() if console else line}")
        self.pid = int(Path(f"/proc/{self.holder.pid}/task/{self.holder.pid}/children").read_text())
        self.root = Path(f"/proc/{self.pid}/root")

    def connect(self, interface: str, mac: str, bridge: str, port: str, switch: Sequence[str] = ()) -> None:
        """Adds an interface whose other end is `port` of `bridge`. `switch` is the command that enters the bridge's namespace."""
        sh(f"ip link add {port} up master {bridge} type veth peer name {interface} address {mac} netns {self.pid}", switch)

    def run(self, script: str, check: bool = True) -> tuple[int, str]:
        """Runs a shell script on the host, as `sh` does."""
        return sh(script, ["nsenter", "-t", str(self.pid), *self.flags], check)

    def kill(self) -> None:
        """Kills all processes of the host."""
        if self.holder.poll() is None:
            os.kill(self.pid, signal.SIGKILL)
        self.holder.communicate()
