//! Shell-style brace expansion (`{a,b}`) for include patterns.

/// Maximum number of expansions of one pattern.
const MAX_EXPANSIONS: usize = 1024;

/// Expands braces, preserving order. Unclosed braces are literal.
pub fn expand_braces(pattern: &str) -> Vec<String> {
    let mut expanded = Vec::new();
    let mut pending = vec![pattern.to_owned()];
    while let Some(pattern) = pending.pop() {
        match split_at_braces(&pattern) {
            Some((before, parts, after)) if expanded.len() + pending.len() < MAX_EXPANSIONS => {
                let all = parts
                    .iter()
                    .rev()
                    .map(|part| format!("{before}{part}{after}"));
                pending.extend(all);
            }
            _ => expanded.push(pattern),
        }
    }
    expanded
}

/// Splits at the first brace pair into prefix, alternatives and suffix.
fn split_at_braces(pattern: &str) -> Option<(&str, Vec<&str>, &str)> {
    let pending = pattern.find('{')?;
    let mut depth = 0;
    let mut parts = Vec::new();
    let mut from = pending + 1;
    for (at, c) in pattern[pending..]
        .char_indices()
        .map(|(at, c)| (pending + at, c))
    {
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
                    return Some((&pattern[..pending], parts, &pattern[at + 1..]));
                }
            }
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::expand_braces;

    #[test]
    fn expands_alternatives_in_order() {
        assert_eq!(expand_braces("a.conf"), ["a.conf"]);
        assert_eq!(
            expand_braces("x/{a,b{1,2},}.c"),
            ["x/a.c", "x/b1.c", "x/b2.c", "x/.c"]
        );
        assert_eq!(expand_braces("{a,b"), ["{a,b"]);
        assert!(expand_braces(&"{a,b}".repeat(30)).len() <= 1024 + 30);
    }
}
