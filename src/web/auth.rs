//! Authentication of web requests. Local users are identified by the kernel's owner of their TCP
//! connection, so a user who connects with `ssh -L` is their login user on this host and needs no
//! further login. Remote clients have passed the admission check (`remote_access/admission.rs`) and are identified by
//! their access token.

use std::convert::Infallible;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use axum::extract::{ConnectInfo, FromRequestParts};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode, header};

use crate::cib::acl::Acl;
use crate::cib::{Cib, Origin};
use crate::daemon::DaemonSnapshot;
use crate::i18n::Locale;
use crate::rpc::{AdminRequest, BearerSecret, Caller, Scope, UserCredential, authorise};
use crate::serve::ConnectionAddrs;
use systole_admin::access::{self, Access};

/// The kernel's TCP tables. Both are needed, since an IPv6 socket may carry IPv4.
const TCP_TABLES: [&str; 2] = ["/proc/net/tcp", "/proc/net/tcp6"];
/// The kernel's code for an established connection.
const ESTABLISHED: &str = "01";

/// How a remote request was authenticated, as set by the admission check. Absent for requests on
/// the local port.
#[derive(Debug, Clone)]
pub(super) enum AuthMethod {
    /// A remote request with an access token that the daemon accepted.
    Shown(Arc<TokenClient>),
    /// A remote request whose token could not be verified. The UI shows only that the daemon is
    /// down.
    Unknown,
}

/// A client authenticated by an access token.
#[derive(Debug)]
pub(super) struct TokenClient {
    /// The authenticated user.
    pub(super) caller: Caller,
    /// The token's scope, which limits the user's permissions.
    pub(super) scope: Scope,
    /// The presented token.
    pub(super) ticket: BearerSecret,
    /// Whether the token is a cookie, which a browser sends automatically, even for another site's
    /// requests.
    pub(super) by_browser: bool,
}

/// The parts of a request that the web UI uses.
#[derive(Debug, Clone)]
pub(super) struct WebRequest {
    ends: Option<ConnectionAddrs>,
    way: Option<AuthMethod>,
    host: String,
    /// The request's origin according to the browser: `Sec-Fetch-Site`, and `Origin`, which older
    /// browsers send too.
    site: String,
    origin: String,
    /// The requested path.
    pub(super) path: String,
    /// Whether the script requests only the main part of the page.
    pub(super) part: bool,
    /// The colour theme that the user chose.
    pub(super) theme: Option<&'static str>,
    /// The UI language.
    pub(super) say: Locale,
    /// The path with its query, to return to after a language change.
    pub(super) place: String,
}

/// An authenticated user.
#[derive(Debug, Clone)]
pub(super) struct WebUser {
    /// The user and their groups.
    pub(super) caller: Caller,
    /// The token's scope; unrestricted if there is no token.
    pub(super) scope: Scope,
    /// The readable part of the CIB, if ACLs restrict this user.
    pub(super) part: Option<Cib>,
    /// The credential with which the daemon identifies and authorizes this user.
    pass: UserCredential,
}

impl WebUser {
    /// Returns cluster access with the same permissions as this user has in the CLI.
    pub(super) fn access(&self, socket: &Path) -> Box<dyn Access> {
        access::connect_impersonating(socket.to_owned(), self.pass.clone())
    }
}

impl<S: Sync> FromRequestParts<S> for WebRequest {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        let ends = parts.extensions.get::<ConnectInfo<ConnectionAddrs>>();
        let text = |name| header_text(&parts.headers, name).to_owned();
        let cookies = text(header::COOKIE.as_str());
        let chosen = |theme: &&str| {
            let mut all = cookies.split(';').map(str::trim);
            all.any(|cookie| cookie.strip_prefix("systole_theme=") == Some(theme))
        };
        // HTTP/2 carries the host in the URI.
        let authority = parts.uri.authority().map(ToString::to_string);
        Ok(Self {
            ends: ends.map(|ends| ends.0),
            way: parts.extensions.get::<AuthMethod>().cloned(),
            host: authority.unwrap_or_else(|| text(header::HOST.as_str())),
            site: text("sec-fetch-site"),
            origin: text(header::ORIGIN.as_str()),
            path: parts.uri.path().to_owned(),
            part: text("x-part") == "main",
            theme: ["light", "dark"].into_iter().find(chosen),
            say: Locale::from_headers(&parts.headers),
            place: parts
                .uri
                .path_and_query()
                .map_or("/", |it| it.as_str())
                .to_owned(),
        })
    }
}

fn header_text<'h>(headers: &'h HeaderMap, name: &str) -> &'h str {
    let value = headers.get(name).and_then(|value| value.to_str().ok());
    value.unwrap_or_default()
}

impl WebRequest {
    /// Checks that the request comes from this host and uses a loopback host name, which prevents
    /// DNS rebinding. Remote requests were already checked on admission.
    pub(super) fn require_local(&self) -> Result<(), (StatusCode, String)> {
        if self.way.is_some() {
            return Ok(());
        }
        let from = self.ends.map(|ends| ends.peer.ip().to_canonical());
        if !from.is_some_and(|ip| ip.is_loopback()) {
            let text = "This page is only available to users logged in on this machine. From your \
                 machine, run:\n\n  ssh -L 9664:localhost:9664 HOST\n\nThen open \
                 http://localhost:9664 in your browser. To allow remote access instead, see \
                 `systole token --web`.\nMetrics are at /metrics.\n";
            return Err((StatusCode::FORBIDDEN, text.to_owned()));
        }
        if !is_loopback_host(&self.host) {
            let text =
                "This page is only served as http://localhost:9664, not under other host names.\n";
            return Err((StatusCode::MISDIRECTED_REQUEST, text.to_owned()));
        }
        Ok(())
    }

    /// Returns the host name and port that the browser used.
    pub(super) fn host(&self) -> &str {
        &self.host
    }

    /// Returns whether the request came through the remote listener.
    pub(super) fn is_remote(&self) -> bool {
        self.way.is_some()
    }

    /// Rejects cross-site request forgery. API clients send no origin headers, and other sites
    /// cannot send requests through them.
    ///
    /// # Errors
    /// Why the request is rejected.
    pub(super) fn check_csrf(&self) -> Result<(), (StatusCode, String)> {
        // Another site cannot forge a bearer token. A browser that sends a session cookie also
        // sends its origin.
        let silent = match &self.way {
            Some(AuthMethod::Shown(shown)) if !shown.by_browser => return Ok(()),
            Some(_) => false,
            None => true,
        };
        let own_page = match (self.site.as_str(), self.origin.as_str()) {
            ("same-origin", _) => true,
            ("", "") => silent,
            ("", origin) => origin.split_once("://").is_some_and(|it| it.1 == self.host),
            _ => false,
        };
        if own_page {
            return Ok(());
        }
        let text = "Cross-site request rejected; nothing was changed.\n";
        Err((StatusCode::FORBIDDEN, text.to_owned()))
    }

    /// Authenticates the caller, and requires permission to read the whole CIB.
    ///
    /// # Errors
    /// Explains how to get access.
    pub(super) fn authenticate_full_reader(
        &self,
        seen: &DaemonSnapshot,
    ) -> Result<WebUser, String> {
        let visitor = self.authenticate(&seen.measured.admin_group)?;
        let everything = AdminRequest::Log { last: 0 };
        let group = &seen.measured.admin_group;
        authorise(&visitor.caller, group, &everything, &seen.cib)
            .map_err(|denied| denied.to_string())?;
        Ok(visitor)
    }

    /// Authenticates the caller, and also admits users whose role may read only part of the CIB.
    /// They must be shown that part, and nothing derived from the rest.
    ///
    /// # Errors
    /// Explains how to get access.
    pub(super) fn authenticate_partial_reader(
        &self,
        seen: &DaemonSnapshot,
    ) -> Result<WebUser, String> {
        let denied = match self.authenticate_full_reader(seen) {
            Ok(visitor) => return Ok(visitor),
            Err(denied) => denied,
        };
        let group = &seen.measured.admin_group;
        let visitor = self.authenticate(group)?;
        authorise(&visitor.caller, group, &AdminRequest::Status, &seen.cib)
            .map_err(|_| denied.clone())?;
        let mut origin = Origin::default();
        visitor.caller.sign(&mut origin, &seen.cib);
        let part = Acl::of(&seen.cib, &origin).map(|acl| acl.redact(seen.cib.root()));
        match part {
            Some(Ok(root)) => Ok(WebUser {
                part: Some(Cib::new(root)),
                ..visitor
            }),
            _ => Err(denied),
        }
    }

    /// Requires a local administrator, for hosts without a cluster whose permissions would apply.
    ///
    /// # Errors
    /// Explains how to get access.
    pub(super) fn require_local_admin(&self, admin_group: &str) -> Result<(), String> {
        let caller = self.authenticate(admin_group)?.caller;
        if caller.admin || caller.own {
            return Ok(());
        }
        let user = &caller.user;
        Err(format!(
            "user `{user}` is neither root nor in the group `{admin_group}`: grant access with \
             `usermod -aG {admin_group} {user}`"
        ))
    }

    fn authenticate(&self, admin_group: &str) -> Result<WebUser, String> {
        match &self.way {
            Some(AuthMethod::Shown(shown)) => {
                return Ok(WebUser {
                    caller: shown.caller.clone(),
                    scope: shown.scope,
                    part: None,
                    pass: UserCredential::Token(shown.ticket.clone()),
                });
            }
            Some(AuthMethod::Unknown) => {
                return Err("the daemon could not verify the access token: reload the page".into());
            }
            None => {}
        }
        let unknown = "failed to identify the local user of this connection: reload the page";
        let ends = self.ends.and_then(|ends| Some((ends.peer, ends.own?)));
        let (peer, own) = ends.ok_or(unknown)?;
        let mut tables = TCP_TABLES
            .iter()
            .filter_map(|file| std::fs::read_to_string(file).ok());
        let uid = tables.find_map(|table| socket_owner(&table, peer, own));
        let uid = uid.ok_or(unknown)?;
        Ok(WebUser {
            caller: Caller::known(uid, None, admin_group),
            scope: Scope::Admin,
            part: None,
            pass: UserCredential::User(uid),
        })
    }
}

/// Returns whether this is a loopback host name. Any port is allowed, since a tunnel may use a
/// different one.
fn is_loopback_host(host: &str) -> bool {
    let end = host.rfind(':').filter(|at| !host[*at..].contains(']'));
    let name = &host[..end.unwrap_or(host.len())];
    ["localhost", "127.0.0.1", "[::1]"]
        .iter()
        .any(|own| name.eq_ignore_ascii_case(own))
}

/// Looks up the user who owns the client end of a connection in a kernel TCP table. Closed sockets
/// are ignored: they have no owner but are listed as root's.
fn socket_owner(table: &str, peer: SocketAddr, own: SocketAddr) -> Option<u32> {
    let canonical = |at: SocketAddr| SocketAddr::new(at.ip().to_canonical(), at.port());
    let wanted = (canonical(peer), canonical(own));
    table.lines().skip(1).find_map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [_, local, remote, state, _, _, _, uid, _, inode, ..] = words[..] else {
            return None;
        };
        let ends = (
            canonical(parse_proc_address(local)?),
            canonical(parse_proc_address(remote)?),
        );
        let is_open = state == ESTABLISHED && inode != "0";
        (is_open && ends == wanted).then(|| uid.parse().ok())?
    })
}

/// Parses `0100007F:25C0`, or the four-word IPv6 form. Each word is in native byte order.
fn parse_proc_address(text: &str) -> Option<SocketAddr> {
    let (ip, port) = text.split_once(':')?;
    let port = u16::from_str_radix(port, 16).ok()?;
    let mut bytes = Vec::new();
    for at in (0..ip.len()).step_by(8) {
        let word = u32::from_str_radix(ip.get(at..at + 8)?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
    }
    let ip = match <[u8; 4]>::try_from(&bytes[..]) {
        Ok(four) => IpAddr::V4(Ipv4Addr::from(four)),
        Err(_) => IpAddr::V6(Ipv6Addr::from(<[u8; 16]>::try_from(&bytes[..]).ok()?)),
    };
    Some(SocketAddr::new(ip, port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_loopback_host_names() {
        for own in [
            "localhost",
            "LOCALHOST:9664",
            "127.0.0.1:80",
            "[::1]:9664",
            "[::1]",
        ] {
            assert!(is_loopback_host(own), "{own}");
        }
        for other in [
            "",
            "host1:9664",
            "localhost.example.org",
            "evil.example:9664",
            "::1",
            "127.0.0.2",
        ] {
            assert!(!is_loopback_host(other), "{other}");
        }
    }

    #[test]
    fn rejects_cross_site_requests() {
        let visit = |way: Option<AuthMethod>, site: &str, origin: &str| {
            let visit = WebRequest {
                ends: None,
                way,
                host: "localhost:9664".to_owned(),
                site: site.to_owned(),
                origin: origin.to_owned(),
                path: "/".to_owned(),
                part: false,
                theme: None,
                say: Locale::En,
                place: "/".to_owned(),
            };
            visit.check_csrf().is_ok()
        };
        let sent = |site: &str, origin: &str| visit(None, site, origin);
        assert!(sent("", ""), "curl");
        assert!(sent("same-origin", "http://localhost:9664"));
        assert!(sent("", "http://localhost:9664"), "an old browser");
        assert!(!sent("cross-site", "http://evil.example"));
        assert!(!sent("same-site", "http://localhost:8000"));
        assert!(!sent("", "http://localhost:8000"));
        assert!(!sent("", "null"), "a page in a frame without rights");

        let shown = |by_browser| {
            let shown = TokenClient {
                caller: Caller::known(0, None, "haclient"),
                scope: Scope::Admin,
                ticket: BearerSecret(String::new()),
                by_browser,
            };
            Some(AuthMethod::Shown(Arc::new(shown)))
        };
        assert!(visit(shown(true), "same-origin", ""));
        assert!(
            !visit(shown(true), "", ""),
            "a browser says where it begins"
        );
        assert!(!visit(shown(true), "cross-site", ""));
        assert!(visit(shown(false), "", ""), "a program with its token");
    }

    #[test]
    fn connection_is_attributed_to_the_owner_of_its_client_socket() {
        let table = |uid: u32, state: &str, inode: u32| {
            format!(
                "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n\
                 0: {:08X}:25C0 00000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0 1 1\n\
                 1: {:08X}:C001 {:08X}:25C0 {state} 00000000:00000000 00:00000000 00000000 {uid} 0 {inode} 1\n",
                0,
                u32::from_ne_bytes([127, 0, 0, 1]),
                u32::from_ne_bytes([127, 0, 0, 1]),
            )
        };
        let at = |text: &str| text.parse::<SocketAddr>().expect("an address");
        let (peer, own) = (at("[::ffff:127.0.0.1]:49153"), at("127.0.0.1:9664"));
        assert_eq!(socket_owner(&table(1000, "01", 7), peer, own), Some(1000));
        assert_eq!(
            socket_owner(&table(1000, "01", 7), peer, at("127.0.0.1:80")),
            None
        );
        assert_eq!(
            socket_owner(&table(1000, "01", 7), at("127.0.0.1:9"), own),
            None
        );
        // The socket is closed: the kernel reports uid 0, which must not count as root.
        assert_eq!(socket_owner(&table(0, "01", 0), peer, own), None);
        assert_eq!(socket_owner(&table(0, "06", 0), peer, own), None);
    }

    #[test]
    fn finds_own_connection_in_the_kernel_table() {
        let door = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let own = door.local_addr().expect("it has one");
        let visitor = std::net::TcpStream::connect(own).expect("it listens");
        let peer = visitor.local_addr().expect("it has one");
        let table = std::fs::read_to_string(TCP_TABLES[0]).expect("Linux");
        let uid = rustix::process::getuid().as_raw();
        assert_eq!(socket_owner(&table, peer, own), Some(uid));
    }
}
