//! Tests of what is checked on a node, and of what a recorded fault does to the drill.

use systole_protocol::readiness::{Fault, FaultKind, record_command};

use super::{Dependency, candidates, current_faults, describe_losses};
use crate::analysis::explain::tests::{Cluster, NOW_S};
use crate::analysis::forecast::drill_each_node;
use crate::cib::{Cib, apply_to_file};
use crate::policy::Input;
use crate::terms::NodeId;

const WEB: &str = "primitive web ocf:systole:Dummy\nlocation home web 100: a";

fn with_fault(cib: &Cib, node: NodeId, fault: &Fault) -> Cib {
    apply_to_file(cib, &record_command(node, std::slice::from_ref(fault))).cib
}

/// Returns why `web` would not survive the loss of a.
fn loss(cib: &Cib) -> Option<String> {
    let results = drill_each_node(cib, None).expect("the drill runs");
    let mut losses = results[0].losses();
    losses.find(|it| it.0 == "web").map(|it| it.1.to_owned())
}

#[test]
fn candidates_exclude_banned_and_stopped_resources_and_know_what_a_failover_brings() {
    let Cluster(cib) = Cluster::new(&[
        "primitive files ocf:heartbeat:Filesystem\nprimitive db ocf:heartbeat:pgsql\ngroup g files db",
        "primitive off ocf:systole:Dummy meta target-role=Stopped",
        "primitive banned ocf:systole:Dummy\nlocation never banned -inf: b",
        "primitive tape ocf:systole:Dummy\nlocation only tape resource-discovery=exclusive inf: c",
        "primitive rival ocf:systole:Dummy\ncolocation apart -inf: rival g",
    ]);
    let found = candidates(cib.root(), "b", &[].into(), &Input::at(NOW_S));
    let found: Vec<_> = found
        .iter()
        .map(|it| (it.id.as_str(), it.dependency))
        .collect();
    assert_eq!(
        found,
        [
            ("db", Dependency::Storage),
            ("files", Dependency::None),
            ("rival", Dependency::None)
        ]
    );
}

#[test]
fn resource_is_lost_only_if_every_standby_node_has_a_fault() {
    let fault = Fault::new(FaultKind::Software, "web", "httpd is\nnot installed");
    let one = with_fault(&Cluster::new(&[WEB]).0, NodeId(2), &fault);
    assert_eq!(loss(&one), None);
    let both = with_fault(&one, NodeId(3), &fault);
    let why = loss(&both).expect("web is lost");
    assert!(why.contains("httpd is not installed"), "{why}");
    let texts: Vec<_> = current_faults(&both)
        .into_iter()
        .map(|it| it.text)
        .collect();
    assert_eq!(texts, ["web cannot start on b, c: httpd is not installed"]);
}

#[test]
fn rejection_that_did_not_prevent_a_start_is_no_fault() {
    let fault = |kind, cause| Fault::new(kind, "web", cause);
    let cib = with_fault(
        &Cluster::new(&[WEB]).0,
        NodeId(1),
        &fault(FaultKind::Harmless, "odd URL"),
    );
    for (cause, count) in [("odd URL", 0), ("no such file", 1)] {
        let cib = with_fault(&cib, NodeId(2), &fault(FaultKind::Validation, cause));
        assert_eq!(current_faults(&cib).len(), count, "{cause}");
    }
}

#[test]
fn broken_fence_device_loses_the_resource() {
    let fencing = "property stonith-enabled=true\nprimitive power stonith:fence_x params pcmk_host_list=a,b,c";
    let Cluster(sound) = Cluster::new(&[WEB, fencing]);
    assert_eq!(loss(&sound), None);
    let fault = Fault {
        target: Some("a".into()),
        ..Fault::new(FaultKind::Device, "power", "login denied")
    };
    let broken = with_fault(&with_fault(&sound, NodeId(2), &fault), NodeId(3), &fault);
    let why = loss(&broken).expect("web is lost");
    assert!(why.contains("login denied"), "{why}");
}

#[test]
fn status_forecasts_losses_in_a_large_cluster() {
    let others = (0..300).map(|n| format!("primitive r{n} ocf:systole:Dummy\n"));
    let bans = "location not-b web -inf: b\nlocation not-c web -inf: c";
    let Cluster(cib) = Cluster::new(&[&format!("{}{WEB}\n{bans}", String::from_iter(others))]);
    let cluster = crate::rpc::ClusterStatus {
        quorate: true,
        ..Default::default()
    };
    let losses = describe_losses(&cib, &crate::ops::facts::facts_of(&cib), &cluster);
    assert!(
        losses[0].starts_with("without a, web would be down"),
        "{losses:?}"
    );
}
