//! Display options of `crm_mon`, and rendering of the selected output.

use crate::{
    api_version,
    cib::Cib,
    failure::Failure,
    ops::facts::facts_of,
    policy::{
        constraints::{self, ticket::TicketEffectKind},
        facts::{Facts, Ticket},
    },
    rpc::ClusterStatus,
    show::{self, DisplayOptions, FencingHistoryView},
    terms::CrmExit,
    xml::{Element, write},
};

use super::{
    html::{self, HtmlHead},
    sections::{SectionChange, Sections, Selection},
    view::StatusView,
};

/// The output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum MonitorFormat {
    #[default]
    Console,
    Text,
    Html,
    Xml,
    /// The legacy XML format, without the common envelope.
    OldXml,
    Nothing,
}

/// What to show, and in which format.
#[derive(Debug, Default)]
pub struct MonitorOptions {
    /// The output format.
    pub form: MonitorFormat,
    /// List formatting options.
    pub wanted: DisplayOptions,
    /// Show only this node.
    pub node: Option<String>,
    /// Show only this resource.
    pub rsc: Option<String>,
    /// Sections to add to or remove from the default, in order.
    pub changes: Vec<SectionChange>,
    /// Show only bans whose ids start with this prefix.
    pub ban_prefix: String,
    /// Settings for the HTML head.
    pub head: HtmlHead,
    /// Whether to print a one-line status.
    pub simple: bool,
    /// Whether to show all fencing operations, including those superseded by a later identical one.
    pub all_fencing: bool,
}

/// The rendered output.
pub enum RenderedStatus {
    /// Text to print as is.
    Text(String),
    /// Elements for the tools' common XML envelope.
    Elements(Vec<Element>),
}

impl MonitorOptions {
    /// Renders the status of a cluster or a CIB file.
    pub fn page(
        &self,
        cib: &Cib,
        cluster: Option<&ClusterStatus>,
        head: &HtmlHead,
    ) -> Result<RenderedStatus, Failure> {
        let mut facts = facts_with_tickets(cib);
        let (options, selection) = self.selection(&facts)?;
        let view = StatusView {
            cib,
            instances: show::instances(&facts),
            facts: apply_ticket_freeze(&mut facts, cib, selection.sections),
            cluster,
            options: &options,
            selection: &selection,
            fencing: self.fencing(cluster),
        };
        Ok(match self.form {
            MonitorFormat::Xml => RenderedStatus::Elements(view.elements()),
            _ if self.simple => RenderedStatus::Text(view.one_line_status()),
            MonitorFormat::Html => RenderedStatus::Text(html::render_page(&view, head)),
            MonitorFormat::OldXml => {
                let root = Element::new("crm_mon").with("version", "3.0.2");
                let root = root.with_children(view.elements());
                RenderedStatus::Text(write::pretty(&api_version::adapt_to_local_clients(root)))
            }
            MonitorFormat::Console | MonitorFormat::Text => RenderedStatus::Text(view.text()),
            MonitorFormat::Nothing => RenderedStatus::Text(String::new()),
        })
    }

    /// Enables the operations and fail count sections.
    pub fn operations(&mut self) {
        let sections = Sections::OPERATIONS | Sections::FAILCOUNTS;
        self.changes.push(SectionChange::Add(sections));
    }

    /// Enables operations with their timing.
    pub fn timing(&mut self) {
        self.wanted.timing = true;
        self.changes.push(SectionChange::Add(Sections::OPERATIONS));
    }

    /// Enables all node and resource details.
    pub fn detail(&mut self) {
        (self.wanted.detail, self.wanted.technical) = (true, true);
    }

    fn fencing(&self, cluster: Option<&ClusterStatus>) -> FencingHistoryView {
        let all = FencingHistoryView::fetch(cluster);
        if self.all_fencing || matches!(self.form, MonitorFormat::Xml | MonitorFormat::OldXml) {
            all
        } else {
            all.reduced()
        }
    }

    /// Resolves the filters and sections against the cluster state.
    fn selection(&self, facts: &Facts) -> Result<(DisplayOptions, Selection), Failure> {
        let xml = matches!(self.form, MonitorFormat::Xml | MonitorFormat::OldXml);
        let mut options = self.wanted.clone();
        options.pending = true;
        if xml {
            (options.inactive, options.timing) = (true, true);
        }
        if let Some(name) = &self.node {
            options.only_node(facts, name);
        }
        if let Some(id) = &self.rsc {
            options.only_rsc(facts, id);
        }
        let mut selection = Selection::new(xml, &self.changes)?;
        if !self.ban_prefix.is_empty() {
            selection.ban_prefix.clone_from(&self.ban_prefix);
        }
        Ok((options, selection))
    }
}

/// Returns the cluster state. It includes tickets that constraints reference, even if those tickets
/// were never granted.
fn facts_with_tickets(cib: &Cib) -> Facts {
    let mut facts = facts_of(cib);
    let constraints = cib.root().descend(&["configuration", "constraints"]);
    let waiting = constraints
        .into_iter()
        .flat_map(|all| all.children_named("rsc_ticket"));
    for id in waiting.filter_map(|constraint| constraint.get("ticket")) {
        let never = || Ticket {
            last_granted: -1,
            ..Ticket::default()
        };
        facts.tickets.entry(id.into()).or_insert_with(never);
    }
    facts
}

/// Marks resources frozen by a lost ticket as unmanaged and blocked. Does nothing unless the bans
/// or tickets section is shown, because constraints are evaluated only for those sections.
/// // rules/placement §17
fn apply_ticket_freeze<'f>(facts: &'f mut Facts, cib: &Cib, sections: Sections) -> &'f Facts {
    if !sections.has(Sections::BANS | Sections::TICKETS) {
        return facts;
    }
    let effects = constraints::read(facts, cib.root()).ticket_effects;
    for effect in effects {
        if effect.kind == TicketEffectKind::Freeze {
            let flags = &mut facts.rscs[effect.rsc].flags;
            (flags.managed, flags.blocked) = (false, true);
        }
    }
    facts
}

/// Renders the full status as `crm_mon --output-as=xml` does.
pub fn xml(cib: &Cib, facts: &Facts, cluster: Option<&ClusterStatus>) -> String {
    let options = DisplayOptions {
        inactive: true,
        pending: true,
        timing: true,
        ..DisplayOptions::default()
    };
    let view = StatusView {
        cib,
        instances: show::instances(facts),
        facts,
        cluster,
        options: &options,
        selection: &Selection {
            sections: Sections::ALL,
            ban_prefix: String::new(),
        },
        fencing: FencingHistoryView::fetch(cluster),
    };
    document(view.elements())
}

/// Wraps elements in the envelope of `crm_mon --output-as=xml`.
pub fn document(elements: Vec<Element>) -> String {
    let request = "crm_mon --output-as=xml";
    let document = show::xml::envelope(request, elements, CrmExit::OK, &[]);
    write::pretty(&api_version::adapt_to_local_clients(document))
}
