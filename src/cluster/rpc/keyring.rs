//! This node's current credentials and trusted CAs. Both can change while connections are open, so
//! each new connection reads them here.
//!
//! Every update replaces a single file, so the files are always consistent. `node.pem` holds the
//! key and its certificate, and `ca.pem` all trusted CAs. (A node that has never renewed its
//! certificate keeps its key in `node.key`, which is used only while `node.pem` has no key.)

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, ServerConfig, SignatureScheme};
use uuid::Uuid;

use super::ca::KeyAndCsr;
use super::tls::{self, CertificateFields, crypto_error};
use super::{CertificateSpec, ClusterCa, Credentials, Error, NodeConfig, Paths, node};
use crate::terms::NodeId;

/// The keyring. Clones share their state.
#[derive(Clone)]
pub struct Keyring {
    inner: Arc<Inner>,
}

struct Inner {
    paths: Paths,
    current: Mutex<Arc<TlsConfigs>>,
    min_generations: Arc<MinGenerations>,
}

/// The minimum accepted certificate generation of each node.
#[derive(Debug, Default)]
pub(super) struct MinGenerations {
    nodes: Mutex<BTreeMap<NodeId, u64>>,
    /// Incremented whenever the minimum generations or the trusted CAs change.
    revision: AtomicU64,
}

impl MinGenerations {
    fn rejects(&self, fields: &CertificateFields) -> bool {
        let nodes = self.nodes.lock().expect("no panic while held");
        let minimum = fields.node.and_then(|node| nodes.get(&node));
        minimum.is_some_and(|minimum| fields.generation < *minimum)
    }
}

struct TlsConfigs {
    credentials: Credentials,
    server: Arc<ServerConfig>,
    strict: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    round: u64,
}

impl Keyring {
    /// Loads the node's key and certificate files.
    ///
    /// # Errors
    /// Fails if a file is unreadable or inconsistent with the others.
    pub fn load(paths: &Paths, cluster: Uuid, node: NodeId) -> Result<Self, Error> {
        let min_generations = Arc::<MinGenerations>::default();
        let credentials = Credentials::load(&paths.data, cluster, node)?;
        let current = Mutex::new(Arc::new(TlsConfigs::build(
            credentials,
            &min_generations,
            0,
        )?));
        let inner = Inner {
            paths: paths.clone(),
            current,
            min_generations,
        };
        Ok(Self {
            inner: Arc::new(inner),
        })
    }

    fn current(&self) -> Arc<TlsConfigs> {
        Arc::clone(&self.inner.current.lock().expect("no panic while held"))
    }

    /// Returns the TLS configuration for incoming connections. `strict` accepts only members.
    pub fn server(&self, strict: bool) -> Arc<ServerConfig> {
        let current = self.current();
        Arc::clone(if strict {
            &current.strict
        } else {
            &current.server
        })
    }

    /// Returns the TLS configuration for connections to other nodes.
    pub fn client(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.current().client)
    }

    /// Returns the cluster UUID and node id.
    pub fn identity(&self) -> (Uuid, NodeId) {
        let current = self.current();
        (current.credentials.cluster, current.credentials.node)
    }

    /// Returns a counter that increases each time this node switches to a new certificate. Older
    /// connections must then be re-established.
    pub fn rotation_count(&self) -> u64 {
        self.current().round
    }

    /// Returns a counter that changes whenever the result of [`Self::member_of`] may have changed.
    pub fn revision(&self) -> u64 {
        self.inner.min_generations.revision.load(Ordering::Acquire)
    }

    /// Returns the fields of this node's certificate.
    pub fn certificate_fields(&self) -> CertificateFields {
        tls::parse_certificate_fields(self.current().credentials.certificate()).unwrap_or_default()
    }

    /// Returns the fingerprint of the CA that signed this node's certificate, or `None` if that CA
    /// is no longer trusted.
    pub fn issuer(&self) -> Option<String> {
        let current = self.current();
        current.credentials.issuer().map(|it| tls::fingerprint(it))
    }

    /// Returns the trusted CA certificates as PEM, keyed by their SHA-256.
    pub fn trusted(&self) -> BTreeMap<String, String> {
        let current = self.current();
        let all = current.credentials.trusted_cas().iter();
        all.map(|ca| (tls::fingerprint(ca), tls::to_pem(ca)))
            .collect()
    }

    /// Returns the node that a TLS-verified certificate belongs to, or `None` if the certificate is
    /// superseded.
    pub fn member_of(&self, certificate: &[u8]) -> Option<NodeId> {
        let (node, generation) = self.identify_certificate(certificate).ok()?;
        (!self.is_superseded(node, generation)).then_some(node)
    }

    /// Returns a certificate's node and generation, even if it is superseded.
    pub(super) fn identify_certificate(
        &self,
        certificate: &[u8],
    ) -> std::io::Result<(NodeId, u64)> {
        let fields = tls::parse_certificate_fields(certificate).unwrap_or_default();
        let node = fields.node;
        let node =
            node.ok_or_else(|| std::io::Error::other("its certificate contains no node id"))?;
        Ok((node, fields.generation))
    }

    /// Whether the node's certificate of this generation is superseded.
    pub(super) fn is_superseded(&self, node: NodeId, generation: u64) -> bool {
        let nodes = self.inner.min_generations.nodes.lock();
        let nodes = nodes.expect("no panic while held");
        nodes
            .get(&node)
            .is_some_and(|minimum| generation < *minimum)
    }

    /// Sets the minimum accepted certificate generation of each node. Older certificates are
    /// rejected from now on.
    pub fn set_min_generations(&self, min_generations: BTreeMap<NodeId, u64>) {
        let mut nodes = self
            .inner
            .min_generations
            .nodes
            .lock()
            .expect("no panic while held");
        if *nodes != min_generations {
            *nodes = min_generations;
            self.inner
                .min_generations
                .revision
                .fetch_add(1, Ordering::AcqRel);
        }
    }

    /// Switches to a new key and certificate.
    ///
    /// # Errors
    /// Fails without changes if the file cannot be written.
    pub fn replace(&self, key: &KeyAndCsr, certificate: &CertificateDer<'_>) -> Result<(), Error> {
        let before = self.current();
        let pair = key.key_pem.clone() + &tls::to_pem(certificate);
        let data = &self.inner.paths.data;
        // Validate before writing, so that a file that cannot be loaded is never written.
        let new = Credentials::with_key_and_certificate(
            &before.credentials,
            &pair,
            before.credentials.trusted_cas().to_vec(),
        )?;
        let new = TlsConfigs::build(new, &self.inner.min_generations, before.round + 1)?;
        node::write_private_file(&data.join("node.pem"), &pair)?;
        *self.inner.current.lock().expect("no panic while held") = Arc::new(new);
        // `node.key` is now ignored, so a crash before its removal is harmless.
        match std::fs::remove_file(data.join("node.key")) {
            Err(e) if e.kind() != std::io::ErrorKind::NotFound => {
                tracing::warn!(error = %e, "failed to remove the old node.key: {e}");
            }
            _ => {}
        }
        Ok(())
    }

    /// Replaces the set of trusted CAs.
    ///
    /// # Errors
    /// Fails without changes if the file cannot be written.
    pub fn trust(&self, pems: &[String]) -> Result<(), Error> {
        let before = self.current();
        let text: String = pems.concat();
        let new = before
            .credentials
            .with_trusted(tls::parse_pem_certificates(&text)?);
        let new = TlsConfigs::build(new, &self.inner.min_generations, before.round)?;
        node::write_private_file(&self.inner.paths.data.join("ca.pem"), &text)?;
        *self.inner.current.lock().expect("no panic while held") = Arc::new(new);
        self.inner
            .min_generations
            .revision
            .fetch_add(1, Ordering::AcqRel);
        Ok(())
    }
}

/// Reissues this node's certificate if it expired while the node was down. This requires the CA
/// key. It grants no new privilege, since a node with that key can issue any certificate.
///
/// # Errors
/// Fails if a file cannot be read or written, or the CA key is missing.
pub fn renew_if_expired(
    paths: &Paths,
    config: &NodeConfig,
    now_s: i64,
    until_s: Option<i64>,
) -> Result<(), Error> {
    let keyring = Keyring::load(paths, config.cluster, config.node)?;
    let fields = keyring.certificate_fields();
    if fields.until_s > now_s {
        return Ok(());
    }
    let issuer = keyring.issuer();
    let authorities = ClusterCa::all(&paths.data)?;
    let authority = authorities
        .iter()
        .find(|it| Some(it.fingerprint()) == issuer);
    let Some(authority) = authority else {
        return Err(Error::Tls(format!(
            "this node's certificate has expired {}. The node has no CA key to issue a new one, \
             and other nodes will reject its connections: remove the node (`crm cluster remove`) \
             and let it join again",
            tls::clock_hint(now_s)
        )));
    };
    let key = KeyAndCsr::create(None)?;
    let spec = CertificateSpec {
        cluster: config.cluster,
        node: config.node,
        generation: fields.generation + 1,
        until_s,
    };
    keyring.replace(&key, &authority.sign(&key.request, spec)?)?;
    tracing::warn!("this node's certificate had expired; issued a new one");
    Ok(())
}

impl TlsConfigs {
    fn build(
        credentials: Credentials,
        min_generations: &Arc<MinGenerations>,
        round: u64,
    ) -> Result<Self, Error> {
        let inner = WebPkiServerVerifier::builder_with_provider(
            credentials.root_store()?,
            systole_host::crypto::crypto_provider(),
        )
        .build()
        .map_err(crypto_error)?;
        let min_generations = Arc::clone(min_generations);
        let verifier = Arc::new(GenerationVerifier {
            inner,
            min_generations,
        });
        Ok(Self {
            server: credentials.server_config(false)?,
            strict: credentials.server_config(true)?,
            client: credentials.client_config(verifier)?,
            credentials,
            round,
        })
    }
}

/// Verifier that accepts certificates from trusted CAs, except superseded node certificates.
#[derive(Debug)]
struct GenerationVerifier {
    inner: Arc<WebPkiServerVerifier>,
    min_generations: Arc<MinGenerations>,
}

impl ServerCertVerifier for GenerationVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let verified =
            self.inner
                .verify_server_cert(end_entity, intermediates, server_name, ocsp, now)?;
        let fields = tls::parse_certificate_fields(end_entity).unwrap_or_default();
        match self.min_generations.rejects(&fields) {
            true => Err(rustls::Error::InvalidCertificate(
                rustls::CertificateError::Revoked,
            )),
            false => Ok(verified),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.inner.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.inner.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}
