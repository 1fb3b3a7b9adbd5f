//! Structural rules that lints cannot enforce: layering, purity, module headers and file length.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The top-level modules of [`CRATES`] in dependency order: each imports only itself and earlier ones.
const ORDER: [&str; 47] = [
    "seeded",
    "terms",
    "xml",
    "cib",
    "language",
    "graph",
    "policy",
    "simulate",
    "clock",
    "control_socket",
    "counts",
    "crypto",
    "files",
    "progress_wire",
    "wire",
    "process",
    "ocf",
    "sbd",
    "blocks",
    "net",
    "vip",
    "pair_control",
    "balance",
    "keepalived",
    "vrrp",
    "pair",
    "in_process",
    "health_check",
    "kernel_events",
    "agents",
    "link",
    "lifecycle",
    "two_node",
    "raft",
    "op_digest",
    "degradation",
    "node_state",
    "presence",
    "coordinator",
    "executor",
    "fencer",
    "attributes",
    "alerts",
    "node",
    "progress",
    "rpc",
    "readiness",
];

/// Crates that consist of several layered components. Each of the other crates is one component, so
/// the compiler checks its imports.
const CRATES: [&str; 4] = ["core/", "host/", "protocol/", "cluster/"];

/// Modules that never import each other; `node` and `daemon` connect them.
const SIBLINGS: [&str; 7] = [
    "raft",
    "presence",
    "coordinator",
    "executor",
    "fencer",
    "attributes",
    "alerts",
];

/// Layers of the crates `admin` and `cli`, lowest first: a file imports its own layer and those below it.
const CLI: [&str; 34] = [
    "out",
    "terminal",
    "links",
    "failure",
    "decode",
    "duration",
    "waiting",
    "schemas",
    "corosync_conf",
    "api_version",
    "scheduler_inputs",
    "bootstrap",
    "agent_paths",
    "masking",
    "access",
    "ops",
    "show",
    "analysis",
    "change",
    "reports",
    "completion",
    "import",
    "watch",
    "args",
    "shell",
    "cmd",
    "tools",
    "dispatch",
    "completions",
    "complete",
    "prompt",
    "man",
    "entry",
    "tests",
];

/// Shell commands and Pacemaker's tools never call each other: shared logic is in `ops`.
const FRONT_ENDS: [&str; 2] = ["cmd", "tools"];

/// Maximum number of files in an import cycle.
const LARGEST_CYCLE: usize = 6;

/// Modules that use no clock, file, network, process or random number. Their tests are exempt.
const PURE: [&str; 13] = [
    "blocks",
    "terms",
    "wire",
    "xml",
    "cib",
    "language",
    "graph",
    "policy",
    "simulate",
    "lifecycle",
    "node",
    "cli/import",
    "cli/watch",
];

const IMPURE: [&str; 12] = [
    "std::time::SystemTime",
    "std::time::Instant",
    "tokio::",
    "std::fs",
    "std::net::TcpStream",
    "std::net::UdpSocket",
    "std::process",
    "std::env",
    "rand::",
    "crate::clock",
    "Mono::now",
    "std::thread",
];

/// Maximum number of lines in a file, including its tests.
const LONGEST: usize = 900;

/// Files that may exceed `LONGEST`, each with its own limit. These limits may only be lowered.
const LONGER: [(&str, usize); 0] = [];

struct Source {
    /// The file's path relative to `src`, with `/` as the separator.
    name: String,
    text: String,
}

impl Source {
    /// Returns the file's path without the directory of a crate in `CRATES`.
    fn within(&self) -> &str {
        let mut crates = CRATES.iter();
        crates
            .find_map(|folder| self.name.strip_prefix(folder))
            .unwrap_or(&self.name)
    }

    /// Returns the file's component: its top-level directory, or its own name if it is in none.
    fn component(&self) -> &str {
        let first = self
            .within()
            .split('/')
            .next()
            .expect("split yields at least one part");
        first.strip_suffix(".rs").unwrap_or(first)
    }

    fn is_in_stack(&self) -> bool {
        self.within() != self.name
    }

    fn is_test(&self) -> bool {
        self.name.ends_with("/tests.rs") || self.name.contains("/tests/")
    }

    /// Returns the file's text up to its first `#[cfg(test)]`.
    fn code(&self) -> &str {
        let end = self.text.find("#[cfg(test)]").unwrap_or(self.text.len());
        &self.text[..end]
    }

    /// Returns the lines of code with their 1-based numbers, omitting comment lines.
    fn code_lines(&self) -> impl Iterator<Item = (usize, &str)> {
        let lines = self
            .code()
            .lines()
            .enumerate()
            .map(|(at, line)| (at + 1, line.trim()));
        lines.filter(|(_, line)| !line.starts_with("//"))
    }
}

fn sources() -> Vec<Source> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let (mut open, mut found) = (vec![root.clone()], Vec::new());
    while let Some(folder) = open.pop() {
        for entry in std::fs::read_dir(&folder).expect("a readable source folder") {
            let path = entry.expect("a folder entry").path();
            if path.is_dir() {
                open.push(path);
            } else if path.extension().is_some_and(|end| end == "rs") {
                found.push(source(&root, path));
            }
        }
    }
    found.sort_by(|a, b| a.name.cmp(&b.name));
    found
}

fn source(root: &Path, path: PathBuf) -> Source {
    let relative = path.strip_prefix(root).expect("found below it");
    let name = relative.to_string_lossy().replace('\\', "/");
    Source {
        name,
        text: std::fs::read_to_string(&path).expect("a readable source file"),
    }
}

fn assert_none(complaints: Vec<String>) {
    assert!(complaints.is_empty(), "\n{}\n", complaints.join("\n"));
}

/// Top-level modules named by `crate::...` in a line, also in `use crate::{a, b}`.
fn components_in(line: &str) -> Vec<&str> {
    let mut components = Vec::new();
    for (at, _) in line.match_indices("crate::") {
        // `$crate::` and `pub(in crate::...)` name components too; `mycrate::` does not.
        let before = line[..at].chars().next_back();
        if before.is_some_and(|c| c.is_alphanumeric() || c == '_') {
            continue;
        }
        let rest = &line[at + "crate::".len()..];
        let list = match rest.strip_prefix('{') {
            Some(list) => list.split(',').map(str::trim).collect(),
            None => vec![rest],
        };
        for word in list {
            let end = word
                .find(|c: char| !c.is_alphanumeric() && c != '_')
                .unwrap_or(word.len());
            components.push(&word[..end]);
        }
    }
    components
}

#[test]
fn modules_import_only_earlier_modules() {
    let place: BTreeMap<&str, usize> = ORDER
        .iter()
        .enumerate()
        .map(|(at, component)| (*component, at))
        .collect();
    let mut complaints = Vec::new();
    for source in sources().iter().filter(|source| !source.is_test()) {
        let component = source.component();
        if !source.is_in_stack() || ["lib", "build"].contains(&component) {
            continue;
        }
        let Some(own) = place.get(component) else {
            complaints.push(format!(
                "src/{}: component `{component}` has no place in tests/suite/tidy.rs",
                source.name
            ));
            continue;
        };
        for (number, line) in source.code_lines() {
            for other in components_in(line) {
                let wrong = if place.get(other).is_some_and(|other| other > own) {
                    "which stands below it"
                } else if component != other
                    && SIBLINGS.contains(&component)
                    && SIBLINGS.contains(&other)
                {
                    "its sibling: they meet in `node`"
                } else {
                    continue;
                };
                complaints.push(format!(
                    "src/{}:{number}: {component} imports {other}, {wrong}",
                    source.name
                ));
            }
        }
    }
    assert_none(complaints);
}

/// An edit to Raft or to a state machine must not rebuild the tools.
#[test]
fn tools_do_not_depend_on_the_cluster_crate() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut complaints = Vec::new();
    for name in ["core", "host", "protocol", "admin", "cli", "web", "lab"] {
        let manifest = root.join(name).join("Cargo.toml");
        let text = std::fs::read_to_string(manifest).expect("a readable manifest");
        for other in ["systole-cluster", "systole-daemon", "openraft", "redb"] {
            if text.contains(other) {
                complaints.push(format!("src/{name} depends on {other}"));
            }
        }
    }
    assert_none(complaints);
}

#[test]
fn pure_modules_do_no_io() {
    let mut complaints = Vec::new();
    for source in sources().iter().filter(|source| !source.is_test()) {
        if !PURE.iter().any(|component| {
            source.name.starts_with(&format!("{component}/")) || source.component() == *component
        }) {
            continue;
        }
        // Importing `Mono` is allowed: a timestamp is just a value, and only reading the current
        // time is impure.
        let lines = source
            .code_lines()
            .filter(|(_, line)| *line != "use crate::clock::Mono;");
        for (number, line) in lines {
            for word in IMPURE.iter().filter(|word| line.contains(**word)) {
                complaints.push(format!(
                    "src/{}:{number}: {word} in a pure component",
                    source.name
                ));
            }
        }
    }
    assert_none(complaints);
}

/// Each `mod.rs` states its inputs, outputs and side effects.
#[test]
fn every_module_has_a_header() {
    let mut complaints = Vec::new();
    for source in sources()
        .iter()
        .filter(|source| source.name.ends_with("mod.rs"))
    {
        let header: Vec<&str> = source
            .text
            .lines()
            .take_while(|line| line.starts_with("//!"))
            .collect();
        let starts = |word: &str| header.iter().any(|line| line.contains(&format!("{word}:")));
        for word in ["Inputs", "Outputs", "Side effects"]
            .into_iter()
            .filter(|word| !starts(word))
        {
            complaints.push(format!(
                "src/{}: the header has no line `{word}:`",
                source.name
            ));
        }
    }
    assert_none(complaints);
}

#[test]
fn files_stay_short() {
    let allowed: BTreeMap<&str, usize> = LONGER.into_iter().collect();
    let mut complaints = Vec::new();
    for source in sources() {
        let lines = source.text.lines().count();
        let limit = allowed
            .get(source.name.as_str())
            .copied()
            .unwrap_or(LONGEST);
        if lines > limit {
            complaints.push(format!(
                "src/{}: {lines} lines, more than {limit}: find the second concept",
                source.name
            ));
        } else if limit > LONGEST && lines <= LONGEST {
            complaints.push(format!(
                "src/{}: short again, remove it from LONGER",
                source.name
            ));
        }
    }
    assert_none(complaints);
}

/// A function ends at the first line that closes a brace at its own indentation, as rustfmt puts it.
#[test]
fn daemon_functions_stay_short() {
    const LONGEST_FUNCTION: usize = 100;
    let start =
        regex::Regex::new(r"^( *)(pub(\(.*?\))? )?(const |async )*fn (\w+).*[^;}]$").unwrap();
    let (mut complaints, mut count) = (Vec::new(), 0);
    for source in sources().iter().filter(|it| it.name.starts_with("daemon/")) {
        let lines: Vec<&str> = source.text.lines().collect();
        for (at, line) in lines.iter().enumerate() {
            let Some(found) = start.captures(line) else {
                continue;
            };
            let end = format!("{}}}", &found[1]);
            let length = 1 + lines[at..].iter().take_while(|it| **it != end).count();
            count += 1;
            if length > LONGEST_FUNCTION {
                let (file, name) = (&source.name, &found[5]);
                complaints.push(format!(
                    "src/{file}: `{name}` has {length} lines, more than {LONGEST_FUNCTION}"
                ));
            }
        }
    }
    assert!(count > 500, "only {count} functions were found");
    assert_none(complaints);
}

/// Code that syncs a file before renaming it must sync the directory too, or a power cut may bring
/// the old file back.
#[test]
fn renames_of_synced_files_sync_the_directory() {
    let mut complaints = Vec::new();
    for source in sources() {
        let lines: Vec<(usize, &str)> = source.code_lines().collect();
        for (at, (number, line)) in lines.iter().enumerate() {
            let synced = |lines: &[(usize, &str)]| {
                let mut lines = lines.iter();
                lines.any(|(_, line)| line.contains("sync_all()"))
            };
            let before = synced(&lines[at.saturating_sub(6)..at]);
            let after = synced(&lines[at..lines.len().min(at + 6)]);
            if line.contains("fs::rename(") && before && !after {
                let name = &source.name;
                complaints.push(format!("src/{name}:{number}: sync the directory, too"));
            }
        }
    }
    assert_none(complaints);
}

#[test]
fn sources_have_no_todo_markers() {
    let words = [
        "todo!(",
        "unimplemented!(",
        "#[ignore",
        "// TODO",
        "// FIXME",
        "// XXX",
    ];
    let mut complaints = Vec::new();
    for source in sources() {
        for (number, line) in source.text.lines().enumerate() {
            // These tests run in the simulation tier.
            if line == r#"#[ignore = "takes minutes: .ci/simulation"]"# {
                continue;
            }
            for word in words.iter().filter(|word| line.contains(**word)) {
                complaints.push(format!("src/{}:{}: {word}", source.name, number + 1));
            }
        }
    }
    assert_none(complaints);
}

/// Returns a file's module path: `admin/ops/mod.rs` is `admin::ops`.
fn module(source: &Source) -> Vec<&str> {
    let name = source.within();
    let name = name.strip_suffix(".rs").unwrap_or(name);
    name.strip_suffix("/mod")
        .or(name.strip_suffix("/lib"))
        .unwrap_or(name)
        .split('/')
        .collect()
}

/// Parses one path, or a use tree in braces that may span several lines, into `found`. Returns the
/// remaining text.
fn read_paths<'t>(text: &'t str, before: &[&'t str], found: &mut Vec<Vec<&'t str>>) -> &'t str {
    let mut path = before.to_vec();
    let mut rest = text.trim_start();
    loop {
        if let Some(list) = rest.strip_prefix('{') {
            rest = list.trim_start();
            while !rest.is_empty() && !rest.starts_with('}') {
                rest = read_paths(rest, &path, found);
                // Skip `as NAME` and `*`, which are not part of the imported path.
                rest = &rest[rest.find([',', '}']).unwrap_or(rest.len())..];
                rest = rest.strip_prefix(',').unwrap_or(rest).trim_start();
            }
            return rest.strip_prefix('}').unwrap_or(rest);
        }
        let end = rest.find(|c: char| !c.is_alphanumeric() && c != '_');
        let (word, more) = rest.split_at(end.unwrap_or(rest.len()));
        path.push(word);
        match more.strip_prefix("::") {
            Some(more) => rest = more.trim_start(),
            None => {
                found.push(path);
                return more;
            }
        }
    }
}

/// Resolves a path that is written in `module` to a path from the crate root.
fn absolute<'t>(module: &[&'t str], path: &[&'t str]) -> Vec<&'t str> {
    let ups = path.iter().take_while(|word| **word == "super").count();
    let (base, rest) = match path.first() {
        Some(&"crate") if module.first().is_some_and(|it| ORDER.contains(it)) => {
            (&[][..], &path[1..])
        }
        Some(&"crate") => (&module[..1], &path[1..]),
        Some(&"self") => (module, &path[1..]),
        _ => (&module[..module.len().saturating_sub(ups)], &path[ups..]),
    };
    let rest = rest
        .iter()
        .filter(|word| **word != "self" && !word.is_empty());
    base.iter().chain(rest).copied().collect()
}

/// Returns the paths that a file imports from its own crate, each with the line on which it starts.
fn taken(source: &Source) -> Vec<(usize, Vec<&str>)> {
    let own = module(source);
    let (code, mut found) = (source.code(), Vec::new());
    for word in ["crate::", "super::"] {
        for (at, _) in code.match_indices(word) {
            let line = &code[code[..at].rfind('\n').map_or(0, |end| end + 1)..at];
            // Skip matches in a comment or in the middle of a path.
            let inside = line.ends_with(|c: char| c.is_alphanumeric() || matches!(c, '_' | ':'));
            if inside || line.trim_start().starts_with("//") || line.ends_with("(in ") {
                continue;
            }
            let mut paths = Vec::new();
            read_paths(&code[at..], &[], &mut paths);
            let number = code[..at].matches('\n').count() + 1;
            found.extend(paths.iter().map(|path| (number, absolute(&own, path))));
        }
    }
    found
}

#[test]
fn cli_respects_its_layers() {
    let layer = |component: &str| CLI.iter().position(|known| *known == component);
    let mut complaints = Vec::new();
    let sources = sources();
    let below = sources
        .iter()
        .filter(|source| ["admin", "cli"].contains(&source.component()));
    for source in below.filter(|source| !source.is_test() && !source.name.ends_with("/lib.rs")) {
        let component = module(source)[1];
        let Some(own) = layer(component) else {
            complaints.push(format!(
                "src/{}: no layer in tests/suite/tidy.rs",
                source.name
            ));
            continue;
        };
        for (number, path) in taken(source) {
            let [_, other, ..] = path[..] else {
                continue;
            };
            let sibling = component != other
                && FRONT_ENDS.contains(&component)
                && FRONT_ENDS.contains(&other);
            if sibling || layer(other).is_some_and(|other| other > own) {
                let name = &source.name;
                complaints.push(format!(
                    "src/{name}:{number}: {component} imports {other}, which it must not know"
                ));
            }
        }
    }
    complaints.dedup();
    assert_none(complaints);
}

/// An import cycle can only be understood, tested and moved as a whole.
#[test]
fn import_cycles_stay_small() {
    let sources = sources();
    let files: BTreeMap<Vec<&str>, usize> = sources
        .iter()
        .enumerate()
        .filter(|(_, source)| !source.is_test())
        .map(|(at, source)| (module(source), at))
        .collect();
    // Re-exports: each name with its origin.
    let mut shown: BTreeMap<Vec<&str>, Vec<&str>> = BTreeMap::new();
    for (own, at) in &files {
        for (start, _) in sources[*at].code().match_indices("\npub") {
            let line = &sources[*at].code()[start + 1..];
            let Some((_, tree)) = line
                .split_once("use ")
                .filter(|(head, _)| !head.contains(['\n', '{']))
            else {
                continue;
            };
            let mut paths = Vec::new();
            read_paths(tree, &[], &mut paths);
            for path in paths {
                let name = path.last().copied().unwrap_or_default();
                shown.insert([&own[..], &[name]].concat(), absolute(own, &path));
            }
        }
    }
    let file_of = |path: &[&str]| {
        let mut path = path.to_vec();
        // Follow chains of re-exports, up to a limit.
        for _ in 0..4 {
            let known = (1..=path.len())
                .rev()
                .find_map(|to| Some((to, shown.get(&path[..to])?)));
            let Some((to, origin)) = known else { break };
            path = [&origin[..], &path[to..]].concat();
        }
        (1..=path.len())
            .rev()
            .find_map(|to| files.get(&path[..to]).copied())
    };
    let mut reached: Vec<Vec<bool>> = vec![vec![false; sources.len()]; sources.len()];
    for (own, at) in &files {
        for (_, path) in taken(&sources[*at]) {
            // A parent that re-exports its children creates no cycle.
            let behind = path.len() > own.len() && path.starts_with(own);
            // Ignore edges to a crate root, which imports the modules of lower crates on behalf of
            // the whole crate.
            let is_inside = |other: &usize| !behind && !sources[*other].name.ends_with("lib.rs");
            if let Some(other) = file_of(&path).filter(is_inside) {
                reached[*at][other] = true;
            }
        }
    }
    for over in 0..sources.len() {
        let beyond = reached[over].clone();
        for from in reached.iter_mut().filter(|from| from[over]) {
            from.iter_mut()
                .zip(&beyond)
                .for_each(|(to, more)| *to |= more);
        }
    }
    let cycles = (0..sources.len()).map(|at| -> Vec<&Source> {
        let cycle = (0..sources.len()).filter(|to| reached[at][*to] && reached[*to][at]);
        cycle.map(|to| &sources[to]).collect()
    });
    let mut large: Vec<String> = cycles
        .filter(|cycle| cycle.len() > LARGEST_CYCLE)
        .map(|cycle| {
            let names: Vec<&str> = cycle.iter().map(|source| &*source.name).collect();
            format!("{} files: {}", names.len(), names.join(", "))
        })
        .collect();
    large.sort();
    large.dedup();
    assert_none(large);
}
