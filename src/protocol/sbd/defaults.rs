//! Converts Debian's `/etc/default/sbd` to `node.toml` settings. Pure.

/// Path of Debian's `sbd` configuration.
pub const DEFAULTS: &str = "/etc/default/sbd";

/// Returns the settings for `node.toml`, or `None` if no disk is configured. An existing watchdog
/// setting is kept.
pub fn as_node_toml(defaults: &str, has_watchdog: bool) -> Option<String> {
    let value = |name: &str| {
        let lines = defaults.lines().map(str::trim);
        let values = lines.filter_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        let mut values = values.map(|value| value.trim().trim_matches(['"', '\'']));
        values.rfind(|value| !value.is_empty())
    };
    let devices = value("SBD_DEVICE")?.split(';').map(str::trim);
    let devices = devices.filter(|device| !device.is_empty());
    let devices: Vec<String> = devices.map(|device| format!("{device:?}")).collect();
    let watchdog = match has_watchdog {
        true => String::new(),
        false => format!(
            "[watchdog] device = {:?}, timeout = \"{}s\"; ",
            value("SBD_WATCHDOG_DEV").unwrap_or("/dev/watchdog"),
            value("SBD_WATCHDOG_TIMEOUT").unwrap_or("5")
        ),
    };
    let disks = format!("{watchdog}[sbd] devices = [{}]", devices.join(", "));
    (!devices.is_empty()).then_some(disks)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disks_and_watchdog_are_carried_over() {
        let text = "## SBD_DEVICE=\"/dev/no\"\n#SBD_DEVICE=\"\"\nSBD_DEVICE=\"/dev/a; /dev/b\"\nSBD_WATCHDOG_DEV=/dev/watchdog1\n\
                    SBD_WATCHDOG_TIMEOUT=7\n";
        assert_eq!(
            as_node_toml(text, false).as_deref(),
            Some(
                "[watchdog] device = \"/dev/watchdog1\", timeout = \"7s\"; [sbd] devices = [\"/dev/a\", \"/dev/b\"]"
            )
        );
        assert_eq!(
            as_node_toml("SBD_DEVICE=/dev/a", true).as_deref(),
            Some("[sbd] devices = [\"/dev/a\"]")
        );
        // Debian's default file.
        assert_eq!(
            as_node_toml("#SBD_DEVICE=\"\"\nSBD_WATCHDOG_DEV=/dev/watchdog\n", false),
            None
        );
    }
}
