//! Generates resources for the scripts that read notification FIFOs, one on each node that has such
//! a script.

use std::collections::BTreeMap;

use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::HostConfig;
use crate::import::note::{BlockSyntaxError, SourceLocation};

use super::params::format_pairs;
use super::{FailoverUnit, check, unique_id};

/// A script and the FIFO that it reads.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FifoReader<'m> {
    program: &'m str,
    fifo: &'m str,
    user: Option<&'m str>,
    /// Whether only virtual servers write to the FIFO.
    is_for_servers: bool,
}

/// Generates all readers. `notifiers` report the states of instances, and `clones` are the virtual
/// server clones.
pub(super) fn write(
    hosts: &[HostConfig],
    placed: &[(&FailoverUnit<'_>, String)],
    notifiers: &[String],
    clones: &[String],
    alerts: &str,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let mut readers: BTreeMap<FifoReader<'_>, (&SourceLocation, Vec<&str>)> = BTreeMap::new();
    for host in hosts {
        let globals = &host.globals;
        let all = globals.fifo.as_ref().map(|(_, fifo)| fifo);
        for (reader, fifo, is_for_servers) in [
            (&globals.fifo_reader, all, false),
            (
                &globals.server_fifo_reader,
                globals.server_fifo.as_ref(),
                true,
            ),
        ] {
            let Some(script) = reader else {
                continue;
            };
            let (at, program) = (&script.at, &script.command);
            let Some(fifo) = fifo else {
                let word = if is_for_servers {
                    "lvs_notify_fifo"
                } else {
                    "notify_fifo"
                };
                let why = format!("there is no {word} for this script to read");
                builder.note_not_needed(at, program.as_str(), why);
                continue;
            };
            let reader = FifoReader {
                program,
                fifo,
                user: script.user.as_deref().or(globals.user.as_deref()),
                is_for_servers,
            };
            let known = readers.entry(reader).or_insert((at, Vec::new()));
            known.1.push(&host.name);
        }
    }
    for (reader, (at, on_hosts)) in readers {
        let name = unique_id("notify-reader", builder);
        let user = reader.user.filter(|user| *user != "root");
        let user = user
            .map(|user| format!("--user {user} "))
            .unwrap_or_default();
        let args = format!("--reader {user}{} {}", reader.fifo, reader.program);
        let params = [
            ("command", format!("{alerts}/alert_notify")),
            ("args", args),
        ];
        let body = format!(
            "ocf:systole:process params {} op start interval=0 timeout=20s op stop interval=0 timeout=20s op monitor \
             interval=10s timeout=20s",
            format_pairs(&params)
        );
        let resource_id =
            check::write_resource_on_hosts(at, &name, &body, &on_hosts, hosts, builder)?;
        // The reader starts before the writers and stops after them.
        let addresses = placed.iter().map(|(_, name)| name).chain(notifiers);
        let addresses = addresses.filter(|_| !reader.is_for_servers);
        for writer in addresses.chain(clones.iter().filter(|_| reader.is_for_servers)) {
            let order = unique_id(&format!("{name}-before-{writer}"), builder);
            builder.add_statement(
                at,
                &format!("order {order} Optional: {resource_id} {writer}"),
            )?;
        }
    }
    Ok(())
}
