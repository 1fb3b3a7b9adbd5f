//! Shares runs of `nft` among virtual servers. One run is active at a time, and the next one applies
//! all changes that have arrived in the meantime. Listings stay valid until the kernel reports a
//! transaction, so monitors normally start no process.

use std::collections::BTreeMap;
use std::sync::{MutexGuard, PoisonError};

use netlink_packet_netfilter::NetfilterProtoFamily;
use tokio::sync::{Mutex, oneshot};

use super::text::Family;
use crate::net::nf_tables::NfTables;
use crate::net::nft::{Nft, NftError};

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
        for (table, response) in requests {
            let listed = match cache.tables.get(&table) {
                Some(listed) => Ok(listed.clone()),
                None => self.list_uncached(&mut cache.netlink, &table).await,
            };
            cache
                .tables
                .extend(listed.as_ref().ok().map(|it| (table, it.clone())));
            drop(response.send(listed));
        }
    }

    /// One run per table, because `nft list ruleset` takes time quadratic in the number of tables.
    async fn list_uncached(
        &self,
        netlink: &mut NfTables,
        (family, name): &TableId,
    ) -> Result<Option<String>, NftError> {
        let protocol = match family {
            Family::V4 => NetfilterProtoFamily::IPv4,
            Family::V6 => NetfilterProtoFamily::IPv6,
        };
        if netlink.lacks_table(protocol, name) {
            return Ok(None);
        }
        // The options omit counters and set elements, which change without a transaction.
        let args = ["-s", "-t", "-n", "list", "table", family.keyword(), name];
        match self.program.query(&args).await {
            Err(error) if error.is_absent() => Ok(None),
            listed => listed.map(Some),
        }
    }
}
