//! A node's part of a cluster-wide report. The node collects it asynchronously and the client
//! fetches it in chunks, so that messages stay small and no call takes minutes.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The name of the call that fetches a node's part of a report, for both peers and tools.
pub const REPORT_PART_CALL: &str = "report-part";

/// A tool's request to its daemon.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportPartRequest {
    /// The member to query.
    pub node: String,
    /// The request to forward.
    pub ask: NodeReportPartRequest,
}

/// A request to one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeReportPartRequest {
    /// Starts collecting.
    Collect(ReportPartSpec),
    /// Reads a chunk of a part.
    Read {
        /// The id returned when collection started.
        part: Uuid,
        /// The byte offset of the chunk.
        offset: u64,
    },
}

/// What to collect.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportPartSpec {
    /// Start of the time range, in Unix seconds.
    pub from_s: i64,
    /// End of the time range.
    pub to_s: i64,
    /// Whether to include the journal.
    pub search: bool,
    /// Additional log files.
    pub logs: Vec<String>,
    /// Additional parameter names whose values are masked in the report.
    pub masks: Vec<String>,
    /// Additional patterns to search the logs for.
    pub patterns: Vec<String>,
}

impl ReportPartSpec {
    /// Returns the `crm_report` arguments that collect this part locally.
    pub fn to_args(&self) -> Vec<String> {
        let mut words = vec![
            "--single-node".to_owned(),
            format!("--from=@{}", self.from_s),
            format!("--to=@{}", self.to_s),
        ];
        if !self.search {
            words.push("-M".to_owned());
        }
        words.extend(self.logs.iter().map(|it| format!("--logfile={it}")));
        words.extend(self.masks.iter().map(|it| format!("--mask={it}")));
        words.extend(self.patterns.iter().map(|it| format!("--pattern={it}")));
        words
    }
}

/// A node's response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReportPartResponse {
    /// Collection has started. Fetch the part with this id.
    Begun(Uuid),
    /// Collection is still in progress.
    Collecting,
    /// A chunk of the `.tar.bz2` archive.
    Piece {
        /// The data in base64; empty at the end of the archive.
        bytes: String,
        /// The total archive size.
        of: u64,
    },
    /// The part is unavailable for this reason.
    Failed(String),
}
