//! Hides a secret that was given on the command line from the process list.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt as _;

/// The position of `arg_start` among the fields of `/proc/self/stat` that follow the program's name.
const ARG_START_FIELD: usize = 45;

/// Overwrites each of this process's arguments that equals `secret`, where the kernel allows that.
pub fn hide_argument(secret: &str) {
    let hide = || {
        let stat = fs::read_to_string("/proc/self/stat").ok()?;
        let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
        let mut address: u64 = fields.nth(ARG_START_FIELD)?.parse().ok()?;
        let memory = OpenOptions::new().write(true).open("/proc/self/mem").ok()?;
        for argument in fs::read("/proc/self/cmdline").ok()?.split(|it| *it == 0) {
            if argument == secret.as_bytes() {
                memory
                    .write_all_at(&vec![b'*'; argument.len()], address)
                    .ok()?;
            }
            address += argument.len() as u64 + 1;
        }
        Some(())
    };
    hide();
}
