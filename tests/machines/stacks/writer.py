#!/usr/bin/env python3
"""The client of the stateful stacks. It stores numbers, and logs each acknowledged one with its time.

  writer.py file PATH     appends to a file on a network file system
  writer.py send ADDRESS  sends to a server
  writer.py serve PATH    the server: appends to a file while its file system is mounted
"""
import contextlib
import itertools
import os
import socket
import sys
import time

PORT = 7100


def append(file, line):
    file.write(line)
    os.fsync(file.fileno())


def send(address, line):
    with socket.create_connection((address, PORT), timeout=2) as link:
        link.sendall(line)
        if link.recv(64) != line:
            raise OSError("not acknowledged")


def serve(path):
    with socket.create_server(("", PORT)) as server:
        while True:
            with contextlib.suppress(OSError), server.accept()[0] as link:
                link.settimeout(2)
                line = link.recv(64)
                if os.path.ismount(os.path.dirname(path)):
                    with open(path, "ab", buffering=0) as file:
                        append(file, line)
                    link.sendall(line)


def write_forever(store):
    with open("/root/acknowledged", "ab", buffering=0) as log:
        for number in itertools.count(1):
            with contextlib.suppress(OSError):
                store(b"%d\n" % number)
                log.write(b"%d %d\n" % (number, time.monotonic() * 1000))
            time.sleep(0.2)


match sys.argv[1:]:
    case ["file", path]:
        # One open file, so that the client must reclaim its state from each new server.
        with open(path, "ab", buffering=0) as writes:
            write_forever(lambda line: append(writes, line))
    case ["send", address]:
        write_forever(lambda line: send(address, line))
    case ["serve", path]:
        serve(path)
    case _:
        sys.exit(__doc__)
