//! The web UI's TLS certificate, issued by a dedicated web CA. Certificates from the web CA cannot
//! authenticate a cluster member. It is therefore safe for browsers to trust the web CA, and for
//! the web server process to hold the certificate's key.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, NameConstraints, SanType,
};
use rustls::pki_types::CertificateDer;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::BearerSecret;
use crate::rpc::node::{self, Settings};
use crate::rpc::tls::{self, crypto_error};
use crate::rpc::{Error, NodeConfig, Paths, parse_address};

/// The default port of the web UI.
pub const WEB_PORT: u16 = 7630;
/// Validity of a new certificate in days. Browsers reject more than 825 days.
const VALIDITY_DAYS: i64 = 365;
const SECONDS_PER_DAY: i64 = 86_400;

/// Settings for remote access to the web UI. Remote access is disabled unless `from` or `listen` is
/// set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct WebSettings {
    /// Networks that may connect; all if unset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<Vec<String>>,
    /// `ADDRESS[:PORT]`; port 7630 on all addresses if unset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub listen: Option<String>,
    /// Additional host names and addresses under which clients reach this node.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
    /// A custom certificate, including intermediate certificates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<PathBuf>,
    /// The custom certificate's key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<PathBuf>,
    /// Other clusters to show in this node's web UI.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub clusters: Vec<LinkedCluster>,
}

/// Another cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct LinkedCluster {
    /// The display name.
    pub name: String,
    /// `HOST[:PORT]` of the web UI on some of its nodes.
    pub addresses: Vec<String>,
    /// A file that holds a read-scope token for the linked cluster and the CA certificate of its
    /// web UI.
    pub token_file: PathBuf,
}

impl WebSettings {
    /// Loads the current settings. The web server process may not have access to the node's data
    /// directory.
    ///
    /// # Errors
    /// Names the file and line of an invalid setting.
    pub fn load(paths: &Paths) -> Result<Self, Error> {
        let found = match paths.settings() {
            Some(_) => Settings::load(paths)?.web,
            None => NodeConfig::load_stored(paths)?.web,
        };
        Ok(found.unwrap_or_default())
    }

    /// Loads the settings on a machine outside any cluster, from the default file or the given data
    /// directory.
    ///
    /// # Errors
    /// Names the file and line of an invalid setting.
    pub fn load_standalone(paths: &Paths) -> Result<Self, Error> {
        let file = paths.settings();
        let file = file.unwrap_or_else(|| paths.data.join("systole.toml"));
        let found: Settings = match file.exists() {
            true => node::load_toml(&file)?,
            false => Settings::default(),
        };
        Ok(found.web.unwrap_or_default())
    }

    /// Whether remote access is enabled.
    pub fn is_remote_access_enabled(&self) -> bool {
        self.from.is_some() || self.listen.is_some()
    }

    /// Returns the listen address, or `None` for all addresses.
    ///
    /// # Errors
    /// Fails if the address is invalid.
    pub fn address(&self) -> Result<Option<SocketAddr>, Error> {
        let listen = self.listen.as_deref();
        listen.map(|text| parse_address(text, WEB_PORT)).transpose()
    }

    /// Returns the URL of the web UI for a browser on another machine.
    ///
    /// # Errors
    /// As for [`Self::address`].
    pub fn url(&self, own: Option<IpAddr>) -> Result<String, Error> {
        let listen = self.address()?;
        let port = listen.map_or(WEB_PORT, |it| it.port());
        let listens = listen.map(|it| it.ip()).filter(|ip| !ip.is_unspecified());
        let host = match self.names.iter().find(|name| !name.starts_with('*')) {
            Some(name) => name.parse().map_or_else(|_| name.clone(), format_url_host),
            None => listens
                .or(own)
                .map_or_else(|| "localhost".to_owned(), format_url_host),
        };
        Ok(format!("https://{host}:{port}"))
    }
}

fn format_url_host(ip: IpAddr) -> String {
    match ip {
        IpAddr::V4(ip) => ip.to_string(),
        IpAddr::V6(ip) => format!("[{ip}]"),
    }
}

/// The web UI's certificate chain and key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WebCertificate {
    /// The certificate chain, as PEM.
    pub chain: String,
    /// The key, as PEM.
    pub key: BearerSecret,
}

impl WebCertificate {
    /// Returns the SHA-256 of the certificate, as browsers show it.
    ///
    /// # Errors
    /// Fails if the chain has no certificate.
    pub fn fingerprint(&self) -> Result<String, Error> {
        let digest = tls::fingerprint(&self.certificate()?).to_uppercase();
        let pairs: Vec<&str> = (0..digest.len())
            .step_by(2)
            .map(|at| &digest[at..at + 2])
            .collect();
        Ok(pairs.join(":"))
    }

    /// Returns the leaf certificate.
    ///
    /// # Errors
    /// Fails if the chain has no certificate.
    pub fn certificate(&self) -> Result<CertificateDer<'static>, Error> {
        tls::parse_pem_certificate(self.chain.as_bytes(), "the web UI certificate")
    }

    /// Whether the certificate needs no renewal: it is signed by this CA, has exactly these names,
    /// and more than a third of its validity remains.
    pub fn is_up_to_date(&self, authority: &WebCa, names: &BTreeSet<String>, now_s: i64) -> bool {
        let Ok(certificate) = self.certificate() else {
            return false;
        };
        let until_s =
            tls::parse_certificate_fields(&certificate).map_or(0, |fields| fields.until_s);
        let has = names_in(&certificate).into_iter().collect::<BTreeSet<_>>();
        has == *names
            && self.chain.ends_with(&authority.certificate_pem())
            && until_s - now_s > VALIDITY_DAYS * SECONDS_PER_DAY / 3
    }
}

/// The web CA, which signs web UI certificates on any member.
pub struct WebCa {
    ca: CertificateDer<'static>,
    key: KeyPair,
}

impl WebCa {
    /// Creates a new web CA.
    ///
    /// # Errors
    /// Fails if the system random number generator is unavailable.
    pub fn create(cluster: &str) -> Result<Self, Error> {
        let key = KeyPair::generate().map_err(crypto_error)?;
        let number = Uuid::new_v4().simple().to_string();
        let cluster: String = cluster
            .chars()
            .filter(|c| !c.is_control())
            .take(30)
            .collect();
        let name = format!("Systole page of {cluster} {}", &number[..8]);
        let certificate = ca_params(&name).self_signed(&key).map_err(crypto_error)?;
        let ca = certificate.der().clone();
        Ok(Self { ca, key })
    }

    /// Returns the key and certificate as PEM. Must not be logged.
    pub fn to_pem(&self) -> String {
        self.key.serialize_pem() + &self.certificate_pem()
    }

    /// Returns the CA certificate for browsers and API clients to trust.
    pub fn certificate_pem(&self) -> String {
        tls::to_pem(&self.ca)
    }

    /// Returns a form of the CA certificate that is valid only for these host names and for others
    /// in their domains, so that a browser which imports it trusts the cluster for no further site.
    ///
    /// # Errors
    /// Fails if the CA certificate is invalid.
    pub fn constrained_pem<'a>(
        &self,
        names: impl IntoIterator<Item = &'a str>,
    ) -> Result<String, Error> {
        let invalid = || Error::Tls("the web CA has no name".into());
        let (_, parsed) = x509_parser::parse_x509_certificate(&self.ca).map_err(|_| invalid())?;
        let subject = parsed.subject().iter_common_name().next();
        let mut params = ca_params(
            subject
                .and_then(|it| it.as_str().ok())
                .ok_or_else(invalid)?,
        );
        let hosts = names.into_iter().filter(|it| it.parse::<IpAddr>().is_err());
        let domains: BTreeSet<String> = hosts.map(|it| domain_of(it).to_lowercase()).collect();
        params.name_constraints = Some(NameConstraints {
            permitted_subtrees: domains.into_iter().map(GeneralSubtree::DnsName).collect(),
            excluded_subtrees: Vec::new(),
        });
        let certificate = params.self_signed(&self.key).map_err(crypto_error)?;
        Ok(tls::to_pem(certificate.der()))
    }

    /// Parses the key and certificate from one PEM text.
    ///
    /// # Errors
    /// Fails if either is missing.
    pub fn from_pem(pem: &str) -> Result<Self, Error> {
        Ok(Self {
            ca: tls::parse_pem_certificate(pem.as_bytes(), "the web CA")?,
            key: KeyPair::from_pem(pem).map_err(crypto_error)?,
        })
    }

    /// Issues a certificate with a new key for these names and addresses.
    ///
    /// # Errors
    /// Fails if a name is not valid in a certificate.
    pub fn issue(&self, names: &BTreeSet<String>, now_s: i64) -> Result<WebCertificate, Error> {
        let key = KeyPair::generate().map_err(crypto_error)?;
        let mut params = CertificateParams::default();
        let first = names.first().map_or("systole", String::as_str);
        let common: String = first.chars().take(64).collect();
        params.distinguished_name.push(DnType::CommonName, common);
        for name in names {
            params.subject_alt_names.push(match name.parse::<IpAddr>() {
                Ok(ip) => SanType::IpAddress(ip),
                Err(_) => SanType::DnsName(name.as_str().try_into().map_err(|_| {
                    Error::Tls(format!(
                        "`{name}` is not valid in a certificate: use the name as it appears in DNS"
                    ))
                })?),
            });
        }
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        params.use_authority_key_identifier_extension = true;
        // Tolerate clocks that are up to a day behind.
        let (year, month, day) = date(now_s - SECONDS_PER_DAY);
        params.not_before = rcgen::date_time_ymd(year, month, day);
        let (year, month, day) = date(now_s + VALIDITY_DAYS * SECONDS_PER_DAY);
        params.not_after = rcgen::date_time_ymd(year, month, day);
        let issuer = Issuer::from_ca_cert_der(&self.ca, &self.key).map_err(crypto_error)?;
        let certificate = params.signed_by(&key, &issuer).map_err(crypto_error)?;
        Ok(WebCertificate {
            chain: tls::to_pem(certificate.der()) + &self.certificate_pem(),
            key: BearerSecret(key.serialize_pem()),
        })
    }
}

fn ca_params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params.not_before = rcgen::date_time_ymd(2020, 1, 1);
    params.not_after = rcgen::date_time_ymd(2120, 1, 1);
    params
}

/// Returns the name without its first label, unless that would leave only a top-level domain.
fn domain_of(host: &str) -> &str {
    match host.split_once('.') {
        Some((first, rest)) if first == "*" || rest.contains('.') => rest,
        _ => host,
    }
}

fn date(at_s: i64) -> (i32, u8, u8) {
    let at = jiff::Timestamp::from_second(at_s).unwrap_or_default();
    let date = at.to_zoned_datetime(jiff::tz::TimeZone::UTC).date();
    let number = |it: i8| u8::try_from(it).unwrap_or(1);
    (date.year().into(), number(date.month()), number(date.day()))
}

/// Returns a certificate's subject alternative names and addresses.
pub fn names_in(certificate: &[u8]) -> Vec<String> {
    use x509_parser::extensions::GeneralName;
    let Ok((_, parsed)) = x509_parser::parse_x509_certificate(certificate) else {
        return Vec::new();
    };
    let Ok(Some(names)) = parsed.subject_alternative_name() else {
        return Vec::new();
    };
    let text = |name: &GeneralName<'_>| match name {
        GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
        GeneralName::IPAddress(bytes) => match bytes.len() {
            4 => <[u8; 4]>::try_from(*bytes)
                .ok()
                .map(|ip| IpAddr::from(ip).to_string()),
            _ => <[u8; 16]>::try_from(*bytes)
                .ok()
                .map(|ip| IpAddr::from(ip).to_string()),
        },
        _ => None,
    };
    names.value.general_names.iter().filter_map(text).collect()
}

/// Whether one of the names matches the host, which must have no port or brackets.
pub fn matches_host(names: &[String], host: &str) -> bool {
    if let Ok(ip) = host.parse::<IpAddr>() {
        let same = |name: &String| name.parse() == Ok(ip);
        return names.iter().any(same);
    }
    let host = host.strip_suffix('.').unwrap_or(host);
    names.iter().any(|name| match name.strip_prefix("*.") {
        // A wildcard matches exactly one label.
        Some(rest) => host
            .split_once('.')
            .is_some_and(|(first, of)| !first.is_empty() && of.eq_ignore_ascii_case(rest)),
        None => name.eq_ignore_ascii_case(host),
    })
}

/// Reads the custom certificate and key. Only the daemon can do this, because the key file is
/// readable only by root.
///
/// # Errors
/// Fails if a setting or file is missing.
pub fn load_custom_certificate(settings: &WebSettings) -> Result<Option<WebCertificate>, Error> {
    let (certificate, key) = match (&settings.certificate, &settings.key) {
        (None, None) => return Ok(None),
        (Some(certificate), Some(key)) => (certificate, key),
        (certificate, _) => {
            let missing = if certificate.is_some() {
                "key"
            } else {
                "certificate"
            };
            return Err(Error::Tls(format!(
                "[web] requires both `certificate` and `key`: the {missing} is missing"
            )));
        }
    };
    Ok(Some(WebCertificate {
        chain: node::read_text_file(certificate)?,
        key: BearerSecret(node::read_text_file(key)?),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(all: &[&str]) -> BTreeSet<String> {
        all.iter().map(|&name| name.to_owned()).collect()
    }

    #[test]
    fn certificate_is_renewed_when_old_or_names_change() {
        let authority = WebCa::create("shop").expect("created");
        let (own, now_s) = (names(&["host1", "192.0.2.11", "fd00::1"]), 1_800_000_000);
        let issued = authority.issue(&own, now_s).expect("signed");
        assert!(issued.is_up_to_date(&authority, &own, now_s));
        assert!(!issued.is_up_to_date(&authority, &own, now_s + 300 * SECONDS_PER_DAY));
        assert!(!issued.is_up_to_date(&authority, &names(&["host1"]), now_s));
        let read = WebCa::from_pem(&authority.to_pem()).expect("readable");
        assert!(issued.is_up_to_date(&read, &own, now_s));
        let other = WebCa::create("shop").expect("created");
        assert!(!issued.is_up_to_date(&other, &own, now_s));
        assert_eq!(issued.fingerprint().expect("there is one").len(), 95);
        assert!(!format!("{issued:?}").contains("PRIVATE"));
    }

    #[test]
    fn constrained_ca_vouches_only_for_the_clusters_names() {
        use rustls::client::{WebPkiServerVerifier, danger::ServerCertVerifier as _};
        let authority = WebCa::create("shop").expect("created");
        let pem = authority.constrained_pem(["host1", "ha1.example.org", "192.0.2.11"]);
        let mut roots = rustls::RootCertStore::empty();
        let root = tls::parse_pem_certificate(pem.unwrap().as_bytes(), "the CA");
        roots.add(root.unwrap()).unwrap();
        let provider = systole_host::crypto::crypto_provider();
        let verifier = WebPkiServerVerifier::builder_with_provider(roots.into(), provider);
        let verifier = verifier.build().unwrap();
        let is_trusted = |host: &str| {
            let leaf = authority.issue(&names(&[host]), 1_800_000_000).unwrap();
            let now = std::time::Duration::from_secs(1_800_000_000);
            let verified = verifier.verify_server_cert(
                &leaf.certificate().unwrap(),
                std::slice::from_ref(&authority.ca),
                &host.try_into().unwrap(),
                &[],
                rustls::pki_types::UnixTime::since_unix_epoch(now),
            );
            verified.is_ok()
        };
        for own in ["host1", "ha2.example.org", "192.0.2.12"] {
            assert!(is_trusted(own), "{own}");
        }
        assert!(!is_trusted("bank.example.com"));
    }

    #[test]
    fn web_certificate_is_not_a_node_certificate() {
        let authority = WebCa::create("shop").expect("created");
        let issued = authority.issue(&names(&["host1"]), 0).expect("signed");
        let fields = tls::parse_certificate_fields(&issued.certificate().expect("there is one"));
        assert_eq!(fields.and_then(|it| it.node), None);
    }

    #[test]
    fn host_matches_only_listed_names() {
        let all = ["host1", "*.example.org", "192.0.2.11", "fd00::1"].map(str::to_owned);
        for own in [
            "host1",
            "HOST1.",
            "a.example.org",
            "192.0.2.11",
            "fd00:0::1",
        ] {
            assert!(matches_host(&all, own), "{own}");
        }
        for other in [
            "",
            "host2",
            "example.org",
            "a.b.example.org",
            ".example.org",
            "192.0.2.12",
            "evil.example",
        ] {
            assert!(!matches_host(&all, other), "{other}");
        }
    }

    #[test]
    fn url_follows_the_settings() {
        let settings = |text: &str| toml::from_str::<WebSettings>(text).expect("settings");
        let own = Some("192.0.2.11".parse().expect("an address"));
        for (text, url) in [
            ("from = ['192.0.2.0/24']", "https://192.0.2.11:7630"),
            ("listen = '[fd00::1]:443'", "https://[fd00::1]:443"),
            ("listen = '0.0.0.0:443'", "https://192.0.2.11:443"),
            (
                "listen = '192.0.2.12'\nnames = ['ha.example.org']",
                "https://ha.example.org:7630",
            ),
        ] {
            let settings = settings(text);
            assert!(settings.is_remote_access_enabled(), "{text}");
            assert_eq!(settings.url(own).expect("an address"), url);
        }
        assert!(!settings("names = ['ha.example.org']").is_remote_access_enabled());
    }
}
