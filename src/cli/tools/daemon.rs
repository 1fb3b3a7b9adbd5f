//! Stubs for Pacemaker's daemons, which clients run to get metadata and versions. Systole is a
//! single binary, so a stub that is started as a server only prints which command to run instead.

use crate::{
    cib::config::options::ClusterOption,
    failure::Failure,
    show::daemon,
    terms::FEATURE_SET,
    tools::{
        options::{OptionParser, help, version},
        tool::Tool,
    },
    xml::write,
};

const OPTIONS: &[(char, &str, bool)] = &[
    ('?', "help", false),
    ('h', "help", false),
    ('$', "version", false),
    ('V', "verbose", false),
    ('F', "features", false),
];

/// `pacemaker-attrd`.
pub fn attrd(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let what = "manages node attributes";
    run(tool, args, "pacemaker-attrd", what, Vec::new())
}

/// `pacemaker-execd`.
pub fn execd(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    run(tool, args, "pacemaker-execd", "runs agents", Vec::new())
}

/// `pacemaker-based`.
pub fn based(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    run_with_options(tool, args, "pacemaker-based")
}

/// `pacemaker-controld`.
pub fn controld(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    run_with_options(tool, args, "pacemaker-controld")
}

/// `pacemaker-fenced`.
pub fn fenced(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    run_with_options(tool, args, "pacemaker-fenced")
}

/// `pacemaker-schedulerd`.
pub fn schedulerd(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    run_with_options(tool, args, "pacemaker-schedulerd")
}

fn run_with_options(tool: &mut Tool, args: &[String], name: &str) -> Result<(), Failure> {
    let (what, options) = daemon::options(name).unwrap_or_default();
    run(tool, args, name, what, options)
}

fn run(
    tool: &mut Tool,
    args: &[String],
    name: &str,
    what: &str,
    cluster_options: Vec<&'static ClusterOption>,
) -> Result<(), Failure> {
    let mut parser = OptionParser::new(OPTIONS, args);
    while let Some((option, _)) = parser.next()? {
        match option {
            "help" => return help(tool, name, what, OPTIONS),
            "version" => return version(tool),
            "features" => return print_features(tool),
            _ => {}
        }
    }
    match parser.free.first().map(String::as_str) {
        Some("metadata") => {
            let element = daemon::metadata(name, what, cluster_options);
            tool.line("<?xml version=\"1.0\"?>")?;
            tool.line(write::pretty(&element).trim_end())
        }
        // Clients parse the third word as the version.
        Some("version") => tool.line(&format!(
            "CRM Version: 3.0.2 (Systole {})",
            env!("CARGO_PKG_VERSION")
        )),
        _ => Err(
            Failure::usage(format!("{name} is not a separate daemon in Systole")).with_hint(
                "run `systole daemon`; only `metadata` and `version` are supported here",
            ),
        ),
    }
}

/// `pacemakerd`.
pub fn pacemakerd(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    run(
        tool,
        args,
        "pacemakerd",
        "shows version and features",
        Vec::new(),
    )
}

/// Prints the build's features, using the keywords that clients look for.
fn print_features(tool: &mut Tool) -> Result<(), Failure> {
    version(tool)?;
    tool.line(&format!(
        " Supporting v{FEATURE_SET}: agent-manpages monotonic remote systemd"
    ))
}
