//! The lab network: a bridge in the lab's namespace acts as the switch, with a veth pair as the
//! cable to each host.

use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use futures_util::TryStreamExt;
use netlink_packet_route::link::LinkMessage;
use rtnetlink::{Handle, LinkBridge, LinkUnspec, LinkVeth};

/// A netlink connection in the namespace of the calling thread.
pub(super) struct LinkManager {
    handle: Handle,
}

impl LinkManager {
    /// Must be called inside a tokio runtime.
    pub(super) fn connect() -> io::Result<Self> {
        let (connection, handle, _) = rtnetlink::new_connection()?;
        tokio::spawn(connection);
        Ok(Self { handle })
    }

    pub(super) async fn create_bridge(&self, name: &str) -> io::Result<()> {
        let bridge = LinkBridge::new(name).forward_delay(0).up().build();
        with_link_context(
            "create bridge",
            name,
            self.handle.link().add(bridge).execute().await,
        )
    }

    /// Creates a veth pair from `port` on the bridge to the interface `inner` in the network
    /// namespace of process `pid`.
    pub(super) async fn create_veth(
        &self,
        bridge: &str,
        port: &str,
        inner: &str,
        mac: [u8; 6],
        pid: i32,
    ) -> io::Result<()> {
        // Remove a link left by the host's previous boot. The kernel destroys a dead host's
        // namespace asynchronously, so the link may disappear between the lookup and the removal.
        if let Ok(old) = self.link_index(port).await {
            let removed = self.handle.link().del(old).execute().await;
            if self.link_index(port).await.is_ok() {
                with_link_context("remove link", port, removed)?;
            }
        }
        let far = format!("{port}.far");
        let pair = LinkVeth::new(port, &far).build();
        with_link_context(
            "create link",
            port,
            self.handle.link().add(pair).execute().await,
        )?;
        let far_end = LinkUnspec::new_with_index(self.link_index(&far).await?)
            .address(mac.to_vec())
            .name(inner.to_owned())
            .setns_by_pid(pid.cast_unsigned())
            .build();
        with_link_context(
            "move link",
            port,
            self.handle.link().set(far_end).execute().await,
        )?;
        self.attach_and_bring_up(bridge, port).await
    }

    /// Attaches a link to a bridge, detaching it from its current one, and brings it up.
    pub(super) async fn attach_and_bring_up(&self, bridge: &str, port: &str) -> io::Result<()> {
        self.attach(bridge, port).await?;
        self.set_port_up(port, true).await
    }

    /// Attaches a link to a bridge without bringing it up. A powered-off host's network stack
    /// lingers for a while, and would respond if its link came up.
    pub(super) async fn attach(&self, bridge: &str, port: &str) -> io::Result<()> {
        let bridge = self.link_index(bridge).await?;
        let near = LinkUnspec::new_with_index(self.link_index(port).await?).controller(bridge);
        with_link_context(
            "attach link",
            port,
            self.handle.link().set(near.build()).execute().await,
        )
    }

    /// Deletes a link.
    pub(super) async fn remove(&self, link: &str) -> io::Result<()> {
        let index = self.link_index(link).await?;
        with_link_context(
            "remove",
            link,
            self.handle.link().del(index).execute().await,
        )
    }

    /// Sets a bridge port up or down.
    pub(super) async fn set_port_up(&self, port: &str, up: bool) -> io::Result<()> {
        let link = LinkUnspec::new_with_index(self.link_index(port).await?);
        let link = if up { link.up() } else { link.down() };
        with_link_context(
            "change the state of link",
            port,
            self.handle.link().set(link.build()).execute().await,
        )
    }

    /// Waits for the link to appear, brings it up and adds an address.
    pub(super) async fn add_address(&self, link: &str, ip: Ipv4Addr, prefix: u8) -> io::Result<()> {
        let mut index = self.link_index(link).await;
        for _ in 0..200 {
            if index.is_ok() {
                break;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
            index = self.link_index(link).await;
        }
        let index = index?;
        let up = LinkUnspec::new_with_index(index).up().build();
        with_link_context("bring up", link, self.handle.link().set(up).execute().await)?;
        if ip.is_loopback() {
            return Ok(());
        }
        let add = self.handle.address().add(index, ip.into(), prefix);
        with_link_context("add an address to", link, add.execute().await)
    }

    async fn link_index(&self, name: &str) -> io::Result<u32> {
        let mut links = self
            .handle
            .link()
            .get()
            .match_name(name.to_owned())
            .execute();
        let link: Option<LinkMessage> = links.try_next().await.map_err(|e| match e {
            // The kernel removes a dead host's link asynchronously.
            rtnetlink::Error::NetlinkError(no) if no.raw_code() == -nix::libc::ENODEV => {
                io::Error::new(
                    io::ErrorKind::NotFound,
                    format!("link {name} does not exist"),
                )
            }
            e => io::Error::other(format!("failed to look up link {name}: {e}")),
        })?;
        link.map(|l| l.header.index).ok_or_else(|| {
            io::Error::new(
                io::ErrorKind::NotFound,
                format!("link {name} does not exist"),
            )
        })
    }
}

fn with_link_context(what: &str, name: &str, done: Result<(), rtnetlink::Error>) -> io::Result<()> {
    done.map_err(|e| io::Error::other(format!("failed to {what} {name}: {e}")))
}
