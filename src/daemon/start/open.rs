//! Opens a node: locks its data directory, reads its settings and keys, and starts Raft.

use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;

use super::{Options, prepare_directories};
use crate::clock::wall_s;
use crate::guard::{self, Journal};
use crate::raft::{self, ChangeStream, MemberRole, Raft};
use crate::rpc::{self, NodeConfig, Paths, Peers, Profile};
use crate::{duplicate, identity_switch, known_members, presence, releases, runtime};

/// A node whose store is open.
pub(super) struct OpenNode {
    pub(super) paths: Paths,
    pub(super) config: Arc<NodeConfig>,
    pub(super) timing: Timing,
    /// This binary.
    pub(super) program: PathBuf,
    pub(super) keys: rpc::Keyring,
    pub(super) peers: Peers,
    pub(super) raft: Raft,
    pub(super) startup: presence::Startup,
    /// Last, so that it is released after everything else.
    _lock: Option<File>,
}

impl OpenNode {
    /// Returns the node, and the changes of its CIB from now on.
    pub(super) async fn open(options: &Options) -> anyhow::Result<(Self, ChangeStream)> {
        let paths = Paths::from_dir_or_env(options.dir.as_deref());
        // First, because a pair must serve even if this daemon cannot start.
        if let Err(why) = systole_host::pair_control::start_once(&paths.data).await {
            tracing::error!("{why}");
        }
        let locked = identity_switch::lock_for_daemon(&paths);
        let lock = locked.map_err(|(_, why)| anyhow::anyhow!(why))?;
        duplicate::check(&paths)?;
        let config = Arc::new(NodeConfig::load(&paths)?);
        let timing = resolve_timing(&config, options.profile.as_deref())?;
        let program = std::env::current_exe().context("failed to find the path of this binary")?;
        prepare_directories(&paths, &program)?;

        let keys = load_keyring(&paths, &config)?;
        let peers = Peers::new(keys.clone());
        let raft_config = raft::Config {
            timing: timing.raft,
            ..rpc::raft_config(&config, &paths)
        };
        let (transport, members) = (Arc::new(peers.clone()), known_members::read(&paths));
        let raft = Raft::start_or_repair(raft_config, transport, &members).await?;
        let has_journal = || runtime::guard_dir(&paths).is_some_and(|it| Journal::exists(&it));
        let startup = presence::Startup {
            boot: runtime::boot_id(),
            resumed: guard::is_alive(&paths.data) || has_journal(),
        };
        if let Err(why) =
            releases::check_first_start(&paths, (&raft, &peers), startup.resumed).await
        {
            raft.shutdown().await;
            anyhow::bail!(why);
        }
        tokio::spawn(known_members::run_loop(raft.clone(), paths.clone()));
        raft::resume_quorum_override(&raft, startup.resumed).await?;
        let changes = raft.subscribe();
        let node = Self {
            paths,
            config,
            timing,
            program,
            keys,
            peers,
            raft,
            startup,
            _lock: lock,
        };
        Ok((node, changes))
    }

    /// Returns this node's role in the replicated state; the configured one while it is no member.
    pub(super) fn role(&self) -> MemberRole {
        let state = self.raft.local();
        let member = state.members.get(&self.config.node);
        member.map_or(self.config.role, |it| it.role)
    }
}

/// Loads the keyring. An expired certificate is renewed first, if this node can sign it itself.
fn load_keyring(paths: &Paths, config: &NodeConfig) -> anyhow::Result<rpc::Keyring> {
    let until_s = rpc::certificate_expiry(&crate::cib::Cib::default(), wall_s());
    if let Err(e) = rpc::renew_if_expired(paths, config, wall_s(), until_s) {
        tracing::error!("{e}");
    }
    Ok(rpc::Keyring::load(paths, config.cluster, config.node)?)
}

/// All timing parameters of a node.
pub(super) struct Timing {
    pub(super) presence: presence::Timing,
    pub(super) raft: raft::Timing,
    pub(super) startup_grace_ms: u64,
    pub(super) leave: Duration,
}

fn resolve_timing(config: &NodeConfig, profile: Option<&str>) -> anyhow::Result<Timing> {
    let profile = match profile {
        None => config.profile,
        Some("fast") => Profile::Fast,
        Some("normal") => Profile::Normal,
        Some("wan") => Profile::Wan,
        Some(other) => {
            anyhow::bail!("`{other}` is not a timing profile: use fast, normal or wan")
        }
    };
    let (presence, raft) = match profile {
        Profile::Fast => (presence::Timing::FAST, raft::Timing::default()),
        Profile::Normal => (presence::Timing::NORMAL, raft::Timing::default()),
        Profile::Wan => (presence::Timing::WAN, raft::Timing::scaled(5)),
    };
    // rules/cluster §12.2: dc-deadtime, shutdown-escalation.
    Ok(Timing {
        presence,
        raft,
        startup_grace_ms: 20_000,
        leave: Duration::from_secs(20 * 60),
    })
}
