//! Detects resources that require Corosync, which Systole does not provide: the distributed lock
//! manager and its users.

use crate::xml::Element;

/// The suggested alternative.
pub(crate) const INSTEAD: &str = "let one machine have the disk and export it to the others (cib-examples/nfs-drbd.crm), or leave this cluster to \
     Pacemaker";

/// Returns why the resource can never start, or `None` if it does not need Corosync.
pub(crate) fn needed(primitive: &Element) -> Option<&'static str> {
    let part = |name: &str| primitive.get(name).unwrap_or_default();
    let ocf = part("class") == "ocf";
    match part("type") {
        "controld" | "o2cb" | "clvm" if ocf => {}
        "dlm" | "dlm_controld" | "clvmd" | "corosync" if !ocf && part("class") != "stonith" => {}
        "Filesystem" if ocf && is_gfs2(primitive) => {}
        _ => return None,
    }
    Some(
        "it needs Corosync, and there is none here: no distributed lock manager (dlm), and so no GFS2, no OCFS2 and no clustered \
         LVM",
    )
}

/// Whether this is a clustered GFS2 mount. A single-node mount needs no distributed locks.
fn is_gfs2(primitive: &Element) -> bool {
    let sets = primitive.children_named("instance_attributes");
    let pairs = sets.flat_map(Element::children);
    let mut found = false;
    for pair in pairs {
        let value = pair.get("value").unwrap_or_default();
        match pair.get("name") {
            Some("fstype") => found |= value == "gfs2",
            Some("options") if value.contains("lock_nolock") => return false,
            _ => {}
        }
    }
    found
}
