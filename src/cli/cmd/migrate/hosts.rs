//! Runs shell commands on the nodes, and the tools of either cluster manager on this one.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::cib::Cib;
use crate::clock::Mono;
use crate::failure::Failure;
use crate::process::{self, ProcessExit, ProcessSpec};
use crate::terms::CrmExit;
use crate::xml::{self, Limits};

const COMMAND_TIMEOUT: Duration = Duration::from_secs(900);
const WAIT_MS: u64 = 180_000;
const MAX_OUTPUT_BYTES: usize = 256 << 20;

/// A cluster manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stack {
    Pacemaker,
    Systole,
}

impl Stack {
    pub(super) fn other(self) -> Self {
        match self {
            Self::Pacemaker => Self::Systole,
            Self::Systole => Self::Pacemaker,
        }
    }

    /// Returns the command line of one of its tools.
    pub(super) fn tool(self, line: &str) -> String {
        match self {
            Self::Pacemaker => format!("/usr/sbin/{line}"),
            Self::Systole => format!("systole {line}"),
        }
    }

    /// Returns a script that waits up to ten minutes until it has nothing left to do.
    pub(super) fn wait_script(self) -> String {
        match self {
            // Its tool also waits for actions that maintenance mode forbids, such as the stop of a
            // failed resource. The transition graph does not have those.
            Self::Pacemaker => r#"end=$(($(date +%s) + 600))
until pending=$(/usr/sbin/crm_resource --wait --timeout=5s 2>&1); do
[ $? = 124 ] && [ $(date +%s) -lt $end ] || { echo "$pending" >&2; exit 1; }
graph=$(mktemp); /usr/sbin/crm_simulate --live-check --run --save-graph $graph >/dev/null
actions=$(grep -cE '<(rsc_op|crm_event) ' $graph || :); rm $graph
[ $actions != 0 ] || break
done"#
                .to_owned(),
            Self::Systole => self.tool("crm_resource --wait --timeout=600s"),
        }
    }

    pub(super) fn unit(self) -> &'static str {
        match self {
            Self::Pacemaker => "pacemaker",
            Self::Systole => "systole",
        }
    }

    pub(super) fn secrets(self) -> &'static str {
        match self {
            Self::Pacemaker => "/var/lib/pacemaker/lrm/secrets",
            Self::Systole => "/var/lib/systole/secrets",
        }
    }
}

/// Quotes a word for the shell.
pub(super) fn quote(word: &str) -> String {
    let quoted = shlex::Quoter::new().allow_nul(true).quote(word);
    quoted.expect("only NUL can be refused").into_owned()
}

/// Access to all nodes.
pub(super) struct Hosts {
    rsh: String,
    local: String,
}

impl Hosts {
    pub(super) fn new(rsh: &str, local: &str) -> Self {
        Self {
            rsh: rsh.into(),
            local: local.into(),
        }
    }

    /// Runs a script, which ends at its first error, and returns its output. It travels on standard
    /// input, where other users cannot see it.
    pub(super) fn run(&self, node: &str, script: &str) -> Result<String, Failure> {
        let via = if node == self.local {
            String::new()
        } else {
            format!("{} {}", self.rsh, quote(node))
        };
        let mut spec = ProcessSpec::new("/bin/sh")
            .arg("-c")
            .arg(format!("exec {via} sh"))
            .timeout(COMMAND_TIMEOUT);
        spec.env = std::env::vars_os().collect();
        let setup = "set -e; export PATH=/usr/sbin:/usr/bin:/sbin:/bin:$PATH LC_ALL=C; unset CIB_file CIB_shadow SYSTOLE_DIR";
        // The braces keep a script that was cut off from running.
        (spec.stdin, spec.output_limit) = (
            Some(format!("{{ {setup}\n{script}\n}} </dev/null\n").into_bytes()),
            MAX_OUTPUT_BYTES,
        );
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let output = runtime.block_on(process::run(spec, std::future::pending()));
        let why = match (output.how, output.stderr.text().trim()) {
            (ProcessExit::Exited(0), _) => return Ok(output.stdout.text().trim().to_owned()),
            (how, "") => format!(
                "`{:.40}` failed ({how:?}): {:.2000}",
                script.split('\'').next().unwrap_or_default(),
                output.stdout.text()
            ),
            (_, text) => text.to_owned(),
        };
        Err(Failure::new(CrmExit::ERROR, format!("{node}: {why}")))
    }

    pub(super) fn here(&self, script: &str) -> Result<String, Failure> {
        self.run(&self.local, script)
    }

    /// Runs a command on this node, with `input` in the file `$file`.
    pub(super) fn with_file(&self, input: &xml::Element, script: &str) -> Result<String, Failure> {
        let input = quote(&xml::write::pretty(input));
        self.here(&format!("dir=$(mktemp -d); trap 'rm -r $dir' EXIT; file=$dir/cib.xml; printf %s {input} >$file\n{script}"))
    }

    pub(super) fn cib(&self, stack: Stack) -> Result<Cib, Failure> {
        parse(&self.here(&stack.tool("cibadmin --query"))?).map(Cib::new)
    }
}

pub(super) fn parse(text: &str) -> Result<xml::Element, Failure> {
    xml::parse(text, &Limits::STORED).map_err(|error| {
        Failure::new(
            CrmExit::DATA,
            format!("a tool printed invalid XML: {error}"),
        )
    })
}

/// Repeats an attempt until it succeeds.
pub(super) fn retry<T>(mut attempt: impl FnMut() -> Result<T, Failure>) -> Result<T, Failure> {
    let deadline = Mono::now().plus(WAIT_MS);
    loop {
        match attempt() {
            Err(_) if Mono::now() < deadline => std::thread::sleep(Duration::from_millis(500)),
            result => return result,
        }
    }
}
