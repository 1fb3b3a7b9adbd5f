//! Formats parameters that are common to all hosts or specific to one.

use crate::language::value_text;

/// Names and values.
pub(super) type Params = Vec<(&'static str, String)>;

/// Formats pairs as `name=value`.
pub(super) fn format_pairs(params: &[(&'static str, String)]) -> String {
    let pair = |(name, value): &(&str, String)| format!("{name}={}", value_text(value));
    params.iter().map(pair).collect::<Vec<_>>().join(" ")
}

/// Formats one `params` set with the values common to all hosts. Each host that has further values
/// gets another set, with a rule that selects the host.
pub(super) fn format_per_host(per_host: &[(&str, Params)]) -> String {
    let mut common = per_host
        .first()
        .map_or_else(Params::new, |(_, params)| params.clone());
    common.retain(|pair| per_host.iter().all(|(_, params)| params.contains(pair)));
    let mut text = format!("params {}", format_pairs(&common));
    for (host, params) in per_host {
        let mut own = params.clone();
        own.retain(|pair| !common.contains(pair));
        if !own.is_empty() {
            text.push_str(&format!(
                " params rule #uname eq {} {}",
                value_text(host),
                format_pairs(&own)
            ));
        }
    }
    text
}
