//! Reports how each node is guaranteed to have stopped its resources before they are recovered
//! elsewhere. // ARCHITECTURE.md, promise 2

use crate::cib::Cib;
use crate::coordinator;
use crate::fencer::{Device, SBD_AGENT, WATCHDOG_AGENT};
use crate::policy::NodeIdx;
use crate::policy::facts::{Facts, NodeKind, QuorumPolicy};
use crate::terms::{Role, span};
use crate::xml::Element;

/// The mechanism that ensures that a lost node has stopped its resources.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Protection {
    /// The node.
    pub node: String,
    /// What would stop it.
    pub by: Mechanism,
    /// The fence devices that could.
    pub devices: Vec<String>,
    /// A human-readable description, with names and times.
    pub text: String,
    /// How the current loss of the node was proven.
    pub proof: Option<String>,
}

/// What stops a lost node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mechanism {
    /// A fence device.
    Fencing,
    /// Its watchdog.
    Watchdog,
    /// The end of its lease.
    Lease,
    /// Nothing.
    Nothing,
    /// The user cannot read the cluster options.
    Unknown,
}

impl Mechanism {
    /// All variants.
    pub const ALL: [Self; 5] = [
        Self::Fencing,
        Self::Watchdog,
        Self::Lease,
        Self::Nothing,
        Self::Unknown,
    ];

    /// Returns its name in reports and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Fencing => "fencing",
            Self::Watchdog => "watchdog",
            Self::Lease => "lease",
            Self::Nothing => "nothing",
            Self::Unknown => "unknown",
        }
    }
}

/// Returns the protection of every cluster node, in node order.
pub fn protections(cib: &Cib, facts: &Facts) -> Vec<Protection> {
    let devices = fence_devices(facts);
    let own = |at: &&NodeIdx| facts.node_kind(**at) == NodeKind::Cluster;
    let nodes = facts.node_order.iter().filter(own);
    let nodes = nodes.map(|at| &facts.nodes[*at]);
    // ACLs may hide the options from this user.
    let options = cib.section("crm_config");
    let effective =
        crate::policy::EffectiveOptions::evaluate(cib, &crate::clock::input_at(facts.now_s));
    nodes
        .map(|node| {
            let name = node.name.as_str();
            let status = cib.status();
            let state = status.and_then(|s| s.child_by_id("node_state", &node.id));
            let get = |name: &str| state.and_then(|state| state.get(name));
            let watchdog_ms: u64 = get("watchdog-ms")
                .and_then(|ms| ms.parse().ok())
                .unwrap_or(0);
            let keeps_running = get("lets-go") == Some("false") || continues_without_quorum(facts);
            let mut capable = Vec::new();
            let (by, text) = if options.is_none() {
                let why = "ACLs hide the cluster options";
                (Mechanism::Unknown, format!("unknown: {why}"))
            } else if facts.options.fencing_enabled {
                let sbd_disks = state.and_then(coordinator::watched_sbd_disks);
                let monitors_slot = sbd_disks.is_some_and(|(_, disks)| !disks.is_empty());
                // SBD fencing is rejected if the node does not read its slot on the disk.
                let (ineffective, effective_devices): (Vec<_>, Vec<_>) = (devices.iter())
                    .filter(|it| it.may_fence(name))
                    .partition(|it| it.agent == SBD_AGENT && !monitors_slot);
                capable.extend(effective_devices.iter().map(|it| it.id.to_string()));
                protection_with_fencing(
                    cib,
                    &effective,
                    name,
                    &capable,
                    watchdog_ms,
                    !ineffective.is_empty(),
                )
            } else if keeps_running {
                let why =
                    "no-quorum-policy lets it keep running without quorum, and nothing can stop it";
                (Mechanism::Nothing, format!("nothing: {why}"))
            } else if watchdog_ms > 0 {
                (Mechanism::Watchdog, describe_watchdog(watchdog_ms))
            } else {
                (
                    Mechanism::Lease,
                    "lease: it stops its resources when its lease expires".to_owned(),
                )
            };
            Protection {
                node: name.to_owned(),
                by,
                devices: capable,
                text,
                proof: state
                    .filter(|_| !node.online && !node.unclean)
                    .and_then(current_proof)
                    .map(str::to_owned),
            }
        })
        .collect()
}

/// Returns how the loss of an offline node was proven, ignoring a proof left over from an earlier
/// loss.
pub fn current_proof(state: &Element) -> Option<&str> {
    let proof = state.get("proof")?;
    let incarnation = state.get("incarnation");
    let is_fenced = state.get("crm-debug-origin") == Some("fencing")
        || incarnation == state.get("fenced-incarnation");
    let lease_expired =
        matches!(proof, "lease" | "watchdog") && state.get("expected") != Some("down");
    (is_fenced || lease_expired).then_some(proof)
}

fn continues_without_quorum(facts: &Facts) -> bool {
    matches!(
        facts.options.no_quorum_policy,
        QuorumPolicy::Ignore | QuorumPolicy::Freeze
    )
}

fn describe_watchdog(ms: u64) -> String {
    let time = span::readable(ms);
    format!("watchdog: it resets the node {time} after its lease expires")
}

fn protection_with_fencing(
    cib: &Cib,
    options: &crate::policy::EffectiveOptions,
    name: &str,
    capable: &[String],
    watchdog_ms: u64,
    has_unread_slot: bool,
) -> (Mechanism, String) {
    if !capable.is_empty() {
        return (
            Mechanism::Fencing,
            format!("fenced by {}", capable.join(", ")),
        );
    }
    let timeout = options.value("fencing-watchdog-timeout").unwrap_or("0");
    let is_enabled = timeout.trim_start().starts_with('-') || span::ms_or_zero(Some(timeout)) > 0;
    let states = cib.status().into_iter().flat_map(Element::children);
    let mut own = states.filter(|state| state.get("uname") == Some(name));
    let stops_without_quorum = !own.any(|state| state.get("lets-go") == Some("false"));
    if is_enabled && watchdog_ms > 0 && stops_without_quorum {
        return (Mechanism::Watchdog, describe_watchdog(watchdog_ms));
    }
    let reason = if has_unread_slot {
        "it does not monitor its SBD slot on a shared disk"
    } else if !stops_without_quorum {
        "no-quorum-policy or maintenance-mode lets it keep running without quorum, so its \
         watchdog does not reset it"
    } else if watchdog_ms > 0 {
        "its watchdog is used only if stonith-watchdog-timeout is set"
    } else {
        "no fence device lists it in pcmk_host_list"
    };
    (Mechanism::Nothing, format!("nothing: {reason}"))
}

/// A fence device that is not disabled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FenceDevice {
    /// The resource.
    pub id: String,
    /// Its agent.
    pub agent: String,
    /// The nodes that the device can fence. Empty if the device determines its targets dynamically.
    pub(crate) targets: Vec<String>,
}

impl FenceDevice {
    /// Whether the device lists this node or determines its targets dynamically.
    pub fn may_fence(&self, node: &str) -> bool {
        let mut targets = self.targets.iter();
        self.targets.is_empty() || targets.any(|target| target.eq_ignore_ascii_case(node))
    }
}

/// Returns the configured fence devices.
pub fn fence_devices(facts: &Facts) -> Vec<FenceDevice> {
    let all = facts.rscs.indexes();
    let usable = all.filter(|at| {
        let it = &facts.rscs[*at];
        it.is_primitive()
            && it.flags.fence_device
            && it.target_role != Some(Role::Stopped)
            && &*it.agent.kind != WATCHDOG_AGENT
    });
    let mut found: Vec<FenceDevice> = usable
        .map(|at| {
            let it = &facts.rscs[at];
            let id = it.xml_id.to_string();
            let params = facts.params(at, None);
            let own = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
            let device = Device {
                id: id.as_str().into(),
                agent: it.agent.kind.to_string(),
                params: params.iter().map(own).collect(),
                provides_unfencing: false,
            };
            FenceDevice {
                id,
                targets: device.fixed_targets(),
                agent: device.agent,
            }
        })
        .collect();
    found.dedup();
    found
}

/// Returns each fence device with a flag. The flag is true if the device is running and its last
/// monitor succeeded.
pub fn fence_device_states(facts: &Facts) -> Vec<(String, bool)> {
    let devices = fence_devices(facts).into_iter();
    let states = devices.map(|device| {
        let mut all = facts
            .rscs
            .iter()
            .filter(|it| it.xml_id == device.id.as_str());
        let is_healthy = all.any(|it| !it.active.is_empty() && !it.flags.failed);
        (device.id, is_healthy)
    });
    states.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::{Input, facts};
    use crate::xml::Limits;

    fn of(options: &str, resources: &str, state: &str) -> String {
        let text = format!(
            r#"<cib validate-with="pacemaker-4.0"><configuration><crm_config><cluster_property_set id="o">{options}
            </cluster_property_set></crm_config><nodes><node id="1" uname="h1"/></nodes><resources>{resources}</resources>
            <constraints/></configuration><status><node_state id="1" uname="h1" {state}/></status></cib>"#
        );
        let cib = Cib::parse(&text, &Limits::STORED).expect("test XML is valid");
        let facts = facts::read(cib.root(), &Input::at(1_700_000_000));
        let one = protections(&cib, &facts).remove(0);
        format!("{} {}", one.by.as_str(), one.proof.unwrap_or_default())
    }

    #[test]
    fn a_proof_is_shown_only_for_the_current_loss() {
        let off = r#"<nvpair id="s" name="stonith-enabled" value="false"/>"#;
        for (options, incarnation, expected, proof, shown) in [
            ("", 1, "down", "h2", "nothing h2"),
            // The node was fenced, rejoined, and was then lost again or shut down.
            ("", 2, "member", "h2", "nothing "),
            ("", 2, "member", "watchdog", "nothing "),
            ("", 2, "down", "h2", "nothing "),
            (off, 2, "member", "lease", "lease lease"),
            (off, 2, "down", "lease", "lease "),
        ] {
            let state = format!(
                r#"in_ccm="0" crmd="0" join="down" fenced-incarnation="1"
                incarnation="{incarnation}" expected="{expected}" proof="{proof}""#
            );
            assert_eq!(of(options, "", &state), shown, "{state}");
        }
    }

    #[test]
    fn the_strongest_protection_is_shown() {
        let device = |list: &str| {
            format!(
                r#"<primitive id="f" class="stonith" type="fence_x"><instance_attributes id="i">
                <nvpair id="l" name="pcmk_host_list" value="{list}"/></instance_attributes></primitive>"#
            )
        };
        let off = r#"<nvpair id="s" name="stonith-enabled" value="false"/>"#;
        let watchdog_timeout = r#"<nvpair id="w" name="stonith-watchdog-timeout" value="10s"/>"#;
        let ignore = r#"<nvpair id="q" name="no-quorum-policy" value="ignore"/>"#;
        let watchdog = r#"lets-go="true" watchdog-ms="5000""#;
        for (options, resources, state, expected) in [
            ("", device("h1 h2"), "", "fencing "),
            ("", device("h2"), "", "nothing "),
            ("", device("h2"), watchdog, "nothing "),
            (watchdog_timeout, device("h2"), watchdog, "watchdog "),
            (off, device("h1"), "", "lease "),
            (off, String::new(), watchdog, "watchdog "),
            (
                off,
                String::new(),
                r#"lets-go="false" watchdog-ms="0""#,
                "nothing ",
            ),
            (
                off,
                String::new(),
                r#"in_ccm="0" proof="lease""#,
                "lease lease",
            ),
            (&format!("{off}{ignore}"), String::new(), "", "nothing "),
        ] {
            assert_eq!(
                of(options, &resources, state),
                expected,
                "{options} {state}"
            );
        }
    }
}
