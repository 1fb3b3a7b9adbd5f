//! Waits for units to end, on one connection that all of them share.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio_stream::StreamExt as _;
use zbus::OwnedObjectPath;
use zbus::{MatchRule, MessageStream};

use super::bus::{self, ManagerProxy};
use super::{AgentEnvironment, ignore_already_subscribed};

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

    /// Waits until a unit has ended by itself. A clean stop that someone has requested, as a package's
    /// scripts do, does not count. Never returns if systemd refuses the subscription.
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
            .member("PropertiesChanged")
            .path(unit.inner().path().to_owned());
        let connection = unit.inner().connection();
        let changes = MessageStream::for_match_rule(rule.build()?, connection, None).await?;
        let rule = MatchRule::builder()
            .msg_type(zbus::message::Type::Signal)
            .member("JobNew");
        let jobs = MessageStream::for_match_rule(rule.build()?, connection, None).await?;
        let mut signals = changes.merge(jobs);
        let mut is_requested = false;
        loop {
            // Signals are read during the query, because a full queue blocks the connection.
            let mut query = std::pin::pin!(async {
                zbus::Result::Ok((unit.has_job().await?, unit.active_state().await?))
            });
            let mut is_outdated = false;
            let (has_job, state) = loop {
                tokio::select! {
                    biased;
                    signal = signals.next() => {
                        let signal = Signal::of(&signal.ok_or_else(closed)??, name);
                        is_requested |= signal == Signal::NewJob;
                        is_outdated |= signal != Signal::Unrelated;
                    }
                    result = &mut query => break result?,
                }
            };
            match state.as_str() {
                _ if is_outdated => continue,
                _ if has_job => is_requested = true,
                "active" => is_requested = false,
                "inactive" if is_requested => {}
                "inactive" | "failed" | "maintenance" => return Ok(()),
                _ => {}
            }
            loop {
                let signal = Signal::of(&signals.next().await.ok_or_else(closed)??, name);
                is_requested |= signal == Signal::NewJob;
                if signal != Signal::Unrelated {
                    break;
                }
            }
        }
    }
}

/// What a signal says about the watched unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Signal {
    Change,
    NewJob,
    Unrelated,
}

impl Signal {
    fn of(message: &zbus::Message, unit: &str) -> Self {
        match message
            .body()
            .deserialize::<(u32, OwnedObjectPath, String)>()
        {
            Ok((_, _, name)) if name == unit => Self::NewJob,
            Ok(_) => Self::Unrelated,
            Err(_) => Self::Change,
        }
    }
}
