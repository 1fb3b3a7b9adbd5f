//! `crm resource secret`: stores a parameter's value in a file readable only by root, and `lrm://`
//! in its place in the CIB. // rules/cluster §14.4

use std::path::{Path, PathBuf};

use crate::{
    access::send_request,
    args,
    failure::Failure,
    ops::{
        agents,
        object::{self, AttributeSetKind},
        resource::{put_pair, unknown_resource_error},
        secrets::{distribute, names_in, old_value_warning},
    },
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
    let warning = old_value_warning(&mut *shell.access, id)?;
    warning.inspect(|it| shell.warn(it));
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

/// Makes the next commit store the secrets of the resource `old` for the id `new`.
pub(super) fn carry_over(shell: &mut Shell, old: &str, new: &str) -> Result<(), Failure> {
    if !shell.access.live() {
        return Ok(());
    }
    let found = shell.session()?.document.find(old);
    let names = found.into_iter().flat_map(|it| names_in(it.1));
    for param in Vec::from_iter(names.map(str::to_owned)) {
        check_names(new, &param)?;
        let pending = (shell.secrets.iter()).position(|it| it.rsc == old && it.param == param);
        let value = match pending {
            Some(at) => shell.secrets.remove(at).value,
            None => SecretFile::new(&agents::agent_search_paths().secrets, old, &param).read()?,
        };
        shell.secrets.push(Secret {
            rsc: new.to_owned(),
            param,
            value,
            since_ms: None,
        });
    }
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

fn not_set_error(id: &str, param: &str) -> Failure {
    Failure::new(CrmExit::NO_SUCH, format!("{id} has no parameter {param:?}"))
        .with_hint("crm resource secret RESOURCE set PARAMETER VALUE")
}

fn set_secret_reference(shell: &mut Shell, id: &str, param: &str) -> Result<(), Failure> {
    shell.edit(|root| put_pair(root, AttributeSetKind::Params, id, param, Some(REFERENCE)))
}

fn distribute_secret(shell: &mut Shell, file: &SecretFile, value: &str) -> Result<(), Failure> {
    let secret = Secret {
        rsc: file.rsc.clone(),
        param: file.param.clone(),
        value: value.to_owned(),
        since_ms: None,
    };
    let warnings = distribute(&mut *shell.access, &secret, shell.force)?;
    warnings.iter().for_each(|it| shell.warn(it));
    Ok(())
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
