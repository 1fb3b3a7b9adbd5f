//! `crm resource trace` and `untrace`: enables or disables agent tracing for selected operations.

use crate::{
    args::TraceArgs,
    failure::Failure,
    ops::{object, resource::unknown_resource_error},
    shell::Shell,
    terms::{CrmExit, span},
    xml::Element,
};

/// Operations traced by default.
const DEFAULT_OPERATIONS: [&str; 3] = ["start", "stop", "monitor"];

/// All operations that the cluster invokes on an agent.
const ALL_OPERATIONS: [&str; 9] = [
    "start",
    "stop",
    "monitor",
    "promote",
    "demote",
    "notify",
    "migrate_to",
    "migrate_from",
    "reload-agent",
];

/// Enables or disables tracing.
pub(crate) fn run(shell: &mut Shell, trace: &TraceArgs, on: bool) -> Result<(), Failure> {
    let trace = &normalize(trace)?;
    if trace.folder.is_some() && !on {
        shell.warn("the directory has no effect with untrace");
    }
    let id = trace.id.as_str();
    let mut found = 0;
    shell.edit(|root| {
        let (element, _) = object::find_resource_element(root, id)
            .ok_or_else(|| unknown_resource_error(root, id))?;
        ensure_known_operation(element, id, trace)?;
        if !element.is("primitive") {
            return Err(
                Failure::usage(format!("cannot trace {id}: it is a {}", element.tag()))
                    .with_hint("specify a primitive: only primitives have agents"),
            );
        }
        let inherited = inherited_operations(root, element);
        object::with_resource(root, id, &mut |element| {
            found = set_trace_parameters(element, id, trace, on, &inherited);
        });
        Ok(())
    })?;
    if found == 0 {
        let what = trace.op.as_deref().unwrap_or("operation");
        return Err(
            Failure::new(CrmExit::NO_SUCH, format!("{id}: no {what} is traced"))
                .with_hint("crm configure show marks traced operations: op ... trace_ra=1"),
        );
    }
    if on {
        let dir = trace.folder.as_deref();
        let dir = dir.unwrap_or("/var/lib/heartbeat/trace_ra");
        shell.print_line(&format!(
            "{id}: if its agent supports tracing, traces are written under {dir}; stop with \
             crm resource untrace {id}"
        ))?;
    }
    Ok(())
}

/// Recognizes a directory in place of the interval, and expands `probe` to a monitor with interval
/// 0.
fn normalize(trace: &TraceArgs) -> Result<TraceArgs, Failure> {
    let mut trace = trace.clone();
    if trace.folder.is_none() {
        trace.folder = trace.interval.take_if(|word| word.starts_with('/'));
    }
    if let Some(interval) = trace.interval.as_deref()
        && span::parse_ms(interval).is_err()
    {
        return Err(Failure::usage(format!(
            "{interval:?} is neither an interval nor an absolute path"
        ))
        .with_hint("crm resource trace RESOURCE [OPERATION [INTERVAL] [DIRECTORY]]"));
    }
    if trace.op.as_deref() == Some("probe") {
        trace.op = Some("monitor".to_owned());
        trace.interval = Some("0".to_owned());
    }
    Ok(trace)
}

/// Rejects an operation that is neither standard nor configured, since it would never run.
fn ensure_known_operation(element: &Element, id: &str, trace: &TraceArgs) -> Result<(), Failure> {
    let Some(name) = trace.op.as_deref() else {
        return Ok(());
    };
    let configured = element.child("operations").into_iter();
    let mut configured = configured.flat_map(Element::children);
    if ALL_OPERATIONS.contains(&name) || configured.any(|op| op.get("name") == Some(name)) {
        return Ok(());
    }
    Err(
        Failure::usage(format!("{id} has no operation {name:?}")).with_hint(format!(
            "valid operations are {}, and any that are configured",
            ALL_OPERATIONS.join(", ")
        )),
    )
}

/// Returns copies of the template's operations, with ids for this resource. A resource's own
/// operation overrides all template operations of the same kind.
fn inherited_operations(root: &Element, element: &Element) -> Vec<Element> {
    fn prefix_ids(element: &mut Element, id: &str) {
        if let Some(old) = element.id().map(str::to_owned) {
            element.set("id", &format!("{id}-{old}"));
        }
        for child in element.children_mut() {
            prefix_ids(child, id);
        }
    }
    let template = element
        .get("template")
        .and_then(|template| object::find_resource_element(root, template));
    let operations = template.and_then(|(template, _)| template.child("operations"));
    let mut inherited: Vec<Element> = operations
        .into_iter()
        .flat_map(Element::children)
        .cloned()
        .collect();
    for op in &mut inherited {
        prefix_ids(op, element.id().unwrap_or_default());
    }
    inherited
}

/// Returns the name and role of an operation. A resource's operation overrides the template
/// operations with the same key.
fn override_key(op: &Element) -> (String, String) {
    let role = op.get("role").unwrap_or_default().to_ascii_lowercase();
    let plain = matches!(role.as_str(), "" | "started" | "unpromoted" | "slave");
    let name = op.get("name").unwrap_or_default().to_owned();
    (name, if plain { String::new() } else { role })
}

/// Adds or removes the trace parameters. Returns the number of operations affected.
fn set_trace_parameters(
    element: &mut Element,
    id: &str,
    trace: &TraceArgs,
    on: bool,
    inherited: &[Element],
) -> usize {
    let interval_ms = trace
        .interval
        .as_deref()
        .map(|text| span::ms_or_zero(Some(text)));
    let is_selected = |op: &Element| {
        trace
            .op
            .as_deref()
            .is_none_or(|name| op.get("name") == Some(name))
            && interval_ms.is_none_or(|ms| span::ms_or_zero(op.get("interval")) == ms)
    };
    if on {
        let operations = element.child_or_new("operations");
        let named: Vec<&str> = trace
            .op
            .as_deref()
            .map_or_else(|| DEFAULT_OPERATIONS.to_vec(), |op| vec![op]);
        for name in named {
            let own: Vec<_> = operations.children().map(override_key).collect();
            let named = inherited.iter().filter(|op| op.get("name") == Some(name));
            for op in named.filter(|op| !own.contains(&override_key(op))) {
                operations.push(op.clone());
            }
            let exists = operations
                .children()
                .any(|op| op.get("name") == Some(name) && is_selected(op));
            // If the operation is not configured, add it to hold the trace parameters. Add a
            // monitor only if the user asked for it by name, since no recurring monitor runs unless
            // one is configured.
            if !exists && (name != "monitor" || trace.op.is_some()) {
                let interval = trace.interval.as_deref().unwrap_or("0");
                operations.push(
                    Element::new("op")
                        .with("id", format!("{id}-{name}-{interval}"))
                        .with("name", name)
                        .with("interval", interval),
                );
            }
        }
    }
    let Some(operations) = element.children_mut().find(|child| child.is("operations")) else {
        return 0;
    };
    let mut found = 0;
    for op in operations.children_mut().filter(|op| is_selected(op)) {
        let was_traced = remove_trace_parameters(op);
        if on {
            let own = op.id().unwrap_or_default().to_owned();
            let mut pairs = vec![("trace_ra", "1")];
            pairs.extend(trace.folder.as_deref().map(|dir| ("trace_dir", dir)));
            let set = op.child_or_new("instance_attributes");
            if !set.has("id") {
                set.set("id", &format!("{own}-instance_attributes"));
            }
            for (name, value) in pairs {
                set.push(
                    Element::new("nvpair")
                        .with("id", format!("{own}-instance_attributes-{name}"))
                        .with("name", name)
                        .with("value", value),
                );
            }
        }
        found += usize::from(was_traced || on);
    }
    // Remove operations that were added only for tracing.
    if !on {
        operations.retain_children(|op| {
            let bare = op.children().next().is_none() && !op.has("timeout");
            let once = span::ms_or_zero(op.get("interval")) == 0;
            !(bare && once && op.attrs().len() == 3 && is_selected(op))
        });
        let others = operations.children().filter(|op| !inherited.contains(op));
        let others: Vec<_> = others.map(override_key).collect();
        operations
            .retain_children(|op| !inherited.contains(op) || others.contains(&override_key(op)));
        if operations.children().next().is_none() {
            element.retain_children(|child| !child.is("operations"));
        }
    }
    found
}

fn remove_trace_parameters(op: &mut Element) -> bool {
    let mut was_traced = false;
    for set in op
        .children_mut()
        .filter(|child| child.is("instance_attributes"))
    {
        set.retain_children(|pair| {
            let is_trace = matches!(pair.get("name"), Some("trace_ra" | "trace_dir"));
            was_traced |= is_trace;
            !is_trace
        });
    }
    op.retain_children(|set| !set.is("instance_attributes") || set.children().next().is_some());
    was_traced
}

#[cfg(test)]
mod tests {
    use super::*;

    fn primitive() -> Element {
        let text = "<primitive id='a' class='ocf' provider='x' type='y'><operations>\
            <op id='m' name='monitor' interval='10s'/></operations></primitive>";
        crate::xml::parse(text.as_bytes(), &crate::xml::Limits::CIB).expect("well-formed")
    }

    #[test]
    fn untrace_restores_original_configuration() {
        let trace = TraceArgs {
            id: "a".into(),
            op: None,
            interval: None,
            folder: Some("/t".into()),
        };
        let mut element = primitive();
        assert_eq!(
            set_trace_parameters(&mut element, "a", &trace, true, &[]),
            3
        );
        let traced = element
            .descendants()
            .filter(|pair| pair.get("name") == Some("trace_ra"));
        assert_eq!(traced.count(), 3);
        assert_eq!(
            set_trace_parameters(&mut element, "a", &trace, false, &[]),
            3
        );
        assert_eq!(element, primitive());
        assert_eq!(
            set_trace_parameters(&mut element, "a", &trace, false, &[]),
            0
        );
    }

    #[test]
    fn tracing_preserves_template_operations() {
        let text = "<cib><configuration><resources><template id='t' class='ocf' provider='x' type='y'><operations>\
            <op id='t-start' name='start' interval='0' timeout='300s'/><op id='t-10' name='monitor' interval='10s'/>\
            <op id='t-20' name='monitor' interval='20s'/></operations></template><primitive id='a' template='t'/>\
            </resources></configuration></cib>";
        let root =
            crate::xml::parse(text.as_bytes(), &crate::xml::Limits::CIB).expect("well-formed");
        let before = root.find_id("a").expect("the item exists").clone();
        let trace = TraceArgs {
            id: "a".into(),
            op: Some("monitor".into()),
            interval: Some("0".into()),
            folder: None,
        };
        let (mut element, inherited) = (before.clone(), inherited_operations(&root, &before));
        assert_eq!(
            set_trace_parameters(&mut element, "a", &trace, true, &inherited),
            1
        );
        let intervals = element
            .descendants()
            .filter(|op| op.get("name") == Some("monitor"));
        let intervals: Vec<_> = intervals.filter_map(|op| op.get("interval")).collect();
        assert_eq!(intervals, ["10s", "20s", "0"]);
        assert_eq!(
            set_trace_parameters(&mut element, "a", &trace, false, &inherited),
            1
        );
        assert_eq!(element, before);
    }
}
