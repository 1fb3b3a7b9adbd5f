//! Run time of CLI tools that query the local daemon, from start to exit. Agents and scripts pay
//! this cost hundreds of times.
//!
//! Expected before measuring: 1 to 2 ms to start the process, under 1 ms for the request over the
//! socket, and under 1 ms to read a small CIB and compute its status. Each call should therefore
//! take less than 5 ms unless the machine is busy.

#![expect(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "the bench starts the program as agents do, and says how long it took"
)]

#[path = "../tests/support/loopback.rs"]
mod loopback;
#[path = "../tests/support/wait.rs"]
mod wait;

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use loopback::{Node, SYSTOLE};

/// Commands to measure. Two are baselines: `true` shows the cost of spawning any process, and
/// `crm_error`, which does not contact the daemon, shows our startup cost.
const CALLS: [&str; 10] = [
    "true",
    "crm_error 0",
    "crm_attribute -G -n cluster-name -t crm_config -q -d x",
    "crm_node -n",
    "cibadmin -Ql",
    "attrd_updater -Q -n x",
    "crm_resource --locate -r d0",
    "crm_mon -1",
    "crm_mon --output-as=xml",
    "crm status",
];

const TIMES: usize = 200;

fn main() {
    // `cargo test` runs each benchmark once, as a smoke test.
    let times = if std::env::args().any(|word| word == "--bench") {
        TIMES
    } else {
        1
    };
    let node = Node::start();
    let file = node.dir.path().join("cluster.crm");
    let resources = (0..20).map(|n| format!("primitive d{n} ocf:systole:Dummy\n"));
    let text = format!(
        "property fencing-enabled=false\n{}",
        resources.collect::<String>()
    );
    std::fs::write(&file, text).expect("a file");
    node.ok(&format!("crm -w configure load update {}", file.display()));
    node.ok("attrd_updater -U 1 -n x");
    println!("{:<58} {:>7} {:>7} {:>7} ms", "", "min", "median", "max");
    for line in CALLS {
        let mut took: Vec<Duration> = (0..times).map(|_| call(&node, line)).collect();
        took.sort();
        let ms = |time: Duration| time.as_secs_f64() * 1000.0;
        println!(
            "{line:<58} {:>7.2} {:>7.2} {:>7.2}",
            ms(took[0]),
            ms(took[took.len() / 2]),
            ms(took[took.len() - 1])
        );
    }
}

fn call(node: &Node, line: &str) -> Duration {
    let mut command = match line {
        "true" => Command::new("true"),
        line => {
            let mut command = Command::new(SYSTOLE);
            command.args(line.split(' '));
            command
        }
    };
    command
        .env("SYSTOLE_DIR", node.home())
        .env_remove("CIB_file")
        .stdout(Stdio::null());
    let begun = Instant::now();
    let ended = command.status().expect("the program starts");
    let took = begun.elapsed();
    assert!(ended.success(), "{line}: {ended}");
    took
}
