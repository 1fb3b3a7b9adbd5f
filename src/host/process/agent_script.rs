//! The commands of the agents `check` and `notify`, and `systole run-script`, which runs one and
//! enforces its time limit even if the agent is killed first.
//!
//! Everything is passed in the environment, because `pgrep -f` would find it among the arguments.

use std::io::Write as _;
use std::time::Duration;

use super::script::{self, Output};
use super::{ProcessExit, ProcessOutput, ProcessSpec, nss};

/// The command line. It is also the prefix of the other variables.
const VARIABLE: &str = "SYSTOLE_SCRIPT";
const COMMAND: &str = "run-script";
/// The exit statuses of timeout(1).
pub(crate) const TIMED_OUT: i32 = 124;
pub(crate) const NOT_RUN: u8 = 126;

/// Returns the command for an agent's parameters. Unlike in keepalived.conf, a backslash escapes,
/// and the user keeps its supplementary groups.
pub(crate) fn words(line: &str, user: Option<&str>) -> Option<Vec<String>> {
    let mut words = script::split(line, Some('\\'))?;
    let is_current = |user: &str| match rustix::process::geteuid().as_raw() {
        0 => user == "root",
        uid => nss::User::find(user).is_some_and(|it| it.uid == uid),
    };
    if let Some(user) = user.filter(|it| !is_current(it)) {
        let switch = ["chroot", &format!("--userspec={user}"), "--skip-chdir", "/"];
        words.splice(..0, switch.map(String::from));
    }
    Some(words)
}

/// Returns the exit status that a shell would report, if the command has run to its end.
pub(crate) fn shell_status(exit: &ProcessExit) -> Option<i32> {
    match exit {
        ProcessExit::Exited(status) => Some(*status),
        ProcessExit::Signaled(signal) => Some(128 + signal),
        ProcessExit::TimedOut => Some(TIMED_OUT),
        ProcessExit::Stopped | ProcessExit::CannotExec(..) => None,
    }
}

/// Runs a command line through `systole run-script`. A `limit` of zero is none.
pub(crate) async fn run_apart(
    line: &str,
    user: Option<&str>,
    limit: Duration,
    output: Output<'_>,
) -> ProcessOutput {
    let mut spec = ProcessSpec::new("/proc/self/exe").arg(COMMAND);
    (spec.called, spec.env) = (Some("systole".into()), std::env::vars_os().collect());
    let file = match output {
        Output::File(path) => path,
        Output::Captured => "",
    };
    let spec = spec
        .env(VARIABLE, line)
        .env(format!("{VARIABLE}_USER"), user.unwrap_or_default())
        .env(format!("{VARIABLE}_LIMIT"), limit.as_secs_f64().to_string())
        .env(format!("{VARIABLE}_OUTPUT"), file);
    super::run(spec, std::future::pending()).await
}

/// Runs an agent's command if the arguments ask for that, and returns its exit status.
pub fn called_as(args: &[String]) -> Option<u8> {
    args.get(1).filter(|it| *it == COMMAND)?;
    Some(run(&std::env::var(VARIABLE).ok()?).unwrap_or(NOT_RUN))
}

fn run(line: &str) -> Option<u8> {
    let setting = |name| {
        std::env::var(format!("{VARIABLE}_{name}"))
            .ok()
            .filter(|it| !it.is_empty())
    };
    let words = words(line, setting("USER").as_deref())?;
    let mut spec = ProcessSpec::new("");
    spec.env = std::env::vars_os()
        .filter(|it| !it.0.to_string_lossy().starts_with(VARIABLE))
        .collect();
    if let Some(limit) = setting("LIMIT") {
        let limit = Duration::try_from_secs_f64(limit.parse().ok()?).ok();
        spec.timeout = limit.filter(|it| !it.is_zero());
    }
    let file = setting("OUTPUT");
    let output = file.as_deref().map_or(Output::Captured, Output::File);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .ok()?;
    // If the agent is killed first, this process must stay to enforce the limit.
    let _ = rustix::process::setpgid(None, None);
    let ended = runtime.block_on(script::execute(
        &words,
        spec,
        output,
        std::future::pending(),
    ));
    std::io::stdout()
        .write_all(ended.stdout.text().as_bytes())
        .ok()?;
    shell_status(&ended.how)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn words_are_split_as_xargs_does() {
        let words = super::words("a\\ b\t'c\\d' \\\"e ''", None).unwrap();
        assert_eq!(words, ["a b", "c\\d", "\"e", ""]);
        assert_eq!(super::words("a 'b", None), None);
    }
}
