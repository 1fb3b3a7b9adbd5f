//! Keeps the copy of a running node out of the cluster. It would vote and lead under the original's
//! id, so its daemon exits, and does not start again in this boot.

use std::time::Duration;

use super::runtime;
use crate::presence;
use crate::rpc::Paths;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

const EXPLANATION: &str = "another machine already runs as this node, so this one is a copy of \
    it: shut it down, or, if it is to replace the other one, power that off and reboot this one";

/// Fails if this boot is known to be a duplicate.
pub(super) fn check(paths: &Paths) -> anyhow::Result<()> {
    let marker = runtime::duplicate_marker(paths).and_then(|it| std::fs::read_to_string(it).ok());
    anyhow::ensure!(marker != Some(runtime::boot_id().to_string()), EXPLANATION);
    Ok(())
}

/// Completes, with the reason to exit, when a voter reports this boot as a duplicate.
pub(super) async fn await_report(paths: Paths, presence: presence::Handle, boot: u64) -> String {
    while !presence::is_duplicate(&presence, boot) {
        crate::clock::next_beat(POLL_INTERVAL).await;
    }
    if let Some(marker) = runtime::duplicate_marker(&paths) {
        // Without the marker, the voters refuse the next daemon too.
        let _ = std::fs::write(marker, boot.to_string());
    }
    EXPLANATION.into()
}
