//! The state of a service for each kind of operation history.

use super::*;
use crate::ops::facts::facts_of;
use crate::xml::Limits;

const ONLINE: &str = r#"in_ccm="true" crmd="online" join="member" expected="member""#;
const LOST: &str = r#"in_ccm="false" crmd="offline" join="down" expected="member""#;
/// The exit code of an operation that has not finished.
const PENDING: i32 = 193;

/// A cluster with the resource `d`, whose history is on `h1`.
#[derive(Clone, Copy)]
struct Scenario {
    meta: &'static str,
    constraints: &'static str,
    membership: &'static str,
    promotable: bool,
    fencing: bool,
}

const PLAIN: Scenario = Scenario {
    meta: "",
    constraints: "",
    membership: ONLINE,
    promotable: false,
    fencing: false,
};

impl Scenario {
    fn cib(self, task: &str, rc: i32) -> Cib {
        let Self {
            meta,
            constraints,
            membership,
            fencing,
            ..
        } = self;
        let (call, status, run_ms) = if rc == PENDING {
            (-1, -1, 0)
        } else {
            (3, 0, 1_200)
        };
        let mut resource = format!(
            r#"<primitive id="d" class="ocf" provider="pacemaker" type="Dummy">
            <meta_attributes id="m">{meta}</meta_attributes></primitive>"#
        );
        if self.promotable {
            resource = format!(
                r#"<clone id="c"><meta_attributes id="cm"><nvpair id="p" name="promotable" value="true"/>
                </meta_attributes>{resource}</clone>"#
            );
        }
        let text = format!(
            r#"<cib validate-with="pacemaker-4.0" have-quorum="1"><configuration><crm_config>
            <cluster_property_set id="o"><nvpair id="f" name="stonith-enabled" value="{fencing}"/>
            </cluster_property_set></crm_config><nodes><node id="1" uname="h1"/></nodes>
            <resources>{resource}</resources><constraints>{constraints}</constraints></configuration>
            <status><node_state id="1" uname="h1" {membership}><lrm id="1"><lrm_resources>
            <lrm_resource id="d" class="ocf" provider="pacemaker" type="Dummy">
            <lrm_rsc_op id="d_last_0" operation_key="d_{task}_0" operation="{task}" call-id="{call}" rc-code="{rc}"
            op-status="{status}" interval="0" transition-key="1:1:0:x" transition-magic="{status}:{rc};1:1:0:x"
            last-rc-change="1000" exec-time="{run_ms}"/>
            </lrm_resource></lrm_resources></lrm></node_state></status></cib>"#
        );
        Cib::parse(&text, &Limits::STORED).expect("test XML is valid")
    }
}

#[test]
fn state_follows_the_configuration_and_the_last_operation() {
    use ServiceState::*;
    let with_meta = |meta| Scenario { meta, ..PLAIN };
    let disabled = with_meta(r#"<nvpair id="t" name="target-role" value="Stopped"/>"#);
    let unmanaged = with_meta(r#"<nvpair id="t" name="is-managed" value="false"/>"#);
    let constraints = r#"<rsc_ticket id="t" rsc="d" ticket="site"/>"#;
    let ticket = Scenario {
        constraints,
        ..PLAIN
    };
    let lost = Scenario {
        membership: LOST,
        fencing: true,
        ..PLAIN
    };
    let promotable = Scenario {
        promotable: true,
        ..PLAIN
    };
    for (scenario, task, rc, state, is_available, is_down) in [
        (PLAIN, "start", 0, Running, true, false),
        (PLAIN, "start", PENDING, Starting, false, true),
        (PLAIN, "start", 1, Failed, false, true),
        (PLAIN, "stop", PENDING, Stopping, false, true),
        (PLAIN, "stop", 0, Down, false, true),
        (PLAIN, "stop", 1, Blocked, false, true),
        (PLAIN, "migrate_to", PENDING, Running, true, false),
        (lost, "start", 0, Blocked, false, true),
        (lost, "start", PENDING, Blocked, false, true),
        (promotable, "start", 0, Down, false, true),
        (promotable, "promote", PENDING, Starting, false, true),
        (promotable, "promote", 0, Running, true, false),
        (promotable, "demote", PENDING, Stopping, false, true),
        (disabled, "stop", PENDING, Stopping, false, false),
        (disabled, "stop", 0, Stopped, false, false),
        (unmanaged, "start", 0, Unmanaged, true, false),
        (unmanaged, "stop", 0, Unmanaged, false, false),
        (ticket, "stop", 0, Waiting, false, false),
    ] {
        let cib = scenario.cib(task, rc);
        let found = &services(&cib, &facts_of(&cib), None)["d"];
        assert_eq!(
            (found.state, found.is_available(), found.is_down()),
            (state, is_available, is_down),
            "{task} with exit code {rc}"
        );
        assert_eq!(serde_json::json!(state), state.as_str());
    }
}

#[test]
fn a_node_without_quorum_does_not_know_the_state_on_other_nodes() {
    let cib = PLAIN.cib("start", 0);
    let found = services(&cib, &facts_of(&cib), Some(&ClusterStatus::default()));
    assert_eq!(found["d"].state, ServiceState::NoQuorum);
    assert!(!found["d"].is_available() && !found["d"].is_down());
    let summary = summarize_unsettled(&found);
    assert_eq!(summary.as_deref(), Some("1 unknown without quorum (d)"));
    assert_eq!(
        summarize_unsettled(&services(&cib, &facts_of(&cib), None)),
        None
    );
}

#[test]
fn availability_changes_when_a_start_ends_or_a_stop_begins() {
    for (task, became_available, earliest_ms) in
        [("start", true, 1_001_000), ("stop", false, 999_800)]
    {
        let changes = recorded_changes(&facts_of(&PLAIN.cib(task, 0)));
        let node = "h1".to_owned();
        assert_eq!(
            changes["d"],
            [AvailabilityChange {
                node,
                became_available,
                earliest_ms,
                is_exact: false
            }]
        );
    }
}
