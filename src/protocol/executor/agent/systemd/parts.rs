//! Finds the units that make up a resource: its own, those that are `PartOf` it or bound to it, the
//! daemons that only its target starts, and the sockets, timers and paths that activate one of them.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::bus::{ManagerProxy, UnitProxy, optional};
use super::unit_gate::SYSTEM_UNITS;
use crate::process::ControlGroup;

/// Begins the last component of the name of a part's own slice.
pub(super) const SLICE_PREFIX: &str = "systole_";
const TRIGGER_KINDS: [&str; 3] = [".socket", ".timer", ".path"];
/// More parts mean a unit such as a boot target, which is no service.
const MAX_PARTS: usize = 256;

/// One unit of a resource.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Part {
    pub(super) name: String,
    /// The slice in which a service runs under the cluster. Unlike its own cgroup, that outlasts a restart.
    pub(super) slice: Option<String>,
    /// The settings that the slice takes over, because they are relative to a cgroup's siblings.
    pub(super) slice_settings: String,
    /// Its cgroup, relative to the root, if it has one now.
    pub(super) cgroup: Option<String>,
    /// Whether it is a service that has work of its own, and does not only run a command once.
    pub(super) is_daemon: bool,
    /// Whether a socket, timer or path starts it.
    pub(super) is_triggered: bool,
}

impl Part {
    pub(super) fn is_trigger(&self) -> bool {
        is_trigger(&self.name)
    }

    /// A template stands for the instances of a socket's connections, and has no state.
    pub(super) fn is_template(&self) -> bool {
        self.name.ends_with("@.service")
    }
}

fn is_trigger(name: &str) -> bool {
    TRIGGER_KINDS.iter().any(|it| name.ends_with(it))
}

/// All units of a resource.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Parts {
    /// The resource's own unit comes first.
    pub(super) all: Vec<Part>,
    /// The real name of the resource's unit, if that is an alias. Disabling the unit removes the alias.
    pub(super) real_name: Option<String>,
    /// The slices of the templates whose instances are all parts.
    pub(super) instance_slices: BTreeSet<String>,
    /// Where systemd listens for them.
    pub(super) listeners: BTreeSet<SocketAddr>,
    /// Whether a stop runs a command, which may end something outside the units.
    pub(super) has_stop_command: bool,
    /// Whether a running service stops with them, and is neither a part nor a resource, or a
    /// job that runs on demand starts a container.
    pub(super) has_outside_user: bool,
}

impl Parts {
    /// Returns the parts of a unit about which nothing is known.
    pub(super) fn only(unit: &str) -> Self {
        let own = Part {
            name: unit.to_owned(),
            ..Part::default()
        };
        Self {
            all: vec![own],
            ..Self::default()
        }
    }

    /// Returns the units that have a state, other than the resource's own.
    pub(super) fn others(&self) -> impl Iterator<Item = &Part> {
        self.all.iter().skip(1).filter(|it| !it.is_template())
    }

    /// Asks systemd. Units for which `is_foreign` holds are no parts.
    pub(super) async fn find(
        manager: &ManagerProxy<'static>,
        unit: &str,
        is_foreign: impl Fn(&str) -> bool,
    ) -> zbus::Result<Self> {
        let mut parts = Self::only(unit);
        let mut known = BTreeSet::from([unit.to_owned()]);
        let own = manager.unit(unit).await?;
        known.extend(optional(own.names().await)?);
        if known.len() > 1 {
            parts.real_name = Some(own.id().await?).filter(|it| it != unit);
        }
        let (mut next, mut users) = (0, BTreeSet::new());
        while let Some(part) = parts.all.get(next).filter(|_| next < MAX_PARTS).cloned() {
            next += 1;
            if part.is_template() {
                continue;
            }
            let proxy = manager.unit(&part.name).await?;
            let mut related = optional(proxy.triggered_by().await)?;
            parts.all[next - 1].is_triggered = !related.is_empty();
            users.extend(proxy.dependents().await);
            match part.name.rsplit_once('.') {
                Some((_, "service")) => parts.read_service(next - 1, &proxy).await?,
                Some((stem, "socket")) if parts.read_socket(stem, &proxy).await? => {}
                Some((_, "target")) => related.extend(own_daemons(manager, &proxy, &known).await?),
                _ if part.is_trigger() => related.extend(optional(proxy.triggers().await)?),
                _ => {}
            }
            for member in [
                optional(proxy.consists_of().await)?,
                optional(proxy.bound_by().await)?,
            ]
            .concat()
            {
                let proxy = manager.unit(&member).await?;
                let mut owners = [
                    optional(proxy.part_of().await)?,
                    optional(proxy.binds_to().await)?,
                ]
                .concat();
                owners.retain(|it| !it.ends_with(".device") && !it.ends_with(".mount"));
                // Another service shares it otherwise.
                if owners
                    .iter()
                    .all(|it| known.contains(it) || related.contains(it))
                {
                    related.push(member);
                }
            }
            related
                .retain(|it| is_trigger(it) || it.ends_with(".service") || it.ends_with(".target"));
            related.sort();
            for name in related {
                if !is_foreign(&name) && known.insert(name.clone()) {
                    parts.all.push(Part {
                        name,
                        ..Part::default()
                    });
                }
            }
        }
        let slices = parts
            .others()
            .filter_map(|it| instance_slice(&it.name, &known));
        parts.instance_slices = slices.collect();
        users.retain(|it| it.ends_with(".service") && !known.contains(it) && !is_foreign(it));
        // The instances of a socket's connections are covered through their template.
        let templates = Vec::from_iter(
            parts
                .all
                .iter()
                .filter(|it| it.is_template())
                .map(|it| it.name.replace(".service", "")),
        );
        users.retain(|user| !templates.iter().any(|it| user.starts_with(it)));
        for user in users {
            parts.has_outside_user |= manager.unit(&user).await?.active_state().await? == "active";
        }
        Ok(parts)
    }

    async fn read_service(&mut self, at: usize, unit: &UnitProxy<'_>) -> zbus::Result<()> {
        let service = unit.service().await?;
        let (slice, cgroup, kind, stop, after_stop) = tokio::join!(
            service.slice(),
            service.control_group(),
            service.kind(),
            service.exec_stop(),
            service.exec_stop_post()
        );
        let (cpu, io, min, low) = tokio::join!(
            service.cpu_weight(),
            service.io_weight(),
            service.memory_min(),
            service.memory_low()
        );
        let part = &mut self.all[at];
        if part.is_triggered {
            let commands = optional(service.exec_start().await)?;
            let mut programs = commands.iter().filter_map(|it| it.0.rsplit('/').next());
            self.has_outside_user |= programs.any(ControlGroup::is_delegating_client);
        }
        part.slice = own_slice(&optional(slice)?, &part.name);
        part.cgroup = Some(optional(cgroup)?).filter(|it| !it.is_empty());
        part.is_daemon = optional(kind)? != "oneshot";
        for (name, value) in [
            ("CPUWeight", cpu),
            ("IOWeight", io),
            ("MemoryMin", min),
            ("MemoryLow", low),
        ] {
            if let Some(value) = Some(optional(value)?).filter(|it| ![0, u64::MAX].contains(it)) {
                let _ = writeln!(part.slice_settings, "{name}={value}");
            }
        }
        self.has_stop_command |= !(optional(stop)?.is_empty() && optional(after_stop)?.is_empty());
        Ok(())
    }

    /// Returns whether the socket starts an instance for each connection.
    async fn read_socket(&mut self, stem: &str, unit: &UnitProxy<'_>) -> zbus::Result<bool> {
        let socket = unit.socket().await?;
        let addresses = optional(socket.listen().await)?;
        let parse = |text: &str| text.split('%').next()?.parse::<SocketAddr>().ok();
        (self.listeners).extend(addresses.iter().filter_map(|it| parse(&it.1)));
        let accepts = optional(socket.accept().await)?;
        if accepts {
            let stem = stem.split('@').next().unwrap_or(stem);
            let name = format!("{stem}@.service");
            let slice = own_slice(&template_slice(stem), &name);
            self.all.push(Part {
                name,
                slice,
                ..Part::default()
            });
        }
        Ok(accepts)
    }
}

/// Returns the daemons that a target starts, and that nothing but the `known` units needs.
async fn own_daemons(
    manager: &ManagerProxy<'static>,
    target: &UnitProxy<'_>,
    known: &BTreeSet<String>,
) -> zbus::Result<Vec<String>> {
    let wanted = [
        optional(target.wants().await)?,
        optional(target.requires().await)?,
    ]
    .concat();
    let mut daemons = Vec::new();
    for name in wanted.into_iter().filter(|it| it.ends_with(".service")) {
        let unit = manager.unit(&name).await?;
        let users = [
            optional(unit.wanted_by().await)?,
            optional(unit.required_by().await)?,
            optional(unit.triggered_by().await)?,
        ];
        if users.iter().flatten().all(|it| known.contains(it))
            && unit.load_state().await? == "loaded"
            && optional(unit.service().await?.kind().await)? != "oneshot"
        {
            daemons.push(name);
        }
    }
    Ok(daemons)
}

/// Returns the units of which every instance of a template is a part.
fn template_owners(template: &str) -> Vec<String> {
    let mut files = [
        SYSTEM_UNITS,
        "/usr/lib/systemd/system",
        "/lib/systemd/system",
    ]
    .into_iter();
    let text = files.find_map(|it| std::fs::read_to_string(format!("{it}/{template}")).ok());
    let lines = text.iter().flat_map(|it| it.lines());
    let owners = lines.filter_map(|it| it.strip_prefix("PartOf="));
    owners.map(|it| it.trim().to_owned()).collect()
}

/// Returns the template whose instances are all parts of this unit, as with Debian's `postgresql.service`.
/// systemd knows only the instances that it has loaded.
pub(super) fn instance_template(unit: &str) -> Option<String> {
    let name = format!("{}@.service", unit.strip_suffix(".service")?);
    template_owners(&name)
        .iter()
        .any(|it| it == unit)
        .then_some(name)
}

/// Returns the slice of an instance and its siblings, if they are all parts of a `known` unit.
fn instance_slice(instance: &str, known: &BTreeSet<String>) -> Option<String> {
    let stem = instance.strip_suffix(".service")?.split_once('@')?.0;
    let owners = template_owners(&format!("{stem}@.service"));
    owners
        .iter()
        .any(|it| known.contains(it))
        .then(|| template_slice(stem))
}

/// Returns the slice in which systemd runs the instances of a template.
fn template_slice(stem: &str) -> String {
    format!("system-{}.slice", stem.replace('-', r"\x2d"))
}

/// Returns the name of a service's own slice, inside the one that it would have without the cluster.
fn own_slice(current: &str, unit: &str) -> Option<String> {
    const MAX_BYTES: usize = 255;
    let stem = current.strip_suffix(".slice")?;
    let parent = stem.split(SLICE_PREFIX).next()?.trim_end_matches('-');
    let mut name = format!("{parent}-{SLICE_PREFIX}")
        .trim_start_matches('-')
        .to_owned();
    for byte in unit.trim_end_matches(".service").bytes() {
        match byte.is_ascii_alphanumeric() {
            true => name.push(byte.into()),
            false => drop(write!(name, "\\x{byte:02x}")),
        }
    }
    Some(name + ".slice").filter(|it| it.len() <= MAX_BYTES)
}

/// Returns the cgroup of a slice, relative to the root.
pub(super) fn slice_cgroup(slice: &str) -> String {
    let parents = slice
        .match_indices('-')
        .map(|(at, _)| format!("/{}.slice", &slice[..at]));
    String::from_iter(parents) + "/" + slice
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_gets_a_slice_inside_its_own() {
        let slice = r"system-db-systole_db\x40a\x2db.slice";
        for current in ["system-db.slice", slice] {
            assert_eq!(own_slice(current, "db@a-b.service").as_deref(), Some(slice));
        }
        assert_eq!(
            slice_cgroup(slice),
            format!("/system.slice/system-db.slice/{slice}")
        );
        assert_eq!(
            own_slice("-.slice", "web.service").as_deref(),
            Some("systole_web.slice")
        );
        assert_eq!(own_slice("", "web.service"), None);
    }
}
