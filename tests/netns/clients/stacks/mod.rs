//! Follows the guides for stateful services with Debian's unmodified packages. A client writes
//! throughout a switchover, a power cut and the return of the failed node. No acknowledged write
//! may be lost, and the longest outage of each phase is printed.
//!
//! `docs/NAME.md` has the operator's commands. `NAME.sh` in this directory has the rest: what the
//! package installation and the boot would do on a real machine, and the client.
//!
//! ```text
//! .ci/namespaces stacks::        installs the packages and runs all stacks
//! .ci/namespaces stacks::paf     one stack
//! ```

use stack::{ADDRESS, Stack};

mod stack;

pub(crate) const SCENARIOS: &[super::Session] = &[
    (
        "stacks::paf",
        "/usr/lib/postgresql/15 /usr/lib/ocf/resource.d/heartbeat/pgsqlms",
        || test_database("paf"),
    ),
    (
        "stacks::galera",
        "/usr/sbin/mariadbd /usr/lib/galera /usr/lib/ocf/resource.d/heartbeat/galera",
        || test_database("galera"),
    ),
    (
        "stacks::mariadb",
        "/usr/sbin/mariadbd /usr/lib/ocf/resource.d/heartbeat/mysql",
        test_mariadb,
    ),
];

/// Tests a database on three nodes. Its guide switches over to host2, and later returns host2.
fn test_database(name: &str) {
    stack::run(name, |stack| {
        // If host2 already has the address, host3 takes its place in the guide.
        let target = match stack.lab.holders(ADDRESS) == ["host2"] {
            true => "host3",
            false => "host2",
        };
        switch_over_and_cut_power(stack, target);
    });
}

/// Tests a primary and a replica on host1 and host2, which also have to survive a killed server.
fn test_mariadb() {
    stack::run("mariadb", |stack| {
        let primary = || stack.lab.holders(ADDRESS).remove(0);
        stack.phase("killed primary", || {
            stack.must(&primary(), "kill_server");
            stack.wait_until_redundant();
        });
        let replica = if primary() == "host1" {
            "host2"
        } else {
            "host1"
        };
        switch_over_and_cut_power(stack, replica);
    });
}

/// Moves the service to `target`, cuts that node's power, and returns it.
fn switch_over_and_cut_power(stack: &Stack<'_>, target: &str) {
    let renamed = [("host2", target)];
    stack.phase("switchover", || {
        stack.follow("Switch over", &renamed);
        stack.wait("the address has moved", || {
            stack.lab.holders(ADDRESS) == [target]
        });
        stack.wait_until_redundant();
    });

    stack.phase("power cut", || stack.lab.crash(target).unwrap());
    assert!(!stack.lab.switch_log().is_empty(), "no node was fenced");

    let holders = stack.lab.holders(ADDRESS);
    stack.phase("return", || {
        stack.lab.boot(target).unwrap();
        stack.mount_and_boot(target);
        stack.follow("Return a failed node", &renamed);
        stack.wait_until_redundant();
    });
    assert_eq!(stack.lab.holders(ADDRESS), holders, "the service moved");
}
