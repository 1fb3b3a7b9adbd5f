//! Hands the watchdog and the shared disks from the `sbd` daemon to Systole's guard, or back.

use serde::{Deserialize, Serialize};

use super::hosts::{Hosts, Stack, quote};
use crate::failure::Failure;
use crate::terms::CrmExit;
use crate::xml::Element;

/// SUSE's name for the device, which takes its disks from the daemon's settings.
pub(super) const PLUGIN: &str = "external/sbd";
const FIRST_LINE: &str = "# Copied from sbd by systole migrate";
const LAST_LINE: &str = "# End of the settings from sbd";
const READ: &str = r#"systemctl -q is-active sbd || exit 0
for it in /etc/default/sbd /etc/sysconfig/sbd; do [ ! -f $it ] || sed -n 's/^[[:space:]]*\(SBD_.*\)/\1/p' $it; done
echo ACTIVE=1; echo NOWAYOUT=$(cat /sys/class/watchdog/*/nowayout 2>/dev/null | sort | tail -n 1)
! grep -sqE '^ *\[(watchdog|sbd)\]' /etc/systole/systole.toml || echo CONFIGURED=1"#;

/// One node's settings.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Sbd {
    pub(super) watchdog: String,
    timeout_s: u64,
    pub(super) disks: Vec<String>,
}

impl Sbd {
    /// Returns `None` if the node does not run the daemon.
    pub(super) fn read(hosts: &Hosts, node: &str) -> Result<Option<Self>, Failure> {
        Self::parse(&hosts.run(node, READ)?)
            .map_err(|why| Failure::new(CrmExit::UNSAFE, format!("{node}: {why}")))
    }

    fn parse(text: &str) -> Result<Option<Self>, &'static str> {
        let get = |name: &str| {
            let value = text
                .lines()
                .rev()
                .find_map(|it| it.strip_prefix(name)?.strip_prefix('='))?;
            Some(value.trim().trim_matches(['"', '\''])).filter(|it| !it.is_empty())
        };
        if get("ACTIVE").is_none() {
            return Ok(None);
        }
        let watchdog = get("SBD_WATCHDOG_DEV").unwrap_or("/dev/watchdog");
        let is_setting = |word: &str| ["-d", "-w", "-1"].iter().any(|it| word.starts_with(it));
        let obstacles = [
            (
                watchdog == "/dev/null",
                "SBD needs a watchdog; set SBD_WATCHDOG_DEV",
            ),
            (
                get("NOWAYOUT") == Some("1"),
                "its watchdog would reset it when sbd stops; load the driver with nowayout=0",
            ),
            (
                get("CONFIGURED").is_some(),
                "sbd holds the watchdog; remove [watchdog] and [sbd] from systole.toml",
            ),
            (
                get("SBD_OPTS").is_some_and(|it| it.split(' ').any(is_setting)),
                "move the devices and the timeout from SBD_OPTS to their own variables",
            ),
        ];
        if let Some((_, why)) = obstacles.iter().find(|it| it.0) {
            return Err(why);
        }
        let timeout = get("SBD_WATCHDOG_TIMEOUT")
            .unwrap_or("5")
            .trim_end_matches('s')
            .parse();
        let disks = get("SBD_DEVICE")
            .unwrap_or_default()
            .split(';')
            .map(str::trim);
        Ok(Some(Self {
            watchdog: watchdog.into(),
            timeout_s: timeout.map_err(|_| "SBD_WATCHDOG_TIMEOUT must be a number of seconds")?,
            disks: disks
                .filter(|it| !it.is_empty())
                .map(str::to_owned)
                .collect(),
        }))
    }

    /// Returns the script that adds the settings to Systole's, or removes them.
    pub(super) fn settings_script(&self, target: Stack) -> String {
        let mut text = format!(
            "\n{FIRST_LINE}\n[watchdog]\ndevice = {:?}\ntimeout = \"{}s\"\n",
            self.watchdog, self.timeout_s
        );
        if !self.disks.is_empty() {
            text += &format!("[sbd]\ndevices = {:?}\n", self.disks);
        }
        let added = quote(&if target == Stack::Systole {
            format!("{text}{LAST_LINE}\n")
        } else {
            String::new()
        });
        format!(
            "mkdir -p /etc/systole; cd /etc/systole; touch systole.toml; cp -p systole.toml new\n\
             {{ sed '/^{FIRST_LINE}/,/^{LAST_LINE}/d' systole.toml; printf %s {added}; }} >new\n\
             systole check-settings new; sync new; mv new systole.toml\n"
        )
    }

    /// Replaces the plugin by `fence_sbd`, or reverts that.
    pub(super) fn convert_devices(&self, element: &mut Element, target: Stack) {
        if element.get("class") != Some("stonith") {
            return element
                .children_mut()
                .for_each(|it| self.convert_devices(it, target));
        }
        let id = format!("{}-migrated", element.id().unwrap_or_default());
        if target == Stack::Systole && element.get("type") == Some(PLUGIN) {
            // The plugin has no timeout of its own, and the agent's must exceed msgwait.
            let pairs = [
                ("devices", self.disks.join(",")),
                ("power_timeout", "900".into()),
            ];
            let pairs = pairs.map(|(name, value)| {
                Element::new("nvpair")
                    .with("id", format!("{id}-{name}"))
                    .with("name", name)
                    .with("value", value)
            });
            element.set("type", "fence_sbd");
            element.push(
                Element::new("instance_attributes")
                    .with("id", &id)
                    .with_children(pairs),
            );
        } else if target == Stack::Pacemaker && element.find_id(&id).is_some() {
            element.set("type", PLUGIN);
            element.retain_children(|it| it.id() != Some(&id));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plugin_gets_the_daemons_disks_and_is_restored() {
        let sbd = Sbd::parse("SBD_DEVICE=\"/dev/a; /dev/b;\"\r\nACTIVE=1\nNOWAYOUT=0")
            .unwrap()
            .unwrap();
        let plugin = Element::new("primitive")
            .with("id", "x")
            .with("class", "stonith")
            .with("type", PLUGIN);
        let mut device = plugin.clone();
        sbd.convert_devices(&mut device, Stack::Systole);
        assert_eq!(
            device.find_id("x-migrated-devices").unwrap().get("value"),
            Some("/dev/a,/dev/b")
        );
        sbd.convert_devices(&mut device, Stack::Pacemaker);
        assert_eq!(device, plugin);
    }

    #[test]
    fn what_cannot_be_handed_over_is_refused() {
        for line in [
            "NOWAYOUT=1",
            "SBD_WATCHDOG_DEV=/dev/null",
            "SBD_OPTS='-v -d /dev/a'",
        ] {
            assert!(Sbd::parse(&format!("ACTIVE=1\n{line}")).is_err(), "{line}");
        }
    }
}
