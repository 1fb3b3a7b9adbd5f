//! `crm configure` subcommands that show or change a single item: an option, an attribute, an
//! operation or the schema.

use std::time::Duration;

use crate::{
    cib::{Cib, Command, Op, Target, config::options},
    cmd::commit::apply_change,
    failure::Failure,
    ops::{agents, object, resource::unknown_resource_error},
    process::{self, ProcessExit, ProcessSpec},
    shell::Shell,
    terms::{CrmExit, span},
    xml::{self, Element, Limits},
};

/// Timeout for a filter program.
const FILTER_TIMEOUT: Duration = Duration::from_secs(60);

/// Prints the effective values of cluster options, configured or default. Without names, lists the
/// known options.
pub(super) fn get_properties(shell: &mut Shell, names: &[String]) -> Result<(), Failure> {
    if names.is_empty() {
        let mut known = options::OPTIONS.iter();
        return known.try_for_each(|option| shell.print_line(option.name));
    }
    let effective = crate::clock::effective_options(&Cib::new(shell.session()?.changed()));
    for name in names {
        let value = effective.value(name).ok_or_else(|| {
            let is_known = options::find(name).is_some();
            let text = match is_known {
                true => format!("{name} is not set and has no default"),
                false => format!("there is no cluster option {name:?}, built-in or configured"),
            };
            Failure::new(CrmExit::NO_SUCH, text)
                .with_hint("crm_attribute --list-options=cluster --all lists them")
        })?;
        shell.print_line(value)?;
    }
    Ok(())
}

/// Implements `get_property --true`: prints any spelling of a boolean as `true` or `false`.
pub(super) fn test_property(shell: &mut Shell, name: &str) -> Result<(), Failure> {
    let effective = crate::clock::effective_options(&Cib::new(shell.session()?.changed()));
    shell.print_line(&crate::terms::text::is_true(effective.value(name)).to_string())
}

/// Edits the pending configuration as an XML tree.
fn edit(
    shell: &mut Shell,
    work: impl FnOnce(&mut Element) -> Result<(), Failure>,
) -> Result<(), Failure> {
    apply_change(shell, |session| session.edit(work))
}

fn with_element<T>(
    element: &mut Element,
    id: &str,
    work: &mut dyn FnMut(&mut Element) -> T,
) -> Option<T> {
    if element.id() == Some(id) {
        return Some(work(element));
    }
    element
        .children_mut()
        .find_map(|child| with_element(child, id, work))
}

/// Sets the attribute given as `ID.NAME` or `ID.OPERATION.[INTERVAL.]NAME`.
pub(super) fn set(shell: &mut Shell, path: &str, value: &str) -> Result<(), Failure> {
    // An id may itself contain dots, so use the longest prefix of `path` that is an existing id.
    let root = shell.session()?.changed();
    let exists = |id: &str| {
        let mut all = root.child("configuration").into_iter();
        all.any(|all| all.find_id(id).is_some())
    };
    let mut dots = path.rmatch_indices('.').map(|(at, _)| at);
    let end = dots
        .find(|at| exists(&path[..*at]))
        .or_else(|| path.find('.'));
    let (id, rest) = end.map_or((path, ""), |end| (&path[..end], &path[end + 1..]));
    let (op, name) = rest
        .split_once('.')
        .map_or((None, rest), |(op, name)| (Some(op), name));
    let (interval, name) = name
        .rsplit_once('.')
        .map_or((None, name), |(interval, name)| (Some(interval), name));
    let has_interval = |op: &Element| {
        let own_ms = crate::terms::span::ms_or_zero(op.get("interval"));
        interval.is_none_or(|it| crate::terms::span::parse_ms(it).is_ok_and(|ms| ms == own_ms))
    };
    if name.is_empty() {
        return Err(
            Failure::usage(format!("{path:?} does not name an attribute"))
                .with_hint("ID.NAME, or RESOURCE.OPERATION.NAME"),
        );
    }
    edit(shell, |root| {
        let configuration = root.child_or_new("configuration");
        let done = with_element(configuration, id, &mut |element| match op {
            None => update_attribute(element, name, value),
            Some(op) => {
                let ops = element
                    .children_mut()
                    .filter(|child| child.is("operations"));
                let mut ops = ops.flat_map(Element::children_mut);
                ops.find(|found| found.get("name") == Some(op) && has_interval(found))
                    .is_some_and(|found| {
                        found.set(name, value);
                        true
                    })
            }
        });
        match done {
            Some(true) => Ok(()),
            Some(false) => Err(Failure::new(
                CrmExit::NO_SUCH,
                format!("{id} has no attribute {name:?}"),
            )
            .with_hint(
                "`crm configure set` changes only existing values; add new ones with `crm \
                 resource param` or `crm resource meta`",
            )),
            None => Err(
                Failure::new(CrmExit::NO_SUCH, format!("there is no object {id:?}"))
                    .with_hint("crm configure show lists all objects"),
            ),
        }
    })
}

/// Updates an existing attribute in one of the object's sets or on the object itself.
fn update_attribute(element: &mut Element, name: &str, value: &str) -> bool {
    let sets = ["instance_attributes", "meta_attributes", "utilization"];
    let candidates = element
        .children_mut()
        .filter(|set| sets.contains(&set.tag()))
        .flat_map(Element::children_mut);
    let mut pairs = candidates.filter(|pair| pair.is("nvpair") && pair.get("name") == Some(name));
    if let Some(pair) = pairs.next() {
        pair.set("value", value);
        return true;
    }
    drop(pairs);
    let exists = name != "id" && element.has(name);
    if exists {
        element.set(name, value);
    }
    exists
}

/// Adds a monitor, given as `RESOURCE[:ROLE] INTERVAL[:TIMEOUT]`.
pub(super) fn add_monitor(shell: &mut Shell, rsc: &str, times: &str) -> Result<(), Failure> {
    let (id, role) = rsc
        .split_once(':')
        .map_or((rsc, None), |(id, role)| (id, Some(role)));
    let (interval, timeout) = times
        .split_once(':')
        .map_or((times, None), |(interval, timeout)| {
            (interval, Some(timeout))
        });
    for time in std::iter::once(interval).chain(timeout) {
        span::parse_ms(time).map_err(|_| {
            Failure::usage(format!("{time:?} is not a valid duration"))
                .with_hint("use INTERVAL[:TIMEOUT], for example 10s:20s")
        })?;
    }
    edit(shell, |root| {
        let (element, _) = object::find_resource_element(root, id)
            .ok_or_else(|| unknown_resource_error(root, id))?;
        if !element.is("primitive") {
            return Err(Failure::usage(format!(
                "cannot add a monitor: {id} is a {}",
                element.tag()
            ))
            .with_hint("only primitives are monitored"));
        }
        let mut op_id = format!("{id}-monitor-{interval}");
        op_id.extend(role.map(|role| format!("-{role}")));
        let op = Element::new("op")
            .with("id", op_id)
            .with("name", "monitor")
            .with("interval", interval)
            .with_some("timeout", timeout)
            .with_some("role", role);
        let mut is_duplicate = false;
        object::with_resource(root, id, &mut |element| {
            let operations = element.child_or_new("operations");
            is_duplicate = operations.children().any(|existing| {
                existing.get("name") == Some("monitor")
                    && existing.get("role") == role
                    && span::ms_or_zero(existing.get("interval"))
                        == span::ms_or_zero(Some(interval))
            });
            if !is_duplicate {
                operations.push(op.clone());
            }
        });
        match is_duplicate {
            false => Ok(()),
            true => Err(Failure::new(
                CrmExit::EXISTS,
                format!("{id} already has a monitor with interval {interval}"),
            )
            .with_hint(format!("to change it, run crm configure edit {id}"))),
        }
    })
}

/// Raises operation timeouts to at least the values that the agents advise. A missing start, stop,
/// promote or demote operation is added, unless `op_defaults` already gives it more time.
pub(super) fn default_timeouts(shell: &mut Shell, ids: &[String]) -> Result<(), Failure> {
    let root = shell.session()?.changed();
    let mut advised = Vec::new();
    for id in ids {
        let (element, _) = object::find_resource_element(&root, id)
            .ok_or_else(|| unknown_resource_error(&root, id))?;
        let part = |name: &str| element.get(name).map(str::to_owned);
        let name: Vec<String> = ["class", "provider", "type"]
            .into_iter()
            .filter_map(part)
            .collect();
        let (_, text) = agents::metadata(&name.join(":"))?;
        let metadata = xml::parse(text.as_bytes(), &Limits::METADATA)
            .map_err(|error| Failure::new(CrmExit::DATA, format!("{}: {error}", name.join(":"))))?;
        let actions = metadata
            .child("actions")
            .into_iter()
            .flat_map(Element::children);
        for action in actions {
            let op = action.get("name").unwrap_or_default();
            if let (Some(timeout), "start" | "stop" | "monitor" | "promote" | "demote" | "notify") =
                (action.get("timeout"), op)
            {
                let role = action.get("role").map(str::to_owned);
                advised.push((id.clone(), op.to_owned(), role, timeout.to_owned()));
            }
        }
    }
    let defaults = root.descend(&["configuration", "op_defaults"]).into_iter();
    let default_ms = defaults
        .flat_map(Element::descendants)
        .filter(|pair| pair.is("nvpair") && pair.get("name") == Some("timeout"))
        .map(|pair| span::ms_or_zero(pair.get("value")))
        .max();
    edit(shell, |root| {
        for (id, name, role, timeout) in &advised {
            let may_add = !matches!(name.as_str(), "monitor" | "notify")
                && default_ms.is_none_or(|ms| ms < span::ms_or_zero(Some(timeout.as_str())));
            object::with_resource(root, id, &mut |element| {
                if may_add {
                    add_missing_operation(element, id, name);
                }
                let sections = element
                    .children_mut()
                    .filter(|child| child.is("operations"));
                for op in sections.flat_map(Element::children_mut) {
                    let same = op.get("name") == Some(name.as_str())
                        && (role.is_none() || op.get("role") == role.as_deref());
                    if same
                        && span::ms_or_zero(op.get("timeout"))
                            < span::ms_or_zero(Some(timeout.as_str()))
                    {
                        op.set("timeout", timeout);
                    }
                }
            });
        }
        Ok(())
    })
}

/// Adds a one-time operation to the primitive `id`, unless it has one of that name or takes its
/// operations from another resource.
fn add_missing_operation(primitive: &mut Element, id: &str, name: &str) {
    let operations = primitive.child_or_new("operations");
    let exists = operations.children().any(|op| op.get("name") == Some(name));
    if !exists && !operations.has("id-ref") {
        let op = Element::new("op").with("id", format!("{id}-{name}-0"));
        operations.push(op.with("name", name).with("interval", "0"));
    }
}

/// Shows or changes the schema.
pub(super) fn schema(shell: &mut Shell, name: Option<String>) -> Result<(), Failure> {
    let root = shell.cib()?.into_root();
    let current = root.get("validate-with").unwrap_or("none").to_owned();
    let Some(name) = name else {
        return shell.print_line(&current);
    };
    let input = Element::new("cib").with("validate-with", &name);
    let command = Command::new(Op::Modify, Target::Whole, Some(input));
    shell.access.write(command).map(|_| ())?;
    shell.reload_unless_changed();
    Ok(())
}

/// Replaces objects with the output of a filter program.
pub(super) fn filter(shell: &mut Shell, program: &str, ids: &[String]) -> Result<(), Failure> {
    let session = shell.session()?;
    if let Some(missing) = ids.iter().find(|id| session.document.find(id).is_none()) {
        return Err(
            Failure::new(CrmExit::NO_SUCH, format!("there is no object {missing:?}"))
                .with_hint("crm configure show lists all objects"),
        );
    }
    let text = match ids {
        [] => session.document.show(|_, _| true),
        ids => ids
            .iter()
            .filter_map(|id| session.document.text(id))
            .map(|text| text + "\n")
            .collect(),
    };
    let new = pipe_through(program, text)?;
    super::edit::apply_edited_text(shell, ids, &new)
}

/// Pipes text through a shell command and returns its output.
fn pipe_through(program: &str, text: String) -> Result<String, Failure> {
    let failed = |why: String| {
        Failure::new(CrmExit::ERROR, format!("filter {program:?} failed: {why}"))
            .with_hint("nothing was changed")
    };
    let mut spec = ProcessSpec::new("/bin/sh")
        .arg("-c")
        .arg(program)
        .timeout(FILTER_TIMEOUT);
    for name in ["PATH", "HOME", "LANG"] {
        if let Some(value) = std::env::var_os(name) {
            spec = spec.env(name, value);
        }
    }
    spec.stdin = Some(text.into_bytes());
    spec.output_limit = Limits::STORED.bytes;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let output = runtime.block_on(process::run(spec, std::future::pending()));
    match output.how {
        ProcessExit::Exited(0) if output.stdout.truncated() => {
            Err(failed("output is too large".into()))
        }
        ProcessExit::Exited(0) => Ok(output.stdout.text()),
        ProcessExit::Exited(code) => {
            let stderr = output.stderr.text();
            Err(failed(format!("exit code {code}: {}", stderr.trim())))
        }
        exit => Err(failed(format!("terminated abnormally: {exit:?}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filter_program_rewrites_text() {
        let new =
            pipe_through("sed s/a/b/", "primitive a\n".to_owned()).expect("the filter succeeds");
        assert_eq!(new, "primitive b\n");
        assert!(pipe_through("exit 3", String::new()).is_err());
    }

    #[test]
    fn set_updates_only_existing_attributes() {
        let text = "<primitive id='a' class='ocf'><instance_attributes id='s'>\
            <nvpair id='p' name='ip' value='1'/></instance_attributes></primitive>";
        let mut element = xml::parse(text.as_bytes(), &Limits::CIB).expect("well-formed");
        assert!(update_attribute(&mut element, "ip", "2"));
        assert_eq!(
            element.find_id("p").and_then(|pair| pair.get("value")),
            Some("2")
        );
        assert!(update_attribute(&mut element, "class", "lsb"));
        assert!(
            !update_attribute(&mut element, "id", "b")
                && !update_attribute(&mut element, "nothing", "x")
        );
    }
}
