//! Formats votes, quorum and members as `corosync-quorumtool` does.

use crate::{
    clock,
    failure::Failure,
    ops::membership::MembershipView,
    raft::Member,
    terms::{CrmExit, DateTime, NodeId},
};

/// How members are listed.
#[derive(Debug, Default)]
pub struct MemberListStyle {
    /// Whether to add the quorum device column that scripts expect.
    pub parsable: bool,
    /// Whether to print node ids in hexadecimal.
    pub hexadecimal: bool,
    /// Whether to print addresses instead of names.
    pub addresses: bool,
    /// Whether to print all addresses of each node.
    pub all: bool,
    /// The sort order.
    pub by: MemberSortKey,
}

/// The sort key for members.
#[derive(Debug, Default, Clone, Copy)]
pub enum MemberSortKey {
    #[default]
    Address,
    Name,
    Id,
}

/// Formats quorum, votes and the member list.
pub fn status(membership: &MembershipView, style: &MemberListStyle) -> String {
    let now = clock::wall_s();
    let now = DateTime::from_epoch(now).at_offset(clock::utc_offset_s(now));
    let (expected, total) = membership.votes();
    let reachable = membership
        .members()
        .iter()
        .filter(|member| membership.is_in_partition(member));
    // pcs refuses to stop a node if these figures say that quorum would end.
    let is_two_node = membership
        .status
        .more
        .two_node
        .as_ref()
        .is_some_and(|it| it.now.is_some());
    let (yes, flags) = match (membership.status.quorate, is_two_node) {
        (true, false) => ("Yes", "Quorate"),
        (false, false) => ("No", ""),
        (true, true) => ("Yes", "2Node Quorate WaitForAll"),
        (false, true) => ("No", "2Node WaitForAll"),
    };
    format!(
        "Quorum information\n\
         ------------------\n\
         Date:             {}\n\
         Quorum provider:  systole_raft\n\
         Nodes:            {}\n\
         Node ID:          {}\n\
         Ring ID:          {}\n\
         Quorate:          {yes}\n\n\
         Votequorum information\n\
         ----------------------\n\
         Expected votes:   {expected}\n\
         Highest expected: {expected}\n\
         Total votes:      {total}\n\
         Quorum:           {}{}\n\
         Flags:            {flags}\n\n{}",
        now.ctime(),
        reachable.count(),
        format_node_id(membership.status.me, style),
        membership.ring_id(),
        if is_two_node { 1 } else { expected / 2 + 1 },
        if membership.status.quorate {
            "  "
        } else {
            " Activity blocked"
        },
        members(membership, style),
    )
}

fn format_node_id(id: NodeId, style: &MemberListStyle) -> String {
    match style.hexadecimal {
        true => format!("0x{:08x}", id.0),
        false => id.to_string(),
    }
}

/// Formats the reachable members.
pub fn members(membership: &MembershipView, style: &MemberListStyle) -> String {
    let mut reachable: Vec<&Member> = membership
        .members()
        .iter()
        .filter(|member| membership.is_in_partition(member))
        .collect();
    match style.by {
        MemberSortKey::Address => reachable.sort_by_key(|member| member.addresses.first().copied()),
        MemberSortKey::Name => reachable.sort_by(|a, b| a.name.cmp(&b.name)),
        MemberSortKey::Id => reachable.sort_by_key(|member| member.id),
    }
    let mut text = String::from("Membership information\n----------------------\n");
    // Scripts read the name from the fourth column, so keep the `Qdevice` column. It always shows
    // `NR` (not registered), since no quorum device ever votes.
    let (head, device) = match style.parsable {
        true => ("    Nodeid      Votes    Qdevice Name", "         NR"),
        false => ("    Nodeid      Votes Name", ""),
    };
    text.push_str(head);
    for member in reachable {
        let votes = u8::from(member.role.votes());
        let local = if membership.is_local(member) {
            " (local)"
        } else {
            ""
        };
        text.push_str(&format!(
            "\n{:>10} {votes:>10}{device} {}{local}",
            format_node_id(member.id, style),
            format_member(member, style),
        ));
    }
    text
}

fn format_member(member: &Member, style: &MemberListStyle) -> String {
    if !style.addresses && !style.all {
        return member.name.to_string();
    }
    let take = if style.all { usize::MAX } else { 1 };
    let addresses = member.addresses.iter().take(take);
    let addresses: Vec<String> = addresses.map(|it| it.ip().to_string()).collect();
    addresses.join(", ")
}

/// Fails with exit code 2 if there is no quorum.
pub fn result(membership: &MembershipView) -> Result<(), Failure> {
    match membership.status.quorate {
        true => Ok(()),
        false => Err(Failure::new(CrmExit(2), "")),
    }
}
