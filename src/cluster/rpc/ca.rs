//! The cluster CA, whose key can issue node certificates, and node keys with their signing
//! requests. `keyring.rs` describes how the files are replaced crash-safely.

use std::path::Path;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DnType, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, PublicKeyData, SanType,
};
use rustls::pki_types::{CertificateDer, CertificateSigningRequestDer};
use uuid::Uuid;

use super::tls::{
    cluster_name, crypto_error, fingerprint, generation_name, node_name, remote_name, to_pem,
};
use super::{Error, node, tls};
use crate::terms::{NodeId, NodeName};

/// File names of the keys of the current signing CA and of the next one.
const CA_KEY_FILE: &str = "ca.key";
const NEXT_CA_KEY_FILE: &str = "ca.next.key";

/// The cluster CA with its private key, which can issue node certificates.
pub struct ClusterCa {
    ca: CertificateDer<'static>,
    key: KeyPair,
}

/// The contents of a node certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CertificateSpec {
    /// The cluster's UUID.
    pub cluster: Uuid,
    /// The node id.
    pub node: NodeId,
    /// The certificate's generation. It increases with each new certificate of a node; certificates
    /// of earlier generations are revoked.
    pub generation: u64,
    /// Expiry in Unix seconds, rounded up to a whole day. `None` means practically no expiry.
    pub until_s: Option<i64>,
}

impl ClusterCa {
    /// Creates a new CA.
    ///
    /// # Errors
    /// Fails if the system random number generator is unavailable.
    pub fn create(cluster: Uuid) -> Result<Self, Error> {
        let key = KeyPair::generate().map_err(crypto_error)?;
        let mut params = CertificateParams::default();
        // Each CA needs a unique name, because certificates identify their issuer by name.
        let number = Uuid::new_v4().simple().to_string();
        let name = format!("systole cluster {cluster} {}", &number[..8]);
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        set_validity(&mut params, None);
        let certificate = params.self_signed(&key).map_err(crypto_error)?;
        let ca = certificate.der().clone();
        Ok(Self { ca, key })
    }

    /// The certificate.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.ca
    }

    /// SHA-256 of the certificate.
    pub fn fingerprint(&self) -> String {
        fingerprint(&self.ca)
    }

    /// Returns the key and certificate as PEM. Must not be logged.
    pub fn to_pem(&self) -> String {
        self.key.serialize_pem() + &to_pem(&self.ca)
    }

    /// Derives a secret for one purpose from the CA key. The derivation is deterministic and
    /// one-way.
    pub(super) fn derive_secret(&self, purpose: &[u8]) -> String {
        let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, &self.key.serialize_der());
        hex::encode(ring::hmac::sign(&key, purpose))
    }

    /// Parses the key and certificate from one PEM text.
    ///
    /// # Errors
    /// Fails if either is missing.
    pub fn from_pem(pem: &str) -> Result<Self, Error> {
        let ca = tls::parse_pem_certificate(pem.as_bytes(), "the CA certificate")?;
        Self::from_parts(ca, KeyPair::from_pem(pem).map_err(crypto_error)?)
    }

    fn from_parts(ca: CertificateDer<'static>, key: KeyPair) -> Result<Self, Error> {
        let key_matches = tls::parse_certificate_fields(&ca)
            .is_some_and(|fields| fields.key == fingerprint(key.der_bytes()));
        match key_matches {
            true => Ok(Self { ca, key }),
            false => Err(Error::Tls(
                "the CA key does not match its certificate".into(),
            )),
        }
    }

    /// Loads the CAs whose keys are in this directory, the signing CA first. Empty on a witness.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn all(dir: &Path) -> Result<Vec<Self>, Error> {
        let mut all = Vec::new();
        for name in [CA_KEY_FILE, NEXT_CA_KEY_FILE] {
            let path = dir.join(name);
            if !path.exists() {
                continue;
            }
            let text = node::read_text_file(&path)?;
            if text.contains("BEGIN CERTIFICATE") {
                all.push(Self::from_pem(&text)?);
                continue;
            }
            // Legacy format written by `init` and `join`: the file holds only the key, and the
            // certificate is one of the trusted CAs in `ca.pem`.
            for ca in tls::parse_pem_certificates(&node::read_text_file(&dir.join("ca.pem"))?)? {
                let key = KeyPair::from_pem(&text).map_err(crypto_error)?;
                all.extend(Self::from_parts(ca, key).ok());
            }
        }
        Ok(all)
    }

    /// Stores this CA as the next signing CA.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn store_as_next(&self, dir: &Path) -> Result<(), Error> {
        node::write_private_file(&dir.join(NEXT_CA_KEY_FILE), &self.to_pem())
    }

    /// Stores this CA as the signing CA.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub(super) fn save(&self, dir: &Path) -> Result<(), Error> {
        node::write_private_file(&dir.join(CA_KEY_FILE), &self.to_pem())
    }

    /// Replaces the old CA's key with the new CA's key once the new CA is the only trusted one. The
    /// new key is written to `CA_KEY_FILE` before `NEXT_CA_KEY_FILE` is deleted, so that a crash
    /// leaves at least one copy.
    ///
    /// # Errors
    /// Fails if a file cannot be read or written.
    pub fn retire_previous(dir: &Path, trusted: &str) -> Result<(), Error> {
        let next = dir.join(NEXT_CA_KEY_FILE);
        if !next.exists() {
            return Ok(());
        }
        let authority = Self::from_pem(&node::read_text_file(&next)?)?;
        if authority.fingerprint() == trusted {
            authority.save(dir)?;
            std::fs::remove_file(&next).map_err(|e| node::file_error("remove", &next, &e))?;
        }
        Ok(())
    }

    /// Issues a node certificate. Only the public key is taken from the signing request.
    ///
    /// # Errors
    /// Fails if the request does not prove possession of the private key.
    pub fn sign(
        &self,
        request: &[u8],
        spec: CertificateSpec,
    ) -> Result<CertificateDer<'static>, Error> {
        let names = [
            node_name(spec.cluster, spec.node),
            cluster_name(spec.cluster),
            generation_name(spec.cluster, spec.generation),
        ];
        let common = format!("node {}", spec.node);
        self.sign_names(request, common, &names, spec.until_s)
    }

    /// Issues a certificate for a remote node.
    ///
    /// # Errors
    /// As for [`Self::sign`].
    pub fn sign_remote(
        &self,
        request: &[u8],
        cluster: Uuid,
        name: &NodeName,
        until_s: Option<i64>,
    ) -> Result<CertificateDer<'static>, Error> {
        let names = [remote_name(cluster, name)];
        self.sign_names(request, format!("remote node {name}"), &names, until_s)
    }

    fn sign_names(
        &self,
        request: &[u8],
        mut common: String,
        names: &[String],
        until_s: Option<i64>,
    ) -> Result<CertificateDer<'static>, Error> {
        let der = CertificateSigningRequestDer::from(request.to_vec());
        let mut request = CertificateSigningRequestParams::from_der(&der).map_err(crypto_error)?;
        let mut params = CertificateParams::default();
        // The common name is limited to 64 characters. It is informational only.
        common.truncate(64);
        params.distinguished_name.push(DnType::CommonName, common);
        for name in names {
            let name = name.as_str().try_into().map_err(crypto_error)?;
            params.subject_alt_names.push(SanType::DnsName(name));
        }
        set_validity(&mut params, until_s);
        request.params = params;
        let issuer = Issuer::from_ca_cert_der(&self.ca, &self.key).map_err(crypto_error)?;
        Ok(request
            .signed_by(&issuer)
            .map_err(crypto_error)?
            .der()
            .clone())
    }
}

/// A node's new key and its certificate signing request.
pub struct KeyAndCsr {
    /// The key, as PEM.
    pub(super) key_pem: String,
    /// The request (DER).
    pub request: Vec<u8>,
}

impl KeyAndCsr {
    /// Generates a key, or reuses the one from an earlier attempt.
    ///
    /// # Errors
    /// Fails if the system random number generator is unavailable, or the old key cannot be parsed.
    pub fn create(old: Option<&str>) -> Result<Self, Error> {
        let key = match old {
            Some(pem) => KeyPair::from_pem(pem),
            None => KeyPair::generate(),
        };
        let key = key.map_err(crypto_error)?;
        let request = CertificateParams::default()
            .serialize_request(&key)
            .map_err(crypto_error)?;
        Ok(Self {
            key_pem: key.serialize_pem(),
            request: request.der().to_vec(),
        })
    }
}

/// Returns the SHA-256 of the public key in a signing request.
///
/// # Errors
/// Fails if the request is invalid.
pub(super) fn csr_key_fingerprint(request: &[u8]) -> Result<String, Error> {
    let der = CertificateSigningRequestDer::from(request.to_vec());
    let request = CertificateSigningRequestParams::from_der(&der).map_err(crypto_error)?;
    Ok(fingerprint(request.public_key.der_bytes()))
}

/// Sets the validity period. The period starts in the past, so that a node with a slow clock can
/// connect. It ends at a day boundary.
fn set_validity(params: &mut CertificateParams, until_s: Option<i64>) {
    params.not_before = rcgen::date_time_ymd(2000, 1, 1);
    let day = until_s
        .and_then(|at| jiff::Timestamp::from_second(at + 86_399).ok())
        .map(|at| at.to_zoned_datetime(jiff::tz::TimeZone::UTC).date())
        .filter(|day| day.year() < 2120);
    let date = |day: jiff::civil::Date| {
        let number = |it: i8| u8::try_from(it).unwrap_or(1);
        rcgen::date_time_ymd(day.year().into(), number(day.month()), number(day.day()))
    };
    params.not_after = day.map_or_else(|| rcgen::date_time_ymd(2120, 1, 1), date);
}
