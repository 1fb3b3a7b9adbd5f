//! Plans beside slow actions, with the real policy engine.

use super::*;
use crate::policy;

/// A cluster whose agents succeed at once, except in the actions named as slow.
struct Cluster {
    w: World,
    slow: Vec<&'static str>,
    running: Vec<Arc<ActionCommand>>,
    done: Vec<Arc<ActionCommand>>,
    /// The nodes on which probes find a resource, as `RESOURCE NODE`.
    found: Vec<&'static str>,
    begun: Vec<String>,
}

fn primitive(id: &str, inner: &str) -> String {
    format!(
        r#"<primitive id="{id}" class="ocf" provider="x" type="D">{inner}<operations>
        <op id="{id}-m" name="monitor" interval="9s"/></operations></primitive>"#
    )
}

fn set(tag: &str, id: &str, name: &str, value: &str) -> String {
    format!(r#"<{tag} id="{id}-s"><nvpair id="{id}-p" name="{name}" value="{value}"/></{tag}>"#)
}

impl Cluster {
    fn new(options: &[(&str, &str)]) -> Self {
        let mut w = World::new(options);
        w.lead();
        let (slow, running, done, found, begun) = Default::default();
        let mut cluster = Self {
            w,
            slow,
            running,
            done,
            found,
            begun,
        };
        cluster.put(
            "resources",
            r#"<primitive id="power" class="stonith" type="fence_x"/>"#,
        );
        cluster.place("power", 1);
        cluster.run();
        cluster
    }

    fn put(&mut self, section: &str, text: &str) {
        let element = crate::xml::parse(text, &crate::xml::Limits::CIB).unwrap();
        self.w.write(&Command::modify(section, element).or_create());
    }

    fn place(&mut self, id: &str, node: u32) {
        self.put(
            "constraints",
            &format!(r#"<rsc_location id="{id}-l" rsc="{id}" node="h{node}" score="100"/>"#),
        );
    }

    fn add(&mut self, id: &str, node: u32) {
        self.put("resources", &primitive(id, ""));
        self.place(id, node);
    }

    fn order(&mut self, first: &str, then: &str) {
        self.put(
            "constraints",
            &format!(r#"<rsc_order id="{first}-{then}" first="{first}" then="{then}"/>"#),
        );
    }

    fn report(&mut self, command: &ActionCommand, rc: i32) {
        let execution = record::Execution {
            call_id: self.done.len() as i64 + 1,
            status: ExecStatus::Done,
            rc: OcfExit(rc),
            last_rc_change_s: Some(1_700_000_000),
            ..failure::execution(&command.action, &command.key).unwrap()
        };
        self.done.push(Arc::new(command.clone()));
        let node = command.action.node.clone().unwrap();
        let offsets = FailCountOffsets::from_cib(&self.w.cib);
        self.w.write(&record::result(
            &NodeIdentity::new(&node.uuid, node.name),
            &execution,
            offsets,
        ));
    }

    fn fail(&mut self, id: &str) {
        let key = format!("{id}_monitor_9000");
        let monitor = self
            .done
            .iter()
            .rfind(|it| it.action.key == key)
            .unwrap()
            .clone();
        self.report(&monitor, 1);
    }

    /// Runs until only slow actions are left. Returns what has begun, except monitors.
    fn run(&mut self) -> String {
        for _ in 0..1_000 {
            for command in self.w.commands.drain(..) {
                if command.action.task != Verb::Monitor {
                    self.begun
                        .push(command.action.describe().replace("_0 on", ""));
                }
                self.running.push(command);
            }
            let is_quick = |it: &Arc<ActionCommand>| {
                !self
                    .slow
                    .iter()
                    .any(|slow| it.action.describe().contains(slow))
            };
            if self.w.machine.schedule.is_running() {
                let input = self.w.machine.planning_input();
                self.w.plan(
                    policy::schedule(input.root(), &policy::Input::at(1_700_000_000))
                        .graph
                        .synapses,
                );
            } else if let Some((key, node)) = self.w.fenced.pop() {
                self.begun.push(format!("fence {node}"));
                self.w.step(Event::FencingResult {
                    key,
                    result: Ok("h1".into()),
                });
            } else if let Some(at) = self.running.iter().position(is_quick) {
                let command = self.running.remove(at);
                let is_found = self
                    .found
                    .contains(&&*command.action.describe().replace("_monitor_0 on", ""));
                self.report(&command, if is_found { 0 } else { command.key.target_rc });
            } else {
                return std::mem::take(&mut self.begun).join(", ");
            }
        }
        panic!("the cluster does not come to rest: {:#?}", self.w.messages)
    }

    fn finish(&mut self) -> String {
        self.slow.clear();
        let begun = self.run();
        assert!(!self.w.machine.status().busy);
        begun
    }

    fn lose_h3(&mut self) {
        self.w
            .step(Event::Peer(NodeId(3), PeerLiveness::Silent { heard: true }));
    }
}

/// `web` runs on h3, and `db` is starting on h1.
fn starting_db(relate: impl FnOnce(&mut Cluster)) -> Cluster {
    let mut c = Cluster::new(&[]);
    c.add("disk", 1);
    c.add("web", 3);
    c.run();
    c.slow = vec!["db_start"];
    c.add("db", 1);
    relate(&mut c);
    assert_eq!(c.run(), "db_start h1");
    c
}

// rules/cluster §9.5
#[test]
fn recovery_does_not_wait_for_an_unrelated_or_sibling_start() {
    let siblings = |c: &mut Cluster| ["db", "web"].into_iter().for_each(|it| c.order("disk", it));
    for mut c in [starting_db(|_| {}), starting_db(siblings)] {
        c.fail("web");
        assert_eq!(c.run(), "web_stop h3, web_start h3");
        c.lose_h3();
        assert_eq!(c.run(), "fence h3, web_start h2");
        assert_eq!(c.finish(), "");
    }
}

#[test]
fn every_form_of_constraint_makes_a_move_wait() {
    let pair = |a: &str, b: &str| {
        format!(
            r#"<resource_set id="a"><resource_ref id="{a}"/></resource_set>
            <resource_set id="b"><resource_ref id="{b}"/></resource_set>"#
        )
    };
    for constraint in [
        r#"<rsc_order id="c" first="db" then="web" kind="Optional"/>"#.to_owned(),
        r#"<rsc_order id="c" first="tagged" then="db" kind="Optional"/>"#.to_owned(),
        r#"<rsc_colocation id="c" rsc="db" with-rsc="web" score="-INFINITY"/>"#.to_owned(),
        format!(
            r#"<rsc_order id="c" kind="Optional">{}</rsc_order>"#,
            pair("web", "db")
        ),
        format!(
            r#"<rsc_colocation id="c" score="-5">{}</rsc_colocation>"#,
            pair("web", "db")
        ),
    ] {
        let mut c = starting_db(|c| {
            c.put(
                "configuration",
                r#"<tags><tag id="tagged"><obj_ref id="web"/></tag></tags>"#,
            );
            c.put("constraints", &constraint);
        });
        c.place("web", 2);
        assert_eq!(c.run(), "", "{constraint}");
        assert_eq!(c.finish(), "web_stop h3, web_start h2", "{constraint}");
    }
}

#[test]
fn sibling_keeps_running_while_the_move_of_their_prerequisite_waits() {
    let mut c = starting_db(|c| ["db", "web"].into_iter().for_each(|it| c.order("disk", it)));
    c.place("disk", 2);
    assert_eq!(c.run(), "");
    assert!(c.finish().contains("disk_stop h1, disk_start h2"));
}

#[test]
fn start_that_the_cib_does_not_show_is_not_repeated_elsewhere() {
    let mut c = starting_db(|_| {});
    c.place("db", 2);
    assert_eq!(c.run(), "");
    assert_eq!(c.finish(), "db_stop h1, db_start h2");
}

#[test]
fn renamed_resource_waits_for_the_start_under_its_former_id() {
    let mut c = starting_db(|_| {});
    c.w.write(&Command::delete_xpath("//rsc_location[@id='db-l']"));
    c.w.write(&Command::delete_xpath("//primitive[@id='db']"));
    c.add("sql", 2);
    c.place("web", 2);
    assert_eq!(c.run(), "web_stop h3, web_start h2");
    assert!(c.finish().starts_with("db_stop h1"));
}

// rules/cluster §9.2
#[test]
fn backlog_of_slow_starts_takes_only_a_configured_limit_from_a_recovery() {
    for (limit, expected) in [("0", "web_stop h1, web_start h1"), ("4", "")] {
        let mut c = Cluster::new(&[("node-action-limit", limit)]);
        c.add("web", 1);
        c.run();
        c.slow = vec!["db_start"];
        (0..10).for_each(|n| c.add(&format!("r{n}db"), 1));
        assert_eq!(c.run().matches("db_start").count(), 4);
        c.fail("web");
        assert_eq!(c.run(), expected);
        assert_eq!(c.finish().matches("db_start").count(), 6);
    }
}

#[test]
fn capacity_of_an_outstanding_start_is_not_given_away() {
    let mut c = Cluster::new(&[("placement-strategy", "utilization")]);
    let cpu = |id: &str| set("utilization", id, "cpu", "1");
    for n in 1..=2 {
        c.put(
            "nodes",
            &format!(
                r#"<node id="{n}" uname="h{n}">{}</node>"#,
                cpu(&format!("n{n}"))
            ),
        );
    }
    c.slow = vec!["db_start"];
    c.put("resources", &primitive("db", &cpu("db")));
    c.place("db", 1);
    assert_eq!(c.run(), "db_start h1");
    c.place("db", 2);
    c.put("resources", &primitive("web", &cpu("web")));
    assert_eq!(c.run(), "");
    assert!(c.finish().starts_with("db_stop h1"));
}

#[test]
fn busy_clone_is_notified_of_a_fenced_instance() {
    let mut c = Cluster::new(&[]);
    let notify = set("meta_attributes", "c", "notify", "true");
    c.put(
        "resources",
        &format!(r#"<clone id="c">{notify}{}</clone>"#, primitive("disk", "")),
    );
    c.run();
    c.slow = vec!["db_start"];
    c.add("db", 1);
    c.order("c", "db");
    c.run();
    c.lose_h3();
    let begun = c.run();
    let after = begun.split_once("fence h3").unwrap().1;
    assert_eq!(after.matches("disk_post_notify_stop").count(), 2, "{begun}");
}

#[test]
fn slow_probe_of_a_running_resource_holds_only_its_relatives() {
    let mut c = starting_db(|_| {});
    c.finish();
    c.order("db", "disk");
    let owner = crate::coordinator::ownership::identity_element("1", "db");
    let owner = owner
        .with("node-id", "1")
        .with("node", "h1")
        .with("resource", "db");
    c.w.write(&crate::coordinator::ownership::merge(owner));
    (c.slow, c.found) = (vec!["db_monitor_0"], vec!["db h1"]);
    c.w.write(&record::delete_resource_history(
        &NodeIdentity::new("1", "h1"),
        &"db".into(),
    ));
    c.fail("web");
    assert_eq!(c.run(), "web_stop h3, web_start h3");
    c.place("web", 2);
    assert_eq!(c.run(), "web_stop h3, web_start h2");
    assert_eq!(c.finish(), "");
}

#[test]
fn restarts_back_off_on_the_failing_node_only() {
    let mut c = Cluster::new(&[]);
    c.put(
        "resources",
        &primitive(
            "web",
            &set("meta_attributes", "web", "restart-backoff", "20s"),
        ),
    );
    c.place("web", 1);
    c.run();
    c.fail("web");
    assert_eq!(c.run(), "web_stop h1, web_start h1");
    for wait_ms in [20_000, 40_000, 60_000] {
        c.fail("web");
        assert_eq!(c.run(), "web_stop h1");
        for (ms, expected) in [(wait_ms - 1, ""), (1, "web_start h1")] {
            c.w.now = c.w.now.plus(ms);
            c.w.step(Event::Tick);
            assert_eq!(c.run(), expected);
        }
    }
    c.fail("web");
    c.run();
    c.place("web", 2);
    assert_eq!(c.finish(), "web_start h2");
}

#[test]
fn only_a_related_change_aborts_a_transition() {
    let attribute = |name| {
        let node = NodeIdentity::new("3", NodeName::from("h3"));
        crate::cib::status::attribute::set(&node, None, name, Some("1"))
    };
    for (change, aborts) in [
        ("flaky", false),
        ("lag", false),
        ("master-db", true),
        ("standby", true),
    ] {
        let mut cluster = Cluster::new(&[]);
        cluster.add("flaky", 3);
        cluster.run();
        cluster.slow = vec!["disk_start"];
        cluster.add("disk", 2);
        cluster.add("db", 2);
        cluster.order("disk", "db");
        assert_eq!(cluster.run(), "disk_start h2");
        let number = *cluster.w.machine.transitions.keys().last().unwrap();
        match change {
            "flaky" => cluster.fail("flaky"),
            name => cluster.w.write(&attribute(name)),
        };
        assert_eq!(
            cluster.w.machine.transitions[&number].abort.is_some(),
            aborts,
            "{change}"
        );
    }
}
