//! One-time login codes issued by this node. They are valid for minutes, so they are kept only in
//! the daemon's memory and are redeemed on the node that issued them.

use std::sync::{Mutex, PoisonError};

use super::Taken;
use crate::clock::Mono;
use crate::rpc::short_token::Code;
use crate::rpc::{Caller, tls};

/// Lifetime of a login code.
const GOOD_MS: u64 = 300_000;
/// Maximum number of stored codes. The oldest is evicted first.
const MOST: usize = 256;

struct Note {
    digest: String,
    made: Mono,
    /// The user; `None` once the code is used.
    whose: Option<Caller>,
}

/// This node's login codes.
#[derive(Default)]
pub struct Notes(Mutex<Vec<Note>>);

impl Notes {
    /// Issues a one-time login code for this user.
    pub fn make(&self, whose: &Caller, now: Mono) -> String {
        let code = Code::draw();
        let mut notes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        notes.retain(|it| now.since(it.made) < GOOD_MS);
        if notes.len() >= MOST {
            notes.remove(0);
        }
        notes.push(Note {
            digest: digest(&code),
            made: now,
            whose: Some(whose.clone()),
        });
        code.to_string()
    }

    /// Returns the digest by which members look up a typed code, or `None` if the code is
    /// malformed.
    pub fn digest(typed: &str) -> Option<String> {
        typed.parse().ok().map(|code| digest(&code))
    }

    /// Redeems a code.
    pub fn take(&self, digest: &str, now: Mono) -> Taken {
        let mut notes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        notes.retain(|it| now.since(it.made) < GOOD_MS);
        match notes.iter_mut().find(|it| it.digest == digest) {
            Some(note) => note.whose.take().map_or(Taken::Used, Taken::By),
            None => Taken::Unknown,
        }
    }
}

fn digest(code: &Code) -> String {
    tls::fingerprint(format!("systole: a guest's code {code}").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::super::access_token::anna;
    use super::*;

    #[test]
    fn login_code_is_single_use_and_expires_after_five_minutes() {
        let (notes, now) = (Notes::default(), Mono::now());
        let code = notes.make(&anna(), now);
        let typed = Notes::digest(&code.to_lowercase().replace('-', " ")).expect("a code");
        assert_eq!(notes.take(&typed, now.plus(1)), Taken::By(anna()));
        assert_eq!(notes.take(&typed, now.plus(2)), Taken::Used);
        assert_eq!(notes.take(&typed, now.plus(GOOD_MS)), Taken::Unknown);
        let late = Notes::digest(&notes.make(&anna(), now)).expect("a code");
        assert_eq!(notes.take(&late, now.plus(GOOD_MS)), Taken::Unknown);
        assert_eq!(Notes::digest("K7QP"), None);
    }

    #[test]
    fn oldest_code_is_evicted_at_the_limit() {
        let (notes, now) = (Notes::default(), Mono::now());
        let codes: Vec<String> = (0..=MOST).map(|_| notes.make(&anna(), now)).collect();
        let take = |code: &String| notes.take(&Notes::digest(code).expect("a code"), now);
        assert_eq!(take(&codes[0]), Taken::Unknown);
        assert_eq!(take(&codes[1]), Taken::By(anna()));
    }
}
