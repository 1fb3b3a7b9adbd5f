//! Retries, registration and unfencing of devices.

use super::*;

#[test]
fn retries_pause_with_a_backoff() {
    let mut net = Network::new(&["h1", "h2"]);
    let params = &[
        ("pcmk_host_list", "h2"),
        ("pcmk_off_retries", "4"),
        ("pcmk_off_timeout", "60s"),
    ];
    net.configure(&["h1"], &[("f", params)], &[]);
    net.fence("h1", "h2", Action::Off);
    net.log();
    for retry_ms in [1_000, 3_000, 7_000] {
        net.finish_run(1);
        net.advance_to(retry_ms - 1);
        assert_eq!(net.log(), "");
        assert_eq!(
            net.nodes["h1"].next_wake(Mono(net.ms)),
            Some(Mono(retry_ms))
        );
        net.advance_to(retry_ms);
        assert_eq!(net.log(), "h1: f off h2");
    }
}

#[test]
fn a_delay_that_ends_between_two_steps_still_wakes_the_fencer() {
    let mut net = Network::new(&["h1", "h2"]);
    let params = &[("pcmk_host_list", "h2"), ("pcmk_delay_base", "5s")];
    net.configure(&["h1"], &[("f", params)], &[]);
    net.fence("h1", "h2", Action::Off);
    assert_eq!(net.nodes["h1"].next_wake(Mono(5_001)), Some(Mono(5_000)));
}

#[test]
fn registering_a_level_again_appends_its_devices() {
    let mut net = Network::new(&["h1", "h2"]);
    net.configure(&["h1"], &[("a", ALL), ("b", ALL)], &[]);
    for device in ["a", "b", "a"] {
        let level = Level {
            target: LevelTarget::Node("h2".into()),
            index: 1,
            devices: vec![device.into()],
        };
        net.send_event("h1", Event::ToolRequest(1, FencerToolRequest::Level(level)));
    }
    net.log();
    net.fence("h1", "h2", Action::Off);
    net.finish_run(0);
    net.finish_run(0);
    assert_eq!(net.log(), "h1: a off h2; h1: b off h2; h1: done h2 by h1");
}

#[test]
fn a_device_is_not_used_before_its_metadata_is_read() {
    let mut net = Network::new(&["h1", "h2"]);
    net.features.actions.remove("reboot");
    let now = Now {
        mono: Mono(0),
        wall_ms: 0,
        random: 0,
        order: FencingOrder::Local,
    };
    let device = crate::fencer::device::example("f", ALL);
    // Step the machine directly, because `Network` would deliver the metadata at once.
    let machine = net.nodes.get_mut("h1").expect("a node");
    machine.step(
        now,
        Event::ToolRequest(1, FencerToolRequest::Register(device)),
        &mut Vec::new(),
    );
    net.fence("h1", "h2", Action::Reboot);
    assert_eq!(net.log(), "");
    net.send_event(
        "h1",
        Event::FeaturesRead("fence_x".into(), Some(net.features.clone())),
    );
    assert_eq!(net.log(), "h1: f off h2");
}

#[test]
fn unfencing_waits_for_the_target_to_register_the_device() {
    let mut net = Network::new(&["h1", "h2"]);
    net.features.unfences = true;
    net.features.on_target.insert("on".into());
    net.configure(&["h1"], &[("f", ALL)], &[]);
    net.fence("h1", "h2", Action::On);
    net.configure(&["h2"], &[("f", ALL)], &[]);
    assert_eq!(net.log(), "");
    net.advance_to(250);
    assert_eq!(net.log(), "h2: f on h2");
}

#[test]
fn unfencing_without_a_device_fails() {
    let mut net = Network::new(&["h1", "h2"]);
    net.fence("h1", "h2", Action::On);
    (1..=8).for_each(|round| net.advance_to(round * 250));
    let log = net.log();
    assert!(log.contains("no fence device can fence 'h2'"), "{log}");
}

#[test]
fn the_target_unfences_itself_as_the_last_choice() {
    for (nodes, expected) in [(&["h1", "h2"][..], "h2: f on h1"), (&["h1"], "h1: f on h1")] {
        let mut net = Network::new(&["h1", "h2"]);
        net.features.unfences = true;
        net.configure(nodes, &[("f", ALL)], &[]);
        net.fence("h1", "h1", Action::On);
        assert_eq!(net.log(), expected);
    }
}

#[test]
fn a_failure_quotes_the_last_lines_of_the_agent() {
    let mut net = Network::new(&["h1", "h2"]);
    let params = &[("pcmk_host_list", "h2"), ("pcmk_off_retries", "1")];
    net.configure(&["h1"], &[("f", params)], &[]);
    net.fence("h1", "h2", Action::Off);
    net.finish_run_with(
        Ok(1),
        "a\nb\n\nc\nERROR: no sbd\nERROR: Please use '-h' for usage\n",
    );
    let log = net.log();
    assert!(
        log.ends_with("with exit status 1: b; c; ERROR: no sbd)"),
        "{log}"
    );
}
