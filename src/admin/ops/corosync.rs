//! Detects resources that require Corosync, namely the distributed lock manager and its users.
//! Systole does not provide Corosync.

use crate::xml::Element;

/// The suggested alternative.
pub const ALTERNATIVE_HINT: &str = "mount the disk on one node and export it to the others (cib-examples/nfs-drbd.crm), or keep \
     this cluster on Pacemaker";

/// Returns why the resource can never start, or `None` if it does not need Corosync.
pub fn why_requires_corosync(primitive: &Element) -> Option<&'static str> {
    let part = |name: &str| primitive.get(name).unwrap_or_default();
    let ocf = part("class") == "ocf";
    match part("type") {
        "controld" | "o2cb" | "clvm" if ocf => {}
        "dlm" | "dlm_controld" | "clvmd" | "corosync" if !ocf && part("class") != "stonith" => {}
        "Filesystem" if ocf && is_gfs2(primitive) => {}
        _ => return None,
    }
    Some(
        "it needs Corosync, which is not available: the distributed lock manager (dlm), GFS2, \
         OCFS2 and clustered LVM are unsupported",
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
