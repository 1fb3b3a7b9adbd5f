//! Endless or huge input must end in a short error, within bounded memory and CPU time.

#![expect(clippy::disallowed_methods, reason = "the tests run a shell")]

use std::process::Command;

use crate::SYSTOLE;

/// Runs a shell command with 2 GiB of data and 30 s of CPU time, in a directory with an empty CIB.
/// Returns its exit status and output.
fn run(command: &str) -> (Option<i32>, String) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let script = format!(
        "ulimit -d 2097152; ulimit -t 30; systole() {{ \"$0\" \"$@\"; }}\n\
         systole cibadmin --empty > cib.xml; export CIB_file=cib.xml\n{command} 2>&1"
    );
    let mut shell = Command::new("sh");
    let shell = shell.args(["-c", &script, SYSTOLE]).current_dir(&dir);
    let output = shell.output().expect("the shell runs");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    (output.status.code(), text)
}

#[test]
fn endless_input_is_rejected() {
    for command in [
        "systole crm_verify -x /dev/zero",
        "systole cibadmin --replace -x /dev/zero",
        "systole crm_diff -o /dev/zero -n cib.xml",
        "systole crm_rule -c -r id -X - < /dev/zero",
        "systole crm -f /dev/zero",
        "yes | systole crm",
    ] {
        let (status, text) = run(command);
        assert!(matches!(status, Some(65 | 66)), "{command}: {text}");
        assert!(text.contains("MiB") || text.contains("allowed"), "{text}");
        assert!(text.len() < 500, "{command}: {text}");
    }
}

#[test]
fn a_syntax_error_quotes_only_part_of_a_long_line() {
    let padding = "$(yes é=1 | head -n 20000 | tr '\\n' ' ')";
    let (status, text) = run(&format!(
        "printf '# one\\n# two\\nprimitivx p Dummy params %s %s\\n' \"{padding}\" \"{padding}\" > long.crm\n\
         systole crm configure load update long.crm"
    ));
    assert!(matches!(status, Some(1..=125)), "{status:?}: {text}");
    assert!(text.len() < 2000, "{} bytes", text.len());
    assert!(text.contains(" 3 |") && text.contains("..."), "{text}");
}
