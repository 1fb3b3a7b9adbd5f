//! Events injected before the policy engine runs: node state changes, operation failures and ticket
//! changes. (rules/simulation §11)

use std::fmt;

use thiserror::Error;

use super::working_cib::{Error, HistoryRecord, WorkingCib};
use crate::policy::facts::{Facts, Rsc};
use crate::terms::{OpKey, RscId, Verb};

/// All events to inject; those of each kind are applied in the given order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Injections {
    /// The value to set for `have-quorum`, verbatim.
    pub quorum: Option<String>,
    /// The cluster property `have-watchdog`.
    pub watchdog: Option<String>,
    /// Nodes that come online.
    pub up: Vec<String>,
    /// Nodes that are taken offline cleanly.
    pub down: Vec<String>,
    /// Nodes that are lost.
    pub fail: Vec<String>,
    /// Tickets that are granted.
    pub grant: Vec<String>,
    /// Tickets that are revoked.
    pub revoke: Vec<String>,
    /// Tickets that go to standby.
    pub standby: Vec<String>,
    /// Tickets that are reactivated from standby.
    pub activate: Vec<String>,
    /// Results of operations.
    pub ops: Vec<String>,
}

impl Injections {
    /// Whether there is nothing to inject. Quorum alone does not count as an injection.
    pub fn is_empty(&self) -> bool {
        let lists = [
            &self.up,
            &self.down,
            &self.fail,
            &self.grant,
            &self.revoke,
            &self.standby,
            &self.activate,
            &self.ops,
        ];
        self.watchdog.is_none() && lists.iter().all(|list| list.is_empty())
    }
}

/// An operation result to inject, written as `RESOURCE_TASK_INTERVAL@NODE=RC`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpSpec {
    /// The operation.
    pub key: OpKey,
    /// The node name.
    pub node: String,
    /// The exit status.
    pub rc: i32,
}

/// Error for text that is not a valid [`OpSpec`].
#[derive(Debug, Clone, Error, PartialEq, Eq)]
#[error("Invalid operation spec: {text}.  Only found {fields} fields")]
pub struct InvalidOpSpec {
    text: String,
    fields: usize,
}

impl std::str::FromStr for OpSpec {
    type Err = InvalidOpSpec;

    fn from_str(text: &str) -> Result<Self, InvalidOpSpec> {
        let invalid = |fields| InvalidOpSpec {
            text: text.to_owned(),
            fields,
        };
        let (key, rest) = text.split_once('@').ok_or_else(|| invalid(1))?;
        let (node, rc) = rest.split_once('=').ok_or_else(|| invalid(2))?;
        // The interval may be written with its unit.
        let key = key
            .strip_suffix("ms")
            .unwrap_or(key)
            .parse()
            .map_err(|_| invalid(0))?;
        let rc = rc.parse().map_err(|_| invalid(2))?;
        Ok(OpSpec {
            key,
            node: node.to_owned(),
            rc,
        })
    }
}

/// A change that an injection made to the CIB.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Modification {
    /// Quorum was set.
    Quorum(String),
    /// The watchdog property was set.
    Watchdog(String),
    /// A node came online.
    Online(String),
    /// A node was taken offline.
    Offline(String),
    /// A node was lost.
    Failing(String),
    /// A ticket changed.
    Ticket {
        /// The change, as shown in the output: `Granting`, `Revoking`, `Standby` or `Activating`.
        action: &'static str,
        /// The ticket name.
        ticket: String,
    },
    /// A result was injected.
    Spec(String),
    /// A transient attribute was set.
    Attribute {
        /// The attribute name.
        name: String,
        /// The attribute value.
        value: String,
        /// Id of the node.
        node: String,
    },
}

impl fmt::Display for Modification {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Modification::Quorum(value) => write!(f, "Setting quorum: {value}"),
            Modification::Watchdog(value) => write!(f, "Setting watchdog: {value}"),
            Modification::Online(node) => write!(f, "Bringing node {node} online"),
            Modification::Offline(node) => write!(f, "Taking node {node} offline"),
            Modification::Failing(node) => write!(f, "Failing node {node}"),
            Modification::Ticket {
                action: "Standby",
                ticket,
            } => {
                write!(f, "Making ticket {ticket} standby")
            }
            Modification::Ticket { action, ticket } => write!(f, "{action} ticket {ticket}"),
            Modification::Spec(spec) => write!(f, "Injecting {spec} into the configuration"),
            Modification::Attribute { name, value, node } => {
                write!(
                    f,
                    "Injecting attribute {name}={value} into /node_state '{node}'"
                )
            }
        }
    }
}

/// Applies the injections. Returns the modifications made, and messages for standard error about
/// invalid input.
pub fn inject(
    working_cib: &mut WorkingCib,
    injections: &Injections,
    facts: &Facts,
) -> Result<(Vec<Modification>, Vec<String>), Error> {
    let mut modifications = Vec::new();
    let mut errors = Vec::new();
    if let Some(value) = &injections.quorum {
        working_cib.set("have-quorum", value);
        modifications.push(Modification::Quorum(value.clone()));
    }
    if let Some(value) = &injections.watchdog {
        working_cib.set_property("have-watchdog", value);
        modifications.push(Modification::Watchdog(value.clone()));
    }
    working_cib.adds_nodes |= !injections.up.is_empty();
    for node in &injections.up {
        working_cib.set_membership(node, true, true)?;
        modifications.push(Modification::Online(node.clone()));
    }
    for node in &injections.down {
        working_cib.take_down(node, None)?;
        modifications.push(Modification::Offline(node.clone()));
    }
    for node in &injections.fail {
        working_cib.set_membership(node, false, true)?;
        modifications.push(Modification::Failing(node.clone()));
    }
    let tickets = [
        ("Granting", "granted", "true", &injections.grant),
        ("Revoking", "granted", "false", &injections.revoke),
        ("Standby", "standby", "true", &injections.standby),
        ("Activating", "standby", "false", &injections.activate),
    ];
    for (action, name, value, list) in tickets {
        for ticket in list {
            working_cib.set_ticket(ticket, name, value);
            modifications.push(Modification::Ticket {
                action,
                ticket: ticket.clone(),
            });
        }
    }
    for text in &injections.ops {
        match text.parse::<OpSpec>() {
            Ok(spec) => inject_result(
                working_cib,
                text,
                &spec,
                facts,
                &mut modifications,
                &mut errors,
            )?,
            Err(invalid) => errors.push(invalid.to_string()),
        }
    }
    Ok((modifications, errors))
}

fn inject_result(
    working_cib: &mut WorkingCib,
    text: &str,
    spec: &OpSpec,
    facts: &Facts,
    modifications: &mut Vec<Modification>,
    errors: &mut Vec<String>,
) -> Result<(), Error> {
    modifications.push(Modification::Spec(text.to_owned()));
    let OpKey {
        rsc,
        task,
        interval_ms,
    } = &spec.key;
    let Some(found) = facts.rscs.iter().find(|it| has_name(it, rsc)) else {
        errors.push(format!("Invalid resource name: {rsc}"));
        return Ok(());
    };
    if found.agent.kind.is_empty() {
        errors.push(format!(
            "{rsc} has no agent of its own, so no result can be injected: name one of its members"
        ));
        return Ok(());
    }
    let node = facts
        .node_by_name(&spec.node)
        .map(|node| facts.nodes[node].id.to_string());
    let node = (spec.node.as_str(), node.as_deref());
    const NOT_RUNNING: i32 = 7;
    let expected = spec.rc == 0 || (spec.rc == NOT_RUNNING && *interval_ms == 0);
    if !expected {
        let fatal = match task {
            Verb::Stop => true,
            Verb::Start => facts.options.start_failure_is_fatal,
            _ => false,
        };
        modifications.extend(increment_failcount(working_cib, node, &spec.key, fatal)?);
    }
    let agent = (
        &*found.agent.class,
        found.agent.provider.as_deref(),
        &*found.agent.kind,
    );
    working_cib.record(
        node,
        &HistoryRecord {
            entry: rsc.as_str(),
            rsc: rsc.as_str(),
            known_as: None,
            agent,
            task,
            interval_ms: *interval_ms,
            rc: spec.rc,
            target_rc: 0,
            exit_reason: if spec.rc == 0 {
                ""
            } else {
                "Simulated action result"
            },
            notify: None,
            migration: None,
            parameters: None,
        },
    )
}

/// Whether the resource has this name in the configuration or in the history.
pub(super) fn has_name(rsc: &Rsc, name: &RscId) -> bool {
    rsc.id == *name || rsc.history_id.as_ref() == Some(name)
}

/// Increases an operation's fail count: to INFINITY if the failure is fatal, otherwise by one.
pub(super) fn increment_failcount(
    working_cib: &mut WorkingCib,
    node: (&str, Option<&str>),
    key: &OpKey,
    fatal: bool,
) -> Result<[Modification; 2], Error> {
    let suffix = format!("{}#{}_{}", key.rsc, key.task, key.interval_ms);
    let name = format!("fail-count-{suffix}");
    let value = if fatal {
        "INFINITY".to_owned()
    } else {
        let count = working_cib
            .attribute(node.0, &name)
            .and_then(|text| text.parse::<i64>().ok());
        (count.unwrap_or(0) + 1).to_string()
    };
    let now = working_cib.now_s().to_string();
    let mut set = |name: String, value: String| {
        let node = working_cib.set_attribute(node, &name, &value)?;
        Ok(Modification::Attribute { name, value, node })
    };
    Ok([
        set(name, value)?,
        set(format!("last-failure-{suffix}"), now)?,
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn specs_are_parsed_from_the_right() {
        let spec: OpSpec = "my_db_monitor_10000@n1=7".parse().expect("a spec");
        assert_eq!(
            (spec.key.rsc.as_str(), spec.key.interval_ms),
            ("my_db", 10_000)
        );
        assert_eq!((spec.node.as_str(), spec.rc), ("n1", 7));
        let spec: OpSpec = "db_migrate_to_0ms@n1=1".parse().expect("a spec");
        assert_eq!(spec.key.to_string(), "db_migrate_to_0");
        assert!("db_start_0@n1".parse::<OpSpec>().is_err());
    }
}
