//! `crm service add --postgresql`.

use systole_admin::change::database::{
    NewDatabase, await_database, forget_database, require_database_nodes, server_id,
};

use super::commit::submit_quietly;
use crate::{
    args::ServiceArgs, change::ChangeRequest, failure::Failure, ops::configuration::ConfigSession,
    process::secrets::Secret, shell::Shell, terms::CrmExit,
};

pub(super) fn add(shell: &mut Shell, args: ServiceArgs) -> Result<(), Failure> {
    let (old, Some(cluster)) = shell.access.whole()? else {
        return Err(Failure::new(
            CrmExit::DISCONNECTED,
            "a database can be added only to a running cluster",
        ));
    };
    let me = cluster
        .members
        .iter()
        .find(|it| it.id == cluster.me)
        .map_or("", |it| it.name.as_str());
    let params = [
        // An adopted cluster keeps its own rules.
        (
            "clients",
            args.adopt.is_none().then(|| "samenet".to_owned()),
        ),
        ("adopt", args.adopt.map(|it| format!("{me}:{it}"))),
        ("port", args.port.map(|it| it.to_string())),
        ("directory", args.directory),
    ];
    let params = params
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
        .collect();
    let (name, mut session) = (args.name.as_str(), ConfigSession::new(old.clone()));
    let database = NewDatabase {
        name: name.to_owned(),
        ips: args.ips,
        bgp: args.bgp,
        params,
    };
    let mut notes = database.add_to(&mut session)?;
    let new = session.changed();
    if !shell.force {
        notes.extend(require_database_nodes(
            &mut *shell.access,
            old.root(),
            &new,
            name,
        )?);
    }
    let value = uuid::Uuid::new_v4().simple().to_string();
    shell.secrets.push(Secret {
        rsc: server_id(name),
        param: "password".into(),
        value,
        since_ms: None,
    });
    let change = ChangeRequest::from(&session);
    notes.extend(submit_quietly(shell, &change, true).inspect_err(|_| shell.secrets.clear())?);
    shell.print_line(database.statements()?.trim_end())?;
    notes.iter().for_each(|it| shell.warn(it));
    let written = (!args.dry_run).then(|| {
        forget_database(&mut *shell.access, name)?;
        submit_quietly(shell, &change, false)
    });
    shell.secrets.clear();
    let Some(warnings) = written.transpose()? else {
        return Ok(());
    };
    (warnings.iter().filter(|it| !notes.contains(it))).for_each(|it| shell.warn(it));
    shell.reload_unless_changed();
    let state = await_database(&mut *shell.access, name).map_err(|failure| match failure.exit {
        CrmExit::ERROR => failure.with_hint(format!("{name} stays configured and keeps trying; see crm status, or run crm service remove {name}")),
        _ => failure,
    })?;
    shell.print_line(&format!("{name} serves: {state}"))
}
