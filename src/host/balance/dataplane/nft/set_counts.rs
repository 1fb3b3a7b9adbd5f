//! Counts the open connections of each server from the set elements listed by `nft -j`.

use std::collections::BTreeMap;

use serde_json::Value;

use super::text::CLOSED_TIMEOUT_S;

/// Returns the number of elements in each set, excluding closed connections.
pub(super) fn parse_set_counts(listed: &str) -> Result<BTreeMap<String, u32>, String> {
    let listed: Value =
        serde_json::from_str(listed).map_err(|e| format!("nft printed no JSON: {e}"))?;
    let mut counts = BTreeMap::new();
    let objects = listed["nftables"].as_array().into_iter().flatten();
    for set in objects.filter_map(|object| object.get("set")) {
        let entries = set["elem"].as_array().into_iter().flatten();
        let is_open = |entry: &&Value| {
            let remaining_s = entry["elem"]["expires"].as_u64();
            remaining_s.is_some_and(|remaining_s| remaining_s > u64::from(CLOSED_TIMEOUT_S))
        };
        let count = entries.filter(is_open).count() as u32;
        counts.extend(set["name"].as_str().map(|name| (name.to_owned(), count)));
    }
    Ok(counts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closed_connections_are_not_counted() {
        let listed = r#"{"nftables": [{"metainfo": {"version": "1.0.6"}}, {"table": {"name": "t"}},
            {"set": {"name": "open_10.0.0.1/80", "elem": [
                {"elem": {"val": {"concat": ["10.0.0.9", 5000]}, "expires": 3599}},
                {"elem": {"val": {"concat": ["10.0.0.9", 5001]}, "expires": 90}}]}},
            {"set": {"name": "open_10.0.0.2/80"}}]}"#;
        let counts = parse_set_counts(listed).unwrap();
        assert_eq!(counts["open_10.0.0.1/80"], 1);
        assert_eq!(counts["open_10.0.0.2/80"], 0);
        assert!(
            parse_set_counts("Error")
                .unwrap_err()
                .starts_with("nft printed no JSON")
        );
    }
}
