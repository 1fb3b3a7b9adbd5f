//! `crm configure edit`: opens objects in an editor and reads them back when it exits.

use std::path::Path;

use crate::{
    access::store_atomically, cmd::commit::apply_change, failure::Failure,
    ops::configuration::replace_objects, shell::Shell, terms::CrmExit,
    waiting::ForegroundChildGuard,
};

/// Edits the objects in `ids`, or all objects if it is empty.
pub(super) fn edit(shell: &mut Shell, ids: &[String]) -> Result<(), Failure> {
    let session = shell.session()?;
    if let Some(missing) = ids.iter().find(|id| session.document.find(id).is_none()) {
        return Err(
            Failure::new(CrmExit::NO_SUCH, format!("there is no object {missing:?}"))
                .with_hint("crm configure show lists all objects"),
        );
    }
    let text = match ids {
        [] => session.document.show(|_, _| true),
        ids => ids
            .iter()
            .filter_map(|id| session.document.text(id))
            .map(|text| text + "\n")
            .collect(),
    };
    let dir = std::env::temp_dir().join(format!("crm-{}", uuid::Uuid::new_v4()));
    std::fs::create_dir(&dir)?;
    let file = dir.join("configuration.crm");
    let result =
        store_atomically(&file, &text).and_then(|()| edit_until_valid(shell, ids, &text, &file));
    // Delete the file, unless it holds edits by the user that could not be applied.
    if result.is_ok() || std::fs::read_to_string(&file).is_ok_and(|content| content == text) {
        // A leftover copy in a private directory is harmless.
        let _ = std::fs::remove_dir_all(&dir);
        return result;
    }
    result.map_err(|failure| {
        let saved_note = format!("your edits are saved in {}", file.display());
        let help = match &failure.help {
            Some(help) => format!("{help}; {saved_note}"),
            None => saved_note,
        };
        failure.with_hint(help)
    })
}

/// Reopens the editor until the text parses or the user gives up.
fn edit_until_valid(
    shell: &mut Shell,
    ids: &[String],
    text: &str,
    file: &Path,
) -> Result<(), Failure> {
    loop {
        run_editor(file)?;
        let new =
            crate::decode::decode_configuration(&file.to_string_lossy(), &std::fs::read(file)?)?;
        if new == text {
            return shell.print_line("nothing changed");
        }
        match apply_edited_text(shell, ids, &new) {
            Err(failure) if shell.person && failure.source.is_some() => {
                shell.fail(&failure);
                if !shell.confirm("Edit it again?")? {
                    return Err(Failure::new(failure.exit, "nothing was changed"));
                }
            }
            result => return result,
        }
    }
}

/// Replaces the objects in `ids` (all objects if it is empty) with those defined in `new`.
pub(super) fn apply_edited_text(
    shell: &mut Shell,
    ids: &[String],
    new: &str,
) -> Result<(), Failure> {
    let mut also_deleted = Vec::new();
    apply_change(shell, |session| {
        also_deleted = replace_objects(&mut session.document, ids, new)?;
        Ok(())
    })?;
    let mut also_deleted = also_deleted.iter().filter(|id| !ids.contains(id));
    also_deleted.try_for_each(|id| shell.print_line(&format!("also deleted: {id}")))
}

/// Runs the editor on the file.
fn run_editor(file: &Path) -> Result<(), Failure> {
    let editor = std::env::var("EDITOR")
        .or_else(|_| std::env::var("VISUAL"))
        .unwrap_or_else(|_| "vi".to_owned());
    let mut words = editor.split_whitespace();
    let _foreground = ForegroundChildGuard::begin();
    #[expect(
        clippy::disallowed_methods,
        reason = "an editor needs the terminal, which crate::process does not pass on"
    )]
    let status = std::process::Command::new(words.next().unwrap_or("vi"))
        .args(words)
        .arg(file)
        .status()
        .map_err(|error| {
            Failure::new(
                CrmExit::OS_FILE,
                format!("failed to run the editor {editor:?}: {error}"),
            )
            .with_hint("set EDITOR")
        })?;
    if !status.success() {
        return Err(Failure::new(
            CrmExit::ERROR,
            format!("the editor {editor:?} failed; nothing was changed"),
        ));
    }
    Ok(())
}
