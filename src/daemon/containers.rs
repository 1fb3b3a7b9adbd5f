//! Enrollment of bundle containers by the member that hosts them. Before a container starts, its
//! host writes the key file that the container authenticates with. If the container has no
//! certificate when the member connects, it is issued one. See `rpc/container_enrollment.rs` for
//! the protocol and its impersonation risks.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use super::certificates::CertificateManager;
use crate::executor::Invocation;
use crate::policy::AUTHKEY;
use crate::raft::Raft;
use crate::rpc::{self, EnrollmentParams, Keyring, Secret};
use crate::terms::NodeName;

/// This member's container enrollment service.
pub(super) struct ContainerEnrollment {
    certificates: Arc<CertificateManager>,
    keys: Keyring,
    raft: Raft,
    path: PathBuf,
    /// Serializes writes of the key file, since several containers may start at once.
    write_lock: Mutex<()>,
}

impl ContainerEnrollment {
    pub(super) fn new(
        certificates: Arc<CertificateManager>,
        keys: Keyring,
        raft: Raft,
    ) -> Arc<Self> {
        Arc::new(Self {
            certificates,
            keys,
            raft,
            path: AUTHKEY.into(),
            write_lock: Mutex::default(),
        })
    }

    /// Writes the key file before the agent starts a container that mounts it.
    pub(super) fn write_authkey(&self, call: &Invocation) -> Result<(), String> {
        if !mounts_authkey(&call.params) {
            return Ok(());
        }
        let text = self.authkey()?;
        let _lock = self
            .write_lock
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        rpc::ensure_authkey(&self.path, &text).map_err(|e| e.to_string())
    }

    /// Returns the cluster-generated content of the key file.
    pub(super) fn authkey(&self) -> Result<String, String> {
        let signing = self.certificates.signing_ca()?;
        let trusted: Vec<String> = self.keys.trusted().into_values().collect();
        Ok(rpc::authkey(&signing, &trusted))
    }

    /// Issues a certificate for `name` to the remote node at `server`. Returns false, and issues
    /// nothing, unless that node is a container without a certificate.
    pub(super) async fn enroll(
        &self,
        name: &NodeName,
        server: (&str, u16),
    ) -> Result<bool, String> {
        let authorities = self.certificates.authorities();
        let mut secrets: Vec<Secret> = authorities.iter().map(|it| Secret::from_ca(it)).collect();
        secrets.extend(Secret::from_operator_file(&self.path).map_err(|e| e.to_string())?);
        let params = EnrollmentParams {
            name: name.clone(),
            cluster_name: self.raft.local().name.clone(),
            secrets,
        };
        let sign = |request: &[u8]| self.certificates.sign_remote(request, name);
        let enrolled = rpc::introduce(&self.keys, server, params, sign).await;
        let enrolled = enrolled.map_err(|e| e.to_string())?;
        if enrolled {
            tracing::info!(node = %name, "issued a certificate to container {name}");
        }
        Ok(enrolled)
    }
}

/// Whether the agent's container mounts the key file. The policy engine adds that mount to every
/// bundle container that has a primitive.
pub(super) fn mounts_authkey(params: &[(String, String)]) -> bool {
    let mut options = params.iter().filter(|(name, _)| name == "run_opts");
    options.any(|(_, value)| {
        let mut args = value.split_whitespace();
        args.any(|arg| {
            arg.strip_prefix(AUTHKEY)
                .is_some_and(|rest| rest.starts_with(':'))
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_bundle_containers_by_their_mounts() {
        let with = |options: &str| mounts_authkey(&[("run_opts".into(), options.into())]);
        assert!(with(
            " -e PCMK_stderr=1 -v /etc/pacemaker/authkey:/etc/pacemaker/authkey -p 80:80 "
        ));
        assert!(!with(" -v /srv/authkey:/etc/pacemaker/authkey"));
        assert!(!mounts_authkey(&[]));
    }
}
