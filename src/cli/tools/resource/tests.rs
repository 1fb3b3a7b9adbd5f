//! Tests of command lines against a CIB file: their output and the resulting CIB.

use crate::{
    access::FileAccess,
    out::OutputBuffer,
    tools::tool::ToolOutput,
    xml::{self, Limits},
};

use super::*;

const CIB: &str = r##"<cib crm_feature_set="3.19.0" validate-with="pacemaker-4.0" admin_epoch="0" epoch="1" num_updates="0">
<configuration><crm_config/>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
<resources>
 <primitive id="a" class="ocf" provider="pacemaker" type="Dummy"/>
 <primitive id="b" class="ocf" provider="pacemaker" type="Dummy"/>
 <clone id="c"><meta_attributes id="c-meta_attributes"><nvpair id="cm" name="is-managed" value="true"/></meta_attributes>
  <primitive id="m" class="ocf" provider="pacemaker" type="Dummy"/></clone>
</resources>
<constraints>
 <rsc_colocation id="ab" rsc="a" with-rsc="b" score="INFINITY"/>
 <rsc_location id="b1" rsc="b" node="n1" score="5"/>
 <rsc_location id="cli-prefer-a" rsc="a" role="Started" node="n1" score="INFINITY"/>
 <rsc_location id="cli-ban-b-on-n2" rsc="b" role="Started"><rule id="r" score="-INFINITY" boolean-op="and">
  <expression id="e" attribute="#uname" operation="eq" value="n2"/>
  <date_expression id="d" operation="lt" end="2001-01-01 00:00:00Z"/></rule></rsc_location>
</constraints></configuration><status/></cib>"##;

/// Returns a CIB in which both nodes run an instance of the clone.
fn running() -> String {
    let node = |id: &str| {
        format!(
            "<node_state id='{id}' uname='n{id}' in_ccm='true' crmd='online' join='member' expected='member'>\
             <lrm id='{id}'><lrm_resources><lrm_resource id='m' class='ocf' provider='pacemaker' type='Dummy'>\
             <lrm_rsc_op id='m_last_0' operation_key='m_start_0' operation='start' call-id='2' rc-code='0' \
             op-status='0' interval='0' transition-key='1:0:0:u' transition-magic='0:0;1:0:0:u'/>\
             </lrm_resource></lrm_resources></lrm></node_state>"
        )
    };
    let status = format!("<status>{}{}</status>", node("1"), node("2"));
    CIB.replace("<status/>", &status)
}

/// Runs `crm_resource` and returns its exit code, its output and the resulting CIB.
fn crm_resource(line: &str) -> (i32, String, Element) {
    crm_resource_on(CIB, line)
}

fn crm_resource_on(cib: &str, line: &str) -> (i32, String, Element) {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("cib.xml");
    std::fs::write(&file, cib).unwrap();
    let args: Vec<String> = line.split(' ').map(str::to_owned).collect();
    let buffer = OutputBuffer::default();
    let mut tool = Tool {
        access: Box::new(FileAccess::new(&file)),
        out: crate::out::OutputWriter::from_writer(buffer.clone()),
        output: ToolOutput::new("crm_resource", &args),
    };
    let result = run(&mut tool, &args);
    let exit = tool.finish("crm_resource", result);
    let output = buffer.take();
    let after = xml::parse(std::fs::read(&file).unwrap(), &Limits::CIB).unwrap();
    (exit.0, output, after)
}

#[test]
fn meta_attribute_of_a_group_changes_members_that_set_it() {
    let group = r#"<group id="g"><primitive id="x" class="ocf" provider="pacemaker" type="Dummy">
        <meta_attributes id="xm"><nvpair id="xr" name="target-role" value="Started"/></meta_attributes>
        </primitive></group></resources>"#;
    let cib = CIB.replace("</resources>", group);
    for (line, expected) in [
        ("-r g --meta -p target-role -v Stopped", Some("Stopped")),
        ("-r g --meta -p target-role -v Stopped -f", Some("Started")),
        ("-r g --meta -d target-role", None),
    ] {
        let (exit, _, after) = crm_resource_on(&cib, line);
        let value = after.find_id("xr").and_then(|pair| pair.get("value"));
        assert_eq!((exit, value), (0, expected), "{line}");
    }
}

#[test]
fn move_replaces_previous_move_constraint() {
    let (exit, output, after) = crm_resource("-M -r a -N n2");
    assert_eq!((exit, output.as_str()), (0, ""));
    let constraint = after.find_id("cli-prefer-a").unwrap();
    assert_eq!(constraint.get("node"), Some("n2"));
    // One change removes the old constraint, and another adds the new one.
    assert_eq!(after.get("epoch"), Some("3"));
    assert_eq!(crm_resource("-M -r a -N nowhere").0, 105);
    assert_eq!(crm_resource("-M -r m:0 -N n1").0, 2);
    assert_eq!(crm_resource("-M -r a").0, 64);
}

#[test]
fn ban_prints_warning_unless_quiet() {
    let (exit, output, after) = crm_resource("-B -r c -N n1");
    assert_eq!(exit, 0);
    assert!(
        output.starts_with("WARNING: Creating rsc_location constraint 'cli-ban-c-on-n1'"),
        "{output}"
    );
    assert!(after.find_id("cli-ban-c-on-n1").is_some());
    let (_, output, after) = crm_resource("-B -r c -N n1 -Q --promoted");
    assert_eq!(output, "");
    let ban = after.find_id("cli-ban-c-on-n1").unwrap();
    assert_eq!(ban.get("role"), Some("Promoted"));
}

#[test]
fn clear_expired_removes_only_expired_constraints() {
    let (_, output, after) = crm_resource("-U -r b --expired");
    assert_eq!(output, "Removing constraint: cli-ban-b-on-n2\n");
    assert!(after.find_id("b1").is_some());
    let (_, output, _) = crm_resource("-U -r a --expired");
    assert_eq!(output, "");
    // Without a resource, `--expired` covers all resources, limited to one node if given.
    let (_, output, after) = crm_resource("-U --expired");
    assert_eq!(output, "Removing constraint: cli-ban-b-on-n2\n");
    assert!(after.find_id("cli-prefer-a").is_some());
    assert_eq!(crm_resource("-U --expired -N n1").1, "");
    assert_ne!(crm_resource("-U").0, 0);
    let (_, output, _) = crm_resource("-U -r a");
    assert_eq!(output, "Removing constraint: cli-prefer-a\n");
}

#[test]
fn meta_attribute_is_set_on_parent_clone() {
    let (_, output, after) = crm_resource("-r m --meta -p is-managed -v false");
    assert!(
        output.starts_with("Performing update of 'is-managed' on 'c', the parent of 'm'"),
        "{output}"
    );
    assert_eq!(after.find_id("cm").unwrap().get("value"), Some("false"));
    let (_, output, after) = crm_resource("-r m --meta -p is-managed -v false --force");
    assert_eq!(
        output,
        "Set 'm' option: id=m-meta_attributes-is-managed set=m-meta_attributes name=is-managed value=false\n"
    );
    assert_eq!(after.find_id("cm").unwrap().get("value"), Some("true"));
    let (_, output, after) = crm_resource("-r c --meta -d is-managed");
    assert_eq!(output, "Deleted 'c' option: id=cm name=is-managed\n");
    assert!(after.find_id("cm").is_none() && after.find_id("c-meta_attributes").is_some());
}

#[test]
fn recursive_set_updates_colocated_resources() {
    let (_, output, after) = crm_resource("-r b --meta -p target-role -v Stopped --recursive");
    assert_eq!(output.lines().count(), 2, "{output}");
    for id in [
        "a-meta_attributes-target-role",
        "b-meta_attributes-target-role",
    ] {
        assert_eq!(after.find_id(id).unwrap().get("value"), Some("Stopped"));
    }
}

#[test]
fn constraints_include_colocated_resources() {
    let (_, output, _) = crm_resource("-a -r a");
    assert_eq!(
        output,
        "Locations:\n  * Node n1 (score=INFINITY, id=cli-prefer-a, rsc=a)\n\
         Resources a is colocated with:\n  * b (score=INFINITY, id=ab)\n    * Locations:\n      \
         * Node n1 (score=5, id=b1, rsc=b)\n"
    );
}

#[test]
fn missing_resource_fails_but_missing_attribute_does_not() {
    assert_eq!(crm_resource("-r a -g nothing").0, 0);
    assert_eq!(crm_resource("-r z -g nothing").0, 105);
    assert_eq!(crm_resource("-W -r z").0, 105);
    assert_eq!(crm_resource("-W").0, 64);
    assert_eq!(crm_resource("-L extra").0, 64);
    // No such group exists, so the deletion trivially succeeds.
    let (exit, _, configuration) = crm_resource("-D -r a -t group");
    assert_eq!(exit, 0);
    assert!(configuration.find_id("a").is_some());
    // The deletion fails because a constraint still references the resource.
    assert_ne!(crm_resource("-D -r a -t primitive").0, 0);
}

#[test]
fn parse_errors_are_not_reported_as_xml() {
    let (exit, output, _) = crm_resource("--output-as=xml --list-options=nonsense");
    assert_eq!((exit, output.as_str()), (64, ""));
    let (_, output, _) = crm_resource("--output-as=xml -W -r a");
    assert!(
        output.contains("<nodes resource=\"a\"/>") && output.contains("code=\"0\""),
        "{output}"
    );
}

#[test]
fn locate_reverses_instances_and_ban_needs_one_node() {
    let running = running();
    let (_, output, _) = crm_resource_on(&running, "-W -r c");
    assert_eq!(
        output,
        "resource c is running on: n2\nresource c is running on: n1\n"
    );
    // If a command needs a single instance, the cloned primitive's id selects the first instance.
    let (exit, _, configuration) = crm_resource_on(&running, "-B -r m");
    assert_eq!(exit, 0);
    assert!(configuration.find_id("cli-ban-m-on-n1").is_some());
    assert_eq!(crm_resource_on(&running, "-B -r c").0, 64);
    let (exit, output, configuration) = crm_resource_on(&running, "-M -r c -N n1 --force");
    assert_eq!(exit, 0);
    assert!(output.contains("active in 2 locations"), "{output}");
    assert!(configuration.find_id("cli-prefer-c").is_some());
    let (_, output, _) = crm_resource_on(&running, "-Y -r m");
    assert_eq!(output, "Resource m:0 is running\n");
}
