//! XPath evaluation. Elements are numbered from 1 in document order and 0 is the document node, so
//! an element's descendants are the range that follows it.

use std::cell::Cell;

use super::{
    super::{Element, Node},
    Match,
    parse::{Axis, Comparison, Expr, Function, NodeTest, Step},
};

/// Base budget of node visits per evaluation. `FUEL_PER_ELEMENT` is added for each element.
const FUEL: u64 = 5_000_000;
const FUEL_PER_ELEMENT: u64 = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EvalError {
    OutOfFuel,
    NotNodes,
}

pub(super) struct Document<'a> {
    items: Vec<IndexedElement<'a>>,
    fuel: Cell<u64>,
}

struct IndexedElement<'a> {
    element: &'a Element,
    parent: u32,
    /// Exclusive end of the range of descendants.
    end: u32,
    /// Index among the parent's nodes.
    index: u32,
}

/// Identifies an element (`attribute` is 0) or one of its attributes (numbered from 1). Sorts in
/// document order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NodePosition {
    item: u32,
    attribute: u32,
}

impl NodePosition {
    fn element(item: u32) -> Self {
        Self { item, attribute: 0 }
    }
}

enum Value {
    Nodes(Vec<NodePosition>),
    Text(String),
    Number(f64),
    Boolean(bool),
}

/// The evaluation context.
#[derive(Clone, Copy)]
struct Context {
    node: NodePosition,
    position: usize,
    size: usize,
}

impl<'a> Document<'a> {
    pub(super) fn new(root: &'a Element) -> Self {
        let mut document = Self {
            items: vec![IndexedElement {
                element: root,
                parent: 0,
                end: 0,
                index: 0,
            }],
            fuel: Cell::new(0),
        };
        document.add(root, 0, 0);
        document.items[0].end = document.count();
        document
            .fuel
            .set(FUEL + FUEL_PER_ELEMENT * document.items.len() as u64);
        document
    }

    fn count(&self) -> u32 {
        u32::try_from(self.items.len()).unwrap_or(u32::MAX)
    }

    fn add(&mut self, element: &'a Element, parent: u32, index: usize) {
        let item = self.count();
        let index = u32::try_from(index).unwrap_or(u32::MAX);
        self.items.push(IndexedElement {
            element,
            parent,
            end: 0,
            index,
        });
        for (index, node) in element.nodes().iter().enumerate() {
            if let Node::Element(child) = node {
                self.add(child, item, index);
            }
        }
        let end = self.count();
        self.items[item as usize].end = end;
    }

    pub(super) fn evaluate(&self, expr: &Expr) -> Result<Vec<NodePosition>, EvalError> {
        let context = Context {
            node: NodePosition::element(0),
            position: 1,
            size: 1,
        };
        self.evaluate_nodes(expr, context)
    }

    pub(super) fn build_match(&self, node: NodePosition) -> Match<'a> {
        let element = self.items[node.item as usize].element;
        let mut path = Vec::new();
        let mut at = node.item;
        while at > 1 {
            path.push(self.items[at as usize].index as usize);
            at = self.items[at as usize].parent;
        }
        path.reverse();
        let attribute = (node.attribute as usize).checked_sub(1);
        let attribute = attribute.and_then(|index| element.attrs().nth(index));
        Match {
            element,
            path,
            attribute,
        }
    }

    fn consume_fuel(&self, amount: usize) -> Result<(), EvalError> {
        let left = self
            .fuel
            .get()
            .checked_sub(amount as u64 + 1)
            .ok_or(EvalError::OutOfFuel)?;
        self.fuel.set(left);
        Ok(())
    }

    fn evaluate_nodes(
        &self,
        expr: &Expr,
        context: Context,
    ) -> Result<Vec<NodePosition>, EvalError> {
        match self.evaluate_value(expr, context)? {
            Value::Nodes(nodes) => Ok(nodes),
            _ => Err(EvalError::NotNodes),
        }
    }

    fn evaluate_value(&self, expr: &Expr, context: Context) -> Result<Value, EvalError> {
        self.consume_fuel(0)?;
        Ok(match expr {
            Expr::Or(a, b) => Value::Boolean(
                self.evaluate_boolean(a, context)? || self.evaluate_boolean(b, context)?,
            ),
            Expr::And(a, b) => Value::Boolean(
                self.evaluate_boolean(a, context)? && self.evaluate_boolean(b, context)?,
            ),
            Expr::Compare(comparison, a, b) => {
                let (a, b) = (
                    self.evaluate_value(a, context)?,
                    self.evaluate_value(b, context)?,
                );
                Value::Boolean(self.compare(*comparison, &a, &b)?)
            }
            Expr::Sum(a, b) => {
                Value::Number(self.evaluate_number(a, context)? + self.evaluate_number(b, context)?)
            }
            Expr::Difference(a, b) => {
                Value::Number(self.evaluate_number(a, context)? - self.evaluate_number(b, context)?)
            }
            Expr::Negative(a) => Value::Number(-self.evaluate_number(a, context)?),
            Expr::Union(a, b) => {
                let mut nodes = self.evaluate_nodes(a, context)?;
                nodes.extend(self.evaluate_nodes(b, context)?);
                nodes.sort_unstable();
                nodes.dedup();
                Value::Nodes(nodes)
            }
            Expr::Literal(text) => Value::Text(text.clone()),
            Expr::Number(number) => Value::Number(*number),
            Expr::Call(function, arguments) => self.call(*function, arguments, context)?,
            Expr::Filter(primary, predicates, steps) => {
                let mut nodes = self.evaluate_nodes(primary, context)?;
                for predicate in predicates {
                    nodes = self.filter(nodes, predicate)?;
                }
                Value::Nodes(self.walk(nodes, steps)?)
            }
            Expr::Path { absolute, steps } => {
                let start = if *absolute {
                    NodePosition::element(0)
                } else {
                    context.node
                };
                Value::Nodes(self.walk(vec![start], steps)?)
            }
        })
    }

    fn walk(
        &self,
        mut nodes: Vec<NodePosition>,
        steps: &[Step],
    ) -> Result<Vec<NodePosition>, EvalError> {
        let mut steps = steps;
        while let Some((step, rest)) = steps.split_first() {
            steps = rest;
            // `//name` is `descendant-or-self::node()/child::name`. Without a positional predicate,
            // one descendant scan suffices.
            let below = step.axis == Axis::DescendantOrSelf
                && step.test == NodeTest::Any
                && step.predicates.is_empty();
            if below
                && let Some((next, rest)) = steps.split_first()
                && next.axis == Axis::Child
                && !next.predicates.iter().any(Expr::is_positional)
            {
                let next = Step {
                    axis: Axis::Descendant,
                    ..next.clone()
                };
                nodes = self.step(&nodes, &next)?;
                steps = rest;
            } else {
                nodes = self.step(&nodes, step)?;
            }
        }
        Ok(nodes)
    }

    fn step(&self, from: &[NodePosition], step: &Step) -> Result<Vec<NodePosition>, EvalError> {
        let mut out = Vec::new();
        for node in from {
            let mut found = self.candidates(*node, step)?;
            for predicate in &step.predicates {
                found = self.filter(found, predicate)?;
            }
            out.extend(found);
        }
        out.sort_unstable();
        out.dedup();
        Ok(out)
    }

    /// Returns the nodes on the step's axis that pass its node test. On reverse axes the nearest
    /// comes first.
    fn candidates(&self, node: NodePosition, step: &Step) -> Result<Vec<NodePosition>, EvalError> {
        let item = &self.items[node.item as usize];
        let mut out = Vec::new();
        let mut visit = |at: u32| {
            let candidate = &self.items[at as usize];
            let is_match = match &step.test {
                NodeTest::Any => true,
                NodeTest::Named => at > 0,
                NodeTest::Name(name) => at > 0 && candidate.element.is(name),
            };
            if is_match {
                out.push(NodePosition::element(at));
            }
        };
        if node.attribute > 0 {
            match step.axis {
                Axis::SelfNode | Axis::DescendantOrSelf if step.test == NodeTest::Any => {
                    out.push(node);
                }
                Axis::Parent => visit(node.item),
                Axis::Ancestor | Axis::AncestorOrSelf => {
                    self.ancestors(node.item, true, &mut visit)?;
                }
                _ => {}
            }
            return Ok(out);
        }
        match step.axis {
            Axis::Attribute => {
                if node.item > 0 {
                    self.consume_fuel(item.element.attr_count())?;
                    for (index, (name, _)) in (1u32..).zip(item.element.attrs()) {
                        if !matches!(&step.test, NodeTest::Name(wanted) if wanted != name) {
                            out.push(NodePosition {
                                item: node.item,
                                attribute: index,
                            });
                        }
                    }
                }
            }
            Axis::Child => {
                let mut at = node.item + 1;
                while at < item.end {
                    self.consume_fuel(0)?;
                    visit(at);
                    at = self.items[at as usize].end;
                }
            }
            Axis::SelfNode => visit(node.item),
            Axis::Parent => {
                if node.item > 0 {
                    visit(item.parent);
                }
            }
            Axis::Descendant | Axis::DescendantOrSelf => {
                let first = node.item + u32::from(step.axis == Axis::Descendant);
                self.consume_fuel((item.end - node.item) as usize)?;
                (first..item.end).for_each(visit);
            }
            Axis::Ancestor => self.ancestors(node.item, false, &mut visit)?,
            Axis::AncestorOrSelf => self.ancestors(node.item, true, &mut visit)?,
            Axis::FollowingSibling => {
                if node.item > 0 {
                    let mut at = item.end;
                    while at < self.items[item.parent as usize].end {
                        self.consume_fuel(0)?;
                        visit(at);
                        at = self.items[at as usize].end;
                    }
                }
            }
            Axis::PrecedingSibling => {
                if node.item > 0 {
                    let mut at = item.parent + 1;
                    while at < node.item {
                        self.consume_fuel(0)?;
                        visit(at);
                        at = self.items[at as usize].end;
                    }
                    out.reverse();
                }
            }
        }
        Ok(out)
    }

    fn ancestors(
        &self,
        item: u32,
        include_self: bool,
        visit: &mut impl FnMut(u32),
    ) -> Result<(), EvalError> {
        let mut at = item;
        if include_self {
            visit(at);
        }
        while at > 0 {
            self.consume_fuel(0)?;
            at = self.items[at as usize].parent;
            visit(at);
        }
        Ok(())
    }

    fn filter(
        &self,
        nodes: Vec<NodePosition>,
        predicate: &Expr,
    ) -> Result<Vec<NodePosition>, EvalError> {
        let size = nodes.len();
        let mut out = Vec::new();
        for (index, node) in nodes.into_iter().enumerate() {
            let context = Context {
                node,
                position: index + 1,
                size,
            };
            let passes = match self.evaluate_value(predicate, context)? {
                Value::Number(number) => number == context.position as f64,
                other => self.is_true(&other),
            };
            if passes {
                out.push(node);
            }
        }
        Ok(out)
    }

    fn call(
        &self,
        function: Function,
        arguments: &[Expr],
        context: Context,
    ) -> Result<Value, EvalError> {
        let text = |index: usize| -> Result<String, EvalError> {
            match arguments.get(index) {
                Some(argument) => self
                    .evaluate_value(argument, context)
                    .map(|v| self.text_of(&v)),
                None => Ok(self.text_at(context.node)),
            }
        };
        Ok(match function {
            Function::Last => Value::Number(context.size as f64),
            Function::Position => Value::Number(context.position as f64),
            Function::Count => {
                Value::Number(self.evaluate_nodes(&arguments[0], context)?.len() as f64)
            }
            Function::Name => {
                let node = match arguments.first() {
                    Some(argument) => self.evaluate_nodes(argument, context)?.first().copied(),
                    None => Some(context.node),
                };
                Value::Text(node.map(|node| self.name_at(node)).unwrap_or_default())
            }
            Function::String => Value::Text(text(0)?),
            Function::Concat => {
                let parts: Result<String, EvalError> = (0..arguments.len()).map(text).collect();
                Value::Text(parts?)
            }
            Function::StartsWith => Value::Boolean(text(0)?.starts_with(&text(1)?)),
            Function::Contains => Value::Boolean(text(0)?.contains(&text(1)?)),
            Function::SubstringBefore => {
                let (whole, part) = (text(0)?, text(1)?);
                Value::Text(
                    whole
                        .split_once(&part)
                        .map_or("", |(before, _)| before)
                        .into(),
                )
            }
            Function::SubstringAfter => {
                let (whole, part) = (text(0)?, text(1)?);
                Value::Text(
                    whole
                        .split_once(&part)
                        .map_or("", |(_, after)| after)
                        .into(),
                )
            }
            Function::StringLength => Value::Number(text(0)?.chars().count() as f64),
            Function::NormalizeSpace => {
                let words: Vec<String> = text(0)?.split_whitespace().map(Into::into).collect();
                Value::Text(words.join(" "))
            }
            Function::Not => Value::Boolean(!self.evaluate_boolean(&arguments[0], context)?),
            Function::True => Value::Boolean(true),
            Function::False => Value::Boolean(false),
            Function::Boolean => Value::Boolean(self.evaluate_boolean(&arguments[0], context)?),
            Function::Number => Value::Number(to_number(&text(0)?)),
        })
    }

    fn evaluate_boolean(&self, expr: &Expr, context: Context) -> Result<bool, EvalError> {
        Ok(self.is_true(&self.evaluate_value(expr, context)?))
    }

    fn evaluate_number(&self, expr: &Expr, context: Context) -> Result<f64, EvalError> {
        Ok(self.number_of(&self.evaluate_value(expr, context)?))
    }

    fn is_true(&self, value: &Value) -> bool {
        match value {
            Value::Nodes(nodes) => !nodes.is_empty(),
            Value::Text(text) => !text.is_empty(),
            Value::Number(number) => *number != 0.0 && !number.is_nan(),
            Value::Boolean(boolean) => *boolean,
        }
    }

    fn number_of(&self, value: &Value) -> f64 {
        match value {
            Value::Number(number) => *number,
            Value::Boolean(boolean) => f64::from(u8::from(*boolean)),
            other => to_number(&self.text_of(other)),
        }
    }

    fn text_of(&self, value: &Value) -> String {
        match value {
            Value::Nodes(nodes) => nodes.first().map(|p| self.text_at(*p)).unwrap_or_default(),
            Value::Text(text) => text.clone(),
            Value::Number(number) => number.to_string(),
            Value::Boolean(boolean) => boolean.to_string(),
        }
    }

    fn text_at(&self, node: NodePosition) -> String {
        let element = self.items[node.item as usize].element;
        match (node.attribute as usize).checked_sub(1) {
            Some(index) => element
                .attrs()
                .nth(index)
                .map(|(_, v)| v.into())
                .unwrap_or_default(),
            None => element.descendants().map(Element::text).collect(),
        }
    }

    fn name_at(&self, node: NodePosition) -> String {
        let element = self.items[node.item as usize].element;
        match (node.attribute as usize).checked_sub(1) {
            Some(index) => element
                .attrs()
                .nth(index)
                .map(|(n, _)| n.into())
                .unwrap_or_default(),
            None if node.item == 0 => String::new(),
            None => element.tag().into(),
        }
    }

    fn compare(&self, operator: Comparison, a: &Value, b: &Value) -> Result<bool, EvalError> {
        let equality = matches!(operator, Comparison::Equal | Comparison::Unequal);
        match (a, b) {
            (Value::Nodes(_), Value::Boolean(_)) | (Value::Boolean(_), Value::Nodes(_)) => {
                Ok(compare_booleans(operator, self.is_true(a), self.is_true(b)))
            }
            (Value::Nodes(nodes), other) => {
                self.consume_fuel(nodes.len())?;
                for node in nodes {
                    let text = Value::Text(self.text_at(*node));
                    if self.compare(operator, &text, other)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            (other, Value::Nodes(nodes)) => {
                self.consume_fuel(nodes.len())?;
                for node in nodes {
                    let text = Value::Text(self.text_at(*node));
                    if self.compare(operator, other, &text)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            (Value::Boolean(_), _) | (_, Value::Boolean(_)) if equality => {
                Ok(compare_booleans(operator, self.is_true(a), self.is_true(b)))
            }
            (Value::Text(a), Value::Text(b)) if equality => {
                Ok((a == b) == (operator == Comparison::Equal))
            }
            _ => {
                let (a, b) = (self.number_of(a), self.number_of(b));
                Ok(match operator {
                    Comparison::Equal => a == b,
                    Comparison::Unequal => a != b,
                    Comparison::Less => a < b,
                    Comparison::LessOrEqual => a <= b,
                    Comparison::Greater => a > b,
                    Comparison::GreaterOrEqual => a >= b,
                })
            }
        }
    }
}

fn compare_booleans(operator: Comparison, a: bool, b: bool) -> bool {
    match operator {
        Comparison::Equal => a == b,
        Comparison::Unequal => a != b,
        Comparison::Less => !a & b,
        Comparison::LessOrEqual => a <= b,
        Comparison::Greater => a & !b,
        Comparison::GreaterOrEqual => a >= b,
    }
}

fn to_number(text: &str) -> f64 {
    let trimmed = text.trim();
    let plain = trimmed.strip_prefix('-').unwrap_or(trimmed);
    let is_number = !plain.is_empty() && plain.bytes().all(|b| b.is_ascii_digit() || b == b'.');
    if is_number {
        trimmed.parse().unwrap_or(f64::NAN)
    } else {
        f64::NAN
    }
}
