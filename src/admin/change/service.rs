//! The common case: units, addresses and a file system that run together on one node. They become an
//! ordinary group.

use std::net::IpAddr;
use std::time::Duration;

use serde::Deserialize;
use systole_host::vip::RoutingDaemon;
use systole_protocol::executor::agent::systemd::{is_valid_name, unit_gate::SYSTEM_UNITS};
use systole_protocol::readiness::{FaultKind, ReadinessRequest};

use super::fencing::missing_fence_device_warning;
use super::form::delete_object;
use super::trial::{DeviceCheck, try_on_nodes};
use crate::{
    access::{Access, edit},
    analysis::{
        problems::{describe_failure, is_failure},
        readiness::summarize_faults,
        requested_state::{RequestedState, await_confirmation, require_state},
        service::{services, services_of},
    },
    cib::{
        Cib,
        config::{automatic::FENCING_ENABLED, options},
    },
    failure::Failure,
    language::{Mode, SecretMasker, is_id, value_text},
    ops::{
        configuration::{ConfigSession, add_statements},
        facts::facts_of,
        plan, readiness,
        restart::SavedTargetRoles,
    },
    policy::{
        RscIdx,
        facts::{Facts, operation::LEFT_RUNNING},
    },
    terms::{CrmExit, RscId},
    waiting::InterruptibleWait,
    xml::Element,
};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A service to add.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewService {
    /// The name of the service, and of its group.
    pub name: String,
    /// The systemd units, in the order in which they start.
    #[serde(default)]
    pub units: Vec<String>,
    /// The virtual IP addresses, each with an optional prefix length.
    #[serde(default)]
    pub ips: Vec<String>,
    /// The routing daemon that announces the addresses: `bird` or `frr`.
    pub bgp: Option<String>,
    /// The health check of the last unit: an HTTP or TCP URL, or a program.
    pub check: Option<String>,
    /// The device of a file system that is mounted first.
    pub device: Option<String>,
    /// Its mount point.
    pub directory: Option<String>,
    /// Its type.
    pub fstype: Option<String>,
}

pub(super) fn mistake(text: String) -> Failure {
    Failure::usage(format!("nothing was changed: {text}"))
}

impl NewService {
    /// Returns the equivalent shell command.
    pub(super) fn command_line(&self) -> String {
        let lists = [("unit", &self.units), ("ip", &self.ips)];
        let lists = lists
            .iter()
            .flat_map(|(name, all)| all.iter().map(move |it| (*name, it)));
        let single = [
            ("bgp", &self.bgp),
            ("check", &self.check),
            ("device", &self.device),
            ("directory", &self.directory),
            ("fstype", &self.fstype),
        ];
        let options = lists.chain(
            single
                .iter()
                .filter_map(|(name, it)| Some((*name, it.as_ref()?))),
        );
        let options = String::from_iter(options.map(|(name, it)| {
            let parameter = if name == "check" {
                "health-check"
            } else {
                name
            };
            format!(
                " --{name} {}",
                value_text(SecretMasker::default().shown(parameter, it))
            )
        }));
        format!("crm service add {}{options}", self.name)
    }

    /// Returns the statements that define the service.
    pub fn statements(&self) -> Result<String, Failure> {
        let name = check_name(&self.name)?;
        if self.units.is_empty() && (self.ips.is_empty() || self.check.is_some()) {
            return Err(mistake("the service has no unit".into()).with_hint("name at least one"));
        }
        if self.bgp.is_some() && self.ips.is_empty() {
            return Err(
                mistake("there is no address to announce".into()).with_hint("name at least one")
            );
        }
        let mut members = Vec::from_iter(self.file_system()?);
        for (at, ip) in self.ips.iter().enumerate() {
            members.push((numbered("ip", at), address(ip, self.bgp.as_deref())?));
        }
        for (at, unit) in self.units.iter().enumerate() {
            let check = self.check.as_deref().filter(|_| at + 1 == self.units.len());
            members.push((numbered("unit", at), self::unit(unit, check)?));
        }
        let primitives = members
            .iter()
            .map(|(part, text)| format!("primitive {name}-{part} {text}\n"));
        let ids = members.iter().map(|(part, _)| format!(" {name}-{part}"));
        Ok(format!(
            "{}group {name}{} meta resource-stickiness=100\n",
            String::from_iter(primitives),
            String::from_iter(ids)
        ))
    }

    fn file_system(&self) -> Result<Option<(String, String)>, Failure> {
        let [device, directory, fstype] = match [&self.device, &self.directory, &self.fstype] {
            [None, None, None] => return Ok(None),
            [Some(device), Some(directory), Some(fstype)] => {
                [device, directory, fstype].map(|it| value_text(it))
            }
            _ => {
                return Err(mistake(
                    "a file system needs a device, a directory and a type".into(),
                ));
            }
        };
        if !self
            .directory
            .as_ref()
            .is_some_and(|it| it.starts_with('/'))
        {
            return Err(mistake(format!(
                "the mount point {directory} is not an absolute path"
            )));
        }
        let text = format!(
            "ocf:heartbeat:Filesystem params device={device} directory={directory} fstype={fstype} \
             op start timeout=60s op stop timeout=60s op monitor interval=20s timeout=40s"
        );
        Ok(Some(("fs".into(), text)))
    }

    /// Prefers the node on which most of the units run already. Otherwise the address would start
    /// before they are probed, and draw them away from their data.
    pub(super) fn prefer_present_node(
        &self,
        access: &mut dyn Access,
        session: &mut ConfigSession,
    ) -> Result<Option<String>, Failure> {
        let copies = readiness::find_unit_copies(access, &self.units);
        let count = |node: &str| copies.iter().filter(|it| it.0 == node).count();
        let is_ahead = |node: &&String| {
            copies
                .iter()
                .all(|it| it.0 == **node || count(&it.0) < count(node))
        };
        let has_peers = facts_of(&session.base).nodes.len() > 1;
        let Some(node) = copies
            .iter()
            .map(|it| &it.0)
            .find(is_ahead)
            .filter(|_| has_peers)
        else {
            return Ok(None);
        };
        let statement = format!(
            "location {0}-origin {0} 1: {1}",
            self.name,
            value_text(node)
        );
        add_statements(&mut session.document, &statement, Mode::Create)?;
        Ok(Some(format!(
            "it runs on {node} already, so this is added too: {statement}"
        )))
    }

    /// Adds the service to a session, and returns notes for the user.
    pub(super) fn add_to(&self, session: &mut ConfigSession) -> Result<Vec<String>, Failure> {
        add_checked(
            session,
            &self.name,
            &self.statements()?,
            self.device.is_some(),
        )
    }
}

pub(super) fn check_name(name: &str) -> Result<&str, Failure> {
    let hint = "a name begins with a letter or _ and has letters, digits, '-', '_' and '.'";
    match is_id(name) {
        true => Ok(name),
        false => Err(mistake(format!("{name:?} is not a valid name")).with_hint(hint)),
    }
}

/// Adds the statements of a new service, and turns fencing off if that is safe and it could not start otherwise.
pub(super) fn add_checked(
    session: &mut ConfigSession,
    name: &str,
    statements: &str,
    has_shared_storage: bool,
) -> Result<Vec<String>, Failure> {
    if session.document.find(name).is_some() {
        let text = format!("nothing was changed: {name} exists already");
        return Err(Failure::new(CrmExit::EXISTS, text)
            .with_hint("choose another name, or use crm configure edit"));
    }
    add_statements(&mut session.document, statements, Mode::Create)?;
    if missing_fence_device_warning(session.base.root(), &session.changed()).is_none() {
        return Ok(Vec::new());
    }
    let is_empty = session
        .base
        .section("resources")
        .is_none_or(|it| !it.has_children());
    let is_chosen = FENCING_ENABLED
        .iter()
        .any(|it| options::configured(&session.base, it).is_some());
    if !is_empty || is_chosen || has_shared_storage {
        let text = "nothing was changed: fencing is on, but there is no fence device, so the service could not start";
        let hint = "configure a fence device, or run: crm configure property stonith-enabled=false";
        return Err(Failure::new(CrmExit::CONFIG, text).with_hint(hint));
    }
    add_statements(
        &mut session.document,
        "property stonith-enabled=false auto-fencing=true",
        Mode::Update,
    )?;
    Ok(vec![
            "there is no fence device, so stonith-enabled=false is set: a node that is cut off stops the service by itself \
             before another starts it. Fencing comes on when every node has a working device"
                .into(),
        ])
}

pub(super) fn numbered(part: &str, at: usize) -> String {
    match at {
        0 => part.to_owned(),
        _ => format!("{part}{}", at + 1),
    }
}

pub(super) fn address(text: &str, bgp: Option<&str>) -> Result<String, Failure> {
    let (ip, prefix) = text
        .split_once('/')
        .map_or((text, None), |(ip, prefix)| (ip, Some(prefix)));
    let invalid = || {
        mistake(format!("{text:?} is not an IP address"))
            .with_hint("write it as 192.0.2.100 or 192.0.2.100/24")
    };
    let ip: IpAddr = ip.parse().map_err(|_| invalid())?;
    let lengths = 1..=if ip.is_ipv4() { 32 } else { 128 };
    let prefix = match prefix.map(str::parse::<u8>) {
        None => String::new(),
        Some(Ok(length)) if lengths.contains(&length) => format!(" cidr_netmask={length}"),
        Some(_) => return Err(invalid()),
    };
    let placement = match bgp {
        None => prefix,
        Some(daemon) => {
            daemon.parse::<RoutingDaemon>().map_err(mistake)?;
            if !prefix.is_empty() && !text.ends_with(&format!("/{}", lengths.end())) {
                return Err(mistake(format!("{text} is announced as a host route"))
                    .with_hint(format!("write it as {ip}")));
            }
            format!(" bgp={}", value_text(daemon))
        }
    };
    Ok(format!(
        "ocf:systole:IPaddr2 params ip={ip}{placement} op monitor interval=5s"
    ))
}

/// Returns the real name of a service that this host knows by an alias, which ends when it is disabled.
fn resolve_alias(kind: &str) -> Option<String> {
    let link = std::fs::read_link(format!("{SYSTEM_UNITS}/{kind}.service")).ok()?;
    let real = link.file_name()?.to_str()?.strip_suffix(".service")?;
    (!real.ends_with('@')).then(|| real.to_owned())
}

fn unit(name: &str, check: Option<&str>) -> Result<String, Failure> {
    let kind = name.strip_suffix(".service").unwrap_or(name);
    if !is_valid_name(kind) {
        return Err(mistake(format!("{name:?} is not the name of a unit"))
            .with_hint("write it as nginx.service"));
    }
    let kind = resolve_alias(kind).unwrap_or_else(|| kind.to_owned());
    Ok(match check {
        Some(check) => format!(
            "systemd:{kind} op monitor interval=5s timeout=10s health-check={}",
            value_text(check)
        ),
        None => format!("systemd:{kind} op monitor interval=10s"),
    })
}

/// Fails unless every node that is up has what the new resources need.
pub(super) fn require_ready_nodes(
    access: &mut dyn Access,
    old: &Element,
    new: &Element,
) -> Result<Vec<String>, Failure> {
    let mut trial = try_on_nodes(access, old, new, DeviceCheck::Contact);
    trial.faults.retain(|(_, it)| {
        it.kind.prevents_start()
            || matches!(it.kind, FaultKind::Misconfigured | FaultKind::Conflict)
    });
    let faults = Vec::from_iter(
        summarize_faults(&trial.faults)
            .into_iter()
            .map(|it| it.text),
    );
    if !faults.is_empty() {
        let text = format!("nothing was changed: {}", faults.join("; "));
        return Err(Failure::new(CrmExit::CONFIG, text).with_hint(
            "correct that on each node; the shell and the API can also force the change",
        ));
    }
    let facts = facts_of(&Cib::new(old.clone()));
    let offline = facts.nodes.iter().filter(|it| !it.online && access.live());
    trial
        .unchecked
        .extend(offline.map(|it| format!("{} was not checked: it is offline", it.name)));
    Ok(trial.unchecked)
}

/// Fails with the first failure of the selected primitives.
pub(super) fn require_no_failure(
    facts: &Facts,
    is_selected: impl Fn(RscIdx) -> bool,
) -> Result<(), Failure> {
    let mut failed = facts.failed_ops.iter().filter(|it| is_selected(it.rsc));
    let Some(it) = failed.find(|it| is_failure(facts, it)) else {
        return Ok(());
    };
    let text = format!(
        "{} failed: {}",
        facts.rscs[it.rsc].id,
        describe_failure(facts, it)
    );
    Err(Failure::new(CrmExit::ERROR, text))
}

/// Waits until a new service serves, and returns its node. Fails at its first failure.
pub fn await_service(access: &mut dyn Access, name: &str) -> Result<String, Failure> {
    let (ids, mut waiting) = ([name.to_owned()], InterruptibleWait::begin());
    let mut is_confirmed = false;
    loop {
        let cib = access.cib()?;
        let facts = facts_of(&cib);
        let group = crate::ops::facts::require_resource(&facts, &cib, name)?;
        require_no_failure(&facts, |it| facts.top_of(it) == group)?;
        let all = services(&cib, &facts, None);
        let parts = services_of(&facts, group, &all);
        match parts
            .iter()
            .find(|it| !it.is_available() || it.active_on.len() > 1)
        {
            // A probe may have found one copy, and not yet the others.
            None if !plan::is_resource_settled(&cib, name) => {}
            None if is_confirmed => return Ok(parts[0].available_on.join(", ")),
            None => {
                await_confirmation(access, &ids)?;
                is_confirmed = true;
                continue;
            }
            Some(_) if plan::is_settled(&cib) => {
                require_state(access, &ids, RequestedState::Running)?
            }
            Some(it) => waiting.show_progress(&format!("start of {}", it.id)),
        }
        waiting.pause(POLL_INTERVAL)?;
    }
}

/// Returns the ids of a database's resources, if `name` is one.
pub(super) fn database_resources(cib: &Cib, name: &str) -> Option<Vec<String>> {
    let server = cib
        .section("resources")?
        .child_by_id("clone", name)?
        .child("primitive")?;
    if (server.get("provider"), server.get("type")) != (Some("systole"), Some("postgresql")) {
        return None;
    }
    let resources = cib.section("resources")?;
    let addresses = (0..).map(|at| format!("{name}-{}", numbered("ip", at)));
    let addresses = addresses.take_while(|id| resources.child_by_id("primitive", id).is_some());
    Some(addresses.chain(server.id().map(str::to_owned)).collect())
}

/// Returns the CIB without a group and its members, or without a database and its addresses.
pub(super) fn without_service(cib: &Cib, name: &str) -> Result<(Element, Vec<String>), Failure> {
    let group = cib
        .section("resources")
        .and_then(|it| it.child_by_id("group", name));
    let members = group.map(|it| {
        it.children_named("primitive")
            .filter_map(Element::id)
            .map(str::to_owned)
            .collect()
    });
    let Some(members) = members.or_else(|| database_resources(cib, name)) else {
        let text = format!("there is no service {name:?} that is a group or a database");
        return Err(Failure::new(CrmExit::NO_SUCH, text)
            .with_hint("see crm service list; delete other resources with crm configure delete"));
    };
    let (mut session, mut notes) = (ConfigSession::new(cib.clone()), Vec::new());
    for member in &members {
        notes.extend(delete_object(&mut session.document, member)?);
    }
    notes.retain(|it| !it.starts_with(&format!("also deletes {name},")));
    let mut root = session.changed();
    leave_unmanaged_running(&mut root, &facts_of(cib), &members);
    Ok((root, notes))
}

/// Keeps the cluster from stopping the unmanaged ones among the deleted resources.
fn leave_unmanaged_running(root: &mut Element, facts: &Facts, deleted: &[String]) {
    let is_left = |history: &Element| {
        let id = RscId::from(history.id().unwrap_or_default());
        deleted.iter().any(|it| it == id.base())
            && (facts.rscs.iter()).any(|it| it.xml_id == id.base() && !it.flags.managed)
    };
    let states = root.child_or_new("status").children_mut();
    for state in states.filter(|it| it.descend(&["lrm", "lrm_resources"]).is_some()) {
        let histories = state.child_or_new("lrm").child_or_new("lrm_resources");
        for history in histories.children_mut().filter(|it| is_left(it)) {
            history.set(LEFT_RUNNING, "true");
        }
    }
}

/// Stops a service and then deletes it, because the members of a deleted group stop in any order.
pub fn remove_service(access: &mut dyn Access, name: &str) -> Result<Vec<String>, Failure> {
    let (cib, ids) = (access.cib()?, [name.to_owned()]);
    without_service(&cib, name)?;
    let facts = facts_of(&cib);
    // What the cluster does not manage stays as it is.
    if facts
        .rsc_named(name)
        .is_some_and(|it| facts.rscs[it].flags.managed)
    {
        SavedTargetRoles::record(cib.root(), &ids)?.stop(access)?;
        let mut waiting = InterruptibleWait::begin();
        while require_state(access, &ids, RequestedState::Stopped).is_err() {
            if plan::is_settled(&access.cib()?) {
                require_state(access, &ids, RequestedState::Stopped)?;
            }
            waiting.show_progress(&format!("stop of {name}"));
            waiting.pause(POLL_INTERVAL)?;
        }
    }
    let mut notes = Vec::new();
    edit(access, |root| {
        (*root, notes) = without_service(&Cib::new(root.clone()), name)?;
        Ok(())
    })?;
    // A script may start them next.
    let members = facts
        .rsc_named(name)
        .map(|it| facts.leaves(it))
        .unwrap_or_default();
    let agents = members.iter().map(|it| &facts.rscs[*it].agent);
    let units = Vec::from_iter(
        agents
            .filter(|it| &*it.class == "systemd")
            .map(|it| it.kind.to_string()),
    );
    if !units.is_empty() {
        readiness::request(access, ReadinessRequest::AwaitUnits(units));
    }
    Ok(notes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shop() -> NewService {
        NewService {
            name: "shop".into(),
            units: vec!["app.service".into(), "nginx".into()],
            ips: vec!["192.0.2.100/24".into(), "2001:db8::1".into()],
            check: Some("/bin/check \"a b\" x=1".into()),
            ..NewService::default()
        }
    }

    fn added(service: &NewService) -> Result<Cib, Failure> {
        let mut session = ConfigSession::new(Cib::empty());
        service
            .add_to(&mut session)
            .map(|_| Cib::new(session.changed()))
    }

    #[test]
    fn a_service_is_a_group_that_can_start_and_be_removed() {
        let cib = added(&shop()).unwrap();
        let facts = facts_of(&cib);
        let members = facts.leaves(facts.rsc_named("shop").unwrap());
        let ids = Vec::from_iter(members.iter().map(|it| facts.rscs[*it].id.as_str()));
        assert_eq!(ids, ["shop-ip", "shop-ip2", "shop-unit", "shop-unit2"]);
        assert_eq!(
            facts.health_check(members[3], None).as_deref(),
            shop().check.as_deref()
        );
        assert!(!facts.options.fencing_enabled);
        let (root, notes) = without_service(&cib, "shop").unwrap();
        assert!(
            facts_of(&Cib::new(root)).top.is_empty() && notes.is_empty(),
            "{notes:?}"
        );
    }

    #[test]
    fn routed_addresses_name_their_daemon() {
        let service = NewService {
            ips: vec!["192.0.2.100/32".into()],
            bgp: Some("bird".into()),
            ..shop()
        };
        let statements = service.statements().unwrap();
        assert!(
            statements.contains("params ip=192.0.2.100 bgp=bird op"),
            "{statements}"
        );
    }

    #[test]
    fn mistakes_are_named() {
        let storage = |it: &mut NewService| {
            (it.device, it.directory, it.fstype) = (
                Some("/dev/sdb".into()),
                Some("/srv".into()),
                Some("xfs".into()),
            )
        };
        let cases: [(fn(&mut NewService), &str); 8] = [
            (|it| it.bgp = Some("quagga".into()), "neither bird nor frr"),
            (
                |it| it.bgp = Some("frr".into()),
                "announced as a host route",
            ),
            (|it| it.name = "my shop".into(), "not a valid name"),
            (
                |it| it.ips[0] = "192.0.2.100/33".into(),
                "not an IP address",
            ),
            (
                |it| it.units[0] = "a meta is-managed=false".into(),
                "not the name of a unit",
            ),
            (|it| it.units.clear(), "has no unit"),
            (
                |it| it.device = Some("/dev/sdb".into()),
                "needs a device, a directory and a type",
            ),
            (storage, "there is no fence device"),
        ];
        for (spoil, expected) in cases {
            let mut service = shop();
            spoil(&mut service);
            let message = added(&service).unwrap_err().message;
            assert!(message.contains(expected), "{message}");
        }
    }
}
