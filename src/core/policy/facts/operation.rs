//! Operations as configured, and the meta table of an action (rules/input §16).

use std::sync::Mutex;

use super::Facts;
use super::nvset::{self, NvBlocks};
use super::rules::RuleInput;
use crate::graph::{Point, Task};
use crate::policy::index::{NodeIdx, RscIdx};
use crate::policy::nvtable::{NvTable, Str};
use crate::terms::{DateTime, Role, Verb, span};
use crate::xml::Element;

/// The response to a failure, least severe first (rules/input §16.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum OnFail {
    /// Treat the operation as successful.
    #[default]
    Ignore,
    /// Demote the resource.
    Demote,
    /// Stop and start the resource, possibly on another node.
    Restart,
    /// Recover the connection of a remote node.
    ResetRemote,
    /// Restart the container.
    RestartContainer,
    /// Ban the resource from this node.
    Ban,
    /// Take no further action on the resource.
    Block,
    /// Stop the resource on all nodes.
    Stop,
    /// Put the node in standby.
    Standby,
    /// Fence the node.
    Fence,
}

impl OnFail {
    /// Returns the name used in `on-fail`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Ignore => "ignore",
            Self::Demote => "demote",
            Self::Restart => "restart",
            Self::ResetRemote => "reset-remote",
            Self::RestartContainer => "restart-container",
            Self::Ban => "ban",
            Self::Block => "block",
            Self::Stop => "stop",
            Self::Standby => "standby",
            Self::Fence => "fence",
        }
    }
}

/// The monitor's parameter, which a start receives as a meta attribute.
const HEALTH_CHECK: &str = "health-check";
/// Marks the history of a deleted resource that keeps running outside the cluster, and its stop, which
/// then runs no agent.
pub const LEFT_RUNNING: &str = "left-running";

/// The configurable values of `on-fail`. The effective response depends on the cluster
/// ([`Facts::on_fail`]).
#[derive(Clone, Copy, PartialEq, Eq)]
enum ConfiguredOnFail {
    Ignore,
    Demote,
    Restart,
    RestartContainer,
    Migrate,
    Block,
    Stop,
    Standby,
    Fence,
}

impl ConfiguredOnFail {
    /// Parses an `on-fail` value. An unknown value is treated as unset.
    fn parse(text: &str) -> Option<Self> {
        const KEYWORDS: [(&str, ConfiguredOnFail); 10] = [
            ("ignore", ConfiguredOnFail::Ignore),
            ("nothing", ConfiguredOnFail::Ignore),
            ("demote", ConfiguredOnFail::Demote),
            ("restart", ConfiguredOnFail::Restart),
            ("restart-container", ConfiguredOnFail::RestartContainer),
            ("migrate", ConfiguredOnFail::Migrate),
            ("block", ConfiguredOnFail::Block),
            ("stop", ConfiguredOnFail::Stop),
            ("standby", ConfiguredOnFail::Standby),
            ("fence", ConfiguredOnFail::Fence),
        ];
        let mut keywords = KEYWORDS.iter();
        let known = keywords.find(|(keyword, _)| text.eq_ignore_ascii_case(keyword));
        known.map(|(_, wanted)| *wanted)
    }
}

/// The prerequisite for running an action (rules/input §16.5).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OpRequirement {
    /// No prerequisite.
    #[default]
    Nothing,
    /// Quorum.
    Quorum,
    /// Fencing of lost nodes.
    Fencing,
}

/// One `<op>`.
#[derive(Debug, Clone)]
pub struct OpConfig {
    /// XML id.
    pub id: Str,
    /// The operation name.
    pub name: Verb,
    /// The interval in milliseconds.
    pub interval_ms: u64,
    /// `role`, if given; an invalid value is stored as Unknown.
    pub role: Option<Role>,
    /// Whether `role` is given but invalid.
    pub role_invalid: bool,
    /// False if `enabled` is false.
    pub enabled: bool,
    /// The element.
    pub element: Element,
    /// Its meta-attribute sets.
    pub(super) meta: NvBlocks,
    /// Its instance-attribute sets.
    pub(super) params: NvBlocks,
}

impl OpConfig {
    /// Whether the operation has its own parameters, regardless of rules.
    #[must_use]
    pub fn has_params(&self) -> bool {
        !self.params.is_empty()
    }
}

/// The meta table of an action, normalised (rules/input §16.2; rules/actions §4).
#[derive(Debug, Clone, Default)]
pub struct OpMeta {
    /// Position of the `<op>` in `Rsc::ops`, if one matches.
    pub op: Option<usize>,
    /// All names and values, `interval`, `timeout` and `start-delay` normalised to milliseconds.
    pub table: NvTable,
    /// The timeout in milliseconds.
    pub timeout_ms: u64,
    /// Delay before a recurring operation runs for the first time.
    pub start_delay_ms: u64,
    /// Effective handling of a failure.
    pub on_fail: OnFail,
    /// Role after a failure.
    pub fail_role: Role,
    /// The action's prerequisite.
    pub needs: OpRequirement,
}

/// An operation's settings as derived from its resource's definition and the defaults.
#[derive(Debug, Clone)]
struct OpSettings {
    op: Option<usize>,
    table: NvTable,
    timeout_ms: u64,
    start_delay_ms: u64,
}

/// Cache of a definition's operation tables that do not depend on rules, time or node.
#[derive(Debug, Default)]
pub(super) struct OpSettingsCache(Mutex<Vec<(Task, u64, OpSettings)>>);

impl OpSettingsCache {
    fn get(&self, task: &Task, interval_ms: u64) -> Option<OpSettings> {
        let tables = self
            .0
            .lock()
            .expect("no code panics while holding the lock");
        let mut same = tables
            .iter()
            .filter(|(known, interval, _)| *interval == interval_ms && known == task);
        same.next().map(|(_, _, table)| table.clone())
    }

    fn insert(&self, task: &Task, interval_ms: u64, table: &OpSettings) {
        let mut tables = self
            .0
            .lock()
            .expect("no code panics while holding the lock");
        tables.push((task.clone(), interval_ms, table.clone()));
    }
}

impl Facts {
    /// Finds the `<op>` for a task and interval. // rules/input §16.1
    #[must_use]
    pub fn find_op(
        &self,
        rsc: RscIdx,
        task: &Task,
        interval_ms: u64,
        include_disabled: bool,
    ) -> Option<usize> {
        let ops = &self.rscs[rsc].ops;
        let exact = |name: &str, interval_ms: u64| {
            ops.iter().position(|op| {
                op.name.as_str() == name
                    && op.interval_ms == interval_ms
                    && (include_disabled || op.enabled)
            })
        };
        exact(task.as_str(), interval_ms).or_else(|| match task {
            Task::Resource(Verb::MigrateTo | Verb::MigrateFrom) => exact("migrate", 0),
            Task::Resource(Verb::Notify) | Task::Point(Point::Notified) => exact("notify", 0),
            _ => None,
        })
    }

    /// Returns an action's meta table and the settings derived from it. // rules/input §16.2 -
    /// §16.5
    #[must_use]
    pub fn op_meta(
        &self,
        rsc: RscIdx,
        node: Option<NodeIdx>,
        task: &Task,
        interval_ms: u64,
    ) -> OpMeta {
        let OpSettings {
            op,
            table,
            timeout_ms,
            start_delay_ms,
        } = self.op_settings(rsc, node, task, interval_ms);
        let on_fail = self.on_fail(rsc, task, interval_ms, table.get("on-fail"));
        let reconnects = self.rscs[rsc].reconnect_interval_ms > 0;
        let fail_role = match on_fail {
            OnFail::Stop => Role::Stopped,
            OnFail::ResetRemote if reconnects => Role::Stopped,
            _ if *task == Verb::Promote => Role::Unpromoted,
            _ => Role::Started,
        };
        let needs = self.op_requirement(rsc, task);
        OpMeta {
            op,
            table,
            timeout_ms,
            start_delay_ms,
            on_fail,
            fail_role,
            needs,
        }
    }

    /// Returns the position of the `<op>` and the meta table: the part of `op_meta` that a
    /// scheduled action needs.
    pub(in super::super) fn op_for_action(
        &self,
        rsc: RscIdx,
        node: Option<NodeIdx>,
        task: &Task,
        interval_ms: u64,
    ) -> (Option<usize>, NvTable) {
        let OpSettings { op, table, .. } = self.op_settings(rsc, node, task, interval_ms);
        (op, table)
    }

    /// Returns the prerequisite for running an action. // rules/input §16.5
    pub(in super::super) fn op_requirement(&self, rsc: RscIdx, task: &Task) -> OpRequirement {
        let activates = match task {
            Task::Resource(Verb::Start | Verb::Promote) => true,
            // Active resources are monitored and stopped regardless of lost nodes or quorum.
            Task::Resource(
                Verb::Stop
                | Verb::Monitor
                | Verb::Demote
                | Verb::Notify
                | Verb::MigrateTo
                | Verb::MigrateFrom
                | Verb::Reload
                | Verb::ReloadAgent
                | Verb::MetaData
                | Verb::Cancel
                | Verb::Delete
                | Verb::Other(_),
            ) => false,
            Task::Fence | Task::Shutdown | Task::Forget | Task::ClearFailures | Task::Point(_) => {
                false
            }
        };
        match &self.rscs[rsc] {
            rsc if activates && rsc.needs_fencing() => OpRequirement::Fencing,
            rsc if activates && rsc.needs_quorum() => OpRequirement::Quorum,
            _ => OpRequirement::Nothing,
        }
    }

    /// Returns the operation's table, from the cache if it cannot have changed.
    fn op_settings(
        &self,
        rsc: RscIdx,
        node: Option<NodeIdx>,
        task: &Task,
        interval_ms: u64,
    ) -> OpSettings {
        let tables = &self.rscs[rsc].spec.tables;
        if let Some(table) = tables.get(task, interval_ms) {
            return table;
        }
        let table = self.build_op_settings(rsc, node, task, interval_ms);
        let own_rules = table
            .op
            .is_some_and(|op| nvset::have_rules(&self.rscs[rsc].ops[op].meta));
        let is_cacheable = !own_rules
            && !nvset::have_rules(&self.context.op_defaults)
            && !self.rscs[rsc].flags.fence_device
            && !self.is_unit_job(rsc, task)
            && !table.table.contains("interval-origin");
        if is_cacheable {
            tables.insert(task, interval_ms, &table);
        }
        table
    }

    fn is_unit_job(&self, rsc: RscIdx, task: &Task) -> bool {
        (*task == Verb::Stop || *task == Verb::Start) && &*self.rscs[rsc].agent.class == "systemd"
    }

    /// Returns the status section if a Systole cluster has written it. Only that has incarnations,
    /// so other CIBs keep Pacemaker's results.
    pub(in crate::policy) fn own_status(&self) -> Option<&crate::xml::Element> {
        self.status()
            .filter(|it| it.children().any(|it| it.has("incarnation")))
    }

    // Builds an operation's meta-attributes, timeout and start delay.
    // rules/input §16.2, §16.3, §16.6
    fn build_op_settings(
        &self,
        rsc: RscIdx,
        node: Option<NodeIdx>,
        task: &Task,
        interval_ms: u64,
    ) -> OpSettings {
        let op = self.find_op(rsc, task, interval_ms, true);
        let mut table = self.op_meta_table(rsc, op, task, interval_ms);
        let is_probe = *task == Verb::Monitor && interval_ms == 0;
        if self.rscs[rsc].flags.fence_device && (*task == Verb::Start || is_probe) {
            let params = self.params(rsc, node);
            if let Some(timeout) = params.get_shared("pcmk_monitor_timeout") {
                table.set("timeout", Str::clone(timeout));
            }
        }
        if self.is_unit_job(rsc, task)
            && !table.contains("timeout")
            && let Some(status) = self.own_status()
        {
            let kind = &self.rscs[rsc].agent.kind;
            let seconds = super::unit_timeouts::timeout_s(status, kind, *task == Verb::Stop);
            table.set("timeout", format!("{seconds}s"));
        }
        if *task == Verb::Start
            && let Some(check) = self.health_check(rsc, node)
        {
            table.set(HEALTH_CHECK, check);
        }
        if self.rscs[rsc].flags.removed && self.rscs[rsc].spec.attributes.contains(LEFT_RUNNING) {
            table.set(LEFT_RUNNING, "true");
        }
        let timeout_ms = parse_timeout_ms(table.get("timeout"));
        table.set("timeout", timeout_ms.to_string());
        self.validate_on_fail(rsc, task, interval_ms, op, &mut table);
        let start_delay_ms = self.start_delay(&table, interval_ms);
        if start_delay_ms > 0 || table.contains("start-delay") {
            table.set("start-delay", start_delay_ms.to_string());
        }
        OpSettings {
            op,
            table,
            timeout_ms,
            start_delay_ms,
        }
    }

    /// Returns the check that confirms a start: that of the most frequent monitor which has one, and
    /// which applies to an instance that has just started.
    #[must_use]
    pub fn health_check(&self, rsc: RscIdx, node: Option<NodeIdx>) -> Option<Str> {
        let monitors = self.rscs[rsc].ops.iter().enumerate().filter(|(_, op)| {
            let is_started = !matches!(op.role, Some(Role::Stopped | Role::Promoted));
            op.name == Verb::Monitor && op.interval_ms > 0 && op.enabled && is_started
        });
        let checks = monitors.filter_map(|(at, op)| {
            let check = self
                .op_params(rsc, at, node)
                .get_shared(HEALTH_CHECK)
                .cloned()?;
            Some((op.interval_ms, check))
        });
        checks.min().map(|(_, check)| check)
    }

    /// Merges an operation's meta-attributes from its sets, its `<op>` attributes and the operation
    /// defaults (steps 1 to 4 of rules/input §16.2).
    fn op_meta_table(
        &self,
        rsc: RscIdx,
        op: Option<usize>,
        task: &Task,
        interval_ms: u64,
    ) -> NvTable {
        let (context, it) = (&self.context, &self.rscs[rsc]);
        let input = RuleInput {
            agent: Some(&it.agent),
            op: Some((task.as_str(), interval_ms)),
            ..RuleInput::at(context.now)
        };
        let mut table = NvTable::new();
        if let Some(op) = op.map(|op| &it.ops[op]) {
            nvset::apply_blocks(
                &op.meta,
                &input,
                &context.document,
                &context.recheck,
                &mut table,
            );
            for (name, value) in op.element.shared_attrs() {
                // `interval` is set below, and `id` is irrelevant to agents.
                if !matches!(&**name, "id" | "interval") {
                    table.set(Str::clone(name), value);
                }
            }
        }
        if *task == Verb::Monitor && interval_ms == 0 && !table.contains("timeout") {
            let recurring =
                |op: &&OpConfig| op.name == Verb::Monitor && op.interval_ms > 0 && op.enabled;
            let most_frequent = it
                .ops
                .iter()
                .filter(recurring)
                .min_by_key(|op| op.interval_ms);
            if let Some(timeout) = most_frequent.and_then(|op| op.element.get("timeout")) {
                table.set("timeout", timeout);
            }
        }
        let defaults = &context.op_defaults;
        nvset::apply_blocks(
            defaults,
            &input,
            &context.document,
            &context.recheck,
            &mut table,
        );
        table.remove("id");
        table.remove("interval");
        if interval_ms > 0 {
            table.set("interval", interval_ms.to_string());
        }
        table
    }

    /// Returns the `<op>`'s own parameters, evaluated for a node. // rules/input §16.7 step 3
    #[must_use]
    pub fn op_params(&self, rsc: RscIdx, op: usize, node: Option<NodeIdx>) -> NvTable {
        let mut table = NvTable::new();
        let blocks = &self.rscs[rsc].ops[op].params;
        if blocks.is_empty() {
            return table;
        }
        let context = &self.context;
        let node = node.map(|node| &self.nodes[node].attributes);
        let input = RuleInput {
            node,
            ..RuleInput::at(context.now)
        };
        nvset::apply_blocks(
            blocks,
            &input,
            &context.document,
            &context.recheck,
            &mut table,
        );
        table
    }

    // Removes an `on-fail` value that is not valid for the task, and sets the implied value for
    // demote and `lrm_delete`. rules/input §16.3
    fn validate_on_fail(
        &self,
        rsc: RscIdx,
        task: &Task,
        interval_ms: u64,
        op: Option<usize>,
        table: &mut NvTable,
    ) {
        let given = table.get("on-fail");
        let wanted = given.and_then(ConfiguredOnFail::parse);
        match task {
            Task::Resource(Verb::Stop) => {
                if let Some(
                    ConfiguredOnFail::Standby | ConfiguredOnFail::Demote | ConfiguredOnFail::Stop,
                ) = wanted
                {
                    table.remove("on-fail");
                }
            }
            Task::Resource(Verb::Demote) if given.is_none() => {
                for op in self.rscs[rsc].ops.iter() {
                    let promoted_monitor = op.name == Verb::Monitor
                        && op.interval_ms > 0
                        && op.enabled
                        && op.role == Some(Role::Promoted);
                    let text = op.element.get("on-fail").filter(|_| promoted_monitor);
                    let another = |text: &&str| {
                        ConfiguredOnFail::parse(text) != Some(ConfiguredOnFail::Demote)
                    };
                    if let Some(text) = text.filter(another) {
                        table.set("on-fail", text);
                    }
                }
            }
            Task::Forget => table.set("on-fail", "ignore"),
            _ => {}
        }
        if table.get("on-fail").and_then(ConfiguredOnFail::parse) != Some(ConfiguredOnFail::Demote)
        {
            return;
        }
        let allowed = op.map(|op| &self.rscs[rsc].ops[op]).is_some_and(|op| {
            op.name == Verb::Promote
                || (op.name == Verb::Monitor && interval_ms > 0 && op.role == Some(Role::Promoted))
        });
        if !allowed {
            table.remove("on-fail");
        }
    }

    /// Effective handling of a failure. // rules/input §16.4
    #[must_use]
    pub fn on_fail(
        &self,
        rsc: RscIdx,
        task: &Task,
        interval_ms: u64,
        text: Option<&str>,
    ) -> OnFail {
        let resource = &self.rscs[rsc];
        let fencing = self.options.fencing_enabled;
        let is_probe = *task == Verb::Monitor && interval_ms == 0;
        let needs_reset = resource.flags.connection
            && !is_probe
            && *task != Verb::Start
            && self
                .node_by_name(resource.id.as_str())
                .is_some_and(|node| self.is_remote(node));
        let text = text.filter(|_| !needs_reset || resource.flags.managed);
        let given = text
            .and_then(ConfiguredOnFail::parse)
            .and_then(|wanted| match wanted {
                ConfiguredOnFail::Ignore => Some(OnFail::Ignore),
                ConfiguredOnFail::Demote => Some(OnFail::Demote),
                ConfiguredOnFail::Restart => Some(OnFail::Restart),
                ConfiguredOnFail::RestartContainer => {
                    resource.launcher.map(|_| OnFail::RestartContainer)
                }
                ConfiguredOnFail::Migrate => Some(OnFail::Ban),
                ConfiguredOnFail::Block => Some(OnFail::Block),
                ConfiguredOnFail::Stop => Some(OnFail::Stop),
                ConfiguredOnFail::Standby => Some(OnFail::Standby),
                ConfiguredOnFail::Fence if fencing => Some(OnFail::Fence),
                ConfiguredOnFail::Fence => Some(OnFail::Stop),
            });
        match given {
            Some(given) => given,
            None if resource.launcher.is_some() => OnFail::RestartContainer,
            None if needs_reset && resource.flags.managed => OnFail::ResetRemote,
            None if needs_reset => OnFail::Stop,
            None if *task == Verb::Stop && fencing => OnFail::Fence,
            None if *task == Verb::Stop => OnFail::Block,
            None => OnFail::Restart,
        }
    }

    // Returns the start delay in milliseconds, from `start-delay` or else from `interval-origin`.
    // rules/input §16.2 step 8, §16.6
    fn start_delay(&self, table: &NvTable, interval_ms: u64) -> u64 {
        if let Some(delay) = table.get("start-delay") {
            return span::ms_or_zero(Some(delay)).min(i32::MAX as u64);
        }
        let interval_s = i64::try_from(interval_ms / 1000).unwrap_or(i64::MAX);
        let origin = table
            .get("interval-origin")
            .filter(|_| interval_s > 0)
            .and_then(|origin| DateTime::parse(origin, self.context.now).ok());
        let Some(origin) = origin else { return 0 };
        let rest = self.now_s.saturating_sub(origin.epoch_s()) % interval_s;
        let delay_s = if rest <= 0 { -rest } else { interval_s - rest };
        u64::try_from(delay_s)
            .unwrap_or(0)
            .saturating_mul(1000)
            .min(i32::MAX as u64)
    }
}

/// Parses a timeout: a number with a unit. Anything else yields 20 s. // rules/input §16.2 step 6
fn parse_timeout_ms(text: Option<&str>) -> u64 {
    const DEFAULT_MS: u64 = 20_000;
    text.filter(|text| !text.trim_start().starts_with('P'))
        .and_then(|text| span::parse_ms(text).ok())
        .filter(|&ms| ms > 0)
        .map_or(DEFAULT_MS, |ms| ms.min(i32::MAX as u64))
}
