//! Conversion between typed messages and frames.

use bytes::Bytes;
use serde::{Serialize, de::DeserializeOwned};
use tonic::Status;

use super::wire::Frame;

/// Encodes a typed message as a frame.
pub fn encode_frame(message: &impl Serialize) -> Frame {
    Frame {
        body: serde_json::to_vec(message).expect("our types have only string map keys"),
        data: Bytes::new(),
    }
}

/// Wraps raw bytes in a frame.
pub fn raw_frame(data: Vec<u8>) -> Frame {
    Frame {
        body: Vec::new(),
        data: data.into(),
    }
}

/// Decodes the typed message in a frame.
pub fn decode_frame<T: DeserializeOwned>(frame: &Frame) -> Result<T, Status> {
    serde_json::from_slice(&frame.body).map_err(|e| {
        Status::invalid_argument(format!(
            "failed to decode the message ({e}): check that both sides run the same version"
        ))
    })
}
