//! The actions of a resource that shows an instance or a virtual server of the pair process.
//!
//! It counts as running unless it was stopped, whatever the process does: a recovery could only
//! interrupt the service. Faults are in the node attributes.

use std::fs;
use std::path::Path;
use std::time::Duration;

use super::{
    DIGEST_PARAMETER, FILE_PARAMETER, PID_FILE, Request, STORED_SUSPENDED, SUSPENDED, SavedOptions,
    digest, run_dir, send,
};
use crate::ocf::attributes::{Attributes, send_updates};
use crate::ocf::{self, Env, OcfError};
use crate::terms::OcfExit;

const TIMEOUT: Duration = Duration::from_secs(8);

/// Runs an action. Returns `None` if it is left to the agent.
pub(crate) async fn observe(action: &str, env: &Env) -> Option<Result<(), OcfError>> {
    env.get(&format!("OCF_RESKEY_{FILE_PARAMETER}"))
        .filter(|it| !it.is_empty())?;
    let id = env.get("OCF_RESOURCE_INSTANCE")?.split(':').next()?;
    let (dir, data) = (
        run_dir(PID_FILE),
        Path::new(env.get("SYSTOLE_DIR").map_or("/var/lib/systole", |it| it)),
    );
    let (marker, stored) = (
        dir.join(SUSPENDED).join(id),
        data.join(STORED_SUSPENDED).join(id),
    );
    let params = env.iter().filter_map(|(name, value)| {
        Some((name.strip_prefix("OCF_RESKEY_")?.to_owned(), value.clone()))
    });
    let mut params: Env = params
        .filter(|it| it.0 != FILE_PARAMETER && !it.0.to_lowercase().starts_with("crm_"))
        .collect();
    let base = params.remove(DIGEST_PARAMETER).unwrap_or_default();
    let is_changed = digest(&params) != base;
    let adjust = Request::Adjust(id.to_owned(), base, params);
    let request = match action {
        "validate-all" => return None,
        "start" | "migrate_from" => {
            send(&dir, &adjust, TIMEOUT).await;
            let _ = (fs::remove_file(marker), fs::remove_file(stored));
            Request::Suspensions { is_shutdown: false }
        }
        "stop" | "migrate_to" => {
            let is_shutdown = ocf::is_node_shutting_down(env).await;
            if !is_shutdown {
                let _ = touch(&stored);
            }
            if let Err(error) = touch(&marker) {
                return Some(Err(OcfError::error(format!(
                    "failed to create {}: {error}",
                    marker.display()
                ))));
            }
            let response = send(&dir, &Request::Suspensions { is_shutdown }, TIMEOUT).await;
            return Some(response.transpose().map(drop).map_err(OcfError::error));
        }
        "reload" | "reload-agent" => adjust,
        _ if marker.exists() => return Some(Err(OcfError::new(OcfExit::NOT_RUNNING, ""))),
        // A restarted process knows only the file.
        _ if is_changed => adjust,
        _ if !env.contains_key("OCF_RESKEY_vrid") => return Some(Ok(())),
        _ => Request::Status,
    };
    let overwritten = dir.join(format!("{id}.unresponsive"));
    match send(&dir, &request, TIMEOUT).await {
        // A new daemon needs the attributes before it evaluates rules.
        Some(Ok(attributes))
            if fs::remove_file(&overwritten).is_ok()
                || action == "monitor" && ocf::is_probe(env) =>
        {
            send_updates(env, &attributes).await;
        }
        Some(Ok(_)) => {}
        _ if !env.contains_key("OCF_RESKEY_vrid") => {}
        // `systole pair` is about to start the process.
        _ if dir.exists() && !SavedOptions::path(data).exists() => {}
        // The process may be replacing its binary.
        None if restarts_soon(&dir).await => {}
        failure => {
            let why = failure
                .and_then(Result::err)
                .unwrap_or("the pair process is not running; `systole pair` starts it".into());
            let since = touch(&overwritten)
                .and_then(|it| it.metadata())
                .map_or(0, |it| std::os::unix::fs::MetadataExt::mtime(&it));
            let status = serde_json::json!({"state": "fault", "text": format!("fault: {why}"), "since_s": since});
            let attributes = [
                (format!("vrrp-{id}"), "fault".into()),
                (format!("#vrrp-{id}"), status.to_string()),
            ];
            send_updates(
                env,
                &Attributes::from(attributes.map(|(name, value)| (name, Some(value)))),
            )
            .await;
        }
    }
    Some(Ok(()))
}

async fn restarts_soon(dir: &Path) -> bool {
    tokio::time::sleep(Duration::from_secs(1)).await;
    super::is_running(dir)
}

fn touch(file: &Path) -> std::io::Result<fs::File> {
    file.parent().map(fs::create_dir_all).transpose()?;
    fs::File::options().create(true).append(true).open(file)
}
