//! When an address is announced. Pure.
//!
//! ```text
//! start: A | interval | A | interval | A ... again_ms ... A | A | A ... refresh, refresh, ...
//!        ^ start sends the first        ^ the helper process sends all the rest
//! ```

use super::param::AnnounceSettings;

/// Returns the pauses before the announcements that follow the first one, in milliseconds.
pub(super) fn pauses_ms(settings: AnnounceSettings) -> impl Iterator<Item = u64> {
    let burst = (1..settings.count).map(move |_| settings.interval_ms);
    let again = std::iter::once(settings.again_ms).chain(burst.clone());
    let again = again.filter(move |_| settings.again_ms > 0);
    let refresh = std::iter::repeat(settings.refresh_ms).take_while(|ms| *ms > 0);
    burst.chain(again).chain(refresh)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_bursts_are_followed_by_refreshes() {
        let pauses = |again_ms, refresh_ms| {
            let settings = AnnounceSettings {
                count: 2,
                again_ms,
                refresh_ms,
                ..AnnounceSettings::default()
            };
            pauses_ms(settings).take(5).collect::<Vec<_>>()
        };
        assert_eq!(pauses(0, 0), [200]);
        assert_eq!(pauses(5000, 0), [200, 5000, 200]);
        assert_eq!(pauses(5000, 9000), [200, 5000, 200, 9000, 9000]);
    }
}
