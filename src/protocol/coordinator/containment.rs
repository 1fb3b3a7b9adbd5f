//! The record of failed stops that block their resource instead of having their node fenced.

use crate::xml::Element;

/// The tag of the record in the status section.
pub const RECORD_TAG: &str = "containment";

/// Why a failed stop does not get its node fenced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// The resource failed before it ever ran.
    Configuration,
    /// The other voters are no majority.
    Quorum,
    /// The resource has had a node fenced, and has not run since.
    Repeated,
}

impl Reason {
    const ALL: [Self; 3] = [Self::Configuration, Self::Quorum, Self::Repeated];

    /// Returns the name in the record.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Configuration => "configuration",
            Self::Quorum => "quorum",
            Self::Repeated => "repeated",
        }
    }
}

/// A failed stop that blocks its resource instead of having its node fenced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Block<'a> {
    /// The resource, as the history names it.
    pub resource: &'a str,
    /// The node's name.
    pub node: &'a str,
    /// Why the node is not fenced.
    pub reason: Reason,
}

impl<'a> Block<'a> {
    /// Reads an entry of the record, if it is a block.
    pub fn read(entry: &'a Element) -> Option<Self> {
        let reason = entry.get("reason")?;
        Some(Self {
            resource: entry.get("resource")?,
            node: entry.get("node")?,
            reason: Reason::ALL.into_iter().find(|it| it.as_str() == reason)?,
        })
    }

    /// Says why the node is not fenced.
    pub fn cause(&self) -> String {
        let why = match self.reason {
            Reason::Configuration => "the agent rejects the configuration, and it never ran there",
            Reason::Quorum => "the cluster would lose quorum",
            Reason::Repeated => "it has had a node fenced already, and has not run since",
        };
        format!(
            "{} is not fenced for {}, because {why}",
            self.node, self.resource
        )
    }

    /// Says what ends the block.
    pub fn remedy(&self) -> String {
        let Self { resource, node, .. } = self;
        let by_hand =
            format!("stop {resource} on {node} by hand and run `crm resource refresh {resource}`");
        match self.reason {
            Reason::Configuration => format!("correct or delete {resource}"),
            Reason::Quorum => {
                format!("{by_hand}; otherwise {node} is fenced once quorum allows it")
            }
            Reason::Repeated => format!("repair the cause, then {by_hand}"),
        }
    }
}

/// Returns the blocks that a status section records.
pub fn blocks(status: Option<&Element>) -> impl Iterator<Item = Block<'_>> {
    entries(status).filter_map(Block::read)
}

/// Returns all entries of the record.
pub fn entries(status: Option<&Element>) -> impl Iterator<Item = &Element> {
    let record = status.and_then(|it| it.child(RECORD_TAG));
    record.into_iter().flat_map(Element::children)
}
