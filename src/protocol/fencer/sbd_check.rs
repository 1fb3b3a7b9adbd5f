//! Safety check for `fence_sbd`. The agent writes a poison pill to shared disks, waits, and reports
//! success. This success proves that the target node is dead only if the node reads those disks.

use std::path::PathBuf;

use uuid::Uuid;

use super::types::{AgentRun, Target};
use crate::sbd;
use crate::terms::Disks;

/// The agent's name.
pub const AGENT: &str = "fence_sbd";

/// If a successful `fence_sbd` run would not prove that the target is dead, returns the reason.
/// Always returns `None` for other agents and for actions that fence no node. `read_uuids` returns
/// the UUID of each disk, or `None` for a disk that cannot be read here.
pub(super) fn rejection_reason(
    run: &AgentRun,
    read_uuids: impl Fn(&[&str]) -> Vec<Option<Uuid>>,
) -> Option<String> {
    let is_sbd = run.agent == AGENT;
    let Target { node, disks, .. } = run.target.as_ref().filter(|_| is_sbd)?;
    if disks.is_empty() {
        return Some(format!(
            "{node} does not report that it watches its SBD slot, so a poison pill would prove \
             nothing: add [watchdog] and [sbd] devices = [\"...\"] to its systole.toml and \
             restart its daemon; `crm doctor` shows what is missing"
        ));
    }
    let param = |name: &str| {
        let mut all = run.input.iter().filter(|(key, _)| key == name);
        all.next_back().map(|(_, value)| value.as_str())
    };
    if let Some(slot) = param("plug").or(param("port"))
        && !slot.eq_ignore_ascii_case(node.as_str())
    {
        return Some(format!(
            "{} would write to the slot `{slot}`, but {node} watches the slot `{node}`: remove \
             the node from pcmk_host_map",
            run.device
        ));
    }
    let devices = param("devices")
        .unwrap_or_default()
        .split(',')
        .map(str::trim);
    let devices: Vec<&str> = devices.filter(|device| !device.is_empty()).collect();
    let written = read_uuids(&devices);
    (!disks_match(*disks, &written)).then(|| {
        format!(
            "{} writes to {}. These are not the disks that {node} watches ({disks}). List the same \
             disks in the fence device's `devices` parameter and in the node's systole.toml",
            run.device,
            devices.join(", ")
        )
    })
}

/// Whether the agent writes to the same disks that the target node reads. Some disks may be
/// unreadable for the agent or the target, as long as a majority of the disks is known to match.
fn disks_match(read: Disks, written: &[Option<Uuid>]) -> bool {
    let mut known: Vec<Uuid> = written.iter().copied().flatten().collect();
    known.sort_unstable();
    known.dedup();
    let is_read = |id: &&Uuid| read.all().any(|known| known == Some(**id));
    let same = known.iter().filter(is_read).count();
    let unmatched = known.len() - same;
    let unknown = read.all().filter(Option::is_none).count();
    read.count() == written.len() && same > written.len() / 2 && unmatched <= unknown
}

/// Reads the UUID of each disk. Returns within [`sbd::IO_TIMEOUT`] even if disks hang.
pub(super) fn read_disk_uuids(devices: &[&str]) -> Vec<Option<Uuid>> {
    let devices: Vec<PathBuf> = devices.iter().map(PathBuf::from).collect();
    let headers = sbd::read_headers(&devices, sbd::IO_TIMEOUT).into_iter();
    let uuids = headers.map(|header| {
        let header = header.inspect_err(|e| {
            tracing::warn!(error = %e, "failed to read an SBD disk header for fencing: {e}");
        });
        header.ok()?.uuid
    });
    uuids.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u128) -> Option<Uuid> {
        Some(Uuid::from_u128(number))
    }

    /// Runs the check. `/dev/N` has UUID N, and `/dev/x` is unreadable.
    fn check(agent: &str, disks: Disks, input: &[(&str, &str)]) -> Option<String> {
        let to_owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let run = AgentRun {
            agent: agent.into(),
            device: "f".into(),
            action: "reboot".into(),
            input: input.iter().map(to_owned).collect(),
            timeout_ms: 1,
            target: Some(Target {
                node: "h2".into(),
                life: 1,
                disks,
            }),
        };
        let uuid = |device: &&str| id(device.trim_start_matches("/dev/").parse().ok()?);
        rejection_reason(&run, |devices| devices.iter().map(uuid).collect())
    }

    #[test]
    fn sbd_fencing_requires_target_to_read_the_same_disks() {
        let one = Disks::new([id(1)]);
        let three = Disks::new([id(1), id(2), id(3)]);
        for (disks, devices, expected) in [
            (Disks::NONE, "/dev/1", Some("does not report")),
            (one, "/dev/1", None),
            (one, "/dev/2", Some("not the disks")),
            (one, "/dev/x", Some("not the disks")),
            (one, "", Some("not the disks")),
            (three, "/dev/1", Some("not the disks")),
            (three, "/dev/3, /dev/2,/dev/1", None),
            (three, "/dev/1,/dev/2,/dev/x", None),
            (three, "/dev/1,/dev/x,/dev/x", Some("not the disks")),
            (three, "/dev/1,/dev/1,/dev/2", None),
            (three, "/dev/1,/dev/2,/dev/4", Some("not the disks")),
            (
                Disks::new([id(1), id(2), None]),
                "/dev/1,/dev/2,/dev/3",
                None,
            ),
        ] {
            let reason = check(AGENT, disks, &[("plug", "h2"), ("devices", devices)]);
            let as_expected = match (&reason, expected) {
                (Some(reason), Some(part)) => reason.contains(part),
                (reason, part) => reason.is_none() && part.is_none(),
            };
            assert!(as_expected, "{disks} {devices}: {reason:?}");
        }
        let alias = check(AGENT, one, &[("plug", "other"), ("devices", "/dev/1")]);
        assert!(alias.is_some_and(|reason| reason.contains("`other`")));
        assert_eq!(check("fence_ipmilan", Disks::NONE, &[]), None);
    }
}
