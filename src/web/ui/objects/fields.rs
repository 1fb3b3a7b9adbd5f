//! Renders the fields of an object's form.

use maud::{Html, html};

use crate::i18n::Locale;
use crate::ui::components::{crm_message, isolated_name, message_with_commands};
use crate::ui::layout::capitalize_any;
use crate::xml::id_of;
use systole_admin::change::form::{
    BASE_PREFIX, Field, FieldProblem, FieldSection, Lock, OVERWRITE_PREFIX, ObjectForm, ObjectKind,
    OperationPart, Slot, ValueType,
};

const SECTIONS: [FieldSection; 6] = [
    FieldSection::General,
    FieldSection::Parameters,
    FieldSection::Fencing,
    FieldSection::Operations,
    FieldSection::Meta,
    FieldSection::Properties,
];
/// Number of empty rows after a group's members. The script adds more as they are filled.
const SPARE_MEMBER_ROWS: usize = 3;
/// Length above which a description is folded.
const LONG_DESCRIPTION: usize = 240;

/// Renders the fields of one form.
pub(super) struct FieldRenderer<'a> {
    pub(super) locale: Locale,
    pub(super) form: &'a ObjectForm,
    pub(super) nodes: Vec<&'a str>,
    /// False until the user has entered something, so that a new form shows no errors.
    pub(super) shows_problems: bool,
}

/// Returns the HTML id of a field's control.
pub(super) fn control_id(field: &Field) -> String {
    id_of(&format!("field.{}", field.slot.key())).replace('.', "--")
}

impl FieldRenderer<'_> {
    pub(super) fn render_sections(&self) -> Html {
        html! { @for section in SECTIONS { (self.render_section(section)) } }
    }

    /// Returns a field's name. That of an operation's field includes the operation.
    pub(super) fn full_label(&self, field: &Field) -> String {
        match &field.slot {
            Slot::Operation(operation, OperationPart::Attribute(_)) => {
                format!("{}: {}", operation.name, self.label(field))
            }
            _ => self.label(field),
        }
    }

    fn label(&self, field: &Field) -> String {
        let locale = self.locale;
        match &field.slot {
            Slot::Id => locale.form_id().to_owned(),
            Slot::Attribute(name) | Slot::Operation(_, OperationPart::Attribute(name)) => {
                locale.form_attribute(name)
            }
            Slot::Pair(_, name) => name.clone(),
            Slot::Members if self.form.kind == ObjectKind::Group => {
                locale.form_members().to_owned()
            }
            Slot::Members => locale.resource().to_owned(),
            Slot::Group => locale.form_add_to_group().to_owned(),
            Slot::Cloning => locale.form_cloning().to_owned(),
            Slot::Operation(operation, OperationPart::Used) => match &operation.role {
                Some(role) => format!("{} ({role})", operation.name),
                None => operation.name.clone(),
            },
        }
    }

    fn render_section(&self, section: FieldSection) -> Html {
        let all = self.form.fields.iter().filter(|it| it.section == section);
        let (advanced, common): (Vec<_>, Vec<_>) = all.partition(|it| it.is_advanced);
        let is_same_row = |one: &&Field, other: &&Field| match (&one.slot, &other.slot) {
            (Slot::Operation(one, _), Slot::Operation(other, _)) => one == other,
            _ => false,
        };
        let heading = format!("section-{section:?}");
        html! {
            @if !(common.is_empty() && advanced.is_empty()) {
                section.tile aria-labelledby=(heading) {
                    h2 #(heading) { (self.locale.form_section(section)) }
                    @if section == FieldSection::Operations {
                        p { small { (self.locale.form_operations_help()) } }
                        @for row in common.chunk_by(is_same_row) { (self.render_operation(row)) }
                    } @else {
                        @for field in &common { (self.render_field(field)) }
                    }
                    @if !advanced.is_empty() {
                        details.more open[advanced.iter().any(|it| it.is_changed)] {
                            summary { (self.locale.form_more_settings(advanced.len())) }
                            @for field in &advanced { (self.render_field(field)) }
                        }
                    }
                }
            }
        }
    }

    fn render_field(&self, field: &Field) -> Html {
        let (locale, id) = (self.locale, control_id(field));
        let label = html! {
            @if matches!(field.slot, Slot::Pair(..)) { code { (self.label(field)) } } @else { (self.label(field)) }
            @if field.is_required && field.lock.is_none() { " " small { (locale.form_required()) } }
        };
        let notes = html! { div.help #(format!("{id}-help")) { (self.render_help(field)) } (self.render_status(field)) };
        html! {
            @if let ValueType::List(choices) = &field.value_type {
                fieldset.entry #(id) tabindex="-1" aria-describedby=(format!("{id}-problem {id}-help")) {
                    legend { (label) }
                    div { (self.render_members(field, choices)) (notes) }
                }
            } @else {
                div.entry.paired { label for=(id) { (label) } div { (self.render_control(field, true)) (self.render_node_choices(field)) (notes) } }
            }
        }
    }

    /// Renders checkboxes with which the script fills in a device's targets.
    fn render_node_choices(&self, field: &Field) -> Html {
        let is_listed = |node: &str| field.input.split([' ', ',', ';']).any(|it| it == node);
        html! {
            @if field.lock.is_none() && matches!(&field.slot, Slot::Pair(_, name) if name == "pcmk_host_list") {
                div.row.script data-nodes=(control_id(field)) {
                    @for node in &self.nodes { label.choice { input type="checkbox" value=(node) checked[is_listed(node)]; (isolated_name(node)) } }
                }
            }
        }
    }

    fn render_operation(&self, row: &[&Field]) -> Html {
        let Some((used, settings)) = row.split_first() else {
            return html! {};
        };
        html! {
            div.operation role="group" aria-label=(self.label(used)) {
                label.choice { (self.render_control(used, false)) code { (self.label(used)) } }
                @for field in settings {
                    @let is_interval = matches!(field.slot, Slot::Operation(_, OperationPart::Attribute("interval")));
                    label.field.interval[is_interval] { small { (self.label(field)) } (self.render_control(field, false)) }
                }
                @for field in row { (self.render_status(field)) }
            }
        }
    }

    fn render_members(&self, field: &Field, choices: &[String]) -> Html {
        let mut members: Vec<&str> = field.input.split_whitespace().collect();
        let spare = choices.len().saturating_sub(members.len());
        members.extend(std::iter::repeat_n("", spare.min(SPARE_MEMBER_ROWS)));
        html! {
            ol.members {
                @for member in members {
                    li { select name=(field.slot.key()) aria-label=(self.locale.form_member()) { (render_options(choices, member, "")) } }
                }
            }
        }
    }

    fn render_control(&self, field: &Field, has_help: bool) -> Html {
        let (id, name, value) = (control_id(field), field.slot.key(), field.input.as_str());
        let described = match has_help {
            true => format!("{id}-problem {id}-help"),
            false => format!("{id}-problem"),
        };
        let invalid = (self.shows_problems && field.is_rejected()).then_some("true");
        // The server checks the input, so that errors are in the UI language and appear at once.
        let required = field.is_required.then_some("true");
        let default = field.default.as_deref();
        let is_multiline = value.contains('\n') || field.slot == Slot::Attribute("description");
        html! {
            @match &field.value_type {
                // A control without a name is not submitted.
                _ if field.lock.is_some() => { input #(id) readonly value=(value) aria-describedby=(described); }
                ValueType::Flag => {
                    // Browsers do not submit an unticked checkbox. The last value counts.
                    input type="hidden" name=(name) value="";
                    input #(id) type="checkbox" name=(name) value="yes" checked[!value.is_empty()] aria-describedby=(described);
                }
                ValueType::Choice(choices) => {
                    @let empty = default.map(|it| self.locale.form_default_choice(it)).unwrap_or_default();
                    select #(id) name=(name) aria-required=[required] aria-invalid=[invalid] aria-describedby=(described) {
                        (render_options(choices, value, &empty))
                    }
                }
                // Browsers drop the first line break in a textarea.
                _ if is_multiline => {
                    textarea #(id) name=(name) rows=(value.lines().count().clamp(2, 16)) spellcheck="false"
                        aria-required=[required] aria-invalid=[invalid] aria-describedby=(described) { "\n" (value) }
                }
                _ => {
                    input #(id) name=(name) value=(value) placeholder=[default] type=(if field.is_secret { "password" } else { "text" })
                        autocomplete=(if field.is_secret { "new-password" } else { "off" }) autocapitalize_any="off" spellcheck="false"
                        aria-required=[required] aria-invalid=[invalid] aria-describedby=(described);
                }
            }
        }
    }

    fn render_help(&self, field: &Field) -> Html {
        let locale = self.locale;
        let own = match (&field.slot, self.form.kind) {
            (Slot::Id, _) if !field.is_required => Some(locale.form_id_is_generated()),
            (Slot::Members, ObjectKind::Group) => Some(locale.form_members_help()),
            (Slot::Group, _) => Some(locale.form_add_to_group_help()),
            (Slot::Cloning, _) => Some(locale.form_cloning_help()),
            (Slot::Attribute("score"), ObjectKind::Location) => Some(locale.form_location_score()),
            (Slot::Attribute("score"), ObjectKind::Colocation) => {
                Some(locale.form_colocation_score())
            }
            _ => None,
        };
        let expected = match field.value_type {
            ValueType::Integer => Some(locale.form_type_integer()),
            ValueType::Duration => Some(locale.form_type_duration()),
            ValueType::Score if own.is_none() => Some(locale.form_type_score()),
            _ => None,
        };
        let state = match field.lock {
            Some(Lock::StoredSecret) => Some(locale.form_stored_secret()),
            Some(Lock::Shared) => Some(locale.form_shared_value()),
            Some(Lock::ControlCharacters) => Some(locale.form_has_control_characters()),
            Some(Lock::Fixed) => None,
            None => {
                (field.is_secret && !field.base.is_empty()).then(|| locale.form_secret_is_set())
            }
        };
        let is_long = field.details.len() > LONG_DESCRIPTION;
        let english = match field.details.as_str() {
            details if details.is_empty() || is_long => as_sentence(&field.summary),
            details => as_sentence(details),
        };
        let is_choice = matches!(field.value_type, ValueType::Choice(_));
        let default = field.default.as_ref().filter(|_| !is_choice);
        let rule = field.has_rule.then(|| locale.form_has_rule());
        html! {
            @if !english.is_empty() { span lang="en" { (english) } " " }
            @for text in [own, expected, state, rule].into_iter().flatten() { (message_with_commands(text)) " " }
            @if let Some(default) = default { (locale.form_default(&html! { code { (default) } })) }
            @if is_long { details { summary { (locale.form_details()) } p lang="en" { (field.details) } } }
        }
    }

    /// Renders the field's base value, and the place where its problem appears.
    fn render_status(&self, field: &Field) -> Html {
        let (locale, id, key) = (self.locale, control_id(field), field.slot.key());
        let problem = field.problem.as_ref().filter(|_| self.shows_problems);
        html! {
            @if !field.base.is_empty() && field.lock.is_none() { input type="hidden" name=(format!("{BASE_PREFIX}{key}")) value=(field.base); }
            div.problem #(format!("{id}-problem")) data-control=(id) data-invalid[self.shows_problems && field.is_rejected()] {
                @if let Some(problem) = problem { p { (describe_problem(locale, problem)) } }
                @if let Some(conflict) = &field.conflict {
                    p {
                        @if conflict.theirs.is_empty() { (locale.form_conflict_removed()) }
                        @else { (locale.form_conflict(&html! { code { (isolated_name(&conflict.theirs)) } })) }
                    }
                    label.choice {
                        input type="checkbox" name=(format!("{OVERWRITE_PREFIX}{key}")) value=(conflict.token) checked[conflict.is_accepted];
                        (locale.form_overwrite())
                    }
                }
            }
        }
    }
}

/// Renders the options of a selection. The chosen value is listed even if it is not a choice, so
/// that the browser returns it unchanged.
fn render_options(choices: &[String], chosen: &str, empty: &str) -> Html {
    let is_listed = chosen.is_empty() || choices.iter().any(|it| it == chosen);
    html! {
        option value="" { (empty) }
        @for choice in choices { option value=(choice) selected[choice == chosen] { (choice) } }
        @if !is_listed { option value=(chosen) selected { (chosen) } }
    }
}

/// Capitalizes a description and ends it with a full stop.
pub(super) fn as_sentence(text: &str) -> String {
    match text.is_empty() || text.ends_with(['.', '?', '!']) {
        true => capitalize_any(text),
        false => format!("{}.", capitalize_any(text)),
    }
}

fn describe_problem(locale: Locale, problem: &FieldProblem) -> Html {
    let text = match problem {
        FieldProblem::Expected(valid) => return locale.form_expected(&crm_message(valid)),
        FieldProblem::Missing => locale.form_missing(),
        FieldProblem::InvalidId => locale.form_invalid_id(),
        FieldProblem::IdTaken => locale.form_id_taken(),
        FieldProblem::NotInteger => locale.form_not_integer(),
        FieldProblem::NotDuration => locale.form_not_duration(),
        FieldProblem::NotScore => locale.form_not_score(),
        FieldProblem::NotAvailable => locale.form_not_available(),
        FieldProblem::ControlCharacter => locale.form_control_character(),
        FieldProblem::ContainsMask => locale.form_contains_mask(),
        FieldProblem::Repeated => locale.form_repeated(),
        FieldProblem::GroupAndClone => locale.form_group_and_clone(),
    };
    html! { (text) }
}
