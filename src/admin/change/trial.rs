//! The mistakes in a change that only a trial shows: the nodes validate what it adds or changes.

use systole_host::process::secrets::Secret;
use systole_protocol::readiness::{NodeFault, ReadinessRequest};

use crate::{
    access::Access,
    analysis::{
        explain::DryRunCib,
        forecast::{self, ChangeWarning, Forecast, is_affordable},
        readiness::{newly_tied, summarize_faults},
        service::{Impairment, services},
    },
    cib::{self, Cib, Command},
    clock,
    failure::Failure,
    language::secret::mask_values,
    ops::{facts::facts_of, object::AttributeSetKind, readiness, resource::put_pair},
    terms::CrmExit,
    xml::{Element, write},
};

/// How thoroughly fence devices are checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeviceCheck<'a> {
    /// The agent validates the parameters. They may be half typed.
    Parameters,
    /// The agent logs in to the device.
    Contact,
    /// Like `Contact`, and this device is tested even if it is unchanged.
    Test(&'a str),
}

/// The result of a trial.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Trial {
    /// What would fail.
    pub risks: Vec<String>,
    /// The faults behind these risks.
    pub faults: Vec<NodeFault>,
    /// A sentence for each node that could not be checked.
    pub unchecked: Vec<String>,
    /// The number of nodes that were checked.
    pub checked: usize,
}

fn differs(old: &Element, new: &Element, section: &str) -> bool {
    old.descend(&["configuration", section]) != new.descend(&["configuration", section])
}

pub(super) fn is_small(cib: &Element) -> bool {
    let count = |tag| cib.descendants().filter(|it| it.is(tag)).count();
    is_affordable(count("node"), count("primitive"))
}

fn forecast_of(old: &Element, new: &Element) -> Result<Forecast, Failure> {
    let input = clock::input_at(clock::wall_s());
    forecast::forecast_with_quorum(old, std::slice::from_ref(new), &input, None)
        .map_err(|error| Failure::new(CrmExit::SOFTWARE, error.to_string()))
}

/// Returns the services that a standby, move or ban would leave down. `change` gets a copy of the CIB.
/// With `is_thorough`, the nodes check again first, and a cluster of any size is forecast.
pub fn try_relocation(
    access: &mut dyn Access,
    is_thorough: bool,
    change: impl FnOnce(&mut dyn Access) -> Result<(), Failure>,
) -> Result<Vec<String>, Failure> {
    if is_thorough {
        readiness::refresh(access);
    }
    let old = access.deciding()?;
    let has_peers = old
        .section("nodes")
        .is_some_and(|it| it.children().count() > 1);
    if !(is_thorough || access.live() && has_peers && is_small(old.root())) {
        return Ok(Vec::new());
    }
    let mut copy = DryRunCib(old.clone());
    change(&mut copy)?;
    relocation_risks(old.root(), copy.0.root())
}

pub(super) fn relocation_risks(old: &Element, new: &Element) -> Result<Vec<String>, Failure> {
    let rails = forecast_of(old, new)?.rails;
    let old = Cib::new(old.clone());
    let replicas = lost_replicas(&old, &Cib::new(new.clone()));
    let class = |id: &str| old.section("resources")?.find_id(id)?.get("class");
    let risks = rails.iter().filter(|it| match it {
        ChangeWarning::Nowhere { rsc, .. } => class(rsc) != Some("stonith"),
        other => matches!(
            other,
            ChangeWarning::NonePromoted { .. }
                | ChangeWarning::FailingStart(_)
                | ChangeWarning::Cycle(_)
        ),
    });
    Ok(risks.map(ToString::to_string).chain(replicas).collect())
}

/// Names the databases that would be left with only replicas that are of no use. With synchronous
/// replication, their writes would hang.
fn lost_replicas(old: &Cib, new: &Cib) -> Vec<String> {
    let after = facts_of(new);
    let stays = |name: &str| {
        after
            .node_by_name(name)
            .is_some_and(|it| after.nodes[it].available())
    };
    let all = services(old, &facts_of(old), None).into_values();
    let lost = all.filter_map(|it| {
        let (stale, _) = it.impaired_on.iter().find(|it| it.1 == Impairment::Unpromotable && stays(&it.0))?;
        let is_usable = |node: &&String| stays(node) && it.impaired_on.iter().all(|it| it.0 != **node);
        let is_last = it.instances().0 > 1 && it.active_on.iter().filter(is_usable).count() < 2;
        is_last.then(|| format!("{} would have no working replica: the one on {stale} has a negative promotion score", it.id))
    });
    lost.collect()
}

/// Has each node check the resources and fence devices that are new or different for it.
pub fn try_on_nodes(
    access: &mut dyn Access,
    old: &Element,
    new: &Element,
    devices: DeviceCheck<'_>,
) -> Trial {
    let device = match devices {
        DeviceCheck::Test(id) => Some(id.to_owned()),
        DeviceCheck::Parameters | DeviceCheck::Contact => None,
    };
    let needs_trial =
        |it| device.is_some() || differs(old, new, "resources") || !newly_tied(old, it).is_empty();
    let Some(configuration) = new
        .child("configuration")
        .filter(|it| access.live() && needs_trial(*it))
    else {
        return Trial::default();
    };
    let request = ReadinessRequest::Validate {
        configuration: write::compact(configuration),
        contacts_devices: devices != DeviceCheck::Parameters,
        device,
    };
    let response = readiness::request(access, request);
    let faults = readiness::faults_in(&response);
    Trial {
        risks: Vec::from_iter(summarize_faults(&faults).into_iter().map(|it| it.text)),
        faults,
        unchecked: readiness::unchecked_nodes(&response),
        checked: response.iter().filter(|(_, it)| it.is_ok()).count(),
    }
}

/// Like [`try_on_nodes`], with secrets that the nodes do not have yet.
pub(super) fn try_with_secrets(
    access: &mut dyn Access,
    old: &Element,
    new: &Element,
    secrets: &[Secret],
    devices: DeviceCheck<'_>,
) -> Trial {
    let mut new = new.clone();
    for it in secrets {
        // A resource that the change lacks is not tried.
        let _ = put_pair(
            &mut new,
            AttributeSetKind::Params,
            &it.rsc,
            &it.param,
            Some(&it.value),
        );
    }
    let mut trial = try_on_nodes(access, old, &new, devices);
    let values = Vec::from_iter(secrets.iter().map(|it| it.value.clone()));
    let causes = trial.faults.iter_mut().map(|it| &mut it.1.cause);
    for text in trial.risks.iter_mut().chain(causes) {
        *text = mask_values(text, &values);
    }
    trial
}

/// Returns the probable mistakes in a change of a live cluster that gets no preview. What a command
/// plainly asks for, such as a stop, is no mistake.
pub(super) fn probable_mistakes(trial: &Trial, old: &Element, new: &Element) -> Vec<String> {
    let sections = ["resources", "constraints", "fencing-topology"];
    if !sections.iter().any(|it| differs(old, new, it)) {
        return Vec::new();
    }
    let mut found = trial.risks.clone();
    if is_small(new)
        && let Ok(forecast) = forecast_of(old, new)
    {
        let is_latent = |it: &&ChangeWarning| {
            matches!(
                it,
                ChangeWarning::NoFailover { .. }
                    | ChangeWarning::Unfenceable { .. }
                    | ChangeWarning::Cycle(_)
                    | ChangeWarning::FailingStart(_)
                    | ChangeWarning::Nowhere { instances: 0, .. }
            )
        };
        found.extend(
            forecast
                .rails
                .iter()
                .filter(is_latent)
                .map(ToString::to_string),
        );
    }
    found
}

/// Like [`probable_mistakes`], for a command that defines resources or their order. Other commands
/// are not delayed, because agents and DRBD's handlers give them during a failover.
pub fn probable_mistakes_in(access: &mut dyn Access, command: &Command) -> Vec<String> {
    let mut elements = command.input.iter().flat_map(Element::descendants);
    let is_relevant = access.live() && elements.any(|it| it.is("primitive") || it.is("rsc_order"));
    let Some(Ok(old)) = is_relevant.then(|| access.deciding()) else {
        return Vec::new();
    };
    let new = cib::apply_to_file(&old, command).cib;
    let trial = try_on_nodes(access, old.root(), new.root(), DeviceCheck::Parameters);
    probable_mistakes(&trial, old.root(), new.root())
}
