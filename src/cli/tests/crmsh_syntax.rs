//! Every command and form in crmsh's help works, or is rejected with the reason.

use clap::error::ErrorKind;

use super::{FileAccess, OutputBuffer, OutputWriter, Shell, parse_line};

/// The levels of crmsh 4.4.1 and their commands.
#[rustfmt::skip]
const COMMANDS: &[(&str, &str)] = &[
    ("", "report status verify"),
    ("assist", "template weak-bond"),
    ("cib", "cibstatus commit delete diff import list new reset use"),
    ("cibstatus", "load node op origin quorum run save show simulate ticket"),
    ("cluster", "copy crash_test diff disable enable geo_init geo_init_arbitrator \
        geo_join health init join remove rename restart run start status stop \
        wait_for_startup"),
    ("configure", "acl_target alert bundle cib cibstatus clone colocation commit \
        default-timeouts delete edit erase fencing_topology filter get_property \
        graph group load location modgroup monitor ms node op_defaults order \
        primitive property ptest refresh rename role rsc_defaults rsc_template \
        rsc_ticket rsctest save schema set show tag template upgrade user \
        validate-all validate_all verify xml assist history ra"),
    ("corosync", "add-node del-node diff edit get log pull push reload set show status"),
    ("history", "detail diff events exclude graph info latest limit log node peinputs \
        refresh resource session setnodes show source transition transitions \
        wdiff"),
    ("maintenance", "action off on"),
    ("node", "attribute clearstate delete fence maintenance online ready server show \
        standby status-attr utilization"),
    ("options", "add-quotes check-frequency check-mode colorscheme editor manage-children \
        output pager reset save set show skill-level sort-elements user wait"),
    ("ra", "classes info list providers validate"),
    ("resource", "ban cleanup clear constraints demote failcount locate maintenance manage \
        meta move operations param promote refresh restart scores secret start \
        status stop trace unmanage untrace utilization"),
    ("script", "json list run show verify"),
    ("site", "ticket"),
    ("template", "apply delete edit list load new show"),
];

const CIB: &str = r#"<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0">
<configuration><crm_config/><nodes><node id="1" uname="n1"/><node id="2" uname="gone"/></nodes>
<resources><primitive id="a" class="ocf" provider="systole" type="Dummy">
<operations><op id="a-10" name="monitor" interval="10s"/><op id="a-20" name="monitor" interval="20s"/></operations>
</primitive></resources><constraints/></configuration>
<status><node_state id="1" uname="n1"/></status></cib>"#;

/// Runs a script in which DIR is a temporary directory. Returns the output with the error, if any,
/// and the resulting CIB.
fn run_script(script: &str) -> (String, String) {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let (file, commands) = (dir.path().join("cib.xml"), dir.path().join("commands"));
    let script = script.replace("DIR", &dir.path().display().to_string());
    std::fs::write(&file, CIB).expect("a file is written");
    std::fs::write(&commands, script).expect("a file is written");
    let buffer = OutputBuffer::default();
    let mut shell = Shell::new(Box::new(FileAccess::new(&file)));
    shell.out = OutputWriter::from_writer(buffer.clone());
    shell.errors = OutputWriter::from_writer(buffer.clone());
    let result = crate::prompt::batch(&mut shell, &commands.display().to_string());
    let error = result.err().map(|it| format!("FAILED {}", it.message));
    let cib = std::fs::read_to_string(&file).expect("the file is read");
    (buffer.take() + &error.unwrap_or_default(), cib)
}

#[test]
fn every_command_is_recognized() {
    for (level, commands) in COMMANDS {
        for command in commands.split_whitespace() {
            let line = format!("{level} {command}");
            let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            let kind = parse_line(&words).err().map(|error| error.kind());
            let is_unknown = matches!(
                kind,
                Some(ErrorKind::InvalidSubcommand | ErrorKind::UnknownArgument)
            );
            assert!(!is_unknown, "{line}");
        }
    }
}

#[test]
fn optional_keywords_are_accepted() {
    for script in [
        "configure ra classes",
        "configure commit force replace",
        "configure ptest nograph vv actions",
        "configure ptest scores",
        "configure ptest utilization",
        "resource cleanup force",
        "configure get_property --true symmetric-cluster",
        "configure filter cat type:primitive",
        "configure save a DIR/saved\nconfigure load update DIR/saved",
        "resource cleanup a force",
        "resource refresh a n1 force",
    ] {
        let (output, _) = run_script(script);
        assert!(!output.contains("FAILED"), "{script}: {output}");
    }
    let (output, _) = run_script("configure get_property -t maintenance-mode");
    assert_eq!(output, "false\n");
    let (output, _) = run_script("configure\nset a.monitor.20.timeout 33s\nshow a");
    assert!(output.contains("interval=20s timeout=33s"), "{output}");
    let (_, cib) = run_script("resource failcount a set n1 3 monitor 10s");
    assert!(cib.contains("fail-count-a#monitor_10000"), "{cib}");
}

#[test]
fn unsupported_forms_give_the_reason() {
    for script in [
        "verify scores",
        "cib new",
        "configure edit xml a",
        "configure filter cat xml",
        "configure graph exportsettings",
        "configure load update https://example.invalid/a.crm",
        "cluster stop n1",
        "corosync status qnetd",
        "history diff 1 2 status",
        "history transition 1 scores",
        "maintenance action a monitor ssh",
        "ra info Dummy ocf systole",
    ] {
        let (output, _) = run_script(script);
        assert!(output.contains("is not supported: "), "{script}: {output}");
    }
}

#[test]
fn erase_nodes_keeps_members_and_resources() {
    let (output, cib) = run_script("configure\nerase nodes\ncommit\n");
    assert!(!cib.contains("gone"), "{output}");
    assert!(cib.contains("<node id=\"1\"") && cib.contains("<primitive"));
}

#[test]
fn statements_may_precede_the_objects_they_refer_to() {
    let definitions = "configure\norder o Mandatory: a c\nclone c g\ngroup g b\n";
    let (output, cib) = run_script(&format!("{definitions}primitive b ocf:systole:Dummy\n"));
    assert!(cib.contains("<rsc_order"), "{output}");
    for end in ["", "commit\n", "up\n", "quit\n"] {
        let script = format!("{definitions}primitive d ocf:systole:Dummy\n{end}");
        let (output, cib) = run_script(&script);
        let expected = "FAILED line 2: o: there is no resource \"c\"";
        assert!(output.contains(expected), "{end}: {output}");
        assert_eq!(cib, CIB, "nothing is committed");
    }
}

#[test]
fn attributes_of_a_clone_without_keyword_cause_a_warning() {
    let warning = "clone-max is taken as a meta attribute";
    let (output, _) = run_script("configure clone c a clone-max=1");
    assert!(output.contains(warning), "{output}");
    let (output, _) = run_script("configure clone c a description=x meta clone-max=1");
    assert_eq!(output, "");
}
