use super::*;
use crate::xml::Limits;

#[test]
fn recorded_cibs_are_valid() {
    let Some(cases) = crate::fixtures::scheduler_cases() else {
        return;
    };
    let files = std::fs::read_dir(cases.join("xml")).unwrap();
    let mut violations = Vec::new();
    for file in files.map(|file| file.unwrap().path()) {
        let cib = Cib::parse(std::fs::read(&file).unwrap(), &Limits::CIB).unwrap();
        let name = file.file_stem().unwrap().to_string_lossy().to_string();
        violations.extend(
            check(&cib)
                .into_iter()
                .map(|violation| format!("{name}: {violation}")),
        );
    }
    violations.sort();
    assert!(
        violations.is_empty(),
        "{}\n{}",
        violations.len(),
        violations.join("\n")
    );
}

#[test]
fn unparsable_values_that_pacemaker_accepts_only_warn() {
    let text = r#"<cib validate-with="pacemaker-4.0"><configuration><crm_config/><nodes/><resources>
        <primitive id="p" class="lsb" type="y"><operations><op id="o" name="monitor" interval="soon" timeout="bad"/></operations></primitive>
        </resources><constraints/></configuration><status/></cib>"#;
    let cib = Cib::parse(text, &Limits::CIB).unwrap();
    assert!(check(&cib).is_empty());
    let unparsable = unparsable_values(&cib);
    assert_eq!(unparsable.len(), 2, "{unparsable:?}");
    assert!(
        unparsable[0]
            .problem
            .starts_with("interval is `soon`, it must be a time span")
    );
    // Members that run the first release reject these values, so all members must reject them until
    // the cluster level is raised.
    assert!(check_replicated(&cib, SchemaStrictness::Lenient).is_empty());
    assert_eq!(check_replicated(&cib, SchemaStrictness::Exact).len(), 2);
}

/// Returns the violations of a configuration with these sections.
fn violations(resources: &str, constraints: &str) -> String {
    let text = format!(
        "<cib validate-with=\"pacemaker-4.0\">\n<configuration><crm_config/><nodes/>\n<resources>{resources}</resources>\n<constraints>{constraints}</constraints></configuration><status/></cib>"
    );
    let found = check(&Cib::parse(&text, &Limits::CIB).unwrap());
    found
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join("; ")
}

#[test]
fn errors_include_element_id_line_and_remedy() {
    const P: &str = r#"<primitive id="p" class="ocf" provider="x" type="y"/>"#;
    for (resources, constraints, expected) in [
        (P, "", ""),
        (
            "<primitiv id=\"p\"/>",
            "",
            "<primitiv id=\"p\"> (line 3): it is not allowed in <resources>, which allows only primitive, template",
        ),
        (
            "<primitive id=\"p\"/>",
            "",
            "<primitive id=\"p\"> (line 3): it needs class and type, or a template",
        ),
        (
            "<primitive class=\"ocf\" type=\"y\" provider=\"x\"/>",
            "",
            "attribute id is missing",
        ),
        (
            "<primitive id=\"p\" class=\"ocf\" type=\"y\"/>",
            "",
            "an ocf agent needs a provider",
        ),
        (
            "<primitive id=\"1p\" class=\"lsb\" type=\"y\"/>",
            "",
            "`1p` is not a valid id; begin with a letter or _",
        ),
        (
            "<primitive id=\"p\" class=\"lsb\" type=\"y\" klass=\"z\"/>",
            "",
            "unknown attribute klass; expected one of id, class",
        ),
        (
            "<primitive id=\"p\" template=\"t\"/>",
            "",
            "template names `t`, and no template has that id",
        ),
        ("<group id=\"g\"/>", "", "a group needs a primitive"),
        (
            "<clone id=\"g\"/>",
            "",
            "there must be exactly one primitive or group in it",
        ),
        (
            "<primitive id=\"p\" class=\"lsb\" type=\"y\"/>\n<primitive id=\"p\" class=\"lsb\" type=\"y\"/>",
            "",
            "<primitive id=\"p\"> (line 4): the id is taken by a <primitive> in line 3; choose another one",
        ),
        (
            "<primitive id=\"p\" class=\"lsb\" type=\"y\"><operations><op id=\"o\" name=\"monitor\" interval=\"10s\" on-fail=\"cry\"/></operations></primitive>",
            "",
            "<op id=\"o\"> (line 3): on-fail is `cry`, it must be one of ignore, block",
        ),
        (
            P,
            r#"<rsc_colocation id="c" rsc="p" with-rsc="p" score="INFINITY"/>"#,
            "<rsc_colocation id=\"c\"> (line 4): a resource cannot be placed relative to itself",
        ),
        (
            P,
            r#"<rsc_colocation id="c" rsc="p" with-rsc="q" score="5"/>"#,
            "with-rsc names `q`, and no resource has that id",
        ),
        (
            P,
            r#"<rsc_location id="c" rsc="p" node="n" score="lots"/>"#,
            "score is `lots`, it must be a number, INFINITY or -INFINITY",
        ),
        (
            P,
            r#"<rsc_location id="c" rsc="p" node="n" score="5x"/>"#,
            "score is `5x`",
        ),
        (
            P,
            r#"<rsc_location id="c" rsc="p" node="n"/>"#,
            "it needs node and score, or a rule",
        ),
        (
            P,
            r#"<rsc_order id="c" first="p" first-action="break" then="p"/>"#,
            "first-action is `break`, it must be one of start, stop",
        ),
        (
            P,
            r#"<rsc_ticket id="c" rsc="p"/>"#,
            "attribute ticket is missing",
        ),
        (
            P,
            r#"<rsc_order id="c" first="p" then="p"/>"#,
            "ordered relative to itself",
        ),
    ] {
        let found = violations(resources, constraints);
        assert!(
            found.contains(expected) && (found.is_empty() == expected.is_empty()),
            "{resources}{constraints}: {found}"
        );
    }
}

#[test]
fn validate_with_selects_the_schema() {
    let with = |name: &str| check(&Cib::new(Element::new("cib").with("validate-with", name)));
    assert!(
        with("pacemaker-9999.0")[0]
            .to_string()
            .contains("the schema pacemaker-9999.0 is not known")
    );
    assert!(with("none").is_empty());
    assert!(
        check(&Cib::new(Element::new("cib")))[0]
            .to_string()
            .contains("no validate-with")
    );
    assert!(check(&Cib::empty()).is_empty());
}
