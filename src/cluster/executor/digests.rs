//! Digests of an operation's parameters. The policy engine uses them to detect changes and to
//! decide whether a reload is enough. // rules/cluster §13.3

use crate::terms::Verb;

use super::types::{Digests, Metadata, OperationCommand};

/// Parameters that count as private if the agent's metadata does not mark any parameter as private.
const DEFAULT_PRIVATE_PARAMS: [&str; 3] = ["password", "passwd", "user"];

/// Computes a command's digests. The restart and secure digests depend on the metadata.
pub(super) fn digests(command: &OperationCommand, metadata: Option<&Metadata>) -> Digests {
    let all = digest(command, |_| true);
    let Some(metadata) = metadata.filter(|_| needs_extra_digests(command)) else {
        return Digests {
            all,
            restart: None,
            secure: None,
        };
    };
    Digests {
        all,
        restart: restart_digest(command, metadata),
        secure: secure_digest(command, metadata),
    }
}

/// Whether the operation is recorded with more digests than `op-digest`.
pub(super) fn needs_extra_digests(command: &OperationCommand) -> bool {
    let uses_metadata = match command.op.task {
        Verb::Start
        | Verb::Monitor
        | Verb::Promote
        | Verb::Demote
        | Verb::Reload
        | Verb::ReloadAgent
        | Verb::MigrateTo
        | Verb::MigrateFrom
        | Verb::Notify => true,
        Verb::Stop | Verb::MetaData | Verb::Cancel | Verb::Delete | Verb::Other(_) => false,
    };
    uses_metadata && !command.recurring() && has_params(&command.agent.class)
}

fn has_params(class: &str) -> bool {
    matches!(class, "ocf" | "stonith")
}

fn restart_digest(command: &OperationCommand, metadata: &Metadata) -> Option<(String, String)> {
    let supports = |action: &str| metadata.actions.iter().any(|name| name == action);
    let needs_restart: Vec<&str> = if supports("reload-agent") {
        metadata
            .parameters
            .iter()
            .filter(|p| !p.reloadable)
            .map(|p| p.name.as_str())
            .collect()
    } else if supports("reload") {
        metadata
            .parameters
            .iter()
            .filter(|p| p.unique)
            .map(|p| p.name.as_str())
            .collect()
    } else {
        return None;
    };
    let digest = digest(command, |name| needs_restart.contains(&name));
    Some((format_name_list(&needs_restart), digest))
}

fn secure_digest(command: &OperationCommand, metadata: &Metadata) -> Option<(String, String)> {
    let marked = metadata.parameters.iter().any(|p| p.private);
    let secret = |name: &str, private: bool| {
        if marked {
            private
        } else {
            DEFAULT_PRIVATE_PARAMS.contains(&name)
        }
    };
    let names: Vec<&str> = metadata
        .parameters
        .iter()
        .filter(|p| secret(&p.name, p.private))
        .map(|p| p.name.as_str())
        .collect();
    if names.is_empty() {
        return None;
    }
    let digest = digest(command, |name| !names.contains(&name));
    Some((format_name_list(&names), digest))
}

/// Formats names as ` a b `, with a space at each end, or as an empty string if there are none.
fn format_name_list(names: &[&str]) -> String {
    if names.is_empty() {
        String::new()
    } else {
        format!(" {} ", names.join(" "))
    }
}

/// Computes the digest of the digestible parameters that `keep` selects. // rules/cluster §4
fn digest(command: &OperationCommand, keep: impl Fn(&str) -> bool) -> String {
    let params = command.params.iter();
    let params = params.map(|(name, value)| (name.as_str(), value.as_str()));
    let kept = params.filter(|(name, _)| *name == "CRM_meta_timeout" || keep(name));
    crate::op_digest::of(&command.op, kept)
}
