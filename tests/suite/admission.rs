//! Requests that a running cluster rewrites or rejects before they are committed.

use crate::fencing_live::Cluster;

#[test]
fn pushing_a_cib_saved_before_a_move_keeps_the_live_status() {
    let cluster = Cluster::start();
    cluster.say(1, "crm configure property stonith-enabled=false");
    cluster.say(1, "crm -w configure primitive app ocf:systole:Dummy");
    cluster.say(1, "crm -w resource move app n3");
    let saved = cluster.say(1, "cibadmin --query");
    cluster.say(1, "crm -w resource move app n2");

    // In maintenance mode, no action can repair a stale history.
    cluster.say(1, "crm -w configure property maintenance-mode=true");
    let live = cluster.say(1, "cibadmin --query");
    let (configuration, _) = live.split_once("<status").expect("a status section");
    let (_, stale) = saved.split_once("<status").expect("a status section");
    let file = cluster.script("saved.xml", &format!("{configuration}<status{stale}"));
    cluster.ok(3, &["cibadmin", "--replace", "--xml-file", &file]);
    assert_eq!(cluster.say(1, "crm_resource -W -r app -Q"), "n2\n");

    let (ok, text) = cluster.run(3, &["cibadmin", "-R", "-o", "status", "-x", &file]);
    assert!(!ok && text.contains("crm resource refresh"), "{text}");
}
