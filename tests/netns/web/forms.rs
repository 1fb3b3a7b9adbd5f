//! Configures an empty cluster with the forms of the web UI. The workflows build on each other.

use std::time::Instant;

use serde_json::json;
use systole_lab::service;

use super::browser::Browser;
use super::fixture::{Stage, on_empty_stage};
use crate::wait::until;

const FLOWS: [(&str, fn(&Stage<'_>, &Browser)); 11] = [
    ("an empty cluster gets a fenced web server", web_server),
    ("a duplicate address is reported", duplicate_address),
    ("an edit keeps the rest and merges", edit),
    ("the forms work without JavaScript", no_script),
    ("a promotable clone is switched over", switchover),
    ("a deletion names its consequences", deletion),
    ("staged edits are one commit", staging),
    ("a staged edit is discarded only on request", discarding),
    ("a double click acts once", double_click),
    ("a search selects what an action stops", bulk_action),
    ("the web server survives a power cut", power_cut),
];

pub(crate) fn all() {
    if let Err(e) = service::check("web") {
        return crate::fixtures::skip(&e.to_string());
    }
    on_empty_stage("wan", |stage| {
        let browser = stage.browser("host1");
        for (name, flow) in FLOWS {
            let begin = Instant::now();
            flow(stage, &browser);
            println!("{name}: {:.1} s", begin.elapsed().as_secs_f64());
        }
    });
}

fn control(key: &str) -> String {
    format!("[name='{key}']:not([type=hidden])")
}

/// Returns the selector of the message beside a field.
fn problem(key: &str) -> String {
    format!("#field--{}-problem", key.replace('.', "--"))
}

/// Replaces the values of fields, as typing or choosing would.
pub(crate) fn fill(browser: &Browser, values: &[(&str, &str)]) {
    let script = "const field = document.querySelector(arguments[0]); field.value = arguments[1];
        field.dispatchEvent(new Event('input', { bubbles: true })); return field.value";
    for (key, value) in values {
        let set = browser.run(script, vec![json!(control(key)), json!(value)]);
        assert_eq!(set, json!(value), "{key}");
    }
}

/// Commits once the preview contains `words`, and confirms the change.
fn commit(browser: &Browser, words: &[&str]) {
    // If the cluster is still executing the previous change, the plan may change before the commit.
    let is_committed = (0..5).any(|_| {
        browser.reads("#plan:not([aria-busy])", words);
        let prepare = "document.getElementById('rejection').replaceChildren();
            for (const box of document.querySelectorAll('[name=rail]')) box.checked = true";
        browser.run(prepare, vec![]);
        browser.press("#commit");
        until("the response to the commit", || {
            let is_rejected = !browser.text("#rejection").is_empty();
            (is_rejected || browser.text("#plan").is_empty()).then_some(!is_rejected)
        })
    });
    assert!(is_committed, "{}", browser.text("#plan"));
    browser.press("#trial button[value=keep]");
    browser.loses("body", "rolls back in");
}

fn show(stage: &Stage<'_>, id: &str) -> String {
    stage.crm(&["configure", "show", id])
}

fn assert_client_is_served(stage: &Stage<'_>) {
    let page = until("the web server", || {
        service::after_fault(stage.lab, "web").ok().flatten()
    });
    assert!(
        page.contains("served through the virtual address"),
        "{page}"
    );
}

fn web_server(stage: &Stage<'_>, anna: &Browser) {
    service::prepare(stage.lab, "web").unwrap();
    let add = |kind: &str| {
        anna.open("/resources");
        anna.leave_by(&format!("a[href='/configuration/new/{kind}']"));
    };
    add("fence-device");
    anna.leave_by("a[href$='fence_hook']");
    anna.reads("#plan", &["fill in these fields", "hook"]);
    anna.type_in(&control("object.id"), "power");
    anna.type_in(
        &control("parameter.hook"),
        "/run/systole-lab/bin/fence_netns",
    );
    anna.type_in(&control("parameter.pcmk_host_check"), "none");
    commit(anna, &["stonith:fence_hook", "pcmk_host_check=none"]);

    add("resource");
    anna.type_in("#agent", "IPaddr2");
    anna.leave_by("#choose .do");
    anna.type_in(&control("object.id"), "vip");
    anna.reads(&problem("parameter.ip"), &["Enter a value"]);
    anna.type_in(&control("parameter.ip"), "10.77.0.100");
    commit(anna, &["ip=10.77.0.100", "op monitor", "Start"]);

    add("group");
    anna.type_in(&control("object.id"), "web");
    anna.type_in(&control("object.members"), "vip");
    commit(anna, &["group web vip"]);

    add("resource");
    anna.leave_by("a[href$='systole%3Aprocess']");
    anna.type_in(&control("object.id"), "nginx");
    anna.type_in(&control("object.group"), "web");
    anna.type_in(&control("parameter.command"), "/usr/sbin/nginx");
    anna.type_in(&control("parameter.args"), "-c /run/systole-lab/nginx.conf");
    commit(anna, &["group web vip nginx", "nginx.conf"]);
    assert_client_is_served(stage);

    anna.open("/configuration/objects");
    anna.leave_by("a[href='/configuration/new/location']");
    fill(
        anna,
        &[("attribute.rsc", "web"), ("attribute.node", "host2")],
    );
    commit(anna, &["location web-on-host2 web 100: host2"]);
    anna.reads("#constraints", &["web-on-host2"]);
}

fn duplicate_address(_: &Stage<'_>, anna: &Browser) {
    anna.open("/configuration/new/resource?agent=IPaddr2");
    fill(
        anna,
        &[("object.id", "vip"), ("parameter.ip", "10.77.0.100")],
    );
    anna.reads(&problem("object.id"), &["already in use"]);
    fill(anna, &[("object.id", "second")]);
    anna.reads("#plan", &["both have the address 10.77.0.100"]);
    assert_eq!(anna.text(&problem("object.id")), "");
    anna.abandon_input();
}

fn edit(stage: &Stage<'_>, anna: &Browser) {
    let job = "primitive job ocf:systole:Dummy \
        params 9: rule #uname eq host3 op_sleep=0 params fake=old password=hunter2";
    stage.cluster.load(job).unwrap();
    // The page follows the resource's start, which can move the link away from a click.
    await_idle(stage);
    anna.open("/resources/job");
    anna.leave_by("a[href='/configuration/objects/job/edit']");
    let html = anna.run("return document.body.outerHTML", vec![]);
    assert!(!html.to_string().contains("hunter2"));
    let description = "say \"a\" 'b'\n  <c> \\";
    fill(
        anna,
        &[
            ("parameter.fake", "mine"),
            ("attribute.description", description),
        ],
    );
    // With such a description, the diff shows the resource as XML.
    let mine = "value=\"mine\"";
    anna.reads("#plan:not([aria-busy])", &[mine]);

    stage.crm(&["resource", "param", "job", "set", "fake", "theirs"]);
    stage.crm(&["resource", "meta", "job", "set", "priority", "7"]);
    anna.press("#commit");
    anna.reads(&problem("parameter.fake"), &["changed this to theirs"]);
    assert!(show(stage, "job").contains("fake=theirs"));
    anna.press(&control("overwrite:parameter.fake"));
    commit(anna, &[mine]);

    let xml = stage.crm(&["configure", "show", "xml", "job"]);
    for kept in ["\"mine\"", "\"host3\"", "\"priority\""] {
        assert!(xml.contains(kept), "{kept}: {xml}");
    }
    let password = stage.crm(&["resource", "param", "job", "show", "password"]);
    assert_eq!(password.trim(), "hunter2");
    anna.open("/configuration/objects/job/edit");
    let shown = "return document.querySelector('textarea').value";
    assert_eq!(anna.run(shown, vec![]), description);
}

fn no_script(stage: &Stage<'_>, anna: &Browser) {
    let disable_scripts = |value: bool| {
        anna.tools(
            "Emulation.setScriptExecutionDisabled",
            json!({ "value": value }),
        );
    };
    let commit = |words: &[&str]| {
        anna.press("#preview");
        anna.reads("#plan", words);
        anna.press("#plan input[name=confirm]");
        anna.press("#commit");
        anna.reads("#properties", &["Cluster properties"]);
    };
    disable_scripts(true);
    anna.open("/configuration/new/colocation");
    anna.type_in(&control("attribute.rsc"), "job");
    anna.type_in(&control("attribute.with-rsc"), "job");
    anna.press("#preview");
    anna.reads(&problem("attribute.with-rsc"), &["only once"]);
    anna.type_in(&control("attribute.with-rsc"), "web");
    await_idle(stage);
    commit(&["colocation job-with-web inf: job web"]);
    anna.open("/configuration/new/order");
    anna.type_in(&control("attribute.first"), "web");
    anna.type_in(&control("attribute.then"), "job");
    await_idle(stage);
    commit(&["order web-before-job"]);
    anna.open("/configuration/properties");
    anna.type_in(&control("property.no-quorum-policy"), "freeze");
    await_idle(stage);
    commit(&["no-quorum-policy=freeze"]);
    disable_scripts(false);
    let all = stage.crm(&["configure", "show"]);
    for added in ["job-with-web", "web-before-job", "no-quorum-policy=freeze"] {
        assert!(all.contains(added), "{all}");
    }
}

/// Runs one of Pacemaker's tools on the first host, and returns its output.
fn run_tool(stage: &Stage<'_>, name: &str, arguments: &[&str]) -> String {
    let program = stage.lab.disk("host1").join("tools").join(name);
    let argv = [&[program.to_str().unwrap()], arguments].concat();
    let output = stage.cluster.run("host1", &argv).unwrap();
    assert_eq!(output.code, 0, "{name}: {}", output.err);
    output.out
}

fn await_idle(stage: &Stage<'_>) {
    run_tool(stage, "crm_resource", &["--wait"]);
}

fn switchover(stage: &Stage<'_>, anna: &Browser) {
    anna.open("/configuration/new/resource?agent=ocf:systole:Stateful");
    fill(
        anna,
        &[("object.id", "db"), ("object.cloning", "promotable")],
    );
    commit(anna, &["clone db-clone db", "promotable=true"]);
    let promoted = || {
        let places = stage.crm(&["resource", "locate", "db-clone"]);
        let line = places.lines().find(|line| line.ends_with(" Promoted"))?;
        stage
            .lab
            .names()
            .into_iter()
            .find(|host| line.contains(host))
    };
    let old = until("a promoted instance", promoted);
    let mut others = stage.lab.names();
    others.retain(|host| *host != old);
    let ban = format!("location never db-clone role=Promoted -inf: {}", others[0]);
    stage.cluster.load(&ban).unwrap();
    await_idle(stage);

    anna.open("/resources/db-clone");
    anna.press("a[href='/resources/db-clone/switchover']");
    anna.reads(
        "#dialog #plan-title",
        &[&others[0], "cannot take effect yet"],
    );
    anna.reads("#dialog .note", &["never"]);
    let disabled =
        "return [...document.querySelectorAll('#dialog :disabled')].map((it) => it.value)";
    assert_eq!(
        anna.run(disabled, vec![]),
        json!([old]),
        "only the current node"
    );
    anna.press(&format!("#dialog input[value={}]", others[1]));
    anna.reads("#dialog #plan", &["Promote", &others[1]]);
    anna.leave_by("#dialog .do");
    until("the switchover", || {
        promoted().filter(|it| *it == others[1])
    });

    // A group cannot move to a node from which a member is banned.
    stage
        .cluster
        .load("location not-here nginx -inf: host3")
        .unwrap();
    anna.open("/resources/web/move?to=host3");
    anna.reads("#plan-title", &["cannot take effect yet"]);
    anna.reads("#plan .note", &["not-here"]);
}

fn deletion(stage: &Stage<'_>, anna: &Browser) {
    anna.open("/configuration/objects");
    anna.leave_by("a[href='/configuration/objects/job/delete']");
    let consequences = ["deletes job, which runs on", "constraint job-with-web"];
    commit(anna, &consequences);
    assert!(!stage.crm(&["configure", "show"]).contains("job"));
}

fn staging(stage: &Stage<'_>, anna: &Browser) {
    for id in ["batch1", "batch2"] {
        anna.open("/configuration/new/resource?agent=ocf:systole:Dummy");
        fill(anna, &[("object.id", id)]);
        anna.reads("#plan:not([aria-busy])", &[id]);
        anna.leave_by("#stage");
    }
    anna.reads("#staged", &["2"]);
    assert!(!stage.crm(&["configure", "show"]).contains("batch"));
    anna.open("/configuration/new/order");
    fill(
        anna,
        &[("attribute.first", "batch1"), ("attribute.then", "batch2")],
    );
    commit(
        anna,
        &[
            "primitive batch1",
            "primitive batch2",
            "order batch1-before-batch2",
        ],
    );
    assert!(show(stage, "batch1-before-batch2").contains("batch1 batch2"));
    assert_eq!(anna.text("#staged"), "");
}

fn discarding(_: &Stage<'_>, anna: &Browser) {
    for id in ["draft1", "draft2", "draft3"] {
        anna.open("/configuration/new/resource?agent=ocf:systole:Dummy");
        fill(anna, &[("object.id", id)]);
        anna.reads("#plan:not([aria-busy])", &[id]);
        anna.leave_by("#stage");
    }
    anna.open("/configuration/staged");
    anna.reads("#plan:not([aria-busy])", &["draft3"]);
    // WebDriver's code for Enter.
    anna.type_in(&control("comment"), "why\u{e007}");
    anna.open("/configuration/staged");
    anna.reads("ol.members", &["draft1", "draft2", "draft3"]);

    // Another tab discards the first edit, while this one still lists it.
    let other_tab = "const button = document.querySelector('button[name=drop]');
        const body = new URLSearchParams(new FormData(button.form, button));
        return fetch(button.form.action, { method: 'POST', body }).then((it) => it.status)";
    assert_eq!(anna.run(other_tab, vec![]), 200);
    anna.leave_by("ol.members li:nth-child(2) button");
    anna.reads("ol.members", &["draft3"]);
    anna.loses("ol.members", "draft2");
    anna.leave_by("button[name=drop]");
}

fn double_click(stage: &Stage<'_>, anna: &Browser) {
    let changes = || stage.crm(&["cib", "log", "-n", "500"]).lines().count();
    await_idle(stage);
    let before = changes();
    stage.crm(&["resource", "restart", "batch2"]);
    let per_restart = changes() - before;
    assert!(per_restart > 0);
    await_idle(stage);
    anna.open("/resources/batch2/restart");
    anna.reads("#plan", &["batch2"]);
    let twice = "const form = document.querySelector('button.do').form;
        for (const box of form.querySelectorAll('[name=rail]')) box.checked = true;
        const body = new URLSearchParams(new FormData(form));
        const send = () => fetch(form.action, { method: 'POST', body }).then((it) => it.status);
        return Promise.all([send(), send()])";
    assert_eq!(anna.run(twice, vec![]), json!([200, 200]));
    await_idle(stage);
    assert_eq!(changes(), before + 2 * per_restart);
}

fn bulk_action(stage: &Stage<'_>, anna: &Browser) {
    await_idle(stage);
    anna.open("/resources?sort=-name");
    anna.type_in("#search", "10.77.0.100");
    anna.loses("#selection", "batch1");
    anna.reads("#selection", &["vip"]);
    fill(anna, &[("q", "BATCH")]);
    anna.loses("#selection", "vip");
    anna.reads("#selection tbody tr", &["batch2"]);
    anna.press("#select-all");
    anna.press("button[formaction='/selection/stop']");
    anna.reads("#plan", &["Stop batch1", "Stop batch2"]);
    let accept = "for (const box of document.querySelectorAll('[name=rail]')) box.checked = true";
    anna.run(accept, vec![]);
    anna.leave_by("button.do");
    for (id, is_stopped) in [("batch1", true), ("batch2", true), ("web", false)] {
        assert_eq!(show(stage, id).contains("Stopped"), is_stopped, "{id}");
    }
}

fn power_cut(stage: &Stage<'_>, _: &Browser) {
    await_idle(stage);
    assert_eq!(stage.active(), "host2");
    stage.lab.crash("host2").unwrap();
    assert_client_is_served(stage);
    let arguments = ["--history", "host2", "--output-as=xml"];
    let history = run_tool(stage, "stonith_admin", &arguments);
    assert!(history.contains("status=\"success\""), "{history}");
}
