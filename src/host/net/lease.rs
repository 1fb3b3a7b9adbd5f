//! Leased addresses. Each is added with a lifetime of two seconds and renewed well before it
//! expires. If renewals stop, the kernel removes the address without help from any process.

use super::link::{LinkError, RouteNetlink, fill_address_message, link_error};
use super::types::NewAddress;

/// Lifetime of an address without renewal, in seconds.
pub const LIFETIME_S: u32 = 2;
/// Upper bound on the time until the kernel removes an unrenewed address. The kernel checks for
/// expiry once a second, or less often under load.
pub const MAX_EXPIRY_MS: u64 = 1000 * LIFETIME_S as u64 + 2000;
/// Renewal interval, short enough that two renewals in a row may fail.
pub const RENEW_MS: u64 = 500;

impl RouteNetlink {
    /// Adds an address with lifetime [`LIFETIME_S`], or renews it.
    ///
    /// # Errors
    /// Returns the kernel's error.
    pub async fn lease_address(&self, new: &NewAddress) -> Result<(), LinkError> {
        let new = NewAddress {
            valid_s: Some(LIFETIME_S),
            ..new.clone()
        };
        self.set_address(&new).await
    }

    /// Adds an address, or replaces its lifetimes.
    pub(crate) async fn set_address(&self, new: &NewAddress) -> Result<(), LinkError> {
        let addresses = self.handle.address();
        let mut add = addresses.add(new.link, new.ip, new.prefix).replace();
        fill_address_message(add.message_mut(), new);
        let result = add.execute().await;
        result.map_err(|e| link_error(format!("set address {}/{}", new.ip, new.prefix), &e))
    }
}
