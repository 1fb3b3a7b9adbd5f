//! The agent works as `postgres`, because that user can replace every path that the agent writes to.

use nix::unistd::{Gid, Uid, getresuid, setgid, setgroups, setresuid};
use systole_host::process::nss;

use crate::{Context, Result};

const NAME: &str = "postgres";

pub(crate) fn find() -> Result<nss::User> {
    nss::User::find(NAME).ok_or(format!(
        "the user {NAME} does not exist; install the package postgresql"
    ))
}

/// Switches to the account. Only [`as_root`] leads back; a program that is started cannot return.
pub(crate) fn switch_to(user: &nss::User) -> Result<()> {
    if !Uid::effective().is_root() {
        return Ok(());
    }
    let names = user.groups();
    let groups = names.iter().filter_map(|it| nss::ids(NAME, Some(it)).ok());
    let uid = Uid::from_raw(user.uid);
    setgroups(&Vec::from_iter(groups.map(|it| Gid::from_raw(it.1))))
        .and_then(|()| setgid(Gid::from_raw(user.gid)))
        .and_then(|()| setresuid(uid, uid, Uid::from_raw(0)))
        .context(format_args!("switch to the user {NAME}"))?;
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o077));
    Ok(())
}

/// Runs `work` with root as the user of the whole process.
pub(crate) fn as_root<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    let before = getresuid().context("read the user id")?;
    setresuid(before.saved, before.saved, before.saved).context("return to root")?;
    let result = work();
    setresuid(before.real, before.effective, before.saved).expect("root can switch to any user");
    result
}
