//! Shares runs of `nft` among virtual servers. One run is active at a time, and the next one applies
//! all changes that have arrived in the meantime. Listings stay valid until the kernel reports a
//! transaction, so monitors normally start no process.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{MutexGuard, PoisonError};

use netlink_packet_netfilter::NetfilterProtoFamily;
use tokio::sync::{Mutex, oneshot};

use super::text::Family;
use crate::net::nf_tables::NfTables;
use crate::net::nft::{Nft, NftError};

/// They omit counters and set elements, which change without a transaction.
const LIST_OPTIONS: [&str; 3] = ["-s", "-t", "-n"];

type TableId = (Family, String);
type Script = (String, oneshot::Sender<Result<(), NftError>>);
type ListRequest = (TableId, oneshot::Sender<Result<Option<String>, NftError>>);

/// Runs `nft` for concurrent callers.
#[derive(Debug)]
pub(super) struct NftBatcher {
    program: Nft,
    scripts: Queue<Script>,
    list_requests: Queue<ListRequest>,
    /// Locked while `nft` runs.
    cache: Mutex<ListingCache>,
}

#[derive(Debug)]
struct Queue<T>(std::sync::Mutex<Vec<T>>);

impl<T> Queue<T> {
    fn lock(&self) -> MutexGuard<'_, Vec<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug)]
struct ListingCache {
    netlink: NfTables,
    generation: Option<u32>,
    /// `None` for a table that does not exist.
    tables: BTreeMap<TableId, Option<String>>,
}

impl NftBatcher {
    pub(super) fn new(program: Nft, netlink: NfTables) -> Self {
        Self {
            program,
            scripts: Queue(Default::default()),
            list_requests: Queue(Default::default()),
            cache: Mutex::new(ListingCache {
                netlink,
                generation: None,
                tables: BTreeMap::new(),
            }),
        }
    }

    /// Applies a script atomically.
    pub(super) async fn apply(&self, script: String) -> Result<(), NftError> {
        let (sender, response) = oneshot::channel();
        self.scripts.lock().push((script, sender));
        self.await_response(response).await
    }

    /// Lists a table. Returns `None` if it does not exist.
    pub(super) async fn list(&self, table: TableId) -> Result<Option<String>, NftError> {
        let (sender, response) = oneshot::channel();
        self.list_requests.lock().push((table, sender));
        self.await_response(response).await
    }

    /// Serves all queued requests, unless another caller does so first.
    async fn await_response<T>(
        &self,
        mut response: oneshot::Receiver<Result<T, NftError>>,
    ) -> Result<T, NftError> {
        let response = tokio::select! {
            biased;
            response = &mut response => response,
            mut cache = self.cache.lock() => {
                tokio::task::yield_now().await;
                self.apply_queued().await;
                self.list_queued(&mut cache).await;
                drop(cache);
                response.await
            }
        };
        response.unwrap_or_else(|_| Err(NftError::Refused("the run of nft was cancelled".into())))
    }

    async fn apply_queued(&self) {
        let mut batches = vec![std::mem::take(&mut *self.scripts.lock())];
        while let Some(mut batch) = batches.pop().filter(|it| !it.is_empty()) {
            let text: String = batch.iter().map(|(script, _)| script.as_str()).collect();
            match self.program.apply(text).await {
                Ok(()) => batch.into_iter().for_each(|(_, it)| drop(it.send(Ok(())))),
                // One rejected table must not fail the others.
                Err(_) if batch.len() > 1 => {
                    batches.extend([batch.split_off(batch.len() / 2), batch])
                }
                Err(error) => drop(batch.remove(0).1.send(Err(error))),
            }
        }
    }

    async fn list_queued(&self, cache: &mut ListingCache) {
        let requests = std::mem::take(&mut *self.list_requests.lock());
        let generation = cache.netlink.generation().ok();
        if std::mem::replace(&mut cache.generation, generation) != generation
            || generation.is_none()
        {
            cache.tables.clear();
        }
        let mut missing = BTreeSet::from_iter(requests.iter().map(|it| &it.0));
        missing.retain(|table| !cache.tables.contains_key(table));
        for table in missing.extract_if(.., |it| lacks_table(&mut cache.netlink, it)) {
            cache.tables.insert(table.clone(), None);
        }
        if missing.len() > 1 {
            cache.tables.extend(self.list_together(&missing).await);
        }
        for (table, response) in requests {
            let listed = match cache.tables.get(&table) {
                Some(listed) => Ok(listed.clone()),
                None => self.list_alone(&table).await,
            };
            cache
                .tables
                .extend(listed.as_ref().ok().map(|it| (table, it.clone())));
            drop(response.send(listed));
        }
    }

    /// Returns the tables that one run could list; [`Self::list_alone`] tells why another failed.
    /// `nft list ruleset` would take time quadratic in the number of tables.
    async fn list_together(&self, tables: &BTreeSet<&TableId>) -> Vec<(TableId, Option<String>)> {
        let title = |(family, name): &TableId| format!("table {} {name}", family.keyword());
        let lines = tables.iter().map(|it| format!("list {}\n", title(it)));
        let output = self.program.query_each(&LIST_OPTIONS, lines.collect());
        let output = output.await.unwrap_or_default();
        let listings = (output.split_inclusive("\n}\n")).filter(|it| it.ends_with("\n}\n"));
        let by_title: BTreeMap<&str, &str> = listings
            .filter_map(|it| Some((it.split_once(" {")?.0, it)))
            .collect();
        let listed = |it: &&TableId| {
            let listing = *by_title.get(title(it).as_str())?;
            Some(((*it).clone(), Some(listing.to_owned())))
        };
        tables.iter().filter_map(listed).collect()
    }

    async fn list_alone(&self, (family, name): &TableId) -> Result<Option<String>, NftError> {
        let args = [
            &LIST_OPTIONS[..],
            &["list", "table", family.keyword(), name],
        ]
        .concat();
        match self.program.query(&args).await {
            Err(error) if error.is_absent() => Ok(None),
            listed => listed.map(Some),
        }
    }
}

fn lacks_table(netlink: &mut NfTables, (family, name): &TableId) -> bool {
    let protocol = match family {
        Family::V4 => NetfilterProtoFamily::IPv4,
        Family::V6 => NetfilterProtoFamily::IPv6,
    };
    netlink.lacks_table(protocol, name)
}
