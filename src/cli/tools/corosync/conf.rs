//! Renders the membership as a `corosync.conf`. Clients read the cluster name and nodes from it,
//! and some require it. The daemon keeps it in its data directory, and `crm_report` reads it when
//! no daemon is running.

use crate::raft::Member;

/// The name of the file.
pub const NAME: &str = "corosync.conf";

/// Renders the file content.
#[must_use]
pub fn text<'m>(
    cluster: &str,
    uuid: &str,
    members: impl IntoIterator<Item = &'m Member>,
) -> String {
    let mut nodes = String::new();
    for member in members {
        nodes.push_str("    node {\n");
        for (number, address) in member.addresses.iter().enumerate() {
            nodes.push_str(&format!("        ring{number}_addr: {}\n", address.ip()));
        }
        nodes.push_str(&format!(
            "        name: {}\n        nodeid: {}\n    }}\n",
            member.name, member.id
        ));
    }
    format!(
        "# Written by systole whenever the members change, for clients that look for it. Changes here change nothing.\n\
         totem {{\n    version: 2\n    cluster_name: {cluster}\n    cluster_uuid: {uuid}\n    transport: knet\n}}\n\n\
         nodelist {{\n{nodes}}}\n\n\
         quorum {{\n    provider: corosync_votequorum\n}}\n"
    )
}

/// Parses the name and first address of each node from such a file.
#[must_use]
pub(crate) fn parse_nodes(text: &str) -> Vec<(String, String)> {
    let (mut nodes, mut address) = (Vec::new(), String::new());
    for line in text.lines() {
        match line.trim().split_once(": ") {
            Some(("ring0_addr", value)) => address = value.to_owned(),
            Some(("name", value)) => nodes.push((value.to_owned(), std::mem::take(&mut address))),
            _ => {}
        }
    }
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::MemberRole;
    use crate::terms::NodeId;

    #[test]
    fn lists_each_member_with_its_addresses() {
        let member = Member {
            id: NodeId(3),
            name: "n3".into(),
            addresses: vec![
                "192.0.2.3:5405".parse().expect("an address"),
                "[2001:db8::3]:5405".parse().expect("an address"),
            ],
            role: MemberRole::Voter,
            key: String::new(),
        };
        let text = text("web", "0123", [&member]);
        let node = "    node {\n        ring0_addr: 192.0.2.3\n        ring1_addr: 2001:db8::3\n        \
                    name: n3\n        nodeid: 3\n    }\n";
        assert!(text.contains(node), "{text}");
        assert!(text.contains("cluster_name: web\n"), "{text}");
        assert_eq!(
            parse_nodes(&text),
            [("n3".to_owned(), "192.0.2.3".to_owned())]
        );
    }
}
