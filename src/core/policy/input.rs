//! Inputs to the policy engine other than the CIB.

/// Settings for one scheduler run. The policy engine never reads the clock itself.
#[derive(Debug, Clone)]
pub struct Input {
    /// The effective time in seconds since the epoch, used by every rule, expiry and deadline.
    pub now_s: i64,
    /// The local UTC offset, used for dates that specify a time but no offset (rules/input §6.1).
    pub utc_offset_s: i32,
    /// Overrides `have-quorum` of the CIB.
    pub quorum: Option<bool>,
    /// Whether the input was saved with private values blanked. If so, a resource's parameters
    /// count as unchanged when the secure digest matches (rules/actions §6.2). True for files and
    /// pipes, false in the daemon.
    pub sanitized: bool,
    /// Whether score contributions are recorded with their causes.
    pub causes: bool,
    /// Whether each resource's node scores are recorded for display.
    pub scores: bool,
}

impl Input {
    /// Returns the settings for a run on live data at the given time.
    #[must_use]
    pub fn at(now_s: i64) -> Self {
        Self {
            now_s,
            utc_offset_s: 0,
            quorum: None,
            sanitized: false,
            causes: true,
            scores: true,
        }
    }
}
