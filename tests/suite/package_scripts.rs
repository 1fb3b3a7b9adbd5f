//! The packages' maintainer scripts (`src/packages/steps`), with a mock `systemctl` for which all
//! units are active.

#![expect(clippy::disallowed_methods, reason = "the tests run a shell")]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

/// Runs a function of the scripts, which must succeed. Returns the `systemctl` commands that change
/// a unit's state, and the error output. `systemctl` fails for the command `failing`.
fn run(function: &str, policy_status: Option<u8>, failing: &str) -> (Vec<String>, String) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let script = format!(
        "set -e\n. src/packages/steps\nbooted=/ policy={dir}/policy\n\
         drop_old_unit() {{ :; }}\n\
         check_settings() {{ [ settings != {failing} ]; }}\n\
         systemctl() {{ case $1 in --quiet | daemon-reload) ;; *) echo \"$*\"; [ $1 != {failing} ] ;; esac; }}\n\
         {function}",
        dir = dir.path().display()
    );
    if let Some(status) = policy_status {
        // A child process writes the file, so that no other test's fork can hold it open.
        let policy = dir.path().join("policy");
        let write = format!("printf '#!/bin/sh\\nexit {status}\\n' > \"$0\"");
        let mut shell = Command::new("sh");
        let written = shell.args(["-c", &write]).arg(&policy).status();
        assert!(written.expect("the shell runs").success());
        fs::set_permissions(policy, PermissionsExt::from_mode(0o755)).expect("the mode is set");
    }
    let output = Command::new("sh")
        .args(["-c", &script])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .expect("the shell runs");
    assert!(output.status.success(), "{output:?}");
    let text = |bytes| String::from_utf8(bytes).expect("UTF-8 output");
    let commands = text(output.stdout).lines().map(str::to_owned).collect();
    (commands, text(output.stderr))
}

const UPGRADE: [&str; 4] = [
    "reload systole.service",
    "reload systole-remote.service",
    "reload systole-pair.service",
    "try-restart systole-web.service",
];

#[test]
fn units_change_state_only_if_the_policy_permits_it() {
    for policy in [None, Some(0), Some(104)] {
        assert_eq!(run("restart_units", policy, "none").0, UPGRADE);
        assert_eq!(run("stop_units", policy, "none").0.len(), 4);
    }
    let (commands, errors) = run("restart_units", Some(101), "none");
    assert_eq!(commands, [""; 0]);
    assert!(errors.contains("systole.service still runs the previous version"));
    assert_eq!(run("stop_units", Some(101), "none").0, [""; 0]);
}

#[test]
fn a_failed_restart_does_not_abort_the_upgrade() {
    for failing in ["reload", "try-restart"] {
        let (commands, errors) = run("restart_units", None, failing);
        assert_eq!(commands, UPGRADE);
        assert!(errors.contains(".service"), "{errors}");
    }
}

#[test]
fn a_unit_without_a_reload_command_is_signalled() {
    let script = "systemctl() { case $* in *CanReload*) echo no ;; *) echo \"$*\" ;; esac; }\n\
                  reload_daemon systole.service";
    let signal = "kill --kill-who=main --signal=USR2 systole.service";
    assert_eq!(run(script, None, "none").0, [signal]);
}

#[test]
fn invalid_settings_leave_the_daemons_running() {
    let (commands, errors) = run("restart_units", None, "settings");
    assert_eq!(commands, UPGRADE[2..]);
    assert!(errors.contains("systole.service still runs the previous version"));
}

#[test]
fn the_generated_units_of_the_last_release_are_known() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let program = dir.path().join("systole");
    if crate::released::unpack_last_release(&program) {
        for option in ["", "--remote"] {
            let script = format!(
                "sum=$($0 unit {option} | sed \"s|$0|/usr/sbin/systole|g\" | sha256sum | cut -c -64)\n\
                 grep -q $sum src/packages/steps"
            );
            let mut shell = Command::new("sh");
            shell.args(["-c", &script]).arg(&program);
            let status = shell.current_dir(env!("CARGO_MANIFEST_DIR")).status();
            assert!(
                status.expect("the shell runs").success(),
                "add the checksum of `systole unit {option}` to drop_old_unit"
            );
        }
    }
}
