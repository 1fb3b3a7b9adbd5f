//! Tests of the attribute state machine.

use super::*;
use crate::cib::status::attribute;
use crate::cib::status::node_state::MembershipUpdate;
use crate::cib::{Command, apply};

struct Node {
    machine: AttributeManager,
    effects: Vec<Effect>,
    ms: u64,
}

fn at(ms: u64) -> CurrentTime {
    CurrentTime {
        mono: Mono(ms),
        wall_ms: 1_000_000 + ms,
    }
}

fn names() -> BTreeMap<NodeId, NodeName> {
    [(NodeId(1), "n1".into()), (NodeId(2), "n2".into())].into()
}

impl Node {
    fn new(id: u32) -> Self {
        let name = NodeName::from(format!("n{id}"));
        let mut node = Self {
            machine: AttributeManager::new(NodeId(id), name, at(0)),
            effects: Vec::new(),
            ms: 0,
        };
        node.step(Event::Members {
            nodes: names(),
            witnesses: BTreeSet::new(),
        });
        node
    }

    fn writer(id: u32) -> Self {
        let mut node = Self::new(id);
        node.step(Event::Writer(true));
        node
    }

    /// The effects of one event.
    fn step(&mut self, event: Event) -> Vec<Effect> {
        self.effects.clear();
        self.machine.step(at(self.ms), event, &mut self.effects);
        self.effects.clone()
    }

    fn tick(&mut self, ms: u64) -> Vec<Effect> {
        self.ms += ms;
        self.step(Event::Tick)
    }

    fn set(&mut self, name: &str, value: Option<&str>) -> Vec<Effect> {
        self.step(Event::Request(1, update(name, value)))
    }

    fn query(&mut self, name: &str, host: &str) -> Option<String> {
        let request = Request::Query {
            name: name.into(),
            node: Some(host.into()),
            all: false,
        };
        match self.step(Event::Request(9, request)).as_slice() {
            [Effect::Respond(9, AttributeResponse::Values(values))] => Some(values[0].1.clone()),
            [Effect::Respond(9, AttributeResponse::Refused(AttributeRejection::Unknown(_)))] => {
                None
            }
            other => panic!("{other:?}"),
        }
    }
}

fn update(name: &str, value: Option<&str>) -> Request {
    Request::Update {
        which: AttributeSelector::Name(name.into()),
        node: None,
        value: value.map(str::to_owned),
        dampening_ms: None,
        both: false,
        set_id: None,
        private: false,
        wait: AckMode::Written,
    }
}

fn with(mut request: Request, ms: Option<u64>, is_both: bool, is_private: bool) -> Request {
    if let Request::Update {
        dampening_ms,
        both,
        private,
        ..
    } = &mut request
    {
        (*dampening_ms, *both, *private) = (ms, is_both, is_private);
    }
    request
}

fn writes(effects: &[Effect]) -> Vec<(WriteId, Command)> {
    let write = |effect: &Effect| match effect {
        Effect::Write(id, command) => Some((*id, command.clone())),
        _ => None,
    };
    effects.iter().filter_map(write).collect()
}

fn message(effects: &[Effect]) -> Message {
    let send = |effect: &Effect| match effect {
        Effect::Send(_, message) => Some(message.clone()),
        _ => None,
    };
    effects.iter().find_map(send).expect("a message")
}

fn cib(online: &[u32]) -> Cib {
    online.iter().fold(Cib::empty(), |cib, id| {
        let identity = NodeIdentity::new(id, format!("n{id}"));
        apply(&cib, &MembershipUpdate::joined(5).command(&identity, 5)).cib
    })
}

#[test]
fn values_reach_a_dc_that_is_offline_after_fabric_fencing() {
    for (boot, is_sent) in [(7, true), (8, false)] {
        let text = format!(
            "<cib dc-uuid='2'><configuration/><status><node_state id='2' uname='n2' in_ccm='0' \
             crmd='0' join='down' boot-id='{boot}' fenced-boot-id='7'/></status></cib>"
        );
        let cib = Cib::parse(text, &crate::xml::Limits::CIB).unwrap();
        let mut node = Node::new(1);
        node.set("a", Some("1"));
        let effects = node.step(Event::Cib(cib));
        let is_for_dc = |effect: &Effect| matches!(effect, Effect::Send(NodeId(2), _));
        assert_eq!(effects.iter().any(is_for_dc), is_sent, "boot {boot}");
    }
}

#[test]
fn update_is_acknowledged_after_write() {
    let mut node = Node::writer(1);
    let written = writes(&node.set("a", Some("1")));
    let [(id, command)] = written.as_slice() else {
        panic!("{written:?}");
    };
    let cib = apply(&Cib::empty(), command).cib;
    assert_eq!(attribute::get(&cib, "1", "a"), Some("1"));
    assert!(cib.root().find_id("status-1-a").is_some());
    let effects = node.step(Event::Written(*id, Ok(())));
    let changed = crate::attributes::AttributeChange {
        host: "n1".into(),
        id: "1".into(),
        name: "a".into(),
        value: Some("1".into()),
    };
    assert_eq!(
        effects,
        [
            Effect::Changed(vec![changed]),
            Effect::Respond(1, AttributeResponse::Done)
        ]
    );
    // An unchanged value is not written again.
    assert_eq!(
        node.set("a", Some("1")),
        [Effect::Respond(1, AttributeResponse::Done)]
    );
}

#[test]
fn only_writer_writes_and_new_writer_flushes_all() {
    let mut node = Node::new(1);
    assert_eq!(node.set("a", Some("1")), []);
    let request = with(update("b", Some("2")), Some(60_000), false, false);
    node.step(Event::Request(2, request));
    assert_eq!(writes(&node.step(Event::Writer(true))).len(), 2);
}

// rules/cluster §15.3
#[test]
fn dampening_waits_for_further_changes() {
    let mut node = Node::writer(1);
    let damp = |value| with(update("a", Some(value)), Some(5_000), false, false);
    let done = [Effect::Respond(1, AttributeResponse::Done)];
    assert_eq!(node.step(Event::Request(1, damp("1"))), done);
    assert_eq!(node.tick(4_000), []);
    assert_eq!(node.step(Event::Request(1, damp("2"))), done);
    assert_eq!(node.tick(4_000), []);
    assert_eq!(node.query("a", "n1").as_deref(), Some("2"));
    let written = writes(&node.tick(1_000));
    let cib = apply(&Cib::empty(), &written[0].1).cib;
    assert_eq!(attribute::get(&cib, "1", "a"), Some("2"));
}

#[test]
fn own_value_is_overdue_from_the_end_of_its_dampening_until_it_is_in_the_cib() {
    let mut node = Node::new(2);
    node.step(Event::Request(
        1,
        with(update("p", Some("1")), None, false, true),
    ));
    node.step(Event::Request(
        2,
        with(update("a", Some("1")), Some(5_000), false, false),
    ));
    assert_eq!(node.machine.overdue_write(), None);
    node.tick(5_000);
    let write = node.machine.overdue_write().expect("the value is overdue");
    node.step(Event::Cib(apply(&cib(&[1, 2]), &write).cib));
    assert_eq!(node.machine.overdue_write(), None);
}

#[test]
fn dampening_change_or_refresh_writes_immediately() {
    for event in [
        Request::Refresh,
        Request::Dampen {
            which: AttributeSelector::Name("a".into()),
            dampening_ms: 7_000,
        },
        with(update("a", Some("2")), Some(0), true, false),
    ] {
        let mut node = Node::writer(1);
        let request = with(update("a", Some("1")), Some(5_000), false, false);
        assert_eq!(writes(&node.step(Event::Request(1, request))), []);
        let effects = node.step(Event::Request(2, event.clone()));
        assert_eq!(writes(&effects).len(), 1, "{event:?}");
    }
    let unknown = Request::Dampen {
        which: AttributeSelector::Name("x".into()),
        dampening_ms: 1,
    };
    let refused = AttributeResponse::Refused(AttributeRejection::Unknown("x".into()));
    assert_eq!(
        Node::writer(1).step(Event::Request(1, unknown)),
        [Effect::Respond(1, refused)]
    );
}

#[test]
fn private_value_is_replicated_but_not_written() {
    let (mut one, mut two) = (Node::writer(1), Node::writer(2));
    one.step(Event::Cib(cib(&[1, 2])));
    one.step(Event::Sent(NodeId(2), true));
    let effects = one.step(Event::Request(
        1,
        with(update("p", Some("x")), None, false, true),
    ));
    assert_eq!(writes(&effects), []);
    let sent = message(&effects);
    two.step(Event::Cib(cib(&[1, 2])));
    assert_eq!(writes(&two.step(Event::Message(NodeId(1), sent))), []);
    assert_eq!(two.query("p", "n1").as_deref(), Some("x"));
    assert_eq!(two.query("p", "n2"), None);
}

#[test]
fn newer_change_wins_regardless_of_arrival_order() {
    let cell = |value: &str, stamp| AttributeCell {
        name: "a".into(),
        kind: AttributeSettings::default(),
        host: Some("n2".into()),
        value: Some(value.into()),
        stamp: LogicalTimestamp(stamp, NodeId(2)),
    };
    let (old, new) = (cell("old", 5), cell("new", 6));
    for cells in [vec![old.clone(), new.clone()], vec![new, old]] {
        let mut node = Node::new(1);
        node.step(Event::Cib(cib(&[1, 2])));
        for cell in cells {
            let message = Message {
                cells: vec![cell],
                ..Message::default()
            };
            node.step(Event::Message(NodeId(2), message));
        }
        assert_eq!(node.query("a", "n2").as_deref(), Some("new"));
    }
}

#[test]
fn undelivered_message_is_resent() {
    let mut node = Node::new(1);
    assert!(message(&node.step(Event::Cib(cib(&[1, 2])))).want);
    assert_eq!(node.set("a", Some("1")), []);
    assert_eq!(node.step(Event::Sent(NodeId(2), false)), []);
    let retried = message(&node.tick(RESEND_INTERVAL_MS));
    assert!(retried.want);
    assert_eq!(retried.cells[0].value.as_deref(), Some("1"));
}

#[test]
fn client_can_wait_for_all_nodes() {
    let mut node = Node::new(1);
    node.step(Event::Cib(cib(&[1, 2])));
    node.step(Event::Sent(NodeId(2), true));
    let mut request = update("a", Some("1"));
    if let Request::Update { wait, .. } = &mut request {
        *wait = AckMode::Cluster;
    }
    let effects = node.step(Event::Request(3, request));
    std::assert_matches!(effects.as_slice(), [Effect::Send(NodeId(2), _)]);
    let done = [Effect::Respond(3, AttributeResponse::Done)];
    assert_eq!(node.step(Event::Sent(NodeId(2), true)), done);
}

// rules/cluster §15.5
#[test]
fn values_of_departed_node_are_dropped() {
    let (mut one, mut two) = (Node::writer(1), Node::new(2));
    for node in [&mut one, &mut two] {
        node.step(Event::Cib(cib(&[1, 2])));
        node.step(Event::Sent(
            NodeId(if node.machine.me.0 == 1 { 2 } else { 1 }),
            true,
        ));
    }
    let sent = message(&two.set("a", Some("1")));
    assert_eq!(writes(&one.step(Event::Message(NodeId(2), sent))).len(), 1);
    one.step(Event::Cib(cib(&[1])));
    assert_eq!(one.query("a", "n2"), None);
    // The node rejoins and resends its own values.
    let rejoin_effects = one.step(Event::Cib(cib(&[1, 2])));
    two.step(Event::Message(NodeId(1), message(&rejoin_effects)));
    let retried = message(&two.step(Event::Sent(NodeId(1), true)));
    one.step(Event::Message(NodeId(2), retried));
    assert_eq!(one.query("a", "n2").as_deref(), Some("1"));
}

#[test]
fn values_of_a_previous_boot_are_not_written_back() {
    let in_boot = |boot: &str| {
        let state = crate::xml::Element::new("node_state").with("id", "2");
        let command = Command::modify("status", state.with(BOOT_ID_ATTRIBUTE, boot));
        Event::Cib(apply(&cib(&[1, 2]), &command).cib)
    };
    let (mut one, mut two) = (Node::writer(1), Node::new(2));
    one.step(in_boot("1"));
    two.step(in_boot("1"));
    two.step(Event::Sent(NodeId(1), true));
    let sent = message(&two.set("master-db", Some("100")));
    let (id, _) = writes(&one.step(Event::Message(NodeId(2), sent))).remove(0);
    one.step(Event::Written(id, Ok(())));
    let effects = one.step(in_boot("2"));
    assert_eq!(writes(&effects), []);
    assert!(message(&effects).want, "the new boot may have sent values");
}

#[test]
fn new_incarnation_drops_previous_values() {
    let mut node = Node::new(1);
    node.step(Event::Cib(cib(&[1, 2])));
    let mut two = Node::new(2);
    two.step(Event::Cib(cib(&[1, 2])));
    two.step(Event::Sent(NodeId(1), true));
    node.step(Event::Message(NodeId(2), message(&two.set("a", Some("1")))));
    assert_eq!(node.query("a", "n2").as_deref(), Some("1"));
    let restarted = Message {
        born: 77,
        ..Message::default()
    };
    node.step(Event::Message(NodeId(2), restarted));
    assert_eq!(node.query("a", "n2"), None);
}

#[test]
fn delayed_message_of_an_earlier_incarnation_does_not_replace_current_values() {
    let from_incarnation = |born: u64, value: &str| {
        let mut two = Node::new(2);
        two.step(Event::Cib(cib(&[1, 2])));
        two.step(Event::Sent(NodeId(1), true));
        let sent = message(&two.set("a", Some(value)));
        Event::Message(NodeId(2), Message { born, ..sent })
    };
    let receiver = || {
        let mut node = Node::new(1);
        node.step(Event::Cib(cib(&[1, 2])));
        node.step(Event::Sent(NodeId(2), true));
        node
    };
    let mut node = receiver();
    for (born, value) in [(10, "old"), (20, "new"), (10, "old")] {
        node.step(from_incarnation(born, value));
    }
    assert_eq!(node.query("a", "n2").as_deref(), Some("new"));

    let mut node = receiver();
    node.step(from_incarnation(20, "new"));
    let effects = node.step(from_incarnation(10, "old"));
    assert!(message(&effects).want, "an unknown incarnation is checked");
    node.step(from_incarnation(20, "new"));
    assert_eq!(node.query("a", "n2").as_deref(), Some("new"));
}

#[test]
fn externally_deleted_value_is_rewritten() {
    let mut node = Node::writer(1);
    let written = writes(&node.set("a", Some("1")));
    let with_value = apply(&cib(&[1]), &written[0].1).cib;
    node.step(Event::Written(written[0].0, Ok(())));
    assert_eq!(node.step(Event::Cib(with_value)), []);
    assert_eq!(writes(&node.step(Event::Cib(cib(&[1])))).len(), 1);
}

#[test]
fn backlog_shares_a_write() {
    let mut node = Node::writer(1);
    let first =
        Vec::from_iter((0..100).flat_map(|n| writes(&node.set(&format!("a{n}"), Some("1")))));
    let rest = writes(&node.step(Event::Written(first[0].0, Ok(()))));
    assert_eq!((first.len(), rest.len()), (16, 1));
    let cib = apply(&Cib::empty(), &rest[0].1).cib;
    assert!((16..100).all(|n| attribute::get(&cib, "1", &format!("a{n}")) == Some("1")));
}

#[test]
fn failed_write_is_retried_with_one_in_flight() {
    let mut node = Node::writer(1);
    let first = writes(&node.set("a", Some("1")));
    assert_eq!(writes(&node.set("a", Some("2"))), []);
    let failed = node.step(Event::Written(first[0].0, Err("no leader".into())));
    assert_eq!(writes(&failed), []);
    let retried = writes(&node.tick(2_000));
    let cib = apply(&Cib::empty(), &retried[0].1).cib;
    assert_eq!(attribute::get(&cib, "1", "a"), Some("2"));
}

#[test]
fn increments_use_old_value_and_patterns_match_existing_names() {
    let mut node = Node::new(1);
    for name in ["ping-a", "ping-b", "other"] {
        node.set(name, Some("3"));
    }
    node.set("other", Some("value++"));
    assert_eq!(node.query("other", "n1").as_deref(), Some("4"));
    let mut request = update("", Some("value+=2"));
    if let Request::Update {
        which: selector, ..
    } = &mut request
    {
        *selector = AttributeSelector::Pattern("^ping-".into());
    }
    node.step(Event::Request(1, request));
    for (name, value) in [("ping-a", "5"), ("ping-b", "5"), ("other", "4")] {
        assert_eq!(node.query(name, "localhost").as_deref(), Some(value));
    }
    node.set("other", None);
    assert_eq!(node.query("other", "n1").as_deref(), Some(""));
}

#[test]
fn fail_counts_are_updated_directly_in_cib() {
    let mut node = Node::new(1);
    let effects = node.set("fail-count-r#start_0", Some("value++"));
    let written = writes(&effects);
    let mut cib = cib(&[1]);
    for expected in ["1", "2"] {
        cib = apply(&cib, &written[0].1).cib;
        let value = attribute::get(&cib, "1", "fail-count-r#start_0");
        assert_eq!(value, Some(expected));
    }
    let done = node.step(Event::Written(written[0].0, Ok(())));
    assert_eq!(done, [Effect::Respond(1, AttributeResponse::Done)]);
    node.step(Event::Cib(cib));
    assert_eq!(
        node.query("fail-count-r#start_0", "n1").as_deref(),
        Some("2")
    );
}

#[test]
fn deleting_an_attribute_of_the_cluster_does_not_revert_its_next_value() {
    for name in ["shutdown", "#node-unfenced", "#digests-all"] {
        let mut node = Node::writer(1);
        node.step(Event::Cib(cib(&[1])));
        node.set(name, Some("5"));
        for (id, _) in [writes(&node.effects.clone()), writes(&node.set(name, None))].concat() {
            node.step(Event::Written(id, Ok(())));
        }
        for (id, _) in writes(&node.effects.clone()) {
            node.step(Event::Written(id, Ok(())));
        }
        let set = attribute::set(&NodeIdentity::new(1, "n1"), None, name, Some("17"));
        let effects = node.step(Event::Cib(apply(&cib(&[1]), &set).cib));
        assert!(writes(&effects).is_empty(), "{name}");
    }
}

#[test]
fn rejects_unknown_node() {
    let mut request = update("a", Some("1"));
    if let Request::Update { node, .. } = &mut request {
        *node = Some("nobody".into());
    }
    let refused = AttributeResponse::Refused(AttributeRejection::UnknownNode("nobody".into()));
    assert_eq!(
        Node::writer(1).step(Event::Request(1, request)),
        [Effect::Respond(1, refused)]
    );
}

/// A client can restore the entry of a removed member by pushing an old configuration.
#[test]
fn former_member_is_not_taken_for_a_remote_node() {
    let text = r#"<cib><configuration><nodes><node id="3" uname="removed"/>
        <node id="far" uname="far" type="remote"/></nodes></configuration><status/></cib>"#;
    let cib = crate::cib::Cib::parse(text, &crate::xml::Limits::default()).expect("a CIB");
    let mut node = Node::writer(1);
    node.step(Event::Cib(cib));
    let is_remote = |name: &str| node.machine.cib_location(&name.into()).map(|it| it.remote);
    assert_eq!((is_remote("removed"), is_remote("far")), (None, Some(true)));
}

#[test]
fn node_publishes_feature_set_after_joining() {
    let mut node = Node::writer(1);
    node.machine = std::mem::replace(
        &mut node.machine,
        AttributeManager::new(NodeId(1), "n1".into(), at(0)),
    )
    .with_attribute_on_join("#feature-set", "3.20.5");
    assert_eq!(writes(&node.step(Event::Cib(cib(&[2])))), []);
    let joined = cib(&[1, 2]);
    let written = writes(&node.step(Event::Cib(joined.clone())));
    let [(id, command)] = written.as_slice() else {
        panic!("{written:?}");
    };
    let after = apply(&joined, command).cib;
    assert_eq!(attribute::get(&after, "1", "#feature-set"), Some("3.20.5"));
    node.step(Event::Written(*id, Ok(())));
    assert_eq!(writes(&node.step(Event::Cib(after.clone()))), []);
    // The value is rewritten if the status section loses it.
    assert_eq!(writes(&node.step(Event::Cib(joined))).len(), 1);
}

#[test]
fn names_with_one_xml_id_keep_separate_values() {
    let mut node = Node::writer(1);
    let mut cib = Cib::empty();
    let mut settle = |node: &mut Node, mut pending: Vec<(WriteId, Command)>| {
        for _ in 0..10 {
            let Some((id, command)) = pending.pop() else {
                return cib.clone();
            };
            cib = apply(&cib, &command).cib;
            pending.extend(writes(&node.step(Event::Written(id, Ok(())))));
            pending.extend(writes(&node.step(Event::Cib(cib.clone()))));
        }
        panic!("the writes do not converge");
    };
    let values = |cib: &Cib| ["a.b", "a/b"].map(|n| attribute::get(cib, "1", n).map(str::to_owned));
    // Both writes are in flight at once.
    let mut pending = writes(&node.set("a.b", Some("1")));
    pending.extend(writes(&node.set("a/b", Some("2"))));
    let after = settle(&mut node, pending);
    assert_eq!(values(&after), [Some("1".into()), Some("2".into())]);
    // The remaining nvpair keeps its id with the numeric suffix, even when the id without a suffix
    // becomes free.
    let pending = writes(&node.set("a.b", None));
    settle(&mut node, pending);
    let pending = writes(&node.set("a/b", Some("3")));
    assert_eq!(
        values(&settle(&mut node, pending)),
        [None, Some("3".into())]
    );
}
