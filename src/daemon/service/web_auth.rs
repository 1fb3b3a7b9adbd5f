//! Web authentication on a member: issues one-time login codes and API tokens, verifies access
//! tokens, and provides the web server's certificate. All of it works without quorum, so that an
//! operator can log in on the minority side of a partition.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;

use super::Service;
use crate::cib::Cib;
use crate::clock::{Mono, wall_ms, wall_s};
use crate::files;
use crate::outcome::{Failure, failure};
use crate::rpc::{
    Book, Caller, Entry, Error, Grant, Guest, GuestAsk, GuestTold, Hidden, NoteAsk, Notes, Paths,
    PeerAnswer, PeerCall, PeerRequest, Register, Scope, Sealer, SecretAsk, Site, SiteAuthority,
    Taken, Ticket, WebSettings, own_site,
};
use crate::secrets;
use crate::terms::{CrmExit, NodeId};

/// How long a login waits for an unreachable member.
const PATIENCE: Duration = Duration::from_secs(2);
/// Maximum number of API tokens per cluster.
const TOKENS: usize = 500;
/// Maximum token lifetime, in seconds.
const LONGEST_S: i64 = 3_660 * 86_400;
/// The file with the web server's certificate and key.
const SITE: &str = "web.pem";

/// A member's web authentication state.
pub(crate) struct Guests {
    paths: Paths,
    secrets: PathBuf,
    pub(super) book: Book,
    pub(super) notes: Notes,
    /// Serializes changes to the stored state.
    turn: Mutex<()>,
}

impl Guests {
    /// Creates the state for the node with these directories.
    pub(crate) fn new(paths: Paths, secrets: PathBuf) -> Self {
        Self {
            book: Book::new(&secrets),
            paths,
            secrets,
            notes: Notes::default(),
            turn: Mutex::new(()),
        }
    }
}

impl Service {
    /// Handles a web authentication request from a client or the web server.
    pub(super) async fn guests(
        &self,
        caller: Caller,
        grant: Grant,
        ask: GuestAsk,
    ) -> Result<GuestTold, Failure> {
        match ask {
            GuestAsk::Note => self.note(&caller).await,
            GuestAsk::Token {
                name,
                scope,
                valid_s,
            } => self.token(&caller, name, scope, valid_s).await,
            GuestAsk::List => Ok(GuestTold::Tokens(self.tokens(&caller, grant).await)),
            GuestAsk::Revoke(name) => self.revoke(&caller, grant, &name).await,
            GuestAsk::Authority => {
                let authority = SiteAuthority::from_pem(&self.site_key().await?);
                let authority = authority.map_err(failure)?;
                Ok(GuestTold::Text(authority.certificate_pem()))
            }
            GuestAsk::Enter(Hidden(code)) => self.enter(&code).await,
            GuestAsk::Whose { ticket, active } => self.whose(ticket, active).await,
            GuestAsk::Leave(ticket) => self.leave(ticket).await,
            GuestAsk::Site if caller.is_trusted() => Ok(GuestTold::Site(self.site().await?)),
            GuestAsk::Site => Err((
                CrmExit::INSUFFICIENT_PRIV,
                format!(
                    "permission denied: the web server's key is available only to root and \
                     `hacluster`, not to `{}`",
                    caller.user
                ),
            )),
        }
    }

    async fn note(&self, caller: &Caller) -> Result<GuestTold, Failure> {
        let settings = self.web_settings()?;
        if !settings.is_open() {
            let file = self.guests.paths.settings();
            let file = file.unwrap_or_else(|| self.guests.paths.config());
            return Err((
                CrmExit::CONFIG,
                format!(
                    "the web UI on this machine accepts only local connections. To allow others, \
                     add to {}:\n\n[web]\nfrom = [\"192.0.2.0/24\"]\n\nwith the network that \
                     needs access, and run: systemctl restart systole-web",
                    file.display()
                ),
            ));
        }
        let fingerprint = self.site().await?.fingerprint().map_err(failure)?;
        let own = self.raft.local().members.get(&self.me).cloned();
        let own = own.and_then(|it| it.addresses.first().map(|at| at.ip()));
        let url = settings.url(own).map_err(failure)?;
        let code = self.guests.notes.make(&self.plain(caller), Mono::now());
        Ok(GuestTold::Note {
            link: format!("{url}/login?code={code}"),
            code,
            fingerprint,
        })
    }

    async fn token(
        &self,
        caller: &Caller,
        name: String,
        scope: Scope,
        valid_s: i64,
    ) -> Result<GuestTold, Failure> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        if name.is_empty() || name.len() > 64 || !name.chars().all(is_plain) {
            let why = format!(
                "{name:?} is not a valid token name: use 1 to 64 letters, digits, dots, `_` or `-`"
            );
            return Err((CrmExit::USAGE, why));
        }
        if !(1..=LONGEST_S).contains(&valid_s) {
            let why = "a token must be valid for at least one second and at most ten years, for example \
                 --valid 90d";
            return Err((CrmExit::USAGE, why.to_owned()));
        }
        let sealer = Sealer::new(&self.site_key().await?);
        let tokens = self.reading(|book| book.tokens(wall_s())).await?;
        if tokens.iter().any(|it| it.name == name) {
            let why = format!(
                "token `{name}` already exists: choose another name, or revoke it with `systole \
                 token --web --revoke {name}`"
            );
            return Err((CrmExit::EXISTS, why));
        }
        if tokens.len() >= TOKENS {
            let why = format!(
                "the limit of {TOKENS} tokens is reached: `systole token --web --list` shows \
                 them, `--revoke NAME` revokes one"
            );
            return Err((CrmExit::ERROR, why));
        }
        let now_ms = wall_ms();
        let ticket = Ticket::program(&self.plain(caller), &name, scope, now_ms, valid_s);
        let text = sealer.seal(&ticket);
        let text = text.map_err(|why| (CrmExit::ERROR, why))?;
        let entry = Entry {
            name,
            scope,
            user: caller.user.clone(),
            made_ms: ticket.made_ms,
            until_s: ticket.until_s,
        };
        // Offline members learn of the token later, and accept it in the meantime.
        self.write_down(|register| register.add(entry)).await?;
        Ok(GuestTold::Text(text.0))
    }

    /// Lists the caller's tokens. Administrators see all tokens.
    async fn tokens(&self, caller: &Caller, grant: Grant) -> Vec<Entry> {
        let tokens = self.reading(|book| book.tokens(wall_s())).await;
        let mut tokens = tokens.unwrap_or_default();
        tokens.retain(|it| grant == Grant::All || it.user == caller.user);
        tokens
    }

    async fn revoke(
        &self,
        caller: &Caller,
        grant: Grant,
        name: &str,
    ) -> Result<GuestTold, Failure> {
        let mut tokens = self.tokens(caller, grant).await;
        tokens.retain(|it| it.name == name);
        let latest = tokens
            .iter()
            .map(|it| (it.made_ms, it.until_s))
            .reduce(|a, b| (a.0.max(b.0), a.1.max(b.1)));
        let (made_ms, until_s) = latest.ok_or_else(|| {
            let why = format!(
                "there is no token `{name}` that you may revoke: `systole token --web --list` shows them"
            );
            (CrmExit::NO_SUCH, why)
        })?;
        let told = self
            .write_down(|register| register.end(name.to_owned(), made_ms, until_s))
            .await?;
        let mut late = Vec::new();
        for (id, answer) in told {
            let heard = answer
                .await
                .is_ok_and(|told| told.is_ok_and(|answer| answer.read::<SecretAsk>().is_ok()));
            if !heard {
                late.push(self.name_of(id).to_string());
            }
        }
        let mut said = format!("revoked token `{name}`");
        if !late.is_empty() {
            said.push_str(&format!(
                "; not reached: {}, where it stays valid until the revocation arrives",
                late.join(", ")
            ));
        }
        Ok(GuestTold::Text(said))
    }

    /// Redeems a login code on the member that issued it. Members of an earlier release issue none.
    async fn enter(&self, code: &str) -> Result<GuestTold, Failure> {
        let denied = |why: &str| (CrmExit::INSUFFICIENT_PRIV, why.to_owned());
        let digest = Notes::digest(code);
        let digest = digest.ok_or_else(|| {
            denied(
                "a login code has four groups of four letters or digits, like K7QP-2M9X-4DTW-8HRC",
            )
        })?;
        let mut taken = self.guests.notes.take(&digest, Mono::now());
        if taken == Taken::Unknown {
            let mut asked: FuturesUnordered<_> = self
                .others()
                .into_iter()
                .map(|id| {
                    let (peers, digest) = (self.peers.clone(), digest.clone());
                    let call = PeerRequest::from(PeerCall::Note(NoteAsk { digest }));
                    async move {
                        let answer = tokio::time::timeout(PATIENCE, peers.call(id, &call)).await;
                        answer.ok()?.ok()?.read::<NoteAsk>().ok()
                    }
                })
                .collect();
            while taken == Taken::Unknown
                && let Some(answer) = asked.next().await
            {
                taken = answer.unwrap_or(Taken::Unknown);
            }
        }
        let caller = match taken {
            Taken::By(caller) => caller,
            Taken::Used => {
                return Err(denied(
                    "this code was used already: create a new one with `systole token --web`",
                ));
            }
            Taken::Unknown => {
                return Err(denied(
                    "unknown login code: it is mistyped, or it expired after five minutes; create \
                     a new one with `systole token --web`",
                ));
            }
        };
        let ticket = Ticket::session(&caller, wall_ms());
        let sealed = Sealer::new(&self.site_key().await?).seal(&ticket);
        let sealed = sealed.map_err(|why| (CrmExit::ERROR, why))?;
        tracing::info!("user {} logged in to the web UI", caller.user);
        Ok(GuestTold::Guest(self.guest(&ticket, Some(sealed))))
    }

    async fn whose(&self, Hidden(shown): Hidden, active: bool) -> Result<GuestTold, Failure> {
        let now_s = wall_s();
        let found = self.reading(move |book| {
            let ticket = book.check(&shown, now_s)?;
            let next = ticket.renewed(now_s).filter(|_| active);
            let sealer = book.authority().map(|kept| Sealer::new(&kept));
            let sealed = next
                .zip(sealer)
                .and_then(|(next, sealer)| sealer.seal(&next).ok());
            Ok::<_, String>((ticket, sealed))
        });
        let found = found.await?;
        let (ticket, sealed) = found.map_err(|why| (CrmExit::INSUFFICIENT_PRIV, why))?;
        Ok(GuestTold::Guest(self.guest(&ticket, sealed)))
    }

    async fn leave(&self, Hidden(shown): Hidden) -> Result<GuestTold, Failure> {
        let found = self
            .reading(move |book| book.check(&shown, wall_s()))
            .await?;
        // An invalid session needs no logout.
        if let Ok(ticket) = found
            && ticket.name.is_none()
        {
            let (label, made_ms, until_s) = (ticket.label(), ticket.made_ms, ticket.latest_s());
            // Do not wait for offline members.
            self.write_down(|register| register.end(label, made_ms, until_s))
                .await?;
        }
        Ok(GuestTold::Text(String::new()))
    }

    fn guest(&self, ticket: &Ticket, sealed: Option<Hidden>) -> Guest {
        Guest {
            caller: ticket.caller(&self.common.config.admin_group),
            scope: ticket.scope,
            ticket: sealed,
        }
    }

    /// Returns the caller with only the groups that matter to the cluster. In large organisations
    /// users belong to hundreds.
    fn plain(&self, caller: &Caller) -> Caller {
        let mut plain = caller.clone();
        let cib = self.raft.local().cib.clone();
        let admin_group = &self.common.config.admin_group;
        plain
            .groups
            .retain(|group| group == admin_group || is_in_acls(&cib, group));
        plain
    }

    fn web_settings(&self) -> Result<WebSettings, Failure> {
        WebSettings::load(&self.guests.paths).map_err(failure)
    }

    /// Returns the other members that store secrets.
    fn others(&self) -> Vec<NodeId> {
        let members = self.raft.local().members.clone();
        let others = members
            .values()
            .filter(|it| it.id != self.me && it.role.runs_resources());
        others.map(|it| it.id).collect()
    }

    async fn reading<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Book) -> T + Send + 'static,
    ) -> Result<T, Failure> {
        let book = self.guests.book.clone();
        let done = tokio::task::spawn_blocking(move || read(&book)).await;
        done.map_err(|e| (CrmExit::ERROR, e.to_string()))
    }

    /// Updates this member's token register and sends it to all others.
    async fn write_down(
        &self,
        change: impl FnOnce(&mut Register),
    ) -> Result<Vec<(NodeId, JoinHandle<Result<PeerAnswer, String>>)>, Failure> {
        let _turn = self.guests.turn.lock().await;
        let me = self.me.0;
        let mut register = self.reading(move |book| book.register(me)).await?;
        register.forget(wall_s());
        change(&mut register);
        let secret = SecretAsk::Keep(Book::new_register(me, &register));
        self.keep_everywhere(secrets::dated(secret, &self.guests.secrets))
            .await
    }

    /// Stores a secret locally, then sends it to the other members. Awaiting their results is
    /// optional.
    async fn keep_everywhere(
        &self,
        ask: SecretAsk,
    ) -> Result<Vec<(NodeId, JoinHandle<Result<PeerAnswer, String>>)>, Failure> {
        let kept = secrets::answer(self.guests.secrets.clone(), ask.clone()).await;
        kept.read::<SecretAsk>()
            .map_err(|why| (CrmExit::CANNOT_CREATE, why))?;
        let tell = |id| {
            let (peers, ask) = (self.peers.clone(), ask.clone());
            let told = tokio::spawn(async move { secrets::ask_member(&peers, id, ask).await });
            (id, told)
        };
        Ok(self.others().into_iter().map(tell).collect())
    }

    /// Returns the key and certificate of the web CA. It is created on first use, since clusters
    /// from earlier releases have none.
    async fn site_key(&self) -> Result<String, Failure> {
        let _turn = self.guests.turn.lock().await;
        if let Some(kept) = self.reading(Book::authority).await? {
            return Ok(kept);
        }
        let state = self.raft.local();
        let keeps = |id| {
            let member = state.members.get(&id);
            member.is_some_and(|it| it.role.runs_resources())
        };
        if !keeps(self.me) {
            let why = format!(
                "{} is a witness and stores no keys: use a node that runs resources",
                self.name
            );
            return Err((CrmExit::UNIMPLEMENTED, why));
        }
        let others = self.others();
        let names = Book::names(state.next_id.0);
        secrets::look(&self.peers, &others, &self.guests.secrets, names.clone()).await;
        if let Some(kept) = self.reading(Book::authority).await? {
            return Ok(kept);
        }
        let pem = SiteAuthority::create(&state.name).map_err(failure)?;
        let secret = Book::new_authority(pem.to_pem(), wall_ms());
        for (_, told) in self.keep_everywhere(SecretAsk::Keep(secret)).await? {
            // Offline members fetch it when they rejoin.
            drop(told.await);
        }
        // Another node may have created a CA concurrently. Sync first, so that no client sees a CA
        // that is about to be replaced.
        secrets::look(&self.peers, &others, &self.guests.secrets, names).await;
        tracing::info!("created the CA for the web UI");
        let kept = self.reading(Book::authority).await?;
        kept.ok_or_else(|| {
            let why = "the web CA was created but cannot be read back: check the `@web` files among the \
                 node's secrets";
            (CrmExit::CANNOT_CREATE, why.to_owned())
        })
    }

    /// Returns the web server's certificate: the configured one, or a generated one that is renewed
    /// as it ages or when the node's names change.
    async fn site(&self) -> Result<Site, Failure> {
        let settings = self.web_settings()?;
        if let Some(site) = own_site(&settings).map_err(failure)? {
            return Ok(site);
        }
        let kept = self.site_key().await?;
        let names = self.site_names(&settings)?;
        let file = self.guests.paths.data.join(SITE);
        let made = tokio::task::spawn_blocking(move || {
            let authority = SiteAuthority::from_pem(&kept)?;
            let now_s = wall_s();
            let text = std::fs::read_to_string(&file).unwrap_or_default();
            let at = text.find("-----BEGIN CERTIFICATE").unwrap_or(text.len());
            let (key, chain) = text.split_at(at);
            let site = Site {
                chain: chain.to_owned(),
                key: Hidden(key.to_owned()),
            };
            if site.is_good(&authority, &names, now_s) {
                return Ok(site);
            }
            let site = authority.issue(&names, now_s)?;
            let text = site.key.0.clone() + &site.chain;
            if let Err(e) = files::replace(&file, text.as_bytes()) {
                tracing::warn!(
                    "failed to write {}, so browsers will warn about the certificate again: {e}",
                    file.display()
                );
            }
            Ok::<_, Error>(site)
        });
        let made = made.await.map_err(|e| (CrmExit::ERROR, e.to_string()))?;
        made.map_err(failure)
    }

    /// Returns the host names and addresses that the certificate must cover.
    fn site_names(&self, settings: &WebSettings) -> Result<BTreeSet<String>, Failure> {
        let state = self.raft.local();
        let member = state.members.get(&self.me);
        let addresses = member.into_iter().flat_map(|it| &it.addresses);
        let mut names: BTreeSet<String> = addresses.map(|at| at.ip().to_string()).collect();
        let listens = settings.address().map_err(failure)?.map(|at| at.ip());
        names.extend(
            listens
                .filter(|ip| !ip.is_unspecified())
                .map(|ip| ip.to_string()),
        );
        let is_host = |name: &str| {
            name.bytes()
                .all(|it| it.is_ascii_alphanumeric() || b".-_".contains(&it))
        };
        let own = self.name.as_str();
        names.extend(is_host(own).then(|| own.to_lowercase()));
        names.insert("localhost".to_owned());
        names.extend(
            settings
                .names
                .iter()
                .map(|name| match name.parse::<IpAddr>() {
                    Ok(ip) => ip.to_string(),
                    Err(_) => name.to_lowercase(),
                }),
        );
        Ok(names)
    }
}

/// Whether the ACLs mention a group.
fn is_in_acls(cib: &Cib, group: &str) -> bool {
    let acls = cib.section("acls").into_iter();
    let mut groups = acls.flat_map(|acls| acls.children_named("acl_group"));
    groups.any(|it| it.get("name").or_else(|| it.id()) == Some(group))
}

/// Whether a request targets web authentication data, which clients must not change as ordinary
/// secrets.
pub(super) fn is_reserved(request: &SecretAsk) -> bool {
    let rsc = match request {
        SecretAsk::Keep(secret) => &secret.rsc,
        SecretAsk::Forget { rsc, .. } => rsc,
        SecretAsk::Newer(_) => return false,
    };
    rsc == crate::rpc::OWNER
}
