//! Two users who change the configuration in browsers at the same time, and previews of a cluster that is not whole.

use super::browser::Browser;
use super::fixture::{Stage, on_stage};
use super::forms::fill;
use crate::wait::until;

const FLOWS: [fn(&Stage<'_>, &Browser, &Browser); 8] = [
    editor_conflict,
    staged_conflict,
    rollback,
    confirmed_meanwhile,
    ticks,
    ninth_page,
    device_test,
    slow_outcomes,
];

pub(crate) fn all() {
    on_stage(|stage| {
        stage.cluster.load("primitive job ocf:systole:Dummy params passwd=first fake=1 op monitor interval=10s timeout=20s").unwrap();
        let (anna, jonas) = (stage.browser("host1"), stage.browser("host3"));
        for (number, flow) in FLOWS.into_iter().enumerate() {
            println!("flow {number}");
            stage.crm(&["-w", "resource", "cleanup"]);
            flow(stage, &anna, &jonas);
        }
    });
}

fn saved(stage: &Stage<'_>) -> String {
    stage.crm(&["configure", "save", "-"])
}

/// Ticks the warnings of a preview that contains `words`.
fn accept(browser: &Browser, words: &[&str]) {
    browser.reads("#plan:not([aria-busy])", words);
    browser.run(
        "for (const box of document.querySelectorAll('[name=rail]')) box.checked = true",
        vec![],
    );
}

fn editor_conflict(stage: &Stage<'_>, anna: &Browser, _: &Browser) {
    anna.open("/configuration");
    stage.crm(&["-w", "resource", "param", "job", "set", "passwd", "theirs"]);
    stage.crm(&["configure", "property", "batch-limit=7"]);
    anna.replace("******", "mine");
    anna.reads("h1", &["conflicts with another change"]);
    anna.replace(
        "no-quorum-policy=stop",
        "no-quorum-policy=stop migration-limit=3",
    );
    accept(anna, &["has set passwd of job", "migration-limit=3"]);
    anna.leave_by("#plan .do");
    stage.crm(&["--force", "configure", "confirm"]);
    let text = saved(stage);
    assert!(
        ["passwd=mine", "batch-limit=7", "migration-limit=3"]
            .iter()
            .all(|it| text.contains(it)),
        "{text}"
    );
}

fn staged_conflict(stage: &Stage<'_>, anna: &Browser, _: &Browser) {
    stage
        .cluster
        .load("primitive doomed ocf:systole:Dummy")
        .unwrap();
    for id in ["doomed", "job"] {
        anna.open(&format!("/configuration/objects/{id}/edit"));
        fill(anna, &[("parameter.fake", "staged")]);
        anna.reads("#plan:not([aria-busy])", &["fake=staged"]);
        anna.leave_by("#stage");
    }
    stage.crm(&["--force", "configure", "delete", "doomed"]);
    stage.crm(&["-w", "resource", "param", "job", "set", "fake", "theirs"]);
    anna.open("/configuration/staged");
    anna.reads("#plan", &["has deleted doomed", "has set fake of job"]);
    anna.leave_by("ol.members li:first-child button");
    anna.loses("#plan", "doomed");
    accept(anna, &["has set fake of job"]);
    anna.leave_by("#commit");
    stage.crm(&["--force", "configure", "confirm"]);
    assert!(saved(stage).contains("fake=staged") && !saved(stage).contains("doomed"));
}

fn add_unconfirmed(browser: &Browser, id: &str) {
    browser.open("/configuration/new/resource?agent=ocf:systole:Dummy");
    fill(browser, &[("object.id", id)]);
    accept(browser, &[id]);
    browser.leave_by("#commit");
}

fn rollback(stage: &Stage<'_>, anna: &Browser, _: &Browser) {
    add_unconfirmed(anna, "fresh");
    stage
        .cluster
        .load("primitive theirs ocf:systole:Dummy\norder after Optional: fresh theirs")
        .unwrap();
    stage.crm(&["-w", "resource", "start", "theirs"]);
    anna.leave_by("#trial button[value=revert]");
    accept(anna, &["has made after depend on fresh"]);
    anna.leave_by("#plan-form .do");
    anna.loses("body", "rolls back in");
    assert!(saved(stage).contains("primitive theirs") && !saved(stage).contains("fresh"));
}

fn confirmed_meanwhile(stage: &Stage<'_>, anna: &Browser, jonas: &Browser) {
    add_unconfirmed(jonas, "early");
    anna.open("/configuration/objects/job/edit");
    fill(anna, &[("attribute.description", "later")]);
    accept(anna, &["description=later", "awaits confirmation"]);
    anna.press("#trial button[value=keep]");
    anna.loses("body", "rolls back in");
    anna.leave_by("#commit");
    anna.reads("#trial", &["rolls back in"]);
    stage.crm(&["--force", "configure", "confirm"]);
}

fn ticks(_: &Stage<'_>, anna: &Browser, _: &Browser) {
    anna.open("/resources");
    anna.press("input[name=id][value=job]");
    anna.type_in("#search", "early");
    anna.loses("#selection", "job");
    anna.press("input[name=id][value=early]");
    anna.press("button[formaction='/selection/stop']");
    anna.reads("#plan", &["Stop job", "Stop early"]);
}

/// The server refuses a user's ninth event stream.
fn ninth_page(stage: &Stage<'_>, anna: &Browser, _: &Browser) {
    let redirect =
        "EventSource = class extends EventSource { constructor() { super('/api/v1/refused') } }";
    anna.tools(
        "Page.addScriptToEvaluateOnNewDocument",
        serde_json::json!({ "source": format!("if (location.hash) {{ {redirect} }}") }),
    );
    anna.open("/nodes#ninth");
    let since = std::time::Instant::now();
    stage.crm(&["node", "standby", "host2"]);
    anna.reads("#nodes", &["standby"]);
    std::thread::sleep(std::time::Duration::from_secs(6).saturating_sub(since.elapsed()));
    until("a live page", || {
        (anna.run("return document.getElementById('live').dataset.is", vec![]) == "live")
            .then_some(())
    });
    stage.crm(&["-w", "node", "online", "host2"]);
    anna.open("/timeline");
    anna.reads("main", &["host2 (standby=on)"]);
}

/// The only device now fails, and takes longer to fence than a request waits.
fn device_test(stage: &Stage<'_>, anna: &Browser, _: &Browser) {
    let hook = "/run/systole-lab/bin/slow_failure";
    let script = "#!/bin/sh\ncase \"$* $(env)\" in *reboot*|*off*) sleep 12 ;; esac\necho no route to the device >&2; exit 1\n";
    std::fs::write(hook, script).unwrap();
    std::fs::set_permissions(hook, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    stage.crm(&[
        "--force",
        "resource",
        "param",
        "power",
        "set",
        "pcmk_reboot_retries",
        "1",
    ]);
    stage.crm(&["--force", "resource", "param", "power", "set", "hook", hook]);
    anna.open("/configuration/objects/power/edit");
    fill(anna, &[("attribute.description", "rack 7")]);
    anna.reads("#plan:not([aria-busy])", &["rack 7"]);
    // The agent's monitor checks only that the hook can be run.
    let set_mode =
        |mode| std::fs::set_permissions(hook, std::os::unix::fs::PermissionsExt::from_mode(mode));
    set_mode(0o644).unwrap();
    anna.press("#test");
    anna.reads("#effect .verdict.bad", &["power"]);
    set_mode(0o755).unwrap();
    anna.abandon_input();
}

fn slow_outcomes(stage: &Stage<'_>, anna: &Browser, _: &Browser) {
    anna.open("/nodes/host2/fence");
    anna.type_in("input[name=sure]", "host2");
    accept(anna, &["Fence"]);
    anna.leave_by("#plan-form .do");
    anna.reads("#progress", &["crm node fence host2", "has failed"]);

    anna.open("/configuration");
    anna.replace("batch-limit=7", "batch-limit=8");
    accept(anna, &["batch-limit=8"]);
    // The write reaches the daemon's log, and waits for a majority.
    for host in ["host2", "host3"] {
        stage.lab.cut(host).unwrap();
    }
    anna.press("#plan .do");
    until("the response", || {
        (!anna.text("h1").contains("causes no downtime")).then_some(())
    });
    let text = anna.run("return document.getElementById('text').value", vec![]);
    assert!(
        text.as_str().unwrap().contains("batch-limit=8"),
        "{}",
        anna.text("h1")
    );
    assert!(
        ["not known yet", "quorum", "leader"]
            .iter()
            .any(|it| anna.text("h1").contains(it)),
        "{}",
        anna.text("h1")
    );
    anna.abandon_input();
}
