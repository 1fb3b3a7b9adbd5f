//! `crm_verify`: checks a configuration against the schema and the policy engine. It runs the same
//! checks as `crm configure verify`, but skips the agent checks, because the agents may not be
//! installed locally.

use std::path::PathBuf;

use crate::{
    access,
    analysis::validate,
    cib::{config::chains, upgrade},
    decode,
    failure::Failure,
    terms::CrmExit,
    tools::{
        option_scope::warn_about_arguments,
        options::{OptionParser, help, version},
        tool::Tool,
    },
    xml::{self, Element, Limits, write},
};

const OPTIONS: &[(char, &str, bool)] = &[
    ('?', "help", false),
    ('\0', "help-all", false),
    ('$', "version", false),
    ('V', "verbose", false),
    ('q', "quiet", false),
    ('L', "live-check", false),
    ('x', "xml-file", true),
    ('X', "xml-text", true),
    ('p', "xml-pipe", false),
    ('S', "save-xml", true),
    ('\0', "output-as", true),
    ('\0', "output-to", true),
];

/// Where the configuration comes from.
enum Source {
    Live,
    File(PathBuf),
    Text(String),
    Pipe,
}

/// Runs `crm_verify`.
pub fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let mut parser = OptionParser::new(OPTIONS, args);
    let (mut source, mut save) = (None, None);
    let (mut verbose, mut quiet) = (false, false);
    while let Some((name, value)) = parser.next()? {
        match name {
            "help" | "help-all" => {
                return help(tool, "crm_verify", "check a configuration", OPTIONS);
            }
            "version" => return version(tool),
            "verbose" => verbose = true,
            "quiet" => quiet = true,
            "live-check" => source = Some(Source::Live),
            "xml-file" => source = Some(Source::File(value.into())),
            "xml-text" => source = Some(Source::Text(value)),
            "xml-pipe" => source = Some(Source::Pipe),
            "save-xml" => save = Some(PathBuf::from(value)),
            "output-as" => tool.set_output_format(&value)?,
            "output-to" => tool.redirect_output(&value)?,
            _ => {}
        }
    }
    warn_about_arguments(tool, &parser);
    let Some(source) = source else {
        return Err(Failure::usage("no configuration source specified")
            .with_hint("use --live-check, --xml-file, --xml-text or --xml-pipe"));
    };
    let live = matches!(source, Source::Live) && tool.access.live();
    let mut root = read(tool, source)?;
    let has_status = root.child("status").is_some();
    // Treat missing sections as empty, as the daemon does.
    root.child_or_new("configuration");
    root.child_or_new("status");
    if let Some(path) = &save {
        access::store_atomically(path, &write::pretty(&root))?;
    }
    // Upgrade first, as the cluster would.
    let root = upgrade::prepare_for_validation(&root);
    chains::check(&root).map_err(|chain| Failure::new(CrmExit::CONFIG, chain.to_string()))?;
    let found = validate::validate_offline(&root, !live, has_status);
    if verbose && !quiet {
        // The cluster accepts unparsable values, so they are only warnings.
        for finding in validate::unparsable_values(&root, None, !live) {
            tool.error(&format!("warning: {}", finding.text));
        }
    }
    if found.is_empty() {
        return Ok(());
    }
    if tool.is_xml() || (verbose && !quiet) {
        for (error, text) in &found {
            let level = if *error { "error" } else { "warning" };
            tool.error(&format!("{level}: {text}"));
        }
        if found.iter().any(|(error, _)| *error) {
            tool.error("error: CIB did not pass schema validation");
        }
    }
    if !quiet {
        tool.error("Configuration invalid");
        if !(verbose || tool.is_xml()) {
            // pcs matches this line and replaces it with a hint about its own option.
            tool.error("-V may provide more details");
        }
    }
    Err(Failure::new(CrmExit::CONFIG, ""))
}

fn read(tool: &mut Tool, source: Source) -> Result<Element, Failure> {
    let (name, bytes) = match source {
        Source::Live => return Ok(tool.access.deciding()?.into_root()),
        Source::Text(text) => ("the text".to_owned(), text.into_bytes()),
        Source::File(path) => {
            let name = path.display().to_string();
            let bytes = decode::read_file(&path, Limits::STORED.bytes).map_err(|error| {
                let text = format!("failed to read {name}: {error}");
                Failure::new(CrmExit::NO_INPUT, text)
            })?;
            (name, bytes)
        }
        Source::Pipe => {
            let bytes = decode::read_stdin(Limits::STORED.bytes)?;
            ("standard input".to_owned(), bytes)
        }
    };
    let root = xml::parse(&bytes, &Limits::STORED)
        .map_err(|error| Failure::new(CrmExit::DATA, format!("{name}: {error}")))?;
    if !root.is("cib") {
        let text = format!("{name} contains a <{}> instead of a <cib>", root.tag());
        return Err(Failure::new(CrmExit::DATA, text));
    }
    Ok(root)
}
