//! The table of cluster options: name, former name, type, default and help text.

use crate::{
    cib::{Cib, config::nvset},
    terms::{Score, span, text},
};

/// The type of an option's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A boolean.
    Boolean,
    /// An integer or an infinity.
    Integer,
    /// A non-negative integer.
    Count,
    /// A score.
    Score,
    /// A duration.
    Duration,
    /// A duration within these bounds, in milliseconds.
    DurationBetween(u64, u64),
    /// A duration, or a negative number to derive it automatically.
    Timeout,
    /// A number with `%`.
    Percentage,
    /// Any text.
    Text,
    /// A version.
    Version,
    /// One of these keywords.
    Choice(&'static [&'static str]),
}

/// One cluster option.
#[derive(Debug, Clone, Copy)]
pub struct ClusterOption {
    /// The option name.
    pub name: &'static str,
    /// The former name, which is still accepted.
    pub old_name: Option<&'static str>,
    /// The value type.
    pub kind: Kind,
    /// The default value.
    pub default: Option<&'static str>,
    /// The help text.
    pub help: &'static str,
    /// The intended users.
    pub audience: Audience,
}

/// Help text prefix of options that are accepted but have no effect in Systole.
const NO_EFFECT_PREFIX: &str = "No effect here: ";

impl ClusterOption {
    /// For an option that has no effect in Systole, returns the text that explains what applies
    /// instead. Returns `None` for all other options.
    pub fn no_effect_reason(&self) -> Option<&'static str> {
        self.help.strip_prefix(NO_EFFECT_PREFIX)
    }
}

/// The intended users of an option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    /// General use.
    Everyone,
    /// Advanced use only.
    Advanced,
    /// Set by the cluster itself.
    Cluster,
    /// Deprecated.
    Deprecated,
    /// General use, specific to Systole. Pacemaker-compatible tools do not list it.
    Systole,
}

use Audience::{Advanced, Cluster, Deprecated, Everyone, Systole};
use Kind::{Boolean, Choice, Count, Duration, Integer, Percentage, Text, Timeout, Version};

const fn option(
    name: &'static str,
    kind: Kind,
    default: &'static str,
    audience: Audience,
    help: &'static str,
) -> ClusterOption {
    ClusterOption {
        name,
        old_name: None,
        kind,
        default: Some(default),
        help,
        audience,
    }
}

const fn with_old_name(old_name: &'static str, option: ClusterOption) -> ClusterOption {
    ClusterOption {
        old_name: Some(old_name),
        ..option
    }
}

const fn without_default(option: ClusterOption) -> ClusterOption {
    ClusterOption {
        default: None,
        ..option
    }
}

/// All options, in the order in which tools list them.
pub const OPTIONS: &[ClusterOption] = &[
    without_default(option(
        "dc-version",
        Version,
        "",
        Cluster,
        "Software version on the DC",
    )),
    without_default(option(
        "cluster-infrastructure",
        Text,
        "",
        Cluster,
        "Messaging and membership layer in use",
    )),
    without_default(option(
        "cluster-name",
        Text,
        "",
        Everyone,
        "Name of the cluster, available to rules and templates",
    )),
    option(
        "dc-deadtime",
        Duration,
        "20s",
        Everyone,
        "How long the cluster waits at startup for an unseen node to appear before it treats the \
         node as lost; the minimum is 20s",
    ),
    option(
        "cluster-recheck-interval",
        Duration,
        "15min",
        Everyone,
        "Idle time after which the policy engine runs again, to evaluate time-based rules and \
         timeouts",
    ),
    option(
        "election-timeout",
        Duration,
        "2min",
        Advanced,
        "No effect here: the election timeout is set by the timing profile that the daemons are \
         started with",
    ),
    option(
        "shutdown-escalation",
        Duration,
        "20min",
        Advanced,
        "How long a node waits for a graceful shutdown before it exits anyway",
    ),
    option(
        "join-integration-timeout",
        Duration,
        "3min",
        Advanced,
        "No effect here: node-pending-timeout limits how long a member may take to join",
    ),
    option(
        "join-finalization-timeout",
        Duration,
        "30min",
        Advanced,
        "No effect here: node-pending-timeout limits how long a member may take to join",
    ),
    option(
        "transition-delay",
        Duration,
        "0s",
        Advanced,
        "How long to wait for further events before computing a transition; this delays every \
         recovery",
    ),
    option(
        "no-quorum-policy",
        Choice(&["stop", "freeze", "ignore", "demote", "fence", "suicide"]),
        "stop",
        Everyone,
        "What nodes without quorum do with their resources",
    ),
    option(
        "shutdown-lock",
        Boolean,
        "false",
        Everyone,
        "Lock resources to a node that was shut down cleanly, instead of moving them",
    ),
    option(
        "shutdown-lock-limit",
        Duration,
        "0",
        Everyone,
        "Time after which a shutdown lock expires; 0 means never",
    ),
    option(
        "enable-acl",
        Boolean,
        "false",
        Everyone,
        "Enforce access control lists",
    ),
    option(
        "symmetric-cluster",
        Boolean,
        "true",
        Everyone,
        "Whether resources may run on any node by default",
    ),
    option(
        "maintenance-mode",
        Boolean,
        "false",
        Everyone,
        "Do not monitor, start or stop any resource",
    ),
    option(
        "start-failure-is-fatal",
        Boolean,
        "true",
        Everyone,
        "Whether a single failed start bans a resource from the node",
    ),
    option(
        "enable-startup-probes",
        Boolean,
        "true",
        Deprecated,
        "Probe every node for resources that are already running",
    ),
    option(
        "fence-remote-without-quorum",
        Boolean,
        "false",
        Advanced,
        "Fence remote nodes even without quorum",
    ),
    with_old_name(
        "stonith-enabled",
        option(
            "fencing-enabled",
            Boolean,
            "true",
            Advanced,
            "Fence a lost node before recovering its resources elsewhere; if disabled, recovery \
             waits for its run lease to expire",
        ),
    ),
    with_old_name(
        "stonith-action",
        option(
            "fencing-action",
            Choice(&["reboot", "off"]),
            "reboot",
            Everyone,
            "Action used to fence a node",
        ),
    ),
    with_old_name(
        "fence-reaction",
        option(
            "fencing-reaction",
            Choice(&["stop", "panic"]),
            "stop",
            Everyone,
            "No effect here: a node stops its resources when its run lease expires, whether or \
             not it is notified of being fenced",
        ),
    ),
    with_old_name(
        "stonith-timeout",
        option(
            "fencing-timeout",
            Duration,
            "60s",
            Everyone,
            "Timeout for fencing with one device",
        ),
    ),
    option(
        "have-watchdog",
        Boolean,
        "false",
        Cluster,
        "Whether nodes have a watchdog for self-fencing",
    ),
    with_old_name(
        "stonith-watchdog-timeout",
        option(
            "fencing-watchdog-timeout",
            Timeout,
            "0",
            Everyone,
            "Time after which a lost node is assumed to have been reset by its watchdog; negative \
             means twice the watchdog timeout",
        ),
    ),
    with_old_name(
        "stonith-max-attempts",
        option(
            "fencing-max-attempts",
            Kind::Score,
            "10",
            Everyone,
            "Number of consecutive failures after which fencing of a node is retried only with \
             a growing delay",
        ),
    ),
    option(
        "concurrent-fencing",
        Boolean,
        "true",
        Deprecated,
        "Allow fencing several nodes in parallel",
    ),
    option(
        "startup-fencing",
        Boolean,
        "true",
        Advanced,
        "Fence nodes that have not been seen since cluster startup",
    ),
    option(
        "priority-fencing-delay",
        Duration,
        "0",
        Everyone,
        "Delay for fencing the nodes with the highest resource priority, so that they survive an \
         even split",
    ),
    option(
        "voter-replace-after",
        Duration,
        "10min",
        Systole,
        "Time after which an unreachable voter is replaced by a non-voting node; 0 means never",
    ),
    option(
        "node-pending-timeout",
        Duration,
        "0",
        Everyone,
        "Fence a member that does not join within this time; 0 means never",
    ),
    option(
        "cluster-delay",
        Duration,
        "60s",
        Everyone,
        "Time allowed for an action's result to arrive, in addition to its timeout",
    ),
    option(
        "load-threshold",
        Percentage,
        "80%",
        Everyone,
        "No effect here: node load is not measured; node-action-limit limits the concurrent \
         actions per node",
    ),
    option(
        "node-action-limit",
        Integer,
        "0",
        Everyone,
        "Maximum number of concurrent actions per node; 0 means twice the number of CPU cores of \
         the DC",
    ),
    option(
        "batch-limit",
        Integer,
        "0",
        Everyone,
        "Maximum number of concurrent actions in the cluster; 0 or less means unlimited",
    ),
    option(
        "migration-limit",
        Integer,
        "-1",
        Everyone,
        "Maximum number of concurrent live migrations per node; -1 means unlimited",
    ),
    without_default(option(
        "cluster-ipc-limit",
        Count,
        "",
        Deprecated,
        "No effect here: client message queues have no configurable length",
    )),
    option(
        "stop-all-resources",
        Boolean,
        "false",
        Everyone,
        "Stop all resources",
    ),
    with_old_name(
        "stop-orphan-resources",
        option(
            "stop-removed-resources",
            Boolean,
            "true",
            Deprecated,
            "Stop running resources that were removed from the configuration",
        ),
    ),
    with_old_name(
        "stop-orphan-actions",
        option(
            "cancel-removed-actions",
            Boolean,
            "true",
            Deprecated,
            "Cancel recurring actions that are no longer configured",
        ),
    ),
    option(
        "pe-error-series-max",
        Integer,
        "-1",
        Everyone,
        "Number of scheduler inputs with errors to keep; -1 means unlimited",
    ),
    option(
        "pe-warn-series-max",
        Integer,
        "5000",
        Everyone,
        "Number of scheduler inputs with warnings to keep; -1 means unlimited",
    ),
    option(
        "pe-input-series-max",
        Integer,
        "4000",
        Everyone,
        "Number of other scheduler inputs to keep; -1 means unlimited",
    ),
    option(
        "node-health-strategy",
        Choice(&[
            "none",
            "migrate-on-red",
            "only-green",
            "progressive",
            "custom",
        ]),
        "none",
        Everyone,
        "How node attributes starting with #health affect placement",
    ),
    option(
        "node-health-base",
        Kind::Score,
        "0",
        Everyone,
        "Base health score of a node under the progressive strategy",
    ),
    option(
        "node-health-green",
        Kind::Score,
        "0",
        Everyone,
        "Score of the health value green",
    ),
    option(
        "node-health-yellow",
        Kind::Score,
        "0",
        Everyone,
        "Score of the health value yellow",
    ),
    option(
        "node-health-red",
        Kind::Score,
        "-INFINITY",
        Everyone,
        "Score of the health value red",
    ),
    option(
        "placement-strategy",
        Choice(&["default", "utilization", "minimal", "balanced"]),
        "default",
        Everyone,
        "How node capacity and resource utilization affect placement",
    ),
    option(
        "certificate-days",
        Kind::Count,
        "730",
        Systole,
        "Lifetime of new node certificates in days; 0 means no expiry. A certificate is renewed \
         when a third of its lifetime remains",
    ),
    option(
        "move-lifetime",
        Duration,
        "0s",
        Systole,
        "Default lifetime of constraints created by `crm resource move` and `ban`; 0 means until \
         cleared",
    ),
    without_default(option(
        "node-loss-timeout",
        Kind::DurationBetween(200, 600_000),
        "",
        Systole,
        "How long a node may be unresponsive before it is fenced or stops its resources; 5s if \
         unset, 200ms with the fast timing profile. If set, it applies to independent IP addresses \
         too, unless address-lease is set",
    )),
    without_default(option(
        "address-lease",
        Kind::DurationBetween(100, 8_000),
        "",
        Systole,
        "How long an independent IP address answers after its node last reached a majority. If \
         set, another node takes over as soon as that time has passed, and with `requires=quorum` does not \
         wait for fencing. Needs a kernel with nftables, and is \
         limited to the short lease of the timing profile. Less than 200ms applies only with the fast profile",
    )),
    option(
        "contain-failed-stops",
        Boolean,
        "true",
        Systole,
        "Whether a failed stop blocks its resource, instead of having its node fenced, if the agent \
         rejects the configuration, if quorum would be lost, or if the resource has had a node fenced \
         and has not run since. With false, every failed stop leads to fencing, as in Pacemaker",
    ),
    option(
        "readiness-interval",
        Duration,
        "5min",
        Systole,
        "How often standby nodes have agents validate their resources, and test the fence devices. \
         With 0, that happens only for `crm doctor`, drills and changes",
    ),
    without_default(option(
        "level-limit",
        Kind::Count,
        "",
        Systole,
        "Upper limit for the cluster level. It lets nodes return to this release after an upgrade to \
         a later one; see `crm cluster status`",
    )),
    option(
        "auto-fencing",
        Boolean,
        "false",
        Systole,
        "Whether fencing comes on by itself once every node has a fence device that has passed its \
         test. `crm service add` sets it when it turns fencing off",
    ),
    option(
        "auto-two-node",
        Boolean,
        "true",
        Systole,
        "Whether two voters that can fence each other enter two-node mode by themselves. \
         `crm cluster two-node off` sets it to false",
    ),
    option(
        "pair-mode",
        Boolean,
        "false",
        Systole,
        "Whether this one-node cluster shares its addresses with a second host over VRRP. A \
         network partition can give two masters, so resources that hold data are rejected. Set by \
         `systole pair`",
    ),
];

/// Finds an option by its current or former name.
pub fn find(name: &str) -> Option<&'static ClusterOption> {
    OPTIONS
        .iter()
        .find(|option| option.name == name || option.old_name == Some(name))
}

impl Kind {
    /// Whether the value is valid for this type.
    pub fn accepts(self, value: &str) -> bool {
        let number = || text::integer(value).is_some() || Score::parse(value).is_some();
        match self {
            Kind::Boolean => text::boolean(value).is_some(),
            Kind::Integer | Kind::Score => number(),
            Kind::Count => text::integer(value).is_some_and(|n| n >= 0),
            Kind::Duration => span::parse_ms(value).is_ok(),
            Kind::DurationBetween(min, max) => {
                span::parse_ms(value).is_ok_and(|ms| (min..=max).contains(&ms))
            }
            Kind::Timeout => span::parse_ms(value).is_ok() || text::integer(value) < Some(0),
            Kind::Percentage => {
                value.trim_end().ends_with('%') && text::integer(value).is_some_and(|n| n >= 0)
            }
            Kind::Text | Kind::Version => true,
            // Quirk: `fencing-action` is the only option whose choices are case-sensitive. The code
            // that uses the option checks the case.
            Kind::Choice(keywords) => keywords
                .iter()
                .any(|keyword| keyword.eq_ignore_ascii_case(value)),
        }
    }

    /// Describes the valid values, for use in messages.
    pub fn describe(self) -> String {
        match self {
            Kind::Boolean => "true or false".into(),
            Kind::Integer => "a number".into(),
            Kind::Count => "a number of at least 0".into(),
            Kind::Score => "a number, INFINITY or -INFINITY".into(),
            Kind::Duration => "a time span such as 30s or 5min".into(),
            Kind::DurationBetween(min, max) => format!("a time span from {min}ms to {max}ms"),
            Kind::Timeout => "a time span such as 30s, or -1".into(),
            Kind::Percentage => "a percentage such as 80%".into(),
            Kind::Text => "any text".into(),
            Kind::Version => "a version".into(),
            Kind::Choice(keywords) => format!("one of {}", keywords.join(", ")),
        }
    }
}

/// Returns the unvalidated value set under the option's current or former name. Sets with rules are
/// ignored.
pub fn configured<'a>(cib: &'a Cib, name: &str) -> Option<&'a str> {
    let set = |name: &str| nvset::cluster_option(cib, name);
    match find(name) {
        Some(option) => set(option.name).or_else(|| option.old_name.and_then(set)),
        None => set(name),
    }
}

/// Returns the effective value: the configured one if it is valid, otherwise the default.
pub fn value<'a>(cib: &'a Cib, name: &str) -> Option<&'a str> {
    let option = find(name);
    let valid = |value: &&str| option.is_none_or(|option| option.kind.accepts(value));
    configured(cib, name)
        .filter(valid)
        .or_else(|| option.and_then(|option| option.default))
}

/// Returns the value of a boolean option.
pub fn boolean(cib: &Cib, name: &str) -> bool {
    text::is_true(value(cib, name))
}

/// Returns the value of a duration option in milliseconds.
pub fn span_ms(cib: &Cib, name: &str) -> u64 {
    span::ms_or_zero(value(cib, name))
}

/// Returns the configured duration in milliseconds, or `None` if it is unset or unparsable.
pub fn duration_ms(cib: &Cib, name: &str) -> Option<u64> {
    configured(cib, name).and_then(|value| span::parse_ms(value).ok())
}

/// Returns the value of an integer option.
pub fn integer(cib: &Cib, name: &str) -> i64 {
    let value = value(cib, name);
    let infinity = || value.and_then(Score::parse).map(i64::from);
    value.and_then(text::integer).or_else(infinity).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::Limits;

    fn with(pairs: &str) -> Cib {
        let text =
            format!("<cib><configuration><crm_config>{pairs}</crm_config></configuration></cib>");
        Cib::parse(text, &Limits::CIB).unwrap()
    }

    fn set(id: &str, attributes: &str, name: &str, value: &str) -> String {
        format!(
            r#"<cluster_property_set id="{id}" {attributes}><nvpair id="{id}-1" name="{name}" value="{value}"/></cluster_property_set>"#
        )
    }

    #[test]
    fn every_default_is_valid() {
        for option in OPTIONS {
            if let Some(default) = option.default {
                assert!(option.kind.accepts(default), "{}", option.name);
            }
        }
    }

    #[test]
    fn former_names_and_defaults_apply() {
        let cib = with(&set("a", "", "stonith-enabled", "false"));
        assert!(!boolean(&cib, "fencing-enabled"));
        assert!(!boolean(&cib, "stonith-enabled"));
        assert_eq!(span_ms(&cib, "fencing-timeout"), 60_000);
        assert!(boolean(
            &with(&set("a", "", "fencing-enabled", "perhaps")),
            "fencing-enabled"
        ));
        assert_eq!(value(&cib, "unheard-of"), None);
        assert_eq!(integer(&with(""), "node-health-red"), -1_000_000);
    }

    #[test]
    fn later_and_higher_scored_sets_take_precedence() {
        let two = set("a", "", "batch-limit", "1") + &set("b", "", "batch-limit", "2");
        assert_eq!(integer(&with(&two), "batch-limit"), 2);
        let scored =
            set("a", "score=\"9\"", "batch-limit", "1") + &set("b", "", "batch-limit", "2");
        assert_eq!(integer(&with(&scored), "batch-limit"), 1);
        let boot = set("cib-bootstrap-options", "", "batch-limit", "1")
            + &set("b", "score=\"9\"", "batch-limit", "2");
        assert_eq!(integer(&with(&boot), "batch-limit"), 1);
    }
}
