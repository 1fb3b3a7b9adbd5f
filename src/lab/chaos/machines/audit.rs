//! Audits on real machines after all faults are healed, based on both the cluster status and the
//! agents' own results.

use std::collections::BTreeMap;

use super::{COMMAND_TIMEOUT, RealCluster};
use crate::chaos::report::UsageSample;
use crate::xml::{Element, Limits, parse};

/// OCF exit codes for an active resource: running or promoted. // rules/cluster §14
const ACTIVE_EXIT_CODES: [&str; 2] = ["0", "8"];

impl RealCluster<'_> {
    /// Checks the safety invariant: no single-instance resource is active on two hosts according to
    /// its agent.
    pub(super) fn check_safety(&self) -> Option<String> {
        self.resources.iter().find_map(|resource| {
            let on = self.active_on(resource);
            // Hosts are probed one at a time, so a moving resource can appear on both its old and
            // its new host. Probe again: a move cannot produce that result twice in a row.
            let is_duplicated = on.len() > 1 && self.active_on(resource) == on;
            is_duplicated.then(|| format!("{resource} is active on {}", on.join(" and ")))
        })
    }

    /// Returns the first unmet convergence condition.
    pub(super) fn check_convergence(&self) -> Option<String> {
        for host in &self.hosts {
            let status = match self.status(host) {
                Ok(status) => status,
                Err(why) => return Some(why),
            };
            let nodes = status.child("nodes").into_iter();
            let mut nodes = nodes.flat_map(|nodes| nodes.children_named("node"));
            let is_healthy = |node: &&Element| {
                node.get("online") == Some("true")
                    && node.get("unclean") != Some("true")
                    && node.get("standby") != Some("true")
            };
            if let Some(node) = nodes.find(|node| !is_healthy(node)) {
                let name = node.get("name").unwrap_or_default();
                return Some(format!(
                    "{host} does not report {name} as online and active"
                ));
            }
        }
        let first = &self.hosts[0];
        if let Err(why) = self.shell.run(first, &["settled"], 2 * COMMAND_TIMEOUT) {
            return Some(format!("actions are still pending: {why}"));
        }
        let cibs = self
            .hosts
            .iter()
            .map(|host| self.shell.run(host, &["cib"], COMMAND_TIMEOUT));
        let cibs: Vec<String> = match cibs.collect() {
            Ok(cibs) => cibs,
            Err(why) => return Some(why),
        };
        let differs = self
            .hosts
            .iter()
            .zip(&cibs)
            .find(|(_, cib)| **cib != cibs[0]);
        if let Some((host, _)) = differs {
            return Some(format!("the CIB on {host} differs from the CIB on {first}"));
        }
        self.check_placement(first)
            .or_else(|| self.check_write_count(&cibs[0]))
    }

    /// Checks that each resource's agent confirms the location that the status reports.
    fn check_placement(&self, first: &str) -> Option<String> {
        let status = match self.status(first) {
            Ok(status) => status,
            Err(why) => return Some(why),
        };
        let reported = reported_locations(&status);
        self.resources.iter().find_map(|resource| {
            let actual = self.active_on(resource);
            let reported = reported.get(resource).cloned().unwrap_or_default();
            // The hosts under test may be a subset of the cluster members.
            let reported: Vec<String> = reported
                .into_iter()
                .filter(|on| self.hosts.contains(on))
                .collect();
            (actual != reported).then(|| {
                format!(
                    "status reports that {resource} is on {reported:?}, but its agent finds it on \
                     {actual:?}"
                )
            })
        })
    }

    /// Checks that no acknowledged write was lost or applied twice.
    fn check_write_count(&self, cib: &str) -> Option<String> {
        let (acknowledged, in_doubt) =
            (self.report.writes_acknowledged, self.report.writes_in_doubt);
        let root = parse(cib, &Limits::default()).ok()?;
        let pair = root
            .descendants()
            .find(|e| e.is("nvpair") && e.get("name") == Some("chaos-count"));
        let value: u64 = pair.and_then(|e| e.get("value")?.parse().ok()).unwrap_or(0);
        let is_consistent = (acknowledged..=acknowledged + in_doubt).contains(&value);
        (!is_consistent).then(|| {
            format!(
                "{acknowledged} writes were acknowledged and {in_doubt} are in doubt, but the \
                 counter is {value}"
            )
        })
    }

    /// Returns the IDs of the single-instance resources.
    pub(super) fn single_instance_resources(&self) -> Result<Vec<String>, String> {
        let status = self.status(&self.hosts[0])?;
        Ok(reported_locations(&status).into_keys().collect())
    }

    /// Whether the status reports fencing as enabled.
    pub(super) fn fencing_is_enabled(&self) -> bool {
        let status = self.status(&self.hosts[0]);
        let status = status.as_ref().ok();
        let options = status.and_then(|status| status.descend(&["summary", "cluster_options"]));
        options.is_some_and(|options| options.get("stonith-enabled") == Some("true"))
    }

    /// Returns the number of entries in the fencing history.
    pub(super) fn fencing_count(&self) -> usize {
        let status = self.run_on_any_host(&["status"]).unwrap_or_default();
        let status: serde_json::Value = serde_json::from_str(&status).unwrap_or_default();
        let history = status["more"]["fencing"]["history"].as_array();
        history.map_or(0, Vec::len)
    }

    /// Samples the resource usage of the daemons.
    pub(super) fn sample_usage(&mut self) {
        for host in &self.hosts {
            let Some(sample) = self.sample(host) else {
                continue;
            };
            let sizes = self.report.sizes.entry(host.clone());
            let (_, last) = sizes.or_insert((sample, sample));
            *last = sample;
        }
    }

    fn sample(&self, host: &str) -> Option<UsageSample> {
        UsageSample::parse(&self.shell.run(host, &["sample"], COMMAND_TIMEOUT).ok()?)
    }

    fn status(&self, host: &str) -> Result<Element, String> {
        let text = self.shell.run(host, &["mon"], COMMAND_TIMEOUT)?;
        parse(&text, &Limits::default())
            .map_err(|e| format!("{host}: crm_mon output is not valid XML: {e}"))
    }

    /// Returns the hosts where the agent finds the resource active. Unreachable hosts are skipped.
    fn active_on(&self, resource: &str) -> Vec<String> {
        let active = |host: &&String| {
            let output = self.shell.run(host, &["active", resource], COMMAND_TIMEOUT);
            output.is_ok_and(|rc| ACTIVE_EXIT_CODES.contains(&rc.trim()))
        };
        self.hosts.iter().filter(active).cloned().collect()
    }
}

/// Returns the reported locations of single-instance resources, which excludes clones, bundles and
/// fence devices.
fn reported_locations(status: &Element) -> BTreeMap<String, Vec<String>> {
    let mut found = BTreeMap::new();
    for severity in status
        .child("resources")
        .into_iter()
        .flat_map(Element::children)
    {
        let members: Vec<&Element> = match severity.tag() {
            "resource" => vec![severity],
            "group" => severity.children_named("resource").collect(),
            _ => continue,
        };
        for resource in members {
            let agent = resource.get("resource_agent").unwrap_or_default();
            let (Some(id), false) = (resource.get("id"), agent.starts_with("stonith:")) else {
                continue;
            };
            let active = resource.get("active") == Some("true");
            let nodes = resource.children_named("node").filter(|_| active);
            let mut on: Vec<String> = nodes
                .filter_map(|n| n.get("name"))
                .map(str::to_owned)
                .collect();
            on.sort();
            found.insert(id.to_owned(), on);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placement_lists_only_single_instance_resources() {
        let status = r#"<pacemaker-result><resources>
            <resource id="power" resource_agent="stonith:fence_x" active="true"><node name="h1"/></resource>
            <group id="g"><resource id="vip" resource_agent="ocf:systole:IPaddr2" active="true"><node name="h2"/></resource>
            <resource id="web" resource_agent="ocf:heartbeat:nginx" active="false"/></group>
            <clone id="c"><resource id="each" resource_agent="ocf:systole:Dummy" active="true"><node name="h1"/></resource></clone>
            </resources></pacemaker-result>"#;
        let status = parse(status, &Limits::default()).expect("well-formed XML");
        let found = reported_locations(&status);
        assert_eq!(found.keys().collect::<Vec<_>>(), ["vip", "web"]);
        assert_eq!(found["vip"], ["h2"]);
        assert!(found["web"].is_empty());
    }
}
