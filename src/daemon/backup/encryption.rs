//! Encryption of a backup with a passphrase: PBKDF2-HMAC-SHA256 and ChaCha20-Poly1305. The result is
//! a random salt followed by the ciphertext.

use std::io::IsTerminal as _;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

use clap::Args;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use ring::pbkdf2;
use systole_admin::decode::decode_plain;

use super::io_failure;
use crate::outcome::{Failure, admin_failure};
use crate::terms::CrmExit;

const SALT_BYTES: usize = 16;
const ITERATIONS: NonZeroU32 = NonZeroU32::new(600_000).expect("it is not zero");

/// Where a backup's passphrase comes from.
#[derive(Debug, Args)]
pub(crate) struct PassphraseSource {
    /// Read the backup's passphrase from the first line of this file, instead of asking at a terminal
    #[arg(long, value_name = "FILE")]
    passphrase_file: Option<PathBuf>,
}

impl PassphraseSource {
    /// Returns the passphrase for a new backup; `None` if it is to be written in clear text.
    pub(super) fn for_writing(&self) -> Result<Option<Passphrase>, Failure> {
        if let Some(file) = &self.passphrase_file {
            return read_file(file).map(Some);
        }
        let Some(first) = ask("Passphrase for the backup (empty for no encryption): ")? else {
            return Ok(None);
        };
        match ask("Repeat it: ")? {
            Some(second) if second == first => Ok(Some(first)),
            _ => Err((CrmExit::USAGE, "the passphrases differ".into())),
        }
    }

    pub(super) fn for_reading(&self) -> Result<Passphrase, Failure> {
        if let Some(file) = &self.passphrase_file {
            return read_file(file);
        }
        let missing = "the backup is encrypted: enter its passphrase, or use --passphrase-file";
        ask("Passphrase of the backup: ")?.ok_or((CrmExit::USAGE, missing.into()))
    }
}

fn read_file(file: &Path) -> Result<Passphrase, Failure> {
    let bytes = std::fs::read(file).map_err(|e| io_failure("read", file, e))?;
    let text = decode_plain(&file.display().to_string(), &bytes).map_err(admin_failure)?;
    match text.lines().next().filter(|it| !it.is_empty()) {
        Some(line) => Ok(Passphrase(line.into())),
        None => Err((
            CrmExit::DATA,
            format!("the first line of {} is empty", file.display()),
        )),
    }
}

/// Returns `None` without a terminal, and for an empty answer.
fn ask(prompt: &str) -> Result<Option<Passphrase>, Failure> {
    if !std::io::stdin().is_terminal() {
        return Ok(None);
    }
    let answer = rpassword::prompt_password(prompt)
        .map_err(|e| (CrmExit::IO, format!("failed to read the passphrase: {e}")))?;
    Ok((!answer.is_empty()).then_some(Passphrase(answer)))
}

/// Has no `Debug`, so that it cannot be logged.
#[derive(PartialEq)]
pub(super) struct Passphrase(String);

impl Passphrase {
    pub(super) fn encrypt(&self, mut data: Vec<u8>) -> Vec<u8> {
        let salt: [u8; SALT_BYTES] = rand::random();
        let (key, nonce) = self.key(&salt);
        key.seal_in_place_append_tag(nonce, Aad::empty(), &mut data)
            .expect("a backup is far below the cipher's limit");
        [&salt, data.as_slice()].concat()
    }

    /// Returns `None` if the passphrase is wrong.
    pub(super) fn decrypt(&self, data: &[u8]) -> Option<Vec<u8>> {
        let (salt, ciphertext) = data.split_first_chunk()?;
        let (key, nonce) = self.key(salt);
        let mut buffer = ciphertext.to_vec();
        let plain = key.open_in_place(nonce, Aad::empty(), &mut buffer).ok()?;
        Some(plain.to_vec())
    }

    /// The nonce is constant, because each salt gives a key that encrypts once.
    fn key(&self, salt: &[u8; SALT_BYTES]) -> (LessSafeKey, Nonce) {
        let (mut key, secret) = ([0; 32], self.0.as_bytes());
        pbkdf2::derive(
            pbkdf2::PBKDF2_HMAC_SHA256,
            ITERATIONS,
            salt,
            secret,
            &mut key,
        );
        let key = UnboundKey::new(&CHACHA20_POLY1305, &key).expect("the key has the right length");
        (LessSafeKey::new(key), Nonce::assume_unique_for_key([0; 12]))
    }
}
