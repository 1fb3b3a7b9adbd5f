//! Run time of the tools against three daemons on loopback, from start to exit, with 20 and with
//! 1,000 resources. Agents and scripts pay this cost hundreds of times.
//!
//! `SYSTOLE_PROGRAM` names the binary to measure, by default this build. The ratio of the two times
//! should be at most 1.5 for the calls of agents, and at most 5 for the reports.

#![expect(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "the bench starts the program as agents do, and says how long it took"
)]

use std::process::Stdio;
use std::time::Instant;

use loopback::{Cluster, Launcher};

use systole_test_support::loopback;

/// Commands, each with its number of runs. `crm_error`, which does not contact the daemon, shows the
/// cost of starting the program. `RUN` is replaced by the number of the run.
const CALLS: [(&str, usize); 16] = [
    ("crm_error 0", 51),
    ("crm_attribute -G -n cluster-name -q -d x", 51),
    ("crm_attribute -G -l reboot -n x", 51),
    ("attrd_updater -Q -n x", 51),
    ("crm_node -l", 51),
    ("crm_failcount -G -r d1", 51),
    ("crm_resource --locate -r d1", 51),
    ("crm_resource -r d1 --meta --get-parameter priority", 51),
    ("crm_attribute -l reboot -n x -v RUN", 51),
    ("cibadmin -Ql", 11),
    ("crm_mon --output-as=xml", 11),
    ("crm status", 11),
    ("crm -w resource restart d3", 5),
    ("crm doctor", 5),
    ("crm drill --all-single-failures", 5),
    ("crm history log", 5),
];

fn main() {
    // `cargo test` runs each benchmark once, as a smoke test.
    let is_bench = std::env::args().any(|word| word == "--bench");
    let sizes = if is_bench { [20, 1_000] } else { [4, 8] };
    let clusters = sizes.map(start_cluster);
    let title = "median in ms, by number of resources";
    println!("{title:<52} {:>8} {:>8}  ratio", sizes[0], sizes[1]);
    for (line, runs) in CALLS {
        let [small, large] = medians_ms(&clusters, line, if is_bench { runs } else { 1 });
        println!(
            "{line:<52} {small:>8.1} {large:>8.1} {:>6.1}",
            large / small
        );
    }
}

/// Starts three nodes that run this many resources, in groups of four.
fn start_cluster(size: usize) -> Cluster {
    let mut cluster = Cluster::empty();
    cluster.launcher = Launcher::tolerant();
    if let Some(program) = std::env::var_os("SYSTOLE_PROGRAM") {
        cluster.launcher.program = program.into();
    }
    let cluster = cluster.with_nodes(3);
    let mut lines = vec!["property fencing-enabled=false".to_owned()];
    for group in 0..size / 4 {
        let ids = [0, 1, 2, 3].map(|n| format!("d{}", 4 * group + n));
        let definition = "ocf:systole:Dummy meta priority=0 op monitor interval=1h";
        lines.extend(ids.iter().map(|id| format!("primitive {id} {definition}")));
        lines.push(format!("group g{group} {}", ids.join(" ")));
    }
    let file = cluster.script("cluster.crm", &lines.join("\n"));
    cluster.ok(1, &["crm", "-w", "configure", "load", "update", &file]);
    cluster.say(1, "attrd_updater -U 1 -n x");
    cluster
}

/// Alternates between the clusters, so that a change of the machine's load affects both.
fn medians_ms(clusters: &[Cluster; 2], line: &str, runs: usize) -> [f64; 2] {
    let call = |cluster: &Cluster, run: usize| {
        let line = line.replace("RUN", &run.to_string());
        let words = Vec::from_iter(line.split(' '));
        let mut command = cluster.launcher.command(&cluster.home(1), &words);
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let begun = Instant::now();
        let ended = command.status().expect("the program starts");
        let took_ms = begun.elapsed().as_secs_f64() * 1000.0;
        // The doctor's exit code is the severity of its findings.
        let has_findings = line == "crm doctor" && matches!(ended.code(), Some(1 | 2));
        assert!(ended.success() || has_findings, "{line}: {ended}");
        took_ms
    };
    let pairs = Vec::from_iter((0..runs).map(|run| clusters.each_ref().map(|it| call(it, run))));
    [0, 1].map(|size| {
        let mut all = Vec::from_iter(pairs.iter().map(|it| it[size]));
        all.sort_by(f64::total_cmp);
        all[runs / 2]
    })
}
