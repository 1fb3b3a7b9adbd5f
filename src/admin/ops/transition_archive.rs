//! Transitions archived by current and former DCs. Each node stores the transitions that it ran as
//! DC. The daemon fetches the other transitions from its peers. Without a daemon, only the local
//! node's transitions are available.

use std::fmt;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::{
    access::{Access, send_request},
    failure::Failure,
    rpc::{InputsRequest, NodeInputsRequest, NodeInputsResponse, SavedSchedulerInput},
    scheduler_inputs::{self, InputName, SavedInput},
    terms::CrmExit,
};

/// Maximum compressed size of a scheduler input, in bytes.
const MAX_INPUT_BYTES: u64 = 256 << 20;

/// An archived transition.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ArchivedTransition {
    /// Time at which it was archived, in milliseconds since the Unix epoch.
    pub kept_ms: i64,
    /// Its name.
    pub name: InputName,
    /// The node that was DC; `None` for the local node if its name is unknown.
    pub node: Option<String>,
    /// Whether it is stored on the local node.
    pub own: bool,
}

/// Formats the name used in commands. Transitions of other nodes are prefixed with the node name.
impl fmt::Display for ArchivedTransition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.node {
            Some(node) if !self.own => write!(f, "{node}:{}", self.name),
            _ => write!(f, "{}", self.name),
        }
    }
}

/// A node whose transitions could not be listed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnavailableNode {
    /// The node name; `None` means all other nodes.
    pub node: Option<String>,
    /// The reason.
    pub why: String,
}

impl fmt::Display for UnavailableNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = self.node.as_deref().unwrap_or("the other nodes");
        write!(f, "transitions from {node} are missing: {}", self.why)
    }
}

/// The archived transitions of all nodes.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct TransitionListing {
    /// The transitions, newest last.
    pub found: Vec<ArchivedTransition>,
    /// Nodes that did not respond.
    pub missing: Vec<UnavailableNode>,
}

/// Lists the `last` newest transitions across all nodes.
pub fn list(
    access: &mut dyn Access,
    data: &Path,
    last: usize,
) -> Result<TransitionListing, Failure> {
    let query = NodeInputsRequest::List { last: last as u64 };
    let response = access.live().then(|| {
        send_request(
            access,
            InputsRequest {
                node: None,
                ask: query,
            },
        )
    });
    let response = match response {
        Some(Ok(response)) => response,
        other => {
            let why = other.and_then(Result::err).map(|failure| failure.message);
            let mut all = list_local(data)?;
            all.missing
                .extend(why.map(|why| UnavailableNode { node: None, why }));
            return Ok(all.keep_newest(last));
        }
    };
    let mut all = TransitionListing::default();
    for node in response {
        let name = Some(node.node);
        match node.told {
            NodeInputsResponse::Listed(listed) => {
                let read = |it: SavedSchedulerInput| {
                    Some(ArchivedTransition {
                        kept_ms: it.kept_ms,
                        name: InputName::parse(&it.name)?,
                        node: name.clone(),
                        own: node.own,
                    })
                };
                all.found.extend(listed.into_iter().filter_map(read));
            }
            NodeInputsResponse::Failed(why) => {
                all.missing.push(UnavailableNode { node: name, why })
            }
            NodeInputsResponse::Piece { .. } => all.missing.push(UnavailableNode {
                node: name,
                why: "unexpected response".to_owned(),
            }),
        }
    }
    Ok(all.keep_newest(last))
}

impl TransitionListing {
    fn keep_newest(mut self, last: usize) -> Self {
        self.found.sort();
        let older = self.found.len().saturating_sub(last);
        self.found.drain(..older);
        self
    }
}

fn list_local(data: &Path) -> Result<TransitionListing, Failure> {
    let dir = scheduler_inputs::folder(data);
    let names = scheduler_inputs::list_with_times(data).map_err(|error| {
        let failure = Failure::from(error);
        let text = format!("{}: {failure}", dir.display());
        Failure::new(failure.exit, text).with_hint(
            "while the daemon is stopped, only root can list transitions; while the daemon runs, \
             any user who can read the configuration can list them",
        )
    })?;
    let found = names.into_iter().map(|(at, name)| {
        let since = at.duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        ArchivedTransition {
            kept_ms: i64::try_from(since.as_millis()).unwrap_or(i64::MAX),
            name,
            node: None,
            own: true,
        }
    });
    Ok(TransitionListing {
        found: found.collect(),
        missing: Vec::new(),
    })
}

/// Reads the scheduler input of a transition.
pub fn read(
    access: &mut dyn Access,
    data: &Path,
    transition: &ArchivedTransition,
) -> Result<SavedInput, Failure> {
    parse(transition.name, &read_packed(access, data, transition)?)
}

/// Reads the compressed scheduler input of a transition.
pub(crate) fn read_packed(
    access: &mut dyn Access,
    data: &Path,
    transition: &ArchivedTransition,
) -> Result<Vec<u8>, Failure> {
    let local = || std::fs::read(scheduler_inputs::file(data, transition.name));
    if transition.own
        && let Ok(packed) = local()
    {
        return Ok(packed);
    }
    match &transition.node {
        Some(node) => fetch_packed(access, node, transition.name),
        None => local().map_err(|error| unreadable_input_error(transition.name, &error.into())),
    }
}

/// Parses a compressed scheduler input.
pub(crate) fn parse(name: InputName, packed: &[u8]) -> Result<SavedInput, Failure> {
    scheduler_inputs::parse_compressed(name, packed)
        .map_err(|error| unreadable_input_error(name, &error))
}

/// Fetches a scheduler input from the given node.
pub fn fetch(access: &mut dyn Access, node: &str, name: InputName) -> Result<SavedInput, Failure> {
    parse(name, &fetch_packed(access, node, name)?)
}

fn fetch_packed(access: &mut dyn Access, node: &str, name: InputName) -> Result<Vec<u8>, Failure> {
    let mut packed = Vec::new();
    loop {
        let request = InputsRequest {
            node: Some(node.to_owned()),
            ask: NodeInputsRequest::Read {
                name: name.to_string(),
                offset: packed.len() as u64,
            },
        };
        let response = send_request(access, request)?.pop().map(|it| it.told);
        let why = match response {
            Some(NodeInputsResponse::Piece { of, .. }) if of > MAX_INPUT_BYTES => {
                format!("input too large ({of} bytes)")
            }
            Some(NodeInputsResponse::Piece { bytes, of }) => {
                let bytes = STANDARD.decode(bytes);
                let bytes = bytes.map_err(|e| Failure::new(CrmExit::PROTOCOL, e.to_string()))?;
                packed.extend_from_slice(&bytes);
                if !bytes.is_empty() && (packed.len() as u64) < of {
                    continue;
                }
                return Ok(packed);
            }
            Some(NodeInputsResponse::Failed(why)) => why,
            _ => "unexpected response".to_owned(),
        };
        let text = format!("failed to fetch scheduler input {name} from {node}: {why}");
        return Err(Failure::new(CrmExit::NO_SUCH, text)
            .with_hint("crm history lists the archived transitions"));
    }
}

fn unreadable_input_error(name: InputName, error: &scheduler_inputs::Error) -> Failure {
    Failure::new(CrmExit::NO_INPUT, format!("{name}: {error}"))
        .with_hint("crm history lists the archived transitions")
}
