//! `systole token`: creates, lists and revokes join tokens.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use serde::Serialize;

use super::outcome::{Failure, rpc_failure, run_and_report};
use super::web_token::WebTokenArgs;
use crate::raft::MemberRole;
use crate::rpc::{
    self, AdminRequest, AdminResponse, JoinTokenInfo, JoinTokenKind, JoinTokenRequest,
    JoinTokenSpec, Paths, Question as _, ShortToken,
};
use crate::terms::{CrmExit, DateTime, NodeName, span};

/// Timeout for a request to the daemon.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// `systole token`.
#[derive(Debug, Args)]
pub struct TokenArgs {
    #[command(subcommand)]
    command: Option<TokenCommand>,
    /// Node directory
    #[arg(long, env = "SYSTOLE_DIR", global = true)]
    dir: Option<PathBuf>,
    /// Role of the new node: voter, learner (runs resources, does not vote) or witness (only votes).
    /// With auto, the cluster makes it a voter or a learner, so that five nodes vote
    #[arg(long, default_value = "auto", value_parser = ["auto", "voter", "learner", "witness"])]
    role: String,
    /// How long the token is valid. Default: 1h, or 90d for an API token
    #[arg(long, value_name = "SPAN")]
    valid: Option<String>,
    /// Create a token for the named remote node, which does not become a member; use it with
    /// `systole remote join`
    #[arg(long, value_name = "NAME", conflicts_with = "role")]
    remote: Option<String>,
    /// Print a short token that is easy to type: a member's address and a code
    #[arg(long)]
    short: bool,
    /// Let any number of nodes join with the token, until it expires or is revoked
    #[arg(long, conflicts_with_all = ["remote", "web"])]
    reusable: bool,
    /// Print join tokens as JSON
    #[arg(long, global = true)]
    json: bool,
    #[command(flatten)]
    web_token: WebTokenArgs,
}

#[derive(Debug, Subcommand)]
enum TokenCommand {
    /// List the join tokens that can still be used
    #[command(after_help = "Example:\n  systole token list --json")]
    List,
    /// Revoke a join token. Nodes that have joined with it stay members
    #[command(after_help = "Example:\n  systole token revoke 3f9a1c0d77b2")]
    Revoke {
        /// The id that `systole token list` shows
        id: String,
    },
    /// Generate a pre-shared token for a cluster that does not exist yet; needs no daemon
    #[command(
        after_help = "Example:\n  systole token generate 192.0.2.11 > token\n  \
        systole init --token-file token       on 192.0.2.11\n  \
        systole join --wait --file token      on the other nodes"
    )]
    Generate {
        /// The address or host name of the first node, as ADDRESS[:PORT]
        address: String,
    },
}

/// Manages join tokens, or with `--web` login links and API tokens.
pub fn token(args: &TokenArgs) -> ExitCode {
    run_and_report("token", || {
        let usage = |text: &str| Err((CrmExit::USAGE, text.to_owned()));
        match &args.command {
            Some(_) if args.has_creation_options() => {
                usage("`list`, `revoke` and `generate` accept only the options --dir and --json")
            }
            None if args.web_token.web && args.json => usage("--json applies only to join tokens"),
            None if args.web_token.web => {
                (args.web_token).run(args.dir.as_deref(), args.valid.as_deref())
            }
            None => args.create(),
            Some(TokenCommand::List) => {
                let tokens = args.call(JoinTokenRequest::List)?;
                Ok(args.format(&tokens, format_table(&tokens)))
            }
            Some(TokenCommand::Revoke { id }) => {
                let token = args.call_for_one(JoinTokenRequest::Revoke(id.clone()))?;
                Ok(args.format(&token, format!("revoked join token {id}")))
            }
            Some(TokenCommand::Generate { address }) => {
                // A host name is not looked up, because the machine may not exist yet.
                let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.:[]".contains(c);
                if address.is_empty() || !address.chars().all(is_allowed) {
                    return usage(&format!(
                        "`{address}` is not an address or a host name: use a form such as \
                         192.0.2.11 or host1:5405"
                    ));
                }
                let token = ShortToken::generate(address);
                Ok(args.format(&GeneratedToken { token: &token }, token.clone()))
            }
        }
    })
}

/// The JSON output of `systole token generate`.
#[derive(Serialize)]
struct GeneratedToken<'a> {
    token: &'a str,
}

impl TokenArgs {
    /// Returns the role that the operator has assigned; `None` for `auto`.
    fn assigned_role(&self) -> Option<MemberRole> {
        self.role.parse().ok()
    }

    fn has_creation_options(&self) -> bool {
        self.assigned_role().is_some()
            || self.valid.is_some()
            || self.remote.is_some()
            || self.short
            || self.reusable
            || self.web_token.web
    }

    fn create(&self) -> Result<String, Failure> {
        let (role, short) = (
            self.assigned_role().unwrap_or(MemberRole::Voter),
            self.short,
        );
        let keeps_vote = self.assigned_role() == Some(MemberRole::Voter);
        let valid_s = parse_lifetime_s(self.valid.as_deref().unwrap_or("1h"))?;
        let remote = self.remote.as_deref().map(NodeName::from);
        if !self.reusable && !self.json && !keeps_vote {
            // The daemons of all releases understand this request.
            let request = AdminRequest::Token {
                role,
                valid_s,
                remote,
                short,
            };
            return match self.send(&request)? {
                AdminResponse::Text(text) => Ok(text),
                _ => Err(unexpected_response()),
            };
        }
        let kind = match remote {
            Some(name) => JoinTokenKind::Remote(name),
            None if self.reusable => JoinTokenKind::Reusable,
            None => JoinTokenKind::SingleUse,
        };
        let spec = JoinTokenSpec {
            kind,
            role,
            keeps_vote,
            valid_s,
        };
        let created = self.call_for_one(JoinTokenRequest::Create { spec, short })?;
        Ok(self.format(&created, created.token.clone().unwrap_or_default()))
    }

    fn call(&self, request: JoinTokenRequest) -> Result<Vec<JoinTokenInfo>, Failure> {
        match self.send(&request.request())? {
            AdminResponse::Json(body) => {
                serde_json::from_value(body).map_err(|_| unexpected_response())
            }
            _ => Err(unexpected_response()),
        }
    }

    fn call_for_one(&self, request: JoinTokenRequest) -> Result<JoinTokenInfo, Failure> {
        self.call(request)?.pop().ok_or_else(unexpected_response)
    }

    fn send(&self, request: &AdminRequest) -> Result<AdminResponse, Failure> {
        let socket = Paths::from_dir_or_env(self.dir.as_deref()).socket;
        match rpc::call_blocking(&socket, request, REQUEST_TIMEOUT).map_err(rpc_failure)? {
            AdminResponse::Failed { exit, message } => Err((exit, message)),
            response => Ok(response),
        }
    }

    fn format(&self, value: &impl Serialize, text: String) -> String {
        match self.json {
            true => serde_json::to_string(value).expect("our types have only string map keys"),
            false => text,
        }
    }
}

/// Parses a token's lifetime and returns it in seconds.
pub(super) fn parse_lifetime_s(text: &str) -> Result<u64, Failure> {
    let ms = span::parse_ms(text).map_err(|e| (CrmExit::USAGE, e.to_string()))?;
    Ok(span::ms_to_s(ms))
}

fn unexpected_response() -> Failure {
    let text = "unexpected response from the daemon: install the same version for it and the tool";
    (CrmExit::PROTOCOL, text.into())
}

fn format_table(tokens: &[JoinTokenInfo]) -> String {
    if tokens.is_empty() {
        return "there are no join tokens that can be used".into();
    }
    let lines = tokens.iter().map(|token| {
        let admits = match (&token.remote, token.role) {
            (Some(name), _) => format!("remote node {name}"),
            (None, _) if token.automatic => "auto".to_owned(),
            (None, role) => role.map(|role| role.to_string()).unwrap_or_default(),
        };
        let uses = match token.reusable {
            true => "reusable",
            false => "single-use",
        };
        let until = DateTime::from_epoch(token.expires_s);
        format!("{}  {uses:10}  until {until}  {admits}", token.id)
    });
    lines.collect::<Vec<_>>().join("\n")
}
