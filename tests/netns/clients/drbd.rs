//! Debian's unmodified DRBD user space: the fence-peer handlers, and `drbdadm` as `crm doctor` runs
//! it. The lab has no DRBD kernel module, so `drbd-handler.sh` supplies the disk states.

use std::fs;

use crate::clients::agents::{self, sh, until};
use crate::clients::lab::{self, Stage};

pub(crate) const SCENARIOS: &[crate::clients::Session] = &[
    (
        "drbd::handlers_recognize_live_and_fenced_peers",
        "/usr/lib/drbd/crm-fence-peer.9.sh /usr/sbin/cibadmin",
        handlers,
    ),
    (
        "drbd::doctor_finds_missing_prerequisites",
        "/usr/lib/drbd/crm-fence-peer.9.sh /usr/sbin/cibadmin",
        doctor,
    ),
];

/// Exit statuses of a fence-peer handler. After its timeout, it exits with 5 (peer unreachable).
const PEER_OUTDATED: i32 = 4;
const PEER_FENCED: i32 = 7;

const CONSTRAINT: &str = "//rsc_location[@id='drbd-fence-by-handler-r0-disks']";

fn handlers() {
    agents::on_stage(|stage| {
        let configuration = "property stonith-enabled=true\n\
            primitive power stonith:fence_hook params hook=/run/systole-lab/bin/fence_netns pcmk_host_check=none\n\
            primitive disk ocf:systole:Stateful params drbd_resource=r0\n\
            clone disks disk meta promotable=true\n";
        force_load(stage, configuration);
        stage.settle();
        let script = stage.file("host1", "handler", include_str!("drbd-handler.sh"));
        let run = |handler: &str, peer_disk: &str, status: i32| {
            let ran = stage.run("host1", &["bash", &script, handler, "host2", peer_disk]);
            assert_eq!(ran.code, status, "{handler}: {}", ran.text());
            println!("{handler}: exit status {status} after {:?}", ran.took);
        };
        let fence_and_unfence = |status: i32| {
            for version in ["", ".9"] {
                run(&format!("crm-fence-peer{version}.sh"), "DUnknown", status);
                assert_eq!(stage.count(CONSTRAINT), 1);
                run(&format!("crm-unfence-peer{version}.sh"), "UpToDate", 0);
                assert_eq!(stage.count(CONSTRAINT), 0);
            }
        };
        fence_and_unfence(PEER_OUTDATED);

        stage.lab.crash("host2").unwrap();
        until(stage, "host2 is fenced", 60, || {
            stage.count("//node_state[@uname='host2'][@expected='down']") == 1
        });
        fence_and_unfence(PEER_FENCED);
        until(stage, "crmadmin fails for host2", 20, || {
            stage.sh("host1", "crmadmin -S host2").code == 69
        });
        sh(stage, "host1", "crmadmin -S host3");
        // Other callers still get timestamps.
        assert_eq!(stage.count("//node_state[@in_ccm='0'][@crmd='0']"), 1);
        assert_eq!(stage.count("//node_state[@crmd='online']"), 0);
    });
}

fn force_load(stage: &Stage<'_>, configuration: &str) {
    let file = stage.file("host1", "configuration.crm", configuration);
    let args = ["--force", "configure", "load", "update", &file];
    stage.cluster.crm("host1", &args).unwrap();
}

/// Returns the findings whose kind starts with `prefix`, each as "KIND: PROBLEM: COMMAND".
fn findings(stage: &Stage<'_>, prefix: &str) -> Vec<String> {
    let crm = stage.lab.bin().join("crm").display().to_string();
    let ran = stage.run("host3", &[&crm, "doctor", "--json"]);
    let all: Vec<serde_json::Value> = serde_json::from_str(&ran.out).unwrap();
    let fields = |it: &serde_json::Value| {
        let fields = ["kind", "what", "command"].map(|key| it[key].as_str().unwrap());
        fields.join(": ")
    };
    let all = all.iter().map(fields);
    all.filter(|it| it.starts_with(prefix)).collect()
}

#[track_caller]
fn assert_finding(stage: &Stage<'_>, kind: &str, parts: &[&str]) {
    let found = findings(stage, kind.split('-').next().unwrap());
    assert_eq!(found.len(), 1, "{found:#?}");
    assert!(found[0].starts_with(kind), "{found:#?}");
    for part in parts {
        assert!(found[0].contains(part), "{part} is missing: {found:#?}");
    }
}

fn doctor() {
    lab::on_stage(|stage| {
        let file = stage.lab.dir().join("drbd.conf");
        let configure = |common: &str, resource: &str| {
            let text = format!(
                "global {{ usage-count no; }}\ncommon {{ {common} }}\n\
                 resource r0 {{ device /dev/drbd0; disk /dev/vdb; meta-disk internal; {resource}\n\
                 on host1 {{ address 10.77.0.1:7788; }} on host2 {{ address 10.77.0.2:7788; }} }}\n"
            );
            fs::write(&file, text).unwrap();
        };
        // host3 has no DRBD and only provides quorum. The lab has no provider `linbit`.
        force_load(
            stage,
            &format!(
                "property maintenance-mode=true\n\
                 primitive disk ocf:linbit:drbd params drbd_resource=r0 drbdconf={}\n\
                 clone disks disk meta promotable=true\n\
                 location no-disk disks -inf: host3\n\
                 primitive db ocf:heartbeat:pgsql params pgctl=/nonexistent/pg_ctl\n",
                file.display()
            ),
        );
        let packages = "Debian package drbd-utils, RPM package drbd-pacemaker";
        assert_finding(stage, "agent-missing", &["ocf:linbit:drbd", packages]);
        let program = ["/nonexistent/pg_ctl", "host3", "postgresql-server"];
        assert_finding(stage, "program-missing", &program);
        assert_finding(stage, "drbd-configuration", &["on host1, host2:"]);

        let fencing = "net { fencing resource-and-stonith; }";
        let fence = "fence-peer \"/usr/lib/drbd/crm-fence-peer.9.sh --timeout 30\";";
        let unfence = "unfence-peer \"/usr/lib/drbd/crm-unfence-peer.9.sh\";";
        configure("", "");
        assert_finding(stage, "drbd-unfenced", &["disk on host1, host2:"]);
        configure(fencing, "net { fencing dont-care; }");
        assert_finding(stage, "drbd-unfenced", &[]);
        configure("", "options { quorum majority; }");
        assert_eq!(findings(stage, "drbd"), [""; 0]);
        configure(fencing, "");
        assert_finding(stage, "drbd-handler-missing", &["no fence-peer handler"]);
        configure(fencing, "handlers { fence-peer /nonexistent/handler; }");
        assert_finding(stage, "drbd-handler-missing", &["/nonexistent/handler"]);
        configure(fencing, &format!("handlers {{ {fence} }}"));
        assert_finding(stage, "drbd-unfence-handler", &[]);
        configure(fencing, &format!("handlers {{ {fence} {unfence} }}"));
        assert_eq!(findings(stage, "drbd"), [""; 0]);

        // A foreign cibadmin is as useless to the handler as none.
        sh(stage, "host2", "mount --bind /bin/true /usr/sbin/cibadmin");
        sh(stage, "host2", "mount --bind /dev/null /usr/sbin/crmadmin");
        let parts = ["cibadmin, crmadmin", "on host2:", "systole-pacemaker-tools"];
        assert_finding(stage, "drbd-handler-tools", &parts);
    });
}
