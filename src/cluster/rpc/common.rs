//! Admin requests that all daemons handle identically: CIB reads and writes, membership, tokens and
//! history. The daemon tries this handler first and handles the remaining requests itself.

use std::sync::Arc;

use super::authorise::AccessGrant;
use super::join_tokens::{self, JOIN_TOKENS_CALL, JoinTokenKind, JoinTokenSpec};
use super::{
    AdminRequest, AdminResponse, CallDecodeError, Caller, CertificateSummary, ClusterStatus, Error,
    JoinToken, Keyring, NodeConfig, Peers, UnconfirmedChangeInfo, roles,
};
use crate::cib;
use crate::clock;
use crate::counts;
use crate::lifecycle::VoteRemoval;
use crate::raft::rollback::{self, Dependents};
use crate::raft::{
    ClientWrite, ClusterChange, HistoryEntry, MemberRole, Outcome, Raft, State, WriteBody,
    WriteResponse,
};
use crate::terms::{CrmExit, NodeId, NodeName};
use crate::xml::{Element, write::compact};

fn to_admin_response(response: &WriteResponse) -> AdminResponse {
    match response.outcome.message() {
        None => AdminResponse::Done,
        Some(message) => AdminResponse::failed(response.outcome.exit(), message),
    }
}

/// The handler for common admin requests.
#[derive(Clone)]
pub struct CommonAdminHandler {
    /// The replicated state.
    pub raft: Raft,
    /// Connections to the peers.
    pub peers: Peers,
    /// This node's configuration.
    pub config: Arc<NodeConfig>,
    /// This node's keys and certificates.
    pub keys: Keyring,
}

impl CommonAdminHandler {
    /// Creates the handler.
    pub fn new(raft: Raft, peers: Peers, config: Arc<NodeConfig>, keys: Keyring) -> Self {
        Self {
            raft,
            peers,
            config,
            keys,
        }
    }

    /// Returns the SHA-256 of the signing CA's certificate, as embedded in tokens.
    pub fn ca_fingerprint(&self) -> String {
        let state = self.raft.local();
        let signing = state.signing_ca().map(|it| it.fingerprint.clone());
        signing.or_else(|| self.keys.issuer()).unwrap_or_default()
    }

    /// Handles a request. Returns `None` for requests that the daemon must handle itself.
    pub async fn handle(
        &self,
        caller: &Caller,
        grant: AccessGrant,
        request: &AdminRequest,
    ) -> Option<AdminResponse> {
        let response = match request {
            AdminRequest::Query { local, command } => self.query(caller, *local, command).await,
            AdminRequest::Write {
                client,
                seq,
                command,
            } => {
                let mut command = command.clone();
                self.set_origin(caller, &mut command);
                if command.flags.dry_run || !command.op.writes() {
                    self.dry_run(&command).await
                } else {
                    self.write(grant, ClientWrite::cib(*client, *seq, *command))
                        .await
                }
            }
            AdminRequest::Try {
                client,
                seq,
                command,
                within_s,
            } => {
                let mut command = command.clone();
                self.set_origin(caller, &mut command);
                let within_s = *within_s;
                let change = ClusterChange::Try { command, within_s };
                self.write(grant, ClientWrite::cluster(*client, *seq, change))
                    .await
            }
            AdminRequest::EndTrial {
                keep,
                comment,
                number,
            } => {
                self.resolve_unconfirmed((caller, grant), *keep, comment, *number)
                    .await
            }
            AdminRequest::Status => Ok(AdminResponse::Status(Box::new(self.status()))),
            AdminRequest::Token {
                role,
                valid_s,
                remote,
                short,
            } => {
                let spec = single_use_spec((*role, remote.clone()), *valid_s);
                let created = self.create_token(&spec, *short).await;
                created.map(|info| AdminResponse::Text(info.token.unwrap_or_default()))
            }
            AdminRequest::Call(name, body) if name == JOIN_TOKENS_CALL => {
                match serde_json::from_value(body.clone()) {
                    Ok(request) => (self.handle_join_tokens(request).await)
                        .map(|tokens| AdminResponse::Json(serde_json::json!(tokens))),
                    Err(e) => Ok(AdminResponse::failed(
                        CrmExit::USAGE,
                        CallDecodeError::Body(e).to_string(),
                    )),
                }
            }
            AdminRequest::Remove { node } => self.remove_member(node).await,
            AdminRequest::SetRole { node, role } => self.set_role(node, *role).await,
            AdminRequest::TwoNode { on } => {
                self.change_cluster(ClusterChange::TwoNode { on: *on })
                    .await
            }
            AdminRequest::Log { last } => Ok(self.list_history(*last)),
            AdminRequest::Show { number } => self.show_history_entry(*number),
            AdminRequest::About { ids } => Ok(self.last_changes(ids)),
            AdminRequest::StepDown { node } => self.step_down(node.as_deref()).await,
            AdminRequest::Subscribe
            | AdminRequest::SetAddresses { .. }
            | AdminRequest::Rotate { .. }
            | AdminRequest::Shutdown
            | AdminRequest::Explain { .. }
            | AdminRequest::Cleanup { .. }
            | AdminRequest::Fence { .. }
            | AdminRequest::Confirm { .. }
            | AdminRequest::Call(..) => return None,
        };
        Some(response.unwrap_or_else(|e| AdminResponse::failed(e.exit(), e.to_string())))
    }

    fn set_origin(&self, caller: &Caller, command: &mut cib::Command) {
        caller.set_origin(&mut command.origin, &self.raft.local().cib);
        if command.origin.node.is_empty() {
            self.config
                .name
                .as_str()
                .clone_into(&mut command.origin.node);
        }
        if command.time_s == 0 {
            command.time_s = clock::wall_s();
        }
        if let cib::Op::CommitTransaction(parts) = &mut command.op {
            for part in parts {
                self.set_origin(caller, part);
            }
        }
    }

    async fn state(&self, local: bool) -> Result<Arc<State>, Error> {
        Ok(if local {
            self.raft.local()
        } else {
            self.raft.barrier().await?
        })
    }

    async fn query(
        &self,
        caller: &Caller,
        local: bool,
        command: &cib::Command,
    ) -> Result<AdminResponse, Error> {
        let state = self.state(local).await?;
        let mut command = command.clone();
        caller.set_origin(&mut command.origin, &state.cib);
        Ok(query_response(cib::query(&state.cib, &command)))
    }

    /// Writes to the CIB. A write by an ACL-restricted user reaches the log only if it changes
    /// something.
    async fn write(&self, grant: AccessGrant, write: ClientWrite) -> Result<AdminResponse, Error> {
        let command = match &write.body {
            WriteBody::Cib(command) => Some(&**command),
            WriteBody::Cluster(ClusterChange::Try { command, .. }) => Some(&**command),
            _ => None,
        };
        if let Some(command) = command.filter(|_| grant == AccessGrant::Acl) {
            // Use a linearizable read: the local copy may lack the user's latest change.
            let state = self.state(false).await?;
            let outcome = match cib::is_change(&state.cib, command) {
                Ok(true) => None,
                Ok(false) => Some(Outcome::Done(None)),
                Err(why) => Some(Outcome::Failed(why)),
            };
            if let Some(outcome) = outcome {
                let index = state.index;
                return Ok(AdminResponse::Written(WriteResponse { index, outcome }));
            }
        }
        Ok(AdminResponse::Written(self.raft.write(write).await?))
    }

    /// Returns the CIB that the command would produce.
    async fn dry_run(&self, command: &cib::Command) -> Result<AdminResponse, Error> {
        let state = self.state(false).await?;
        Ok(query_response(cib::preview(&state.cib, command)))
    }

    /// Returns the cluster status as seen by this node.
    pub fn status(&self) -> ClusterStatus {
        let state = self.raft.local();
        let leadership = *self.raft.leadership().borrow();
        ClusterStatus {
            name: state.name.clone(),
            uuid: state.uuid,
            me: self.raft.node(),
            remote: None,
            term: leadership.term,
            leader: leadership.leader,
            quorate: leadership.mine
                || leadership
                    .leader
                    .is_some_and(|leader| leader != self.raft.node()),
            index: state.index,
            members: state.members.values().cloned().collect(),
            paths: self.peers.paths(),
            links: self.peers.path_statuses(),
            certificates: certificate_summaries(&state),
            authorities: state.authorities.len().max(1),
            trial: state.trial.as_deref().map(|it| UnconfirmedChangeInfo {
                number: it.number,
                since_s: it.since_s,
                until_s: it.until_s,
                user: it.user.clone(),
                node: it.node.clone(),
                comment: it.comment.clone(),
            }),
            more: Default::default(),
        }
    }

    async fn change_cluster(&self, change: ClusterChange) -> Result<AdminResponse, Error> {
        Ok(to_admin_response(&self.raft.change(change).await?))
    }

    async fn remove_member(&self, node: &str) -> Result<AdminResponse, Error> {
        let id = find_member(&*self.raft.barrier().await?, node)?;
        roles::remove_vote(&self.raft, id, VoteRemoval::Remove).await?;
        Ok(AdminResponse::Done)
    }

    async fn set_role(&self, node: &str, role: Option<MemberRole>) -> Result<AdminResponse, Error> {
        let id = find_member(&*self.raft.barrier().await?, node)?;
        roles::set_role(&self.raft, id, role).await?;
        Ok(AdminResponse::Done)
    }

    fn list_history(&self, last: usize) -> AdminResponse {
        let state = self.raft.local();
        let mut newest: Vec<_> = state
            .history
            .entries()
            .rev()
            .take(last)
            .map(|entry| {
                let mut entry = entry.as_ref().clone();
                entry.patch = entry.switch().and(entry.patch.take());
                entry.configuration = None;
                entry
            })
            .collect();
        newest.reverse();
        AdminResponse::History(newest)
    }

    fn show_history_entry(&self, number: u64) -> Result<AdminResponse, Error> {
        let state = self.raft.local();
        let entry = state.history.get(number).ok_or_else(|| Error::Refused {
            exit: CrmExit::NO_SUCH,
            message: format!("change {number} is not in the history: see `crm cib log`"),
        })?;
        Ok(AdminResponse::History(vec![entry.as_ref().clone()]))
    }

    /// Returns the latest history entry, if any, for each of these objects.
    fn last_changes(&self, ids: &[String]) -> AdminResponse {
        let state = self.raft.local();
        let found = ids
            .iter()
            .filter_map(|id| state.history.latest_change_to(id));
        let without_content = |entry: &Arc<HistoryEntry>| HistoryEntry {
            patch: None,
            configuration: None,
            ..entry.as_ref().clone()
        };
        let mut entries: Vec<HistoryEntry> = found.map(without_content).collect();
        entries.sort_by_key(|entry| entry.number);
        entries.dedup_by_key(|entry| entry.number);
        AdminResponse::History(entries)
    }

    /// Confirms or rolls back the unconfirmed change.
    async fn resolve_unconfirmed(
        &self,
        (caller, grant): (&Caller, AccessGrant),
        keep: bool,
        comment: &str,
        named: Option<u64>,
    ) -> Result<AdminResponse, Error> {
        let state = self.raft.barrier().await?;
        let Some(trial) = &state.trial else {
            return Err(Error::Refused {
                exit: CrmExit::NO_SUCH,
                message: "no change is awaiting confirmation: `crm cib log` shows what was changed"
                    .into(),
            });
        };
        let mut origin = cib::Origin {
            node: self.config.name.to_string(),
            client: "crm".into(),
            comment: comment.to_owned(),
            ..cib::Origin::default()
        };
        caller.set_origin(&mut origin, &state.cib);
        if grant == AccessGrant::Acl && trial.user != origin.user {
            return Err(Error::Refused {
                exit: CrmExit::INSUFFICIENT_PRIV,
                message: format!(
                    "permission denied: only root may end a change of {}",
                    trial.user
                ),
            });
        }
        // A caller that comes too late for its own change may find the next user's.
        if named.is_none() && trial.user != origin.user {
            return Err(Error::Refused {
                exit: CrmExit::UNSAFE,
                message: format!(
                    "the change that awaits confirmation is another user's (change {} by {} on {})",
                    trial.number, trial.user, trial.node
                ),
            });
        }
        if let Some(number) = named.filter(|it| *it != trial.number) {
            return Err(Error::Refused {
                exit: CrmExit::NO_SUCH,
                message: format!(
                    "change {number} no longer awaits confirmation: see `crm cib log`"
                ),
            });
        }
        let (number, now_s) = (trial.number, clock::wall_s());
        let ended = match keep {
            true => rollback::confirm(&self.raft, number, origin, now_s).await?,
            false => {
                rollback::roll_back(&self.raft, number, Dependents::Refuse, origin, now_s).await?
            }
        };
        let conflicts = ended.map_err(|(exit, message)| Error::Refused { exit, message })?;
        counts::TRIALS.add([if keep { "confirmed" } else { "rolled_back" }]);
        Ok(match conflicts.is_empty() {
            true => AdminResponse::Done,
            false => AdminResponse::Text(conflicts.iter().map(|it| format!("{it}\n")).collect()),
        })
    }

    async fn step_down(&self, node: Option<&str>) -> Result<AdminResponse, Error> {
        let to = node
            .map(|node| find_member(&self.raft.local(), node))
            .transpose()?;
        let leader = self.raft.leadership().borrow().leader;
        match leader {
            Some(leader) if leader != self.raft.node() => {
                let request = super::PeerRequest::StepDown(to);
                let result = self.peers.call(leader, &request).await;
                match result.map_err(|e| Error::Refused {
                    exit: CrmExit::DISCONNECTED,
                    message: e.to_string(),
                })? {
                    super::PeerResponse::Refused(message) => {
                        Ok(AdminResponse::failed(CrmExit::ERROR, message))
                    }
                    _ => Ok(AdminResponse::Done),
                }
            }
            _ => {
                self.raft.step_down(to).await?;
                Ok(AdminResponse::Done)
            }
        }
    }
}

fn query_response(response: Result<Option<Element>, cib::Error>) -> AdminResponse {
    match response {
        Ok(Some(element)) => AdminResponse::Xml(compact(&element)),
        Ok(None) => AdminResponse::Done,
        Err(e) => AdminResponse::failed(e.exit(), e.to_string()),
    }
}

fn certificate_summaries(state: &State) -> Vec<CertificateSummary> {
    let newest = state.authorities.last().map(|it| &it.fingerprint);
    let summarize = |(id, it): (&NodeId, &crate::raft::Credential)| CertificateSummary {
        node: *id,
        generation: it.generation,
        until_s: it.until_s,
        outdated: newest.is_some_and(|newest| *newest != it.issuer),
    };
    state.credentials.iter().map(summarize).collect()
}

/// Finds a member by name or id.
fn find_member(state: &State, node: &str) -> Result<NodeId, Error> {
    let by_id = || {
        node.parse()
            .ok()
            .filter(|id| state.members.contains_key(id))
    };
    let found = state
        .member_named(node)
        .map(|member| member.id)
        .or_else(by_id);
    found.ok_or_else(|| Error::Refused {
        exit: CrmExit::NO_SUCH,
        message: format!("no member is called `{node}`: see `crm cluster status`"),
    })
}

/// Issues a join token. Only the recipient knows its secret.
///
/// # Errors
/// Fails if the token cannot be committed.
pub async fn make_token(
    raft: &Raft,
    ca_fingerprint: &str,
    recipient: (MemberRole, Option<NodeName>),
    valid_s: u64,
) -> Result<JoinToken, Error> {
    let (spec, secret) = (
        single_use_spec(recipient, valid_s),
        JoinToken::generate_secret(),
    );
    let (token, _) = join_tokens::issue(raft, ca_fingerprint, &spec, secret).await?;
    Ok(token)
}

fn single_use_spec((role, remote): (MemberRole, Option<NodeName>), valid_s: u64) -> JoinTokenSpec {
    JoinTokenSpec {
        kind: remote.map_or(JoinTokenKind::SingleUse, JoinTokenKind::Remote),
        role,
        keeps_vote: false,
        valid_s,
    }
}
