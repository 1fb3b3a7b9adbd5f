//! Lost nodes that are not yet fenced: the number of attempts, the last error and the remedy. A
//! lost node's resources are not recovered until it is proven to be off.

use crate::{
    fencer::State,
    policy::{
        NodeIdx,
        facts::{Facts, NodeKind},
    },
    show::FencingHistoryView,
    terms::DateTime,
};

/// Fencing attempts for one lost node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FencingAttempts {
    /// Name of the node.
    pub(crate) node: String,
    /// Number of failed attempts since the node was last fenced.
    pub(crate) failed: usize,
    /// Error and time of the last failed attempt.
    pub(crate) last: Option<(String, i64)>,
}

impl FencingAttempts {
    /// Returns the attempts for every offline node that must be fenced.
    pub(crate) fn for_lost_nodes(facts: &Facts, fencing: &FencingHistoryView) -> Vec<Self> {
        let nodes = facts.node_order.iter().copied();
        nodes
            .filter_map(|node| Self::for_node(facts, node, fencing))
            .collect()
    }

    /// Returns the attempts for this node, if it is offline and must be fenced.
    pub fn for_node(facts: &Facts, node: NodeIdx, fencing: &FencingHistoryView) -> Option<Self> {
        let it = &facts.nodes[node];
        if !it.unclean || it.online || facts.node_kind(node) != NodeKind::Cluster {
            return None;
        }
        let targets_node = |record: &&crate::fencer::Record| record.target == it.name;
        let mut completed: Vec<_> = fencing
            .records()
            .iter()
            .filter(targets_node)
            .filter(|record| matches!(record.state, State::Done | State::Failed))
            .collect();
        completed.sort_by_key(|record| std::cmp::Reverse(record.completed_ms));
        let failures: Vec<_> = completed
            .into_iter()
            .take_while(|record| record.state == State::Failed)
            .collect();
        let last = failures.first().map(|newest| {
            let why = newest.reason.clone().map(String::from);
            let at_s = newest.completed_ms.unwrap_or_default() / 1000;
            (why.unwrap_or_else(|| "no reason given".into()), at_s)
        });
        Some(Self {
            node: it.name.to_string(),
            failed: failures.len(),
            last,
        })
    }

    /// Describes the failed attempts; `None` if there are none.
    pub fn describe_failures(&self) -> Option<String> {
        let (why, at_s) = self.last.as_ref()?;
        let times = match self.failed {
            1 => "once".to_owned(),
            n => format!("{n} times"),
        };
        let at = DateTime::from_epoch(*at_s);
        Some(format!(
            "fencing it has failed {times}, last at {at}: {why}"
        ))
    }

    /// Returns the hint for confirming the fencing manually.
    pub(crate) fn confirmation_hint(&self) -> String {
        let node = &self.node;
        format!("If {node} is definitely off, confirm it: `crm node clearstate {node}`")
    }

    /// Returns the failures and the hint as sentences.
    pub(crate) fn describe(&self) -> Option<String> {
        let failures = self.describe_failures()?;
        let failures = failures.replacen("fencing it", &format!("Fencing {}", self.node), 1);
        Some(format!(
            "{}. {}.",
            failures.trim_end_matches('.'),
            self.confirmation_hint()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::Cib;
    use crate::fencer::{Action, OpId, Record};
    use crate::ops::facts::facts_of;
    use crate::xml::Limits;

    fn record(number: u64, state: State) -> Record {
        Record {
            op: OpId {
                owner: "a".into(),
                incarnation: 1,
                number,
            },
            target: "b".into(),
            action: Action::Reboot,
            origin: "a".into(),
            client: "t".into(),
            delegate: None,
            completed_ms: Some(i64::try_from(number).expect("number fits in i64") * 1000),
            state,
            reason: Some(format!("no answer {number}").into()),
        }
    }

    #[test]
    fn counts_failures_since_last_successful_fencing() {
        let text = r#"<cib validate-with="pacemaker-4.0"><configuration><crm_config/><nodes><node id="1" uname="a"/><node id="2" uname="b"/></nodes><resources/><constraints/></configuration><status>
            <node_state id="1" uname="a" in_ccm="9" crmd="9" join="member" expected="member"/>
            <node_state id="2" uname="b" in_ccm="0" crmd="0" join="down" expected="member"/></status></cib>"#;
        let facts = facts_of(&Cib::parse(text, &Limits::CIB).expect("a CIB"));
        let of = |records: &[Record]| {
            FencingAttempts::for_lost_nodes(&facts, &FencingHistoryView::new(records.to_vec()))
        };
        let none = of(&[]);
        assert_eq!((none.len(), none[0].describe_failures()), (1, None));
        let history = [
            record(3, State::Failed),
            record(1, State::Failed),
            record(2, State::Done),
            record(4, State::Failed),
            record(5, State::Executing),
        ];
        let found = of(&history);
        assert_eq!((found[0].node.as_str(), found[0].failed), ("b", 2));
        let description = found[0].describe().expect("failures are recorded");
        assert_eq!(
            description,
            "Fencing b has failed 2 times, last at 1970-01-01 00:00:04Z: no answer 4. If b is definitely off, confirm it: `crm node clearstate b`."
        );
    }
}
