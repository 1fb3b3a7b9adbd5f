//! Collects the local files of a report. Items that cannot be collected are listed in the report
//! and do not affect the others.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use regex::Regex;

use crate::{
    failure::Failure,
    ops::{agents::agent_search_paths, node::local_node},
    process::{self, ProcessExit, ProcessSpec, secrets::Secret},
    rpc::{NodeConfig, Paths},
    scheduler_inputs,
    tools::tool::Tool,
    xml::{self, Element, Limits, write},
};

use super::{ReportArgs, mask::ReportMasker, period::Period};

/// Timeout for each command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum output size of each command, in bytes.
const MAX_OUTPUT_BYTES: usize = 64 << 20;

/// Report file names and the built-in tool commands that produce them.
const TOOLS: &[(&str, &[&str])] = &[
    ("cib.xml", &["cibadmin", "--query", "--local"]),
    (
        "crm_mon.txt",
        &[
            "crm_mon",
            "-1",
            "-nrfoR",
            "--show-node-attributes",
            "--tickets",
        ],
    ),
    ("crm_mon.xml", &["crm_mon", "--output-as=xml"]),
    ("crm_verify.txt", &["crm_verify", "--live-check", "-V"]),
    (
        "scores.txt",
        &["crm_simulate", "--live-check", "--show-scores"],
    ),
    ("quorum.txt", &["corosync-quorumtool", "-s"]),
    ("links.txt", &["corosync-cfgtool", "-n"]),
    ("status.txt", &["crm", "status"]),
    ("cluster.txt", &["crm", "cluster", "status"]),
    ("changes.txt", &["crm", "cluster", "log"]),
    ("features.txt", &["pacemakerd", "--features"]),
];

/// System information files.
const SYSTEM_FILES: &[&str] = &[
    "/etc/os-release",
    "/proc/version",
    "/proc/uptime",
    "/proc/loadavg",
    "/proc/meminfo",
    "/proc/mounts",
];

/// The collected files, named relative to the report root.
#[derive(Debug)]
pub(super) struct CollectedFiles {
    pub(super) files: Vec<(String, Vec<u8>)>,
}

/// Returns the local node's name, even if the daemon is down.
pub(super) fn own_name(tool: &mut Tool, paths: &Paths) -> String {
    if let Ok(name) = local_node(&mut *tool.access) {
        return name;
    }
    match NodeConfig::load(paths) {
        Ok(config) => config.name.to_string(),
        Err(_) => rustix::system::uname()
            .nodename()
            .to_string_lossy()
            .into_owned(),
    }
}

/// Collects the local node's files.
pub(super) fn collect_local(
    node: &str,
    options: &ReportArgs,
    period: &Period,
    masks: &ReportMasker,
    paths: &Paths,
) -> Result<CollectedFiles, Failure> {
    let mut report = ReportBuilder {
        node: node.to_owned(),
        masks: masks.clone(),
        period,
        files: Vec::new(),
        missing: Vec::new(),
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    // This path works even after the binary was replaced by an upgrade.
    let program = Path::new("/proc/self/exe");
    let mut outputs = Vec::new();
    for (file, words) in TOOLS {
        match runtime.block_on(command_output(program, words)) {
            Ok(text) => outputs.push((file, text)),
            Err(why) => report.missing.push(format!("{file}: {why}")),
        }
    }
    let inputs = report.scheduler_inputs_in_period(&paths.data);
    let cib = outputs.iter().find(|(file, _)| **file == "cib.xml");
    report.learn_secrets(cib.map(|(_, text)| text.as_str()), &inputs);
    for (file, text) in &outputs {
        report.add_text(file, text);
    }
    for path in SYSTEM_FILES {
        let name = format!("machine/{}", path.rsplit('/').next().unwrap_or(path));
        report.add_file(&name, Path::new(path));
    }
    for name in ["node.toml", "corosync.conf"] {
        report.add_file(name, &paths.data.join(name));
    }
    report.add_scheduler_inputs(&inputs);
    let logs = report.add_logs(options, &runtime);
    report.add_analysis(options, &logs)?;
    report.add_summary();
    let files = report.files;
    Ok(CollectedFiles { files })
}

/// Runs a program under the name in `words[0]` and returns its standard output, plus standard error
/// if it failed.
async fn command_output(program: &Path, words: &[&str]) -> Result<String, String> {
    let args = words.iter().skip(1);
    let mut spec = args.fold(ProcessSpec::new(program), |spec, word| spec.arg(*word));
    // Set `argv[0]`, because the multi-call binary selects the tool by `argv[0]`, not by its file
    // name.
    spec.called = words.first().map(Into::into);
    for name in ["SYSTOLE_DIR", "CIB_file", "TZ"] {
        if let Some(value) = std::env::var_os(name) {
            spec = spec.env(name, value);
        }
    }
    spec = spec
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
        .timeout(COMMAND_TIMEOUT);
    spec.output_limit = MAX_OUTPUT_BYTES;
    let output = process::run(spec, std::future::pending()).await;
    let (out, err) = (output.stdout.text(), output.stderr.text());
    match output.how {
        ProcessExit::Exited(0) => Ok(out),
        ProcessExit::Exited(code) if !out.is_empty() => {
            Ok(format!("{out}\n{err}(exited with status {code})\n"))
        }
        ProcessExit::Exited(code) => Err(format!("exited with status {code}: {}", err.trim())),
        ProcessExit::CannotExec(_, why) => Err(why),
        other => Err(format!("{other:?}")),
    }
}

struct ReportBuilder<'r> {
    node: String,
    masks: ReportMasker,
    period: &'r Period,
    files: Vec<(String, Vec<u8>)>,
    missing: Vec<String>,
}

fn read_scheduler_input(path: &Path) -> std::io::Result<Element> {
    let text = scheduler_inputs::unpack(&std::fs::read(path)?)?;
    xml::parse(&text, &Limits::STORED).map_err(std::io::Error::other)
}

impl ReportBuilder<'_> {
    /// Collects the secrets of the secret store, the current CIB and the scheduler inputs.
    fn learn_secrets(&mut self, cib: Option<&str>, inputs: &[PathBuf]) {
        let store = agent_search_paths().secrets;
        let names = |dir: &Path| {
            let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
            Vec::from_iter(entries.filter_map(|it| it.file_name().into_string().ok()))
        };
        for resource in names(&store) {
            for name in names(&store.join(&resource)) {
                if let Some(secret) = Secret::read(&store, &resource, &name) {
                    self.masks.add_stashed(&resource, &name, &secret.value);
                }
            }
        }
        let current = cib.and_then(|text| xml::parse(text, &Limits::STORED).ok());
        let earlier = inputs.iter().filter_map(|it| read_scheduler_input(it).ok());
        for cib in current.into_iter().chain(earlier) {
            self.masks.learn(&cib);
        }
    }

    fn add_text(&mut self, name: &str, text: &str) {
        let text = match xml::parse(text, &Limits::STORED) {
            Ok(mut root) if name.ends_with(".xml") => {
                self.masks.mask_element(&mut root);
                write::pretty(&root)
            }
            _ => self.masks.mask_text(text),
        };
        self.add_bytes(name, text.into_bytes());
    }

    fn add_bytes(&mut self, name: &str, content: Vec<u8>) {
        self.files.push((format!("{}/{name}", self.node), content));
    }

    fn add_file(&mut self, name: &str, path: &Path) {
        match std::fs::read(path) {
            Ok(bytes) => self.add_text(name, &String::from_utf8_lossy(&bytes)),
            Err(error) => self.missing.push(format!("{}: {error}", path.display())),
        }
    }

    /// Returns the files of the scheduler inputs in the time range, newest first.
    fn scheduler_inputs_in_period(&mut self, data: &Path) -> Vec<PathBuf> {
        let names = scheduler_inputs::list(data).unwrap_or_else(|error| {
            let folder = scheduler_inputs::folder(data);
            self.missing.push(format!("{}: {error}", folder.display()));
            Vec::new()
        });
        let dated = names.into_iter().filter_map(|name| {
            let path = scheduler_inputs::file(data, name);
            let modified = std::fs::metadata(&path).and_then(|it| it.modified()).ok()?;
            let at_s = i64::try_from(modified.duration_since(UNIX_EPOCH).ok()?.as_secs()).ok()?;
            let is_in_period = (self.period.from_s..=self.period.to_s).contains(&at_s);
            is_in_period.then_some((modified, path))
        });
        let dated: BTreeSet<_> = dated.collect();
        dated.into_iter().rev().map(|(_, path)| path).collect()
    }

    fn add_scheduler_inputs(&mut self, inputs: &[PathBuf]) {
        for path in inputs.iter().rev() {
            let name = path.file_name().unwrap_or_default().display();
            match self.masked_scheduler_input(path) {
                Ok(bytes) => self.add_bytes(&format!("pengine/{name}"), bytes),
                Err(error) => self.missing.push(format!("{}: {error}", path.display())),
            }
        }
    }

    /// Each input starts with a comment from the DC that marks it as unsanitized. That comment is
    /// removed if any value in the input is masked.
    fn masked_scheduler_input(&self, path: &Path) -> std::io::Result<Vec<u8>> {
        let original = read_scheduler_input(path)?;
        let mut root = original.clone();
        self.masks.mask_element(&mut root);
        if root == original {
            return std::fs::read(path);
        }
        let mut out = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::default());
        out.write_all(write::pretty(&root).as_bytes())?;
        out.finish()
    }

    /// Adds the daemon's journal and the requested log files.
    fn add_logs(
        &mut self,
        options: &ReportArgs,
        runtime: &tokio::runtime::Runtime,
    ) -> Vec<(String, String)> {
        let mut logs = Vec::new();
        if options.search {
            let since = format!("--since=@{}", self.period.from_s);
            let until = format!("--until=@{}", self.period.to_s);
            let words = [
                "journalctl",
                "--no-pager",
                "--output=short-iso",
                &since,
                &until,
                "_COMM=systole",
            ];
            match runtime.block_on(command_output(Path::new("/usr/bin/journalctl"), &words)) {
                Ok(text) => logs.push(("journal.log".to_owned(), text)),
                Err(why) => self.missing.push(format!("the journal: {why}")),
            }
        }
        for path in &options.logs {
            let name = log_name(path);
            match std::fs::read(path) {
                Ok(bytes) => {
                    let text = self.period.filter_log(&String::from_utf8_lossy(&bytes));
                    logs.push((format!("logs/{name}"), text));
                }
                Err(error) => self.missing.push(format!("{}: {error}", path.display())),
            }
        }
        for (name, text) in &logs {
            self.add_text(name, text);
        }
        logs
    }

    /// Extracts the log lines that indicate errors.
    fn add_analysis(
        &mut self,
        options: &ReportArgs,
        logs: &[(String, String)],
    ) -> Result<(), Failure> {
        let mut words = vec!["CRIT".to_owned(), "ERROR".to_owned()];
        words.extend(options.patterns.iter().cloned());
        let pattern =
            Regex::new(&words.join("|")).map_err(|error| Failure::usage(format!("-L: {error}")))?;
        let mut text = String::new();
        for (name, log) in logs {
            for line in log.lines().filter(|line| pattern.is_match(line)) {
                text.push_str(&format!("{name}: {line}\n"));
            }
        }
        let text = self.masks.mask_text(&text);
        self.files
            .push(("analysis.txt".to_owned(), text.into_bytes()));
        Ok(())
    }

    fn add_summary(&mut self) {
        let mut text = format!(
            "Report of {} by systole {}\n{}",
            self.node,
            env!("CARGO_PKG_VERSION"),
            self.period.text(),
        );
        text.push_str("\nPasswords and similar values are masked.\n");
        if !self.missing.is_empty() {
            text.push_str("\nNot collected:\n");
            for missing in &self.missing {
                text.push_str(&format!("  {missing}\n"));
            }
        }
        self.files
            .push(("report.summary".to_owned(), text.into_bytes()));
    }
}

/// Derives a file name from a log's full path, so that logs with the same name do not collide.
fn log_name(path: &Path) -> String {
    let text = path.display().to_string();
    text.trim_start_matches('/').replace('/', "_")
}
