//! Detects the type of an imported file from its content.

use crate::language::KEYWORDS;

/// The file types that can be imported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum ImportFormat {
    /// A Pacemaker CIB as XML
    Cib,
    /// A crm shell file
    Crm,
    /// A corosync.conf
    Corosync,
    /// A keepalived.conf
    Keepalived,
}

const COROSYNC_KEYWORDS: &[&str] = &["totem", "nodelist", "quorum", "logging", "qb", "service"];
const KEEPALIVED_KEYWORDS: &[&str] = &[
    "vrrp_",
    "global_defs",
    "virtual_server",
    "static_",
    "include",
    "bfd_instance",
    "track_file",
    "linkbeat_",
    "net_namespace",
    "global_tracking",
    "@",
    "$",
];

impl ImportFormat {
    /// Detects the type from the first line that identifies one.
    pub(crate) fn detect(text: &str) -> Option<ImportFormat> {
        if text
            .trim_start_matches('\u{feff}')
            .trim_start()
            .starts_with('<')
        {
            return Some(ImportFormat::Cib);
        }
        text.lines().find_map(|line| {
            let line = line.trim();
            let word = line.split([' ', '\t', '{']).next().unwrap_or_default();
            if word.is_empty() || word.starts_with(['#', '!']) {
                None
            } else if COROSYNC_KEYWORDS.contains(&word) {
                Some(ImportFormat::Corosync)
            } else if KEEPALIVED_KEYWORDS
                .iter()
                .any(|known| word.starts_with(known))
            {
                Some(ImportFormat::Keepalived)
            } else if KEYWORDS.contains(&word) || matches!(word, "configure" | "crm" | "cib") {
                Some(ImportFormat::Crm)
            } else {
                None
            }
        })
    }
}
