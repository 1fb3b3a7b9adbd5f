//! Configurations from vendor guides (`guides/`), loaded statement by statement by Debian's crmsh
//! and by our shell. Both must produce the same result. Agents that are not installed are forced
//! with `-F`.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use libtest_mimic::Trial;

use crate::crmsh::{Crmsh, Job};
use crate::{compared, empty_like};

/// Returns one test per file.
pub(crate) fn trials(crmsh: &Crmsh) -> Vec<Trial> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/round_trips/guides");
    let entries = fs::read_dir(folder)
        .expect("the folder of guides")
        .flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.sort();
    let guides: Vec<(String, Vec<String>)> = paths.iter().map(|path| read(path)).collect();
    let jobs: Vec<Job<'_>> = guides
        .iter()
        .map(|(name, statements)| Job {
            name,
            cib: empty_like("<cib validate-with=\"pacemaker-3.9\"/>"),
            command: statements.join("\nconfigure "),
        })
        .collect();
    let said = crmsh.run(&jobs);
    let trial = |(name, statements): (String, Vec<String>)| {
        let (theirs, target) = (crmsh.cib(&name), crmsh.path(&format!("{name}.ours.xml")));
        let said = said.get(&name).cloned().unwrap_or_default();
        fs::write(
            &target,
            empty_like("<cib validate-with=\"pacemaker-3.9\"/>"),
        )
        .expect("a CIB file");
        let told: String = statements.iter().map(|it| ours(&target, it)).collect();
        let result = compared(&theirs, &fs::read_to_string(&target).expect("the CIB file"));
        Trial::test(format!("guides::{name}"), move || {
            result.map_err(|text| format!("{text}\ncrmsh said: {said}\nwe said: {told}").into())
        })
    };
    guides.into_iter().map(trial).collect()
}

/// Returns a guide's name and its statements, one per line.
fn read(path: &Path) -> (String, Vec<String>) {
    let text = fs::read_to_string(path).expect("a guide");
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let text = lines.collect::<Vec<_>>().join("\n").replace("\\\n", " ");
    let name = path.file_stem().expect("a name").to_string_lossy();
    let statements = text.lines().filter(|line| !line.trim().is_empty());
    (name.into_owned(), statements.map(str::to_owned).collect())
}

/// Runs one statement in our shell and returns its standard error.
#[expect(
    clippy::disallowed_methods,
    reason = "the test starts the program as a person does"
)]
fn ours(cib: &Path, statement: &str) -> String {
    let mut child = Command::new(env!("CARGO_BIN_EXE_systole"))
        .args(["crm", "-F", "-c"])
        .arg(cib)
        .arg("configure")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program was built");
    let mut input = child.stdin.take().expect("it has an input");
    input.write_all(statement.as_bytes()).expect("it reads");
    drop(input);
    let ended = child.wait_with_output().expect("it ends");
    String::from_utf8_lossy(&ended.stderr).into_owned()
}
