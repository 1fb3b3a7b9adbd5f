"""services DEBS [--pacemaker] [CASE...]: breaks nginx and an application under a client, with default settings. Needs root.

Prints how long the client has waited. With --pacemaker, the same runs on Debian's Pacemaker, and nothing is asserted.
"""

import json
import shutil
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from ..support.namespaces import need, sh, within
from . import migration
from .hosts import HERE, SHARED, Cluster, enter

PREPARATION = r"""cp /mnt/shop /usr/local/bin; mkdir -p /srv/shop
printf '[Service]\nExecStart=/usr/local/bin/shop\nTimeoutSec=10\n' >/etc/systemd/system/shop.service
echo 'server { listen 80; location / { proxy_pass http://127.0.0.1:8080; } }' >/etc/nginx/sites-available/default
printf '#!/bin/sh\ncat >>/mnt/mail\n' >/usr/local/bin/sendmail; chmod +x /usr/local/bin/sendmail
systemctl daemon-reload"""
ADD = "crm service add web --unit nginx --unit shop.service --ip 192.0.2.100/24 --check http://localhost:8080/health"
ALERTS = """alert mail /var/lib/systole/agents/alert/alert_mail attributes email_sendmail=/usr/local/bin/sendmail to ops@example.org
alert hook /var/lib/systole/agents/alert/alert_webhook to http://192.0.2.1:9000/"""
PEER = """primitive nginx systemd:nginx op monitor interval=10s
primitive shop systemd:shop op monitor interval=5s
group web vip nginx shop"""
SQUAT = """systemd-run -q -u squatter python3 -c 'import socket, time
while True:
    try: server = socket.create_server(("127.0.0.1", 8080)); time.sleep(999)
    except OSError: time.sleep(0.001)'; sleep 2; systemctl kill -s KILL shop"""
# The fault, its repair, the seconds that its own timeouts take, and what names the cause.
FAULTS = {
    "port": (SQUAT, "systemctl stop squatter", 0, "Address already in use"),
    "volume": ("mount -t tmpfs -o size=4k tmpfs /srv/shop", "umount /srv/shop", 0, "No space left"),
    "crash": ("touch /run/crash; systemctl kill -s KILL shop", "rm /run/crash", 0, "Aborted"),
    "503": ("touch /run/sick", "rm /run/sick", 25, "503"),
    "hang": ("touch /run/hang", "rm /run/hang", 35, "timed out"),
    "file": ("echo oops >/etc/nginx/conf.d/x.conf; systemctl kill -s KILL nginx", "rm /etc/nginx/conf.d/x.conf", 0, "x.conf"),
}
posts = []


class Hook(BaseHTTPRequestHandler):
    def do_POST(self):
        posts.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def answer():
    status, text = sh("curl -sf -m 1 http://192.0.2.100/", check=False)
    return None if status else text


def subjects():
    mail = SHARED / "mail"
    return [it for it in mail.read_text().splitlines() if it.startswith("Subject: ")] if mail.exists() else []


def build():
    """Returns the hosts of a cluster whose service answers."""
    if is_peer:
        hosts = migration.pacemaker(3, "", PEER, preparation=PREPARATION)
    else:
        cluster = Cluster(PREPARATION + "; systemctl start nginx")
        cluster.load(ALERTS)
        assert "serves on" in cluster.any.run(ADD)[1]
        hosts = cluster.hosts
    need("the service", answer)
    time.sleep(3)
    posts.clear()
    return hosts


def active(hosts):
    return next(it for it in hosts if it.name == answer())


def on_one_node(hosts, name):
    fault, _, timeouts, cause = FAULTS[name]
    host = active(hosts)
    host.run(fault)
    began = time.monotonic()
    has_moved = within(90, lambda: answer() not in (None, host.name))
    took = time.monotonic() - began
    print(f"{name}: " + (f"{took:.1f} s" if has_moved else "no failover in 90 s"))
    if not is_peer:
        assert has_moved and took < 15 + timeouts, took
        assert "crm explain web" in host.output("crm status")
        assert cause in host.output("crm explain web"), host.output("crm explain web")
        need("the end of the problem", lambda: len(subjects()) == 2 and len(posts) == 2, 40)
        assert [it["state"] for it in posts] == ["open", "closed"] and "resolved: web runs on" in subjects()[1]


def everywhere(hosts, name):
    fault, repair, *_ = FAULTS[name]
    for host in hosts:
        host.run(fault, check=False)
    time.sleep(120)
    for host in hosts:
        host.run(repair)
    began = time.monotonic()
    is_back = within(90, answer)
    took = time.monotonic() - began
    print(f"{name} everywhere: " + (f"{took:.1f} s after the repair" if is_back else "still down 90 s after the repair"))
    if not is_peer:
        assert is_back and took < 60 and len(subjects()) == 1, (took, subjects())
        assert [it["severity"] for it in posts] == ["critical"], posts


def reboots(hosts, _):
    for host in hosts:
        host.run("systemctl stop systole")
        host.crash()
        time.sleep(15)
        host.power_on()
        need("the node", lambda host=host: "Online: [ host1 host2 host3 ]" in host.output("crm_mon -1"))
    time.sleep(35)
    assert answer() and subjects() == [] and posts == [], (subjects(), posts)


def lost_leader(hosts, _):
    """The leader cannot send mail, and is lost while a problem is open."""
    leader = hosts[0]
    assert "Leader: host1" in leader.output("crm cluster status")
    leader.run("rm /usr/local/bin/sendmail")
    active(hosts).run("systemctl kill -s KILL shop")
    need("the problem", lambda: posts)
    leader.crash()
    need("both mails", lambda: len(subjects()) >= 2)
    assert "web-unit2 failed" in subjects()[0] and "host1" in subjects()[1], subjects()
    assert sum(it["subject"] == "resource web" and it["state"] == "open" for it in posts) <= 2, posts


def lost_host(hosts, _):
    """Without fencing, the service waits for its stop budget. No mail can be sent."""
    lost = active(hosts)
    host = next(it for it in hosts if it is not lost)
    for it in hosts:
        it.run("rm /usr/local/bin/sendmail")
    lost.crash()
    need("the outage", lambda: any(it["problem"] == "service-down" for it in posts), 40)
    for command in "crm status", "crm explain web", f"crm explain node {lost.name}":
        text = " ".join(host.output(command).split())
        assert f"crm node clearstate {lost.name}" in text and "will be started" not in text, text
    need("the undelivered mail", lambda: "alert mail are not being delivered" in host.output("crm status"), 90)


def mistakes(hosts, _):
    host = hosts[0]
    before = host.output("crm configure show")
    for other in hosts:
        other.run("systemctl link /mnt/dead.service /mnt/idle.service")
    hosts[2].run("rm /etc/systemd/system/idle.service; systemctl daemon-reload")
    for options, expected in [
        ("--unit idle", "cannot start on host3"),
        ("--unit shop", "also manages shop"),
        ("--ip 192.0.2.1/24", "another host"),
        ("--ip 192.0.2.300", "not an IP address"),
        ("--unit dead --check htp://localhost", "is not a check"),
        ("--unit dead", "no licence"),
    ]:
        status, text = host.run(f"crm service add other {options} 2>&1", check=False)
        assert status and expected in text, (options, text)
        assert host.output("crm configure show") == before
    assert " running " in host.output("crm service list")
    host.run("crm service remove web")
    need("the unit to be free", lambda: host.succeeds("systemctl start shop && systemctl is-active shop"))
    assert not answer()


def web_sandbox(hosts, _):
    """The web server can change the cluster through the daemon, and nothing on its host."""
    host = hosts[0]
    host.run("systemctl start systole-web")
    assert '"changed":true' in host.output("curl -sd {} localhost:9664/api/v1/nodes/host3/standby").replace(" ", "")
    pid = host.output("systemctl show -P MainPID systole-web").strip()
    status = dict(line.split(":\t", 1) for line in host.output(f"cat /proc/{pid}/status").splitlines() if ":\t" in line)
    assert (int(status["CapBnd"], 16), status["NoNewPrivs"], status["Seccomp"]) == (0, "1", "2") and status["Uid"][0] != "0", status
    host.run("touch /home/private /tmp/private")
    for command in "touch /etc/x", "touch /var/lib/systole/x", "ls /home/private", "ls /tmp/private":
        assert host.succeeds(command) and not host.succeeds(f"nsenter -m -t {pid} {command}"), command


CASES = {
    **{name: (on_one_node, name) for name in FAULTS},
    **{f"{name}-everywhere": (everywhere, name) for name in ("crash", "503", "file")},
    **{it.__name__: (it, None) for it in (reboots, lost_leader, lost_host, mistakes, web_sandbox)},
}

if __name__ == "__main__":
    is_peer = "--pacemaker" in sys.argv
    names = [it for it in sys.argv[2:] if it != "--pacemaker"] or [it for it in CASES if CASES[it][1] or not is_peer]
    enter(Path(sys.argv[1]).resolve(), ["systole"] if is_peer else ["systole", "systole-pacemaker-tools"])
    shutil.copy(HERE / "shop", SHARED)
    (SHARED / "dead.service").write_text("[Service]\nExecStart=sh -c 'sleep 0.5; echo no licence; exit 1'\n")
    (SHARED / "idle.service").write_text("[Service]\nExecStart=sleep infinity\n")
    threading.Thread(target=HTTPServer(("192.0.2.1", 9000), Hook).serve_forever, daemon=True).start()
    for name in names:
        (SHARED / "mail").unlink(missing_ok=True)
        test, argument = CASES[name]
        hosts = build()
        try:
            test(hosts, argument)
        except (OSError, AssertionError):
            for it in (it for it in hosts if it.is_on):
                print(it.output("journalctl -u systole -n 70 -o short-precise; crm service problems"))
            print(subjects(), posts)
            raise
        print(f"ok {name}")
        for host in hosts:
            host.crash()
