//! Responses that are lost or that outlive their requester.

use super::*;

/// Returns a cluster in which only h2 has a device.
fn cluster() -> Network {
    let mut net = Network::new(&["h1", "h2", "h3", "h4"]);
    net.configure(&["h2"], &[("f", &[("pcmk_host_list", "h3 h4")])], &[]);
    net
}

#[test]
fn result_for_an_earlier_daemon_does_not_complete_an_operation() {
    let mut net = cluster();
    net.fence("h1", "h3", Action::Off);
    net.nodes.insert("h1".into(), Machine::new("h1".into(), 2));
    net.send_event("h1", Event::Peers(net.nodes.keys().cloned().collect()));
    net.fence("h1", "h4", Action::Off);
    net.finish_run(0);
    assert_eq!(net.log(), "h2: f off h3; h2: f off h4");
    net.finish_run(0);
    assert_eq!(net.log(), "h1: done h4 by h2");
}
