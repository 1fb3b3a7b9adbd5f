//! Codes of 80 random bits that an operator can read and type.

use std::str::FromStr;

use super::Error;

/// Digits and letters, except the easily confused I, L, O and U.
const CODE_ALPHABET: &[u8; 32] = b"0123456789ABCDEFGHJKMNPQRSTVWXYZ";

/// Code length in characters of five bits each.
const CODE_LENGTH: usize = 16;

/// PBKDF2 iterations per code.
const PBKDF2_ITERATIONS: std::num::NonZeroU32 =
    std::num::NonZeroU32::new(100_000).expect("not zero");

/// The code that the operator types.
#[derive(Clone, PartialEq, Eq)]
pub struct ShortCode(String);

impl ShortCode {
    /// Returns a random code.
    pub fn generate() -> Self {
        let bits: u128 = rand::random();
        let letters = (0..CODE_LENGTH).map(|at| {
            let five = usize::try_from((bits >> (5 * at)) & 31).unwrap_or_default();
            char::from(CODE_ALPHABET[five])
        });
        Self(letters.collect())
    }

    /// Derives the token secret. Takes about 30 ms.
    pub fn derive_secret(&self) -> String {
        let mut key = [0; 32];
        let algorithm = ring::pbkdf2::PBKDF2_HMAC_SHA256;
        ring::pbkdf2::derive(
            algorithm,
            PBKDF2_ITERATIONS,
            b"systole join",
            self.0.as_bytes(),
            &mut key,
        );
        hex::encode(key)
    }
}

impl FromStr for ShortCode {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let letters = text.chars().filter(|c| !matches!(c, '-' | ' '));
        let normalized = letters.map(|c| match c.to_ascii_uppercase() {
            'O' => '0',
            'I' | 'L' => '1',
            other => other,
        });
        let code: String = normalized.collect();
        let is_valid = |c: char| u8::try_from(c).is_ok_and(|c| CODE_ALPHABET.contains(&c));
        match code.len() == CODE_LENGTH && code.chars().all(is_valid) {
            true => Ok(Self(code)),
            false => Err(Error::BadToken(
                "a code has four groups of four letters or digits",
            )),
        }
    }
}

impl std::fmt::Display for ShortCode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for at in (0..CODE_LENGTH).step_by(4) {
            let dash = if at > 0 { "-" } else { "" };
            write!(f, "{dash}{}", &self.0[at..at + 4])?;
        }
        Ok(())
    }
}
