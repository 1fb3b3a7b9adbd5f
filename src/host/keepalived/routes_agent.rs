//! The agent `ocf:systole:Routes`, whose routes and rules follow an address.
//!
//! A route with the same words may exist on all hosts, so only the state file says that the resource
//! is started. It lists what a stop must remove: the line `entries`, then `OBJECT FAMILY WORDS` lines.

use std::fs;
use std::path::PathBuf;

use super::routes::{Entry, Ip, Operation};
use crate::ocf::{self, Env, OcfError, param};
use crate::process::script::Script;
use crate::terms::OcfExit;

/// Returns the routes and then the rules of the parameters.
fn configured(env: &Env) -> Vec<Entry> {
    let mut entries = Vec::new();
    for (object, name) in [("route", "routes"), ("rule", "rules")] {
        let parts = param(env, name).unwrap_or_default().split(',');
        entries.extend(parts.filter_map(|it| parse_entry(object, it)));
    }
    entries
}

/// Equal entries get equal words. `inet6` means an IPv6 entry wherever it stands, also after `via`.
fn parse_entry(object: &'static str, text: &str) -> Option<Entry> {
    let (family, words): (Vec<_>, Vec<_>) = text.split_whitespace().partition(|it| *it == "inet6");
    let mut entry = Entry {
        object,
        words: words.join(" "),
    };
    if !family.is_empty() && entry.family() != "-6" {
        entry.words.insert_str(0, "inet6 ");
    }
    (!words.is_empty()).then_some(entry)
}

fn parse_record(line: &str) -> Option<Entry> {
    let (object, rest) = line.split_once(' ')?;
    let object = ["route", "rule"].into_iter().find(|it| *it == object)?;
    match rest.split_once(' ')? {
        ("-6", words) => parse_entry(object, &format!("inet6 {words}")),
        (_, words) => parse_entry(object, words),
    }
}

fn format_record(entry: &Entry) -> String {
    let words = entry.words.trim_start_matches("inet6 ");
    format!("{} {} {words}\n", entry.object, entry.family())
}

struct Routes<'e> {
    env: &'e Env,
    ip: Ip<'e>,
    path: PathBuf,
    /// What a stop must remove.
    recorded: Vec<Entry>,
}

pub(super) async fn run(action: &str, env: &Env) -> Result<(), OcfError> {
    let path = ocf::state_dir(env).join(format!("systole-routes-{}.state", ocf::instance(env)));
    let text = match fs::read_to_string(&path) {
        Err(error) if path.is_file() => {
            return Err(OcfError::error(format!(
                "failed to read {}: {error}",
                path.display()
            )));
        }
        result => result.ok(),
    };
    let mut routes = Routes {
        env,
        ip: Ip {
            env,
            timeout: ocf::action_timeout(env),
            protocol: None,
        },
        path,
        recorded: text
            .iter()
            .flat_map(|it| it.lines())
            .filter_map(parse_record)
            .collect(),
    };
    // An empty file lists nothing, although the resource is started: its writer was interrupted, or
    // kept no list.
    match (action, text.as_deref()) {
        ("start", _) => routes.start().await,
        ("validate-all", _) => validate(env),
        ("stop", None) => Ok(()),
        ("stop", Some(text)) => {
            if text.is_empty() {
                routes.recorded = configured(env);
            }
            routes.remove_except(&[]).await?;
            ocf::remove_state(&routes.path)
        }
        ("monitor" | "status", None) => Err(OcfError::not_running()),
        ("monitor" | "status", _) => routes.monitor().await,
        (_, None | Some("")) => Err(OcfError::error(
            "the routes were not recorded at the start, so they need a restart",
        )),
        _ => {
            validate(env)?;
            routes.remove_except(&configured(env)).await?;
            routes.start().await
        }
    }
}

fn validate(env: &Env) -> Result<(), OcfError> {
    let ip = Script {
        words: vec!["ip".into()],
        user: None,
    };
    if ip.program().is_err() {
        let reason = "the program ip is not installed (package iproute2)";
        return Err(OcfError::new(OcfExit::NOT_INSTALLED, reason));
    }
    match configured(env).is_empty() {
        true => Err(OcfError::config(
            "parameters routes and rules are both empty; set at least one",
        )),
        false => Ok(()),
    }
}

impl Routes<'_> {
    fn save(&self) -> Result<(), OcfError> {
        let lines = String::from_iter(self.recorded.iter().map(format_record));
        ocf::write_state(&self.path, &format!("entries\n{lines}"))
    }

    async fn has(&self, entry: &Entry) -> Result<bool, OcfError> {
        self.ip.has(entry).await.map_err(OcfError::error)
    }

    async fn start(&mut self) -> Result<(), OcfError> {
        validate(self.env)?;
        self.save()?;
        for entry in configured(self.env) {
            match self.add(&entry).await {
                Err(error) if ocf::is_enabled(self.env, "best_effort") => {
                    let line = format!("{}: {}", ocf::instance(self.env), error.reason);
                    ocf::warn(&line);
                    ocf::syslog_warning(&line);
                }
                result => result?,
            }
        }
        Ok(())
    }

    async fn add(&mut self, entry: &Entry) -> Result<(), OcfError> {
        // The entry is recorded first, because the start may be killed.
        let count = self.recorded.len();
        if !self.recorded.contains(entry) {
            self.recorded.push(entry.clone());
            self.save()?;
        }
        // The kernel accepts a rule without a priority any number of times.
        if entry.object == "rule" && self.has(entry).await? {
            return Ok(());
        }
        let Err(why) = self.ip.apply(Operation::Add, [entry]).await else {
            return Ok(());
        };
        // The removal of a rejected entry could remove a similar one of the host.
        self.recorded.truncate(count);
        self.save()?;
        self.has(entry)
            .await?
            .then_some(())
            .ok_or(OcfError::error(why))
    }

    /// Removes the recorded entries that are not `wanted`, rules first.
    async fn remove_except(&mut self, wanted: &[Entry]) -> Result<(), OcfError> {
        let (kept, mut unwanted): (Vec<_>, Vec<_>) =
            self.recorded.drain(..).partition(|it| wanted.contains(it));
        self.recorded = kept;
        unwanted.sort_by_key(|it| it.object != "rule");
        for entry in &unwanted {
            // What is gone already went with its address.
            if self.has(entry).await?
                && let Err(why) = self.ip.apply(Operation::Delete, [entry]).await
                && self.has(entry).await?
            {
                return Err(OcfError::error(why));
            }
        }
        Ok(())
    }

    async fn monitor(&mut self) -> Result<(), OcfError> {
        let is_best_effort = ocf::is_enabled(self.env, "best_effort");
        if is_best_effort && !ocf::is_recurring(self.env) {
            return Ok(());
        }
        for entry in configured(self.env) {
            if self.has(&entry).await? {
                continue;
            }
            let Entry { object, words } = entry;
            return match is_best_effort {
                true => self.start().await,
                false => Err(OcfError::error(format!("{object} '{words}' is missing"))),
            };
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_equal_the_parameters_that_they_come_from() {
        for (text, line) in [
            (
                " 10.0.0.0/8\n via  10.1.0.1",
                "route -4 10.0.0.0/8 via 10.1.0.1\n",
            ),
            ("default inet6 dev d0", "route -6 default dev d0\n"),
            (
                "default via inet6 fe80::1",
                "route -6 default via fe80::1\n",
            ),
        ] {
            let entry = parse_entry("route", text).unwrap();
            assert_eq!(format_record(&entry), line);
            assert_eq!(parse_record(line), Some(entry));
        }
    }
}
