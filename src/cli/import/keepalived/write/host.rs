//! Generates the clone that runs each host's static entries and its startup and shutdown scripts, in a
//! process that scripts can stop as they stopped keepalived.

use super::params::format_per_host;
use super::{FailoverUnit, check, operations, unique_id};
use crate::import::draft::ImportBuilder;
use crate::import::keepalived::model::HostConfig;
use crate::import::note::{BlockSyntaxError, SourceLocation};

/// `placed` holds the failover units with their resource names.
pub(super) fn write(
    hosts: &[HostConfig],
    placed: &[(&FailoverUnit<'_>, String)],
    builder: &mut ImportBuilder,
) -> Result<(), BlockSyntaxError> {
    let Some(at) = hosts.iter().find_map(first_need) else {
        return Ok(());
    };
    let params: Vec<_> = hosts
        .iter()
        .map(|it| (it.name.as_str(), vec![("config", lines(it).join(" ;; "))]))
        .collect();
    // The cluster's own network may depend on a static route, so a loss of quorum stops nothing.
    let body = format!(
        "ocf:systole:hostconfig {} {} meta requires=nothing failure-timeout=30s",
        format_per_host(&params),
        operations(Some(60))
    );
    let (name, all) = (
        unique_id("hostconfig", builder),
        Vec::from_iter(params.iter().map(|it| it.0)),
    );
    let clone = check::write_resource_on_hosts(at, &name, &body, &all, hosts, builder)?;
    placed.iter().try_for_each(|(_, unit)| {
        builder.add_statement(
            at,
            &format!("order {name}-before-{unit} Optional: {clone} {unit}"),
        )
    })
}

fn first_need(host: &HostConfig) -> Option<&SourceLocation> {
    let statics = host.statics.iter().map(|it| &it.at);
    statics
        .chain(host.globals.hooks.values().map(|it| &it.at))
        .chain(&host.stopped_by)
        .next()
}

fn lines(host: &HostConfig) -> Vec<String> {
    let globals = &host.globals;
    let mut lines = vec!["global_defs {".to_owned()];
    for (hook, it) in &globals.hooks {
        let user = it
            .user
            .as_deref()
            .or(globals.user.as_deref())
            .unwrap_or("root");
        lines.push(format!(
            "{hook}_script {:?} {}",
            it.command,
            user.replace(':', " ")
        ));
    }
    lines.extend(
        globals
            .hook_timeouts
            .iter()
            .map(|(hook, it)| format!("{hook}_script_timeout {it}")),
    );
    lines.push("}".into());
    lines.extend(
        globals
            .namespace
            .iter()
            .map(|it| format!("net_namespace {it}")),
    );
    for block in host.statics.chunk_by(|a, b| a.parameter == b.parameter) {
        lines.push(format!("static_{} {{", block[0].parameter));
        lines.extend(block.iter().map(|it| it.words.clone()).chain(["}".into()]));
    }
    lines
}
