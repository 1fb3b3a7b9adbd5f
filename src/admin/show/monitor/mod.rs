//! Cluster status as `crm_mon` shows it: selectable sections as text, XML or HTML.
//! // rules/simulation §14 to §16
//! Inputs: a CIB, the daemon's status and the display options.
//! Outputs: one page, or its XML elements.
//! Side effects: none; pure except for reading the current time.

mod html;
mod options;
mod sections;
mod view;

pub use html::HtmlHead;
pub use options::{MonitorFormat, MonitorOptions, RenderedStatus, document, xml};
pub use sections::{SectionChange, Sections, Selection};
