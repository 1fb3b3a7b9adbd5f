//! Tests of the users that run scripts, and of the scripts that keepalived refuses.

use super::*;
use crate::import::PathPermissions;

/// Has one script of each kind.
const SCRIPTS: &str = "global_defs {\nGLOBALS\nnotify_fifo /run/f\nnotify_fifo_script /s/fifo\n}\n\
    vrrp_script c {\nscript /s/check\n}\n\
    vrrp_instance V {\ninterface eth0\nvirtual_ipaddress {\n10.0.0.1\n}\ntrack_script {\nc\n}\n\
    notify_master /s/master\nnotify_backup /s/own nobody\n}\n\
    virtual_server 10.0.0.1 80 {\nprotocol TCP\nquorum_up /s/quorum\nreal_server 10.0.0.2 80 {\n\
    notify_down /s/down\nMISC_CHECK {\nmisc_path /s/misc\n}\n}\n}\n";
const KINDS: [&str; 6] = ["fifo", "check", "master", "quorum", "down", "misc"];

/// Imports [`SCRIPTS`] on a host where all of them have this owner, group and mode.
fn convert(globals: &str, has_default_user: bool, (uid, gid, mode): (u32, u32, u32)) -> String {
    let context = ImportContext {
        find_user: &|name, _| match name {
            "root" => Some((0, 0)),
            "keepalived_script" if !has_default_user => None,
            _ => Some((7, 7)),
        },
        path_permissions: &|path| {
            let (path, is_dir) = (path.to_owned(), false);
            vec![PathPermissions {
                path,
                is_dir,
                uid,
                gid,
                mode,
            }]
        },
        ..default_context()
    };
    let source = keepalived_source(Some("n"), "k", &SCRIPTS.replace("GLOBALS", globals));
    text(&import(&[source], &context).expect("the import succeeds"))
}

#[test]
fn scripts_run_as_keepalived_script_if_it_exists() {
    let text = convert("", true, (0, 0, 0o755));
    assert_eq!(text.matches("user=keepalived_script").count(), 2, "{text}");
    for expected in [
        "runuser -u keepalived_script -- /s/master",
        "--user keepalived_script",
    ] {
        assert!(text.contains(expected), "{expected} is not in\n{text}");
    }
    for (globals, has_user) in [("", false), ("script_user root", true)] {
        assert!(!convert(globals, has_user, (0, 0, 0o755)).contains("keepalived_script"));
    }
}

/// The expected results are those of keepalived 2.2.7.
#[test]
fn scripts_that_keepalived_disables_are_left_out() {
    const SECURE_ROOT: &str = "script_user root\nenable_script_security";
    for (globals, has_user, file, is_run) in [
        (SECURE_ROOT, false, (0, 0, 0o775), true),
        (SECURE_ROOT, false, (0, 9, 0o775), false),
        (SECURE_ROOT, false, (0, 0, 0o757), false),
        (SECURE_ROOT, false, (9, 0, 0o555), false),
        ("script_user root", false, (0, 0, 0o777), true),
        ("enable_script_security", true, (0, 0, 0o777), true),
        ("enable_script_security", false, (0, 0, 0o755), false),
        ("", true, (0, 0, 0o700), false),
    ] {
        let text = convert(globals, has_user, file);
        for kind in KINDS {
            let is_imported = text.contains(&format!("/s/{kind}"));
            assert_eq!(
                is_imported, is_run,
                "{kind} with {globals} and {file:?}:\n{text}"
            );
        }
        assert_eq!(text.contains("/s/own"), file.2 != 0o700, "{text}");
    }
}
