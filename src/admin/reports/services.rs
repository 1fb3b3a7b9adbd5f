//! The health of each service, and the record of problems.

use serde::Serialize;

use crate::{
    access::Access,
    analysis::{
        problem_record::{RecordedProblem, Subject, recorded_problems},
        service::{ServiceState, decisive_service, services, services_of},
    },
    clock,
    failure::Failure,
    ops::facts::facts_of,
    show::time::Time,
};

/// The top-level resources, without fence devices.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ServiceList {
    /// In the order of the configuration.
    pub services: Vec<ServiceHealth>,
}

/// The health of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ServiceHealth {
    /// The id of its top-level resource.
    pub name: String,
    /// The state of its least healthy part.
    pub state: ServiceState,
    /// The nodes on which clients can use all of it.
    pub serving_on: Vec<String>,
    /// The number of instances that are of use.
    pub usable_instances: usize,
    /// The number of instances that the nodes which are up could run.
    pub wanted_instances: usize,
    /// Its systemd units.
    pub units: Vec<String>,
    /// Its IP addresses.
    pub ips: Vec<String>,
    /// Its open problem.
    pub problem: Option<ProblemReport>,
}

/// The recorded problems.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ProblemList {
    /// Oldest first.
    pub problems: Vec<ProblemReport>,
}

/// A problem from its beginning to its end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ProblemReport {
    /// Identifies this occurrence, also in alerts.
    pub id: String,
    /// The affected object, such as `resource web` or `node h1`.
    pub subject: String,
    /// The kind, such as `service-down`.
    pub kind: &'static str,
    /// `critical` or `warning`.
    pub severity: &'static str,
    /// How it began.
    pub cause: String,
    /// What is known now, or how it has ended.
    pub latest: String,
    /// The command that shows the details.
    pub command: String,
    /// Its beginning.
    pub since: Time,
    /// Its end; null while it is open.
    pub until: Option<Time>,
    /// The number of failed operations.
    pub failures: u32,
    /// For how long the service was down.
    pub down_ms: u64,
    /// When the nodes that failures have excluded are tried again.
    pub next_attempt: Option<Time>,
}

impl From<RecordedProblem> for ProblemReport {
    fn from(it: RecordedProblem) -> Self {
        Self {
            kind: it.kind.as_str(),
            severity: it.kind.severity(),
            since: Time::from_unix_ms(it.from_ms),
            until: it.until_ms.map(Time::from_unix_ms),
            failures: it.failures,
            down_ms: it.outage_ms(clock::wall_ms()),
            next_attempt: it.retry_at_ms.map(Time::from_unix_ms),
            id: it.id,
            subject: it.subject.into(),
            cause: it.cause,
            latest: it.latest,
            command: it.command,
        }
    }
}

/// Returns the record of problems.
pub fn list_problems(access: &mut dyn Access) -> Result<ProblemList, Failure> {
    let problems = recorded_problems(&access.cib()?)
        .into_iter()
        .map(Into::into)
        .collect();
    Ok(ProblemList { problems })
}

/// Returns the health of all services.
pub fn list_services(access: &mut dyn Access) -> Result<ServiceList, Failure> {
    let (cib, cluster) = access.whole()?;
    let (facts, record) = (facts_of(&cib), recorded_problems(&cib));
    let all = services(&cib, &facts, cluster.as_ref());
    let services = facts
        .top
        .iter()
        .filter(|it| !facts.rscs[**it].flags.fence_device)
        .filter_map(|top| {
            let (name, parts) = (
                facts.rscs[*top].xml_id.to_string(),
                services_of(&facts, *top, &all),
            );
            let worst = decisive_service(&parts)?;
            let mut serving_on = worst.available_on.clone();
            serving_on.retain(|node| parts.iter().all(|it| it.available_on.contains(node)));
            let mut leaves = facts.leaves(*top);
            leaves.retain(|it| facts.rscs[*it].instance.is_none_or(|it| it == 0));
            let units = leaves
                .iter()
                .map(|it| &facts.rscs[*it].agent)
                .filter(|it| &*it.class == "systemd");
            let addresses = leaves
                .iter()
                .filter(|it| facts.rscs[**it].agent.kind.starts_with("IPaddr"));
            let subject = Subject::Resource(name.to_string());
            let problem = record
                .iter()
                .find(|it| it.is_open() && it.subject == subject);
            let (usable_instances, wanted_instances) = worst.instances();
            Some(ServiceHealth {
                name,
                state: worst.state,
                serving_on,
                usable_instances,
                wanted_instances,
                units: units.map(|it| it.kind.to_string()).collect(),
                ips: addresses
                    .filter_map(|it| facts.params(*it, None).get("ip").map(str::to_owned))
                    .collect(),
                problem: problem.cloned().map(Into::into),
            })
        });
    Ok(ServiceList {
        services: services.collect(),
    })
}
