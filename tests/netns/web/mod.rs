//! Tests the web UI in a real browser against three real daemons: what an operator sees and does
//! during an incident, and how the cluster responds. Hosts are network namespaces, and on each
//! `systole web` serves a local browser.
//!
//! ```text
//! cargo test --test netns -- web::                            all flows
//! SYSTOLE_SHOTS=DIR cargo test --test netns -- screenshots    light, dark, desktop, phone
//! ```

use crate::runner::{Test, Tier};

mod accessibility;
mod browser;
mod clusters;
mod fixture;
mod flows;
mod forms;
mod remote_clients;
mod screenshots;
mod two_users;

const FLOWS: [crate::Scenario; 7] = [
    ("web::flows::changes", flows::changes),
    ("web::flows::failures", flows::failures),
    ("web::forms", forms::all),
    ("web::two_users", two_users::all),
    ("web::remote_clients", remote_clients::visit),
    ("web::accessibility", accessibility::all),
    ("web::clusters", clusters::two),
];

const SCREENSHOTS: [crate::Scenario; 2] = [
    ("web::screenshots", screenshots::take),
    ("web::screenshots::forms", screenshots::take_forms),
];

pub(crate) fn tests() -> Vec<Test> {
    let in_browser = |scenario| Test {
        paths: "/usr/bin/chromium /usr/bin/chromedriver",
        // Chromium takes every processor.
        runs_alone: true,
        ..Test::new(scenario)
    };
    let screenshots = SCREENSHOTS.map(|it| Test {
        tier: Tier::Manual(screenshots::FOLDER),
        ..in_browser(it)
    });
    let flows = FLOWS.into_iter().map(in_browser);
    flows.chain(screenshots).collect()
}
