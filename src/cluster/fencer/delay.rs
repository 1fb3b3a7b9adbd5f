//! Fencing delays, which break the tie when two nodes try to fence each other.
//! // rules/cluster §16.4

use super::types::{Action, PriorityDelay};

/// Returns the delay of one run; `random` is an arbitrary random number.
pub(super) fn delay_ms(
    action: Action,
    requested: PriorityDelay,
    (base_ms, max_ms): (u64, u64),
    random: u64,
) -> u64 {
    if !action.kills() || requested == PriorityDelay::Disabled {
        return 0;
    }
    let device_delay = if max_ms == 0 {
        base_ms
    } else {
        let base_ms = base_ms.min(max_ms);
        let choices = (max_ms - base_ms) / 1000 + 1;
        base_ms + random % choices * 1000
    };
    device_delay + priority_delay_ms(requested)
}

/// Returns the maximum possible delay.
pub(super) fn max_delay_ms(
    action: Action,
    requested: PriorityDelay,
    (base_ms, max_ms): (u64, u64),
) -> u64 {
    if !action.kills() || requested == PriorityDelay::Disabled {
        return 0;
    }
    let device_delay = if max_ms == 0 { base_ms } else { max_ms };
    device_delay + priority_delay_ms(requested)
}

pub(super) fn priority_delay_ms(requested: PriorityDelay) -> u64 {
    match requested {
        PriorityDelay::Add(ms) => ms,
        PriorityDelay::None | PriorityDelay::Disabled => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays() {
        let off = |requested, device_delay, random| {
            delay_ms(Action::Off, requested, device_delay, random)
        };
        assert_eq!(off(PriorityDelay::None, (2000, 0), 7), 2000);
        assert_eq!(off(PriorityDelay::None, (2000, 5000), 0), 2000);
        assert_eq!(off(PriorityDelay::None, (2000, 5000), 3), 5000);
        assert_eq!(off(PriorityDelay::None, (2000, 5000), 4), 2000);
        assert_eq!(
            off(PriorityDelay::None, (9000, 5000), 4),
            5000,
            "base is lowered to max"
        );
        assert_eq!(off(PriorityDelay::Add(1500), (2000, 0), 0), 3500);
        assert_eq!(off(PriorityDelay::Disabled, (2000, 0), 0), 0);
        assert_eq!(delay_ms(Action::On, PriorityDelay::None, (2000, 0), 0), 0);
        assert_eq!(
            max_delay_ms(Action::Reboot, PriorityDelay::Add(1), (1, 7000)),
            7001
        );
    }
}
