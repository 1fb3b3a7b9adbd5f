//! Whether and when one of two nodes fences the other.

use super::*;
use crate::xml::Limits;

fn pairs(owner: &str, text: &str) -> String {
    let pairs = text.split_whitespace().filter_map(|it| it.split_once('='));
    pairs
        .map(|(name, value)| format!("<nvpair id='{owner}-{name}' name='{name}' value='{value}'/>"))
        .collect()
}

/// Returns a CIB with these options and one device for each set of parameters.
fn cib_text(options: &str, devices: &[&str]) -> String {
    let state = |id: u8| {
        format!(
            "<node_state id='{id}' uname='h{id}' in_ccm='1' crmd='1' join='member' expected='member'>\
             <lrm id='{id}'><lrm_resources/></lrm></node_state>"
        )
    };
    let devices = devices.iter().enumerate().map(|(n, params)| {
        format!(
            "<primitive id='f{n}' class='stonith' type='fence_hook'><instance_attributes id='p{n}'>\
             {}</instance_attributes></primitive>",
            pairs(&format!("p{n}"), params)
        )
    });
    format!(
        "<cib have-quorum='1' dc-uuid='1'><configuration><crm_config><cluster_property_set id='o'>\
         {}</cluster_property_set></crm_config><nodes><node id='1' uname='h1'/>\
         <node id='2' uname='h2'/></nodes><resources>{}</resources><constraints/></configuration>\
         <status>{}{}</status></cib>",
        pairs("o", options),
        devices.collect::<String>(),
        state(1),
        state(2),
    )
}

/// Returns the request of node `me`, while h1 was the leader.
fn request_of(me: u8, text: &str) -> Result<fencer::Request, &'static str> {
    late_request_of(me, text, 0)
}

fn late_request_of(me: u8, text: &str, late_ms: u64) -> Result<fencer::Request, &'static str> {
    request_with(me, text, late_ms, ClusterLink::Up)
}

fn request_with(
    me: u8,
    text: &str,
    late_ms: u64,
    link: ClusterLink,
) -> Result<fencer::Request, &'static str> {
    let cib = Cib::parse(text, &Limits::default()).expect("valid XML");
    let peer = 3 - me;
    let names = [me, peer].map(|id| NodeName::from(format!("h{id}")));
    let race = Race {
        me: (NodeId(me.into()), &names[0]),
        peer: (NodeId(peer.into()), &names[1]),
        peer_was_leader: peer == 1,
        peer_is_off: false,
        late_ms,
        link,
    };
    build_fence_request(&cib, &policy::Input::at(1_700_000_000), race, 7)
}

#[test]
fn configured_delays_choose_the_winner_and_the_leader_wins_a_tie() {
    // The parameters of the devices that fence h1 and h2, and the seconds that h1 and h2 add.
    for (against_h1, against_h2, expected) in [
        ("", "", [0, 10]),
        ("", "delay=10", [0, 0]),
        ("delay=10", "", [0, 0]),
        ("", "delay=1", [9, 0]),
        ("delay=3", "delay=1", [0, 8]),
        ("delay=5", "delay=5", [0, 10]),
        ("", "pcmk_delay_base=2s", [0, 0]),
        ("pcmk_delay_base=2s", "pcmk_delay_base=2s", [0, 10]),
        ("pcmk_delay_base=4s", "delay=4", [0, 10]),
        ("pcmk_delay_max=9s", "pcmk_delay_max=9s", [0, 0]),
    ] {
        let devices = [
            format!("pcmk_host_list=h1 {against_h1}"),
            format!("pcmk_host_list=h2 {against_h2}"),
        ];
        let text = cib_text("", &[&devices[0], &devices[1]]);
        let added = [1, 2].map(|me| match request_of(me, &text).expect("fenced").delay {
            fencer::PriorityDelay::Add(ms) => ms / 1000,
            _ => 0,
        });
        assert_eq!(added, expected, "{devices:?}");
    }
}

#[test]
fn nodes_never_fence_together_however_late_either_is() {
    for delay_s in [0, 3, 10, 15, 20, 30] {
        let against_h1 = format!("pcmk_host_list=h1 delay={delay_s}");
        let text = cib_text("", &[&against_h1, "pcmk_host_list=h2"]);
        let fences_at_s = |me, late_s: u64| {
            let request = late_request_of(me, &text, late_s * 1000).expect("fenced");
            let added_s = match request.delay {
                fencer::PriorityDelay::Add(ms) => ms / 1000,
                _ => 0,
            };
            late_s + added_s + if me == 2 { delay_s } else { 0 }
        };
        let [h1, h2] = [1, 2].map(|me| Vec::from_iter((0..70).map(|it| fences_at_s(me, it))));
        assert_eq!(h1[2], 2, "a short delay costs no turn");
        for (a, b) in h1.iter().flat_map(|a| h2.iter().map(move |b| (a, b))) {
            assert!(a.abs_diff(*b) >= 8, "delay={delay_s}: {a} s and {b} s");
        }
    }
}

#[test]
fn priority_delay_that_favours_neither_node_leaves_the_head_start() {
    let request = request_of(2, &cib_text("priority-fencing-delay=15s", &[""]));
    assert_eq!(
        request.expect("fenced").delay,
        fencer::PriorityDelay::Add(HEAD_START_MS)
    );
}

#[test]
fn peer_fencing_uses_configured_action_and_timeout() {
    let text = cib_text("stonith-action=off stonith-timeout=33s", &[""]);
    let request = request_of(1, &text).expect("fenced");
    assert_eq!(request.action, fencer::Action::Off);
    assert_eq!((request.timeout_ms, &*request.tag), (33_000, "two-node-7"));
}

#[test]
fn peer_is_not_fenced_if_the_policy_would_not() {
    for options in ["maintenance-mode=true", "stonith-enabled=false"] {
        assert!(
            request_of(1, &cib_text(options, &[""])).is_err(),
            "{options}"
        );
    }
}

#[test]
fn peer_whose_shutdown_notice_was_lost_is_fenced_only_if_it_runs_nothing() {
    let left = cib_text("", &[""]).replace(
        "expected='member'><lrm id='2'>",
        "expected='down'><lrm id='2'>",
    );
    assert!(request_of(1, &left).is_ok());
    let owner = "<ownership><owner resource='db' node-id='2' on-loss='keep' budget-ms='0'/>\
                 </ownership></status>";
    assert!(request_of(1, &left.replace("</status>", owner)).is_err());
}

/// Returns a CIB in which h2 runs a service.
fn with_service(devices: &[&str]) -> String {
    let service = "<primitive id='db' class='ocf' provider='x' type='S'/></resources>";
    let history = "<lrm id='2'><lrm_resources><lrm_resource id='db' class='ocf' provider='x' type='S'>\
        <lrm_rsc_op id='db_last_0' operation='start' call-id='1' rc-code='0' op-status='0' interval='0'/>\
        </lrm_resource></lrm_resources>";
    (cib_text("", devices).replace("</resources>", service))
        .replace("<lrm id='2'><lrm_resources/>", history)
}

#[test]
fn node_whose_network_is_down_lets_a_more_useful_peer_fence_first() {
    use ClusterLink::{Down, DownForClients};
    let (idle, passive) = (cib_text("", &[""]), with_service(&[""]));
    let favoured = with_service(&["pcmk_host_list=h1 delay=10", "pcmk_host_list=h2"]);
    // The seconds that h1 and h2 add if both have this link.
    for (text, link, expected) in [
        (&passive, Down, [20, 10]),
        (&idle, Down, [0, 10]),
        (&favoured, Down, [0, 0]),
        (&idle, DownForClients, [20, 10]),
        (&favoured, DownForClients, [20, 0]),
    ] {
        let added = [1, 2].map(
            |me| match request_with(me, text, 0, link).expect("fenced").delay {
                fencer::PriorityDelay::Add(ms) => ms / 1000,
                _ => 0,
            },
        );
        assert_eq!(added, expected, "{link:?}: {text}");
    }
}

#[test]
fn node_that_could_serve_nobody_does_not_fence() {
    for me in [1, 2] {
        assert!(request_with(me, &with_service(&[""]), 60_000, ClusterLink::Useless).is_err());
    }
}

#[test]
fn leader_that_would_take_over_nothing_lets_its_peer_fence_first() {
    let text = with_service(&[""]);
    let with = |node: u8, attribute| {
        let set = format!(
            "<instance_attributes id='n'>{}</instance_attributes>",
            pairs("n", attribute)
        );
        text.replace(&format!("'h{node}'/>"), &format!("'h{node}'>{set}</node>"))
    };
    let ban =
        "<constraints><rsc_location id='l' rsc='db' node='h1' score='-INFINITY'/></constraints>";
    // The seconds that h1 and h2 wait.
    for (text, expected) in [
        (text.clone(), [0, 10]),
        (with(1, "standby=on"), [20, 10]),
        (with(1, "maintenance=true"), [20, 10]),
        (text.replace("<constraints/>", ban), [20, 10]),
        (with(2, "standby=on"), [0, 10]),
    ] {
        let added = [1, 2].map(|me| match request_of(me, &text).expect("fenced").delay {
            fencer::PriorityDelay::Add(ms) => ms / 1000,
            _ => 0,
        });
        assert_eq!(added, expected, "{text}");
    }
}
