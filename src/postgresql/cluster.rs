//! What the agent reads from the cluster, and writes to it.

use std::time::Duration;

use systole_admin::access::{self, Access, unexpected_response};
use systole_admin::analysis::service::{RECORD_TAG, ReplicaRole, record_path, report_attribute};
use systole_admin::failure::Failure;
use systole_admin::ops::attribute_manager;
use systole_core::cib::{Command, Op, Target};
use systole_core::terms::CrmExit;
use systole_core::xml::{self, Element, Limits};
use systole_protocol::attributes::{AttributeResponse, Request};
use systole_protocol::rpc::{AdminRequest, AdminResponse};

use crate::config::{Node, PREFIX};
use crate::record::{Record, Report, Reports};
use crate::{Context, Result, account};

const TIMEOUT: Duration = Duration::from_secs(5);

fn call<T>(
    operation: &str,
    limit: Duration,
    work: impl FnOnce(&mut dyn Access) -> std::result::Result<T, Failure>,
) -> Result<T> {
    let mut access = access::daemon();
    access.set_timeout(limit);
    account::as_root(|| work(&mut *access).context(operation))
}

/// The cluster's view of one database.
#[derive(Debug)]
pub(crate) struct Cluster {
    id: String,
    pub(crate) me: Node,
    /// Including this one.
    pub(crate) nodes: Vec<Node>,
    /// Those of the instances that are started.
    pub(crate) reports: Reports,
    /// The number of writes of the record.
    serial: Option<u64>,
    pub(crate) record: Option<Record>,
}

impl Cluster {
    /// Fails without quorum.
    pub(crate) fn read(id: &str) -> Result<Self> {
        call("read the state of the cluster", TIMEOUT, |access| {
            let (me, nodes) = read_nodes(access)?;
            // A node reports a term only after it is recorded, so the record is read last.
            let reports = read_reports(access, id)?;
            let element = read_record(access, id)?;
            let attribute = |name| element.as_ref()?.get(name);
            let record = element
                .as_ref()
                .map(|it| parse_record(id, it))
                .transpose()?;
            Ok(Self {
                id: id.to_owned(),
                me,
                nodes,
                serial: attribute("serial").and_then(|it| it.parse().ok()),
                record: record.filter(|record| reports.values().all(|it| it.term <= record.term)),
                reports,
            })
        })
    }

    pub(crate) fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|it| it.name == name)
    }

    pub(crate) fn others(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|it| **it != self.me)
    }

    /// Returns the other nodes on which the resource is started.
    pub(crate) fn started(&self) -> impl Iterator<Item = &Node> {
        self.others()
            .filter(|it| self.reports.contains_key(&it.name))
    }

    /// Returns the recorded primary, if it is another node and says that it is promoted.
    pub(crate) fn primary(&self) -> Option<(&Node, &Record)> {
        let record = self.record.as_ref()?;
        let node = self.started().find(|it| it.name == record.primary)?;
        (self.reports[&node.name].replica.role == ReplicaRole::Primary).then_some((node, record))
    }

    /// Replaces the record, unless it has changed since it was read. A write that arrives late therefore has no effect.
    pub(crate) fn store(&mut self, record: Record) -> Result<()> {
        let serial = self.serial.map_or(1, |it| it + 1);
        let element = (Element::new(RECORD_TAG).with("id", &self.id))
            .with("serial", serial.to_string())
            .with("record", serde_json::json!(record).to_string());
        let command = match self.serial {
            Some(old) => {
                let path = format!("{}[@serial='{old}']", record_path(&self.id));
                Command::new(Op::Modify, Target::XPath(path), Some(element))
            }
            None => Command::create("status", element),
        };
        call("record the state of the database", TIMEOUT, |access| {
            access.write(command)
        })?;
        (self.serial, self.record) = (Some(serial), Some(record));
        Ok(())
    }

    pub(crate) fn publish(&mut self, report: Report) -> Result<()> {
        if self.reports.get(&self.me.name) != Some(&report) {
            call("publish the state of this instance", TIMEOUT, |access| {
                set_attributes(access, &self.id, &self.me.name, Some(&report))
            })?;
            self.reports.insert(self.me.name.clone(), report);
        }
        Ok(())
    }
}

/// Deletes this node's report and score, without waiting long for a cluster that it may have lost.
pub(crate) fn withdraw(id: &str) -> Result<()> {
    call(
        "withdraw the promotion score",
        Duration::from_secs(1),
        |access| {
            let (me, _) = read_nodes(access)?;
            set_attributes(access, id, &me.name, None)
        },
    )
}

fn set_attributes(
    access: &mut dyn Access,
    id: &str,
    node: &str,
    report: Option<&Report>,
) -> std::result::Result<(), Failure> {
    let score = report.map(|it| it.score.to_string());
    attribute_manager::set(
        access,
        node,
        &format!("master-{id}"),
        score.as_deref(),
        None,
    )?;
    let report = report.map(|it| serde_json::json!(it).to_string());
    attribute_manager::set(access, node, &report_attribute(id), report.as_deref(), None).map(drop)
}

fn read_nodes(access: &mut dyn Access) -> std::result::Result<(Node, Vec<Node>), Failure> {
    let status = match access.ask(AdminRequest::Status)? {
        AdminResponse::Status(status) => status,
        other => return Err(unexpected_response(&other)),
    };
    let members = status.members.iter().filter(|it| it.role.runs_resources());
    let nodes = Vec::from_iter(members.map(|it| Node {
        name: it.name.to_string(),
        slot: format!("{PREFIX}{}", it.id),
        addresses: it.addresses.iter().map(|it| it.ip()).collect(),
    }));
    let me = nodes
        .iter()
        .find(|it| it.slot == format!("{PREFIX}{}", status.me));
    match me.filter(|_| status.quorate && status.remote.is_none()) {
        Some(me) => Ok((me.clone(), nodes)),
        None => Err(Failure::new(
            CrmExit::ERROR,
            "this node is not a member with quorum",
        )),
    }
}

fn read_reports(access: &mut dyn Access, id: &str) -> std::result::Result<Reports, Failure> {
    let request = Request::Query {
        name: report_attribute(id),
        node: None,
        all: true,
    };
    let AttributeResponse::Values(values) =
        attribute_manager::send_attribute_request(access, &request)?
    else {
        return Ok(Reports::new());
    };
    let parsed = values
        .iter()
        .filter_map(|(node, text)| Some((node.to_string(), serde_json::from_str(text).ok()?)));
    Ok(parsed.collect())
}

/// To take an unreadable record for absent would permit the promotion of an outdated copy.
fn parse_record(id: &str, element: &Element) -> std::result::Result<Record, Failure> {
    serde_json::from_str(element.get("record").unwrap_or_default()).map_err(|error| {
        let text = format!(
            "the record of {id} is unreadable ({error}); once all copies are started, delete it \
             with cibadmin --delete --xpath \"{}\"",
            record_path(id)
        );
        Failure::new(CrmExit::DATA, text)
    })
}

fn read_record(access: &mut dyn Access, id: &str) -> std::result::Result<Option<Element>, Failure> {
    let command = Box::new(Command::new(
        Op::Query,
        Target::XPath(record_path(id)),
        None,
    ));
    match access.ask(AdminRequest::Query {
        local: false,
        command,
    }) {
        Ok(AdminResponse::Xml(text)) => xml::parse(&text, &Limits::STORED)
            .map(Some)
            .map_err(|error| Failure::new(CrmExit::PROTOCOL, error.to_string())),
        Ok(other) => Err(unexpected_response(&other)),
        Err(failure) if failure.exit == CrmExit::NO_SUCH => Ok(None),
        Err(failure) => Err(failure),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreadable_record_is_an_error() {
        let element = Element::new(RECORD_TAG).with("record", "{\"term\":");
        assert!(parse_record("db", &element).is_err());
        assert!(parse_record("db", &Element::new(RECORD_TAG)).is_err());
    }
}
