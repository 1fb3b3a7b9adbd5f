//! Protobuf encoding of write responses.

use super::super::types::{Outcome, WriteResponse};
use super::{
    Protobuf, decode_all, decode_element, decode_required, encode_all, encode_element,
    require_field,
};
use crate::cib::{Error, Version, Violation};
use crate::terms::{CrmExit, NodeId};
use crate::wire::store;

impl Protobuf for WriteResponse {
    type Message = store::Answer;

    fn to_message(&self) -> store::Answer {
        use store::answer::Outcome as Proto;
        let outcome = match &self.outcome {
            Outcome::Done(output) => Proto::Done(store::Done {
                output: output.as_ref().map(encode_element),
            }),
            Outcome::Joined { id } => Proto::Joined(id.0),
            Outcome::Failed(error) => Proto::Failed(error.to_message()),
            Outcome::Refused { exit, message } => Proto::Refused(store::Refused {
                exit: exit.0,
                message: message.clone(),
            }),
        };
        store::Answer {
            index: self.index,
            outcome: Some(outcome),
        }
    }

    fn from_message(message: store::Answer) -> Result<Self, String> {
        use store::answer::Outcome as Proto;
        let outcome = match require_field(message.outcome, "a response")? {
            Proto::Done(done) => {
                Outcome::Done(done.output.as_deref().map(decode_element).transpose()?)
            }
            Proto::Joined(id) => Outcome::Joined { id: NodeId(id) },
            Proto::Failed(error) => Outcome::Failed(Error::from_message(error)?),
            Proto::Refused(refused) => Outcome::Refused {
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

impl Protobuf for Error {
    type Message = store::CibError;

    fn to_message(&self) -> store::CibError {
        use store::cib_error::Error as Proto;
        let error = match self {
            Self::NoSuch(what) => Proto::NoSuch(what.clone()),
            Self::Exists { what, failed } => Proto::Exists(store::Exists {
                what: what.clone(),
                failed: encode_element(failed),
            }),
            Self::OldData { found, current } => Proto::OldData(store::OldData {
                found: Some(found.to_message()),
                current: Some(current.to_message()),
            }),
            Self::Denied { user, what } => Proto::Denied(store::Denied {
                user: user.clone(),
                what: what.clone(),
            }),
            Self::Invalid(why) => Proto::Invalid(why.clone()),
            Self::Schema(violations) => Proto::Schema(store::Schema {
                violations: encode_all(violations),
            }),
            Self::DiffFailed(why) => Proto::DiffFailed(why.clone()),
            Self::FeatureSet(version) => Proto::FeatureSet(version.clone()),
            Self::AlreadyLatest => Proto::AlreadyLatest(store::Nothing {}),
        };
        store::CibError { error: Some(error) }
    }

    fn from_message(message: store::CibError) -> Result<Self, String> {
        use store::cib_error::Error as Proto;
        Ok(match require_field(message.error, "a CIB error")? {
            Proto::NoSuch(what) => Self::NoSuch(what),
            Proto::Exists(it) => Self::Exists {
                what: it.what,
                failed: decode_element(&it.failed)?,
            },
            Proto::OldData(it) => Self::OldData {
                found: decode_required(it.found, "a version")?,
                current: decode_required(it.current, "a version")?,
            },
            Proto::Denied(it) => Self::Denied {
                user: it.user,
                what: it.what,
            },
            Proto::Invalid(why) => Self::Invalid(why),
            Proto::Schema(it) => Self::Schema(decode_all(it.violations)?),
            Proto::DiffFailed(why) => Self::DiffFailed(why),
            Proto::FeatureSet(version) => Self::FeatureSet(version),
            Proto::AlreadyLatest(store::Nothing {}) => Self::AlreadyLatest,
        })
    }
}

impl Protobuf for Version {
    type Message = store::Version;

    fn to_message(&self) -> store::Version {
        store::Version {
            admin_epoch: self.admin_epoch,
            epoch: self.epoch,
            num_updates: self.num_updates,
        }
    }

    fn from_message(message: store::Version) -> Result<Self, String> {
        Ok(Self {
            admin_epoch: message.admin_epoch,
            epoch: message.epoch,
            num_updates: message.num_updates,
        })
    }
}

impl Protobuf for Violation {
    type Message = store::Violation;

    fn to_message(&self) -> store::Violation {
        store::Violation {
            element: self.element.clone(),
            id: self.id.clone(),
            line: self.line,
            problem: self.problem.clone(),
        }
    }

    fn from_message(message: store::Violation) -> Result<Self, String> {
        Ok(Self {
            element: message.element,
            id: message.id,
            line: message.line,
            problem: message.problem,
        })
    }
}
