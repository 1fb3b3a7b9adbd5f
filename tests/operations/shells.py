"""shells DEBS: runs a cluster's life cycle through pcs with pcsd and crmsh with SSH, and checks each effect. Needs root."""

import sys
from pathlib import Path

from ..support.namespaces import need
from .hosts import NAMES, SSH, Cluster, enter, take_lines

PREPARATION = f"""{SSH}
rm -f /etc/init.d/corosync /etc/init.d/pacemaker; mkdir /etc/corosync/uidgid.d
printf '[Service]\\nExecStartPre=sh -c "echo %%H >>/mnt/starts"\\nExecStart=sleep infinity\\n' >/etc/systemd/system/app.service
echo hacluster:secret | chpasswd; systemctl start pcsd"""
DEVICE = """primitive fence{0} stonith:fence_ipmilan params ip=203.0.113.1{0} username=admin password=secret auth=md5 \
pcmk_host_list=host{0}
"""
SERVICE = "property stonith-action=off\nprimitive app systemd:app\nlocation home app 100: host3\n"


def where(cluster, condition):
    """Returns the numbers of the hosts on which a command succeeds."""
    return "".join(it.name[-1] for it in cluster.hosts if it.is_on and it.succeeds(condition))


def await_service(cluster, hosts):
    need(f"the service on {hosts}", lambda: where(cluster, "systemctl is-active app") == hosts)


def units(cluster):
    for shell in "pcs", "/usr/sbin/crm":
        for command, state, hosts in [
            ("disable --all", "enabled", ""),
            ("enable --all", "enabled", "123"),
            ("stop", "active", "23"),
            ("start", "active", "123"),
            ("stop --all", "active", ""),
            ("start --all", "active", "123"),
        ]:
            cluster.any.run(f"{shell} cluster {command}")
            assert where(cluster, f"systemctl is-{state} systole") == hosts, (shell, command)
            await_service(cluster, "3" if where(cluster, "systemctl is-active systole") else "")
            if command.startswith("start"):
                cluster.await_online()
    daemon = cluster.any.output("systemctl show -p MainPID systole")
    cluster.any.run("test -e /run/crm/cib_ro && crm_attribute -Gn dc-version && pcs cluster kill")
    need("another daemon", lambda: cluster.any.output("systemctl show -p MainPID systole") != daemon)
    cluster.await_online()
    assert not take_lines("fenced")


def backups(cluster):
    checkpoint = cluster.any.run("pcs config checkpoint | tail -n 1")[1].split()[1].rstrip(":")
    cluster.any.run("pcs config backup /mnt/backup")
    for command in [
        f"pcs config checkpoint restore {checkpoint}",
        "pcs cluster stop --all && pcs config restore /mnt/backup.tar.bz2 && pcs cluster start --all",
    ]:
        cluster.any.run("pcs resource disable app")
        await_service(cluster, "")
        cluster.any.run(command)
        await_service(cluster, "3")


def last_node(cluster):
    first, *others = cluster.hosts
    for host in others:
        host.crash()
    need("the loss of quorum", lambda: first.run("corosync-quorumtool", check=False)[0] == 2)
    first.run("pcs quorum expected-votes 1")
    await_service(cluster, "1")
    for host in others:
        host.power_on()
        host.run("systemctl start pcsd ssh")
    cluster.await_online()
    await_service(cluster, "3")


def removal(cluster):
    cluster.any.run("pcs cluster node remove host3 && pcs cluster stop host2")
    assert where(cluster, "systemctl is-active systole") == "1"
    await_service(cluster, "1")
    cluster.any.run("pcs resource create alone ocf:heartbeat:Dummy --wait && pcs cluster destroy --all")
    assert not where(cluster, "systemctl is-active systole app || systemctl is-enabled systole")


def main():
    enter(Path(sys.argv[1]).resolve())
    cluster = Cluster(PREPARATION)
    cluster.load("".join(map(DEVICE.format, "123")) + SERVICE)
    cluster.any.run(f"pcs host auth {' '.join(NAMES)} -u hacluster -p secret")
    for case in [it for it in (units, backups, last_node, removal) if it.__name__ in sys.argv[2:] or not sys.argv[2:]]:
        print(case.__name__)
        try:
            case(cluster)
        except (OSError, AssertionError):
            for host in cluster.hosts:
                print(host.output("crm status; journalctl -u systole -n 25 -o cat"))
            raise
    print("passed")


if __name__ == "__main__":
    main()
