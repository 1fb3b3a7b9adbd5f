//! Names, format and lookup of saved scheduler inputs. The DC saves one file per transition, so
//! that its decisions can be explained later.
//!
//! Each file holds a CIB and the decision time (`execution-date`). A decision depends on nothing
//! else. A leading comment gives the transition number. Other programs can read the files as
//! ordinary CIB files. A second comment holds a summary, so that a listing need not decompress and
//! schedule each CIB. // rules/cluster §9.1

use std::fmt;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::xml::{Element, Limits, ReadError, write};

/// The file series, chosen by the severity of the problems found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Series {
    /// No problems.
    Input,
    /// The policy engine warned, or part of the transition cannot be executed.
    Warn,
    /// The policy engine produced an invalid transition graph, so nothing was executed.
    Error,
}

impl Series {
    /// All series.
    pub const ALL: [Series; 3] = [Series::Input, Series::Warn, Series::Error];

    /// Returns the file name prefix.
    #[must_use]
    pub fn prefix(self) -> &'static str {
        match self {
            Series::Input => "pe-input",
            Series::Warn => "pe-warn",
            Series::Error => "pe-error",
        }
    }

    /// Returns the cluster option that limits the number of files.
    #[must_use]
    pub fn option(self) -> &'static str {
        match self {
            Series::Input => "pe-input-series-max",
            Series::Warn => "pe-warn-series-max",
            Series::Error => "pe-error-series-max",
        }
    }
}

/// The name of one saved input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct InputName {
    /// Its series.
    pub series: Series,
    /// Its number in the series.
    pub number: u32,
}

impl InputName {
    /// Parses `pe-input-7.bz2`, `pe-input-7` or just `7`.
    #[must_use]
    pub fn parse(text: &str) -> Option<InputName> {
        let text = text.strip_suffix(".bz2").unwrap_or(text);
        for series in Series::ALL {
            let rest = text.strip_prefix(series.prefix());
            if let Some(number) = rest.and_then(|rest| rest.strip_prefix('-')) {
                let number = number.parse().ok()?;
                return Some(InputName { series, number });
            }
        }
        let number = text.parse().ok()?;
        let series = Series::Input;
        Some(InputName { series, number })
    }
}

/// Resolves an input by name, by number, or by counting back from the newest. As in the crm shell,
/// `-1` is the second newest input. Returns `None` if the text is invalid or too few inputs are
/// stored.
#[must_use]
pub fn resolve_name(data: &Path, text: &str) -> Option<InputName> {
    let Some(back) = text.strip_prefix('-') else {
        return InputName::parse(text);
    };
    let back: usize = back.parse().ok()?;
    list(data).ok()?.into_iter().rev().nth(back)
}

impl fmt::Display for InputName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.series.prefix(), self.number)
    }
}

/// Returns the directory of saved inputs.
#[must_use]
pub fn folder(data: &Path) -> PathBuf {
    data.join("pengine")
}

/// Returns the path of a saved input.
#[must_use]
pub fn file(data: &Path, name: InputName) -> PathBuf {
    folder(data).join(format!("{name}.bz2"))
}

const COMPLETE_INPUT_MARKER: &str = "<!-- systole: nothing is left out; transition ";

const SUMMARY_MARKER: &str = "<!-- summary, bytes: ";

/// Serializes and compresses a scheduler input. `summary` is JSON.
pub fn pack(
    cib: &Element,
    transition: i64,
    now_s: i64,
    summary: Option<&str>,
) -> std::io::Result<Vec<u8>> {
    let mut cib = cib.clone();
    cib.set("execution-date", &now_s.to_string());
    let mut out = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::fast());
    out.write_all(format!("{COMPLETE_INPUT_MARKER}{transition} -->\n").as_bytes())?;
    if let Some(summary) = summary {
        // A comment cannot contain two hyphens in a row, and JSON has them only in strings.
        let summary = summary.replace("--", "-\\u002d");
        write!(out, "{SUMMARY_MARKER}{}\n{summary} -->\n", summary.len())?;
        // This ends the block, so that it can be decompressed without the CIB.
        out.flush()?;
    }
    out.write_all(write::pretty(&cib).as_bytes())?;
    out.finish()
}

/// Returns the summary in a saved input. Earlier releases saved none.
#[must_use]
pub fn summary_of(packed: &[u8]) -> Option<Vec<u8>> {
    // Reading ahead would decompress the next block.
    let decoder = bzip2::bufread::BzDecoder::new(packed).take(Limits::STORED.bytes as u64);
    let mut text = BufReader::with_capacity(1, decoder);
    let header = text.by_ref().take(256).lines().nth(1)?.ok()?;
    let length = header.strip_prefix(SUMMARY_MARKER)?.parse().ok()?;
    let mut summary = Vec::new();
    text.take(length).read_to_end(&mut summary).ok()?;
    Some(summary)
}

/// Decompresses a saved input. Oversized content is truncated to just above the size limit. It is
/// then still too large, so the parser rejects it.
pub fn unpack(bytes: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut text = Vec::new();
    bzip2::read::MultiBzDecoder::new(bytes)
        .take(Limits::STORED.bytes as u64 + 1)
        .read_to_end(&mut text)?;
    Ok(text)
}

/// Returns the transition number from the leading comment that the DC writes. If the comment is
/// present, the input has not been sanitized: sanitizing masks sensitive values and also removes
/// the comment.
#[must_use]
pub fn transition_of(text: &[u8]) -> Option<i64> {
    let line = text.strip_prefix(COMPLETE_INPUT_MARKER.as_bytes())?;
    let end = line.iter().position(|byte| *byte == b' ')?;
    std::str::from_utf8(&line[..end]).ok()?.parse().ok()
}

/// One saved input.
#[derive(Debug, Clone)]
pub struct SavedInput {
    /// Its name.
    pub name: InputName,
    /// The CIB given to the policy engine.
    pub cib: Element,
    /// The DC's transition number.
    pub transition: Option<i64>,
}

/// An error reading a saved input.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file cannot be read.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// The content is not valid XML.
    #[error("{0}")]
    Xml(#[from] ReadError),
}

/// Reads a saved input.
pub fn read(data: &Path, name: InputName) -> Result<SavedInput, Error> {
    parse_compressed(name, &std::fs::read(file(data, name))?)
}

/// Parses a saved input from its compressed bytes.
pub fn parse_compressed(name: InputName, packed: &[u8]) -> Result<SavedInput, Error> {
    let text = unpack(packed)?;
    Ok(SavedInput {
        name,
        cib: crate::xml::parse(&text, &Limits::STORED)?,
        transition: transition_of(&text),
    })
}

/// Lists all saved inputs, oldest first. Sorts by time, since the numbers wrap around to 0.
pub fn list(data: &Path) -> std::io::Result<Vec<InputName>> {
    let found = list_with_times(data)?.into_iter();
    Ok(found.map(|(_, name)| name).collect())
}

/// Like `list`, with the modification time of each file.
pub fn list_with_times(data: &Path) -> std::io::Result<Vec<(SystemTime, InputName)>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder(data))? {
        let entry = entry?;
        let file = entry.file_name();
        let name = file
            .to_str()
            .filter(|name| name.ends_with(".bz2"))
            .and_then(InputName::parse);
        if let Some(name) = name {
            found.push((entry.metadata()?.modified()?, name));
        }
    }
    found.sort();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_all_name_forms() {
        let of = |text| InputName::parse(text).map(|name| name.to_string());
        assert_eq!(of("7").as_deref(), Some("pe-input-7"));
        assert_eq!(of("pe-warn-12.bz2").as_deref(), Some("pe-warn-12"));
        assert_eq!(of("pe-error-0").as_deref(), Some("pe-error-0"));
        assert_eq!(of("pe-input.last"), None);
        assert_eq!(of("cib.xml"), None);
    }

    #[test]
    fn pack_round_trips_with_time_and_transition_number() {
        let cib = Element::new("cib").with("have-quorum", "0");
        let packed = pack(&cib, 42, 1_000, None).expect("in-memory compression succeeds");
        let text = unpack(&packed).expect("it was just packed");
        assert_eq!(transition_of(&text), Some(42));
        let back = crate::xml::parse(&text, &Limits::STORED).expect("it is XML");
        assert_eq!(back.get("execution-date"), Some("1000"));
        assert_eq!(back.get("have-quorum"), Some("0"));
        assert_eq!(transition_of(b"<cib/>"), None);
        assert_eq!(summary_of(&packed), None);
    }

    #[test]
    fn summary_is_read_without_the_cib_and_leaves_it_intact() {
        let children = (0..500).map(|n| Element::new("node").with("id", n.to_string()));
        let cib = Element::new("cib").with_children(children);
        let json = serde_json::json!(["a --> b ---"]);
        let packed = pack(&cib, 42, 1_000, Some(&json.to_string())).expect("it is compressed");
        let name = InputName::parse("0").expect("a name");
        let saved = parse_compressed(name, &packed).expect("it is XML");
        assert_eq!(saved.cib, cib.with("execution-date", "1000"));
        assert_eq!(saved.transition, Some(42));
        let truncated = &packed[..packed.len() - 100];
        assert!(parse_compressed(name, truncated).is_err());
        let summary = summary_of(truncated).expect("the first block is whole");
        assert_eq!(serde_json::from_slice(&summary).ok(), Some(json));
    }
}
