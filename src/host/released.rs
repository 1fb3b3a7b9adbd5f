//! Old names of methods that were exported by a release and later renamed. Each forwards to the
//! method with the current name. New code uses the current names.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use crate::balance;
use crate::balance::config::CheckKind;
use crate::balance::dataplane::{DataPlane, DataPlaneError, SyncDaemon, SyncRoles};
use crate::balance::table::Table;
use crate::blocks::BlockSyntaxError;
use crate::clock::Mono;
use crate::counts::{Histogram, HistogramData, LabeledMetric};
use crate::net::garp::{Mac, PacketSocket, PacketSocketError};
use crate::net::link::{LinkError, RouteNetlink};
use crate::net::nft::{Nft, NftError};
use crate::net::{NetworkSnapshot, NewAddress};
use crate::process::Usage;
use crate::vrrp;
use crate::vrrp::machine::SyncGroupState;
use crate::vrrp::packet::{AuthHeader, Datagram, Ipv4HeaderFields};
use crate::vrrp::validate::{AcceptedAdvert, AdvertValidator, ExpectedAdvert, RejectedAdvert};

impl CheckKind {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `keyword`")]
    pub fn word(&self) -> &'static str {
        self.keyword()
    }
}

impl DataPlane {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `install`")]
    pub async fn put(&self, table: &Table) -> Result<bool, DataPlaneError> {
        self.install(table).await
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_installed`")]
    pub async fn holds(&self, table: &Table) -> Result<bool, DataPlaneError> {
        self.is_installed(table).await
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `supports_sync`")]
    pub fn shares(&self) -> bool {
        self.supports_sync()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `configure_sync`")]
    pub async fn share(&self, sync: &SyncDaemon, roles: SyncRoles) -> Result<(), DataPlaneError> {
        self.configure_sync(sync, roles).await
    }
}

impl balance::machine::Machine {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `next_wake`")]
    pub fn wake(&self) -> Option<Mono> {
        self.next_wake()
    }
}

impl BlockSyntaxError {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `with_hint`")]
    #[must_use]
    pub fn cure(self, hint: impl Into<String>) -> Self {
        self.with_hint(hint)
    }
}

impl Histogram {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `observe_duration`")]
    pub fn took(&self, time: Duration) {
        self.observe_duration(time)
    }
}

impl<const N: usize> LabeledMetric<N, HistogramData> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `observe_duration`")]
    pub fn took(&self, values: [&str; N], time: Duration) {
        self.observe_duration(values, time)
    }
}

impl PacketSocket {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `send_probe`")]
    pub fn ask(&mut self, ip: Ipv4Addr) -> Result<(), PacketSocketError> {
        self.send_probe(ip)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `receive_claim`")]
    pub fn claim(&mut self, ip: Ipv4Addr) -> Option<Mac> {
        self.receive_claim(ip)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `receive_probe`")]
    pub fn asker(&mut self, ip: Ipv4Addr) -> Option<Mac> {
        self.receive_probe(ip)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `send_reply`")]
    pub fn answer(&mut self, ip: Ipv4Addr, requester: Mac) -> Result<(), PacketSocketError> {
        self.send_reply(ip, requester)
    }
}

impl RouteNetlink {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `lease_address`")]
    pub async fn hold(&self, new: &NewAddress) -> Result<(), LinkError> {
        self.lease_address(new).await
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `snapshot`")]
    pub async fn seen(&self, routes_for: Option<IpAddr>) -> Result<NetworkSnapshot, LinkError> {
        self.snapshot(routes_for).await
    }
}

impl Nft {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `query`")]
    pub async fn ask(&self, args: &[&str]) -> Result<String, NftError> {
        self.query(args).await
    }
}

impl Usage {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `current_process`")]
    pub fn own() -> Option<Self> {
        Self::current_process()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `for_pid`")]
    pub fn of(pid: &str) -> Option<Self> {
        Self::for_pid(pid)
    }
}

impl vrrp::machine::State {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `as_str`")]
    pub fn word(&self) -> &'static str {
        self.as_str()
    }
}

impl vrrp::machine::Machine {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `sync_group_state`")]
    pub fn others(&self) -> SyncGroupState {
        self.sync_group_state()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `defers_until_us`")]
    pub fn obeys_until_us(&self) -> u64 {
        self.defers_until_us()
    }
}

impl AuthHeader<'_> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `verify`")]
    pub fn is_by(&self, password: &str) -> bool {
        self.verify(password)
    }
}

impl Ipv4HeaderFields<'_> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `encapsulate`")]
    pub fn around(&self, message: &[u8]) -> Vec<u8> {
        self.encapsulate(message)
    }
}

impl AdvertValidator {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `reset`")]
    pub fn forget(&mut self) {
        self.reset()
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `check_advert`")]
    pub fn hear(
        &mut self,
        datagram: &Datagram<'_>,
        expected: &ExpectedAdvert,
    ) -> Result<Option<AcceptedAdvert>, RejectedAdvert> {
        self.check_advert(datagram, expected)
    }
}
