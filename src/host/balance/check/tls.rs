//! TLS for health checks. As in keepalived, server certificates are not verified: the check only
//! tests that the service responds, and real servers rarely have a certificate for their own
//! address. A client certificate is presented if configured.

use std::sync::{Arc, LazyLock};

use tokio_rustls::rustls::client::WantsClientCert;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::crypto::{
    CryptoProvider, verify_tls12_signature, verify_tls13_signature,
};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    ClientConfig, ConfigBuilder, DigitallySignedStruct, Error, SignatureScheme,
};

use super::timeout::{CheckError, os_error_text};
use crate::balance::config::{ClientIdentity, TlsOptions};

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
    let provider = crate::crypto::crypto_provider();
    let verifier = Arc::new(AcceptAnyCertificate(Arc::clone(&provider)));
    ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("ring supports TLS 1.2 and 1.3")
        .dangerous()
        .with_custom_certificate_verifier(verifier)
}

/// Accepts any certificate, provided that the server holds its private key.
#[derive(Debug)]
struct AcceptAnyCertificate(Arc<CryptoProvider>);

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
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(
            message,
            cert,
            signature,
            &self.0.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(
            message,
            cert,
            signature,
            &self.0.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
