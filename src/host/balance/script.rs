//! The check and notify scripts of a virtual server.

use super::config::Program;
use crate::process::script::Script;

pub(super) fn script_of(program: &Program) -> Script {
    let user = program.user.as_ref();
    Script {
        words: program.words.clone(),
        user: user.map(|it| format!("{}:{}", it.name, it.group.as_deref().unwrap_or_default())),
    }
}
