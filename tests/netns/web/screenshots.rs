//! Screenshots of the views, for manual review.

use std::path::PathBuf;

use super::browser::Browser;
use super::fixture::{Stage, on_stage, on_stage_in};
use super::forms::fill;

/// Environment variable that names the output directory.
pub(crate) const FOLDER: &str = "SYSTOLE_SHOTS";

/// Light and dark mode, at desktop and phone width.
const MODES: [(&str, u32, &str); 4] = [
    ("wide-light", 1400, "light"),
    ("wide-dark", 1400, "dark"),
    ("phone-light", 360, "light"),
    ("phone-dark", 360, "dark"),
];

pub(crate) fn take() {
    // Use the usual timing profile, so that outages look realistic.
    on_stage_in("normal", |stage| {
        let browser = stage.browser("host1");
        browser.open("/");
        browser.reads("h1", &["All 2 services are running"]);
        let views = [
            ("overview", "/"),
            ("resources", "/resources"),
            ("resource", "/resources/vip"),
            ("move", "/resources/vip/move"),
            ("restart", "/resources/web/restart"),
            ("node", "/nodes/host2"),
            ("fence", "/nodes/host2/fence"),
            ("configuration", "/configuration"),
            ("change", "/configuration/changes/4"),
        ];
        for (name, path) in views {
            shoot(&browser, name, path, |_| {});
        }
        shoot(&browser, "dialog", "/resources/vip", |browser| {
            browser.press("a[href='/resources/vip/move']");
            browser.reads("#dialog #plan", &["crm resource move"]);
        });
        shoot(&browser, "plan", "/configuration", |browser| {
            browser.replace("cidr_netmask=24", "cidr_netmask=25");
            browser.replace("group web files shop", "");
            browser.reads("#plan", &["Configuration diff"]);
        });
        shoot(&browser, "error", "/configuration", |browser| {
            browser.replace("group web files shop", "group web files shpo");
            browser.reads("#plan", &["Error to fix"]);
        });
        on_trial(&browser);
        after_a_loss(stage, &browser);
        for tongue in ["de", "zh-Hans"] {
            browser.open(&format!("/language?speak={tongue}&back=/"));
            for (name, path) in views.into_iter().chain([("timeline", "/timeline")]) {
                shoot(&browser, &format!("{tongue}-{name}"), path, |_| {});
            }
        }
    });
}

/// Takes screenshots of the forms for configuration objects.
pub(crate) fn take_forms() {
    on_stage(|stage| {
        let database = "primitive db ocf:systole:Stateful\nclone db-clone db meta promotable=true\n\
            order vip-before-web Mandatory: vip web";
        stage.cluster.load(database).unwrap();
        let browser = stage.browser("host1");
        for (name, path) in [
            ("objects", "/configuration/objects"),
            ("agents", "/configuration/new/resource"),
            (
                "fence-device",
                "/configuration/new/fence-device?agent=fence_ipmilan",
            ),
            ("group", "/configuration/objects/web/edit"),
            ("colocation", "/configuration/new/colocation"),
            ("properties", "/configuration/properties"),
            ("delete", "/configuration/objects/vip/delete"),
            ("switchover", "/resources/db-clone/switchover"),
        ] {
            shoot(&browser, &format!("form-{name}"), path, |_| {});
        }
        let path = "/configuration/new/resource?agent=IPaddr2";
        shoot(&browser, "form-resource", path, |browser| {
            fill(
                browser,
                &[("object.id", "mail-ip"), ("parameter.ip", "10.77.0.101")],
            );
            browser.reads("#plan", &["Configuration diff"]);
        });
        browser.open("/language?speak=de&back=/");
        shoot(&browser, "form-errors-de", path, |browser| {
            fill(
                browser,
                &[("object.id", "vip"), ("action.stop.timeout", "bald")],
            );
            browser.reads("#plan", &["korrigieren"]);
        });
    });
}

fn on_trial(browser: &Browser) {
    browser.open("/configuration");
    browser.replace("cidr_netmask=24", "cidr_netmask=25");
    browser.reads("#plan", &["Configuration diff"]);
    browser.type_in("#plan input[name=comment]", "a smaller network");
    browser.leave_by("#plan .do");
    browser.reads("#trial", &["a smaller network"]);
    shoot(browser, "trial", "/", |_| {});
    browser.press("#trial button[value=revert]");
    browser.loses("body", "a smaller network returns");
}

fn after_a_loss(stage: &Stage<'_>, browser: &Browser) {
    let old = stage.active();
    let lost = if old == "host1" { "host3" } else { &old };
    stage.lab.crash(lost).unwrap();
    browser.open("/");
    browser.reads("#needs", &[lost]);
    browser.reads("h1", &["All 2 services are running"]);
    shoot(browser, "lost", "/", |_| {});
    shoot(browser, "timeline", "/timeline", |_| {});
    let lost = format!("/nodes/{lost}");
    shoot(browser, "lost-node", &lost, |_| {});
}

/// Takes screenshots of a view in all modes.
fn shoot(browser: &Browser, name: &str, path: &str, act: impl Fn(&Browser)) {
    let folder = PathBuf::from(std::env::var_os(FOLDER).unwrap());
    for (mode, width, scheme) in MODES {
        let size = |height: i64| browser.looks(width, height, scheme);
        size(if width < 600 { 740 } else { 900 });
        browser.open(path);
        browser.reads("h1", &[]);
        act(browser);
        let height = "return Math.max(innerHeight, document.documentElement.scrollHeight)";
        let height = browser.run(height, vec![]).as_i64().unwrap();
        size(height.min(2600));
        std::thread::sleep(std::time::Duration::from_millis(150));
        std::fs::write(folder.join(format!("{name}.{mode}.png")), browser.picture()).unwrap();
        browser.abandon_input();
    }
}
