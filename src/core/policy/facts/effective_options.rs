//! The cluster options as the policy engine evaluates them, for the components around it.
//! // rules/input §7.1

use super::document::{IndexedConfig, RecheckTime};
use super::options::merge_property_sets;
use crate::cib::Cib;
use crate::cib::config::{nvset, options};
use crate::policy::Input;
use crate::terms::DateTime;
use crate::xml::Element;

/// The cluster options in effect at one time. They may depend on a clock, so code that applies a
/// log entry must not use them.
#[derive(Debug, Clone, Default)]
pub struct EffectiveOptions {
    /// A CIB with one property set, which holds the effective values.
    resolved: Cib,
    source: Option<Source>,
}

/// What an evaluation depended on.
#[derive(Debug, Clone)]
struct Source {
    configuration: Element,
    /// The time and the UTC offset, if a property set has a rule.
    time: Option<(i64, i32)>,
}

impl EffectiveOptions {
    /// Evaluates rules, scores and references at the time of `input`.
    pub fn evaluate(cib: &Cib, input: &Input) -> Self {
        let (Some(configuration), Some(crm_config)) =
            (cib.configuration(), cib.section("crm_config"))
        else {
            return Self::default();
        };
        let now = DateTime::from_epoch(input.now_s).at_offset(input.utc_offset_s);
        let document = IndexedConfig::new(Some(configuration));
        let table = merge_property_sets(crm_config, &document, now, &RecheckTime::default());
        let pairs = table.iter().map(|(name, value)| {
            let pair = Element::new("nvpair");
            pair.with("name", name).with("value", value)
        });
        let set = Element::new("cluster_property_set")
            .with("id", nvset::BOOTSTRAP)
            .with_children(pairs);
        let section = Element::new("crm_config").with_child(set);
        let root =
            Element::new("cib").with_child(Element::new("configuration").with_child(section));
        let sets = crm_config.children().filter_map(|it| document.resolve(it));
        let has_rules = sets.flat_map(Element::children).any(|it| it.is("rule"));
        Self {
            resolved: Cib::new(root),
            source: Some(Source {
                configuration: configuration.clone(),
                time: has_rules.then_some((input.now_s, input.utc_offset_s)),
            }),
        }
    }

    /// Evaluates the options again if the configuration has changed, or the time has and they have
    /// rules. Not every rule announces its next change, and clocks step. Returns whether a value
    /// differs from the previous evaluation.
    pub fn update(&mut self, cib: &Cib, input: &Input) -> bool {
        let is_current = self.source.as_ref().is_some_and(|source| {
            let configuration = cib.configuration();
            configuration.is_some_and(|it| it.ptr_eq(&source.configuration))
                && (source.time).is_none_or(|it| it == (input.now_s, input.utc_offset_s))
        });
        if is_current {
            return false;
        }
        let previous = std::mem::replace(self, Self::evaluate(cib, input));
        previous.source.is_some() && previous.resolved != self.resolved
    }

    /// Returns a CIB that holds only the effective values, for the readers in [`options`].
    pub fn as_cib(&self) -> &Cib {
        &self.resolved
    }

    /// Returns an option's value if it is set and valid, otherwise its default.
    pub fn value(&self, name: &str) -> Option<&str> {
        options::value(&self.resolved, name)
    }

    /// Returns the value of a boolean option.
    pub fn boolean(&self, name: &str) -> bool {
        options::boolean(&self.resolved, name)
    }

    /// Returns the value of an integer option.
    pub fn integer(&self, name: &str) -> i64 {
        options::integer(&self.resolved, name)
    }

    /// Returns the value of a duration option in milliseconds.
    pub fn span_ms(&self, name: &str) -> u64 {
        options::span_ms(&self.resolved, name)
    }

    /// Returns the configured duration in milliseconds, or `None` if it is unset or unparsable.
    pub fn duration_ms(&self, name: &str) -> Option<u64> {
        options::duration_ms(&self.resolved, name)
    }

    /// Whether fencing is enabled. // rules/cluster §16
    pub fn fencing_enabled(&self) -> bool {
        self.boolean("fencing-enabled")
    }

    /// Whether `no-quorum-policy` is `ignore` or `freeze`.
    pub fn tolerates_quorum_loss(&self) -> bool {
        let policy = self.value("no-quorum-policy").unwrap_or_default();
        policy.eq_ignore_ascii_case("ignore") || policy.eq_ignore_ascii_case("freeze")
    }

    /// Whether a node without quorum also starts and promotes resources.
    pub fn ignores_quorum(&self) -> bool {
        (self.value("no-quorum-policy")).is_some_and(|it| it.eq_ignore_ascii_case("ignore"))
    }

    /// Whether resources keep running when quorum is lost.
    pub fn runs_without_quorum(&self) -> bool {
        self.tolerates_quorum_loss() || self.boolean("maintenance-mode")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::facts::{self, QuorumPolicy};
    use crate::xml::Limits;

    /// 2020-01-01 00:00 UTC.
    const NEW_YEAR_S: i64 = 1_577_836_800;

    fn cib(sets: &str) -> Cib {
        let text = format!(
            r#"<cib validate-with="pacemaker-4.0"><configuration><crm_config>{sets}</crm_config>
            <rsc_defaults><meta_attributes id="m"><nvpair id="off" name="x" value="off"/>
            </meta_attributes></rsc_defaults></configuration></cib>"#
        );
        Cib::parse(text, &Limits::default()).expect("valid XML")
    }

    fn set(attributes: &str, rule: &str, name: &str, value: &str) -> String {
        format!(
            r#"<cluster_property_set {attributes}>{rule}<nvpair name="{name}" value="{value}"/>
            </cluster_property_set>"#
        )
    }

    const BEFORE_2020: &str =
        r#"<rule id="r"><date_expression id="d" operation="lt" end="2020-01-01"/></rule>"#;

    #[test]
    fn any_two_sets_give_the_values_that_the_policy_uses() {
        let sets = [
            set("id='a'", "", "stonith-enabled", "false"),
            set("id='b'", "", "fencing-enabled", "true"),
            set("id='c' score='5'", "", "fencing-enabled", "No"),
            set("id='cib-bootstrap-options'", "", "fencing-enabled", "typo"),
            set("id='e'", BEFORE_2020, "fencing-enabled", "false"),
            set("id='f'", BEFORE_2020, "maintenance-mode", "true"),
            set("id='g'", "", "maintenance-mode", "#default"),
            set("id='h'", BEFORE_2020, "no-quorum-policy", "Freeze"),
            set("id='i'", "", "no-quorum-policy", "stop"),
            "<cluster_property_set id='j'><nvpair id-ref='off' name='stonith-enabled'/>\
             </cluster_property_set>"
                .to_owned(),
        ];
        for (first, second) in sets.iter().flat_map(|a| sets.iter().map(move |b| (a, b))) {
            let cib = cib(&format!("{first}{second}"));
            for input in [NEW_YEAR_S - 1, NEW_YEAR_S + 1].map(Input::at) {
                let options = EffectiveOptions::evaluate(&cib, &input);
                let policy = facts::read(cib.root(), &input).options;
                assert_eq!(
                    (options.fencing_enabled(), options.runs_without_quorum()),
                    (
                        policy.fencing_enabled,
                        policy.maintenance_mode || policy.no_quorum_policy == QuorumPolicy::Freeze
                    ),
                    "{first} {second}"
                );
            }
        }
    }

    #[test]
    fn update_reports_when_a_rule_takes_effect_and_ends() {
        let at_night = r#"<rule id="r"><date_expression id="d" operation="date_spec">
            <date_spec id="s" hours="2"/></date_expression></rule>"#;
        let cib = cib(&set("id='a'", at_night, "maintenance-mode", "true"));
        let mut options = EffectiveOptions::default();
        let states = [0, 1, 2, 2, 3].map(|hour| {
            let has_changed = options.update(&cib, &Input::at(NEW_YEAR_S + hour * 3_600));
            (has_changed, options.runs_without_quorum())
        });
        let off = (false, false);
        assert_eq!(
            states,
            [off, off, (true, true), (false, true), (true, false)]
        );
    }
}
