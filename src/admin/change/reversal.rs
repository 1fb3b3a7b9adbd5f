//! Takes changes of the history back: one of them, or all since a given one.

use std::collections::BTreeSet;

use crate::{
    access::Access,
    cib::Cib,
    cib::config::automatic::{keep_fencing_off, keep_fencing_on, keep_resource_defaults},
    cib::edit::{ConfigEdit, Conflict, Resolution, configuration_of},
    clock,
    failure::Failure,
    ops::{
        agent_state,
        config_history::{
            configuration_after, fetch_entries, fetch_entry, restore_configuration, with_nodes_of,
        },
        configuration::ConfigSession,
        holds::{self, Author},
        secrets,
    },
    rpc::AdminRequest,
    show::changes::format_summary,
    terms::CrmExit,
    xml::Element,
};

const FENCING_NOTE: &str =
    "fencing is left off, because nothing could start or stop without a device";

/// What the user must know about a reversal.
#[derive(Debug, Default)]
pub(super) struct Reversal {
    /// The later values that stay.
    pub(super) notes: Vec<String>,
    /// The later changes that are lost. They need the user's consent.
    pub(super) conflicts: Vec<String>,
}

/// Returns the edit that takes a change back. It does not add or remove nodes.
pub fn inverse_of(access: &mut dyn Access, number: u64) -> Result<ConfigEdit, Failure> {
    let base = configuration_after(&fetch_entry(access, number)?)?;
    if number < 2 {
        return Err(Failure::new(
            CrmExit::NO_SUCH,
            "the creation of the cluster cannot be undone",
        ));
    }
    let result = with_nodes_of(
        configuration_after(&fetch_entry(access, number - 1)?)?,
        &base,
    );
    Ok(ConfigEdit { base, result })
}

fn has_device(configuration: &Element) -> bool {
    (configuration.descendants()).any(|it| it.is("primitive") && it.get("class") == Some("stonith"))
}

/// Takes one change back in the session.
pub(super) fn undo(
    access: &mut dyn Access,
    session: &mut ConfigSession,
    number: u64,
) -> Result<Reversal, Failure> {
    let current = session.document.configuration();
    let inverse = inverse_of(access, number)?;
    let mut merged = inverse.merge(current, Resolution::Delete);
    // Fencing may have come on by itself for the device that this takes back.
    let is_last_device = has_device(current) && !has_device(&merged.configuration);
    let origin = if is_last_device {
        &inverse.result
    } else {
        current
    };
    let fencing = (keep_fencing_off(&mut merged.configuration, current)
        || keep_fencing_off(&mut merged.configuration, origin))
    .then(|| FENCING_NOTE.into());
    let reverted = agent_state::changed_keys(current, &merged.configuration);
    if merged.configuration != *current {
        restore_configuration(session, merged.configuration, &reverted);
    }
    let texts = |edit_wins| {
        let found = merged
            .conflicts
            .iter()
            .filter(|it| it.edit_wins == edit_wins);
        Vec::from_iter(found.map(Conflict::to_string))
    };
    Ok(Reversal {
        notes: texts(false).into_iter().chain(fencing).collect(),
        conflicts: texts(true),
    })
}

/// Gives the session the configuration after a change. If another user has made a change
/// since, all the later changes need consent.
pub(super) fn roll_back(
    access: &mut dyn Access,
    session: &mut ConfigSession,
    number: u64,
) -> Result<Reversal, Failure> {
    let mut earlier = configuration_after(&fetch_entry(access, number)?)?;
    let current = session.document.configuration();
    keep_resource_defaults(&mut earlier, current);
    keep_fencing_on(&mut earlier, current);
    let fencing = keep_fencing_off(&mut earlier, current).then(|| FENCING_NOTE.into());
    let held = holds::keep(&mut earlier, current, Author::History, clock::wall_s());
    restore_configuration(session, earlier, &BTreeSet::new());
    let mut later = fetch_entries(access, AdminRequest::Log { last: usize::MAX })?;
    later.retain(|it| it.number > number && !it.user.is_empty());
    let has_other_author = later.windows(2).any(|it| it[0].user != it[1].user)
        || (later.iter()).any(|it| it.uid.zip(access.uid()).is_some_and(|(a, b)| a != b));
    let lost = later.iter().filter(|_| has_other_author);
    Ok(Reversal {
        notes: held.into_iter().chain(fencing).collect(),
        conflicts: lost
            .map(|it| format!("this takes back change {}", format_summary(it)))
            .collect(),
    })
}

/// Names the secrets of the resources that a reversal brings back.
pub(super) fn lost_secrets(current: &Cib, restored: &Element) -> Vec<String> {
    let describe = |(id, name)| {
        format!(
            "the secret {name} ends with the deletion of {id}; if {id} fails, run crm resource \
             secret {id} set {name} - and then crm resource cleanup {id}"
        )
    };
    let ended = secrets::ended(restored, &configuration_of(current.root()));
    ended.into_iter().map(describe).collect()
}

/// Prefix of the comment that marks an undo in the history. The number of the change follows it. Stored comments are
/// parsed later, so the prefix must not change.
pub const UNDO_COMMENT_PREFIX: &str = "takes back change ";

/// Returns the history comment of an undo.
pub(super) fn undo_comment(number: u64, reason: Option<&str>) -> String {
    let reason = reason.map(|why| format!(": {why}")).unwrap_or_default();
    format!("{UNDO_COMMENT_PREFIX}{number}{reason}")
}
