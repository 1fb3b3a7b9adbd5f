//! `crm_error`: explains result codes.
//! Inputs: codes and their numbering scheme.
//! Outputs: names and descriptions.
//! Side effects: none except its output.

mod table;

use crate::{
    failure::{Failure, errno_message},
    terms::CrmExit,
    tools::{
        options::{OptionParser, help, version},
        tool::Tool,
    },
    xml::Element,
};

use table::{ERRNO_NAMES, EXIT_CODES, LEGACY_RETURN_CODES, RETURN_CODES};

const OPTIONS: &[(char, &str, bool)] = &[
    ('?', "help", false),
    ('h', "help", false),
    ('$', "version", false),
    ('V', "verbose", false),
    ('n', "name", false),
    ('l', "list", false),
    ('X', "exit", false),
    ('r', "rc", false),
    ('\0', "output-as", true),
];

/// The numbering scheme of a code.
#[derive(Clone, Copy)]
enum CodeScheme {
    Legacy,
    Return,
    Exit,
}

/// Runs `crm_error`.
pub fn run(tool: &mut Tool, args: &[String]) -> Result<(), Failure> {
    let mut parser = OptionParser::new(OPTIONS, args);
    let (mut names, mut list, mut numbering) = (false, false, CodeScheme::Legacy);
    while let Some((name, value)) = parser.next()? {
        match name {
            "help" => {
                let what = "show name and meaning of a code";
                return help(tool, "crm_error", what, OPTIONS);
            }
            "version" => return version(tool),
            "name" => names = true,
            "list" => list = true,
            "exit" => numbering = CodeScheme::Exit,
            "rc" => numbering = CodeScheme::Return,
            "output-as" => tool.set_output_format(&value)?,
            "output-to" => tool.redirect_output(&value)?,
            _ => {}
        }
    }
    if list || parser.free.is_empty() {
        for code in numbering.codes() {
            let (name, text) = numbering.describe(code);
            show(tool, code, names.then_some(name), &text);
            if names {
                tool.line(&format!("{code:5}: {name:27} {text}"))?;
            } else {
                tool.line(&format!("{code:5}: {text}"))?;
            }
        }
        return Ok(());
    }
    for word in &parser.free {
        let code: i32 = word.parse().map_err(|_| {
            Failure::usage(format!("{word:?} is not a valid code"))
                .with_hint("codes are numbers; see --list")
        })?;
        let (name, text) = numbering.describe(code);
        show(tool, code, names.then_some(name), &text);
        if names {
            tool.line(&format!("{name} - {text}"))?;
        } else {
            tool.line(&text)?;
        }
    }
    Ok(())
}

fn show(tool: &mut Tool, code: i32, name: Option<&str>, text: &str) {
    tool.element(
        Element::new("result-code")
            .with("code", code.to_string())
            .with_some("name", name)
            .with("description", text),
    );
}

impl CodeScheme {
    /// Returns all known codes.
    fn codes(self) -> Vec<i32> {
        let system = ERRNO_NAMES.iter().map(|(code, _)| *code);
        match self {
            CodeScheme::Exit => EXIT_CODES.iter().map(|(code, _)| *code).collect(),
            CodeScheme::Legacy => system
                .chain(LEGACY_RETURN_CODES.iter().map(|row| row.0))
                .collect(),
            CodeScheme::Return => RETURN_CODES.iter().map(|row| row.0).chain(system).collect(),
        }
    }

    /// Returns the name and description of a code.
    fn describe(self, code: i32) -> (&'static str, String) {
        let system = |code: i32| {
            let name = ERRNO_NAMES.iter().find(|(known, _)| *known == code);
            (
                name.map_or("Unknown", |(_, name)| *name),
                errno_message(code),
            )
        };
        match self {
            CodeScheme::Exit => {
                let name = EXIT_CODES.iter().find(|(known, _)| *known == code);
                let name = name.map_or("CRM_EX_UNKNOWN", |(_, name)| *name);
                (name, CrmExit(code).text().to_owned())
            }
            CodeScheme::Legacy => {
                // Accept negative values too: functions that fail return the negated code.
                let code = code.saturating_abs();
                match LEGACY_RETURN_CODES.iter().find(|row| row.0 == code) {
                    Some((_, name, text)) => (*name, (*text).to_owned()),
                    None if code == 0 => ("pcmk_ok", "OK".to_owned()),
                    None => system(code),
                }
            }
            CodeScheme::Return => match RETURN_CODES.iter().find(|row| row.0 == code) {
                Some((_, name, text)) => (*name, (*text).to_owned()),
                None if code < 0 => ("Unknown", "Error".to_owned()),
                None => system(code),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolves_codes_in_each_numbering() {
        let of = |numbering: CodeScheme, code| {
            let (name, text) = numbering.describe(code);
            format!("{name} - {text}")
        };
        assert_eq!(of(CodeScheme::Exit, 105), "CRM_EX_NOSUCH - No such object");
        assert_eq!(of(CodeScheme::Legacy, -205), of(CodeScheme::Legacy, 205));
        assert_eq!(of(CodeScheme::Legacy, 5), "EIO - Input/output error");
        assert_eq!(
            of(CodeScheme::Return, -1005),
            "pcmk_rc_node_unknown - Node not found"
        );
        assert_eq!(of(CodeScheme::Return, -9), "Unknown - Error");
        for numbering in [CodeScheme::Exit, CodeScheme::Legacy, CodeScheme::Return] {
            let codes = numbering.codes();
            assert!(codes.windows(2).all(|two| two[0] < two[1]), "{codes:?}");
        }
    }
}
