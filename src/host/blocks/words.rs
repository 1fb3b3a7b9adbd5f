//! Splits a line into words. The rules are those of keepalived 2.2.7's binary, not of its manual:
//!
//! - In most lines only double quotes count, and they begin and end a word. So `'secret'` is a
//!   password of eight characters.
//! - A line with a command has both kinds of quotes, and escapes. The command is then split by the
//!   same rules again.
//!
//! A resource parameter has both kinds of quotes in all lines, and escapes only for them.

use std::iter::Peekable;
use std::str::Chars;

use super::location::{BlockSyntaxError, SourceLocation};

/// Keywords whose arguments are a command, and optionally a user and a group.
pub const COMMAND_KEYWORDS: [&str; 16] = [
    "startup_script",
    "shutdown_script",
    "notify",
    "notify_master",
    "notify_backup",
    "notify_fault",
    "notify_stop",
    "notify_deleted",
    "notify_master_rx_lower_pri",
    "notify_up",
    "notify_down",
    "quorum_up",
    "quorum_down",
    "notify_fifo_script",
    "vrrp_notify_fifo_script",
    "lvs_notify_fifo_script",
];

#[derive(Debug, PartialEq)]
pub(super) enum Token {
    Word(String),
    Open,
    Close,
    End,
}

#[derive(Clone, Copy, PartialEq)]
enum Quoting {
    Plain,
    Command,
    Parameter,
}

/// Returns the start of the comment: a `#` or `!` outside double quotes, even within a word.
fn find_comment(line: &str, is_parameter: bool) -> Option<usize> {
    let (mut quoted, mut escaped) = (false, false);
    for (at, c) in line.char_indices() {
        match c {
            '#' | '!' if !quoted && !(escaped && is_parameter) => return Some(at),
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '"' => quoted = !quoted,
            _ => {}
        }
    }
    None
}

/// Strips the comment and any trailing `\`, and returns whether the line continues.
pub(super) fn strip_comment(line: &str, is_parameter: bool) -> (&str, bool) {
    let line = line.trim();
    let continues = line.ends_with('\\');
    let text = line[..find_comment(line, is_parameter).unwrap_or(line.len())].trim_end();
    let text = match continues || !is_parameter {
        true => text.trim_end_matches('\\'),
        false => text,
    };
    (text.trim_end(), continues)
}

/// Splits a line into words and braces. A brace is a separate token only if it stands alone or ends
/// a word.
pub(super) fn tokenize(
    at: &SourceLocation,
    line: &str,
    is_parameter: bool,
) -> Result<Vec<Token>, BlockSyntaxError> {
    let (mut found, mut chars) = (Vec::new(), line.chars().peekable());
    while let Some(&c) = chars.peek() {
        let token = match c {
            '{' => Some(Token::Open),
            '}' => Some(Token::Close),
            ';' if is_parameter => Some(Token::End),
            _ => None,
        };
        if token.is_some() || c.is_whitespace() {
            chars.next();
            found.extend(token);
            continue;
        }
        let statement = found
            .rsplit(|it| !matches!(it, Token::Word(_)))
            .next()
            .unwrap_or_default();
        let quoting = match statement.first() {
            _ if is_parameter => Quoting::Parameter,
            Some(Token::Word(it)) if has_command(it) => Quoting::Command,
            _ => Quoting::Plain,
        };
        let mut word = read_word(&mut chars, quoting, true).map_err(|mark| {
            BlockSyntaxError::at(at, format!("the quote {mark} is never closed"))
                .with_hint(format!("close it with {mark}"))
        })?;
        if quoting == Quoting::Command
            && statement.len() == 1
            && word.contains('\\')
            && !word.starts_with('<')
        {
            word = resolve_escapes(&word).unwrap_or(word);
        }
        found.push(Token::Word(word));
    }
    Ok(found)
}

fn has_command(keyword: &str) -> bool {
    COMMAND_KEYWORDS.contains(&keyword) || ["script", "misc_path"].contains(&keyword)
}

/// Reads one word. Fails with a quote that is never closed.
fn read_word(
    chars: &mut Peekable<Chars<'_>>,
    quoting: Quoting,
    has_braces: bool,
) -> Result<String, char> {
    let (mut word, mut quote) = (String::new(), None);
    while let Some(&c) = chars.peek() {
        let next = || chars.clone().nth(1);
        let is_end = c.is_whitespace()
            || c == '{' && has_braces && next().is_none_or(char::is_whitespace)
            || c == ';' && quoting == Quoting::Parameter
            || c == '"' && quoting == Quoting::Plain && !word.is_empty();
        if quote.is_none() && is_end {
            break;
        }
        chars.next();
        match (c, quoting) {
            ('"', Quoting::Plain) if quote.is_some() => return Ok(word),
            _ if quote == Some(c) => quote = None,
            ('"', _) | ('\'', Quoting::Command | Quoting::Parameter) if quote.is_none() => {
                quote = Some(c)
            }
            ('\\', Quoting::Command) => word.push(read_escape(chars)),
            ('\\', Quoting::Parameter) => {
                let is_special =
                    |it: &char| quote.map_or("#!".contains(*it), |mark| [mark, '\\'].contains(it));
                word.push(chars.next_if(is_special).unwrap_or(c));
            }
            _ => word.push(c),
        }
    }
    quote.map_or(Ok(word), Err)
}

/// Reads what follows a backslash.
fn read_escape(chars: &mut Peekable<Chars<'_>>) -> char {
    let number = |chars: &mut Peekable<Chars<'_>>, first: u32, radix: u32| {
        let digits = std::iter::from_fn(|| chars.next_if(|it| it.is_digit(radix))?.to_digit(radix));
        char::from(digits.take(2).fold(first, |sum, it| sum * radix + it) as u8)
    };
    match chars.next().unwrap_or('\\') {
        'a' => '\x07',
        'b' => '\x08',
        'E' => '\x1b',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        'x' if chars.peek().is_some_and(char::is_ascii_hexdigit) => number(chars, 0, 16),
        digit @ '0'..='7' => number(chars, u32::from(digit) - u32::from('0'), 8),
        'c' => chars.next().map_or('c', |it| char::from(it as u8 & 0x1f)),
        other => other,
    }
}

/// Rewrites a command so that quotes alone keep its words, as our scripts' runners expect.
fn resolve_escapes(command: &str) -> Option<String> {
    let (mut words, mut chars) = (Vec::new(), command.chars().peekable());
    while chars.peek().is_some() {
        if chars.next_if(|it| it.is_whitespace()).is_none() {
            let word = read_word(&mut chars, Quoting::Command, false).ok()?;
            let is_plain = !word.is_empty()
                && !word.contains(|it: char| it.is_whitespace() || "'\"\\".contains(it));
            words.push(match is_plain {
                true => word,
                false => format!("'{}'", word.replace('\'', r#"'"'"'"#)),
            });
        }
    }
    Some(words.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(line: &str) -> String {
        let tokens = tokenize(
            &SourceLocation::new("f", 1),
            strip_comment(line, false).0,
            false,
        );
        match tokens.unwrap().swap_remove(1) {
            Token::Word(word) => word,
            other => panic!("{other:?}"),
        }
    }

    /// The passwords are those in the dumps of keepalived 2.2.7 and 2.3.3.
    #[test]
    fn only_double_quotes_count_in_a_value() {
        for (text, password) in [
            ("'secret'", "'secret'"),
            ("'a b'", "'a"),
            ("it's", "it's"),
            (r#""a b""#, "a b"),
            (r#"ab"cd"e"#, "ab"),
            (r#""ab"cd"#, "ab"),
            (r#""a\\b""#, r"a\\b"),
            (r"a\#b", "a"),
            (r#""a#b""#, "a#b"),
            (r"a\ b", r"a\"),
        ] {
            assert_eq!(value(&format!("auth_pass {text}")), password, "{text}");
        }
    }

    /// The arguments are those that a script got from keepalived 2.2.7.
    #[test]
    fn commands_have_both_quotes_and_escapes() {
        for (text, arguments) in [
            (r#""/x 'a b' c""#, &["a b", "c"][..]),
            (r#""/x \"a b\" c""#, &["a b", "c"]),
            ("'/x a b'", &["a", "b"]),
            (r#""/x '\x41' \101 a\.b""#, &["A", "A", "a.b"]),
            (r#""/x 'a \"b\" c'""#, &["a \"b\" c"]),
            (r#""/x a\\\\b a\\ b""#, &[r"a\b", "a b"]),
            (r#""/x a#b !c""#, &["a#b", "!c"]),
        ] {
            let words = crate::process::split_quoted(&value(&format!("script {text}"))).unwrap();
            assert_eq!(words[1..], *arguments, "{text}");
        }
    }
}
