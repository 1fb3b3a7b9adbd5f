//! Operator workflows in the web UI, run in sequence on one cluster.

use std::time::{Duration, Instant};

use systole_host::clock::boot_us;

use super::browser::Browser;
use super::fixture::{Stage, on_stage};

/// A hostile string with HTML markup and a bidi override.
const ODD: &str = "<b>x</b>&quot;\u{202e}gnp";

/// A named workflow for two users on different hosts.
type Flow = (&'static str, fn(&Stage<'_>, &Browser, &Browser));

const CHANGES: &[Flow] = &[
    ("a temporary move shows its plan first", moved),
    (
        "a change is edited, corrected, applied and rolled back",
        edited,
    ),
    ("two users change the configuration concurrently", overtaken),
    ("user input is escaped", odd_words),
];
const FAILURES: &[Flow] = &[
    ("a temporary move expires", moved_no_more),
    ("a power cut is shown live", power_cut),
    ("a partitioned node is read-only", cut_off),
];

/// Runs the workflows that change the configuration.
pub(crate) fn changes() {
    play(CHANGES);
}

/// Runs the workflows that observe events and failures. The last ones break the cluster.
pub(crate) fn failures() {
    play(FAILURES);
}

fn play(flows: &[Flow]) {
    on_stage(|stage| {
        // Move the address to host2, the host that will crash, where no browser runs.
        if stage.active() != "host2" {
            stage.crm(&["resource", "move", "vip", "host2"]);
            let there = || stage.prober.active().as_deref() == Some("host2");
            stage.cluster.wait("the move", 20_000, there).unwrap();
            stage.crm(&["resource", "clear", "vip"]);
        }
        let (anna, jonas) = (stage.browser("host1"), stage.browser("host3"));
        for (name, flow) in flows {
            let begin = Instant::now();
            flow(stage, &anna, &jonas);
            println!("{name}: {:.1} s", begin.elapsed().as_secs_f64());
        }
    });
}

/// Moves a service for one minute, after previewing the plan.
fn moved(stage: &Stage<'_>, anna: &Browser, _: &Browser) {
    anna.open("/resources/web");
    anna.press("a[href='/resources/web/move']");
    anna.reads(
        "#dialog #plan-title",
        &["Moving web to", "interrupts files and shop"],
    );
    // The plan updates with the selection.
    anna.type_in("#dialog select[name=for]", "1 minute");
    anna.reads("#dialog #plan", &["Move files", "Move shop", " for 1m"]);
    let chosen = "return document.querySelector('#dialog input[name=to]:checked').value";
    let chosen = anna.run(chosen, vec![]);
    let chosen = chosen.as_str().unwrap();
    anna.press("#dialog .do");
    anna.reads("#moves", &[&format!("Moved to {chosen}"), "expires in"]);
    anna.reads("h1", &["web", "runs on", chosen]);
    // Clear the move now, because its expiry would be a change that disturbs the following
    // workflows.
    stage.crm(&["resource", "clear", "web"]);
}

/// An expired move disappears from the page, although only time has passed and nothing was written.
fn moved_no_more(stage: &Stage<'_>, anna: &Browser, _: &Browser) {
    stage.crm(&["resource", "move", "web", "host1", "for", "10s"]);
    anna.open("/resources/web");
    anna.reads("#moves", &["Moved to host1"]);
    anna.loses("#moves", "Moved to");
    anna.reads("#moves", &["None."]);
}

fn edited(stage: &Stage<'_>, anna: &Browser, jonas: &Browser) {
    jonas.open("/nodes");
    anna.open("/configuration");
    anna.replace("cidr_netmask=24", "cidr_netmask=25");
    anna.reads("#plan-title", &["interrupts vip"]);
    anna.replace("group web files shop", "group web files shpo");
    anna.reads("#plan-title", &["Error in line", "shpo"]);
    let wrong = anna.text("#lines .bad");
    let script = "return document.getElementById('text').value.split('\\n')[arguments[0] - 1]";
    let number: u64 = wrong.trim().parse().unwrap();
    let line = anna.run(script, vec![number.into()]);
    assert!(
        line.as_str().unwrap().contains("shpo"),
        "line {wrong}: {line}"
    );
    anna.replace("group web files shpo", "group web files shop");
    anna.reads("#plan", &["cidr_netmask=25", "Restart"]);
    anna.type_in("#plan input[name=comment]", "a smaller network");
    anna.leave_by("#plan .do");
    // All users see the unconfirmed change, on any page.
    for who in [anna, jonas] {
        who.reads("#trial", &["rolls back in", "a smaller network"]);
    }
    assert!(
        stage
            .crm(&["configure", "show", "vip"])
            .contains("cidr_netmask=25")
    );
    jonas.press("#trial button[value=revert]");
    jonas.loses("body", "rolls back in");
    // Navigating away at once aborts the rollback request, which must not raise an alert. An alert
    // would block the browser here.
    jonas.open("/nodes");
    jonas.reads("h1", &[]);
    anna.loses("body", "rolls back in");
    assert!(
        stage
            .crm(&["configure", "show", "vip"])
            .contains("cidr_netmask=24")
    );
}

fn overtaken(stage: &Stage<'_>, anna: &Browser, jonas: &Browser) {
    for who in [anna, jonas] {
        who.open("/configuration");
    }
    anna.replace(
        "group web files shop",
        "group web files shop \\\n\tmeta priority=7",
    );
    jonas.replace("resource-stickiness=100", "resource-stickiness=200");
    for who in [anna, jonas] {
        who.reads("#plan", &["Commit", "Configuration diff"]);
        who.press("#plan input[name=confirm]");
    }
    anna.press("#plan .do");
    anna.reads("h1", &["Current configuration: change"]);
    jonas.reads("h1", &["This causes no downtime"]);
    jonas.reads("#plan .diff", &["resource-stickiness=200"]);
    assert!(
        !jonas.text("#plan .diff").contains("priority"),
        "that is anna's"
    );
    jonas.press("#plan .do");
    jonas.reads("h1", &["Current configuration: change"]);
    let now = stage.crm(&["configure", "show"]);
    let both = now.contains("priority=7") && now.contains("resource-stickiness=200");
    assert!(both, "{now}");
}

fn odd_words(stage: &Stage<'_>, anna: &Browser, _: &Browser) {
    let long = "x".repeat(10_000);
    let description = format!("description=\"{}{long}\"", ODD.replace('"', ""));
    stage.crm(&[
        "configure",
        "primitive",
        "odd",
        "ocf:systole:Dummy",
        &description,
    ]);
    let comment = format!("--comment={ODD}");
    stage.crm(&[&comment, "resource", "stop", "odd"]);
    for path in ["/", "/resources/odd", "/timeline", "/configuration"] {
        anna.open(path);
        anna.reads("h1", &[]);
        let broken = anna.run("return document.querySelectorAll('main b').length", vec![]);
        assert_eq!(broken, 0, "{path}");
        let wide = "return document.documentElement.scrollWidth - innerWidth";
        let wide = anna.run(wide, vec![]).as_i64().unwrap();
        assert!(wide <= 0, "{path} is {wide} px too wide");
    }
    anna.open("/configuration");
    anna.reads("#changes", &["<b>x</b>"]);
    stage.crm(&["configure", "delete", "odd"]);
}

fn power_cut(stage: &Stage<'_>, anna: &Browser, _: &Browser) {
    anna.open("/");
    anna.reads("#services", &["vip", "host2"]);
    let cut_us = boot_us();
    stage.lab.crash("host2").unwrap();
    let taken = || {
        stage
            .prober
            .record()
            .first_takeover(cut_us, "host2")
            .is_some()
    };
    stage.cluster.wait("the takeover", 60_000, taken).unwrap();
    let late = anna.loses("#services", "host2");
    assert!(late < Duration::from_secs(2), "the page is {late:?} behind");
    anna.reads("#needs", &["host2"]);
    let silence = stage
        .prober
        .record()
        .longest_gap(cut_us - 100_000, boot_us());
    anna.open("/timeline");
    anna.reads(
        "section.tile",
        &["host2 was lost", "vip was down", "Outage"],
    );
    println!(
        "the page was {late:?} behind; the client saw {:.0} ms",
        silence.ms()
    );
}

/// With one node down, cutting off another loses quorum. The browser on the cut-off host is
/// unreachable.
fn cut_off(stage: &Stage<'_>, anna: &Browser, _: &Browser) {
    anna.open("/nodes/host3/fence");
    anna.reads("#plan", &["lose quorum", "until it is started"]);
    anna.open("/nodes/host3/standby");
    anna.reads("#plan", &["do not power host3 off"]);
    assert!(!anna.text("main").contains("safely"));
    stage.lab.cut("host3").unwrap();
    anna.open("/");
    anna.reads("h1", &["No quorum: "]);
    anna.open("/resources/vip");
    anna.reads("#answer", &["This node has no quorum"]);
    assert!(!anna.text("h1").contains("runs on"));
    let on = "return document.querySelectorAll('#answer .acts a').length";
    assert_eq!(anna.run(on, vec![]), 0, "all buttons must be disabled");
    anna.open("/configuration");
    anna.reads("#plan", &["This node has no quorum"]);
}
