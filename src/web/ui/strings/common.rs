//! Formatting of numbers and lists, and UI strings shared by several views.

use crate::i18n::{Locale, texts};
use crate::terms::span;

texts! {
    in_a_shell { en "in a shell" de "in der Shell" zh "在命令行中" }
    node { en "Node" de "Knoten" zh "节点" }
    state { en "State" de "Zustand" zh "状态" }
    runs_on { en "Running on" de "Läuft auf" zh "运行节点" }
    configuration_diff { en "Configuration diff" de "Konfigurations-Diff" zh "配置差异" }
    /// Joins the last two names of a list.
    join_two(one: &str, other: &str) { en "{one} and {other}" de "{one} und {other}" zh "{one} 和 {other}" }
    /// The number of items that are not shown.
    and_more(count: usize) {
        en "And {count} more."
        de { count: 1 => "Und ein weiterer Eintrag.", _ => "Und {count} weitere." }
        zh "另有 {count} 项。"
    }
}

impl Locale {
    /// Joins two sentences.
    pub(crate) fn join_sentences(self, one: &str, next: &str) -> String {
        let gap = match self {
            Self::En | Self::De => " ",
            Self::Zh => "",
        };
        format!("{one}{gap}{next}")
    }

    /// Returns the list separator.
    pub(crate) fn list_separator(self) -> &'static str {
        match self {
            Self::En | Self::De => ", ",
            Self::Zh => "、",
        }
    }

    /// Formats a list as `a, b and c`.
    pub(crate) fn format_list(self, names: &[String]) -> String {
        match names {
            [] => String::new(),
            [one] => one.clone(),
            [some @ .., last] => self.join_two(&some.join(self.list_separator()), last),
        }
    }

    /// Formats a duration for display.
    pub(crate) fn format_duration(self, ms: u64) -> String {
        match ms {
            0..1_000 => format!("{ms}\u{a0}ms"),
            1_000..60_000 => {
                let seconds = format!("{:.1}", ms as f64 / 1000.0);
                let seconds = seconds.trim_end_matches(".0");
                match self {
                    Self::En | Self::Zh => format!("{seconds}\u{a0}s"),
                    Self::De => format!("{}\u{a0}s", seconds.replace('.', ",")),
                }
            }
            longer => span::readable(longer.next_multiple_of(1_000)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_numbers_and_lists_per_language() {
        let text = |locale: Locale| {
            let names = ["a", "b", "c"].map(str::to_owned);
            (
                locale.format_list(&names),
                locale.format_duration(1_540),
                locale.and_more(1),
            )
        };
        let expected = |row: &str, time: &str, more: &str| (row.into(), time.into(), more.into());
        assert_eq!(
            text(Locale::En),
            expected("a, b and c", "1.5\u{a0}s", "And 1 more.")
        );
        let german = expected("a, b und c", "1,5\u{a0}s", "Und ein weiterer Eintrag.");
        assert_eq!(text(Locale::De), german);
        assert_eq!(
            text(Locale::Zh),
            expected("a、b 和 c", "1.5\u{a0}s", "另有 1 项。")
        );
    }
}
