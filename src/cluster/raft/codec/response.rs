//! Protobuf encoding of write responses.

use super::super::types::{Outcome, WriteResponse};
use super::{
    Numbered, decode_all, decode_element, decode_required, encode_all, encode_element,
    require_field,
};
use crate::cib::{Error, Version, Violation};
use crate::terms::{CrmExit, NodeId};
use crate::wire::store;

impl Numbered for WriteResponse {
    type Message = store::Answer;

    fn to_message(&self) -> store::Answer {
        use store::answer::Outcome as Is;
        let outcome = match &self.outcome {
            Outcome::Done(output) => Is::Done(store::Done {
                output: output.as_ref().map(encode_element),
            }),
            Outcome::Joined { id } => Is::Joined(id.0),
            Outcome::Failed(error) => Is::Failed(error.to_message()),
            Outcome::Refused { exit, message } => Is::Refused(store::Refused {
                exit: exit.0,
                message: message.clone(),
            }),
        };
        store::Answer {
            index: self.index,
            outcome: Some(outcome),
        }
    }

    fn of_message(message: store::Answer) -> Result<Self, String> {
        use store::answer::Outcome as Is;
        let outcome = match require_field(message.outcome, "a response")? {
            Is::Done(done) => {
                Outcome::Done(done.output.as_deref().map(decode_element).transpose()?)
            }
            Is::Joined(id) => Outcome::Joined { id: NodeId(id) },
            Is::Failed(error) => Outcome::Failed(Error::of_message(error)?),
            Is::Refused(refused) => Outcome::Refused {
                exit: CrmExit(refused.exit),
                message: refused.message,
            },
        };
        Ok(Self {
            index: message.index,
            outcome,
        })
    }
}

impl Numbered for Error {
    type Message = store::CibError;

    fn to_message(&self) -> store::CibError {
        use store::cib_error::Error as Is;
        let error = match self {
            Self::NoSuch(what) => Is::NoSuch(what.clone()),
            Self::Exists { what, failed } => Is::Exists(store::Exists {
                what: what.clone(),
                failed: encode_element(failed),
            }),
            Self::OldData { found, current } => Is::OldData(store::OldData {
                found: Some(found.to_message()),
                current: Some(current.to_message()),
            }),
            Self::Denied { user, what } => Is::Denied(store::Denied {
                user: user.clone(),
                what: what.clone(),
            }),
            Self::Invalid(why) => Is::Invalid(why.clone()),
            Self::Schema(violations) => Is::Schema(store::Schema {
                violations: encode_all(violations),
            }),
            Self::DiffFailed(why) => Is::DiffFailed(why.clone()),
            Self::FeatureSet(version) => Is::FeatureSet(version.clone()),
            Self::AlreadyLatest => Is::AlreadyLatest(store::Nothing {}),
        };
        store::CibError { error: Some(error) }
    }

    fn of_message(message: store::CibError) -> Result<Self, String> {
        use store::cib_error::Error as Is;
        Ok(match require_field(message.error, "a CIB error")? {
            Is::NoSuch(what) => Self::NoSuch(what),
            Is::Exists(it) => Self::Exists {
                what: it.what,
                failed: decode_element(&it.failed)?,
            },
            Is::OldData(it) => Self::OldData {
                found: decode_required(it.found, "a version")?,
                current: decode_required(it.current, "a version")?,
            },
            Is::Denied(it) => Self::Denied {
                user: it.user,
                what: it.what,
            },
            Is::Invalid(why) => Self::Invalid(why),
            Is::Schema(it) => Self::Schema(decode_all(it.violations)?),
            Is::DiffFailed(why) => Self::DiffFailed(why),
            Is::FeatureSet(version) => Self::FeatureSet(version),
            Is::AlreadyLatest(store::Nothing {}) => Self::AlreadyLatest,
        })
    }
}

impl Numbered for Version {
    type Message = store::Version;

    fn to_message(&self) -> store::Version {
        store::Version {
            admin_epoch: self.admin_epoch,
            epoch: self.epoch,
            num_updates: self.num_updates,
        }
    }

    fn of_message(message: store::Version) -> Result<Self, String> {
        Ok(Self {
            admin_epoch: message.admin_epoch,
            epoch: message.epoch,
            num_updates: message.num_updates,
        })
    }
}

impl Numbered for Violation {
    type Message = store::Violation;

    fn to_message(&self) -> store::Violation {
        store::Violation {
            element: self.element.clone(),
            id: self.id.clone(),
            line: self.line,
            problem: self.problem.clone(),
        }
    }

    fn of_message(message: store::Violation) -> Result<Self, String> {
        Ok(Self {
            element: message.element,
            id: message.id,
            line: message.line,
            problem: message.problem,
        })
    }
}
