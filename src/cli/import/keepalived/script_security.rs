//! Applies keepalived's rules on who runs a script, and which scripts are not run at all. Like
//! keepalived, it checks users and permissions when it reads the file.

use crate::blocks::{COMMAND_KEYWORDS, Item};
use crate::import::ImportContext;
use crate::import::draft::ImportBuilder;

use super::read::user_words;

/// The user that runs scripts if it exists and the file names no other.
const DEFAULT_USER: &str = "keepalived_script";
/// Starts the note on a script that is left out.
const DISABLED_SCRIPT_NOTE: &str = "keepalived does not run this script";

/// The owner and mode of a program, or of a directory on the way to it.
#[derive(Debug, Clone)]
pub(crate) struct PathPermissions {
    pub(crate) path: String,
    pub(crate) is_dir: bool,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) mode: u32,
}

impl PathPermissions {
    fn is_writable_by_others_than_root(&self) -> bool {
        let is_sticky = self.is_dir && self.mode & 0o1000 != 0;
        let is_shared = self.mode & 0o002 != 0 || self.gid != 0 && self.mode & 0o020 != 0;
        self.uid != 0 || is_shared && !is_sticky
    }

    fn is_executable_by(&self, (uid, gid): (u32, u32)) -> bool {
        let bit = match () {
            () if uid == self.uid => 0o100,
            () if gid == self.gid => 0o010,
            () => 0o001,
        };
        self.mode & bit != 0
    }
}

struct ScriptFilter<'a> {
    context: &'a ImportContext<'a>,
    /// The default user and group; empty if there is none.
    default: Vec<String>,
    is_enforced: bool,
    /// Whether a remaining script runs as the default user.
    is_default_used: bool,
    /// The names of the `vrrp_script` blocks that were left out.
    removed_checks: Vec<String>,
}

/// Removes the scripts that keepalived does not run. Returns the user of the other scripts, if the
/// file does not name it and it is not root.
pub(super) fn apply(
    items: &mut Vec<Item>,
    context: &ImportContext<'_>,
    builder: &mut ImportBuilder,
) -> Option<String> {
    let globals = items.iter().filter(|it| it.is("global_defs"));
    let mut globals = globals.flat_map(|it| it.block.iter().flatten());
    let is_enforced = globals.clone().any(|it| it.is("enable_script_security"));
    let named = globals
        .rfind(|it| it.is("script_user"))
        .map(|it| it.words[1..].to_vec());
    let implied = (named.is_none() && (context.find_user)(DEFAULT_USER, None).is_some())
        .then(|| DEFAULT_USER.to_owned());
    let mut filter = ScriptFilter {
        context,
        default: named.unwrap_or_else(|| implied.iter().cloned().collect()),
        is_enforced,
        is_default_used: false,
        removed_checks: Vec::new(),
    };
    filter.remove_scripts(items, builder);
    remove_tracks(items, &filter.removed_checks);
    implied.filter(|_| filter.is_default_used)
}

/// Returns the command and the user of a line or block that is a script.
fn script_of(item: &Item) -> Option<(&str, &[String])> {
    let find = |word| item.block.iter().flatten().rfind(|it| it.is(word));
    let command = match item.words.first()?.as_str() {
        "vrrp_script" => find("script")?,
        "MISC_CHECK" => find("misc_path")?,
        word if COMMAND_KEYWORDS.contains(&word) => {
            return Some((item.words.get(1)?, user_words(item)));
        }
        _ => return None,
    };
    Some((
        command.words.get(1)?,
        find("user").map_or(&[], |it| &it.words[1..]),
    ))
}

impl ScriptFilter<'_> {
    fn remove_scripts(&mut self, items: &mut Vec<Item>, builder: &mut ImportBuilder) {
        items.retain_mut(|item| {
            let Some((command, user)) = script_of(item) else {
                item.block
                    .iter_mut()
                    .for_each(|it| self.remove_scripts(it, builder));
                return true;
            };
            let Some(why) = self.objection(command, user) else {
                self.is_default_used |= user.is_empty();
                return true;
            };
            let next = if self.context.pair.is_some() {
                "reload"
            } else {
                "import again"
            };
            let text = format!("{DISABLED_SCRIPT_NOTE}, so it is left out: {why}, and {next}");
            // A cluster's configuration may be imported on a host that differs from its nodes.
            match self.context.pair {
                Some(_) => builder.note_mistake(&item.at, item.text(), text),
                None => builder.note_warning(&item.at, item.text(), text),
            }
            if item.is("vrrp_script") {
                self.removed_checks.extend(item.words.get(1).cloned());
            }
            false
        });
    }

    /// Returns why keepalived would not run a command, and the remedy.
    fn objection(&self, command: &str, user: &[String]) -> Option<String> {
        let program = command.split_whitespace().next()?.trim_matches(['\'', '"']);
        if self.context.pair.is_some() && !program.starts_with('<') {
            let mut parts = (self.context.path_permissions)(program).into_iter();
            if (self.context.read_program)(program).is_none()
                || parts.any(|it| it.mode & 0o111 == 0)
            {
                return Some(format!(
                    "{program} is missing or not executable; install it"
                ));
            }
            if let Some(name) = user
                .first()
                .or(self.default.first())
                .filter(|it| (self.context.find_user)(it, None).is_none())
            {
                return Some(format!("there is no user {name}; create it"));
            }
        }
        let user = if user.is_empty() {
            &self.default[..]
        } else {
            user
        };
        let (name, ids) = match user {
            [] if self.is_enforced => {
                return Some(format!(
                    "enable_script_security needs the user {DEFAULT_USER}, which this host lacks; \
                     create it or set script_user"
                ));
            }
            [] => return None,
            [name, group @ ..] => (
                name,
                (self.context.find_user)(name, group.first().map(String::as_str))?,
            ),
        };
        let mut parts = (self.context.path_permissions)(program).into_iter();
        if ids.0 != 0 {
            let path = parts.find(|it| !it.is_executable_by(ids))?.path;
            return Some(format!(
                "user {name} may not execute {path}; change its permissions"
            ));
        }
        let path = parts
            .find(|it| self.is_enforced && it.is_writable_by_others_than_root())?
            .path;
        Some(format!(
            "it would run as root, but other users can change {path}; make only root able to write \
             to it"
        ))
    }
}

fn remove_tracks(items: &mut [Item], checks: &[String]) {
    for item in items {
        let is_list = item.is("track_script");
        if let Some(block) = &mut item.block {
            block.retain(|line| !(is_list && checks.iter().any(|name| line.is(name))));
            remove_tracks(block, checks);
        }
    }
}
