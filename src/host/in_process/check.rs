//! The recurring monitor of `ocf:systole:check`, with the user's command as its only process.
//!
//! The agent is a shell script. It runs only if the result changes something, and is then given that result.

use std::os::unix::fs::OpenOptionsExt as _;
use std::time::Duration;

use crate::ocf;
use crate::process::script::{self, GRACE, Output};
use crate::process::{self, CapturedOutput, ProcessExit, ProcessOutput, ProcessSpec, agent_script};

/// Runs an action of the agent like `process::run_action`. `read_attribute` returns a local node attribute.
pub async fn run<F: Future<Output = Option<String>>>(
    mut spec: ProcessSpec,
    read_attribute: impl FnOnce(String) -> F,
    stop: impl Future<Output = ()>,
) -> ProcessOutput {
    let mut stop = std::pin::pin!(stop);
    let Some(check) = Check::parse(&spec) else {
        return process::run_action(spec, stop).await;
    };
    let Some(output) = check.run_command(&mut stop).await else {
        return process::run_action(spec, stop).await;
    };
    let Some(status) = agent_script::shell_status(&output.how) else {
        return output;
    };
    let stdout = output.stdout.text().replace('\0', "");
    let line = stdout.lines().next().unwrap_or_default();
    if let Some(value) = check.settled_value(status, line)
        && read_attribute(check.attribute()).await == Some(value)
    {
        return ProcessOutput {
            how: ProcessExit::Exited(0),
            stdout: CapturedOutput::new(spec.output_limit),
            stderr: CapturedOutput::new(spec.output_limit),
            run_ms: output.run_ms,
        };
    }
    let elapsed = Duration::from_millis(output.run_ms);
    // A stall of the daemon may have prolonged the command beyond the timeout.
    spec.timeout = (spec.timeout).map(|it| it.saturating_sub(elapsed).max(it / 10));
    let spec = spec
        .env("SYSTOLE_CHECK_STATUS", status.to_string())
        .env("SYSTOLE_CHECK_LINE", line);
    let mut recorded = process::run_action(spec, stop).await;
    recorded.run_ms += output.run_ms;
    recorded
}

/// The recurring monitor of a started resource.
#[derive(Clone, Copy)]
struct Check<'a> {
    spec: &'a ProcessSpec,
    instance: &'a str,
    state_dir: &'a str,
    is_numeric: bool,
}

fn variable<'a>(spec: &'a ProcessSpec, name: &str) -> Option<&'a str> {
    let (_, value) = spec.env.iter().rfind(|(key, _)| key == name)?;
    value.to_str().filter(|it| !it.is_empty())
}

impl<'a> Check<'a> {
    fn parse(spec: &'a ProcessSpec) -> Option<Self> {
        let number = ocf::parse_bool("number", variable(spec, "OCF_RESKEY_number"));
        let check = Self {
            spec,
            instance: variable(spec, "OCF_RESOURCE_INSTANCE")?,
            state_dir: variable(spec, "HA_RSCTMP")?,
            is_numeric: number.ok()? == Some(true),
        };
        let is_recurring = spec.args == ["monitor"] && check.param("CRM_meta_interval")? != "0";
        (is_recurring && std::fs::exists(check.file("state")).ok()?).then_some(check)
    }

    fn param(self, name: &str) -> Option<&'a str> {
        variable(self.spec, &format!("OCF_RESKEY_{name}"))
    }

    fn file(self, extension: &str) -> String {
        format!(
            "{}/systole-check-{}.{extension}",
            self.state_dir, self.instance
        )
    }

    fn attribute(self) -> String {
        let resource = self.instance.split(':').next().unwrap_or_default();
        self.param("attribute")
            .map_or_else(|| format!("check-{resource}"), str::to_owned)
    }

    /// Runs the user's command. Returns `None` for the rare cases that are left to the agent.
    async fn run_command(self, stop: impl Future<Output = ()>) -> Option<ProcessOutput> {
        let limit =
            Duration::try_from_secs_f64(self.param("limit").unwrap_or("10").parse().ok()?).ok()?;
        let ends_in_time = !limit.is_zero() && limit < self.spec.timeout?.saturating_sub(GRACE);
        // The lookup of a user may block.
        let needs_lookup = self.param("user").is_some() && !rustix::process::geteuid().is_root();
        if !ends_in_time || needs_lookup {
            return None;
        }
        let words = agent_script::words(self.param("command")?, self.param("user"))?;
        let mut spec = ProcessSpec::new("").timeout(limit);
        spec.env.clone_from(&self.spec.env);
        spec.register.clone_from(&self.spec.register);
        let file = self.empty_output_file()?;
        let output = if self.is_numeric {
            Output::Captured
        } else {
            Output::File(&file)
        };
        Some(script::execute(&words, spec, output, stop).await)
    }

    /// Output goes to a file, because a closed pipe would kill a service that the command has restarted.
    fn empty_output_file(self) -> Option<String> {
        if self.param("reason_attribute").is_none() {
            return Some("/dev/null".to_owned());
        }
        let (path, mut options) = (self.file("output"), std::fs::File::options());
        options.write(true).create(true).truncate(true).mode(0o600);
        options.open(&path).ok().map(|_| path)
    }

    /// Returns the attribute's value if this result would leave the agent's state as it is.
    fn settled_value(self, status: i32, line: &str) -> Option<String> {
        let (result, threshold) = if status == 0 {
            ("1", "rise")
        } else {
            ("0", "fall")
        };
        let value = match (self.is_numeric, status) {
            (false, _) => result.to_owned(),
            (true, 0) => {
                let factor = self.param("factor").unwrap_or("1").parse().ok()?;
                line.trim()
                    .parse::<i64>()
                    .ok()?
                    .checked_mul(factor)?
                    .to_string()
            }
            (true, _) => self.param("first").unwrap_or("0").to_owned(),
        };
        let settled = format!(
            "{value} {result} {}\n",
            self.param(threshold).unwrap_or("1")
        );
        (std::fs::read_to_string(self.file("state")).ok()? == settled).then_some(value)
    }
}
