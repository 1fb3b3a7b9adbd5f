"""latent PACKAGES [FIRST END]: follows each of the latent faults FIRST to END - 1 with a power cut of host1.

Prints a JSON object for each. Fails if the status warned of a sound cluster, or did not name the cause of a failed
failover beforehand. No command asks for a check: the periodic ones must find the fault.
"""

import json
import re
import sys
import time

from ..support.namespaces import need, sh, within
from .hosts import NAMES, Cluster, enter

PREPARATION = r"""cp /usr/bin/sleep /usr/bin/app; cp /usr/bin/sleep /usr/bin/worker; useradd app; touch /etc/app.env
printf '[Service]\nType=exec\nUser=app\nEnvironmentFile=/etc/app.env\nExecStart=/usr/bin/app infinity\n' \
    >/etc/systemd/system/app.service
ip link add eth1 up type veth peer name cable; ip link set cable up
mkdir -p /var/lib/systole; mount -t tmpfs -o size=1g,mode=755 tmpfs /var/lib/systole"""
CONFIGURATION = """property stonith-enabled=true readiness-interval=20s
op_defaults timeout=15s
primitive app systemd:app op monitor interval=10s
primitive worker ocf:systole:process params command=/usr/bin/worker args=infinity
primitive mark ocf:heartbeat:Dummy
primitive nginx ocf:heartbeat:nginx params configfile=/etc/nginx/nginx.conf
primitive internal ocf:systole:IPaddr2 params ip=198.51.100.1 cidr_netmask=24 nic=eth1
primitive vip ocf:systole:IPaddr2 params ip=192.0.2.100 cidr_netmask=24
group web nginx internal vip
"""
SERVICES = ["app", "worker", "mark", "web"]
DEVICE = "stonith:fence_ipmilan params ip=203.0.113.11 username=admin password=secret lanplus=1 cipher=3 pcmk_host_list=host1"
AGENT = "/usr/lib/ocf/resource.d/heartbeat/Dummy"
STANDBY, THIRD = NAMES[1:], NAMES[2:]


def drop(hook, packets):
    return f"nft 'table inet f {{ chain c {{ type filter hook {hook} priority 0; {packets} drop; }}; }}'"


# Where, the fault, and a pattern for its cause.
FAULTS = [
    (THIRD, drop("input", "tcp dport 5405"), "5405"),
    (THIRD, drop("input", "th dport 5406"), "5406"),
    (THIRD, drop("output", "ip daddr 192.0.2.12 tcp dport 5405"), "5405"),
    (STANDBY, drop("input", "ip saddr != 192.0.2.11 tcp dport 5405"), "5405"),
    (STANDBY, drop("input", "tcp dport { 5405, 5406 } tcp flags == syn"), "540[56]"),
    (THIRD, "ip route add blackhole 192.0.2.12", "192.0.2.1[23]"),
    (THIRD, drop("input", "ip saddr 192.0.2.12 ip length > 600"), "MTU"),
    (THIRD, "systemctl stop systole", "quorum"),
    (THIRD, "cat /dev/zero >/var/lib/systole/filler; true", "disk"),
    (STANDBY, f"rm {AGENT}", "Dummy is not installed"),
    (STANDBY, f"chmod -x {AGENT}", "not executable"),
    (STANDBY, f"sed -i 's/$/\\r/' {AGENT}", "interpreter"),
    (STANDBY, "rm /usr/sbin/nginx", "nginx.* not installed"),
    (STANDBY, "echo 'mistyped on;' >>/etc/nginx/nginx.conf", "nginx cannot start.*(mistyped|nginx.conf)"),
    (STANDBY, "rm /etc/nginx/nginx.conf", "nginx.conf"),
    (STANDBY, "rm /usr/bin/worker", "/usr/bin/worker"),
    (STANDBY, "rm /etc/systemd/system/app.service; systemctl daemon-reload", "app.service"),
    (STANDBY, "rm /etc/systemd/system/app.service; systemctl mask app", "masked"),
    (STANDBY, "rm /usr/bin/app", "/usr/bin/app"),
    (STANDBY, "userdel app", "user app"),
    (STANDBY, "rm /etc/app.env", "app.env"),
    (STANDBY, "find /var/lib/systole /var/lib/pacemaker -path '*secrets/mark/*' -delete -print | grep .", "secret"),
    (STANDBY, "ip link delete eth1", "eth1"),
    (STANDBY, "rm /usr/sbin/fence_ipmilan", "fence_ipmilan"),
    (STANDBY, "rm /usr/bin/ipmitool", "ipmitool"),
    (STANDBY, "ip route delete 203.0.113.0/24", "bmc"),
    (THIRD, "crm resource param bmc set password expired", "bmc"),
    (THIRD, "crm resource param bmc set pcmk_host_list hots1", "fence.*host1|host1.*fence"),
    (THIRD, "crm -F configure order backwards Mandatory: vip nginx", "cycle"),
    (THIRD, "crm resource ban web host2; crm node standby host3", "cli-ban|banned"),
]


def is_served(cluster):
    checks = ["pgrep -x app", "pgrep -x worker", "find /run -name '*Dummy-mark*' | grep ."]
    return not sh("ip neigh flush dev br0; curl -sm1 http://192.0.2.100", check=False)[0] and all(
        any(host.is_on and host.succeeds(check) for host in cluster.hosts) for check in checks
    )


def warnings(cluster):
    sections = re.findall(r"^(?:Problems|Not Ready).*?(?:\n\n|\Z)", cluster.any.output("crm status"), re.MULTILINE | re.DOTALL)
    return "".join(sections)


def sound_cluster():
    cluster = Cluster(PREPARATION)
    lines = [f"location {it}-home {it} 100: host1" for it in SERVICES]
    lines += [f"primitive bmc {DEVICE}", "primitive power stonith:fence_hook params hook=/mnt/power pcmk_host_list=host2,host3"]
    cluster.load(CONFIGURATION + "\n".join(lines))
    cluster.any.run("crm resource secret mark set fake hunter2")
    need("the services", lambda: cluster.settle() and is_served(cluster))
    return cluster


def play(number):
    names, fault, cause = FAULTS[number]
    cluster = sound_cluster()
    false_warning = within(25, lambda: time.sleep(2) or warnings(cluster))
    for host in cluster.hosts:
        if host.name in names:
            host.run(fault)
    begin = time.monotonic()
    is_named = within(90, lambda: time.sleep(2) or re.search(cause, warnings(cluster), re.IGNORECASE))
    result = {"number": number, "fault": fault, "named": bool(is_named), "seconds": round(time.monotonic() - begin)}
    result |= {"false_warning": false_warning, "warnings": warnings(cluster)}
    cluster.hosts[0].crash()
    result["failed_over"] = within(40, lambda: time.sleep(2) or is_served(cluster))
    cluster.destroy()
    print(json.dumps(result))
    return bool(false_warning) or not (is_named or result["failed_over"])


if __name__ == "__main__":
    enter(sys.argv[1])
    sys.exit(bool(sum(map(play, range(*map(int, sys.argv[2:] or [len(FAULTS)]))))))
