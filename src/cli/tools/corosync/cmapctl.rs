//! `corosync-cmapctl`: a read-only key/value view, limited to the keys that clients read.

use crate::{
    failure::Failure,
    ops::membership::MembershipView,
    raft::Member,
    terms::CrmExit,
    tools::{
        options::{OptionParser, help},
        tool::Tool,
    },
};

const OPTIONS: &[(char, &str, bool)] = &[
    ('b', "binary", false),
    ('m', "map", true),
    ('s', "set", false),
    ('C', "clear", true),
    ('p', "load", true),
    ('d', "delete", false),
    ('D', "delete-prefix", false),
    ('g', "get", false),
    ('q', "quiet", false),
    ('t', "track", false),
    ('T', "track-prefix", false),
    ('h', "help", false),
];

/// The default of `node-loss-timeout`, except with the fast timing profile.
const DEFAULT_TOKEN_MS: u64 = 5_000;

/// A key, its value type and its value.
type CmapEntry = (String, &'static str, String);

/// Runs `corosync-cmapctl`.
pub(crate) fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let mut parser = OptionParser::new(OPTIONS, args);
    let (mut get, mut quiet, mut stats) = (false, false, false);
    while let Some((name, value)) = parser.next()? {
        match name {
            "help" => {
                return help(tool, "corosync-cmapctl", "show keys and values", OPTIONS);
            }
            "get" => get = true,
            "quiet" => quiet = true,
            "map" => stats = value == "stats",
            "binary" => {}
            other => {
                let text = format!("--{other} is not supported: keys can't be changed or tracked");
                return Err(Failure::new(CrmExit::ERROR, text)
                    .with_hint("use `crm cluster` to change the membership and node roles"));
            }
        }
    }
    let membership = MembershipView::fetch(&mut *tool.access)?;
    let entries = if stats {
        Vec::new()
    } else {
        let mut all = entries(&membership);
        let token_ms = match crate::clock::effective_options(&tool.access.cib()?)
            .span_ms("node-loss-timeout")
        {
            0 => DEFAULT_TOKEN_MS,
            ms => ms,
        };
        all.extend(
            ["runtime.config.totem.token", "totem.token"]
                .map(|it| (it.to_owned(), "u32", token_ms.to_string())),
        );
        all.sort();
        all
    };
    let words = std::mem::take(&mut parser.free);
    if !get {
        let is_selected =
            |name: &str| words.is_empty() || words.iter().any(|it| name.starts_with(it));
        for (name, kind, value) in entries.iter().filter(|(name, ..)| is_selected(name)) {
            tool.line(&format!("{name} ({kind}) = {value}"))?;
        }
        return Ok(());
    }
    let mut missing = false;
    for word in words {
        match entries.iter().find(|(name, ..)| *name == word) {
            Some((_, _, value)) if quiet => tool.line(value)?,
            Some((name, kind, value)) => tool.line(&format!("{name} ({kind}) = {value}"))?,
            None => {
                missing = true;
                tool.error(&format!("Can't get key {word}. Error CS_ERR_NOT_EXIST"));
            }
        }
    }
    match missing {
        true => Err(Failure::new(CrmExit::ERROR, "")),
        false => Ok(()),
    }
}

fn entries(membership: &MembershipView) -> Vec<CmapEntry> {
    let status = &membership.status;
    let mut all: Vec<CmapEntry> = Vec::new();
    let mut add = |name: String, kind, value: String| all.push((name, kind, value));
    // fence_scsi derives a node's reservation key from the node's index, so the index must not
    // change when another node is removed. It is therefore based on the node id; ids start at 1 and
    // are never reused.
    let index = |member: &Member| member.id.0.saturating_sub(1);
    let me = membership.local_member().map(index);
    for member in membership.members() {
        let node = format!("nodelist.node.{}", index(member));
        add(format!("{node}.name"), "str", member.name.to_string());
        add(format!("{node}.nodeid"), "u32", member.id.to_string());
        for (number, address) in member.addresses.iter().enumerate() {
            let ip = address.ip().to_string();
            add(format!("{node}.ring{number}_addr"), "str", ip);
        }
        let runtime = format!("runtime.members.{}", member.id);
        let ips = member.addresses.iter().enumerate();
        let ips = ips.map(|(number, address)| format!("r({number}) ip({}) ", address.ip()));
        add(format!("{runtime}.ip"), "str", ips.collect());
        let state = if membership.is_in_partition(member) {
            "joined"
        } else {
            "left"
        };
        add(format!("{runtime}.status"), "str", state.to_owned());
    }
    if let Some(at) = me {
        add("nodelist.local_node_pos".into(), "u32", at.to_string());
    }
    let (expected, _) = membership.votes();
    add("quorum.expected_votes".into(), "u32", expected.to_string());
    add("quorum.provider".into(), "str", "systole_raft".into());
    let this = status.me.to_string();
    add("runtime.votequorum.this_node_id".into(), "u32", this);
    // Corosync's `wait_for_all` is always reported as off.
    add(
        "runtime.votequorum.wait_for_all_status".into(),
        "u8",
        "0".into(),
    );
    add("totem.cluster_name".into(), "str", status.name.clone());
    if let Some(uuid) = status.uuid {
        add(
            "totem.cluster_uuid".into(),
            "str",
            uuid.simple().to_string(),
        );
    }
    add("totem.version".into(), "u32", "2".into());
    all.sort();
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{raft::MemberRole, rpc::ClusterStatus, terms::NodeId};

    #[test]
    fn an_index_survives_the_removal_of_another_node() {
        let member = |id: u32| Member {
            id: NodeId(id),
            name: format!("h{id}").as_str().into(),
            addresses: Vec::new(),
            role: MemberRole::Voter,
            key: String::new(),
        };
        let status = ClusterStatus {
            me: NodeId(3),
            members: vec![member(1), member(3)],
            ..ClusterStatus::default()
        };
        let all = entries(&MembershipView { status });
        let get = |key: &str| all.iter().find(|it| it.0 == key).map(|it| it.2.as_str());
        assert_eq!(get("nodelist.node.0.name"), Some("h1"));
        assert_eq!(get("nodelist.node.1.name"), None);
        assert_eq!(get("nodelist.node.2.name"), Some("h3"));
        assert_eq!(get("nodelist.local_node_pos"), Some("2"));
    }
}
