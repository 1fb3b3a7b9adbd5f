//! Driver for `renewal.rs`: generates, signs and stores keys, reconnects, and reports the result to
//! the cluster. Renewal does not interrupt traffic: old connections are used until the new ones
//! work. Files are written in `block_in_place`, so that a hung disk stops no worker thread.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tokio::sync::{mpsc, oneshot};
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};

use super::outcome::{Failure, check_accepted, write_failure};
use super::renewal::{
    LocalCredentials, RenewalStep, certificate_announcement, due_steps, remote_is_due,
};
use crate::cib::config::options;
use crate::clock::wall_s;
use crate::presence::OVERLAP_MS;
use crate::raft::{AuthorityRecord, ClusterChange, KeyChange, Raft, State};
use crate::rpc::{
    CERTIFICATE_DAYS_OPTION, CertificateSpec, ClusterCa, KeyAndCsr, Keyring, Paths,
    PeerCertificateRequest, PeerResponse, Peers, RemoteCertificateInfo, certificate_expiry,
};
use crate::terms::{CrmExit, NodeId, NodeName};

/// Interval between renewal checks.
const RENEWAL_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout for a request to another node.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for the certificate renewal of another node.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(30);
/// A peer that has not been reconnected within this time is assumed to be offline.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Reply channel of a request to renew this node's certificate.
type RenewalReply = oneshot::Sender<Result<String, String>>;

/// Manages this node's keys and certificates.
pub(super) struct CertificateManager {
    me: NodeId,
    raft: Raft,
    peers: Peers,
    keys: Keyring,
    paths: Paths,
    /// The CAs whose private keys this node holds, by the SHA-256 of their certificates.
    ca_keys: Mutex<BTreeMap<String, Arc<ClusterCa>>>,
    renewal_requests: mpsc::UnboundedSender<RenewalReply>,
}

impl CertificateManager {
    /// Starts the task that maintains this node's keys.
    ///
    /// # Errors
    /// Fails if a key file cannot be read; the error names the file.
    pub(super) fn start(
        raft: Raft,
        peers: Peers,
        keys: Keyring,
        paths: Paths,
    ) -> anyhow::Result<Arc<Self>> {
        let (renewal_requests, receiver) = mpsc::unbounded_channel();
        let this = Arc::new(Self {
            me: raft.node(),
            raft,
            peers,
            keys,
            paths,
            ca_keys: Mutex::default(),
            renewal_requests,
        });
        this.reload_ca_keys()?;
        this.update_min_generations();
        tokio::spawn(Arc::clone(&this).run(receiver));
        Ok(this)
    }

    fn reload_ca_keys(&self) -> Result<(), crate::rpc::Error> {
        // Delete the former CA. The daemon may have crashed before deleting it.
        let only = match self.raft.local().authorities.as_slice() {
            [only] => Some(only.fingerprint.clone()),
            // A former witness has fetched its first key, which the next rotation must not replace.
            [] if ClusterCa::all(&self.paths.data)?.len() == 1 => self.keys.issuer(),
            _ => None,
        };
        if let Some(only) = only {
            block_in_place(|| ClusterCa::retire_previous(&self.paths.data, &only))?;
        }
        let all = ClusterCa::all(&self.paths.data)?.into_iter();
        let all = all.map(|it| (it.fingerprint(), Arc::new(it))).collect();
        *self.ca_keys.lock().expect("lock is not poisoned") = all;
        Ok(())
    }

    fn store_next_ca(&self, authority: &ClusterCa) -> Result<(), crate::rpc::Error> {
        block_in_place(|| authority.store_as_next(&self.paths.data))?;
        self.reload_ca_keys()
    }

    fn held_ca(&self, authority: &str) -> Option<Arc<ClusterCa>> {
        let ca_keys = self.ca_keys.lock().expect("lock is not poisoned");
        ca_keys.get(authority).cloned()
    }

    fn local_credentials(&self) -> LocalCredentials {
        let ca_keys = self.ca_keys.lock().expect("lock is not poisoned");
        LocalCredentials {
            certificate: self.keys.certificate_fields(),
            issuer: self.keys.issuer(),
            trusted: self.keys.trusted().into_keys().collect(),
            keys: ca_keys.keys().cloned().collect(),
        }
    }

    fn update_min_generations(&self) {
        let state = self.raft.local();
        let min_generations = state.credentials.iter();
        let min_generations = min_generations
            .map(|(id, it)| (*id, it.generation))
            .collect();
        self.keys.set_min_generations(min_generations);
    }

    async fn run(self: Arc<Self>, mut receiver: mpsc::UnboundedReceiver<RenewalReply>) {
        let mut states = self.raft.watch();
        let mut last_error = String::new();
        loop {
            let mut waiting: Vec<RenewalReply> = Vec::new();
            while let Ok(reply) = receiver.try_recv() {
                waiting.push(reply);
            }
            self.update_min_generations();
            let result = self.run_due_steps(!waiting.is_empty()).await;
            if let Err(why) = &result
                && *why != last_error
            {
                tracing::warn!(error = %why, "certificate maintenance failed: {why}");
            }
            last_error = result.as_ref().err().cloned().unwrap_or_default();
            for reply in waiting {
                // Sending fails if the client has disconnected; it can see the result in the
                // status.
                let _ = reply.send(result.clone().map(|()| self.renewal_message()));
            }
            tokio::select! {
                reply = receiver.recv() => match reply {
                    // Requeue the request; the next round starts immediately and handles it.
                    Some(reply) => drop(self.renewal_requests.send(reply)),
                    None => return,
                },
                () = crate::clock::next_beat(RENEWAL_CHECK_INTERVAL) => {}
            }
            if states.has_changed().is_err() {
                return;
            }
            states.borrow_and_update();
        }
    }

    fn renewal_message(&self) -> String {
        let certificate = self.keys.certificate_fields();
        let state = self.raft.local();
        let name = state.members.get(&self.me).map(|it| it.name.to_string());
        let until = crate::terms::DateTime::from_epoch(certificate.until_s);
        let name = name.unwrap_or_default();
        format!(
            "{name} now uses certificate {}, valid until {until}; its earlier certificates are \
             rejected",
            certificate.generation
        )
    }

    /// Performs all steps that are due.
    async fn run_due_steps(&self, is_requested: bool) -> Result<(), String> {
        let state = self.raft.local();
        let is_leader = self.raft.leadership().borrow().mine;
        let days = options::integer(&state.cib, CERTIFICATE_DAYS_OPTION);
        let steps = due_steps(
            self.me,
            &self.local_credentials(),
            &state,
            is_leader,
            is_requested,
            wall_s(),
            days,
        );
        let mut failed = Vec::new();
        for step in steps {
            if let Err(why) = self.run_step(step, &state).await {
                failed.push(why);
            }
        }
        match failed.is_empty() {
            true => Ok(()),
            false => Err(failed.join("; ")),
        }
    }

    async fn run_step(&self, step: RenewalStep, state: &State) -> Result<(), String> {
        match step {
            RenewalStep::Trust(all) => {
                let pems: Vec<String> = all.iter().map(|it| it.pem.clone()).collect();
                block_in_place(|| self.keys.trust(&pems)).map_err(|e| e.to_string())?;
                tracing::info!(
                    "updated the trusted CAs; this node now trusts {}",
                    all.len()
                );
                self.reload_ca_keys().map_err(|e| e.to_string())
            }
            RenewalStep::Propose(change) => self.propose_key_change(change).await,
            RenewalStep::Renew(authority) => self.renew(&authority, state).await,
            RenewalStep::Fetch(authority) => self.fetch_ca_key(&authority, state).await,
        }
    }

    async fn propose_key_change(&self, change: KeyChange) -> Result<(), String> {
        let change = ClusterChange::Keys(change);
        let response = self.raft.change(change).await.map_err(|e| e.to_string())?;
        response.outcome.message().map_or(Ok(()), Err)
    }

    /// Generates a key, has it signed, stores it and switches all connections to it. Then announces
    /// to the cluster that the old certificate is retired.
    async fn renew(&self, authority: &str, state: &State) -> Result<(), String> {
        let recorded = state
            .credentials
            .get(&self.me)
            .map_or(0, |it| it.generation);
        let generation = recorded.max(self.keys.certificate_fields().generation) + 1;
        let key = KeyAndCsr::create(None).map_err(|e| e.to_string())?;
        let pem = match self.sign(&key.request, self.me, generation, authority) {
            Some(signed) => signed?,
            None => {
                let peer_request = PeerCertificateRequest::Sign {
                    request: STANDARD.encode(&key.request),
                    generation,
                    authority: authority.to_owned(),
                };
                self.query_members(&peer_request, state).await?
            }
        };
        let der = crate::rpc::parse_certificate(&pem).map_err(|e| e.to_string())?;
        block_in_place(|| self.keys.replace(&key, &der)).map_err(|e| e.to_string())?;
        tracing::info!("this node now uses certificate generation {generation}");
        self.peers.renew();
        let started = Instant::now();
        sleep(Duration::from_millis(OVERLAP_MS + 200)).await;
        while !self.peers.are_renewed() && started.elapsed() < RECONNECT_TIMEOUT {
            sleep(Duration::from_millis(20)).await;
        }
        match certificate_announcement(self.me, &self.local_credentials(), &self.raft.local()) {
            Some(change) => self.propose_key_change(change).await,
            None => Ok(()),
        }
    }

    /// Signs a certificate request. Returns `None` if this node does not hold the key of the
    /// requested CA.
    fn sign(
        &self,
        request: &[u8],
        node: NodeId,
        generation: u64,
        authority: &str,
    ) -> Option<Result<String, String>> {
        let authority = self.held_ca(authority)?;
        let (cluster, _) = self.keys.identity();
        let spec = CertificateSpec {
            cluster,
            node,
            generation,
            until_s: certificate_expiry(&self.raft.local().cib, wall_s()),
        };
        let signed = authority.sign(request, spec);
        Some(
            signed
                .map(|der| crate::rpc::to_pem(&der))
                .map_err(|e| e.to_string()),
        )
    }

    /// Whether a remote node's certificate is due for renewal.
    pub(super) fn remote_is_due(&self, certificate: &RemoteCertificateInfo) -> bool {
        let state = self.raft.local();
        let days = options::integer(&state.cib, CERTIFICATE_DAYS_OPTION);
        remote_is_due(certificate, &state, wall_s(), days)
    }

    /// Signs a certificate that is valid only for the named remote node.
    pub(super) fn sign_remote(&self, request: &[u8], name: &NodeName) -> Result<String, String> {
        let authority = self.signing_ca()?;
        let (cluster, _) = self.keys.identity();
        let until_s = certificate_expiry(&self.raft.local().cib, wall_s());
        let signed = authority.sign_remote(request, cluster, name, until_s);
        signed
            .map(|der| crate::rpc::to_pem(&der))
            .map_err(|e| e.to_string())
    }

    /// Returns the current signing CA.
    pub(super) fn signing_ca(&self) -> Result<Arc<ClusterCa>, String> {
        let state = self.raft.local();
        let signing = state.signing_ca().map(|it| it.fingerprint.clone());
        let signing = signing.or_else(|| self.keys.issuer()).unwrap_or_default();
        let authority = self.held_ca(&signing);
        authority.ok_or_else(|| "this node does not have the CA key".into())
    }

    /// Returns all CAs whose keys this node holds.
    pub(super) fn authorities(&self) -> Vec<Arc<ClusterCa>> {
        let ca_keys = self.ca_keys.lock().expect("lock is not poisoned");
        ca_keys.values().cloned().collect()
    }

    async fn fetch_ca_key(&self, authority: &str, state: &State) -> Result<(), String> {
        let peer_request = PeerCertificateRequest::Key(authority.to_owned());
        let pem = self.query_members(&peer_request, state).await?;
        let fetched = ClusterCa::from_pem(&pem).map_err(|e| e.to_string())?;
        if fetched.fingerprint() != authority {
            return Err("the peer sent the key of a different CA than requested".into());
        }
        self.store_next_ca(&fetched).map_err(|e| e.to_string())
    }

    /// Queries the other members in turn and returns the first successful response.
    async fn query_members(
        &self,
        peer_request: &PeerCertificateRequest,
        state: &State,
    ) -> Result<String, String> {
        let mut failed = Vec::new();
        for member in state.members.values().filter(|it| it.id != self.me) {
            match query_peer(&self.peers, member.id, peer_request, REQUEST_TIMEOUT).await {
                Ok(text) => return Ok(text),
                Err(why) => failed.push(format!("{}: {why}", member.name)),
            }
        }
        Err(format!(
            "no member could serve the request: {}",
            failed.join("; ")
        ))
    }

    /// Handles a request from another member.
    pub(super) async fn handle_peer_request(
        &self,
        from: NodeId,
        peer_request: PeerCertificateRequest,
    ) -> PeerResponse {
        let state = self.raft.local();
        let Some(member) = state.members.get(&from) else {
            return PeerResponse::Refused("the sender is not a cluster member".into());
        };
        let response = match peer_request {
            PeerCertificateRequest::Renew => self.renew_now().await,
            PeerCertificateRequest::Sign {
                request,
                generation,
                authority,
            } => match STANDARD.decode(request) {
                // A member can obtain a certificate only for itself.
                Ok(request) => self
                    .sign(&request, from, generation, &authority)
                    .unwrap_or_else(|| Err("this node does not have the CA key".into())),
                Err(e) => Err(e.to_string()),
            },
            PeerCertificateRequest::Key(_) if !member.role.runs_resources() => {
                Err("CA keys are not sent to a witness".into())
            }
            PeerCertificateRequest::Key(authority) => match self.held_ca(&authority) {
                Some(authority) => Ok(authority.to_pem()),
                None => Err("this node does not have the CA key".into()),
            },
        };
        match response {
            Ok(text) => PeerResponse::encode_reply::<PeerCertificateRequest>(&text),
            Err(why) => PeerResponse::Refused(why),
        }
    }

    /// Renews this node's certificate, even if renewal is not due.
    async fn renew_now(&self) -> Result<String, String> {
        let (done, result) = oneshot::channel();
        let shutting_down = || "the daemon is shutting down".to_owned();
        self.renewal_requests
            .send(done)
            .map_err(|_| shutting_down())?;
        result.await.map_err(|_| shutting_down())?
    }

    /// Renews any member's certificate and returns that member's confirmation.
    pub(super) async fn renew_member(&self, id: NodeId) -> Result<String, String> {
        match id == self.me {
            true => self.renew_now().await,
            false => {
                query_peer(
                    &self.peers,
                    id,
                    &PeerCertificateRequest::Renew,
                    RENEWAL_TIMEOUT,
                )
                .await
            }
        }
    }

    /// Creates a new CA. As members learn of it, they first trust it, then use it for signing, and
    /// finally drop the old CA.
    pub(super) async fn replace_authority(&self) -> Result<String, Failure> {
        let tls = |e: crate::rpc::Error| (e.exit(), e.to_string());
        let state = self.raft.barrier().await.map_err(write_failure)?;
        let signing = state.authorities.first().map(|it| it.fingerprint.clone());
        let signing = signing.or_else(|| self.keys.issuer()).unwrap_or_default();
        let Some(current) = self.held_ca(&signing) else {
            let why =
                "this node does not have the CA key: run the command on a node that runs resources";
            return Err((CrmExit::UNSATISFIED, why.into()));
        };
        let record = |it: &ClusterCa| AuthorityRecord {
            fingerprint: it.fingerprint(),
            pem: crate::rpc::to_pem(it.certificate()),
        };
        let (cluster, _) = self.keys.identity();
        let new = ClusterCa::create(cluster).map_err(tls)?;
        let change = KeyChange::AddAuthority {
            present: record(&current),
            new: record(&new),
        };
        // Persist the key first: a CA that the cluster trusts must be able to sign.
        self.reload_ca_keys().map_err(tls)?;
        let before = state.authorities.get(1);
        let before = before.and_then(|newest| self.held_ca(&newest.fingerprint));
        self.store_next_ca(&new).map_err(tls)?;
        let response = self.raft.change(ClusterChange::Keys(change)).await;
        let response = response.map_err(write_failure)?;
        if let (Err(rejection), Some(before)) = (check_accepted(&response), before) {
            self.store_next_ca(&before).map_err(tls)?;
            return Err(rejection);
        }
        check_accepted(&response)?;
        let started = Instant::now();
        while started.elapsed() < RENEWAL_TIMEOUT {
            let state = self.raft.local();
            if state.authorities.len() == 1 && state.authorities[0].fingerprint == new.fingerprint()
            {
                return Ok(
                    "the cluster CA was replaced: all nodes have new certificates, and the old CA \
                     is no longer trusted"
                        .into(),
                );
            }
            sleep(Duration::from_millis(50)).await;
        }
        Ok(
            "the cluster has a new CA; the old one is removed once all nodes have new \
             certificates: `crm cluster status` shows which nodes are pending"
                .into(),
        )
    }
}

async fn query_peer(
    peers: &Peers,
    to: NodeId,
    peer_request: &PeerCertificateRequest,
    timeout: Duration,
) -> Result<String, String> {
    peers.call_named(to, peer_request.clone(), timeout).await
}
