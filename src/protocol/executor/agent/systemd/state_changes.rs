//! Waits for units to end, on one connection that all of them share.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio_stream::StreamExt as _;
use zbus::{MatchRule, MessageStream};

use super::bus::{self, ManagerProxy};
use super::{AgentEnvironment, ignore_already_subscribed, is_inactive};

const RECONNECT_DELAY: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A subscription to the state changes of units.
#[derive(Clone)]
pub struct UnitChanges {
    agent_env: Arc<AgentEnvironment>,
    manager: Arc<Mutex<Option<ManagerProxy<'static>>>>,
}

impl UnitChanges {
    /// Creates a subscription that is not connected yet.
    pub fn new(agent_env: Arc<AgentEnvironment>) -> Self {
        Self {
            agent_env,
            manager: Arc::default(),
        }
    }

    /// Waits until a unit is inactive and has no job, so `systemctl restart` does not count. Never
    /// returns if systemd refuses the subscription.
    pub async fn ended(&self, unit: &str) {
        while let Err(error) = self.watch(unit).await {
            if !bus::is_transient(&error) {
                std::future::pending::<()>().await;
            }
            tokio::time::sleep(RECONNECT_DELAY).await;
        }
    }

    async fn subscribe(&self) -> zbus::Result<ManagerProxy<'static>> {
        let mut shared = self.manager.lock().await;
        let manager = match shared.clone() {
            Some(manager) => manager,
            None => ManagerProxy::connect(&self.agent_env).await?,
        };
        let result = manager.subscribe().await.or_else(ignore_already_subscribed);
        *shared = result.is_ok().then(|| manager.clone());
        result.map(|()| manager)
    }

    async fn watch(&self, name: &str) -> zbus::Result<()> {
        let closed = || zbus::Error::Failure("the connection was closed".into());
        let subscribed = tokio::time::timeout(REQUEST_TIMEOUT, self.subscribe()).await;
        let unit = subscribed.map_err(|_| closed())??.unit(name).await?;
        let rule = MatchRule::builder()
            .msg_type(zbus::message::Type::Signal)
            .member("PropertiesChanged")?
            .path(unit.inner().path().to_owned())?;
        let connection = unit.inner().connection();
        let mut signals = MessageStream::for_match_rule(rule.build(), connection, None).await?;
        loop {
            // Signals are read during the query, because a full queue blocks the connection.
            let signal = tokio::select! {
                signal = signals.next() => signal,
                has_ended = is_inactive(&unit) => match has_ended? {
                    true => return Ok(()),
                    false => signals.next().await,
                },
            };
            signal.ok_or_else(closed)??;
        }
    }
}
