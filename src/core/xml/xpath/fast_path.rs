//! Fast path for the simple paths that daemons use constantly, such as
//! `/cib/status/node_state[@id='1']`. They are evaluated without numbering the document.

use super::{
    super::Element,
    Match,
    parse::{Axis, Comparison, Expr, Function, NodeTest, Step},
};

/// Returns the matches, or `None` if the expression is too complex for the fast path.
pub(super) fn select<'a>(expr: &Expr, root: &'a Element) -> Option<Vec<Match<'a>>> {
    let Expr::Path {
        absolute: true,
        steps,
    } = expr
    else {
        return None;
    };
    if steps.is_empty() || !steps.iter().all(is_simple_step) {
        return None;
    }
    let mut found = Vec::new();
    if matches_step(root, &steps[0]) {
        walk(root, &steps[1..], &mut Vec::new(), &mut found);
    }
    Some(found)
}

fn walk<'a>(
    element: &'a Element,
    steps: &[Step],
    path: &mut Vec<usize>,
    found: &mut Vec<Match<'a>>,
) {
    let Some((step, rest)) = steps.split_first() else {
        found.push(Match {
            element,
            path: path.clone(),
            attribute: None,
        });
        return;
    };
    let matches = step_matcher(step);
    for (index, node) in element.nodes().iter().enumerate() {
        if let Some(child) = node.as_element().filter(|child| matches(child)) {
            path.push(index);
            walk(child, rest, path, found);
            path.pop();
        }
    }
}

fn is_simple_step(step: &Step) -> bool {
    step.axis == Axis::Child
        && step.test != NodeTest::Any
        && (step.predicates.iter()).all(|predicate| evaluate_predicate(predicate, None).is_some())
}

/// Like `matches_step`, for many siblings: a leading `[@name='value']` rejects most of them cheaply.
fn step_matcher(step: &Step) -> impl Fn(&Element) -> bool {
    let required = step.predicates.first().and_then(attribute_equality);
    let required = required.map(|(name, value)| Element::attribute_test(name, value));
    move |element| required.as_ref().is_none_or(|test| test(element)) && matches_step(element, step)
}

/// Returns the name and value in `@name='value'`.
fn attribute_equality(expr: &Expr) -> Option<(&str, &str)> {
    let Expr::Compare(Comparison::Equal, a, b) = expr else {
        return None;
    };
    match (&**a, &**b) {
        (Expr::Literal(value), path) | (path, Expr::Literal(value)) => {
            Some((attribute_name(path)?, value))
        }
        _ => None,
    }
}

fn matches_step(element: &Element, step: &Step) -> bool {
    let named = match &step.test {
        NodeTest::Name(name) => element.is(name),
        NodeTest::Named | NodeTest::Any => true,
    };
    let holds = |predicate| evaluate_predicate(predicate, Some(element)) == Some(true);
    named && step.predicates.iter().all(holds)
}

/// Whether a relative path of simple steps selects anything below `element`.
fn has_match(element: &Element, steps: &[Step]) -> bool {
    steps.split_first().is_none_or(|(step, rest)| {
        let matches = step_matcher(step);
        (element.children()).any(|child| matches(child) && has_match(child, rest))
    })
}

/// Evaluates a predicate that tests for attributes, their values, and descendants on simple paths.
/// Returns `None` for any other kind of predicate, which does not depend on the element.
fn evaluate_predicate(expr: &Expr, element: Option<&Element>) -> Option<bool> {
    match expr {
        Expr::And(a, b) => Some(evaluate_predicate(a, element)? & evaluate_predicate(b, element)?),
        Expr::Call(Function::Not, arguments) => match arguments.as_slice() {
            [argument] => evaluate_predicate(argument, element).map(|holds| !holds),
            _ => None,
        },
        Expr::Compare(..) => {
            let (name, value) = attribute_equality(expr)?;
            Some(element.and_then(|it| it.get(name)) == Some(value))
        }
        Expr::Path {
            absolute: false,
            steps,
        } if !steps.is_empty() && steps.iter().all(is_simple_step) => {
            Some(element.is_some_and(|it| has_match(it, steps)))
        }
        path => {
            let name = attribute_name(path)?;
            Some(element.is_some_and(|it| it.has(name)))
        }
    }
}

fn attribute_name(expr: &Expr) -> Option<&str> {
    match expr {
        Expr::Path {
            absolute: false,
            steps,
        } => match steps.as_slice() {
            [
                Step {
                    axis: Axis::Attribute,
                    test: NodeTest::Name(name),
                    predicates,
                },
            ] if predicates.is_empty() => Some(name),
            _ => None,
        },
        _ => None,
    }
}
