//! Renames cluster options for Pacemaker 2.1. That version ignores the newer names, so it would
//! otherwise schedule with different option values. // rules/input §33

use crate::cib::config::options::OPTIONS;
use crate::xml::Element;

/// Returns the CIB with cluster options renamed to their legacy (Pacemaker 2.1) names, or `None` if
/// no option needs renaming.
#[must_use]
pub fn with_legacy_option_names(cib: &Element) -> Option<Element> {
    let mut new = cib.clone();
    let section = new.child_mut("configuration")?.child_mut("crm_config")?;
    let mut found = false;
    for set in section.children_mut() {
        for pair in set.children_mut().filter(|pair| pair.is("nvpair")) {
            let known = OPTIONS
                .iter()
                .find(|option| pair.get("name") == Some(option.name));
            if let Some(old) = known.and_then(|option| option.old_name) {
                pair.set("name", old);
                found = true;
            }
        }
    }
    found.then_some(new)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse};

    #[test]
    fn renames_only_options_with_legacy_names() {
        let cib = |name: &str| {
            let text = format!(
                "<cib><configuration><crm_config><cluster_property_set id='o'><nvpair id='1' name='{name}' value='x'/>\
                 </cluster_property_set></crm_config></configuration></cib>"
            );
            parse(text, &Limits::CIB).expect("well-formed")
        };
        assert_eq!(
            with_legacy_option_names(&cib("fencing-enabled")),
            Some(cib("stonith-enabled"))
        );
        assert_eq!(with_legacy_option_names(&cib("no-quorum-policy")), None);
        assert_eq!(with_legacy_option_names(&Element::new("cib")), None);
    }
}
