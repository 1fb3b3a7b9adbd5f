//! Selects scenarios, and runs each in its own process and namespaces.
//!
//! | `SYSTOLE_SCENARIOS` | Selection |
//! |---|---|
//! | Not set | The smoke scenarios; with a filter, every scenario that it matches |
//! | `all` | The smoke scenarios and the scenario tier |
//! | `sample:SEED` | A sample of the scenario tier. The seed is any text |
//!
//! `SYSTOLE_TEST_PROGRAM` names the binary under test. A scenario that is not selected, or that this
//! machine cannot run, is reported as ignored with the reason. With `CI=true`, the latter fails.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::sync::{LazyLock, RwLock};
use std::time::{Duration, Instant};
use std::{env, fs};

use libtest_mimic::{Arguments, Completion, Failed, Trial};
use systole_lab::namespaces::{NamespaceSide, enter_namespaces};

use crate::fixtures;

/// This variable names the scenario that a child process runs.
pub(crate) const SCENARIO: &str = "SYSTOLE_SCENARIO";
const SELECTION: &str = "SYSTOLE_SCENARIOS";
const PROGRAM: &str = "SYSTOLE_TEST_PROGRAM";

/// The number of scenarios in a sample.
const SAMPLE_SIZE: usize = 16;
/// A sample starts no scenario after this time.
const SAMPLE_TIME: Duration = Duration::from_secs(240);
/// The time in seconds after which a scenario counts as hung.
const TIMEOUT: &str = "900";

/// Returns the absolute path of the binary under test.
pub(crate) fn program() -> &'static str {
    static PATH: LazyLock<String> = LazyLock::new(|| {
        let path = env::var(PROGRAM).unwrap_or_else(|_| env!("CARGO_BIN_EXE_systole").to_owned());
        let found = fs::canonicalize(&path).unwrap_or_else(|e| panic!("{PROGRAM}: {path}: {e}"));
        found.display().to_string()
    });
    &PATH
}

/// What runs a scenario.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tier {
    /// `cargo test` and `.ci/namespaces`.
    Smoke,
    /// `.ci/namespaces`.
    Scenarios,
    /// `.ci/namespaces`, but none of its samples: the gate does not install its packages.
    Stacks,
    /// A person who sets this variable. The scenario is a tool, and asserts nothing.
    Manual(&'static str),
}

/// A scenario with its requirements.
#[derive(Clone, Copy)]
pub(crate) struct Test {
    pub(crate) name: &'static str,
    /// Panics on failure.
    pub(crate) run: fn(),
    pub(crate) tier: Tier,
    /// The paths that must exist, separated by spaces.
    pub(crate) paths: &'static str,
    pub(crate) needs_root: bool,
    /// Whether no other scenario may compete with it for the processors.
    pub(crate) runs_alone: bool,
}

impl Test {
    pub(crate) fn new((name, run): crate::Scenario) -> Self {
        Self {
            name,
            run,
            tier: Tier::Scenarios,
            paths: "",
            needs_root: false,
            runs_alone: false,
        }
    }

    /// Returns why this machine cannot run the scenario.
    fn unmet_requirement(&self) -> Option<String> {
        static NO_NAMESPACES: LazyLock<Option<String>> = LazyLock::new(|| {
            let refusal = run_in_child("nothing", false).err()?;
            Some(refusal.message().unwrap_or("no namespaces").trim().into())
        });
        let mut paths = self.paths.split_whitespace();
        if let Some(path) = paths.find(|path| !Path::new(path).exists()) {
            return Some(format!("{path} is not installed"));
        }
        if self.needs_root && !rustix::process::geteuid().is_root() {
            return Some("it involves other users, and so needs root".to_owned());
        }
        NO_NAMESPACES.clone()
    }

    fn execute(&self, deadline: Option<Instant>, is_live: bool) -> Result<Completion, Failed> {
        static BUSY: RwLock<()> = RwLock::new(());
        if let Some(why) = self.unmet_requirement() {
            fixtures::require(false, &format!("{}: {why}", self.name));
            return Ok(Completion::ignored_with(why));
        }
        let _alone = self.runs_alone.then(|| BUSY.write());
        let _beside_others = (!self.runs_alone).then(|| BUSY.read());
        let began = Instant::now();
        if deadline.is_some_and(|it| began > it) {
            let why = "the sample has used its time";
            fixtures::skip(&format!("{}: {why}", self.name));
            return Ok(Completion::ignored_with(why));
        }
        let result = run_in_child(self.name, is_live);
        println!("{} took {:.1?}", self.name, began.elapsed());
        result
    }
}

enum Selection {
    Smoke,
    Filtered,
    All,
    Sample(Vec<&'static str>),
}

impl Selection {
    fn from_environment(tests: &[Test], arguments: &Arguments) -> Self {
        match env::var(SELECTION).unwrap_or_default().as_str() {
            "" if arguments.filter.is_some() => Self::Filtered,
            "" => Self::Smoke,
            "all" => Self::All,
            text => match text.strip_prefix("sample:") {
                Some(seed) => Self::Sample(sample(tests, seed)),
                None => panic!("{SELECTION}={text}: expected `all` or `sample:SEED`"),
            },
        }
    }

    /// Returns why a scenario is left out.
    fn exclusion(&self, test: &Test) -> Option<String> {
        match (test.tier, self) {
            (Tier::Manual(variable), _) => env::var_os(variable)
                .is_none()
                .then(|| format!("runs only with {variable}")),
            (_, Self::Filtered) | (Tier::Smoke, Self::Smoke) => None,
            (_, Self::All) => None,
            (_, Self::Sample(names)) if names.contains(&test.name) => None,
            (_, Self::Smoke | Self::Sample(_)) => Some(".ci/namespaces runs it".to_owned()),
        }
    }
}

/// Draws a sample of the scenario tier.
fn sample(tests: &[Test], seed: &str) -> Vec<&'static str> {
    let tier = tests.iter().filter(|it| it.tier == Tier::Scenarios);
    let mut names: Vec<_> = tier.map(|it| it.name).collect();
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    names.sort_by_key(|name| hasher.hash_one((seed, name)));
    names.truncate(SAMPLE_SIZE);
    names
}

/// The `main` function of the test program.
pub(crate) fn run(tests: Vec<Test>) -> ExitCode {
    match env::var(SCENARIO) {
        Ok(name) => inside(&name, &tests),
        Err(_) => outside(tests),
    }
}

fn outside(mut tests: Vec<Test>) -> ExitCode {
    let mut arguments = Arguments::from_args();
    // Scenarios mostly wait for their clusters, but they also measure time.
    arguments.test_threads = arguments.test_threads.or(Some(2));
    let is_live = arguments.nocapture;
    let selection = Selection::from_environment(&tests, &arguments);
    let mut deadline = None;
    if let Selection::Sample(names) = &selection {
        // In the order of the draw, the deadline cuts off no scenario more often than another.
        tests.retain(|it| names.contains(&it.name));
        tests.sort_by_key(|test| names.iter().position(|name| *name == test.name));
        deadline = Some(Instant::now() + SAMPLE_TIME);
    }
    let trial = |test: Test| {
        let exclusion = selection.exclusion(&test);
        Trial::ignorable_test(test.name, move || match exclusion {
            Some(why) => Ok(Completion::ignored_with(why)),
            None => test.execute(deadline, is_live),
        })
    };
    libtest_mimic::run(&arguments, tests.into_iter().map(trial).collect()).exit_code()
}

/// Runs a scenario. If `is_live`, it has no timeout, and its output is shown as it appears.
fn run_in_child(name: &str, is_live: bool) -> Result<Completion, Failed> {
    // Use a temporary working directory, because clients leave files in it: crmsh's
    // `wait_for_startup` creates a file named `1`. The directory is world-readable because agents
    // switch to other users.
    let directory = tempfile::tempdir()?;
    fs::set_permissions(directory.path(), PermissionsExt::from_mode(0o755))?;
    let mut child = Command::new("timeout");
    child.args(["--foreground", "--verbose", "--kill-after=5"]);
    child.arg(if is_live { "0" } else { TIMEOUT });
    child.arg(env::current_exe()?).current_dir(directory.path());
    child.env(SCENARIO, name).env(PROGRAM, program());
    if is_live {
        child.stdout(Stdio::inherit()).stderr(Stdio::inherit());
    }
    let output = child.output()?;
    let [out, errors] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    if !output.status.success() {
        return Err(format!("{out}{errors}{}", output.status).into());
    }
    print!("{out}");
    let skipped = errors.lines().find_map(|it| it.strip_prefix("SKIPPED: "));
    Ok(skipped.map_or(Completion::Completed, Completion::ignored_with))
}

fn inside(name: &str, tests: &[Test]) -> ExitCode {
    match enter_namespaces() {
        Ok(NamespaceSide::Outside(code)) => return ExitCode::from(code),
        Ok(NamespaceSide::Inside) => {}
        Err(e) => {
            eprintln!("{e}");
            return ExitCode::from(77);
        }
    }
    if let Some(test) = tests.iter().find(|it| it.name == name)
        && std::panic::catch_unwind(test.run).is_err()
    {
        print_daemon_logs();
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// Prints the daemons' logs after a failure, because they vanish with the namespaces and a rare
/// failure may not recur.
fn print_daemon_logs() {
    const LINES: usize = 40;
    let hosts = fs::read_dir("/run/systole-lab").into_iter().flatten();
    let mut logs: Vec<_> = hosts
        .flatten()
        .map(|it| it.path().join("daemon.log"))
        .collect();
    logs.sort();
    for path in logs {
        let Ok(text) = fs::read_to_string(&path) else {
            continue;
        };
        let lines: Vec<&str> = text.lines().collect();
        let tail = &lines[lines.len().saturating_sub(LINES)..];
        eprintln!("--- end of {}\n{}", path.display(), tail.join("\n"));
    }
}
