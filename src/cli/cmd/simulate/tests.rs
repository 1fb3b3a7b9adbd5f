//! Tests of the command's output, files and exit status.

use std::path::Path;

use super::*;

const CIB: &str = r#"<cib validate-with="pacemaker-4.0" have-quorum="1" dc-uuid="1" execution-date="1700000000"><configuration><crm_config><cluster_property_set id="o"><nvpair id="o-f" name="fencing-enabled" value="false"/></cluster_property_set></crm_config><nodes><node id="1" uname="h1"/></nodes><resources><primitive id="a" class="ocf" provider="x" type="D"/></resources><constraints/></configuration><status><node_state id="1" uname="h1" in_ccm="true" crmd="online" join="member" expected="member"/></status></cib>"#;

/// Runs the command and returns its exit status, output and errors. In the arguments, `CIB` stands
/// for the input file and `OUT` for an output file.
fn run_command(cib: &str, words: &str, dir: &Path) -> (CrmExit, String, String) {
    let (file, written) = (dir.join("cib.xml"), dir.join("out"));
    std::fs::write(&file, cib).expect("a file is written");
    let substitute = |word: &str| {
        let word = word.replace("CIB", &file.display().to_string());
        OsString::from(word.replace("OUT", &written.display().to_string()))
    };
    let words: Vec<OsString> = words.split(' ').map(substitute).collect();
    let (mut out, mut errors) = (Vec::new(), Vec::new());
    let exit = run(&words, &mut out, &mut errors);
    let text = |bytes| String::from_utf8(bytes).expect("text");
    (exit, text(out), text(errors))
}

fn written(words: &str) -> String {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let (exit, _, errors) = run_command(CIB, words, dir.path());
    assert_eq!(exit, CrmExit::OK, "{errors}");
    std::fs::read_to_string(dir.path().join("out")).expect("the output file exists")
}

#[test]
fn invalid_cib_is_not_scheduled() {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let invalid = CIB.replace(
        "<constraints/>",
        "<constraints><rsc_odd id=\"x\"/></constraints>",
    );
    let (exit, out, errors) = run_command(&invalid, "-S -x CIB", dir.path());
    assert_eq!((exit, out.as_str()), (CrmExit::CONFIG, ""));
    assert!(errors.contains("<rsc_odd id=\"x\">"), "{errors}");
    let with = |schema: &str| {
        let unchecked = invalid.replace("validate-with=\"pacemaker-4.0\" ", schema);
        run_command(&unchecked, "-S -x CIB", dir.path()).0
    };
    // `none` disables validation on purpose; a missing schema name does not.
    assert_eq!(with("validate-with=\"none\" "), CrmExit::OK);
    assert_eq!(with(""), CrmExit::CONFIG);
}

#[test]
fn falls_back_to_newer_schema_that_validates() {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let tags = "<constraints/><tags><tag id=\"t\"><obj_ref id=\"a\"/></tag></tags>";
    let newer = CIB.replace("<constraints/>", tags);
    let newer = newer.replace("pacemaker-4.0", "pacemaker-1.0");
    let (exit, out, errors) = run_command(&newer, "-S -x CIB", dir.path());
    assert_eq!(exit, CrmExit::OK, "{errors}");
    assert!(
        errors.contains("is not valid for the schema pacemaker-1.0"),
        "{errors}"
    );
    assert!(out.contains("Revised Cluster Status"), "{out}");
}

#[test]
fn verbose_adds_action_numbers_to_graphs() {
    let plain = written("-x CIB -D OUT");
    assert!(plain.contains("\"a_start_0 h1\" ["), "{plain}");
    let numbered = written("-x CIB -V -D OUT");
    assert!(numbered.contains("\"a_start_0 h1 (2)\" ["), "{numbered}");
    assert!(
        numbered.contains("\"a_monitor_0 h1 (1)\" -> \"a_start_0 h1 (2)\""),
        "{numbered}"
    );
    let svg = written("-x CIB --save-svg=OUT");
    assert!(
        svg.contains(">probe</text>") && svg.contains(">start</text>"),
        "{svg}"
    );
}

#[test]
fn warns_about_unknown_names_and_invalid_values() {
    let warnings_for = |options: &str| {
        let dir = tempfile::tempdir().expect("create a temporary directory");
        run_command(CIB, options, dir.path()).2
    };
    for (options, expected) in [
        (
            "-x CIB -S -d nobody",
            "--node-down nobody: there is no such node",
        ),
        ("-x CIB -S -t junk", "--set-datetime junk: invalid date"),
        ("-x CIB -S -q maybe", "--quorum maybe: treated as false"),
        (
            "-x CIB -S -F junk",
            "--op-fail junk: expected RESOURCE_TASK",
        ),
        ("-x CIB -S -F b_start_0@h1=1", "there is no resource b"),
    ] {
        let errors = warnings_for(options);
        assert!(errors.contains(expected), "{options}: {errors}");
    }
    assert_eq!(warnings_for("-x CIB -S -F a_start_0@h1=0"), "");
}

#[test]
fn every_option_in_help_is_accepted() {
    let words = args::HELP
        .split_whitespace()
        .filter_map(|word| word.strip_prefix("--"));
    for word in words {
        let name = word
            .split('=')
            .next()
            .expect("split yields at least one part");
        let given = OsString::from(format!("--{name}=1"));
        if let Err(UsageError::Unknown(name)) = Options::parse(&[given]) {
            panic!("{name} is in the help but not accepted");
        }
    }
}

#[test]
fn accepts_every_option_of_crm_simulate() {
    use super::args::{Options, UsageError};
    use crate::tests::tool_options::{listed_options, spellings};
    let listed = listed_options().into_iter();
    let own = listed.filter(|(tool, _)| *tool == "crm_simulate");
    for word in own.flat_map(|(_, entry)| spellings(entry)) {
        let error = Options::parse(&[word.as_str().into()]).err();
        assert!(!matches!(error, Some(UsageError::Unknown(_))), "{word}");
    }
}
