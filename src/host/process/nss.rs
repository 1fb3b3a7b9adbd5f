//! User, group and host name lookups.
//!
//! The release binary is linked with its own C library so that it runs on any Linux. As a result,
//! it cannot load the host's NSS modules for LDAP or SSSD. Anything not in the local files is
//! therefore looked up with `getent`.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, ToSocketAddrs as _};
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use super::{ProcessExit, ProcessOutput, ProcessSpec, run};
use crate::clock::Mono;

/// Timeout of `getent`, so that an unreachable directory server does not block callers.
const GETENT_TIMEOUT: Duration = Duration::from_secs(5);
/// Cache lifetime of `getent` results. Local files are read on every lookup.
const CACHE_TTL_MS: u64 = 30_000;
/// NSS sources that add nothing to `/etc/group`, except dynamic service users.
const LOCAL_SOURCES: &[&str] = &["files", "compat", "systemd", "db"];

/// A user account.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// Login name.
    pub name: String,
    /// User ID.
    pub uid: u32,
    /// Primary group ID.
    pub gid: u32,
    /// Home directory.
    pub home: PathBuf,
}

impl User {
    /// Looks up a user by name or UID. May block on a directory server.
    pub fn find(name_or_uid: &str) -> Option<Self> {
        let line = lookup_entry("passwd", name_or_uid)?;
        let fields: Vec<&str> = line.split(':').collect();
        let [name, _, uid, gid, _, home, ..] = fields[..] else {
            return None;
        };
        Some(Self {
            name: name.into(),
            uid: uid.parse().ok()?,
            gid: gid.parse().ok()?,
            home: home.into(),
        })
    }

    /// Returns the names of all the user's groups. May block on a directory server.
    pub fn groups(&self) -> Vec<String> {
        let mut groups = groups_listing_user(&read_database("group"), &self.name);
        groups.extend(group(self.gid));
        if has_remote_group_source(
            &std::fs::read_to_string("/etc/nsswitch.conf").unwrap_or_default(),
        ) {
            let stdout = getent(&["initgroups", &self.name]).unwrap_or_default();
            // Skip the user name, which may be numeric.
            let gids = stdout.split_whitespace().skip(1);
            groups.extend(gids.filter_map(|gid| group(gid.parse().ok()?)));
        }
        groups.sort_unstable();
        groups.dedup();
        groups
    }
}

/// Returns the UID and GID to run a program as. The group defaults to the user's primary group. May
/// block on a directory server.
///
/// # Errors
/// Names the unknown user or group.
pub fn ids(user: &str, group: Option<&str>) -> Result<(u32, u32), String> {
    let account = User::find(user).ok_or_else(|| format!("user {user} does not exist"))?;
    let Some(group) = group else {
        return Ok((account.uid, account.gid));
    };
    let line = lookup_entry("group", group);
    let gid = line.and_then(|line| line.split(':').nth(2)?.parse().ok());
    let gid = gid.ok_or_else(|| format!("group {group} does not exist"))?;
    Ok((account.uid, gid))
}

/// Returns the name of a group. May block on a directory server.
pub fn group(gid: u32) -> Option<String> {
    let line = lookup_entry("group", &gid.to_string())?;
    line.split(':').next().map(str::to_owned)
}

/// Resolves a host name, preferred address first. May block on DNS.
///
/// # Errors
/// Fails if the name cannot be resolved.
pub fn addresses(host: &str) -> io::Result<Vec<IpAddr>> {
    if let Ok(address) = host.parse() {
        return Ok(vec![address]);
    }
    let Some(stdout) = getent(&["ahosts", host]) else {
        // Without `getent`, use the built-in resolver, which supports files and DNS.
        let found = (host, 0).to_socket_addrs()?;
        return Ok(found.map(|address| address.ip()).collect());
    };
    let mut addresses = Vec::new();
    for line in stdout.lines() {
        let address = line.split_whitespace().next().and_then(|a| a.parse().ok());
        addresses.extend(address.filter(|address| !addresses.contains(address)));
    }
    match addresses.is_empty() {
        true => Err(io::Error::new(
            io::ErrorKind::NotFound,
            format!("cannot resolve host name `{host}`"),
        )),
        false => Ok(addresses),
    }
}

fn read_database(database: &str) -> String {
    let bytes = std::fs::read(format!("/etc/{database}")).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Looks up a `passwd` or `group` entry by name or ID.
fn lookup_entry(database: &str, key: &str) -> Option<String> {
    let from_getent = || getent(&[database, key]).filter(|line| !line.trim().is_empty());
    find_entry_line(&read_database(database), key).or_else(from_getent)
}

fn find_entry_line(file: &str, key: &str) -> Option<String> {
    let matches_key = |line: &&str| {
        let mut fields = line.split(':');
        fields.next() == Some(key) || fields.nth(1) == Some(key)
    };
    file.lines().find(matches_key).map(str::to_owned)
}

/// Returns the groups that list `user` as a member.
fn groups_listing_user(file: &str, user: &str) -> Vec<String> {
    let groups = file.lines().filter_map(|line| {
        let (name, rest) = line.split_once(':')?;
        let members = rest.rsplit(':').next()?;
        members
            .split(',')
            .any(|it| !it.is_empty() && it == user)
            .then_some(name)
    });
    groups.map(str::to_owned).collect()
}

/// Whether `nsswitch.conf` configures a non-local group source.
fn has_remote_group_source(nsswitch: &str) -> bool {
    let sources = nsswitch.lines().filter_map(|line| {
        let (database, sources) = line.split('#').next()?.split_once(':')?;
        matches!(database.trim(), "group" | "initgroups").then_some(sources)
    });
    let mut words = sources.flat_map(str::split_whitespace);
    words
        .any(|word| !word.starts_with('[') && !word.contains('=') && !LOCAL_SOURCES.contains(&word))
}

type GetentCache = BTreeMap<Vec<String>, (Mono, String)>;

/// Returns the cached output of `getent`. The output is empty for an unknown key or a failed
/// lookup. Returns `None` if `getent` is unavailable.
fn getent(args: &[&str]) -> Option<String> {
    static CACHE: Mutex<GetentCache> = Mutex::new(BTreeMap::new());
    let now = Mono::now();
    let key: Vec<String> = args.iter().map(|&arg| arg.to_owned()).collect();
    {
        let mut cache = CACHE
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        cache.retain(|_, (since, _)| now.since(*since) < CACHE_TTL_MS);
        if let Some((_, stdout)) = cache.get(&key) {
            return Some(stdout.clone());
        }
    }
    let output = run_getent(args)?;
    // A failed host lookup is retried at once. Other failures are cached: the daemon looks up the
    // caller of every request, so an unresponsive directory server would delay all agents' tools.
    if !is_answer(&output.how) && args.first() == Some(&"ahosts") {
        return Some(String::new());
    }
    let stdout = output.stdout.text();
    let mut cache = CACHE
        .lock()
        .unwrap_or_else(std::sync::PoisonError::into_inner);
    cache.insert(key, (now, stdout.clone()));
    Some(stdout)
}

/// Whether `getent` completed its lookup: it exits with 0 if the key exists, and with 2 if not.
fn is_answer(exit: &ProcessExit) -> bool {
    matches!(exit, ProcessExit::Exited(0 | 2))
}

fn run_getent(args: &[&str]) -> Option<ProcessOutput> {
    let program = ["/usr/bin/getent", "/bin/getent"].iter().map(PathBuf::from);
    let program = program.into_iter().find(|path| path.exists())?;
    let spec = ProcessSpec::new(program).arg("--").timeout(GETENT_TIMEOUT);
    let spec = args.iter().fold(spec, |spec, arg| spec.arg(*arg));
    // Use a separate thread, since the caller may be inside a runtime.
    let output = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        runtime.map(|runtime| runtime.block_on(run(spec, std::future::pending())))
    });
    match output.join() {
        Ok(Ok(output)) if !matches!(output.how, ProcessExit::CannotExec(..)) => Some(output),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_and_groups_are_found_by_name_and_number() {
        let root = User::find("root").expect("user root exists");
        assert_eq!((root.uid, root.home.to_str()), (0, Some("/root")));
        assert_eq!(User::find("0"), Some(root.clone()));
        assert!(root.groups().contains(&group(0).expect("group 0 exists")));
        assert_eq!(User::find("nobody-has-this-name"), None);
        assert_eq!(ids("root", None), Ok((0, 0)));
        let daemon = lookup_entry("group", "daemon").expect("group daemon exists");
        let gid = daemon
            .split(':')
            .nth(2)
            .expect("the entry has a GID")
            .parse();
        assert_eq!(
            ids("root", Some("daemon")),
            Ok((0, gid.expect("the GID is numeric")))
        );
        let unknown = ids("root", Some("nobody-has-this-name"));
        assert_eq!(
            unknown.unwrap_err(),
            "group nobody-has-this-name does not exist"
        );
    }

    #[test]
    fn entries_match_only_name_or_id() {
        let file = "1000:x:7:8::/home/odd:/bin/sh\nann:x:1000:1000:7,ann:/home/ann:/bin/sh\n";
        assert!(
            find_entry_line(file, "7")
                .expect("found by UID")
                .starts_with("1000:")
        );
        assert!(
            find_entry_line(file, "ann")
                .expect("found by name")
                .starts_with("ann:")
        );
        assert_eq!(find_entry_line(file, "8"), None);
        let groups = "haclient:x:9:ann,bob\nann:x:1000:\nbobs:x:10:bobby\n";
        assert_eq!(groups_listing_user(groups, "bob"), ["haclient"]);
        assert!(groups_listing_user(groups, "").is_empty());
    }

    #[test]
    fn only_remote_group_sources_need_getent() {
        assert!(!has_remote_group_source(
            "passwd: files sss\ngroup:  files systemd # sss\n"
        ));
        assert!(has_remote_group_source(
            "group: files [SUCCESS=merge] sss\n"
        ));
        assert!(has_remote_group_source("initgroups: files winbind\n"));
        assert!(!has_remote_group_source(""));
    }

    #[test]
    fn resolves_host_names() {
        let local = addresses("localhost").expect("localhost resolves");
        assert!(local.iter().all(IpAddr::is_loopback) && !local.is_empty());
        assert_eq!(
            addresses("192.0.2.7").expect("an IP address needs no lookup"),
            [IpAddr::from([192, 0, 2, 7])]
        );
        addresses("no-host.invalid").expect_err("the name does not resolve");
    }
}
