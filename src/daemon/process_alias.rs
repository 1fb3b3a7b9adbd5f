//! An idle child named `pacemakerd`, by which `pcs cluster kill` and process checks find the daemon.

use std::os::unix::process::ExitStatusExt as _;
use std::process::Stdio;

use rustix::process::Signal;

use crate::rpc::Paths;

/// Returns `Some` once the child has been killed, and `None` if there is none.
pub(super) async fn await_kill(paths: Paths) -> Option<()> {
    crate::runtime::replaces_pacemaker(&paths).then_some(())?;
    // The kernel names a process after the link. It exists after a reload.
    let link = paths.socket.with_file_name("pacemakerd");
    let _ = std::os::unix::fs::symlink("/bin/cat", &link);
    #[expect(
        clippy::disallowed_methods,
        reason = "it is no agent, and ends with its pipe"
    )]
    let mut child = tokio::process::Command::new(link)
        .arg0("cat")
        .stdin(Stdio::piped())
        .spawn()
        .ok()?;
    let _pipe = child.stdin.take();
    (child.wait().await.ok()?.signal()? == Signal::KILL.as_raw()).then_some(())
}
