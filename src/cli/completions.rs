//! Shell completion scripts, generated from the same definitions as the help.

use std::{io::Write, process::ExitCode};

use clap::{Command, CommandFactory};
use clap_complete::{Shell, generate};

use super::args::CrmArgs;

/// Prints the completion script for `systole`, including its `crm` subcommand, or for `crm` alone.
pub fn print(shell: Shell, program: &str, systole: Command) -> ExitCode {
    let mut command = match program {
        "crm" => CrmArgs::command(),
        _ => systole.mut_subcommand("crm", |_| CrmArgs::command()),
    };
    let mut text = Vec::new();
    generate(shell, &mut command, program, &mut text);
    if program == "crm" {
        text.extend(name_completion_script(shell).as_bytes());
    }
    match std::io::stdout().write_all(&text) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::from(74),
    }
}

/// Returns the script fragment that completes resource and node names by calling `crm` when Tab is
/// pressed. If that finds nothing, the static completions are offered.
fn name_completion_script(shell: Shell) -> &'static str {
    match shell {
        Shell::Bash => {
            "
_crm_with_names() {
    _crm \"$@\"
    local cur=\"${COMP_WORDS[COMP_CWORD]}\" words
    [[ \"$cur\" == -* ]] && return 0
    words=$(\"${COMP_WORDS[0]}\" --complete \"${COMP_WORDS[@]:1:COMP_CWORD-1}\" 2>/dev/null) || return 0
    [[ -n \"$words\" ]] && COMPREPLY=($(compgen -W \"$words\" -- \"$cur\"))
    return 0
}
complete -F _crm_with_names -o bashdefault -o default crm
"
        }
        Shell::Zsh => {
            "
_crm_with_names() {
    local -a found
    [[ $PREFIX == -* ]] || found=(${(f)\"$(${words[1]} --complete ${words[2,CURRENT-1]} 2>/dev/null)\"})
    if (( ${#found} )); then
        compadd -a found
    else
        _crm \"$@\"
    fi
}
compdef _crm_with_names crm
"
        }
        Shell::Fish => {
            "
complete -c crm -f -a '(crm --complete (commandline -opc)[2..-1] 2>/dev/null)'
"
        }
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_has_an_example() {
        fn collect_missing(command: &Command, path: &str, missing: &mut Vec<String>) {
            let shown = command
                .get_subcommands()
                .filter(|inner| !inner.is_hide_set());
            for inner in shown {
                let path = format!("{path} {}", inner.get_name());
                if inner.get_after_help().is_none() {
                    missing.push(path.clone());
                }
                collect_missing(inner, &path, missing);
            }
        }
        let mut missing = Vec::new();
        collect_missing(&CrmArgs::command(), "crm", &mut missing);
        assert_eq!(missing, Vec::<String>::new());
    }

    #[test]
    fn completions_include_subcommands() {
        let mut text = Vec::new();
        generate(Shell::Bash, &mut CrmArgs::command(), "crm", &mut text);
        let text = String::from_utf8(text).expect("text");
        assert!(text.contains("standby") && text.contains("rsc_defaults"));
    }
}
