//! Transient node attributes: replicated to every node immediately and written to the CIB after
//! dampening.
//!
//! Inputs: client `Request`s, peer `Message`s, CIB updates, changes of the writer.
//!
//! Outputs: `Effect::Send` to peers, `Effect::Write` to the CIB, `Effect::Respond` to clients.
//!
//! Side effects: none, except that `driver` reads the clock.

mod types;

mod machine;
mod value;
mod writer;

pub mod driver;

pub use machine::{AttributeManager, CurrentTime};
pub use systole_protocol::attributes::NAME;
pub use types::{
    AckMode, AttributeCell, AttributeChange, AttributeRejection, AttributeResponse,
    AttributeSelector, AttributeSettings, Effect, Event, LogicalTimestamp, Message, Request,
    Ticket, WriteId,
};
