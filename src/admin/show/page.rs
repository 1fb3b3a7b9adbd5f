//! Nested lists and their text layout. (rules/simulation §3)

/// One line, or a list below a title.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PageEntry {
    /// A line.
    Item(String),
    /// A title and its entries. If the title is empty, no title line is printed, but the entries
    /// are still indented.
    List(String, Vec<PageEntry>),
}

/// A buffer that lays out status output as text.
#[derive(Debug, Default)]
pub struct TextPage {
    text: String,
}

impl TextPage {
    /// An empty page.
    pub fn new() -> Self {
        TextPage::default()
    }

    /// Returns the text so far.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The finished text.
    pub fn into_text(self) -> String {
        self.text
    }

    /// True while nothing has been written.
    pub fn is_empty(&self) -> bool {
        self.text.is_empty()
    }

    /// Appends a line without bullet or indentation.
    pub fn line(&mut self, text: &str) {
        self.text.push_str(text);
        self.text.push('\n');
    }

    /// Ensures one blank line before the following text.
    pub fn ensure_blank_line(&mut self) {
        if !self.is_empty() && !self.text.ends_with("\n\n") {
            self.text.push('\n');
        }
    }

    /// Appends an entry at this depth, indented by two spaces per level. Entries below the top
    /// level get a bullet.
    pub fn entry(&mut self, depth: usize, entry: &PageEntry) {
        match entry {
            PageEntry::Item(text) => self.bullet(depth, text),
            PageEntry::List(title, entries) => {
                if !title.is_empty() {
                    self.bullet(depth, &format!("{title}:"));
                }
                for entry in entries {
                    self.entry(depth + 1, entry);
                }
            }
        }
    }

    fn bullet(&mut self, depth: usize, text: &str) {
        if depth > 0 {
            self.text.push_str(&"  ".repeat(depth));
            self.text.push_str("* ");
        }
        self.line(text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_indented_below_their_titles() {
        let item = |text: &str| PageEntry::Item(text.to_owned());
        let inner = PageEntry::List("Clone Set: c [r]".into(), vec![item("Started: [ n1 ]")]);
        let outer = PageEntry::List("Full List of Resources".into(), vec![inner, item("r2")]);
        let mut page = TextPage::new();
        page.entry(0, &outer);
        assert_eq!(
            page.text(),
            "Full List of Resources:\n  * Clone Set: c [r]:\n    * Started: [ n1 ]\n  * r2\n"
        );
    }
}
