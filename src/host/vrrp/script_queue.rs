//! The queue of a speaker's notify scripts.

use std::io;
use std::os::unix::fs::DirBuilderExt;

use crate::ocf::Env;
use crate::process::script::ScriptQueue;

/// Starts a resource's queue of scripts, on a thread of its own.
///
/// # Errors
/// Fails if the thread cannot be started.
pub(super) fn start_queue(env: &Env, log: fn(&str)) -> io::Result<ScriptQueue> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let (env, context) = (env.clone(), runtime.enter());
    let queue = ScriptQueue::new(log, async move { acquire_notify_lock(&env) });
    drop(context);
    std::thread::Builder::new()
        .name("notify".into())
        .spawn(move || runtime.block_on(std::future::pending::<()>()))?;
    Ok(queue)
}

/// Takes the resource's notify lock, waiting for the previous speaker's scripts to finish.
fn acquire_notify_lock(env: &Env) -> io::Result<std::fs::File> {
    let path = super::control::socket_path(env).with_extension("notify");
    let dir = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(dir)?;
    let file = std::fs::File::create(&path)?;
    file.lock()?;
    Ok(file)
}
