//! A secret is available on every node that runs its resource, and never appears in the CIB.

use std::path::PathBuf;

use crate::cluster::{Stage, on_stage_of};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[(
    "secrets::secret_reaches_all_hosts_including_one_that_was_down",
    secret_reaches_all_hosts_including_one_that_was_down,
)];

fn secret_reaches_all_hosts_including_one_that_was_down() {
    on_stage_of(3, false, |stage| {
        let Stage { lab, cluster, .. } = stage;
        cluster
            .load("primitive p ocf:systole:Dummy params passwd=old\nlocation l p 1000: host3\n")
            .unwrap();
        let file =
            |host: &str, name: &str| -> PathBuf { lab.disk(host).join("secrets/p").join(name) };
        let value = |host: &str| std::fs::read_to_string(file(host, "passwd")).ok();
        lab.crash("host3").unwrap();
        let words = "resource secret p set passwd s3cret";
        let words: Vec<&str> = words.split(' ').collect();
        cluster.crm("host1", &words).unwrap();
        for host in ["host1", "host2"] {
            assert_eq!(value(host).as_deref(), Some("s3cret"), "{host}");
        }
        let shown = cluster.crm("host2", &["configure", "save", "-", "p"]);
        assert!(shown.unwrap().contains("lrm://"));
        assert_eq!(
            cluster
                .run("host2", &["systole", "cibsecret", "get", "p", "passwd"])
                .unwrap()
                .out
                .trim(),
            "s3cret"
        );
        lab.boot("host3").unwrap();
        cluster.start_daemon("host3").unwrap();
        cluster.await_all_online(30_000).unwrap();
        // The resource prefers host3, and can start there only with its secret.
        let there = || {
            let status = cluster.crm("host1", &["resource", "status", "p"]);
            status.is_ok_and(|told| told.contains("running on: host3"))
        };
        cluster.wait("p runs on host3", 30_000, there).unwrap();
        assert_eq!(value("host3").as_deref(), Some("s3cret"));
        cluster
            .crm("host3", &["resource", "secret", "p", "delete", "passwd"])
            .unwrap();
        for host in ["host1", "host2", "host3"] {
            assert!(!file(host, "passwd").exists(), "{host}");
        }
    });
}
