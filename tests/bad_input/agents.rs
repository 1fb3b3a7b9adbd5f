//! Agents that hang, flood their output or return an invalid exit code.

use super::*;

pub(crate) fn misbehaving_agents(lab: &Lab) {
    for mode in ["hang", "flood", "all-is-lost"] {
        let needed = ["params", "needed=1", &format!("mode={mode}"), "op", "start"];
        let timeout = if mode == "hang" {
            "timeout=1s"
        } else {
            "timeout=120s"
        };
        let mut words = vec!["crm", "configure", "primitive", mode, "ocf:test:Odd"];
        words.extend(needed);
        words.push(timeout);
        lab.node.tool(&words).fine();
    }
    let failed = |id: &str| until(id, || lab.node.result(&format!("{id}_last_failure_0")));
    let hung = failed("hang");
    assert_eq!(
        (hung.get("op-status"), hung.get("rc-code")),
        (Some("2"), Some("1")),
        "{hung:?}"
    );
    let reason = hung.get("exit-reason").unwrap_or_default();
    assert!(reason.contains("did not complete within 1s"), "{reason}");
    let left =
        processes(|line, env| line.contains("sleep") && env.contains(&shown(&lab.node.home())));
    assert!(left.is_empty(), "killed with all that it started: {left:?}");

    let lost = failed("all-is-lost");
    assert_eq!(lost.get("rc-code"), Some("255"), "{lost:?}");
    assert_eq!(lost.get("exit-reason"), Some("all is lost"));

    // Excessive output is discarded and is not a failure.
    until("the talkative one runs", || {
        let result = lab.node.result("flood_last_0")?;
        (result.get("operation") == Some("start") && result.get("rc-code") == Some("0"))
            .then_some(())
    });
    let status =
        fs::read_to_string(format!("/proc/{}/status", lab.node.daemon.id())).expect("it lives");
    let peak = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))
        .expect("Linux says so");
    let peak_mib = peak
        .trim()
        .trim_end_matches("kB")
        .trim()
        .parse::<u64>()
        .expect("a number")
        >> 10;
    println!("the daemon's peak after 200 MB of output: {peak_mib} MiB");
    assert!(peak_mib < 200, "{peak_mib} MiB");

    // The cluster keeps working.
    lab.node
        .tool(&[
            "crm",
            "configure",
            "primitive",
            "next",
            "ocf:test:Odd",
            "params",
            "needed=1",
        ])
        .fine();
    until("another resource is started", || {
        let result = lab.node.result("next_last_0")?;
        (result.get("operation") == Some("start")).then_some(())
    });
    lab.node.settle();
    let status = lab.node.tool(&["crm", "status"]).fine().out;
    for words in [
        "hang start on n1",
        "Timed out",
        "all-is-lost start on n1",
        "all is lost",
    ] {
        assert!(status.contains(words), "{words}: {status}");
    }
}
