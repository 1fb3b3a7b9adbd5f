//! The round of `systole maintain`: its record in the status section, and the configuration that
//! drains the node whose turn it is. Both change in one write.

pub(crate) mod drain;
mod round;

pub use round::{Aftermath, Ban, Finished, Halt, Phase, Request, Round, Turn};

use crate::access::Access;
use crate::cib::{Cib, Command};
use crate::failure::Failure;
use crate::xml::Element;

/// The comment of a round's changes in the configuration history.
pub const COMMENT: &str = "systole maintain";
const SECTION: &str = "maintenance";
const TAG: &str = "maintenance_round";
const ATTRIBUTE: &str = "record";

fn entry(cib: &Cib) -> Option<&Element> {
    cib.status()?.child(SECTION)?.child(TAG)
}

/// Returns the recorded round.
///
/// # Errors
/// Fails if the record is unreadable. To take it for absent would begin a second turn.
pub fn recorded_round(cib: &Cib) -> Result<Round, Failure> {
    let Some(entry) = entry(cib) else {
        return Ok(Round::default());
    };
    serde_json::from_str(entry.get(ATTRIBUTE).unwrap_or_default()).map_err(|error| {
        let text = format!("the record of `systole maintain` is unreadable: {error}");
        Failure::new(crate::terms::CrmExit::DATA, text).with_hint(format!(
            "if no node is being maintained, run: cibadmin --delete --xpath /cib/status/{SECTION}"
        ))
    })
}

/// Returns the write that records `round` and makes the configuration agree with it, if either
/// differs. The cluster rejects the write if the record has changed since `cib` was read.
pub fn update_command(cib: &Cib, round: &Round) -> Option<Command> {
    let configuration = drain::commands(cib, round);
    if configuration.is_empty() && recorded_round(cib).is_ok_and(|it| it == *round) {
        return None;
    }
    let old = entry(cib).and_then(Element::id);
    let revision = old.and_then(|it| it.rsplit('-').next()?.parse::<u64>().ok());
    let new = Element::new(TAG)
        .with("id", format!("{TAG}-{}", revision.map_or(0, |it| it + 1)))
        .with(ATTRIBUTE, serde_json::json!(round).to_string());
    let section = Element::new(SECTION).with_child(new);
    let mut commands = match old.map(|id| Element::new(TAG).with("id", id)) {
        Some(old) => vec![
            // This changes nothing, but fails unless the revision is still there.
            Command::modify("status", old.clone()),
            Command::delete("status", old),
            Command::modify("status", section),
        ],
        None => vec![Command::create("status", section)],
    };
    commands.extend(configuration);
    Some(Command::transaction(commands))
}

/// Records `round` as the successor of the one in `cib`.
pub fn write_round(access: &mut dyn Access, cib: &Cib, round: &Round) -> Result<(), Failure> {
    let Some(mut command) = update_command(cib, round) else {
        return Ok(());
    };
    command.origin.client = "systole".into();
    command.origin.comment = COMMENT.into();
    access.write(command).map(drop)
}
