//! Tests that render views from a CIB, without a daemon.

use std::path::Path;
use std::sync::Arc;

use axum::http::StatusCode;

use super::components::{message_with_commands, node_link, percent_encode, render_hint};
use super::overview::choose_headline;
use super::snapshot::PageContext;
use super::{View, failure_page};
use crate::cib::Cib;
use crate::daemon::DaemonSnapshot;
use crate::i18n::Locale;
use crate::remote_access::parse::percent_decode;
use crate::rpc::{Caller, ClusterStatus, MetricsResponse, UserCredential};
use crate::xml::Limits;
use systole_admin::access::connect_impersonating;
use systole_admin::analysis::dashboard::ClusterDashboard;
use systole_admin::analysis::forecast::drill_each_node;

/// A hostile name, with markup and a bidirectional override.
const HOSTILE_NAME: &str = "<b>\"'&amp;\u{202e}gnp";

fn op(rsc: &str, task: &str, rc: i32) -> String {
    format!(
        r#"<lrm_resource id="{rsc}" class="ocf" provider="systole" type="Dummy"><lrm_rsc_op id="{rsc}_last_0"
        operation_key="{rsc}_{task}_0" operation="{task}" call-id="3" rc-code="{rc}" op-status="0" interval="0"
        exec-time="7" last-rc-change="1000" transition-key="1:1:0:x" transition-magic="0:{rc};1:1:0:x"
        exit-reason="&lt;script&gt;alert(1)&lt;/script&gt; {odd}"/></lrm_resource>"#,
        odd = HOSTILE_NAME
            .replace("&amp;", "&amp;amp;")
            .replace('<', "&lt;")
            .replace('"', "&quot;")
    )
}

/// Returns a CIB with two nodes; `web` runs on the first.
fn cib(history: &str) -> Cib {
    let state = |id: u8, lrm: &str| {
        format!(
            r#"<node_state id="{id}" uname="h{id}" in_ccm="true" crmd="online" join="member" expected="member">
            <lrm id="{id}"><lrm_resources>{lrm}</lrm_resources></lrm></node_state>"#
        )
    };
    let text = format!(
        r#"<cib validate-with="pacemaker-4.0" have-quorum="1" epoch="7" admin_epoch="0" num_updates="0"><configuration><crm_config>
        <cluster_property_set id="o"><nvpair id="o1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
        <nodes><node id="1" uname="h1"/><node id="2" uname="h2"/></nodes><resources><primitive id="web" class="ocf"
        provider="systole" type="Dummy"><instance_attributes id="p"><nvpair id="p1" name="password" value="opensesame"/>
        </instance_attributes></primitive></resources><constraints/></configuration><status>{}{}</status></cib>"#,
        state(1, history),
        state(2, "")
    );
    Cib::parse(&text, &Limits::STORED).expect("well-formed XML")
}

fn page_context(history: &str, quorate: bool) -> PageContext {
    context_of(cib(history), quorate)
}

fn context_of(cib: Cib, quorate: bool) -> PageContext {
    let status = ClusterStatus {
        quorate,
        name: HOSTILE_NAME.into(),
        ..ClusterStatus::default()
    };
    let forecast = drill_each_node(&cib, None).expect("the drill succeeds");
    let metrics = MetricsResponse::default();
    let snapshot = DaemonSnapshot {
        status,
        metrics,
        cib,
    };
    // No daemon listens on this socket.
    let socket = Path::new("/nonexistent/socket");
    let caller = Caller::lookup(0, None, "haclient");
    let connect = Arc::new(|| connect_impersonating(socket.to_owned(), UserCredential::User(0)));
    PageContext::new(snapshot, Some(Arc::new(forecast)), socket, caller, connect)
}

#[test]
fn headline_reports_the_most_severe_condition() {
    for (history, quorate, expected, down) in [
        (
            op("web", "start", 0),
            true,
            "web is running. The cluster tolerates any single node failure.",
            0,
        ),
        (op("web", "stop", 0), true, "web is not running.", 1),
        (
            op("web", "start", 0),
            false,
            "No quorum: h1 cannot reach a majority of the voters.",
            1,
        ),
    ] {
        let context = page_context(&history, quorate);
        let headline = choose_headline(
            Locale::En,
            &context.dashboard,
            quorate,
            "h1",
            context.forecast.as_deref(),
        );
        assert_eq!(
            (headline.sentence.as_str(), headline.down),
            (expected, down),
            "{headline:?}"
        );
        assert_eq!(headline.style.is_alert, down > 0);
    }
    let empty = ClusterDashboard::build(&Cib::empty(), None);
    let headline = choose_headline(Locale::En, &empty, true, "h1", None);
    assert_eq!(
        headline.sentence,
        "This cluster is new: no resources are configured yet."
    );
}

#[test]
fn views_render_and_escape_user_text() {
    for view in [View::Overview, View::Resources, View::Nodes, View::WhatIf] {
        let mut context = page_context(&op("web", "start", 1), true);
        let content = view.render(&mut context).expect("a view");
        let html = content.body.into_string();
        assert!(html.contains("<h1"), "{view:?}: {html}");
        assert!(
            !html.contains("<script") && !html.contains("<b>"),
            "{view:?}: {html}"
        );
        assert!(!html.contains("opensesame"), "{view:?}");
    }
    let html = node_link(HOSTILE_NAME).into_string();
    let link = "/nodes/%3Cb%3E%22%27%26amp%3B%E2%80%AEgnp";
    assert!(html.contains(link) && html.contains("&lt;b&gt;"), "{html}");
}

#[test]
fn unknown_resource_gives_the_same_error_as_crm() {
    let mut context = page_context("", true);
    let Err(failure) = View::Resource("wbe".into()).render(&mut context) else {
        panic!("a nonexistent resource was rendered");
    };
    let (status, content) = failure_page(&failure);
    assert_eq!(status, StatusCode::NOT_FOUND);
    let html = content.body.into_string();
    assert!(
        html.contains("There is no resource &quot;wbe&quot;."),
        "{html}"
    );
    assert!(html.contains("did you mean &quot;web&quot;?"), "{html}");
}

#[test]
fn commands_are_rendered_as_code() {
    let html =
        message_with_commands("It failed. `crm resource cleanup web` ends that; a ` alone is one.")
            .into_string();
    assert!(
        html.contains("<code class=\"cmd\">crm resource cleanup web</code> ends that"),
        "{html}"
    );
    assert!(html.ends_with("` alone is one."), "{html}");
    let html = render_hint("crm explain web, then crm resource cleanup web").into_string();
    let both = "<code class=\"cmd\">crm explain web</code>, then <code class=\"cmd\">crm resource cleanup web</code>";
    assert_eq!(html, both);
}

#[test]
fn every_name_round_trips_through_a_url() {
    for name in [
        HOSTILE_NAME,
        "a/b",
        ".",
        "..",
        "%41",
        "plan",
        "\u{e4}\u{1f600}",
    ] {
        let path = format!("/resources/{}", percent_encode(name));
        assert_eq!(
            View::from_path(&path),
            View::Resource(name.to_owned()),
            "{path}"
        );
        assert_eq!(percent_decode(&percent_encode(name)).as_deref(), Some(name));
    }
    for path in [
        "/resources/%zz",
        "/resources/%ff",
        "/resources/a%4",
        "/more",
    ] {
        assert_eq!(View::from_path(path), View::NotFound, "{path}");
    }
}

fn context_with(change: impl FnOnce(String) -> String, quorate: bool) -> PageContext {
    let text = change(cib(&op("web", "start", 0)).root().to_string());
    context_of(Cib::parse(&text, &Limits::STORED).unwrap(), quorate)
}

#[test]
fn a_service_in_maintenance_counts_as_running() {
    let maintenance = r#"<nvpair id="m" name="maintenance-mode" value="true"/><nvpair id="o1""#;
    let mut context = context_with(|it| it.replace(r#"<nvpair id="o1""#, maintenance), true);
    let html = View::Overview
        .render(&mut context)
        .unwrap()
        .body
        .into_string();
    assert!(
        html.contains("1 running") && !html.contains("on purpose"),
        "{html}"
    );
}

#[test]
fn the_headline_gives_no_other_service_as_the_reason() {
    let failure = r#"<transient_attributes id="1"><instance_attributes id="s"><nvpair id="f" name="fail-count-web#monitor_1000" value="1"/></instance_attributes></transient_attributes><lrm id="1">"#;
    let down = r#"<primitive id="db" class="ocf" provider="systole" type="Dummy"/></resources>"#;
    let context = context_with(
        |it| {
            it.replace(r#"<lrm id="1">"#, failure)
                .replace("</resources>", down)
        },
        true,
    );
    let headline = choose_headline(Locale::En, &context.dashboard, true, "h1", None);
    assert!(
        headline.sentence.starts_with("db is not running")
            && !format!("{:?}", headline.reason).contains("web"),
        "{headline:?}"
    );
}

#[test]
fn a_role_that_cannot_read_the_status_is_promised_nothing() {
    let context = context_with(|it| it, true);
    let mut readable = context.cib().root().clone();
    readable.retain_children(|it| !it.is("status"));
    let Ok(super::PageResponse::Page(_, page)) =
        super::restricted::render_view(&context, &Cib::new(readable), &View::Overview)
    else {
        panic!("no page");
    };
    assert_eq!(page.title, Locale::En.states_are_hidden());
}

#[test]
fn names_keep_their_case() {
    assert_eq!(
        super::layout::to_headline("web cannot start"),
        "web cannot start."
    );
    assert_eq!(
        super::layout::to_headline("there is no web"),
        "There is no web."
    );
}
