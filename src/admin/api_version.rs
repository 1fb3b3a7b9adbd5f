//! Selects the XML API version of the tools' output. Clients may validate the output against the
//! installed schema, and pcs rejects a whole document for one unknown attribute. So if the newest
//! installed schema is old, the output omits attributes that were added in later versions.
//!
//! The installed schemas matter only when a tool is called by its Pacemaker name, which is how
//! clients such as pcs call it. `systole TOOL` prints the current format, unless
//! PCMK_schema_directory selects a schema.
//!
//! Only file names are examined: each `api-result-MAJOR.MINOR.rng` stands for a version that local
//! clients understand.

use std::path::{Path, PathBuf};

use crate::xml::Element;

/// An API version: major and minor.
type ApiVersion = (u32, u32);

/// The API version of Pacemaker 2.1.5. `NEWER_ATTRIBUTES` lists the attributes of our output that
/// the schema of this version rejects.
///
/// Known limitation: a client whose schema is newer than this version but older than ours gets our
/// current format.
const LEGACY_API_VERSION: ApiVersion = (2, 25);

const NEWER_ATTRIBUTES: &[(&str, &str)] = &[
    ("bundle", "maintenance"),
    ("clone", "maintenance"),
    ("cluster_options", "fencing-enabled"),
    ("cluster_options", "fencing-timeout-ms"),
    ("group", "maintenance"),
    ("last_update", "origin"),
    ("resource", "maintenance"),
    ("resource", "removed"),
    ("resource_history", "removed"),
    ("stack", "pacemakerd-state"),
];

/// Adapts a tool's XML result to the API version that local clients understand.
#[must_use]
pub fn adapt_to_local_clients(document: Element) -> Element {
    let configured = std::env::var_os("PCMK_schema_directory").filter(|dir| !dir.is_empty());
    let program = std::env::args_os().next().unwrap_or_default();
    let Some(dir) = schema_dir(configured.map(PathBuf::from), Path::new(&program)) else {
        return document;
    };
    adapt_to_version(newest_schema_version(&dir.join("api")), document)
}

/// Whether the caller expects the behaviour of current Pacemaker tools rather than that of
/// Pacemaker 2.1.
///
/// The newest installed API schema decides. If no schema is installed, a caller that uses a
/// Pacemaker tool name is assumed to expect 2.1, unless it sets `PCMK_schema_directory`.
pub fn expects_current_tools() -> bool {
    let configured = std::env::var_os("PCMK_schema_directory").filter(|dir| !dir.is_empty());
    let is_configured = configured.is_some();
    let program = std::env::args_os().next().unwrap_or_default();
    schema_dir(configured.map(PathBuf::from), Path::new(&program)).is_none_or(|dir| {
        newest_schema_version(&dir.join("api"))
            .map_or(is_configured, |version| version > LEGACY_API_VERSION)
    })
}

/// Returns the schema directory set in the environment. If none is set and the tool was called by
/// its Pacemaker name, returns the default directory.
fn schema_dir(configured: Option<PathBuf>, program: &Path) -> Option<PathBuf> {
    let by_own_name = program.file_name().is_some_and(|name| name == "systole");
    let default_dir = || PathBuf::from(super::schemas::DEFAULT_DIR);
    configured.or_else(|| (!by_own_name).then(default_dir))
}

/// Returns the newest API version that has a schema; `None` if there is no schema.
fn newest_schema_version(dir: &Path) -> Option<ApiVersion> {
    let entries = std::fs::read_dir(dir).ok()?;
    let names = entries.flatten().map(|entry| entry.file_name());
    names.filter_map(|name| parse_version(name.to_str()?)).max()
}

fn parse_version(name: &str) -> Option<ApiVersion> {
    let version = name.strip_prefix("api-result-")?.strip_suffix(".rng")?;
    let (major, minor) = version.split_once('.')?;
    Some((major.parse().ok()?, minor.parse().ok()?))
}

fn adapt_to_version(newest: Option<ApiVersion>, mut document: Element) -> Element {
    let Some(version) = newest.filter(|version| *version <= LEGACY_API_VERSION) else {
        return document;
    };
    document.set("api-version", &format!("{}.{}", version.0, version.1));
    strip_newer_attributes(&mut document);
    document
}

fn strip_newer_attributes(element: &mut Element) {
    for (tag, name) in NEWER_ATTRIBUTES {
        if element.is(tag) {
            element.unset(name);
        }
    }
    element.children_mut().for_each(strip_newer_attributes);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_result() -> Element {
        let rsc = Element::new("resource")
            .with("id", "r")
            .with("removed", "false");
        Element::new("pacemaker-result")
            .with("api-version", "2.42")
            .with_child(Element::new("resources").with_child(rsc))
    }

    #[test]
    fn old_schema_omits_later_attributes() {
        let old = adapt_to_version(Some((2, 25)), sample_result());
        assert_eq!(old.get("api-version"), Some("2.25"));
        let rsc = old.find_id("r").expect("it exists");
        assert!(!rsc.has("removed"));
        for new in [Some((2, 26)), None] {
            assert_eq!(adapt_to_version(new, sample_result()), sample_result());
        }
    }

    #[test]
    fn systole_name_selects_current_format() {
        let of = |configured: Option<&str>, program: &str| {
            schema_dir(configured.map(PathBuf::from), Path::new(program))
        };
        let default_dir = Some(PathBuf::from(crate::schemas::DEFAULT_DIR));
        assert_eq!(of(None, "/usr/sbin/crm_mon"), default_dir);
        assert_eq!(of(None, "crm"), default_dir);
        assert_eq!(of(None, "target/release/systole"), None);
        assert_eq!(of(Some("/x"), "systole"), Some("/x".into()));
        assert_eq!(of(Some("/x"), "crm_mon"), Some("/x".into()));
    }

    #[test]
    fn picks_newest_schema() {
        let dir = tempfile::tempdir().expect("directory is accessible");
        assert_eq!(newest_schema_version(&dir.path().join("none")), None);
        for name in [
            "api-result-2.9.rng",
            "api-result-2.25.rng",
            "api-result.rng",
            "x-3.0.rng",
        ] {
            std::fs::write(dir.path().join(name), "").expect("a file");
        }
        assert_eq!(newest_schema_version(dir.path()), Some((2, 25)));
    }
}
