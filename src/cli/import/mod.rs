//! Imports the configuration of other software, with a note on how each line was converted.
//! Inputs: the text of CIBs, crm shell files, `corosync.conf` and `keepalived.conf`.
//! Outputs: `ImportResult`: configuration objects, per-line notes and manual steps.
//! Side effects: none; pure. The caller supplies included files.

mod cib;
mod corosync;
mod crm;
mod draft;
mod handover;
mod keepalived;
mod kind;
mod note;
mod options;
mod plugins;
mod quotes;
mod reload;

pub(crate) use corosync::cluster::CorosyncCluster;
pub(crate) use draft::ImportResult;
pub(crate) use keepalived::PathPermissions;
pub(crate) use kind::ImportFormat;
pub(crate) use note::{BlockSyntaxError, Note};

use crate::blocks::Include;
use crate::language::Document;
use crate::terms::encoding::{UNDECODABLE, line_at};
use draft::ImportBuilder;

/// An input file.
#[derive(Debug, Clone)]
pub(crate) struct Source {
    /// The file name shown in notes.
    pub(crate) file: String,
    /// The file content.
    pub(crate) text: String,
    /// Whether undecodable bytes were replaced.
    pub(crate) is_lossy: bool,
    /// The file type; detected from the content if not given.
    pub(crate) kind: Option<ImportFormat>,
    /// The node that the file applies to, for per-node files.
    pub(crate) node: Option<String>,
}

/// Settings for an import that configures one host of a pair (`systole pair`).
#[derive(Debug, Clone, Copy)]
pub(crate) struct PairSettings<'a> {
    /// The path of the file.
    pub(crate) file: &'a str,
    /// Whether `systemctl stop keepalived` stops the pair process.
    pub(crate) has_unit_name: bool,
    /// Whether a backup probes for the addresses before it takes them.
    pub(crate) probes: bool,
}

type FindUser<'a> = dyn Fn(&str, Option<&str>) -> Option<(u32, u32)> + 'a;

/// Context supplied by the caller.
pub(crate) struct ImportContext<'a> {
    /// The local host name, used for files that name no node.
    pub(crate) local_host: &'a str,
    /// Directory of the built-in alert agents.
    pub(crate) alerts: &'a str,
    /// Whether other hosts still run keepalived, so that VRRP is required.
    pub(crate) is_mixed: bool,
    /// Set if the result is for one host of a pair, which also uses VRRP.
    pub(crate) pair: Option<PairSettings<'a>>,
    /// Resolves an include pattern to files.
    pub(crate) include: Include<'a>,
    /// Returns the value of an environment variable.
    pub(crate) environment: crate::blocks::Environment<'a>,
    /// Returns the first bytes of a program file on this host, or `None` if the program is not
    /// installed.
    pub(crate) read_program: &'a dyn Fn(&str) -> Option<String>,
    /// Returns the IDs of a user, and of a group or else the user's own, if they exist on this host.
    pub(crate) find_user: &'a FindUser<'a>,
    /// Returns the permissions of a program on this host, and of all directories that lead to it.
    pub(crate) path_permissions: &'a dyn Fn(&str) -> Vec<PathPermissions>,
    /// The configuration that the result will be applied to, if any.
    pub(crate) existing: Option<&'a Document>,
    /// Whether the cluster already has a third voter, such as a witness.
    pub(crate) has_third_vote: bool,
    /// Whether all nodes have the agents `Addresses` and `Director`.
    pub(crate) may_combine: bool,
}

/// Imports all files into one configuration.
pub(crate) fn import(
    sources: &[Source],
    context: &ImportContext<'_>,
) -> Result<ImportResult, BlockSyntaxError> {
    let files = sources.iter().map(|source| source.file.clone());
    let mut builder = ImportBuilder::new(files);
    builder.is_pair = context.pair.is_some();
    let mut read: Vec<(ImportFormat, Source)> = Vec::new();
    for source in sources {
        let mut source = source.clone();
        source.text = crate::decode::convert_cr_line_ends(&source.text);
        let kind = source.kind.or_else(|| ImportFormat::detect(&source.text));
        let Some(kind) = kind else {
            return Err(
                BlockSyntaxError::new(&source.file, 1, "cannot detect the file type")
                    .with_hint("specify it with --kind cib, crm, corosync or keepalived"),
            );
        };
        // The parsers of the other formats make this check themselves.
        if source.is_lossy
            && matches!(kind, ImportFormat::Cib | ImportFormat::Crm)
            && let Some(at) = crate::decode::find_undecodable(&source.text)
        {
            let line = u32::try_from(line_at(&source.text, at)).unwrap_or(u32::MAX);
            let error = BlockSyntaxError::new(&source.file, line, UNDECODABLE);
            return Err(error.with_hint("save it as UTF-8"));
        }
        if kind != ImportFormat::Cib {
            quotes::straighten_quotes(&mut source, &mut builder);
        }
        read.push((kind, source));
    }
    let all = |wanted: ImportFormat| {
        let read = read.iter().filter(move |(kind, _)| *kind == wanted);
        read.map(|(_, source)| source)
    };
    for source in all(ImportFormat::Cib) {
        cib::read(source, &mut builder)?;
    }
    for source in all(ImportFormat::Crm) {
        crm::read(source, &mut builder)?;
    }
    // Read corosync.conf after the CIBs and crm files, which map its node ids to names.
    for source in all(ImportFormat::Corosync) {
        corosync::read(source, &mut builder)?;
    }
    // Each keepalived file applies to one node; together they form one configuration.
    let keepalived: Vec<&Source> = all(ImportFormat::Keepalived).collect();
    if let (true, true, Some(source)) = (context.is_mixed, keepalived.is_empty(), sources.first()) {
        let text = "--mixed is for hosts that still run keepalived, but none of these files is a \
             keepalived configuration";
        return Err(BlockSyntaxError::new(&source.file, 1, text)
            .with_hint("omit --mixed, or specify the keepalived.conf of each host"));
    }
    keepalived::read(&keepalived, context, &mut builder)?;
    Ok(builder.finish())
}

#[cfg(test)]
mod tests;
