//! The methods and associated constants that releases exported and that have been renamed since.
//! Each forwards to its replacement. New code uses the current names.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::UnboundedReceiver;

use crate::alerts::{self, AlertEvent, AlertFilter, AlertKind};
use crate::attributes::{self, AttributeManager, AttributeResponse};
use crate::cib::patch::Patch;
use crate::cib::schema::SchemaStrictness;
use crate::cib::{Cib, Origin};
use crate::clock::Mono;
use crate::coordinator::{self, CoordinatorMachine, CoordinatorStatus};
use crate::executor::agent::AgentEnvironment;
use crate::executor::driver::ExecutorStatus;
use crate::executor::{self, AgentOutputStore, FailureOutput, RunOutput};
use crate::fencer::{self, FencerToolRequest};
use crate::node;
use crate::presence::{self, LeaseSnapshot, VoterRecord};
use crate::process;
use crate::raft::{
    self, AffectedObject, AuthorityRecord, ClusterChange, History, HistoryEntry, Level, Raft,
    TwoNodeRequest, UnconfirmedChange,
};
use crate::rpc::{
    self, AccessGrant, AccessTokenClaims, AdminRequest, AdminResponse, BearerSecret, Caller,
    CertificateFields, ClusterCa, CommonAdminHandler, Keyring, LoginCodeStore, PathStatus, Paths,
    PeerRequest, PeerResponse, Peers, Question, RedeemResult, RemoteCertificateInfo, RemoteConfig,
    RemoteKeys, ReportPartSpec, ResolvedToken, Scope, ShortToken, TokenLedger, TokenRegistry,
    TokenSigner, UnconfirmedChangeInfo, WebCa, WebCertificate, WebSettings,
};
use crate::sbd::{self, Disk, Mailbox};
use crate::terms::{NodeId, Term};

impl AlertFilter {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `matches`")]
    pub fn wants(&self, kind: &AlertKind) -> bool {
        self.matches(kind)
    }
}

impl alerts::driver::Handle {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `set_config`")]
    pub fn configured(&self, cib: Cib) {
        self.set_config(cib)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `notify`")]
    pub fn happened(&self, event: AlertEvent) {
        self.notify(event)
    }
}

impl attributes::driver::Handle {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `queue_len`")]
    pub fn waiting(&self) -> usize {
        self.queue_len()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `request`")]
    pub async fn ask(&self, request: attributes::Request) -> Option<AttributeResponse> {
        self.request(request).await
    }
}

impl AttributeManager {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `with_attribute_on_join`")]
    #[must_use]
    pub fn announcing(self, name: &str, value: &str) -> Self {
        self.with_attribute_on_join(name, value)
    }
}

impl coordinator::Handle {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `send`")]
    pub fn tell(&self, event: coordinator::Event) {
        self.send(event)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `status`")]
    pub fn picture(&self) -> CoordinatorStatus {
        self.status()
    }
}

impl CoordinatorMachine {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `status`")]
    pub fn picture(&self) -> CoordinatorStatus {
        self.status()
    }
}

impl RunOutput {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `stdout`")]
    pub fn out(&self) -> String {
        self.stdout()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `stderr`")]
    pub fn errors(&self) -> String {
        self.stderr()
    }
}

impl AgentOutputStore {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `failures_for`")]
    pub fn of(&self, rscs: &[String]) -> Vec<FailureOutput> {
        self.failures_for(rscs)
    }
}

impl executor::driver::Config {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `default_concurrency`")]
    pub fn usual_limit() -> usize {
        Self::default_concurrency()
    }
}

impl executor::driver::Handle {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `queue_len`")]
    pub fn waiting(&self) -> usize {
        self.queue_len()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `status`")]
    pub fn picture(&self) -> ExecutorStatus {
        self.status()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `agent_output`")]
    pub fn said(&self) -> &AgentOutputStore {
        self.agent_output()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `agent_environment`")]
    pub fn place(&self) -> &AgentEnvironment {
        self.agent_environment()
    }
}

impl AgentEnvironment {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `for_emergency_stop`")]
    pub fn spared(&self) -> Self {
        self.for_emergency_stop()
    }
}

impl fencer::driver::Handle {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `queue_len`")]
    pub fn waiting(&self) -> usize {
        self.queue_len()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `request`")]
    pub async fn ask(&self, request: FencerToolRequest) -> Option<fencer::Reply> {
        self.request(request).await
    }
}

impl node::Machine {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_isolated`")]
    pub fn is_alone(&self) -> bool {
        self.is_isolated()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `announced_term`")]
    pub fn term_told(&self) -> Term {
        self.announced_term()
    }
}

impl presence::Handle {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `send`")]
    pub async fn tell(&self, event: presence::Event) {
        self.send(event).await
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `snapshot`")]
    pub fn view(&self) -> LeaseSnapshot {
        self.snapshot()
    }
}

impl presence::Machine {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `with_voter_record`")]
    pub fn with_note(self, found: Option<VoterRecord>) -> Self {
        self.with_voter_record(found)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `snapshot`")]
    pub fn view(&self, now: Mono) -> LeaseSnapshot {
        self.snapshot(now)
    }
}

impl AffectedObject {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `from_patch`")]
    pub fn of(patch: &Patch) -> Vec<AffectedObject> {
        Self::from_patch(patch)
    }
}

impl raft::State {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `schema_strictness`")]
    pub fn measure(&self) -> SchemaStrictness {
        self.schema_strictness()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_trusted_by_all`")]
    pub fn all_trust(&self, fingerprint: &str) -> bool {
        self.is_trusted_by_all(fingerprint)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `signing_ca`")]
    pub fn signing(&self) -> Option<&AuthorityRecord> {
        self.signing_ca()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `dry_run`")]
    pub fn foresee(&self, change: &ClusterChange) -> raft::Outcome {
        self.dry_run(change)
    }
}

impl UnconfirmedChange {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `timeout_s`")]
    pub fn lasts_s(&self) -> i64 {
        self.timeout_s()
    }
}

impl Raft {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `voters_with_log_id`")]
    pub fn voters_and_place(&self) -> (Vec<BTreeSet<NodeId>>, (u64, u64)) {
        self.voters_with_log_id()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `last_leader_contact`")]
    pub fn leader_heard(&self) -> Mono {
        self.last_leader_contact()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `take_two_node_requests`")]
    pub fn wants(&self) -> Option<UnboundedReceiver<TwoNodeRequest>> {
        self.take_two_node_requests()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `confirm_peer_down`")]
    pub fn peer_is_off(&self, peer: NodeId, user: &str) -> Result<(), String> {
        self.confirm_peer_down(peer, user)
    }
}

impl History {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `latest_change_to`")]
    pub fn newest_about(&self, id: &str) -> Option<&Arc<HistoryEntry>> {
        self.latest_change_to(id)
    }
}

impl Level {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `PROTOBUF`")]
    pub const NUMBERED: Self = Self::PROTOBUF;

    #[doc(hidden)]
    #[deprecated(note = "renamed to `MAX_SUPPORTED`")]
    pub const OURS: Self = Self::MAX_SUPPORTED;
}

impl Caller {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `lookup`")]
    pub fn known(uid: u32, gid: Option<u32>, admin_group: &str) -> Self {
        Self::lookup(uid, gid, admin_group)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `set_origin`")]
    pub fn sign(&self, origin: &mut Origin, cib: &Cib) {
        self.set_origin(origin, cib)
    }
}

impl rpc::Secret {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `from_ca`")]
    pub fn of_authority(authority: &ClusterCa) -> Self {
        Self::from_ca(authority)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `from_operator_file`")]
    pub fn of_people(path: &Path) -> Result<Option<Self>, rpc::Error> {
        Self::from_operator_file(path)
    }
}

impl ClusterCa {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `store_as_next`")]
    pub fn keep_as_next(&self, dir: &Path) -> Result<(), rpc::Error> {
        self.store_as_next(dir)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `retire_previous`")]
    pub fn forget_former(dir: &Path, trusted: &str) -> Result<(), rpc::Error> {
        Self::retire_previous(dir, trusted)
    }
}

impl CommonAdminHandler {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `handle`")]
    pub async fn answer(
        &self,
        caller: &Caller,
        grant: AccessGrant,
        request: &AdminRequest,
    ) -> Option<AdminResponse> {
        self.handle(caller, grant, request).await
    }
}

impl Keyring {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `rotation_count`")]
    pub fn round(&self) -> u64 {
        self.rotation_count()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `certificate_fields`")]
    pub fn facts(&self) -> CertificateFields {
        self.certificate_fields()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `set_min_generations`")]
    pub fn set_floors(&self, min_generations: BTreeMap<NodeId, u64>) {
        self.set_min_generations(min_generations)
    }
}

impl Paths {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `from_dir_or_env`")]
    pub fn of(dir: Option<&Path>) -> Self {
        Self::from_dir_or_env(dir)
    }
}

impl Peers {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `call_named`")]
    pub async fn ask<Q: Question<PeerRequest>>(
        &self,
        to: NodeId,
        call: Q,
        timeout: Duration,
    ) -> Result<Q::Answer, String> {
        self.call_named(to, call, timeout).await
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `path_statuses`")]
    pub fn every_path(&self) -> Vec<PathStatus> {
        self.path_statuses()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `set_addresses`")]
    pub fn learn(&self, members: impl IntoIterator<Item = (NodeId, Vec<SocketAddr>)>) {
        self.set_addresses(members)
    }
}

impl RemoteKeys {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `generate_key`")]
    pub fn draw(&self) -> Result<Vec<u8>, rpc::Error> {
        self.generate_key()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `certificate_info`")]
    pub fn shows(&self) -> Result<RemoteCertificateInfo, rpc::Error> {
        self.certificate_info()
    }
}

impl RemoteConfig {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `exists`")]
    pub fn is_there(paths: &Paths) -> bool {
        Self::exists(paths)
    }
}

impl ReportPartSpec {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `to_args`")]
    pub fn words(&self) -> Vec<String> {
        self.to_args()
    }
}

impl ShortToken {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `resolve`")]
    pub async fn whole(&self) -> Result<ResolvedToken, rpc::Error> {
        self.resolve().await
    }
}

impl PeerResponse {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `encode_reply`")]
    pub fn to<Q: Question<PeerRequest>>(response: &Q::Answer) -> Self {
        Self::encode_reply::<Q>(response)
    }
}

impl UnconfirmedChangeInfo {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `from_change`")]
    pub fn of(trial: &UnconfirmedChange) -> Self {
        Self::from_change(trial)
    }
}

impl AccessTokenClaims {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `api_token`")]
    pub fn program(caller: &Caller, name: &str, scope: Scope, now_ms: i64, valid_s: i64) -> Self {
        Self::api_token(caller, name, scope, now_ms, valid_s)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `max_expiry_s`")]
    pub fn latest_s(&self) -> i64 {
        self.max_expiry_s()
    }
}

impl TokenSigner {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `sign`")]
    pub fn seal(&self, claims: &AccessTokenClaims) -> Result<BearerSecret, String> {
        self.sign(claims)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `verify`")]
    pub fn open(&self, text: &str) -> Option<AccessTokenClaims> {
        self.verify(text)
    }
}

impl LoginCodeStore {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `issue`")]
    pub fn make(&self, user: &Caller, now: Mono) -> String {
        self.issue(user, now)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `redeem`")]
    pub fn take(&self, digest: &str, now: Mono) -> RedeemResult {
        self.redeem(digest, now)
    }
}

impl TokenLedger {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `revoke`")]
    pub fn end(&mut self, label: String, made_ms: i64, until_s: i64) {
        self.revoke(label, made_ms, until_s)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `remove_expired`")]
    pub fn forget(&mut self, now_s: i64) {
        self.remove_expired(now_s)
    }
}

impl TokenRegistry {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `web_ca_pem`")]
    pub fn authority(&self) -> Option<String> {
        self.web_ca_pem()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `web_ca_secret`")]
    pub fn new_authority(pem: String, now_ms: i64) -> process::secrets::Secret {
        Self::web_ca_secret(pem, now_ms)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `ledger`")]
    pub fn register(&self, member: u32) -> TokenLedger {
        self.ledger(member)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `ledger_secret`")]
    pub fn new_register(member: u32, ledger: &TokenLedger) -> process::secrets::Secret {
        Self::ledger_secret(member, ledger)
    }
}

impl WebSettings {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `load_standalone`")]
    pub fn alone(paths: &Paths) -> Result<Self, rpc::Error> {
        Self::load_standalone(paths)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_remote_access_enabled`")]
    pub fn is_open(&self) -> bool {
        self.is_remote_access_enabled()
    }
}

impl WebCertificate {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_up_to_date`")]
    pub fn is_good(&self, authority: &WebCa, names: &BTreeSet<String>, now_s: i64) -> bool {
        self.is_up_to_date(authority, names, now_s)
    }
}

impl Disk {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `read_slot`")]
    pub fn look(&mut self, slot: u8) -> Result<(Option<String>, Mailbox), sbd::Error> {
        self.read_slot(slot)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `read_message`")]
    pub fn orders(&mut self, slot: u8, node: &str) -> Result<Mailbox, sbd::Error> {
        self.read_message(slot, node)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `write_message`")]
    pub fn order(&mut self, slot: u8, message: sbd::Message, from: &str) -> Result<(), sbd::Error> {
        self.write_message(slot, message, from)
    }
}
