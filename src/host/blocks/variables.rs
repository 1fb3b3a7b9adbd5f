//! Variables in keepalived.conf. A variable is either built in or defined with `$NAME=value`. It is
//! referenced as `${NAME}`, or as `$NAME` if whitespace follows. Variables are resolved on use, so
//! a value may refer to variables defined later.

use std::collections::BTreeMap;
use std::path::Path;

/// keepalived's configuration directory, the base of relative paths.
const KEEPALIVED_DIR: &str = "/etc/keepalived";

/// The defined variables.
#[derive(Debug, Default)]
pub(super) struct VariableTable {
    /// Values by name. Multi-line values contain newlines.
    values: BTreeMap<String, String>,
    /// State of the random generator. The same file always yields the same numbers.
    rng_state: u64,
}

/// Context for built-in variables.
pub(super) struct BuiltinContext<'a> {
    /// The file being parsed.
    pub(super) file: &'a str,
    /// The host it is parsed for.
    pub(super) host: Option<&'a str>,
    pub(super) environment: Option<super::Environment<'a>>,
}

/// A variable reference and its replacement.
pub(super) struct VariableReference {
    /// Byte range of the reference.
    pub(super) span: std::ops::Range<usize>,
    /// Replacement text.
    pub(super) value: String,
    /// Whether variables in the value are substituted too.
    pub(super) is_recursive: bool,
    /// Whether it is `_PWD`, the file's directory.
    pub(super) is_directory: bool,
}

impl VariableTable {
    /// Defines a variable.
    pub(super) fn set(&mut self, name: &str, value: &str) {
        self.values.insert(name.to_owned(), value.to_owned());
    }

    /// Finds the first reference to a defined variable at or after `from`. References to undefined
    /// variables are left alone, since they may belong to a script. Fails with the name of an
    /// environment variable that is not set.
    pub(super) fn find(
        &mut self,
        line: &str,
        from: usize,
        context: &BuiltinContext<'_>,
    ) -> Result<Option<VariableReference>, String> {
        let dollars = line[from..].match_indices('$').map(|(at, _)| from + at);
        for start in dollars {
            let rest = &line[start + 1..];
            let (name, length) = match rest.strip_prefix('{') {
                Some(inner) => match inner.split_once('}') {
                    Some((name, _)) => (name, name.len() + 2),
                    None => continue,
                },
                None => {
                    let end = rest.find(|c: char| !is_name_char(c)).unwrap_or(rest.len());
                    // Without braces, keepalived recognizes a variable only before whitespace.
                    if !rest[end..].chars().next().is_none_or(char::is_whitespace) {
                        continue;
                    }
                    (&rest[..end], end)
                }
            };
            let span = start..start + 1 + length;
            if let Some(value) = self.values.get(name) {
                let value = value.clone();
                return Ok(Some(VariableReference {
                    span,
                    value,
                    is_recursive: true,
                    is_directory: false,
                }));
            }
            let value = match name
                .strip_prefix("_ENV ")
                .map(str::trim)
                .zip(context.environment)
            {
                Some((name, environment)) => Some(environment(name).ok_or(name)?),
                None => self.builtin_value(name, context),
            };
            if let Some(value) = value {
                let is_directory = name == "_PWD";
                return Ok(Some(VariableReference {
                    span,
                    value,
                    is_recursive: false,
                    is_directory,
                }));
            }
        }
        Ok(None)
    }

    /// Returns the value of a built-in keepalived variable.
    fn builtin_value(&mut self, name: &str, context: &BuiltinContext<'_>) -> Option<String> {
        let mut words = name.split_whitespace();
        let value = match words.next()? {
            "_PWD" => parent_directory(context.file),
            "_INSTANCE" => context.host?.split('.').next()?.to_owned(),
            // Characters that would otherwise start a comment.
            "_HASH" => "#".to_owned(),
            "_BANG" => "!".to_owned(),
            "_RANDOM" => {
                let mut number =
                    |default| words.next().map_or(Some(default), |word| word.parse().ok());
                let (from, to): (u32, u32) = (number(0)?, number(32_767)?);
                return (from <= to && words.next().is_none()).then(|| self.next_random(from, to));
            }
            _ => return None,
        };
        words.next().is_none().then_some(value)
    }

    /// Returns a pseudorandom number from a linear congruential generator. (Knuth, "Seminumerical
    /// Algorithms", 3.3.4, line 26.)
    fn next_random(&mut self, from: u32, to: u32) -> String {
        self.rng_state = self
            .rng_state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        let span = u64::from(to) - u64::from(from) + 1;
        (u64::from(from) + (self.rng_state >> 33) % span).to_string()
    }
}

fn parent_directory(file: &str) -> String {
    let dir = Path::new(file).parent().unwrap_or(Path::new(""));
    let dir = Path::new(KEEPALIVED_DIR).join(dir);
    dir.display().to_string().trim_end_matches('/').to_owned()
}

/// Whether `c` is valid in a variable name.
fn is_name_char(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Parses `$NAME=value`.
pub(super) fn parse_definition(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line.strip_prefix('$')?.split_once('=')?;
    let name = name.trim_end();
    (!name.is_empty() && name.chars().all(is_name_char)).then(|| (name, value.trim()))
}
