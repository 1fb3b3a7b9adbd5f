//! Tests that a form changes exactly what the user changed.

use std::collections::BTreeMap;

use super::*;
use crate::{
    cib::Cib,
    language::Document,
    ops::agents::AgentDescription,
    xml::{Element, Limits, parse, write::compact},
};

const METADATA: &str = "<resource-agent><parameters>\
    <parameter name='note'/><parameter name='port'><content type='integer' default='80'/></parameter>\
    <parameter name='host' required='1'/><parameter name='key' private='1'/>\
    <parameter name='former' deprecated='1'/></parameters><actions>\
    <action name='start' timeout='40s'/><action name='meta-data' timeout='5s'/>\
    <action name='monitor' timeout='30s' interval='10s' depth='0'/>\
    <action name='monitor' timeout='60s' interval='1m' depth='10'/></actions></resource-agent>";

const CONFIGURATION: &str = "<configuration><crm_config><cluster_property_set id='cib-bootstrap-options'>\
    <nvpair id='o1' name='stonith-enabled' value='false'/><nvpair id='o2' name='agent-state' value='x'/>\
    </cluster_property_set></crm_config><nodes><node id='1' uname='n1'/><node id='far' uname='far' type='remote'/></nodes><resources>\
    <primitive id='db' class='ocf' provider='x' type='A'><!-- a comment -->\
    <instance_attributes id='night' score='9'><rule id='r' score='0'><expression id='e' attribute='a' operation='defined'/></rule>\
    <nvpair id='night-port' name='port' value='81'/></instance_attributes>\
    <instance_attributes id='own'><nvpair id='p1' name='host' value='old'/><nvpair id='p2' name='password' value='hunter2'/>\
    <nvpair id='p3' name='key' value='opensesame'/><nvpair id='p4' name='stored' value='lrm://'/>\
    <nvpair id='p5' name='lines' value='a&#13;&#10;b'/><nvpair id='p6' name='empty' value=''/></instance_attributes>\
    <meta_attributes id-ref='shared'/><utilization id='u'><nvpair id='u1' name='cpu' value='1'/></utilization>\
    <operations><op id='watch' name='monitor' interval='5s' start-delay='1s'/></operations></primitive>\
    <group id='g'><meta_attributes id='shared'><nvpair id='m1' name='priority' value='3'/></meta_attributes>\
    <primitive id='a' class='ocf' provider='x' type='A'/><primitive id='b' class='ocf' provider='x' type='A'/></group>\
    <primitive id='far' class='ocf' provider='pacemaker' type='remote'/></resources><constraints>\
    <rsc_location id='l' rsc='db'><rule id='lr' score='5'><expression id='le' attribute='a' operation='defined'/></rule></rsc_location>\
    <rsc_order id='o'><resource_set id='os'><resource_ref id='db'/><resource_ref id='g'/><resource_ref id='far'/></resource_set></rsc_order>\
    </constraints></configuration>";

fn read(text: &str) -> Element {
    parse(text, &Limits::CIB).expect("well-formed")
}

fn existing(id: &str) -> FormTarget {
    FormTarget::Existing(id.to_owned())
}

fn new_primitive() -> FormTarget {
    FormTarget::NewPrimitive("ocf:x:A".parse().expect("an agent name"))
}

fn open(configuration: &str, target: &FormTarget, input: &BTreeMap<String, String>) -> ObjectForm {
    let cib = Cib::new(Element::new("cib").with_child(read(configuration)));
    let description = AgentDescription::from_metadata(&read(METADATA));
    let form = ObjectForm::with_descriptions(&cib, target.clone(), &|_| Ok(description.clone()));
    let mut form = form.expect("the object has a form");
    form.read_input(input, "salt");
    form
}

/// Loads the form of `CONFIGURATION`, types into it, and submits all fields as a browser does.
/// `now` is the configuration at the time of the submission.
fn submit(now: &str, target: &FormTarget, typed: &[(&str, &str)]) -> ObjectForm {
    let mut input = BTreeMap::new();
    let loaded = open(CONFIGURATION, target, &input);
    for field in loaded.fields.into_iter().filter(|it| it.lock.is_none()) {
        input.insert(format!("{BASE_PREFIX}{}", field.slot.key()), field.base);
        input.insert(field.slot.key(), field.input);
    }
    input.extend(typed.iter().map(|(k, v)| (k.to_string(), v.to_string())));
    open(now, target, &input)
}

fn apply(configuration: &str, form: &ObjectForm) -> Document {
    let mut document = Document::new(read(configuration));
    let edit = form.edit().unwrap_or_else(|| panic!("{form:#?}"));
    edit.apply(&mut document).expect("the edit applies");
    document
}

/// Asserts that the input replaces `old` with `new` in the XML, and changes nothing else.
fn assert_edit(target: &FormTarget, typed: &[(&str, &str)], old: &str, new: &str) {
    assert!(CONFIGURATION.contains(old), "{old}");
    let changed = apply(CONFIGURATION, &submit(CONFIGURATION, target, typed));
    let expected = read(&CONFIGURATION.replacen(old, new, 1));
    assert_eq!(compact(changed.configuration()), compact(&expected));
}

fn field<'f>(form: &'f ObjectForm, key: &str) -> &'f Field {
    let found = form.fields.iter().find(|it| it.slot.key() == key);
    found.unwrap_or_else(|| panic!("no field {key}"))
}

#[test]
fn untouched_form_changes_nothing() {
    let objects = ["db", "g", "a", "l", "o"].map(existing);
    for target in objects.into_iter().chain([FormTarget::Properties]) {
        assert_edit(&target, &[], "<nodes>", "<nodes>");
    }
}

#[test]
fn edit_changes_only_its_field() {
    let db = existing("db");
    let odd = [("parameter.host", " \"a\" 'b'\n\t\\ <c> ")];
    let escaped = "' \"a\" &apos;b&apos;&#10;&#9;\\ &lt;c> '";
    assert_edit(&db, &odd, "'old'", escaped);
    assert_edit(&db, &[("parameter.key", "new")], "opensesame", "new");
    let password = "<nvpair id='p2' name='password' value='hunter2'/>";
    assert_edit(&db, &[("parameter.password", "")], password, "");
    // The value in the set with a rule stays.
    let added = "value=''/><nvpair id='own-port' name='port' value='82'/>";
    assert_edit(&db, &[("parameter.port", " 82")], "value=''/>", added);
    assert_edit(&db, &[("op.watch.interval", "7s")], "'5s'", "'7s'");
    let op = "<op id='watch' name='monitor' interval='5s' start-delay='1s'/>";
    assert_edit(&db, &[("op.watch.used", "")], op, "");
    let both = format!("{op}<op id='db-start-0s' name='start' interval='0s' timeout='40s'/>");
    assert_edit(&db, &[("action.start.used", "yes")], op, &both);
    let enabled = [("property.stonith-enabled", "true")];
    assert_edit(&FormTarget::Properties, &enabled, "'false'", "'true'");
    let role = [("attribute.role", "Promoted")];
    assert_edit(
        &existing("l"),
        &role,
        "rsc='db'",
        "rsc='db' role='Promoted'",
    );
    // Another object refers to the emptied set.
    let priority = "<nvpair id='m1' name='priority' value='3'/>";
    assert_edit(&existing("g"), &[("meta.priority", "")], priority, "");
}

#[test]
fn secrets_are_masked_and_foreign_values_are_locked() {
    let form = submit(CONFIGURATION, &existing("db"), &[]);
    for it in &form.fields {
        let shown = format!("{} {}", it.input, it.base);
        assert!(!shown.contains("hunter2") && !shown.contains("opensesame"));
    }
    for (key, lock) in [
        ("parameter.stored", Lock::StoredSecret),
        ("parameter.lines", Lock::ControlCharacters),
        ("meta.priority", Lock::Shared),
    ] {
        assert_eq!(field(&form, key).lock, Some(lock));
        let changed = submit(CONFIGURATION, &existing("db"), &[(key, "1")]);
        assert_eq!(changed.edit(), None);
    }
    assert!(field(&form, "parameter.port").has_rule);
}

#[test]
fn concurrent_changes_are_merged_or_reported() {
    let db = existing("db");
    let theirs = CONFIGURATION.replace("'old'", "'theirs'");
    let theirs = theirs.replace("hunter2", "rotated");
    let merged = apply(&theirs, &submit(&theirs, &db, &[("parameter.key", "k")]));
    let expected = read(&theirs.replace("opensesame", "k"));
    assert_eq!(*merged.configuration(), expected);

    for (key, shown) in [
        ("parameter.host", "theirs"),
        ("parameter.password", "******"),
    ] {
        let form = submit(&theirs, &db, &[(key, "mine")]);
        assert_eq!(form.edit(), None);
        let conflict = field(&form, key).conflict.clone().expect("a conflict");
        assert_eq!(conflict.theirs, shown);
        let overwrite = format!("{OVERWRITE_PREFIX}{key}");
        let form = submit(
            &theirs,
            &db,
            &[(key, "mine"), (&overwrite, &conflict.token)],
        );
        assert!(compact(apply(&theirs, &form).configuration()).contains("\"mine\""));
    }

    let renamed = CONFIGURATION.replace("'watch'", "'other'");
    assert!(submit(&renamed, &db, &[]).edit().is_some());
    let form = submit(&renamed, &db, &[("op.watch.timeout", "9s")]);
    assert_eq!(form.vanished, ["op.watch.timeout"]);
}

#[test]
fn invalid_input_is_reported_at_its_field_and_kept() {
    use FieldProblem::*;
    let order = FormTarget::New(ObjectKind::Order);
    for (target, key, value, problem) in [
        (new_primitive(), "object.id", "1 a", InvalidId),
        (new_primitive(), "object.id", "own", IdTaken),
        (new_primitive(), "parameter.host", "", Missing),
        (existing("db"), "parameter.host", "", Missing),
        (existing("db"), "parameter.port", "80a", NotInteger),
        (
            existing("db"),
            "parameter.note",
            "a\u{1b}",
            ControlCharacter,
        ),
        (existing("db"), "parameter.key", "******new", ContainsMask),
        (existing("db"), "op.watch.timeout", "soon", NotDuration),
        (existing("g"), "object.members", "a b a", Repeated),
        (existing("g"), "meta.priority", "high", NotScore),
        (order, "attribute.first", "gone", NotAvailable),
    ] {
        let form = submit(CONFIGURATION, &target, &[(key, value)]);
        let found = field(&form, key);
        assert_eq!((&found.problem, &*found.input), (&Some(problem), value));
        assert_eq!(form.edit(), None);
    }
}

#[test]
fn new_primitive_follows_the_metadata() {
    let typed = [("object.id", "c"), ("parameter.host", "h")];
    let form = submit(CONFIGURATION, &new_primitive(), &typed);
    let parameters = form.fields.iter().map(|it| it.slot.key());
    let parameters: Vec<_> = parameters.filter(|it| it.starts_with("param")).collect();
    let expected = ["host", "note", "port", "key"].map(|it| format!("parameter.{it}"));
    assert_eq!(parameters, expected);
    let primitive = "<primitive id='c' class='ocf' provider='x' type='A'>\
        <instance_attributes id='c-instance_attributes'><nvpair id='c-instance_attributes-host' name='host' value='h'/></instance_attributes>\
        <operations><op id='c-start-0s' name='start' interval='0s' timeout='40s'/>\
        <op id='c-monitor-10s' name='monitor' interval='10s' timeout='30s'/></operations></primitive>";
    for (place, end, new) in [
        (("object.group", ""), "</resources>", primitive.to_owned()),
        (("object.group", "g"), "</group>", primitive.to_owned()),
        (
            ("object.cloning", "clone"),
            "</resources>",
            format!("<clone id='c-clone'>{primitive}</clone>"),
        ),
    ] {
        let typed = [typed[0], typed[1], place];
        assert_edit(&new_primitive(), &typed, end, &format!("{new}{end}"));
    }
}

#[test]
fn members_move_with_their_definitions() {
    let before = read(CONFIGURATION);
    let members = [("object.members", "db a")];
    let after = apply(
        CONFIGURATION,
        &submit(CONFIGURATION, &existing("g"), &members),
    );
    let resources = after.configuration().child("resources").expect("resources");
    let group = resources.child_by_id("group", "g").expect("the group");
    let ids: Vec<_> = group.children().filter_map(Element::id).collect();
    assert_eq!(ids, ["shared", "db", "a"]);
    assert_eq!(group.find_id("db"), before.find_id("db"));
    assert_eq!(resources.child_by_id("primitive", "b"), before.find_id("b"));
    assert_eq!(resources.child_by_id("primitive", "db"), None);

    let clone = FormTarget::New(ObjectKind::Clone);
    let typed = [("object.members", "db"), ("meta.promotable", "true")];
    let after = apply(CONFIGURATION, &submit(CONFIGURATION, &clone, &typed));
    let find = |id| find_object(after.configuration(), id).expect("the object exists");
    assert_eq!(find("db-clone").find_id("db"), before.find_id("db"));
    assert_eq!(find("l").get("rsc"), Some("db-clone"));
}

#[test]
fn deletion_reports_what_else_changes() {
    let delete = |id: &str| {
        let mut document = Document::new(read(CONFIGURATION));
        let notes = delete_object(&mut document, id).expect("it can be deleted");
        let configuration = document.configuration();
        assert!(find_object(configuration, id).is_err());
        assert_eq!(
            configuration.child("nodes"),
            read(CONFIGURATION).child("nodes")
        );
        notes
    };
    let expected = [
        "also deletes the constraint l, which depends on db",
        "removes db from the constraint o",
    ];
    assert_eq!(delete("db"), expected);
    let expected = [
        "the constraint o will refer to a instead of g",
        "keeps a as an independent resource",
        "keeps b as an independent resource",
    ];
    assert_eq!(delete("g"), expected);
    assert_eq!(delete("far"), ["removes far from the constraint o"]);
    assert_eq!(delete("l"), [""; 0]);
}
