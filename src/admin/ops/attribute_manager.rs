//! Client of the attribute manager, which holds transient attributes until they are written to the
//! CIB, and private attributes, which never are.

use crate::{
    access::{Access, question},
    attributes::{Answer, Refusal, Request, Wait, Which},
    failure::Failure,
    terms::CrmExit,
};

/// Sends a request to the attribute manager.
pub fn ask(access: &mut dyn Access, request: &Request) -> Result<Answer, Failure> {
    question(access, request.clone())
}

/// Sets or deletes a transient attribute on a running cluster. Returns false if there is no running
/// cluster or only the CIB's ACLs could allow the change; the caller then edits the CIB.
pub fn set(
    access: &mut dyn Access,
    node: &str,
    name: &str,
    value: Option<&str>,
    set_id: Option<&str>,
) -> Result<bool, Failure> {
    if !access.live() {
        return Ok(false);
    }
    let request = Request::Update {
        which: Which::Name(name.to_owned()),
        node: Some(node.into()),
        value: value.map(str::to_owned),
        dampening_ms: None,
        both: false,
        set_id: set_id.map(str::to_owned),
        private: false,
        wait: Wait::Written,
    };
    match ask(access, &request) {
        Ok(answer) => done(answer).map(|()| true),
        Err(failure) if failure.exit == CrmExit::INSUFFICIENT_PRIV => Ok(false),
        Err(failure) => Err(failure),
    }
}

/// Returns the attribute manager's value, if any.
pub fn get(access: &mut dyn Access, node: &str, name: &str) -> Option<String> {
    let request = Request::Query {
        name: name.to_owned(),
        node: Some(node.into()),
        all: false,
    };
    let answer = access.live().then(|| ask(access, &request).ok()).flatten();
    match answer {
        // Deleted attributes read as empty; treat them as unset so that the tool's default applies.
        Some(Answer::Values(values)) => values
            .into_iter()
            .map(|(_, value)| value)
            .find(|value| !value.is_empty()),
        _ => None,
    }
}

/// Converts a rejected request into an error.
pub fn done(answer: Answer) -> Result<(), Failure> {
    match answer {
        Answer::Refused(why) => Err(refused(&why)),
        Answer::Done | Answer::Values(_) => Ok(()),
    }
}

/// Maps a rejection to an error with the exit code that the tools use.
pub fn refused(why: &Refusal) -> Failure {
    let exit = match why {
        Refusal::Unknown(_) | Refusal::UnknownNode(_) => CrmExit::NO_SUCH,
        Refusal::Pattern { .. } => CrmExit::USAGE,
        Refusal::Unwritten { .. } => CrmExit::ERROR,
    };
    Failure::new(exit, why.to_string())
}
