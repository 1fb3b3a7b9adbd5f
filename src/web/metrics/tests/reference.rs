//! Generates `docs/reference/metrics.md` from the exporter's output for a cluster that has one of
//! everything. `SNAPSHOTS=overwrite` rewrites the page.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;
use systole_admin::analysis::forecast::WorstCase;
use systole_admin::analysis::problem_record::{ProblemKind, RecordedProblem};
use systole_protocol::raft::{Member, MemberRole};
use systole_protocol::sbd::Health;

use crate::cib::Cib;
use crate::clock::Mono;
use crate::counts::{self, MetricFamily, MetricKind};
use crate::daemon::DaemonSnapshot;
use crate::metrics::{Metrics, observation};
use crate::outages::LastHeard;
use crate::process::Usage;
use crate::rpc::{
    CertificateSummary, ClusterStatus, MetricsResponse, MetricsSettings, PathState, PathStatus,
    Paths,
};
use crate::terms::NodeId;
use crate::xml::{Limits, parse};

use page::{Page, code, code_list, prose};

use systole_test_support::page;

const CIB: &str = "<cib validate-with='pacemaker-4.0' admin_epoch='0' epoch='1' num_updates='1'
    have-quorum='1' dc-uuid='1'><configuration><crm_config/>
    <nodes><node id='1' uname='n1'><instance_attributes id='a'>
      <nvpair id='a1' name='site' value='east'/></instance_attributes></node></nodes>
    <resources>
      <primitive id='lb' class='ocf' provider='systole' type='VirtualServer'>
        <instance_attributes id='i'><nvpair id='i1' name='address' value='192.0.2.100 80'/>
        <nvpair id='i2' name='config' value='real_server 10.0.0.1 80 { TCP_CHECK { } }'/>
        </instance_attributes></primitive>
      <primitive id='gw' class='ocf' provider='systole' type='vrrp'/>
      <clone id='db'><meta_attributes id='m'><nvpair id='m1' name='promotable' value='true'/></meta_attributes>
        <primitive id='pg' class='ocf' provider='systole' type='postgresql'/></clone>
      <primitive id='power' class='stonith' type='fence_hook'/></resources>
    <constraints><rsc_location id='l' rsc='lb' node='n1' score='100'/></constraints></configuration>
    <status><node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member'
      expected='member'><transient_attributes id='1'><instance_attributes id='t'>
      <nvpair id='t1' name='#replica-pg'
        value='{\"role\":\"synchronous\",\"detail\":\"\",\"lag_bytes\":0,\"pending_restart\":false}'/>
      </instance_attributes></transient_attributes><lrm id='1'><lrm_resources>
      <lrm_resource id='pg' class='ocf' provider='systole' type='postgresql'>
        <lrm_rsc_op id='pg_last_0' operation='start' call-id='2' rc-code='0' op-status='0'
          interval='0' transition-key='1:1:0:00000000-0000-0000-0000-000000000000'/></lrm_resource>
      <lrm_resource id='lb' class='ocf' provider='systole' type='VirtualServer'>
        <lrm_rsc_op id='lb_last_0' operation='start' call-id='1' rc-code='0' op-status='0'
          interval='0'/></lrm_resource></lrm_resources></lrm></node_state></status></cib>";

fn status() -> ClusterStatus {
    let (me, address) = (NodeId(1), ([192, 0, 2, 1], 5405).into());
    let member = |id, name: &str| Member {
        id,
        name: name.into(),
        addresses: vec![address],
        role: MemberRole::Voter,
        key: String::new(),
    };
    ClusterStatus {
        me,
        members: vec![member(me, "n1"), member(NodeId(2), "n2")],
        links: vec![PathStatus {
            node: NodeId(2),
            local: None,
            remote: address,
            state: PathState::Up,
            used: true,
            for_ms: 0,
            round_trip_us: Some(1),
            error: None,
        }],
        certificates: vec![CertificateSummary {
            node: me,
            generation: 1,
            until_s: 0,
            outdated: false,
        }],
        more: serde_json::from_value(serde_json::json!({"watchdog": {"timeout_ms": 5000}}))
            .expect("a valid status"),
        ..ClusterStatus::default()
    }
}

/// Returns the help text of a gauge that only a running daemon or DRBD can produce: the string
/// literal that follows its name in `source`.
fn help_in(source: &str, name: &str) -> String {
    let rest = source.split_once(&format!("\"{name}\","));
    let help = rest.and_then(|(_, rest)| rest.split('"').nth(1));
    let help = help.unwrap_or_else(|| panic!("no help text for {name}"));
    help.replace("\\\n", "")
}

/// Returns the metrics that the daemon sends. `metrics.rs` in the test suite checks the page
/// against a real daemon.
fn daemon_families() -> Vec<MetricFamily> {
    counts::FENCING_TIME.observe_duration(["n1"], Duration::ZERO);
    counts::ACTIONS.observe_duration(["ocf:systole:Dummy", "start"], Duration::ZERO);
    counts::ADDRESS_MOVES.add(["lb"]);
    let mut families = counts::read();
    let source = include_str!("../../../daemon/service/metrics.rs");
    let gauge = |name| MetricFamily::gauge(name, &help_in(source, name));
    families.push(gauge("systole_lease_seconds").with(&[], 0.0));
    families.push(gauge("systole_queue_length").with(&[("queue", "")], 0.0));
    let usage = Usage {
        open_files: Some(0),
        ..Usage::default()
    };
    families.extend(Usage::families([("daemon", Some(usage))]));
    families
}

fn sbd_families(missing_disk: std::path::PathBuf) -> Vec<MetricFamily> {
    let mut families = Health::new(vec![missing_disk]).families();
    // Add a sample to each family, so that the page lists its labels. Without a readable disk, the
    // families may have no samples of their own.
    for (family, label) in families.iter_mut().zip(["status", "type"]) {
        family.add(&[("device", ""), (label, "")], 0.0);
    }
    families
}

/// Returns the DRBD metrics, with the labels of the output that the DRBD unit test expects.
fn drbd_families() -> Vec<MetricFamily> {
    let family = |line: &str| {
        let (name, labels) = line.split_once('{').expect("a sample with labels");
        let labels = labels.split(',').filter_map(|label| label.split_once('='));
        let suffix = name.trim_start_matches("ha_cluster_drbd_");
        let help = help_in(include_str!("../../drbd.rs"), suffix);
        MetricFamily::gauge(name, &help).with(&labels.collect::<Vec<_>>(), 0.0)
    };
    let lines = include_str!("../../drbd/exporter.txt").lines();
    lines.map(family).collect()
}

fn row(family: &MetricFamily) -> [String; 4] {
    assert!(
        !family.samples.is_empty(),
        "{} has no sample, so its labels are unknown: extend this test's cluster",
        family.name
    );
    let labels = family.samples.iter().flat_map(|sample| &sample.labels);
    let labels: BTreeSet<&str> = labels.map(|(name, _)| name.as_str()).collect();
    let (kind, suffix) = match family.kind {
        MetricKind::Gauge => ("gauge", ""),
        MetricKind::Counter => ("counter", "_total"),
        MetricKind::Histogram => ("histogram", ""),
    };
    let name = code(&format!("{}{suffix}", family.name));
    [name, kind.into(), code_list(labels), prose(&family.help)]
}

#[tokio::test]
async fn metrics_page_is_current() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let problem = RecordedProblem::new(ProblemKind::ServiceDown, "resource gw", "", "", 0);
    let problems = format!(
        "<problems><problem id='p' record='{}'/></problems></status>",
        json!(problem)
    );
    let text = CIB.replace("</status>", &problems);
    let cib = Cib::new(parse(text.as_bytes(), &Limits::CIB).expect("well-formed XML"));
    let mut metrics = Metrics::new(&Paths::from_dir_or_env(Some(dir.path())));
    let found = observation(Mono::now(), &cib, false);
    metrics.outages.observe(&found, &LastHeard::new());
    let worst_case = WorstCase {
        survives: true,
        away_ms: None,
    };
    metrics
        .forecast
        .store_result([("lb".to_owned(), worst_case)].into());
    metrics.findings = Some([0; 3]);
    let daemon_metrics = MetricsResponse {
        changed_s: Some(0),
        families: daemon_families(),
        ..MetricsResponse::default()
    };
    let snapshot = DaemonSnapshot {
        status: status(),
        metrics: daemon_metrics,
        cib,
    };
    let settings = MetricsSettings::default();
    let mut families = metrics
        .build_families(snapshot, Mono::now(), &settings)
        .await;
    families.extend(
        metrics
            .cib_metrics
            .expect("the CIB metrics were computed")
            .rendered
            .families,
    );
    families.extend(sbd_families(dir.path().join("disk")));
    families.extend(drbd_families());
    let mut rows: Vec<_> = families.iter().map(row).collect();
    rows.sort();
    rows.dedup();

    let mut page = Page::new(
        "Metrics reference",
        "All metrics that `systole web` exports at `/metrics`. See \
         [Monitor with Prometheus](../metrics.md) for the setup. Watchdog, SBD and DRBD metrics \
         appear only if the [node settings](settings.md) enable them.",
    );
    let (own, compatible): (Vec<_>, Vec<_>) = rows
        .into_iter()
        .partition(|row| row[0].starts_with("`systole_"));
    for (title, rows) in [
        ("Systole's own metrics", own),
        ("Metrics compatible with ha_cluster_exporter", compatible),
    ] {
        page.block(&format!("## {title}"));
        page.table(["Name", "Type", "Labels", "Description"], &rows);
    }
    page.check("metrics.md");
}
