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
pub fn recorded_round(cib: &Cib) -> Round {
    let text = entry(cib).and_then(|it| it.get(ATTRIBUTE));
    (text.and_then(|it| serde_json::from_str(it).ok())).unwrap_or_default()
}

/// Returns the write that records `round` and makes the configuration agree with it, if either
/// differs. The cluster rejects the write if the record has changed since `cib` was read.
pub fn update_command(cib: &Cib, round: &Round) -> Option<Command> {
    let configuration = drain::commands(cib, round);
    if configuration.is_empty() && *round == recorded_round(cib) {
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
