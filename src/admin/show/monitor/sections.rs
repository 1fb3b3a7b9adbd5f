//! Selects the status sections: a default set, modified by command-line options.
//! (rules/simulation §14.1)

use std::ops::{BitOr, BitOrAssign};

use crate::failure::Failure;

/// A set of sections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Sections(u32);

impl Sections {
    pub const ATTRIBUTES: Self = Self(1);
    pub const BANS: Self = Self(1 << 1);
    pub const COUNTS: Self = Self(1 << 2);
    pub(crate) const DC: Self = Self(1 << 3);
    pub const FAILCOUNTS: Self = Self(1 << 4);
    pub(crate) const FAILURES: Self = Self(1 << 5);
    pub const FENCING_FAILED: Self = Self(1 << 6);
    pub const FENCING_PENDING: Self = Self(1 << 7);
    pub const FENCING_SUCCEEDED: Self = Self(1 << 8);
    pub(crate) const MAINT_MODE: Self = Self(1 << 9);
    pub(crate) const NODES: Self = Self(1 << 10);
    pub const OPERATIONS: Self = Self(1 << 11);
    pub(crate) const OPTIONS: Self = Self(1 << 12);
    pub(crate) const RESOURCES: Self = Self(1 << 13);
    pub(crate) const STACK: Self = Self(1 << 14);
    pub const TICKETS: Self = Self(1 << 15);
    pub(crate) const TIMES: Self = Self(1 << 16);

    const FENCING: Self =
        Self(Self::FENCING_FAILED.0 | Self::FENCING_PENDING.0 | Self::FENCING_SUCCEEDED.0);
    const SUMMARY: Self =
        Self(Self::STACK.0 | Self::DC.0 | Self::TIMES.0 | Self::COUNTS.0 | Self::MAINT_MODE.0);
    pub(crate) const ALL: Self = Self((1 << 17) - 1);

    /// Returns the default sections.
    pub(crate) fn defaults(xml: bool) -> Self {
        if xml {
            return Self::ALL;
        }
        Self::SUMMARY
            | Self::NODES
            | Self::RESOURCES
            | Self::FAILURES
            | Self::FENCING_FAILED
            | Self::FENCING_PENDING
    }

    pub fn has(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }
}

impl BitOr for Sections {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitOrAssign for Sections {
    fn bitor_assign(&mut self, other: Self) {
        self.0 |= other.0;
    }
}

const SECTION_NAMES: [(&str, Sections); 19] = [
    ("attributes", Sections::ATTRIBUTES),
    ("bans", Sections::BANS),
    ("counts", Sections::COUNTS),
    ("dc", Sections::DC),
    ("failcounts", Sections::FAILCOUNTS),
    ("failures", Sections::FAILURES),
    ("fencing", Sections::FENCING),
    ("fencing-failed", Sections::FENCING_FAILED),
    ("fencing-pending", Sections::FENCING_PENDING),
    ("fencing-succeeded", Sections::FENCING_SUCCEEDED),
    ("maint-mode", Sections::MAINT_MODE),
    ("nodes", Sections::NODES),
    ("operations", Sections::OPERATIONS),
    ("options", Sections::OPTIONS),
    ("resources", Sections::RESOURCES),
    ("stack", Sections::STACK),
    ("summary", Sections::SUMMARY),
    ("tickets", Sections::TICKETS),
    ("times", Sections::TIMES),
];

/// A command-line change to the set; changes apply in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SectionChange {
    /// `--include` with a list.
    Include(String),
    /// `--exclude` with a list.
    Exclude(String),
    /// An option that enables specific sections.
    Add(Sections),
}

/// The selected sections, and the id prefix of the bans to show.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selection {
    pub sections: Sections,
    pub(crate) ban_prefix: String,
}

impl Selection {
    /// Applies changes from left to right.
    pub fn new(xml: bool, changes: &[SectionChange]) -> Result<Self, Failure> {
        let mut selection = Selection {
            sections: Sections::defaults(xml),
            ban_prefix: String::new(),
        };
        // In text output, cluster options are shown only if requested by name.
        let all = if xml {
            Sections::ALL
        } else {
            Sections::ALL.without(Sections::OPTIONS)
        };
        for change in changes {
            match change {
                SectionChange::Add(sections) => selection.sections |= *sections,
                SectionChange::Include(list) => {
                    for word in list.split(',') {
                        match word {
                            "all" => selection.sections = all,
                            "none" => selection.sections = Sections::default(),
                            "default" | "defaults" => {
                                selection.sections |= Sections::defaults(xml);
                            }
                            _ => {
                                if let Some(prefix) = word.strip_prefix("bans:") {
                                    selection.ban_prefix = prefix.to_owned();
                                }
                                selection.sections |= parse_section("--include", word)?;
                            }
                        }
                    }
                }
                SectionChange::Exclude(list) => {
                    for word in list.split(',') {
                        match word {
                            "all" => selection.sections = Sections::default(),
                            "none" => selection.sections = all,
                            _ => {
                                let excluded = parse_section("--exclude", word)?;
                                selection.sections = selection.sections.without(excluded);
                            }
                        }
                    }
                }
            }
        }
        Ok(selection)
    }
}

fn parse_section(option: &str, word: &str) -> Result<Sections, Failure> {
    let name = word.split_once(':').map_or(word, |(name, _)| name);
    let known = SECTION_NAMES.iter().find(|(known, _)| *known == name);
    known.map(|(_, sections)| *sections).ok_or_else(|| {
        let names: Vec<&str> = SECTION_NAMES.iter().map(|(name, _)| *name).collect();
        let text = if word == "list" {
            format!("{option} takes a list of sections")
        } else {
            format!("{option}: unknown section `{word}`")
        };
        Failure::usage(text).with_hint(format!("all, none, default, {}", names.join(", ")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(xml: bool, changes: &[SectionChange]) -> Selection {
        Selection::new(xml, changes).expect("sections that exist")
    }

    #[test]
    fn lists_are_applied_from_left_to_right() {
        let list = [
            SectionChange::Exclude("all".into()),
            SectionChange::Include("nodes,bans:cli-".into()),
        ];
        let found = select(false, &list);
        assert_eq!(found.sections, Sections::NODES | Sections::BANS);
        assert_eq!(found.ban_prefix, "cli-");
        let list = [
            SectionChange::Include("nodes".into()),
            SectionChange::Exclude("all".into()),
        ];
        assert_eq!(select(true, &list).sections, Sections::default());
    }

    #[test]
    fn all_leaves_options_out_in_text_only() {
        let all = [SectionChange::Include("all".into())];
        assert!(!select(false, &all).sections.has(Sections::OPTIONS));
        assert!(select(true, &all).sections.has(Sections::OPTIONS));
        assert!(Selection::new(true, &[SectionChange::Include("nonsense".into())]).is_err());
    }
}
