//! Load balancer: distributes connections to a virtual address across healthy real servers.
//! Consists of the agent `ocf:systole:VirtualServer` and one balancer process for all virtual
//! servers of a node.
//!
//! Inputs: virtual server configurations; health check results.
//!
//! Outputs: IPVS or nftables tables; an OCF exit status and reason.
//!
//! Side effects: netlink, runs `nft`, connects to real servers.

pub mod config;
pub mod status;
pub mod table;

pub mod machine;

pub mod check;
pub mod dataplane;

pub mod global;
mod script;

mod protocol;

mod param;
mod state_dir;

mod agent;
mod client;
#[doc(hidden)]
pub mod director;
mod metadata;
mod serve;

use crate::ocf;

pub(crate) use agent::run_in_process;

/// Mode in which the binary was invoked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InvocationMode {
    /// An agent action and its arguments.
    Action(Vec<String>),
    /// Run the balancer process for the named network namespace. An empty name means the current
    /// namespace.
    Serve(String),
}

/// Returns the mode if the binary was invoked as this agent.
pub fn called_as(args: &[String]) -> Option<InvocationMode> {
    Some(match ocf::called_as("VirtualServer", args)? {
        [command, namespace @ ..] if command == "serve" => {
            InvocationMode::Serve(namespace.first().cloned().unwrap_or_default())
        }
        rest => InvocationMode::Action(rest.to_vec()),
    })
}

/// Runs the agent or balancer process and returns the exit status.
pub fn main(mode: &InvocationMode) -> u8 {
    match mode {
        InvocationMode::Action(rest) => ocf::main(&metadata::AGENT_METADATA, rest, agent::run),
        InvocationMode::Serve(namespace) => match serve::main(&ocf::env(), namespace) {
            Ok(()) => 0,
            Err(error) => {
                tracing::error!(error, "the balancer process failed: {error}");
                1
            }
        },
    }
}

/// Checks a virtual server's parameters without looking at the host.
pub(crate) fn check_parameters(params: &ocf::Env) -> Result<(), String> {
    param::parse_params(params)
        .map(drop)
        .map_err(|it| it.reason)
}
