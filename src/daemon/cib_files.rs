//! Pacemaker's CIB directory, for clients that use its files: `cib.xml`, and a checkpoint
//! `cib-N.raw` for each change that can be rolled back to.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, symlink};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::{Duration, UNIX_EPOCH};

use systole_admin::{access, failure::Failure};
use tokio::sync::mpsc::UnboundedReceiver;

use crate::cib::{Command, Op, Target};
use crate::raft::{Raft, State};
use crate::rpc::Paths;
use crate::terms::CrmExit;
use crate::xml::{self, Element, Limits};
use crate::{files, runtime, start_state};

/// It links to the directory `cib` of the node.
const PACEMAKER_DIR: &str = "/var/lib/pacemaker/cib";
const CURRENT: &str = "cib.xml";
/// `pcs config restore` deletes this file, so that Pacemaker accepts another `cib.xml`.
const DIGEST: &str = "cib.xml.sig";
/// A `cib.xml` that a client has written, until it is loaded.
const RESTORED: &str = "restored.xml";
/// Limits the writes during a series of changes.
const PAUSE: Duration = Duration::from_millis(200);
/// The package with Pacemaker's tools may be installed later.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Why this daemon has not loaded a restored `cib.xml`.
pub(super) static REFUSED_RESTORE: OnceLock<String> = OnceLock::new();

fn directory(paths: &Paths) -> PathBuf {
    paths.data.join("cib")
}

/// Keeps the files current, if Systole has replaced Pacemaker's tools.
pub(super) async fn run_loop(raft: Raft, paths: Paths) {
    let mut states = raft.watch();
    let last_change = |state: &State| {
        state
            .history
            .entries()
            .last()
            .map(|it| (it.index, it.number))
    };
    loop {
        let (state, paths) = (raft.local(), paths.clone());
        let exported = last_change(&state);
        let export =
            move || runtime::replaces_pacemaker(&paths).then(|| export(&state, &directory(&paths)));
        // A failing disk is reported elsewhere.
        if !matches!(tokio::task::spawn_blocking(export).await, Ok(Some(Ok(())))) {
            tokio::time::sleep(RETRY_DELAY).await;
            continue;
        }
        tokio::time::sleep(PAUSE).await;
        if states
            .wait_for(|it| last_change(it) != exported)
            .await
            .is_err()
        {
            return;
        }
    }
}

fn export(state: &State, dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let link = Path::new(PACEMAKER_DIR);
    if !link.is_symlink() {
        link.parent().map_or(Ok(()), fs::create_dir_all)?;
        // This fails if Pacemaker's own directory is there. The package moves it aside.
        symlink(dir, link)?;
    }
    let document = |configuration| {
        state
            .cib
            .root()
            .without_children()
            .with_children([configuration, Element::new("status")])
    };
    let current = document(
        state
            .cib
            .configuration()
            .cloned()
            .ok_or(io::ErrorKind::NotFound)?,
    );
    // The digest first: a `cib.xml` without one is a client's.
    files::replace(&dir.join(DIGEST), xml::digest::v2(&current).as_bytes())?;
    files::replace(&dir.join(CURRENT), xml::write::pretty(&current).as_bytes())?;
    let mut kept = Vec::new();
    for change in state.history.entries() {
        let Some(text) = &change.configuration else {
            continue;
        };
        let path = dir.join(format!("cib-{}.raw", change.number));
        // pcs sorts checkpoints by their time.
        let time = UNIX_EPOCH
            + Duration::from_secs(change.time_s.unsigned_abs())
            + Duration::from_micros(change.number % 1_000_000);
        if fs::metadata(&path).and_then(|it| it.modified()).ok() != Some(time) {
            let configuration = xml::parse(&**text, &Limits::STORED).map_err(io::Error::other)?;
            files::replace(
                &path,
                xml::write::pretty(&document(configuration)).as_bytes(),
            )?;
            File::open(&path)?.set_modified(time)?;
        }
        kept.push(path);
    }
    let all = fs::read_dir(dir)?.flatten().map(|it| it.path());
    all.filter(|it| it.extension() == Some("raw".as_ref()) && !kept.contains(it))
        .try_for_each(fs::remove_file)
}

/// Loads a `cib.xml` that was restored while the node was stopped, and holds the executor's output
/// back until then.
pub(super) fn load_restored<T: Send + 'static>(
    raft: &Raft,
    paths: &Paths,
    output: UnboundedReceiver<T>,
) -> UnboundedReceiver<T> {
    let dir = directory(paths);
    let file = dir.join(RESTORED);
    if !dir.join(DIGEST).exists() {
        // Usually there is none.
        let _ = fs::rename(dir.join(CURRENT), &file);
    }
    if !file.exists() {
        return output;
    }
    let (raft, socket, own) = (raft.clone(), paths.socket.clone(), raft.local());
    start_state::hold_until(output, move || {
        let state = tokio::runtime::Handle::current().block_on(raft.barrier());
        let Ok(state) = state else { return false };
        match load(&own, &state, &file, &socket) {
            Err(it)
                if [CrmExit::QUORUM, CrmExit::TIMEOUT, CrmExit::DISCONNECTED]
                    .contains(&it.exit) =>
            {
                return false;
            }
            Err(it) => {
                let text = format!(
                    "the restored cib.xml is not loaded, but kept as {PACEMAKER_DIR}/restored.old: {}",
                    it.message
                );
                tracing::error!("{}", REFUSED_RESTORE.get_or_init(|| text));
            }
            Ok(()) => tracing::info!("the restored cib.xml is loaded, or has no changes"),
        }
        fs::rename(&file, file.with_extension("old")).is_ok() || !file.exists()
    })
}

fn load(own: &State, state: &State, file: &Path, socket: &Path) -> Result<(), Failure> {
    let root = xml::parse(fs::read(file)?, &Limits::CIB)
        .map_err(|e| Failure::new(CrmExit::DATA, e.to_string()))?;
    // If only the digest was deleted, the file is this node's own, and may be out of date.
    if [own, state]
        .iter()
        .any(|it| it.cib.configuration() == root.child("configuration"))
    {
        return Ok(());
    }
    let mut access = access::connect_to_socket(socket.to_owned());
    // The record of a node that stopped after the end of quorum is out of date.
    let facts = systole_admin::ops::facts::facts_of(&state.cib);
    let me = access
        .whole()?
        .1
        .and_then(|it| state.members.get(&it.me))
        .map(|it| &it.name);
    if let Some(node) = facts
        .nodes
        .iter()
        .find(|it| it.online && !it.shutdown && !it.running.is_empty() && Some(&it.name) != me)
    {
        return Err(Failure::new(
            CrmExit::UNSAFE,
            format!(
                "resources run on {}; use `pcs cluster cib-push --config`",
                node.name
            ),
        ));
    }
    access.comment_on("restored cib.xml");
    access
        .write(Command::new(
            Op::Replace,
            Target::Section("configuration".into()),
            Some(root),
        ))
        .map(drop)
}
