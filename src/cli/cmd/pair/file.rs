//! Reads the keepalived.conf of one host of a pair.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use systole_host::pair::log;
use systole_host::pair_control::{SavedOptions, has_keepalived_unit};

use crate::cmd::import::{alerts_directory, hostname, import_failure, local_context, read_source};
use crate::failure::Failure;
use crate::import::{self, ImportContext, ImportFormat, ImportResult, Note, PairSettings};
use crate::language::Document;
use crate::terms::CrmExit;

const MAX_REPAIRS: usize = 20;
pub(super) const DEFAULT_FILE: &str = "/etc/keepalived/keepalived.conf";

pub(super) fn read(
    options: &SavedOptions,
    node: &str,
    existing: Option<&Document>,
) -> Result<ImportResult, Failure> {
    read_with(options, node, existing, |_, _| false)
}

/// Reads as much as possible, because a process that starts has no configuration to keep.
pub(super) fn read_leniently(options: &SavedOptions) -> Result<ImportResult, Failure> {
    let mut imported = read_repairing(options, log)?;
    while let Err((id, why)) = imported.pair.check() {
        log(&format!("{id} is left out: {why}"));
        let id = id.to_owned();
        imported.pair.instances.retain(|_, it| it.id != id);
        imported.pair.servers.remove(&id);
    }
    Ok(imported)
}

/// Skips the lines with syntax errors, which go to `report`.
fn read_repairing(options: &SavedOptions, report: fn(&str)) -> Result<ImportResult, Failure> {
    let mut repairs = 0..MAX_REPAIRS;
    read_with(options, &hostname(), None, |text, error| {
        report(&error.to_string());
        let mut lines: Vec<&str> = text.lines().collect();
        match lines.get_mut((error.at.line as usize).saturating_sub(1)) {
            _ if error.message.starts_with("the block")
                && error.message.ends_with("never closed") =>
            {
                lines.push("}")
            }
            // An instance must not lose its authentication. These lines leave it out.
            Some(line) if line.contains("auth_hmac") => *line = "auth_hmac",
            Some(line) if is_authentication(line) => *line = "auth_type unreadable",
            Some(line) => *line = "",
            None => return false,
        }
        *text = lines.join("\n") + "\n";
        repairs.next().is_some()
    })
}

fn is_authentication(line: &str) -> bool {
    line.split_whitespace()
        .any(|it| ["authentication", "auth_type", "auth_pass"].contains(&it))
}

/// `repair` may change the text of the file with an error, and returns whether to try again.
fn read_with(
    options: &SavedOptions,
    node: &str,
    existing: Option<&Document>,
    mut repair: impl FnMut(&mut String, &import::BlockSyntaxError) -> bool,
) -> Result<ImportResult, Failure> {
    let mut source = read_source(&options.file, Some(ImportFormat::Keepalived))?;
    source.node = Some(format!(
        "{node}:{}",
        options.config_id.clone().unwrap_or_else(hostname)
    ));
    let alerts = alerts_directory();
    let has_unit_name = has_keepalived_unit() || !Path::new("/run/systemd/system").is_dir();
    let (local, texts) = (local_context(node, &alerts), RefCell::new(BTreeMap::new()));
    let include = |from: &str, pattern: &str| {
        let mut files = (local.include)(from, pattern)?;
        for it in &mut files {
            it.text = texts
                .borrow_mut()
                .entry(it.file.clone())
                .or_insert_with(|| it.text.clone())
                .clone();
        }
        Ok(files)
    };
    let context = ImportContext {
        include: &include,
        pair: Some(PairSettings {
            file: &options.file,
            probes: !options.no_probe,
            has_unit_name,
        }),
        existing,
        ..local
    };
    loop {
        match import::import(std::slice::from_ref(&source), &context) {
            Err(error)
                if repair(
                    texts
                        .borrow_mut()
                        .get_mut(&error.at.file)
                        .unwrap_or(&mut source.text),
                    &error,
                ) => {}
            result => {
                return result
                    .map(ImportResult::with_missing_interfaces)
                    .map_err(import_failure);
            }
        }
    }
}

/// Returns keepalived's PID file for a file with `instance` or a network namespace. It must be
/// found even if an edit has broken the file, so that a reload can say what is wrong.
pub(super) fn own_pid_file(options: &SavedOptions, namespace: Option<&str>) -> Option<PathBuf> {
    let config = read_repairing(options, |_| {}).ok()?.pair;
    let namespace = namespace.or(config.namespace.as_deref());
    let name = match &config.name {
        Some(name) => format!("keepalived_{}.pid", name.replace('/', "_")),
        None => namespace.map(|_| "keepalived.pid".to_owned())?,
    };
    Some(
        Path::new("/run/keepalived")
            .join(namespace.unwrap_or_default().replace('/', "_"))
            .join(name),
    )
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instance_never_runs_without_its_authentication() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let options = SavedOptions {
            file: file.path().display().to_string(),
            ..SavedOptions::default()
        };
        let instance = |name, lines| {
            format!(
                "vrrp_instance {name} {{\ninterface lo\nvirtual_router_id {name}\n{lines}\n}}\n"
            )
        };
        for lines in [
            "auth_hmac {\nkey 1 secret\n}",
            "version 3\nauth_hmac secret",
            "version 3\nauth_hmac \"secret",
            "strict_mode\nauthentication {\nauth_hmac secret\n}",
            "version 3\nauthentication {\nauth_type HMAC\nauth_pass secret\n}",
            "authentication {\nauth_pass \"secret\n}",
            "authentication {\nauth_pass \"secret\nauth_type PASS\n}",
            "authentication",
        ] {
            std::fs::write(&file, instance(1, lines) + &instance(2, "")).unwrap();
            let imported = read_leniently(&options).unwrap();
            assert_eq!(
                Vec::from_iter(imported.pair.instances.keys()),
                ["2"],
                "{lines}"
            );
            assert!(
                problems(&imported).all(|it| !it.to_string().contains("secret")),
                "{lines}"
            );
            assert!(
                read(&options, "n", None).and_then(|it| check(&it)).is_err(),
                "{lines}"
            );
        }
    }
}
