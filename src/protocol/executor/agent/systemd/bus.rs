//! systemd's D-Bus interface, and which of its errors are worth a retry.

use std::time::Duration;

use zbus::DBusError as _;
use zbus::OwnedObjectPath;
use zbus::proxy::CacheProperties;

use super::AgentEnvironment;

/// Pause before a request is repeated on a new connection.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(100);

#[zbus::proxy(
    interface = "org.freedesktop.systemd1.Manager",
    default_service = "org.freedesktop.systemd1",
    default_path = "/org/freedesktop/systemd1"
)]
pub(super) trait Manager {
    fn load_unit(&self, name: &str) -> zbus::Result<OwnedObjectPath>;
    fn start_unit(&self, name: &str, mode: &str) -> zbus::Result<OwnedObjectPath>;
    fn stop_unit(&self, name: &str, mode: &str) -> zbus::Result<OwnedObjectPath>;
    fn kill_unit(&self, name: &str, whom: &str, signal: i32) -> zbus::Result<()>;
    fn reset_failed_unit(&self, name: &str) -> zbus::Result<()>;
    fn reload(&self) -> zbus::Result<()>;
    fn subscribe(&self) -> zbus::Result<()>;
    #[zbus(signal)]
    fn job_removed(
        &self,
        id: u32,
        job: OwnedObjectPath,
        unit: &str,
        result: &str,
    ) -> zbus::Result<()>;
}

#[zbus::proxy(
    interface = "org.freedesktop.systemd1.Unit",
    default_service = "org.freedesktop.systemd1"
)]
pub(super) trait Unit {
    #[zbus(property(emits_changed_signal = "false"))]
    fn active_state(&self) -> zbus::Result<String>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn load_state(&self) -> zbus::Result<String>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn id(&self) -> zbus::Result<String>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn wanted_by(&self) -> zbus::Result<Vec<String>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn unit_file_state(&self) -> zbus::Result<String>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn requires(&self) -> zbus::Result<Vec<String>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn binds_to(&self) -> zbus::Result<Vec<String>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn wants(&self) -> zbus::Result<Vec<String>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn consists_of(&self) -> zbus::Result<Vec<String>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn bound_by(&self) -> zbus::Result<Vec<String>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn required_by(&self) -> zbus::Result<Vec<String>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn propagates_stop_to(&self) -> zbus::Result<Vec<String>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn asserts(&self) -> zbus::Result<Vec<Condition>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn names(&self) -> zbus::Result<Vec<String>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn part_of(&self) -> zbus::Result<Vec<String>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn triggers(&self) -> zbus::Result<Vec<String>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn triggered_by(&self) -> zbus::Result<Vec<String>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn conditions(&self) -> zbus::Result<Vec<Condition>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn condition_result(&self) -> zbus::Result<bool>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn job(&self) -> zbus::Result<(u32, OwnedObjectPath)>;
}

#[zbus::proxy(
    interface = "org.freedesktop.systemd1.Service",
    default_service = "org.freedesktop.systemd1"
)]
pub(super) trait Service {
    #[zbus(property(emits_changed_signal = "false"))]
    fn slice(&self) -> zbus::Result<String>;
    #[zbus(property(emits_changed_signal = "false"), name = "Type")]
    fn kind(&self) -> zbus::Result<String>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn exec_stop(&self) -> zbus::Result<Vec<ExecCommand>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn exec_stop_post(&self) -> zbus::Result<Vec<ExecCommand>>;
    #[zbus(property(emits_changed_signal = "false"), name = "CPUWeight")]
    fn cpu_weight(&self) -> zbus::Result<u64>;
    #[zbus(property(emits_changed_signal = "false"), name = "IOWeight")]
    fn io_weight(&self) -> zbus::Result<u64>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn memory_min(&self) -> zbus::Result<u64>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn memory_low(&self) -> zbus::Result<u64>;
    #[zbus(property(emits_changed_signal = "false"), name = "TimeoutStartUSec")]
    fn timeout_start_us(&self) -> zbus::Result<u64>;
    #[zbus(property(emits_changed_signal = "false"), name = "TimeoutStopUSec")]
    fn timeout_stop_us(&self) -> zbus::Result<u64>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn control_group(&self) -> zbus::Result<String>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn result(&self) -> zbus::Result<String>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn exec_main_code(&self) -> zbus::Result<i32>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn exec_main_status(&self) -> zbus::Result<i32>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn exec_start(&self) -> zbus::Result<Vec<ExecCommand>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn root_directory(&self) -> zbus::Result<String>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn exec_start_pre(&self) -> zbus::Result<Vec<ExecCommand>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn working_directory(&self) -> zbus::Result<String>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn bind_paths(&self) -> zbus::Result<Vec<(String, String, bool, u64)>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn bind_read_only_paths(&self) -> zbus::Result<Vec<(String, String, bool, u64)>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn supplementary_groups(&self) -> zbus::Result<Vec<String>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn read_write_paths(&self) -> zbus::Result<Vec<String>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn group(&self) -> zbus::Result<String>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn root_image(&self) -> zbus::Result<String>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn user(&self) -> zbus::Result<String>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn dynamic_user(&self) -> zbus::Result<bool>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn environment_files(&self) -> zbus::Result<Vec<(String, bool)>>;
}

#[zbus::proxy(
    interface = "org.freedesktop.systemd1.Socket",
    default_service = "org.freedesktop.systemd1"
)]
pub(super) trait Socket {
    #[zbus(property(emits_changed_signal = "false"))]
    fn listen(&self) -> zbus::Result<Vec<(String, String)>>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn accept(&self) -> zbus::Result<bool>;
}

/// A kind, whether one of several suffices, whether it is negated, its argument and its last result.
type Condition = (String, bool, bool, String, i32);

/// A program, its arguments, whether its failure is ignored, and details of its last run.
type ExecCommand = (String, Vec<String>, bool, u64, u64, u64, u64, u32, i32, i32);

/// What must exist before a service can start.
#[derive(Debug, Clone, Default)]
pub struct UnitNeeds {
    /// The programs that a start runs.
    pub programs: Vec<String>,
    /// The account under which they run.
    pub user: Option<String>,
    /// Their groups.
    pub groups: Vec<String>,
    /// Files and directories.
    pub files: Vec<String>,
}

impl UnitProxy<'_> {
    /// Whether a job for the unit is queued or running.
    pub(super) async fn has_job(&self) -> zbus::Result<bool> {
        Ok(self.job().await?.0 != 0)
    }

    /// Whether systemd starts the unit at boot.
    pub(super) async fn is_enabled(&self) -> zbus::Result<bool> {
        let state = optional(self.unit_file_state().await)?;
        Ok(matches!(&*state, "enabled" | "enabled-runtime"))
    }

    /// Whether a service's last stop command has failed, or its stop has timed out.
    pub(super) async fn has_failed_to_stop(&self) -> zbus::Result<bool> {
        let service = self.service().await?;
        let has_failed = |(_, _, is_ignored, .., status): &ExecCommand| !is_ignored && *status != 0;
        Ok(match optional(service.result().await)?.as_str() {
            "success" | "" => false,
            "timeout" => true,
            _ => optional(service.exec_stop().await)?.iter().any(has_failed),
        })
    }

    /// Returns the units that stop when this one does. An older systemd lacks some of the lists.
    pub(super) async fn dependents(&self) -> Vec<String> {
        let lists = tokio::join!(
            self.consists_of(),
            self.bound_by(),
            self.required_by(),
            self.propagates_stop_to()
        );
        <[_; 4]>::from(lists)
            .into_iter()
            .flatten()
            .flatten()
            .collect()
    }

    /// Describes how a service has ended, if systemd knows.
    pub(super) async fn ending(&self) -> Option<String> {
        /// `si_code` of a process that has exited, been killed, and dumped core.
        const EXITED: i32 = 1;
        const SIGNALED: [i32; 2] = [2, 3];
        let service = self.service().await.ok()?;
        let (result, code, status) = tokio::try_join!(
            service.result(),
            service.exec_main_code(),
            service.exec_main_status()
        )
        .ok()?;
        match result.as_str() {
            "oom-kill" => Some("was killed for lack of memory".into()),
            "start-limit-hit" => Some("has reached its start limit".into()),
            "timeout" | "watchdog" => Some(format!("was killed by systemd ({result})")),
            _ if SIGNALED.contains(&code) => {
                Some(format!("ended: {}", crate::process::signal_text(status)))
            }
            _ if code == EXITED && (status != 0 || result == "success") => {
                Some(format!("exited with status {status}"))
            }
            _ => None,
        }
    }

    /// Returns a service's start and stop timeouts in microseconds.
    pub(super) async fn timeouts_us(&self) -> zbus::Result<(u64, u64)> {
        let service = self.service().await?;
        Ok((
            service.timeout_start_us().await?,
            service.timeout_stop_us().await?,
        ))
    }

    /// Returns what a service needs from the host; nothing if it has its own view of the file system.
    pub(super) async fn needs(&self) -> zbus::Result<UnitNeeds> {
        let service = self.service().await?;
        let is_on_host = service.root_directory().await?.is_empty()
            && service.root_image().await?.is_empty()
            && service.bind_paths().await?.is_empty()
            && service.bind_read_only_paths().await?.is_empty();
        let mut needs = UnitNeeds::default();
        if !is_on_host {
            return Ok(needs);
        }
        let commands = [service.exec_start_pre().await?, service.exec_start().await?];
        for (program, arguments, ..) in commands.into_iter().flatten().filter(|it| !it.2) {
            let name = program.rsplit('/').next().unwrap_or_default();
            let runs_script =
                ["sh", "bash", "python3", "perl", "ruby", "node", "php"].contains(&name);
            needs
                .files
                .extend(arguments.into_iter().nth(1).filter(|_| runs_script));
            needs.programs.push(program);
        }
        let files = service.environment_files().await?.into_iter();
        needs.files.extend(files.filter(|it| !it.1).map(|it| it.0));
        needs.files.push(service.working_directory().await?);
        needs.files.extend(service.read_write_paths().await?);
        let conditions = [self.asserts().await?, self.conditions().await?]
            .into_iter()
            .flatten();
        needs.files.extend(
            conditions
                .filter(|it| it.0.ends_with("PathExists") && !it.1 && !it.2)
                .map(|it| it.3),
        );
        if !service.dynamic_user().await? {
            let is_name = |it: &String| !it.chars().all(|c| c.is_ascii_digit());
            needs.user = Some(service.user().await?).filter(is_name);
            needs.groups = service.supplementary_groups().await?;
            needs.groups.push(service.group().await?);
            needs.groups.retain(is_name);
        }
        Ok(needs)
    }

    pub(super) async fn socket(&self) -> zbus::Result<SocketProxy<'_>> {
        let socket = SocketProxy::builder(self.inner().connection())
            .path(self.inner().path())
            .cache_properties(CacheProperties::No);
        socket.build().await
    }

    pub(super) async fn service(&self) -> zbus::Result<ServiceProxy<'_>> {
        let service = ServiceProxy::builder(self.inner().connection())
            .path(self.inner().path())
            .cache_properties(CacheProperties::No);
        service.build().await
    }
}

impl ManagerProxy<'static> {
    /// Opens a new connection to systemd.
    pub(super) async fn connect(agent_env: &AgentEnvironment) -> zbus::Result<Self> {
        let builder = match &agent_env.bus {
            None => zbus::connection::Builder::system(),
            Some(address) => zbus::connection::Builder::address(address.as_str()),
        };
        Self::new(&builder.build().await?).await
    }

    pub(super) async fn unit(&self, name: &str) -> zbus::Result<UnitProxy<'static>> {
        let unit = UnitProxy::builder(self.inner().connection())
            .path(self.load_unit(name).await?)
            .cache_properties(CacheProperties::No);
        unit.build().await
    }
}

/// Replaces a refusal by the default, as for a property that this systemd or kind of unit lacks.
pub(super) fn optional<T: Default>(result: zbus::Result<T>) -> zbus::Result<T> {
    match result {
        Err(error) if !is_transient(&error) => Ok(T::default()),
        result => result,
    }
}

/// Whether an error says nothing about the unit, because systemd or the bus is restarting or
/// overloaded. Other errors are systemd's refusal of the request.
pub(super) fn is_transient(error: &zbus::Error) -> bool {
    let name = match error {
        zbus::Error::MethodError(name, ..) => name.to_string(),
        zbus::Error::FDO(error) => match &**error {
            zbus::fdo::Error::ZBus(error) => return is_transient(error),
            error => error.name().to_string(),
        },
        zbus::Error::Address(_)
        | zbus::Error::IncorrectType
        | zbus::Error::SignatureMismatch(..) => return false,
        _ => return true,
    };
    let name = name.strip_prefix("org.freedesktop.DBus.Error.");
    name.is_some_and(|name| {
        !matches!(
            name,
            "AccessDenied"
                | "FileNotFound"
                | "InteractiveAuthorizationRequired"
                | "InvalidArgs"
                | "NotSupported"
                | "UnknownInterface"
                | "UnknownProperty"
        )
    })
}
