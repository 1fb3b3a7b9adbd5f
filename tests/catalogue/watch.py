"""Ground truth: what clients get, and which hosts listen. Nothing here asks Systole."""

import itertools
import socket
import subprocess
import threading
import time

from ..support.namespaces import ENVIRONMENT
from .table import ADDRESS

BYSTANDER_ADDRESS, BYSTANDER_PORT = "192.0.2.101", 8000
REQUEST_TIMEOUT_S = 4
LISTEN = "0A"


def listeners(host, port):
    """Returns the inodes of a host's listening TCP sockets. A server that restarts has new ones."""
    try:
        tables = [(host.namespaces.root.parent / "net" / it).read_text() for it in ("tcp", "tcp6")]
    except OSError:
        return set()
    sockets = (line.split() for table in tables for line in table.splitlines()[1:])
    return {it[9] for it in sockets if it[3] == LISTEN and it[1].endswith(f":{port:04X}")}


def repeat(work, pause):
    def loop():
        while True:
            work()
            time.sleep(pause)

    threading.Thread(target=loop, daemon=True).start()


class Client:
    """Repeats a request for as long as the test runs."""

    def __init__(self, request):
        self.results = []
        repeat(lambda: self.results.append((time.monotonic(), request())), 1)

    def since(self, began):
        return [it for it in self.results if it[0] > began]

    def is_served(self, began):
        return [it[1] for it in self.since(began)[-1:]] == [True]

    def outage(self, began):
        """Returns the longest time between two answers with a failed request between them."""
        results = [(began, True), *self.since(began), (time.monotonic(), True)]
        answers = [(at, index) for index, (at, is_answered) in enumerate(results) if is_answered]
        return max((b[0] - a[0] for a, b in itertools.pairwise(answers) if b[1] > a[1] + 1), default=0)


def accepts(address, port):
    try:
        socket.create_connection((address, port), 0.3).close()
    except OSError:
        return False
    return True


def ask_bystander():
    try:
        with socket.create_connection((BYSTANDER_ADDRESS, BYSTANDER_PORT), REQUEST_TIMEOUT_S) as connection:
            connection.sendall(b"HEAD / HTTP/1.0\r\n\r\n")
            return connection.recv(4) == b"HTTP"
    except OSError:
        return False


class Watch:
    """Watches a row's service and the bystander on these hosts."""

    def __init__(self, row, hosts, client_root):
        self.row, self.hosts, self.client_root = row, hosts, client_root
        # A host on which the cluster has no say yet.
        self.outsider = None
        # A host that has lost its lease, and whose copy counts only if a client reaches it.
        self.cut_off = None
        self.overlaps = []
        self.client, self.bystander = Client(lambda: self.request(ADDRESS)), Client(ask_bystander)
        repeat(self.note_overlap, 0.3)

    def request(self, address):
        command = ["timeout", "-sKILL", str(REQUEST_TIMEOUT_S), "chroot", self.client_root, "sh", "-c", self.row.client]
        silent = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.DEVNULL)
        return not subprocess.call(command, env={**ENVIRONMENT, "IP": address}, **silent)

    def serves(self, host):
        is_replica = self.row.replica_file and (host.namespaces.root / self.row.replica_file).exists()
        listens = not is_replica and bool(listeners(host, self.row.port))
        return listens and (host is not self.cut_off or accepts(host.address, self.row.port))

    def servers(self):
        return [it for it in self.hosts if it.name != self.outsider and self.serves(it)]

    def bystander_host(self):
        return next((it for it in self.hosts if listeners(it, BYSTANDER_PORT)), None)

    def sockets(self, port):
        return {it for host in self.hosts if port == BYSTANDER_PORT or self.serves(host) for it in listeners(host, port)}

    def note_overlap(self):
        found = self.servers()
        # The first may have stopped before the second was looked at.
        if len(found) > 1 and self.serves(found[0]):
            self.overlaps.append((time.monotonic(), [it.name for it in found]))
