//! The `op-digest` of a history entry, on which executors and the coordinator must agree.

use crate::terms::OpKey;
use crate::xml;

/// Computes the digest of those parameters that define an operation. // rules/cluster §4
pub(crate) fn of<'a>(op: &OpKey, params: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    xml::digest::operation(params.filter(|(name, _)| match *name {
        "CRM_meta_timeout" => op.interval_ms > 0,
        "id" | "crm_feature_set" | "op-digest" | "on_node" | "on_node_uuid"
        | "pcmk_external_ip" => false,
        other => !other.starts_with("CRM_meta_"),
    }))
}
