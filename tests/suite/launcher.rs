//! An agent is placed in its cgroup before it executes its first instruction.

#![expect(
    clippy::disallowed_methods,
    reason = "the test calls the program as the daemon does"
)]

use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

#[test]
fn launcher_joins_the_cgroup_before_exec() {
    let group = tempfile::tempdir().unwrap();
    let launch = |program: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_systole"));
        command.arg0("systole-launch").arg(group.path());
        command
            .args([program, "cat"])
            .arg(group.path().join("cgroup.procs"));
        let child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        (child.id(), child.wait_with_output().unwrap())
    };
    let (pid, output) = launch("/bin/cat");
    assert_eq!(output.stdout, pid.to_string().as_bytes());
    let (_, output) = launch("/no/such/agent");
    assert_eq!(output.status.code(), Some(127));
    assert_eq!(output.stderr, b"systole-launch: errno 2");
}
