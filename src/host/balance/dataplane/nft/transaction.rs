//! Builds the transaction that turns the current table into the desired one. Sets that are still
//! needed are kept, along with their clients and connections.
//!
//! `nft` lists a table differently from how it was written, and the format varies between versions,
//! so the written text and the listing cannot be compared directly. Instead, the table is listed
//! once after writing. A digest of the written text and the listing becomes the name of an empty
//! chain, the *seal*. Any change to a rule invalidates the seal.

use std::net::SocketAddr;

use md5::{Digest, Md5};

use super::text::{self, Family, FamilyTable};

const SEAL_PREFIX: &str = "seal_";

/// One `nft` transaction.
#[derive(Debug)]
pub(super) struct NftTransaction(String);

impl NftTransaction {
    /// Builds the transaction that turns the listed table into the desired table. Either table may
    /// be absent.
    pub(super) fn new(
        name: &str,
        family: Family,
        desired: Option<&FamilyTable>,
        listed: Option<&str>,
    ) -> Self {
        let table = format!("{} {name}", family.keyword());
        let Some(family_table) = desired else {
            return Self(format!("delete table {table}\n"));
        };
        // The table may have been deleted since it was listed.
        let mut text = format!("add table {table}\nflush table {table}\n");
        let listed = listed.unwrap_or_default();
        for chain in object_names(listed, "chain") {
            text.push_str(&format!("delete chain {table} {chain}\n"));
        }
        let is_wanted = |set: &&str| family_table.sets.iter().any(|(name, _)| name == set);
        for set in object_names(listed, "set").filter(|set| !is_wanted(set)) {
            text.push_str(&format!("delete set {table} {set}\n"));
        }
        let is_wanted = |policy: &&str| {
            family_table
                .timeout_policies
                .iter()
                .any(|(name, _)| name == policy)
        };
        for policy in timeout_policy_names(listed).filter(|policy| !is_wanted(policy)) {
            text.push_str(&format!("delete ct timeout {table} {policy}\n"));
        }
        text.push_str(&format!("table {table} {{\n{}}}\n", family_table.body()));
        Self(text)
    }

    pub(super) fn text(self) -> String {
        self.0
    }
}

/// Returns the listed servers that are no longer wanted.
pub(super) fn removed_servers(listed: &str, desired: &FamilyTable) -> Vec<SocketAddr> {
    let is_desired = |chain: &&str| desired.chains.iter().any(|(name, _)| name == chain);
    let removed = object_names(listed, "chain").filter(|chain| !is_desired(chain));
    removed.filter_map(text::server_of_chain).collect()
}

/// Returns the names of all objects of one kind in a listed table.
fn object_names<'a>(listed: &'a str, kind: &'a str) -> impl Iterator<Item = &'a str> {
    listed.lines().filter_map(move |line| {
        let mut words = line.split_whitespace();
        (words.next() == Some(kind) && line.ends_with('{')).then(|| words.next())?
    })
}

/// Returns the names of the `ct timeout` objects in a listed table.
fn timeout_policy_names(listed: &str) -> impl Iterator<Item = &str> {
    let lines = listed.lines().map(str::trim);
    lines.filter_map(|line| line.strip_prefix("ct timeout ")?.strip_suffix(" {"))
}

/// Returns the name of the seal chain: a digest of `family_table` and its listing. A matching name
/// proves that the listed table was written from `family_table` and has not been modified.
pub(super) fn seal_chain_name(family_table: &FamilyTable, listed: &str) -> String {
    let mut hasher = Md5::new();
    hasher.update(family_table.body());
    let mut skipping = false;
    for line in listed.lines().filter(|l| !l.trim().is_empty()) {
        let is_seal = line
            .trim_start()
            .starts_with(&format!("chain {SEAL_PREFIX}"));
        skipping = is_seal || skipping;
        if !skipping {
            hasher.update(line.trim());
            hasher.update("\n");
        }
        skipping = skipping && line.trim() != "}";
    }
    format!("{SEAL_PREFIX}{}", hex::encode(hasher.finalize()))
}

/// Whether the listed table matches the desired one.
pub(super) fn is_sealed(desired: Option<&FamilyTable>, listed: Option<&str>) -> bool {
    match (desired, listed) {
        (None, None) => true,
        (Some(family_table), Some(listed)) => {
            let seal = seal_chain_name(family_table, listed);
            seal_chain_names(listed).eq([seal.as_str()])
        }
        _ => false,
    }
}

/// Whether the table has no seal yet because it is being written.
pub(super) fn is_unfinished(listed: &str) -> bool {
    seal_chain_names(listed).next().is_none()
}

fn seal_chain_names(listed: &str) -> impl Iterator<Item = &str> {
    object_names(listed, "chain").filter(|name| name.starts_with(SEAL_PREFIX))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LISTED: &str = "table ip systole_lb_web {
	set open_10.0.0.1/80 {
		type ipv4_addr
	}

	chain to_10.0.0.1/80 {
		dnat to 10.0.0.1:80
	}

	chain to_fd00__1/8080 {
	}
}
";

    fn family_table(chains: &[&str]) -> FamilyTable {
        let chain = |name: &&str| ((*name).to_owned(), vec!["accept".to_owned()]);
        FamilyTable {
            family: Family::V4,
            timeout_policies: Vec::new(),
            sets: Vec::new(),
            chains: chains.iter().map(chain).collect(),
        }
    }

    #[test]
    fn transaction_preserves_needed_sets() {
        let mut family_table = family_table(&["to_10.0.0.2/80"]);
        let set = |name: &str| (name.to_owned(), "type ipv4_addr;".to_owned());
        family_table.sets = vec![set("open_10.0.0.2/80")];
        let text = |family_table: &FamilyTable| {
            NftTransaction::new("web", Family::V4, Some(family_table), Some(LISTED)).text()
        };
        insta::assert_snapshot!(text(&family_table), @"
            add table ip web
            flush table ip web
            delete chain ip web to_10.0.0.1/80
            delete chain ip web to_fd00__1/8080
            delete set ip web open_10.0.0.1/80
            table ip web {
              set open_10.0.0.2/80 { type ipv4_addr; }
              chain to_10.0.0.2/80 {
                accept
              }
            }
        ");
        family_table.sets = vec![set("open_10.0.0.1/80")];
        let text = text(&family_table);
        assert!(!text.contains("delete set"), "{text}");
    }

    #[test]
    fn a_changed_rule_breaks_the_seal() {
        let family_table = family_table(&["to_10.0.0.1/80"]);
        let sealed = |listed: &str| {
            let seal = seal_chain_name(&family_table, listed);
            let end = listed.rfind('}').unwrap();
            format!("{}\n\tchain {seal} {{\n\t}}\n}}\n", &listed[..end])
        };
        assert!(is_unfinished(LISTED));
        assert!(!is_sealed(Some(&family_table), Some(LISTED)));
        let listed = sealed(LISTED);
        assert!(!is_unfinished(&listed));
        assert!(is_sealed(Some(&family_table), Some(&listed)));
        let changed = listed.replace("10.0.0.1:80", "10.0.0.9:80");
        assert!(!is_sealed(Some(&family_table), Some(&changed)));
        let other = self::family_table(&["to_10.0.0.1/80", "spread"]);
        assert!(!is_sealed(Some(&other), Some(&listed)));
        assert!(!is_sealed(None, Some(&listed)));
        assert!(is_sealed(None, None));
    }

    #[test]
    fn removed_servers_are_found_by_chain_name() {
        let removed = removed_servers(LISTED, &family_table(&["to_10.0.0.1/80"]));
        assert_eq!(removed, ["[fd00::1]:8080".parse().unwrap()]);
    }
}
