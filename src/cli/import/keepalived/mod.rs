//! Imports `keepalived.conf`, where priorities decide which host holds which addresses. The files
//! of all hosts together form one configuration.
//! Inputs: files, each for one node, or with `@host` lines for several.
//! Outputs: crm shell statements in a `ImportBuilder`, and a note for every line.
//! Side effects: none; pure.
//!
//! ```text
//! text -> tree (lines, blocks, @host, $NAME, include) -> model per host -> merge matching instances -> statements
//! ```

mod merge;
mod model;
mod read;
mod write;

use super::draft::ImportBuilder;
use super::note::{BlockSyntaxError, SourceLocation};
use super::{ImportContext, Source};
use crate::blocks;

/// Imports all keepalived files.
pub(super) fn read(
    sources: &[&Source],
    around: &ImportContext<'_>,
    draft: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    if sources.is_empty() {
        return Ok(());
    }
    let mut hosts = Vec::new();
    let mut spoken: Vec<(String, &str)> = Vec::new();
    for source in sources {
        for host in hosts_for_source(source, around)? {
            if let Some((_, other)) = spoken.iter().find(|(known, _)| *known == host.name) {
                let text = format!("both {other} and this file apply to node {}", host.name);
                return Err(
                    BlockSyntaxError::new(&source.file, host.line, text).cure(format!(
                        "specify the node of each file: crm import NODE1={other} NODE2={}",
                        source.file
                    )),
                );
            }
            let tree = blocks::read(&source.file, &source.text, Some(&host.name), around.include)?;
            let at = SourceLocation::new(&source.file, host.line);
            draft.note_converted(
                &at,
                host.what,
                format!("the priorities apply to node {}", host.name),
            );
            for (at, pattern) in &tree.missing {
                let text = "no matching file was found, so its content is missing: copy the included \
                     directory too, and import again";
                draft.note_no_equivalent(at, format!("include {pattern}"), text);
            }
            for at in &tree.guessed {
                draft.note_guessed_encoding(at);
            }
            for (at, folder) in &tree.folders {
                let new = format!("{folder}: the files referenced there must exist on every node");
                draft.note_converted(at, "${_PWD}", new);
            }
            let mut read = read::read(&tree.items, &host.name, around.is_mixed, draft)?;
            read.is_here = host.name == around.here;
            hosts.push(read);
            spoken.push((host.name, &source.file));
        }
    }
    write::write(&hosts, around.alerts, draft)
}

/// A node that a file applies to, and how that was determined.
struct SourceHost {
    name: String,
    line: u32,
    what: &'static str,
}

/// Router ids from sample configurations, which are not host names.
const SAMPLE_ROUTER_IDS: &[&str] = &[
    "LVS_DEVEL",
    "LVS_MAIN",
    "LVS_MASTER",
    "LVS_BACKUP",
    "router",
];

fn hosts_for_source(
    source: &Source,
    around: &ImportContext<'_>,
) -> Result<Vec<SourceHost>, BlockSyntaxError> {
    let host = |name: &str, line, what| SourceHost {
        name: name.to_owned(),
        line,
        what,
    };
    if let Some(node) = &source.node {
        return Ok(vec![host(node, 1, "node given on the command line")]);
    }
    let tree = blocks::read(&source.file, &source.text, None, around.include)?;
    if !tree.hosts.is_empty() {
        let named = tree.hosts.iter();
        return Ok(named
            .map(|(name, line)| host(name, *line, "lines with @"))
            .collect());
    }
    let globals = tree.items.iter().filter(|item| item.is("global_defs"));
    let id = globals
        .flat_map(|globals| globals.block.iter().flatten())
        .find(|item| item.is("router_id"));
    let named = id.and_then(|item| Some((item.words.get(1)?, item.at.line)));
    let usable = |name: &str| crate::language::is_id(name) && !SAMPLE_ROUTER_IDS.contains(&name);
    Ok(match named.filter(|(name, _)| usable(name)) {
        Some((name, line)) => vec![host(name, line, "router_id")],
        None => vec![host(around.here, 1, "no node specified; using this host")],
    })
}

#[cfg(test)]
mod tests;
