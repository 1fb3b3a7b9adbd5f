//! Transient node attributes: replicated to every node immediately and written to the CIB after
//! dampening.
//!
//! Inputs: client `Request`s, peer `Message`s, CIB updates, changes of the writer.
//!
//! Outputs: `Effect::Send` to peers, `Effect::Write` to the CIB, `Effect::Answer` to clients.
//!
//! Side effects: none, except that `driver` reads the clock.

mod types;

mod machine;
mod value;
mod writer;

pub mod driver;

pub use machine::{AttributeManager, CurrentTime};
pub use types::{
    AckMode, AttributeCell, AttributeChange, AttributeRejection, AttributeResponse,
    AttributeSelector, AttributeSettings, Effect, Event, LogicalTimestamp, Message, Request,
    Ticket, WriteId,
};

/// RPC service name for attribute requests and messages.
pub const NAME: &str = "attributes";

// Released library paths.
#[doc(hidden)]
pub use self::AckMode as Wait;
#[doc(hidden)]
pub use self::AttributeCell as Cell;
#[doc(hidden)]
pub use self::AttributeChange as Changed;
#[doc(hidden)]
pub use self::AttributeManager as Machine;
#[doc(hidden)]
pub use self::AttributeRejection as Refusal;
#[doc(hidden)]
pub use self::AttributeResponse as Answer;
#[doc(hidden)]
pub use self::AttributeSelector as Which;
#[doc(hidden)]
pub use self::AttributeSettings as Kind;
#[doc(hidden)]
pub use self::CurrentTime as Now;
#[doc(hidden)]
pub use self::LogicalTimestamp as Stamp;
#[doc(hidden)]
pub use driver as shell;
