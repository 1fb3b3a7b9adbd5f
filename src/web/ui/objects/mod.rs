//! Forms that create, edit and delete single configuration objects, and the list of those objects.
//!
//! Inputs: the page context and the submitted fields.
//! Outputs: pages, or a redirect after a commit.
//! Side effects: commits changes with the user's permissions; runs agents to get their metadata.

mod agents;
mod fields;
mod list;
mod page;
mod review;
mod route;
mod service;
mod staging;

pub(super) use list::{render_add_buttons, render_related, render_tabs};
pub(super) use page::handle_request;
pub(super) use route::ObjectRoute;
pub(super) use staging::render_staged_banner;
