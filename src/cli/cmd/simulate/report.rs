//! Output of a simulation run, as text or XML.

use crate::api_version;
use crate::policy::Outcome;
use crate::policy::facts::Facts;
use crate::show::{self, DisplayOptions, PageEntry, TextPage, xml};
use crate::simulate::{Modification, Step, step_text};
use crate::terms::CrmExit;
use crate::xml::{Element, write};

use super::args::{Format, Options};
use super::format;

/// Accumulated output and lines for standard error.
pub(super) struct Report {
    pub(super) page: TextPage,
    elements: Vec<Element>,
    pub(super) errors: Vec<String>,
    format: Format,
    /// Whether to print only scores.
    quiet: bool,
}

impl Report {
    pub(super) fn new(options: &Options) -> Self {
        Report {
            page: TextPage::new(),
            elements: Vec::new(),
            errors: Vec::new(),
            format: options.format,
            quiet: options.quiet,
        }
    }

    /// Returns the complete output for the given exit status.
    pub(super) fn finish(self, request: &str, exit: CrmExit) -> String {
        match self.format {
            Format::Text => self.page.into_text(),
            Format::Xml => {
                let document = xml::envelope(request, self.elements, exit, &self.errors);
                write::pretty(&api_version::adapt_to_local_clients(document))
            }
            Format::Nothing => String::new(),
        }
    }

    fn is_xml(&self) -> bool {
        self.format == Format::Xml
    }

    pub(super) fn section(&mut self, title: &str, entries: &[PageEntry]) {
        self.page.ensure_blank_line();
        self.page.line(&format!("{title}:"));
        for entry in entries {
            self.page.entry(1, entry);
        }
    }

    /// Adds the line that names the source of the effective time.
    pub(super) fn time(&mut self, line: Option<&str>) {
        if let Some(line) = line.filter(|_| !self.quiet) {
            self.page.line(line);
        }
    }

    /// Adds the initial cluster status.
    pub(super) fn status_before(&mut self, facts: &Facts, display: &DisplayOptions) {
        if self.quiet {
            return;
        }
        if facts.options.maintenance_mode {
            self.page.ensure_blank_line();
            self.page
                .line("              *** Resource management is DISABLED ***");
            self.page
                .line("  The cluster will not attempt to start, stop or recover services");
        }
        if let Some(line) = show::counts_line(facts) {
            self.page.ensure_blank_line();
            self.page.line(&line);
        }
        self.status("Current cluster status", "cluster_status", facts, display);
    }

    /// Adds the cluster status after the simulated transition.
    pub(super) fn status_after(&mut self, facts: &Facts, display: &DisplayOptions) {
        if !self.quiet {
            self.status(
                "Revised Cluster Status",
                "revised_cluster_status",
                facts,
                display,
            );
        }
    }

    fn status(&mut self, title: &str, tag: &str, facts: &Facts, display: &DisplayOptions) {
        if self.is_xml() {
            let mut element = Element::new(tag).with_child(xml::nodes(facts, display));
            let attributes = display
                .attributes
                .then(|| xml::node_attributes(facts, display))
                .flatten();
            let failures = display
                .failures
                .then(|| xml::failures(facts, display))
                .flatten();
            let sections = [xml::resources(facts, display), attributes, failures];
            for section in sections.into_iter().flatten() {
                element.push(section);
            }
            self.elements.push(element);
            return;
        }
        self.page.ensure_blank_line();
        self.page.line(&format!("{title}:"));
        for (at, entry) in show::status(facts, display).iter().enumerate() {
            if at > 0 {
                self.page.ensure_blank_line();
            }
            self.page.entry(1, entry);
        }
    }

    /// Adds the injected modifications.
    pub(super) fn modifications(&mut self, applied: &[Modification]) {
        if self.quiet {
            return;
        }
        if self.is_xml() {
            self.elements.extend(modification_elements(applied));
            return;
        }
        self.section("Performing Requested Modifications", &items(applied));
        self.page.ensure_blank_line();
    }

    /// Adds scores and utilization, even in quiet mode.
    pub(super) fn scores(&mut self, options: &Options, outcome: &Outcome) {
        let title = match (options.scores, options.utilization) {
            (true, true) => "Assignment Scores and Utilization Information",
            (true, false) => "Assignment Scores",
            (false, true) => "Utilization Information",
            (false, false) => return,
        };
        if self.is_xml() {
            let (scores, utilization) = (options.scores, options.utilization);
            self.elements
                .push(format::scores_element(outcome, scores, utilization));
            return;
        }
        let lines = format::score_lines(outcome, options.scores, options.utilization);
        if self.quiet {
            for line in &lines {
                self.page.line(line);
            }
            return;
        }
        self.section(title, &[]);
        // Quirk of `crm_simulate`: notices about changed private parameters appear among the
        // scores.
        for line in &outcome.plan.private_changes {
            self.page.line(line);
        }
        for entry in items(&lines) {
            self.page.entry(1, &entry);
        }
    }

    /// Adds the transition summary.
    pub(super) fn summary(&mut self, outcome: &Outcome) {
        if self.quiet {
            return;
        }
        if self.is_xml() {
            self.elements.push(format::summary_element(outcome));
        } else {
            self.section(
                "Transition Summary",
                &items(&format::summary_lines(outcome)),
            );
        }
    }

    /// Adds the simulated execution. Steps are list items, except for failure notices.
    pub(super) fn execution(&mut self, steps: &[Step]) {
        if self.quiet {
            return;
        }
        if self.is_xml() {
            let steps = steps.iter().filter_map(step_element);
            self.elements
                .push(Element::new("transition").with_children(steps));
            return;
        }
        self.page.ensure_blank_line();
        self.page.line("Executing Cluster Transition:");
        for step in steps {
            let text = step_text(step);
            match step {
                Step::Failed { .. } => self.page.line(&text),
                _ => self.page.entry(1, &PageEntry::Item(text)),
            }
        }
        self.page.ensure_blank_line();
    }
}

fn items<T: ToString>(of: &[T]) -> Vec<PageEntry> {
    of.iter()
        .map(|one| PageEntry::Item(one.to_string()))
        .collect()
}

/// Returns the `modifications` element followed by one element per modification.
fn modification_elements(applied: &[Modification]) -> Vec<Element> {
    let mut summary = Element::new("modifications");
    let mut elements = Vec::new();
    let node = |action: &str, node: &str| {
        Element::new("modify_node")
            .with("action", action)
            .with("node", node)
    };
    for one in applied {
        elements.push(match one {
            Modification::Quorum(value) => {
                summary.set("quorum", value);
                continue;
            }
            Modification::Watchdog(value) => {
                summary.set("watchdog", value);
                continue;
            }
            Modification::Online(name) => node("Online", name),
            Modification::Offline(name) => node("Offline", name),
            Modification::Failing(name) => node("Failing", name),
            Modification::Ticket { action, ticket } => Element::new("modify_ticket")
                .with("action", action)
                .with("ticket", ticket),
            Modification::Spec(spec) => Element::new("inject_spec").with("spec", spec),
            Modification::Attribute { name, value, node } => Element::new("inject_attr")
                .with("name", name)
                .with("value", value)
                .with("node_path", "/node_state")
                .with("cib_node", node),
        });
    }
    elements.insert(0, summary);
    elements
}

fn step_element(step: &Step) -> Option<Element> {
    Some(match step {
        Step::Pseudo { key, node } => Element::new("pseudo_action")
            .with("task", key)
            .with_some("node", node.as_ref()),
        Step::Resource {
            rsc,
            task,
            interval_ms,
            node,
        } => {
            let interval = (*interval_ms > 0).then(|| interval_ms.to_string());
            Element::new("rsc_action")
                .with("resource", rsc)
                .with("op", task)
                .with("node", node)
                .with_some("interval", interval)
        }
        Step::Cluster { task, rsc, node } => Element::new("cluster_action")
            .with("task", task)
            .with("node", node)
            .with_some("id", rsc.as_ref()),
        Step::Fencing { node, op } => Element::new("fencing_action")
            .with("target", node)
            .with("op", op),
        Step::Counted(modification) => {
            return modification_elements(std::slice::from_ref(modification)).pop();
        }
        Step::Failed { .. } => return None,
    })
}
