#!/usr/bin/python3 -IS
"""writer.py SERVICE [detached]: a service that appends its state to the ledger every 40 ms.

After SIGTERM it writes for another second. A detached one dies from that signal, and exits at once after SIGUSR1.
"""

import contextlib
import os
import signal
import sys
import time

STOP_SIGNAL, FLUSH_US = (signal.SIGUSR1, 0) if "detached" in sys.argv[2:] else (signal.SIGTERM, 1_000_000)

service = sys.argv[1]
ledger = os.open("/mnt/ledger", os.O_WRONLY | os.O_APPEND)
signal.pthread_sigmask(signal.SIG_BLOCK, [STOP_SIGNAL])
# On a loaded machine, a late write would look like an outage.
with contextlib.suppress(OSError):
    os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(1))


def now_us():
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1000


def state():
    return "promoted" if os.path.exists(f"/srv/{service}.promoted") else "started"


def record(at_us, entry):
    os.write(ledger, f"{at_us} {os.uname().nodename} {service} {run} {entry}\n".encode())


run = now_us()
exit_us = None
with open(f"/srv/{service}.pid", "w") as pid_file:
    pid_file.write(f"{os.getpid()}\n")
while True:
    # The state is read before and after the clock, so that the entry is true at its time.
    before, at_us = state(), now_us()
    if state() != before:
        continue
    record(at_us, before)
    if exit_us is not None and at_us >= exit_us:
        break
    if signal.sigtimedwait([STOP_SIGNAL], 0.04) and exit_us is None:
        at_us = now_us()
        exit_us = at_us + FLUSH_US
        record(at_us, "stopping")
