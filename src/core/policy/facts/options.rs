//! Effective cluster options (rules/input §7).

use std::sync::Arc;

use super::Facts;
use super::document::{IndexedConfig, RecheckTime};
use super::nvset;
use super::rules::RuleInput;
use crate::policy::nvtable::{NvTable, Str};
use crate::terms::{DateTime, FenceAction, HealthScores, Score, span, text};
use crate::xml::Element;

/// The effective `no-quorum-policy` for this run (rules/input §7.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum QuorumPolicy {
    /// Stop all resources.
    #[default]
    Stop,
    /// Keep active resources running, but start no others.
    Freeze,
    /// Continue as if quorate.
    Ignore,
    /// Demote promoted instances and stop other resources.
    Demote,
    /// Fence the whole partition.
    Fence,
}

/// How free capacity is used (rules/placement §16).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PlacementStrategy {
    /// Utilization is ignored.
    #[default]
    Default,
    /// Utilization only bans nodes that lack capacity.
    Utilization,
    /// Use as few nodes as possible.
    Minimal,
    /// Spread by free capacity.
    Balanced,
}

/// How node health attributes are applied (rules/input §30).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum HealthStrategy {
    /// Health attributes are ignored.
    #[default]
    None,
    /// A red attribute bans the node.
    MigrateOnRed,
    /// Any attribute other than green bans the node.
    OnlyGreen,
    /// Health scores are added to a base score.
    Progressive,
    /// Health scores are summed.
    Custom,
}

impl HealthStrategy {
    /// The option's value.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::MigrateOnRed => "migrate-on-red",
            Self::OnlyGreen => "only-green",
            Self::Progressive => "progressive",
            Self::Custom => "custom",
        }
    }
}

/// Cluster options as used by the policy engine. Values that go into the graph keep their
/// configured text (rules/input §7.1).
#[derive(Debug, Clone)]
#[expect(
    missing_docs,
    reason = "each field is the cluster option of that name; rules/input §7.1 has the table"
)]
pub struct ClusterOptions {
    pub no_quorum_policy: QuorumPolicy,
    pub shutdown_lock: bool,
    pub shutdown_lock_limit_s: i64,
    pub symmetric_cluster: bool,
    pub maintenance_mode: bool,
    pub start_failure_is_fatal: bool,
    pub enable_startup_probes: bool,
    pub fence_remote_without_quorum: bool,
    pub fencing_enabled: bool,
    /// How nodes are fenced.
    pub fencing_action: FenceAction,
    pub fencing_timeout: Str,
    pub have_watchdog: bool,
    pub concurrent_fencing: bool,
    /// Effective value: true only if both fencing-enabled and startup-fencing are.
    pub startup_fencing: bool,
    pub priority_fencing_delay_s: i64,
    pub node_pending_timeout_s: i64,
    pub cluster_delay: Str,
    pub batch_limit: Str,
    pub migration_limit: i64,
    pub stop_all_resources: bool,
    pub stop_removed_resources: bool,
    pub cancel_removed_actions: bool,
    pub health_strategy: HealthStrategy,
    pub health_base: Score,
    /// The values of red, yellow and green in any score.
    pub health: HealthScores,
    pub placement_strategy: PlacementStrategy,
    pub cluster_name: Option<Str>,
    /// All options as configured.
    pub table: NvTable,
}

impl Default for ClusterOptions {
    fn default() -> Self {
        Self {
            no_quorum_policy: QuorumPolicy::Stop,
            shutdown_lock: false,
            shutdown_lock_limit_s: 0,
            symmetric_cluster: true,
            maintenance_mode: false,
            start_failure_is_fatal: true,
            enable_startup_probes: true,
            fence_remote_without_quorum: false,
            fencing_enabled: true,
            fencing_action: FenceAction::Reboot,
            fencing_timeout: "60s".into(),
            have_watchdog: false,
            concurrent_fencing: true,
            startup_fencing: true,
            priority_fencing_delay_s: 0,
            node_pending_timeout_s: 0,
            cluster_delay: "60s".into(),
            batch_limit: "0".into(),
            migration_limit: -1,
            stop_all_resources: false,
            stop_removed_resources: true,
            cancel_removed_actions: true,
            health_strategy: HealthStrategy::None,
            health_base: Score::ZERO,
            health: HealthScores::default(),
            placement_strategy: PlacementStrategy::Default,
            cluster_name: None,
            table: NvTable::new(),
        }
    }
}

/// Reads the effective options: merges the property sets of `crm_config` and replaces invalid
/// values with defaults. // rules/input §7.1
pub(super) fn read(facts: &mut Facts, crm_config: Option<&Element>, cib: &Element) {
    let context = &facts.context;
    let table = crm_config.map_or_else(NvTable::new, |crm_config| {
        merge_property_sets(crm_config, &context.document, context.now, &context.recheck)
    });
    let lookup = OptionLookup { table: &table };
    let defaults = ClusterOptions::default();
    let fencing_enabled = lookup.boolean(["fencing-enabled", "stonith-enabled"], true);
    let health_strategy = read_health_strategy(&lookup);
    let options = ClusterOptions {
        no_quorum_policy: read_quorum_policy(&lookup, fencing_enabled, facts.quorate, cib),
        shutdown_lock: lookup.boolean(["shutdown-lock", ""], false),
        shutdown_lock_limit_s: lookup.seconds("shutdown-lock-limit"),
        symmetric_cluster: lookup.boolean(["symmetric-cluster", ""], true),
        maintenance_mode: lookup.boolean(["maintenance-mode", ""], false),
        start_failure_is_fatal: lookup.boolean(["start-failure-is-fatal", ""], true),
        enable_startup_probes: lookup.boolean(["enable-startup-probes", ""], true),
        fence_remote_without_quorum: lookup.boolean(["fence-remote-without-quorum", ""], false),
        fencing_enabled,
        fencing_action: lookup
            .get(["fencing-action", "stonith-action"])
            .and_then(|action| match &**action {
                "reboot" => Some(FenceAction::Reboot),
                "off" => Some(FenceAction::Off),
                _ => None,
            })
            .unwrap_or(defaults.fencing_action),
        fencing_timeout: lookup
            .duration_text(["fencing-timeout", "stonith-timeout"])
            .unwrap_or(defaults.fencing_timeout),
        have_watchdog: lookup.boolean(["have-watchdog", ""], false),
        concurrent_fencing: lookup.boolean(["concurrent-fencing", ""], true),
        startup_fencing: fencing_enabled && lookup.boolean(["startup-fencing", ""], true),
        priority_fencing_delay_s: lookup.seconds("priority-fencing-delay"),
        node_pending_timeout_s: lookup.seconds("node-pending-timeout"),
        cluster_delay: lookup
            .duration_text(["cluster-delay", ""])
            .unwrap_or(defaults.cluster_delay),
        batch_limit: lookup
            .get(["batch-limit", ""])
            .filter(|value| is_integer(value))
            .map_or(defaults.batch_limit, Arc::clone),
        migration_limit: lookup
            .get(["migration-limit", ""])
            .and_then(|value| text::integer(value))
            .unwrap_or(defaults.migration_limit),
        stop_all_resources: lookup.boolean(["stop-all-resources", ""], false),
        stop_removed_resources: lookup
            .boolean(["stop-removed-resources", "stop-orphan-resources"], true),
        cancel_removed_actions: lookup
            .boolean(["cancel-removed-actions", "stop-orphan-actions"], true),
        health_strategy,
        health_base: Score::ZERO,
        health: HealthScores::default(),
        placement_strategy: match lookup.keyword("placement-strategy").as_deref() {
            Some("utilization") => PlacementStrategy::Utilization,
            Some("minimal") => PlacementStrategy::Minimal,
            Some("balanced") => PlacementStrategy::Balanced,
            _ => PlacementStrategy::Default,
        },
        cluster_name: lookup.get(["cluster-name", ""]).map(Arc::clone),
        table: NvTable::new(),
    };
    facts.options = options;
    read_health_scores(&mut facts.options, &lookup, health_strategy);
    facts.options.table = table;
}

/// Merges the property sets whose rule is satisfied at `now`.
pub(super) fn merge_property_sets(
    crm_config: &Element,
    document: &IndexedConfig,
    now: DateTime,
    recheck: &RecheckTime,
) -> NvTable {
    let blocks = nvset::collect_blocks(
        crm_config,
        "cluster_property_set",
        document,
        HealthScores::default(),
        Some("cib-bootstrap-options"),
    );
    let mut table = NvTable::new();
    nvset::apply_blocks(&blocks, &RuleInput::at(now), document, recheck, &mut table);
    table
}

struct OptionLookup<'a> {
    table: &'a NvTable,
}

impl OptionLookup<'_> {
    /// Returns the value under the current name, or else under the legacy name.
    fn get(&self, names: [&str; 2]) -> Option<&Str> {
        names.iter().find_map(|name| self.table.get_shared(name))
    }

    fn boolean(&self, names: [&str; 2], default: bool) -> bool {
        self.get(names)
            .and_then(|value| text::boolean(value))
            .unwrap_or(default)
    }

    fn keyword(&self, name: &str) -> Option<String> {
        self.table.get(name).map(str::to_ascii_lowercase)
    }

    fn duration_text(&self, names: [&str; 2]) -> Option<Str> {
        self.get(names)
            .filter(|value| span::parse_ms(value).is_ok())
            .map(Arc::clone)
    }

    fn seconds(&self, name: &str) -> i64 {
        ms_to_seconds(span::ms_or_zero(self.table.get(name)))
    }
}

/// Converts milliseconds to seconds for comparison with epoch times.
pub(super) fn ms_to_seconds(ms: u64) -> i64 {
    i64::try_from(span::ms_to_s(ms)).unwrap_or(i64::MAX)
}

fn is_integer(value: &str) -> bool {
    matches!(value, "INFINITY" | "+INFINITY" | "-INFINITY") || text::integer(value).is_some()
}

// Returns the effective `no-quorum-policy`. rules/input §7.2
fn read_quorum_policy(
    lookup: &OptionLookup<'_>,
    fencing_enabled: bool,
    quorate: bool,
    cib: &Element,
) -> QuorumPolicy {
    match lookup.keyword("no-quorum-policy").as_deref() {
        Some("ignore") => QuorumPolicy::Ignore,
        Some("freeze") => QuorumPolicy::Freeze,
        Some("demote") => QuorumPolicy::Demote,
        Some("fence" | "suicide") if fencing_enabled => {
            let panic = cib
                .get("no-quorum-panic")
                .and_then(text::integer)
                .unwrap_or(0);
            if panic != 0 || quorate {
                QuorumPolicy::Fence
            } else {
                QuorumPolicy::Stop
            }
        }
        _ => QuorumPolicy::Stop,
    }
}

fn read_health_strategy(lookup: &OptionLookup<'_>) -> HealthStrategy {
    match lookup.keyword("node-health-strategy").as_deref() {
        Some("migrate-on-red") => HealthStrategy::MigrateOnRed,
        Some("only-green") => HealthStrategy::OnlyGreen,
        Some("progressive") => HealthStrategy::Progressive,
        Some("custom") => HealthStrategy::Custom,
        _ => HealthStrategy::None,
    }
}

// Reads the scores of the health colours. They are evaluated in the order red, green, yellow, and
// each can refer to the colours before it. rules/input §30
fn read_health_scores(
    options: &mut ClusterOptions,
    lookup: &OptionLookup<'_>,
    strategy: HealthStrategy,
) {
    options.health = match strategy {
        HealthStrategy::None => HealthScores::default(),
        HealthStrategy::MigrateOnRed => HealthScores {
            red: Score::MINUS_INFINITY,
            ..HealthScores::default()
        },
        HealthStrategy::OnlyGreen => HealthScores {
            red: Score::MINUS_INFINITY,
            yellow: Score::MINUS_INFINITY,
            green: Score::ZERO,
        },
        HealthStrategy::Progressive | HealthStrategy::Custom => {
            let mut health = HealthScores::default();
            let read = |name: &str, health: &HealthScores, default: Score| {
                lookup
                    .table
                    .get(name)
                    .and_then(|value| health.parse(value))
                    .unwrap_or(default)
            };
            health.red = read("node-health-red", &health, Score::MINUS_INFINITY);
            health.green = read("node-health-green", &health, Score::ZERO);
            health.yellow = read("node-health-yellow", &health, Score::ZERO);
            health
        }
    };
    let base = lookup.table.get("node-health-base").and_then(Score::parse);
    options.health_base = base.unwrap_or(Score::ZERO);
}
