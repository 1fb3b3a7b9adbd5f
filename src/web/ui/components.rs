//! UI components shared by all views: icons, names, times and tiles. User-supplied text is always
//! escaped.

use maud::{Markup, Render, html};

use crate::i18n::Tongue;
use crate::terms::DateTime;
use systole_admin::analysis::dashboard::Mood;
use systole_admin::analysis::events::Event;

/// Length above which a name may wrap.
const LONG: usize = 20;

/// A status style: icon and colour.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Face {
    /// The name of both the icon and the CSS class.
    pub(super) word: &'static str,
    /// Whether the whole banner is red: only when a service is down, quorum is lost or the daemon
    /// is down.
    pub(super) lit: bool,
}

impl Face {
    /// The all-red alert style.
    pub(super) const LIT: Face = Face {
        word: "bad",
        lit: true,
    };
    /// The style for an unknown state.
    pub(super) const UNSURE: Face = Face {
        word: "unsure",
        lit: false,
    };
}

impl From<Mood> for Face {
    fn from(mood: Mood) -> Self {
        let word = match mood {
            Mood::Bad => "bad",
            Mood::Warn => "warn",
            Mood::Unsure => "unsure",
            Mood::Ok => "ok",
            Mood::Meant => "meant",
        };
        Self { word, lit: false }
    }
}

/// Renders an icon.
pub(super) fn sign(kind: &str) -> Markup {
    html! { svg.sign aria-hidden="true" { use href=(format!("#i-{kind}")) {} } }
}

/// Renders a status icon, always with a text label.
pub(super) fn state(mood: Mood, words: impl Render) -> Markup {
    let word = Face::from(mood).word;
    html! { span class=(format!("state {word}")) { (sign(word)) span { (words) } } }
}

/// Renders a name with its text direction isolated.
pub(super) fn name(text: &str) -> Markup {
    let is_long = text.chars().count() > LONG;
    html! { bdi class=[is_long.then_some("long")] { (text) } }
}

/// Renders a link to a resource.
pub(super) fn rsc(id: &str) -> Markup {
    html! { a href=(format!("/resources/{}", encoded(id))) { (name(id)) } }
}

/// Renders a link to a node.
pub(super) fn node(id: &str) -> Markup {
    html! { a href=(format!("/nodes/{}", encoded(id))) { (name(id)) } }
}

/// Percent-encodes everything except ASCII letters, digits, `-`, `_` and `~`.
pub(super) fn encoded(text: &str) -> String {
    let mut out = String::new();
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'~' => {
                out.push(char::from(byte));
            }
            // This includes dots, since `.` and `..` would change the path.
            other => out.push_str(&format!("%{other:02X}")),
        }
    }
    out
}

/// Decodes percent-encoded text. Returns `None` if it is invalid.
pub(super) fn decoded(text: &str) -> Option<String> {
    let mut bytes = text.bytes();
    let mut out = Vec::new();
    while let Some(byte) = bytes.next() {
        out.push(match byte {
            b'%' => {
                let digits = [bytes.next()?, bytes.next()?];
                u8::from_str_radix(std::str::from_utf8(&digits).ok()?, 16).ok()?
            }
            other => other,
        });
    }
    String::from_utf8(out).ok()
}

/// Renders a shell command that one click selects.
pub(super) fn cmd(text: &str) -> Markup {
    html! { code.cmd { (text) } }
}

/// Renders a message in which commands are enclosed in backticks.
pub(super) fn told(text: &str) -> Markup {
    let parts: Vec<&str> = text.split('`').collect();
    let last = parts.len() - 1;
    html! {
        @for (at, part) in parts.iter().enumerate() {
            @if at % 2 == 0 { (part) } @else if at < last { (cmd(part)) } @else { "`" (part) }
        }
    }
}

/// Renders a `crm` message, marked as English whatever the UI language.
pub(super) fn crm(text: &str) -> Markup {
    html! { span lang="en" { (told(text)) } }
}

/// A text and its source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Words {
    /// A localized UI string.
    Own(String),
    /// An English message from `crm`.
    Crm(String),
}

impl Words {
    /// Returns the plain text.
    pub(super) fn text(&self) -> &str {
        match self {
            Self::Own(text) | Self::Crm(text) => text,
        }
    }
}

impl Render for Words {
    fn render(&self) -> Markup {
        match self {
            Self::Own(text) => told(text),
            Self::Crm(text) => crm(text),
        }
    }
}

/// Renders a problem's hint, with its `crm` commands as code.
pub(super) fn advised(text: &str) -> Markup {
    const BEGIN: &str = "crm ";
    let mut pieces = text.split(BEGIN);
    let first = pieces.next().unwrap_or_default();
    html! {
        (first)
        @for piece in pieces {
            @let (command, rest) = piece.split_at(piece.find([',', ';']).unwrap_or(piece.len()));
            (cmd(&format!("{BEGIN}{command}"))) (rest)
        }
    }
}

/// Formats a time for the HTML `datetime` attribute.
pub(super) fn utc(time_s: i64) -> String {
    DateTime::from_epoch(time_s).to_string().replace(' ', "T")
}

/// Renders a time in UTC, which the script converts to local time. `show` selects the format.
pub(super) fn time(time_s: i64, show: &str) -> Markup {
    let utc = utc(time_s);
    let text = match show {
        "clock" => utc.get(11..19),
        "short" | "left" => utc.get(11..16),
        _ => utc.get(..16),
    };
    let text = text.unwrap_or(&utc).replace('T', " ");
    html! { time datetime=(utc) data-show=(show) { (text) " UTC" } }
}

/// Renders a time given in milliseconds.
pub(super) fn time_ms(time_ms: i64, show: &str) -> Markup {
    let (second, ms) = (time_ms.div_euclid(1000), time_ms.rem_euclid(1000));
    if show != "ms" {
        return time(second, show);
    }
    let utc = utc(second);
    let whole = utc.trim_end_matches('Z');
    let clock = whole.get(11..).unwrap_or(whole);
    html! { time datetime=(format!("{whole}.{ms:03}Z")) data-show="ms" { (clock) "." (format!("{ms:03}")) " UTC" } }
}

/// Renders the page headline: a one-sentence summary with details.
pub(super) fn answer(face: Face, sentence: impl Render, reason: &Markup) -> Markup {
    let word = face.word;
    let lit = if face.lit { " lit" } else { "" };
    html! {
        section #answer class=(format!("answer {word}{lit}")) aria-labelledby="said" {
            (sign(word))
            h1 #said { (sentence) }
            div.stack { (reason) }
        }
    }
}

/// Renders a titled tile.
pub(super) fn tile(id: &str, title: &str, small: &str, body: &Markup) -> Markup {
    let head = format!("{id}-h");
    html! {
        section.tile #(id) aria-labelledby=(head) {
            h2 #(head) { (title) @if !small.is_empty() { " " small { (small) } } }
            (body)
        }
    }
}

/// Renders a submit button with its equivalent command, disabled if the action is not allowed.
pub(super) fn push(
    key: &str,
    value: &str,
    text: &str,
    line: &str,
    may: &Result<(), Markup>,
) -> Markup {
    html! {
        button name=(key) value=(value) disabled[may.is_err()] { (text) code { (line) } }
    }
}

/// Renders an action button, which links to the action's preview page.
pub(super) fn action(text: &str, line: &str, path: &str) -> Markup {
    html! { a.button href=(path) data-dialog { (text) code { (line) } } }
}

/// Renders two columns, side by side if there is room.
pub(super) fn cols(left: &Markup, right: &Markup) -> Markup {
    html! { div.cols { div.col { (left) } div.col { (right) } } }
}

/// Renders a list of events, which the caller passes newest first.
pub(super) fn log<'e>(events: impl Iterator<Item = &'e Event>, show: &str) -> Markup {
    html! {
        ol.log {
            @for event in events {
                li {
                    (time(event.time_s, show))
                    span {
                        @if event.failed { (state(Mood::Bad, crm(&event.text))) } @else { (crm(&event.text)) }
                    }
                }
            }
        }
    }
}

/// Renders a tile of shell commands with their descriptions.
pub(super) fn lines(say: Tongue, id: &str, title: &str, all: &[(&str, &str)]) -> Markup {
    let body = html! {
        dl.facts { @for (what, line) in all { dt { (what) } dd { (cmd(line)) } } }
    };
    tile(id, title, say.in_a_shell(), &body)
}
