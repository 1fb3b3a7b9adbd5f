//! HTML output: the same sections, colour-coded by state. (rules/simulation §16)

use super::view::{StatusView, TextBlock};
use crate::show::{self, PageEntry, StyledNode};

/// Settings for the HTML head.
#[derive(Debug, Default)]
pub struct HtmlHead {
    pub title: Option<String>,
    pub stylesheet: Option<String>,
    /// Auto-refresh interval of a page written to a file, in seconds.
    pub refresh_s: Option<u64>,
    /// Whether to print a CGI header first.
    pub cgi: bool,
}

const STYLE: &str = "\
body { font-family: sans-serif; max-width: 60em; margin: 2em auto; padding: 0 1em; line-height: 1.4 }
h2 { font-size: 1.2em; border-bottom: 1px solid #bbb; margin-top: 1.5em }
h3 { font-size: 1em; margin: 0 }
.bold { font-weight: bold }
.online, .rsc-ok { color: green }
.offline, .rsc-failed { color: red }
.maint, .standby, .rsc-managed { color: blue }
.health_red { color: red }
.health_yellow { color: GoldenRod }
.rsc-failure-ignored { color: DarkGreen }
.rsc-multiple { color: orange }
.warning { color: red; font-weight: bold }";

/// Renders the complete page.
pub(crate) fn render_page(view: &StatusView<'_>, head: &HtmlHead) -> String {
    let mut text = render_head(head);
    for block in view.blocks() {
        match block {
            TextBlock::List(PageEntry::List(title, entries)) => {
                text.push_str(&format!("<h2>{}</h2>\n", escape_html(&title)));
                match title.as_str() {
                    "Cluster Summary" => render_summary(&mut text, &entries),
                    "Node List" => {
                        render_nodes(&mut text, show::styled_nodes(view.facts, view.options))
                    }
                    _ => render_list(&mut text, &entries),
                }
            }
            TextBlock::List(PageEntry::Item(line)) => {
                text.push_str(&format!("<p>{}</p>\n", escape_html(&line)));
            }
            TextBlock::Notice(lines) => {
                let lines: Vec<String> =
                    lines.iter().map(|line| escape_html(line.trim())).collect();
                let lines = lines.join("<br>");
                text.push_str(&format!("<p class=\"warning\">{lines}</p>\n"));
            }
        }
    }
    text.push_str("</body>\n</html>\n");
    text
}

/// Renders everything before the first section.
fn render_head(head: &HtmlHead) -> String {
    let mut text = String::new();
    if head.cgi {
        text.push_str("Content-Type: text/html\n\n");
    }
    let title = head.title.as_deref().unwrap_or("Cluster Status");
    text.push_str(&format!(
        "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<title>{}</title>\n<meta charset=\"utf-8\">\n",
        escape_html(title)
    ));
    if let Some(seconds) = head.refresh_s {
        text.push_str(&format!(
            "<meta http-equiv=\"refresh\" content=\"{seconds}\">\n"
        ));
    }
    text.push_str(&format!("<style>{STYLE}</style>\n"));
    if let Some(sheet) = &head.stylesheet {
        text.push_str(&format!(
            "<link rel=\"stylesheet\" href=\"{}\">\n",
            escape_html(sheet)
        ));
    }
    text.push_str("</head>\n<body>\n");
    text
}

/// Renders the summary with bold labels and problems in the warning colour.
fn render_summary(text: &mut String, entries: &[PageEntry]) {
    text.push_str("<ul>\n");
    for entry in entries {
        let PageEntry::Item(line) = entry else {
            continue;
        };
        text.push_str("<li>");
        match line.split_once(": ") {
            Some((name, "NONE")) => {
                text.push_str(&format!(
                    "<span class=\"bold\">{}: </span><span class=\"warning\">NONE</span>",
                    escape_html(name)
                ));
            }
            Some((name, value)) => {
                let value = escape_html(value.trim_start())
                    .replace("WITHOUT", "<span class=\"warning\">WITHOUT</span>");
                text.push_str(&format!(
                    "<span class=\"bold\">{}: </span><span>{value}</span>",
                    escape_html(name)
                ));
            }
            None => {
                let mut line = escape_html(line);
                for word in ["DISABLED", "BLOCKED"] {
                    let bold = format!("</span><span class=\"bold\">{word}</span><span>");
                    line = line.replace(word, &bold);
                }
                text.push_str(&format!("<span>{line}</span>"));
            }
        }
        text.push_str("</li>\n");
    }
    text.push_str("</ul>\n");
}

/// Renders each node separately, colouring each part of its state.
fn render_nodes(text: &mut String, nodes: Vec<StyledNode>) {
    text.push_str("<ul>\n");
    for node in nodes {
        let words = node.words.iter().map(|(class, words)| match *class {
            "" => format!("<span>{}</span>", escape_html(words)),
            class => format!("<span class=\"{class}\">{}</span>", escape_html(words)),
        });
        let (name, words) = (escape_html(&node.name), words.collect::<String>());
        match &node.below {
            None => text.push_str(&format!(
                "<li><span class=\"bold\">{name}:</span>{words}</li>\n"
            )),
            Some(below) => {
                text.push_str(&format!(
                    "<li><h3>{name}:</h3>\n<ul>\n<li><span>Status:</span>{words}</li>\n"
                ));
                render_items(text, std::slice::from_ref(below));
                text.push_str("</ul>\n</li>\n");
            }
        }
    }
    text.push_str("</ul>\n");
}

fn render_list(text: &mut String, entries: &[PageEntry]) {
    text.push_str("<ul>\n");
    render_items(text, entries);
    text.push_str("</ul>\n");
}

fn render_items(text: &mut String, entries: &[PageEntry]) {
    for entry in entries {
        match entry {
            PageEntry::Item(line) => text.push_str(&format!("<li>{}</li>\n", render_item(line))),
            PageEntry::List(title, entries) => {
                text.push_str("<li>");
                if !title.is_empty() {
                    text.push_str(&format!("<h3>{}</h3>", render_item(title)));
                }
                text.push('\n');
                render_list(text, entries);
                text.push_str("</li>\n");
            }
        }
    }
}

/// Wraps a line in the CSS class for its state.
fn render_item(line: &str) -> String {
    match css_class(line) {
        Some(class) => format!("<span class=\"{class}\">{}</span>", escape_html(line)),
        None => escape_html(line),
    }
}

fn css_class(line: &str) -> Option<&'static str> {
    // A resource line has name, agent and state, separated by tabs.
    if let Some((_, state)) = line.rsplit_once(":\t").filter(|_| line.contains("\t(")) {
        let state = state.trim();
        return Some(
            if state.contains("unmanaged") || state.contains("maintenance") {
                "rsc-managed"
            } else if state.starts_with("FAILED") || state.starts_with("Stopped") {
                "rsc-failed"
            } else if state.contains(" [ ") {
                "rsc-multiple"
            } else if state.contains("failure ignored") {
                "rsc-failure-ignored"
            } else {
                "rsc-ok"
            },
        );
    }
    None
}

fn escape_html(text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('<', "&lt;");
    text.replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_names_from_the_cib() {
        let mut text = String::new();
        render_list(
            &mut text,
            &[PageEntry::Item("<b>\"x\"&\t(ocf:a:b):\t Stopped".into())],
        );
        assert!(text.contains("&lt;b&gt;&quot;x&quot;&amp;"), "{text}");
        assert!(text.contains("rsc-failed"), "{text}");
        let mut text = String::new();
        let node = StyledNode {
            name: "<n>".into(),
            words: vec![("online", " online".into())],
            below: None,
        };
        render_nodes(&mut text, vec![node]);
        let line =
            "<li><span class=\"bold\">&lt;n&gt;:</span><span class=\"online\"> online</span></li>";
        assert!(text.contains(line), "{text}");
    }

    #[test]
    fn line_class_matches_resource_state() {
        assert_eq!(css_class("r\t(ocf:a:b):\t Started n1"), Some("rsc-ok"));
        assert_eq!(
            css_class("r\t(ocf:a:b):\t Started [ n1 n2 ]"),
            Some("rsc-multiple")
        );
        assert_eq!(css_class("Started: [ n1 ]"), None);
    }

    #[test]
    fn summary_highlights_problems() {
        let mut text = String::new();
        let lines = [
            "Current DC: NONE",
            "3 resource instances configured (1 DISABLED)",
        ];
        let lines: Vec<PageEntry> = lines
            .iter()
            .map(|line| PageEntry::Item((*line).into()))
            .collect();
        render_summary(&mut text, &lines);
        assert!(
            text.contains("<span class=\"warning\">NONE</span>"),
            "{text}"
        );
        assert!(
            text.contains("<span class=\"bold\">DISABLED</span>"),
            "{text}"
        );
    }
}
