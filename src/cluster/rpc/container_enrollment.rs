//! Enrollment of a container that the cluster has just started. Each start uses a fresh copy of the
//! image, so the container has neither key nor name, only the authkey (`authkey.rs`) mounted from
//! its host. The container generates a key and listens. The member that hosts the container's
//! remote connection connects to the container as it would to any remote node. The container,
//! however, accepts only this protocol:
//!
//! ```text
//!   member                                        container
//!     │ ── TLS 1.3, its certificate ───────────────► │  is it a member's, from a CA listed in the file?
//!     │ ── one proof per known secret ─────────────► │  does one match the secret in the file?
//!     │ ◄──────────── proof for that secret, CSR ─── │
//!     │ ── name, certificate, CAs ─────────────────► │  stores them and listens as that remote node
//! ```
//!
//! From then on the container is an ordinary remote node: both sides present certificates, and the
//! container's certificate contains its node name.
//!
//! Threat model: a proof is bound to one TLS connection, so it cannot be relayed or replayed.
//! - Impersonating a *member* to a container requires a member certificate. (An operator-supplied
//!   file lists no CA. Anyone who has read it and reaches a container before the cluster does can
//!   then command the container.)
//! - Impersonating a *container* to a member requires having read the file and being reachable
//!   where the cluster expects that container. Root on a host can do this. So can root in another
//!   of the cluster's containers, if it can take over the address. The certificate obtained is
//!   valid only for the name of the impersonated container. Root in a container can change the CIB
//!   through its own connection anyway.
//! - Enrolling as *another remote node* or as a member is impossible. A member enrolls only what
//!   the cluster itself starts: bundle containers and guest nodes. A standalone machine must
//!   present a token that an operator created for it.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rcgen::{CertificateParams, KeyPair};
use rustls::pki_types::ServerName;
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, ServerConfig};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector};
use uuid::Uuid;

use super::authkey::{Authkey, Secret, Side};
use super::remote_enrollment::EnrollmentResponse;
use super::tls::{self, crypto_error};
use super::{Error, KeyAndCsr, Keyring, Paths, RemoteConfig, node, path};
use crate::policy::AUTHKEY;
use crate::process::nss;
use crate::terms::{CrmExit, NodeName};

/// The ALPN protocol for enrollment. A node that is already enrolled uses a different protocol, so
/// it closes a connection that requests this one.
const ALPN_PROTOCOL: &[u8] = b"systole-newcomer";
const TLS_EXPORTER_LABEL: &[u8] = b"EXPORTER-systole-newcomer";
/// Maximum message size in bytes.
const MAX_ENROLLMENT_MESSAGE_BYTES: u32 = 256 << 10;
/// Timeout for the whole exchange.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of concurrent unauthenticated connections. Further ones are closed.
const MAX_CONCURRENT_CONNECTIONS: usize = 16;

/// The member's first message: a proof for each secret that it knows.
#[derive(Debug, Serialize, Deserialize)]
struct MemberProofs {
    proofs: Vec<Vec<u8>>,
}

/// The container's response.
#[derive(Debug, Serialize, Deserialize)]
enum ContainerResponse {
    /// No proof matches the secret in the container's authkey.
    #[serde(rename = "Strange")]
    NoMatch,
    #[serde(rename = "Known")]
    Matched {
        proof: Vec<u8>,
        /// Signing request (DER).
        request: Vec<u8>,
    },
}

/// The member's final message.
#[derive(Serialize, Deserialize)]
struct EnrollmentGrant {
    cluster: Uuid,
    enrolled: EnrollmentResponse,
}

/// The member's parameters for enrolling a container.
pub struct EnrollmentParams {
    /// The expected node name.
    pub name: NodeName,
    /// The cluster's name.
    pub cluster_name: String,
    /// The secrets that the container may have.
    pub secrets: Vec<Secret>,
}

/// Connects to a container, passes its signing request to `sign`, and sends it the resulting
/// certificate. Returns false if no container at the address is waiting for enrollment.
///
/// # Errors
/// Fails if the peer cannot be authenticated or the exchange breaks off.
pub async fn introduce(
    keys: &Keyring,
    (server, port): (&str, u16),
    params: EnrollmentParams,
    sign: impl Fn(&[u8]) -> Result<String, String> + Send,
) -> Result<bool, Error> {
    let host = server.to_owned();
    let found = tokio::task::spawn_blocking(move || nss::addresses(&host)).await;
    let Ok(Ok(addresses)) = found else {
        return Ok(false);
    };
    for address in addresses {
        let address = SocketAddr::new(address, port);
        let enrollment = enroll_container_at(keys, address, &params, &sign);
        match timeout(EXCHANGE_TIMEOUT, enrollment).await {
            Ok(Ok(false)) | Err(_) => {}
            Ok(done) => return done,
        }
    }
    Ok(false)
}

async fn enroll_container_at(
    keys: &Keyring,
    address: SocketAddr,
    params: &EnrollmentParams,
    sign: &(impl Fn(&[u8]) -> Result<String, String> + Send),
) -> Result<bool, Error> {
    let Ok(stream) = TcpStream::connect(address).await else {
        return Ok(false);
    };
    let mut config = ClientConfig::clone(&keys.client());
    config.alpn_protocols = vec![ALPN_PROTOCOL.to_vec()];
    // The container has only a self-signed certificate. It authenticates with the secret instead.
    config
        .dangerous()
        .set_certificate_verifier(tls::accept_any_verifier());
    let placeholder_name = ServerName::try_from("newcomer").map_err(crypto_error)?;
    let tls = TlsConnector::from(Arc::new(config));
    let Ok(mut stream) = tls.connect(placeholder_name, stream).await else {
        return Ok(false);
    };
    let session = stream.get_ref().1;
    if session.alpn_protocol() != Some(ALPN_PROTOCOL) {
        return Ok(false);
    }
    let channel = session.export_keying_material([0; 32], TLS_EXPORTER_LABEL, None);
    let channel: [u8; 32] = channel.map_err(crypto_error)?;
    let proofs = params.secrets.iter();
    let proofs = proofs.map(|it| it.proof(Side::Member, &channel)).collect();
    let name = &params.name;
    let exchange_error = |e: std::io::Error| Error::Unreachable {
        to: format!("container {name}"),
        detail: format!("{address}: {}", tls::explain_handshake_error(&e)),
    };
    write_message(&mut stream, &MemberProofs { proofs })
        .await
        .map_err(exchange_error)?;
    let response: ContainerResponse = read_message(&mut stream).await.map_err(exchange_error)?;
    let verified = match response {
        ContainerResponse::NoMatch => None,
        ContainerResponse::Matched { proof, request } => {
            let mut secrets = params.secrets.iter();
            secrets
                .any(|it| it.verify_proof(Side::Container, &channel, &proof))
                .then_some(request)
        }
    };
    let request = verified.ok_or_else(|| Error::Refused {
        exit: CrmExit::INSUFFICIENT_PRIV,
        message: format!(
            "the container at {address} is not {name}, or its host has a different {AUTHKEY} than \
             this node: copy the same file to all nodes, or remove it from all of them so that the \
             cluster generates one"
        ),
    })?;
    let certificate = sign(&request).map_err(Error::Tls)?;
    let grant = EnrollmentGrant {
        cluster: keys.identity().0,
        enrolled: EnrollmentResponse {
            name: name.clone(),
            cluster_name: params.cluster_name.clone(),
            ca: keys.trusted().into_values().collect(),
            certificate,
        },
    };
    write_message(&mut stream, &grant)
        .await
        .map_err(exchange_error)?;
    let done: bool = read_message(&mut stream).await.map_err(exchange_error)?;
    Ok(done)
}

/// Listens until a member enrolls this container, then stores its identity.
///
/// # Errors
/// Fails if a file cannot be read or written, or no address can be bound.
pub async fn wait_for_enrollment(
    paths: &Paths,
    authkey: &Path,
    addresses: &[SocketAddr],
) -> Result<RemoteConfig, Error> {
    let key = KeyAndCsr::create(None)?;
    let container = Arc::new(EnrollingContainer::from_keys(
        Authkey::read(authkey)?,
        &key,
    )?);
    node::create_data_dir(&paths.data)?;
    let listener = listen(addresses).await?;
    let mut exchanges = JoinSet::new();
    loop {
        let outcome = tokio::select! {
            accepted = listener.accept() => {
                if let Ok((stream, from)) = accepted && exchanges.len() < MAX_CONCURRENT_CONNECTIONS {
                    let container = Arc::clone(&container);
                    exchanges.spawn(async move { (from, timeout(EXCHANGE_TIMEOUT, container.run_exchange(stream)).await) });
                }
                continue;
            }
            Some(outcome) = exchanges.join_next() => outcome,
        };
        let (mut stream, grant) = match outcome {
            Ok((_, Ok(Ok(outcome)))) => outcome,
            // The member first connects as if this container were already enrolled. That attempt
            // fails with an ALPN mismatch, which tells the member to enroll the container.
            Ok((_, Ok(Err(e)))) if is_alpn_mismatch(&e) => continue,
            Ok((from, Ok(Err(e)))) => {
                let error = tls::explain_handshake_error(&e);
                tracing::warn!(peer = %from, %error, "refused a connection from {from}: {error}");
                continue;
            }
            Ok((from, Err(_))) => {
                tracing::warn!(
                    peer = %from,
                    "refused a connection from {from}: handshake timed out"
                );
                continue;
            }
            Err(_) => continue,
        };
        let config = grant.enrolled.save(paths, grant.cluster, &key)?;
        drop(listener);
        // If the member has disconnected, it will reconnect.
        let _ = timeout(EXCHANGE_TIMEOUT, write_message(&mut stream, &true)).await;
        return Ok(config);
    }
}

fn is_alpn_mismatch(e: &std::io::Error) -> bool {
    let inner = e.get_ref().and_then(|e| e.downcast_ref());
    matches!(inner, Some(rustls::Error::NoApplicationProtocol))
}

async fn listen(addresses: &[SocketAddr]) -> Result<TcpListener, Error> {
    let mut failed = Vec::new();
    for address in addresses {
        match TcpListener::bind(address).await {
            Ok(listener) => {
                tracing::info!(
                    "this container has no certificate yet: waiting on {address} for a cluster \
                     member to issue one"
                );
                return Ok(listener);
            }
            Err(e) => failed.push(crate::process::describe_bind_error(*address, &e)),
        }
    }
    Err(Error::Listen {
        whom: "the cluster",
        detail: failed.join("; "),
    })
}

type Stream = tokio_rustls::server::TlsStream<TcpStream>;

/// The state of a container that is waiting for enrollment.
struct EnrollingContainer {
    secret: Secret,
    /// Whether members must present a certificate from a known CA.
    strict: bool,
    request: Vec<u8>,
    tls: TlsAcceptor,
}

impl EnrollingContainer {
    fn from_keys(authkey: Authkey, key: &KeyAndCsr) -> Result<Self, Error> {
        let pair = KeyPair::from_pem(&key.key_pem).map_err(crypto_error)?;
        let own = CertificateParams::default()
            .self_signed(&pair)
            .map_err(crypto_error)?;
        let config = ServerConfig::builder_with_provider(systole_host::crypto::crypto_provider())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(crypto_error)?;
        let authorities = authkey.roots()?;
        let strict = authorities.is_some();
        let config = match authorities {
            Some(all) => {
                let roots = tls::build_root_store(all)?;
                let verifier = WebPkiClientVerifier::builder_with_provider(
                    roots,
                    systole_host::crypto::crypto_provider(),
                );
                config.with_client_cert_verifier(verifier.build().map_err(crypto_error)?)
            }
            None => config.with_no_client_auth(),
        };
        let private = tls::parse_private_key(&key.key_pem)?;
        let mut config = config
            .with_single_cert(vec![own.der().clone()], private)
            .map_err(crypto_error)?;
        config.alpn_protocols = vec![ALPN_PROTOCOL.to_vec()];
        Ok(Self {
            secret: authkey.secret,
            strict,
            request: key.request.clone(),
            tls: TlsAcceptor::from(Arc::new(config)),
        })
    }

    async fn run_exchange(&self, stream: TcpStream) -> std::io::Result<(Stream, EnrollmentGrant)> {
        path::configure_socket(&stream)?;
        let mut stream = self.tls.accept(stream).await?;
        let session = stream.get_ref().1;
        let presented = session.peer_certificates().and_then(<[_]>::first);
        if self.strict
            && presented
                .and_then(|it| tls::certificate_node_id(it))
                .is_none()
        {
            // A valid certificate is not enough: remote nodes have certificates from the same CA.
            return Err(std::io::Error::other(
                "the peer's certificate is not a member certificate",
            ));
        }
        let channel = session.export_keying_material([0; 32], TLS_EXPORTER_LABEL, None);
        let channel: [u8; 32] = channel.map_err(std::io::Error::other)?;
        let member_proofs: MemberProofs = read_message(&mut stream).await?;
        let mut proofs = member_proofs.proofs.iter();
        if !proofs.any(|it| self.secret.verify_proof(Side::Member, &channel, it)) {
            write_message(&mut stream, &ContainerResponse::NoMatch).await?;
            return Err(std::io::Error::other(
                "the peer does not know the secret in the authkey of this container's host",
            ));
        }
        let response = ContainerResponse::Matched {
            proof: self.secret.proof(Side::Container, &channel),
            request: self.request.clone(),
        };
        write_message(&mut stream, &response).await?;
        let grant = read_message(&mut stream).await?;
        Ok((stream, grant))
    }
}

async fn write_message<T: Serialize>(
    stream: &mut (impl AsyncWrite + Unpin),
    message: &T,
) -> std::io::Result<()> {
    let message = serde_json::to_vec(message)?;
    let length = u32::try_from(message.len()).map_err(std::io::Error::other)?;
    stream.write_all(&length.to_be_bytes()).await?;
    stream.write_all(&message).await?;
    stream.flush().await
}

async fn read_message<T: DeserializeOwned>(
    stream: &mut (impl AsyncRead + Unpin),
) -> std::io::Result<T> {
    let length = stream.read_u32().await?;
    if length > MAX_ENROLLMENT_MESSAGE_BYTES {
        return Err(std::io::Error::other("the message exceeds the size limit"));
    }
    let mut message = vec![0; length as usize];
    stream.read_exact(&mut message).await?;
    Ok(serde_json::from_slice(&message)?)
}
