//! Input written by or for other tools (crmsh, pcs, Pacemaker) means the same here.

#![expect(
    clippy::disallowed_methods,
    reason = "the tests start the program as a user does"
)]

use std::process::Command;

/// A temporary directory whose `cib.xml` is the `CIB_file`.
struct CibFile(tempfile::TempDir);

impl CibFile {
    fn new(cib: &str) -> Self {
        let file = Self(tempfile::tempdir().expect("a temporary directory"));
        file.write("cib.xml", cib);
        file
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.0.path().join(name), text).expect("the file is writable");
    }

    /// Returns the exit code, and standard output followed by standard error.
    fn run(&self, line: &str) -> (Option<i32>, String) {
        let output = Command::new(env!("CARGO_BIN_EXE_systole"))
            .args(line.split(' '))
            .current_dir(self.0.path())
            .env("CIB_file", self.0.path().join("cib.xml"))
            .env("SYSTOLE_DIR", self.0.path())
            .output()
            .expect("the program starts");
        let text = [output.stdout, output.stderr].concat();
        (
            output.status.code(),
            String::from_utf8_lossy(&text).into_owned(),
        )
    }

    fn ok(&self, line: &str) -> String {
        let (code, text) = self.run(line);
        assert_eq!(code, Some(0), "{line}: {text}");
        text
    }
}

const NODES: &str = r#"<node id="1" uname="n1"/><node id="2" uname="n2"/>"#;
const FENCE: &str = r#"<primitive id="fence" class="stonith" type="fence_dummy"/>"#;

fn cib(nodes: &str, resources: &str, status: &str) -> String {
    format!(
        r#"<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0"><configuration>
          <crm_config/><nodes>{nodes}</nodes><resources>{resources}</resources><constraints/>
        </configuration>{status}</cib>"#
    )
}

/// Before crmsh commits a change, it runs `crm_verify` on a CIB without a status section.
#[test]
fn verify_ignores_node_state_without_a_status_section() {
    let file = CibFile::new(&cib(NODES, FENCE, ""));
    assert_eq!(file.ok("crm_verify -VV -x cib.xml"), "");

    file.write("cib.xml", &cib(NODES, FENCE, "<status/>"));
    let (code, text) = file.run("crm_verify -VV -x cib.xml");
    assert_eq!(code, Some(78), "{text}");
    assert!(
        text.contains("n1 is unclean") && !text.contains("schema"),
        "{text}"
    );
}

#[test]
fn verify_suggests_verbose_in_words_that_pcs_recognizes() {
    let (code, text) = CibFile::new(&cib("", "", "")).run("crm_verify -x cib.xml");
    assert_eq!(code, Some(78), "{text}");
    assert!(text.ends_with("-V may provide more details\n"), "{text}");
}

#[test]
fn op_status_stands_in_for_a_missing_or_invalid_rc_code() {
    let app = r#"<primitive id="app" class="ocf" provider="pacemaker" type="Dummy"/>"#;
    for (task, result, expected) in [
        ("start", r#"op-status="0""#, "Started n1"),
        ("monitor", r#"op-status="0""#, "Started n1"),
        ("stop", r#"op-status="0""#, "Stopped"),
        ("start", r#"op-status="4""#, "FAILED n1"),
        ("stop", r#"op-status="2" rc-code="-2""#, "FAILED n1"),
    ] {
        let status = format!(
            r#"<status><node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member">
              <lrm id="1"><lrm_resources><lrm_resource id="app" class="ocf" provider="pacemaker" type="Dummy">
                <lrm_rsc_op id="app_last_0" operation="{task}" operation_key="app_{task}_0" interval="0" call-id="7"
                  transition-key="3:1:0:7f0a7a0e-0000-4000-8000-000000000001" {result}/>
              </lrm_resource></lrm_resources></lrm></node_state></status>"#
        );
        let text = CibFile::new(&cib(NODES, app, &status)).ok("crm_mon -1r");
        assert!(text.contains(expected), "{task} {result}: {text}");
    }
}

#[test]
fn nodes_of_another_cluster_do_not_take_the_ids_of_members() {
    for mode in ["update", "replace"] {
        let file = CibFile::new(&cib(NODES, "", "<status/>"));
        file.write(
            "in.crm",
            "node 1: alpha attributes rack=a\nnode 2: n1\nnode 7: beta\nnode 7: gamma\n",
        );
        file.ok(&format!("crm configure load {mode} in.crm"));
        let text = file.ok("cibadmin -Q -o nodes");
        let nodes = systole::xml::parse(&text, &systole::xml::Limits::CIB).expect("XML");
        let pairs = nodes
            .children()
            .filter_map(|node| node.get("uname").zip(node.id()));
        let mut pairs: Vec<_> = pairs.collect();
        pairs.sort_unstable();
        let expected = [
            ("alpha", "alpha"),
            ("beta", "7"),
            ("gamma", "gamma"),
            ("n1", "1"),
            ("n2", "2"),
        ];
        assert_eq!(pairs, expected, "{mode}");
    }
}

#[test]
fn duplicate_node_ids_are_reported_but_do_not_block_other_changes() {
    let nodes = format!(r#"{NODES}<node id="1" uname="alpha"/>"#);
    let file = CibFile::new(&cib(&nodes, FENCE, "<status/>"));
    let (code, text) = file.run("crm_verify -V -x cib.xml");
    assert_eq!(code, Some(78), "{text}");
    assert!(text.contains(r#"several nodes have the id "1""#), "{text}");
    file.ok("crm configure property maintenance-mode=false");
}

/// Returns a CIB with two nodes, the primitives `a`, `b` and `c`, and these statements.
fn configured(statements: &str) -> CibFile {
    let file = CibFile::new(&cib(NODES, "", "<status/>"));
    let primitives = ["a", "b", "c"].map(|id| format!("primitive {id} ocf:systole:Dummy\n"));
    file.write("in.crm", &(primitives.concat() + statements));
    file.ok("crm configure load update in.crm");
    file
}

#[test]
fn first_member_inherits_the_constraints_of_a_deleted_collective() {
    for (collective, deleted) in [
        ("clone x a", "x"),
        ("group x a b", "x"),
        ("group g a b\nclone x g", "g"),
    ] {
        let file = configured(&format!(
            "{collective}\nlocation l x -inf: n2\ncolocation k inf: c x\n"
        ));
        let text = file.ok(&format!("crm configure delete {deleted}"));
        assert!(
            text.contains("l now refers to a, because x was deleted"),
            "{text}"
        );
        let shown = file.ok("crm configure show k l");
        assert_eq!(shown, "colocation k inf: c a\nlocation l a -inf: n2\n");
    }
    let file = configured(
        "clone x a meta promotable=true\ncolocation k inf: c x:Promoted\norder o x:promote c:start\n",
    );
    let text = file.ok("crm configure delete x");
    assert_eq!(text, "also deleted: k\nalso deleted: o\n");
}

#[test]
fn an_id_may_be_written_as_a_pair() {
    let file = configured("clone id=x a\nlocation id=\"l\" x 1: n1\n");
    assert_eq!(
        file.ok("crm configure show x l"),
        "clone x a\nlocation l x 1: n1\n"
    );
}

#[test]
fn a_permission_may_have_a_description() {
    let file = configured("role r read description=\"all of it\" ref:a\n");
    let shown = file.ok("crm configure show r");
    assert_eq!(shown, "role r \\\n\tread description=\"all of it\" ref:a\n");
}

#[test]
fn fencing_levels_are_shown_as_a_statement_in_any_order() {
    let level = |(node, index, device): (&str, u8, &str)| {
        format!(
            r#"<fencing-level id="{node}-{index}" target="{node}" index="{index}" devices="{device}"/>"#
        )
    };
    let levels = [
        ("n2", 2, "pdu"),
        ("n1", 1, "fence"),
        ("n2", 1, "fence"),
        ("n1", 2, "pdu"),
    ];
    let levels = levels.map(level).concat();
    let topology = format!("<constraints/><fencing-topology>{levels}</fencing-topology>");
    let devices = format!("{FENCE}{}", FENCE.replace("\"fence\"", "\"pdu\""));
    let file =
        CibFile::new(&cib(NODES, &devices, "<status/>").replace("<constraints/>", &topology));
    let shown = file.ok("crm configure show fencing_topology");
    assert_eq!(shown, "fencing_topology fence pdu\n");
}

#[test]
fn an_id_ref_may_name_the_owner() {
    let file = configured(
        "primitive web ocf:systole:Dummy operations $id=checks op monitor interval=10s\n\
         primitive api ocf:systole:Dummy operations $id-ref=web\n\
         location api-at api rule $id-ref=web-at\n\
         location web-at web rule $id=first 100: #uname eq n1\n",
    );
    let xml = file.ok("cibadmin -Q");
    assert!(xml.contains(r#"<operations id-ref="checks"/>"#), "{xml}");
    assert!(xml.contains(r#"<rule id-ref="first"/>"#), "{xml}");
}

#[test]
fn corosync_1_members_are_imported_as_nodes() {
    let file = CibFile::new(&cib("", "", "<status/>"));
    let member = |host: u8| format!("member {{\nmemberaddr: 192.0.2.{host}\n}}\n");
    let members = [11, 12].map(member).concat();
    file.write(
        "corosync.conf",
        &format!("totem {{\ninterface {{\n{members}}}\n}}\n"),
    );
    let text = file.ok("crm import corosync.conf");
    assert!(
        text.contains("systole init --address 192.0.2.11:"),
        "{text}"
    );
    assert!(
        text.contains("systole join --address 192.0.2.12:"),
        "{text}"
    );

    file.write("corosync.conf", "totem {\nversion: 2\n}\n");
    let text = file.ok("crm import corosync.conf");
    assert!(text.contains("the file does not list any nodes"), "{text}");
}

#[test]
fn import_says_where_the_members_of_a_sync_group_belong() {
    let file = CibFile::new(&cib("", "", "<status/>"));
    file.write(
        "keepalived.conf",
        "vrrp_sync_group G {\nVI_1\n}\nvrrp_instance VI_1 {\ninterface eth0\nvirtual_router_id 51\n\
         virtual_ipaddress {\n192.0.2.10/24\n}\n}\n",
    );
    let text = file.ok("crm import lb1=keepalived.conf");
    assert!(text.contains("inside group { }"), "{text}");
}
