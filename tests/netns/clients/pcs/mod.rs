//! A session with Debian's unmodified pcs. pcs runs tools by absolute path and mostly with an empty
//! environment, so its host must have the daemon's directory and socket at the default paths.

mod cluster;
mod policies;
mod resources;

use std::time::Duration;

use crate::clients::lab::{Ran, Stage, on_stage};
use crate::clients::session::*;

pub(crate) const SCENARIOS: &[crate::clients::Session] = &[("pcs::session", NEEDS, session)];

/// Required paths: pcs itself, and the packages whose programs are replaced by ours.
const NEEDS: &str =
    "/usr/sbin/pcs /usr/sbin/corosync-quorumtool /usr/lib/pacemaker/pacemaker-based";

/// Runs pcs with a typical user environment, in which no variable points to the daemon.
const PCS: &[&str] = &[
    "/usr/bin/env",
    "-i",
    "PATH=/usr/sbin:/usr/bin:/sbin:/bin",
    "LC_ALL=C.UTF-8",
    "EDITOR=/bin/false",
    "/usr/sbin/pcs",
];

/// Sets up the default paths and the symlink from the README. Works on copies, so the real machine
/// is not modified.
const INSTALLED: &str = "set -e
mkdir -p /run/systole /run/var/pacemaker/cib /run/var/pcsd /run/var/systole
ln -s $SYSTOLE_DIR/systole.sock /run/systole/systole.sock
mount --bind /run/var /var/lib
mount --bind $SYSTOLE_DIR /var/lib/systole
cp -a /etc /run/etc
rm -rf /run/etc/corosync
mkdir -p /run/etc/corosync/uidgid.d
ln -s /var/lib/systole/corosync.conf /run/etc/corosync/corosync.conf
mount --bind /run/etc /etc";

/// Directory for the session's files, on the host's disk.
const FILES: &str = "/var/lib/systole";

fn session() {
    on_stage(|stage| {
        let ran = stage.sh("host1", INSTALLED);
        assert_eq!(ran.code, 0, "the usual places: {}", ran.text());
        let mut s = Session::new(stage, PCS, Duration::from_secs(40));
        resources::agents(&mut s);
        resources::resources(&mut s);
        resources::where_they_run(&mut s);
        resources::failures(&mut s);
        resources::collectives(&mut s);
        resources::defaults(&mut s);
        policies::constraints(&mut s);
        policies::constraints_go(&mut s);
        policies::properties(&mut s);
        policies::nodes(&mut s);
        policies::permissions(&mut s);
        policies::alerts(&mut s);
        policies::tags(&mut s);
        cluster::bundles(&mut s);
        cluster::stonith(&mut s);
        cluster::whole_cib(&mut s);
        cluster::status(&mut s);
        cluster::fencing(&mut s);
        s.end();
    });
}

/// Checks that an XPath has no match in the CIB.
fn gone(path: &'static str) -> impl FnOnce(&Stage<'_>, &Ran) -> Verdict {
    has_times(path, 0)
}

/// Checks that, once the cluster has settled, a resource runs on exactly these hosts.
fn on(
    rsc: &'static str,
    hosts: &'static [&'static str],
) -> impl FnOnce(&Stage<'_>, &Ran) -> Verdict {
    move |stage, _| {
        stage.settle();
        let found = stage.runs_on(rsc);
        that(
            found == hosts,
            format!("{rsc} runs on {found:?}, not {hosts:?}"),
        )
    }
}

/// Checks that each XPath has exactly one match in the CIB.
fn has_all(paths: &'static [&'static str]) -> impl FnOnce(&Stage<'_>, &Ran) -> Verdict {
    move |stage, _| {
        for path in paths {
            let found = stage.count(path);
            that(
                found == 1,
                format!("{path} is {found} times in the CIB, not 1"),
            )?;
        }
        Ok(())
    }
}

/// Checks that a resource is promoted on one host and unpromoted on the other two.
fn one_promoted(stage: &Stage<'_>, rsc: &str) -> Verdict {
    stage.settle();
    let found = stage.instances(rsc);
    let promoted = found.iter().filter(|(_, role)| role == "Promoted").count();
    that(
        found.len() == 3 && promoted == 1,
        format!("{rsc} is {found:?}, not promoted on one of three hosts"),
    )
}
