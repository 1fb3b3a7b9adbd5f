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

#[test]
fn lost_result_is_repeated_without_running_the_device_again() {
    let mut net = cluster();
    net.fence("h1", "h3", Action::Off);
    net.disconnected.insert("h1".into());
    net.finish_run(0);
    net.disconnected.clear();
    assert_eq!(net.log(), "h2: f off h3");
    net.advance_to(5_000);
    assert_eq!(net.log(), "h1: done h3 by h2");
}

#[test]
fn lost_device_offer_is_requested_again() {
    let mut net = cluster();
    net.disconnected.insert("h1".into());
    net.fence("h1", "h3", Action::Off);
    net.disconnected.clear();
    assert_eq!(net.log(), "");
    net.advance_to(5_000);
    assert_eq!(net.log(), "h2: f off h3");
}

#[test]
fn lost_polls_abandon_no_running_device() {
    let mut net = cluster();
    for target in ["h3", "h4"] {
        net.fence("h1", target, Action::Off);
    }
    net.disconnected.insert("h2".into());
    net.advance_to(5_000);
    net.report_lost_messages();
    net.finish_run(0);
    assert_eq!(net.log(), "h2: f off h3; h1: done h3 by h2");
}

#[test]
fn lost_query_ends_only_its_own_operation() {
    let mut net = cluster();
    net.fence("h1", "h3", Action::Off);
    net.disconnected.insert("h2".into());
    net.fence("h1", "h4", Action::Off);
    net.report_lost_messages();
    assert!(net.log().starts_with("h2: f off h3; h1: done h4 failed"));
    net.finish_run(0);
    assert_eq!(net.log(), "h1: done h3 by h2");
}

#[test]
fn lost_run_request_ends_only_its_own_step() {
    let mut net = cluster();
    net.fence("h1", "h3", Action::Off);
    net.advance_to(5_000);
    net.fence("h1", "h4", Action::Off);
    let request = net.run_requests.pop().expect("the request for h4");
    net.send_event("h1", Event::Undelivered("h2".into(), Message::Run(request)));
    assert!(net.log().starts_with("h2: f off h3; h1: done h4 failed"));
    net.finish_run(0);
    assert!(net.log().ends_with("h1: done h3 by h2"));
}

#[test]
fn repeated_query_gets_one_response() {
    let mut net = cluster();
    net.configure(
        &["h2"],
        &[("f", &[("pcmk_host_check", "dynamic-list")])],
        &[],
    );
    net.fence("h1", "h3", Action::Off);
    net.advance_to(5_000);
    net.disconnected.insert("h1".into());
    net.finish_run_with(Ok(0), "h3");
    assert_eq!(net.log(), "h2: f list -");
    std::assert_matches!(net.lost[..], [(_, _, Message::Answer(..))]);
}
