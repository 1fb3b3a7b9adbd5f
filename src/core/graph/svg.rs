//! Renders a transition graph as SVG without external tools. Lanes are nodes, rows are resources,
//! and time runs left to right. Colours indicate the action type; each box has a tooltip with
//! details.

use std::fmt::Write as _;

use super::layout::{Layout, layout};
use super::{Action, ActionKind, Graph, Point, Task};
use crate::terms::Verb;
use crate::xml::{Element, Node, write};

const ROW_HEIGHT: usize = 30;
const BOX_HEIGHT: usize = 22;
const COLUMN_GAP: usize = 44;
const MARGIN: usize = 14;
const CHAR_WIDTH: usize = 7;
const LANE_GAP: usize = 10;
const FONT_STYLE: &str = "font-family:DejaVu Sans,Verdana,sans-serif;font-size:12px";

/// Fill colour, border colour and legend label.
type BoxStyle = (&'static str, &'static str, &'static str);
const START_STYLE: BoxStyle = ("#d6f0d6", "#2e8b3d", "start");
const STOP_STYLE: BoxStyle = ("#fbe3c4", "#c07a1b", "stop");
const ROLE_STYLE: BoxStyle = ("#e6dcf5", "#7a4fb5", "promote, demote");
const MOVE_STYLE: BoxStyle = ("#d3eef0", "#1f8a92", "migrate, reload");
const MONITOR_STYLE: BoxStyle = ("#dbe8fb", "#3a6fc4", "monitor, cancel");
const FENCE_STYLE: BoxStyle = ("#f6c9c9", "#b3261e", "fence");
const OTHER_STYLE: BoxStyle = ("#f4efcf", "#8a7f2e", "other");
const PSEUDO_STYLE: BoxStyle = ("#f3f3f3", "#8c8c8c", "pseudo-action");
const BOX_STYLES: [BoxStyle; 8] = [
    START_STYLE,
    STOP_STYLE,
    ROLE_STYLE,
    MOVE_STYLE,
    MONITOR_STYLE,
    FENCE_STYLE,
    OTHER_STYLE,
    PSEUDO_STYLE,
];

/// Pixel dimensions shared by the parts of the image.
struct Dimensions {
    /// X offsets of the row names and of the boxes.
    names: usize,
    boxes: usize,
    /// Left edge and width of each column.
    columns: Vec<(usize, usize)>,
    /// Top of each row, and top and height of each lane.
    rows: Vec<usize>,
    lanes: Vec<(usize, usize)>,
    width: usize,
    /// Y coordinate of the bottom of the lanes.
    bottom: usize,
}

impl Dimensions {
    fn compute(graph: &Graph, layout: &Layout) -> Self {
        let text = |text: &str| text.chars().count() * CHAR_WIDTH;
        let lane_names = layout
            .lanes
            .iter()
            .map(|lane| text(lane_name(lane.node.as_deref())));
        let names = MARGIN + 12 + lane_names.max().unwrap_or(0) + 16;
        let row_names = layout.lanes.iter().flat_map(|lane| &lane.rows);
        let boxes = names + row_names.map(|name| text(name)).max().unwrap_or(0) + 18;
        let mut columns = vec![(0, 0); layout.columns];
        for position in &layout.positions {
            let label = label(&graph.synapses[position.at].action);
            let width = &mut columns[position.column].1;
            *width = (text(&label) + 16).max(*width);
        }
        let mut x = boxes;
        for (left, width) in &mut columns {
            *left = x;
            x += *width + COLUMN_GAP;
        }
        let (mut rows, mut lanes, mut y) = (Vec::new(), Vec::new(), 44);
        for lane in &layout.lanes {
            let top = y;
            y += 4;
            for _ in &lane.rows {
                rows.push(y + (ROW_HEIGHT - BOX_HEIGHT) / 2);
                y += ROW_HEIGHT;
            }
            y += 4;
            lanes.push((top, y - top));
            y += LANE_GAP;
        }
        let legend = BOX_STYLES
            .iter()
            .map(|style| text(style.2) + 34)
            .sum::<usize>();
        Dimensions {
            names,
            boxes,
            columns,
            rows,
            lanes,
            width: x.max(legend + 2 * MARGIN).max(420),
            bottom: y,
        }
    }
}

/// Renders the graph as an SVG document. The output is deterministic.
#[must_use]
pub fn svg(graph: &Graph) -> String {
    let layout = layout(graph);
    let sizes = Dimensions::compute(graph, &layout);
    let height = sizes.bottom + 40;
    let mut image = Element::new("svg")
        .with("xmlns", "http://www.w3.org/2000/svg")
        .with("width", sizes.width.to_string())
        .with("height", height.to_string())
        .with("viewBox", format!("0 0 {} {height}", sizes.width))
        .with("style", FONT_STYLE)
        .with_child(
            Element::new("rect")
                .with("width", "100%")
                .with("height", "100%")
                .with("fill", "#ffffff"),
        )
        .with_child(arrow_head())
        .with_child(title(graph));
    for (lane, (top, height)) in layout.lanes.iter().zip(&sizes.lanes) {
        image.push(lane_band(
            &sizes,
            lane_name(lane.node.as_deref()),
            *top,
            *height,
        ));
    }
    let names = layout.lanes.iter().flat_map(|lane| &lane.rows);
    for (name, top) in names.zip(&sizes.rows).filter(|(name, _)| !name.is_empty()) {
        image.push(text_element(sizes.names, top + 15, name).with("fill", "#333333"));
    }
    // Draw arrows first so that boxes cover them.
    for (first, then) in &layout.arrows {
        image.push(arrow(&layout, &sizes, *first, *then));
    }
    for position in &layout.positions {
        let (left, width) = sizes.columns[position.column];
        image.push(action_box(
            &graph.synapses[position.at].action,
            left,
            sizes.rows[position.row],
            width,
        ));
    }
    image.push(legend(sizes.bottom + 8));
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n{}",
        write::pretty(&image)
    )
}

fn lane_name(node: Option<&str>) -> &str {
    node.unwrap_or("cluster")
}

/// Returns a text element at the given position.
fn text_element(x: usize, y: usize, text: &str) -> Element {
    let mut element = Element::new("text")
        .with("x", x.to_string())
        .with("y", y.to_string());
    element.nodes_mut().push(Node::text(text));
    element
}

fn title(graph: &Graph) -> Element {
    let text = match graph.synapses.len() {
        0 => "Nothing to do".to_owned(),
        1 => "1 action".to_owned(),
        count => format!("{count} actions"),
    };
    let text = text + "; arrows point to dependent actions";
    text_element(MARGIN, 26, &text)
        .with("fill", "#333333")
        .with("font-weight", "bold")
}

fn arrow_head() -> Element {
    let head = Element::new("path")
        .with("d", "M0,0 L8,4 L0,8 z")
        .with("fill", "#666666");
    let marker = Element::new("marker")
        .with("id", "head")
        .with("markerWidth", "8")
        .with("markerHeight", "8")
        .with("refX", "7")
        .with("refY", "4")
        .with("orient", "auto")
        .with("markerUnits", "userSpaceOnUse")
        .with_child(head);
    Element::new("defs").with_child(marker)
}

fn lane_band(sizes: &Dimensions, name: &str, top: usize, height: usize) -> Element {
    let band = Element::new("rect")
        .with("x", MARGIN.to_string())
        .with("y", top.to_string())
        .with("width", (sizes.width - 2 * MARGIN).to_string())
        .with("height", height.to_string())
        .with("rx", "4")
        .with("fill", "#fafafa")
        .with("stroke", "#d8d8d8");
    let edge = Element::new("line")
        .with("x1", (sizes.boxes - 10).to_string())
        .with("x2", (sizes.boxes - 10).to_string())
        .with("y1", top.to_string())
        .with("y2", (top + height).to_string())
        .with("stroke", "#e4e4e4");
    let name = text_element(MARGIN + 8, top + height / 2 + 4, name).with("font-weight", "bold");
    Element::new("g").with_children([band, edge, name])
}

fn arrow(layout: &Layout, sizes: &Dimensions, first: usize, then: usize) -> Element {
    let (from, to) = (&layout.positions[first], &layout.positions[then]);
    let (left, width) = sizes.columns[from.column];
    let (x1, y1) = (left + width, sizes.rows[from.row] + BOX_HEIGHT / 2);
    let (x2, y2) = (
        sizes.columns[to.column].0,
        sizes.rows[to.row] + BOX_HEIGHT / 2,
    );
    let spans_columns = to.column > from.column + 1;
    let mut path = format!("M{x1},{y1} ");
    if spans_columns {
        // Route the arrow so that it crosses no box: first vertically, in the gap after the source
        // box, then horizontally between the rows.
        let between = if y2 >= y1 {
            sizes.rows[to.row] - (ROW_HEIGHT - BOX_HEIGHT) / 2
        } else {
            sizes.rows[to.row] + BOX_HEIGHT + (ROW_HEIGHT - BOX_HEIGHT) / 2
        };
        let (turn, end) = (x1 + COLUMN_GAP / 2, x2 - COLUMN_GAP / 2);
        let _ = write!(
            path,
            "C{turn},{y1} {},{between} {turn},{between} L{end},{between} C{},{between} {},{y2} {x2},{y2}",
            x1 + 6,
            end + 12,
            end + 8
        );
    } else {
        let middle = (x1 + x2) / 2;
        let _ = write!(path, "C{middle},{y1} {middle},{y2} {x2},{y2}");
    }
    Element::new("path")
        .with("d", path)
        .with("fill", "none")
        .with("stroke", "#777777")
        .with("stroke-opacity", "0.75")
        .with("marker-end", "url(#head)")
}

fn action_box(action: &Action, left: usize, top: usize, width: usize) -> Element {
    let (fill, edge, _) = box_style(action);
    let frame = Element::new("rect")
        .with("x", left.to_string())
        .with("y", top.to_string())
        .with("width", width.to_string())
        .with("height", BOX_HEIGHT.to_string())
        .with("rx", "5")
        .with("fill", fill)
        .with("stroke", edge)
        .with_some(
            "stroke-dasharray",
            (action.kind == ActionKind::Pseudo).then_some("4 3"),
        );
    let mut tooltip = Element::new("title");
    tooltip
        .nodes_mut()
        .push(Node::text(&action_tooltip(action)));
    let label =
        text_element(left + width / 2, top + 15, &label(action)).with("text-anchor", "middle");
    Element::new("g").with_children([tooltip, frame, label])
}

/// Returns the label of an action's box. The row identifies the resource.
fn label(action: &Action) -> String {
    if let Some(op) = action.fencing_op() {
        return format!("fence ({op})");
    }
    if let (Some(kind), Some(of)) = (action.meta("notify_type"), action.meta("notify_operation"))
        && matches!(
            action.task,
            Task::Resource(Verb::Notify) | Task::Point(Point::Notified)
        )
    {
        return format!("{} {kind}-{of}", action.task);
    }
    match action.interval_ms() {
        0 if action.task == Verb::Monitor => "probe".to_owned(),
        0 => action.task.to_string(),
        interval => format!("{} {}", action.task, crate::terms::span::readable(interval)),
    }
}

fn action_tooltip(action: &Action) -> String {
    let mut text = format!("action {}: {}", action.id, action.key);
    if let Some(node) = &action.node {
        let _ = write!(text, " on {}", node.name);
    }
    if let Some(router) = &action.router {
        let _ = write!(text, " through {router}");
    }
    text
}

fn box_style(action: &Action) -> BoxStyle {
    if action.is_fencing() {
        return FENCE_STYLE;
    }
    if action.kind == ActionKind::Pseudo && action.node.is_none() {
        return PSEUDO_STYLE;
    }
    match &action.task {
        Task::Resource(verb) => match verb {
            Verb::Start => START_STYLE,
            Verb::Stop => STOP_STYLE,
            Verb::Promote | Verb::Demote => ROLE_STYLE,
            Verb::MigrateTo | Verb::MigrateFrom | Verb::Reload | Verb::ReloadAgent => MOVE_STYLE,
            Verb::Monitor | Verb::Cancel => MONITOR_STYLE,
            Verb::Notify | Verb::MetaData | Verb::Delete | Verb::Other(_) => OTHER_STYLE,
        },
        Task::Point(point) => match point {
            Point::Running => START_STYLE,
            Point::Stopped => STOP_STYLE,
            Point::Promoted | Point::Demoted => ROLE_STYLE,
            Point::Notified | Point::Maintenance | Point::Named(_) => OTHER_STYLE,
        },
        Task::Fence => FENCE_STYLE,
        Task::Shutdown => STOP_STYLE,
        Task::Forget | Task::ClearFailures => OTHER_STYLE,
    }
}

fn legend(top: usize) -> Element {
    let mut legend = Element::new("g").with("fill", "#333333");
    let mut x = MARGIN;
    for (fill, edge, caption) in BOX_STYLES {
        let sample = Element::new("rect")
            .with("x", x.to_string())
            .with("y", top.to_string())
            .with("width", "14")
            .with("height", "14")
            .with("rx", "3")
            .with("fill", fill)
            .with("stroke", edge);
        legend.push(sample);
        legend.push(text_element(x + 20, top + 12, caption));
        x += caption.chars().count() * CHAR_WIDTH + 34;
    }
    legend
}

#[cfg(test)]
mod tests {
    use super::super::{ActionId, NodeRef, Synapse};
    use super::*;
    use crate::terms::NodeName;
    use crate::xml::Limits;

    fn graph() -> Graph {
        let action = |id: u32, task: &str, key: &str, node: &str| {
            let task = Task::read(ActionKind::Resource, task);
            let mut action = Action::new(ActionId(id), ActionKind::Resource, task, key);
            action.node = Some(NodeRef {
                name: NodeName::from(node),
                uuid: "1".into(),
            });
            action
        };
        let synapse = |action, inputs: &[u32]| Synapse {
            priority: 0,
            action,
            inputs: inputs.iter().copied().map(ActionId).collect(),
        };
        Graph {
            synapses: vec![
                synapse(action(1, "stop", "a<b>_stop_0", "h1"), &[]),
                synapse(action(2, "start", "a<b>_start_0", "h&2"), &[1]),
            ],
            ..Graph::default()
        }
    }

    #[test]
    fn svg_escapes_names_and_is_deterministic() {
        let text = svg(&graph());
        assert_eq!(text, svg(&graph()));
        let image = crate::xml::parse(&text, &Limits::CIB).expect("well-formed");
        for expected in [
            ">a&lt;b&gt;</text>",
            ">h&amp;2</text>",
            ">stop</text>",
            ">action 2: a&lt;b&gt;_start_0 on h&amp;2</title>",
        ] {
            assert!(text.contains(expected), "{expected}: {text}");
        }
        let arrows = image
            .descendants()
            .filter(|it| it.get("marker-end").is_some());
        assert_eq!(arrows.count(), 1);
        insta::assert_snapshot!(text);
    }

    #[test]
    fn empty_graph_renders_as_valid_svg() {
        let text = svg(&Graph::default());
        assert!(text.contains("Nothing to do"), "{text}");
        crate::xml::parse(&text, &Limits::CIB).expect("well-formed");
    }
}
