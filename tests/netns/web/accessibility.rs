//! Accessibility of the web UI: keyboard-only use, use without JavaScript, and an axe-core audit.
//! axe-core is an npm package and not part of the project:
//!
//! ```text
//! npm install --prefix /tmp/axe axe-core
//! SYSTOLE_AXE=/tmp/axe/node_modules/axe-core/axe.min.js cargo test --test netns -- web::access
//! ```

use serde_json::{Value, json};

use super::browser::{Browser, ENTER, ESCAPE, TAB};
use super::fixture::{Stage, on_stage};

const AXE: &str = "SYSTOLE_AXE";
const VIEWS: [&str; 19] = [
    "/",
    "/resources",
    "/resources/vip",
    "/resources/web",
    "/resources/vip/move",
    "/resources/web/restart",
    "/nodes",
    "/nodes/host2",
    "/nodes/host2/fence",
    "/timeline",
    "/configuration",
    "/configuration/changes/2",
    "/configuration/objects",
    "/configuration/new/resource",
    "/configuration/new/resource?agent=IPaddr2&filled=yes",
    "/configuration/objects/web/edit",
    "/configuration/objects/vip/delete",
    "/what-if",
    "/resources/nothing",
];

pub(crate) fn all() {
    on_stage(|stage| {
        let browser = stage.browser("host1");
        keys(&browser);
        editor(&browser);
        no_script(stage, &browser);
        judged(&browser);
    });
}

/// Moves a service and clears the move, using only the keyboard.
fn keys(anna: &Browser) {
    anna.open("/resources");
    anna.tab_to("a[href='/resources/web']");
    anna.key(ENTER);
    anna.reads("h1", &["web", "runs on"]);
    anna.tab_to("a[href='/resources/web/move']");
    anna.key(ENTER);
    anna.reads("#dialog #plan", &["crm resource move web"]);
    anna.tab_to("#dialog .do");
    anna.key(ENTER);
    anna.reads("#moves", &["Moved to"]);
    anna.tab_to("a[href='/resources/web/clear']");
    anna.key(ENTER);
    anna.reads("#dialog #plan", &["crm resource clear web"]);
    anna.tab_to("#dialog .do");
    anna.key(ENTER);
    anna.reads("#moves", &["None."]);
}

/// The editor uses Tab for completion, but is not a keyboard trap.
fn editor(anna: &Browser) {
    anna.open("/configuration");
    anna.tab_to("#text");
    anna.key(TAB);
    let focus = "return document.activeElement.id";
    assert_eq!(anna.run(focus, vec![]), "text", "Tab completes");
    anna.key(ESCAPE);
    anna.key(TAB);
    assert_ne!(anna.run(focus, vec![]), "text", "Escape, then Tab leaves");
}

/// The same forms work as plain HTML submissions.
fn no_script(stage: &Stage<'_>, anna: &Browser) {
    let script = |off: bool| {
        anna.tools(
            "Emulation.setScriptExecutionDisabled",
            json!({ "value": off }),
        );
    };
    script(true);
    anna.open("/resources/web");
    anna.press("a[href='/resources/web/move']");
    anna.reads("#plan", &["crm resource move web"]);
    anna.press("#plan-form .do");
    anna.reads("#moves", &["Moved to"]);
    anna.press("a[href='/resources/web/clear']");
    anna.press("#plan-form .do");
    anna.reads("#moves", &["None."]);
    anna.open("/configuration");
    anna.type_in("#text", "\nproperty cluster-delay=61s\n");
    anna.press("#plan button.no-script");
    anna.reads("#plan", &["cluster-delay=61s"]);
    anna.press("#plan input[name=confirm]");
    anna.press("#plan .do");
    anna.reads("h1", &["Current configuration: change"]);
    assert!(
        stage
            .crm(&["configure", "show"])
            .contains("cluster-delay=61s")
    );
    script(false);
}

/// Runs axe-core on each view in light and dark mode, at desktop and phone width.
fn judged(anna: &Browser) {
    let Some(file) = std::env::var_os(AXE) else {
        return crate::fixtures::skip(&format!("axe-core: {AXE} is not set"));
    };
    let axe = std::fs::read_to_string(&file).unwrap();
    let judge = "return axe.run(document, { runOnly: ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa'] }).then((found) =>
            found.violations.flatMap((one) => one.nodes.map((node) => `${one.id} ${node.target}: ${node.failureSummary}`)))";
    let mut all = Vec::new();
    for path in VIEWS {
        for (width, scheme) in [
            (1400, "light"),
            (1400, "dark"),
            (360, "light"),
            (360, "dark"),
        ] {
            anna.looks(width, 900, scheme);
            anna.open(path);
            anna.reads("h1", &[]);
            anna.run(&axe, vec![]);
            let found = anna.run(judge, vec![]);
            let found = found.as_array().unwrap().iter().filter_map(Value::as_str);
            all.extend(found.map(|it| format!("{path} {width} {scheme}: {it}")));
        }
    }
    assert!(all.is_empty(), "{}", all.join("\n"));
    println!(
        "axe-core found no violations in {} views, each in four variants",
        VIEWS.len()
    );
}
