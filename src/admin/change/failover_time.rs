//! Says how long a new service is down if its node is lost, and what would shorten that.

use std::time::Duration;

use crate::{
    access::Access,
    analysis::takeover::{TakeoverDelay, describe_exposure, takeover_delays},
    clock::Mono,
    coordinator::ownership::{self, Isolation, OwnershipEntry},
    failure::Failure,
    ops::facts::{facts_of, require_resource},
    terms::CrmExit,
    waiting::InterruptibleWait,
};

/// A node needs this long at most to find out whether it can cut a service off.
const VERDICT_WAIT_MS: u64 = 12_000;
/// By then, the node has examined a service that it has just started a second time.
const SECOND_VERDICT_MS: u64 = 1_500;
/// A longer wait is explained.
const LONG_WAIT_MS: u64 = 30_000;
/// The timeout that stands in for that of a unit without one.
const UNLIMITED_MS: u64 = 3_600_000;

/// Returns a line about the failover time of a running service, unless there is no other node.
/// Fails if the wait has no limit.
pub fn describe_failover(access: &mut dyn Access, name: &str) -> Result<Option<String>, Failure> {
    let (began, waiting) = (Mono::now(), InterruptibleWait::begin());
    loop {
        let cib = access.cib()?;
        let facts = facts_of(&cib);
        let members = facts.leaves(require_resource(&facts, &cib, name)?);
        let is_member = |it: &OwnershipEntry<'_>| {
            members
                .iter()
                .any(|at| facts.rscs[*at].xml_id == it.base_resource())
        };
        let owners = Vec::from_iter(ownership::owners(&cib).filter(is_member));
        let nodes = Vec::from_iter(owners.iter().map(|it| it.node().to_owned()));
        let delays = takeover_delays(&cib, &facts, None, &nodes);
        let delay_of = |it: &OwnershipEntry<'_>| delays.get(it.base_resource()).copied();
        let longest = owners
            .iter()
            .filter_map(delay_of)
            .max_by_key(|it| it.ms().unwrap_or(u64::MAX));
        let Some(delay) = longest.filter(|_| facts.nodes.len() > 1) else {
            return Ok(None);
        };
        let commitments = || owners.iter().filter_map(|it| it.commitment());
        let is_pending = commitments()
            .any(|it| it.isolation == Isolation::Unknown && it.short_lease_ms.is_none());
        let patience_ms = match is_pending {
            true => VERDICT_WAIT_MS,
            false => SECOND_VERDICT_MS,
        };
        if !facts.options.fencing_enabled && Mono::now().since(began) < patience_ms {
            waiting.pause(Duration::from_millis(50))?;
            continue;
        }
        let mut text = format!("if its node is lost, it starts elsewhere {}", delay.text());
        if delay.ms().is_some_and(|ms| ms <= LONG_WAIT_MS)
            || matches!(delay, TakeoverDelay::Fencing(_))
        {
            return Ok(Some(text));
        }
        text.extend(
            commitments()
                .find_map(|it| it.isolation.exposure())
                .map(|it| format!(", because {}", describe_exposure(it))),
        );
        let choices =
            "a fence device or a watchdog would shorten that, and so would a shorter stop timeout";
        return match delay.ms().is_some_and(|ms| ms < UNLIMITED_MS) {
            true => Ok(Some(format!("{text}; {choices}"))),
            false => Err(Failure::new(
                CrmExit::ERROR,
                format!("{name} would not fail over in time: {text}; {choices}"),
            )),
        };
    }
}
