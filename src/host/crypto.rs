//! The cryptography of TLS connections.

use std::sync::Arc;

use tokio_rustls::rustls::crypto::{CryptoProvider, ring};

/// Returns the cryptography that all connections use.
#[expect(
    deprecated,
    reason = "ring lacks post-quantum key exchange, but also signs certificates and encrypts backups"
)]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}
