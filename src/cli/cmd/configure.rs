//! `crm configure`: shows and changes the configuration. A change is applied to a copy, validated
//! and sent as one patch.

mod defaults;
pub(crate) mod load;

use std::{collections::BTreeSet, path::Path};

use crate::{
    access::store_atomically,
    analysis::validate,
    args::{CommitArgs, ConfigureCommand},
    cib::{self, Cib, Command, Op, Target},
    cmd::{commit::apply_change, maintenance},
    failure::Failure,
    language::{Document, KEYWORDS, Mode, ObjectSection, SecretMasker, value_text},
    ops::advised_operations::add_advised_operations,
    ops::{
        configuration::{ConfigSession, add_statements},
        conflicts::{self, RequestedAttribute},
        facts::{facts_of, running_on},
        membership::MembershipView,
        run_agent::AgentTask,
    },
    reports::configuration::{self, object_kind, object_name},
    shell::Shell,
    show::changes::mentions,
    terms::CrmExit,
    xml::{Element, write},
};
use systole_admin::masking::masker_for;

use super::{configure_item, plan::simulate_pending, simulate::SimulationOutput, unsupported};
use load::load;

/// Runs a `crm configure` subcommand.
pub fn run(shell: &mut Shell, command: ConfigureCommand) -> Result<(), Failure> {
    match command {
        ConfigureCommand::Show { words, json: true } => show_json(shell, &words),
        ConfigureCommand::Show { words, .. } => show(shell, &words),
        ConfigureCommand::Primitive(words) => define_object(shell, "primitive", words.words),
        ConfigureCommand::RscTemplate(words) => define_object(shell, "rsc_template", words.words),
        ConfigureCommand::Group(words) => define_object(shell, "group", words.words),
        ConfigureCommand::Clone(words) => define_object(shell, "clone", words.words),
        ConfigureCommand::Ms(words) => define_object(shell, "ms", words.words),
        ConfigureCommand::Bundle(words) => define_object(shell, "bundle", words.words),
        ConfigureCommand::Location(words) => define_object(shell, "location", words.words),
        ConfigureCommand::Colocation(words) => define_object(shell, "colocation", words.words),
        ConfigureCommand::Order(words) => define_object(shell, "order", words.words),
        ConfigureCommand::RscTicket(words) => define_object(shell, "rsc_ticket", words.words),
        ConfigureCommand::Property(words) => defaults::run(shell, "property", words.words),
        ConfigureCommand::RscDefaults(words) => defaults::run(shell, "rsc_defaults", words.words),
        ConfigureCommand::OpDefaults(words) => defaults::run(shell, "op_defaults", words.words),
        ConfigureCommand::Node(words) => define_object(shell, "node", words.words),
        ConfigureCommand::FencingTopology(words) => {
            define_object(shell, "fencing_topology", words.words)
        }
        ConfigureCommand::Tag(words) => define_object(shell, "tag", words.words),
        ConfigureCommand::Role(words) => define_object(shell, "role", words.words),
        ConfigureCommand::AclTarget(words) => define_object(shell, "acl_target", words.words),
        ConfigureCommand::AclGroup(words) => define_object(shell, "acl_group", words.words),
        ConfigureCommand::Alert(words) => define_object(shell, "alert", words.words),
        ConfigureCommand::Xml(words) => {
            let source = format!("xml {}", words.words.join(" "));
            apply_change(shell, |session| {
                add_statements(&mut session.document, &source, Mode::Update)
            })
        }
        ConfigureCommand::Delete { ids } => delete(shell, &ids),
        ConfigureCommand::Rename { old, new } => rename(shell, &old, &new),
        ConfigureCommand::Modgroup {
            group,
            how,
            member,
            place,
        } => modgroup(shell, &group, how == "add", &member, &place),
        ConfigureCommand::Load { words, how } => load(shell, &words, &how),
        ConfigureCommand::Save { words } => save(shell, &words),
        ConfigureCommand::Edit { ids } => {
            let ids = select_for_editing(shell.session()?, &ids)?;
            super::edit::edit(shell, &ids)
        }
        ConfigureCommand::Verify => verify(shell),
        ConfigureCommand::Cib { command } => super::cib::run(shell, command),
        ConfigureCommand::Erase { how } => erase(shell, &how),
        ConfigureCommand::EraseNodes { how } => erase_nodes(shell, &how),
        ConfigureCommand::Diff => {
            let session = shell.session()?;
            let patch =
                cib::patch::diff(session.base.root(), &session.changed()).without_versions();
            let text = write::pretty(&masker_for(session.base.root()).masked(&patch.to_element()));
            if patch.changes.is_empty() {
                shell.print_line("no changes")
            } else {
                shell.print_line(&text)
            }
        }
        ConfigureCommand::Commit { forced, how } => {
            super::commit::commit(shell, &how, forced.is_some())
        }
        ConfigureCommand::Confirm { number } => {
            super::undo::resolve_unconfirmed_change(shell, number, true)
        }
        ConfigureCommand::Revert { number } => {
            super::undo::resolve_unconfirmed_change(shell, number, false)
        }
        ConfigureCommand::Undo(undo) => super::undo::run(shell, &undo),
        ConfigureCommand::Refresh => {
            shell.session = None;
            Ok(())
        }
        ConfigureCommand::Upgrade { how } => {
            if let Some(word) = how.filter(|word| word != "force") {
                shell.warn(&format!("the argument {word:?} has no effect"));
            }
            shell
                .access
                .write(Command::new(Op::Upgrade, Target::Whole, None))
                .map(|_| ())?;
            shell.reload_unless_changed();
            Ok(())
        }
        ConfigureCommand::Simulate => simulate_pending(shell, SimulationOutput::Transition),
        ConfigureCommand::SimulateScores => simulate_pending(shell, SimulationOutput::Scores),
        ConfigureCommand::TestProperty { name } => configure_item::test_property(shell, &name),
        ConfigureCommand::GetProperty { names } => configure_item::get_properties(shell, &names),
        ConfigureCommand::Set { path, value } => configure_item::set(shell, &path, &value),
        ConfigureCommand::DefaultTimeouts { ids } => configure_item::default_timeouts(shell, &ids),
        ConfigureCommand::Monitor { rsc, times } => {
            configure_item::add_monitor(shell, &rsc, &times)
        }
        ConfigureCommand::Schema { name } => configure_item::schema(shell, name),
        ConfigureCommand::Filter { program, ids } => {
            let ids = select_for_editing(shell.session()?, &ids)?;
            configure_item::filter(shell, &program, &ids)
        }
        ConfigureCommand::Graph { words } => {
            let (format, file) = super::history_inspect::GraphFormat::parse(&words)?;
            let root = shell.session()?.changed();
            super::history_inspect::output_graph(shell, &root, crate::clock::wall_s(), format, file)
        }
        ConfigureCommand::ValidateAll { id } => {
            maintenance::run_agent(shell, &id, AgentTask::Validate)
        }
        ConfigureCommand::Rsctest(words) => {
            unsupported::reject_command(shell, "configure rsctest", &words.words)
        }
        ConfigureCommand::User(words) => {
            unsupported::reject_command(shell, "configure user", &words.words)
        }
        ConfigureCommand::Template(words) => {
            unsupported::reject_command(shell, "template", &words.words)
        }
        ConfigureCommand::Cibstatus(words) => {
            unsupported::reject_command(shell, "cibstatus", &words.words)
        }
    }
}

/// Joins arguments into a statement, restoring the quotes that the caller's shell removed.
pub(crate) fn join_statement(keyword: &str, words: &[String]) -> String {
    let mut line = keyword.to_owned();
    for word in words {
        line.push(' ');
        let quoted = word.contains('"') || word.contains('\'');
        match word.split_once('=') {
            // Already quoted as in a configuration file.
            _ if quoted
                && crate::language::statements(word).is_ok_and(|found| found.len() == 1)
                && !is_blank(word) =>
            {
                line.push_str(word);
            }
            Some((name, value)) if is_blank(value) || quoted || value.is_empty() => {
                line.push_str(name);
                line.push('=');
                line.push_str(&value_text(value));
            }
            None if is_blank(word)
                && !word.contains('(')
                && !word.contains('{')
                && word.contains('/') =>
            {
                line.push_str(&value_text(word));
            }
            _ => line.push_str(word),
        }
    }
    line
}

fn is_blank(text: &str) -> bool {
    text.contains(char::is_whitespace)
}

fn define_object(shell: &mut Shell, keyword: &str, words: Vec<String>) -> Result<(), Failure> {
    apply_statement(shell, &join_statement(keyword, &words))
}

/// Returns the mode for new statements: only `--force` may overwrite existing objects.
fn overwrite_mode(shell: &Shell) -> Mode {
    if shell.force {
        Mode::Update
    } else {
        Mode::Create
    }
}

/// Applies one configuration statement.
pub(crate) fn apply_statement(shell: &mut Shell, source: &str) -> Result<(), Failure> {
    let mode = overwrite_mode(shell);
    let is_for_cluster = shell.access.live();
    let mut conflicting = Vec::new();
    if source.starts_with("property") && source.contains("maintenance-mode=") {
        let root = shell.session()?.changed();
        conflicting = super::conflicting_attributes::conflicts_to_remove(
            shell,
            &root,
            RequestedAttribute::Cluster,
        )?;
    }
    apply_change(shell, |session| {
        let before = session.document.clone();
        add_statements(&mut session.document, source, mode)?;
        let words: Vec<&str> = source.split_whitespace().take(2).collect();
        if let ["primitive", id] = words.as_slice()
            && is_for_cluster
            && before.find(id).is_none()
        {
            session.edit(|root| {
                add_advised_operations(root, id);
                Ok(())
            })?;
        }
        if conflicting.is_empty() {
            return Ok(());
        }
        session.edit(|root| {
            conflicts::remove_conflicts(root, &conflicting);
            Ok(())
        })
    })?;
    warn_about_implicit_meta(shell, source);
    Ok(())
}

/// Deletes everything except the nodes.
fn erase(shell: &mut Shell, options: &CommitArgs) -> Result<(), Failure> {
    let is_live = shell.access.live();
    let session = shell.session()?;
    let before = session.document.clone();
    let nodes = session.document.configuration().child("nodes").cloned();
    let mut empty = Cib::empty()
        .configuration()
        .cloned()
        .expect("an empty CIB has a configuration");
    if let Some(nodes) = nodes {
        *empty.child_or_new("nodes") = nodes;
    }
    let facts = crate::ops::facts::facts_of(&session.base);
    if is_live && facts.rscs.iter().any(|it| !it.active.is_empty()) {
        // The cluster could not stop them otherwise.
        crate::cib::config::automatic::keep_fencing_off(&mut empty, before.configuration());
    }
    session.omitted = crate::ops::configuration::deleted_resources(before.configuration(), &empty);
    session.document = Document::new(empty);
    let erased = super::commit::finish_edit(shell, before, options)?;
    if let Some(erased) = erased.filter(|erased| !erased.is_empty()) {
        let erased = super::commit::format_changes(&erased);
        shell.note(&format!("erased: {erased}"));
        if shell.access.live() {
            shell.note("to restore the configuration, run: crm undo");
        }
    }
    Ok(())
}

/// Deletes the `<node>` entries of non-members: nodes that are neither in the membership nor in the
/// status section.
fn erase_nodes(shell: &mut Shell, options: &CommitArgs) -> Result<(), Failure> {
    let mut members: Vec<String> = Vec::new();
    if shell.access.live() {
        // Check the membership too: a member has no status entry until it first comes online.
        let membership = MembershipView::fetch(&mut *shell.access)?;
        members.extend(membership.members().iter().map(|it| it.name.to_string()));
    }
    let before = shell.session()?.document.clone();
    shell.session()?.edit(|root| {
        let states = root.child("status").into_iter().flat_map(Element::children);
        members.extend(states.filter_map(|it| it.get("uname")).map(str::to_owned));
        let is_member = |name: &str| members.iter().any(|it| it.eq_ignore_ascii_case(name));
        let nodes = root.child_or_new("configuration").child_or_new("nodes");
        nodes.retain_children(|node| node.get("uname").is_some_and(is_member));
        Ok(())
    })?;
    super::commit::finish_edit(shell, before, options).map(drop)
}

/// Resolves the selectors of `edit` and `filter` to ids. No ids means all objects.
fn select_for_editing(session: &ConfigSession, words: &[String]) -> Result<Vec<String>, Failure> {
    if words.first().is_some_and(|word| word == "xml") && session.document.find("xml").is_none() {
        let text = "editing as XML is not supported: objects are edited as statements";
        return Err(Failure::new(CrmExit::UNIMPLEMENTED, text).with_hint(
            "use `crm configure save xml FILE` and `crm configure load xml update FILE`",
        ));
    }
    let mut ids = select_objects(&session.document, Some(&session.base), words)?;
    let mut seen = BTreeSet::new();
    ids.retain(|id| seen.insert(id.clone()));
    if ids.is_empty() && !words.is_empty() {
        let text = format!("no object matches {}", words.join(" "));
        return Err(Failure::new(CrmExit::NO_SUCH, text));
    }
    Ok(ids)
}

/// Warns about group or clone attributes that are not preceded by `meta` or `params`. Systole
/// treats them as meta attributes, but crmsh treats them as parameters. The same statement can
/// therefore lead to a different resource placement.
fn warn_about_implicit_meta(shell: &mut Shell, source: &str) {
    for statement in crate::language::statements(source).unwrap_or_default() {
        let words: Vec<&str> = statement.words.iter().map(|it| it.text.as_str()).collect();
        let ["group" | "clone" | "ms" | "master", id, rest @ ..] = words.as_slice() else {
            continue;
        };
        let pair = rest
            .iter()
            .take_while(|word| !matches!(**word, "meta" | "params" | "utilization"))
            .filter_map(|word| word.split_once('='))
            .find(|(name, _)| *name != "description");
        if let Some((name, _)) = pair {
            shell.warn(&format!(
                "{id}: {name} is taken as a meta attribute, but crmsh takes it as a parameter; \
                 write `meta` or `params` before it"
            ));
        }
    }
}

/// Returns the union of the objects that the selectors match. `and` intersects the result so far
/// with the next selector.
fn select_objects(
    document: &Document,
    base: Option<&Cib>,
    words: &[String],
) -> Result<Vec<String>, Failure> {
    let mut found: Vec<String> = Vec::new();
    let mut intersect = false;
    for word in words {
        if document.find(word).is_none() && matches!(word.as_str(), "and" | "or") {
            intersect = word == "and";
            continue;
        }
        let named = match_selector(document, base, word)?;
        if std::mem::take(&mut intersect) {
            found.retain(|id| named.contains(id));
        } else {
            found.extend(named);
        }
    }
    Ok(found)
}

/// Returns the objects that one selector matches.
fn match_selector(
    document: &Document,
    base: Option<&Cib>,
    word: &str,
) -> Result<Vec<String>, Failure> {
    let names_where = |predicate: &dyn Fn(ObjectSection, &Element) -> bool| -> Vec<String> {
        let all = document.objects().into_iter();
        let found = all.filter(|(section, element)| predicate(*section, element));
        found
            .map(|(section, element)| object_name(section, element).to_owned())
            .collect()
    };
    let found = if let Some(kind) = word.strip_prefix("type:") {
        // It is not an error if no object has this type.
        return Ok(names_where(&|section, element| {
            object_kind(section, element) == kind || element.is(kind)
        }));
    } else if let Some(tag) = word.strip_prefix("tag:") {
        let tag = document.find(tag).map(|(_, element)| element);
        let members = tag.into_iter().flat_map(Element::children);
        members.filter_map(Element::id).map(str::to_owned).collect()
    } else if let Some(id) = word.strip_prefix("related:") {
        names_where(&|_, element| mentions(element, id) || uses_agent(element, id))
    } else if word == "changed" {
        let old = base.and_then(Cib::configuration).cloned();
        let old = old.map(Document::new);
        return Ok(names_where(&|section, element| {
            let id = object_name(section, element);
            let previous = old.as_ref().and_then(|old| old.find(id));
            previous.map(|(_, element)| element) != Some(element)
        }));
    } else if document.find(word).is_some() {
        vec![word.to_owned()]
    } else if let Ok(pattern) = glob::Pattern::new(word) {
        names_where(&|section, element| pattern.matches(object_name(section, element)))
    } else {
        Vec::new()
    };
    if !found.is_empty() {
        return Ok(found);
    }
    let names = names_where(&|_, _| true);
    let failure = Failure::new(CrmExit::NO_SUCH, format!("there is no object {word:?}"));
    Err(
        match crate::language::closest_match(word, names.iter().map(String::as_str)) {
            Some(suggestion) => failure.with_hint(format!("did you mean {suggestion:?}?")),
            None => failure.with_hint("crm configure show lists all objects"),
        },
    )
}

/// Whether a resource uses this agent, given as `TYPE` or in full.
fn uses_agent(element: &Element, agent: &str) -> bool {
    let parts = ["class", "provider", "type"].map(|name| element.get(name));
    let parts: Vec<&str> = parts.into_iter().flatten().collect();
    element.has("class") && (parts.last() == Some(&agent) || parts.join(":") == agent)
}

/// Formats the selected objects. Secrets are masked only if `secrets` is given.
fn format_objects(
    session: &ConfigSession,
    words: &[String],
    secrets: Option<&SecretMasker>,
) -> Result<String, Failure> {
    let (as_xml, words) = match words.split_first() {
        Some((first, rest)) if first == "xml" => (true, rest),
        _ => (false, words),
    };
    let ids = match words {
        [] => None,
        words => Some(select_objects(
            &session.document,
            Some(&session.base),
            words,
        )?),
    };
    let masked =
        secrets.map(|secrets| Document::new(secrets.masked(session.document.configuration())));
    let document = masked.as_ref().unwrap_or(&session.document);
    Ok(match (ids, as_xml) {
        (None, true) => {
            let mut root = session.base.root().without_children();
            root.push(document.configuration().clone());
            write::pretty(&root)
        }
        (None, false) => document.show(|_, _| true),
        (Some(ids), true) => {
            let elements = ids.iter().filter_map(|id| document.find(id));
            elements
                .map(|(_, element)| write::pretty(element))
                .collect()
        }
        (Some(ids), false) => document
            .show(|section, element| ids.iter().any(|id| id == object_name(section, element))),
    })
}

/// Splits the arguments of `show` into the selectors and a masker that includes the `obscure:`
/// patterns.
fn parse_show_arguments(
    shell: &mut Shell,
    words: &[String],
) -> Result<(Vec<String>, SecretMasker), Failure> {
    let (obscure, words): (Vec<String>, Vec<String>) = words
        .iter()
        .cloned()
        .partition(|word| word.starts_with("obscure:"));
    let mut secrets = masker_for(shell.session()?.base.root());
    for word in &obscure {
        secrets
            .add_pattern(&word["obscure:".len()..])
            .map_err(|why| {
                Failure::usage(format!("{word}: {why}"))
                    .with_hint("use a shell pattern that matches names, for example obscure:ip*")
            })?;
    }
    Ok((words, secrets))
}

/// Prints the selected objects as a JSON array, with secrets masked.
pub(crate) fn show_json(shell: &mut Shell, words: &[String]) -> Result<(), Failure> {
    let (words, secrets) = parse_show_arguments(shell, words)?;
    if words.first().is_some_and(|word| word == "xml") {
        return Err(Failure::usage("xml cannot be combined with --json")
            .with_hint("omit xml; the JSON includes the XML of each object"));
    }
    let session = shell.session()?;
    let ids = select_objects(&session.document, Some(&session.base), &words)?;
    let ids: BTreeSet<&str> = ids.iter().map(String::as_str).collect();
    let is_selected = |id: &str| words.is_empty() || ids.contains(id);
    let objects = configuration::build(session.document.configuration(), &secrets, is_selected);
    if !shell.deferred {
        shell.session = None;
    }
    shell.print_json(&objects)
}

/// Prints the selected objects with secrets masked.
fn show(shell: &mut Shell, words: &[String]) -> Result<(), Failure> {
    let (words, secrets) = parse_show_arguments(shell, words)?;
    let text = format_objects(shell.session()?, &words, Some(&secrets))?;
    if !shell.deferred {
        shell.session = None;
    }
    if text.is_empty() {
        return Ok(());
    }
    shell.print_line(&text)
}

fn delete(shell: &mut Shell, ids: &[String]) -> Result<(), Failure> {
    // Only a live cluster has running resources to protect. Changes to a shadow CIB or a file are
    // previewed when they are committed.
    if !shell.force && shell.access.live() {
        let cib = shell.cib()?;
        let facts = facts_of(&cib);
        for id in ids {
            if let Some(node) = running_on(&facts, id) {
                return Err(Failure::new(
                    CrmExit::UNSAFE,
                    format!("cannot delete {id:?}: it runs on {node}"),
                )
                .with_hint(format!(
                    "stop it first: crm -w resource stop {id} (or delete it with --force)"
                )));
            }
        }
    }
    let mut also_deleted = Vec::new();
    apply_change(shell, |session| {
        let mut changed = session.document.clone();
        for id in ids {
            // A member may already have been deleted with its group.
            if also_deleted.contains(id) {
                continue;
            }
            also_deleted.extend(
                changed
                    .delete(id)
                    .map_err(|message| Failure::new(CrmExit::NO_SUCH, message))?,
            );
        }
        session.document = changed;
        Ok(())
    })?;
    for id in also_deleted.iter().filter(|id| !ids.contains(id)) {
        shell.print_line(&format!("also deleted: {id}"))?;
    }
    Ok(())
}

fn rename(shell: &mut Shell, old: &str, new: &str) -> Result<(), Failure> {
    if !crate::language::is_id(new) {
        return Err(
            Failure::usage(format!("{new:?} is not a valid id")).with_hint(
                "an id begins with a letter or _ and has letters, digits, '-', '_' and '.'",
            ),
        );
    }
    let facts = facts_of(&shell.cib()?);
    if let Some(node) = running_on(&facts, old)
        && !shell.force
        && shell.access.live()
    {
        return Err(Failure::new(
            CrmExit::UNSAFE,
            format!("cannot rename {old:?}: it runs on {node}"),
        )
        .with_hint(format!("stop it first: crm -w resource stop {old}")));
    }
    let document = &shell.session()?.document;
    if document.find(old).is_none() {
        return Err(
            Failure::new(CrmExit::NO_SUCH, format!("there is no object {old:?}"))
                .with_hint("crm configure show lists all objects"),
        );
    }
    if document.configuration().find_id(new).is_some() {
        return Err(
            Failure::new(CrmExit::EXISTS, format!("the id {new:?} is taken"))
                .with_hint("choose another id"),
        );
    }
    super::secret::carry_over(shell, old, new)?;
    apply_change(shell, |session| {
        session.document = session.document.rename(old, new);
        Ok(())
    })
}

fn modgroup(
    shell: &mut Shell,
    group: &str,
    add: bool,
    member: &str,
    place: &[String],
) -> Result<(), Failure> {
    if !add && !place.is_empty() {
        shell.warn(&format!("{:?} has no effect with remove", place.join(" ")));
    }
    apply_change(shell, |session| {
        let Some((_, element)) = session
            .document
            .find(group)
            .filter(|(_, element)| element.is("group"))
        else {
            return Err(Failure::new(
                CrmExit::NO_SUCH,
                format!("there is no group {group:?}"),
            ));
        };
        let mut members: Vec<&str> = element
            .children()
            .filter(|child| child.is("primitive"))
            .filter_map(Element::id)
            .collect();
        let at = members.iter().position(|id| *id == member);
        match (add, at) {
            (true, Some(_)) => {
                return Err(Failure::new(
                    CrmExit::EXISTS,
                    format!("{member:?} is already in {group:?}"),
                ));
            }
            (false, None) => {
                return Err(Failure::new(
                    CrmExit::NO_SUCH,
                    format!("{member:?} is not in {group:?}"),
                ));
            }
            (false, Some(at)) => {
                members.remove(at);
            }
            (true, None) => {
                let at = match place {
                    [] => members.len(),
                    [how, other] if how == "before" || how == "after" => {
                        let found = members.iter().position(|id| id == other).ok_or_else(|| {
                            Failure::new(CrmExit::NO_SUCH, format!("{other:?} is not in {group:?}"))
                        })?;
                        found + usize::from(how == "after")
                    }
                    _ => return Err(Failure::usage("expected before RESOURCE or after RESOURCE")),
                };
                members.insert(at, member);
            }
        }
        if members.is_empty() {
            return Err(Failure::new(
                CrmExit::CONFIG,
                format!("{member:?} is the last member of {group:?}"),
            )
            .with_hint(format!("delete the group: crm configure delete {group}")));
        }
        let text = session.document.text(group).unwrap_or_default();
        let rest = text
            .split_once(" \\\n")
            .map(|(_, rest)| format!(" \\\n{rest}"))
            .unwrap_or_default();
        let source = format!("group {group} {}{rest}", members.join(" "));
        add_statements(&mut session.document, &source, Mode::Define)
    })
}

fn save(shell: &mut Shell, words: &[String]) -> Result<(), Failure> {
    let as_xml = words.first().is_some_and(|word| word == "xml");
    let words = &words[usize::from(as_xml)..];
    let session = shell.session()?;
    // Accept the file name first or, as in crmsh, last. The first word is taken as the file name if
    // the remaining words are valid selectors.
    let selects = |ids: &[String]| select_objects(&session.document, None, ids).is_ok();
    let first = words.split_first();
    let last = words.split_last().filter(|(_, ids)| selects(ids));
    let Some((file, ids)) = first.filter(|(_, ids)| selects(ids)).or(last).or(first) else {
        return Err(Failure::usage("no output file specified")
            .with_hint("crm configure save [xml] FILE [IDS]"));
    };
    let mut selectors: Vec<String> = if as_xml {
        vec!["xml".to_owned()]
    } else {
        Vec::new()
    };
    selectors.extend(ids.iter().cloned());
    let text = format_objects(session, &selectors, None)?;
    if file == "-" {
        shell.print_line(&text)
    } else {
        store_atomically(Path::new(file), &text)
    }
}

fn verify(shell: &mut Shell) -> Result<(), Failure> {
    shell.access.deciding().map(drop)?;
    let session = shell.session()?;
    let root = session.changed();
    let root = cib::upgrade::prepare_for_validation(&root);
    // Line numbers are meaningless for a CIB that came from the daemon.
    let findings = validate::validate_all(&root, !shell.access.live());
    super::commit::report_findings(shell, findings, false)
}

/// Whether `word` is a keyword that starts a configuration statement.
pub fn is_statement(word: &str) -> bool {
    KEYWORDS.contains(&word) || matches!(word, "collocation" | "master")
}

/// Validates and commits the pending changes without asking for confirmation.
#[doc(hidden)]
pub fn commit(shell: &mut Shell, force: bool) -> Result<(), Failure> {
    let options = crate::args::CommitArgs {
        yes: true,
        ..Default::default()
    };
    super::commit::commit(shell, &options, force)
}
