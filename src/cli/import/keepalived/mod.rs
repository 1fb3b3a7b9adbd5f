//! Imports `keepalived.conf`, where priorities decide which host holds which addresses. The files
//! of all hosts together form one configuration.
//! Inputs: files, each for one node, or with `@host` lines for several.
//! Outputs: crm shell statements in an `ImportBuilder`, and a note for every line.
//! Side effects: none; pure.
//!
//! ```text
//! text -> tree (lines, blocks, @host, $NAME, include) -> model per host
//!      -> merge matching instances -> statements
//! ```

mod merge;
mod model;
mod read;
mod script_security;
mod scripts;
mod write;

use std::collections::{BTreeMap, BTreeSet};

use super::draft::ImportBuilder;
use super::note::{BlockSyntaxError, REPEATED_COMMAND_NOTE, SourceLocation};
use super::reload::PreviousImport;
use super::{ImportContext, Source};
use crate::blocks;

pub(crate) use script_security::PathPermissions;

/// Imports all keepalived files.
pub(super) fn read(
    sources: &[&Source],
    context: &ImportContext<'_>,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    if sources.is_empty() {
        return Ok(());
    }
    let mut hosts = Vec::new();
    let mut assigned: Vec<(String, &str)> = Vec::new();
    // `condition_ids`: the ids in the files' `@ID` lines. `used_ids`: the ids that select a node.
    let (mut condition_ids, mut used_ids) = (BTreeMap::new(), BTreeSet::new());
    for source in sources {
        for host in hosts_for_source(source, context)? {
            if let Some((_, other)) = assigned.iter().find(|(known, _)| *known == host.name) {
                let text = format!("both {other} and this file apply to node {}", host.name);
                return Err(
                    BlockSyntaxError::new(&source.file, host.line, text).with_hint(format!(
                        "specify the node of each file: crm import NODE1={other} NODE2={}",
                        source.file
                    )),
                );
            }
            let mut tree = blocks::read(
                &source.file,
                &source.text,
                Some(&host.config_id),
                context.include,
                context.environment,
            )?;
            let at = SourceLocation::new(&source.file, host.line);
            let mut text = format!("the priorities apply to node {}", host.name);
            if host.what == HOST_CONDITIONS {
                text += &format!(
                    "; if that is a keepalived -i id and not a node name, import NODE:{}=FILE",
                    host.name
                );
            }
            builder.note_converted(&at, host.what, text);
            for (id, line) in &tree.hosts {
                let at = SourceLocation::new(&source.file, *line);
                condition_ids.entry(id.clone()).or_insert(at);
            }
            // keepalived also matches `@ID` against the host name up to the first dot.
            used_ids.extend(host.config_id.split('.').next().map(str::to_owned));
            used_ids.insert(host.config_id);
            for (at, pattern) in &tree.missing {
                if context.pair.is_some() {
                    // An empty directory of fragments is usual.
                    if !pattern.contains('*') {
                        builder.note_mistake(
                            at,
                            format!("include {pattern}"),
                            "the file is missing",
                        );
                    }
                    continue;
                }
                let text = "no matching file was found, so its content is missing: copy the included \
                     directory too, and import again";
                builder.note_no_equivalent(at, format!("include {pattern}"), text);
            }
            for (at, dir) in &tree.folders {
                let new = format!("{dir}: the files referenced there must exist on every node");
                builder.note_converted(at, "${_PWD}", new);
            }

            remove_repeated_commands(&mut tree.items, builder);
            let user = script_security::apply(&mut tree.items, context, builder);
            if let Some(user) = &user {
                let new =
                    format!("params user={user}, as in keepalived; every node needs this user");
                builder.note_converted(&at, "scripts without a user", new);
            }
            let mut read = read::read(&tree.items, &host.name, context, user, builder)?;
            read.is_local = host.name == context.local_host;
            hosts.push(read);
            assigned.push((host.name, &source.file));
        }
    }
    note_unused_conditions(&condition_ids, &used_ids, context, builder);
    scripts::inspect(&mut hosts, context, builder);
    let paths = assigned.iter().map(|(_, file)| file);
    let mut files: Vec<&str> = paths.filter_map(|it| it.rsplit('/').next()).collect();
    files.sort_unstable();
    files.dedup();
    if let Some(existing) = context.existing {
        let names = hosts.iter().map(|host| host.name.clone()).collect();
        builder.previous = PreviousImport::find(existing, names, &files);
    }
    let recorded = context.existing.map(|_| files.as_slice());
    builder.with_marks(recorded, |builder| write::write(&hosts, context, builder))
}

/// Keeps the first of two commands for one event, as keepalived does. Of other lines the last counts.
fn remove_repeated_commands(items: &mut Vec<blocks::Item>, builder: &mut ImportBuilder) {
    let mut first_lines = BTreeMap::new();
    items.retain_mut(|item| {
        item.block
            .iter_mut()
            .for_each(|it| remove_repeated_commands(it, builder));
        let Some(keyword) = blocks::COMMAND_KEYWORDS.into_iter().find(|it| item.is(it)) else {
            return true;
        };
        let Some(first) = first_lines.get(keyword) else {
            first_lines.insert(keyword, item.at.line);
            return true;
        };
        let why = format!("{REPEATED_COMMAND_NOTE}, on line {first}; call both from one script");
        builder.note_mistake(&item.at, item.text(), why);
        false
    });
}

/// Reports the `@ID` lines that apply to none of the imported nodes.
fn note_unused_conditions(
    condition_ids: &BTreeMap<String, SourceLocation>,
    used_ids: &BTreeSet<String>,
    context: &ImportContext<'_>,
    builder: &mut ImportBuilder,
) {
    let is_any_used = condition_ids.keys().any(|id| used_ids.contains(id));
    for (id, at) in condition_ids
        .iter()
        .filter(|(id, _)| !used_ids.contains(*id))
    {
        let what = format!("lines with @{id}");
        if context.pair.is_none() {
            let text = format!(
                "no imported node has this name or id, so these lines are left out; to assign \
                 them to a node, import NODE:{id}=FILE"
            );
            builder.note_no_equivalent(at, what, text);
        } else if is_any_used || condition_ids.len() == 1 {
            builder.note_not_needed(at, what, "they apply to the other host");
        } else {
            let text = format!(
                "none of the file's @ lines names this host; if keepalived runs with -i {id} here, \
                 use --config-id {id}"
            );
            builder.note_warning(at, what, text);
        }
    }
}

/// A node that a file applies to, and how that was determined.
struct SourceHost {
    name: String,
    /// The word that selects the node's `@` lines, as given to `keepalived -i`.
    config_id: String,
    line: u32,
    what: &'static str,
}

/// The value of `SourceHost::what` for a node whose name was taken from `@` lines.
const HOST_CONDITIONS: &str = "lines with @";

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
    context: &ImportContext<'_>,
) -> Result<Vec<SourceHost>, BlockSyntaxError> {
    let host = |name: &str, line, what| SourceHost {
        name: name.to_owned(),
        config_id: name.to_owned(),
        line,
        what,
    };
    if let Some(node) = &source.node {
        let (name, id) = node.split_once(':').unwrap_or((node, node));
        if name.is_empty() || id.is_empty() {
            let text = format!("{node}: the node name or the id is missing");
            return Err(
                BlockSyntaxError::new(&source.file, 1, text).with_hint("write NODE:ID=FILE")
            );
        }
        return Ok(vec![SourceHost {
            config_id: id.to_owned(),
            ..host(name, 1, "node given on the command line")
        }]);
    }
    let tree = blocks::read(
        &source.file,
        &source.text,
        None,
        context.include,
        context.environment,
    )?;
    if !tree.hosts.is_empty() {
        let named = tree.hosts.iter();
        return Ok(named
            .map(|(name, line)| host(name, *line, HOST_CONDITIONS))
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
        None => vec![host(
            context.local_host,
            1,
            "no node specified; using this host",
        )],
    })
}

#[cfg(test)]
mod tests;
