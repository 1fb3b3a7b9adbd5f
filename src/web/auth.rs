//! Authentication of web requests. A local user is identified as the owner of the client's TCP
//! socket, according to the kernel. A user who connects through `ssh -L` is therefore identified by
//! their account on this host and needs no further login. Remote clients have passed the admission
//! check (`remote_access/admission.rs`) and are identified by their access token.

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
use crate::rpc::{
    AccessTokenClaims, AdminRequest, AuthenticatedClient, BearerSecret, Caller, Scope,
    UserCredential, authorise,
};
use crate::serve::ConnectionAddrs;
use systole_admin::access::{self, Access};

/// The path to which a browser posts a handover ticket.
pub(super) const HANDOVER_PATH: &str = "/login/handover";

/// The kernel's TCP tables. Both are needed, since an IPv6 socket may carry IPv4.
const TCP_TABLES: [&str; 2] = ["/proc/net/tcp", "/proc/net/tcp6"];
/// The kernel's code for an established connection.
const ESTABLISHED: &str = "01";

/// How a remote request was authenticated, as set by the admission check. Absent for requests on
/// the local port.
#[derive(Debug, Clone)]
pub(super) enum AuthMethod {
    /// A remote request with an access token that the daemon accepted.
    Token(Arc<TokenClient>),
    /// A remote request whose token could not be verified. The UI shows only that the daemon is
    /// down.
    Unverified,
}

/// A client authenticated by an access token.
#[derive(Debug)]
pub(super) struct TokenClient {
    /// The authenticated user.
    pub(super) caller: Caller,
    /// The token's scope, which limits the user's permissions.
    pub(super) scope: Scope,
    /// The presented token.
    pub(super) token: BearerSecret,
    /// How the client presented its credentials.
    pub(super) source: CredentialSource,
    /// The ticket with which the browser can continue its session on another node.
    pub(super) handover_ticket: Option<BearerSecret>,
}

/// How a remote client presented its credentials.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CredentialSource {
    /// An `Authorization: Bearer` header, which another site cannot make a browser send.
    BearerHeader,
    /// The session cookie.
    Cookie,
    /// The headers of the trusted proxy. The daemon issued the token for this one request.
    Proxy,
}

impl TokenClient {
    /// Creates a client from the daemon's verification of `token`.
    pub(super) fn new(
        client: AuthenticatedClient,
        token: BearerSecret,
        source: CredentialSource,
    ) -> Self {
        Self {
            caller: client.caller,
            scope: client.scope,
            token,
            source,
            handover_ticket: None,
        }
    }
}

impl From<TokenClient> for AuthMethod {
    fn from(client: TokenClient) -> Self {
        Self::Token(Arc::new(client))
    }
}

/// The parts of a request that the web UI uses.
#[derive(Debug, Clone)]
pub(super) struct WebRequest {
    addrs: Option<ConnectionAddrs>,
    auth: Option<AuthMethod>,
    host: String,
    /// The `Sec-Fetch-Site` header, which says where the request came from. Older browsers do not
    /// send it; for them, `origin` (the `Origin` header) is used instead.
    fetch_site: String,
    origin: String,
    /// The requested path.
    pub(super) path: String,
    /// Whether the page script requests only the `main` element (header `X-Part: main`).
    pub(super) main_only: bool,
    /// The colour theme that the user chose.
    pub(super) theme: Option<&'static str>,
    /// The UI language.
    pub(super) locale: Locale,
    /// The path with its query, to return to after a language change.
    pub(super) path_and_query: String,
}

/// An authenticated user.
#[derive(Debug, Clone)]
pub(super) struct WebUser {
    /// The user and their groups.
    pub(super) caller: Caller,
    /// The token's scope; unrestricted if there is no token.
    pub(super) scope: Scope,
    /// The readable part of the CIB, if ACLs restrict this user.
    pub(super) readable_cib: Option<Cib>,
    /// The credential with which the daemon identifies and authorizes this user.
    credential: UserCredential,
}

impl WebUser {
    /// Returns cluster access with the same permissions as this user has in the CLI.
    pub(super) fn access(&self, socket: &Path) -> Box<dyn Access> {
        let connect = match self.scope >= Scope::Write {
            true => access::connect_impersonating,
            false => access::connect_read_only,
        };
        connect(socket.to_owned(), self.credential.clone())
    }
}

impl<S: Sync> FromRequestParts<S> for WebRequest {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        let addrs = parts.extensions.get::<ConnectInfo<ConnectionAddrs>>();
        let text = |name| header_text(&parts.headers, name).to_owned();
        let chosen = |theme: &&str| {
            // HTTP/2 may send each cookie in its own header.
            let headers = parts
                .headers
                .get_all(header::COOKIE)
                .iter()
                .filter_map(|it| it.to_str().ok());
            let mut all = headers.flat_map(|it| it.split(';')).map(str::trim);
            all.any(|cookie| cookie.strip_prefix("systole_theme=") == Some(theme))
        };
        // HTTP/2 carries the host in the URI.
        let authority = parts.uri.authority().map(ToString::to_string);
        Ok(Self {
            addrs: addrs.map(|addrs| addrs.0),
            auth: parts.extensions.get::<AuthMethod>().cloned(),
            host: authority.unwrap_or_else(|| text(header::HOST.as_str())),
            fetch_site: text("sec-fetch-site"),
            origin: text(header::ORIGIN.as_str()),
            path: parts.uri.path().to_owned(),
            main_only: text("x-part") == "main",
            theme: ["light", "dark"].into_iter().find(chosen),
            locale: Locale::from_headers(&parts.headers),
            path_and_query: parts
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
        if self.auth.is_some() {
            return Ok(());
        }
        let from = self.addrs.map(|addrs| addrs.peer.ip().to_canonical());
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
        self.auth.is_some()
    }

    fn token_client(&self) -> Option<&TokenClient> {
        match self.auth.as_ref()? {
            AuthMethod::Token(client) => Some(client),
            AuthMethod::Unverified => None,
        }
    }

    /// Returns whether the trusted proxy authenticated the user.
    pub(super) fn is_proxied(&self) -> bool {
        self.token_client()
            .is_some_and(|it| it.source == CredentialSource::Proxy)
    }

    /// Returns the name of the API token that authenticated the request.
    pub(super) fn token_name(&self) -> Option<String> {
        AccessTokenClaims::unverified_name(&self.token_client()?.token)
    }

    /// Returns the ticket with which the browser can continue its session on another node.
    pub(super) fn handover_ticket(&self) -> Option<&BearerSecret> {
        self.token_client()?.handover_ticket.as_ref()
    }

    /// Rejects cross-site request forgery. A local request without origin headers is accepted: it
    /// comes from a client such as curl, which another site cannot control.
    ///
    /// # Errors
    /// Why the request is rejected.
    pub(super) fn check_csrf(&self) -> Result<(), (StatusCode, String)> {
        // A request with a bearer token needs no check, because another site cannot forge the
        // token. A browser sends a session cookie or its credentials for the proxy automatically,
        // so such a request must state its origin.
        let may_omit_origin = match &self.auth {
            Some(AuthMethod::Token(client)) if client.source == CredentialSource::BearerHeader => {
                return Ok(());
            }
            Some(_) => false,
            None => true,
        };
        let is_same_origin = match (self.fetch_site.as_str(), self.origin.as_str()) {
            ("same-origin", _) => true,
            ("", "") => may_omit_origin,
            ("", origin) => origin.split_once("://").is_some_and(|it| it.1 == self.host),
            _ => false,
        };
        if is_same_origin {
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
        snapshot: &DaemonSnapshot,
    ) -> Result<WebUser, String> {
        let user = self.authenticate(&snapshot.metrics.admin_group)?;
        let everything = AdminRequest::Log { last: 0 };
        let group = &snapshot.metrics.admin_group;
        authorise(&user.caller, group, &everything, &snapshot.cib)
            .map_err(|denied| denied.to_string())?;
        Ok(user)
    }

    /// Authenticates the caller, and also admits users whose role may read only part of the CIB.
    /// Handlers must show these users only that part, and nothing derived from the rest of the CIB.
    ///
    /// # Errors
    /// Explains how to get access.
    pub(super) fn authenticate_partial_reader(
        &self,
        snapshot: &DaemonSnapshot,
    ) -> Result<WebUser, String> {
        let denied = match self.authenticate_full_reader(snapshot) {
            Ok(user) => return Ok(user),
            Err(denied) => denied,
        };
        let group = &snapshot.metrics.admin_group;
        let user = self.authenticate(group)?;
        authorise(&user.caller, group, &AdminRequest::Status, &snapshot.cib)
            .map_err(|_| denied.clone())?;
        let mut origin = Origin::default();
        user.caller.set_origin(&mut origin, &snapshot.cib);
        let readable_cib =
            Acl::for_origin(&snapshot.cib, &origin).map(|acl| acl.redact(snapshot.cib.root()));
        match readable_cib {
            Some(Ok(root)) => Ok(WebUser {
                readable_cib: Some(Cib::new(root)),
                ..user
            }),
            _ => Err(denied),
        }
    }

    /// Requires a local administrator. Used on hosts that belong to no cluster, where there are no
    /// cluster permissions to check.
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
        match &self.auth {
            Some(AuthMethod::Token(client)) => {
                return Ok(WebUser {
                    caller: client.caller.clone(),
                    scope: client.scope,
                    readable_cib: None,
                    credential: UserCredential::Token(client.token.clone()),
                });
            }
            Some(AuthMethod::Unverified) => {
                return Err("the daemon could not verify the access token: reload the page".into());
            }
            None => {}
        }
        let unknown = "failed to identify the local user of this connection: reload the page";
        let addrs = self
            .addrs
            .and_then(|addrs| Some((addrs.peer, addrs.local?)));
        let (peer, own) = addrs.ok_or(unknown)?;
        let mut tables = TCP_TABLES
            .iter()
            .filter_map(|file| std::fs::read_to_string(file).ok());
        let uid = tables.find_map(|table| socket_owner(&table, peer, own));
        let uid = uid.ok_or(unknown)?;
        Ok(WebUser {
            caller: Caller::lookup(uid, None, admin_group),
            scope: Scope::Admin,
            readable_cib: None,
            credential: UserCredential::User(uid),
        })
    }
}

/// Returns whether `host` is a loopback host name. Any port is allowed, since a tunnel may use a
/// different one.
fn is_loopback_host(host: &str) -> bool {
    let end = host.rfind(':').filter(|at| !host[*at..].contains(']'));
    let name = &host[..end.unwrap_or(host.len())];
    ["localhost", "127.0.0.1", "[::1]"]
        .iter()
        .any(|own| name.eq_ignore_ascii_case(own))
}

/// Looks up, in a kernel TCP table, the user who owns the client end of a connection. Closed
/// sockets are ignored, because they have no owner and the kernel lists them with uid 0.
fn socket_owner(table: &str, peer: SocketAddr, own: SocketAddr) -> Option<u32> {
    let canonical = |at: SocketAddr| SocketAddr::new(at.ip().to_canonical(), at.port());
    let wanted = (canonical(peer), canonical(own));
    table.lines().skip(1).find_map(|line| {
        let columns: Vec<&str> = line.split_whitespace().collect();
        let [_, local, remote, state, _, _, _, uid, _, inode, ..] = columns[..] else {
            return None;
        };
        let addrs = (
            canonical(parse_proc_address(local)?),
            canonical(parse_proc_address(remote)?),
        );
        let is_open = state == ESTABLISHED && inode != "0";
        (is_open && addrs == wanted).then(|| uid.parse().ok())?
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
        let check = |auth: Option<AuthMethod>, site: &str, origin: &str| {
            let check = WebRequest {
                addrs: None,
                auth,
                host: "localhost:9664".to_owned(),
                fetch_site: site.to_owned(),
                origin: origin.to_owned(),
                path: "/".to_owned(),
                main_only: false,
                theme: None,
                locale: Locale::En,
                path_and_query: "/".to_owned(),
            };
            check.check_csrf().is_ok()
        };
        let accepts_local = |site: &str, origin: &str| check(None, site, origin);
        assert!(accepts_local("", ""), "curl");
        assert!(accepts_local("same-origin", "http://localhost:9664"));
        assert!(accepts_local("", "http://localhost:9664"), "an old browser");
        assert!(!accepts_local("cross-site", "http://evil.example"));
        assert!(!accepts_local("same-site", "http://localhost:8000"));
        assert!(!accepts_local("", "http://localhost:8000"));
        assert!(!accepts_local("", "null"), "a sandboxed frame");

        let client = |source| {
            let client = TokenClient {
                caller: Caller::lookup(0, None, "haclient"),
                scope: Scope::Admin,
                token: BearerSecret(String::new()),
                source,
                handover_ticket: None,
            };
            Some(AuthMethod::Token(Arc::new(client)))
        };
        for source in [CredentialSource::Cookie, CredentialSource::Proxy] {
            assert!(check(client(source), "same-origin", ""));
            assert!(
                !check(client(source), "", ""),
                "{source:?} needs origin headers"
            );
            assert!(!check(client(source), "cross-site", ""));
        }
        assert!(
            check(client(CredentialSource::BearerHeader), "", ""),
            "an API client with a bearer token"
        );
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
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let own = listener.local_addr().expect("a local address");
        let client = std::net::TcpStream::connect(own).expect("the listener accepts");
        let peer = client.local_addr().expect("a local address");
        let table = std::fs::read_to_string(TCP_TABLES[0]).expect("the TCP table is readable");
        let uid = rustix::process::getuid().as_raw();
        assert_eq!(socket_owner(&table, peer, own), Some(uid));
    }
}
