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
    show::{self, Fencing, Wanted},
    terms::CrmExit,
    xml::{Element, write},
};

use super::{
    html::{self, Head},
    sections::{Change, Sections, Selection},
    view::View,
};

/// The output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Form {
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
pub struct Look {
    /// The output format.
    pub form: Form,
    /// List formatting options.
    pub wanted: Wanted,
    /// Show only this node.
    pub node: Option<String>,
    /// Show only this resource.
    pub rsc: Option<String>,
    /// Sections to add to or remove from the default, in order.
    pub changes: Vec<Change>,
    /// Show only bans whose ids start with this prefix.
    pub ban_prefix: String,
    /// Settings for the HTML head.
    pub head: Head,
    /// Whether to print a one-line status.
    pub simple: bool,
    /// Whether to show all fencing operations, including those repeated later.
    pub all_fencing: bool,
}

/// The rendered output.
pub enum Page {
    /// Text to print as is.
    Text(String),
    /// Elements for the tools' common XML envelope.
    Elements(Vec<Element>),
}

impl Look {
    /// Renders the status of a cluster or a CIB file.
    pub fn page(
        &self,
        cib: &Cib,
        cluster: Option<&ClusterStatus>,
        head: &Head,
    ) -> Result<Page, Failure> {
        let mut facts = facts_with_tickets(cib);
        let (wanted, chosen) = self.selection(&facts)?;
        let view = View {
            cib,
            instances: show::instances(&facts),
            facts: freeze(&mut facts, cib, chosen.sections),
            cluster,
            wanted: &wanted,
            chosen: &chosen,
            fencing: self.fencing(cluster),
        };
        Ok(match self.form {
            Form::Xml => Page::Elements(view.elements()),
            _ if self.simple => Page::Text(view.simple()),
            Form::Html => Page::Text(html::page(&view, head)),
            Form::OldXml => {
                let root = Element::new("crm_mon").with("version", "3.0.2");
                let root = root.with_children(view.elements());
                Page::Text(write::pretty(&api_version::spoken_here(root)))
            }
            Form::Console | Form::Text => Page::Text(view.text()),
            Form::Nothing => Page::Text(String::new()),
        })
    }

    /// Enables the operations and fail count sections.
    pub fn operations(&mut self) {
        let sections = Sections::OPERATIONS | Sections::FAILCOUNTS;
        self.changes.push(Change::Add(sections));
    }

    /// Enables operations with their timing.
    pub fn timing(&mut self) {
        self.wanted.timing = true;
        self.changes.push(Change::Add(Sections::OPERATIONS));
    }

    /// Enables all node and resource details.
    pub fn detail(&mut self) {
        (self.wanted.detail, self.wanted.technical) = (true, true);
    }

    fn fencing(&self, cluster: Option<&ClusterStatus>) -> Fencing {
        let all = Fencing::of(cluster);
        if self.all_fencing || matches!(self.form, Form::Xml | Form::OldXml) {
            all
        } else {
            all.reduced()
        }
    }

    /// Resolves the filters and sections against the cluster state.
    fn selection(&self, facts: &Facts) -> Result<(Wanted, Selection), Failure> {
        let xml = matches!(self.form, Form::Xml | Form::OldXml);
        let mut wanted = self.wanted.clone();
        wanted.pending = true;
        if xml {
            (wanted.inactive, wanted.timing) = (true, true);
        }
        if let Some(name) = &self.node {
            wanted.only_node(facts, name);
        }
        if let Some(id) = &self.rsc {
            wanted.only_rsc(facts, id);
        }
        let mut chosen = Selection::new(xml, &self.changes)?;
        if !self.ban_prefix.is_empty() {
            chosen.ban_prefix.clone_from(&self.ban_prefix);
        }
        Ok((wanted, chosen))
    }
}

/// Returns the cluster state, including tickets that constraints reference but that were never
/// granted.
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

/// If the output reads constraints, shows resources frozen by a lost ticket as unmanaged.
/// // rules/placement §17
fn freeze<'f>(facts: &'f mut Facts, cib: &Cib, sections: Sections) -> &'f Facts {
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
    let wanted = Wanted {
        inactive: true,
        pending: true,
        timing: true,
        ..Wanted::default()
    };
    let view = View {
        cib,
        instances: show::instances(facts),
        facts,
        cluster,
        wanted: &wanted,
        chosen: &Selection {
            sections: Sections::ALL,
            ban_prefix: String::new(),
        },
        fencing: Fencing::of(cluster),
    };
    document(view.elements())
}

/// Wraps elements in the envelope of `crm_mon --output-as=xml`.
pub fn document(elements: Vec<Element>) -> String {
    let request = "crm_mon --output-as=xml";
    let document = show::xml::envelope(request, elements, CrmExit::OK, &[]);
    write::pretty(&api_version::spoken_here(document))
}
