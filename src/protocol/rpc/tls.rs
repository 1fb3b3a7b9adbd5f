//! Keys, certificates and TLS configurations. Each cluster is its own CA. A node's certificate
//! states its cluster and node id, and is the only trusted source of a peer's identity.

use std::path::Path;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::UnixTime;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig, SignatureScheme};
use systole_host::crypto::crypto_provider;
use uuid::Uuid;

use super::Error;
use crate::clock;
use crate::terms::{DateTime, NodeId, NodeName};

/// This node's identity, key, certificate and trusted CAs.
pub struct Credentials {
    /// The cluster.
    pub cluster: Uuid,
    /// The node.
    pub node: NodeId,
    trusted: Vec<CertificateDer<'static>>,
    certificate: CertificateDer<'static>,
    key: PrivateKeyDer<'static>,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Credentials(node {} of {})", self.node, self.cluster)
    }
}

/// Returns the SHA-256 in hex.
pub fn fingerprint(bytes: &[u8]) -> String {
    hex::encode(ring::digest::digest(&ring::digest::SHA256, bytes))
}

/// The name in the certificate of one node.
pub fn node_name(cluster: Uuid, node: NodeId) -> String {
    format!("node-{node}.{cluster}.systole")
}

/// The name in the certificates of all nodes of a cluster.
pub fn cluster_name(cluster: Uuid) -> String {
    format!("{cluster}.systole")
}

/// The name in a certificate that encodes the certificate's generation.
pub fn generation_name(cluster: Uuid, generation: u64) -> String {
    format!("generation-{generation}.{cluster}.systole")
}

/// The name in a remote node's certificate. The node name is hashed because it may not be a valid
/// host name. The certificate omits the name that all member certificates share (`cluster_name`),
/// so that a remote node cannot pass as a member.
pub fn remote_name(cluster: Uuid, name: &NodeName) -> String {
    let digest = fingerprint(name.as_str().as_bytes());
    format!("remote-{}.{cluster}.systole", &digest[..40])
}

/// Returns the server name that matches only this remote node.
pub fn remote_server_name(cluster: Uuid, name: &NodeName) -> ServerName<'static> {
    ServerName::try_from(remote_name(cluster, name)).expect("a UUID and a digest are DNS labels")
}

/// Returns the server name that matches any node of the cluster.
pub fn any_node(cluster: Uuid) -> ServerName<'static> {
    ServerName::try_from(cluster_name(cluster)).expect("a UUID is a DNS label")
}

/// Returns the server name that matches only this node.
pub fn this_node(cluster: Uuid, node: NodeId) -> ServerName<'static> {
    ServerName::try_from(node_name(cluster, node)).expect("a UUID and a number are DNS labels")
}

/// The fields of a certificate.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CertificateFields {
    /// The node id; `None` for a CA certificate.
    pub node: Option<NodeId>,
    /// The certificate generation; 0 for a certificate that predates generations.
    pub generation: u64,
    /// SHA-256 of the public key.
    pub key: String,
    /// Expiry in Unix seconds.
    pub until_s: i64,
}

/// Parses a certificate. Use only on TLS-verified certificates or our own.
pub fn parse_certificate_fields(der: &[u8]) -> Option<CertificateFields> {
    use x509_parser::extensions::GeneralName;
    let (_, parsed) = x509_parser::parse_x509_certificate(der).ok()?;
    let mut fields = CertificateFields {
        key: fingerprint(&parsed.public_key().subject_public_key.data),
        until_s: parsed.validity().not_after.timestamp(),
        ..CertificateFields::default()
    };
    let names = parsed.subject_alternative_name().ok()?;
    for name in names.iter().flat_map(|names| &names.value.general_names) {
        let GeneralName::DNSName(name) = name else {
            continue;
        };
        let Some((first, _)) = name.split_once('.') else {
            continue;
        };
        if let Some(node) = first.strip_prefix("node-") {
            fields.node = node.parse().ok();
        } else if let Some(generation) = first.strip_prefix("generation-") {
            fields.generation = generation.parse().ok()?;
        }
    }
    Some(fields)
}

/// Returns the node to which a certificate belongs. Use only on certificates that TLS has verified.
pub fn certificate_node_id(der: &[u8]) -> Option<NodeId> {
    parse_certificate_fields(der)?.node
}

/// Whether the certificate's issuer name equals the CA's subject name.
fn issuer_name_matches(der: &[u8], ca: &[u8]) -> bool {
    let own = x509_parser::parse_x509_certificate(der);
    let ca = x509_parser::parse_x509_certificate(ca);
    matches!((own, ca), (Ok((_, own)), Ok((_, ca))) if own.issuer().as_raw() == ca.subject().as_raw())
}

impl Credentials {
    /// Loads the node's key and certificate files.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn load(dir: &Path, cluster: Uuid, node: NodeId) -> Result<Self, Error> {
        let read = |name: &str| super::node::read_text_file(&dir.join(name));
        let trusted = parse_pem_certificates(&read("ca.pem")?)?;
        let mut pair = read("node.pem")?;
        // A key in `node.pem` takes precedence over `node.key`.
        if !pair.contains("PRIVATE KEY") {
            pair.push_str(&read("node.key")?);
        }
        let loaded = Self::parse(cluster, node, &pair, trusted)?;
        if certificate_node_id(&loaded.certificate) != Some(node) {
            return Err(Error::Tls(format!(
                "{} is not the certificate of node {node}: restore it, or remove this node and join again",
                dir.join("node.pem").display()
            )));
        }
        Ok(loaded)
    }

    fn parse(
        cluster: Uuid,
        node: NodeId,
        pair: &str,
        trusted: Vec<CertificateDer<'static>>,
    ) -> Result<Self, Error> {
        let key = parse_private_key(pair)?;
        Ok(Self {
            cluster,
            node,
            trusted,
            certificate: parse_pem_certificate(pair.as_bytes(), "node.pem")?,
            key,
        })
    }

    /// Parses the credentials of a remote node, which has no node id.
    ///
    /// # Errors
    /// Fails if the PEM data is invalid.
    pub fn parse_remote(cluster: Uuid, pair: &str, trusted: &str) -> Result<Self, Error> {
        Self::parse(cluster, NodeId(0), pair, parse_pem_certificates(trusted)?)
    }

    /// Returns the same node's credentials with a different key and certificate.
    pub fn with_key_and_certificate(
        before: &Self,
        pair: &str,
        trusted: Vec<CertificateDer<'static>>,
    ) -> Result<Self, Error> {
        Self::parse(before.cluster, before.node, pair, trusted)
    }

    /// Returns the same credentials with different trusted CAs.
    pub fn with_trusted(&self, trusted: Vec<CertificateDer<'static>>) -> Self {
        Self {
            cluster: self.cluster,
            node: self.node,
            trusted,
            certificate: self.certificate.clone(),
            key: self.key.clone_key(),
        }
    }

    /// The node's certificate.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// Returns the trusted CAs.
    pub fn trusted_cas(&self) -> &[CertificateDer<'static>] {
        &self.trusted
    }

    /// Returns the trusted CA that issued the node's certificate.
    pub fn issuer(&self) -> Option<&CertificateDer<'static>> {
        let mut all = self.trusted.iter();
        all.find(|ca| issuer_name_matches(&self.certificate, ca))
    }

    /// Returns the TLS configuration for incoming connections. Unless `strict`, clients without a
    /// certificate are accepted so that they can present a join token.
    ///
    /// # Errors
    /// Fails if the key and certificates are inconsistent.
    pub fn server_config(&self, strict: bool) -> Result<Arc<ServerConfig>, Error> {
        let verifier =
            WebPkiClientVerifier::builder_with_provider(self.root_store()?, crypto_provider());
        let verifier = if strict {
            verifier
        } else {
            verifier.allow_unauthenticated()
        };
        let verifier = verifier.build().map_err(crypto_error)?;
        let mut config = ServerConfig::builder_with_provider(crypto_provider())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(crypto_error)?
            .with_client_cert_verifier(verifier)
            .with_single_cert(self.chain(), self.key.clone_key())
            .map_err(crypto_error)?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Arc::new(config))
    }

    /// Returns the TLS configuration for connections to other nodes, which `verifier`
    /// authenticates.
    ///
    /// # Errors
    /// Fails if the key and certificates are inconsistent.
    pub fn client_config(
        &self,
        verifier: Arc<dyn ServerCertVerifier>,
    ) -> Result<Arc<ClientConfig>, Error> {
        let mut config = ClientConfig::builder_with_provider(crypto_provider())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(crypto_error)?
            .dangerous()
            .with_custom_certificate_verifier(verifier)
            .with_client_auth_cert(self.chain(), self.key.clone_key())
            .map_err(crypto_error)?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Arc::new(config))
    }

    /// Returns the certificate chain. It includes the CA certificate, so that a joining node can
    /// check the CA against the fingerprint in its token.
    fn chain(&self) -> Vec<CertificateDer<'static>> {
        let mut chain = vec![self.certificate.clone()];
        chain.extend(self.issuer().cloned());
        chain
    }

    /// Returns the trusted CAs.
    pub fn root_store(&self) -> Result<Arc<RootCertStore>, Error> {
        build_root_store(self.trusted.iter().cloned())
    }
}

/// Builds a root store from CA certificates.
///
/// # Errors
/// Fails if a certificate is not a valid trust anchor.
pub fn build_root_store(
    trusted: impl IntoIterator<Item = CertificateDer<'static>>,
) -> Result<Arc<RootCertStore>, Error> {
    let mut roots = RootCertStore::empty();
    for ca in trusted {
        roots.add(ca).map_err(crypto_error)?;
    }
    Ok(Arc::new(roots))
}

/// Returns the TLS configuration for a node that has only a token. The server must present the CA
/// that has this fingerprint, and a certificate issued by that CA.
///
/// # Errors
/// Fails if TLS cannot be initialized.
pub fn pinned_client_config(ca_fingerprint: String) -> Result<Arc<ClientConfig>, Error> {
    join_client_config(Some(ca_fingerprint))
}

/// Returns a TLS configuration that accepts any server, for a node that authenticates the exchange
/// with a join code.
///
/// # Errors
/// Fails if TLS cannot be initialized.
pub fn unverified_client_config() -> Result<Arc<ClientConfig>, Error> {
    join_client_config(None)
}

fn join_client_config(ca_fingerprint: Option<String>) -> Result<Arc<ClientConfig>, Error> {
    let verifier = Arc::new(PinnedCaVerifier { ca_fingerprint });
    let mut config = ClientConfig::builder_with_provider(crypto_provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(crypto_error)?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config))
}

/// Returns a verifier that accepts any certificate, for peers that authenticate by other means.
pub fn accept_any_verifier() -> Arc<dyn ServerCertVerifier> {
    Arc::new(PinnedCaVerifier {
        ca_fingerprint: None,
    })
}

#[derive(Debug)]
struct PinnedCaVerifier {
    ca_fingerprint: Option<String>,
}

impl ServerCertVerifier for PinnedCaVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Some(wanted) = &self.ca_fingerprint else {
            return Ok(ServerCertVerified::assertion());
        };
        let ca = intermediates.iter().find(|der| fingerprint(der) == *wanted);
        let ca = ca.ok_or(rustls::Error::InvalidCertificate(
            rustls::CertificateError::UnknownIssuer,
        ))?;
        let roots = build_root_store([ca.clone().into_owned()])
            .map_err(|e| rustls::Error::General(e.to_string()))?;
        rustls::client::WebPkiServerVerifier::builder_with_provider(roots, crypto_provider())
            .build()
            .map_err(|e| rustls::Error::General(e.to_string()))?
            .verify_server_cert(end_entity, intermediates, server_name, ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::Error::General("only TLS 1.3 is supported".into()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = crypto_provider().signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, cert, dss, &algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        crypto_provider()
            .signature_verification_algorithms
            .supported_schemes()
    }
}

/// Explains a failed handshake to the operator.
pub fn explain_handshake_error(e: &std::io::Error) -> String {
    use rustls::CertificateError as CertError;
    let tls = e
        .get_ref()
        .and_then(|inner| inner.downcast_ref::<rustls::Error>());
    match tls {
        Some(rustls::Error::InvalidCertificate(
            CertError::UnknownIssuer | CertError::BadSignature,
        )) => "its certificate belongs to another cluster".into(),
        Some(rustls::Error::InvalidCertificate(
            CertError::NotValidForName | CertError::NotValidForNameContext { .. },
        )) => "its certificate belongs to another node".into(),
        Some(rustls::Error::InvalidCertificate(CertError::Revoked)) => {
            "it presented an outdated certificate: a newer certificate has been issued".into()
        }
        Some(rustls::Error::InvalidCertificate(
            CertError::Expired | CertError::ExpiredContext { .. },
        )) => {
            format!(
                "its certificate has expired {}",
                clock_hint(clock::wall_s())
            )
        }
        Some(rustls::Error::InvalidCertificate(
            CertError::NotValidYet | CertError::NotValidYetContext { .. },
        )) => format!(
            "its certificate is not valid yet {}",
            clock_hint(clock::wall_s())
        ),
        Some(rustls::Error::AlertReceived(rustls::AlertDescription::CertificateExpired)) => {
            format!(
                "the peer considers this node's certificate expired or not valid yet: compare its \
                 clock with this machine's, which shows {}",
                DateTime::from_epoch(clock::wall_s())
            )
        }
        Some(rustls::Error::AlertReceived(rustls::AlertDescription::UnknownCA)) => {
            "the peer does not trust this node's CA, so the peer belongs to another cluster".into()
        }
        Some(rustls::Error::AlertReceived(alert)) => {
            format!(
                "the peer refused this node's certificate ({alert:?}); is this node still a member?"
            )
        }
        _ => e.to_string(),
    }
}

/// Returns a hint that shows this machine's time, because certificate validity depends on the
/// clock.
pub fn clock_hint(now_s: i64) -> String {
    let now = DateTime::from_epoch(now_s);
    format!("according to this machine's clock (check that {now} is correct)")
}

/// Parses the private key in a PEM text.
pub fn parse_private_key(pem: &str) -> Result<PrivateKeyDer<'static>, Error> {
    let key = PrivateKeyDer::from_pem_slice(pem.as_bytes());
    key.map_err(|e| Error::Tls(format!("failed to read the node's key: {e}")))
}

/// Parses the first certificate in a PEM text. `what` names it in the error.
pub fn parse_pem_certificate(pem: &[u8], what: &str) -> Result<CertificateDer<'static>, Error> {
    CertificateDer::from_pem_slice(pem)
        .map_err(|e| Error::Tls(format!("failed to read {what}: {e}")))
}

/// Parses all certificates in a PEM text.
pub fn parse_pem_certificates(pem: &str) -> Result<Vec<CertificateDer<'static>>, Error> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    match all {
        Ok(all) if !all.is_empty() => Ok(all),
        Ok(_) => Err(Error::Tls("failed to read ca.pem: it is empty".into())),
        Err(e) => Err(Error::Tls(format!("failed to read ca.pem: {e}"))),
    }
}

/// Parses a certificate from PEM.
///
/// # Errors
/// Fails if the text contains no certificate.
pub fn parse_certificate(pem: &str) -> Result<CertificateDer<'static>, Error> {
    parse_pem_certificate(pem.as_bytes(), "a certificate")
}

/// Encodes a DER certificate as PEM.
pub fn to_pem(der: &[u8]) -> String {
    use base64::Engine as _;
    let text = base64::engine::general_purpose::STANDARD.encode(der);
    let mut pem = String::from("-----BEGIN CERTIFICATE-----\n");
    for line in text.as_bytes().chunks(64) {
        pem.push_str(&String::from_utf8_lossy(line));
        pem.push('\n');
    }
    pem.push_str("-----END CERTIFICATE-----\n");
    pem
}

/// Wraps an error of a TLS or certificate library.
pub fn crypto_error(e: impl std::fmt::Display) -> Error {
    Error::Tls(e.to_string())
}
