"""A client on the service network that records which host answers for the virtual addresses."""

import contextlib
import itertools
import socket
import struct
import threading
import time

INTERVAL = 0.004
MAC = bytes.fromhex("0200000001fe")
ARP = b"\x08\x06"
ECHO_REQUEST = bytes.fromhex("0800f7ff00000000")
ETH_P_ALL, SO_RCVBUFFORCE, SO_TIMESTAMPNS = 3, 33, 35


class Client:
    """Pings one address, and broadcasts ARP requests for it. Times are the kernel's, on arrival."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.echoes: list[tuple[float, int]] = []
        self.claims: list[tuple[float, int]] = []
        self.announced: dict[tuple[int, bytes], float] = {}
        self.frames = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL))
        self.frames.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 64 << 20)
        self.frames.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
        self.frames.bind(("br1", 0))
        for task in (self._send, self._receive):
            threading.Thread(target=task, daemon=True).start()

    def _send(self) -> None:
        icmp = socket.socket(socket.AF_INET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_ICMP)
        # Replies to a probe, which has no sender address, do not update the client's ARP cache.
        probe = b"\xff" * 6 + MAC + ARP + bytes.fromhex("0001080006040001") + MAC + bytes(10)
        while True:
            with contextlib.suppress(OSError):
                self.frames.send(probe + socket.inet_aton(self.address))
                icmp.sendto(ECHO_REQUEST, (self.address, 0))
            time.sleep(INTERVAL)

    def _receive(self) -> None:
        address = socket.inet_aton(self.address)
        while True:
            frame, control, _, _ = self.frames.recvmsg(64, 64)
            seconds, nanoseconds = struct.unpack("qq", control[0][2])
            at, host = seconds + nanoseconds / 1e9, frame[11]
            if frame[12:14] != ARP:
                if frame[26:30] == address and frame[23] == socket.IPPROTO_ICMP:
                    self.echoes.append((at, host))
                continue
            if frame[28:32] == frame[38:42]:
                self.announced.setdefault((host, frame[28:32]), at)
            if frame[28:32] == address:
                self.claims.append((at, host))

    def reset(self) -> None:
        """Forgets everything but the latest responses."""
        self.echoes, self.claims, self.announced = self.echoes[-1:], self.claims[-1:], {}

    def holder(self) -> int | None:
        """Returns the number of the host that answers now."""
        return next((host for at, host in self.echoes[-1:] if at > time.time() - 0.05), None)

    def outage(self) -> float:
        """Returns the longest gap between echo replies, in seconds."""
        return max(after[0] - before[0] for before, after in itertools.pairwise(self.echoes))

    def moves(self) -> int:
        """Counts the changes of the host that answers ARP. Two hosts that both answer cause many."""
        return sum(before[1] != after[1] for before, after in itertools.pairwise(self.claims))
