//! Wrapper for `nft`, which applies a text of rules in one transaction.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use crate::process::{self, ProcessExit, ProcessSpec};

/// Candidate paths, since `nft` is often not in a service's `PATH`.
const NFT_PATHS: [&str; 4] = [
    "/usr/sbin/nft",
    "/sbin/nft",
    "/usr/local/sbin/nft",
    "/usr/bin/nft",
];
/// Timeout of `nft`, which may have to wait for another transaction.
const NFT_TIMEOUT: Duration = Duration::from_secs(20);
/// Output limit; enough to list half a million connections.
const MAX_LISTING_BYTES: usize = 128 << 20;

/// The `nft` binary on this host.
#[derive(Debug, Clone)]
pub struct Nft {
    program: PathBuf,
}

/// Error from running `nft`.
#[derive(Debug, thiserror::Error)]
pub enum NftError {
    /// `nft` is not installed.
    #[error("the program nft is missing; install the package nftables")]
    Missing,
    /// Insufficient privileges.
    #[error("not permitted; run it as root (CAP_NET_ADMIN)")]
    Permission,
    /// The first line of its error output.
    #[error("{0}")]
    Refused(String),
}

impl NftError {
    /// Whether the named object does not exist.
    pub fn is_absent(&self) -> bool {
        matches!(self, Self::Refused(cause) if cause.contains("No such file or directory"))
    }
}

impl From<NftError> for io::Error {
    fn from(error: NftError) -> Self {
        io::Error::other(error)
    }
}

impl Nft {
    /// Locates `nft`.
    ///
    /// # Errors
    /// Fails if it is not installed.
    pub fn find() -> Result<Self, NftError> {
        let mut programs = NFT_PATHS.iter().map(PathBuf::from);
        let program = programs.find(|p| p.exists()).ok_or(NftError::Missing)?;
        Ok(Self { program })
    }

    /// Applies a rule set atomically.
    ///
    /// # Errors
    /// Returns the error from `nft` or the kernel.
    pub async fn apply(&self, text: String) -> Result<(), NftError> {
        self.run(&["-f", "-"], Some(text)).await.map(drop)
    }

    /// Runs `nft` with these arguments and returns its output.
    ///
    /// # Errors
    /// Returns the error from `nft` or the kernel.
    pub async fn query(&self, args: &[&str]) -> Result<String, NftError> {
        self.run(args, None).await
    }

    /// Runs one command per line, each on its own, and returns the output of those that succeed.
    ///
    /// # Errors
    /// Fails if `nft` cannot run.
    pub async fn query_each(&self, options: &[&str], lines: String) -> Result<String, NftError> {
        // With `-f`, all `list` commands would share the cache of the last one.
        self.run(&[options, &["-i"]].concat(), Some(lines)).await
    }

    async fn run(&self, args: &[&str], input: Option<String>) -> Result<String, NftError> {
        // `nft -i` would write its history to the home directory.
        let spec = (ProcessSpec::new(&self.program).env("LC_ALL", "C")).env("HOME", "/dev/null");
        let mut spec = args.iter().fold(spec, |spec, arg| spec.arg(*arg));
        spec.timeout = Some(NFT_TIMEOUT);
        spec.stdin = input.map(String::into_bytes);
        spec.output_limit = MAX_LISTING_BYTES;
        let output = process::run(spec, std::future::pending()).await;
        let cause = match output.how {
            ProcessExit::Exited(0) => return Ok(output.stdout.text()),
            ProcessExit::Exited(_) => first_error_line(&output.stderr.text()),
            ProcessExit::TimedOut => format!("nft timed out after {} s", NFT_TIMEOUT.as_secs()),
            ProcessExit::CannotExec(_, text) => format!("{}: {text}", self.program.display()),
            ProcessExit::Signaled(signal) => format!("nft was killed by signal {signal}"),
            ProcessExit::Stopped => "nft was stopped".to_owned(),
        };
        if cause.contains("Operation not permitted") {
            return Err(NftError::Permission);
        }
        Err(NftError::Refused(cause))
    }
}

/// Returns the first error line, without the source line and markers that follow it.
fn first_error_line(stderr: &str) -> String {
    let mut lines = stderr.lines().map(str::trim).filter(|l| !l.is_empty());
    lines.next().unwrap_or("nft gave no reason").to_owned()
}
