//! Demo and test lab: real daemons on simulated hosts, with a switch, a client and a fence device,
//! all in private namespaces on one machine.
//!
//! Inputs: the cluster to build, the fault to inject and the number of rounds.
//! Outputs: measured outages and a timeline. The end-to-end tests use the same lab.
//! Side effects: creates namespaces, links and processes, which disappear when it exits.

use systole_core::xml;
use systole_host::{clock, net, process};
use systole_protocol::agents;

pub mod lab;
pub mod namespaces;

pub mod cluster;
pub mod disk_freezer;
pub mod disks;
pub mod impairment;
pub mod ledger;
pub mod prober;
pub mod service;

mod chaos;
mod command;
mod control_group;
mod error;
mod fence;
mod host_init;
mod network;
mod outages;
mod report;
mod run;
mod suspicions;

/// If the arguments select a lab entry point, runs it and returns its exit status. Entry points
/// include `demo`, a host's init, the prober and the fence agent. Must be called before any thread
/// is started.
pub fn dispatch(args: &[String]) -> Option<u8> {
    let argv: Vec<&str> = args.iter().map(String::as_str).collect();
    let fence_agent = argv
        .first()
        .is_some_and(|name| name.ends_with("fence_netns"));
    match argv.as_slice() {
        _ if fence_agent => Some(fence::fence_agent_main(&argv[1..])),
        [_, "agent", "fence_netns", rest @ ..] => Some(fence::fence_agent_main(rest)),
        [_, "demo", rest @ ..] => Some(run::main(rest)),
        [_, "lab", "chaos", rest @ ..] => Some(chaos::main(rest)),
        [_, "lab", "calm", rest @ ..] => Some(outages::calm::main(rest)),
        [_, "lab", "outages", rest @ ..] => Some(outages::main(rest)),
        [_, "lab-fetch", rest @ ..] => Some(service::fetch_main(rest)),
        [name, rest @ ..] if name.ends_with("lab-database") => Some(service::database_main(rest)),
        [_, "lab-ledger", rest @ ..] => Some(chaos::service::main(rest)),
        [name, rest @ ..] if name.ends_with(chaos::service::AGENT_PATH) => {
            Some(chaos::service::agent_main(rest))
        }
        [_, "lab-host", rest @ ..] => Some(host_init::main(rest)),
        [_, "lab-writer", rest @ ..] => Some(disks::writer_main(rest)),
        [_, "lab-prober", rest @ ..] => Some(prober::main(rest)),
        _ => None,
    }
}
