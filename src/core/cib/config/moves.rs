//! Location constraints created by `move` and `ban`. A constraint with a lifetime has a rule with
//! an end date.

use crate::terms::DateTime;
use crate::xml::Element;

/// A location constraint created by `move` or `ban`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    /// The constraint id.
    pub id: String,
    /// The resource id.
    pub rsc: String,
    /// The node, if specified.
    pub node: Option<String>,
    /// Whether this is a ban rather than a preference.
    pub ban: bool,
    /// The role that the constraint is limited to.
    pub role: Option<String>,
    /// Expiry time in Unix seconds; `None` if the constraint must be cleared manually.
    pub until_s: Option<i64>,
    /// The expiry date as written in the CIB.
    pub until: Option<String>,
}

impl Move {
    /// Parses a constraint. Returns `None` unless `move` or `ban` created it.
    pub fn from_constraint(constraint: &Element, now_s: i64) -> Option<Move> {
        let id = constraint.id()?;
        let prefer = id.starts_with("cli-prefer-");
        let ban = id.starts_with("cli-ban-") || id.starts_with("cli-standby-");
        if !constraint.is("rsc_location") || !(prefer || ban) {
            return None;
        }
        let named = constraint.descendants().find(|part| {
            part.is("expression")
                && part.get("attribute") == Some("#uname")
                && part.get("operation") == Some("eq")
        });
        let node = constraint
            .get("node")
            .or_else(|| named.and_then(|expression| expression.get("value")));
        let role = constraint.get("role").filter(|role| *role != "Started");
        let until = expiry_date(constraint);
        let now = DateTime::from_epoch(now_s);
        let until_s = until.and_then(|text| DateTime::parse(text, now).ok());
        Some(Move {
            id: id.to_owned(),
            rsc: constraint.get("rsc").unwrap_or_default().to_owned(),
            node: node.map(str::to_owned),
            ban,
            role: role.map(str::to_owned),
            until_s: until_s.map(DateTime::epoch_s),
            until: until.map(str::to_owned),
        })
    }

    /// Returns all move and ban constraints in document order.
    pub fn all(cib: &Element, now_s: i64) -> Vec<Move> {
        let constraints = cib.descend(&["configuration", "constraints"]);
        let all = constraints.into_iter().flat_map(Element::children);
        all.filter_map(|constraint| Move::from_constraint(constraint, now_s))
            .collect()
    }

    /// Whether the constraint has expired.
    pub fn is_expired(&self, now_s: i64) -> bool {
        self.until_s.is_some_and(|end| end <= now_s)
    }
}

/// Returns the constraint's end date. Returns `None` unless the constraint has exactly one rule and
/// the end date is that rule's only time condition.
fn expiry_date(constraint: &Element) -> Option<&str> {
    let mut rules = constraint.children_named("rule");
    let rule = rules.next()?;
    let only = rules.next().is_none() && rule.get("boolean-op").is_none_or(|op| op == "and");
    let mut dates = rule.children_named("date_expression");
    let date = dates.next()?;
    let end = (only && dates.next().is_none() && rule.child("rule").is_none())
        .then(|| date.get("end"))
        .flatten();
    end.filter(|_| date.get("operation") == Some("lt"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse};

    fn read(text: &str) -> Option<Move> {
        Move::from_constraint(&parse(text, &Limits::CIB).expect("well-formed"), 0)
    }

    fn ban_with_rule(rule: &str) -> String {
        format!(
            "<rsc_location id='cli-ban-db-on-n1' rsc='db' role='Started'><rule id='r' score='-INFINITY' boolean-op='and'>\
             <expression id='e' attribute='#uname' operation='eq' value='n1' type='string'/>{rule}</rule></rsc_location>"
        )
    }

    #[test]
    fn ban_with_lifetime_expires() {
        let text =
            ban_with_rule("<date_expression id='d' operation='lt' end='1970-01-01 00:01:00Z'/>");
        let ban = read(&text).expect("made by ban");
        assert_eq!((ban.rsc.as_str(), ban.node.as_deref()), ("db", Some("n1")));
        assert_eq!((ban.ban, ban.until_s), (true, Some(60)));
        assert!(!ban.is_expired(59) && ban.is_expired(60));
    }

    #[test]
    fn constraint_without_lifetime_or_with_custom_rule_never_expires() {
        let plain =
            "<rsc_location id='cli-prefer-db' rsc='db' role='Started' node='n2' score='INFINITY'/>";
        let preference = read(plain).expect("made by move");
        assert_eq!(
            (
                preference.ban,
                preference.until_s,
                preference.node.as_deref()
            ),
            (false, None, Some("n2"))
        );
        assert!(!preference.is_expired(i64::MAX));
        let after =
            ban_with_rule("<date_expression id='d' operation='gt' start='1970-01-01 00:01:00Z'/>");
        assert!(
            !read(&after)
                .expect("the id marks it as a ban")
                .is_expired(i64::MAX)
        );
        assert_eq!(
            read("<rsc_location id='near' rsc='db' node='n1' score='1'/>"),
            None
        );
    }
}
