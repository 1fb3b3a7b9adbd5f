//! Authentication by a reverse proxy. The proxy authenticates users, and passes each user's name
//! together with a shared secret. Only the daemon reads that secret's file.

use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::BearerSecret;
use crate::process::nss;
use crate::rpc::node::{self, Settings};
use crate::rpc::{Caller, Error, Paths, tls};

/// Minimum length of the shared secret. Guesses are not rate-limited, because that would let one
/// client of the proxy lock out all others.
const MIN_SECRET_LENGTH: usize = 32;
/// Maximum length of a user name.
const MAX_USER_LENGTH: usize = 256;
/// The UID recorded for a user without an account on this node: that of `nobody`.
#[doc(hidden)]
pub const UNMAPPED_UID: u32 = 65_534;

/// The table `[web-proxy]` of the settings file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ProxySettings {
    /// The networks from which the proxy connects.
    pub from: Vec<String>,
    /// The file with the secret that the proxy presents.
    pub secret_file: PathBuf,
}

impl ProxySettings {
    /// Returns the file that holds these settings.
    pub fn file(paths: &Paths) -> PathBuf {
        let in_data_dir = || paths.data.join("systole.toml");
        paths.settings().unwrap_or_else(in_data_dir)
    }

    /// Loads the current settings. Returns `None` if no proxy is trusted, which is the default.
    ///
    /// # Errors
    /// Names the file and line of an invalid setting.
    pub fn load(paths: &Paths) -> Result<Option<Self>, Error> {
        let file = Self::file(paths);
        match file.exists() {
            true => Ok(node::load_toml::<Settings>(&file)?.web_proxy),
            false => Ok(None),
        }
    }

    /// Returns whether `presented` is the proxy's secret.
    ///
    /// # Errors
    /// Fails if the file is unreadable, is open to all users, or holds too short a secret.
    pub fn is_secret(&self, presented: &BearerSecret) -> Result<bool, Error> {
        let unusable = |detail: String| Error::Config {
            path: self.secret_file.display().to_string(),
            detail,
        };
        let secret = node::read_text_file(&self.secret_file)?;
        let metadata = std::fs::metadata(&self.secret_file).map_err(|e| unusable(e.to_string()))?;
        if metadata.permissions().mode() & 0o007 != 0 {
            let detail = "all users can access the proxy's secret: replace it, and run `chmod 600` \
                 on the file";
            return Err(unusable(detail.to_owned()));
        }
        let secret = secret.trim();
        if secret.len() < MIN_SECRET_LENGTH {
            return Err(unusable(format!(
                "the proxy's secret is shorter than {MIN_SECRET_LENGTH} characters: create one \
                 with `openssl rand -hex 32`"
            )));
        }
        // Compare digests, so that the time taken reveals nothing about the secret.
        Ok(tls::fingerprint(secret.as_bytes()) == tls::fingerprint(presented.0.as_bytes()))
    }
}

/// Returns the user with the name that the proxy passed. If this node has an account of that name,
/// the user has its groups. May block on a directory server.
///
/// # Errors
/// Rejects a malformed name, and the users to whom ACLs do not apply.
pub fn proxy_user(name: &str, admin_group: &str) -> Result<Caller, String> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-@+\\".contains(c);
    let is_valid = (1..=MAX_USER_LENGTH).contains(&name.len())
        && name.chars().all(is_allowed)
        && !name.starts_with('-');
    if !is_valid {
        return Err(format!(
            "the proxy passed the invalid user name {name:?}: use up to {MAX_USER_LENGTH} ASCII \
             letters, digits and the characters . _ - @ + \\"
        ));
    }
    // The lookup also matches UIDs, but the name `0` must not select root.
    let account = nss::User::find(name).filter(|account| account.name == name);
    let caller = match account {
        Some(account) => Caller::lookup(account.uid, None, admin_group),
        None => Caller {
            uid: UNMAPPED_UID,
            user: name.to_owned(),
            groups: Vec::new(),
            admin: false,
            own: false,
        },
    };
    match caller.is_trusted() {
        true => Err(format!(
            "user `{name}` cannot log in through the proxy, because ACLs do not apply to this \
             user: use a personal account, or a login link from `systole token --web`"
        )),
        false => Ok(caller),
    }
}
