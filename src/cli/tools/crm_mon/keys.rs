//! Key bindings of the live view: each toggles a part of the display, `?` lists them and `q` quits.

use crate::{
    failure::Failure,
    show::{
        DisplayOptions,
        monitor::{SectionChange, Sections, Selection},
    },
    terminal::keyboard,
};

/// Each key and the part that it toggles.
const KEYS: &[(char, &str)] = &[
    ('c', "tickets"),
    ('f', "fail counts"),
    ('n', "group resources by node"),
    ('o', "operations"),
    ('r', "inactive resources"),
    ('t', "operations with timing details"),
    ('A', "node attributes"),
    ('L', "negative location constraints"),
    ('D', "the summary"),
    ('R', "details"),
    ('b', "resource counts (brief output)"),
    ('m', "fencing history"),
];

/// The action bound to a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyAction {
    /// Toggle a part of the display.
    Toggle(char),
    /// Show the key list.
    Help,
    /// Quit.
    Quit,
    /// Refresh the display.
    Refresh,
}

impl KeyAction {
    /// Maps an input byte to its action.
    pub(super) fn from_byte(byte: u8) -> Self {
        match char::from(byte) {
            _ if keyboard::is_quit_key(byte) => KeyAction::Quit,
            '?' | 'h' => KeyAction::Help,
            key if KEYS.iter().any(|(known, _)| *known == key) => KeyAction::Toggle(key),
            _ => KeyAction::Refresh,
        }
    }
}

/// Toggles a part of the display.
pub(super) fn toggle(
    key: char,
    display: &mut DisplayOptions,
    changes: &mut Vec<SectionChange>,
) -> Result<(), Failure> {
    let (section, name) = match key {
        'n' => return flip(&mut display.by_node),
        'r' => return flip(&mut display.inactive),
        'b' => return flip(&mut display.brief),
        'R' => {
            display.technical = !display.detail;
            return flip(&mut display.detail);
        }
        't' => {
            display.timing = !display.timing;
            if display.timing {
                changes.push(SectionChange::Add(Sections::OPERATIONS));
            }
            return Ok(());
        }
        'c' => (Sections::TICKETS, "tickets"),
        'f' => (Sections::FAILCOUNTS, "failcounts"),
        'o' => (Sections::OPERATIONS, "operations"),
        'A' => (Sections::ATTRIBUTES, "attributes"),
        'L' => (Sections::BANS, "bans"),
        'm' => (Sections::FENCING_SUCCEEDED, "fencing"),
        _ => (Sections::COUNTS, "summary"),
    };
    let shown = Selection::new(false, changes)?.sections.has(section);
    changes.push(match shown {
        true => SectionChange::Exclude(name.to_owned()),
        false => SectionChange::Include(name.to_owned()),
    });
    Ok(())
}

fn flip(switch: &mut bool) -> Result<(), Failure> {
    *switch = !*switch;
    Ok(())
}

/// Returns the key list.
pub(super) fn help() -> String {
    let mut text = "Each key toggles a part of the display.\n\n".to_owned();
    for (key, what) in KEYS {
        text.push_str(&format!("  {key}  {what}\n"));
    }
    text.push_str("\n  ?  this list\n  q  quit\n\nPress any other key to return and refresh.\n");
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_pressed_twice_changes_nothing() {
        for (key, _) in KEYS {
            let (mut display, mut changes) = (DisplayOptions::default(), Vec::new());
            let before = Selection::new(false, &changes).expect("the section names are valid");
            toggle(*key, &mut display, &mut changes).expect("the key is bound");
            let between = Selection::new(false, &changes).expect("the section names are valid");
            let moved = before != between
                || format!("{display:?}") != format!("{:?}", DisplayOptions::default());
            assert!(moved, "{key}");
            toggle(*key, &mut display, &mut changes).expect("the key is bound");
            assert_eq!(
                format!("{display:?}"),
                format!("{:?}", DisplayOptions::default()),
                "{key}"
            );
            if *key != 't' && *key != 'm' {
                let after = Selection::new(false, &changes).expect("the section names are valid");
                assert_eq!(before, after, "{key}");
            }
        }
    }

    #[test]
    fn maps_keys_to_actions() {
        for byte in [b'q', 3, 4] {
            assert_eq!(KeyAction::from_byte(byte), KeyAction::Quit);
        }
        assert_eq!(KeyAction::from_byte(b'?'), KeyAction::Help);
        assert_eq!(KeyAction::from_byte(b'n'), KeyAction::Toggle('n'));
        assert_eq!(KeyAction::from_byte(b' '), KeyAction::Refresh);
    }
}
