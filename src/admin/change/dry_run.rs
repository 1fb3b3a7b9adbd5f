//! Evaluates a change on a private copy of the CIB.

use std::collections::BTreeSet;

use crate::{
    access::Access,
    analysis::validate::{self, Finding},
    cib::{Cib, upgrade},
    clock,
    failure::Failure,
    ops::{
        cluster::cluster_status,
        config_history::{configuration, entry, recall},
        configuration::Session,
        facts::facts_of,
        load::{Language, Text, load},
        node,
        restart::Before,
    },
    rpc::ClusterStatus,
    simulate::Draft,
    terms::CrmExit,
    xml::Element,
};

use super::{
    copy::Copy,
    fencing::{cannot_fence, is_on, vouched},
    request::{Change, NodeDeed, RscDeed},
};

/// Name used in messages for a text that does not come from a file.
const TEXT: &str = "the configuration";

/// Result of evaluating a change.
pub(super) struct Worked {
    /// The CIB that the change was evaluated against.
    pub(super) old: Cib,
    /// The changed CIB, or two successive CIBs if part of the change is temporary.
    pub(super) steps: Vec<Element>,
    /// Notes for the user.
    pub(super) notes: Vec<String>,
}

impl Worked {
    /// Returns the final CIB.
    pub(super) fn end(&self) -> &Element {
        self.steps.last().unwrap_or_else(|| self.old.root())
    }
}

impl Change {
    /// Evaluates the change against this CIB.
    pub(super) fn worked(&self, access: &mut dyn Access, old: Cib) -> Result<Worked, Failure> {
        let mut notes = Vec::new();
        let steps = match self {
            Self::Text {
                text,
                language,
                how,
            } => {
                let text = Text {
                    name: TEXT,
                    source: text,
                    language: language.unwrap_or_else(|| Language::of(text)),
                };
                let mut session = Session::new(old.clone());
                notes.extend(load(&mut session, &text, *how, access.live())?);
                vec![checked(&session, &mut notes)?]
            }
            Self::Rollback { number } => {
                let then = configuration(&entry(access, *number)?)?;
                let mut session = Session::new(old.clone());
                recall(&mut session, then, &BTreeSet::new());
                vec![checked(&session, &mut notes)?]
            }
            Self::Resource { id, deed } => {
                let mut copy = Copy(old.clone());
                match deed {
                    RscDeed::Restart => {
                        let before = Before::of(old.root(), std::slice::from_ref(id))?;
                        before.stop(&mut copy)?;
                        let stopped = copy.0.root().clone();
                        before.back(&mut copy)?;
                        vec![stopped, copy.0.into_root()]
                    }
                    deed => {
                        deed.done(&mut copy, id, &mut notes)?;
                        vec![copy.0.into_root()]
                    }
                }
            }
            Self::Node { name, deed } => {
                let mut copy = Copy(old.clone());
                node::known(&mut copy, name)?;
                match deed {
                    NodeDeed::Fence => {
                        // The `terminate` attribute makes the policy engine schedule the requested
                        // fencing.
                        node::set_transient(&mut copy, name, "terminate", Some("true"))?;
                        notes.extend(cannot_fence(&old, name));
                        vec![copy.0.into_root()]
                    }
                    NodeDeed::Confirm => {
                        let status = match access.live() {
                            true => Some(cluster_status(access)?),
                            false => None,
                        };
                        vec![off(&old, name, status.as_ref(), &mut notes)?]
                    }
                    deed => {
                        deed.done(&mut copy, name)?;
                        vec![copy.0.into_root()]
                    }
                }
            }
        };
        Ok(Worked { old, steps, notes })
    }
}

/// Returns the CIB after an operator has confirmed that this node is off.
fn off(
    old: &Cib,
    name: &str,
    status: Option<&ClusterStatus>,
    notes: &mut Vec<String>,
) -> Result<Element, Failure> {
    let facts = facts_of(old);
    if let Some(at) = facts.node_by_name(name)
        && let Some(why) = is_on(old, &facts, at, status)
    {
        notes.push(why);
        return Ok(old.root().clone());
    }
    notes.push(vouched(name));
    let mut draft = Draft::new(old.root(), clock::wall_s());
    draft
        .take_down(name, None)
        .map_err(|error| Failure::new(CrmExit::SOFTWARE, format!("failed to {error}")))?;
    Ok(draft.cib().clone())
}

/// Validates a session's changes and returns the resulting CIB.
fn checked(session: &Session, notes: &mut Vec<String>) -> Result<Element, Failure> {
    let new = session.changed();
    // `ms` creates a promotable clone in the current schema.
    let new = upgrade::todays_words(&new).unwrap_or(new);
    let findings = validate::changes(session.base.root(), &new);
    let (wrong, odd): (Vec<Finding>, Vec<Finding>) =
        findings.into_iter().partition(|it| it.wrong.is_some());
    notes.extend(odd.into_iter().map(|finding| finding.text));
    let mut wrong = wrong.into_iter();
    let Some(first) = wrong.next() else {
        return Ok(new);
    };
    let others: Vec<String> = wrong.map(|finding| finding.text).collect();
    let mut help: Vec<String> = first.cure.into_iter().collect();
    if !others.is_empty() {
        help.push(format!("other errors: {}", others.join("; ")));
    }
    Err(Failure {
        exit: first.wrong.unwrap_or(CrmExit::CONFIG),
        message: first.text,
        help: (!help.is_empty()).then(|| help.join("\n")),
        source: None,
    })
}
