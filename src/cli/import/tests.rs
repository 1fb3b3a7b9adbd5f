use super::*;
use crate::blocks::IncludedFile;

use crate::language::{Document, Mode, parse_all};
use crate::xml::Element;

pub(super) fn source(file: &str, text: &str) -> Source {
    Source {
        file: file.to_owned(),
        text: text.to_owned(),
        is_lossy: false,
        kind: None,
        node: None,
    }
}

fn no_includes(_: &str, pattern: &str) -> Result<Vec<IncludedFile>, String> {
    Err(format!("{pattern} does not exist"))
}

pub(super) fn default_context() -> ImportContext<'static> {
    ImportContext {
        local_host: "here",
        alerts: "/agents",
        is_mixed: false,
        pair: None,
        include: &no_includes,
        environment: &|_| None,
        read_program: &|_| Some(String::new()),
        find_user: &|_, _| None,
        path_permissions: &|_| Vec::new(),
        existing: None,
        has_third_vote: false,
        may_combine: false,
    }
}

pub(super) fn imported(sources: &[Source]) -> ImportResult {
    import(sources, &default_context()).unwrap_or_else(|error| panic!("{error}"))
}

/// Returns the imported configuration after checking that the crm shell parser accepts it.
pub(super) fn text(import: &ImportResult) -> String {
    let text = import.text().unwrap_or_else(|error| panic!("{error}"));
    let objects = parse_all(&text).unwrap_or_else(|error| panic!("{error}\n{text}"));
    let mut document = Document::new(Element::new("configuration"));
    document
        .put_all(objects, Mode::Create)
        .unwrap_or_else(|error| panic!("{error}\n{text}"));
    text
}

pub(super) fn import_error(text: &str, kind: ImportFormat) -> String {
    let source = Source {
        kind: Some(kind),
        ..source("f", text)
    };
    let result = import(&[source], &default_context()).and_then(|import| import.text());
    let error = result.expect_err("the import fails");
    assert!(error.cure.is_some(), "no hint: {error}");
    error.to_string()
}

/// Returns `LINE VERDICT` for each note whose item starts with `what`.
pub(super) fn verdicts(import: &ImportResult, what: &str) -> Vec<String> {
    let about = import
        .notes
        .iter()
        .filter(|note| note.what.starts_with(what));
    about
        .map(|note| format!("{} {}", note.at.line, note.verdict.label()))
        .collect()
}

const TWO: &str = "\
totem {
    version: 2
    cluster_name: web
    transport: knet
    crypto_cipher: aes256
    token: 10000
    interface {
        mcastport: 5500
    }
}
nodelist {
    node {
        ring0_addr: 192.0.2.1
        ring1_addr: 2001:db8::1
        name: n1
        nodeid: 1
    }
    node {
        ring0_addr: 192.0.2.2
        name: n2
        quorum_votes: 2
    }
}
quorum {
    provider: corosync_votequorum
    two_node: 1
    wait_for_all: 1
    auto_tie_breaker: 0
    # a comment: with a colon
}
logging { \n    to_syslog: yes\n}
";

#[test]
fn corosync_conf_becomes_init_and_join_steps() {
    let read = imported(&[source("corosync.conf", TWO)]);
    assert_eq!(
        read.steps,
        [
            "systole init --name n1 --address 192.0.2.1:5500 --address [2001:db8::1]:5500 --cluster web",
            "systole join --name n2 --address 192.0.2.2:5500 TOKEN   # get the token with: systole token",
            "profile = \"wan\" in /etc/systole/systole.toml of each node, or systole daemon --profile wan",
            "crm configure property node-loss-timeout=10000ms",
            "crm cluster two-node on   # needs fence devices; otherwise: systole token --role witness",
        ]
    );
    assert_eq!(verdicts(&read, "quorum_votes: 2"), ["21 no equivalent"]);
    assert_eq!(verdicts(&read, "crypto_cipher"), ["5 not needed"]);
    assert_eq!(verdicts(&read, "wait_for_all"), ["27 not needed"]);
    assert_eq!(verdicts(&read, "auto_tie_breaker"), ["28 not needed"]);
    assert_eq!(text(&read), "");
}

#[test]
fn a_quorum_device_becomes_a_witness() {
    let conf = "quorum {\n device {\n model: net\n net {\n host: qnet.example\n algorithm: ffsplit\n }\n }\n \
                last_man_standing: 1\n}\n";
    let read = imported(&[source("corosync.conf", conf)]);
    assert!(read.steps[0].starts_with("systole join --name witness --address qnet.example"));
    assert_eq!(verdicts(&read, "device net"), ["2 became"]);
    assert_eq!(verdicts(&read, "last_man_standing"), ["9 no equivalent"]);
}

#[test]
fn corosync_errors_report_line_numbers() {
    for (text, expected) in [
        (
            "totem {\n version: 2\n",
            "f:1: the section totem is never closed",
        ),
        ("totem {\n}\n}\n", "f:3: unmatched }"),
        ("totem {\n version 2\n}\n", "f:2: \"version 2\" is neither"),
        (
            "totem {\n token: soon\n}\n",
            "f:2: \"soon\" is not a number",
        ),
        (
            "nodelist {\n node {\n name: a\n }\n}\n",
            "f:2: this node has no ring0_addr",
        ),
    ] {
        let message = import_error(text, ImportFormat::Corosync);
        assert!(message.starts_with(expected), "{message}");
    }
}

const OLD_CIB: &str = r#"<cib validate-with="pacemaker-1.2" epoch="5" num_updates="0" admin_epoch="0">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="o1" name="stonith-enabled" value="false"/>
        <nvpair id="o2" name="dc-version" value="1.1.10"/>
        <nvpair id="o3" name="no-such-option" value="1"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="n1"/>
      <node id="2" uname="n2"><instance_attributes id="n2a"><nvpair id="n2a-r" name="rack" value="a"/></instance_attributes></node>
    </nodes>
    <resources>
      <master id="ms">
        <meta_attributes id="ms-m"><nvpair id="ms-m-1" name="master-max" value="1"/></meta_attributes>
        <primitive id="s" class="ocf" provider="pacemaker" type="Stateful"/>
      </master>
      <primitive id="v" class="ocf" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="v-i"><nvpair id="v-i-ip" name="ip" value="192.0.2.9"/></instance_attributes>
      </primitive>
    </resources>
    <constraints>
      <rsc_colocation id="c" rsc="v" with-rsc="ms" with-rsc-role="Master" score="INFINITY"/>
    </constraints>
  </configuration>
  <status><node_state id="1" uname="n1"/></status>
</cib>"#;

#[test]
fn old_cib_is_upgraded_to_current_schema() {
    let read = imported(&[source("cib.xml", OLD_CIB)]);
    let text = text(&read);
    assert!(text.contains("clone ms s"), "{text}");
    assert!(text.contains("promotable=true"), "{text}");
    assert!(text.contains("colocation c inf: v ms:Master"), "{text}");
    assert!(!text.contains("dc-version"), "{text}");
    assert!(
        text.contains("rack=a") && !text.contains("node 1"),
        "{text}"
    );
    assert_eq!(verdicts(&read, "dc-version"), ["6 not needed"]);
    assert_eq!(verdicts(&read, "no-such-option"), ["7 no equivalent"]);
    assert_eq!(verdicts(&read, "master ms"), ["15 became"]);
    assert_eq!(verdicts(&read, "status"), ["27 not needed"]);
    assert_eq!(read.steps.len(), 2);
}

#[test]
fn nodes_that_did_not_join_are_left_out() {
    let mut read = imported(&[source("cib.xml", OLD_CIB)]);
    assert_eq!(read.keep_nodes(&["n1".to_owned()]), ["n2"]);
    assert!(!text(&read).contains("rack=a"));
}

#[test]
fn cib_errors_report_line_numbers() {
    for (text, expected) in [
        ("<cib>\n<configuration>\n</cib>", "f:3: "),
        ("<cib/>", "f:1: the CIB has no <configuration>"),
        ("<html/>", "f:1: <html> is not a CIB element"),
        (
            "<cib validate-with='pacemaker-3.0' admin_epoch='0' epoch='0' num_updates='0'>\n<configuration>\n\
             <crm_config/><nodes/><resources>\n<primitive id='a'/></resources><constraints/></configuration><status/></cib>",
            "f:4: ",
        ),
        (
            "<configuration><resources/><constraints>\n<rsc_location id='l' rsc='gone' node='n' score='1'/></constraints>\
             <nodes><primitive id='x'/></nodes></configuration>",
            "f:2: <primitive> is not allowed in <nodes>",
        ),
    ] {
        let message = import_error(text, ImportFormat::Cib);
        assert!(message.starts_with(expected), "{message}");
    }
}

#[test]
fn crm_script_imports_its_configuration() {
    let script = "configure\nprimitive a ocf:pacemaker:Dummy \\\n  op monitor interval=10s\n\
                  crm configure location l a 100: n1\ncommit\nend\nresource start a\n\
                  xml <primitive id=\"b\" class=\"ocf\" provider=\"pacemaker\" type=\"Dummy\"/>\n";
    let read = imported(&[source("a.crm", script)]);
    let text = text(&read);
    assert!(
        text.contains("location l a 100: n1") && text.contains("primitive b"),
        "{text}"
    );
    assert_eq!(verdicts(&read, "location l"), ["4 became"]);
    assert_eq!(verdicts(&read, "commit"), ["5 not needed"]);
    assert_eq!(verdicts(&read, "resource start a"), ["7 no equivalent"]);
    for (script, expected) in [
        ("primitive a\n\nprimitive b ocf:x:y pasams a=b\n", "f:1: "),
        (
            "primitive b ocf:x:y\nprimitive c ocf:x:y params a='b\n",
            "f:2: the quote",
        ),
        (
            "primitive b ocf:x:y\ngroup g b c\n",
            "f:2: g: there is no resource \"c\"",
        ),
    ] {
        let message = import_error(script, ImportFormat::Crm);
        assert!(message.starts_with(expected), "{message}");
    }
}

#[test]
fn accepts_legacy_cib_without_status() {
    let cib = "<cib validate-with='pacemaker-1.1' admin_epoch='0' epoch='0' num_updates='0'><configuration><crm_config>\n\
               <cluster_property_set id='o'><nvpair id='o1' name='default-resource-stickiness' value='100'/>\n\
               <nvpair id='o2' name='expected-quorum-votes' value='2'/></cluster_property_set></crm_config><nodes/>\n\
               <resources><primitive id='p' class='stonith' type='external/sbd'/></resources><constraints/></configuration></cib>";
    let read = imported(&[source("cib.xml", cib)]);
    let text = text(&read);
    assert!(text.contains("resource-stickiness=100"), "{text}");
    let stickiness = read
        .notes
        .iter()
        .find(|note| note.what.starts_with("default-"));
    let new = "rsc_defaults resource-stickiness=100".to_owned();
    assert_eq!(
        stickiness.map(|note| &note.verdict),
        Some(&note::ConversionResult::Became(new))
    );
    assert_eq!(verdicts(&read, "expected-quorum-votes"), ["3 not needed"]);
    assert_eq!(verdicts(&read, "stonith:external/sbd"), ["4 no equivalent"]);
}

#[test]
fn legacy_option_names_are_converted() {
    let script = "property default-resource-stickiness=100 default-action-timeout=120s no_quorum_policy=stop \\\n\
                  stonith-enabled=false expected-quorum-votes=2\n";
    let read = imported(&[source("a.crm", script)]);
    let text = text(&read);
    for part in [
        "rsc_defaults",
        "resource-stickiness=100",
        "op_defaults",
        "timeout=120s",
        "no-quorum-policy=stop",
    ] {
        assert!(text.contains(part), "{part} is not in\n{text}");
    }
    assert!(
        !text.contains("default-") && !text.contains("expected"),
        "{text}"
    );
    assert_eq!(verdicts(&read, "default-action-timeout"), ["1 became"]);
}

#[test]
fn suggests_replacements_for_cluster_glue_plugins() {
    let read = imported(&[source(
        "a.crm",
        "primitive f stonith:external/ipmi params hostname=n1\n",
    )]);
    assert_eq!(
        verdicts(&read, "stonith:external/ipmi"),
        ["1 no equivalent"]
    );
    assert!(read.notes[0].verdict.text().contains("fence_ipmilan"));
}

#[test]
fn typographic_quotes_become_plain_ones() {
    let script = "primitive a ocf:x:y params ip=“192.0.2.1” b=\"“kept”\" c=don’t\n# “a comment”\n";
    let read = imported(&[source("a.crm", script)]);
    let text = text(&read);
    assert!(
        text.contains("ip=192.0.2.1") && text.contains("“kept”"),
        "{text}"
    );
    assert_eq!(verdicts(&read, "“192.0.2.1”"), ["1 became"]);
    let conf = "vrrp_script s {\n script “/bin/check now”\n}\nvrrp_instance A {\n track_script {\n s\n }\n}\n";
    let read = imported(&[source("k.conf", conf)]);
    assert!(self::text(&read).contains("command=\"/bin/check now\""));
}

const NAMELESS: &str = "nodelist {\n node {\n ring0_addr: 192.0.2.1\n nodeid: 1\n }\n node {\n ring0_addr: 192.0.2.2\n }\n}\n";

#[test]
fn unnamed_nodes_take_names_from_cib() {
    let cib = "<configuration><nodes>\n<node id='1' uname='alpha'/><node id='3221225986' uname='beta'/><node id='3' uname='gamma'/>\
               </nodes></configuration>";
    let read = imported(&[source("corosync.conf", NAMELESS), source("cib.xml", cib)]);
    let steps: Vec<&str> = read
        .steps
        .iter()
        .map(|step| &step[..step.len().min(52)])
        .collect();
    assert_eq!(
        steps,
        [
            "systole init --name alpha --address 192.0.2.1:5405",
            "systole join --name beta --address 192.0.2.2:5405 TO",
            "systole join --name gamma --address ADDRESS TOKEN   ",
        ]
    );
    let read = imported(&[source("corosync.conf", NAMELESS)]);
    assert!(read.steps[0].starts_with("systole init --address 192.0.2.1:5405"));
    assert!(
        read.notes
            .iter()
            .any(|note| note.verdict.text().contains("the host's name"))
    );
}

#[test]
fn detects_file_type_from_content() {
    assert_eq!(ImportFormat::detect(OLD_CIB), Some(ImportFormat::Cib));
    assert_eq!(ImportFormat::detect(TWO), Some(ImportFormat::Corosync));
    assert_eq!(
        ImportFormat::detect("! a comment\nglobal_defs {\n}\n"),
        Some(ImportFormat::Keepalived)
    );
    assert_eq!(
        ImportFormat::detect("@lb1 vrrp_instance A {\n}\n"),
        Some(ImportFormat::Keepalived)
    );
    assert_eq!(
        ImportFormat::detect("# a comment\nprimitive a ocf:x:y\n"),
        Some(ImportFormat::Crm)
    );
    assert_eq!(ImportFormat::detect("Dear reader,\n"), None);
}

/// Arbitrary input never panics, and the output can be parsed again.
#[test]
fn arbitrary_text_is_imported_or_rejected() {
    use proptest::prelude::*;
    let words = prop::sample::select(vec![
        "vrrp_instance",
        "VI_1",
        "{",
        "}",
        "\n",
        " ",
        "virtual_ipaddress",
        "10.0.0.1/24",
        "dev",
        "eth0",
        "priority",
        "100",
        "track_script",
        "vrrp_script",
        "script",
        "\"",
        "'",
        "weight",
        "-5",
        "$A=b",
        "$A",
        "${A}",
        "@h ",
        "@^h ",
        "include",
        "x",
        "\\\n",
        "!",
        "#",
        "vrrp_sync_group",
        "group",
        "notify_master",
        "global_defs",
        ":",
        "node",
        "ring0_addr: 1.2.3.4",
        "quorum",
        "device",
        "model: net",
        "primitive",
        "ocf:a:b",
        "location",
        "rule",
        "<cib>",
        "</cib>",
        "é",
        "\u{0}",
        "=",
        "track_interface",
        "virtual_routes",
        "via",
        "unicast_peer",
        "notification_email",
    ]);
    let texts = prop::collection::vec(words, 0..60).prop_map(|words| words.concat());
    let any = prop_oneof![texts, ".{0,80}"];
    proptest!(ProptestConfig::with_cases(400), |(text in any)| {
        for kind in [ImportFormat::Cib, ImportFormat::Crm, ImportFormat::Corosync, ImportFormat::Keepalived] {
            let source = Source { kind: Some(kind), ..source("f", &text) };
            if let Ok(import) = import(&[source], &default_context())
                && let Ok(text) = import.text()
            {
                prop_assert!(parse_all(&text).is_ok(), "{}", text);
            }
        }
    });
}
