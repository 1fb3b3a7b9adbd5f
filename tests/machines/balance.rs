//! Compares virtual servers with Debian's keepalived. `balance/compare.py` injects the failures and
//! reports the differences.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::cluster::package;
use crate::lab::Lab;

pub(crate) fn matches_keepalived() {
    let lab = Lab::start_some("balance", "keepalived ipvsadm nftables", 1);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let compare = root.join("tests/machines/balance/compare.py");
    let (fine, said) = lab.driven_by(&compare, &program(dir.path()));
    assert!(fine, "{said}");
    println!("{said}");
}

/// Returns the packaged binary if packages are available, otherwise this build.
fn program(dir: &Path) -> PathBuf {
    let program = dir.join("systole");
    let mut command = if std::env::var_os("SYSTOLE_PACKAGES").is_some() {
        let mut unpack = Command::new("dpkg-deb");
        unpack.arg("-x").arg(package()).arg(dir);
        assert!(unpack.status().expect("dpkg is installed").success());
        let mut copy = Command::new("cp");
        copy.arg(dir.join("usr/sbin/systole")).arg(&program);
        copy
    } else {
        let mut strip = Command::new("strip");
        strip
            .arg("-o")
            .arg(&program)
            .arg(env!("CARGO_BIN_EXE_systole"));
        strip
    };
    assert!(command.status().expect("it starts").success());
    program
}
