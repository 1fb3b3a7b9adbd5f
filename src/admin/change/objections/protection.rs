//! Finds the changes after which the cluster could not recover a service.

use super::{Objection, ObjectionKind};
use crate::{
    access::Access,
    analysis::{
        two_nodes::{AUTOMATIC_OPTION, enters_two_node_mode},
        validate::settings::is_initial_load,
    },
    cib::{Cib, edit::configuration_of},
    clock,
    ops::{facts::facts_of, membership::MembershipView},
    policy::facts::Facts,
    xml::Element,
};

fn unprotected(text: &str, remedy: &'static str) -> Objection {
    Objection {
        remedy: Some(remedy),
        ..Objection::new(ObjectionKind::Unprotected, text.to_owned())
    }
}

/// Objects to the first service on two voters of which neither could continue alone.
pub(super) fn two_voters(
    access: &mut dyn Access,
    old: &Element,
    new: &Element,
) -> Option<Objection> {
    is_initial_load(&configuration_of(old), &configuration_of(new)).then_some(())?;
    let view = MembershipView::fetch(access).ok()?;
    let voters = Vec::from_iter(view.members().iter().filter(|it| it.role.votes()));
    let [a, b] = voters[..] else { return None };
    let new = Cib::new(new.clone());
    let options = clock::effective_options(&new);
    let is_fragile = view.status.more.lacks_two_node_mode()
        && options.boolean(AUTOMATIC_OPTION)
        && !options.runs_without_quorum()
        && !enters_two_node_mode(&new, [&a.name, &b.name]);
    is_fragile.then(|| {
        unprotected(
            "with two voters, the loss of either would stop the service on the other as well",
            "first add a witness (`systole token --role witness`) or a third node; or give each \
             node a fence device, which turns on two-node mode; or accept that a partition runs \
             the service twice, with no-quorum-policy=ignore",
        )
    })
}

/// With fencing on and no device, the cluster neither starts nor stops anything.
pub(super) fn end_of_recovery(old: &Element, new: &Element) -> Option<Objection> {
    let devices = |cib: &Element| {
        let resources = cib.descend(&["configuration", "resources"]).into_iter();
        let all = resources.flat_map(Element::descendants);
        all.filter(|it| it.get("class") == Some("stonith")).count()
    };
    let options = |cib: &Element| cib.descend(&["configuration", "crm_config"]).cloned();
    if options(old) == options(new) && devices(new) >= devices(old) {
        return None;
    }
    let [before, after] = [old, new].map(|it| facts_of(&Cib::new(it.clone())));
    // The facts also count a deleted device that still has a history.
    let is_stuck = |it: &Facts, cib| {
        it.options.fencing_enabled && !it.options.have_watchdog && devices(cib) == 0
    };
    let has_service = (before.rscs.iter())
        .any(|it| it.is_primitive() && !it.flags.fence_device && !it.active.is_empty());
    (has_service && is_stuck(&after, new) && !is_stuck(&before, old)).then(|| {
        unprotected(
            "fencing would be on without a fence device, so the running services could be neither \
             recovered nor stopped",
            "configure a fence device in the same change, or set stonith-enabled=false",
        )
    })
}
