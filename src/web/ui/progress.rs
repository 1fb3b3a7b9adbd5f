//! Commits that outlast their request. Their user sees on each page that one is still running, or why it has failed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, mpsc};
use std::time::Duration;

use maud::{Html, html};

use super::components::{crm_message, shell_command};
use super::snapshot::PageContext;
use crate::clock::Mono;
use crate::terms::CrmExit;
use crate::xml::digest;
use systole_admin::change::{
    ChangeRequest, CommitOptions, CommitRejection, commit, outdated_error,
};
use systole_admin::failure::Failure;

/// How long a request waits for its commit.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// An equal request within this time after a success is a repetition.
const REPETITION_MS: u64 = 2_000;
/// How long a late result is shown, unless its user commits something else.
const RESULT_LIFETIME_MS: u64 = 600_000;

struct LateCommit {
    id: uuid::Uuid,
    user: String,
    command: String,
    result: Option<(Mono, Result<(), Failure>)>,
}

fn late_commits() -> MutexGuard<'static, Vec<LateCommit>> {
    static ALL: Mutex<Vec<LateCommit>> = Mutex::new(Vec::new());
    let mut all = ALL.lock().unwrap_or_else(PoisonError::into_inner);
    all.retain(|it| {
        it.result
            .as_ref()
            .is_none_or(|(at, _)| Mono::now().since(*at) < RESULT_LIFETIME_MS)
    });
    all
}

/// The result of a commit, and when it was known.
type SharedResult = Arc<OnceLock<(Mono, Result<(), CommitRejection>)>>;

/// Commits a change once, although a double click sends it twice.
pub(super) fn commit_change(
    context: &PageContext,
    change: ChangeRequest,
    options: CommitOptions,
) -> Result<(), CommitRejection> {
    static RECENT: Mutex<BTreeMap<String, SharedResult>> = Mutex::new(BTreeMap::new());
    let request = format!("{} {change:?} {options:?}", context.caller.user);
    let shared = {
        let mut all = RECENT.lock().unwrap_or_else(PoisonError::into_inner);
        let is_recent = |(at, result): &(Mono, Result<(), _>)| {
            result.is_ok() && Mono::now().since(*at) < REPETITION_MS
        };
        all.retain(|_, it| it.get().is_none_or(is_recent));
        Arc::clone(all.entry(digest::bytes(request.as_bytes())).or_default())
    };
    let commit = || {
        let result = commit_in_background(context, change, options);
        (Mono::now(), result)
    };
    shared.get_or_init(commit).1.clone()
}

/// Commits a change with the user's permissions. A slow action, such as a restart, continues in the background. A slow
/// write fails with `CrmExit::INDETERMINATE`, so that the page keeps the user's input.
fn commit_in_background(
    context: &PageContext,
    change: ChangeRequest,
    options: CommitOptions,
) -> Result<(), CommitRejection> {
    let (user, id) = (context.caller.user.clone(), uuid::Uuid::new_v4());
    late_commits().retain(|it| it.user != user || it.result.is_none());
    let (command, is_action) = (change.command_line(), change.is_daemon_action());
    let (connect, notify, (sender, receiver)) = (
        context.connect.clone(),
        context.notify.clone(),
        mpsc::channel(),
    );
    std::thread::spawn(move || {
        let result = commit(&mut *connect(), &change, &options).map(drop);
        let mut all = late_commits();
        let Some(late) = all.iter_mut().find(|it| it.id == id) else {
            return drop(sender.send(result));
        };
        let result = result.map_err(|it| match it {
            CommitRejection::Failed(failure) => failure,
            CommitRejection::Refused(refusal) => super::plan::refusal_error(&refusal),
            CommitRejection::Otherwise(_) => outdated_error("the plan has changed"),
        });
        if let Err(failure) = &result {
            tracing::warn!(operation = %late.command, error = %failure, "`{}` failed: {failure}", late.command);
        }
        late.result = Some((Mono::now(), result));
        notify();
    });
    if let Ok(result) = receiver.recv_timeout(COMMIT_TIMEOUT) {
        return result;
    }
    // The thread sends under this lock, so its result is either here now or finds the entry.
    let mut all = late_commits();
    receiver.try_recv().unwrap_or_else(|_| {
        all.push(LateCommit {
            id,
            user,
            command,
            result: None,
        });
        match is_action {
            true => Ok(()),
            false => {
                Err(Failure::new(CrmExit::INDETERMINATE, "the cluster has not answered yet").into())
            }
        }
    })
}

/// Renders the user's late commits.
pub(super) fn render_banner(context: &PageContext) -> Html {
    let (locale, all) = (context.locale, late_commits());
    let own = Vec::from_iter(all.iter().filter(|it| it.user == context.caller.user));
    html! {
        @if !own.is_empty() {
            div.band #progress role="status" {
                @for it in own {
                    @let command = shell_command(&it.command);
                    p {
                        @match it.result.as_ref().map(|it| &it.1) {
                            None => (locale.still_running(&command)),
                            Some(Ok(())) => (locale.has_succeeded(&command)),
                            Some(Err(failure)) => (locale.has_failed(&command, &crm_message(&failure.message))),
                        }
                    }
                }
            }
        }
    }
}
