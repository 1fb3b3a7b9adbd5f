//! Cluster access for commands: read the CIB, write to it and query the daemon. Offline, a CIB file
//! replaces the cluster.

use std::ffi::OsStr;
use std::ffi::OsString;
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use uuid::Uuid;

use crate::masking::masker_for;
use crate::{
    cib::{self, Cib, Command, Excerpt},
    clock,
    language::SecretMasker,
    raft::Outcome,
    rpc::{
        self, AdminRequest, AdminResponse, ClusterStatus, ImpersonatedRequest, Paths, Question,
        UserCredential,
    },
    terms::CrmExit,
    xml::{Element, Limits},
};

use super::failure::Failure;

mod file;
#[doc(hidden)]
pub mod reloads;
#[doc(hidden)]
pub mod reread;

pub use file::{FileAccess, store_atomically};

/// Waits up to the given time, and returns whether the CIB may have changed since the subscription.
#[doc(hidden)]
pub type ChangeSignal = Box<dyn FnMut(Duration) -> bool>;

/// A connection to a live cluster or to a CIB file.
pub trait Access {
    /// Returns the current CIB.
    fn cib(&mut self) -> Result<Cib, Failure>;

    /// Returns a current CIB that has at least this excerpt.
    #[doc(hidden)]
    fn excerpt(&mut self, _: &Excerpt) -> Result<Cib, Failure> {
        self.cib()
    }

    /// Subscribes to the next change of the CIB, if that is possible.
    #[doc(hidden)]
    fn subscribe(&mut self) -> Option<ChangeSignal> {
        None
    }

    /// Returns the current CIB and, if a daemon is available, its cluster status.
    fn whole(&mut self) -> Result<(Cib, Option<ClusterStatus>), Failure> {
        let cib = self.cib()?;
        let status = match self.live().then(|| self.ask(AdminRequest::Status)) {
            Some(Ok(AdminResponse::Status(status))) => Some(*status),
            _ => None,
        };
        Ok((cib, status))
    }

    /// Returns the current CIB as policy engine input. Fails if ACLs hide sections, since a partial
    /// CIB gives different decisions.
    fn deciding(&mut self) -> Result<Cib, Failure> {
        let cib = self.cib()?;
        let hidden = missing_sections(&cib);
        if hidden.is_empty() || !self.live() {
            return Ok(cib);
        }
        Err(Failure::new(
            CrmExit::INSUFFICIENT_PRIV,
            format!(
                "ACLs hide part of the CIB from this user ({}), so the result would differ from \
                 the cluster's decisions",
                hidden.join(", ")
            ),
        )
        .with_hint("run it as root, or use a role with `read xpath:/cib`"))
    }

    /// Applies one atomic change.
    fn write(&mut self, command: Command) -> Result<Option<Element>, Failure>;

    /// Sends a request that only a daemon can answer.
    fn ask(&mut self, request: AdminRequest) -> Result<AdminResponse, Failure>;

    /// Whether this is a live cluster.
    fn live(&self) -> bool;

    /// Applies one atomic change that is rolled back unless it is confirmed in time.
    fn try_out(&mut self, _: Command, _within_s: u64) -> Result<(), Failure> {
        Err(Failure::new(
            CrmExit::DISCONNECTED,
            "automatic rollback requires a running cluster",
        )
        .with_hint("omit --confirm-within, or unset CIB_file"))
    }

    /// Returns a warning if the status derived from the CIB may be incomplete, for example because
    /// the CIB has a newer feature set. Normally returns `None`.
    fn doubt(&self) -> Option<String> {
        None
    }

    /// Sets the comment recorded in the configuration history for subsequent changes.
    fn comment_on(&mut self, _: &str) {}

    /// Limits the time to wait for each response from a daemon.
    #[doc(hidden)]
    fn set_timeout(&mut self, _: Duration) {}

    /// Whether the caller may only read, and must not be able to learn or test secret values.
    #[doc(hidden)]
    fn is_read_only(&self) -> bool {
        false
    }

    /// Returns the user id that the history records for this caller.
    #[doc(hidden)]
    fn uid(&self) -> Option<u32> {
        None
    }

    /// Returns the masker for this cluster's secrets.
    #[doc(hidden)]
    fn secrets(&mut self) -> Result<SecretMasker, Failure> {
        Ok(masker_for(self.cib()?.root()).for_reader(self.is_read_only()))
    }

    /// Computes the difference between the CIB versions `old` and `new`, and applies it as a patch.
    /// The patch may include the status section. Fails if a patched part was modified concurrently.
    fn apply_patch(&mut self, old: &Element, new: &Element) -> Result<bool, Failure> {
        let patch = cib::patch::diff(old, new).without_versions();
        if patch.changes.is_empty() {
            return Ok(false);
        }
        let mut command =
            Command::new(cib::Op::Patch, cib::Target::Whole, Some(patch.to_element()));
        command.origin.client = "crm".to_owned();
        self.write(command).map(|_| true).map_err(|failure| {
            if failure.exit == CrmExit::ERROR {
                return failure
                    .with_hint("the configuration was modified concurrently; repeat the change");
            }
            failure
        })
    }
}

/// Maximum number of attempts of an edit. Each failed one means that another client has succeeded.
const MAX_EDIT_ATTEMPTS: usize = 100;

/// Edits the CIB with a single patch. If another client changes the configuration first, `modify` is called again with
/// the new CIB. Returns whether anything changed.
#[doc(hidden)]
pub fn edit(
    access: &mut dyn Access,
    mut modify: impl FnMut(&mut Element) -> Result<(), Failure>,
) -> Result<bool, Failure> {
    let mut old = access.cib()?;
    for _ in 0..MAX_EDIT_ATTEMPTS {
        let mut new = old.root().clone();
        modify(&mut new)?;
        let failure = match write_edit(access, &old, &new) {
            Err(failure) if access.live() && may_have_lost_race(&failure) => failure,
            result => return result,
        };
        let current = access.cib()?;
        let epochs = |cib: &Cib| (cib.version().admin_epoch, cib.version().epoch);
        if epochs(&current) == epochs(&old) && current.configuration() == old.configuration() {
            return Err(failure);
        }
        old = current;
    }
    let text = "nothing was changed: the configuration kept changing";
    Err(Failure::new(CrmExit::OLD, text).with_hint("repeat the command"))
}

/// Whether a write was certainly not applied, and another change could be the reason.
fn may_have_lost_race(failure: &Failure) -> bool {
    [CrmExit::NO_SUCH, CrmExit::CONFIG, CrmExit::ERROR].contains(&failure.exit)
}

/// Writes an edit, on the condition that the configuration is still that of `old`: a patch that deletes an emptied set
/// would also delete what another client has just added to it.
fn write_edit(access: &mut dyn Access, old: &Cib, new: &Element) -> Result<bool, Failure> {
    // What such a node stores without quorum is committed later, onto any version.
    let is_deferred = |access: &mut dyn Access| {
        clock::effective_options(old).ignores_quorum() && require_quorum(access).is_err()
    };
    if !access.live() || is_deferred(access) {
        return access.apply_patch(old.root(), new);
    }
    if cib::patch::diff(old.root(), new).changes.is_empty() {
        return require_quorum(access).map(|()| false);
    }
    if old.configuration() == new.child("configuration") {
        return access.apply_patch(old.root(), new);
    }
    let mut command = cib::edit::conditional_patch(old.root(), new);
    "crm".clone_into(&mut command.origin.client);
    access.write(command).map(|_| true)
}

/// Fails if this node is cut off, so that the CIB that it has just returned may be stale. For answers that involve no
/// write, which the daemon would reject itself.
#[doc(hidden)]
pub fn require_quorum(access: &mut dyn Access) -> Result<(), Failure> {
    let Some(Ok(AdminResponse::Status(status))) =
        access.live().then(|| access.ask(AdminRequest::Status))
    else {
        return Ok(());
    };
    // A node that has just found its leader has no lease yet, but its reads are current.
    if !status.more.alone && (status.quorate || status.leader.is_some()) {
        return Ok(());
    }
    let text = "this node has no quorum, so its copy of the configuration may be out of date";
    Err(Failure::new(CrmExit::QUORUM, text)
        .with_hint("use a node that has quorum; `crm cluster status` shows the missing nodes"))
}

/// Returns the configuration sections that the policy engine needs but `cib` lacks.
#[doc(hidden)]
pub fn missing_sections(cib: &Cib) -> Vec<&'static str> {
    let all = ["crm_config", "nodes", "resources", "constraints"];
    let is_present = |name: &&str| cib.section(name).is_some();
    all.into_iter().filter(|name| !is_present(name)).collect()
}

/// Connects to the local daemon.
pub fn daemon() -> Box<dyn Access> {
    Box::new(DaemonAccess::new(Paths::from_env().socket))
}

/// Connects to the daemon at `socket`.
#[doc(hidden)]
pub fn connect_to_socket(socket: PathBuf) -> Box<dyn Access> {
    Box::new(DaemonAccess::new(socket))
}

/// Connects to the daemon at `socket` on behalf of another user, as the web server does for its
/// clients.
#[doc(hidden)]
pub fn connect_impersonating(socket: PathBuf, credential: UserCredential) -> Box<dyn Access> {
    Box::new(DaemonAccess {
        credential: Some(credential),
        ..DaemonAccess::new(socket)
    })
}

/// Like [`connect_impersonating`], for a user whose token does not allow changes.
#[doc(hidden)]
pub fn connect_read_only(socket: PathBuf, credential: UserCredential) -> Box<dyn Access> {
    Box::new(DaemonAccess {
        credential: Some(credential),
        is_read_only: true,
        ..DaemonAccess::new(socket)
    })
}

/// Response timeout; long enough for manual fencing.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);

/// A daemon that does not know a call rejects it, with a code that depends on the user.
const UNKNOWN_CALL: [CrmExit; 2] = [CrmExit::USAGE, CrmExit::INSUFFICIENT_PRIV];

/// A daemon reached through its socket.
#[derive(Debug)]
struct DaemonAccess {
    socket: PathBuf,
    client: Uuid,
    write_seq: u64,
    comment: String,
    /// The impersonated user; `None` if the socket's peer credentials identify the caller.
    credential: Option<UserCredential>,
    is_read_only: bool,
    /// Response timeout set by the caller. Overrides [`RESPONSE_TIMEOUT`].
    timeout: Option<Duration>,
    /// The CIB that was read last, and the id by which the daemon knows it.
    copy: Option<(Uuid, Cib)>,
}

impl DaemonAccess {
    fn new(socket: PathBuf) -> Self {
        Self {
            socket,
            client: Uuid::new_v4(),
            write_seq: 0,
            comment: String::new(),
            credential: None,
            is_read_only: false,
            timeout: None,
            copy: None,
        }
    }

    fn with_impersonation(&self, request: AdminRequest) -> AdminRequest {
        match self.credential.clone() {
            Some(credential) => ImpersonatedRequest {
                pass: credential,
                request,
            }
            .into(),
            None => request,
        }
    }

    fn call(&self, request: AdminRequest) -> Result<AdminResponse, Failure> {
        let limit = self.timeout.unwrap_or(RESPONSE_TIMEOUT);
        let started_at = clock::Mono::now();
        let to_failure = |error: rpc::Error| {
            let waited = Duration::from_millis(clock::Mono::now().since(started_at));
            if self.timeout.is_some() && waited >= limit {
                return Failure::new(CrmExit::TIMEOUT, error.to_string())
                    .with_hint("a requested change may still take effect");
            }
            Failure::new(error.exit(), error.to_string())
        };
        let response = rpc::call_blocking(&self.socket, &self.with_impersonation(request), limit)
            .map_err(to_failure)?;
        match response {
            AdminResponse::Failed { exit, message } => Err(Failure::new(exit, message)),
            response => Ok(response),
        }
    }

    /// Sends a write. Writes are deduplicated by sequence number, so retrying after a lost response
    /// is safe.
    fn send_write(
        &mut self,
        request: impl Fn(Uuid, u64) -> AdminRequest,
    ) -> Result<AdminResponse, Failure> {
        self.write_seq += 1;
        let request = request(self.client, self.write_seq);
        let mut retries_left = 3;
        loop {
            match self.call(request.clone()) {
                Err(failure) if failure.exit == CrmExit::INDETERMINATE && retries_left > 0 => {
                    retries_left -= 1
                }
                response => return response,
            }
        }
    }

    fn next_read(&self) -> reread::Reread {
        reread::Reread {
            known: self.copy.as_ref().map(|it| it.0),
            next: Uuid::new_v4(),
        }
    }

    /// Takes the response to the read with the id `next`.
    fn finish_read(&mut self, next: Uuid, response: Result<Cib, Failure>) -> Result<Cib, Failure> {
        let known = self.copy.take().map(|it| it.1);
        let read = match response {
            Err(failure) if UNKNOWN_CALL.contains(&failure.exit) => None,
            response => reread::resolve(known.as_ref(), response?.into_root()),
        };
        self.copy = read.clone().map(|cib| (next, cib));
        read.map_or_else(|| parse_cib_response(self.call(query_request())?), Ok)
    }

    fn with_origin(&self, command: Command) -> Command {
        let mut command = command.at(clock::wall_s());
        if self.credential.is_some() {
            command.origin.client = "web".to_owned();
        }
        if command.origin.comment.is_empty() {
            command.origin.comment.clone_from(&self.comment);
        }
        command
    }
}

fn query_request() -> AdminRequest {
    let command = Command::new(cib::Op::Query, cib::Target::Whole, None);
    AdminRequest::Query {
        local: false,
        command: Box::new(command),
    }
}

/// Parses the document in a daemon response.
fn parse_cib_response(response: AdminResponse) -> Result<Cib, Failure> {
    match response {
        AdminResponse::Xml(text) => Cib::parse(&text, &Limits::STORED).map_err(|error| {
            Failure::new(
                CrmExit::PROTOCOL,
                format!("failed to parse the CIB sent by the daemon: {error}"),
            )
        }),
        AdminResponse::Failed { exit, message } => Err(Failure::new(exit, message)),
        other => Err(unexpected_response(&other)),
    }
}

impl Access for DaemonAccess {
    fn uid(&self) -> Option<u32> {
        match &self.credential {
            None => Some(rustix::process::geteuid().as_raw()),
            Some(UserCredential::User(uid)) => Some(*uid),
            Some(UserCredential::Token(token)) => rpc::AccessTokenClaims::unverified_uid(token),
        }
    }

    fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    fn cib(&mut self) -> Result<Cib, Failure> {
        loop {
            let read = self.next_read();
            let response = self.call(read.request()).and_then(parse_cib_response);
            let cib = self.finish_read(read.next, response)?;
            if !reloads::pause_if_unprobed(&cib) {
                return Ok(cib);
            }
        }
    }

    fn excerpt(&mut self, excerpt: &Excerpt) -> Result<Cib, Failure> {
        loop {
            let cib = match self.call(rpc::excerpt_request(excerpt)) {
                Err(failure) if UNKNOWN_CALL.contains(&failure.exit) => return self.cib(),
                response => parse_cib_response(response?)?,
            };
            if !reloads::pause_if_unprobed(&cib) {
                return Ok(cib);
            }
        }
    }

    fn subscribe(&mut self) -> Option<ChangeSignal> {
        // The read that follows reports a daemon that does not respond.
        const LIMIT: Duration = Duration::from_secs(1);
        let mut subscription = rpc::BlockingSubscription::open(&self.socket, LIMIT)?;
        Some(Box::new(move |limit| subscription.wait(limit)))
    }

    fn whole(&mut self) -> Result<(Cib, Option<ClusterStatus>), Failure> {
        let read = self.next_read();
        let requests =
            [read.request(), AdminRequest::Status].map(|request| self.with_impersonation(request));
        let limit = self.timeout.unwrap_or(RESPONSE_TIMEOUT);
        let responses = rpc::call_all_blocking(&self.socket, &requests, limit)
            .map_err(|error| Failure::new(error.exit(), error.to_string()))?;
        let [cib, status] = <[AdminResponse; 2]>::try_from(responses)
            .unwrap_or_else(|_| unreachable!("two requests yield two responses"));
        let status = match status {
            AdminResponse::Status(status) => Some(*status),
            // Continue without the cluster status if there is no DC or the user is read-only: the
            // CIB alone is still useful.
            _ => None,
        };
        let cib = self.finish_read(read.next, parse_cib_response(cib))?;
        match reloads::pause_if_unprobed(&cib) {
            true => Ok((self.cib()?, status)),
            false => Ok((cib, status)),
        }
    }

    fn write(&mut self, command: Command) -> Result<Option<Element>, Failure> {
        let command = Box::new(self.with_origin(command));
        let response = self.send_write(|client, seq| AdminRequest::Write {
            client,
            seq,
            command: command.clone(),
        })?;
        match response {
            AdminResponse::Written(response) => match response.outcome {
                Outcome::Failed(error) => Err(error.into()),
                Outcome::Refused { exit, message } => Err(Failure::new(exit, message)),
                Outcome::Done(element) => Ok(element),
                _ => Ok(None),
            },
            AdminResponse::Xml(text) => crate::xml::parse(&text, &Limits::STORED)
                .map(Some)
                .map_err(|error| Failure::new(CrmExit::PROTOCOL, error.to_string())),
            AdminResponse::Done => Ok(None),
            other => Err(unexpected_response(&other)),
        }
    }

    fn try_out(&mut self, command: Command, within_s: u64) -> Result<(), Failure> {
        let command = Box::new(self.with_origin(command));
        let response = self.send_write(|client, seq| AdminRequest::Try {
            client,
            seq,
            command: command.clone(),
            within_s,
        })?;
        match response {
            AdminResponse::Written(response) => match response.outcome {
                Outcome::Failed(error) => Err(error.into()),
                Outcome::Refused { exit, message } => Err(Failure::new(exit, message)),
                _ => Ok(()),
            },
            other => Err(unexpected_response(&other)),
        }
    }

    fn comment_on(&mut self, text: &str) {
        text.clone_into(&mut self.comment);
    }

    fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = Some(timeout);
    }

    fn ask(&mut self, request: AdminRequest) -> Result<AdminResponse, Failure> {
        self.call(request)
    }

    fn live(&self) -> bool {
        true
    }
}

/// Sends a typed request to the daemon and decodes the matching response.
#[doc(hidden)]
pub fn send_request<Q: Question<AdminRequest>>(
    access: &mut dyn Access,
    request: Q,
) -> Result<Q::Answer, Failure> {
    match access.ask(request.request())? {
        AdminResponse::Json(value) => serde_json::from_value(value)
            .map_err(|error| Failure::new(CrmExit::PROTOCOL, error.to_string())),
        other => Err(unexpected_response(&other)),
    }
}

/// Returns the error for a response that does not match the request.
#[doc(hidden)]
pub fn unexpected_response(response: &AdminResponse) -> Failure {
    match response {
        AdminResponse::Failed { exit, message } => Failure::new(*exit, message.clone()),
        _ => Failure::new(CrmExit::PROTOCOL, "unexpected response from the daemon").with_hint(
            "the daemon and the tool have different versions; install the same version for both",
        ),
    }
}

/// Opens the local cluster, or the CIB file named by the environment.
#[doc(hidden)]
pub fn open_cluster(file: Option<&str>) -> Box<dyn Access> {
    let named = file
        .map(OsString::from)
        .or_else(|| std::env::var_os("CIB_file"));
    match named.filter(|file| !file.is_empty()) {
        Some(file) => open_cib_file(file.into()),
        None => match active_shadow() {
            Some(name) => open_cib_file(shadow_file(&name)),
            None => daemon(),
        },
    }
}

/// Returns the path of the shadow CIB (`crm cib new`) called `name`. Returns `None` if no shadow
/// CIB has that name, in which case `name` is a file name.
#[doc(hidden)]
pub fn resolve_shadow_cib(name: &str) -> Option<PathBuf> {
    let file = shadow_file(OsStr::new(name));
    (!name.contains('/') && !name.is_empty() && file.exists()).then_some(file)
}

/// Opens the CIB file named by `CIB_file`, or connects to the daemon if that variable is not set.
/// Ignores any active shadow CIB.
#[doc(hidden)]
pub fn open_without_shadow() -> Box<dyn Access> {
    match std::env::var_os("CIB_file").filter(|file| !file.is_empty()) {
        Some(file) => open_cib_file(file.into()),
        None => daemon(),
    }
}

/// Opens a CIB file. No daemon is there to identify the caller, so the user name is taken from the
/// environment variable `CIB_user`, if it is set.
fn open_cib_file(file: PathBuf) -> Box<dyn Access> {
    let user = std::env::var("CIB_user").unwrap_or_default();
    Box::new(FileAccess::new(file).on_behalf_of(user))
}

/// Returns the name of the active shadow CIB.
#[doc(hidden)]
pub fn active_shadow() -> Option<OsString> {
    std::env::var_os("CIB_shadow").filter(|name| !name.is_empty())
}

/// Returns the path of a shadow CIB.
#[doc(hidden)]
pub fn shadow_file(name: &OsStr) -> PathBuf {
    let dir = std::env::var_os("CIB_shadow_dir").filter(|dir| !dir.is_empty());
    let dir = dir.unwrap_or_else(|| "/var/lib/pacemaker/cib".into());
    let mut file = OsString::from("shadow.");
    file.push(name);
    Path::new(&dir).join(file)
}

#[cfg(test)]
mod tests {
    use std::{fs, io::Read};

    use super::{file::store_in_place, *};
    use crate::xml::write;

    /// A mock cluster that returns the given XML as its CIB.
    struct MockCluster(&'static str);

    impl Access for MockCluster {
        fn cib(&mut self) -> Result<Cib, Failure> {
            Ok(Cib::parse(self.0, &Limits::CIB).expect("a CIB"))
        }

        fn write(&mut self, _: Command) -> Result<Option<Element>, Failure> {
            unreachable!("nothing is written")
        }

        fn ask(&mut self, _: AdminRequest) -> Result<AdminResponse, Failure> {
            unreachable!("no request is sent")
        }

        fn live(&self) -> bool {
            true
        }
    }

    #[test]
    fn rejects_partial_cib_as_policy_input() {
        let complete = "<cib><configuration><crm_config/><nodes/><resources/><constraints/></configuration></cib>";
        assert!(MockCluster(complete).deciding().is_ok());
        let partial = "<cib><configuration><nodes/><resources/></configuration></cib>";
        let failure = MockCluster(partial)
            .deciding()
            .expect_err("partial CIB is rejected");
        assert_eq!(failure.exit, CrmExit::INSUFFICIENT_PRIV);
        let names_sections = failure.message.contains("(crm_config, constraints)");
        assert!(names_sections, "{}", failure.message);
    }

    #[test]
    fn file_without_status_is_writable() {
        let dir = tempfile::tempdir().expect("directory is accessible");
        let path = dir.path().join("cib.xml");
        let mut root = Cib::empty().into_root();
        root.retain_children(|section| !section.is("status"));
        fs::write(&path, write::pretty(&root)).expect("the file is written");
        let added = edit(&mut FileAccess::new(&path), |root| {
            let nodes = root.child_or_new("configuration").child_or_new("nodes");
            nodes.push(Element::new("node").with("id", "1").with("uname", "n1"));
            Ok(())
        });
        assert!(added.expect("the change is valid"));
    }

    #[test]
    fn unresponsive_daemon_times_out() {
        let dir = tempfile::tempdir().expect("directory is accessible");
        let socket = dir.path().join("socket");
        let _listener = std::os::unix::net::UnixListener::bind(&socket).expect("a socket");
        let mut access = DaemonAccess::new(socket);
        access.set_timeout(Duration::from_millis(50));
        let failure = access.cib().expect_err("nothing responds");
        assert_eq!(failure.exit, CrmExit::TIMEOUT, "{failure}");
    }

    #[test]
    fn in_place_write_is_visible_through_open_handle() {
        let dir = tempfile::tempdir().expect("directory is accessible");
        let path = dir.path().join("cib.xml");
        let long = format!("<cib>{}</cib>", " ".repeat(100));
        store_in_place(&path, &long).expect("a new file");
        let mut handle = fs::File::open(&path).expect("it exists");
        store_in_place(&path, "<cib/>").expect("it can be written");
        let mut text = String::new();
        handle.read_to_string(&mut text).expect("it can be read");
        assert_eq!(text, "<cib/>");
        let entries = fs::read_dir(dir.path())
            .expect("directory is accessible")
            .count();
        assert_eq!(entries, 1, "no temporary file remains");
    }
}
