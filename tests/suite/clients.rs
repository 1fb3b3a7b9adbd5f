//! Output and environment handling that clients of Pacemaker's tools rely on. The binary is invoked
//! as they invoke it, under the tools' names.

#![allow(
    clippy::disallowed_methods,
    reason = "a test that starts the program as a client does"
)]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::SYSTOLE;

const CIB: &str = r#"<cib validate-with="pacemaker-3.9" crm_feature_set="3.16.1" admin_epoch="0" epoch="5" num_updates="0">
<configuration><crm_config/><nodes/><resources><primitive id="a" class="ocf" provider="systole" type="Dummy"/></resources>
<constraints/></configuration><status/></cib>"#;

/// A test environment with a CIB file and its own agents.
struct Machine {
    folder: tempfile::TempDir,
}

impl Machine {
    fn new() -> Self {
        let machine = Machine {
            folder: tempfile::tempdir().expect("a folder"),
        };
        let mut links = Command::new(SYSTOLE);
        links.arg("links").arg(machine.at("tools"));
        assert!(links.output().expect("the program starts").status.success());
        fs::write(machine.at("cib.xml"), CIB).expect("a file");
        machine
    }

    fn at(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Installs a world-executable agent.
    fn agent(&self, name: &str, text: &str) {
        let path = self.at(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
        fs::write(&path, text).expect("a file");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("chmod succeeds");
    }

    /// Runs a tool. Leading `NAME=VALUE` arguments set environment variables.
    fn call(&self, line: &str) -> Output {
        let mut words = line.split(' ').peekable();
        let mut environment = Vec::new();
        while let Some(pair) = words.next_if(|word| !word.starts_with('-') && word.contains('=')) {
            environment.extend(pair.split_once('='));
        }
        let tool = self.at("tools").join(words.next().expect("a tool"));
        let mut command = Command::new(tool);
        command
            .args(words)
            .env("CIB_file", self.at("cib.xml"))
            .env("CIB_shadow_dir", self.at("copies"))
            .env("OCF_ROOT", self.at("ocf"))
            .env("SYSTOLE_AGENTS", self.at("own"))
            .env_remove("CIB_shadow")
            .envs(environment);
        command.output().expect("the program starts")
    }

    fn said(&self, line: &str) -> String {
        let Output { stdout, stderr, .. } = self.call(line);
        String::from_utf8_lossy(&[stdout, stderr].concat()).into_owned()
    }
}

#[test]
fn shadow_cib_is_selected_by_name() {
    let machine = Machine::new();
    machine.said("crm cib new trial");
    machine.said("crm -c trial configure rename a b");
    let show = |which: &str| machine.said(&format!("crm {which}configure show"));
    assert!(show("-c trial ").contains("primitive b "));
    assert!(
        show("").contains("primitive a "),
        "the live CIB is unchanged"
    );
    assert!(machine.said("crm -c trial cib list").contains("trial *"));
    let path = machine.at("cib.xml");
    let file = format!("CIB_file= crm -c {} configure show", path.display());
    assert!(
        machine.said(&file).contains("primitive a "),
        "the CIB file is unchanged"
    );
}

#[test]
fn active_shadow_cib_is_reset_without_force() {
    let machine = Machine::new();
    machine.said("crm_shadow -b --create one");
    machine.said("crm_shadow -b --create two");
    let reset = |line: &str| machine.call(line).status.code();
    assert_eq!(reset("CIB_shadow=one crm_shadow -b --reset one"), Some(0));
    assert_eq!(reset("CIB_shadow=one crm_shadow -b --reset two"), Some(64));
    assert_eq!(reset("CIB_shadow=one crm_shadow -b --delete one"), Some(64));
}

#[test]
fn content_valid_in_another_schema_does_not_block_changes() {
    let machine = Machine::new();
    let create = "cibadmin -C -o crm_config -X <cluster_property_set/>";
    let create = create.replace("/>", "\tid='o'/>");
    let with = |section: &str, inside: &str| {
        let inside = format!("<{section}>{inside}</{section}>");
        let text = match section {
            "constraints" => CIB.replace("<constraints/>", &inside),
            _ => CIB.replace("<constraints/>", &format!("<constraints/>{inside}")),
        };
        fs::write(machine.at("cib.xml"), text).expect("a file");
        machine.call(&create).status.code()
    };
    let role = |xpath: &str| {
        format!("<acl_role id='r'><acl_permission id='p' kind='read' xpath='{xpath}'/></acl_role>")
    };
    assert_eq!(with("acls", &role("/cib/configuration/")), Some(0));
    let itself = "<rsc_colocation id='c' rsc='a' with-rsc='a' score='1'/>";
    assert_eq!(with("constraints", itself), Some(0));
    // A reference to a missing resource is rejected, as in Pacemaker.
    let stranger = "<rsc_colocation id='c' rsc='a' with-rsc='z' score='1'/>";
    assert_eq!(with("constraints", stranger), Some(78));
    // New content is validated strictly.
    fs::write(machine.at("cib.xml"), CIB).expect("a file");
    let new = machine.said("crm configure role r read xpath:/cib/");
    assert!(new.contains("XPath"), "{new}");
}

#[test]
fn short_agent_name_resolves_to_the_third_party_agent() {
    let machine = Machine::new();
    let agents =
        |provider: &str| machine.said(&format!("crm_resource --list-agents ocf:{provider}"));
    assert!(
        agents("systole").contains("IPaddr2"),
        "our agent is listed if no other provider has one of that name"
    );
    machine.agent("ocf/resource.d/heartbeat/IPaddr2", "#!/bin/sh\n");
    assert!(!agents("systole").contains("IPaddr2") && agents("systole").contains("check"));
    assert!(agents("heartbeat").contains("IPaddr2"));
    let providers = machine.said("crm_resource --list-ocf-alternatives IPaddr2");
    assert_eq!(providers, "heartbeat\n");
    systole_cluster::agents::install(&machine.at("own"), Path::new(SYSTOLE))
        .expect("agents are written");
    let own = machine.call("crm_resource --show-metadata ocf:systole:IPaddr2");
    assert!(
        own.status.success(),
        "our agent is still available under its full name"
    );
}

#[test]
fn a_fence_device_is_validated_without_a_target() {
    let machine = Machine::new();
    let agent = r#"#!/bin/sh
input=$(cat)
case $input in
*metadata*) echo '<resource-agent name="x"><parameters><parameter name="plug"/></parameters><actions><action name="off"/></actions></resource-agent>' ;;
*odd=*) echo "what is odd?" >&2; exit 0 ;;
*plug=*) exit 0 ;;
*) echo "which plug?" >&2; exit 1 ;;
esac
"#;
    machine.agent("own/fence/fence_strict", agent);
    let said = machine.said("stonith_admin --validate --agent fence_strict --option ip=127.0.0.1");
    assert_eq!(said, "Validation of fence_strict succeeded\n");
    let said = machine.said("stonith_admin --validate --agent fence_strict --option odd=1");
    assert!(said.ends_with("succeeded\nwhat is odd?\n"), "{said}");
    let said = machine.said("stonith_admin --metadata --agent fence_strict --output-as=xml");
    assert!(
        said.contains("<metadata><![CDATA[") && said.contains("<resource-agent"),
        "{said}"
    );
}

#[test]
fn validation_output_includes_all_agent_output() {
    let machine = Machine::new();
    let agent =
        "#!/bin/sh\necho looked\necho 'no such <address>' >&2\nexit ${OCF_RESKEY_code:-0}\n";
    machine.agent("ocf/resource.d/heartbeat/Talker", agent);
    let call = "crm_resource --validate --class ocf --provider heartbeat --agent Talker --option";
    for code in [0, 6] {
        let said = machine.said(&format!("{call} code={code} --output-as xml"));
        assert!(said.contains("<output source=\"stdout\">looked"), "{said}");
        assert!(
            said.contains("<output source=\"stderr\">no such &lt;address&gt;"),
            "{said}"
        );
    }
    assert!(
        machine
            .said(&format!("{call} code=6"))
            .ends_with("looked\nno such <address>\n")
    );
}

#[test]
fn xml_output_includes_the_request() {
    let machine = Machine::new();
    let said = machine.said("crm_mon --one-shot --output-as=xml");
    let program = machine.at("tools").join("crm_mon");
    let call = format!(
        "request=\"{} --one-shot --output-as=xml\"",
        program.display()
    );
    assert!(said.contains(&call), "{said}");
    let metadata = machine.said("crm_resource --show-metadata ocf:pacemaker:remote");
    let monitor = metadata.lines().find(|line| line.contains("\"monitor\""));
    assert!(
        monitor.is_some_and(|line| !line.contains("interval")),
        "the metadata must leave the monitor interval to the client"
    );
    assert!(Path::new(&program).exists());
}
