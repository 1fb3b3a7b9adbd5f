//! Retries, registration and unfencing of devices.

use super::*;

#[test]
fn retries_pause_with_a_backoff() {
    let mut net = Net::new(&["h1", "h2"]);
    let params = &[
        ("pcmk_host_list", "h2"),
        ("pcmk_off_retries", "4"),
        ("pcmk_off_timeout", "60s"),
    ];
    net.configure(&["h1"], &[("f", params)], &[]);
    net.fence("h1", "h2", Action::Off);
    net.log();
    for retry_ms in [1_000, 3_000, 7_000] {
        net.end(1);
        assert_eq!(net.log(), "");
        assert_eq!(
            net.nodes["h1"].next_wake(Mono(net.ms)),
            Some(Mono(retry_ms))
        );
        net.at(retry_ms);
        assert_eq!(net.log(), "h1: f off h2");
    }
}

#[test]
fn registering_a_level_again_appends_its_devices() {
    let mut net = Net::new(&["h1", "h2"]);
    net.configure(&["h1"], &[("a", ALL), ("b", ALL)], &[]);
    for device in ["a", "b", "a"] {
        let level = Level {
            target: LevelTarget::Node("h2".into()),
            index: 1,
            devices: vec![device.into()],
        };
        net.tell("h1", Event::Asked(1, Question::Level(level)));
    }
    net.log();
    net.fence("h1", "h2", Action::Off);
    net.end(0);
    net.end(0);
    assert_eq!(net.log(), "h1: a off h2; h1: b off h2; h1: done h2 by h1");
}
