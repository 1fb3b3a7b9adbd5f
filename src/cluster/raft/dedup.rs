//! Write deduplication. The latest responses to each client are cached, so that a retried write
//! gets the same response and is not applied twice. The cache is part of the replicated state and
//! of every snapshot, so its size is bounded.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::types::{ClientWrite, Outcome, WriteResponse};
use crate::cib;
use crate::terms::CrmExit;
use crate::xml::{Element, write::compact};

/// Maximum number of clients with cached responses.
const MAX_CLIENTS: usize = 2048;
/// Maximum number of cached responses per client; retries arrive within seconds.
const MAX_RESPONSES_PER_CLIENT: usize = 64;
/// Approximate size limit of a cached response's details. The exit status is always kept, so a
/// retry still learns the outcome.
const MAX_RESPONSE_BYTES: usize = 16 << 10;

/// Cache of the latest responses to each client.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Dedup {
    pub(super) clients: BTreeMap<Uuid, ClientResponses>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct ClientResponses {
    /// Log index of the client's latest write. The least recently active client is evicted first.
    pub(super) newest: u64,
    #[serde(rename = "answers")]
    pub(super) responses: BTreeMap<u64, WriteResponse>,
    /// Writes up to this sequence number may have been applied even if no response is cached,
    /// because their responses may have been evicted.
    pub(super) floor: u64,
}

impl Dedup {
    pub(super) fn cached_response(&self, write: &ClientWrite) -> Option<WriteResponse> {
        let client = self.clients.get(&write.client)?;
        if let Some(response) = client.responses.get(&write.seq) {
            return Some(response.clone());
        }
        (write.seq <= client.floor).then(|| WriteResponse {
            index: client.newest,
            outcome: Outcome::Refused {
                exit: CrmExit::INDETERMINATE,
                message: format!(
                    "write {} of client {} is too old: it is unknown whether it was applied; \
                     check the CIB before retrying",
                    write.seq, write.client
                ),
            },
        })
    }

    pub(super) fn cache_response(&mut self, write: &ClientWrite, response: &WriteResponse) {
        let client = self.clients.entry(write.client).or_default();
        client.newest = response.index;
        let response = WriteResponse {
            index: response.index,
            outcome: truncate_outcome(&response.outcome),
        };
        client.responses.insert(write.seq, response);
        while client.responses.len() > MAX_RESPONSES_PER_CLIENT
            && let Some((seq, _)) = client.responses.pop_first()
        {
            client.floor = client.floor.max(seq);
        }
        if self.clients.len() > MAX_CLIENTS {
            let oldest = self
                .clients
                .iter()
                .min_by_key(|(id, client)| (client.newest, **id));
            if let Some(oldest) = oldest.map(|(id, _)| *id) {
                self.clients.remove(&oldest);
            }
        }
    }

    /// Truncates the responses that an older release cached in full.
    pub(super) fn truncated(mut self) -> Self {
        let responses = self.clients.values_mut();
        for response in responses.flat_map(|client| client.responses.values_mut()) {
            response.outcome = truncate_outcome(&response.outcome);
        }
        self
    }
}

/// Returns the outcome truncated to a bounded size. For a rejected write, older releases cache more
/// details than this one does. The exit status and the reason are the same in all releases.
fn truncate_outcome(outcome: &Outcome) -> Outcome {
    let is_too_long = |element: &Element| compact(element).len() > MAX_RESPONSE_BYTES;
    match outcome {
        Outcome::Done(output) => Outcome::Done(output.clone().filter(|xml| !is_too_long(xml))),
        Outcome::Joined { id } => Outcome::Joined { id: *id },
        Outcome::Refused { exit, message } => Outcome::Refused {
            exit: *exit,
            message: truncate_text(message),
        },
        Outcome::Failed(error) => Outcome::Failed(match error {
            cib::Error::Exists { what, failed } => cib::Error::Exists {
                what: truncate_text(what),
                failed: match is_too_long(failed) {
                    true => Element::new(failed.tag()),
                    false => failed.clone(),
                },
            },
            cib::Error::Schema(violations) => cib::Error::Schema(truncate_violations(violations)),
            cib::Error::NoSuch(what) => cib::Error::NoSuch(truncate_text(what)),
            cib::Error::Invalid(why) => cib::Error::Invalid(truncate_text(why)),
            cib::Error::DiffFailed(why) => cib::Error::DiffFailed(truncate_text(why)),
            cib::Error::FeatureSet(version) => cib::Error::FeatureSet(truncate_text(version)),
            cib::Error::Denied { user, what } => cib::Error::Denied {
                user: truncate_text(user),
                what: truncate_text(what),
            },
            cib::Error::OldData { .. } | cib::Error::AlreadyLatest => error.clone(),
        }),
    }
}

fn truncate_text(text: &str) -> String {
    if text.len() <= MAX_RESPONSE_BYTES {
        return text.to_owned();
    }
    let end = text.floor_char_boundary(MAX_RESPONSE_BYTES);
    format!("{}...", &text[..end])
}

/// Returns the leading violations that fit in the size limit.
fn truncate_violations(violations: &[cib::Violation]) -> Vec<cib::Violation> {
    let mut bytes = 0;
    let fits = |it: &&cib::Violation| {
        let id = it.id.as_ref().map_or(0, String::len);
        // Include the serialization overhead of each violation.
        bytes += 64 + it.element.len() + id + it.problem.len();
        bytes <= MAX_RESPONSE_BYTES
    };
    let leading: Vec<_> = violations.iter().take_while(fits).cloned().collect();
    match (leading.is_empty(), violations.first()) {
        (true, Some(first)) => vec![cib::Violation {
            element: truncate_text(&first.element),
            id: first.id.as_deref().map(truncate_text),
            line: first.line,
            problem: truncate_text(&first.problem),
        }],
        _ => leading,
    }
}

#[cfg(test)]
mod tests {
    use super::super::state::{State, apply};
    use super::*;
    use crate::cib::Command;
    use crate::terms::Term;

    /// Returns the response to a write, the response to its retry, and the cache size.
    fn apply_twice(command: Command) -> (WriteResponse, WriteResponse, usize) {
        let (mut state, mut dedup) = (State::default(), Dedup::default());
        let write = ClientWrite::cib(Uuid::from_u128(1), 1, command);
        let (first, _) = apply(&mut state, &mut dedup, 1, Term(1), write.clone());
        let (retried, change) = apply(&mut state, &mut dedup, 2, Term(1), write);
        assert!(change.is_none(), "it was applied again");
        let cache_bytes = serde_json::to_vec(&dedup).expect("serialises").len();
        (first, retried, cache_bytes)
    }

    #[test]
    fn cached_rejection_omits_the_rejected_xml() {
        let long = "x".repeat(1 << 20);
        let duplicate = Element::new("nodes").with("description", &long);
        let (first, retried, cache_bytes) =
            apply_twice(Command::create("configuration", duplicate));
        assert_eq!(first.outcome.exit(), CrmExit::EXISTS, "{first:?}");
        assert_eq!(retried.outcome.exit(), first.outcome.exit());
        assert_eq!(retried.outcome.message(), first.outcome.message());
        assert!(
            cache_bytes < 2 * MAX_RESPONSE_BYTES,
            "{cache_bytes} bytes are remembered"
        );
    }

    #[test]
    fn caches_only_the_first_of_many_violations() {
        let mut resources = Element::new("resources");
        for number in 0..5_000 {
            resources.push(Element::new("nonsense").with("id", format!("n{number}")));
        }
        let (first, retried, cache_bytes) =
            apply_twice(Command::modify("resources", resources).or_create());
        assert_eq!(first.outcome.exit(), CrmExit::CONFIG, "{first:?}");
        assert_eq!(retried.outcome.exit(), first.outcome.exit());
        let start = |response: &WriteResponse| {
            let message = response.outcome.message().expect("refused");
            message.chars().take(200).collect::<String>()
        };
        assert_eq!(start(&retried), start(&first));
        assert!(
            cache_bytes < 2 * MAX_RESPONSE_BYTES,
            "{cache_bytes} bytes are remembered"
        );
    }

    #[test]
    fn short_rejections_are_cached_in_full() {
        let duplicate = Element::new("nodes");
        let (first, retried, _) = apply_twice(Command::create("configuration", duplicate));
        assert_eq!(first, retried);
    }
}
