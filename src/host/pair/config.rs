//! What one host's keepalived.conf asks of the pair process.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub use crate::keepalived::routes::Entry;
use crate::ocf::Env;
use crate::process::script::Script;

/// The whole configuration.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Config {
    /// The instances by name.
    pub instances: BTreeMap<String, Instance>,
    /// The notifications of each sync group.
    pub groups: BTreeMap<String, Notifications>,
    /// The checks by node attribute.
    pub checks: BTreeMap<String, Check>,
    /// The virtual servers by resource id.
    pub servers: BTreeMap<String, Server>,
    /// The static addresses, routes and rules.
    pub statics: Vec<Entry>,
    /// Whether they outlast the process, because a cluster's own network may depend on them.
    pub keeps_statics: bool,
    /// The FIFOs and their readers.
    pub fifos: BTreeMap<String, Option<Command>>,
    /// Runs before anything starts.
    pub startup: Option<Command>,
    /// Runs after everything has stopped.
    pub shutdown: Option<Command>,
    /// Where mail goes.
    pub mail: Option<Mail>,
    /// The network namespace.
    pub namespace: Option<String>,
    /// Where the dumps go, by their extension. A path that ends with `/` is a directory.
    pub dump_files: BTreeMap<String, String>,
    /// The keyword `instance`, which tells the processes of one host apart.
    pub name: Option<String>,
}

/// A `vrrp_instance`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Instance {
    /// The id of the resource that shows it.
    pub id: String,
    /// The parameters of its speaker.
    pub params: Env,
    /// The priority before weights.
    pub priority: u8,
    /// Its sync group.
    pub group: Option<String>,
    /// The checks that affect it.
    pub tracks: Vec<Track>,
    /// The routes and rules of the master.
    pub routes: Vec<Entry>,
    /// Who is told of its state.
    pub notifications: Notifications,
}

/// Who is told of a change of state.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Notifications {
    /// The `notify*` parameters of a speaker.
    pub params: Env,
    /// Whether mail is sent.
    pub mails: bool,
}

/// A `virtual_server`.
#[derive(Debug, Clone, PartialEq)]
pub struct Server {
    /// The parameters of its agent.
    pub params: Env,
    /// Whether mail is sent.
    pub mails: bool,
}

/// A command line.
#[derive(Debug, Clone, PartialEq)]
pub struct Command {
    /// The program and its arguments.
    pub line: String,
    /// `USER` or `USER:GROUP`.
    pub user: Option<String>,
    /// The time limit.
    pub timeout: Option<Duration>,
}

impl Command {
    pub(super) fn script(&self) -> Script {
        let words = crate::process::script::split(&self.line, None).unwrap_or_default();
        Script {
            words,
            user: self.user.clone(),
        }
    }
}

/// Something whose value is tracked. For scripts and links, 1 is good and 0 is bad.
#[derive(Debug, Clone, PartialEq)]
pub enum Check {
    /// A command that runs repeatedly.
    Script {
        /// Its name in the file.
        name: String,
        /// The command.
        command: Command,
        /// The time from one start to the next.
        interval: Duration,
        /// Successes after which it is good.
        rise: u32,
        /// Failures after which it is bad.
        fall: u32,
        /// Whether it begins as bad.
        init_fail: bool,
    },
    /// The number in a file.
    File {
        /// The file.
        path: String,
        /// What the number is multiplied by.
        factor: i64,
        /// The number to create it with, and whether that replaces an existing file.
        initial: Option<(String, bool)>,
    },
    /// The state of an interface.
    Link(String),
}

/// How a check affects an instance.
#[derive(Debug, Clone, PartialEq)]
pub struct Track {
    /// The key in [`Config::checks`].
    pub check: String,
    /// Its keyword and name in the file.
    pub label: String,
    /// With 0, a failure is a fault.
    pub weight: i32,
    /// Inverts the sign, or with weight 0 the result.
    pub reverse: bool,
}

/// The mail settings.
#[derive(Debug, Clone, PartialEq)]
pub struct Mail {
    /// `HOST` or `HOST:PORT`.
    pub server: String,
    /// The sender.
    pub from: String,
    /// The recipients.
    pub to: Vec<String>,
    /// The name in `HELO`.
    pub helo: String,
    /// The name in subjects.
    pub router_id: String,
    /// The time limit of one mail.
    pub timeout: Duration,
}

impl Instance {
    pub(super) fn param(&self, name: &str) -> &str {
        self.params.get(name).map_or("", |it| it)
    }

    /// Returns the addresses with their prefix lengths.
    pub(super) fn addresses(&self) -> BTreeSet<&str> {
        let all = ["addresses", "excluded"]
            .into_iter()
            .flat_map(|it| self.param(it).split(','));
        all.filter_map(|it| it.split_whitespace().next()).collect()
    }
}

impl Config {
    /// Returns a digest of what a change of the resources can affect.
    #[doc(hidden)]
    pub fn fingerprint(&self) -> String {
        let instances = Vec::from_iter(self.instances.values().map(|it| (&it.id, it.priority)));
        crate::xml::digest::bytes(format!("{instances:?}{:?}", self.servers.keys()).as_bytes())
    }

    /// Returns each interface that this host lacks, after the resource id of an instance that needs it.
    #[doc(hidden)]
    pub fn missing_interfaces(&self) -> BTreeSet<(&str, &str)> {
        let mut needed = BTreeSet::new();
        for it in self.instances.values().filter(|_| self.namespace.is_none()) {
            let addresses = ["addresses", "excluded"]
                .into_iter()
                .flat_map(|name| it.param(name).split(','));
            let devices = addresses
                .filter_map(|it| it.split_whitespace().skip_while(|it| *it != "dev").nth(1));
            let tracked = it
                .tracks
                .iter()
                .filter_map(|it| match self.checks.get(&it.check)? {
                    Check::Link(name) => Some(name.as_str()),
                    _ => None,
                });
            needed.extend(
                devices
                    .chain(tracked)
                    .chain([it.param("interface")])
                    .map(|name| (&*it.id, name)),
            );
        }
        // The process creates the interfaces of virtual MACs.
        let is_own = |name: &str| {
            name.starts_with("vrrp")
                || self
                    .instances
                    .values()
                    .flat_map(|it| &it.params)
                    .any(|it| it.0.starts_with("vmac") && it.1 == name)
        };
        needed.retain(|(_, name)| {
            !name.is_empty() && !is_own(name) && nix::net::if_::if_nametoindex(*name).is_err()
        });
        needed
    }

    /// Checks the parameters without looking at the host.
    ///
    /// # Errors
    /// Returns the resource id and the reason.
    #[doc(hidden)]
    pub fn check(&self) -> Result<(), (&str, String)> {
        let mut routers = BTreeMap::new();
        for (name, it) in &self.instances {
            let params = it.params.iter().chain(&it.notifications.params);
            crate::vrrp::check_parameters(params.map(|(name, value)| (&**name, &**value)))
                .map_err(|why| (&*it.id, why))?;
            let is_v6 = it
                .param("addresses")
                .split('/')
                .next()
                .is_some_and(|it| it.contains(':'));
            if let Some(other) = routers.insert(
                (
                    ["interface", "vrid", "peers", "group"].map(|name| it.param(name)),
                    is_v6,
                ),
                name,
            ) {
                return Err((
                    &it.id,
                    format!(
                        "{other} has the same virtual_router_id on this interface; choose another"
                    ),
                ));
            }
        }
        self.servers.iter().try_for_each(|(id, it)| {
            crate::balance::check_parameters(&it.params).map_err(|why| (&**id, why))
        })
    }

    /// Returns the users of the scripts that run only at an event.
    pub(super) fn notify_users(&self) -> BTreeSet<&String> {
        let instances = self.instances.values().map(|it| &it.notifications);
        let users = instances
            .chain(self.groups.values())
            .filter_map(|it| it.params.get("notify_user"));
        users
            .chain(self.shutdown.iter().filter_map(|it| it.user.as_ref()))
            .collect()
    }

    /// Whether an instance waits for the first value of a check. A script with a weight cannot cause
    /// a fault, and may hang until some host has the addresses.
    pub(super) fn is_awaited(&self, track: &Track) -> bool {
        track.weight == 0 || !matches!(self.checks.get(&track.check), Some(Check::Script { .. }))
    }

    /// Returns an instance's priority and fault, given the values of the checks. A check that has no
    /// value yet changes nothing.
    pub(super) fn standing(
        &self,
        instance: &Instance,
        values: &BTreeMap<String, i64>,
    ) -> (u8, Option<String>) {
        let (mut priority, mut fault) = (i64::from(instance.priority), None);
        for track in &instance.tracks {
            let Some(&value) = values.get(&track.check) else {
                continue;
            };
            let is_file = matches!(self.checks.get(&track.check), Some(Check::File { .. }));
            let is_good = (value == 0) == is_file;
            let (points, is_fault) = match i64::from(track.weight) {
                0 => (0, is_good == track.reverse),
                _ if is_file && value < -253 => (0, true),
                _ if is_file => (value.min(253), false),
                weight if is_good == (weight > 0) => {
                    (if track.reverse { -weight } else { weight }, false)
                }
                _ => (0, false),
            };
            priority += points;
            if is_fault {
                fault.get_or_insert_with(|| format!("{} reports a failure", track.label));
            }
        }
        (
            if instance.priority == u8::MAX {
                u8::MAX
            } else {
                priority.clamp(1, 254) as u8
            },
            fault,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weights_follow_keepalived() {
        let file = Check::File {
            path: String::new(),
            factor: 1,
            initial: None,
        };
        let config = Config {
            checks: [("file".into(), file)].into(),
            ..Config::default()
        };
        for (check, weight, reverse, value, expected) in [
            ("script", 0, false, 0, (100, true)),
            ("script", 0, true, 0, (100, false)),
            ("script", 10, false, 1, (110, false)),
            ("script", 10, true, 1, (90, false)),
            ("script", -200, false, 0, (1, false)),
            ("file", 0, false, 7, (100, true)),
            ("file", 1, false, -60, (40, false)),
            ("file", 1, false, -254, (100, true)),
            ("file", 1, false, i64::MAX, (254, false)),
        ] {
            let track = Track {
                check: check.into(),
                label: String::new(),
                weight,
                reverse,
            };
            let instance = Instance {
                priority: 100,
                tracks: vec![track],
                ..Instance::default()
            };
            let (priority, fault) = config.standing(&instance, &[(check.into(), value)].into());
            assert_eq!(
                (priority, fault.is_some()),
                expected,
                "{instance:?} {value}"
            );
        }
    }
}
