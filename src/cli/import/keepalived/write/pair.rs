//! Generates what is specific to one host of a pair. Its cluster has no other node, so a failed
//! check cannot move the VRRP speaker; it puts the speaker in the fault state instead.

use crate::import::PairSettings;
use crate::import::draft::ImportBuilder;
use crate::import::note::{BlockSyntaxError, SourceLocation};
use crate::language::value_text;

use super::params::{Params, format_pairs};
use super::{FailoverUnit, check, unique_id};
use crate::analysis::pair::{OPTION, STATELESS_ATTRIBUTE};

/// Adds the speaker parameters of a pair to those from the file.
pub(super) fn add_speaker_params(settings: PairSettings, params: &mut Params) {
    params.push(("pair", "true".to_owned()));
    if !settings.probes {
        params.push(("ask", "false".to_owned()));
    }
    // When a partition heals, the winner may never hear the loser. It would then not announce the
    // addresses again, and the loser's clients would keep using the wrong MAC.
    let last_advert = "higher_prio_send_advert";
    if !params.iter().any(|(name, _)| *name == last_advert) {
        params.push((last_advert, "true".to_owned()));
    }
}

/// Returns a parameter set for each check whose failure is a fault.
pub(super) fn fault_params(unit: &FailoverUnit<'_>) -> String {
    let mut sets: Vec<String> = Vec::new();
    for (_, track) in unit.tracks() {
        let (keyword, name) = (track.check.keyword(), track.check.name());
        let fault = format_pairs(&[("fault", format!("{keyword} {name} reports a failure"))]);
        for (_, rule) in check::rules(track) {
            let condition = rule.strip_prefix("-inf: ");
            let set = condition.map(|condition| format!(" params rule {condition} {fault}"));
            if let Some(set) = set.filter(|set| !sets.contains(set)) {
                sets.push(set);
            }
        }
    }
    sets.concat()
}

/// Confines a failover unit to its host, because its parameters are wrong on a node that joins
/// later.
pub(super) fn write_location(
    unit: &FailoverUnit<'_>,
    name: &str,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    for host in unit.hosts() {
        let id = unique_id(&format!("{name}-on-{host}"), builder);
        let host = value_text(host);
        let line = format!("location {id} {name} resource-discovery=exclusive 0: {host}");
        builder.add_statement(unit.at, &line)?;
    }
    Ok(())
}

/// Turns pair mode on. Call it after all resources have been generated.
pub(super) fn write_options(
    at: &SourceLocation,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    // A failed start bans a resource from the only node, so failures must expire.
    builder.add_meta_attribute(|_| true, "failure-timeout", "30s");
    // The only generated process is the reader of a notification FIFO.
    builder.add_meta_attribute(|kind| kind == "process", STATELESS_ATTRIBUTE, "true");
    builder.add_statement(at, &format!("property stonith-enabled=false {OPTION}=true"))
}
