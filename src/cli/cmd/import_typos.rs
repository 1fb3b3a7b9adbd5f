//! Refuses a repeated import of keepalived files whose typo would take running addresses down.

use std::collections::{BTreeMap, BTreeSet};

use systole_protocol::readiness::{FaultKind, ReadinessRequest};

use crate::failure::Failure;
use crate::import::ImportResult;
use crate::ops::readiness;
use crate::shell::Shell;
use crate::terms::CrmExit;
use crate::xml::{Element, write};

fn imported_address_resources(cib: &Element) -> impl Iterator<Item = &Element> {
    let is_imported = |it: &Element| it.get("name") == Some("imported-from");
    let all = cib
        .descendants()
        .filter(|it| matches!(it.get("type"), Some("IPaddr2" | "Addresses")));
    all.filter(move |it| it.descendants().any(is_imported))
}

fn addresses(cib: &Element) -> BTreeSet<&str> {
    let pairs = imported_address_resources(cib).flat_map(Element::descendants);
    let lists = pairs
        .filter(|it| matches!(it.get("name"), Some("ip" | "addresses")))
        .filter_map(|it| it.get("value"));
    lists
        .flat_map(|it| it.split(','))
        .filter_map(|it| it.trim().split(['/', ' ']).next())
        .collect()
}

/// Checks the session's pending configuration.
pub(super) fn check(shell: &mut Shell, imported: &ImportResult) -> Result<(), Failure> {
    let session = shell.session()?;
    let (old, new) = (session.base.root().clone(), session.changed());
    let configuration = write::compact(session.document.configuration());
    if !shell.access.live() || addresses(&old).is_empty() {
        return Ok(());
    }
    let refuse = |why| {
        Err(
            Failure::new(CrmExit::UNSAFE, format!("nothing was changed: {why}"))
                .with_hint("correct the file, or use `crm --force import`"),
        )
    };
    // Keywords have neither character.
    let is_address = |line: &str| {
        line.split(' ')
            .next()
            .is_some_and(|it| it.contains(['.', ':']))
    };
    if let Some(lost) = (&addresses(&old) - &addresses(&new)).first()
        && let Some(typo) = imported
            .notes
            .iter()
            .find(|it| it.verdict.is_mistake() && is_address(&it.what))
    {
        return refuse(format!(
            "{lost} would be removed, and {} is no address: {}",
            typo.at, typo.what
        ));
    }
    let request = ReadinessRequest::Validate {
        configuration,
        contacts_devices: false,
        device: None,
    };
    let ids = BTreeSet::from_iter(imported_address_resources(&new).filter_map(Element::id));
    let mut first_nodes = BTreeMap::new();
    // A fault of one node may be that node's own.
    for (node, faults) in readiness::request(&mut *shell.access, request) {
        for it in faults
            .into_iter()
            .flatten()
            .filter(|it| it.kind != FaultKind::Harmless && ids.contains(&*it.subject))
        {
            if let Some(other) = first_nodes
                .insert(it.subject.clone(), node.clone())
                .filter(|it| *it != node)
            {
                return refuse(format!(
                    "{} could start on neither {other} nor {node}: {}",
                    it.subject, it.cause
                ));
            }
        }
    }
    Ok(())
}
