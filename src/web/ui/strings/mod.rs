//! UI strings in all languages, with one table per view. See `web/i18n.rs` for how to add one.
//!
//! Inputs: names and numbers for the placeholders.
//! Outputs: the localized text.
//! Side effects: none.
//!
//! Keywords that users type, such as `standby`, are not translated. Neither are `crm` messages,
//! which are marked as English (`components::crm_message`).

mod access;
mod actions;
mod changes;
mod clusters;
mod common;
mod configuration;
mod events;
mod layout;
mod load_balancer;
mod login;
mod node;
mod objects;
mod overview;
mod plan;
mod resource;
mod services;
mod states;
mod timeline;
mod what_if;

pub(super) use overview::StoppedServices;
