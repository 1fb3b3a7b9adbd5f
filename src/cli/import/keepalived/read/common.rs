//! Settings common to all virtual servers: connection sync between directors, timeouts, the client
//! certificate for checks, and notification FIFOs.

use crate::balance::global;
use crate::blocks::Item;
use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::{Globals, HostConfig};
use crate::import::note::BlockSyntaxError;

use super::{block, keyword_of, note_ignored, value};

/// Handles the LVS keywords of `global_defs`. Returns whether the line was one.
pub(super) fn read_lvs_keyword(
    line: &Item,
    globals: &mut Globals,
    builder: &mut ImportBuilder,
) -> Result<bool, BlockSyntaxError> {
    let (at, text) = (&line.at, line.text());
    match keyword_of(line) {
        "lvs_sync_daemon" => read_sync_daemon(line, globals, builder)?,
        "lvs_timeouts" => {
            let words = line.words[1..].join(" ");
            match global::timeouts(&words) {
                Ok(_) => {
                    globals.lvs_params.insert("timeouts", words);
                    builder.note_converted(at, text, "params timeouts of the virtual servers");
                }
                Err(why) => note_ignored(line, &why, builder),
            }
        }
        "lvs_notify_fifo" => {
            let fifo = value(line)?;
            globals.server_fifo = Some(fifo.to_owned());
            add_notify_fifo(globals, fifo);
            builder.note_converted(at, text, "params fifo of the virtual servers");
        }
        "lvs_notify_fifo_script" => {
            globals.server_fifo_reader = Some(super::notify::read_fifo_script(line)?);
            builder.note_converted(
                at,
                text,
                "a clone of ocf:systole:process that runs this FIFO reader on each node",
            );
        }
        _ => return Ok(false),
    }
    Ok(true)
}

/// Adds a FIFO that virtual servers write to.
pub(super) fn add_notify_fifo(globals: &mut Globals, fifo: &str) {
    let fifos = globals.lvs_params.entry("fifo").or_default();
    if !fifos.split(' ').any(|known| known == fifo) {
        *fifos = format!("{fifos} {fifo}").trim().to_owned();
    }
}

/// Reads `lvs_sync_daemon INTERFACE [[inst] INSTANCE] [id N] ...`. In Systole, the sync role
/// follows each virtual server's address.
fn read_sync_daemon(
    line: &Item,
    globals: &mut Globals,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let interface = value(line)?;
    let rest: Vec<&str> = line.words[2..].iter().map(String::as_str).collect();
    let is_known = |word: &str| ["id", "syncid", "maxlen", "port", "ttl", "group"].contains(&word);
    let (instance, rest) = match &rest[..] {
        ["inst", name, rest @ ..] => (Some(*name), rest),
        [name, rest @ ..] if !is_known(name) => (Some(*name), rest),
        rest => (None, rest),
    };
    let words = [&[interface][..], rest].concat().join(" ");
    if let Err(why) = global::sync(&words) {
        note_ignored(line, &why, builder);
        return Ok(());
    }
    globals.lvs_params.insert("sync", words);
    globals.sync_instance = instance.map(str::to_owned);
    builder.note_converted(
        &line.at,
        line.text(),
        "params sync of the virtual servers: the node with the address sends connection state, \
         and the others receive it",
    );
    Ok(())
}

/// Reads `lvs_sync_daemon_interface`, which older files put inside an instance.
pub(super) fn read_sync_daemon_interface(item: &Item, globals: &mut Globals) {
    let lines = item.block.iter().flatten();
    let named = lines.filter(|line| line.is("lvs_sync_daemon_interface"));
    for interface in named.filter_map(|line| line.words.get(1)) {
        if !globals.lvs_params.contains_key("sync") {
            globals.lvs_params.insert("sync", interface.clone());
            globals.sync_instance = item.words.get(1).cloned();
        }
    }
}

/// Defaults the sync id to the router id of the tracked instance.
pub(super) fn set_default_sync_id(host: &mut HostConfig) {
    let name = host.globals.sync_instance.as_ref();
    let instance = host.instances.iter().find(|it| Some(&it.name) == name);
    let Some(sync) = host.globals.lvs_params.get_mut("sync") else {
        return;
    };
    let has_id = sync.split(' ').any(|word| matches!(word, "id" | "syncid"));
    if let Some(id) = instance.and_then(|it| it.router_id).filter(|_| !has_id) {
        sync.push_str(&format!(" id {id}"));
    }
}

/// Reads the `SSL` block: the client certificate that checks present to servers that request one.
pub(super) fn read_ssl(
    item: &Item,
    globals: &mut Globals,
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let mut words = Vec::new();
    for line in block(item)? {
        let (at, text) = (&line.at, line.text());
        match keyword_of(line) {
            word @ ("certificate" | "key") => {
                words.push(format!("{word} {}", value(line)?));
                builder.note_converted(at, text, "params ssl of the virtual servers");
            }
            "ca" => builder.note_not_needed(
                at,
                text,
                "SSL_GET only checks that the server responds, and accepts any certificate",
            ),
            "password" => builder.note_no_equivalent(
                at,
                "password",
                "store the key without a password, readable only by root: openssl pkey -in KEY \
                 -out NEW",
            ),
            _ => super::note_unknown(line, builder),
        }
    }
    let words = words.join("; ");
    match global::identity(&words) {
        Ok(Some(_)) => {
            globals.lvs_params.insert("ssl", words);
            builder.note_converted(&item.at, item.text(), "params ssl of the virtual servers");
        }
        Ok(None) => builder.note_not_needed(&item.at, item.text(), "no certificate is specified"),
        Err(why) => builder.note_no_equivalent(&item.at, item.text(), why),
    }
    Ok(())
}
