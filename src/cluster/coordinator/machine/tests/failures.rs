//! History entries that the coordinator writes or clears itself.

use super::*;

#[test]
fn entry_for_an_unanswered_start_has_the_digest_of_its_parameters() {
    let lost = Event::Peer(NodeId(2), PeerLiveness::Silent { heard: true });
    for (after_ms, event) in [(0, lost), (600_000, Event::Tick)] {
        let mut w = World::new(&[("stonith-enabled", "true")]);
        w.lead();
        let mut start = run(1, "start", 2, &[]);
        start.action.params.push(("ip".into(), "10.0.0.1".into()));
        w.plan(vec![start]);
        w.now = w.now.plus(after_ms);
        w.step(event);
        let entry = w.cib.root().find_id("vip_last_0").expect("it is recorded");
        let digest = crate::xml::digest::operation([("ip", "10.0.0.1")]);
        assert_eq!(entry.get("op-digest"), Some(digest.as_str()));
    }
}
