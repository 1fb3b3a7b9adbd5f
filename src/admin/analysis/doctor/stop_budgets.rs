//! Reports services whose failover is delayed by a long stop budget. The stop budget is the time
//! that a lost node is given to stop a resource.

use super::{DoctorInput, Finding, Severity};
use crate::analysis::takeover::{self, TakeoverDelay};
use crate::cib::Cib;
use crate::cib::config::options;
use crate::coordinator::ownership::{self, ExpiryCommitment};
use crate::terms::span::readable;

/// Approximate failover delay with a watchdog that has a typical timeout.
const WATCHDOG_FAILOVER_MS: u64 = 15_000;

pub(super) fn findings(input: &DoctorInput<'_>) -> Vec<Finding> {
    let nodes = super::config::cluster_node_names(input);
    if nodes.len() < 2 {
        return Vec::new();
    }
    let delays = takeover::takeover_delays(input.cib, input.facts, input.cluster, &nodes);
    let cause = |resource: &str| {
        let mut owners = ownership::owners(input.cib).filter(|it| it.base_resource() == resource);
        let exposure = owners.find_map(|it| it.commitment()?.isolation.exposure())?;
        Some(format!(": {}", takeover::describe_exposure(exposure)))
    };
    let slow = |(resource, delay): (String, TakeoverDelay)| match delay {
        TakeoverDelay::Budget(ms) if ms > WATCHDOG_FAILOVER_MS => Some(Finding {
            severity: Severity::Note,
            kind: "slow-failover",
            what: format!(
                "failover of {resource} is delayed by {}{}",
                readable(ms),
                cause(&resource).unwrap_or_default()
            ),
            why: match ownership::owners_of(input.cib, &resource).any(takeover::survives_kill) {
                true => {
                    "Recovery waits for the stop timeouts of the resource and its dependents. A \
                     watchdog or a fence device would shorten the wait."
                }
                false => {
                    "Recovery waits for the stop timeouts of the resource and its dependents. A \
                     watchdog or a fence device would shorten the wait. So would the meta attribute \
                     stop-grace, for a service that may be killed early."
                }
            },
            object: resource.clone(),
            command: "crm drill --all-single-failures      (shows each service's failover time)"
                .into(),
        }),
        _ => None,
    };
    let slow = delays.into_iter().filter_map(slow);
    slow.chain(ungated_addresses(input.cib)).collect()
}

/// Reports the addresses for which `address-lease` is set but not in force.
fn ungated_addresses(cib: &Cib) -> impl Iterator<Item = Finding> {
    let is_set = options::value(cib, "address-lease").is_some();
    let is_ungated = |it: ExpiryCommitment| it.short_lease_ms.is_some() && !it.is_gated;
    let ungated =
        ownership::owners(cib).filter(move |it| is_set && it.commitment().is_some_and(is_ungated));
    ungated.map(|owner| Finding {
        severity: Severity::Warning,
        kind: "address-not-gated",
        what: format!(
            "address-lease does not apply to {} on {}",
            owner.resource(),
            owner.node()
        ),
        object: owner.resource().to_owned(),
        why: "The node's address gate is not working, so failover waits for fencing or the default short \
              lease. The gate needs a kernel with nftables, and cannot cover an address in another \
              network namespace.",
        command: "modprobe nf_tables      (on that node; its guard logs other causes)".into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_lease_without_a_gate_is_reported() {
        let count = |option: &str, gated: &str| {
            let text = format!(
                "<cib><configuration><crm_config><cluster_property_set id='o'>\
                 <nvpair id='a' name='{option}' value='250ms'/></cluster_property_set></crm_config>\
                 </configuration><status><ownership><owner resource='vip' node='h1' on-loss='stop' \
                 budget-ms='350' short-lease-ms='1100' gated='{gated}'/></ownership></status></cib>"
            );
            ungated_addresses(&Cib::parse(text, &crate::xml::Limits::CIB).unwrap()).count()
        };
        assert_eq!(count("address-lease", ""), 1);
        assert_eq!(count("address-lease", "true"), 0);
        assert_eq!(count("other", ""), 0);
    }
}
