//! An ordered XML tree that is cheap to clone, with a parser and a canonical serializer.
//!
//! Inputs: untrusted bytes, bounded in every dimension.
//! Outputs: `Element`, an immutable tree with structural sharing; text; digests; XPath matches.
//! Side effects: none.

mod characters;
mod element;
mod id;
mod shape;

pub mod digest;
#[doc(hidden)]
pub mod extent;
pub mod read;
pub mod write;
pub mod xpath;

pub use characters::forbidden;
pub(crate) use element::KeyHash;
pub use element::{Element, Node};
pub use id::{id_of, is_id};
pub use read::{Limits, ReadError, parse};
pub use xpath::{XPath, XPathError};
