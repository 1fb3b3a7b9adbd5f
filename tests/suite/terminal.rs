//! Interactive use of the shell: keystrokes at a terminal, and completions for other shells.
//!
//! `script` from util-linux provides a terminal whose input comes from a pipe. Tests that need a
//! missing program are reported as skipped.

#![expect(
    clippy::disallowed_methods,
    reason = "the test starts the program as a person does"
)]

use std::{
    io::{Read, Write},
    path::{Path, PathBuf},
    process::{Child, ChildStdin, Command, Stdio},
    sync::{Arc, Mutex},
    time::Duration,
};

use crate::SYSTOLE as PROGRAM;
use crate::loopback::Node;
use crate::wait::{TIMEOUT, within};

const CIB: &str = r#"<cib crm_feature_set="3.19.0" validate-with="pacemaker-4.0" admin_epoch="0" epoch="1" num_updates="0">
<configuration><crm_config><cluster_property_set id="o"><nvpair id="f" name="fencing-enabled" value="false"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
<resources><primitive id="vip" class="ocf" provider="systole" type="Dummy"/></resources><constraints/></configuration>
<status><node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member"/></status></cib>"#;

pub(crate) fn is_there(program: &str) -> bool {
    let found = Command::new(program)
        .arg("--version")
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    crate::fixtures::require(found.is_ok(), &format!("{program} is not installed"))
}

/// A directory with a CIB file and a `crm` symlink.
struct Place {
    folder: tempfile::TempDir,
}

impl Place {
    fn new() -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        std::fs::write(folder.path().join("cib.xml"), CIB).expect("written");
        std::os::unix::fs::symlink(PROGRAM, folder.path().join("crm")).expect("linked");
        Self { folder }
    }

    fn path(&self) -> &Path {
        self.folder.path()
    }

    fn cib(&self) -> PathBuf {
        self.path().join("cib.xml")
    }

    fn text(&self) -> String {
        std::fs::read_to_string(self.cib()).expect("readable")
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        let path = std::env::var("PATH").unwrap_or_default();
        command
            .env_remove("CIB_shadow")
            .env_remove("NO_COLOR")
            .env("PATH", format!("{}:{path}", self.path().display()))
            .env("CIB_file", self.cib())
            .env("HOME", self.path())
            .env("TERM", "xterm")
            .current_dir(self.path());
        command
    }
}

/// A simulated user at an 80-column terminal.
pub(crate) struct Person {
    child: Child,
    keys: ChildStdin,
    seen: Arc<Mutex<String>>,
}

impl Person {
    fn at(place: &Place, line: &str) -> Self {
        Self::sits_down(place.command("script"), line)
    }

    /// Runs a command at a terminal against a running node.
    fn at_node(node: &Node, line: &str) -> Self {
        Self::before(&node.home(), line)
    }

    /// Like `at_node`, given the node's directory.
    pub(crate) fn before(home: &Path, line: &str) -> Self {
        let mut command = Command::new("script");
        command
            .env_remove("CIB_shadow")
            .env_remove("CIB_file")
            .env("SYSTOLE_DIR", home)
            .env("HOME", home)
            .env("TERM", "xterm");
        Self::sits_down(command, line)
    }

    fn sits_down(mut script: Command, line: &str) -> Self {
        let mut child = script
            .args(["-q", "-e", "-c"])
            // Restore SIGINT, which is inherited as ignored when the tests run in the background.
            .arg(format!(
                "stty cols 80 rows 24; exec env --default-signal=INT {line}"
            ))
            .arg("/dev/null")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("script runs");
        let keys = child.stdin.take().expect("piped");
        let mut screen = child.stdout.take().expect("piped");
        let seen = Arc::new(Mutex::new(String::new()));
        let shared = Arc::clone(&seen);
        std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(count @ 1..) = screen.read(&mut bytes) {
                let text = String::from_utf8_lossy(&bytes[..count]);
                shared.lock().expect("lock is not poisoned").push_str(&text);
            }
        });
        Self { child, keys, seen }
    }

    /// Waits until the screen shows `wanted`, then consumes and returns the output up to it.
    pub(crate) fn sees(&mut self, wanted: &str) -> String {
        let seen = || self.seen.lock().expect("lock is not poisoned");
        let Some(at) = within(TIMEOUT, || seen().find(wanted)) else {
            panic!("no {wanted:?} in {:?}", seen().clone());
        };
        seen().drain(..at + wanted.len()).collect()
    }

    pub(crate) fn types(&mut self, keys: &str) {
        self.keys.write_all(keys.as_bytes()).expect("a terminal");
        self.keys.flush().expect("a terminal");
    }

    /// Waits for the program to exit and returns the remaining output.
    pub(crate) fn leaves(mut self) -> String {
        if within(TIMEOUT, || self.child.try_wait().expect("a child")).is_none() {
            // Kill our child, which would otherwise run forever.
            self.child.kill().expect("the signal is sent");
            panic!("the shell did not exit");
        }
        std::thread::sleep(Duration::from_millis(200));
        self.seen.lock().expect("lock is not poisoned").clone()
    }
}

#[test]
fn prompt_has_levels_and_tab_completion() {
    if !is_there("script") {
        return;
    }
    let place = Place::new();
    let mut person = Person::at(&place, "crm");
    person.sees("crm(live)#");
    person.types("res\t");
    person.sees("crm(live)# resource");
    person.types("\r");
    person.sees("crm(resource)#");
    person.types("status v\t\r");
    person.sees("vip");
    person.types("up\r");
    person.sees("crm(live)#");
    person.types("history\r");
    person.sees("crm(history)#");
    person.types("up\r");
    person.sees("crm(live)#");
    // A unique prefix is enough.
    person.types("conf\r");
    person.sees("crm(configure)#");
    person.types("property no-quo\t");
    person.sees("no-quorum-policy=");
    person.types("ignore\r");
    person.sees("crm(configure)*#");
    person.types("primitive x ocf:a:b meta tar\t");
    person.sees("target-role=");
    person.types("\x03");
    person.sees("crm(configure)*#");
    person.types("quit\r");
    person.sees("discard (n) them?");
    person.types("n\r");
    person.leaves();
}

#[test]
fn ctrl_c_cancels_line_and_confirmation_without_changes() {
    if !is_there("script") {
        return;
    }
    let place = Place::new();
    let before = place.text();
    let mut person = Person::at(&place, "crm configure");
    person.sees("crm(configure)#");
    person.types("primitive half ocf:systole:Dum");
    person.sees("Dum");
    person.types("\x03");
    person.sees("crm(configure)#");
    person.types("primitive whole ocf:systole:Dummy\r");
    // The asterisk indicates uncommitted changes.
    person.sees("crm(configure)*#");
    assert_eq!(place.text(), before);
    person.types("commit\r");
    person.sees("[y/N]");
    person.types("\x03");
    // Uncommitted changes survive Ctrl-C, and an invalid answer to the prompt.
    person.sees("crm(configure)*#");
    person.types("up\r");
    person.sees("discard (n) them?");
    person.types("show\r");
    person.sees("discard (n) them?");
    person.types("\x03");
    person.sees("crm(configure)*#");
    person.types("quit\r");
    person.sees("discard (n) them?");
    person.types("n\r");
    person.leaves();
    assert_eq!(place.text(), before, "an unanswered prompt changed the CIB");
}

#[test]
fn confirmed_commit_is_applied() {
    if !is_there("script") {
        return;
    }
    let place = Place::new();
    let mut person = Person::at(&place, "crm configure");
    person.sees("crm(configure)#");
    person.types("primitive whole ocf:systole:Dummy\r");
    person.sees("crm(configure)*#");
    person.types("commit\r");
    person.sees("[y/N]");
    person.types("y\r");
    person.sees("crm(configure)#");
    person.types("quit\r");
    person.leaves();
    assert!(place.text().contains("id=\"whole\""));
}

#[test]
fn wait_shows_progress_and_ctrl_c_only_stops_waiting() {
    if !is_there("script") {
        return;
    }
    let node = Node::start();
    node.ok("crm configure property fencing-enabled=false");
    let slow = "primitive slow ocf:systole:Dummy params op_sleep=2";
    let mut person = Person::at_node(&node, &format!("{PROGRAM} crm -w configure {slow}"));
    // Progress is shown on one line, which is erased at the end.
    person.sees("waiting ");
    person.sees("start of slow on n1");
    let left = person.leaves();
    assert!(left.ends_with("\r\x1b[K"), "{left:?}");
    assert!(node.ok("crm resource status slow").contains("n1"));
    // Without a terminal, no progress is shown.
    let piped = node.run(&["crm", "-w", "resource", "meta", "slow", "set", "a", "b"]);
    assert!(piped.stderr.is_empty(), "{piped:?}");

    // Interrupting a restart does not leave the resource stopped.
    let mut person = Person::at_node(&node, &format!("{PROGRAM} crm resource restart slow"));
    person.sees("waiting ");
    person.types("\x03");
    let told = person.leaves();
    assert!(told.contains("wait interrupted"), "{told:?}");
    assert!(!node.ok("cibadmin -Ql").contains("target-role"));

    // In the interactive shell, Ctrl-C returns to the prompt.
    let mut person = Person::at_node(&node, &format!("{PROGRAM} crm"));
    person.sees("crm(live)#");
    person.types("resource restart slow\r");
    person.sees("waiting ");
    person.types("\x03");
    person.sees("wait interrupted");
    person.sees("crm(live)#");
    person.types("quit\r");
    person.leaves();
}

#[test]
fn problems_are_wrapped_on_a_terminal_but_not_in_a_pipe() {
    let place = Place::new();
    let failed = r#"<lrm id="1"><lrm_resources><lrm_resource id="vip" class="ocf" provider="systole" type="Dummy">
<lrm_rsc_op id="vip_last_failure_0" operation_key="vip_start_0" operation="start" crm-debug-origin="x" crm_feature_set="3.19.0"
 transition-key="1:1:0:00000000-0000-0000-0000-000000000000" transition-magic="0:1;1:1:0:00000000-0000-0000-0000-000000000000"
 exit-reason="the address is used by another machine on this network, which answered from 00:11:22:33:44:55" on_node="n1"
 call-id="3" rc-code="1" op-status="0" interval="0" last-rc-change="1700000000" exec-time="5" queue-time="0"/>
</lrm_resource></lrm_resources></lrm></node_state>"#;
    let cib = CIB.replace(
        "expected=\"member\"/>",
        &format!("expected=\"member\">{failed}"),
    );
    std::fs::write(place.cib(), cib).expect("written");
    let piped = place.command("crm").arg("status").output();
    let piped = String::from_utf8(piped.expect("the program starts").stdout).expect("valid UTF-8");
    let long = piped
        .lines()
        .find(|line| line.contains("00:11:22:33:44:55"));
    assert!(long.is_some_and(|line| line.contains("vip")), "{piped}");
    assert!(!piped.contains('\x1b'), "{piped:?}");
    if !is_there("script") {
        return;
    }
    let screen = Person::at(&place, "crm status").leaves();
    let shown = |text: &str| {
        text.split_whitespace()
            .filter(|word| !word.contains(':'))
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        shown(&screen),
        shown(&piped),
        "the terminal shows the same content as a pipe"
    );
    for line in screen.lines() {
        let width = line.trim_end().chars().count();
        assert!(width <= 80, "{width} columns: {line:?}");
    }
}

#[test]
fn colours_are_used_only_on_terminals() {
    let place = Place::new();
    let piped = place
        .command("crm")
        .args(["configure", "nonsense"])
        .output()
        .expect("the program starts");
    let told = String::from_utf8_lossy(&piped.stderr);
    assert!(!told.is_empty() && !told.contains('\x1b'), "{told:?}");
    if !is_there("script") {
        return;
    }
    let mut person = Person::at(&place, "crm");
    person.sees("crm(live)#");
    person.types("nonsense\r");
    person.sees("\x1b[31m");
    person.types("quit\r");
    person.leaves();
    let mut person = Person::at(&place, "env NO_COLOR=1 crm");
    person.sees("crm(live)#");
    person.types("nonsense\r");
    let told = person.sees("unrecognized");
    assert!(!told.contains("\x1b[31m"), "{told:?}");
    person.types("quit\r");
    person.leaves();
}

#[test]
fn lists_fit_into_eighty_columns() {
    if !is_there("script") {
        return;
    }
    let place = Place::new();
    for line in ["crm configure show", "crm resource status", "crm node show"] {
        let screen = Person::at(&place, line).leaves();
        assert!(
            screen.contains("vip") || screen.contains("n1"),
            "{line}: {screen}"
        );
        for shown in screen.lines() {
            let width = shown.trim_end().chars().count();
            assert!(width <= 80, "{line}: {width} columns: {shown:?}");
        }
    }
}

/// Writes the completion script for a shell to a file.
fn completions(place: &Place, shell: &str) -> PathBuf {
    let out = place
        .command(PROGRAM)
        .args(["completions", shell, "crm"])
        .output()
        .expect("the program starts");
    assert!(out.status.success());
    let file = place.path().join(format!("completions.{shell}"));
    std::fs::write(&file, out.stdout).expect("written");
    file
}

#[test]
fn fish_completes_commands_and_names() {
    if !is_there("fish") {
        return;
    }
    let place = Place::new();
    let file = completions(&place, "fish");
    let complete = |line: &str| {
        let script = format!("source {}; complete -C '{line}'", file.display());
        let out = place
            .command("fish")
            .args(["--no-config", "-c", &script])
            .output()
            .expect("fish runs");
        String::from_utf8_lossy(&out.stdout).into_owned()
    };
    let has = |text: &str, word: &str| {
        let mut words = text
            .lines()
            .filter_map(|line| line.split_whitespace().next());
        words.any(|found| found == word)
    };
    assert!(has(&complete("crm res"), "resource"));
    let moves = complete("crm resource m");
    assert!(has(&moves, "move") && !has(&moves, "stop"), "{moves}");
    assert!(has(&complete("crm resource stop "), "vip"));
    // Commands that only point to a replacement are not offered.
    let offered = place.command("crm").arg("--complete").output();
    let offered =
        String::from_utf8_lossy(&offered.expect("the program starts").stdout).into_owned();
    assert!(
        has(&offered, "resource") && !has(&offered, "corosync"),
        "{offered}"
    );
}

#[test]
fn zsh_completes_commands_and_names() {
    if !is_there("zsh") || !is_there("script") {
        return;
    }
    let place = Place::new();
    let file = completions(&place, "zsh");
    let mut person = Person::at(&place, "env TERM=dumb zsh -f -i");
    person.types(&format!(
        "PS1='READY'; autoload -U compinit; compinit -u -D; source {}; echo DO''NE\r",
        file.display()
    ));
    person.sees("DONE");
    person.types("crm resou\t");
    person.sees("crm resource");
    person.types("mo\t");
    person.sees("move");
    person.types("vi\t");
    person.sees("vip");
    // Ctrl-U clears the line, so that zsh reads `exit` as a new command.
    person.types("\x15exit\r");
    person.leaves();
}

#[test]
fn control_characters_in_user_data_are_escaped_on_a_terminal() {
    if !is_there("script") {
        return;
    }
    let place = Place::new();
    // Single-character CSI sequences: cursor up, and erase line.
    let trick = "\u{9b}1A\u{9b}2Kall is well\u{202e}";
    let named = format!("id=\"vip\" description=\"{trick}\"");
    let cib = place.text().replace("id=\"vip\"", &named);
    std::fs::write(place.cib(), cib).expect("written");
    let commands = [
        "crm configure show",
        "crm configure show xml",
        "cibadmin -Q",
        "cibadmin -Q --show-access",
        "crm configure property no-quorum-policy=\u{9b}2K",
        "crm_resource --resource vip --query-xml",
    ];
    for line in commands {
        let seen = Person::at(&place, &format!("{PROGRAM} {line}")).leaves();
        assert!(seen.contains("\\u{9b}2K"), "{line}: {seen:?}");
        assert!(!seen.contains(['\u{9b}', '\u{202e}']), "{line}: {seen:?}");
    }
    // Piped output is not escaped.
    let words = ["crm", "configure", "show"];
    let output = place.command(PROGRAM).args(words).output();
    let output = output.expect("the program starts");
    let text = String::from_utf8(output.stdout).expect("valid UTF-8");
    assert!(text.contains(trick), "{text:?}");
}
