//! Publishes  node attributes through `attrd_updater`. Updates are retried
//! while the daemon is down.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use super::Env;
use crate::process::{self, ProcessExit, ProcessSpec};

const UPDATE_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay before retrying a failed update.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Interval for resending all attributes, since a restarted daemon may have lost them.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum retries of pending updates at shutdown.
const SHUTDOWN_RETRIES: u32 = 5;

/// Attribute values by name; `None` deletes the attribute.
pub(crate) type Attributes = BTreeMap<String, Option<String>>;

/// Publishes changes. Returns once the sender is dropped and all updates are sent.
pub(crate) async fn run(env: Env, mut desired: watch::Receiver<Attributes>, _busy: Arc<()>) {
    let mut published = Attributes::new();
    let mut retries = 0;
    let mut refresh = Instant::now() + REFRESH_INTERVAL;
    loop {
        if Instant::now() >= refresh {
            // Forget the published values so that they are sent again. Deletions need not be
            // resent.
            published.retain(|_, value| value.is_none());
            refresh = Instant::now() + REFRESH_INTERVAL;
        }
        let is_closed = desired.has_changed().is_err();
        let updates: Attributes = desired
            .borrow_and_update()
            .iter()
            .filter(|(name, value)| published.get(*name) != Some(*value))
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect();
        if updates.is_empty() {
            if is_closed {
                return;
            }
            let _ = tokio::time::timeout_at(refresh, desired.changed()).await;
        } else if send_updates(&env, &updates).await {
            published.extend(updates);
        } else {
            retries += u32::from(is_closed);
            if retries > SHUTDOWN_RETRIES {
                return;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

/// Sends all updates in one invocation of `attrd_updater`, because each process spawn delays the
/// health checks.
pub(crate) async fn send_updates(env: &Env, updates: &Attributes) -> bool {
    let Some(program) = find_attrd_updater(env) else {
        return false;
    };
    let mut spec = ProcessSpec::new(program)
        .arg("--lines")
        .timeout(UPDATE_TIMEOUT);
    spec.env = env
        .iter()
        .map(|(name, value)| (name.into(), value.into()))
        .collect();
    spec.stdin = Some(format_updates(updates).into_bytes());
    process::run(spec, std::future::pending()).await.how == ProcessExit::Exited(0)
}

fn format_updates(updates: &Attributes) -> String {
    // Send `lb-NAME`, which location rules read, before the detailed status in `#lb-NAME`.
    let (rest, first): (Vec<_>, Vec<_>) =
        updates.iter().partition(|(name, _)| name.starts_with('#'));
    let line = |(name, value): (&String, &Option<String>)| match value {
        // A value may contain multi-line server output.
        Some(value) => format!("{name}={}\n", value.replace('\n', " ")),
        None => format!("{name}\n"),
    };
    first.into_iter().chain(rest).map(line).collect()
}

fn find_attrd_updater(env: &Env) -> Option<PathBuf> {
    let path = env.get("PATH")?;
    std::env::split_paths(&path)
        .map(|dir| dir.join("attrd_updater"))
        .find(|program| program.exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_line_per_attribute_with_rule_attributes_first() {
        let value = |text: &str| Some(text.to_owned());
        let updates = [("#lb-a", value("{}")), ("lb-a", value("1")), ("lb-b", None)];
        let updates = updates.map(|(name, value)| (name.to_owned(), value));
        assert_eq!(
            format_updates(&Attributes::from(updates)),
            "lb-a=1\nlb-b\n#lb-a={}\n"
        );
        let updates = [("lb-a-servers".to_owned(), value("x=no\nanswer"))];
        assert_eq!(
            format_updates(&Attributes::from(updates)),
            "lb-a-servers=x=no answer\n"
        );
    }
}
