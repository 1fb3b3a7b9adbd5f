//! The simulated operator's `crm node fence` and `crm node clearstate`, with the daemon's own
//! lifecycle transitions.

use super::workload::Fencing;
use super::world::{DaemonEvent, World};
use crate::fencer;
use crate::lifecycle::joined_incarnation;
use crate::service::fencing::{LoggedFencing, logged_target, write_confirmation};

fn fencer_command(command: fencer::Command) -> DaemonEvent {
    DaemonEvent::Fencer(fencer::Event::Command(Box::new(command)))
}

impl World {
    /// Reboots a node through node `n`, if the cluster has a power device.
    pub(super) fn fence_by_operator(&mut self, n: usize, target: usize) {
        // One request at a time has no earlier operation of the operator's to join.
        let mut open = self.operator.fencing.values();
        if !matches!(self.workload.fencing, Fencing::Power { .. })
            || open.any(|(it, _)| *it == target)
        {
            return;
        }
        let request = fencer::Request {
            term: None,
            target: self.nodes[target].name.clone(),
            action: fencer::Action::Reboot,
            timeout_ms: 20_000,
            delay: fencer::PriorityDelay::Disabled,
            client: "crm".into(),
            allow_self: false,
            tag: format!("admin-{}", self.next_id()),
            tolerance_ms: 0,
        };
        let node = &self.nodes[n];
        let lease = node.daemon.presence.snapshot(node.local_time(self.now));
        let log = |raft: &_| LoggedFencing::new(raft, &request, lease.incarnation);
        let logged = self.with_raft(n, log).flatten();
        (self.operator.fencing).insert(request.tag.clone(), (target, logged.clone()));
        self.checks.burst.has_moved_services = true;
        self.checks.burst.disturb(target);
        self.spawn(n, |raft| async move {
            if let Some(logged) = logged {
                logged.begin(&raft).await;
            }
            Some(fencer_command(fencer::Command::Fence(request)))
        });
    }

    /// Records the result if the request was the operator's, and returns whether it was.
    pub(super) fn end_operator_fencing(
        &mut self,
        n: usize,
        (request, op): (&fencer::Request, &fencer::OpId),
        outcome: &fencer::Outcome,
    ) -> bool {
        let Some((_, logged)) = self.operator.fencing.remove(&request.tag) else {
            return false;
        };
        let history = self.nodes[n].daemon.fencer.history();
        let is_own = (history.iter()).any(|it| it.op == *op && it.client == request.client);
        let delegate = (outcome.delegate.clone()).filter(|_| is_own && outcome.result.is_ok());
        self.spawn(n, |raft| async move {
            logged?.end(&raft, delegate).await;
            None
        });
        true
    }

    /// Confirms through node `n` that a node is off.
    pub(super) fn confirm_loss(&mut self, n: usize, lost: usize) {
        let (target, client) = (self.nodes[lost].name.clone(), "crm".into());
        self.spawn(n, |raft| async move {
            if let Some(id) = logged_target(&raft, &target) {
                let incarnation = joined_incarnation(&raft.barrier().await.ok()?.cib, id);
                write_confirmation(&raft, id, incarnation).await.ok()?;
            }
            Some(fencer_command(fencer::Command::Confirm { target, client }))
        });
    }
}
