//! Each test asks the policy engine which nodes it fences under the recorded decision.

use super::*;

struct World {
    root: Element,
    votes: Votes,
    calls: u32,
}

impl World {
    fn new(nodes: u32, operations: &str) -> Self {
        let each = |tag: &str, rest: &str| {
            (1..=nodes)
                .map(|n| format!(r#"<{tag} id="{n}" uname="h{n}" {rest}/>"#))
                .collect::<String>()
        };
        let primitive = |id| {
            format!(
                r#"<primitive id="{id}" class="ocf" provider="x" type="X"><operations>{operations}</operations></primitive>"#
            )
        };
        let text = format!(
            r#"<cib have-quorum="1"><configuration><crm_config/><nodes>{}</nodes><resources>{}{}
            <primitive id="f" class="stonith" type="fence_x"/></resources><constraints/></configuration>
            <status>{}</status></cib>"#,
            each("node", ""),
            primitive("a"),
            primitive("b"),
            each(
                "node_state",
                r#"in_ccm="1000" crmd="online" join="member" expected="member" incarnation="1""#
            ),
        );
        let all: BTreeSet<NodeId> = (1..=nodes).map(NodeId).collect();
        Self {
            root: crate::xml::parse(text.as_bytes(), &crate::xml::Limits::STORED).unwrap(),
            votes: Votes {
                voters: vec![all.clone()],
                responsive: all,
                is_two_node: false,
            },
            calls: 0,
        }
    }

    fn state(&mut self, node: usize) -> &mut Element {
        self.root
            .child_or_new("status")
            .children_mut()
            .nth(node - 1)
            .unwrap()
    }

    fn result(&mut self, node: usize, rsc: &str, task: &str, rc: i32) -> String {
        self.calls += 1;
        let (call, target) = (self.calls, if task == "monitor" { 7 } else { 0 });
        let op = |name: &&str| {
            Element::new("lrm_rsc_op")
                .with("id", format!("{rsc}_{name}_0"))
                .with("operation", task)
                .with("operation_key", format!("{rsc}_{task}_0"))
                .with("interval", "0")
                .with("call-id", call.to_string())
                .with("rc-code", rc.to_string())
                .with("op-status", "0")
                .with(
                    "transition-key",
                    format!("{call}:1:{target}:{}", uuid::Uuid::nil()),
                )
        };
        let ops = ["last", "last_failure"][..=usize::from(rc != target)]
            .iter()
            .map(op);
        let history = Element::new("lrm_resource")
            .with("id", rsc)
            .with("class", "ocf")
            .with("provider", "x")
            .with("type", "X");
        let all = self
            .state(node)
            .child_or_new("lrm")
            .child_or_new("lrm_resources");
        all.retain_children(|it| it.id() != Some(rsc));
        all.push(history.with_children(ops));
        self.outcome()
    }

    fn erase(&mut self, node: usize, incarnation: &str) {
        self.state(node).retain_children(|_| false);
        self.state(node).set("incarnation", incarnation);
        self.outcome();
    }

    fn outcome(&mut self) -> String {
        let (cib, input) = (Cib::new(self.root.clone()), Input::at(0));
        let entries = Decision::make(&cib, &input, &self.votes).entries;
        *self.root.child_or_new("status").child_or_new(RECORD_TAG) =
            Element::new(RECORD_TAG).with_children(entries);
        let cib = Cib::new(self.root.clone());
        assert!(
            Decision::make(&cib, &input, &self.votes)
                .commands(&cib)
                .is_empty()
        );
        let facts = facts::read(&self.root, &input);
        let fenced = facts
            .nodes
            .iter()
            .filter(|it| it.unclean)
            .map(|it| format!("fence {}", it.name));
        let blocked = blocks(cib.status()).map(|it| {
            assert!(
                facts.rscs[facts.rsc_by_id(it.resource).unwrap()]
                    .flags
                    .blocked
            );
            format!("{} {}", it.reason.as_str(), it.node)
        });
        fenced.chain(blocked).collect::<Vec<_>>().join(", ")
    }
}

#[test]
fn failed_restart_of_a_service_that_has_run_is_fenced() {
    for (count, expected) in [
        ("a#start_0", "configuration h1"),
        ("a#monitor_10000", "fence h1"),
    ] {
        let mut w = World::new(3, "");
        let pair = Element::new("nvpair").with("name", format!("fail-count-{count}"));
        let attributes = w.state(1).child_or_new("transient_attributes");
        attributes
            .child_or_new("instance_attributes")
            .push(pair.with("value", "1"));
        w.result(1, "a", "start", 1);
        assert_eq!(w.result(1, "a", "stop", 1), expected);
    }
}

#[test]
fn rejected_configuration_blocks_until_it_changes() {
    for (task, rc) in [("monitor", 6), ("start", 6), ("start", 2)] {
        let mut w = World::new(3, "");
        w.result(1, "a", task, rc);
        assert_eq!(w.result(1, "a", "stop", 1), "configuration h1");
        for (deleted, corrected) in [("b", 0), ("a", 1)] {
            let resources = w
                .root
                .child_or_new("configuration")
                .child_or_new("resources");
            resources.retain_children(|it| it.id() != Some(deleted));
            let cib = Cib::new(w.root.clone());
            assert_eq!(
                Decision::make(&cib, &Input::at(0), &w.votes)
                    .corrected
                    .len(),
                corrected
            );
        }
    }
}

#[test]
fn resource_that_ran_fails_over_despite_a_configuration_error() {
    let mut w = World::new(3, "");
    w.result(1, "a", "monitor", 6);
    w.result(1, "a", "start", 0);
    assert_eq!(w.result(1, "a", "stop", 6), "fence h1");
}

#[test]
fn resource_has_one_node_fenced_until_it_runs_again() {
    let mut w = World::new(5, "");
    assert_eq!(w.result(2, "a", "stop", 1), "fence h2");
    assert_eq!(w.result(1, "a", "stop", 1), "fence h2, repeated h1");
    w.erase(2, "2");
    assert_eq!(w.result(2, "a", "stop", 1), "repeated h2, repeated h1");
    w.erase(1, "1");
    w.erase(2, "2");
    w.result(3, "a", "start", 0);
    assert_eq!(w.result(3, "a", "stop", 1), "fence h3");
}

#[test]
fn fencing_that_a_cleanup_prevented_does_not_count() {
    let mut w = World::new(3, "");
    w.result(1, "a", "stop", 1);
    w.erase(1, "1");
    assert_eq!(w.result(2, "a", "stop", 1), "fence h2");
}

#[test]
fn fencing_waits_until_quorum_allows_it() {
    let mut w = World::new(3, "");
    w.votes.responsive.remove(&NodeId(3));
    assert_eq!(w.result(2, "a", "stop", 1), "quorum h2");
    w.votes.responsive.insert(NodeId(3));
    assert_eq!(w.result(1, "b", "start", 0), "fence h2");
    assert_eq!(w.result(1, "b", "stop", 1), "fence h2, quorum h1");
}

#[test]
fn one_of_two_nodes_may_be_fenced() {
    let mut w = World::new(2, "");
    w.votes.is_two_node = true;
    w.result(2, "a", "stop", 1);
    assert_eq!(w.result(1, "b", "stop", 1), "fence h2, quorum h1");
}

#[test]
fn explicit_on_fail_is_obeyed() {
    let mut w = World::new(
        1,
        r#"<op id="op" name="stop" interval="0" on-fail="fence"/>"#,
    );
    w.result(1, "a", "monitor", 6);
    assert_eq!(w.result(1, "a", "stop", 6), "fence h1");
}

#[test]
fn unit_without_a_stop_timeout_gets_the_time_that_systemd_gives_it() {
    let timeout = |operations, marker| {
        let text = World::new(3, operations).root.to_string();
        let text = text
            .replace(r#""ocf" provider="x""#, r#""systemd""#)
            .replace("incarnation", marker);
        let root = crate::xml::parse(text.as_bytes(), &crate::xml::Limits::STORED).unwrap();
        let facts = facts::read(&root, &Input::at(0));
        facts
            .op_meta(facts.rsc_by_id("a").unwrap(), None, &Verb::Stop.into(), 0)
            .timeout_ms
    };
    assert_eq!(timeout("", "incarnation"), 100_000);
    assert_eq!(timeout("", "foreign"), 20_000);
    assert_eq!(
        timeout(
            r#"<op id="o" name="stop" interval="0" timeout="5s"/>"#,
            "incarnation"
        ),
        5000
    );
}
