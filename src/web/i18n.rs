//! Localization of the web UI: language selection, and tables of UI strings.
//!
//! To add a string, put it in its view's table in `ui/strings/`, once per language; it becomes a
//! method of [`Locale`]. A missing translation does not compile, and an unused placeholder is a
//! warning.

use std::fmt;

use axum::extract::Query;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use maud::{Html, ToHtml, html};
use serde::Deserialize;

use super::remote_access::parse::{encode_field, local_path};

/// Name of the cookie that stores the chosen language.
const LOCALE_COOKIE: &str = "systole_language";
/// Path of the language switch.
pub(super) const LOCALE_SWITCH_PATH: &str = "/language";

/// A UI language. Its methods return the UI strings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Locale {
    /// English, which is also the language of all `crm` messages.
    #[default]
    En,
    /// German.
    De,
    /// Simplified Chinese.
    Zh,
}

impl Locale {
    /// All languages, in menu order.
    pub(super) const ALL: [Locale; 3] = [Locale::De, Locale::En, Locale::Zh];

    /// Returns the language tag for browsers and screen readers.
    pub(super) fn lang(self) -> &'static str {
        match self {
            Self::En => "en",
            Self::De => "de",
            Self::Zh => "zh-Hans",
        }
    }

    /// Returns the language's name in that language.
    pub(super) fn native_name(self) -> &'static str {
        match self {
            Self::En => "English",
            Self::De => "Deutsch",
            Self::Zh => "中文",
        }
    }

    /// Returns the language from the cookie, or else from `Accept-Language`.
    pub(super) fn from_headers(headers: &HeaderMap) -> Self {
        let all = |name| {
            headers
                .get_all(name)
                .iter()
                .filter_map(|it| it.to_str().ok())
        };
        let cookies = all(header::COOKIE).flat_map(|it| it.split(';'));
        let mut chosen =
            cookies.filter_map(|it| it.trim().strip_prefix(LOCALE_COOKIE)?.strip_prefix('='));
        let chosen = chosen.find_map(Self::from_tag);
        chosen.unwrap_or_else(|| {
            let wanted: Vec<&str> = all(header::ACCEPT_LANGUAGE).collect();
            Self::from_accept_language(&wanted.join(","))
        })
    }

    /// Returns the path that switches to this language and then redirects to `back`.
    pub(super) fn switch_path(self, back: &str) -> String {
        format!(
            "{LOCALE_SWITCH_PATH}?speak={}&back={}",
            self.lang(),
            encode_field(back)
        )
    }

    /// Renders the language links, which work without JavaScript or a login. Each link switches the
    /// language and then redirects to `back`.
    pub(super) fn render_language_links(self, back: &str) -> Html {
        html! {
            nav.languages aria-label=(self.language()) {
                @for it in Self::ALL {
                    a href=(it.switch_path(back)) lang=(it.lang()) aria-current=[(it == self).then_some("true")] { (it.native_name()) }
                    " "
                }
            }
        }
    }

    fn from_tag(lang: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.lang() == lang)
    }

    /// Picks the best language from a header such as `de-AT, en;q=0.8, *;q=0.1`; the first wins a
    /// tie.
    fn from_accept_language(wanted: &str) -> Self {
        let mut best = (0.0, Self::default());
        for range in wanted.split(',') {
            let mut parts = range.split(';').map(str::trim);
            let range = parts.next().unwrap_or_default().to_ascii_lowercase();
            let weight = parts.find_map(|it| it.strip_prefix("q=").or(it.strip_prefix("Q=")));
            let weight: f32 = weight.map_or(1.0, |it| it.trim().parse().unwrap_or(0.0));
            // Ignore the region: a user who asks for `de-AT` prefers German to any other language.
            let locale = match range.split('-').next() {
                Some("en" | "*") => Self::En,
                Some("de") => Self::De,
                Some("zh") => Self::Zh,
                _ => continue,
            };
            if weight > best.0 {
                best = (weight, locale);
            }
        }
        best.1
    }
}

/// Query parameters of a language link.
#[derive(Debug, Deserialize)]
pub(super) struct LocaleQuery {
    speak: String,
    back: Option<String>,
}

/// Stores the chosen language in a cookie and redirects back. Needs no JavaScript.
pub(super) async fn switch_locale(Query(choice): Query<LocaleQuery>) -> Response {
    let Some(locale) = Locale::from_tag(&choice.speak) else {
        return (StatusCode::NOT_FOUND, "unsupported language\n").into_response();
    };
    let back = choice.back.as_deref().and_then(local_path);
    let headers = [
        (header::LOCATION, back.unwrap_or("/").to_owned()),
        // `SameSite=Lax`, so that the choice also applies to links from emails.
        (
            header::SET_COOKIE,
            format!(
                "{LOCALE_COOKIE}={}; Path=/; Max-Age=31536000; SameSite=Lax",
                locale.lang()
            ),
        ),
    ];
    (StatusCode::SEE_OTHER, headers).into_response()
}

/// Defines a table of UI strings. Each becomes a method of [`Locale`]:
///
/// ```text
/// texts! {
///     all_resources { en "All resources" de "Alle Ressourcen" zh "全部资源" }
///     seen_from(node: &str) -> Html { en "Seen from {node}." de "Aus Sicht von {node}." zh "来自 {node} 的视图。" }
///     more(count: usize) {
///         en "{count} more"
///         de { count: 1 => "ein weiterer", _ => "{count} weitere" }
///         zh "另有 {count} 个"
///     }
/// }
/// ```
///
/// Placeholders go in braces, wherever the language needs them. If the method returns
/// [`maud::Html`], arguments that are markup are inserted unchanged, and all other arguments are
/// escaped. A translation with several forms, such as singular and plural, starts with the name of
/// the argument that selects the form.
macro_rules! texts {
    ($($(#[$note:meta])* $key:ident $(($($put:tt)*))? $(-> $out:ident)? { en $en:tt de $de:tt zh $zh:tt })+) => {
        impl $crate::i18n::Locale {
            $($crate::i18n::texts! { @text $key [$(#[$note])*] ($($($put)*)?) [$($out)?] $en $de $zh })+
        }
    };
    (@text $key:ident [$($note:tt)*] () [] $en:tt $de:tt $zh:tt) => {
        $($note)*
        pub(crate) fn $key(self) -> &'static str {
            match self {
                Self::En => $en,
                Self::De => $de,
                Self::Zh => $zh,
            }
        }
    };
    (@text $key:ident [$($note:tt)*] ($($name:ident: $kind:ty),+ $(,)?) [] $en:tt $de:tt $zh:tt) => {
        $($note)*
        pub(crate) fn $key(self, $($name: $kind),+) -> String {
            // One function per language, so that an unused argument causes a warning.
            fn en($($name: $kind),+) -> String { $crate::i18n::texts!(@plain $en) }
            fn de($($name: $kind),+) -> String { $crate::i18n::texts!(@plain $de) }
            fn zh($($name: $kind),+) -> String { $crate::i18n::texts!(@plain $zh) }
            match self {
                Self::En => en($($name),+),
                Self::De => de($($name),+),
                Self::Zh => zh($($name),+),
            }
        }
    };
    (@text $key:ident [$($note:tt)*] ($($name:ident: $kind:ty),+ $(,)?) [Html] $en:tt $de:tt $zh:tt) => {
        $($note)*
        pub(crate) fn $key(self, $($name: $kind),+) -> maud::Html {
            fn en($($name: $kind),+) -> maud::Html { $crate::i18n::texts!(@markup ($($name)+) $en) }
            fn de($($name: $kind),+) -> maud::Html { $crate::i18n::texts!(@markup ($($name)+) $de) }
            fn zh($($name: $kind),+) -> maud::Html { $crate::i18n::texts!(@markup ($($name)+) $zh) }
            match self {
                Self::En => en($($name),+),
                Self::De => de($($name),+),
                Self::Zh => zh($($name),+),
            }
        }
    };
    (@plain { $by:ident: $($form:pat => $text:literal),+ $(,)? }) => {
        match $by { $($form => format!($text)),+ }
    };
    (@plain $text:literal) => { format!($text) };
    // Values bound by a pattern would not be escaped, so only patterns without bindings (plain
    // paths) are allowed here.
    (@markup $names:tt { $by:ident: $($form:path => $text:literal),+ $(,)? }) => {
        match $by { $($form => $crate::i18n::texts!(@put $names $text)),+ }
    };
    (@markup ($($name:ident)+) $text:literal) => {{
        $(let $name = $crate::i18n::PlaceholderValue(&$name);)+
        maud::Html::from_already_escaped(format!($text))
    }};
    (@put ($($name:ident)+) $text:literal) => {{
        $(#[allow(unused_variables, reason = "an argument may be used only to select the plural form or variant")] let $name = $crate::i18n::PlaceholderValue(&$name);)+
        maud::Html::from_already_escaped(format!($text))
    }};
}
pub(super) use texts;

/// A placeholder value in markup, escaped unless it is markup itself.
pub(super) struct PlaceholderValue<T>(pub(super) T);

impl<T: ToHtml> fmt::Display for PlaceholderValue<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.to_html().into_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selects_the_most_preferred_language() {
        for (wanted, expected) in [
            ("", Locale::En),
            ("de", Locale::De),
            ("de-AT, en;q=0.9", Locale::De),
            ("fr, de;q=0.4, zh-CN;q=0.7, en;q=0.5", Locale::Zh),
            ("en;q=0.8,de;q=0.8", Locale::En),
            ("de;q=0, zh;q=0.1", Locale::Zh),
            ("zh-Hant-TW", Locale::Zh),
            ("fr", Locale::En),
            ("*, de;q=0.9", Locale::En),
            ("de;q=x, ;;, =", Locale::En),
        ] {
            assert_eq!(Locale::from_accept_language(wanted), expected, "{wanted}");
        }
    }

    #[tokio::test]
    async fn language_choice_is_stored_and_redirects_back() {
        for locale in Locale::ALL {
            let choice = LocaleQuery {
                speak: locale.lang().to_owned(),
                back: Some("/nodes/h%201?x=1".to_owned()),
            };
            let response = switch_locale(Query(choice)).await;
            assert_eq!(response.headers()[header::LOCATION], "/nodes/h%201?x=1");
            let cookie = response.headers()[header::SET_COOKIE]
                .to_str()
                .expect("text");
            let mut headers = HeaderMap::new();
            let other = "systole_theme=dark; ".to_owned();
            let cookies = other + cookie.split(';').next().expect("a cookie");
            headers.insert(header::COOKIE, cookies.parse().expect("a header"));
            headers.insert(
                header::ACCEPT_LANGUAGE,
                "de, zh;q=0.9".parse().expect("a header"),
            );
            assert_eq!(Locale::from_headers(&headers), locale);
        }
        for back in ["//evil.example", "https://evil.example"] {
            let choice = LocaleQuery {
                speak: "de".to_owned(),
                back: Some(back.to_owned()),
            };
            let response = switch_locale(Query(choice)).await;
            assert_eq!(response.headers()[header::LOCATION], "/");
        }
    }
}
