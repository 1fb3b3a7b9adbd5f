//! `crm_shadow`: manages shadow CIBs. Other tools edit a shadow CIB, and it is then committed or
//! discarded as a whole.
//!
//! A shadow CIB is a file. While `CIB_shadow` names a shadow CIB, every tool reads and writes that
//! file instead of the cluster. Only this tool accesses both.

use std::{
    ffi::{OsStr, OsString},
    path::Path,
    process::Command as Program,
};

use crate::{
    access, api_version,
    cib::patch,
    failure::Failure,
    ops::shadow,
    show::xml::text_element,
    terms::CrmExit,
    tools::{
        option_scope::warn_about_unused,
        options::{OptionParser, help, version},
        tool::Tool,
    },
    xml::{Element, write},
};

use super::diff;

const OPTIONS: &[(char, &str, bool)] = &[
    ('?', "help", false),
    ('h', "help", false),
    ('$', "version", false),
    ('V', "verbose", false),
    ('w', "which", false),
    ('p', "display", false),
    ('E', "edit", false),
    ('d', "diff", false),
    ('F', "file", false),
    ('c', "create", true),
    ('e', "create-empty", true),
    ('C', "commit", true),
    ('D', "delete", true),
    ('r', "reset", true),
    ('s', "switch", true),
    ('f', "force", false),
    ('b', "batch", false),
    ('a', "all", false),
    ('v', "validate-with", true),
    ('\0', "output-as", true),
];

#[derive(Default)]
struct ShadowArgs {
    force: bool,
    batch: bool,
    all: bool,
    schema: Option<String>,
}

/// Runs `crm_shadow`.
pub fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let mut parser = OptionParser::new(OPTIONS, args);
    let mut options = ShadowArgs::default();
    let mut command = None;
    while let Some((name, value)) = parser.next()? {
        match name {
            "help" => {
                let what = "test configuration changes on a shadow CIB";
                return help(tool, "crm_shadow", what, OPTIONS);
            }
            "version" => return version(tool),
            "force" => options.force = true,
            "batch" => options.batch = true,
            "all" => options.all = true,
            "validate-with" => options.schema = Some(value),
            "output-as" => tool.set_output_format(&value)?,
            "output-to" => tool.redirect_output(&value)?,
            "verbose" => {}
            _ => command = Some((name, value)),
        }
    }
    let (command, name) = command.ok_or_else(|| {
        Failure::usage("no query or command was given")
            .with_hint("one of --which, --display, --diff, --file, --edit, --create, --create-empty, --commit, --delete, --reset, --switch; see --help")
    })?;
    warn_about_unused(tool, "crm_shadow", &[command], &parser);
    if matches!(command, "which" | "display" | "edit" | "diff" | "file") {
        return query(tool, command);
    }
    shadow::validate_name(&name)?;
    tool.access = access::open_without_shadow();
    match command {
        "create" => {
            shadow::create(&mut *tool.access, &name, options.force)?;
            enter_new_shadow(tool, &name, &options)
        }
        "create-empty" => {
            let schema = shadow::create_empty(&name, options.schema.as_deref(), options.force)?;
            tool.line(&format!("Created new {schema} configuration"))?;
            enter_new_shadow(tool, &name, &options)
        }
        "reset" => {
            let what =
                "The reset command overwrites the shadow copy with the active configuration.";
            // Pacemaker 3.0 requires --force for a reset. Clients written for Pacemaker 2.1 omit
            // --force in two cases: when they reset the active shadow CIB, and when they reset an
            // existing shadow CIB while none is active.
            let none_active = access::active_shadow().is_none();
            let exists = access::shadow_file(OsStr::new(&name)).exists();
            let force_implied = is_active_shadow(&name) && !api_version::expects_current_tools()
                || none_active && exists;
            require_force(
                &name,
                options.force || force_implied,
                what,
                "the shadow copy",
            )?;
            shadow::reset_to_active(&mut *tool.access, &name)?;
            enter_new_shadow(tool, &name, &options)
        }
        "commit" => {
            let what = "The commit command overwrites the active cluster configuration.";
            require_force(&name, options.force, what, "the cluster")?;
            shadow::overwrite_active(&mut *tool.access, &name, options.all)
        }
        "delete" => {
            let what = "The delete command removes the specified shadow file.";
            require_force(&name, options.force, what, "the shadow file")?;
            shadow::delete(&name)?;
            if !is_active_shadow(&name) {
                return Ok(());
            }
            let text = "Remember to unset the CIB_shadow variable by entering the following into your \
                        shell:\n\tunset CIB_shadow";
            print_instruction(tool, text)
        }
        _ => {
            shadow::read(OsStr::new(&name))?;
            enter(
                tool,
                &name,
                &options,
                "To switch to the named shadow instance, enter",
            )
        }
    }
}

fn query(tool: &mut Tool, what: &str) -> Result<(), Failure> {
    let active = access::active_shadow().ok_or_else(|| {
        Failure::new(CrmExit::NO_SUCH, "No active shadow configuration defined")
            .with_hint("set CIB_shadow to the name of a shadow CIB")
    })?;
    let shown = active.to_string_lossy().into_owned();
    let file = access::shadow_file(&active);
    let element = Element::new("shadow").with("instance", &shown);
    match what {
        "which" => {
            tool.element(element);
            tool.line(&shown)
        }
        "file" => {
            let path = file.display().to_string();
            tool.element(element.with("file", &path));
            tool.line(&path)
        }
        "display" => {
            let text = write::pretty(shadow::read(&active)?.root());
            tool.element(element.with_child(text_element("content", &text)));
            tool.line(text.trim_end())
        }
        "edit" => edit(&active, &file),
        _ => {
            let new = shadow::read(&active)?.into_root();
            tool.access = access::open_without_shadow();
            let old = shadow::active_cib(&mut *tool.access)?.into_root();
            let patch = patch::diff_in_order(&old, &new);
            if patch.changes.is_empty() {
                tool.element(element);
                return Ok(());
            }
            let text = write::pretty(&patch.to_element());
            tool.element(element.with_child(text_element("xml-patchset", &text)));
            for line in diff::format_patch(&patch) {
                tool.line(&line)?;
            }
            Err(Failure::new(CrmExit::ERROR, ""))
        }
    }
}

fn is_active_shadow(name: &str) -> bool {
    access::active_shadow().is_some_and(|active| active == *name)
}

/// Requires --force for a command that overwrites or deletes.
fn require_force(name: &str, force: bool, what: &str, object: &str) -> Result<(), Failure> {
    if force {
        return Ok(());
    }
    let mut text = vec![what.to_owned()];
    if let Some(active) = access::active_shadow().filter(|active| *active != *name) {
        text.push(format!(
            "Additionally, the supplied shadow instance ({name}) is not the same as the active one ({}).",
            active.to_string_lossy()
        ));
    }
    text.push(format!(
        "To prevent accidental destruction of {object}, the --force flag is required in order to proceed."
    ));
    Err(Failure::usage(text.join("\n")))
}

fn enter_new_shadow(tool: &mut Tool, name: &str, options: &ShadowArgs) -> Result<(), Failure> {
    let what = "A new shadow instance was created. To begin using it, enter";
    enter(tool, name, options, what)
}

/// Prints how to activate a shadow CIB, or starts a shell in which it is active.
fn enter(tool: &mut Tool, name: &str, options: &ShadowArgs, what: &str) -> Result<(), Failure> {
    let terminal = std::io::IsTerminal::is_terminal(&std::io::stdin());
    if options.batch || tool.is_xml() || !terminal || is_active_shadow(name) {
        let text = format!("{what} the following into your shell:\n\texport CIB_shadow={name}");
        return print_instruction(tool, &text);
    }
    let shell = std::env::var_os("SHELL").unwrap_or_else(|| OsString::from("/bin/sh"));
    tool.line("Type Ctrl-D to leave the shadow CIB shell")?;
    let mut program = terminal_program(&shell);
    program.env("CIB_shadow", name);
    program.env("PS1", format!("shadow[{name}] # "));
    // Ignore the exit status of the user's shell.
    program.status().map(|_| ()).map_err(|error| {
        Failure::new(
            CrmExit::OS_FILE,
            format!("failed to run {shell:?}: {error}"),
        )
        .with_hint("set SHELL, or use --batch")
    })
}

fn print_instruction(tool: &mut Tool, text: &str) -> Result<(), Failure> {
    tool.element(text_element("instruction", text));
    tool.line(text)
}

#[expect(
    clippy::disallowed_methods,
    reason = "a shell and an editor need the terminal, which crate::process does not pass on"
)]
fn terminal_program(program: &OsStr) -> Program {
    Program::new(program)
}

fn edit(name: &OsStr, file: &Path) -> Result<(), Failure> {
    shadow::read(name)?;
    let editor = std::env::var("EDITOR").map_err(|_| {
        Failure::new(CrmExit::NO_SUCH, "no editor is configured").with_hint("set EDITOR")
    })?;
    let mut words = editor.split_whitespace();
    let mut program = terminal_program(OsStr::new(words.next().unwrap_or("vi")));
    let status = program.args(words).arg(file).status().map_err(|error| {
        Failure::new(
            CrmExit::OS_FILE,
            format!("failed to run the editor {editor:?}: {error}"),
        )
        .with_hint("set EDITOR")
    })?;
    if status.success() {
        return Ok(());
    }
    let message = format!("the editor {editor:?} failed");
    Err(Failure::new(CrmExit::ERROR, message))
}
