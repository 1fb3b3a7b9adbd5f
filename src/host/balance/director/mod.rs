//! `ocf:systole:Director`: many virtual servers as one resource. This file has its parameters.
//!
//! Inputs: an OCF action and lists of virtual servers.
//! Outputs: an OCF exit status, and a node attribute for problems.
//! Side effects: a state file, and requests to the balancer process.

mod agent;

use super::metadata::AGENT_METADATA;
use crate::ocf::{self, OcfMetadata, Parameter, parameter};

/// The agent's type.
pub const AGENT: &str = "Director";
/// The parameters that list the virtual servers.
pub const LISTS: [&str; 6] = [
    "servers",
    "servers_2",
    "servers_3",
    "servers_4",
    "servers_5",
    "servers_6",
];
/// The longest list, which fits into an environment variable.
pub const MAX_LIST_BYTES: usize = 120_000;

/// Starts the name of the node attribute that says what a director could not apply.
pub const PROBLEM_ATTRIBUTE: &str = "#director-";

/// One virtual server of a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Member<'a> {
    /// Takes the place of a resource id in attributes, metrics and table names.
    pub name: &'a str,
    /// As the parameter of `VirtualServer`.
    pub address: &'a str,
    /// As the parameter of `VirtualServer`.
    pub config: &'a str,
}

impl std::fmt::Display for Member<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {} {{ {} }}", self.name, self.address, self.config)
    }
}

/// Splits a list.
///
/// # Errors
/// Quotes the entry that is malformed.
pub fn members(mut list: &str) -> Result<Vec<Member<'_>>, String> {
    let mut all = Vec::new();
    loop {
        list = list.trim_start_matches(|c: char| c.is_whitespace() || c == ';');
        if list.is_empty() {
            return Ok(all);
        }
        let (member, rest) = split_first(list).ok_or_else(|| {
            format!("'{list:.40}' is not NAME ADDRESS {{ CONFIG }}; check the braces and quotes")
        })?;
        all.push(member);
        list = rest;
    }
}

fn split_first(list: &str) -> Option<(Member<'_>, &str)> {
    let (head, body) = list.split_once('{')?;
    let (name, address) = head.trim().split_once(char::is_whitespace)?;
    let (mut depth, mut is_quoted) = (1, false);
    let end = body.find(|c| {
        match c {
            '"' => is_quoted = !is_quoted,
            '{' if !is_quoted => depth += 1,
            '}' if !is_quoted => depth -= 1,
            _ => {}
        }
        depth == 0
    })?;
    Some((
        Member {
            name,
            address: address.trim(),
            config: body[..end].trim(),
        },
        &body[end + 1..],
    ))
}

/// Runs the agent and returns its exit status, if the binary was invoked as it.
pub fn called_as(args: &[String]) -> Option<u8> {
    let rest = ocf::called_as(AGENT, args)?;
    let list = parameter(
        LISTS[0],
        "string",
        None,
        "Virtual servers",
        "Each as NAME ADDRESS { CONFIG }, with the syntax of VirtualServer's parameters address and config. \
         The name must be unique in the cluster.",
    );
    let more = LISTS[1..].iter().map(|name| {
        parameter(
            name,
            "string",
            None,
            "More virtual servers",
            "Each list holds at most 120,000 bytes.",
        )
    });
    let shared = AGENT_METADATA
        .parameters
        .iter()
        .filter(|it| !["address", "config", "pair_file", "pair_digest"].contains(&it.name));
    let lists = [list.required()]
        .into_iter()
        .chain(more)
        .map(Parameter::reloadable);
    let metadata = OcfMetadata {
        name: AGENT,
        short: "Many virtual servers as one resource",
        long: "Runs virtual servers as VirtualServer does, with the same node attributes. The other \
               parameters apply to all of them. A change of a list affects only the changed virtual \
               servers. If one fails, the others continue, and each monitor retries it.",
        parameters: Vec::from_iter(lists.chain(shared.copied())).leak(),
        ..AGENT_METADATA
    };
    Some(ocf::main(&metadata, rest, agent::run))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_at_matching_braces() {
        let (a, b) = (
            r#"a 10.0.0.1 80, fwmark 7 { x { regex "}" } }"#,
            "b 10.0.0.1 81 { y }",
        );
        assert_eq!(
            Vec::from_iter(
                members(&format!("{a}; {b}"))
                    .unwrap()
                    .iter()
                    .map(Member::to_string)
            ),
            [a, b]
        );
        for list in ["a { }", "a 10.0.0.1 80 { x { }", "a 10.0.0.1 80 { } }"] {
            assert!(members(list).is_err(), "{list}");
        }
    }
}
