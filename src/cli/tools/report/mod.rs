//! `crm_report`: collects everything needed to diagnose a problem in one archive.
//! Inputs: the time range, extra log files, and patterns of names whose values are masked.
//! Outputs: `DEST.tar.bz2` (or a directory) with a directory per node, readable only by its owner,
//! with secrets masked.
//! Side effects: reads the node's data directory, logs and `/proc`; runs the built-in tools,
//! `journalctl`, and `ssh` for nodes that the cluster cannot reach.

mod collect;
mod mask;
mod merge;
mod peers;
mod period;

use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use crate::{
    clock,
    failure::Failure,
    rpc::{Paths, ReportPartSpec},
    terms::CrmExit,
    tools::{
        options::{OptionParser, help, version},
        tool::Tool,
    },
};

use self::{collect::CollectedFiles, mask::ReportMasker, period::Period};

const OPTIONS: &[(char, &str, bool)] = &[
    ('h', "help", false),
    ('?', "usage", false),
    ('v', "version", false),
    ('\0', "features", false),
    ('V', "verbose", false),
    ('f', "from", true),
    ('t', "to", true),
    ('n', "nodes", true),
    ('S', "single-node", false),
    ('M', "no-search", false),
    ('l', "logfile", true),
    ('p', "mask", true),
    ('L', "pattern", true),
    ('d', "as-directory", false),
    ('\0', "dest", true),
    ('\0', "stdout", false),
    ('\0', "sos-mode", false),
    ('u', "user", true),
    ('e', "rsh", true),
    // Options that do not apply to Systole.
    ('c', "cluster", true),
    ('C', "corosync", false),
    ('D', "max-depth", true),
    ('T', "cts", true),
    ('\0', "cts-log", true),
];

/// The parsed command line.
#[derive(Debug, Default)]
struct ReportArgs {
    from: Option<String>,
    to: Option<String>,
    nodes: Vec<String>,
    single: bool,
    search: bool,
    logs: Vec<PathBuf>,
    masks: Vec<String>,
    patterns: Vec<String>,
    directory: bool,
    dest: Option<String>,
    stdout: bool,
    user: Option<String>,
    rsh: Option<String>,
}

/// Runs `crm_report`.
pub fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let mut parser = OptionParser::new(OPTIONS, args);
    let mut options = ReportArgs {
        search: true,
        ..ReportArgs::default()
    };
    while let Some((name, value)) = parser.next()? {
        match name {
            "help" | "usage" => {
                let what = "collect diagnostic data in DEST.tar.bz2";
                return help(tool, "crm_report", what, OPTIONS);
            }
            "version" | "features" => return version(tool),
            "from" => options.from = Some(value),
            "to" => options.to = Some(value),
            "nodes" => options
                .nodes
                .extend(value.split_whitespace().map(str::to_owned)),
            "single-node" | "sos-mode" => options.single = true,
            "no-search" => options.search = false,
            "logfile" => options.logs.push(value.into()),
            "mask" => options.masks.push(value),
            "pattern" => options.patterns.push(value),
            "as-directory" => options.directory = true,
            "dest" => options.dest = Some(value),
            "stdout" => options.stdout = true,
            "user" => options.user = Some(value),
            "rsh" => options.rsh = Some(value),
            "cts" | "cts-log" => {
                return Err(Failure::usage(format!(
                    "--{name}: CTS tests are not supported"
                )));
            }
            _ => {}
        }
    }
    match (parser.free.as_slice(), &options.dest) {
        ([], _) => {}
        ([dest], None) => options.dest = Some(dest.clone()),
        (words, _) => {
            let text = format!("unexpected arguments: {}", words.join(" "));
            return Err(
                Failure::usage(text).with_hint("specify only one DEST, and quote the times")
            );
        }
    }
    report(tool, &options)
}

fn report(tool: &mut Tool, options: &ReportArgs) -> Result<(), Failure> {
    let now_s = clock::wall_s();
    let Some(from) = &options.from else {
        return Err(Failure::usage("no start time specified")
            .with_hint("use --from \"YYYY-M-D H:M:S\" with a time before the problem began"));
    };
    let period = Period {
        from_s: period::parse_local_time(from, now_s)?,
        to_s: match &options.to {
            Some(to) => period::parse_local_time(to, now_s)?,
            None => now_s,
        },
    };
    let masks = ReportMasker::new(&options.masks)?;
    let paths = Paths::from_env();
    let named = !options.nodes.is_empty() || options.single;
    if !paths.config().exists() && !named && tool.access.live() {
        // Clients match on this text.
        return Err(Failure::new(
            CrmExit::ERROR,
            "ERROR: Cannot determine nodes; specify --nodes or --single-node",
        )
        .with_hint(format!(
            "{} does not exist, so this host is not a cluster node",
            paths.config().display()
        )));
    }
    let (target, top) = destination(options, now_s)?;
    let collected = collect_all_nodes(tool, options, &period, &masks, &paths)?;
    let failed = |error: std::io::Error| {
        let text = format!("failed to write {}: {error}", target.display());
        Failure::new(Failure::from(error).exit, text)
    };
    if options.stdout {
        let mut bytes = Vec::new();
        write_archive(&mut bytes, &top, &collected, now_s).map_err(failed)?;
        return Ok(tool.out.write_all(&bytes)?);
    }
    match options.directory {
        true => write_directory(&target, &collected),
        false => create_private_file(&target).and_then(|mut file| {
            write_archive(&mut file, &top, &collected, now_s)?;
            file.sync_all()
        }),
    }
    .map_err(failed)?;
    tool.line(&format!(
        "Collected results are available in {}",
        target.display()
    ))
}

/// Returns the output path and the name of the report's top directory.
fn destination(options: &ReportArgs, now_s: i64) -> Result<(PathBuf, String), Failure> {
    let dest = options.dest.clone().unwrap_or_else(|| {
        let now = crate::terms::DateTime::from_epoch(now_s).to_string();
        format!("pcmk-{}", now.replace([' ', ':'], "-"))
    });
    let dest = dest.trim_end_matches('/');
    let target = match options.directory {
        true => PathBuf::from(dest),
        false => PathBuf::from(format!("{}.tar.bz2", dest.trim_end_matches(".tar.bz2"))),
    };
    if target.exists() && !options.stdout {
        let text = format!("{} already exists", target.display());
        return Err(Failure::new(CrmExit::CANNOT_CREATE, text).with_hint("specify another DEST"));
    }
    let top = Path::new(dest).file_name().unwrap_or_default();
    let top = top.to_string_lossy();
    Ok((target, top.trim_end_matches(".tar.bz2").to_owned()))
}

/// Collects the local part while the other nodes collect theirs, then merges them.
fn collect_all_nodes(
    tool: &mut Tool,
    options: &ReportArgs,
    period: &Period,
    masks: &ReportMasker,
    paths: &Paths,
) -> Result<CollectedFiles, Failure> {
    let local_node = collect::own_name(tool, paths);
    let text = |path: &PathBuf| path.display().to_string();
    let part_spec = ReportPartSpec {
        from_s: period.from_s,
        to_s: period.to_s,
        search: options.search,
        logs: options.logs.iter().map(text).collect(),
        masks: options.masks.clone(),
        patterns: options.patterns.clone(),
    };
    let others = peers::start_collection(tool, options, &part_spec, &local_node, paths);
    let includes_local =
        options.single || options.nodes.is_empty() || options.nodes.contains(&local_node);
    let collected = match includes_local || others.is_empty() {
        true => Some(collect::collect_local(
            &local_node,
            options,
            period,
            masks,
            paths,
        )?),
        false => None,
    };
    let parts = peers::fetch(tool, options, &part_spec, &others)?;
    let names = others.into_iter().map(|other| other.name);
    let parts: Vec<_> = names.zip(parts).collect();
    for (name, why) in parts
        .iter()
        .filter_map(|(name, part)| Some((name, part.as_ref().err()?)))
    {
        tool.error(&format!(
            "{name} is missing from the report: {why}; run `crm_report --single-node` on it"
        ));
    }
    Ok(match (collected, parts.as_slice()) {
        (Some(collected), []) => collected,
        (collected, parts) => merge::merge_parts(collected, parts, &local_node, period),
    })
}

fn write_directory(target: &Path, collected: &CollectedFiles) -> std::io::Result<()> {
    let mut dirs = std::fs::DirBuilder::new();
    dirs.recursive(true).mode(0o700);
    for (name, content) in &collected.files {
        let path = target.join(name);
        dirs.create(path.parent().unwrap_or(target))?;
        create_private_file(&path)?.write_all(content)?;
    }
    Ok(())
}

fn write_archive(
    to: &mut impl Write,
    top: &str,
    collected: &CollectedFiles,
    now_s: i64,
) -> std::io::Result<()> {
    let packed = bzip2::write::BzEncoder::new(to, bzip2::Compression::default());
    let mut archive = tar::Builder::new(packed);
    for (name, content) in &collected.files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(u64::try_from(now_s).unwrap_or(0));
        header.set_cksum();
        archive.append_data(&mut header, format!("{top}/{name}"), content.as_slice())?;
    }
    archive.into_inner()?.finish().map(|_| ())
}

/// Creates a new file that only its owner can read.
fn create_private_file(path: &Path) -> std::io::Result<std::fs::File> {
    std::fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
}
