//! What the tools read from a real daemon, of this build and of the last release.

use std::time::Duration;

use systole::cib::Excerpt;
use systole::cli::access::connect_to_socket;
use systole::rpc::Paths;

use crate::SYSTOLE;
use crate::loopback::{Launcher, Node};
use crate::released::unpack_last_release;

const GROUP: &str = "property stonith-enabled=false\n\
    primitive a ocf:systole:Dummy params fake=1\n\
    primitive b ocf:systole:Dummy\nprimitive c ocf:systole:Dummy\ngroup g a b c\n\
    primitive other ocf:systole:Dummy\n";

fn configure(node: &Node) {
    let file = node.dir.path().join("cluster.crm");
    std::fs::write(&file, GROUP).expect("a file");
    node.ok(&format!("crm -w configure load update {}", file.display()));
}

fn check_tools(node: &Node) {
    node.ok("crm_attribute -l reboot -n x -v 7");
    assert_eq!(node.ok("crm_attribute -l reboot -n x -G -q"), "7\n");
    assert_eq!(node.refused("crm_attribute -N n9 -n x -G").0, 105);
    assert_eq!(node.ok("crm_resource -r a --get-parameter fake"), "1\n");
    assert_eq!(node.ok("crm_node --list"), "1 n1 member\n");
    // A restart ends when the last member runs.
    node.ok("crm_resource --restart -r g");
    assert_eq!(node.ok("crm_resource -r c --locate -Q"), "n1\n");
    let (code, told) = node.refused("crm_resource -r othre --locate");
    assert!(code == 105 && told.contains("\"other\""), "{code} {told}");
}

#[test]
fn daemon_sends_excerpts_and_signals_changes() {
    let node = Node::start();
    configure(&node);
    let mut access = connect_to_socket(Paths::new(Some(node.home())).socket);
    let excerpt = access.excerpt(&Excerpt::Resources(vec!["a".into()]));
    let root = excerpt.expect("the daemon responds").into_root();
    assert!(root.find_id("c_last_0").is_some());
    assert!(root.find_id("other").is_none());
    let mut has_changed = access.subscribe().expect("the daemon accepts");
    check_tools(&node);
    assert!(has_changed(Duration::from_secs(60)));
}

#[test]
fn tools_work_with_a_daemon_of_the_last_release() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut launcher = Launcher::tolerant();
    launcher.program = dir.path().join("systole");
    if !unpack_last_release(&launcher.program) {
        return;
    }
    let mut node = Node::launch(launcher, |it| it);
    node.launcher.program = SYSTOLE.into();
    configure(&node);
    check_tools(&node);
    assert!(node.ok("crm history log").contains("start of c on n1"));
}
