//! The meta attributes of primitives, and the parameters common to all fence devices.

use systole_protocol::coordinator::restart_backoff;

use super::xml::text_element;
use crate::{cib::config::options::Kind, xml::Element};

/// A meta attribute or fence device parameter.
pub struct Opt {
    /// Whether it is listed only on request.
    pub advanced: bool,
    /// Its name.
    pub name: &'static str,
    /// The value type.
    pub kind: &'static str,
    /// The allowed values; empty if the value is not an enumeration.
    pub choice: &'static [&'static str],
    /// The default value.
    pub default: Option<&'static str>,
    /// Its description.
    pub help: &'static str,
}

const fn opt(
    name: &'static str,
    kind: &'static str,
    default: Option<&'static str>,
    help: &'static str,
) -> Opt {
    Opt {
        advanced: false,
        name,
        kind,
        choice: &[],
        default,
        help,
    }
}

const fn choice(
    name: &'static str,
    choice: &'static [&'static str],
    default: Option<&'static str>,
    help: &'static str,
) -> Opt {
    Opt {
        advanced: false,
        name,
        kind: "select",
        choice,
        default,
        help,
    }
}

const fn advanced(opt: Opt) -> Opt {
    Opt {
        advanced: true,
        ..opt
    }
}

/// Returns the meta attributes of primitives as agent metadata parameters.
pub fn meta_attributes() -> impl Iterator<Item = Element> {
    PRIMITIVE.iter().map(parameter)
}

/// The meta attributes of primitives.
pub const PRIMITIVE: &[Opt] = &[
    opt(
        "priority",
        "score",
        Some("0"),
        "resources with higher priority are placed first and stopped last",
    ),
    opt(
        "critical",
        "boolean",
        Some("true"),
        "whether the resource can force a move of the resources it is colocated with",
    ),
    choice(
        "target-role",
        &["Stopped", "Started", "Unpromoted", "Promoted"],
        Some("Started"),
        "the highest role that the cluster may bring the resource to",
    ),
    opt(
        "is-managed",
        "boolean",
        Some("true"),
        "whether the cluster may start and stop the resource",
    ),
    opt(
        "maintenance",
        "boolean",
        Some("false"),
        "if true, the resource is neither managed nor monitored",
    ),
    opt(
        "resource-stickiness",
        "score",
        None,
        "score for staying on the current node",
    ),
    choice(
        "requires",
        &["nothing", "quorum", "fencing", "unfencing"],
        None,
        "conditions that must be met before the resource can start",
    ),
    opt(
        "migration-threshold",
        "score",
        Some("INFINITY"),
        "number of failures after which the resource leaves a node",
    ),
    opt(
        "failure-timeout",
        "duration",
        Some("0"),
        "time after which failures expire; 0 means never",
    ),
    choice(
        "multiple-active",
        &["block", "stop_only", "stop_start", "stop_unexpected"],
        Some("stop_start"),
        "recovery action if the resource is active on several nodes",
    ),
    opt(
        "allow-migrate",
        "boolean",
        None,
        "whether the resource can be live-migrated",
    ),
    opt(
        "allow-unhealthy-nodes",
        "boolean",
        Some("false"),
        "whether the resource may run on unhealthy nodes",
    ),
    opt(
        "container-attribute-target",
        "string",
        None,
        "whether rules use the attributes of the guest node or of its host",
    ),
    opt(
        "remote-node",
        "string",
        None,
        "name of the guest node that runs inside the resource",
    ),
    opt(
        "remote-addr",
        "string",
        None,
        "address of the guest node, if different from its name",
    ),
    opt(
        "remote-port",
        "port",
        Some("3121"),
        "port of the guest node",
    ),
    opt(
        "remote-connect-timeout",
        "timeout",
        Some("60s"),
        "timeout for connecting to the guest node",
    ),
    opt(
        "remote-allow-migrate",
        "boolean",
        Some("true"),
        "whether the guest node's connection can be live-migrated",
    ),
];

/// The meta attributes of clones, and those that only Systole has.
const OTHER_META_ATTRIBUTES: &[Opt] = &[
    opt("clone-max", "score", None, "number of instances"),
    opt(
        "clone-min",
        "score",
        None,
        "number of instances that dependent resources wait for",
    ),
    opt(
        "clone-node-max",
        "score",
        None,
        "number of instances on one node",
    ),
    opt(
        "globally-unique",
        "boolean",
        None,
        "whether the instances are distinct",
    ),
    opt(
        "interleave",
        "boolean",
        None,
        "whether orderings between clones apply within each node",
    ),
    opt("master-max", "score", None, "former name of promoted-max"),
    opt(
        "master-node-max",
        "score",
        None,
        "former name of promoted-node-max",
    ),
    opt(
        "notify",
        "boolean",
        None,
        "whether instances are notified of each other's actions",
    ),
    opt(
        "ordered",
        "boolean",
        None,
        "whether instances start one after another",
    ),
    opt(
        "promotable",
        "boolean",
        None,
        "whether instances can be promoted",
    ),
    opt(
        "promoted-max",
        "score",
        None,
        "number of promoted instances",
    ),
    opt(
        "promoted-node-max",
        "score",
        None,
        "number of promoted instances on one node",
    ),
    opt(
        restart_backoff::ATTRIBUTE,
        "duration",
        None,
        "delay of the second restart after a failure",
    ),
    opt(
        restart_backoff::MAX_ATTRIBUTE,
        "duration",
        None,
        "longest delay of a restart",
    ),
    opt(
        "shared-storage",
        "boolean",
        Some("false"),
        "whether a failover without fencing must wait for the stop, because other nodes can write the same data",
    ),
    opt(
        "stop-grace",
        "duration",
        None,
        "time after which an isolated node kills the resource",
    ),
];

/// Returns the meta attributes of all kinds of resource.
pub(crate) fn all_meta_attributes() -> impl Iterator<Item = &'static Opt> {
    PRIMITIVE.iter().chain(OTHER_META_ATTRIBUTES)
}

/// Returns the type of a known meta attribute.
pub(crate) fn meta_attribute_kind(name: &str) -> Option<Kind> {
    let attribute = all_meta_attributes().find(|it| it.name == name)?;
    Some(match attribute.kind {
        "boolean" => Kind::Boolean,
        "score" => Kind::Score,
        "duration" | "timeout" => Kind::Duration,
        "port" => Kind::Count,
        "select" => Kind::Choice(attribute.choice),
        _ => Kind::Text,
    })
}

/// The parameters common to all fence devices.
pub const FENCING: &[Opt] = &[
    advanced(opt(
        "pcmk_host_argument",
        "string",
        None,
        "agent parameter that receives the target node's name",
    )),
    opt(
        "pcmk_host_map",
        "string",
        None,
        "mapping of node names to the device's port names",
    ),
    opt(
        "pcmk_host_list",
        "string",
        None,
        "nodes that the device can fence",
    ),
    choice(
        "pcmk_host_check",
        &["dynamic-list", "static-list", "status", "none"],
        None,
        "how to determine which nodes the device can fence",
    ),
    opt(
        "pcmk_delay_max",
        "duration",
        Some("0s"),
        "maximum random delay before fencing",
    ),
    opt(
        "pcmk_delay_base",
        "string",
        Some("0s"),
        "base delay before fencing, for all nodes or per node",
    ),
    opt(
        "pcmk_action_limit",
        "integer",
        Some("1"),
        "maximum number of concurrent actions on the device; -1 means unlimited",
    ),
    advanced(opt(
        "pcmk_reboot_action",
        "string",
        Some("reboot"),
        "agent action to run for `reboot`",
    )),
    advanced(opt(
        "pcmk_reboot_timeout",
        "timeout",
        Some("60s"),
        "timeout for `reboot`",
    )),
    advanced(opt(
        "pcmk_reboot_retries",
        "integer",
        Some("2"),
        "number of `reboot` attempts within the timeout",
    )),
    advanced(opt(
        "pcmk_off_action",
        "string",
        Some("off"),
        "agent action to run for `off`",
    )),
    advanced(opt(
        "pcmk_off_timeout",
        "timeout",
        Some("60s"),
        "timeout for `off`",
    )),
    advanced(opt(
        "pcmk_off_retries",
        "integer",
        Some("2"),
        "number of `off` attempts within the timeout",
    )),
    advanced(opt(
        "pcmk_on_action",
        "string",
        Some("on"),
        "agent action to run for `on`",
    )),
    advanced(opt(
        "pcmk_on_timeout",
        "timeout",
        Some("60s"),
        "timeout for `on`",
    )),
    advanced(opt(
        "pcmk_on_retries",
        "integer",
        Some("2"),
        "number of `on` attempts within the timeout",
    )),
    advanced(opt(
        "pcmk_list_action",
        "string",
        Some("list"),
        "agent action to run for `list`",
    )),
    advanced(opt(
        "pcmk_list_timeout",
        "timeout",
        Some("60s"),
        "timeout for `list`",
    )),
    advanced(opt(
        "pcmk_list_retries",
        "integer",
        Some("2"),
        "number of `list` attempts within the timeout",
    )),
    advanced(opt(
        "pcmk_monitor_action",
        "string",
        Some("monitor"),
        "agent action to run for `monitor`",
    )),
    advanced(opt(
        "pcmk_monitor_timeout",
        "timeout",
        Some("60s"),
        "timeout for `monitor`",
    )),
    advanced(opt(
        "pcmk_monitor_retries",
        "integer",
        Some("2"),
        "number of `monitor` attempts within the timeout",
    )),
    advanced(opt(
        "pcmk_status_action",
        "string",
        Some("status"),
        "agent action to run for `status`",
    )),
    advanced(opt(
        "pcmk_status_timeout",
        "timeout",
        Some("60s"),
        "timeout for `status`",
    )),
    advanced(opt(
        "pcmk_status_retries",
        "integer",
        Some("2"),
        "number of `status` attempts within the timeout",
    )),
];

/// Formats an option as an agent metadata parameter.
pub fn parameter(opt: &Opt) -> Element {
    let content = Element::new("content")
        .with("type", opt.kind)
        .with_some("default", opt.default)
        .with_children(
            opt.choice
                .iter()
                .map(|word| Element::new("option").with("value", word)),
        );
    Element::new("parameter")
        .with("name", opt.name)
        .with("advanced", if opt.advanced { "1" } else { "0" })
        .with("generated", "0")
        .with_child(text_element("longdesc", opt.help).with("lang", "en"))
        .with_child(text_element("shortdesc", opt.help).with("lang", "en"))
        .with_child(content)
}
