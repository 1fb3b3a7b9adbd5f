//! Tests of the graceful shutdown.

use super::*;

fn snapshot(held: bool, active: &[&str], busy: bool) -> ShutdownSnapshot {
    ShutdownSnapshot {
        held,
        active: active.iter().map(ToString::to_string).collect(),
        busy,
        ..ShutdownSnapshot::default()
    }
}

fn progress(stops_locally: bool) -> ShutdownProgress {
    ShutdownProgress::new(Mono(0), Duration::from_secs(1200), stops_locally)
}

#[test]
fn clone_instance_in_maintenance_is_not_waited_for() {
    let state = |n: u8| {
        format!(
            "<node_state id='{n}' uname='h{n}' in_ccm='true' crmd='online' join='member' \
             expected='member'><lrm id='{n}'><lrm_resources><lrm_resource id='web' \
             class='ocf' provider='systole' type='Dummy'><lrm_rsc_op id='web_last_0' \
             operation='start' call-id='1' rc-code='0' op-status='0' interval='0' \
             transition-key='1:1:0:x' transition-magic='0:0;1:1:0:x'/></lrm_resource>\
             </lrm_resources></lrm></node_state>"
        )
    };
    let text = format!(
        "<cib have-quorum='1'><configuration><crm_config/><nodes><node id='1' uname='h1'>\
         <instance_attributes id='a'><nvpair id='m' name='maintenance' value='true'/>\
         </instance_attributes></node><node id='2' uname='h2'/></nodes><resources>\
         <clone id='webs'><primitive id='web' class='ocf' provider='systole' type='Dummy'/>\
         </clone></resources><constraints/></configuration><status>{}{}</status></cib>",
        state(1),
        state(2)
    );
    let cib = Cib::parse(text, &crate::xml::Limits::CIB).expect("well-formed");
    for (node, is_unmanaged) in [("h1", true), ("h2", false)] {
        let mut cache = UnmanagedCache::default();
        let names = cache.names(&cib, &node.into());
        assert_eq!(names.iter().any(|it| it == "web"), is_unmanaged, "{node}");
    }
}

#[test]
fn blocked_resource_is_waited_for_if_leaving_it_causes_fencing() {
    for has_fencing in [true, false] {
        let text = format!(
            "<cib have-quorum='1'><configuration><crm_config><cluster_property_set id='o'>\
             <nvpair id='f' name='stonith-enabled' value='{has_fencing}'/>\
             </cluster_property_set></crm_config><nodes><node id='1' uname='h1'/></nodes>\
             <resources><primitive id='db' class='ocf' provider='systole' type='Dummy'>\
             <operations><op id='m' name='monitor' interval='1s' on-fail='block'/></operations>\
             </primitive></resources><constraints/></configuration><status><node_state id='1' \
             uname='h1' in_ccm='true' crmd='online' join='member' expected='member'>\
             <lrm id='1'><lrm_resources><lrm_resource id='db' class='ocf' provider='systole' \
             type='Dummy'><lrm_rsc_op id='db_last_failure_0' operation='monitor' call-id='1' \
             operation_key='db_monitor_1000' rc-code='1' op-status='0' interval='1000' \
             transition-key='1:1:0:x'/></lrm_resource></lrm_resources></lrm></node_state>\
             </status></cib>"
        );
        let cib = Cib::parse(text, &crate::xml::Limits::CIB).expect("well-formed");
        let mut cache = UnmanagedCache::default();
        assert_eq!(cache.names(&cib, &"h1".into()).is_empty(), has_fencing);
    }
}

#[test]
fn owned_resource_is_waited_for_before_its_probe() {
    let text = "<cib><configuration/><status><ownership>\
                <owner id='db@1' resource='db' node-id='1' node='h1'/>\
                </ownership></status></cib>";
    let cib = Cib::parse(text, &crate::xml::Limits::CIB).expect("well-formed");
    for (me, stops_locally, waits) in [(1, false, true), (2, false, false), (1, true, false)] {
        let (mut node, mut state) = (progress(stops_locally), snapshot(true, &[], false));
        node.add_owned(&mut state.active, &cib, NodeId(me));
        node.next_step(Mono(0), &state);
        let step = node.next_step(Mono(IDLE_BEFORE_EXIT_MS), &state);
        assert_eq!(step == ShutdownStep::Wait, waits);
    }
}

fn unprobed() -> ShutdownSnapshot {
    ShutdownSnapshot {
        unprobed: vec!["db".to_owned()],
        ..snapshot(true, &[], false)
    }
}

fn approved(snapshot: ShutdownSnapshot) -> ShutdownSnapshot {
    ShutdownSnapshot {
        may_exit: true,
        ..snapshot
    }
}

#[test]
fn approval_that_crosses_a_probe_result_is_discarded() {
    let mut node = progress(false);
    node.next_step(Mono(0), &unprobed());
    let found = approved(snapshot(true, &["db"], false));
    assert_eq!(
        node.next_step(Mono(1), &found),
        ShutdownStep::DiscardApproval
    );
    // The coordinator now knows the result, and leaves the resource running on purpose.
    assert_eq!(
        node.next_step(Mono(2), &found),
        ShutdownStep::Exit(ShutdownOutcome::Clean)
    );
}

#[test]
fn resource_that_is_never_probed_is_left_to_the_guard() {
    for stops_locally in [false, true] {
        let mut node = progress(stops_locally);
        let step = node.next_step(Mono(0), &approved(unprobed()));
        assert_eq!(step, ShutdownStep::DiscardApproval);
        for ms in [0, IDLE_BEFORE_EXIT_MS] {
            assert_eq!(node.next_step(Mono(ms), &unprobed()), ShutdownStep::Wait);
        }
        let step = node.next_step(Mono(MISSING_PROBE_LIMIT_MS), &approved(unprobed()));
        assert_eq!(step, ShutdownStep::Exit(ShutdownOutcome::Incomplete));
    }
}

#[test]
fn request_that_disappears_from_the_cib_is_repeated() {
    let mut node = progress(false);
    let mut step = |ms, is_request_missing| {
        let state = ShutdownSnapshot {
            is_request_missing,
            ..snapshot(true, &["vip"], true)
        };
        node.next_step(Mono(ms), &state)
    };
    // The local CIB may lag behind the write.
    assert_eq!(step(0, true), ShutdownStep::Wait);
    assert_eq!(step(100, false), ShutdownStep::Wait);
    assert_eq!(step(5_000, true), ShutdownStep::Wait);
    assert_eq!(step(7_000, true), ShutdownStep::RepeatRequest);
    assert_eq!(step(7_200, true), ShutdownStep::Wait);
}

#[test]
fn reachable_node_waits_for_the_cluster_or_the_timeout() {
    let mut node = progress(false);
    let runs = snapshot(true, &["vip"], false);
    for now_s in 0..1200 {
        assert_eq!(
            node.next_step(Mono(now_s * 1000), &runs),
            ShutdownStep::Wait
        );
    }
    let released = ShutdownSnapshot {
        may_exit: true,
        ..snapshot(true, &["vip"], false)
    };
    assert_eq!(
        node.next_step(Mono(1_199_900), &released),
        ShutdownStep::Exit(ShutdownOutcome::Clean)
    );
    assert_eq!(
        node.next_step(Mono(1_200_000), &runs),
        ShutdownStep::Exit(ShutdownOutcome::Incomplete)
    );
}

#[test]
fn an_idle_node_does_not_wait_for_a_cluster_that_is_busy_elsewhere() {
    let mut node = progress(false);
    let idle = snapshot(true, &[], false);
    assert_eq!(
        node.next_step(Mono(0), &snapshot(true, &[], true)),
        ShutdownStep::Wait
    );
    assert_eq!(node.next_step(Mono(1_000), &idle), ShutdownStep::Wait);
    assert_eq!(node.next_step(Mono(10_900), &idle), ShutdownStep::Wait);
    assert_eq!(
        node.next_step(Mono(11_000), &idle),
        ShutdownStep::Exit(ShutdownOutcome::Clean)
    );
}

#[test]
fn unreachable_node_stops_its_resources_itself() {
    let mut node = progress(false);
    let isolated = snapshot(false, &["vip"], false);
    assert_eq!(node.next_step(Mono(0), &isolated), ShutdownStep::Wait);
    assert_eq!(
        node.next_step(Mono(4_000), &snapshot(true, &["vip"], false)),
        ShutdownStep::Wait
    );
    assert_eq!(
        node.next_step(Mono(5_000), &isolated),
        ShutdownStep::Wait,
        "a brief gap between leases is tolerated"
    );
    assert_eq!(
        node.next_step(Mono(10_000), &isolated),
        ShutdownStep::StopLocally
    );
    assert_eq!(
        node.next_step(Mono(10_200), &snapshot(false, &["vip"], true)),
        ShutdownStep::Wait
    );
    assert_eq!(
        node.next_step(Mono(12_000), &snapshot(false, &[], false)),
        ShutdownStep::Wait
    );
    assert_eq!(
        node.next_step(Mono(22_000), &snapshot(false, &[], false)),
        ShutdownStep::Exit(ShutdownOutcome::Clean)
    );
}

// rules/cluster §12.2
#[test]
fn resource_that_does_not_stop_is_left_to_the_guard() {
    let mut node = progress(true);
    let stuck = snapshot(false, &["db"], false);
    assert_eq!(node.next_step(Mono(0), &stuck), ShutdownStep::Wait);
    assert_eq!(
        node.wait_reason(&stuck).to_string(),
        "still active here: db"
    );
    assert_eq!(node.next_step(Mono(59_000), &stuck), ShutdownStep::Wait);
    assert_eq!(
        node.next_step(Mono(60_000), &stuck),
        ShutdownStep::Exit(ShutdownOutcome::Incomplete)
    );
}

#[test]
fn approved_shutdown_waits_for_a_running_stop() {
    let approved = |is_changing_state| ShutdownSnapshot {
        may_exit: true,
        is_changing_state,
        ..snapshot(true, &[], true)
    };
    let step = |ms, is_changing| progress(false).next_step(Mono(ms), &approved(is_changing));
    let exit = ShutdownStep::Exit(ShutdownOutcome::Clean);
    assert_eq!(step(100, true), ShutdownStep::DiscardApproval);
    assert_eq!(step(100, false), exit, "a monitor is not waited for");
    assert_eq!(step(1_200_000, true), exit, "the timeout still applies");
}
