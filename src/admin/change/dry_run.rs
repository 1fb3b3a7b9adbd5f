//! Evaluates a change on a private copy of the CIB.

mod probes;

use crate::{
    access::Access,
    analysis::validate::{self, ValidationFinding},
    cib::{
        Cib,
        edit::{ConfigEdit, Resolution, configuration_of, with_configuration},
    },
    clock,
    failure::Failure,
    ops::{
        cluster::cluster_status,
        configuration::ConfigSession,
        facts::facts_of,
        load::{InputFormat, LoadInput, LoadMode, load},
        masked_load::load_without_secrets,
        node,
        restart::SavedTargetRoles,
    },
    policy::facts::NodeKind,
    rpc::ClusterStatus,
    simulate::WorkingCib,
    terms::CrmExit,
    xml::Element,
};

use super::{
    copy::InMemoryCib,
    fencing::{manual_confirmation_warning, why_confirmation_unneeded, why_unfenceable},
    form::delete_object,
    request::{ChangeRequest, NodeOperation, ResourceOperation},
    reversal::{lost_secrets, roll_back, undo},
    service::{require_ready_nodes, without_service},
};

/// Name used in messages for a text that does not come from a file.
const INLINE_SOURCE_NAME: &str = "the configuration";

/// Result of evaluating a change.
pub(super) struct EvaluatedChange {
    /// The CIB that the change was evaluated against.
    pub(super) old: Cib,
    /// The changed CIB, or two successive CIBs if part of the change is temporary.
    pub(super) steps: Vec<Element>,
    /// Notes for the user.
    pub(super) notes: Vec<String>,
    /// What the change takes from other changes. It needs the user's consent.
    pub(super) conflicts: Vec<String>,
}

impl EvaluatedChange {
    /// Returns the final CIB.
    pub(super) fn final_cib(&self) -> &Element {
        self.steps.last().unwrap_or_else(|| self.old.root())
    }
}

impl ChangeRequest {
    /// Returns this CIB with the change.
    ///
    /// # Errors
    /// Fails if the change is invalid.
    pub fn apply_to_copy(&self, access: &mut dyn Access, old: Cib) -> Result<Cib, Failure> {
        Ok(Cib::new(
            self.evaluate(access, old, false)?.final_cib().clone(),
        ))
    }

    /// Evaluates the change against this CIB. With `is_forced`, the errors of the validation are notes.
    pub(super) fn evaluate(
        &self,
        access: &mut dyn Access,
        old: Cib,
        is_forced: bool,
    ) -> Result<EvaluatedChange, Failure> {
        let (mut notes, mut conflicts) = (Vec::new(), Vec::new());
        let validate_session = |session: &ConfigSession, notes: &mut Vec<String>| {
            let new = session.result();
            let findings = validate::validate_load(old.root(), &new, session.has_import);
            notes.extend(judge_findings(findings, is_forced)?);
            Ok::<_, Failure>(new)
        };
        let steps = match self {
            Self::Batch(all) => {
                let mut cib = old.clone();
                for change in all {
                    let evaluated = change.evaluate(access, cib, is_forced)?;
                    cib = Cib::new(evaluated.final_cib().clone());
                    notes.extend(evaluated.notes);
                    conflicts.extend(evaluated.conflicts);
                }
                vec![cib.into_root()]
            }
            Self::Text {
                text,
                language,
                how: mode,
            } => {
                let session = load_text(access, &old, (text, *language, *mode), false, &mut notes)?;
                vec![validate_session(&session, &mut notes)?]
            }
            Self::Edit(edit) => {
                let mut session = ConfigSession::new(old.clone());
                notes.extend(edit.apply(&mut session.document)?);
                vec![validate_session(&session, &mut notes)?]
            }
            Self::Delete { id } => {
                let mut session = ConfigSession::new(old.clone());
                notes.extend(delete_object(&mut session.document, id)?);
                vec![validate_session(&session, &mut notes)?]
            }
            Self::AddService(service) => {
                let mut session = ConfigSession::new(old.clone());
                notes.extend(service.add_to(&mut session)?);
                notes.extend(service.prefer_present_node(access, &mut session)?);
                let new = validate_session(&session, &mut notes)?;
                if !is_forced {
                    notes.extend(require_ready_nodes(access, old.root(), &new)?);
                }
                vec![new]
            }
            Self::RemoveService { name } => {
                let new;
                (new, notes) = without_service(&old, name)?;
                let mut stopped = InMemoryCib(old.clone());
                SavedTargetRoles::record(old.root(), std::slice::from_ref(name))?
                    .stop(&mut stopped)?;
                vec![stopped.0.into_root(), new]
            }
            Self::Rollback { number } | Self::Undo { number } => {
                let mut session = ConfigSession::new(old.clone());
                let reversal = match self {
                    Self::Undo { .. } => undo(access, &mut session, *number)?,
                    _ => roll_back(access, &mut session, *number)?,
                };
                (notes, conflicts) = (reversal.notes, reversal.conflicts);
                notes.extend(lost_secrets(&old, session.document.configuration()));
                vec![validate_session(&session, &mut notes)?]
            }
            Self::Based { base, change } => {
                let base = with_configuration(old.root(), base.clone());
                let seen = Cib::new(base.clone());
                let own = match &**change {
                    Self::Text {
                        text,
                        language,
                        how,
                    } => {
                        let session =
                            load_text(access, &seen, (text, *language, *how), true, &mut notes)?;
                        Self::from(&session).evaluate(access, seen, is_forced)?
                    }
                    other => other.evaluate(access, seen, is_forced)?,
                };
                let new;
                (new, conflicts) = rebase(&ConfigEdit::between(&base, own.final_cib()), old.root());
                notes.extend(own.notes);
                vec![new]
            }
            Self::Session(pending) => {
                let new;
                (new, conflicts) = rebase(&pending.edit, old.root());
                let findings = validate::validate_load(old.root(), &new, pending.has_import);
                notes = judge_findings(findings, is_forced)?;
                vec![new]
            }
            Self::Resource { id, operation } => {
                let mut copy = InMemoryCib(old.clone());
                match operation {
                    ResourceOperation::Restart => super::rolling_restart::steps(&old, id)?,
                    operation => {
                        operation.apply(&mut copy, id, &mut notes)?;
                        vec![probes::with_expected_results(
                            &old, operation, copy.0, &mut notes,
                        )]
                    }
                }
            }
            Self::Node { name, operation } => {
                let mut copy = InMemoryCib(old.clone());
                node::ensure_node_exists(&mut copy, name)?;
                match operation {
                    NodeOperation::Fence => vec![with_node_fenced(copy, name, &mut notes)?],
                    NodeOperation::Confirm => {
                        let status = match access.live() {
                            true => Some(cluster_status(access)?),
                            false => None,
                        };
                        vec![with_node_confirmed_off(
                            &old,
                            name,
                            status.as_ref(),
                            &mut notes,
                        )?]
                    }
                    operation => {
                        operation.apply(&mut copy, name)?;
                        vec![copy.0.into_root()]
                    }
                }
            }
        };
        Ok(EvaluatedChange {
            old,
            steps,
            notes,
            conflicts,
        })
    }
}

fn load_text(
    access: &dyn Access,
    old: &Cib,
    (source, language, mode): (&str, Option<InputFormat>, LoadMode),
    is_edited_copy: bool,
    notes: &mut Vec<String>,
) -> Result<ConfigSession, Failure> {
    let text = LoadInput {
        name: INLINE_SOURCE_NAME,
        source,
        language: language.unwrap_or_else(|| InputFormat::detect(source)),
    };
    let mut session = ConfigSession {
        is_edited_copy,
        ..ConfigSession::new(old.clone())
    };
    notes.extend(match access.is_read_only() {
        true => load_without_secrets(&mut session, &text, mode, access.live())?,
        false => load(&mut session, &text, mode, access.live())?,
    });
    Ok(session)
}

/// Returns the current CIB with an edit, and what the edit overwrites there.
pub fn rebase(edit: &ConfigEdit, current: &Element) -> (Element, Vec<String>) {
    let merged = edit.merge(&configuration_of(current), Resolution::Overwrite);
    let conflicts = merged.conflicts.iter().map(ToString::to_string).collect();
    (with_configuration(current, merged.configuration), conflicts)
}

/// Returns the CIB after a requested fencing, which maintenance does not prevent.
fn with_node_fenced(
    mut copy: InMemoryCib,
    name: &str,
    notes: &mut Vec<String>,
) -> Result<Element, Failure> {
    if let Some(why) = why_unfenceable(&copy.0, name) {
        notes.push(why);
        return Ok(copy.0.into_root());
    }
    let facts = facts_of(&copy.0);
    if facts
        .node_by_name(name)
        .is_some_and(|it| facts.node_kind(it) == NodeKind::Cluster)
    {
        return with_node_off(&copy.0, name);
    }
    // The policy engine knows what else the fencing of a remote node takes.
    node::set_transient(&mut copy, name, "terminate", Some("true"))?;
    Ok(copy.0.into_root())
}

/// Returns the CIB after an operator has confirmed that this node is off.
fn with_node_confirmed_off(
    old: &Cib,
    name: &str,
    status: Option<&ClusterStatus>,
    notes: &mut Vec<String>,
) -> Result<Element, Failure> {
    let facts = facts_of(old);
    if let Some(at) = facts.node_by_name(name)
        && let Some(why) = why_confirmation_unneeded(old, &facts, at, status)
    {
        notes.push(why);
        return Ok(old.root().clone());
    }
    notes.push(manual_confirmation_warning(name));
    with_node_off(old, name)
}

fn with_node_off(old: &Cib, name: &str) -> Result<Element, Failure> {
    let mut working_cib = WorkingCib::new(old.root(), clock::wall_s());
    working_cib
        .take_down(name, None)
        .map_err(|error| Failure::new(CrmExit::SOFTWARE, error.to_string()))?;
    Ok(working_cib.cib().clone())
}

/// Returns the warnings of a validation, or fails with its errors unless they are forced.
pub fn judge_findings(
    findings: Vec<ValidationFinding>,
    is_forced: bool,
) -> Result<Vec<String>, Failure> {
    let (errors, warnings): (Vec<_>, Vec<_>) =
        (findings.into_iter()).partition(|it| it.wrong.is_some() && !is_forced);
    let mut errors = errors.into_iter();
    let Some(first) = errors.next() else {
        return Ok(warnings.into_iter().map(|it| it.text).collect());
    };
    let others: Vec<String> = errors.map(|finding| finding.text).collect();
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
