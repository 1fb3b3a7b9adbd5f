//! Replaces Debian's keepalived on two machines whose address is on a VLAN of a bond, with IPVS.

use crate::cluster::{find_package, package};
use crate::lab::Lab;

const NETWORK: &str = "set -e; n=$(hostname | tr -d a-z); ip address flush eth0; ip link set eth0 down
ip link add bond0 type bond mode active-backup miimon 100; ip link set eth0 master bond0; ip link set bond0 up
ip address add 192.0.2.1$n/24 dev bond0; ip link add link bond0 name lan up type vlan id 7
ip address add 198.51.100.$n/24 dev lan; hostname > /srv/index.html; systemd-run -u www busybox httpd -f -p 8080 -h /srv";
const FILE: &str = r#"cat > /etc/keepalived/keepalived.conf <<CONF
vrrp_instance VI {
interface lan
virtual_router_id 51
advert_int 2
@host1 priority 150
virtual_ipaddress {
198.51.100.100/24
}
}
virtual_server 198.51.100.100 80 {
protocol TCP
delay_loop 2
real_server 198.51.100.$(hostname | tr -d a-z) 8080 {
notify_down "/bin/systemctl stop keepalived"
TCP_CHECK {
}
}
}
CONF
systemctl enable --now keepalived"#;

pub(crate) fn replaces_keepalived() {
    let lab = Lab::start("pair", "keepalived ipvsadm busybox");
    let serves = |host| {
        lab.until(
            "host3",
            &format!("timeout 3 busybox wget -qO- http://198.51.100.100 | grep {host}"),
        )
    };
    let package = package();
    lab.run("host3", NETWORK);
    for host in ["host1", "host2"] {
        lab.copy(host, &package, "/root");
        lab.copy(
            host,
            &find_package(package.parent().unwrap(), "systole-keepalived"),
            "/root",
        );
        lab.run(host, NETWORK);
        lab.run(host, FILE);
    }
    for host in ["host2", "host1"] {
        serves("host1");
        lab.run(host, "dpkg -i /root/systole_*.deb && dpkg -i /root/systole-keepalived_*.deb && keepalived -t");
        lab.until(
            host,
            "systemctl is-active keepalived && test -S /run/keepalived.systole/socket && ipvsadm -Ln | grep :8080",
        );
    }
    serves("host1");

    lab.run("host1", "systemd-run -p StandardOutput=file:/run/events ip monitor address; dpkg -i /root/systole_*.deb");
    lab.until(
        "host1",
        "test /proc/$(cat /run/keepalived.pid)/exe -ef /usr/sbin/systole",
    );
    lab.run(
        "host1",
        "sleep 10; grep -q 100.100 /run/events && ! grep Deleted /run/events",
    );

    for (line, master) in [
        ("ip link set eth0 down", "host2"),
        ("ip link set eth0 up", "host1"),
        ("systemctl stop www", "host2"),
    ] {
        lab.run("host1", line);
        serves(master);
    }
    lab.until("host1", "! ipvsadm -Ln | grep 100.100");
}
