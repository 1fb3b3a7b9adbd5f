//! Relative updates, written literally as `value++` or `value+=N`. // rules/cluster §15.2

use crate::terms::Score;

/// Computes the new value. An invalid score counts as 0, and sums saturate at infinity.
pub(super) fn compute_value(requested: &str, old: Option<&str>) -> String {
    let Some(change) = requested.strip_prefix("value") else {
        return requested.to_owned();
    };
    let increment = match change.strip_prefix("+=") {
        Some(increment) => Score::parse(increment).unwrap_or(Score::ZERO),
        None if change == "++" => Score::from(1),
        None => return requested.to_owned(),
    };
    let old = old.and_then(Score::parse).unwrap_or(Score::ZERO);
    (old + increment).to_string()
}

/// Whether two values are equal, ignoring case. // rules/cluster §15.3
pub(super) fn values_equal(a: Option<&str>, b: Option<&str>) -> bool {
    match (a, b) {
        (Some(a), Some(b)) => a == b || a.eq_ignore_ascii_case(b),
        (None, None) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn increments_are_computed_from_old_value() {
        let rows = [
            ("value++", None, "1"),
            ("value++", Some("4"), "5"),
            ("value++", Some("INFINITY"), "INFINITY"),
            ("value+=7", Some("x"), "7"),
            ("value+=-7", Some("3"), "-4"),
            ("value+=999999", Some("5"), "INFINITY"),
            ("values", Some("5"), "values"),
            ("value+7", Some("5"), "value+7"),
        ];
        for (requested, old, new) in rows {
            assert_eq!(compute_value(requested, old), new, "{requested} of {old:?}");
        }
    }
}
