//! Converts short advert intervals to the option `address-lease`, so that an import does not slow
//! down failover.

use super::FailoverUnit;
use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::Instance;
use crate::import::note::BlockSyntaxError;
use crate::language::Document;

const OPTION: &str = "address-lease";
/// Shorter leases are for operators to choose. The upper bound is the default short lease.
const RANGE_MS: std::ops::Range<u64> = 250..1_100;

/// Sets the option if every instance fails over sooner than the default allows. An existing value
/// stays, because it applies to the whole cluster.
pub(super) fn write(
    units: &[FailoverUnit<'_>],
    existing: Option<&Document>,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let options = existing.and_then(|it| it.configuration().child("crm_config"));
    let is_set = builder.has_option(&[OPTION])
        || options.is_some_and(|it| {
            it.descendants()
                .any(|pair| pair.get("name") == Some(OPTION))
        });
    let instances = units
        .iter()
        .flat_map(FailoverUnit::instances)
        .map(|(_, it)| it);
    let slowest = instances.max_by_key(|it| takeover_ms(it));
    let Some(slowest) = slowest.filter(|it| !is_set && takeover_ms(it) < RANGE_MS.end) else {
        return Ok(());
    };
    let line = format!(
        "property {OPTION}={}ms",
        takeover_ms(slowest).max(RANGE_MS.start)
    );
    let text = format!(
        "{line}: all independent addresses of the cluster move when their node is silent for that long"
    );
    builder.note_converted(&slowest.at, "failover time", text);
    builder.add_statement(&slowest.at, &line)
}

/// Returns the mean time from the master's failure until a backup has missed enough adverts.
fn takeover_ms(instance: &Instance) -> u64 {
    let number = |name| instance.vrrp_params.get(name)?.parse::<f64>().ok();
    (1000.0 * number("advert_int").unwrap_or(1.0) * (number("missed").unwrap_or(3.0) - 0.5)).round()
        as u64
}
