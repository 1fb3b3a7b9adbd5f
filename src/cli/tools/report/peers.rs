//! Collects the report parts of other nodes through the local daemon, over the cluster connections.
//! If either daemon is down, falls back to `ssh`, as Pacemaker's tool does.

use std::io::Read;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::join_all;
use uuid::Uuid;

use crate::{
    access::question,
    cib::status::node_state::NodeState,
    clock::Mono,
    failure::Failure,
    process::{self, How, Spec},
    rpc::{AdminAnswer, AdminRequest, PartAnswer, PartAsk, PartRequest, PartWanted, Paths},
    tools::{corosync::conf, tool::Tool},
};

use super::Asked;

/// Timeout for collecting and fetching one node's part.
const PATIENCE: Duration = Duration::from_secs(360);
/// Polling interval while a node is collecting.
const AGAIN: Duration = Duration::from_millis(200);
/// Maximum archive size, in bytes.
const MOST: u64 = 1 << 30;
/// The default remote shell command; it never prompts for a password.
const SSH: &str = "ssh -T -o BatchMode=yes -o ConnectTimeout=5";

/// A node to collect from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Other {
    pub(super) name: String,
    /// The ssh host: its first address, if known.
    host: String,
    state: State,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum State {
    /// Collection has started, with this id.
    Begun(Uuid),
    /// Collection through the cluster failed, for this reason.
    Lost(String),
}

/// A node's files, or the reason why they are missing.
pub(super) type Part = Result<Vec<(String, Vec<u8>)>, String>;

/// Starts collection on the other nodes: those requested, or all known ones. Every reachable node
/// has started when this returns.
pub(super) fn begin(
    tool: &mut Tool,
    asked: &Asked,
    wanted: &PartWanted,
    own: &str,
    paths: &Paths,
) -> Vec<Other> {
    if asked.single || !tool.access.live() {
        return Vec::new();
    }
    let known = known(tool, paths);
    let host_of = |name: &str| {
        let found = known.iter().find(|(known, _)| known == name);
        found.map_or_else(|| name.to_owned(), |(_, host)| host.clone())
    };
    let names: Vec<String> = match asked.nodes.is_empty() {
        true => known.iter().map(|(name, _)| name.clone()).collect(),
        false => asked.nodes.clone(),
    };
    let others = names.into_iter().filter(|name| name != own);
    others
        .map(|name| {
            let state = match ask(tool, &name, PartAsk::Collect(wanted.clone())) {
                Ok(PartAnswer::Begun(number)) => State::Begun(number),
                Ok(PartAnswer::Failed(why)) => State::Lost(why),
                Ok(_) => State::Lost("unexpected response".to_owned()),
                Err(failure) => State::Lost(failure.message),
            };
            let host = host_of(&name);
            Other { name, host, state }
        })
        .collect()
}

/// Returns all known nodes with their hosts. The daemon saves the membership to a file, so this
/// also works when it is down.
fn known(tool: &mut Tool, paths: &Paths) -> Vec<(String, String)> {
    let mut nodes: Vec<(String, String)> = match tool.access.ask(AdminRequest::Status) {
        Ok(AdminAnswer::Status(status)) => status
            .members
            .iter()
            .map(|it| {
                let host = it.addresses.first().map(|to| to.ip().to_string());
                (it.name.to_string(), host.unwrap_or_default())
            })
            .collect(),
        _ => conf::nodes(&std::fs::read_to_string(paths.data.join(conf::NAME)).unwrap_or_default()),
    };
    if let Ok(cib) = tool.access.cib() {
        let remotes = NodeState::all(&cib).into_iter().filter(|it| it.remote);
        let new = remotes.filter(|it| nodes.iter().all(|(name, _)| *name != it.name));
        let new: Vec<_> = new.map(|it| (it.name.clone(), it.name)).collect();
        nodes.extend(new);
    }
    nodes
}

fn ask(tool: &mut Tool, node: &str, ask: PartAsk) -> Result<PartAnswer, Failure> {
    let node = node.to_owned();
    question(&mut *tool.access, PartRequest { node, ask })
}

/// Fetches the parts of all nodes, in order.
pub(super) fn fetch(
    tool: &mut Tool,
    asked: &Asked,
    wanted: &PartWanted,
    others: &[Other],
) -> Result<Vec<Part>, Failure> {
    let first: Vec<_> = others.iter().map(|it| by_cluster(tool, it)).collect();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let parts = others.iter().zip(first).map(async |(other, first)| {
        let archive = match first {
            Ok(archive) => archive,
            Err(why) => by_ssh(asked, wanted, other)
                .await
                .map_err(|also| format!("{why}; {also}"))?,
        };
        unpack(&archive, &other.name)
            .map_err(|error| format!("received a corrupt archive: {error}"))
    });
    Ok(runtime.block_on(join_all(parts)))
}

fn by_cluster(tool: &mut Tool, other: &Other) -> Result<Vec<u8>, String> {
    let part = match &other.state {
        State::Begun(number) => *number,
        State::Lost(why) => return Err(why.clone()),
    };
    let (end, mut archive) = (Mono::now().plus(PATIENCE.as_secs() * 1000), Vec::new());
    while Mono::now() < end {
        let offset = archive.len() as u64;
        let answer = ask(tool, &other.name, PartAsk::Read { part, offset });
        match answer.map_err(|failure| failure.message)? {
            PartAnswer::Piece { bytes, of } if bytes.is_empty() => {
                return match of == offset {
                    true => Ok(archive),
                    false => Err(format!("received only {offset} of {of} bytes")),
                };
            }
            PartAnswer::Piece { bytes, of } if of <= MOST => {
                let bytes = STANDARD.decode(bytes).map_err(|error| error.to_string())?;
                archive.extend(bytes);
            }
            PartAnswer::Piece { of, .. } => return Err(format!("archive too large ({of} bytes)")),
            PartAnswer::Collecting => std::thread::sleep(AGAIN),
            PartAnswer::Failed(why) => return Err(why),
            PartAnswer::Begun(_) => return Err("unexpected response".to_owned()),
        }
    }
    Err(format!("not collected within {} s", PATIENCE.as_secs()))
}

async fn by_ssh(asked: &Asked, wanted: &PartWanted, other: &Other) -> Result<Vec<u8>, String> {
    let rsh = asked.rsh.as_deref().unwrap_or(SSH);
    let mut words = rsh.split_whitespace();
    let name = words.next().unwrap_or("ssh");
    let program = in_path(name).ok_or_else(|| format!("{name} is not installed"))?;
    let user = asked.user.as_deref().unwrap_or("root");
    let mut there = vec!["systole crm_report --stdout".to_owned()];
    there.extend(wanted.words().iter().map(|word| quoted(word)));
    let mut spec = words
        .fold(Spec::new(program), Spec::arg)
        .arg(format!("{user}@{}", other.host))
        .arg(there.join(" "))
        .timeout(PATIENCE);
    spec.called = Some(name.into());
    spec.output_limit = usize::try_from(MOST).unwrap_or(usize::MAX);
    // Let ssh find its agent and key files.
    for name in ["PATH", "HOME", "USER", "LOGNAME", "SSH_AUTH_SOCK"] {
        if let Some(value) = std::env::var_os(name) {
            spec = spec.env(name, value);
        }
    }
    let ended = process::run(spec, std::future::pending()).await;
    let failed = |why: &str| format!("{name} {user}@{}: {why}", other.host);
    match ended.how {
        How::Exited(0) if !ended.stdout.truncated() => Ok(ended.stdout.bytes()),
        How::Exited(0) => Err(failed("the report is too large")),
        How::Exited(code) => {
            let said = ended.stderr.text();
            let last = said.trim().lines().last().unwrap_or_default();
            Err(failed(&format!("exited with status {code}: {last}")))
        }
        How::CannotExec(_, why) => Err(failed(&why)),
        other => Err(failed(&format!("{other:?}"))),
    }
}

fn in_path(name: &str) -> Option<PathBuf> {
    if name.contains('/') {
        return Some(PathBuf::from(name));
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut places = std::env::split_paths(&path).map(|folder| folder.join(name));
    places.find(|place| place.is_file())
}

/// Quotes an argument for a shell.
fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', "'\\''"))
}

/// Extracts another node's archive under `node`, regardless of the node name used in the archive.
fn unpack(packed: &[u8], node: &str) -> std::io::Result<Vec<(String, Vec<u8>)>> {
    let plain = bzip2::read::MultiBzDecoder::new(packed).take(MOST);
    let mut archive = tar::Archive::new(plain);
    let mut files = Vec::new();
    for entry in archive.entries()? {
        let mut entry = entry?;
        if !entry.header().entry_type().is_file() {
            continue;
        }
        let Some(name) = below(&entry.path()?) else {
            return Err(std::io::Error::other("it contains an unsafe path"));
        };
        let mut content = Vec::new();
        entry.read_to_end(&mut content)?;
        files.push((format!("{node}/{name}"), content));
    }
    Ok(files)
}

/// Strips the leading directories: `TOP/NODE/a/b` becomes `a/b`, and `TOP/b` becomes `b`.
fn below(path: &Path) -> Option<String> {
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
        let of = |path: &str| below(Path::new(path));
        assert_eq!(of("r/n2/cib.xml").as_deref(), Some("cib.xml"));
        assert_eq!(of("r/n2/logs/a.log").as_deref(), Some("logs/a.log"));
        assert_eq!(of("r/analysis.txt").as_deref(), Some("analysis.txt"));
        for elsewhere in ["r/n2/../../x", "/etc/passwd", "x", "r/../x"] {
            assert_eq!(of(elsewhere), None, "{elsewhere}");
        }
    }

    #[test]
    fn quotes_shell_arguments() {
        assert_eq!(quoted("-l a'b $(c)"), "'-l a'\\''b $(c)'");
    }
}
