//! `crm resource secret`: stores a parameter's value in a file readable only by root, and `lrm://`
//! in its place in the CIB. // rules/cluster §14.4

use std::path::{Path, PathBuf};

use crate::{
    access::send_request,
    args,
    change::risks::{DeviceCheck, Trial, try_on_nodes},
    failure::Failure,
    language::secret::mask_values,
    ops::{
        agents,
        facts::{facts_of, running_on},
        node::member_names,
        object::{self, AttributeSetKind},
        resource::{put_pair, unknown_resource_error},
    },
    policy::facts::NodeKind,
    process::secrets::{self, REFERENCE, Secret},
    rpc::{SecretRequest, SecretResponse},
    shell::Shell,
    terms::CrmExit,
    xml::{Element, digest},
};

/// Returns the argument or, for `-`, the first line of standard input, which no process list shows.
fn read_value(argument: &str) -> Result<String, Failure> {
    if argument != "-" {
        crate::process::hide_argument(argument);
        return Ok(argument.to_owned());
    }
    let line = std::io::stdin().lines().next().transpose()?;
    line.filter(|it| !it.is_empty())
        .ok_or_else(|| Failure::usage("standard input has no value for the secret"))
}

/// Runs a `crm resource secret` subcommand.
pub(crate) fn run(shell: &mut Shell, secret: &args::SecretArgs) -> Result<(), Failure> {
    let dir = agents::agent_search_paths().secrets;
    let (id, param) = (secret.id.as_str(), secret.param.as_str());
    check_names(id, param)?;
    let root = shell.cib()?.into_root();
    let (element, _) = object::find_resource_element(&root, id)
        .ok_or_else(|| unknown_resource_error(&root, id))?;
    let current = object::get_nvpair(element, AttributeSetKind::Params, param).map(str::to_owned);
    let file = SecretFile::new(&dir, id, param);
    match (secret.what.as_str(), &secret.value) {
        ("set", Some(value)) => {
            distribute_secret(shell, &file, &read_value(value)?)?;
            set_secret_reference(shell, id, param)?;
            match current.as_deref() {
                Some(REFERENCE) => warn_of_old_value(shell, id),
                _ => Ok(()),
            }
        }
        ("set", None) => Err(Failure::usage("no value specified for the secret")
            .with_hint("crm resource secret RESOURCE set PARAMETER VALUE")),
        (_, Some(word)) => Err(Failure::usage(format!("unexpected argument {word:?}"))
            .with_hint("only the `set` subcommand takes a value")),
        ("stash", None) => {
            let value = current.ok_or_else(|| not_set_error(id, param))?;
            if value == REFERENCE {
                return Err(Failure::new(
                    CrmExit::EXISTS,
                    format!("{param} of {id} is already a secret"),
                )
                .with_hint("crm resource secret RESOURCE check PARAMETER"));
            }
            distribute_secret(shell, &file, &value)?;
            set_secret_reference(shell, id, param)
        }
        ("unstash", None) => {
            let value = file.read()?;
            shell.edit(|root| put_pair(root, AttributeSetKind::Params, id, param, Some(&value)))?;
            delete_secret(shell, &file)
        }
        ("delete", None) => {
            shell.edit(|root| put_pair(root, AttributeSetKind::Params, id, param, None))?;
            delete_secret(shell, &file)
        }
        ("show", None) => {
            let value = file.read()?;
            shell.print_line(&value)
        }
        _ => {
            file.read()?;
            match current.as_deref() {
                Some(REFERENCE) => Ok(()),
                Some(_) => Err(Failure::new(
                    CrmExit::CONFIG,
                    format!(
                        "{param} of {id} has a secret file, but the configuration holds a plain \
                         value instead"
                    ),
                )
                .with_hint(
                    "to store the plain value as the secret, run `crm resource secret RESOURCE \
                     stash PARAMETER`",
                )),
                None => Err(not_set_error(id, param)),
            }
        }
    }
}

/// Rejects names that would lead out of the directory of secrets.
pub(super) fn check_names(id: &str, param: &str) -> Result<(), Failure> {
    match [id, param]
        .iter()
        .any(|name| name.is_empty() || name.contains('/') || name.starts_with('.'))
    {
        true => Err(Failure::usage(format!(
            "invalid secret name {id:?}, {param:?}: names must not contain / or start with a dot"
        ))),
        false => Ok(()),
    }
}

fn warn_of_old_value(shell: &mut Shell, id: &str) -> Result<(), Failure> {
    if let Some(node) = running_on(&facts_of(&shell.cib()?), id).filter(|_| shell.access.live()) {
        shell.warn(&format!(
            "{id} is running on {node} with the old value; to apply the new one: crm resource restart {id}"
        ));
    }
    Ok(())
}

fn file_of(secret: &Secret) -> SecretFile {
    SecretFile::new(
        &agents::agent_search_paths().secrets,
        &secret.rsc,
        &secret.param,
    )
}

/// Makes the session refer to the command's secrets, and forgets those that are stored already.
pub(super) fn refer_to_pending(shell: &mut Shell) -> Result<(), Failure> {
    for it in shell.secrets.clone() {
        let refer = |root: &mut Element| {
            put_pair(
                root,
                AttributeSetKind::Params,
                &it.rsc,
                &it.param,
                Some(REFERENCE),
            )
        };
        shell.session()?.edit(refer)?;
    }
    shell
        .secrets
        .retain(|it| file_of(it).read().ok().as_ref() != Some(&it.value));
    Ok(())
}

/// Returns the names of the command's secrets.
pub(super) fn pending_names(shell: &Shell) -> Vec<String> {
    shell
        .secrets
        .iter()
        .map(|it| format!("{}.{}", it.rsc, it.param))
        .collect()
}

/// Has the nodes check a change with the values of the command's secrets, which they do not have yet.
pub(super) fn try_with_pending(
    shell: &mut Shell,
    old: &Element,
    new: &Element,
    devices: DeviceCheck<'_>,
) -> Result<Trial, Failure> {
    let mut new = new.clone();
    for it in &shell.secrets {
        put_pair(
            &mut new,
            AttributeSetKind::Params,
            &it.rsc,
            &it.param,
            Some(&it.value),
        )?;
    }
    let mut trial = try_on_nodes(&mut *shell.access, old, &new, devices);
    let values = Vec::from_iter(shell.secrets.iter().map(|it| it.value.clone()));
    let causes = trial.faults.iter_mut().map(|it| &mut it.1.cause);
    for text in trial.risks.iter_mut().map(|it| &mut it.text).chain(causes) {
        *text = mask_values(text, &values);
    }
    Ok(trial)
}

fn is_in_use(cib: &Element, secret: &Secret) -> bool {
    let resource = object::find_resource_element(cib, &secret.rsc);
    resource.and_then(|(it, _)| object::get_nvpair(it, AttributeSetKind::Params, &secret.param))
        == Some(REFERENCE)
}

/// Fails if a change with automatic rollback would replace a secret that `old` uses. The rollback restores only the
/// configuration, because no earlier value of a secret is stored.
pub(super) fn refuse_irreversible(
    shell: &Shell,
    old: &Element,
    options: &args::CommitArgs,
) -> Result<(), Failure> {
    let used = shell.secrets.iter().filter(|it| is_in_use(old, it));
    let names = Vec::from_iter(used.map(|it| format!("{}.{}", it.rsc, it.param)));
    if names.is_empty() || options.confirm_within.is_none() {
        return Ok(());
    }
    let text = format!(
        "nothing was changed: --confirm-within could not restore the current secret {}",
        names.join(", ")
    );
    Err(Failure::usage(text).with_hint(
        "apply and confirm the file with the current secret first, then apply it with the new one \
         and without --confirm-within",
    ))
}

/// Runs the write of a commit, and stores the command's secrets: new ones before it, so that no start misses one, and
/// those that are in use after it, so that a rejected commit changes nothing.
pub(super) fn store_pending_around<T>(
    shell: &mut Shell,
    old: &Element,
    write: impl FnOnce(&mut Shell) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let (used, new): (Vec<_>, Vec<_>) = std::mem::take(&mut shell.secrets)
        .into_iter()
        .partition(|it| is_in_use(old, it));
    for it in &new {
        distribute_secret(shell, &file_of(it), &it.value)?;
    }
    let result = write(shell)?;
    for it in &used {
        distribute_secret(shell, &file_of(it), &it.value)?;
        warn_of_old_value(shell, &it.rsc)?;
    }
    Ok(result)
}

fn not_set_error(id: &str, param: &str) -> Failure {
    Failure::new(CrmExit::NO_SUCH, format!("{id} has no parameter {param:?}"))
        .with_hint("crm resource secret RESOURCE set PARAMETER VALUE")
}

fn set_secret_reference(shell: &mut Shell, id: &str, param: &str) -> Result<(), Failure> {
    shell.edit(|root| put_pair(root, AttributeSetKind::Params, id, param, Some(REFERENCE)))
}

/// Sends a secret to all online members. Call it before changing the CIB, so that no resource is
/// started with a reference to a missing secret.
fn distribute_secret(shell: &mut Shell, file: &SecretFile, value: &str) -> Result<(), Failure> {
    let secret = Secret {
        rsc: file.rsc.clone(),
        param: file.param.clone(),
        value: value.to_owned(),
        since_ms: None,
    };
    if !shell.access.live() {
        secret.write(&file.dir).map_err(|error| {
            let failure = Failure::from(error);
            let text = format!("failed to write {}: {failure}", file.path().display());
            Failure::new(failure.exit, text)
        })?;
        let root = shell.cib()?.into_root();
        print_manual_copy_hint(shell, file, &member_names(&root));
        return Ok(());
    }
    let responses = broadcast_request(shell, SecretRequest::Keep(secret))?;
    let refused: Vec<String> = responses
        .iter()
        .filter(|response| !response.away)
        .filter_map(|response| Some(format!("{}: {}", response.node, response.why.as_ref()?)))
        .collect();
    if !refused.is_empty() {
        let text = format!(
            "failed to store the secret on some nodes: {}",
            refused.join("; ")
        );
        if !shell.force {
            return Err(Failure::new(CrmExit::ERROR, text).with_hint(format!(
                "the configuration was not changed; fix the problem and retry, or copy {0} and \
                 {0}.sign to those nodes and use --force",
                file.path().display()
            )));
        }
        shell.warn(&text);
    }
    let unreachable: Vec<&str> = responses
        .iter()
        .filter(|response| response.away)
        .map(|response| response.node.as_str())
        .collect();
    if !unreachable.is_empty() {
        shell.warn(&format!(
            "unreachable nodes: {}; they receive the secret when they rejoin",
            unreachable.join(", ")
        ));
    }
    let facts = facts_of(&shell.cib()?);
    let remote = facts.node_order.iter().copied();
    let remote =
        remote.filter(|node| matches!(facts.node_kind(*node), NodeKind::Remote | NodeKind::Guest));
    let remote: Vec<String> = remote
        .map(|node| facts.nodes[node].name.to_string())
        .collect();
    print_manual_copy_hint(shell, file, &remote);
    Ok(())
}

/// Asks the operator to copy the secret to `nodes`, which do not receive it from the cluster.
fn print_manual_copy_hint(shell: &mut Shell, file: &SecretFile, nodes: &[String]) {
    if !nodes.is_empty() {
        shell.warn(&format!(
            "copy {0} and {0}.sign to {1} too: secrets are distributed only to running cluster \
             members",
            file.path().display(),
            nodes.join(", ")
        ));
    }
}

/// Deletes a secret on all reachable nodes. On offline nodes the file remains, unused.
fn delete_secret(shell: &mut Shell, file: &SecretFile) -> Result<(), Failure> {
    if !shell.access.live() {
        return secrets::remove(&file.dir, &file.rsc, &file.param).map_err(|error| {
            let failure = Failure::from(error);
            let text = format!("failed to remove {}: {failure}", file.path().display());
            Failure::new(failure.exit, text)
        });
    }
    let request = SecretRequest::Forget {
        rsc: file.rsc.clone(),
        param: file.param.clone(),
    };
    for response in broadcast_request(shell, request)? {
        if let Some(why) = response.why {
            shell.warn(&format!(
                "failed to delete the secret file on {}: {why}",
                response.node
            ));
        }
    }
    Ok(())
}

/// Sends a request to the daemons of all members.
fn broadcast_request(
    shell: &mut Shell,
    request: SecretRequest,
) -> Result<Vec<SecretResponse>, Failure> {
    send_request(&mut *shell.access, request)
}

/// A secret stored on this host.
struct SecretFile {
    dir: PathBuf,
    rsc: String,
    param: String,
}

impl SecretFile {
    fn new(dir: &Path, rsc: &str, param: &str) -> Self {
        Self {
            dir: dir.to_owned(),
            rsc: rsc.to_owned(),
            param: param.to_owned(),
        }
    }

    fn path(&self) -> PathBuf {
        self.dir.join(&self.rsc).join(&self.param)
    }

    fn read(&self) -> Result<String, Failure> {
        let path = self.path();
        let missing = |error: std::io::Error| {
            let failure = Failure::from(error);
            let text = format!("failed to read {}: {failure}", path.display());
            Failure::new(failure.exit, text)
        };
        let value = std::fs::read(&path).map_err(missing)?;
        let sign = path.with_file_name(format!("{}.sign", self.param));
        let sign = std::fs::read_to_string(sign).map_err(missing)?;
        if sign.split_whitespace().next() != Some(digest::bytes(&value).as_str()) {
            let text = format!("{} does not match its signature", path.display());
            return Err(Failure::new(CrmExit::DIGEST, text)
                .with_hint("set it again: crm resource secret RESOURCE set PARAMETER VALUE"));
        }
        Ok(String::from_utf8_lossy(&value)
            .trim_end_matches('\n')
            .to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn executor_reads_stored_secret() {
        let dir = tempfile::tempdir().expect("create a temporary directory");
        let file = SecretFile::new(dir.path(), "db", "pw");
        let secret = Secret {
            rsc: "db".into(),
            param: "pw".into(),
            value: "s3cret".into(),
            since_ms: None,
        };
        secret.write(dir.path()).expect("written");
        assert_eq!(file.read().ok().as_deref(), Some("s3cret"));
        let mut params = vec![("pw".to_owned(), REFERENCE.to_owned())];
        secrets::resolve(dir.path(), "db", &mut params).expect("readable");
        assert_eq!(params[0].1, "s3cret");
        std::fs::write(file.path(), "other").expect("written");
        assert_eq!(
            file.read().map_err(|failure| failure.exit),
            Err(CrmExit::DIGEST)
        );
    }
}
