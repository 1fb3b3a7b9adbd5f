"""containers PACKAGES: the image under podman on three hosts, beside one that runs keepalived, as in the manual. Needs root."""

import re
import shutil
import sys
import time
from pathlib import Path

from ..support.namespaces import need, sh, within
from .hosts import HERE, SHARED, Host, enter

ADDRESS = "192.0.2.100"
GUIDE = (HERE.parent.parent / "docs/containers.md").read_text()
BLOCKS = dict(re.findall(r"```(\w+)\n(.*?)```", GUIDE, re.DOTALL))
METRICS = re.search(r"`(podman run [^`]*--only-pair)`", GUIDE)[1]
# The hosts' root is an overlay, and they may not create devices or keys.
PODMAN = """mkdir -p /var/lib/containers /etc/containers; mount -t tmpfs tmpfs /var/lib/containers
printf '[containers]\\npids_limit=0\\nkeyring=false\\ndefault_ulimits=[]\\n[engine]\\nruntime="runc"\\n' >/etc/containers/containers.conf"""
SERVER = """touch /run/readyz; cd /run; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a -keyout k -out c 2>/dev/null
systemd-run -q -u api -p WorkingDirectory=/run openssl s_server -quiet -WWW -accept 6443 -key k -cert c"""


def configure(host, priority):
    text = BLOCKS["text"].replace("priority 100", f"priority {priority}")
    (host.namespaces.root / "etc/keepalived/keepalived.conf").write_text(text)


def main(packages):
    shutil.copy(next(packages.glob("systole-*.oci.tar")), SHARED)
    (SHARED / "pod.yaml").write_text(BLOCKS["yaml"])
    hosts = first, second, pod, peer = [Host(f"host{n}") for n in (1, 2, 3, 4)]
    for host, priority in zip(hosts, (140, 130, 120, 110)):
        configure(host, priority)
        host.run(f"{PODMAN}\n{SERVER}")
    peer.run("systemctl start keepalived")
    for host in first, second:
        host.run("set -e; cd /mnt; " + BLOCKS["sh"])
    pod.run("podman load -i /mnt/systole-*.oci.tar && podman kube play --network host /mnt/pod.yaml")
    first.run(METRICS)

    def expect(owner, event, act):
        began = time.monotonic()
        act()
        need(f"{owner.name} after {event}", lambda: holders() == [owner] and not sh(f"ping -c1 -W0.2 {ADDRESS}", check=False)[0], 30, 0.05)
        print(f"{event}: {owner.name} answers after {time.monotonic() - began:.1f} s")
        assert not within(4, lambda: holders() != [owner])

    def holders():
        return [it for it in hosts if it.is_on and f" {ADDRESS}/" in it.output("ip -o address")]

    expect(first, "the start", lambda: time.sleep(5))
    assert "master" in first.output("podman exec vip keepalived --status")
    assert not first.succeeds("podman exec vip touch /file")
    assert 'state="master"} 1' in first.run("curl -sf localhost:9664/metrics")[1]
    expect(second, "a failed check", lambda: first.run("systemctl stop api"))
    print(first.output("podman exec vip keepalived --status"), end="")
    expect(first, "its repair", lambda: first.run(SERVER))
    expect(first, "a killed container", lambda: first.run("kill -KILL $(podman inspect -f '{{.State.Pid}}' vip); sleep 5"))
    expect(second, "a stop", lambda: first.run("podman stop vip"))
    assert first.output("curl -so /dev/null -w '%{http_code}' localhost:9664/metrics") == "503"
    expect(pod, "a power cut", second.crash)
    configure(pod, 100)
    expect(peer, "a reload", lambda: pod.run("podman exec systole-vrrp keepalived --reload"))
    expect(pod, "keepalived's power cut", peer.crash)
    print("ok")


if __name__ == "__main__":
    enter(Path(sys.argv[1]).resolve(), ["systole"])
    main(Path(sys.argv[1]).resolve())
