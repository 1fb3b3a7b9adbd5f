//! Tests on emulated VMs that run Debian with systemd, a disk and a watchdog. The VMs install the
//! package, bootstrap a cluster exactly as in the guide, and then go through real machine failures.
//! The tests check behaviour, not timing.
//!
//! The short set runs by default, and the full set with `SYSTOLE_MACHINES=all`. `SYSTOLE_PACKAGES`
//! names a directory with release packages. Without it, CI builds them; elsewhere this debug build
//! is packaged, and the tests for which it is too slow are ignored. The tests are reported as
//! skipped where VMs cannot be emulated.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    missing_docs,
    reason = "a custom test harness: it prints its results and spawns the programs under test"
)]

use std::path::Path;
use std::process::{Command, ExitCode};
use std::sync::{Mutex, PoisonError};

use libtest_mimic::{Arguments, Trial};

mod balance;
mod cluster;
mod fencing;
mod lab;
mod long;
mod migration;
mod pair;
mod repository;
mod short;
mod stacks;

use cluster::Cluster;

use systole_test_support::{fixtures, guide, released, wait};

/// A test, which receives a healthy cluster and must leave it healthy.
type Test = (&'static str, fn(&Cluster));

/// Tests that use their own VMs. They run first, before the shared ones are started.
const OWN_MACHINES: [(&str, fn()); 5] = [
    ("pair_replaces_keepalived", pair::replaces_keepalived),
    (
        "services_keep_running_during_migration_from_pacemaker_and_back",
        migration::pacemaker_and_back,
    ),
    (
        "virtual_servers_match_keepalived",
        balance::matches_keepalived,
    ),
    ("stacks::nfs_on_drbd", stacks::nfs_on_drbd),
    ("stacks::two_sites_with_booth", stacks::two_sites_with_booth),
];

/// Tests that need a release build, because a debug build starts too slowly on an emulated machine.
const NEED_RELEASE: [&str; 2] = [
    "package_removal_keeps_data_and_purge_deletes_it",
    "the_package_replaces_a_manually_installed_release",
];
const WITH_RELEASE: &str = "src/packages/build --only deb && SYSTOLE_PACKAGES=target/packages cargo test --test virtual_machines";

/// The cluster is shared by all tests, because a VM takes half a minute to boot.
static CLUSTER: Mutex<Option<Cluster>> = Mutex::new(None);

fn main() -> ExitCode {
    let mut arguments = Arguments::from_args();
    arguments.test_threads = Some(1);
    if let Some(why) = missing() {
        fixtures::require(false, &format!("cannot run VMs: {why}"));
        return ExitCode::SUCCESS;
    }
    let all = std::env::var("SYSTOLE_MACHINES").is_ok_and(|set| set == "all");
    let more = [long::TESTS, fencing::TESTS, migration::TESTS];
    let more = more.into_iter().flatten().filter(|_| all);
    let own = OWN_MACHINES.into_iter().filter(|_| all);
    let own = own.map(|(name, test)| {
        Trial::test(name, move || {
            test();
            Ok(())
        })
    });
    let trials = short::TESTS.iter().chain(more).map(|&(name, test)| {
        let is_ignored = NEED_RELEASE.contains(&name) && !cluster::has_release_package();
        if is_ignored && !arguments.list {
            fixtures::skip(&format!("{name} needs a release package: {WITH_RELEASE}"));
        }
        Trial::test(name, move || {
            let mut shared = CLUSTER.lock().unwrap_or_else(PoisonError::into_inner);
            // A failure drops the cluster, so that the next test gets a new one.
            let cluster = shared.take().unwrap_or_else(Cluster::found);
            test(&cluster);
            *shared = Some(cluster);
            Ok(())
        })
        .with_ignored_flag(is_ignored)
    });
    let conclusion = libtest_mimic::run(&arguments, own.chain(trials).collect());
    drop(
        CLUSTER
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take(),
    );
    conclusion.exit_code()
}

fn missing() -> Option<&'static str> {
    let has = |program: &str| {
        let found = Command::new("sh")
            .arg("-c")
            .arg(format!("command -v {program}"))
            .output();
        found.is_ok_and(|found| found.status.success())
    };
    if !rustix::process::geteuid().is_root() {
        return Some("root is required");
    }
    if !Path::new("/dev/net/tun").exists() {
        return Some("/dev/net/tun is missing");
    }
    if !has("apt-get") || !has("dpkg-deb") {
        return Some("building the VM image requires a Debian host");
    }
    None
}
