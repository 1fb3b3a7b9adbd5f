//! TLS for health checks. As in keepalived, server certificates are not verified: the check only
//! tests that the service responds, and real servers rarely have a certificate for their own
//! address. A client certificate is presented if configured.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};

use tokio::process::Child;
use tokio_rustls::rustls::client::WantsClientCert;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    AlertDescription, ClientConfig, ConfigBuilder, DigitallySignedStruct, Error, SignatureScheme,
};

use super::timeout::{CheckError, os_error_text};
use crate::balance::config::{CheckTarget, ClientIdentity, TlsOptions};
use crate::process::{self, Pipes};

/// Builds the TLS client configuration. Files are read each time, so a renewed certificate applies
/// immediately.
pub(super) async fn build_client_config(tls: &TlsOptions) -> Result<Arc<ClientConfig>, CheckError> {
    let Some(ClientIdentity { certificate, key }) = &tls.identity else {
        return Ok(Arc::clone(&ANONYMOUS_CONFIG));
    };
    let chain = read(certificate).await?;
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&chain).collect();
    let chain = chain.ok().filter(|chain| !chain.is_empty());
    let chain = chain.ok_or_else(|| format!("{certificate} contains no PEM certificate"))?;
    let secret = PrivateKeyDer::from_pem_slice(&read(key).await?).map_err(|_| {
        format!(
            "{key} contains no unencrypted private key; create one with: openssl pkey -in {key} \
             -out NEW"
        )
    })?;
    let config = builder().with_client_auth_cert(chain, secret);
    let config = config.map_err(|error| format!("{certificate} and {key}: {error}"))?;
    Ok(Arc::new(config))
}

async fn read(path: &str) -> Result<Vec<u8>, CheckError> {
    let read = tokio::fs::read(path).await;
    read.map_err(|error| format!("{path}: {}", os_error_text(&error)))
}

static ANONYMOUS_CONFIG: LazyLock<Arc<ClientConfig>> =
    LazyLock::new(|| Arc::new(builder().with_no_client_auth()));

fn builder() -> ConfigBuilder<ClientConfig, WantsClientCert> {
    ClientConfig::builder_with_provider(crate::crypto::crypto_provider())
        .with_safe_default_protocol_versions()
        .expect("ring supports TLS 1.2 and 1.3")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AcceptAnyCertificate))
}

/// Accepts any certificate and any signature. A signature by an unverified key proves nothing, and
/// checking it would reject X.509 version 1 and the keys that `ring` lacks.
#[derive(Debug)]
struct AcceptAnyCertificate;

impl ServerCertVerifier for AcceptAnyCertificate {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = crate::crypto::crypto_provider()
            .signature_verification_algorithms
            .supported_schemes();
        schemes.extend([
            SignatureScheme::ECDSA_NISTP521_SHA512,
            SignatureScheme::ED448,
        ]);
        schemes
    }
}

/// Whether a handshake has failed because the server has none of our versions, ciphers or curves.
pub(super) fn is_incompatible(error: &io::Error) -> bool {
    use AlertDescription::{HandshakeFailure, InsufficientSecurity, ProtocolVersion};
    matches!(
        error.get_ref().and_then(|it| it.downcast_ref()),
        Some(
            Error::AlertReceived(HandshakeFailure | InsufficientSecurity | ProtocolVersion)
                | Error::PeerIncompatible(_)
        )
    )
}

/// Connects through the host's `openssl`, which has what rustls leaves out, such as CBC and the RSA
/// key exchange. The connection ends with the child.
pub(super) fn connect_with_openssl(
    target: &CheckTarget,
    tls: &TlsOptions,
    name: Option<&str>,
) -> Result<(Child, Pipes), CheckError> {
    if target.interface.is_some() || target.mark.is_some() {
        return Err("openssl cannot be tried with bind_if or fwmark".into());
    }
    let to = target.address.to_string();
    let from = target
        .from
        .map(|it| SocketAddr::new(it, target.from_port).to_string());
    let mut args = vec!["s_client", "-quiet", "-connect", &to];
    args.extend(name.map_or(vec!["-noservername"], |it| vec!["-servername", it]));
    args.extend(from.iter().flat_map(|it| ["-bind", it]));
    args.extend(
        tls.identity
            .iter()
            .flat_map(|it| ["-cert", &it.certificate, "-key", &it.key]),
    );
    process::open_pipes("openssl", &args).map_err(|error| {
        format!(
            "failed to run openssl for older ciphers: {}",
            os_error_text(&error)
        )
    })
}
