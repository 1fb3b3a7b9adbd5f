//! Requests that a running cluster rewrites or rejects before they are committed.

use crate::loopback::Cluster;

// rules/cluster §8.6
#[test]
fn pushing_a_cib_saved_before_a_move_keeps_the_live_status() {
    let cluster = Cluster::start();
    cluster.say(1, "crm configure property stonith-enabled=false");
    cluster.say(1, "crm -w configure primitive app ocf:systole:Dummy");
    cluster.say(1, "crm -w resource move app n3");
    let saved = cluster.say(1, "cibadmin --query");
    cluster.say(1, "crm -w resource move app n2");

    // In maintenance mode, no action can repair a stale history.
    cluster.say(1, "crm -w configure property maintenance-mode=true");
    let live = cluster.say(1, "cibadmin --query");
    let (configuration, _) = live.split_once("<status").expect("a status section");
    let (_, stale) = saved.split_once("<status").expect("a status section");
    let file = cluster.script("saved.xml", &format!("{configuration}<status{stale}"));
    cluster.ok(3, &["cibadmin", "--replace", "--xml-file", &file]);
    assert_eq!(cluster.say(1, "crm_resource -W -r app -Q"), "n2\n");

    let (ok, text) = cluster.run(3, &["cibadmin", "-R", "-o", "status", "-x", &file]);
    assert!(!ok && text.contains("crm resource refresh"), "{text}");
}

/// Runs a command that must be rejected, and checks the reason.
fn rejected(cluster: &Cluster, n: usize, line: &str, reason: &str) {
    let (ok, text) = cluster.run(n, &line.split(' ').collect::<Vec<_>>());
    assert!(!ok && text.contains(reason), "{line} on n{n}: {text}");
}

fn kill(cluster: &mut Cluster, n: usize) {
    cluster.daemons[n - 1].kill().expect("the signal is sent");
    cluster.daemons[n - 1]
        .wait()
        .expect("waiting for the process succeeds");
}

#[test]
fn a_running_node_cannot_be_removed_from_any_node() {
    let cluster = Cluster::start();
    for (from, node) in (1..=3).flat_map(|from| (1..=3).map(move |node| (from, node))) {
        rejected(
            &cluster,
            from,
            &format!("crm cluster remove n{node}"),
            "is up",
        );
    }
}

#[test]
fn a_lost_node_is_removed_only_after_a_confirmation() {
    for (options, confirmation) in [
        ("stonith-enabled=true", "crm node clearstate n3"),
        ("stonith-enabled=true", "crm cluster remove n3 --yes"),
        (
            "stonith-enabled=false no-quorum-policy=freeze",
            "crm node clearstate n3",
        ),
    ] {
        let mut cluster = Cluster::start();
        cluster.say(1, &format!("crm -w configure property {options}"));
        kill(&mut cluster, 3);
        if options == "stonith-enabled=true" {
            cluster.eventually("n3 is unclean", |c| {
                c.say(1, "crm_mon -1").contains("UNCLEAN")
            });
        }
        rejected(
            &cluster,
            2,
            "crm -F cluster remove n3",
            "crm node clearstate n3",
        );
        rejected(
            &cluster,
            1,
            "crm cluster role n2 learner",
            "would lose quorum",
        );
        cluster.say(2, confirmation);
        if confirmation.contains("clearstate") {
            cluster.say(2, "crm cluster remove n3");
        }
        assert!(!cluster.say(1, "cibadmin -Q -o nodes").contains("n3"));
    }
}

#[test]
fn an_overlong_colocation_chain_is_rejected_by_every_tool() {
    let cluster = Cluster::start();
    let all = |element: &dyn Fn(usize) -> String| (0..=2000).map(element).collect::<String>();
    let resources =
        all(&|n| format!(r#"<primitive id="r{n}" class="ocf" provider="systole" type="Dummy"/>"#));
    let references = all(&|n| format!(r#"<resource_ref id="r{n}"/>"#));
    let text = format!(
        r#"<cib validate-with="pacemaker-4.0" admin_epoch="1" epoch="1" num_updates="0"><configuration><crm_config/><nodes/>
        <resources>{resources}</resources><constraints><rsc_colocation id="c" score="INFINITY">
        <resource_set id="s">{references}</resource_set></rsc_colocation></constraints></configuration><status/></cib>"#
    );
    let file = cluster.script("chain.xml", &text);
    for tool in ["cibadmin --replace", "crm_simulate --run", "crm_verify"] {
        let line = format!("{tool} --xml-file {file}");
        rejected(&cluster, 1, &line, "has 2001 resources");
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test runs a tool on a file")]
fn a_write_whose_result_cannot_be_read_back_is_rejected() {
    let node = crate::loopback::Node::start();
    node.ok("crm -F configure primitive app ocf:systole:Dummy");
    let rules: String = (0..124)
        .map(|n| format!(r#"<rule id="r{n}" score="1">"#))
        .collect();
    let deep = format!(
        r#"<rsc_location id="deep" rsc="app">{rules}<expression id="e" attribute="a" operation="defined"/>{}</rsc_location>"#,
        "</rule>".repeat(124)
    );
    let attributes: String = (0..254).map(|n| format!(r#" a{n}="""#)).collect();
    let wide = format!(r#"<node_state id="1"{attributes}/>"#);
    let misnamed = r#"<diff format="2"><change operation="modify" path="/cib/status"><change-list>
        <change-attr name="a b" operation="set" value="1"/></change-list>
        <change-result><status/></change-result></change></diff>"#;
    let file = node.dir.path().join("copy.xml");
    std::fs::write(&file, node.ok("cibadmin -Q")).expect("writable");
    for (args, cause) in [
        (["-C", "--scope=constraints", "-X", &deep], "levels"),
        (["-M", "--scope=status", "-X", &wide], "attributes"),
    ] {
        let live = node.run(&[&["cibadmin"][..], &args].concat());
        let mut on_file = std::process::Command::new(crate::SYSTOLE);
        let on_file = on_file.arg("cibadmin").args(args).env("CIB_file", &file);
        for output in [live, on_file.output().expect("the program starts")] {
            let text = String::from_utf8_lossy(&output.stderr);
            assert_eq!(output.status.code(), Some(78), "{text}");
            assert!(text.contains(cause), "{text}");
        }
    }
    node.run(&["cibadmin", "--patch", "-X", misnamed]);
    assert!(!node.ok("cibadmin -Q").contains("a b="));
}

#[test]
fn an_element_that_cannot_work_is_rejected() {
    let node = crate::loopback::Node::start();
    node.ok("crm -F configure primitive app ocf:systole:Dummy");
    let before = node.ok("crm configure show");
    let rule = |id: &str| {
        format!(
            r#"<rule id="{id}" score="1"><expression id="{id}-e" attribute="a" operation="defined"/></rule>"#
        )
    };
    let location = format!(
        r#"<rsc_location id="l" rsc="app" node="n1" score="1">{}</rsc_location>"#,
        rule("r")
    );
    let unit = r#"<primitive id="db" class="systemd" type="../db"/>"#;
    let crm = |line: &'static str| {
        Vec::from_iter(
            ["crm", "-F", "configure"]
                .into_iter()
                .chain(line.split(' ')),
        )
    };
    for (words, cause) in [
        (
            crm("primitive db systemd:/etc/systemd/system/db.service"),
            "not the name of a unit",
        ),
        (
            crm("primitive db systemd:postgresql@"),
            "not the name of a unit",
        ),
        (
            vec!["cibadmin", "-C", "--scope=resources", "-X", unit],
            "not the name of a unit",
        ),
        (
            vec!["cibadmin", "-C", "--scope=constraints", "-X", &location],
            "both a node and a rule",
        ),
        (
            crm("primitive b ocf:systole:Dummy params rule defined a rule defined b fake=1"),
            "has 2 rules",
        ),
    ] {
        let output = node.run(&words);
        let text = String::from_utf8_lossy(&output.stderr).replace(['│', '|'], " ");
        let text = Vec::from_iter(text.split_whitespace()).join(" ");
        assert!(
            !output.status.success() && text.contains(cause),
            "{words:?}: {text}"
        );
    }
    assert_eq!(node.ok("crm configure show"), before);
}
