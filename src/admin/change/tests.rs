//! Tests on a small in-memory cluster that commits match their previews.

mod users;

use super::{copy::InMemoryCib, *};
use crate::{
    access::Access,
    analysis::forecast,
    cib::{Cib, Command, Op, Target},
    clock,
    failure::Failure,
    terms::CrmExit,
    xml::{Element, Limits, parse},
};

/// Builds a two-node cluster with `vip` running on one node, and a fence device.
fn cluster() -> InMemoryCib {
    let dummy =
        |id: &str| format!("<primitive id='{id}' class='ocf' provider='systole' type='Dummy'/>");
    let text = format!(
        "<cib validate-with='pacemaker-4.0' have-quorum='1' dc-uuid='1' admin_epoch='0' epoch='5' num_updates='1'>\
         <configuration><crm_config><cluster_property_set id='o'/></crm_config>\
         <nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes><resources>{}{}\
         <primitive id='f' class='stonith' type='fence_dummy'/></resources><constraints/></configuration><status>\
         <node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member' expected='member'/>\
         <node_state id='2' uname='n2' in_ccm='true' crmd='online' join='member' expected='member'/></status></cib>",
        dummy("vip"),
        dummy("db"),
    );
    let cib = parse(&text, &Limits::CIB).expect("well-formed");
    let input = clock::input_at(clock::wall_s());
    let run = forecast::simulate_until_stable(&cib, &input).expect("simulation succeeds");
    assert!(run.converged);
    InMemoryCib(Cib::new(run.cib))
}

fn resource_change(id: &str, operation: ResourceOperation) -> ChangeRequest {
    let id = id.to_owned();
    ChangeRequest::Resource { id, operation }
}

fn node(name: &str, operation: NodeOperation) -> ChangeRequest {
    let name = name.to_owned();
    ChangeRequest::Node { name, operation }
}

fn move_change(id: &str, to_node: &str) -> ChangeRequest {
    let node = Some(to_node.to_owned());
    let lifetime = MoveLifetime::Seconds(1800);
    resource_change(
        id,
        ResourceOperation::Move {
            node,
            lasting: lifetime,
        },
    )
}

fn runs_on(cluster: &mut InMemoryCib, id: &str) -> Option<String> {
    let cib = cluster.cib().expect("in memory");
    crate::ops::facts::running_on(&crate::ops::facts::facts_of(&cib), id)
}

/// Modifies the CIB as another client would.
fn write(cluster: &mut InMemoryCib, work: impl FnOnce(&mut Element)) {
    let mut root = cluster.0.root().clone();
    work(&mut root);
    let command = Command::new(Op::Replace, Target::Whole, Some(root));
    cluster.write(command).expect("it fits the schema");
}

fn into_failure(rejection: CommitRejection) -> Failure {
    match rejection {
        CommitRejection::Failed(failure) => failure,
        CommitRejection::Refused(refusal) => refusal.to_failure(""),
        CommitRejection::Otherwise(plan) => panic!("another plan: {plan:?}"),
    }
}

#[test]
fn plan_changes_nothing_and_commit_applies_it() {
    let mut cluster = cluster();
    let before = cluster.0.clone();
    let change = resource_change("vip", ResourceOperation::Stop);
    let preview = plan(&mut cluster, &change, &Default::default()).expect("forecast succeeds");
    assert_eq!(cluster.0.root(), before.root());
    assert_eq!(preview.command, "crm resource stop vip");
    assert_eq!(preview.mark.version, config_version(&before));
    let kinds: Vec<&str> = preview
        .guard_rails
        .iter()
        .map(|warning| warning.kind)
        .collect();
    assert_eq!(kinds, ["runs-nowhere"]);
    let [downtime] = preview.interrupted.as_slice() else {
        panic!("{:?}", preview.interrupted);
    };
    assert!(downtime.ends && downtime.expected_ms.is_none() && downtime.worst_ms.is_none());
    assert!(
        preview.diff.contains("target-role=Stopped"),
        "{}",
        preview.diff
    );

    let options = CommitOptions {
        shown: Some(preview.mark),
        ..CommitOptions::default()
    };
    let done = commit(&mut cluster, &change, &options).expect("preview is current");
    assert!(done.changed);
    let again = plan(&mut cluster, &change, &Default::default()).expect("forecast succeeds");
    assert!(again.diff.is_empty(), "{}", again.diff);
    let old = commit(&mut cluster, &change, &options).expect_err("preview is outdated");
    assert_eq!(into_failure(old).exit, CrmExit::OLD);
}

#[test]
fn status_change_rejects_commit_only_if_plan_differs() {
    let mut cluster = cluster();
    let from = runs_on(&mut cluster, "vip").expect("it runs");
    let (target, id) = if from == "n1" {
        ("n2", "2")
    } else {
        ("n1", "1")
    };
    let change = move_change("vip", target);
    let preview = plan(&mut cluster, &change, &Default::default()).expect("forecast succeeds");
    assert_eq!(
        preview.command,
        format!("crm resource move vip {target} for 30m")
    );
    assert!(preview.interrupted.iter().any(|it| !it.ends), "{preview:?}");
    let options = CommitOptions {
        shown: Some(preview.mark.clone()),
        ..CommitOptions::default()
    };
    let mut other = InMemoryCib(cluster.0.clone());
    write(&mut other, |root| {
        root.child_or_new("status").push(
            Element::new("node_state")
                .with("id", "3")
                .with("uname", "n3"),
        );
    });
    assert_eq!(config_version(&other.0), preview.mark.version);
    assert!(
        commit(&mut other, &change, &options)
            .expect("commit succeeds")
            .changed
    );

    write(&mut cluster, |root| {
        let status = root.child_or_new("status");
        let mut states = status.children_mut();
        let state = states
            .find(|state| state.id() == Some(id))
            .expect("element exists");
        state.set("crmd", "offline");
        state.set("in_ccm", "false");
        state.set("join", "down");
        state.set("expected", "down");
    });
    match commit(&mut cluster, &change, &options) {
        Err(CommitRejection::Otherwise(now)) => {
            assert_ne!(now.mark.digest, preview.mark.digest);
            assert!(
                now.notes
                    .iter()
                    .any(|note| note.contains("must be fenced first")),
                "{now:?}"
            );
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn plans_restart_fencing_and_manual_confirmation() {
    let mut cluster = cluster();
    let preview = plan(
        &mut cluster,
        &resource_change("vip", ResourceOperation::Restart),
        &Default::default(),
    )
    .expect("forecast succeeds");
    assert!(preview.diff.is_empty() && preview.changed.is_empty());
    let downtime: Vec<_> = preview
        .interrupted
        .iter()
        .map(|it| (it.resource.as_str(), it.ends))
        .collect();
    assert_eq!(downtime, [("vip", false)]);

    let from = runs_on(&mut cluster, "vip").expect("it runs");
    let preview = plan(
        &mut cluster,
        &node(&from, NodeOperation::Fence),
        &Default::default(),
    )
    .expect("forecast succeeds");
    assert!(
        preview
            .guard_rails
            .iter()
            .any(|warning| warning.kind == "fences"),
        "{preview:?}"
    );
    assert!(
        preview
            .interrupted
            .iter()
            .any(|it| it.resource == "vip" && it.fencing)
    );

    let preview = plan(
        &mut cluster,
        &node(&from, NodeOperation::Confirm),
        &Default::default(),
    )
    .expect("forecast succeeds");
    assert!(preview.is_noop(), "{preview:?}");
    assert!(preview.notes[0].contains("is up"), "{:?}", preview.notes);

    let unknown_node = plan(
        &mut cluster,
        &node("n7", NodeOperation::Online),
        &Default::default(),
    )
    .expect_err("no such node");
    assert_eq!(unknown_node.exit, CrmExit::NO_SUCH);
}

#[test]
fn a_preview_says_what_maintenance_prevents() {
    let mut cluster = cluster();
    let from = runs_on(&mut cluster, "vip").expect("it runs");
    let standby = node(
        &from,
        NodeOperation::Standby {
            until_reboot: false,
        },
    );
    assert!(
        plan(&mut cluster, &standby, &Default::default())
            .unwrap()
            .may_power_off
    );
    commit(
        &mut cluster,
        &node(&from, NodeOperation::Maintenance),
        &CommitOptions::default(),
    )
    .unwrap();
    for change in [standby, resource_change("vip", ResourceOperation::Stop)] {
        let preview = plan(&mut cluster, &change, &Default::default()).unwrap();
        assert!(
            preview
                .obstacle
                .is_some_and(|it| it.contains("would keep running"))
                && !preview.may_power_off
        );
    }
}

#[test]
fn the_start_of_a_failed_resource_points_to_a_cleanup() {
    let mut cluster = cluster();
    for name in ["n1", "n2"] {
        crate::ops::node::set_transient(
            &mut cluster,
            name,
            "fail-count-db#start_0",
            Some("INFINITY"),
        )
        .unwrap();
    }
    let preview = plan(
        &mut cluster,
        &resource_change("db", ResourceOperation::Start),
        &Default::default(),
    )
    .unwrap();
    assert!(
        preview
            .obstacle
            .is_some_and(|it| it.contains("crm resource cleanup db"))
    );
}

#[test]
fn other_actions_and_changes_do_not_change_a_plan() {
    let mut cluster = cluster();
    let change = resource_change("vip", ResourceOperation::Stop);
    let options = CommitOptions {
        shown: Some(
            plan(&mut cluster, &change, &Default::default())
                .unwrap()
                .mark,
        ),
        ..CommitOptions::default()
    };
    // The new resource's start is due from now on.
    load(
        &mut cluster,
        "primitive other ocf:systole:Dummy\nlocation l other inf: n1\nrsc_defaults resource-stickiness=9",
        LoadMode::Update,
    );
    assert!(commit(&mut cluster, &change, &options).unwrap().changed);
}

#[test]
fn text_updates_or_replaces_and_errors_have_a_location() {
    let text = |text: &str, mode: LoadMode| ChangeRequest::Text {
        text: text.to_owned(),
        language: None,
        how: mode,
    };
    let mut cluster = cluster();
    let more = text("primitive web ocf:systole:Dummy", LoadMode::Update);
    let preview = plan(&mut cluster, &more, &Default::default()).expect("forecast succeeds");
    assert!(
        preview.summary.iter().any(|line| line.contains("web")),
        "{preview:?}"
    );
    assert_eq!(preview.guard_rails, []);
    let less = text("primitive web ocf:systole:Dummy", LoadMode::Replace);
    let preview = plan(&mut cluster, &less, &Default::default()).expect("forecast succeeds");
    assert!(
        preview
            .guard_rails
            .iter()
            .any(|warning| warning.kind == "deletes-running"),
        "{preview:?}"
    );
    let error = plan(
        &mut cluster,
        &text("primitive web\nprimitve x y", LoadMode::Update),
        &Default::default(),
    );
    let error = error.expect_err("unknown keyword is rejected");
    assert_eq!(error.exit, CrmExit::CONFIG);
    assert!(error.source.is_some());
}

#[test]
fn daemon_actions_reject_confirmation_timeout() {
    let mut cluster = cluster();
    let options = CommitOptions {
        confirm_within_s: Some(300),
        ..CommitOptions::default()
    };
    let rejected = commit(
        &mut cluster,
        &resource_change("vip", ResourceOperation::Restart),
        &options,
    );
    let rejected = into_failure(rejected.expect_err("restart cannot be rolled back"));
    assert_eq!(rejected.exit, CrmExit::USAGE);
    assert!(rejected.message.contains("crm resource restart vip"));
}

const DATABASE: &str = "primitive db ocf:systole:Dummy\nlocation near db 5: n1\n";
const AGENT_STATE: &str = "location drbd-fence-by-handler-r0-db db -inf: n2\n\
    property redis_replication: db_REPL_INFO=n1\nnode n2 attributes db-data-status=DISCONNECT\n";

fn load(cluster: &mut InMemoryCib, source: &str, mode: LoadMode) -> CommitOutcome {
    let change = ChangeRequest::Text {
        text: source.to_owned(),
        language: None,
        how: mode,
    };
    commit(cluster, &change, &CommitOptions::default()).expect("it is valid")
}

fn configuration(cluster: &InMemoryCib) -> Element {
    cluster
        .0
        .configuration()
        .expect("configuration exists")
        .clone()
}

#[test]
fn replacing_the_configuration_keeps_agent_state() {
    let mut cluster = cluster();
    load(&mut cluster, DATABASE, LoadMode::Replace);
    load(&mut cluster, AGENT_STATE, LoadMode::Update);
    let before = configuration(&cluster);
    let stale = format!("{DATABASE}property redis_replication: db_REPL_INFO=n2\n");
    for text in [DATABASE, &stale] {
        let done = load(&mut cluster, text, LoadMode::Replace);
        assert_eq!(configuration(&cluster), before);
        assert!(!done.changed && done.notes.concat().contains("drbd-fence-by-handler-r0-db"));
    }
    load(
        &mut cluster,
        &format!("node n2 attributes a=b\n{DATABASE}"),
        LoadMode::Replace,
    );
    assert!(configuration(&cluster).to_string().contains("DISCONNECT"));
    // The constraint cannot outlive its resource.
    let done = load(
        &mut cluster,
        "primitive other ocf:systole:Dummy",
        LoadMode::Replace,
    );
    assert!(
        done.notes
            .concat()
            .contains("removes drbd-fence-by-handler-r0-db")
    );
}

#[test]
fn an_earlier_configuration_gets_the_current_agent_state() {
    use crate::ops::agent_state::{changed_keys, is_only_difference, synchronize};
    let mut cluster = cluster();
    load(&mut cluster, DATABASE, LoadMode::Replace);
    let without = configuration(&cluster);
    load(&mut cluster, AGENT_STATE, LoadMode::Update);
    let with = configuration(&cluster);
    assert!(is_only_difference(&without, &with));
    for (then, now) in [(&without, &with), (&with, &without)] {
        let mut restored = then.clone();
        synchronize(&mut restored, now, &Default::default());
        assert_eq!(&restored, now);
        // Keys that the rolled-back change itself modified are restored to their earlier values.
        let mut restored = then.clone();
        synchronize(&mut restored, now, &changed_keys(then, now));
        assert_eq!(&restored, then);
    }
}

#[test]
fn a_file_keeps_the_maintenance_and_bans_that_it_omits() {
    let mut cluster = cluster();
    let safeguards = "primitive db ocf:systole:Dummy meta maintenance=true\n\
        property maintenance-mode=true\nlocation cli-ban-db-on-n2 db -inf: n2\n";
    load(&mut cluster, safeguards, LoadMode::Replace);
    let notes = load(&mut cluster, DATABASE, LoadMode::Replace)
        .notes
        .concat();
    let kept = "kept these holds: maintenance-mode, maintenance of db, cli-ban-db-on-n2";
    assert!(notes.contains(kept), "{notes}");
    let text = crate::show::changes::text_of(&crate::cib::edit::configuration_of(cluster.0.root()));
    for hold in [
        "maintenance=true",
        "maintenance-mode=true",
        "cli-ban-db-on-n2",
    ] {
        assert!(text.contains(hold), "{text}");
    }
}

/// A cluster that converges after every write, and records where `web` then runs.
struct ConvergingCluster(InMemoryCib, Vec<Vec<String>>);

impl Access for ConvergingCluster {
    fn cib(&mut self) -> Result<Cib, Failure> {
        self.0.cib()
    }

    fn write(&mut self, command: Command) -> Result<Option<Element>, Failure> {
        use crate::ops::facts::{active_locations, facts_of};
        let result = self.0.write(command)?;
        let run =
            forecast::simulate_until_stable(self.0.0.root(), &clock::input_at(clock::wall_s()));
        self.0.0 = Cib::new(run.expect("simulation succeeds").cib);
        let facts = facts_of(&self.0.0);
        let nodes = active_locations(&facts, "web").into_iter();
        let mut nodes: Vec<_> = nodes.map(|it| facts.nodes[it.0].name.to_string()).collect();
        nodes.sort();
        self.1.push(nodes);
        Ok(result)
    }

    fn ask(
        &mut self,
        request: crate::rpc::AdminRequest,
    ) -> Result<crate::rpc::AdminResponse, Failure> {
        self.0.ask(request)
    }

    fn live(&self) -> bool {
        true
    }
}

#[test]
fn a_clone_restarts_by_instance_and_the_promoted_one_last() {
    let mut cluster = cluster();
    let text = "primitive web ocf:systole:Stateful\nclone webs web meta promotable=true\n";
    load(&mut cluster, text, LoadMode::Update);
    let mut cluster = ConvergingCluster(cluster, Vec::new());
    for (node, score) in [("n1", "10"), ("n2", "5")] {
        let set = crate::ops::object::AttributeSetKind::Params;
        crate::ops::node::set(&mut cluster, set, node, "master-web", Some(score)).unwrap();
    }
    let before = configuration(&cluster.0);
    for id in ["webs", "web"] {
        cluster.1.clear();
        let mut lines = Vec::new();
        rolling_restart::restart(&mut cluster, &[id.into()], &mut |it| {
            lines.push(it.to_owned())
        })
        .unwrap();
        let both = vec!["n1", "n2"];
        assert_eq!(cluster.1, [vec!["n1"], both.clone(), vec!["n2"], both]);
        assert_eq!(lines, ["restarted webs on n2", "restarted webs on n1"]);
        assert_eq!(configuration(&cluster.0), before);
    }
    assert_eq!(
        rolling_restart::steps(&cluster.0.0, "webs").unwrap().len(),
        4
    );
}

#[test]
fn a_clone_restarts_on_one_node_only() {
    use crate::ops::{moves, restart::restart_within};
    let mut cluster = cluster();
    let text = "primitive web ocf:systole:Dummy\nclone webs web\n";
    load(&mut cluster, text, LoadMode::Update);
    let mut cluster = ConvergingCluster(cluster, Vec::new());
    moves::add_move_constraint(&mut cluster, "vip", "n1", true, None).expect("it is valid");
    let before = configuration(&cluster.0);
    for id in ["webs", "web"] {
        cluster.1.clear();
        restart_within(&mut cluster, id, Some("n2"), None).expect("it runs there");
        assert_eq!(cluster.1, [vec!["n1"], vec!["n1", "n2"]]);
        assert_eq!(configuration(&cluster.0), before);
    }
    let rejected =
        restart_within(&mut cluster, "vip", Some("n2"), None).expect_err("it runs on n1");
    assert_eq!(rejected.exit, CrmExit::NO_SUCH);
}

#[test]
fn a_restart_on_another_node_is_another_plan() {
    let digest_on = |name: &str| {
        let mut cluster = cluster();
        let pin = format!("location pin db inf: {name}");
        load(&mut cluster, &pin, LoadMode::Update);
        let run =
            forecast::simulate_until_stable(cluster.0.root(), &clock::input_at(clock::wall_s()));
        let mut cluster = InMemoryCib(Cib::new(run.unwrap().cib));
        let restart = resource_change("db", ResourceOperation::Restart);
        plan(&mut cluster, &restart, &Default::default())
            .unwrap()
            .mark
            .digest
    };
    assert_ne!(digest_on("n1"), digest_on("n2"));
}
