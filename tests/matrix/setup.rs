//! Waiting, and the steps that install a cluster on the hosts. Each step panics if it fails.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use systole_host::clock::boot_us;

use crate::hosts::{COMMAND_LIMIT_S, Hosts, SHARED, set_file};

/// Time limit of each step of the setup, in seconds.
pub(crate) const SETUP_LIMIT_S: u64 = 120;
pub(crate) const POLL: Duration = Duration::from_millis(250);

/// Prints an event with the time since boot, as in the journals and the ledger.
pub(crate) fn note(event: &str) {
    println!("[{:.1}] {event}", boot_us() as f64 / 1e6);
}

/// Returns whether the condition came true in time.
pub(crate) fn within(limit_s: u64, mut condition: impl FnMut() -> bool) -> bool {
    let start = Instant::now();
    while !condition() {
        if start.elapsed().as_secs() >= limit_s {
            return false;
        }
        thread::sleep(POLL);
    }
    true
}

/// Saves a configuration, whose lines may be indented, and returns the command that loads it.
pub(crate) fn load_command(text: &str) -> &'static str {
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    set_file(&Path::new(SHARED).join("load.crm"), Some(&lines.join("\n")));
    "systole crm -F configure load update /mnt/load.crm"
}

impl Hosts {
    /// Repeats a command until it succeeds, and returns its output.
    pub(crate) fn require(&self, host: &str, code: &str) -> String {
        let start = Instant::now();
        loop {
            let output = self.shell(host, COMMAND_LIMIT_S, code);
            if output.code == 0 {
                return output.out;
            }
            let has_time = start.elapsed().as_secs() < SETUP_LIMIT_S;
            let text = output.out + &output.err;
            assert!(has_time, "failed to run on {host}: {code}\n{text}");
            thread::sleep(POLL * 4);
        }
    }

    pub(crate) fn boot_all(&self, hosts: &[String]) {
        hosts.iter().for_each(|host| self.boot(host));
        let have_booted = || hosts.iter().all(|it| self.has_booted(it));
        assert!(within(SETUP_LIMIT_S, have_booted), "failed to boot");
    }

    /// Returns the command with which a host joins, given the output of `systole token`.
    pub(crate) fn join_command(&self, host: &str, token: &str) -> String {
        let token = token.split_whitespace().last().unwrap_or_default();
        let address = self.lab.ip(host);
        format!("systole join --if-needed --address {address} {token}")
    }

    /// Installs a cluster as the tutorial does, and returns its leader. `members` all get a vote;
    /// the first is host1.
    pub(crate) fn form_cluster(&self, members: &[String], witness: Option<&str>) -> String {
        self.require("host1", "systole init --if-needed --address 10.77.0.1");
        for host in &members[1..] {
            let is_witness = witness == Some(host);
            let role = if is_witness { "witness" } else { "voter" };
            let token = self.require("host1", &format!("systole token --role {role}"));
            self.require(host, &self.join_command(host, &token));
        }
        let mut leader = None;
        let is_formed = within(SETUP_LIMIT_S, || {
            let code = "systole crm cluster status --json";
            let status = self.shell("host1", COMMAND_LIMIT_S, code).out;
            let status: serde_json::Value = serde_json::from_str(&status).unwrap_or_default();
            let more = &status["more"];
            // Hosts join in the order of their names, and get their ids in that order.
            leader = status["leader"].as_u64().map(|id| format!("host{id}"));
            more["voters"].as_array().map(Vec::len) == Some(members.len())
                && more["level"]["now"] == more["level"]["ours"]
                && leader.is_some()
        });
        assert!(is_formed, "failed to form the cluster");
        leader.unwrap()
    }
}
