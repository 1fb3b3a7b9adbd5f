//! Selects what a cleanup clears on a node. Shared by live clusters and CIB files.

use super::{attribute, history::Entry};
use crate::{
    cib::Cib,
    terms::{ExecStatus, OcfExit, RscId, Verb},
    xml::Element,
};

/// Returns the resources to clean up on a node. By default, these are the resources that failed
/// there. With `all`, they are all resources with recorded state. If `rsc` is set, the result is
/// limited to that resource and its children.
/// // rules/cluster §18.2
pub fn resources_to_clean(cib: &Cib, node_id: &str, rsc: Option<&str>, all: bool) -> Vec<RscId> {
    let members = rsc.map(|rsc| primitive_ids(cib, rsc));
    let is_wanted = |name: &str| {
        let base = without_instance(name);
        let mut members = members.iter().flatten();
        rsc.is_none() || members.any(|id| id == base || id == name) || is_replica(cib, rsc, name)
    };
    let state = cib
        .status()
        .and_then(|status| status.child_by_id("node_state", node_id));
    let with_fail_count: Vec<String> = state
        .map(attribute::resources_with_failures)
        .unwrap_or_default();
    let has_fail_count = |name: &str| {
        let mut with_fail_count = with_fail_count.iter();
        with_fail_count.any(|it| it == name || it == without_instance(name))
    };
    let recorded = state.and_then(|state| state.descend(&["lrm", "lrm_resources"]));
    let histories = recorded
        .into_iter()
        .flat_map(|recorded| recorded.children_named("lrm_resource"));
    let histories = histories.filter_map(|history| Some((history.id()?, history)));
    let mut found: Vec<RscId> = histories
        .filter(|(name, history)| all || has_fail_count(name) || has_failed(name, history))
        .map(|(name, _)| name.into())
        .collect();
    // A fail count may belong to a clone as a whole, or outlive its operation history.
    for name in &with_fail_count {
        if !found.iter().any(|recorded| recorded.as_str() == name) {
            found.push(name.as_str().into());
        }
    }
    found.retain(|name| is_wanted(name.as_str()));
    found
}

/// Returns the ids of a resource's primitives and of their guest node connections. If the resource
/// is no longer configured, returns only its own id.
fn primitive_ids(cib: &Cib, rsc: &str) -> Vec<String> {
    let configured = cib.section("resources").and_then(|all| all.find_id(rsc));
    let Some(element) = configured else {
        return vec![rsc.to_owned()];
    };
    let inside = element.descendants().filter_map(|it| match it.tag() {
        "primitive" => it.id(),
        "nvpair" if it.get("name") == Some("remote-node") => it.get("value"),
        _ => None,
    });
    inside.map(str::to_owned).collect()
}

/// Whether `name` is an implicit resource of this bundle: a container, address or connection.
fn is_replica(cib: &Cib, bundle: Option<&str>, name: &str) -> bool {
    let all = cib.section("resources");
    let configured = |id: &str| all.and_then(|all| all.find_id(id));
    let is_bundle = |id: &&str| configured(id).is_some_and(|it| it.is("bundle"));
    let rest = bundle
        .filter(is_bundle)
        .and_then(|id| name.strip_prefix(id));
    rest.is_some_and(|rest| rest.starts_with('-')) && configured(name).is_none()
}

/// Strips the instance number from a clone instance name.
fn without_instance(name: &str) -> &str {
    name.split(':').next().unwrap_or(name)
}

fn has_failed(name: &str, history: &Element) -> bool {
    let name: RscId = name.into();
    let mut entries = history.children_named("lrm_rsc_op");
    entries.any(|entry| {
        let entry = Entry::read(&name, entry);
        // A probe that finds the resource active is also stored as the last failure.
        let is_probe = entry.op.task == Verb::Monitor && entry.op.interval_ms == 0;
        let is_healthy = [OcfExit::OK, OcfExit::PROMOTED].contains(&OcfExit(entry.rc));
        (entry.id.contains("_last_failure_") && !(is_probe && is_healthy)) || is_failure(&entry)
    })
}

/// Whether an entry is a failure. Older histories have no separate `last_failure` entry.
fn is_failure(entry: &Entry) -> bool {
    let rc = OcfExit(entry.rc);
    let as_expected = match entry.key.target_rc {
        // A probe that reports running, stopped or promoted has not failed, whichever state was
        // expected.
        _ if entry.op.task == Verb::Monitor && entry.op.interval_ms == 0 => {
            [OcfExit::OK, OcfExit::NOT_RUNNING, OcfExit::PROMOTED].contains(&rc.effective())
        }
        expected if expected >= 0 => rc.effective().0 == expected,
        _ => rc.effective() == OcfExit::OK,
    };
    match ExecStatus::from_code(entry.status) {
        None | Some(ExecStatus::Pending | ExecStatus::Cancelled) => false,
        Some(
            ExecStatus::Done
            | ExecStatus::HardError
            | ExecStatus::FatalError
            | ExecStatus::NotInstalled,
        ) => !as_expected,
        Some(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a CIB in which `db` failed without a fail count, `web` has only a fail count, `ok`
    /// is healthy, and `c` has a clone-wide fail count.
    fn cib() -> Cib {
        let op = |rsc: &str, task: &str, interval: u32, rc: u8| {
            format!(
                r#"<lrm_resource id="{rsc}"><lrm_rsc_op id="{rsc}_last_0" operation_key="{rsc}_{task}_{interval}" operation="{task}" transition-key="1:1:0:u" call-id="3" rc-code="{rc}" op-status="0" interval="{interval}"/></lrm_resource>"#
            )
        };
        let histories = [
            op("db", "stop", 0, 1),
            op("ok", "monitor", 0, 7),
            op("c:1", "start", 0, 0),
        ]
        .concat();
        let counts: String = [
            "web#monitor_10000",
            "c#start_0",
            "b-podman-0#start_0",
            "guest#start_0",
        ]
        .iter()
        .map(|it| format!(r#"<nvpair id="{it}" name="fail-count-{it}" value="1"/>"#))
        .collect();
        let text = format!(
            r#"<cib><configuration><resources><group id="g"><primitive id="db"/><primitive id="ok"/></group><bundle id="b"/><primitive id="vm"><meta_attributes id="m"><nvpair id="r" name="remote-node" value="guest"/></meta_attributes></primitive></resources></configuration><status><node_state id="1" uname="h1"><transient_attributes id="1"><instance_attributes id="i">{counts}</instance_attributes></transient_attributes><lrm id="1"><lrm_resources>{histories}</lrm_resources></lrm></node_state></status></cib>"#
        );
        Cib::parse(text, &crate::xml::Limits::STORED).expect("it is well formed")
    }

    fn names(rsc: Option<&str>, all: bool) -> Vec<String> {
        let found = resources_to_clean(&cib(), "1", rsc, all);
        found.iter().map(RscId::to_string).collect()
    }

    #[test]
    fn cleanup_selects_failures_with_or_without_fail_count() {
        assert_eq!(
            names(None, false),
            ["db", "c:1", "web", "c", "b-podman-0", "guest"]
        );
        assert_eq!(names(Some("g"), false), ["db"]);
        assert_eq!(names(Some("web"), false), ["web"]);
        assert_eq!(names(Some("ok"), false), [""; 0]);
        assert_eq!(names(Some("b"), false), ["b-podman-0"]);
        assert_eq!(names(Some("vm"), false), ["guest"]);
    }

    #[test]
    fn probe_that_finds_a_resource_active_is_no_failure() {
        for (rc, is_failed) in [("0", false), ("8", false), ("1", true), ("190", true)] {
            let probe = Element::new("lrm_rsc_op")
                .with("id", "db_last_failure_0")
                .with("operation", "monitor")
                .with("interval", "0")
                .with("transition-key", "1:1:7:u")
                .with("op-status", "0")
                .with("rc-code", rc);
            let history = Element::new("lrm_resource").with_child(probe);
            assert_eq!(has_failed("db", &history), is_failed, "rc {rc}");
        }
    }

    #[test]
    fn refresh_also_selects_healthy_resources() {
        assert_eq!(names(Some("g"), true), ["db", "ok"]);
        assert_eq!(names(Some("c"), true), ["c:1", "c"]);
    }
}
