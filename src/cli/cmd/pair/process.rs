//! `keepalived` and `systole keepalived`: the pair process with keepalived's command line.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use clap::{Args, Parser};
use systole_host::pair::{self, JSON_SIGNAL, Loaded, LogSettings, Setup, log};
use systole_host::pair_control::{self, FILE_LINK, PID_FILE, SavedOptions, run_dir};

use super::file::{self, DEFAULT_FILE};
use super::genhash::GenhashArgs;
use super::{block_on, reload};
use crate::cmd::import::hostname;
use crate::failure::Failure;
use crate::import::ImportResult;
use crate::rpc::Paths;

/// keepalived's exit statuses.
const EXIT_CONFIG: u8 = 2;
const EXIT_TEST_FAILED: u8 = 5;
const EXIT_NO_FILE: u8 = 6;

/// Run this host's keepalived.conf, with keepalived's options and signals
#[derive(Debug, Parser)]
#[command(
    name = "keepalived",
    args_override_self = true,
    infer_long_args = true,
    after_help = "Examples:\n  systole keepalived --config-test\n  systole keepalived --dont-fork --log-console\n  systole keepalived --genhash -s 192.0.2.7 -p 80 -u /     print the digest of a page"
)]
pub struct KeepalivedArgs {
    /// The configuration. Default: that of `systole pair`, or /etc/keepalived/keepalived.conf
    #[arg(short = 'f', long, value_name = "FILE")]
    use_file: Option<PathBuf>,
    /// The id that selects the file's @ID lines. Default: the host name
    #[arg(short = 'i', long, value_name = "ID")]
    config_id: Option<String>,
    /// Only check the file, and list its problems on standard error or in LOG
    #[arg(short = 't', long, value_name = "LOG", num_args = 0..=1, require_equals = true)]
    config_test: Option<Option<PathBuf>>,
    /// Have the running process read its file again, and fail if it refuses
    #[arg(long)]
    reload: bool,
    /// Print the state of the running process, and fail if it does not respond
    #[arg(long)]
    status: bool,
    /// Stay in the foreground
    #[arg(short = 'n', long)]
    dont_fork: bool,
    /// Run only the VRRP instances
    #[arg(short = 'P', long)]
    vrrp: bool,
    /// Run only the virtual servers
    #[arg(short = 'C', long)]
    check: bool,
    /// Also log to standard error
    #[arg(short = 'l', long)]
    log_console: bool,
    /// Do not log to syslog
    #[arg(short = 'G', long)]
    no_syslog: bool,
    /// Also append the log to this file
    #[arg(short = 'g', long, value_name = "FILE", num_args = 0..=1, require_equals = true, default_missing_value = "/tmp/keepalived.log")]
    log_file: Option<PathBuf>,
    /// The mask for the files that the process and its scripts create
    #[arg(short = 'u', long, value_name = "MASK", value_parser = parse_umask)]
    umask: Option<u32>,
    /// Fail if an included file is missing
    #[arg(short = 'e', long)]
    all_config: bool,
    /// The syslog facility: 0 to 7, local0 to local7, user or daemon
    #[arg(short = 'S', long, value_name = "FACILITY", default_value = "daemon", value_parser = parse_facility)]
    log_facility: u8,
    /// The PID file. Default: /run/keepalived.pid, or one in /run/keepalived for a file with
    /// `instance` or a network namespace
    #[arg(short = 'p', long, value_name = "FILE")]
    pid: Option<PathBuf>,
    /// A second PID file
    #[arg(short = 'r', long = "vrrp_pid", value_name = "FILE")]
    vrrp_pid: Option<PathBuf>,
    /// Run in this network namespace
    #[arg(short = 's', long, value_name = "NAME")]
    namespace: Option<String>,
    /// Print the number of a signal
    #[arg(long, value_name = "NAME", value_parser = ["STOP", "RELOAD", "DATA", "STATS", "STATS_CLEAR", "JSON"])]
    signum: Option<String>,
    /// Print the version
    #[arg(short = 'v', long)]
    version: bool,
    /// Exit with 0 if the process could start.
    #[arg(long, hide = true)]
    load_only: bool,
    /// The file is that of ocf:systole:hostconfig.
    #[arg(long, hide = true)]
    host_only: bool,
    /// Only clean up after a process that was killed.
    #[arg(long, hide = true)]
    clean_up: bool,
    #[command(flatten)]
    others: OtherOptions,
    /// The last options of `systole pair` that could be read: the disk may fail.
    #[arg(skip)]
    saved: std::cell::RefCell<Option<SavedOptions>>,
}

// keepalived's options that have no effect here.
#[derive(Debug, Args)]
struct OtherOptions {
    #[arg(short = 'D', long = "log-detail", hide = true, short_aliases = ['d', 'R', 'X', 'B', 'm', 'a'])]
    #[arg(aliases = ["dump-conf", "dont-respawn", "release-vips", "no_bfd", "core-dump", "address-monitoring", "all", "flush-log-file"])]
    needless: bool,
    #[arg(
        short = 'c',
        long = "checkers_pid",
        hide = true,
        short_alias = 'b',
        alias = "bfd_pid"
    )]
    pid_file: Option<String>,
    #[arg(short = 'A', long, hide = true)]
    snmp_agent_socket: Option<String>,
    #[arg(short = 'M', long, hide = true, num_args = 0..=1, require_equals = true)]
    core_dump_pattern: Option<Option<String>>,
    #[arg(short = 'x', long = "snmp", hide = true, short_aliases = ['V', 'I'], aliases = ["dont-release-vrrp", "dont-release-ipvs"])]
    unsupported: bool,
}

fn parse_facility(text: &str) -> Result<u8, &'static str> {
    match (text, text.trim_start_matches("local").parse::<u8>()) {
        ("user", _) => Ok(1),
        ("daemon", _) => Ok(3),
        (_, Ok(number @ 0..=7)) => Ok(16 + number),
        _ => Err("use 0 to 7, local0 to local7, user or daemon"),
    }
}

fn parse_umask(text: &str) -> Result<u32, &'static str> {
    let mask = match text.strip_prefix("0x") {
        Some(digits) => u32::from_str_radix(digits, 16),
        None => u32::from_str_radix(text, if text.starts_with('0') { 8 } else { 10 }),
    };
    mask.ok()
        .filter(|it| *it <= 0o777)
        .ok_or("use a number such as 027")
}

/// Rewrites `-tFILE` as `-t=FILE`, which is how clap takes an optional value.
fn mark_optional_value(word: &str) -> String {
    match word.split_at_checked(2) {
        Some((option @ ("-t" | "-g" | "-M"), value))
            if value.contains(['/', '.', '%']) && !value.starts_with('=') =>
        {
            format!("{option}={value}")
        }
        _ => word.to_owned(),
    }
}

/// Runs the command and returns its exit status, if the binary was invoked as it.
pub fn called_as(args: &[String]) -> Option<u8> {
    let is_program = Path::new(args.first()?).ends_with("keepalived");
    let words = if is_program {
        args
    } else {
        args.get(1..)
            .filter(|it| it.first().is_some_and(|it| it == "keepalived"))?
    };
    if words
        .get(1)
        .is_some_and(|it| it == "--genhash" || it == "-T")
    {
        let result = GenhashArgs::parse_from(&words[2..]).run();
        return Some(
            result
                .inspect_err(|why| drop(writeln!(std::io::stderr(), "{why}")))
                .is_err()
                .into(),
        );
    }
    let mut args = KeepalivedArgs::parse_from(words.iter().map(|it| mark_optional_value(it)));
    // On a cluster node, the instances of the original file would compete with the cluster.
    let own = Paths::from_env().agent_state().join("keepalived.conf");
    if own.exists() && args.config_test.is_none() && args.use_file.is_none() {
        (args.use_file, args.host_only) = (Some(own), true);
    }
    let result = args.run(&words[1..]);
    Some(result.map_or_else(
        |(exit, why)| {
            log(&why);
            let _ = writeln!(std::io::stderr(), "{why}");
            exit
        },
        |()| 0,
    ))
}

fn describe(failure: &Failure) -> String {
    failure
        .help
        .iter()
        .fold(failure.message.clone(), |text, help| {
            format!("{text}; {help}")
        })
}

impl KeepalivedArgs {
    fn run(&self, words: &[String]) -> Result<(), (u8, String)> {
        let failed = |it: Failure| (1, describe(&it));
        if self.version {
            return Err((
                0,
                format!(
                    "Keepalived v2.2.7 compatible (Systole {})",
                    env!("CARGO_PKG_VERSION")
                ),
            ));
        }
        if let Some(name) = &self.signum {
            let known = [
                ("STOP", 15),
                ("RELOAD", 1),
                ("DATA", 10),
                ("STATS", 12),
                ("STATS_CLEAR", 12),
            ]
            .into_iter()
            .find(|it| it.0 == name);
            return writeln!(
                std::io::stdout(),
                "{}",
                known.map_or(JSON_SIGNAL, |it| it.1)
            )
            .map_err(|it| failed(it.into()));
        }
        if let Some(output) = &self.config_test {
            return self.test(output.as_deref());
        }
        let pid_file = self.pid_file();
        let dir = run_dir(&pid_file);
        if self.status {
            let summary = block_on(pair::Summary::read(&dir)).map_err(failed)?;
            let summary = summary.map_err(|why| (1, why))?;
            return write!(std::io::stdout(), "{summary}").map_err(|it| failed(it.into()));
        }
        if self.reload {
            return reload(&dir).map_err(failed);
        }
        let is_init = rustix::process::getpid().is_init() && !self.clean_up && !self.load_only;
        if (self.dont_fork || is_init) && !self.load_only {
            LogSettings {
                facility: (!self.no_syslog).then_some(self.log_facility),
                console: self.log_console,
                file: self.log_file.clone(),
            }
            .install();
        }
        if let Some(mask) = self.umask {
            rustix::process::umask(rustix::fs::Mode::from_raw_mode(mask));
        }
        if is_init {
            return self.run_as_init(&pid_file);
        }
        let is_running = pair_control::is_running(&dir) || super::keepalived::runs_with(&pid_file);
        if self.clean_up {
            return if is_running {
                Ok(())
            } else {
                self.clean_up(&pid_file)
            };
        }
        if self.others.unsupported {
            log(
                "--snmp, --dont-release-vrrp and --dont-release-ipvs are not supported, and have no effect",
            );
        }
        let mut known = None;
        let first = self
            .load(&mut known)
            .map_err(|why| (self.exit_unless_missing(EXIT_CONFIG), why))?;
        if self.load_only {
            return Ok(());
        }
        let file = std::path::absolute(self.options().0.file).map_err(|it| failed(it.into()))?;
        if is_running {
            return Err(match std::fs::read_link(dir.join(FILE_LINK)) {
                Ok(running) if running == file => (0, "daemon is already running".to_owned()),
                _ => (
                    1,
                    format!(
                        "daemon is already running, but not this process for {}; stop it, or give this one \
                     its own PID file with --pid or the keyword `instance`",
                        file.display()
                    ),
                ),
            });
        }
        if !self.dont_fork {
            return block_on(pair_control::spawn(&dir, words, None))
                .map_err(failed)?
                .map_err(|why| (1, why));
        }
        let setup = self.setup(&pid_file, file);
        pair::run(&setup, first, &mut || self.load(&mut known)).map_err(|it| failed(it.into()))
    }

    fn setup(&self, pid_file: &Path, file: PathBuf) -> Setup {
        let paths = Paths::from_env();
        Setup {
            file,
            pid_files: [pid_file.to_owned()]
                .into_iter()
                .chain(self.vrrp_pid.clone())
                .collect(),
            agent_state: paths.agent_state(),
            data: paths.data,
        }
    }

    /// Does the work of the unit in a container.
    fn run_as_init(&self, pid_file: &Path) -> Result<(), (u8, String)> {
        let status =
            block_on(pair::supervise(&run_dir(pid_file))).map_err(|it| (1, describe(&it)))?;
        let status =
            status.map_err(|error| (1, format!("failed to start the pair process: {error}")))?;
        if status == 0 {
            return Ok(());
        }
        // Lower statuses are those of a start that has failed, and has left nothing.
        if status > EXIT_NO_FILE {
            self.clean_up(pid_file)?;
        }
        Err((
            status,
            format!("the pair process has ended with status {status}"),
        ))
    }

    /// Removes what a killed process has left. Its addresses go even if the file is unreadable.
    fn clean_up(&self, pid_file: &Path) -> Result<(), (u8, String)> {
        let config = self.load(&mut None).map(|it| it.config).unwrap_or_default();
        pair::clean_up(&self.setup(pid_file, PathBuf::new()), &config)
            .map_err(|it| (1, it.to_string()))
    }

    /// Returns the PID file, which identifies the process. A daemon looks only for the default one.
    fn pid_file(&self) -> PathBuf {
        let named = || {
            let (options, is_observed) = self.options();
            file::own_pid_file(&options, self.namespace.as_deref())
                .filter(|_| !is_observed && !self.host_only)
        };
        self.pid
            .clone()
            .or_else(named)
            .unwrap_or_else(|| PID_FILE.into())
    }

    /// Returns the options, and whether they are those of `systole pair`.
    fn options(&self) -> (SavedOptions, bool) {
        let applies = |it: &SavedOptions| {
            self.pid.as_ref().is_none_or(|it| it == Path::new(PID_FILE))
                && self
                    .use_file
                    .as_ref()
                    .is_none_or(|own| own == Path::new(&it.file))
        };
        let saved = SavedOptions::load(&Paths::from_env().data)
            .filter(applies)
            .or(self.saved.take());
        self.saved.replace(saved.clone());
        let is_saved = saved.is_some();
        // Without `systole pair`, only keepalived's rules decide the election.
        let mut options = saved.unwrap_or_else(|| SavedOptions {
            file: self
                .use_file
                .as_ref()
                .map_or(DEFAULT_FILE.into(), |it| it.display().to_string()),
            no_probe: true,
            ..SavedOptions::default()
        });
        options.config_id = self.config_id.clone().or(options.config_id);
        (options, is_saved)
    }

    fn exit_unless_missing(&self, exit: u8) -> u8 {
        if Path::new(&self.options().0.file).exists() {
            exit
        } else {
            EXIT_NO_FILE
        }
    }

    /// Reads the file. Mistakes that are not `known` from the running configuration make a reload fail.
    fn load(&self, known: &mut Option<Vec<String>>) -> Result<Loaded, String> {
        let (options, is_observed) = self.options();
        let imported = read(&options).or_else(|failure| {
            let rest =
                (known.is_none() && !self.load_only).then(|| file::read_leniently(&options).ok());
            rest.flatten()
                .filter(|it| !is_empty(it))
                .ok_or_else(|| describe(&failure))
        })?;
        if let Some(note) = imported.notes.iter().find(|it| {
            self.all_config && it.what.starts_with("include ") && it.verdict.is_mistake()
        }) {
            return Err(note.to_string());
        }
        let is_new = |key| {
            known.as_ref().is_some_and(|it| !it.contains(&key)) && !options.accepted.contains(&key)
        };
        if let Some(note) = file::problems(&imported)
            .find(|it| it.verdict.refuses_reload() && is_new(file::key(it)))
        {
            return Err(note.to_string());
        }
        *known = Some(
            file::problems(&imported)
                .inspect(|it| log(&it.to_string()))
                .map(file::key)
                .collect(),
        );
        let mut config = imported.pair;
        config.keeps_statics = self.host_only;
        config.namespace = self.namespace.clone().or(config.namespace);
        match (self.vrrp, self.check) {
            (true, false) => config.servers.clear(),
            (false, true) => config.instances.clear(),
            _ => {}
        }
        Ok(Loaded {
            config,
            is_observed,
        })
    }

    fn test(&self, output: Option<&Path>) -> Result<(), (u8, String)> {
        let lines: Vec<String> = match read(&self.options().0) {
            Ok(imported) => file::problems(&imported).map(ToString::to_string).collect(),
            Err(failure) => vec![describe(&failure)],
        };
        if let Some(path) = output {
            let text: String = lines.iter().flat_map(|it| [it, "\n"]).collect();
            std::fs::write(path, text)
                .map_err(|error| (1, format!("failed to write {}: {error}", path.display())))?;
        }
        match lines.is_empty() {
            true => Ok(()),
            false => Err((self.exit_unless_missing(EXIT_TEST_FAILED), lines.join("\n"))),
        }
    }
}

fn read(options: &SavedOptions) -> Result<ImportResult, Failure> {
    let imported = file::read(options, &hostname(), None)?;
    file::check(&imported)?;
    Ok(imported)
}

fn is_empty(imported: &ImportResult) -> bool {
    imported.pair.instances.is_empty() && imported.pair.servers.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_the_options_of_keepalived() {
        for line in [
            "-P -C -B --all -l -D -S 3 -G -X -V -I -R -n -d -a -x -m -e -M -g",
            "-u 027 -A tcp:localhost:705 -M/var/core.%p -t/tmp/log -c /c -b /b -r /r -p /p",
            "--umask=0x1f --all-config --snmp-agent-socket=/s --core-dump-pattern --core-dump",
            "--dont-f --log-con --use-f=/f --log-det --release --log-file=/l --flush-log-file",
        ] {
            let words = ["keepalived"].into_iter().chain(line.split(' '));
            let parsed = KeepalivedArgs::try_parse_from(words.map(mark_optional_value));
            parsed.unwrap_or_else(|error| panic!("{line}: {error}"));
        }
        assert_eq!(parse_umask("027"), Ok(0o27));
    }
}
