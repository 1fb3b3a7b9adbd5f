//! Meta-attributes of a resource, merged from its own sets, its ancestors' sets, the defaults and
//! its parent's table.

use super::Facts;
use super::nvset;
use super::rules::RuleInput;
use super::spec::ResourceSpec;
use crate::policy::index::RscIdx;
use crate::policy::nvtable::NvTable;

/// Builds the meta-attribute table of a resource that is about to be created. // rules/input §11.1
pub(super) fn build_meta_table(
    facts: &Facts,
    spec: &ResourceSpec,
    parent: Option<RscIdx>,
    instance: Option<u32>,
) -> NvTable {
    let mut table = spec.attributes.clone();
    if let Some(number) = instance {
        table.set("clone", number.to_string());
    }
    let context = &facts.context;
    let input = RuleInput {
        agent: Some(&spec.agent),
        ..RuleInput::at(context.now)
    };
    let mut apply = |blocks| {
        nvset::apply_blocks(
            blocks,
            &input,
            &context.document,
            &context.recheck,
            &mut table,
        )
    };
    apply(&spec.meta);
    let mut ancestor = parent;
    while let Some(at) = ancestor {
        apply(&facts.rscs[at].spec.meta);
        ancestor = facts.rscs[at].parent;
    }
    apply(&context.rsc_defaults);
    if let Some(parent) = parent {
        table.add_missing(&facts.rscs[parent].meta);
    }
    table
}
