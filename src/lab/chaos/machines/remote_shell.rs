//! Remote command execution: pipes a script to a program that opens a shell on the machine, usually
//! ssh.

use std::future::pending;
use std::time::Duration;

use tokio::runtime::Runtime;

use crate::process::{self, ProcessExit, ProcessSpec};

/// Script that implements all commands on a machine.
const SCRIPT: &str = include_str!("machine.sh");
/// Output limit, large enough for a CIB or a status.
const MAX_OUTPUT_BYTES: usize = 64 << 20;

/// Remote shell command template, in which `{}` stands for the host name.
#[derive(Debug)]
pub(super) struct RemoteShell {
    template: Vec<String>,
    runtime: Runtime,
}

impl RemoteShell {
    /// # Errors
    /// Fails if the template has no `{}`, because every command would go to the same machine.
    pub(super) fn new(template: &str) -> Result<Self, String> {
        let parts: Vec<String> = template.split_whitespace().map(str::to_owned).collect();
        if parts.is_empty() || !parts.iter().any(|word| word.contains("{}")) {
            return Err(format!(
                "--reach `{template}` has no placeholder for the host name: add {{}}, as in `ssh \
                 root@{{}}`"
            ));
        }
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|e| e.to_string())?;
        Ok(Self {
            template: parts,
            runtime,
        })
    }

    /// Runs a command on a machine and returns its standard output.
    ///
    /// # Errors
    /// Returns the error message from the machine or from the remote shell program.
    pub(super) fn run(&self, host: &str, args: &[&str], limit: Duration) -> Result<String, String> {
        let failed = |why: String| format!("{host}: {}: {why}", args.join(" "));
        // Accept only shell-safe characters, because the remote shell program may join the
        // arguments and pass them to another shell.
        let plain = |c: char| c.is_ascii_alphanumeric() || "._:%=,@+-".contains(c);
        if let Some(unsafe_arg) = args.iter().find(|word| !word.chars().all(plain)) {
            return Err(failed(format!(
                "`{unsafe_arg}` contains characters that are unsafe in a shell"
            )));
        }
        let mut command = self.template.iter().map(|word| word.replace("{}", host));
        let mut spec = ProcessSpec::new(command.next().unwrap_or_default()).timeout(limit);
        spec.args.extend(command.map(Into::into));
        spec.args.extend(["sh", "-s", "--"].map(Into::into));
        spec.args.extend(args.iter().map(Into::into));
        // ssh needs the environment to find its keys and its agent.
        spec.env = std::env::vars_os().collect();
        spec.stdin = Some(SCRIPT.into());
        spec.output_limit = MAX_OUTPUT_BYTES;
        let ended = self.runtime.block_on(process::run(spec, pending()));
        match ended.how {
            ProcessExit::Exited(0) => Ok(ended.stdout.text()),
            ProcessExit::TimedOut => {
                Err(failed(format!("no response within {} s", limit.as_secs())))
            }
            ProcessExit::CannotExec(_, why) => Err(failed(why)),
            ProcessExit::Exited(_) | ProcessExit::Signaled(_) | ProcessExit::Stopped => {
                let err = ended.stderr.text();
                let why = err.lines().last().unwrap_or("no error output").trim();
                Err(failed(why.to_owned()))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn template_requires_host_placeholder() {
        assert!(RemoteShell::new("ssh root@somewhere").is_err());
        assert!(RemoteShell::new("").is_err());
        assert!(RemoteShell::new("ssh root@{}").is_ok());
    }

    #[test]
    fn rejects_shell_metacharacters_in_arguments() {
        let shell = RemoteShell::new("env HOST={}").expect("the template has a host placeholder");
        let timeout = Duration::from_secs(5);
        let result = shell.run("h1", &["fail-resource", "x;reboot"], timeout);
        assert!(result.is_err_and(|why| why.contains("`x;reboot`")));
    }

    #[test]
    fn remote_error_includes_host_name() {
        let shell = RemoteShell::new("env HOST={}").expect("the template has a host placeholder");
        let why = shell.run("h1", &["no-such"], Duration::from_secs(5));
        assert_eq!(why, Err("h1: no-such: unknown command no-such".to_owned()));
    }
}
