//! Permissions of a member of the admin group on a running cluster, with and without ACLs.

#![expect(
    clippy::disallowed_methods,
    reason = "the test starts the program as a person does"
)]

use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use crate::SYSTOLE;
use crate::loopback::{Node, free_address};

/// The user `nobody`, whose group is configured as the test node's admin group.
const NOBODY: u32 = 65534;

fn open_to_all(path: &Path) {
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o711)).expect("chmod succeeds");
}

/// Starts a node whose admin group is that of `nobody`.
fn node_with_second_admin() -> Node {
    let group = nix::unistd::Group::from_gid(NOBODY.into());
    let group = group
        .ok()
        .flatten()
        .expect("the group of nobody exists")
        .name;
    let node = Node::start_changed(|text| text.replace("\"haclient\"", &format!("{group:?}")));
    let program = node.dir.path().join("systole");
    std::fs::copy(SYSTOLE, &program).expect("the binary can be copied");
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755))
        .expect("chmod succeeds");
    open_to_all(node.dir.path());
    open_to_all(&node.home());
    node
}

fn run_as_nobody(node: &Node, line: &str) -> Output {
    let mut command = Command::new(node.dir.path().join("systole"));
    command
        .args(line.split(' '))
        .env("SYSTOLE_DIR", node.home())
        .env_remove("CIB_file")
        .uid(NOBODY)
        .gid(NOBODY)
        .current_dir("/");
    command.output().expect("the program starts")
}

#[test]
fn another_users_change_is_confirmed_or_reverted_only_by_force() {
    let is_root = rustix::process::geteuid().is_root();
    if !crate::fixtures::require(is_root, "only root can run a tool as another user") {
        return;
    }
    let node = node_with_second_admin();
    node.ok("crm configure property stonith-enabled=false");
    let file = node.dir.path().join("new.crm");
    std::fs::write(&file, "primitive new ocf:systole:Dummy").expect("writable");
    let as_nobody = |line: &str| {
        let output = run_as_nobody(&node, line);
        assert!(output.status.success(), "{line}: {output:?}");
    };
    let load = format!(
        "crm configure load update {} --confirm-within 1h",
        file.display()
    );
    as_nobody(&load);
    for command in ["confirm", "revert"] {
        let (code, told) = node.refused(&format!("crm configure {command}"));
        assert!(code == 107 && told.contains("by nobody"), "{code} {told}");
    }
    node.ok("crm --force configure revert");
    assert!(!node.ok("crm configure show").contains("primitive new"));
    as_nobody(&load);
    as_nobody("crm configure confirm");
}

#[test]
fn a_hidden_status_is_not_taken_for_a_stopped_resource() {
    let is_root = rustix::process::geteuid().is_root();
    if !crate::fixtures::require(is_root, "only root can run a tool as another user") {
        return;
    }
    let node = node_with_second_admin();
    node.ok("crm configure property stonith-enabled=false");
    node.ok("crm -w configure primitive a ocf:systole:Dummy");
    node.ok("crm configure role some read ref:a");
    node.ok("crm configure acl_target nobody some");
    node.ok("crm configure property enable-acl=true");
    for line in ["crm_resource -r a --locate", "crm resource status a"] {
        let output = run_as_nobody(&node, line);
        assert_eq!(output.status.code(), Some(4), "{line}: {output:?}");
    }
}

#[test]
fn acls_restrict_the_admin_group() {
    let is_root = rustix::process::geteuid().is_root();
    if !crate::fixtures::require(is_root, "only root can run a tool as another user") {
        return;
    }
    let node = node_with_second_admin();
    let as_nobody = |line: &str| run_as_nobody(&node, line);
    node.ok("crm configure property stonith-enabled=false");
    node.ok("crm configure primitive a ocf:systole:Dummy params passwd=opensesame");
    node.ok("crm configure role some read xpath:/cib deny xpath:\"//nvpair[@name='passwd']\"");
    node.ok("crm configure acl_target nobody some");

    // These commands require administrator permissions.
    let theirs = [
        "crm cib log",
        "crm cib show 2",
        "crm cib show 2 --full --xml",
        "crm cib diff 2",
        "crm cluster show 2",
        "token",
    ];
    for line in theirs {
        let output = as_nobody(line);
        assert!(output.status.success(), "{line}: {output:?}");
    }
    node.ok("crm configure property enable-acl=true");
    for line in theirs {
        let output = as_nobody(line);
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(4), "{line}: {output:?}");
        assert!(
            said.contains("permission denied for user `nobody`"),
            "{said}"
        );
        assert!(!said.contains("add the user to the group"), "{said}");
    }
    for line in [
        "cibadmin -Q",
        "crm configure show",
        "crm status",
        "crm_mon -1",
    ] {
        let output = as_nobody(line);
        assert!(output.status.success(), "{line}: {output:?}");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(text.contains('a') && !text.contains("opensesame"), "{text}");
    }
    // The daemon applies the ACLs to the excerpts that these tools read.
    let parameter = "crm_resource -r a --get-parameter passwd";
    assert_eq!(node.ok(parameter), "opensesame\n");
    for line in [parameter, "crm_resource -r a --locate", "crm_node --list"] {
        let output = as_nobody(line);
        assert!(output.status.success(), "{line}: {output:?}");
        assert!(!String::from_utf8_lossy(&output.stdout).contains("opensesame"));
    }
    assert_eq!(as_nobody("crm resource stop a").status.code(), Some(4));
    assert!(
        node.ok("cibadmin -Q").contains("opensesame"),
        "root can read the password"
    );
    node.ok("crm cib log");
}

#[test]
fn join_token_can_be_read_from_stdin_or_file() {
    let node = Node::start();
    let token = node.ok("token --role learner");
    let address = free_address().to_string();
    let join = |name: &str, how: &[&str], input: &str| {
        let mut child = Command::new(SYSTOLE)
            .args(["join", "--name", name, "--address", &address])
            .args(how)
            .env("SYSTOLE_DIR", node.dir.path().join(name))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the program starts");
        let mut keys = child.stdin.take().expect("piped");
        // The command may exit without reading its input.
        let _ = keys.write_all(input.as_bytes());
        drop(keys);
        let output = child
            .wait_with_output()
            .expect("waiting for the process succeeds");
        let said = [output.stdout, output.stderr].concat();
        let said = String::from_utf8(said).expect("valid UTF-8");
        (output.status.code(), said)
    };
    let (code, said) = join("n2", &["-"], "nonsense\n");
    assert_eq!(code, Some(64), "{said}");
    let (code, said) = join("n2", &["--file", "/nowhere/token"], "");
    assert_eq!(code, Some(66), "{said}");
    assert!(said.contains("/nowhere/token"), "{said}");
    let (code, said) = join("n2", &["-"], &token);
    assert_eq!(code, Some(0), "{said}");
    // Only the same machine may reuse a token. Trailing newlines in the file are ignored.
    let file = node.dir.path().join("token");
    std::fs::write(&file, format!("{token}\n\n")).expect("writable");
    let (code, said) = join("n3", &["--file", &file.display().to_string()], "");
    assert_eq!(code, Some(4), "{said}");
    assert!(said.contains("was used by node 2"), "{said}");
}

#[test]
fn a_rollback_names_the_changes_of_one_other_user() {
    let is_root = rustix::process::geteuid().is_root();
    if !crate::fixtures::require(is_root, "only root can run a tool as another user") {
        return;
    }
    let node = node_with_second_admin();
    node.ok("crm configure property stonith-enabled=false");
    let log = node.ok("crm cib log -n 1");
    let number = log.split_whitespace().next().expect("a number");
    let output = run_as_nobody(&node, "crm configure property batch-limit=7");
    assert!(output.status.success(), "{output:?}");
    let (code, told) = node.refused(&format!("crm cib rollback {number}"));
    assert!(code == 107 && told.contains("nobody"), "{code} {told}");
}

#[test]
fn a_user_confirms_the_change_that_enables_acls() {
    let is_root = rustix::process::geteuid().is_root();
    if !crate::fixtures::require(is_root, "only root can run a tool as another user") {
        return;
    }
    let node = node_with_second_admin();
    let file = node.dir.path().join("acl.crm");
    let text = "role all write xpath:/cib\nacl_target nobody all\nproperty enable-acl=true";
    std::fs::write(&file, text).expect("writable");
    let load = format!(
        "crm configure load update {} --confirm-within 1h",
        file.display()
    );
    for line in [&load, "crm configure confirm"] {
        let output = run_as_nobody(&node, line);
        assert!(output.status.success(), "{line}: {output:?}");
    }
    assert!(!node.ok("crm status").contains("confirm"));
}
