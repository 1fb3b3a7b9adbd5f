//! Enrollment of remote nodes. A machine presents a token issued for its name and receives a
//! certificate that contains only that name. A remote node has no node id, Raft log or CA key. It
//! accepts commands from any peer with a member certificate.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::RemoteConfig;
use super::ca::{self, KeyAndCsr};
use super::join::{
    self, JoinHandler, JoinRequest, JoinResponse, certificate_expiry, decode_csr, send_join_request,
};
use super::node::{create_data_dir, read_text_file, write_private_file};
use super::{ADMIN_GROUP, Error, JoinToken, Paths, tls};
use crate::clock;
use crate::raft::{ClusterChange, Level, Raft, State};
use crate::terms::{CrmExit, NodeName};

/// The response to a successful enrollment.
#[derive(Serialize, Deserialize)]
pub(super) struct EnrollmentResponse {
    pub(super) name: NodeName,
    pub(super) cluster_name: String,
    /// The trusted CA certificates as PEM, the signing CA first.
    pub(super) ca: String,
    /// The node's certificate as PEM.
    pub(super) certificate: String,
}

impl EnrollmentResponse {
    /// Stores the remote node's identity. The configuration is written last, because it marks the
    /// machine as enrolled.
    pub(super) fn save(
        self,
        paths: &Paths,
        cluster: Uuid,
        key: &KeyAndCsr,
    ) -> Result<RemoteConfig, Error> {
        let config = RemoteConfig {
            cluster_name: self.cluster_name,
            cluster,
            name: self.name,
            admin_group: ADMIN_GROUP.into(),
        };
        write_private_file(&paths.data.join("ca.pem"), &self.ca)?;
        let pair = key.key_pem.clone() + &self.certificate;
        write_private_file(&paths.data.join("remote.pem"), &pair)?;
        let text = toml::to_string_pretty(&config).map_err(|e| Error::Config {
            path: RemoteConfig::path(paths).display().to_string(),
            detail: e.to_string(),
        })?;
        write_private_file(&RemoteConfig::path(paths), &text)?;
        Ok(config)
    }
}

impl JoinHandler {
    pub(super) async fn enrol(
        &self,
        raft: &Raft,
        secret: &str,
        request: &str,
    ) -> Result<EnrollmentResponse, Error> {
        let request = decode_csr(request)?;
        let key = ca::csr_key_fingerprint(&request)?;
        // Check that this member can sign before consuming the token.
        self.signing_ca(&raft.local())?;
        let hash = JoinToken::hash(secret);
        let change = ClusterChange::Enrol {
            hash: hash.clone(),
            now_s: clock::wall_s(),
            key,
        };
        let outcome = join::propose(raft, change).await?;
        if let Some(message) = outcome.message() {
            let exit = outcome.exit();
            return Err(Error::Refused { exit, message });
        }
        let state = raft.barrier().await?;
        let name = state.tokens.get(&hash).and_then(|t| t.remote.clone());
        let name = name.ok_or_else(|| Error::Refused {
            exit: CrmExit::EXPIRED,
            message:
                "the token no longer exists: create a new one with `systole token --remote NAME`"
                    .into(),
        })?;
        let (authority, ca) = self.signing_ca(&state)?;
        let until_s = certificate_expiry(&state.cib, clock::wall_s());
        let certificate = authority.sign_remote(&request, self.cluster, &name, until_s)?;
        tracing::info!(node = %name, "a machine has enrolled as remote node {name}");
        Ok(EnrollmentResponse {
            name,
            cluster_name: state.name.clone(),
            ca,
            certificate: tls::to_pem(&certificate),
        })
    }
}

/// Rejects a remote node name that a member already uses.
pub(super) fn check_name_unused(state: &State, name: &NodeName) -> Result<(), Error> {
    match state.member_named(name.as_str()) {
        None => Ok(()),
        Some(member) => Err(Error::Refused {
            exit: CrmExit::EXISTS,
            message: format!(
                "`{name}` is a member of this cluster (id {}): give the remote node another name",
                member.id
            ),
        }),
    }
}

pub(super) fn reject_if_remote_node(paths: &Paths) -> Result<(), Error> {
    let path = RemoteConfig::path(paths);
    if !path.exists() {
        return Ok(());
    }
    Err(Error::Refused {
        exit: CrmExit::EXISTS,
        message: format!(
            "this machine is already a remote node: to enroll it again, remove its resource from \
             the cluster and move {} aside",
            path.display()
        ),
    })
}

/// Enrolls this machine as the remote node that the token names. Runs before the daemon is started,
/// and can be retried after a failure.
///
/// # Errors
/// Fails if the token is invalid or the cluster rejects the request.
pub async fn enrol(paths: &Paths, token: &JoinToken) -> Result<RemoteConfig, Error> {
    use base64::Engine as _;
    join::ensure_not_member(paths)?;
    reject_if_remote_node(paths)?;
    create_data_dir(&paths.data)?;
    let key_path = paths.data.join("remote.key");
    let old = key_path
        .exists()
        .then(|| read_text_file(&key_path))
        .transpose()?;
    let key = KeyAndCsr::create(old.as_deref())?;
    write_private_file(&key_path, &key.key_pem)?;
    let request = JoinRequest {
        secret: token.secret.clone(),
        // A placeholder; the token determines the name.
        name: NodeName::from("remote"),
        addresses: Vec::new(),
        request: base64::engine::general_purpose::STANDARD.encode(&key.request),
        remote: true,
        speaks: Level::MAX_SUPPORTED,
        protocol: super::PROTOCOL,
    };
    let JoinResponse::Enrolled(enrolled) = send_join_request(token, &request).await? else {
        return Err(Error::Tls("unexpected response from the cluster".into()));
    };
    let ca = tls::parse_pem_certificate(enrolled.ca.as_bytes(), "the cluster's certificate")?;
    if tls::fingerprint(&ca) != token.ca_fingerprint {
        return Err(Error::Tls(
            "the cluster's response does not match the token".into(),
        ));
    }
    let config = enrolled.save(paths, token.cluster, &key)?;
    // The key is now in `remote.pem`. Remove the redundant copy of the secret.
    if let Err(e) = std::fs::remove_file(&key_path) {
        return Err(super::node::file_error("remove", &key_path, &e));
    }
    Ok(config)
}
