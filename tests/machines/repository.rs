//! An apt repository on the VMs' network, signed as a release is, but with a temporary key.

use std::path::Path;
use std::process::Command;

use super::cluster::{HOSTS, PAGE, block, install};
use super::lab::Lab;

/// The packages that the guide's commands need.
pub(crate) const TOOLS: &str = "curl gpg";

const URL: &str = "http://192.0.2.1:8000";
const SIGN: &str = r#"trap 'gpgconf --kill all' EXIT
gpg --batch --passphrase '' --quick-generate-key test@systole.example rsa2048
cp "$1" "$2"
src/packages/sign test@systole.example "$2""#;

/// Installs `package` on all machines from a repository, as described in the guide.
pub(crate) fn install_on_all(lab: &Lab, package: &Path) {
    let [keys, dir] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let signed = Command::new("bash")
        .args(["-ec", SIGN, "sign"])
        .args([package, dir.path()])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .env("GNUPGHOME", keys.path())
        .output()
        .expect("bash starts");
    let errors = String::from_utf8_lossy(&signed.stderr);
    assert!(signed.status.success(), "{errors}");
    let _server = lab.serve(dir.path());
    lab.until(HOSTS[0], &format!("curl -fs {URL}/SHA256SUMS"));

    let page = PAGE.replace("https://systole.example", URL);
    for host in HOSTS {
        // The machines cannot reach Debian's mirror.
        lab.run(host, "rm -f /etc/apt/sources.list");
        install(lab, host, &block(&page, "signed repository"));
    }

    // The guide's source must really require the signature.
    let index = dir.path().join("apt/InRelease");
    let text = std::fs::read_to_string(&index).unwrap();
    std::fs::write(index, text.replace("Origin: Systole", "Origin: Other")).unwrap();
    let (accepted, output) = lab.tried(HOSTS[0], "rm /var/lib/apt/lists/*InRelease; apt update");
    assert!(!accepted && output.contains("BADSIG"), "{output}");

    // The server ends here, and apt would prefer it to a file of the same version.
    for host in HOSTS {
        lab.run(host, "rm /etc/apt/sources.list.d/systole.list");
    }
}
