//! The cells of the topology `pair`. Its only service is an address with a check, and the kernels
//! show who holds it.

use std::net::Ipv4Addr;
use std::thread::sleep;
use std::time::Duration;

use crate::cell::{Activity, Cell, Fencing, Place, Sequel, Topology};
use crate::faults;
use crate::hosts::{COMMAND_LIMIT_S, Hosts};
use crate::setup::within;

const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 100);
const BOTH: [&str; 2] = ["host1", "host2"];
const SETUP: &str = r#"mkdir -p /etc/keepalived; cat > /etc/keepalived/keepalived.conf <<CONF
vrrp_script app {
script "/usr/bin/test ! -e /srv/sick"
timeout 20
}
vrrp_instance VI {
interface eth0
virtual_router_id 51
@host1 priority 150
virtual_ipaddress {
10.77.0.100/24
}
track_script {
app
}
}
CONF
systole init --address 10.77.0.$(uname -n | tr -d a-z) && systole pair"#;

/// Returns three cells for each fault that must not affect a pair.
pub(crate) fn cells() -> Vec<Cell> {
    let faults = faults::all().into_iter().filter(|it| match it.dependency {
        "disk" | "run" | "log" | "settings" | "names" | "systemd" | "dbus" | "memory"
        | "descriptors" | "daemon" | "guard" => true,
        "link" | "address" => it.mode == "restarted" || it.mode == "slow",
        _ => false,
    });
    let cells = faults.flat_map(|fault| {
        let change = if fault.blocks_systemctl() {
            Activity::Idle
        } else {
            Activity::Upgrade
        };
        let boot = if fault.blocks_systemctl() || fault.needs_daemon() {
            Activity::Idle
        } else {
            Activity::ColdBoot
        };
        [
            (Place::All, Activity::Idle, Sequel::ServiceDies),
            (Place::Active, change, Sequel::NodeCut),
            (Place::All, boot, Sequel::NodeOff),
        ]
        .map(|(place, activity, sequel)| Cell {
            fault,
            place,
            activity,
            topology: Topology::Pair,
            fencing: Fencing::Off,
            sequel,
        })
    });
    cells.collect()
}

/// Runs a cell and returns the violations.
pub(crate) fn run(hosts: &Hosts, cell: Cell) -> Vec<String> {
    let boot = || hosts.boot_all(&hosts.lab.names());
    let serves = |host| {
        within(30, || {
            hosts.lab.holders(ADDRESS) == [host] && hosts.answers(&ADDRESS.to_string())
        })
    };
    boot();
    for host in BOTH {
        let output = hosts.shell(host, COMMAND_LIMIT_S, SETUP);
        assert_eq!(output.code, 0, "{output:?}");
    }
    assert!(serves("host1"));
    let hold = std::path::Path::new(crate::hosts::SHARED).join("boot-held");
    if cell.activity == Activity::ColdBoot {
        BOTH.iter().for_each(|it| hosts.power_off(it));
        crate::hosts::set_file(&hold, Some(""));
        boot();
    }
    let before = hosts.lab.address_holds("host1", ADDRESS);
    for host in &BOTH[..if cell.place == Place::All { 2 } else { 1 }] {
        hosts.set_fault(host, &cell.fault, true);
    }
    crate::hosts::set_file(&hold, None);
    if cell.activity == Activity::Upgrade {
        hosts.shell("host1", COMMAND_LIMIT_S, "/mnt/reinstall");
    }
    sleep(Duration::from_secs(15));
    if !serves("host1") {
        return vec!["progress: host1 is not the only master".into()];
    }
    if cell.activity != Activity::ColdBoot && hosts.lab.address_holds("host1", ADDRESS) != before {
        return vec!["harm: host1 lost the address".into()];
    }
    match cell.sequel {
        Sequel::ServiceDies => drop(hosts.shell("host1", COMMAND_LIMIT_S, "touch /srv/sick")),
        Sequel::NodeCut => hosts.lab.cut("host1").unwrap(),
        _ => hosts.power_off("host1"),
    }
    Vec::from_iter((!serves("host2")).then(|| "progress: host2 did not take over".into()))
}
