//! CIB commands. A command carries everything that its effect depends on, including the time, so
//! applying it is deterministic.

use serde::{Deserialize, Serialize};

use crate::xml::Element;

/// A request to a CIB.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Command {
    /// The operation.
    pub op: Op,
    /// The part of the CIB to operate on.
    pub target: Target,
    /// The input XML.
    pub input: Option<Element>,
    /// Options for the operation.
    pub flags: Flags,
    /// The requesting node, client and user.
    pub origin: Origin,
    /// Request time in Unix seconds, used for `cib-last-written`.
    pub time_s: i64,
}

/// A CIB operation. // rules/cluster §2
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Op {
    /// Returns the target element.
    Query,
    /// Adds an element that must not exist yet.
    Create,
    /// Merges the input into an existing element.
    Modify,
    /// Replaces an existing element with the input.
    Replace,
    /// Removes the element that matches the input.
    Delete,
    /// Removes every match of an XPath.
    DeleteAll,
    /// Removes all content.
    Erase,
    /// Increments the epoch.
    Bump,
    /// Applies a patch.
    Patch,
    /// Upgrades the configuration to the latest schema.
    Upgrade,
    /// Applies several commands atomically.
    CommitTransaction(Vec<Command>),
}

impl Op {
    /// Whether the operation can modify the CIB.
    pub fn writes(&self) -> bool {
        !matches!(self, Op::Query)
    }

    /// Returns the name used in messages.
    pub fn name(&self) -> &'static str {
        match self {
            Op::Query => "query",
            Op::Create => "create",
            Op::Modify => "modify",
            Op::Replace => "replace",
            Op::Delete => "delete",
            Op::DeleteAll => "delete-all",
            Op::Erase => "erase",
            Op::Bump => "bump",
            Op::Patch => "apply_patch",
            Op::Upgrade => "upgrade",
            Op::CommitTransaction(_) => "commit_transact",
        }
    }
}

/// The part of the CIB that a command operates on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    /// The whole document.
    Whole,
    /// A section by name; unknown names mean the whole document.
    Section(String),
    /// The matches of an XPath.
    XPath(String),
}

/// Command options.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Flags {
    /// Operate on all matches of an XPath instead of the first.
    pub multiple: bool,
    /// Modify: create the element if it is missing.
    pub can_create: bool,
    /// Expand `NAME++` and `NAME+=N`.
    pub score: bool,
    /// With `score`: treat an unset value as 0 instead of storing the expression literally.
    pub from_zero: bool,
    /// Query: return only the tag and attributes.
    pub no_children: bool,
    /// Return the predicted result without changing the CIB.
    pub dry_run: bool,
    /// Replace: keep the input's version numbers, without checking them.
    pub as_received: bool,
    /// Replace: the v2 digest that the input must have.
    pub digest: Option<String>,
}

/// The source of a request. An empty string means unknown.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Origin {
    /// Name of the node from which the request came.
    pub node: String,
    /// Name of the tool or daemon.
    pub client: String,
    /// The requesting user. Empty is treated as root.
    pub user: String,
    /// The user's UID, as reported by the kernel on the originating node.
    #[serde(default)]
    pub uid: Option<u32>,
    /// The user's groups, for ACL matching.
    pub groups: Vec<String>,
    /// Reason for the change, recorded in the configuration history.
    pub comment: String,
}

impl Command {
    /// Creates a command with default flags and no origin.
    pub fn new(op: Op, target: Target, input: Option<Element>) -> Self {
        let (flags, origin) = (Flags::default(), Origin::default());
        Self {
            op,
            target,
            input,
            flags,
            origin,
            time_s: 0,
        }
    }

    /// Reads a section.
    pub fn query(section: &str) -> Self {
        Self::new(Op::Query, Target::Section(section.into()), None)
    }

    /// Merges an element into a section.
    pub fn modify(section: &str, input: Element) -> Self {
        Self::new(Op::Modify, Target::Section(section.into()), Some(input))
    }

    /// Adds an element to a section.
    pub fn create(section: &str, input: Element) -> Self {
        Self::new(Op::Create, Target::Section(section.into()), Some(input))
    }

    /// Removes an element of a section.
    pub fn delete(section: &str, input: Element) -> Self {
        Self::new(Op::Delete, Target::Section(section.into()), Some(input))
    }

    /// Removes the match of an XPath.
    pub fn delete_xpath(xpath: &str) -> Self {
        Self::new(Op::Delete, Target::XPath(xpath.into()), None)
    }

    /// Combines several commands into an atomic transaction.
    pub fn transaction(commands: Vec<Command>) -> Self {
        Self::new(Op::CommitTransaction(commands), Target::Whole, None)
    }

    /// Allows a modify command to create a missing element.
    #[must_use]
    pub fn or_create(mut self) -> Self {
        self.flags.can_create = true;
        self
    }

    /// Sets the origin.
    #[must_use]
    pub fn from(mut self, origin: Origin) -> Self {
        self.origin = origin;
        self
    }

    /// Sets the request time.
    #[must_use]
    pub fn at(mut self, time_s: i64) -> Self {
        self.time_s = time_s;
        self
    }

    /// Whether the command can change only the status section.
    pub fn is_status_only(&self) -> bool {
        match (&self.op, &self.target) {
            (Op::CommitTransaction(commands), _) => commands.iter().all(Command::is_status_only),
            (_, Target::Section(section)) => section == "status",
            _ => false,
        }
    }
}
