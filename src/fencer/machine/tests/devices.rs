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
