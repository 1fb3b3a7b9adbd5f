//! The agent `ocf:systole:check`, which keeps the result of a command in a node attribute. A failed
//! command is no failure of the resource: location rules decide what follows.

use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use super::streak::{Streak, Thresholds};
use crate::ocf::{self, Env, OcfError, param};
use crate::process::agent_script::{self, TIMED_OUT};
use crate::process::script::Output;
use crate::process::{ProcessOutput, nss};
use crate::terms::OcfExit;

/// In these variables, the daemon passes the result of a command that it has run itself.
const STATUS_VARIABLE: &str = "SYSTOLE_CHECK_STATUS";
const LINE_VARIABLE: &str = "SYSTOLE_CHECK_LINE";
/// The exit status after SIGKILL.
const KILLED: i32 = 137;
/// How much of the end of the output is searched for the cause of a failure.
const REASON_BYTES: u64 = 200;

/// What the attribute holds.
#[derive(Debug, Clone, Copy)]
enum Mode {
    /// 1 or 0. Without a `first` value, the start runs the command.
    Boolean { first: Option<bool> },
    /// The command's number times `factor`, or `first` while the command fails.
    Number {
        first: i64,
        factor: i64,
        is_immediate: bool,
    },
}

/// How the command has ended.
#[derive(Debug)]
pub(crate) struct CommandResult {
    /// The exit status, as a shell reports it.
    status: i32,
    first_line: String,
}

impl CommandResult {
    /// Returns `None` if the command has not run to its end or its limit.
    pub(crate) fn from_output(output: &ProcessOutput) -> Option<Self> {
        let stdout = output.stdout.text().replace('\0', "");
        Some(Self {
            status: agent_script::shell_status(&output.how)?,
            first_line: stdout.lines().next().unwrap_or_default().to_owned(),
        })
    }

    /// Returns the variables that pass this result to the agent.
    pub(crate) fn into_variables(self) -> [(&'static str, String); 2] {
        [
            (STATUS_VARIABLE, self.status.to_string()),
            (LINE_VARIABLE, self.first_line),
        ]
    }

    fn from_variables(env: &Env) -> Option<Self> {
        Some(Self {
            status: env.get(STATUS_VARIABLE)?.parse().ok()?,
            first_line: env.get(LINE_VARIABLE).cloned().unwrap_or_default(),
        })
    }
}

/// The state file, which exists while the resource is started: `VALUE LAST_RESULT COUNT`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct State {
    value: i64,
    streak: Streak,
}

impl State {
    fn new(value: i64, is_good: bool) -> Self {
        let streak = Streak { is_good, count: 0 };
        Self { value, streak }
    }

    fn read(env: &Env) -> Option<Self> {
        let text = fs::read_to_string(state_path(env)).ok()?;
        let mut words = text.split_whitespace();
        Some(Self {
            value: words.next()?.parse().ok()?,
            streak: Streak {
                is_good: words.next()? == "1",
                count: words.next()?.parse().ok()?,
            },
        })
    }

    fn write(self, env: &Env) -> Result<(), OcfError> {
        let Streak { is_good, count } = self.streak;
        let text = format!("{} {} {count}\n", self.value, u8::from(is_good));
        ocf::write_state(&state_path(env), &text)
    }
}

fn state_path(env: &Env) -> PathBuf {
    ocf::state_dir(env).join(format!("systole-check-{}.state", ocf::instance(env)))
}

fn output_path(env: &Env) -> PathBuf {
    state_path(env).with_extension("output")
}

/// Returns the name of the node attribute.
pub(crate) fn attribute(env: &Env) -> String {
    let default = || format!("check-{}", ocf::resource(env));
    param(env, "attribute").map_or_else(default, str::to_owned)
}

pub(crate) fn is_started(env: &Env) -> bool {
    state_path(env).is_file()
}

/// Nine digits at most, so that the product of two numbers cannot overflow.
fn parse_number(text: &str) -> Option<i64> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    let is_valid = digits.len() <= 9 && digits.bytes().all(|it| it.is_ascii_digit());
    text.parse().ok().filter(|_| is_valid)
}

fn parse_param<T>(
    env: &Env,
    (name, default): (&str, &str),
    expected: &str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<T, OcfError> {
    let text = param(env, name).unwrap_or(default);
    parse(text).ok_or_else(|| {
        OcfError::config(format!("parameter {name} must be {expected}, not '{text}'"))
    })
}

impl Mode {
    fn parse(env: &Env) -> Result<Self, OcfError> {
        let first = ("first", "good");
        if ocf::parse_bool("number", param(env, "number"))? != Some(true) {
            let first = parse_param(env, first, "good, bad or result", |it| match it {
                "good" | "bad" => Some(Some(it == "good")),
                "result" => Some(None),
                _ => None,
            })?;
            return Ok(Self::Boolean { first });
        }
        Ok(Self::Number {
            first: parse_param(env, first, "an integer if number=true", |it| match it {
                "good" => Some(0),
                _ => parse_number(it),
            })?,
            factor: parse_param(env, ("factor", "1"), "an integer", parse_number)?,
            is_immediate: ocf::is_enabled(env, "immediate"),
        })
    }

    /// Returns whether a result is good, and the value that it stands for.
    fn evaluate(self, result: &CommandResult) -> (bool, i64) {
        let has_succeeded = result.status == 0;
        let Self::Number { first, factor, .. } = self else {
            return (has_succeeded, has_succeeded.into());
        };
        let number = parse_number(&result.first_line.replace([' ', '\t', '\r', '+'], ""));
        (number.filter(|_| has_succeeded)).map_or((false, first), |it| (true, it * factor))
    }
}

/// A resource with valid parameters.
#[derive(Debug)]
pub(crate) struct Check<'e> {
    env: &'e Env,
    pub(crate) command: &'e str,
    pub(crate) user: Option<&'e str>,
    /// Zero is no limit.
    pub(crate) limit: Duration,
    /// How long the start waits for a result, if that is less than `limit`.
    start_limit: Option<Duration>,
    thresholds: Thresholds,
    mode: Mode,
    reason_attribute: Option<&'e str>,
}

impl<'e> Check<'e> {
    pub(crate) fn parse(env: &'e Env) -> Result<Self, OcfError> {
        let command = param(env, "command").ok_or_else(|| {
            OcfError::config("parameter command is not set; set it to the check command")
        })?;
        let threshold = |name| {
            let parse = |it: &str| u32::from_str(it).ok().filter(|it| *it > 0);
            parse_param(env, (name, "1"), "a positive integer", parse)
        };
        let reason_attribute = param(env, "reason_attribute");
        ocf::check_attribute_name("reason_attribute", reason_attribute.unwrap_or_default())?;
        ocf::check_attribute_name("attribute", &attribute(env))?;
        let seconds = |name| {
            parse_param(env, name, "a number of seconds", |it| {
                Duration::try_from_secs_f64(it.parse().ok()?).ok()
            })
        };
        let limit = seconds(("limit", "10"))?;
        let is_shorter = |it: &Duration| !it.is_zero() && (limit.is_zero() || *it < limit);
        Ok(Self {
            env,
            command,
            user: param(env, "user"),
            limit,
            start_limit: Some(seconds(("start_limit", "0"))?).filter(is_shorter),
            thresholds: Thresholds {
                rise: threshold("rise")?,
                fall: threshold("fall")?,
            },
            mode: Mode::parse(env)?,
            reason_attribute,
        })
    }

    /// Like [`Self::parse`], but also looks up the user, which may block.
    fn validate(env: &'e Env) -> Result<Self, OcfError> {
        let check = Self::parse(env)?;
        match check.user.and_then(|it| it.split(':').next()) {
            Some(user) if nss::User::find(user).is_none() => Err(OcfError::new(
                OcfExit::NOT_INSTALLED,
                format!("parameter user: user '{user}' does not exist on this node"),
            )),
            _ => Ok(check),
        }
    }

    /// Returns the file for the command's output, or `None` if the output is a number to capture.
    /// Daemons that the command starts append to the file, so it is emptied each time.
    pub(crate) fn prepare_output(&self) -> Option<String> {
        let (path, mut options) = (output_path(self.env), File::options());
        options.write(true).create(true).truncate(true).mode(0o600);
        match self.mode {
            Mode::Number { .. } => None,
            _ if self.reason_attribute.is_some() && options.open(&path).is_ok() => {
                Some(path.display().to_string())
            }
            _ => Some("/dev/null".to_owned()),
        }
    }

    /// Returns the attribute's value if this result leaves the state as it is.
    pub(crate) fn settled_value(&self, result: &CommandResult) -> Option<String> {
        let state = State::read(self.env).filter(|it| self.next_state(*it, result) == *it)?;
        Some(state.value.to_string())
    }

    fn next_state(&self, mut state: State, result: &CommandResult) -> State {
        let (is_good, value) = self.mode.evaluate(result);
        if state.streak.record(is_good, self.thresholds) {
            state.value = value;
        }
        state
    }

    async fn run_command(&self, limit: Duration) -> CommandResult {
        if let Some(result) = CommandResult::from_variables(self.env) {
            return result;
        }
        let file = self.prepare_output();
        let output = file.as_deref().map_or(Output::Captured, Output::File);
        let ended = agent_script::run_apart(self.command, self.user, limit, output).await;
        CommandResult::from_output(&ended).unwrap_or(CommandResult {
            status: agent_script::NOT_RUN.into(),
            first_line: String::new(),
        })
    }

    async fn start(&self) -> Result<(), OcfError> {
        let state = match self.mode {
            Mode::Boolean { first: Some(first) } => State::new(first.into(), first),
            Mode::Number {
                first,
                is_immediate: false,
                ..
            } => State::new(first, false),
            _ => {
                // The command's output file lies there.
                let _ = fs::create_dir_all(ocf::state_dir(self.env));
                let result = self
                    .run_command(self.start_limit.unwrap_or(self.limit))
                    .await;
                if self.start_limit.is_some() && matches!(result.status, TIMED_OUT | KILLED) {
                    // Without the attribute, no rule on it applies.
                    return State::new(1, true).write(self.env);
                }
                let (is_good, value) = self.mode.evaluate(&result);
                if !is_good && matches!(self.mode, Mode::Boolean { .. }) {
                    self.publish_reason(Some(&result)).await;
                }
                State::new(value, is_good)
            }
        };
        state.write(self.env)?;
        self.publish(state.value).await
    }

    async fn monitor(&self) -> Result<(), OcfError> {
        let stored = State::read(self.env);
        let (before, result) = (
            stored.unwrap_or(State::new(1, true)),
            self.run_command(self.limit).await,
        );
        let after = self.next_state(before, &result);
        let is_good = after.streak.is_good;
        if is_good != before.streak.is_good || !is_good && before.streak.count == 0 {
            self.publish_reason((!is_good).then_some(&result)).await;
        }
        if stored != Some(after) {
            after.write(self.env)?;
        }
        // An unchanged value is sent too, so that a lost attribute comes back.
        self.publish(after.value).await
    }

    async fn publish(&self, value: i64) -> Result<(), OcfError> {
        let name = attribute(self.env);
        let failed = || OcfError::error(format!("failed to set node attribute '{name}'"));
        let is_set = update_attribute(self.env, &name, Some(&value.to_string())).await;
        is_set.then_some(()).ok_or_else(failed)
    }

    /// Publishes why the command fails, or withdraws that.
    async fn publish_reason(&self, failure: Option<&CommandResult>) {
        let Some(name) = self.reason_attribute else {
            return;
        };
        let reason = failure.map(|it| {
            let cause = match it.status {
                TIMED_OUT | KILLED => format!("killed after {} s", self.limit.as_secs_f64()),
                status => format!("exit status {status}"),
            };
            match last_output_line(self.env) {
                Some(line) => format!("{cause}: {line}"),
                None => cause,
            }
        });
        update_attribute(self.env, name, reason.as_deref()).await;
    }
}

/// Returns the printable characters of the last line that has any.
fn last_output_line(env: &Env) -> Option<String> {
    use std::os::unix::fs::FileExt as _;
    let file = File::open(output_path(env)).ok()?;
    let offset = file.metadata().ok()?.len().saturating_sub(REASON_BYTES);
    let mut tail = vec![0; REASON_BYTES as usize];
    file.read_at(&mut tail, offset).ok()?;
    tail.retain(|it| matches!(it, b'\n' | b' '..=b'~'));
    let text = String::from_utf8(tail).ok()?;
    text.lines().rfind(|it| !it.is_empty()).map(str::to_owned)
}

/// Sets or deletes a node attribute. A slow daemon may take the whole time of the action.
async fn update_attribute(env: &Env, name: &str, value: Option<&str>) -> bool {
    let args = value.map_or(vec!["-n", name, "-D"], |it| vec!["-n", name, "-U", it]);
    let output = ocf::run_tool_within(env, "attrd_updater", &args, ocf::action_timeout(env));
    output.await.is_some()
}

async fn stop(env: &Env) -> Result<(), OcfError> {
    ocf::remove_state(&state_path(env))?;
    ocf::remove_state(&output_path(env))?;
    for name in param(env, "reason_attribute")
        .into_iter()
        .chain([&*attribute(env)])
    {
        update_attribute(env, name, None).await;
    }
    Ok(())
}

pub(super) async fn run(action: &str, env: &Env) -> Result<(), OcfError> {
    match action {
        "start" => Check::validate(env)?.start().await,
        "stop" => stop(env).await,
        "monitor" | "status" if !is_started(env) => Err(OcfError::not_running()),
        "monitor" | "status" if ocf::is_recurring(env) => Check::parse(env)?.monitor().await,
        "monitor" | "status" => Ok(()),
        _ => Check::validate(env).map(drop),
    }
}
