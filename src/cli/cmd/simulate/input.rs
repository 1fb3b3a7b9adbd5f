//! Reads the input CIB, decompresses it and upgrades it to the latest schema.
//! (rules/simulation §1.3)

use std::path::Path;

use thiserror::Error;

use super::args::Source;
use crate::access::open_cluster;
use crate::cib::{self, Cib, Violation, config::chains};
use crate::decode;
use crate::scheduler_inputs;
use crate::terms::CrmExit;
use crate::xml::{self, Element, Limits};

/// Errors from loading the input CIB.
#[derive(Debug, Error)]
pub(super) enum Error {
    #[error("Bad input value provided ({name}: {error})")]
    Unreadable { name: String, error: std::io::Error },
    #[error("Bad input value provided ({name}, {error})")]
    NotXml { name: String, error: xml::ReadError },
    #[error("Bad input value provided ({name} holds `{tag}` and not `cib`)")]
    NotACib { name: String, tag: String },
    #[error("{name} is not a valid CIB: {}", format_violations(.violations))]
    Invalid {
        name: String,
        violations: Vec<Violation>,
    },
    #[error("{name} cannot be scheduled: {chain}")]
    ChainTooLong {
        name: String,
        chain: chains::OverlongChain,
    },
    #[error("failed to query the running cluster ({0}); use -x to read a CIB from a file")]
    NoCluster(crate::failure::Failure),
}

impl Error {
    pub(super) fn exit_code(&self) -> CrmExit {
        match self {
            Error::Unreadable { .. } => CrmExit::NO_INPUT,
            Error::NotXml { .. } | Error::NotACib { .. } => CrmExit::DATA,
            Error::Invalid { .. } | Error::ChainTooLong { .. } => CrmExit::CONFIG,
            Error::NoCluster(_) => CrmExit::DISCONNECTED,
        }
    }
}

/// Lists the first few violations and counts the rest.
fn format_violations(violations: &[Violation]) -> String {
    const FEW: usize = 5;
    let few = violations.iter().take(FEW).map(ToString::to_string);
    let mut text = few.collect::<Vec<_>>().join("; ");
    if violations.len() > FEW {
        text.push_str(&format!("; and {} more", violations.len() - FEW));
    }
    text
}

/// The loaded input.
pub(super) struct LoadedCib {
    pub(super) cib: Element,
    /// Warnings for standard error.
    pub(super) notes: Vec<String>,
    /// Whether private parameters may have been removed from the CIB.
    pub(super) sanitized: bool,
}

/// Loads the input CIB.
pub(super) fn read(source: &Source) -> Result<LoadedCib, Error> {
    let (name, bytes) = match source {
        Source::File(path) => (path.display().to_string(), read_file(path)),
        Source::InMemory(cib) => {
            let text = xml::write::pretty(cib);
            ("the configuration".to_owned(), Ok(text.into_bytes()))
        }
        Source::Pipe => (
            "standard input".to_owned(),
            decode::read_stdin(Limits::STORED.bytes),
        ),
        Source::Live => {
            let cib = open_cluster(None).deciding().map_err(Error::NoCluster)?;
            check_chains("the configuration", cib.root())?;
            return Ok(LoadedCib {
                cib: cib.into_root(),
                notes: Vec::new(),
                sanitized: false,
            });
        }
    };
    let bytes = bytes.map_err(|error| Error::Unreadable {
        name: name.clone(),
        error,
    })?;
    parse(&name, &bytes)
}

fn check_chains(name: &str, cib: &Element) -> Result<(), Error> {
    chains::check(cib).map_err(|chain| Error::ChainTooLong {
        name: name.to_owned(),
        chain,
    })
}

fn read_file(path: &Path) -> std::io::Result<Vec<u8>> {
    let bytes = decode::read_file(path, Limits::STORED.bytes)?;
    if path.extension().is_some_and(|end| end == "bz2") {
        return scheduler_inputs::unpack(&bytes);
    }
    Ok(bytes)
}

pub(super) fn parse(name: &str, bytes: &[u8]) -> Result<LoadedCib, Error> {
    // A local file may exceed the size limit for network messages.
    let mut cib = xml::parse(bytes, &Limits::STORED).map_err(|error| Error::NotXml {
        name: name.to_owned(),
        error,
    })?;
    if !cib.is("cib") {
        return Err(Error::NotACib {
            name: name.to_owned(),
            tag: cib.tag().to_owned(),
        });
    }
    cib.child_or_new("configuration");
    cib.child_or_new("status");
    if let Some(name) = cib::upgrade::schema_of(&cib).map(str::to_owned) {
        cib.set("validate-with", &name);
    }
    // rules/simulation §1.3: an invalid CIB is not scheduled.
    let mut notes = Vec::new();
    let violations = cib::schema::check(&Cib::new(cib.clone()));
    if !violations.is_empty() {
        let Some(schema) = cib::schema::next_valid_schema(&cib) else {
            return Err(Error::Invalid {
                name: name.to_owned(),
                violations,
            });
        };
        let named = cib.get("validate-with").unwrap_or_default();
        notes.push(format!(
            "{name} is not valid for the schema {named} that it declares; using {schema} instead"
        ));
        cib.set("validate-with", &schema);
    }
    if cib.get("validate-with") == Some("none") {
        notes.push(
            "Schema validation of configuration is disabled (support for validate-with set to \
             \"none\" is deprecated and will be removed in a future release)"
                .to_owned(),
        );
    }
    // rules/input §3.1: older CIBs are upgraded to the latest schema in memory. If that fails, the
    // CIB is used as is.
    if let Ok(newest) = cib::upgrade::latest(&cib) {
        cib = newest;
    }
    check_chains(name, &cib)?;
    Ok(LoadedCib {
        cib,
        notes,
        // Inputs saved by the DC keep their private parameters, so that the DC's decision can be
        // reproduced. Any other input may have had them removed.
        sanitized: scheduler_inputs::transition_of(bytes).is_none(),
    })
}
