//! Four hosts with three voters: a permanently lost voter is replaced by the learner.

use crate::cluster::{Stage, on_stage_of};

pub(crate) const SCENARIOS: &[crate::Scenario] = &[(
    "voters::learner_replaces_a_lost_voter",
    learner_replaces_a_lost_voter,
)];

/// Returns the node IDs of the voters, according to a host.
fn voters(stage: &Stage<'_>, host: &str) -> Vec<u64> {
    let words = ["cluster", "status", "--json"];
    let text = stage.cluster.crm(host, &words).unwrap_or_default();
    let status: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
    let voters = status["more"]["voters"].as_array().cloned();
    let voters = voters.unwrap_or_default();
    voters
        .iter()
        .filter_map(serde_json::Value::as_u64)
        .collect()
}

fn learner_replaces_a_lost_voter() {
    on_stage_of(4, false, |stage| {
        let vote = |who: &[u64]| {
            let is_so = || voters(stage, "host1") == who;
            stage
                .cluster
                .wait(&format!("{who:?} voting"), 60_000, is_so)
                .unwrap();
        };
        vote(&[1, 2, 3, 4]);
        let anywhere = |words: &[&str]| stage.cluster.crm_on_any_host(words).unwrap();
        if stage.leader() == "host3" || stage.leader() == "host4" {
            anywhere(&["cluster", "step-down", "host1"]);
        }
        anywhere(&["cluster", "role", "host4", "learner"]);
        vote(&[1, 2, 3]);
        anywhere(&["configure", "property", "voter-replace-after=3s"]);
        stage.lab.crash("host3").unwrap();
        // The cluster never changes an assigned role.
        anywhere(&["cluster", "role", "host4", "auto"]);
        vote(&[1, 2, 4]);
        let status = stage.cluster.crm("host1", &["cluster", "status"]).unwrap();
        assert!(status.contains("3 host3 (learner)"), "{status}");
        assert!(status.contains("4 host4 (voter)"), "{status}");
        // The cluster also survives the next failure.
        stage.lab.crash("host2").unwrap();
        anywhere(&["node", "attribute", "host1", "set", "still", "here"]);
    });
}
