//! Refuses a live upgrade while a member runs a release before the last one.

use std::os::unix::net::UnixStream;
use std::time::Duration;

use futures_util::future::join_all;

use crate::files;
use crate::raft::{Raft, refuse_earlier_release};
use crate::rpc::{
    self, AdminCall, AdminRequest, AdminResponse, HealthReportRequest, NodeHealthReport, PROTOCOL,
    Paths, Peers,
};

/// Holds the protocol number of the release that last ran on the data directory.
const PROTOCOL_FILE: &str = "protocol";
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);
/// The running daemon asks the members in turn, and waits 5 s for each that is down.
const REPORTS_TIMEOUT: Duration = Duration::from_secs(20);
/// A member that does not respond within this time counts as down.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);

fn check_reports(reports: &[NodeHealthReport]) -> Result<(), String> {
    let too_old = reports.iter().filter(|it| it.is_too_old());
    refuse_earlier_release(&Vec::from_iter(too_old.map(|it| it.name.clone())))
}

/// Fails if this release could not take the place of the daemon that is running, if any.
pub(crate) fn check_running_daemon(paths: &Paths) -> Result<(), String> {
    let call =
        |request: AdminRequest, limit| rpc::call_blocking(&paths.socket, &request, limit).ok();
    let status = UnixStream::connect(&paths.socket).ok();
    let Some(AdminResponse::Status(status)) =
        status.and_then(|_| call(AdminRequest::Status, STATUS_TIMEOUT))
    else {
        return Ok(());
    };
    // This node has passed the check before.
    if status.more.protocol == PROTOCOL {
        return Ok(());
    }
    check_reports(&[NodeHealthReport {
        name: "this node".into(),
        version: status.more.version.clone(),
        protocol: status.more.protocol,
        ..NodeHealthReport::default()
    }])?;
    let request = AdminCall::Checkup(HealthReportRequest::default()).into();
    let Some(AdminResponse::Json(reports)) = call(request, REPORTS_TIMEOUT) else {
        return Ok(());
    };
    let reports: Vec<NodeHealthReport> = serde_json::from_value(reports).unwrap_or_default();
    check_reports(&reports)
}

/// Asks the other members at this release's first start on the data directory. A later start must
/// not depend on a member that has returned with an old binary. Nor may a daemon exit that has
/// inherited running resources (`is_resumed`): its predecessor has run [`check_running_daemon`].
pub(crate) async fn check_first_start(
    paths: &Paths,
    (raft, peers): (&Raft, &Peers),
    is_resumed: bool,
) -> Result<(), String> {
    let (file, number) = (paths.data.join(PROTOCOL_FILE), PROTOCOL.to_string());
    if std::fs::read_to_string(&file).is_ok_and(|it| it == number) {
        return Ok(());
    }
    let members = raft.local().members.clone();
    let others = members
        .keys()
        .filter(|id| **id != raft.node() && !is_resumed);
    let calls =
        others.map(|id| peers.call_named(*id, HealthReportRequest::default(), PEER_TIMEOUT));
    check_reports(&Vec::from_iter(join_all(calls).await.into_iter().flatten()))?;
    // A disk that fails or hangs must not delay the start. The check is then repeated.
    tokio::task::spawn_blocking(move || files::replace(&file, number.as_bytes()));
    Ok(())
}
