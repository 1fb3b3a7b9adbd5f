//! UI strings in all languages, with one table per view. See `web/tongue.rs` for how to add one.
//!
//! Inputs: names and numbers for the placeholders.
//! Outputs: the localized text.
//! Side effects: none.
//!
//! Keywords that users type, such as `standby`, are not translated. Neither are `crm` messages,
//! which are marked as English (`parts::crm`).

mod act;
mod balanced;
mod board;
mod changes;
mod clusters;
mod configuration;
mod frame;
mod login;
mod node;
mod overview;
mod parts;
mod plan;
mod resource;
mod timeline;
mod visitors;
mod what_if;

pub(super) use overview::Stopped;
