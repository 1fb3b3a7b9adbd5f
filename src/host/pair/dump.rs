//! Writes the state to the files that keepalived's monitoring reads.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use serde_json::json;

use super::config::Config;
use super::instances::Running;
use super::log::log;
use crate::vrrp::embedded::Counters;

/// A file that a signal requests.
#[derive(Clone, Copy)]
pub(super) enum Dump {
    Data,
    Stats,
    Json,
}

pub(super) async fn write(dump: Dump, config: &Config, instances: &BTreeMap<String, Running>) {
    let mut parts = Vec::new();
    for (name, it) in instances {
        let counters = match &it.speaker {
            Some(speaker) => speaker.counters().await,
            None => Counters::default(),
        };
        parts.push(match dump {
            Dump::Data => data(name, it),
            Dump::Stats => stats(name, counters),
            Dump::Json => json!({"stats": counters, "data": {
                "iname": name, "ifp_ifname": it.config.param("interface"), "vrid": it.config.param("vrid").parse::<u8>().ok(),
                "base_priority": it.config.priority, "effective_priority": it.status.priority, "state": state(it).0,
                "wantstate": if state(it).0 == 2 { 2 } else { 1 }, "last_transition": it.status.since_s, "vips": addresses(it),
            }}).to_string(),
        });
    }
    let (extension, text) = match dump {
        Dump::Data => (
            "data",
            format!("------< VRRP Topology >------\n{}", parts.concat()),
        ),
        Dump::Stats => ("stats", parts.concat()),
        Dump::Json => ("json", format!("[{}]\n", parts.join(","))),
    };
    let name = format!("keepalived.{extension}");
    let path = match config.dump_files.get(extension) {
        Some(dir) if dir.ends_with('/') => Path::new(dir).join(name),
        Some(file) => file.into(),
        None => std::env::temp_dir().join(name),
    };
    tokio::task::spawn_blocking(move || {
        // Another user may have put a link there.
        let new = path.with_added_extension("new");
        let _ = std::fs::remove_file(&new);
        let file = std::fs::File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&new);
        if let Err(error) = file
            .and_then(|mut it| it.write_all(text.as_bytes()))
            .and_then(|()| std::fs::rename(new, &path))
        {
            log(&format!("failed to write {}: {error}", path.display()));
        }
    });
}

fn state(it: &Running) -> (u8, &'static str) {
    match &*it.status.state {
        "master" => (2, "MASTER"),
        "fault" => (3, "FAULT"),
        _ => (1, "BACKUP"),
    }
}

fn addresses(it: &Running) -> Vec<String> {
    let all = it
        .config
        .param("addresses")
        .split(", ")
        .filter(|it| !it.is_empty());
    let own = format!(" dev {}", it.config.param("interface"));
    all.map(|it| {
        format!(
            "{it}{} scope global",
            if it.contains(" dev ") { "" } else { &own }
        )
    })
    .collect()
}

fn data(name: &str, it: &Running) -> String {
    let (config, status) = (&it.config, &it.status);
    let fields = [
        ("Sync group", config.group.clone()),
        ("State", Some(state(it).1.into())),
        (
            "Wantstate",
            Some(if state(it).0 == 2 { "MASTER" } else { "BACKUP" }.into()),
        ),
        ("Master router", status.master.map(|it| it.to_string())),
        (
            "Master priority",
            status.master_priority.map(|it| it.to_string()),
        ),
        (
            "Last transition",
            Some(format!(
                "{} ({})",
                status.since_s,
                crate::clock::format_local(status.since_s, "%a %b %e %T %Y")
            )),
        ),
        ("Interface", Some(config.param("interface").into())),
        ("Virtual Router ID", Some(config.param("vrid").into())),
        ("Priority", Some(config.priority.to_string())),
        ("Effective priority", Some(status.priority.to_string())),
    ];
    let mut text = format!(" VRRP Instance = {name}\n");
    text.extend(
        fields
            .into_iter()
            .filter_map(|(name, value)| Some(format!("   {name} = {}\n", value?))),
    );
    let addresses = addresses(it);
    text += &format!("   Virtual IP ({}):\n", addresses.len());
    text.extend(addresses.iter().map(|it| format!("     {it}\n")));
    text
}

fn stats(name: &str, it: Counters) -> String {
    format!(
        "VRRP Instance: {name}\n  Advertisements:\n    Received: {}\n    Sent: {}\n  Became master: {}\n  Released master: {}\n  \
         Packet Errors:\n    Dropped: {}\n  Priority Zero:\n    Received: {}\n    Sent: {}\n",
        it.advert_rcvd,
        it.advert_sent,
        it.become_master,
        it.release_master,
        it.advert_dropped,
        it.pri_zero_rcvd,
        it.pri_zero_sent
    )
}
