//! Shell-style brace expansion (`{a,b}`) for include patterns.

/// Maximum number of expansions of one pattern.
const MAX_EXPANSIONS: usize = 1024;

/// Expands braces, preserving order. Unclosed braces are literal.
pub fn braces(pattern: &str) -> Vec<String> {
    let mut done = Vec::new();
    let mut open = vec![pattern.to_owned()];
    while let Some(pattern) = open.pop() {
        match split_at_braces(&pattern) {
            Some((before, parts, after)) if done.len() + open.len() < MAX_EXPANSIONS => {
                let all = parts
                    .iter()
                    .rev()
                    .map(|part| format!("{before}{part}{after}"));
                open.extend(all);
            }
            _ => done.push(pattern),
        }
    }
    done
}

/// Splits at the first brace pair into prefix, alternatives and suffix.
fn split_at_braces(pattern: &str) -> Option<(&str, Vec<&str>, &str)> {
    let open = pattern.find('{')?;
    let mut depth = 0;
    let mut parts = Vec::new();
    let mut from = open + 1;
    for (at, c) in pattern[open..].char_indices().map(|(at, c)| (open + at, c)) {
        match c {
            '{' => depth += 1,
            ',' if depth == 1 => {
                parts.push(&pattern[from..at]);
                from = at + 1;
            }
            '}' => {
                depth -= 1;
                if depth == 0 {
                    parts.push(&pattern[from..at]);
                    return Some((&pattern[..open], parts, &pattern[at + 1..]));
                }
            }
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::braces;

    #[test]
    fn expands_alternatives_in_order() {
        assert_eq!(braces("a.conf"), ["a.conf"]);
        assert_eq!(
            braces("x/{a,b{1,2},}.c"),
            ["x/a.c", "x/b1.c", "x/b2.c", "x/.c"]
        );
        assert_eq!(braces("{a,b"), ["{a,b"]);
        assert!(braces(&"{a,b}".repeat(30)).len() <= 1024 + 30);
    }
}
