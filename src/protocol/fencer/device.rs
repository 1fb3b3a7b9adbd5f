//! Fence device parameters: targets, agent input and timeouts. // rules/cluster §16.2, §16.3

use std::collections::BTreeMap;

use crate::terms::{span, text};

use super::types::{Action, Device, FenceAgentFeatures};
use super::{SBD_AGENT, WATCHDOG_AGENT};

/// How to determine whether a device can fence a node (`pcmk_host_check`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HostCheck {
    /// Use the host list or host map.
    StaticList,
    /// Use the agent's `list` output.
    DynamicList,
    /// Run the agent's `status` action for the node.
    Status,
    /// Assume that the device can fence every node.
    None,
}

impl Device {
    fn param(&self, name: &str) -> Option<&str> {
        self.params
            .get(name)
            .map(String::as_str)
            .filter(|value| !value.is_empty())
    }

    fn action_param(&self, action: &str, suffix: &str) -> Option<&str> {
        self.param(&format!("pcmk_{action}_{suffix}"))
    }

    /// Returns the host check, or `None` if the choice of check depends on agent metadata that has
    /// not been read yet.
    pub fn host_check(&self, features: Option<&FenceAgentFeatures>) -> Option<HostCheck> {
        let configured = match self
            .param("pcmk_host_check")
            .map(str::to_ascii_lowercase)
            .as_deref()
        {
            Some("static-list") => Some(HostCheck::StaticList),
            Some("dynamic-list") => Some(HostCheck::DynamicList),
            Some("status") => Some(HostCheck::Status),
            Some("none") => Some(HostCheck::None),
            _ => None,
        };
        let lists = ["pcmk_host_list", "pcmk_host_map"];
        let has_static_list = || lists.iter().any(|name| self.param(name).is_some());
        if let Some(check) =
            configured.or_else(|| has_static_list().then_some(HostCheck::StaticList))
        {
            return Some(check);
        }
        let supports = |action: &str| features.map(|features| features.actions.contains(action));
        Some(match (supports("list")?, supports("status")?) {
            (true, _) => HostCheck::DynamicList,
            (_, true) => HostCheck::Status,
            _ => HostCheck::None,
        })
    }

    /// Whether `pcmk_host_check` is unset. If it is unset, the fencer may fall back to another kind
    /// of host check.
    pub fn has_default_host_check(&self) -> bool {
        self.param("pcmk_host_check").is_none()
    }

    /// Whether the host list or host map contains the node.
    pub fn has_host(&self, target: &str) -> bool {
        let same = |name: &String| name.eq_ignore_ascii_case(target);
        self.fixed_targets().iter().any(same)
    }

    /// Whether the configuration leaves it open that the device fences the node.
    pub fn may_fence(&self, target: &str) -> bool {
        self.host_check(None) != Some(HostCheck::StaticList) || self.has_host(target)
    }

    /// Returns the nodes in the host list and host map.
    pub fn fixed_targets(&self) -> Vec<String> {
        let mut names = Vec::from_iter(names_in(self.unquoted("pcmk_host_list")));
        let mapped = self.host_map().into_keys();
        names.extend(mapped);
        names.sort();
        names.dedup();
        names
    }

    /// `pcmk_host_map`: node to plug.
    fn host_map(&self) -> BTreeMap<String, String> {
        parse_node_values(self.unquoted("pcmk_host_map")).collect()
    }

    /// Returns a list without the second pair of quotes that a shell command easily adds.
    fn unquoted(&self, name: &str) -> &str {
        let text = self.param(name).unwrap_or_default();
        text.trim_matches(['"', '\''])
    }

    /// Returns the device's name for the node.
    pub fn alias(&self, target: &str) -> String {
        let map = self.host_map();
        let found = map
            .iter()
            .find(|(node, _)| node.eq_ignore_ascii_case(target));
        found.map_or(target.to_owned(), |(_, plug)| plug.clone())
    }

    /// Whether the output of `list` names the node, or its plug.
    pub fn is_listed(&self, target: &str, listed: &[String]) -> bool {
        let alias = self.alias(target);
        let same =
            |name: &String| name.eq_ignore_ascii_case(&alias) || name.eq_ignore_ascii_case(target);
        listed.iter().any(same)
    }

    /// Whether the device's `status` action reports a node's power state. Fabric devices report
    /// storage access instead, and SBD, watchdog and kdump devices cannot observe power.
    pub fn reports_power(&self, features: &FenceAgentFeatures) -> bool {
        let is_fabric = self.provides_unfencing
            || self.param("provides") == Some("unfencing")
            || features.unfences
            || !features.on_target.is_empty();
        let is_passive = [SBD_AGENT, WATCHDOG_AGENT, "fence_kdump"].contains(&self.agent.as_str());
        let has_status =
            features.actions.contains("status") || self.action_param("status", "action").is_some();
        has_status && !is_fabric && !is_passive
    }

    /// Whether `reboot` is the same as `off` followed by `on`. If it is not, `on` could restore what
    /// the fencing has cut off.
    pub fn reboots_by_power_cycle(&self, features: &FenceAgentFeatures) -> bool {
        let is_plain = |action: &str| {
            let remapped = self.action_param(action, "action");
            features.actions.contains(action) && remapped.is_none_or(|it| it == action)
        };
        self.reports_power(features) && ["reboot", "off", "on"].into_iter().all(is_plain)
    }

    /// Returns the action to run: a device that cannot reboot uses `off`. // rules/cluster §16.3
    pub fn effective_action(
        &self,
        action: Action,
        features: Option<&FenceAgentFeatures>,
    ) -> Action {
        let configured = self.action_param("reboot", "action").is_some();
        let supports = features.is_none_or(|features| features.actions.contains("reboot"));
        if action == Action::Reboot && !configured && !supports {
            Action::Off
        } else {
            action
        }
    }

    /// Returns the timeout of an action.
    pub fn timeout_ms(&self, action: &str, requested_ms: u64) -> u64 {
        let configured_ms = span::ms_or_zero(self.action_param(action, "timeout"));
        if configured_ms > 0 {
            configured_ms
        } else {
            requested_ms
        }
    }

    /// Returns the total number of attempts.
    pub fn max_attempts(&self, action: &str) -> u32 {
        let attempts = self.action_param(action, "retries").and_then(text::integer);
        attempts
            .and_then(|attempts| u32::try_from(attempts).ok())
            .unwrap_or(2)
            .max(1)
    }

    /// Returns the maximum number of concurrent actions, or `None` for no limit.
    pub fn action_limit(&self) -> Option<usize> {
        match self.param("pcmk_action_limit").and_then(text::integer) {
            Some(limit) if limit < 0 => None,
            Some(limit) => Some((limit as usize).max(1)),
            None => Some(1),
        }
    }

    /// Whether `reboot` is remapped to `off`.
    pub fn reboot_is_off(&self) -> bool {
        self.action_param("reboot", "action") == Some("off")
    }

    /// `pcmk_delay_base` and `pcmk_delay_max` for a target, in milliseconds.
    pub fn delays_ms(&self, target: &str) -> (u64, u64) {
        let base = self.param("pcmk_delay_base").unwrap_or_default();
        let listed = parse_node_values(base).find(|(node, _)| node.eq_ignore_ascii_case(target));
        let base = span::ms_or_zero(Some(listed.as_ref().map_or(base, |(_, value)| value)));
        let max = span::ms_or_zero(self.param("pcmk_delay_max"));
        (base, max)
    }

    /// Returns the standard agent parameter `delay`, in milliseconds.
    pub fn agent_delay_ms(&self) -> u64 {
        span::ms_or_zero(self.param("delay"))
    }

    /// Returns the action name and the agent's input lines. // rules/cluster §16.3
    pub fn agent_input(
        &self,
        action: &str,
        target: Option<&str>,
        features: Option<&FenceAgentFeatures>,
    ) -> (String, Vec<(String, String)>) {
        let action_name = self
            .action_param(action, "action")
            .unwrap_or(action)
            .to_owned();
        let mut lines = vec![("action".to_owned(), action_name.clone())];
        let mut host_argument = None;
        if let Some(target) = target {
            lines.push(("nodename".to_owned(), target.to_owned()));
            let default = match features {
                Some(features) if features.plug => "plug",
                Some(features) if features.port => "port",
                _ => "none",
            };
            let name = self.param("pcmk_host_argument").unwrap_or(default);
            let configured = self.param(name).filter(|value| *value != "dynamic");
            if name != "none" && configured.is_none() {
                lines.push((name.to_owned(), self.alias(target)));
                host_argument = Some(name.to_owned());
            }
        }
        let rest = self.params.iter().filter(|(name, _)| {
            is_agent_parameter(name) && Some(name.as_str()) != host_argument.as_deref()
        });
        lines.extend(rest.map(|(name, value)| (name.clone(), value.clone())));
        (action_name, lines)
    }
}

/// Returns a mistake in the parameters that the fencer consumes, which no run of the agent would show.
pub fn find_mistake(
    device: &Device,
    features: &FenceAgentFeatures,
    target: &str,
    nodes: &[String],
) -> Option<String> {
    let actions = ["reboot", "off", "on"];
    let unknown = actions.into_iter().find_map(|action| {
        let name = device.action_param(action, "action")?.to_ascii_lowercase();
        if action != "on"
            && ["on", "status", "monitor", "list", "metadata"].contains(&name.as_str())
        {
            return Some(format!(
                "pcmk_{action}_action names {name:?}, which succeeds without fencing the node"
            ));
        }
        let is_known = features.actions.is_empty()
            || features.actions.contains(&name)
            || actions.contains(&name.as_str());
        (!is_known)
            .then(|| format!("pcmk_{action}_action names {name:?}, which its agent does not offer"))
    });
    unknown.or_else(|| {
        let mut others = device
            .fixed_targets()
            .into_iter()
            .filter(|it| !it.eq_ignore_ascii_case(target));
        let plug = device.alias(target);
        // A node may be listed under several names.
        let is_node = |name: &str| nodes.iter().any(|it| it.eq_ignore_ascii_case(name));
        let twin = others.find(|it| device.alias(it) == plug && is_node(it))?;
        Some(format!(
            "pcmk_host_map gives {target} and {twin} the same plug, {plug}"
        ))
    })
}

/// Whether a parameter is passed to the agent rather than consumed by the fencer.
fn is_agent_parameter(name: &str) -> bool {
    let is_reserved = matches!(
        name,
        "action" | "provides" | "stonith-timeout" | "crm_feature_set"
    );
    !is_reserved && !name.starts_with("pcmk_") && !name.starts_with("CRM_meta_")
}

/// Parses a list of `NODE:VALUE` or `NODE=VALUE` entries, separated by `;`, space or tab. A
/// backslash escapes the next character. Before a letter or digit, however, the backslash is
/// literal (`DOMAIN\guest`).
fn parse_node_values(text: &str) -> impl Iterator<Item = (String, String)> {
    let mut entries = Vec::new();
    let (mut name, mut field) = (None, String::new());
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\\' => field.push(chars.next_if(|next| !next.is_alphanumeric()).unwrap_or(c)),
            ':' | '=' if name.is_none() => name = Some(std::mem::take(&mut field)),
            ';' | ' ' | '\t' | '\n' => {
                let value = std::mem::take(&mut field);
                entries.extend(name.take().map(|name| (name, value)));
            }
            _ => field.push(c),
        }
    }
    entries.extend(name.map(|name| (name, field)));
    entries
        .into_iter()
        .filter(|(name, value)| !name.is_empty() && !value.is_empty())
}

fn names_in(text: &str) -> impl Iterator<Item = String> {
    let entries = text.split("\\n");
    let entries =
        entries.flat_map(|line| line.split(|c: char| c.is_whitespace() || c == ',' || c == ';'));
    let is_name_char = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    let names = entries.map(move |entry| {
        let end = entry.find(|c| !is_name_char(c)).unwrap_or(entry.len());
        entry[..end].to_owned()
    });
    names.filter(|name| !name.is_empty())
}

/// Names in the output of `list`. // rules/cluster §16.2
pub fn parse_host_list(text: &str) -> Vec<String> {
    text.lines()
        .filter(|line| !line.contains("invalid") && !line.contains("variable"))
        .flat_map(names_in)
        .filter(|name| name != "on" && name != "off")
        .collect()
}

/// Returns a device for tests, also those of other crates.
pub fn example(id: &str, params: &[(&str, &str)]) -> Device {
    Device {
        id: id.into(),
        agent: "fence_x".into(),
        params: params
            .iter()
            .map(|(n, v)| ((*n).to_owned(), (*v).to_owned()))
            .collect(),
        provides_unfencing: false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_host_lists() {
        assert_eq!(parse_host_list("a, b;c d\\ne"), ["a", "b", "c", "d", "e"]);
        assert_eq!(
            parse_host_list("1,node-1.x on\ninvalid x\nh2:off"),
            ["1", "node-1.x", "h2"]
        );
    }

    #[test]
    fn a_configured_list_loses_no_node() {
        for list in ["\"h1 variable2\"", "'h1,variable2'", "h1 variable2"] {
            let device = example("f", &[("pcmk_host_list", list)]);
            assert_eq!(device.fixed_targets(), ["h1", "variable2"]);
        }
        let device = example("f", &[("pcmk_host_map", "\"h1:1;h2:2\"")]);
        assert_eq!([device.alias("h1"), device.alias("h2")], ["1", "2"]);
    }

    #[test]
    fn maps_and_aliases() {
        let device = example("f", &[("pcmk_host_map", "h1:1,2;h2=x h3:3")]);
        assert!(device.has_host("H1") && device.has_host("h3") && !device.has_host("h4"));
        assert_eq!(device.alias("h1"), "1,2");
        assert_eq!(device.alias("h2"), "x");
        assert_eq!(device.alias("h9"), "h9");
        assert_eq!(device.host_check(None), Some(HostCheck::StaticList));
    }

    #[test]
    fn backslashes_escape_separators_in_a_map() {
        let map = r"h1:web\ server\ 1;h2=a\;b\\ h3:DOMAIN\guest:3 h4";
        let device = example("f", &[("pcmk_host_map", map)]);
        let plugs = ["h1", "h2", "h3"].map(|node| device.alias(node));
        assert_eq!(plugs, ["web server 1", r"a;b\", r"DOMAIN\guest:3"]);
        assert_eq!(device.fixed_targets(), ["h1", "h2", "h3"]);
    }

    #[test]
    fn default_host_check_follows_agent_capabilities() {
        let features = |actions: &[&str]| FenceAgentFeatures {
            actions: actions.iter().map(|action| (*action).to_owned()).collect(),
            ..FenceAgentFeatures::default()
        };
        let device = example("f", &[]);
        assert_eq!(device.host_check(None), None);
        assert_eq!(
            device.host_check(Some(&features(&["list", "status"]))),
            Some(HostCheck::DynamicList)
        );
        assert_eq!(
            device.host_check(Some(&features(&["status"]))),
            Some(HostCheck::Status)
        );
        assert_eq!(
            device.host_check(Some(&features(&[]))),
            Some(HostCheck::None)
        );
        let configured = example("f", &[("pcmk_host_check", "none"), ("pcmk_host_list", "a")]);
        assert_eq!(configured.host_check(None), Some(HostCheck::None));
    }

    #[test]
    fn builds_agent_input() {
        let features = FenceAgentFeatures {
            plug: true,
            ..FenceAgentFeatures::default()
        };
        let show = |device: &Device, action: &str| {
            let (_, lines) = device.agent_input(action, Some("h1"), Some(&features));
            lines
                .iter()
                .map(|(n, v)| format!("{n}={v}"))
                .collect::<Vec<_>>()
                .join(" ")
        };
        let params = [
            ("ip", "1.2.3.4"),
            ("pcmk_host_map", "h1:7"),
            ("action", "dance"),
            ("CRM_meta_x", "y"),
            ("pcmk_off_action", "poweroff"),
        ];
        let device = example("f", &params);
        assert_eq!(
            show(&device, "off"),
            "action=poweroff nodename=h1 plug=7 ip=1.2.3.4"
        );
        assert_eq!(
            show(&device, "reboot"),
            "action=reboot nodename=h1 plug=7 ip=1.2.3.4"
        );
        let own = example("f", &[("plug", "9")]);
        assert_eq!(show(&own, "off"), "action=off nodename=h1 plug=9");
        let dynamic = example("f", &[("plug", "dynamic")]);
        assert_eq!(show(&dynamic, "off"), "action=off nodename=h1 plug=h1");
        let other = example("f", &[("pcmk_host_argument", "domain")]);
        assert_eq!(show(&other, "off"), "action=off nodename=h1 domain=h1");
        let none = example("f", &[("pcmk_host_argument", "none")]);
        assert_eq!(show(&none, "off"), "action=off nodename=h1");
    }

    // rules/cluster §16.4
    #[test]
    fn delays_may_differ_by_node() {
        let device = example(
            "f",
            &[("pcmk_delay_base", "h1:1s;h2:5"), ("pcmk_delay_max", "8s")],
        );
        assert_eq!(device.delays_ms("h1"), (1000, 8000));
        assert_eq!(device.delays_ms("h2"), (5000, 8000));
        assert_eq!(device.delays_ms("h3"), (0, 8000));
    }
}
