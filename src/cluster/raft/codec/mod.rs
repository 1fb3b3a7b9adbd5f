//! Protobuf encoding of the Raft types (`proto/store.proto`), used on disk and between nodes.
//! Older and newer releases can both read this encoding: the Rust types may change, but
//! the protobuf messages are only ever extended.
//!
//! Inputs: Raft values (ours and openraft's) to encode, and bytes to decode.
//! Outputs: encoded bytes, decoded values, or an error that names a value unknown to this release.
//! Unknown values are never guessed.
//! Side effects: none.

mod entry;
mod message;
mod response;
mod snapshot;
mod write;

use prost::Message;
use uuid::Uuid;

use crate::wire::store;
use crate::xml::{self, Element, Limits, write::compact};

/// A type with a protobuf encoding.
pub(crate) trait Protobuf: Sized {
    /// The protobuf message type.
    type Message: Message + Default;
    /// Converts the value to its message.
    fn to_message(&self) -> Self::Message;
    /// Converts a message to a value. If the message contains something unknown to this release,
    /// the error names it.
    fn from_message(message: Self::Message) -> Result<Self, String>;
}

pub(crate) fn encode<T: Protobuf>(value: &T) -> Vec<u8> {
    value.to_message().encode_to_vec()
}

pub(crate) fn decode<T: Protobuf>(bytes: &[u8]) -> Result<T, String> {
    let message = T::Message::decode(bytes).map_err(|e| e.to_string())?;
    T::from_message(message)
}

/// The format of the stores and snapshots that this release writes.
pub(crate) const FORMAT: u32 = 2;

/// Returns the format number at the start of a store or snapshot, without decoding the rest.
pub(crate) fn peek_format_number(bytes: &[u8]) -> Result<u32, String> {
    let head = store::Head::decode(bytes).map_err(|e| e.to_string())?;
    Ok(head.format)
}

pub(crate) fn encode_format_header(format: u32) -> Vec<u8> {
    store::Head { format }.encode_to_vec()
}

fn encode_all<'a, T: Protobuf + 'a>(values: impl IntoIterator<Item = &'a T>) -> Vec<T::Message> {
    values.into_iter().map(T::to_message).collect()
}

fn decode_all<T: Protobuf>(messages: Vec<T::Message>) -> Result<Vec<T>, String> {
    messages.into_iter().map(T::from_message).collect()
}

/// Returns a required value, or an error that names it.
fn require_field<T>(value: Option<T>, what: &str) -> Result<T, String> {
    value.ok_or_else(|| format!("it contains {what} that this release does not know"))
}

fn decode_required<T: Protobuf>(message: Option<T::Message>, what: &str) -> Result<T, String> {
    T::from_message(require_field(message, what)?)
}

fn decode_optional<T: Protobuf>(message: Option<T::Message>) -> Result<Option<T>, String> {
    message.map(T::from_message).transpose()
}

fn decode_uuid(bytes: &[u8]) -> Result<Uuid, String> {
    Uuid::from_slice(bytes).map_err(|e| e.to_string())
}

fn decode_element(text: &str) -> Result<Element, String> {
    xml::parse(text.as_bytes(), &Limits::STORED).map_err(|e| e.to_string())
}

fn encode_element(element: &Element) -> String {
    compact(element)
}

#[cfg(test)]
mod tests;
