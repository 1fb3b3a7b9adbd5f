//! Round-trip and crmsh compatibility tests.

use std::fmt::Write as _;

use proptest::prelude::*;

use crate::xml::{self, Element, Limits};

use super::*;

fn empty() -> Document {
    let text = "<configuration><crm_config/><nodes><node id=\"1\" uname=\"n1\"/><node id=\"2\" uname=\"n2\"/></nodes>\
                <resources/><constraints/></configuration>";
    Document::new(xml::parse(text, &Limits::CIB).expect("well-formed"))
}

fn load(text: &str) -> Document {
    let mut document = empty();
    let objects =
        parse_all(text).unwrap_or_else(|error| panic!("{error}: {:?}", &text[error.span.clone()]));
    document
        .put_all(objects, Mode::Update)
        .expect("all names exist");
    document
}

fn show(document: &Document) -> String {
    document.show(|_, _| true)
}

fn rejection(text: &str) -> String {
    let mut document = load("primitive p1 Dummy\nprimitive p2 Dummy\ngroup g1 p2\n");
    let error = match parse_all(text) {
        Err(error) => error,
        Ok(objects) => document
            .put_all(objects, Mode::Create)
            .expect_err("the statement is rejected"),
    };
    let token = text.get(error.span.clone()).unwrap_or("");
    format!(
        "{} [{token}] {}",
        error.message,
        error.help.unwrap_or_default()
    )
}

#[test]
fn lexer_handles_continuations_quotes_and_comments() {
    let statements = statements("a \\\n b=\"c d\"\n# x\nq 'w e'").expect("well-formed");
    assert_eq!(statements.len(), 2);
    assert_eq!(statements[0].words[1].pair(), Some(("b", "c d")));
    assert_eq!(statements[1].comments, ["x"]);
}

/// XML forbids `--` in a comment, but users write whole lines of hyphens or `#` characters.
#[test]
fn comments_may_contain_hyphens_and_hashes() {
    for line in [
        "----- web servers ---",
        "a--b",
        "--",
        "-",
        "#",
        "# a",
        "#a",
        "# #a",
        "##a",
        "",
    ] {
        let document = load(&format!("# {line}\nprimitive p Dummy"));
        let shown = show(&document);
        assert_eq!(show(&load(&shown)), shown);
        let text = crate::xml::write::pretty(document.configuration());
        let read = crate::xml::parse(text.as_bytes(), &crate::xml::Limits::STORED);
        assert!(read.is_ok(), "{text}");
    }
}

/// The expected output is what Debian's crmsh 4.4.1 prints for `examples/written.crm`.
#[test]
fn show_output_matches_crmsh() {
    let shown = show(&load(include_str!("examples/written.crm")));
    assert_eq!(shown, include_str!("examples/shown.crm"));
    assert_eq!(show(&load(&shown)), shown);
}

#[test]
fn generated_ids() {
    let document = load(include_str!("examples/written.crm"));
    insta::assert_snapshot!(xml::write::pretty(document.configuration()));
}

#[test]
fn invalid_xml_characters_are_rejected_with_their_span() {
    for (text, at) in [
        ("primitive p Dummy params a=\u{7}", 27..28),
        ("# \u{0}\nprimitive p Dummy", 2..3),
    ] {
        let error = super::lex::statements(text).expect_err("not XML");
        assert_eq!(error.span, at, "{error}");
    }
    assert!(super::lex::statements("primitive p Dummy params a='\u{1F600}\té'").is_ok());
}

#[test]
fn syntax_errors_name_the_offending_token() {
    let mut out = String::new();
    for line in [
        "primitve p3 Dummy",
        "primitive p3",
        "primitive p3 foo:bar:baz:q",
        "primitive p3 Dummy parms ip=1",
        "primitive p3 Dummy params ip 10.0.0.1",
        "primitive p3 Dummy op interval=10s",
        "primitive p3 Dummy params a=\"b",
        "primitive 3p Dummy",
        "primitive p1 Dummy",
        "primitive p3 @nothing",
        "group g2 p1 p4",
        "group g2 p2",
        "group g2",
        "group g2 p1 p1",
        "xml <group id=\"g2\"><primitive id=\"p3\" class=\"ocf\" type=\"a\"/><primitive id=\"p3\" class=\"ocf\" type=\"b\"/></group>",
        "xml <group id=\"g2\"><crmsh-ref id=\"p1\"/><crmsh-ref id=\"p1\"/></group>",
        "location l1 p1 abc: n1",
        "location l1 p1 100",
        "location l1 p3 100: n1",
        "location l1 p1 rule 100: #uname eqq n1",
        "location l1 p1 rule a eq b and c eq d or e eq f",
        "colocation c1 inf: p1 p1",
        "colocation c1 p1 p2",
        "colocation c1 inf: p1",
        "colocation c1 inf: p1:Chief p2",
        "colocation c1 inf: ( p1 [ p2 ] )",
        "order o1 Always: p1 p2",
        "order o1 p1:go p2",
        "order o1 ( p1 p2",
        "fencing_topology n1: a, b",
        "xml <primitive id=\"q\"",
        "xml <foo id=\"q\"/>",
        "role r1 see ref:p1",
        "role r1 deny xpath://nvpair[@name=ip]",
        "rsc_ticket t1 T p1",
    ] {
        writeln!(out, "{line}\n    {}", rejection(line)).expect("writing to a string cannot fail");
    }
    insta::assert_snapshot!(out);
}

#[test]
fn colliding_generated_ids_get_a_suffix() {
    let text =
        "property cib-bootstrap-options: a#b=1\nproperty cib-bootstrap-options: a`b=2 a#b=1\n";
    let printed = xml::write::pretty(load(text).configuration());
    let ids = printed.matches("id=\"cib-bootstrap-options-a.b");
    assert_eq!(ids.count(), 2, "{printed}");
    assert!(printed.contains("cib-bootstrap-options-a.b-0"), "{printed}");
}

#[test]
fn ids_stay_when_an_object_is_replaced() {
    let old = "<configuration><resources><primitive id=\"p\" class=\"ocf\" provider=\"heartbeat\" type=\"Dummy\">\
        <instance_attributes id=\"odd\"><nvpair id=\"odd1\" name=\"a\" value=\"1\"/></instance_attributes>\
        <operations><op id=\"odd2\" name=\"monitor\" interval=\"10s\"/></operations></primitive></resources></configuration>";
    let mut document = Document::new(xml::parse(old, &Limits::CIB).expect("well-formed"));
    let text = "primitive p Dummy params b=2 a=3 op monitor interval=10s timeout=5s op monitor interval=20s";
    document
        .put_all(parse_all(text).expect("valid"), Mode::Update)
        .expect("valid");
    insta::assert_snapshot!(xml::write::pretty(document.configuration()));
}

#[test]
fn delete_removes_dependent_objects() {
    let mut document = load(
        "primitive a Dummy\nprimitive b Dummy\nprimitive c Dummy\ngroup g a\nclone k g\nlocation l g 1: n1\n\
         order o a b c\norder p b c\ntag t a b\n",
    );
    assert_eq!(
        document.delete("a"),
        Ok(vec!["g".to_owned(), "l".to_owned(), "k".to_owned()])
    );
    insta::assert_snapshot!(show(&document));
    assert!(document.delete("a").is_err());
}

/// Every recorded configuration is unchanged by printing and parsing, and prints the same text
/// again.
#[test]
fn recorded_configurations_round_trip() {
    let Some(cases) = crate::graph::tests_support::recorded_cases() else {
        return;
    };
    let folder = std::fs::read_dir(cases.join("xml")).expect("the folder of inputs");
    let mut paths: Vec<_> = folder
        .filter_map(|entry| Some(entry.ok()?.path()))
        .collect();
    paths.sort();
    let mut read = 0;
    for path in paths {
        let bytes = std::fs::read(&path).expect("a readable case");
        let Ok(cib) = xml::parse(&bytes, &Limits::CIB) else {
            continue;
        };
        let Some(configuration) = cib.child("configuration") else {
            continue;
        };
        let document = Document::new(configuration.clone());
        let shown = show(&document);
        let mut again = document.clone();
        let objects = parse_all(&shown).unwrap_or_else(|error| {
            panic!(
                "{}: {error}: {:?}",
                path.display(),
                shown.get(error.span.clone())
            )
        });
        again
            .replace_all(objects)
            .unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        assert_eq!(show(&again), shown, "{}", path.display());
        assert!(
            again.configuration() == document.configuration(),
            "{}: reloading the shown configuration changed it",
            path.display()
        );
        read += 1;
    }
    eprintln!("{read} configurations");
}

/// Covers unusual child order, an empty set, default values and a comment between objects.
#[test]
fn unchanged_objects_keep_their_original_xml() {
    let cib = r#"<configuration><crm_config><cluster_property_set id="none"/></crm_config><nodes/><resources>
        <group id="g"><primitive id="b" type="Dummy" provider="systole" class="ocf"><operations/><meta_attributes id="m">
        <nvpair value="1" id="p" name="priority"/></meta_attributes><instance_attributes id="i"><nvpair id="q" name="fake" value="x"/>
        </instance_attributes></primitive></group><!-- the old one --><primitive id="a" class="ocf" provider="systole" type="Dummy"/>
        </resources><constraints/></configuration>"#;
    let cib = xml::parse(cib, &Limits::CIB).expect("well-formed");
    let mut document = Document::new(cib.clone());
    let shown = show(&document);
    let reloaded = parse_all(&shown).expect("statements");
    document.replace_all(reloaded).expect("known objects");
    assert_eq!(document.configuration(), &cib);

    let changed = parse_all(&shown.replace("priority=1", "priority=2")).expect("statements");
    document.replace_all(changed).expect("known objects");
    let text = xml::write::compact(document.configuration());
    assert!(text.contains("the old one"), "{text}");
    assert!(text.contains("value=\"2\""), "{text}");
    assert!(
        text.find("id=\"g\"") < text.find("id=\"a\""),
        "the order of resources, which breaks ties, is kept: {text}"
    );
}

fn text() -> impl Strategy<Value = String> {
    "[ -~äß]{0,12}"
}

fn name() -> impl Strategy<Value = String> {
    "[a-z][a-z0-9_.-]{0,6}"
}

fn set(tag: &'static str) -> impl Strategy<Value = Element> {
    let rule = (0..3_u8, name(), text(), prop::option::of(0..3_u8)).prop_map(
        |(kind, attribute, value, more)| {
            let mut rule =
                Element::new("rule").with("score", ["INFINITY", "0", "-5"][usize::from(kind)]);
            for _ in 0..more.unwrap_or(0) + 1 {
                rule.push(
                    Element::new("expression")
                        .with("operation", "eq")
                        .with("attribute", &attribute)
                        .with("value", &value),
                );
            }
            if more.is_some_and(|more| more > 0) {
                rule.set("boolean-op", "or");
            }
            rule
        },
    );
    let pairs = prop::collection::btree_map(name(), text(), 1..4);
    (prop::option::of(rule), pairs, prop::option::of(-3..9_i32)).prop_map(
        move |(rule, pairs, score)| {
            let mut set =
                Element::new(tag).with_some("score", score.map(|score| score.to_string()));
            rule.into_iter().for_each(|rule| set.push(rule));
            for (name, value) in pairs {
                set.push(
                    Element::new("nvpair")
                        .with("name", name)
                        .with("value", value),
                );
            }
            set
        },
    )
}

fn primitive() -> impl Strategy<Value = Element> {
    let op = (
        prop::sample::select(vec!["monitor", "start"]),
        0..60_u32,
        text(),
        prop::option::of(set("meta_attributes")),
    )
        .prop_map(|(name, interval, text, meta)| {
            let op = Element::new("op")
                .with("name", name)
                .with("interval", format!("{interval}s"))
                .with("timeout", text);
            op.with_children(meta)
        });
    (
        prop::collection::vec(set("instance_attributes"), 0..3),
        prop::collection::vec(op, 0..3),
        prop::collection::vec(set("meta_attributes"), 0..2),
        prop::option::of(text()),
    )
        .prop_map(|(params, ops, meta, description)| {
            let mut element = Element::new("primitive")
                .with("id", "p")
                .with("class", "ocf")
                .with("provider", "pacemaker")
                .with("type", "Stateful")
                .with_some("description", description)
                .with_children(params);
            if !ops.is_empty() {
                element.push(Element::new("operations").with_children(ops));
            }
            element.with_children(meta)
        })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, ..ProptestConfig::default() })]

    #[test]
    fn printed_primitives_round_trip(element in primitive()) {
        let referenced = std::collections::BTreeSet::new();
        let printed = print_object(ObjectSection::Resource, &element, &referenced, &[]);
        let read = parse_all(&printed).expect("printed statements parse").remove(0);
        prop_assert!(super::equivalence::is_equivalent(&read.element, &element, &referenced), "{printed}");
    }

    #[test]
    fn values_round_trip(value in "[ -~\u{e4}\u{4e00}]{0,20}") {
        let printed = format!("primitive p Dummy params x={}", value_text(&value));
        let read = parse_all(&printed).expect("a printed value parses").remove(0);
        let pair = read.element.child("instance_attributes").and_then(|set| set.child("nvpair"));
        prop_assert_eq!(pair.and_then(|pair| pair.get("value")), Some(value.as_str()));
    }

    #[test]
    fn parser_does_not_panic(text in "(primitive|location|order|rule|\\(|\\)|\\[|op|meta|[a-z]+=[a-z\"']*|inf:|[#$@:{} \\\\\n]|[a-z]+| )*") {
        let _ = parse_all(&text);
    }
}

/// Examples from crmsh's manual: a value shared by id, and an alert's attributes after its
/// selection.
#[test]
fn parses_shared_values_and_alert_attributes_after_select() {
    let text = "primitive app1 Dummy \\\n\tparams $app-dir:state=\"/run/a b\"\nprimitive app2 Dummy \\\n\tparams @app-dir:state";
    let document = load(text);
    let pair = document
        .configuration()
        .find_id("app-dir")
        .expect("the pair has this id");
    assert_eq!(pair.get("value"), Some("/run/a b"));
    assert!(show(&document).contains(text), "{}", show(&document));
    let alert = "alert a1 \"/bin/true\" \\\n\tselect fencing \\\n\tattributes delay=300";
    assert!(show(&load(alert)).contains("delay=300"));
    let either = "alert a1 \"/bin/true\" select attributes { x } nodes attributes delay=300";
    let element = load(either).configuration().to_string();
    assert!(
        element.contains("<select_attributes><attribute name=\"x\"") && element.contains("delay")
    );
}

/// crmsh also redirects constraints, and reports those that it changed.
#[test]
fn constraints_are_redirected_to_a_new_collective() {
    let three = "primitive fs Dummy\nprimitive db Dummy\nprimitive app Dummy\n";
    let after = |constraints: &str, statement: &str| {
        let mut document = load(&format!("{three}{constraints}"));
        let objects = parse_all(statement).expect("statements");
        document
            .put_all(objects, Mode::Create)
            .expect("all names exist");
        let shown = document.show(|section, _| section == ObjectSection::Constraint);
        let followed = document.take_redirected_constraints().into_iter();
        let redirections: Vec<String> = followed
            .map(|it| {
                format!(
                    "{} {}>{}",
                    it.constraint,
                    it.from,
                    it.to.unwrap_or_default()
                )
            })
            .collect();
        (shown.trim().to_owned(), redirections.join(", "))
    };
    let redirections =
        |shown: &str, redirections: &str| (shown.to_owned(), redirections.to_owned());
    assert_eq!(
        after("location l fs -inf: n2", "clone c fs"),
        redirections("location l c -inf: n2", "l fs>c")
    );
    assert_eq!(
        after("order o Mandatory: fs db app", "group g fs db"),
        redirections("order o Mandatory: g app", "o fs>g, o db>g")
    );
    assert_eq!(
        after("colocation c1 inf: fs db", "group g fs db"),
        redirections("", "c1 fs>g, c1 db>")
    );
    // A constraint on a member is not redirected if it is defined in the same input as the
    // collective, or if it was added after the member joined the collective.
    assert_eq!(
        after("", "group g fs db\nlocation l fs -inf: n2"),
        redirections("location l fs -inf: n2", "")
    );
    assert_eq!(
        after("group g fs\norder o Mandatory: db app", "group g2 app"),
        redirections("order o Mandatory: db g2", "o app>g2")
    );
}

#[test]
fn members_can_move_between_collectives_in_one_edit() {
    let mut document = load(
        "primitive fs Dummy\nprimitive db Dummy\nprimitive app Dummy\nclone everywhere fs\ngroup service db app",
    );
    let text = "clone everywhere service\ngroup service db fs";
    document
        .put_all(parse_all(text).expect("statements"), Mode::Update)
        .expect("the same input removes fs from the clone");
    let shown = show(&document);
    assert!(
        shown.contains("group service db fs") && shown.contains("clone everywhere service"),
        "{shown}"
    );
    let taken = parse_all("group other db").expect("a statement");
    assert!(document.put_all(taken, Mode::Update).is_err());
}

#[test]
fn permissions_are_split_per_object_and_roles_are_normalized() {
    let text = "primitive db Dummy\nclone c db meta promotable=true\nprimitive a Dummy\ncolocation x inf: a c:master\n\
                role r deny ref:db tag:nvpair attr:value write meta:db:target-role ref:a";
    let document = load(text);
    let found = document.configuration().descendants();
    let attribute_counts: Vec<usize> = found
        .filter(|part| part.is("acl_permission"))
        .map(Element::attr_count)
        .collect();
    // Each permission has an id and a kind in addition to its target.
    assert_eq!(attribute_counts, [3, 4, 3, 3]);
    assert!(show(&document).contains("c:Master"), "{}", show(&document));
}

#[test]
fn a_score_attribute_may_refer_to_the_pattern() {
    let document = load("location l /^(p.)$/ rule weight-%1: defined weight-%1");
    let path = ["constraints", "rsc_location", "rule"];
    let rule = document.configuration().descend(&path).expect("a rule");
    assert_eq!(rule.get("score-attribute"), Some("weight-%1"));
}

#[test]
fn the_sets_of_an_existing_node_stay_apart() {
    let statement = "node n1 attributes a=1 attributes -1: a=2 attributes $id-ref=shared\n";
    let shared = "node n2 attributes $id=shared b=1\n";
    for text in [statement.to_owned(), statement.repeat(2)] {
        let document = load(&format!("{shared}{text}"));
        let node = document.configuration().descend(&["nodes", "node"]);
        let sets = node.expect("the node n1").children().map(|set| {
            let value = set.child("nvpair").and_then(|pair| pair.get("value"));
            (set.get("score"), value, set.get("id-ref"))
        });
        let expected = [
            (None, Some("1"), None),
            (Some("-1"), Some("2"), None),
            (None, None, Some("shared")),
        ];
        assert_eq!(Vec::from_iter(sets), expected);
    }
}

#[test]
fn a_node_attribute_is_rejected_beside_sets() {
    let message = rejection("colocation c1 inf: ( p1 g1 ) node-attribute=rack");
    assert!(message.contains("has no effect"), "{message}");
}
