//! `corosync-quorumtool`: votes, quorum and members. The status, which is the default, exits with 2 when there is no
//! quorum.

use std::io::Write as _;

use crate::{
    failure::Failure,
    ops::membership::MembershipView,
    show::quorum::{self, MemberListStyle, MemberSortKey},
    terms::CrmExit,
    tools::{
        options::{OptionParser, help, version},
        tool::Tool,
    },
};

const OPTIONS: &[(char, &str, bool)] = &[
    ('s', "status", false),
    ('l', "list", false),
    ('m', "monitor", false),
    ('a', "all", false),
    ('p', "parsable", false),
    ('H', "hexadecimal", false),
    ('i', "addresses", false),
    ('o', "order", true),
    ('v', "votes", true),
    ('n', "node", true),
    ('e', "expected", true),
    ('f', "forget-device", false),
    ('h', "help", false),
    ('V', "version", false),
];

/// Runs `corosync-quorumtool`.
pub(crate) fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let mut parser = OptionParser::new(OPTIONS, args);
    let mut style = MemberListStyle::default();
    let (mut command, mut expected) = ("", None);
    while let Some((name, value)) = parser.next()? {
        match name {
            "help" => {
                return help(
                    tool,
                    "corosync-quorumtool",
                    "show quorum and members",
                    OPTIONS,
                );
            }
            "version" => return version(tool),
            "parsable" => style.parsable = true,
            "hexadecimal" => style.hexadecimal = true,
            "addresses" => style.addresses = true,
            "all" => style.all = true,
            "order" => {
                style.by = match value.as_str() {
                    "a" => MemberSortKey::Address,
                    "n" => MemberSortKey::Name,
                    "i" => MemberSortKey::Id,
                    other => {
                        let text = format!("unknown sort order `{other}`");
                        return Err(Failure::usage(text).with_hint("-o a, n or i"));
                    }
                }
            }
            "expected" => expected = Some(value),
            "votes" | "node" | "forget-device" => return Err(votes_read_only_error()),
            name => command = name,
        }
    }
    if let Some(votes) = expected {
        return expect_votes(tool, &votes);
    }
    match command {
        "list" => {
            let membership = MembershipView::fetch(&mut *tool.access)?;
            tool.line(&quorum::members(&membership, &style))
        }
        "monitor" => monitor(tool, &style),
        _ => {
            let membership = MembershipView::fetch(&mut *tool.access)?;
            tool.line(&quorum::status(&membership, &style))?;
            quorum::result(&membership)
        }
    }
}

/// `-e`. Like Corosync's tool, it prints nothing, and exits with 1 after any error.
fn expect_votes(tool: &mut Tool, votes: &str) -> Result<(), Failure> {
    let done = match votes.parse() {
        Ok(votes @ 1..) => crate::access::send_request(
            &mut *tool.access,
            crate::rpc::ClusterRequest::ExpectVotes(votes),
        ),
        _ => Err(Failure::usage(format!(
            "the expected votes must be a positive number, not `{votes}`"
        ))),
    };
    done.map(drop).map_err(|it| Failure {
        exit: CrmExit::ERROR,
        ..it
    })
}

fn votes_read_only_error() -> Failure {
    Failure::new(
        CrmExit::ERROR,
        "votes cannot be set; they are derived from the member roles",
    )
    .with_hint("change a node's role with `crm cluster role NODE voter|learner|witness`")
}

/// Prints the status whenever the membership changes.
fn monitor(tool: &mut Tool, style: &MemberListStyle) -> Result<(), Failure> {
    let mut last_members = None;
    loop {
        let membership = MembershipView::fetch(&mut *tool.access)?;
        if last_members.as_ref() != Some(&quorum::members(&membership, style)) {
            tool.line(&quorum::status(&membership, style))?;
            tool.out.flush()?;
            last_members = Some(quorum::members(&membership, style));
        }
        std::thread::sleep(std::time::Duration::from_secs(1));
    }
}
