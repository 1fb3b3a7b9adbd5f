//! The helper process, which renews, watches and announces the addresses in its directory (see `duties`). It
//! exits when nothing is left to do.
//!
//! Each round begins with a netlink dump, so that a node never claims an address that it has lost.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use rustix::fs::{CWD, Mode, mkfifoat};
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe;

use super::duties::{Duty, DutyRecord, HelperDir};
use super::param::{self, VipParams};
use super::plan::{self, Health};
use super::session::NetworkSession;
use super::{agent, announce, lease, list};
use crate::clock::Mono;
use crate::net::events::LinkEvents;
use crate::net::lease::RENEW_MS;
use crate::net::{LinkInfo, NetworkSnapshot, gate, link};
use crate::ocf::{self, Env};

/// A dump may miss an entry while addresses change, so only this many misses in a row end a duty.
const MAX_MISSES: u32 = 4;
/// A helper skips the announcements that were due this long before it read their duty.
const MAX_LATENESS_MS: u64 = 1_000;

/// Distinguishes a duty's file from its replacement: inode and modification time.
type FileVersion = (u64, i64, i64);

/// A duty for one address, and its progress.
struct Task {
    record: Rc<DutyRecord>,
    param: VipParams,
    pauses_ms: Box<dyn Iterator<Item = u64>>,
    /// `None` once the duty is complete.
    due: Option<Mono>,
    misses: u32,
}

impl Task {
    fn read(path: &Path, now: Mono) -> Option<Vec<Self>> {
        let record = Rc::<DutyRecord>::new(serde_json::from_slice(&fs::read(path).ok()?).ok()?);
        let all = match path.file_name()?.to_str()?.starts_with("list-") {
            true => list::parse_valid(&record.env).ok()?,
            false => vec![param::parse_params(&record.env, false).ok()?],
        };
        let needed = all
            .into_iter()
            .filter(|it| record.duty != Duty::Announce || it.announce.count > 0);
        Some(
            needed
                .map(|it| Self::new(Rc::clone(&record), it, now))
                .collect(),
        )
    }

    fn new(record: Rc<DutyRecord>, param: VipParams, now: Mono) -> Self {
        let mut pauses_ms = Box::new(announce::pauses_ms(param.announce));
        let mut at = Mono(record.since_ms);
        let due = match record.duty {
            Duty::Lease | Duty::Watch => Some(now),
            Duty::Announce => pauses_ms.find_map(|ms| {
                at = at.plus(ms);
                (now.since(at) < MAX_LATENESS_MS).then_some(at)
            }),
        };
        Self {
            record,
            param,
            pauses_ms,
            due,
            misses: 0,
        }
    }

    fn is_due(&self, duty: Duty, now: Mono) -> bool {
        self.record.duty == duty && self.due.is_some_and(|at| at <= now)
    }

    fn reschedule(&mut self, is_present: bool, due: Option<Mono>) {
        self.misses = if is_present { 0 } else { self.misses + 1 };
        self.due = due.filter(|_| self.misses < MAX_MISSES);
    }
}

struct Helper {
    dir: HelperDir,
    session: NetworkSession,
    tasks: BTreeMap<(FileVersion, OsString), Vec<Task>>,
    /// The interfaces in the previous round.
    links: Vec<LinkInfo>,
}

/// Runs the helper. Its standard input is the locked file `lock`.
pub(super) fn main(dir: HelperDir) -> io::Result<()> {
    ocf::detach_session();
    // Realtime priority keeps a busy host from losing its addresses. This is best effort.
    drop(crate::process::set_low_realtime_priority());
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let session = NetworkSession::open().map_err(io::Error::other)?;
        Helper {
            dir,
            session,
            tasks: BTreeMap::new(),
            links: Vec::new(),
        }
        .serve()
        .await
    })
}

impl Helper {
    async fn serve(mut self) -> io::Result<()> {
        let lock = File::from(io::stdin().as_fd().try_clone_to_owned()?);
        // An earlier helper may have created it.
        let _ = mkfifoat(CWD, self.dir.wake_path(), Mode::RUSR | Mode::WUSR);
        let mut wake = pipe::OpenOptions::new()
            .read_write(true)
            .open_receiver(self.dir.wake_path())?;
        let (events, mut buffer) = (LinkEvents::open()?, [0; 4096]);
        loop {
            if !self.dir.0.join("lock").exists() {
                return self.restore_directory();
            }
            let began = Mono::now();
            self.run_round().await?;
            let busy_ms = Mono::now().since(began);
            self.session.close_sockets();
            let Some(due) = self.next_due() else {
                // An agent writes its duty before it tests the lock, so one of the two notices.
                lock.unlock()?;
                self.read_duties();
                match self.next_due().is_some() && lock.try_lock().is_ok() {
                    true => continue,
                    false => return Ok(()),
                }
            };
            // Leave the processor to the daemon, and let the next round cover many addresses.
            tokio::time::sleep(Duration::from_millis((4 * busy_ms).clamp(5, RENEW_MS / 4))).await;
            let now = Mono::now();
            tokio::select! {
                () = tokio::time::sleep(due.min(now.plus(RENEW_MS)).wait_from(now)) => {}
                read = wake.read(&mut buffer) => drop(read?),
                changed = events.changed() => changed?,
            }
        }
    }

    /// Writes the duties again after something has emptied the directory, and hands them to a new
    /// helper, which has the new lock.
    fn restore_directory(&self) -> io::Result<()> {
        let mut records = self
            .tasks
            .iter()
            .filter_map(|((_, name), tasks)| {
                Some((name, &tasks.iter().find(|it| it.due.is_some())?.record))
            })
            .peekable();
        if records.peek().is_none() {
            return Ok(());
        }
        fs::create_dir_all(&self.dir.0)?;
        for (name, record) in records {
            fs::write(self.dir.0.join(name), serde_json::to_vec(&**record)?)?;
        }
        self.dir.ensure_running(&std::env::vars().collect())
    }

    fn next_due(&self) -> Option<Mono> {
        self.tasks
            .values()
            .flatten()
            .filter_map(|task| task.due)
            .min()
    }

    fn read_duties(&mut self) {
        let (mut known, now) = (std::mem::take(&mut self.tasks), Mono::now());
        let entries = fs::read_dir(&self.dir.0).into_iter().flatten().flatten();
        self.tasks.extend(entries.filter_map(|entry| {
            let name = entry.file_name();
            let extension = Path::new(&name).extension()?;
            let is_duty = (Duty::ALL.iter()).any(|it| extension == it.extension());
            let file = entry.metadata().ok().filter(|_| is_duty)?;
            let key = ((file.ino(), file.mtime(), file.mtime_nsec()), name);
            let task = known
                .remove(&key)
                .or_else(|| Task::read(&entry.path(), now))?;
            Some((key, task))
        }));
    }

    async fn run_round(&mut self) -> io::Result<()> {
        // A stop withdraws its duties and then waits for this lock, so a removed address is never
        // added back.
        let lock = link::lock()?;
        self.read_duties();
        let Ok(snapshot) = self.session.snapshot(None).await else {
            return Ok(());
        };
        let expired = self.renew(&snapshot).await;
        if expired.is_empty() {
            self.announce(&snapshot);
        }
        drop(lock);
        // Even an address with a lifetime stays for up to four seconds; another node takes over sooner.
        let remove = async |param: &VipParams| {
            drop(agent::remove(&self.session, param).await);
            // BIRD announces a routed address for as long as its marker exists.
            drop((self.session.netlink.remove_marker_routes(param.address.ip)).await);
        };
        join_all(expired.iter().map(remove)).await;
        Ok(())
    }

    /// Renews the addresses that are due. Returns those that a dead guard should have removed by now.
    async fn renew(&mut self, snapshot: &NetworkSnapshot) -> Vec<VipParams> {
        let (now, mut expired, mut dead_guards) = (Mono::now(), Vec::new(), BTreeMap::new());
        for task in self
            .tasks
            .values_mut()
            .flatten()
            .filter(|it| it.is_due(Duty::Lease, now) || it.is_due(Duty::Watch, now))
        {
            let env: &Env = &task.record.env;
            let guard = dead_guards.entry(env.get("SYSTOLE_DIR").cloned());
            // All renewals fall into the same round.
            let mut due = now.plus(RENEW_MS - now.0 % RENEW_MS);
            let address = plan::address_to_renew(&task.param.address, snapshot);
            match &address {
                None => {}
                Some(_) if *guard.or_insert_with(|| lease::is_guard_dead(env)) => {
                    match lease::short_lease_expiry(env) {
                        Some(expiry) if expiry <= now => expired.push(task.param.clone()),
                        expiry => due = expiry.map_or(due, |it| it.min(due)),
                    }
                }
                Some(_) if task.record.duty == Duty::Watch => {}
                // More attempts follow before the lifetime ends.
                Some(address) => drop(self.session.netlink.lease_address(address).await),
            }
            task.reschedule(address.is_some(), Some(due));
        }
        expired
    }

    /// Sends the announcements that are due. With `arp_refresh`, a change of a link causes one too.
    fn announce(&mut self, snapshot: &NetworkSnapshot) {
        let earlier = std::mem::replace(&mut self.links, snapshot.links.clone());
        let (now, has_changed) = (Mono::now(), !earlier.is_empty() && earlier != self.links);
        let mut failed_links = Vec::new();
        for task in self
            .tasks
            .values_mut()
            .flatten()
            .filter(|it| it.record.duty == Duty::Announce)
        {
            let (is_due, settings) = (task.is_due(Duty::Announce, now), task.param.announce);
            if !is_due && !(has_changed && settings.refresh_ms > 0) {
                continue;
            }
            let (ip, health) = (
                task.param.address.ip,
                plan::check(&task.param.address, snapshot),
            );
            if let Health::Running { link } = health
                && snapshot.link(link).is_ethernet() && !failed_links.contains(&link)
                // The gate does not see frames from a packet socket.
                && !(settings.may_be_gated && gate::is_closed(ip))
                && self.session.announce(snapshot.link(link), ip).is_err()
            {
                // Each attempt on a stalled link would delay the renewals.
                failed_links.push(link);
            }
            if is_due {
                let due = task.pauses_ms.next().map(|ms| now.plus(ms));
                task.reschedule(!matches!(health, Health::NotRunning { .. }), due);
            }
        }
    }
}
