//! Explanations specific to virtual servers and VRRP speakers: the state of the real servers, and
//! why an external router is master. // spec keepalived §9.6

use super::{ExplainContext, cause_text};
use crate::{
    policy::{
        NodeIdx, Outcome, RscIdx,
        causes::{Cause, Contribution},
        facts::Facts,
    },
    show::virtual_server::{
        configured_servers, format_age, format_virtual_server_status, is_director, is_speaker,
        is_virtual_server, speaker_statuses, virtual_server_statuses,
    },
    terms::{Score, text::boolean},
    vrrp::status::SpeakerState,
};

/// Returns sentences about the virtual servers and speakers in a resource, and about rules that
/// depend on them.
pub(super) fn describe_load_balancers(
    context: &ExplainContext,
    top: RscIdx,
    only: Option<NodeIdx>,
) -> Vec<String> {
    let outcome = &context.outcome;
    let facts = &outcome.facts;
    let mut ids: Vec<&str> = Vec::new();
    let mut sentences = Vec::new();
    for leaf in facts.leaves(top) {
        let it = &facts.rscs[leaf];
        let id = it.xml_id.as_str();
        // Report a clone once, not per instance.
        if ids.contains(&id) {
            continue;
        }
        ids.push(id);
        let same = facts.leaves(top).into_iter();
        let same = same.filter(|other| facts.rscs[*other].xml_id == it.xml_id);
        let nodes: Vec<NodeIdx> = same
            .flat_map(|other| facts.rscs[other].active.clone())
            .filter(|node| only.is_none_or(|only| only == *node))
            .collect();
        if is_director(it) {
            for server in configured_servers(facts, leaf) {
                sentences.extend(
                    describe_real_servers(facts, &server.name, &nodes)
                        .iter()
                        .map(|it| format!("{}: {it}", server.name)),
                );
            }
        } else if is_virtual_server(it) {
            sentences.extend(describe_real_servers(facts, id, &nodes));
        } else if is_speaker(it) {
            let all = speaker_statuses(facts, id).into_iter();
            let all = all.filter(|(node, _)| nodes.contains(node));
            sentences.extend(all.flat_map(|(_, status)| describe_speaker(facts, leaf, &status)));
        }
    }
    sentences.extend(describe_placement_rules(outcome, top, only));
    sentences
}

/// Describes each node's view of its real servers.
fn describe_real_servers(facts: &Facts, id: &str, nodes: &[NodeIdx]) -> Vec<String> {
    let mut sentences = Vec::new();
    let mut disabled_sysctls: Vec<(String, Vec<&str>)> = Vec::new();
    for (node, status) in virtual_server_statuses(facts, id) {
        if !nodes.contains(&node) {
            continue;
        }
        let name = facts.nodes[node].name.as_str();
        sentences.push(format!(
            "{name} sees {}.",
            format_virtual_server_status(&status, facts.now_s)
        ));
        let Some(sysctl) = status.off else { continue };
        match disabled_sysctls
            .iter_mut()
            .find(|(other, _)| *other == sysctl)
        {
            Some((_, names)) => names.push(name),
            None => disabled_sysctls.push((sysctl, vec![name])),
        }
    }
    sentences.extend(disabled_sysctls.into_iter().map(|(sysctl, names)| {
        let names = cause_text::join_with_and(&names);
        format!(
            "Traffic cannot reach the real servers through {names}: run `sysctl -w {sysctl}=1` \
             there."
        )
    }));
    sentences
}

/// Describes a speaker's state and how long it has been in that state. If the speaker is not
/// master, also says why and how to change that.
fn describe_speaker(facts: &Facts, rsc: RscIdx, status: &SpeakerState) -> Vec<String> {
    let id = facts.rscs[rsc].xml_id.as_str();
    let set =
        |(name, value): &(String, String)| format!("`crm resource param {id} set {name} {value}`");
    let since = format_age(facts.now_s - status.since_s);
    let mut sentences = vec![format!("For {since}: {}.", status.text)];
    if let (Some(from), Some(theirs)) = (status.master, status.master_priority) {
        let (why, remedy) = why_not_preempted(facts, rsc, status.priority, theirs);
        let remedy =
            remedy.map(|remedy| format!(" {} moves the addresses to the cluster.", set(&remedy)));
        sentences.push(format!(
            "{from} is master: {why}.{}",
            remedy.unwrap_or_default()
        ));
    }
    if let Some(refused) = &status.refused {
        let remedy = refused.cure.as_ref();
        let remedy = remedy.map(|remedy| format!(" {} fixes this.", set(remedy)));
        let (from, why) = (refused.from, &refused.why);
        sentences.push(format!(
            "Adverts of {from} are dropped: {why}.{}",
            remedy.unwrap_or_default()
        ));
    }
    sentences
}

/// Returns why the speaker does not preempt a master with the given priority, and the parameter
/// that would let it preempt.
fn why_not_preempted(
    facts: &Facts,
    rsc: RscIdx,
    ours: u8,
    theirs: u8,
) -> (String, Option<(String, String)>) {
    let on = facts.rscs[rsc].active.first().copied();
    let params = facts.params(rsc, on);
    let preempts = params.get("preempt").and_then(boolean).unwrap_or(true);
    let remedy = |name: &str, value: String| Some((name.to_owned(), value));
    if theirs >= ours {
        let why = match theirs == ours {
            true => format!("both have priority {ours}, so the current master is not preempted"),
            false => format!("its priority {theirs} is greater than ours, {ours}"),
        };
        if !preempts {
            return (
                format!("{why}; with preempt=false a higher priority would not change this"),
                None,
            );
        }
        // Priority 255 is reserved for the address owner.
        return match theirs {
            0..254 => (why, remedy("priority", (theirs + 1).to_string())),
            _ => (why, None),
        };
    }
    if !preempts {
        let why =
            "preempt=false prevents taking over from a master with a lower priority".to_owned();
        return (why, remedy("preempt", "true".to_owned()));
    }
    match params.get("preempt_delay").unwrap_or("0") {
        "0" | "" => ("takeover is imminent".to_owned(), None),
        delay => (
            format!("takeover is delayed by preempt_delay={delay}"),
            remedy("preempt_delay", "0".to_owned()),
        ),
    }
}

/// Describes location rules on virtual server or VRRP attributes that affect the resource's
/// placement.
fn describe_placement_rules(outcome: &Outcome, top: RscIdx, only: Option<NodeIdx>) -> Vec<String> {
    let facts = &outcome.facts;
    let is_relevant = |it: &&Contribution| {
        it.rsc == top || facts.is_ancestor(top, it.rsc) || facts.is_ancestor(it.rsc, top)
    };
    let mut sentences: Vec<String> = Vec::new();
    for found in outcome.causes.scores.iter().filter(is_relevant) {
        let Cause::Location {
            constraint,
            rule: Some(rule),
        } = &found.cause
        else {
            continue;
        };
        for node in facts.node_order.iter().copied() {
            let state = rule
                .split_whitespace()
                .find_map(|word| describe_attribute_state(facts, node, word));
            let Some(state) = state.filter(|_| only.is_none_or(|only| only == node)) else {
                continue;
            };
            let applies =
                outcome.causes.scores.iter().any(|it| {
                    (it.rsc, it.node, &it.cause) == (found.rsc, Some(node), &found.cause)
                });
            let score = match applies {
                true => found.score.to_string(),
                false if found.score > Score::ZERO => "nothing".to_owned(),
                // A rule with a negative score that does not match this node needs no mention.
                false => continue,
            };
            let name = cause_text::name(outcome, node);
            let line = format!("{constraint} ({rule}) adds {score} on {name}: {state}.");
            if !sentences.contains(&line) {
                sentences.push(line);
            }
        }
    }
    sentences
}

/// Describes the state behind an attribute that a rule tests.
fn describe_attribute_state(facts: &Facts, node: NodeIdx, attribute: &str) -> Option<String> {
    if let Some(id) = attribute.strip_prefix("lb-") {
        let mut all = virtual_server_statuses(facts, id).into_iter();
        let (_, server) = all.find(|(of, _)| *of == node)?;
        return Some(format!(
            "{id} has {}",
            format_virtual_server_status(&server, facts.now_s)
        ));
    }
    let id = attribute.strip_prefix("vrrp-")?;
    let mut all = speaker_statuses(facts, id).into_iter();
    let (_, speaker) = all.find(|(of, _)| *of == node)?;
    Some(format!("{id} is {}", speaker.text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cib::Cib,
        xml::{Limits, parse},
    };

    /// Builds a two-node cluster with a cloned virtual server, a speaker and an address.
    /// `attributes` are set on the second node.
    fn context_with(params: &str, attributes: &[(&str, &str)]) -> ExplainContext {
        let attributes = attributes.iter().enumerate().map(|(at, (name, value))| {
            let value = value.replace('"', "&quot;");
            format!("<nvpair id='a{at}' name='{name}' value='{value}'/>")
        });
        let attributes: String = attributes.collect();
        let ran = |id: &str, kind: &str| {
            format!(
                "<lrm_resource id='{id}' class='ocf' provider='systole' type='{kind}'><lrm_rsc_op id='{id}_s' \
                 operation_key='{id}_start_0' operation='start' call-id='1' rc-code='0' op-status='0' interval='0' \
                 transition-key='1:1:0:x' transition-magic='0:0;1:1:0:x'/></lrm_resource>"
            )
        };
        let history = [ran("lb", "VirtualServer"), ran("gw", "vrrp")].concat();
        let text = format!(
            "<cib validate-with='pacemaker-4.0' have-quorum='1' dc-uuid='1' admin_epoch='0' epoch='5' num_updates='1'>\
             <configuration><crm_config><cluster_property_set id='o'><nvpair id='f' name='stonith-enabled' value='false'/>\
             </cluster_property_set></crm_config><nodes><node id='1' uname='n1'/><node id='2' uname='n2'/></nodes><resources>\
             <clone id='all'><primitive id='lb' class='ocf' provider='systole' type='VirtualServer'/></clone>\
             <primitive id='gw' class='ocf' provider='systole' type='vrrp'><instance_attributes id='i'>{params}\
             </instance_attributes></primitive><primitive id='vip' class='ocf' provider='systole' type='IPaddr2'/></resources>\
             <constraints><rsc_location id='sees' rsc='vip'><rule id='r' score='-1000'>\
             <expression id='e' attribute='lb-lb' operation='eq' value='0'/></rule></rsc_location></constraints></configuration>\
             <status><node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member' expected='member'/>\
             <node_state id='2' uname='n2' in_ccm='true' crmd='online' join='member' expected='member'>\
             <transient_attributes id='2'><instance_attributes id='t'>{attributes}</instance_attributes></transient_attributes>\
             <lrm id='2'><lrm_resources>{history}</lrm_resources></lrm></node_state></status></cib>"
        );
        let cib = Cib::new(parse(&text, &Limits::CIB).expect("well-formed"));
        ExplainContext::from_cib(cib, Some(true), false)
    }

    /// Returns the tail of a `node_state` element whose virtual server is healthy.
    fn healthy_node_state() -> String {
        let status = "{&quot;plane&quot;:&quot;ipvs&quot;,&quot;quorum&quot;:true}";
        format!(
            "join='member' expected='member'><transient_attributes id='1'><instance_attributes id='u'>\
             <nvpair id='u1' name='lb-lb' value='1'/><nvpair id='u2' name='#lb-lb' value='{status}'/>\
             </instance_attributes></transient_attributes></node_state>"
        )
    }

    fn describe(context: &ExplainContext, id: &str) -> String {
        describe_load_balancers(context, context.find_resource(id).expect("it exists"), None)
            .join("\n")
    }

    #[test]
    fn explains_quorum_rule_with_real_server_state() {
        let status = r#"{"plane":"ipvs","quorum":false,"needs":1,"servers":[{"at":"10.0.0.1:80","weight":0,"of":1,
            "trouble":{"check":"TCP_CHECK","why":"refused","since_s":1}}],"off":"net.ipv4.ip_forward"}"#;
        let context = context_with("", &[("lb-lb", "0"), ("#lb-lb", status)]);
        let vip = describe(&context, "vip");
        assert!(
            vip.starts_with(
                "sees (lb-lb eq 0) adds -1000 on n2: lb has no quorum: 10.0.0.1:80 down for "
            ),
            "{vip}"
        );
        let other = "<expression id='e' attribute='lb-lb' operation='eq' value='0'/>";
        let text = context.cib.root().to_string();
        let text = text.replace(&other.replace('\'', "\""), &other.replace("'0'", "'1'"));
        let text = text.replace("score=\"-1000\"", "score=\"1000\"");
        let text = text.replacen(
            "join=\"member\" expected=\"member\"/>",
            &healthy_node_state(),
            1,
        );
        let positive_rule = Cib::new(parse(&text, &Limits::CIB).expect("well-formed"));
        let positive_rule = describe(
            &ExplainContext::from_cib(positive_rule, Some(true), false),
            "vip",
        );
        assert!(
            positive_rule.contains("sees (lb-lb eq 1) adds 1000 on n1: lb has 0 of 0"),
            "{positive_rule}"
        );
        assert!(
            positive_rule.contains("adds nothing on n2: lb has no quorum"),
            "{positive_rule}"
        );
        let lb = describe(&context, "all");
        assert!(
            lb.starts_with("n2 sees no quorum: 10.0.0.1:80 down"),
            "{lb}"
        );
        assert!(lb.contains("`sysctl -w net.ipv4.ip_forward=1`"), "{lb}");
    }

    #[test]
    fn explains_why_external_router_is_master() {
        let status = |theirs: u8, more: &str| {
            format!(
                r#"{{"state":"backup","text":"backup of 192.0.2.7","since_s":1,"priority":100,"master":"192.0.2.7","master_priority":{theirs}{more}}}"#
            )
        };
        let of = |params: &str, status: &str| {
            describe(&context_with(params, &[("#vrrp-gw", status)]), "gw")
        };
        let greater = of("", &status(110, ""));
        assert!(
            greater.contains("its priority 110 is greater than ours, 100"),
            "{greater}"
        );
        assert!(
            greater.contains("`crm resource param gw set priority 111`"),
            "{greater}"
        );
        let no_preempt = "<nvpair id='p' name='preempt' value='false'/>";
        assert!(
            of(no_preempt, &status(90, "")).contains("`crm resource param gw set preempt true`")
        );
        let refused = r#","refused":{"from":"192.0.2.8","why":"its interval is 2 s, ours is 1 s","cure":["advert_int","2"]}"#;
        let refused = of("", &status(110, refused));
        assert!(
            refused.contains("Adverts of 192.0.2.8 are dropped: its interval"),
            "{refused}"
        );
        assert!(
            refused.contains("`crm resource param gw set advert_int 2` fixes this."),
            "{refused}"
        );
    }
}
