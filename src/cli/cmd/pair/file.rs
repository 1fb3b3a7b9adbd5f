//! Reads the keepalived.conf of one host of a pair.

use systole_host::pair_control::{SavedOptions, has_keepalived_unit};

use crate::cmd::import::{alerts_directory, hostname, import_failure, local_context, read_source};
use crate::failure::Failure;
use crate::import::{self, ImportContext, ImportFormat, ImportResult, Note, PairSettings};
use crate::language::Document;
use crate::terms::CrmExit;

pub(super) const DEFAULT_FILE: &str = "/etc/keepalived/keepalived.conf";

pub(super) fn read(
    options: &SavedOptions,
    node: &str,
    existing: Option<&Document>,
) -> Result<ImportResult, Failure> {
    let mut source = read_source(&options.file, Some(ImportFormat::Keepalived))?;
    source.node = Some(format!(
        "{node}:{}",
        options.config_id.clone().unwrap_or_else(hostname)
    ));
    let alerts = alerts_directory();
    let has_unit_name =
        has_keepalived_unit() || !std::path::Path::new("/run/systemd/system").is_dir();
    let context = ImportContext {
        pair: Some(PairSettings {
            file: &options.file,
            probes: !options.no_probe,
            has_unit_name,
        }),
        existing,
        ..local_context(node, &alerts)
    };
    import::import(&[source], &context).map_err(import_failure)
}

/// Checks the values, and names the line of a wrong one's block.
pub(super) fn check(imported: &ImportResult) -> Result<(), Failure> {
    imported.pair.check().map_err(|(id, why)| {
        let at = imported
            .location(id)
            .map(|it| format!("{it}: "))
            .unwrap_or_default();
        Failure::new(CrmExit::CONFIG, format!("{at}{id}: {why}"))
    })
}

pub(super) fn no_instance(options: &SavedOptions) -> Failure {
    Failure::new(
        CrmExit::DATA,
        format!("{} defines no vrrp_instance for this host", options.file),
    )
    .with_hint("check the file name and --config-id; without VRRP, use `crm import`")
}

/// Returns the lines that are mistaken, or will not work as they do with keepalived.
pub(super) fn problems(imported: &ImportResult) -> impl Iterator<Item = &Note> {
    imported.notes.iter().filter(|it| it.verdict.is_problem())
}

/// Identifies a problem, wherever its line moves. The line itself may hold a password.
pub(super) fn key(note: &Note) -> String {
    crate::xml::digest::bytes(note.what.as_bytes())
}
