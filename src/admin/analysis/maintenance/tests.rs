//! Rounds on an in-memory cluster that converges after every write.

use serde_json::json;

use super::*;
use crate::access::{Access, edit};
use crate::analysis::forecast::{current_placement, simulate_until_stable};
use crate::analysis::problems::find_problems;
use crate::change::InMemoryCib;
use crate::cib::{self, Cib};
use crate::clock::{self, Mono};
use crate::ops::facts::facts_of;
use crate::ops::maintenance::{
    Aftermath, Phase, Request, Round, recorded_round, update_command, write_round,
};
use crate::ops::node;
use crate::raft::{Member, MemberRole};
use crate::rpc::ClusterStatus;
use crate::terms::{NodeId, Role};
use crate::xml::{Limits, parse};

const NODES: [&str; 3] = ["n1", "n2", "n3"];
const TIMEOUT_MS: u64 = 600_000;

struct Cluster {
    cib: InMemoryCib,
    scheduler: TurnScheduler,
    now: Mono,
    /// Each node on which the database has been promoted, in order.
    primaries: Vec<String>,
}

impl Cluster {
    /// Three nodes with a database that is promoted on n1, and an address beside it.
    fn new(constraints: &str) -> Self {
        let nodes = NODES.map(|it| format!("<node id='{}' uname='{it}'/>", &it[1..]));
        let states = NODES.map(|it| {
            let id = &it[1..];
            format!("<node_state id='{id}' uname='{it}' in_ccm='true' crmd='online' join='member' expected='member'/>")
        });
        let text = format!(
            "<cib validate-with='pacemaker-4.0' have-quorum='1' dc-uuid='1' admin_epoch='0' epoch='5' num_updates='1'>\
             <configuration><crm_config><cluster_property_set id='o'>\
             <nvpair id='f' name='stonith-enabled' value='false'/></cluster_property_set></crm_config>\
             <nodes>{}</nodes><resources><primitive id='vip' class='ocf' provider='systole' type='Dummy'/>\
             <clone id='dbs'><meta_attributes id='m'><nvpair id='p' name='promotable' value='true'/></meta_attributes>\
             <primitive id='db' class='ocf' provider='systole' type='Stateful'/></clone></resources><constraints>\
             <rsc_colocation id='c' rsc='vip' with-rsc='dbs' with-rsc-role='Promoted' score='INFINITY'/>{constraints}\
             </constraints><rsc_defaults><meta_attributes id='d'><nvpair id='s' name='resource-stickiness' value='1'/>\
             </meta_attributes></rsc_defaults></configuration><status>{}</status></cib>",
            nodes.concat(),
            states.concat()
        );
        let mut this = Self {
            cib: InMemoryCib(Cib::new(parse(&text, &Limits::CIB).unwrap())),
            scheduler: TurnScheduler::default(),
            now: Mono(0),
            primaries: Vec::new(),
        };
        NODES.iter().for_each(|it| this.set_score(it, "5"));
        this
    }

    fn converge(&mut self) {
        let run = simulate_until_stable(self.cib.0.root(), &clock::input_at(clock::wall_s()));
        self.cib.0 = Cib::new(run.unwrap().cib);
        let placement = current_placement(&facts_of(&self.cib.0));
        let promoted = placement["db"].iter().find(|it| *it.1 == Role::Promoted);
        self.primaries.extend(promoted.map(|it| it.0.clone()));
        self.primaries.dedup();
    }

    fn set_score(&mut self, node: &str, score: &str) {
        edit(&mut self.cib, |root| {
            crate::ops::object::put_transient(root, &node[1..], node, "master-db", Some(score));
            Ok(())
        })
        .unwrap();
        self.converge();
    }

    fn lose(&mut self, node: &str) {
        let mut root = self.cib.0.root().clone();
        let is_lost = |it: &&mut crate::xml::Element| it.get("uname") == Some(node);
        let state = root
            .child_or_new("status")
            .children_mut()
            .find(is_lost)
            .unwrap();
        state.set("in_ccm", "false");
        state.set("crmd", "offline");
        state.retain_children(|_| false);
        self.cib.0 = Cib::new(root);
        self.converge();
    }

    fn round(&self) -> Round {
        recorded_round(&self.cib.0).unwrap()
    }

    fn change(&mut self, change: impl FnOnce(&mut Round)) {
        let (cib, mut round) = (self.cib.0.clone(), self.round());
        change(&mut round);
        write_round(&mut self.cib, &cib, &round).unwrap();
        self.converge();
    }

    fn join(&mut self, node: &str) {
        let request = request(node, self.now);
        self.change(|round| round.join(request, clock::wall_s()).unwrap());
    }

    /// Lets the leader take some steps, this far apart.
    fn lead(&mut self, steps: usize, apart_ms: u64) {
        let member = |(name, id): (&str, u32)| Member {
            id: NodeId(id),
            name: name.into(),
            addresses: Vec::new(),
            role: MemberRole::Voter,
            key: String::new(),
        };
        let status = ClusterStatus {
            quorate: true,
            members: NODES.into_iter().zip(1..).map(member).collect(),
            more: serde_json::from_value(serde_json::json!({})).expect("a valid status"),
            ..ClusterStatus::default()
        };
        for _ in 0..steps {
            self.now = self.now.plus(apart_ms);
            let (cib, mut round) = (self.cib.0.clone(), self.round());
            (self.scheduler).step(&mut round, &Survey::new(&cib, &status), self.now);
            self.change(|it| *it = round);
        }
    }

    /// Returns the node whose command then runs.
    fn begin_command(&mut self) -> String {
        self.lead(5, 10_000);
        let turn = self.round().turn.expect("a node has the turn");
        assert_eq!(turn.phase, Phase::Drained);
        assert!(survey::active_on(&facts_of(&self.cib.0), &turn.request.node).is_empty());
        self.change(|it| it.enter(Phase::Running));
        turn.request.node
    }

    fn take_turn(&mut self) -> String {
        let node = self.begin_command();
        self.change(|it| it.enter(Phase::Returning));
        self.lead(1, 1_000);
        assert!(self.round().is_done(&node));
        node
    }

    fn is_standby(&self, node: &str) -> bool {
        let facts = facts_of(&self.cib.0);
        facts.nodes[facts.node_by_name(node).unwrap()].standby
    }

    /// Returns why the only request gets no turn.
    fn obstacle(&mut self) -> String {
        self.lead(3, 10_000);
        assert_eq!(self.round().turn, None);
        self.round().waiting[0].awaits.clone()
    }
}

fn request(node: &str, now: Mono) -> Request {
    Request {
        id: format!("{node}-{}", now.0),
        node: node.into(),
        timeout_ms: TIMEOUT_MS,
        awaits: String::new(),
    }
}

#[test]
fn idle_nodes_go_first_so_the_database_moves_once() {
    let mut cluster = Cluster::new("");
    let before = cluster.cib.0.configuration().cloned();
    cluster.join("n1");
    cluster.lead(3, 1_000);
    cluster.join("n3");
    cluster.join("n2");
    assert_eq!([(); 3].map(|()| cluster.take_turn()), ["n3", "n2", "n1"]);
    assert_eq!(cluster.primaries.len(), 2);
    assert_eq!(cluster.cib.0.configuration().cloned(), before);
}

#[test]
fn the_database_moves_at_most_twice_in_any_order() {
    for order in ["123", "132", "213", "231", "312", "321"] {
        let mut cluster = Cluster::new("");
        // The second round must not rely on the turns of the first.
        for _ in 0..2 {
            cluster.primaries.drain(..cluster.primaries.len() - 1);
            for node in order.chars() {
                cluster.join(&format!("n{node}"));
                cluster.take_turn();
            }
            let moves = cluster.primaries.len() - 1;
            assert!(moves <= 2, "{order}: {:?}", cluster.primaries);
        }
    }
}

#[test]
fn a_service_moves_to_the_node_that_has_had_its_turn() {
    for done in ["n2", "n3"] {
        let mut cluster = Cluster::new("");
        for node in [done, "n1"] {
            cluster.join(node);
            cluster.take_turn();
        }
        assert_eq!(cluster.primaries, ["n1", done]);
    }
}

#[test]
fn the_turn_lasts_until_the_replica_has_caught_up() {
    let mut cluster = Cluster::new("");
    cluster.join("n2");
    cluster.join("n3");
    cluster.begin_command();
    cluster.change(|it| it.enter(Phase::Rebooting(7)));
    cluster.change(|it| it.note_boot("n2", 7));
    assert!(cluster.is_standby("n2"));
    cluster.change(|it| it.note_boot("n2", 8));
    for score in ["-1000", "0"] {
        cluster.set_score("n2", score);
        cluster.lead(3, 60_000);
        assert_eq!(
            cluster.round().turn_of("n2").unwrap().phase,
            Phase::Returning
        );
    }
    cluster.set_score("n2", "5");
    cluster.lead(2, 1_000);
    assert!(cluster.round().turn_of("n3").is_some());
}

#[test]
fn a_replica_that_makes_no_progress_stops_the_round_with_its_cause() {
    let mut cluster = Cluster::new("");
    cluster.join("n2");
    cluster.begin_command();
    cluster.set_score("n2", "-1000");
    cluster.change(|it| it.enter(Phase::Returning));
    for (role, is_stopped) in [
        ("rebuilding", false),
        ("recovering", false),
        ("waiting", true),
    ] {
        let report = json!({"role": role, "detail": "no such library", "pending_restart": false});
        edit(&mut cluster.cib, |root| {
            let text = report.to_string();
            crate::ops::object::put_transient(root, "2", "n2", "#replica-db", Some(&text));
            Ok(())
        })
        .unwrap();
        cluster.lead(3, 20_000);
        let round = format!("{:?}", cluster.round());
        assert_eq!(round.contains("no such library"), is_stopped, "{round}");
        assert_eq!(cluster.round().turn.is_none(), is_stopped, "{round}");
    }
}

#[test]
fn a_node_that_cannot_be_spared_gets_no_turn() {
    let obstacle = |constraints: &str, prepare: fn(&mut Cluster)| {
        let mut cluster = Cluster::new(constraints);
        prepare(&mut cluster);
        cluster.join("n1");
        cluster.obstacle()
    };
    let ban = |id| format!("<rsc_location id='b{id}' rsc='vip' node='n{id}' score='-INFINITY'/>");
    let unmanage = |it: &mut Cluster| {
        let set = crate::ops::object::AttributeSetKind::Params;
        node::set(&mut it.cib, set, "n1", "maintenance", Some("on")).unwrap();
        it.converge();
    };
    for (found, expected) in [
        (obstacle("", |it| it.lose("n3")), "quorum"),
        (
            obstacle("", |it| it.set_score("n3", "-1")),
            "impaired on n3",
        ),
        (
            obstacle("", |it| it.set_score("n3", "0")),
            "has not caught up",
        ),
        (obstacle(&(ban(2) + &ban(3)), |_| {}), "vip would be down"),
        (obstacle("", unmanage), "would stay on n1"),
    ] {
        assert!(found.contains(expected), "{found}");
    }
}

#[test]
fn a_failed_command_stops_the_round_until_its_node_succeeds() {
    let mut cluster = Cluster::new("");
    let has_problem =
        |it: &Cluster| !find_problems(&it.cib.0, &facts_of(&it.cib.0), None).is_empty();
    NODES.iter().for_each(|it| cluster.join(it));
    let node = cluster.begin_command();
    assert!(!has_problem(&cluster));
    cluster.change(|it| it.fail("`false` exited with status 1", Aftermath::Drained));
    cluster.lead(3, 60_000);
    assert!(!cluster.round().is_active() && cluster.is_standby(&node) && has_problem(&cluster));
    assert!(cluster.round().join(request("n1", Mono(1)), 0).is_err());
    cluster.join(&node);
    cluster.take_turn();
    assert!(!cluster.is_standby(&node) && !has_problem(&cluster));
}

#[test]
fn the_turn_ends_with_its_client_its_node_or_its_time() {
    let ends: [fn(&mut Cluster); 3] = [
        |it| it.change(|round| round.abandon("n2")),
        |it| it.lose("n2"),
        |it| it.lead(2, TIMEOUT_MS),
    ];
    for end in ends {
        for phase in [Phase::Drained, Phase::Running] {
            let mut cluster = Cluster::new("");
            cluster.join("n2");
            cluster.begin_command();
            cluster.change(|it| it.enter(phase.clone()));
            end(&mut cluster);
            // A new leader knows only the record.
            cluster.scheduler = TurnScheduler::default();
            cluster.lead(1, 1_000);
            let (round, has_run) = (cluster.round(), phase == Phase::Running);
            assert_eq!(round.turn, None);
            assert_eq!(cluster.is_standby("n2"), has_run);
            assert!(round.halt.is_some() || !has_run);
        }
    }
}

#[test]
fn the_operators_standby_is_untouched() {
    let mut cluster = Cluster::new("");
    node::online(&mut cluster.cib, "n2").unwrap();
    cluster.join("n2");
    cluster.begin_command();
    node::standby(&mut cluster.cib, "n2", false).unwrap();
    cluster.change(|it| it.enter(Phase::Returning));
    cluster.lead(1, 1_000);
    assert!(cluster.round().is_done("n2") && cluster.is_standby("n2"));
    cluster.join("n2");
    cluster.take_turn();
    assert!(cluster.is_standby("n2"));
}

#[test]
fn a_write_from_an_outdated_record_is_rejected() {
    let mut cluster = Cluster::new("");
    for node in NODES {
        let (old, mut round) = (cluster.cib.0.clone(), cluster.round());
        round.number += 5;
        cluster.join(node);
        let command = update_command(&old, &round).unwrap();
        assert!(cib::apply(&cluster.cib.0, &command).answer.is_err());
    }
}

#[test]
fn a_restored_drain_is_removed() {
    let mut cluster = Cluster::new("");
    cluster.join("n2");
    cluster.begin_command();
    let saved = cluster.cib.cib().unwrap().configuration().unwrap().clone();
    cluster.change(|it| *it = Round::default());
    let mut root = cluster.cib.0.root().clone();
    *root.child_or_new("configuration") = saved;
    cluster.cib.0 = Cib::new(root);
    assert!(cluster.is_standby("n2"));
    cluster.lead(1, 1_000);
    assert!(!cluster.is_standby("n2"));
}

#[test]
fn a_loaded_text_neither_ends_a_turn_nor_repeats_it() {
    use crate::ops::configuration::ConfigSession;
    use crate::ops::load::{InputFormat, LoadInput, LoadMode, load};
    let is_drained_after = |cluster: &Cluster, source: &str| {
        let mut session = ConfigSession::new(cluster.cib.0.clone());
        let text = LoadInput {
            name: "text",
            source,
            language: InputFormat::Crm,
        };
        load(&mut session, &text, LoadMode::Replace, true).unwrap();
        let mut all = session.document.configuration().descendants();
        all.any(|it| it.get("name") == Some("standby"))
    };
    let saved =
        "node 2: n2 attributes inf: rule date gt 1970-01-01 standby=on systole-maintain=on\n";
    let mut cluster = Cluster::new("");
    assert!(!is_drained_after(&cluster, saved));
    cluster.join("n2");
    cluster.begin_command();
    assert!(is_drained_after(&cluster, "node 2: n2\n"));
}

#[test]
fn a_lagging_replica_is_no_problem_during_its_nodes_turn() {
    use crate::analysis::problem_record::{Circumstances, Observation, ProblemTracker};
    let problems = |cluster: &Cluster| {
        let (mut tracker, seen) = (ProblemTracker::default(), Observation::of(&cluster.cib.0));
        let at = |ms| Circumstances {
            now: Mono(ms),
            now_ms: 0,
            is_busy: false,
            retries: &[],
            recipients: &[],
        };
        tracker.update(&[], &seen, at(0));
        tracker.update(&[], &seen, at(3_600_000)).len()
    };
    let mut cluster = Cluster::new("");
    cluster.join("n2");
    cluster.begin_command();
    cluster.change(|it| it.enter(Phase::Returning));
    cluster.set_score("n2", "-1");
    assert_eq!(problems(&cluster), 0);
    cluster.set_score("n3", "-1");
    assert_eq!(problems(&cluster), 1);
}

#[test]
fn outages_are_added_up() {
    let mut cluster = Cluster::new("");
    cluster.join("n1");
    cluster.begin_command();
    let (mut turn, up) = (cluster.round().turn.unwrap(), cluster.cib.0.clone());
    ["n2", "n3"]
        .iter()
        .for_each(|it| cluster.set_score(it, "-1"));
    let (down, mut meter) = (&cluster.cib.0, OutageMeter::default());
    for (cib, ms) in [
        (&up, 0),
        (down, 100),
        (down, 200),
        (&up, 400),
        (down, 900),
        (&up, 950),
    ] {
        meter.observe(&turn, cib, Mono(ms));
    }
    meter.report(&mut turn);
    assert_eq!(turn.describe_outages(), "outage: db 0.35 s, vip 0.35 s");
}
