//! Fencing that the log orders: h1 coordinates, and h2 has the devices for h3.

use super::*;

const WITHDRAWN: &str = "h1: done h3 failed: the fencing request was withdrawn before a device ran";

fn requested(action: Action, levels: &[&str]) -> Network {
    let mut net = Network::new(&["h1", "h2", "h3"]);
    net.order = FencingOrder::Logged;
    let hosts: &[_] = &[("pcmk_host_list", "h3")];
    net.configure(&["h2"], &[("a", hosts), ("b", hosts)], levels);
    net.configure(&["h1"], &[], levels);
    net.fence_with(
        "h1",
        Request {
            client: COORDINATOR_CLIENT.into(),
            action,
            ..request("h3")
        },
    );
    assert!(net.run_requests.is_empty());
    net
}

impl Network {
    /// Decides a node's writes. Returns `+` for each that opens an entry, and `-` for the others.
    fn decide(&mut self, node: &str, is_accepted: bool) -> String {
        let writes = Vec::from_iter(self.writes.extract_if(.., |it| it.0.as_str() == node));
        let decide = |(_, write)| {
            let is_open = matches!(write, LogWrite::Open(_));
            self.send_event(node, Event::Written(write, is_accepted));
            if is_open { '+' } else { '-' }
        };
        writes.into_iter().map(decide).collect()
    }
}

#[test]
fn each_run_is_armed_and_every_entry_is_closed() {
    let mut net = requested(Action::Off, &["a"]);
    assert_eq!(net.decide("h1", true) + &net.log(), "+");
    assert_eq!(net.decide("h2", true) + &net.log(), "+h2: a off h3");
    net.fail_and_pause();
    assert_eq!(net.log(), "");
    assert_eq!(net.decide("h2", true) + &net.log(), "-+h2: a off h3");
    net.finish_run(0);
    assert_eq!(net.log(), "h1: done h3 by h2");
    assert_eq!(net.decide("h1", true) + &net.decide("h2", true), "--");
}

#[test]
fn refused_operation_or_run_starts_no_agent() {
    for is_opened in [false, true] {
        let mut net = requested(Action::Off, &["a", "b"]);
        net.decide("h1", is_opened);
        net.decide("h2", false);
        assert_eq!(net.log(), WITHDRAWN);
    }
}

#[test]
fn lost_cancellation_still_closes_the_operation() {
    let mut net = requested(Action::Off, &["a"]);
    net.decide("h1", true);
    net.disconnected.insert("h2".into());
    net.send_event("h1", Event::Withdraw("h3".into()));
    assert_eq!(net.decide("h1", true), "-");
}

#[test]
fn switch_to_two_node_mode_withdraws_a_logged_operation() {
    let mut net = requested(Action::Off, &["a"]);
    net.decide("h1", true);
    net.order = FencingOrder::Local;
    net.advance_to(1);
    assert_eq!(net.log(), WITHDRAWN);
    assert_eq!(net.decide("h2", true) + &net.log(), "+");
}

#[test]
fn stale_permission_is_renewed_and_slow_commits_leave_the_whole_timeout() {
    let mut net = requested(Action::Off, &["a"]);
    for node in ["h1", "h2", "h2"] {
        net.advance_to(net.ms + 15_000);
        assert_eq!(net.log(), "");
        net.decide(node, true);
    }
    assert_eq!(net.runs[0].2.timeout_ms, 10_000);
    net.finish_run(0);
    assert_eq!(net.log(), "h2: a off h3; h1: done h3 by h2");
}

#[test]
fn power_returns_and_operators_fence_without_the_log() {
    let mut net = requested(Action::Reboot, &["a,b"]);
    net.decide("h1", true);
    for _ in 0..2 {
        net.decide("h2", true);
        net.finish_run(0);
    }
    net.finish_run(0);
    assert!(net.log().ends_with("h2: a on h3; h2: b on h3"));

    let mut net = requested(Action::Off, &["a"]);
    net.fence_with(
        "h1",
        Request {
            term: None,
            ..request("h3")
        },
    );
    assert_eq!(net.log(), "h2: a off h3");
    assert_eq!(net.decide("h2", true), "+", "the run is announced");
    net.finish_run(0);
    assert_eq!(net.decide("h2", true), "-");
}
