//! UI components shared by all views: icons, names, times and tiles. User-supplied text is always
//! escaped.

use maud::{Html, ToHtml, html};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::i18n::Locale;
use crate::terms::DateTime;
use systole_admin::analysis::dashboard::DashboardHealth;

/// Length above which a name may wrap.
const WRAP_THRESHOLD: usize = 20;

/// A status style: icon and colour.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StatusStyle {
    /// The name of both the icon and the CSS class.
    pub(super) class: &'static str,
    /// Whether the whole banner is red: only when a service is down, quorum is lost or the daemon
    /// is down.
    pub(super) is_alert: bool,
}

impl StatusStyle {
    /// The all-red alert style.
    pub(super) const ALERT: StatusStyle = StatusStyle {
        class: "bad",
        is_alert: true,
    };
    /// The style for an unknown state.
    pub(super) const UNKNOWN: StatusStyle = StatusStyle {
        class: "unsure",
        is_alert: false,
    };
}

impl From<DashboardHealth> for StatusStyle {
    fn from(health: DashboardHealth) -> Self {
        let class = match health {
            DashboardHealth::Bad => "bad",
            DashboardHealth::Warn => "warn",
            DashboardHealth::Unsure => "unsure",
            DashboardHealth::Ok => "ok",
            DashboardHealth::Meant => "meant",
        };
        Self {
            class,
            is_alert: false,
        }
    }
}

/// Renders an icon.
pub(super) fn render_icon(kind: &str) -> Html {
    html! { svg.sign aria-hidden="true" { use href=(format!("#i-{kind}")) {} } }
}

/// Renders a status icon, always with a text label.
pub(super) fn status_badge(health: DashboardHealth, label: impl ToHtml) -> Html {
    let class = StatusStyle::from(health).class;
    html! { span class=(format!("state {class}")) { (render_icon(class)) span { (label) } } }
}

/// Renders a name with its text direction isolated.
pub(super) fn isolated_name(text: &str) -> Html {
    let is_long = text.chars().count() > WRAP_THRESHOLD;
    html! { bdi class=[is_long.then_some("long")] { (text) } }
}

/// Renders a link to a resource.
pub(super) fn resource_link(id: &str) -> Html {
    html! { a href=(format!("/resources/{}", percent_encode(id))) { (isolated_name(id)) } }
}

/// Renders a link to a node.
pub(super) fn node_link(id: &str) -> Html {
    html! { a href=(format!("/nodes/{}", percent_encode(id))) { (isolated_name(id)) } }
}

/// Percent-encodes everything except ASCII letters, digits, `-`, `_` and `~`.
pub(super) fn percent_encode(text: &str) -> String {
    // Dots are encoded too, since `.` and `..` would change the path.
    const ESCAPES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ESCAPES).to_string()
}

/// Renders a shell command as code that the user can select with one click.
pub(super) fn shell_command(text: &str) -> Html {
    html! { code.cmd { (text) } }
}

/// Renders a message in which commands are enclosed in backticks.
pub(super) fn message_with_commands(text: &str) -> Html {
    let parts: Vec<&str> = text.split('`').collect();
    let last = parts.len() - 1;
    html! {
        @for (at, part) in parts.iter().enumerate() {
            @if at % 2 == 0 { (part) } @else if at < last { (shell_command(part)) } @else { "`" (part) }
        }
    }
}

/// Renders a `crm` message, marked as English whatever the UI language.
pub(super) fn crm_message(text: &str) -> Html {
    html! { span lang="en" { (message_with_commands(text)) } }
}

/// A text and its source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum SourcedText {
    /// A localized UI string.
    Localized(String),
    /// An English message from `crm`.
    Crm(String),
}

impl SourcedText {
    /// Returns the plain text.
    pub(super) fn text(&self) -> &str {
        match self {
            Self::Localized(text) | Self::Crm(text) => text,
        }
    }
}

impl ToHtml for SourcedText {
    fn append_html_to(&self, output: &mut maud::Output) {
        output.push(match self {
            Self::Localized(text) => message_with_commands(text),
            Self::Crm(text) => crm_message(text),
        });
    }
}

/// Renders a problem's hint, with its `crm` commands as code.
pub(super) fn render_hint(text: &str) -> Html {
    const BEGIN: &str = "crm ";
    let mut pieces = text.split(BEGIN);
    let first = pieces.next().unwrap_or_default();
    html! {
        (first)
        @for piece in pieces {
            @let (command, rest) = piece.split_at(piece.find([',', ';']).unwrap_or(piece.len()));
            (shell_command(&format!("{BEGIN}{command}"))) (rest)
        }
    }
}

/// Formats a time for the HTML `datetime` attribute.
pub(super) fn format_datetime(time_s: i64) -> String {
    DateTime::from_epoch(time_s).to_string().replace(' ', "T")
}

/// Renders a time in UTC, which the script converts to local time. `format` is `clock`, `short`,
/// `day` or `left` (a countdown).
pub(super) fn render_time(time_s: i64, format: &str) -> Html {
    let utc = format_datetime(time_s);
    let text = match format {
        "clock" => utc.get(11..19),
        "short" | "left" => utc.get(11..16),
        _ => utc.get(..16),
    };
    let text = text.unwrap_or(&utc).replace('T', " ");
    html! { time datetime=(utc) data-show=(format) { (text) " UTC" } }
}

/// Renders a time given in milliseconds.
pub(super) fn render_time_ms(time_ms: i64, format: &str) -> Html {
    let (second, ms) = (time_ms.div_euclid(1000), time_ms.rem_euclid(1000));
    if format != "ms" {
        return render_time(second, format);
    }
    let utc = format_datetime(second);
    let whole = utc.trim_end_matches('Z');
    let clock = whole.get(11..).unwrap_or(whole);
    html! { time datetime=(format!("{whole}.{ms:03}Z")) data-show="ms" { (clock) "." (format!("{ms:03}")) " UTC" } }
}

/// Renders the page headline: a one-sentence summary with details.
pub(super) fn render_headline(style: StatusStyle, sentence: impl ToHtml, reason: &Html) -> Html {
    let class = style.class;
    let lit = if style.is_alert { " lit" } else { "" };
    html! {
        section #answer class=(format!("answer {class}{lit}")) aria-labelledby="said" {
            (render_icon(class))
            h1 #said { (sentence) }
            div.stack { (reason) }
        }
    }
}

/// Renders a titled tile.
pub(super) fn tile(id: &str, title: &str, small: &str, body: &Html) -> Html {
    let head = format!("{id}-h");
    html! {
        section.tile #(id) aria-labelledby=(head) {
            h2 #(head) { (title) @if !small.is_empty() { " " small { (small) } } }
            (body)
        }
    }
}

/// Renders a submit button that also shows the equivalent command. The button is disabled if the
/// action is not allowed.
pub(super) fn submit_button(
    key: &str,
    value: &str,
    text: &str,
    command: &str,
    allowed: &Result<(), Html>,
) -> Html {
    html! {
        button name=(key) value=(value) disabled[allowed.is_err()] { (text) code { (command) } }
    }
}

/// Renders an action button, which links to the action's preview page.
pub(super) fn action_button(text: &str, command: &str, path: &str) -> Html {
    html! { a.button href=(path) data-dialog { (text) code { (command) } } }
}

/// Renders two columns, side by side if there is room.
pub(super) fn two_columns(left: &Html, right: &Html) -> Html {
    html! { div.cols { div.col { (left) } div.col { (right) } } }
}

/// Renders a tile of shell commands with their descriptions.
pub(super) fn commands_tile(locale: Locale, id: &str, title: &str, all: &[(&str, &str)]) -> Html {
    let body = html! {
        dl.facts { @for (description, command) in all { dt { (description) } dd { (shell_command(command)) } } }
    };
    tile(id, title, locale.in_a_shell(), &body)
}
