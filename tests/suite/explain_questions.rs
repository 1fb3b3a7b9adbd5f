//! `crm explain` answers the questions in `explain_questions.txt`.

#![expect(clippy::disallowed_methods, reason = "the test runs the binary")]

use std::path::Path;
use std::process::Command;

const EMPTY: &str = r#"<cib validate-with="pacemaker-3.9" have-quorum="1" admin_epoch="0" epoch="1" num_updates="0">
<configuration><crm_config/><nodes><node id="a" uname="a"/><node id="b" uname="b"/><node id="c" uname="c"/></nodes>
<resources/><constraints/></configuration><status/></cib>"#;

fn run(dir: &Path, line: &str) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_systole"))
        .args(line.split(' '))
        .current_dir(dir)
        .env("CIB_file", "cib.xml")
        .output()
        .expect("the program starts");
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).expect("UTF-8")
}

#[test]
fn answers_have_the_expected_causes_and_remedies() {
    let text = include_str!("explain_questions.txt")
        .replace("DUMMY", "ocf:systole:Dummy op monitor interval=10s")
        .replace("STATEFUL", "ocf:systole:Stateful op monitor interval=10s");
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    for question in text.split("\n\n").skip(1) {
        let items = |key| {
            let lines = question.lines().filter_map(|it| it.strip_prefix(key));
            Vec::from_iter(lines.flat_map(|it| it.split("; ")))
        };
        std::fs::write(dir.join("cib.xml"), EMPTY).unwrap();
        std::fs::write(dir.join("given.crm"), items("given: ").join("\n")).unwrap();
        run(dir, "crm -F configure property stonith-enabled=false");
        run(dir, "crm -F configure load update given.crm");
        run(dir, "crm_simulate -x cib.xml -S -O cib.xml -u a -u b -u c");
        run(dir, "crm_simulate -x cib.xml -S -O cib.xml");
        for command in items("then: ") {
            match command.strip_prefix("crm ") {
                Some(rest) => run(dir, &format!("crm -F {rest}")),
                None => run(dir, &format!("{command} -x cib.xml -I cib.xml")),
            };
        }
        let answer = run(dir, &format!("crm explain {}", items("ask: ")[0]));
        let (expected, lowercase) = (items("expect: "), answer.to_lowercase());
        let is_complete = !expected.is_empty() && expected.iter().all(|it| lowercase.contains(it));
        assert!(is_complete, "{question}\n\n{answer}");
    }
}
