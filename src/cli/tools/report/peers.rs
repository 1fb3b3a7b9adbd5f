//! Collects the report parts of other nodes through the local daemon, over the cluster connections.
//! If the local daemon or the other node's daemon is down, `ssh` is used instead, as in Pacemaker's
//! tool.

use std::io::Read;
use std::path::{Component, Path};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::join_all;
use uuid::Uuid;

use crate::{
    access::send_request,
    cib::status::node_state::NodeState,
    clock::Mono,
    corosync_conf,
    failure::Failure,
    process::{self, ProcessExit, ProcessSpec},
    rpc::{
        AdminRequest, AdminResponse, NodeReportPartRequest, Paths, ReportPartRequest,
        ReportPartResponse, ReportPartSpec,
    },
    tools::tool::Tool,
};

use super::ReportArgs;

/// Timeout for collecting and fetching one node's part.
const COLLECT_TIMEOUT: Duration = Duration::from_secs(360);
/// Polling interval while a node is collecting.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum archive size, in bytes.
const MAX_ARCHIVE_BYTES: u64 = 1 << 30;
/// The default remote shell command; it never prompts for a password.
const DEFAULT_SSH_COMMAND: &str = "ssh -T -o BatchMode=yes -o ConnectTimeout=5";

/// A node to collect from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PeerCollection {
    pub(super) name: String,
    /// The ssh host: its first address, if known.
    host: String,
    state: CollectionState,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum CollectionState {
    /// Collection has started, with this id.
    Begun(Uuid),
    /// Collection through the cluster failed, for this reason.
    Failed(String),
}

/// A node's files, or the reason why they are missing.
pub(super) type NodeFiles = Result<Vec<(String, Vec<u8>)>, String>;

/// Starts collection on the requested nodes or, by default, on all other known nodes. By the time
/// this function returns, every reachable node has started collecting.
pub(super) fn start_collection(
    tool: &mut Tool,
    options: &ReportArgs,
    part_spec: &ReportPartSpec,
    local_node: &str,
    paths: &Paths,
) -> Vec<PeerCollection> {
    if options.single || !tool.access.live() {
        return Vec::new();
    }
    let known = known_nodes(tool, paths);
    let host_of = |name: &str| {
        let found = known.iter().find(|(known, _)| known == name);
        found.map_or_else(|| name.to_owned(), |(_, host)| host.clone())
    };
    let names: Vec<String> = match options.nodes.is_empty() {
        true => known.iter().map(|(name, _)| name.clone()).collect(),
        false => options.nodes.clone(),
    };
    let others = names.into_iter().filter(|name| name != local_node);
    others
        .map(|name| {
            let state = match send_part_request(
                tool,
                &name,
                NodeReportPartRequest::Collect(part_spec.clone()),
            ) {
                Ok(ReportPartResponse::Begun(number)) => CollectionState::Begun(number),
                Ok(ReportPartResponse::Failed(why)) => CollectionState::Failed(why),
                Ok(_) => CollectionState::Failed("unexpected response".to_owned()),
                Err(failure) => CollectionState::Failed(failure.message),
            };
            let host = host_of(&name);
            PeerCollection { name, host, state }
        })
        .collect()
}

/// Returns all known nodes with their hosts. The daemon saves the membership to a file, so this
/// also works while the daemon is down.
fn known_nodes(tool: &mut Tool, paths: &Paths) -> Vec<(String, String)> {
    let mut nodes: Vec<(String, String)> = match tool.access.ask(AdminRequest::Status) {
        Ok(AdminResponse::Status(status)) => status
            .members
            .iter()
            .map(|it| {
                let host = it.addresses.first().map(|to| to.ip().to_string());
                (it.name.to_string(), host.unwrap_or_default())
            })
            .collect(),
        _ => corosync_conf::parse_nodes(
            &std::fs::read_to_string(paths.data.join(corosync_conf::NAME)).unwrap_or_default(),
        ),
    };
    if let Ok(cib) = tool.access.cib() {
        let remotes = NodeState::all(&cib).into_iter().filter(|it| it.remote);
        let new = remotes.filter(|it| nodes.iter().all(|(name, _)| *name != it.name));
        let new: Vec<_> = new.map(|it| (it.name.clone(), it.name)).collect();
        nodes.extend(new);
    }
    nodes
}

fn send_part_request(
    tool: &mut Tool,
    node: &str,
    request: NodeReportPartRequest,
) -> Result<ReportPartResponse, Failure> {
    let node = node.to_owned();
    send_request(&mut *tool.access, ReportPartRequest { node, ask: request })
}

/// Fetches the parts of all nodes, in order.
pub(super) fn fetch(
    tool: &mut Tool,
    options: &ReportArgs,
    part_spec: &ReportPartSpec,
    others: &[PeerCollection],
) -> Result<Vec<NodeFiles>, Failure> {
    let via_cluster: Vec<_> = others
        .iter()
        .map(|it| fetch_via_cluster(tool, it))
        .collect();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let parts = others
        .iter()
        .zip(via_cluster)
        .map(async |(other, via_cluster)| {
            let archive = match via_cluster {
                Ok(archive) => archive,
                Err(why) => fetch_via_ssh(options, part_spec, other)
                    .await
                    .map_err(|ssh_error| format!("{why}; {ssh_error}"))?,
            };
            unpack(&archive, &other.name)
                .map_err(|error| format!("received a corrupt archive: {error}"))
        });
    Ok(runtime.block_on(join_all(parts)))
}

fn fetch_via_cluster(tool: &mut Tool, other: &PeerCollection) -> Result<Vec<u8>, String> {
    let part = match &other.state {
        CollectionState::Begun(number) => *number,
        CollectionState::Failed(why) => return Err(why.clone()),
    };
    let (end, mut archive) = (
        Mono::now().plus(COLLECT_TIMEOUT.as_secs() * 1000),
        Vec::new(),
    );
    while Mono::now() < end {
        let offset = archive.len() as u64;
        let response = send_part_request(
            tool,
            &other.name,
            NodeReportPartRequest::Read { part, offset },
        );
        match response.map_err(|failure| failure.message)? {
            ReportPartResponse::Piece { bytes, of } if bytes.is_empty() => {
                return match of == offset {
                    true => Ok(archive),
                    false => Err(format!("received only {offset} of {of} bytes")),
                };
            }
            ReportPartResponse::Piece { bytes, of } if of <= MAX_ARCHIVE_BYTES => {
                let bytes = STANDARD.decode(bytes).map_err(|error| error.to_string())?;
                archive.extend(bytes);
            }
            ReportPartResponse::Piece { of, .. } => {
                return Err(format!("archive too large ({of} bytes)"));
            }
            ReportPartResponse::Collecting => std::thread::sleep(POLL_INTERVAL),
            ReportPartResponse::Failed(why) => return Err(why),
            ReportPartResponse::Begun(_) => return Err("unexpected response".to_owned()),
        }
    }
    Err(format!(
        "not collected within {} s",
        COLLECT_TIMEOUT.as_secs()
    ))
}

async fn fetch_via_ssh(
    options: &ReportArgs,
    part_spec: &ReportPartSpec,
    other: &PeerCollection,
) -> Result<Vec<u8>, String> {
    let rsh = options.rsh.as_deref().unwrap_or(DEFAULT_SSH_COMMAND);
    let mut words = rsh.split_whitespace();
    let name = words.next().unwrap_or("ssh");
    let program = which::which(name).map_err(|_| format!("{name} is not installed"))?;
    let user = options.user.as_deref().unwrap_or("root");
    let args = shlex::try_join(part_spec.to_args().iter().map(String::as_str));
    let args = args.map_err(|error| error.to_string())?;
    let mut spec = words
        .fold(ProcessSpec::new(program), ProcessSpec::arg)
        .arg(format!("{user}@{}", other.host))
        .arg(format!("systole crm_report --stdout {args}"))
        .timeout(COLLECT_TIMEOUT);
    spec.called = Some(name.into());
    spec.output_limit = usize::try_from(MAX_ARCHIVE_BYTES).unwrap_or(usize::MAX);
    // Let ssh find its agent and key files.
    for name in ["PATH", "HOME", "USER", "LOGNAME", "SSH_AUTH_SOCK"] {
        if let Some(value) = std::env::var_os(name) {
            spec = spec.env(name, value);
        }
    }
    let output = process::run(spec, std::future::pending()).await;
    let failed = |why: &str| format!("{name} {user}@{}: {why}", other.host);
    match output.how {
        ProcessExit::Exited(0) if !output.stdout.truncated() => Ok(output.stdout.bytes()),
        ProcessExit::Exited(0) => Err(failed("the report is too large")),
        ProcessExit::Exited(code) => {
            let stderr = output.stderr.text();
            let last = stderr.trim().lines().last().unwrap_or_default();
            Err(failed(&format!("exited with status {code}: {last}")))
        }
        ProcessExit::CannotExec(_, why) => Err(failed(&why)),
        other => Err(failed(&format!("{other:?}"))),
    }
}

/// Extracts another node's archive under `node`, regardless of the node name used in the archive.
fn unpack(packed: &[u8], node: &str) -> std::io::Result<Vec<(String, Vec<u8>)>> {
    let plain = bzip2::read::MultiBzDecoder::new(packed).take(MAX_ARCHIVE_BYTES);
    let mut archive = tar::Archive::new(plain);
    let mut files = Vec::new();
    for entry in archive.entries()? {
        let mut entry = entry?;
        if !entry.header().entry_type().is_file() {
            continue;
        }
        let Some(name) = strip_leading_dirs(&entry.path()?) else {
            return Err(std::io::Error::other("it contains an unsafe path"));
        };
        let mut content = Vec::new();
        entry.read_to_end(&mut content)?;
        files.push((format!("{node}/{name}"), content));
    }
    Ok(files)
}

/// Strips the leading directories: `TOP/NODE/a/b` becomes `a/b`, and `TOP/b` becomes `b`.
fn strip_leading_dirs(path: &Path) -> Option<String> {
    let parts: Option<Vec<_>> = path
        .components()
        .map(|it| match it {
            Component::Normal(part) => part.to_str(),
            _ => None,
        })
        .collect();
    match parts?.as_slice() {
        [_, file] => Some((*file).to_owned()),
        [_, _, rest @ ..] if !rest.is_empty() => Some(rest.join("/")),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strips_archive_prefix_and_rejects_unsafe_paths() {
        let of = |path: &str| strip_leading_dirs(Path::new(path));
        assert_eq!(of("r/n2/cib.xml").as_deref(), Some("cib.xml"));
        assert_eq!(of("r/n2/logs/a.log").as_deref(), Some("logs/a.log"));
        assert_eq!(of("r/analysis.txt").as_deref(), Some("analysis.txt"));
        for unsafe_path in ["r/n2/../../x", "/etc/passwd", "x", "r/../x"] {
            assert_eq!(of(unsafe_path), None, "{unsafe_path}");
        }
    }
}
