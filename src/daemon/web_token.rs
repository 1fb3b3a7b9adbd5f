//! `systole token --web`: lets a local user give a browser or API client access over the network.
//! The client gets that user's permissions.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use clap::Args;

use super::outcome::{Failure, rpc_failure};
use crate::rpc::{
    self, AdminCall, AdminResponse, ApiTokenInfo, Paths, Scope, WEB_PORT, WebAuthRequest,
    WebAuthResponse, WebSettings,
};
use crate::terms::{CrmExit, DateTime, span};

/// Request timeout, long enough to wait for offline members.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for the TCP probe of the local web server.
const TCP_PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// Options of `systole token --web`.
#[derive(Debug, Args)]
pub(super) struct WebTokenArgs {
    /// Create a web UI login link with your permissions instead of a join token. It is valid once,
    /// for 5 minutes
    #[arg(long, conflicts_with_all = ["role", "remote", "short"])]
    pub(super) web: bool,
    /// With --web: create an API token with this name instead
    #[arg(long, requires = "web", value_name = "NAME")]
    name: Option<String>,
    /// Scope of the API token, limited by your own permissions. Default: `read`
    #[arg(long, requires = "name")]
    scope: Option<Scope>,
    /// With --web: revoke the API token with this name
    #[arg(long, requires = "web", value_name = "NAME", conflicts_with_all = ["name", "valid"])]
    revoke: Option<String>,
    /// With --web: list the API tokens
    #[arg(long, requires = "web", conflicts_with_all = ["name", "valid", "revoke"])]
    list: bool,
    /// With --web: print the CA certificate with which API clients can verify the web server
    #[arg(long, requires = "web", conflicts_with_all = ["name", "valid", "revoke", "list"])]
    authority: bool,
    /// With --authority: print it for import into a browser, valid only for the cluster's present
    /// names
    #[arg(long, requires = "authority")]
    browser: bool,
}

impl WebTokenArgs {
    /// Sends the request to the daemon and returns the text to print.
    pub(super) fn run(&self, dir: Option<&Path>, valid: Option<&str>) -> Result<String, Failure> {
        let paths = Paths::from_dir_or_env(dir);
        let auth_request = self.build_request(valid)?;
        let request = AdminCall::Guests(auth_request).into();
        let response =
            rpc::call_blocking(&paths.socket, &request, REQUEST_TIMEOUT).map_err(rpc_failure)?;
        let body = match response {
            AdminResponse::Json(body) => serde_json::from_value(body).map_err(|e| {
                (
                    CrmExit::PROTOCOL,
                    format!("failed to parse the daemon's response: {e}"),
                )
            })?,
            AdminResponse::Failed { exit, message } => return Err((exit, message)),
            _ => {
                return Err((
                    CrmExit::PROTOCOL,
                    "unexpected response from the daemon".into(),
                ));
            }
        };
        Ok(match body {
            WebAuthResponse::Note {
                link,
                code,
                fingerprint,
            } => format_login_code(&link, &code, &fingerprint) + &server_down_hint(&paths),
            WebAuthResponse::Tokens(tokens) => format_token_table(&tokens),
            WebAuthResponse::Text(text) => text.trim_end().to_owned(),
            WebAuthResponse::Guest(_) | WebAuthResponse::Site(_) => String::new(),
        })
    }

    fn build_request(&self, valid: Option<&str>) -> Result<WebAuthRequest, Failure> {
        if let Some(name) = &self.name {
            return Ok(WebAuthRequest::Token {
                name: name.clone(),
                scope: self.scope.unwrap_or(Scope::Read),
                valid_s: parse_lifetime(valid.unwrap_or("90d"))?,
            });
        }
        if valid.is_some() {
            let why = "a login link is always valid for 5 minutes: --valid applies only to API tokens \
                 (--name)";
            return Err((CrmExit::USAGE, why.to_owned()));
        }
        Ok(match &self.revoke {
            Some(name) => WebAuthRequest::Revoke(name.clone()),
            None if self.list => WebAuthRequest::List,
            None if self.browser => WebAuthRequest::BrowserAuthority,
            None if self.authority => WebAuthRequest::Authority,
            None => WebAuthRequest::Note,
        })
    }
}

/// Parses a token lifetime. Also accepts days (`90d`), because tokens last months, while cluster
/// time spans are limited to weeks.
fn parse_lifetime(text: &str) -> Result<i64, Failure> {
    let days = text.trim().strip_suffix('d').map(str::parse::<u32>);
    if let Some(Ok(days)) = days {
        return Ok(i64::from(days) * 86_400);
    }
    let ms = span::parse_ms(text);
    let ms = ms.map_err(|e| (CrmExit::USAGE, format!("{e}, or 90d for days")))?;
    Ok(i64::try_from(span::ms_to_s(ms)).unwrap_or(i64::MAX))
}

fn format_login_code(link: &str, code: &str, fingerprint: &str) -> String {
    let page = link.split_once("/login").map_or(link, |it| it.0);
    format!(
        "{link}\n\nThis link logs in one browser with your permissions and is valid for 5 \
         minutes. Or open {page} and enter {code}\nIf the browser does not trust the certificate \
         yet, check that its SHA-256 fingerprint is\n{fingerprint}"
    )
}

/// Returns a hint if the web server is not running. The daemon issues login codes even then.
fn server_down_hint(paths: &Paths) -> String {
    let listen = WebSettings::load(paths)
        .ok()
        .and_then(|it| it.address().ok());
    let all = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), WEB_PORT);
    let mut at = listen.flatten().unwrap_or(all);
    if at.ip().is_unspecified() {
        at.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    match TcpStream::connect_timeout(&at, TCP_PROBE_TIMEOUT) {
        Ok(_) => String::new(),
        Err(e) => format!(
            "\n\nThe web server is not responding ({e}). Run: systemctl enable systole-web && \
             systemctl restart systole-web"
        ),
    }
}

fn format_token_table(tokens: &[ApiTokenInfo]) -> String {
    if tokens.is_empty() {
        return "there are no API tokens: create one with `systole token --web --name NAME`".into();
    }
    let width = |of: fn(&ApiTokenInfo) -> usize| tokens.iter().map(of).max().unwrap_or_default();
    let (name, user) = (width(|it| it.name.len()), width(|it| it.user.len()));
    let lines = tokens.iter().map(|it| {
        let until = DateTime::from_epoch(it.until_s);
        let scope = it.scope.to_string();
        format!(
            "{:name$}  {scope:7}  {:user$}  until {until}",
            it.name, it.user
        )
    });
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;

    #[derive(clap::Parser)]
    struct Tool {
        #[command(flatten)]
        token: crate::TokenArgs,
    }

    #[test]
    fn rejects_conflicting_options() {
        let is_valid = |args: &str| {
            let args = std::iter::once("token").chain(args.split_whitespace());
            Tool::try_parse_from(args).is_ok()
        };
        for good in [
            "",
            "--short --valid 2h",
            "--web",
            "--web --name grafana --scope metrics --valid 90d",
            "--web --revoke grafana",
            "--web --list",
            "--web --authority",
        ] {
            assert!(is_valid(good), "{good}");
        }
        for bad in [
            "--name grafana",
            "--web --short",
            "--web --role witness",
            "--web --scope read",
            "--web --list --revoke grafana",
            "--web --name g --scope all",
        ] {
            assert!(!is_valid(bad), "{bad}");
        }
    }

    #[test]
    fn parses_token_lifetime_in_days() {
        assert_eq!(parse_lifetime("90d").ok(), Some(7_776_000));
        assert_eq!(parse_lifetime("2h").ok(), Some(7_200));
        assert!(parse_lifetime("soon").is_err_and(|why| why.1.contains("90d")));
    }

    #[test]
    fn token_table_columns_are_aligned() {
        let entry = |name: &str, user: &str| ApiTokenInfo {
            name: name.into(),
            scope: Scope::Read,
            user: user.into(),
            made_ms: 0,
            until_s: 0,
        };
        let text = format_token_table(&[entry("grafana", "anna"), entry("p", "root")]);
        let columns: Vec<_> = text.lines().map(|line| line.find("until")).collect();
        assert_eq!(columns.len(), 2);
        assert_eq!(columns[0], columns[1]);
        assert!(format_token_table(&[]).contains("--name NAME"));
    }
}
