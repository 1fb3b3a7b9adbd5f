//! Every entry point for a configuration into a running cluster must upgrade it from its declared
//! schema to the latest one, treat unparsable values as unset, and reject invalid content.

#![expect(
    clippy::disallowed_methods,
    reason = "the tests start the program as a person does"
)]

use std::process::{Command, Output};

use crate::SYSTOLE;
use crate::loopback::Node;

/// Returns a CIB in an old schema. Its `admin_epoch` grows with `number`, the index of the entry
/// point, so that it replaces earlier CIBs. `operation` holds the monitor's attributes.
fn old(number: usize, operation: &str) -> String {
    let epoch = 9 + number;
    format!(
        r#"<cib validate-with="pacemaker-2.10" admin_epoch="{epoch}" epoch="1" num_updates="0"><configuration>
          <crm_config><cluster_property_set id="o"><nvpair id="o-s" name="stonith_enabled" value="false"/></cluster_property_set></crm_config>
          <nodes/>
          <resources><master id="m"><primitive id="db" class="ocf" provider="heartbeat" type="Dummy">
            <operations><op id="watch" {operation}/></operations></primitive></master></resources>
          <constraints/></configuration><status/></cib>"#
    )
}

const ODD: &str = r#"name="monitor" interval="10s" timeout="bad""#;
const WRONG: &str = r#"name="monitor" interval="10s" on-fail="bad""#;

struct Cluster(Node);

impl Cluster {
    fn run(&self, line: &str) -> Output {
        let shadows = self.0.dir.path().join("shadows");
        Command::new(SYSTOLE)
            .args(line.split(' '))
            .current_dir(self.0.dir.path())
            .env("SYSTOLE_DIR", self.0.home())
            .env("CIB_shadow_dir", shadows)
            .env_remove("CIB_file")
            .output()
            .expect("the program starts")
    }

    fn ok(&self, line: &str) -> String {
        let ended = self.run(line);
        assert!(ended.status.success(), "{line}: {ended:?}");
        String::from_utf8(ended.stdout).expect("valid UTF-8")
    }

    fn empty(&self) {
        self.ok("crm --force configure erase");
        assert!(!self.ok("cibadmin -Q").contains(r#"id="watch""#));
    }
}

#[test]
fn every_entry_point_upgrades_and_validates() {
    let cluster = Cluster(Node::start());
    let write = |name: &str, text: &str| {
        let file = cluster.0.dir.path().join(name);
        std::fs::create_dir_all(file.parent().expect("a folder")).expect("writable");
        std::fs::write(file, text).expect("writable");
    };
    let entry_points = [
        "cibadmin --replace --xml-file old.xml",
        "cibadmin --replace --scope resources --xml-file old.xml",
        "crm configure load replace old.xml",
        "crm_shadow --force --batch --commit old",
        "crm_shadow --force --batch --all --commit old",
    ];
    for (number, entry_point) in entry_points.into_iter().enumerate() {
        cluster.empty();
        write("old.xml", &old(number, WRONG));
        write("shadows/shadow.old", &old(number, WRONG));
        let refused = cluster.run(entry_point);
        assert!(!refused.status.success(), "{entry_point}");
        let why = String::from_utf8_lossy(&refused.stderr).into_owned();
        assert!(why.contains("on-fail"), "{entry_point}: {why}");
        assert!(
            !cluster.ok("cibadmin -Q").contains(r#"id="watch""#),
            "{entry_point}"
        );

        write("old.xml", &old(number, ODD));
        write("shadows/shadow.old", &old(number, ODD));
        cluster.ok(entry_point);
        let now = cluster.ok("cibadmin -Q");
        for part in [
            r#"<clone id="m">"#,
            r#"timeout="bad""#,
            r#"validate-with="pacemaker-4.0""#,
        ] {
            assert!(now.contains(part), "{entry_point}: {part} is not in {now}");
        }
    }
    // A configuration that was accepted once can be restored by a rollback.
    let log = cluster.ok("crm cib log --json");
    let log: serde_json::Value = serde_json::from_str(&log).expect("JSON");
    let newest = log.as_array().and_then(|all| all.last());
    let number = newest
        .and_then(|it| it["number"].as_u64())
        .expect("a number");
    cluster.empty();
    cluster.ok(&format!("crm cib rollback {number}"));
    assert!(cluster.ok("cibadmin -Q").contains(r#"timeout="bad""#));
}
