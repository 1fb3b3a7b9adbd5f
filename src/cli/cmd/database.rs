//! `crm service add --postgresql`.

use systole_admin::change::database::{
    NewDatabase, await_database, forget_database, require_database_nodes, server_id,
};

use super::secret;
use crate::{
    analysis::two_nodes, args::ServiceArgs, failure::Failure, ops::configuration::ConfigSession,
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
        two_nodes::refuse_first_service(&mut *shell.access, old.root(), &new)?;
    }
    shell.print_line(database.statements()?.trim_end())?;
    notes.iter().for_each(|it| shell.warn(it));
    if args.dry_run {
        return Ok(());
    }
    let value = uuid::Uuid::new_v4().simple().to_string();
    shell.secrets.push(Secret {
        rsc: server_id(name),
        param: "password".into(),
        value,
        since_ms: None,
    });
    forget_database(&mut *shell.access, name)?;
    secret::store_pending_around(shell, old.root(), |shell| {
        shell.access.apply_patch(old.root(), &new)
    })?;
    shell.reload_unless_changed();
    let state = await_database(&mut *shell.access, name).map_err(|failure| match failure.exit {
        CrmExit::ERROR => failure.with_hint(format!("{name} stays configured and keeps trying; see crm status, or run crm service remove {name}")),
        _ => failure,
    })?;
    shell.print_line(&format!("{name} serves: {state}"))
}
