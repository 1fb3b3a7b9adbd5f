//! Merges the parts of a report into one. A part is the set of files collected on one node. The
//! report has a directory per node, with the summary and analysis at the top level.

use super::{collect::CollectedFiles, peers::NodeFiles, period::Period};

/// The file that summarizes a node's part.
const SUMMARY_FILE: &str = "report.summary";
/// The file with the errors found in a node's logs.
const ANALYSIS_FILE: &str = "analysis.txt";

/// Merges the parts. Missing nodes are listed in the top-level summary.
pub(super) fn merge_parts(
    own: Option<CollectedFiles>,
    parts: &[(String, NodeFiles)],
    local_node: &str,
    period: &Period,
) -> CollectedFiles {
    let mut files = Vec::new();
    for (name, content) in own.into_iter().flat_map(|own| own.files) {
        match name.as_str() {
            SUMMARY_FILE | ANALYSIS_FILE => files.push((format!("{local_node}/{name}"), content)),
            _ => files.push((name, content)),
        }
    }
    let (mut included, mut missing) = (Vec::new(), Vec::new());
    if !files.is_empty() {
        included.push(local_node);
    }
    for (node, part) in parts {
        match part {
            Ok(part) => {
                included.push(node);
                files.extend(part.iter().cloned());
            }
            Err(why) => missing.push(format!("{node}: {why}")),
        }
    }
    let analysis = files
        .iter()
        .filter_map(|(name, content)| {
            Some((name.strip_suffix(&format!("/{ANALYSIS_FILE}"))?, content))
        })
        .flat_map(|(node, content)| {
            let text = String::from_utf8_lossy(content).into_owned();
            let lines: Vec<String> = text.lines().map(|it| format!("{node}/{it}\n")).collect();
            lines
        })
        .collect::<String>();
    let mut summary = format!(
        "Report of {}, assembled on {local_node} by systole {}\n{}",
        included.join(", "),
        env!("CARGO_PKG_VERSION"),
        period.text(),
    );
    summary.push_str(&format!(
        "\nEach node's {SUMMARY_FILE} lists the items that it could not collect.\n"
    ));
    if !missing.is_empty() {
        summary.push_str("\nNot collected:\n");
        for missing in &missing {
            summary.push_str(&format!("  {missing}\n"));
        }
    }
    files.push((ANALYSIS_FILE.to_owned(), analysis.into_bytes()));
    files.push((SUMMARY_FILE.to_owned(), summary.into_bytes()));
    CollectedFiles { files }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_lists_missing_nodes() {
        let file = |name: &str, text: &str| (name.to_owned(), text.as_bytes().to_vec());
        let own = CollectedFiles {
            files: vec![
                file("n1/cib.xml", "<cib/>"),
                file(ANALYSIS_FILE, "journal.log: ERROR a\n"),
            ],
        };
        let second = vec![file("n2/analysis.txt", "journal.log: ERROR b\n")];
        let parts = [
            ("n2".to_owned(), Ok(second)),
            ("n3".to_owned(), Err("no answer".to_owned())),
        ];
        let period = Period { from_s: 0, to_s: 1 };
        let merged = merge_parts(Some(own), &parts, "n1", &period);
        let text = |name: &str| {
            let found = merged.files.iter().find(|(known, _)| known == name);
            String::from_utf8_lossy(&found.expect("the item exists").1).into_owned()
        };
        assert_eq!(text("n1/cib.xml"), "<cib/>");
        let errors = "n1/journal.log: ERROR a\nn2/journal.log: ERROR b\n";
        assert_eq!(text(ANALYSIS_FILE), errors);
        let summary = text(SUMMARY_FILE);
        assert!(summary.contains("Report of n1, n2,"), "{summary}");
        assert!(summary.contains("  n3: no answer"), "{summary}");
    }
}
