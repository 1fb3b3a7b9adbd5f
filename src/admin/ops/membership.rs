//! Cluster membership as seen from this node: reachability, votes and links.

use std::net::SocketAddr;

use crate::{
    access::{Access, unexpected_response},
    failure::Failure,
    raft::Member,
    rpc::{AdminRequest, AdminResponse, ClusterStatus, PathState, PathStatus},
    terms::{CrmExit, NodeId},
};

/// The membership as seen from this node.
pub struct MembershipView {
    /// The status reported by the daemon.
    pub status: ClusterStatus,
}

impl MembershipView {
    /// Fetches the membership from the local daemon.
    pub fn fetch(access: &mut dyn Access) -> Result<Self, Failure> {
        match access.ask(AdminRequest::Status) {
            Ok(AdminResponse::Status(status)) => Ok(MembershipView { status: *status }),
            Ok(other) => Err(unexpected_response(&other)),
            // Clients expect a single exit code for all errors.
            Err(failure) => Err(Failure {
                exit: CrmExit::ERROR,
                ..failure
            }),
        }
    }

    /// Returns all cluster members.
    pub fn members(&self) -> &[Member] {
        &self.status.members
    }

    /// Whether `member` is the local node.
    pub fn is_local(&self, member: &Member) -> bool {
        member.id == self.status.me
    }

    /// Returns the local node.
    pub fn local_member(&self) -> Option<&Member> {
        self.members().iter().find(|member| self.is_local(member))
    }

    /// Returns the address in use to reach a member; `None` if it is unreachable.
    pub(crate) fn active_address(&self, id: NodeId) -> Option<SocketAddr> {
        let (_, path) = self.status.paths.iter().find(|(node, _)| *node == id)?;
        *path
    }

    /// Returns the link to one of a member's addresses.
    pub fn link(&self, member: &Member, number: usize) -> Option<&PathStatus> {
        let address = member.addresses.get(number)?;
        let mut links = self.status.links.iter();
        links.find(|link| link.node == member.id && link.remote == *address)
    }

    /// Whether a member is reachable on link `number`. A member without an address for that link
    /// counts as reachable if it is in this node's partition.
    pub fn is_linked(&self, member: &Member, number: usize) -> bool {
        let link = self.link(member, number);
        link.map_or(self.is_in_partition(member), |link| {
            link.state == PathState::Up
        })
    }

    /// Whether a member is in the same partition as this node.
    pub fn is_in_partition(&self, member: &Member) -> bool {
        self.is_local(member) || self.active_address(member.id).is_some()
    }

    /// Whether a local link is healthy. A healthy link connects to every peer in this partition,
    /// and the partition must have at least one peer. The exception is a single-node cluster, where
    /// every link counts as healthy.
    pub fn is_link_healthy(&self, number: usize) -> bool {
        let others = || {
            self.members()
                .iter()
                .filter(|member| !self.is_local(member))
        };
        let mut reachable = others()
            .filter(|member| self.is_in_partition(member))
            .peekable();
        match reachable.peek() {
            Some(_) => reachable.all(|member| self.is_linked(member, number)),
            None => others().next().is_none(),
        }
    }

    /// Returns the total votes and the votes in this partition.
    pub fn votes(&self) -> (usize, usize) {
        let voters = self.members().iter().filter(|member| member.role.votes());
        let reachable = voters.clone().filter(|member| self.is_in_partition(member));
        let present = reachable.count();
        match self.status.more.quorum_override {
            true => (present, present),
            false => (voters.count(), present),
        }
    }

    /// Returns the ring id, made of the leader and the term. It changes whenever the membership
    /// view does.
    pub(crate) fn ring_id(&self) -> String {
        let leader = self.status.leader.unwrap_or(self.status.me);
        format!("{leader}.{:x}", self.status.term.0)
    }
}
