//! A test sequence: an initial configuration, and the commands and faults that follow.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The cluster's nodes.
pub(super) const HOSTS: [&str; 3] = ["host1", "host2", "host3"];

/// Returns the nodes of a pair, or all three.
pub(super) fn hosts(is_pair: bool) -> &'static [&'static str] {
    &HOSTS[..HOSTS.len() - usize::from(is_pair)]
}

/// The input of one comparison. It is saved as JSON for `DIFF_REPLAY`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Sequence {
    /// Whether the cluster has two nodes, in two-node mode.
    #[serde(default)]
    pub(super) is_pair: bool,
    pub(super) configuration: Configuration,
    pub(super) steps: Vec<Step>,
}

/// Parts of a CIB's configuration section, as XML elements.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Configuration {
    pub(super) properties: Vec<String>,
    pub(super) defaults: Vec<String>,
    pub(super) resources: Vec<String>,
    pub(super) constraints: Vec<String>,
}

impl Configuration {
    /// Returns the command that adds all parts to the CIB in one write.
    pub(super) fn command(&self) -> String {
        let section = |open: &str, elements: &[String], close: &str| match elements {
            [] => String::new(),
            _ => format!("{open}{}{close}", elements.concat()),
        };
        let sections = [
            section(
                r#"<crm_config><cluster_property_set id="cib-bootstrap-options">"#,
                &self.properties,
                "</cluster_property_set></crm_config>",
            ),
            section("<resources>", &self.resources, "</resources>"),
            section("<constraints>", &self.constraints, "</constraints>"),
            section(
                r#"<rsc_defaults><meta_attributes id="defaults">"#,
                &self.defaults,
                "</meta_attributes></rsc_defaults>",
            ),
        ];
        let sections = sections.concat();
        format!("cibadmin --modify --xml-text '<configuration>{sections}</configuration>'")
    }
}

/// One event, after which both clusters come to rest and are compared.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Step {
    pub(super) event: Event,
    /// An agent action that fails if it runs during this step.
    #[serde(default)]
    pub(super) fault: Option<Fault>,
}

/// An operator's command or a failure. Any event is valid in any state, so that the shrinker can
/// remove steps.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Event {
    /// Runs a shell command on a host, or on the first running node if that host is down.
    Command { host: String, line: String },
    /// Changes a service behind the cluster's back, so that its monitor returns `code`.
    SetState {
        resource: String,
        place: Place,
        code: u8,
    },
    /// Cuts a host's power, unless a node is already down.
    Crash(String),
    /// Shuts down a host's cluster software, unless a node is already down.
    Stop(String),
    /// Cuts a host off from the others and from the fence device, unless a node is already down.
    Partition(String),
    /// Shuts down all nodes in turn.
    StopAll,
    /// Cuts the power of all hosts.
    CrashAll,
    /// Starts all nodes that are down, and ends a partition.
    Return,
}

/// A single failure of an agent action on each selected host.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Fault {
    pub(super) resource: String,
    pub(super) action: String,
    pub(super) place: Place,
    pub(super) code: u8,
}

/// Selects hosts at the beginning of a step.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Place {
    /// The host on which the resource is promoted, or else the first on which it is active.
    Active,
    Host(String),
    Everywhere,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Active => f.write_str("where it is active"),
            Self::Host(host) => write!(f, "on {host}"),
            Self::Everywhere => f.write_str("on every host"),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.event {
            Event::Command { host, line } => write!(f, "{host}# {line}"),
            Event::SetState {
                resource,
                place,
                code,
            } => write!(f, "the monitor of {resource} returns {code} {place}"),
            Event::Crash(host) => write!(f, "{host} crashes"),
            Event::Stop(host) => write!(f, "{host} shuts down"),
            Event::Partition(host) => write!(f, "{host} is cut off"),
            Event::StopAll => f.write_str("all nodes shut down"),
            Event::CrashAll => f.write_str("all nodes crash"),
            Event::Return => f.write_str("all nodes return"),
        }?;
        self.fault.iter().try_for_each(|fault| {
            let (action, resource) = (&fault.action, &fault.resource);
            let (code, place) = (fault.code, &fault.place);
            write!(
                f,
                "; the next {action} of {resource} returns {code} {place}"
            )
        })
    }
}

impl fmt::Display for Sequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = &self.configuration;
        let elements = (parts.properties.iter().chain(&parts.defaults))
            .chain(&parts.resources)
            .chain(&parts.constraints);
        for element in elements {
            writeln!(f, "      {element}")?;
        }
        let mut steps = self.steps.iter().zip(1..);
        steps.try_for_each(|(step, number)| writeln!(f, "  {number:2}. {step}"))
    }
}
