//! Parameters common to all fence devices. The fencer reads them and does not pass them to the
//! agent. // rules/cluster §16

use super::options::{
    Audience::{self, Advanced, Everyone},
    ClusterOption,
    Kind::{self, Choice, Duration, Integer, Text},
};

const fn option(
    name: &'static str,
    kind: Kind,
    default: Option<&'static str>,
    audience: Audience,
    help: &'static str,
) -> ClusterOption {
    ClusterOption {
        name,
        old_name: None,
        kind,
        default,
        help,
        audience,
    }
}

/// All common parameters, in the order in which tools list them.
pub const PARAMETERS: &[ClusterOption] = &[
    option(
        "pcmk_host_argument",
        Text,
        None,
        Advanced,
        "Name of the agent parameter that receives the target node; `none` if the agent needs none",
    ),
    option(
        "pcmk_host_map",
        Text,
        None,
        Everyone,
        "Mapping of node names to device ports: `node1:1;node2:2,3`",
    ),
    option(
        "pcmk_host_list",
        Text,
        None,
        Everyone,
        "Nodes that the device can fence",
    ),
    option(
        "pcmk_host_check",
        Choice(&["dynamic-list", "static-list", "status", "none"]),
        None,
        Everyone,
        "How to determine which nodes the device can fence: query its list, use the configured \
         list, query the status of each node, or assume all nodes",
    ),
    option(
        "pcmk_delay_max",
        Duration,
        Some("0s"),
        Everyone,
        "Maximum random delay before fencing, to keep two nodes from fencing each other \
         simultaneously",
    ),
    option(
        "pcmk_delay_base",
        Text,
        Some("0s"),
        Everyone,
        "Fixed delay before fencing, for all nodes or per node: `node1:5s;node2:0`",
    ),
    option(
        "pcmk_action_limit",
        Integer,
        Some("1"),
        Everyone,
        "Maximum number of concurrent actions on the device; -1 means unlimited",
    ),
    option(
        "pcmk_reboot_action",
        Text,
        Some("reboot"),
        Advanced,
        "Agent action to run instead of `reboot`",
    ),
    option(
        "pcmk_reboot_timeout",
        Duration,
        Some("60s"),
        Advanced,
        "Timeout for `reboot`; overrides fencing-timeout",
    ),
    option(
        "pcmk_reboot_retries",
        Integer,
        Some("2"),
        Advanced,
        "Maximum number of `reboot` attempts within the timeout",
    ),
    option(
        "pcmk_off_action",
        Text,
        Some("off"),
        Advanced,
        "Agent action to run instead of `off`",
    ),
    option(
        "pcmk_off_timeout",
        Duration,
        Some("60s"),
        Advanced,
        "Timeout for `off`; overrides fencing-timeout",
    ),
    option(
        "pcmk_off_retries",
        Integer,
        Some("2"),
        Advanced,
        "Maximum number of `off` attempts within the timeout",
    ),
    option(
        "pcmk_on_action",
        Text,
        Some("on"),
        Advanced,
        "Agent action to run instead of `on`",
    ),
    option(
        "pcmk_on_timeout",
        Duration,
        Some("60s"),
        Advanced,
        "Timeout for `on`; overrides fencing-timeout",
    ),
    option(
        "pcmk_on_retries",
        Integer,
        Some("2"),
        Advanced,
        "Maximum number of `on` attempts within the timeout",
    ),
    option(
        "pcmk_list_action",
        Text,
        Some("list"),
        Advanced,
        "Agent action to run instead of `list`",
    ),
    option(
        "pcmk_list_timeout",
        Duration,
        Some("60s"),
        Advanced,
        "Timeout for `list`; overrides fencing-timeout",
    ),
    option(
        "pcmk_list_retries",
        Integer,
        Some("2"),
        Advanced,
        "Maximum number of `list` attempts within the timeout",
    ),
    option(
        "pcmk_monitor_action",
        Text,
        Some("monitor"),
        Advanced,
        "Agent action to run instead of `monitor`",
    ),
    option(
        "pcmk_monitor_timeout",
        Duration,
        Some("60s"),
        Advanced,
        "Timeout for `monitor`; overrides fencing-timeout",
    ),
    option(
        "pcmk_monitor_retries",
        Integer,
        Some("2"),
        Advanced,
        "Maximum number of `monitor` attempts within the timeout",
    ),
    option(
        "pcmk_status_action",
        Text,
        Some("status"),
        Advanced,
        "Agent action to run instead of `status`",
    ),
    option(
        "pcmk_status_timeout",
        Duration,
        Some("60s"),
        Advanced,
        "Timeout for `status`; overrides fencing-timeout",
    ),
    option(
        "pcmk_status_retries",
        Integer,
        Some("2"),
        Advanced,
        "Maximum number of `status` attempts within the timeout",
    ),
];
