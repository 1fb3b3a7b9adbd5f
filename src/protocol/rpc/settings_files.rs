//! Checks the files that an administrator edits, and keeps the last good version of each.
//!
//! A daemon that cannot start loses its node's resources, so it falls back to that version. It never
//! falls back to the defaults, which have no watchdog.

use std::io::ErrorKind;
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;

use super::node::{Settings, decode_toml, file_error, parse_toml, sbd_problem, write_private_file};
use super::{Error, NodeConfig, Paths, RemoteConfig};

/// The tables that only `systole web` needs.
const WEB_TABLES: [&str; 3] = ["metrics", "web", "web-proxy"];

/// The content of a settings file.
pub(super) trait SettingsFile: DeserializeOwned {
    /// Returns why the daemon cannot start with these settings.
    fn problem(&self) -> Option<&'static str> {
        None
    }
}

impl SettingsFile for Settings {}

impl SettingsFile for RemoteConfig {}

impl SettingsFile for NodeConfig {
    fn problem(&self) -> Option<&'static str> {
        sbd_problem(self.sbd.as_ref(), self.watchdog.as_ref())
    }
}

fn invalid(file: &Path, detail: impl Into<String>) -> Error {
    Error::Config {
        path: file.display().to_string(),
        detail: detail.into(),
    }
}

/// Reads a settings file. One that does not exist is empty, unlike a dangling symlink.
fn read(file: &Path) -> Result<String, Error> {
    if file
        .symlink_metadata()
        .is_err_and(|e| e.kind() == ErrorKind::NotFound)
    {
        return Ok(String::new());
    }
    if file.metadata().is_ok_and(|it| it.file_type().is_fifo()) {
        return Err(invalid(
            file,
            "it is a pipe; replace it with a regular file",
        ));
    }
    let bytes = std::fs::read(file).map_err(|e| invalid(file, e.to_string()))?;
    decode_toml(file, &bytes)
}

/// Returns the settings, and a warning for each unknown key.
fn parse<T: SettingsFile>(file: &Path, text: &str) -> Result<(T, Vec<String>), Error> {
    let (settings, warnings) = parse_toml::<T>(file, text)?;
    match settings.problem() {
        Some(problem) => Err(invalid(file, problem)),
        None => Ok((settings, warnings)),
    }
}

fn last_good_path(paths: &Paths, file: &Path) -> PathBuf {
    let name = file.file_name().unwrap_or_default();
    paths.data.join(name).with_added_extension("good")
}

fn without_web_tables(text: &str) -> String {
    let mut is_web = false;
    let lines = text.split_inclusive('\n').filter(|line| {
        if let Some(header) = line.trim_start().strip_prefix('[') {
            let name = header.trim_start_matches('[').split(['.', ']']).next();
            is_web = WEB_TABLES.contains(&name.unwrap_or_default().trim());
        }
        !is_web
    });
    lines.collect()
}

/// Loads a file. If it is invalid, loads its last good version, or else what the daemon needs of it.
pub(super) fn load<T: SettingsFile>(paths: &Paths, file: &Path) -> Result<T, Error> {
    let text = read(file);
    let error = match text.clone().and_then(|text| parse(file, &text)) {
        Ok((settings, warnings)) => {
            warnings
                .iter()
                .for_each(|it| tracing::warn!(path = %file.display(), "{it}"));
            return Ok(settings);
        }
        Err(error) => error,
    };
    let last_good = std::fs::read_to_string(last_good_path(paths, file)).ok();
    let fallbacks = [
        (last_good, "using the last good settings"),
        (
            text.ok().map(|it| without_web_tables(&it)),
            "ignoring [metrics] and [web]",
        ),
        ((!file.exists()).then(String::new), "ignoring the file"),
    ];
    for (text, what) in fallbacks {
        if let Some(Ok((settings, _))) = text.map(|text| parse(file, &text)) {
            tracing::error!(path = %file.display(), %error, "{what}: {error}");
            return Ok(settings);
        }
    }
    Err(error)
}

/// Saves a file as its last good version, if it is valid.
pub(super) fn save<T: SettingsFile>(paths: &Paths, file: &Path) -> Result<(), Error> {
    let Some(text) = read(file)
        .ok()
        .filter(|text| parse::<T>(file, text).is_ok())
    else {
        return Ok(());
    };
    let copy = last_good_path(paths, file);
    match std::fs::read_to_string(&copy).is_ok_and(|saved| saved == text) {
        true => Ok(()),
        false => write_private_file(&copy, &text),
    }
}

/// Updates the last good version of `node.toml`, if there is one, so that it has no old addresses.
pub(super) fn refresh_node_config(paths: &Paths) -> Result<(), Error> {
    match last_good_path(paths, &paths.config()).exists() {
        true => save::<NodeConfig>(paths, &paths.config()),
        false => Ok(()),
    }
}

/// Saves each valid settings file of this node as its last good version. Blocks on the disk.
///
/// # Errors
/// Fails if the data directory is not writable.
#[doc(hidden)]
pub fn save_good_settings(paths: &Paths) -> Result<(), Error> {
    if let Some(file) = paths.settings() {
        save::<Settings>(paths, &file)?;
    }
    save::<NodeConfig>(paths, &paths.config())?;
    save::<RemoteConfig>(paths, &RemoteConfig::path(paths))
}

/// Checks this node's settings files, or `candidate` as a replacement for `systole.toml`. Returns
/// warnings.
///
/// # Errors
/// Names the file, and the line or key of the first mistake.
#[doc(hidden)]
pub fn check_settings(paths: &Paths, candidate: Option<&Path>) -> Result<Vec<String>, Error> {
    fn check<T: SettingsFile>(file: &Path, warnings: &mut Vec<String>) -> Result<T, Error> {
        let (settings, found) = parse(file, &read(file)?)?;
        warnings.extend(found);
        Ok(settings)
    }
    let (mut warnings, config, remote) = (Vec::new(), paths.config(), RemoteConfig::path(paths));
    let stored: Option<NodeConfig> = match candidate {
        Some(file) => {
            file.metadata().map_err(|e| file_error("read", file, &e))?;
            check(&config, &mut Vec::new()).ok()
        }
        None => {
            if remote.exists() {
                check::<RemoteConfig>(&remote, &mut warnings)?;
            }
            config
                .exists()
                .then(|| check(&config, &mut warnings))
                .transpose()?
        }
    };
    let (watchdog, sbd) = stored.map(|it| (it.watchdog, it.sbd)).unwrap_or_default();
    let file = candidate.map(Path::to_owned).or_else(|| paths.settings());
    let set = file
        .as_ref()
        .map(|file| check::<Settings>(file, &mut warnings));
    let set = set.transpose()?.unwrap_or_default();
    let file = file.unwrap_or_else(|| config.clone());
    let watchdog_file = if set.watchdog.is_some() {
        &file
    } else {
        &config
    };
    let watchdog = set.watchdog.or(watchdog);
    if let Some(Err(e)) = watchdog.as_ref().map(|it| it.timeout_ms()) {
        return Err(invalid(watchdog_file, format!("[watchdog] timeout: {e}")));
    }
    match sbd_problem(set.sbd.or(sbd).as_ref(), watchdog.as_ref()) {
        Some(problem) => Err(invalid(&file, problem)),
        None => Ok(warnings),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::Profile;

    fn setup() -> (tempfile::TempDir, Paths, PathBuf) {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (paths, file) = (
            Paths::new(Some(dir.path().into())),
            dir.path().join("systole.toml"),
        );
        (dir, paths, file)
    }

    #[test]
    fn invalid_file_is_reported_and_replaced_by_its_last_good_version() {
        let (_dir, paths, file) = setup();
        std::fs::write(&file, "\u{feff}profile = 'wan'\r\n").unwrap();
        save::<Settings>(&paths, &file).unwrap();
        let assert_rejected = |hint: &str| {
            let error = check_settings(&paths, Some(&file)).unwrap_err().to_string();
            assert!(
                error.contains("systole.toml") && error.contains(hint),
                "{error}"
            );
            save::<Settings>(&paths, &file).unwrap();
            let loaded: Settings = load(&paths, &file).unwrap();
            assert_eq!(loaded.profile, Some(Profile::Wan), "{error}");
        };
        for (text, hint) in [
            (&b"profile = fast"[..], "line 1"),
            (b"profile = 'nromal'", "nromal"),
            (b"[metrics]\nfrom = '192.0.2.0/24'", "line 2"),
            (
                b"# caf\xe9\nadmin_group = 'caf\xe9'\n",
                "line 2: this line is not valid UTF-8",
            ),
            (b"\xff\xfep\0r\0", "line 1"),
            (b"\0\0\0\0", "line 1"),
        ] {
            std::fs::write(&file, text).unwrap();
            assert_rejected(hint);
        }
        std::fs::remove_file(&file).unwrap();
        std::os::unix::fs::symlink("absent", &file).unwrap();
        assert_rejected("No such file");
        std::fs::remove_file(&file).unwrap();
        assert_eq!(
            load::<Settings>(&paths, &file).unwrap(),
            Settings::default()
        );
        std::fs::create_dir(&file).unwrap();
        assert_rejected("directory");
    }

    #[test]
    fn without_a_good_version_only_mistakes_in_web_tables_are_tolerated() {
        let (_dir, paths, file) = setup();
        let text = "[metrics]\nfrom = ::1\n[watchdog]\ndevice = '/dev/w'\n[[web.clusters]]\nname";
        std::fs::write(&file, text).unwrap();
        assert!(load::<Settings>(&paths, &file).unwrap().watchdog.is_some());
        std::fs::write(&file, text.replace("'/dev/w'", "/dev/w")).unwrap();
        assert!(load::<Settings>(&paths, &file).is_err());
    }

    #[test]
    fn check_finds_settings_that_parse_but_cannot_work() {
        let (_dir, paths, file) = setup();
        let check = |text: &str| {
            std::fs::write(&file, text).unwrap();
            check_settings(&paths, Some(&file)).map_err(|e| e.to_string())
        };
        assert_eq!(check(""), Ok(Vec::new()));
        assert!(check("profil = 'wan'").unwrap()[0].contains("`profil`"));
        assert!(
            check("[sbd]\ndevices = ['/dev/a']")
                .unwrap_err()
                .contains("[watchdog]")
        );
        let timeout = check("[watchdog]\ndevice = '/dev/w'\ntimeout = 'soon'");
        assert!(timeout.unwrap_err().contains("timeout"));
    }
}
