//! Unbuffered keyboard input for live-updating views.

use std::io::{IsTerminal, stdin};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

/// Keys that quit besides `q`: Ctrl-C and Ctrl-D. They are read as ordinary keys so that the
/// terminal mode is restored.
const QUIT_KEYS: [u8; 2] = [3, 4];

/// Raw keyboard input; restores the terminal mode on drop.
pub struct Keyboard {
    saved_mode: Option<Termios>,
}

impl Keyboard {
    /// Switches standard input to raw mode if it is a terminal.
    pub fn open() -> Self {
        let input = stdin();
        let saved_mode = input
            .is_terminal()
            .then(|| tcgetattr(&input).ok())
            .flatten();
        if let Some(saved_mode) = &saved_mode {
            let mut modes = saved_mode.clone();
            modes
                .local_modes
                .remove(LocalModes::ICANON | LocalModes::ECHO | LocalModes::ISIG);
            // If this fails, the user must press Enter after each key, but the view keeps updating.
            let _ = tcsetattr(&input, OptionalActions::Now, &modes);
        }
        Self { saved_mode }
    }

    /// Whether standard input is a terminal.
    pub fn is_terminal(&self) -> bool {
        self.saved_mode.is_some()
    }

    /// Waits up to `pause` for a key.
    pub fn wait_for_key(&self, pause: Duration) -> Option<u8> {
        if self.saved_mode.is_none() {
            std::thread::sleep(pause);
            return None;
        }
        let input = stdin();
        let limit = Timespec {
            tv_sec: i64::try_from(pause.as_secs()).unwrap_or(i64::MAX),
            tv_nsec: i64::from(pause.subsec_nanos()),
        };
        let mut keys = [PollFd::new(&input, PollFlags::IN)];
        if poll(&mut keys, Some(&limit)).unwrap_or(0) == 0 {
            return None;
        }
        let mut byte = [0];
        match rustix::io::read(&input, &mut byte) {
            Ok(1) => Some(byte[0]),
            // The terminal was closed.
            _ => Some(QUIT_KEYS[1]),
        }
    }
}

impl Drop for Keyboard {
    fn drop(&mut self) {
        if let Some(saved_mode) = &self.saved_mode {
            // There is nowhere to report a failure.
            let _ = tcsetattr(stdin(), OptionalActions::Now, saved_mode);
        }
    }
}

/// Whether a key quits the view.
pub fn is_quit_key(key: u8) -> bool {
    key == b'q' || QUIT_KEYS.contains(&key)
}
