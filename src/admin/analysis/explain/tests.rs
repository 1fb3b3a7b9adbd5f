//! Tests that explanations name the root cause and suggest a command that removes it.

use super::{
    ExplainContext, node, resource, suggested_action::SuggestedAction, suggestions::apply_to_copy,
};
use crate::{
    analysis::{forecast::simulate_until_stable, problems::find_problems},
    cib::Cib,
    ops::object,
    policy::Input,
    xml::{Element, Limits, parse},
};

pub(crate) const NOW_S: i64 = 1_700_000_000;
/// An exit code that is recorded with an exit reason.
const WRONG_PASSWORD: i32 = 42;
const DB: &str = "primitive db ocf:systole:Stateful\nclone dbs db meta promotable=true";
const SCORES: &str = "node 1: a attributes master-db=10\nnode 2: b attributes master-db=5";
const FENCING: &str = "property stonith-enabled=true\nprimitive power stonith:fence_x";

/// A CIB with the online nodes a, b and c.
#[derive(Clone)]
pub(crate) struct Cluster(pub(crate) Cib);

impl Cluster {
    /// Creates a cluster without fencing, applies the crm statements and lets it converge.
    pub(crate) fn new(statements: &[&str]) -> Self {
        let (mut nodes, mut states) = (String::new(), String::new());
        for (id, name) in [(1, "a"), (2, "b"), (3, "c")] {
            nodes += &format!("<node id='{id}' uname='{name}'/>");
            states += &format!(
                "<node_state id='{id}' uname='{name}' in_ccm='true' crmd='online' join='member' \
                 expected='member'/>"
            );
        }
        let text = format!(
            "<cib validate-with='pacemaker-4.0' have-quorum='1' dc-uuid='1' admin_epoch='0' \
             epoch='5' num_updates='1'><configuration><crm_config/><nodes>{nodes}</nodes>\
             <resources/><constraints/></configuration><status>{states}</status></cib>"
        );
        let empty = Cluster(Cib::parse(&text, &Limits::CIB).expect("well-formed"));
        let unfenced = empty.with("property stonith-enabled=false");
        statements
            .iter()
            .fold(unfenced, |cluster, it| cluster.with(it))
            .settled()
    }

    fn apply(&self, action: SuggestedAction) -> Self {
        let cib = apply_to_copy(&self.0, std::slice::from_ref(&action));
        Cluster(cib.unwrap_or_else(|| panic!("rejected: {action}")))
    }

    fn with(&self, statements: &str) -> Self {
        self.apply(SuggestedAction::Configure(statements.to_owned()))
    }

    fn meta(&self, rsc: &str, name: &'static str, value: &str) -> Self {
        let (rsc, value) = (rsc.to_owned(), value.to_owned());
        self.apply(SuggestedAction::Meta { rsc, name, value })
    }

    fn settled(&self) -> Self {
        let run = simulate_until_stable(self.0.root(), &Input::at(NOW_S));
        Cluster(Cib::new(run.expect("the simulation succeeds").cib))
    }

    /// Records an operation that began 20 s ago. Status -1 is pending.
    fn record(&self, rsc: &str, node: &str, op: (&str, u32), rc: i32, status: i32) -> Self {
        let (task, interval_ms) = op;
        let reason = if rc == WRONG_PASSWORD {
            "wrong password"
        } else {
            ""
        };
        let text = format!(
            "<lrm_rsc_op id='{rsc}_last_failure_0' operation_key='{rsc}_{task}_{interval_ms}' \
             operation='{task}' exit-reason='{reason}' transition-key='9:9:0:u' transition-magic='{status}:{rc};9:9:0:u' \
             call-id='99' rc-code='{rc}' op-status='{status}' interval='{interval_ms}' \
             op-digest='f2317cad3d54cec5d7d7aa7d0bf35cf8' last-rc-change='{}'/>",
            NOW_S - 20
        );
        let mut root: Element = self.0.root().clone();
        let mut states = root.child_or_new("status").children_mut();
        let state = states
            .find(|it| it.get("uname") == Some(node))
            .expect("a known node");
        let mut history = state
            .child_or_new("lrm")
            .child_or_new("lrm_resources")
            .children_mut();
        let entry = history
            .find(|it| it.id() == Some(rsc))
            .expect("a probed resource");
        entry.push(parse(&text, &Limits::CIB).expect("well-formed"));
        drop(history);
        drop(states);
        Cluster(Cib::new(root))
    }

    fn transient_on_a(&self, name: &str, value: &str) -> Self {
        let mut root: Element = self.0.root().clone();
        object::put_transient(&mut root, "1", "a", name, Some(value));
        Cluster(Cib::new(root))
    }

    fn context(&self) -> ExplainContext {
        ExplainContext::with_input(self.0.clone(), Input::at(NOW_S))
    }

    /// Explains `RESOURCE`, `RESOURCE NODE` or `node NODE`.
    fn explain(&self, what: &str) -> String {
        let context = self.context();
        let find_node = |name| context.find_node(name).expect("a known node");
        let (id, only) = match what.split_once(' ') {
            Some(("node", name)) => return node::explain(&context, find_node(name), false).0,
            Some((id, name)) => (id, Some(find_node(name))),
            None => (what, None),
        };
        let rsc = context.find_resource(id).expect("a known resource");
        resource::format_text(&context, rsc, only, false)
    }

    /// Asserts that the explanation contains `parts` in order. A part prefixed with `!` must be
    /// absent instead.
    #[track_caller]
    fn expect(&self, what: &str, parts: &[&str]) {
        let text = self.explain(what);
        println!("{what}: {text}");
        let mut rest = text.as_str();
        for part in parts {
            if let Some(absent) = part.strip_prefix('!') {
                assert!(!text.contains(absent), "unexpected {absent:?}");
                continue;
            }
            rest = rest
                .split_once(part)
                .unwrap_or_else(|| panic!("missing {part:?}"))
                .1;
        }
    }
}

fn dummies(ids: &[&str]) -> String {
    let all = ids
        .iter()
        .map(|id| format!("primitive {id} ocf:systole:Dummy\n"));
    all.collect()
}

#[test]
fn follows_the_interleaved_dependency_that_has_no_instance() {
    let cluster = Cluster::new(&[
        &dummies(&["disk", "lock", "share"]),
        "clone disks disk meta interleave=true\nclone locks lock meta interleave=true",
        "clone shares share meta interleave=true",
        "colocation share-disk inf: shares disks\ncolocation share-lock inf: shares locks",
    ]);
    let stopped = cluster.meta("locks", "target-role", "Stopped");
    let parts = [
        "locks is disabled",
        "`crm resource start locks`",
        "!share-disk",
    ];
    stopped.expect("shares", &parts);
    stopped.settled().expect("shares", &parts);
    let banned = cluster.with("location cli-ban-locks-on-b locks -inf: b");
    banned.expect(
        "shares",
        &["cli-ban-locks-on-b", "resource clear locks", "!share-disk"],
    );
}

#[test]
fn leads_with_a_missing_promotion() {
    let lead = "No instance of dbs is promoted: ";
    Cluster::new(&[DB]).expect("dbs", &[lead, "has not set a promotion score", "runs on"]);
    let cluster = Cluster::new(&[DB, SCORES]);
    let limited = cluster.meta("dbs", "promoted-max", "0").settled();
    limited.expect("dbs", &[lead, "promoted-max=0", "set promoted-max 1"]);
    let demoted = cluster.meta("dbs", "target-role", "Unpromoted").settled();
    demoted.expect(
        "dbs",
        &[lead, "target-role=Unpromoted", "resource start dbs"],
    );
}

#[test]
fn names_the_constraint_that_forbids_promotion() {
    let cluster = Cluster::new(&[DB, SCORES])
        .with("location outdated dbs rule $role=Promoted -inf: #uname ne a")
        .with("node 1: a attributes master-db=10 standby=on")
        .settled();
    cluster.expect(
        "dbs",
        &[
            "No instance of dbs is promoted: location outdated",
            "node online a",
        ],
    );
    let problems = find_problems(&cluster.0, &cluster.context().outcome.facts, None);
    assert!(
        problems
            .iter()
            .any(|it| it.why.contains("location outdated")),
        "{problems:?}"
    );
}

#[test]
fn explains_the_choice_between_instances() {
    let cluster = Cluster::new(&[DB, SCORES]);
    cluster.expect(
        "dbs b",
        &["promotion on b", "on a has 10", "role=Promoted 6: b"],
    );
    let preferred = cluster.with("location primary-b dbs role=Promoted 100: b");
    preferred.expect(
        "dbs",
        &["demoted", "location primary-b", "delete primary-b", "\n"],
    );
}

#[test]
fn failed_dependent_explains_move_and_demotion() {
    let cluster = Cluster::new(&[
        DB,
        SCORES,
        &dummies(&["files", "server"]),
        "group nfs files server\ncolocation with-db inf: nfs dbs:Promoted",
        "order db-first dbs:promote nfs:start",
    ]);
    let failed = cluster
        .record("server", "a", ("start", 0), 1, 0)
        .transient_on_a("fail-count-server#start_0", "INFINITY");
    failed.expect(
        "files",
        &["moved to b", "fail count of server", "!clone-node-max=1)."],
    );
    failed.expect(
        "dbs",
        &["demoted", "fail count of server", "resource cleanup server"],
    );
}

#[test]
fn moved_dependent_explains_the_switchover() {
    let cluster = Cluster::new(&[
        DB,
        SCORES,
        &dummies(&["files", "server"]),
        "group nfs files server\ncolocation with-db inf: nfs dbs:Promoted",
    ]);
    let (rsc, node) = ("nfs".to_owned(), "b".to_owned());
    let moved = cluster.apply(SuggestedAction::Move { rsc, node });
    let (cause, remedy) = ("location cli-prefer-nfs", "resource clear nfs");
    moved.expect("nfs", &["moved to b", cause, remedy]);
    moved.expect("dbs", &["demoted", cause, remedy]);
}

#[test]
fn moved_clone_explains_the_switchover() {
    let (rsc, node) = ("dbs".to_owned(), "b".to_owned());
    let moved = Cluster::new(&[DB, SCORES]).apply(SuggestedAction::Move { rsc, node });
    moved.expect("dbs", &["demoted", "location cli-prefer-dbs"]);
}

#[test]
fn pending_operation_is_not_reported_as_complete() {
    let cluster = Cluster::new(&[
        "primitive erp ocf:systole:Dummy op start timeout=50s\nlocation here erp 10: b",
    ]);
    let starting = cluster.record("erp", "b", ("start", 0), 193, -1);
    starting.expect(
        "erp",
        &["erp is starting on b for 20s (timeout 50s)", "!stays there"],
    );
    let promoting = Cluster::new(&[DB])
        .record("db", "a", ("promote", 0), 193, -1)
        .with(SCORES)
        .with(&dummies(&["nfs"]))
        .with("colocation with-db inf: nfs dbs:Promoted\norder db-first dbs:promote nfs:start");
    promoting.expect(
        "nfs",
        &["aiting for the promote of db:", "on a (in progress for 20s"],
    );
}

#[test]
fn follows_colocation_with_a_banned_clone() {
    let cluster = Cluster::new(&[
        &dummies(&["api", "cache"]),
        "clone caches cache\ncolocation near inf: api caches",
        "location only-a api rule -inf: #uname ne a",
    ]);
    let banned = cluster.with("location cli-ban-caches-on-a caches -inf: a");
    let parts = [
        "cli-ban-caches-on-a",
        "`crm resource clear caches`",
        "!delete",
    ];
    banned.expect("api", &parts);
    banned.settled().expect("api", &parts);
}

#[test]
fn follows_anti_colocation_to_the_first_event() {
    for score in ["-inf", "-500"] {
        let cluster = Cluster::new(&[
            &dummies(&["prod", "test"]),
            &format!("colocation apart {score}: test prod"),
            "location p1 prod 1000: a\nlocation p2 prod 900: b\nlocation t1 test 10: b",
        ]);
        let banned = cluster.with("location cli-ban-prod-on-a prod -inf: a");
        banned.expect(
            "test",
            &[
                "prod, which is moved to b: location cli-ban-prod-on-a",
                "clear prod",
            ],
        );
    }
}

#[test]
fn names_the_blocking_setting_and_the_agents_result() {
    let cluster = Cluster::new(&[
        "primitive mail ocf:systole:Dummy op monitor interval=10s meta multiple-active=block",
        "location here mail 10: a",
    ]);
    let twice = cluster.record("mail", "b", ("monitor", 0), 1, 0);
    twice.expect("mail", &["multiple-active=block", "!on-fail=restart"]);
    let stopped = cluster.record("mail", "a", ("monitor", 10_000), 7, 0);
    stopped.expect("mail", &["ot running", "!Error"]);
}

#[test]
fn accounts_for_every_node_and_every_obstacle() {
    let cluster = Cluster::new(&[
        &dummies(&["mail"]),
        "location not-a mail -50: a",
        "node 2: b attributes standby=on\nnode 3: c attributes standby=on",
    ]);
    cluster.expect(
        "mail",
        &["a: location not-a gives -50", "b, c: it is in standby"],
    );
    let disabled = Cluster::new(&[&dummies(&["mail"])]).meta("mail", "target-role", "Stopped");
    let unfenced = disabled.settled().with("property stonith-enabled=true");
    unfenced.expect(
        "mail",
        &["no fence device", "Then", "`crm resource start mail`"],
    );
}

#[test]
fn planned_fencing_has_cause_and_remedies() {
    let cluster = Cluster::new(&[
        FENCING,
        "primitive db ocf:systole:Dummy op monitor interval=10s on-fail=fence",
        "location here db 10: a",
    ]);
    let failed = cluster.record("db", "a", ("monitor", 10_000), 1, 0);
    failed.expect(
        "node a",
        &[
            "a will be fenced: monitor",
            "resource cleanup db",
            "on-fail=restart",
            "!unknown",
            "!Recorded",
        ],
    );
}

#[test]
fn what_undoes_a_stop_comes_first() {
    let cluster = Cluster::new(&[
        &dummies(&["mail"]),
        "location cli-ban-mail-on-a mail -inf: a\nlocation not-b mail -inf: b",
        "node 3: c attributes pingd=1\nlocation connected mail rule -inf: pingd lt 1",
    ]);
    let evicted = cluster.with("node 3: c attributes pingd=0");
    evicted.expect(
        "mail",
        &["pingd=0", "Repair the fault", "delete connected", "\n"],
    );
}

#[test]
fn suggests_remedies_in_mid_transition() {
    let cluster = Cluster::new(&[&dummies(&["mail", "cache"]), "clone caches cache"]);
    let stopping = cluster.with("property stop-all-resources=true");
    for state in [stopping.settled(), stopping] {
        for what in ["mail", "caches", "mail b"] {
            state.expect(what, &["property stop-all-resources=false"]);
        }
    }
    let fewer = cluster
        .meta("caches", "clone-max", "2")
        .settled()
        .meta("caches", "clone-max", "1");
    fewer.expect("caches c", &["set clone-max 3"]);
}

#[test]
fn names_changed_resource_and_health_attribute() {
    let cluster = Cluster::new(&[&dummies(&["mail"]), "location here mail 10: a"]);
    let changed = cluster.with("primitive mail ocf:systole:Dummy params fake=1");
    changed.expect("mail", &["parameters or the agent of mail changed"]);
    let sick = cluster
        .with("property node-health-strategy=only-green")
        .with("node 1: a attributes \"#health-disk\"=yellow");
    sick.expect("mail", &["#health-disk=yellow", "only after the fault"]);
}

#[test]
fn node_state_matches_the_plan() {
    let cluster = Cluster::new(&[&dummies(&["pdu"]), "location here pdu 10: a"]);
    let standby = cluster.with("node 1: a attributes standby=on");
    standby.expect(
        "node a",
        &[
            "in standby",
            "pdu is being moved away",
            "will be moved to b",
            "!It runs",
        ],
    );
    let maintenance = cluster.with("property maintenance-mode=yes");
    let both = maintenance.with("node 1: a attributes maintenance=on");
    both.expect("node a", &["maintenance-mode=false", "node ready a"]);
    maintenance.expect(
        "node a",
        &["cluster option maintenance-mode", "maintenance-mode=false"],
    );
}

#[test]
fn names_the_cycle_that_a_start_waits_for() {
    let cluster = Cluster::new(&[]).with(&dummies(&["ip", "nginx"]));
    let cluster = cluster.with("group web ip nginx\norder o Mandatory: nginx ip");
    cluster.expect(
        "web",
        &[
            "can't be started",
            "dependency cycle",
            "crm configure delete o",
        ],
    );
}

#[test]
fn follows_a_colocation_to_a_blocked_instance() {
    let cluster = Cluster::new(&[
        &dummies(&["api", "cache"]),
        "clone caches cache\nlocation only-a api rule -inf: #uname ne a\ncolocation near inf: api caches",
    ]);
    let blocked = cluster.record("cache", "a", ("stop", 0), 1, 0);
    for cluster in [blocked.settled(), blocked] {
        cluster.expect(
            "api",
            &[
                "stop of cache",
                "failed on a",
                "stopped what is left",
                "!clone-node-max",
            ],
        );
    }
}

#[test]
fn a_group_member_is_not_its_own_cause() {
    let cluster = Cluster::new(&[
        &dummies(&["p1", "p2", "t1", "t2"]),
        "group prod p1 p2\ngroup test t1 t2\ncolocation apart -100: prod test",
        "location prod-not-c prod -inf: c\nlocation test-not-c test -inf: c",
    ]);
    let banned = cluster.with("location cli-ban-prod-on-b prod -inf: b");
    banned.expect(
        "t1",
        &[
            "colocation apart",
            "cli-ban-prod-on-b",
            "!colocated with t1",
        ],
    );
}

#[test]
fn the_exit_reason_precedes_the_fail_count_and_the_cleanup() {
    let cluster = Cluster::new(&[
        &dummies(&["db"]),
        "location only-a db rule -inf: #uname ne a",
    ]);
    let failed = cluster
        .record("db", "a", ("start", 0), WRONG_PASSWORD, 0)
        .transient_on_a("fail-count-db#start_0", "INFINITY");
    failed.expect(
        "db",
        &[
            "wrong password",
            "INFINITY",
            "cleanup db",
            "only after the cause",
        ],
    );
}

#[test]
fn tries_the_option_that_causes_a_fencing() {
    let mut cluster = Cluster::new(&[FENCING, "property no-quorum-policy=fence"]);
    cluster.0 = Cib::new(
        cluster
            .0
            .into_root()
            .with("have-quorum", "0")
            .with("no-quorum-panic", "1"),
    );
    cluster.expect("node a", &["will be fenced", "no-quorum-policy=stop"]);
}

#[test]
fn suggested_commands_are_quoted_for_a_shell() {
    let (node, name) = ("a".into(), "#health-x'; echo hi; '".into());
    let action = SuggestedAction::ClearHealthAttribute {
        node,
        name,
        transient: true,
    };
    assert_eq!(
        action.to_string(),
        r"node status-attr a delete '#health-x'\''; echo hi; '\'''"
    );
}
