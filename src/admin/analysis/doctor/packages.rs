//! The distribution packages that provide well-known agents and the programs that they run.

use std::fmt;

/// The names of a package in Debian and in Fedora and its derivatives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Package {
    debian: &'static str,
    rpm: &'static str,
}

impl Package {
    const fn new(debian: &'static str, rpm: &'static str) -> Self {
        Self { debian, rpm }
    }

    const fn named(name: &'static str) -> Self {
        Self::new(name, name)
    }

    /// Returns the package of an agent, given as `ocf:PROVIDER:TYPE` or `stonith:TYPE`.
    pub(crate) fn of_agent(agent: &str) -> Option<Self> {
        let parts: Vec<&str> = agent.split(':').collect();
        Some(match parts[..] {
            ["ocf", "heartbeat", "pgsqlms"] => Self::named("resource-agents-paf"),
            ["ocf", "heartbeat", _] => Self::named("resource-agents"),
            ["ocf", "linbit", _] => Self::new("drbd-utils", "drbd-pacemaker"),
            ["ocf", "pacemaker", "booth-site"] | ["ocf", "booth", _] => {
                Self::new("booth-pacemaker", "booth-site")
            }
            ["ocf", "pacemaker", _] => Self::new("pacemaker-resource-agents", "pacemaker-cli"),
            ["ocf", "rabbitmq", _] => Self::named("rabbitmq-server"),
            // These belong to Pacemaker's daemons, not to the fence agents.
            ["stonith", "fence_legacy" | "fence_watchdog"] => return None,
            ["stonith", kind] if kind.starts_with("fence_") => {
                Self::new("fence-agents", "fence-agents-all")
            }
            _ => return None,
        })
    }

    /// Returns the package of a program, given by its name or path.
    pub(super) fn of_program(program: &str) -> Option<Self> {
        Some(match program.rsplit('/').next()? {
            "apache2" | "httpd" => Self::new("apache2", "httpd"),
            "boothd" => Self::new("booth", "booth-core"),
            "docker" => Self::new("docker.io", "moby-engine"),
            "drbdadm" => Self::named("drbd-utils"),
            "exportfs" => Self::new("nfs-kernel-server", "nfs-utils"),
            "ipmitool" => Self::named("ipmitool"),
            "iptables" => Self::named("iptables"),
            "lvm" => Self::named("lvm2"),
            "mysqld_safe" | "mariadbd-safe" | "safe_mysqld" => Self::named("mariadb-server"),
            "nginx" => Self::named("nginx"),
            "pg_ctl" => Self::new("postgresql", "postgresql-server"),
            "ping" => Self::new("iputils-ping", "iputils"),
            "podman" => Self::named("podman"),
            "redis-server" => Self::new("redis-server", "redis"),
            "targetcli" => Self::new("targetcli-fb", "targetcli"),
            "virsh" => Self::new("libvirt-clients", "libvirt-client"),
            _ => return None,
        })
    }
}

impl fmt::Display for Package {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { debian, rpm } = self;
        match debian == rpm {
            true => write!(f, "Debian and RPM package {debian}"),
            false => write!(f, "Debian package {debian}, RPM package {rpm}"),
        }?;
        if *rpm == "pacemaker-cli" {
            f.write_str(", which conflicts with systole-pacemaker-tools")?;
        }
        Ok(())
    }
}

/// Returns the advice to install something on `nodes`, with its package if that is known.
pub(super) fn install_advice(package: Option<Package>, nodes: &str) -> String {
    match package {
        Some(package) => format!("install it on {nodes}      ({package})"),
        None => format!("install it on {nodes}"),
    }
}
