//! The meta attribute `restart-backoff`: a resource that keeps failing on a node waits before it is
//! started there again. The wait follows from the fail count, so it survives a change of leader, and
//! a cleanup ends it.

use crate::graph::Action;
use crate::policy::facts::{Facts, FailQuery};
use crate::terms::{Verb, span};

/// The wait after the second failure. It doubles with each further one.
pub const ATTRIBUTE: &str = "restart-backoff";
/// The longest wait.
pub const MAX_ATTRIBUTE: &str = "restart-backoff-max";
const DEFAULT_MAX_MS: u64 = 60_000;

/// Returns how long a planned action must still wait, in milliseconds.
pub fn remaining_ms(facts: &Facts, action: &Action) -> Option<u64> {
    let rsc = action.rsc.as_ref().filter(|_| action.task == Verb::Start)?;
    let rsc = facts.rsc_by_id(rsc.long_id.as_ref().unwrap_or(&rsc.id).as_str())?;
    let setting = |name| span::parse_ms(facts.rscs[rsc].meta.get(name)?).ok();
    let first_ms = setting(ATTRIBUTE)?;
    let node = facts.node_by_name(action.node.as_ref()?.name.as_str())?;
    let query = FailQuery {
        effective: true,
        launched: false,
    };
    let failures = facts.fail_count(&mut facts.timeouts_off.clone(), rsc, node, query);
    let doublings = u32::try_from(failures.count.value() - 2).ok()?;
    let max_ms = setting(MAX_ATTRIBUTE).unwrap_or(DEFAULT_MAX_MS.max(first_ms));
    let wait_ms = first_ms.saturating_mul(1 << doublings.min(30)).min(max_ms);
    // If the node's clock is ahead, the wait must still end.
    let elapsed_ms = (facts.now_s.abs_diff(failures.last_failure_s)).saturating_mul(1000);
    wait_ms.checked_sub(elapsed_ms).filter(|ms| *ms > 0)
}
