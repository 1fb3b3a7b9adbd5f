//! Limits the logins that readiness checks cause. A device may lock its account after a few failures.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use systole_cluster::readiness::Fault;
use tokio::time::Instant;

use crate::cib::Cib;
use crate::fencer::Device;
use crate::terms::{NodeName, span};
use crate::xml::Element;

/// The shortest time until a device that has failed is tried again unasked.
const FAILURE_PAUSE: Duration = Duration::from_secs(3_600);

struct LastTest {
    device: Device,
    target: NodeName,
    at: Instant,
    has_passed: bool,
}

static TESTED: Mutex<Vec<LastTest>> = Mutex::new(Vec::new());

fn tested() -> MutexGuard<'static, Vec<LastTest>> {
    TESTED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Notes a test.
pub(super) fn note(device: &Device, target: &NodeName, has_passed: bool) {
    let mut all = tested();
    all.retain(|it| (&it.device.id, &it.target) != (&device.id, target));
    all.push(LastTest {
        device: device.clone(),
        target: target.clone(),
        at: Instant::now(),
        has_passed,
    });
}

/// Whether the last test still counts. It does not if its result is not the recorded `fault`, because
/// a new fault has to be found twice.
pub(super) fn is_current(
    device: &Device,
    target: &NodeName,
    fault: Option<&Fault>,
    interval: Duration,
) -> bool {
    let pause = match fault {
        Some(_) => interval.max(FAILURE_PAUSE),
        None => interval,
    };
    (tested().iter()).any(|it| {
        (&it.device, &it.target) == (device, target)
            && it.has_passed == fault.is_none()
            && it.at.elapsed() < pause
    })
}

/// Returns the longest timeout of the operations of one fence device or of all, in milliseconds.
/// Returns `None` if there is no such device.
pub(super) fn operation_timeout_ms(cib: &Cib, device: Option<&str>) -> Option<u64> {
    let all = cib
        .section("resources")
        .into_iter()
        .flat_map(Element::descendants);
    let devices = all.filter(|it| {
        it.get("class") == Some("stonith") && device.is_none_or(|id| it.id() == Some(id))
    });
    let defaults = cib
        .section("op_defaults")
        .into_iter()
        .flat_map(Element::descendants);
    let default = defaults
        .filter(|it| it.get("name") == Some("timeout"))
        .find_map(|it| it.get("value"));
    let parts = devices.flat_map(|it| std::iter::once(it).chain(it.descendants()));
    parts
        .map(|it| span::ms_or_zero(it.get("timeout").or(default)))
        .max()
}
