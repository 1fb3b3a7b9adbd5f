//! Extracts the commands from a guide. Every `sh` block begins with a comment that says where it
//! runs: `# On every node`, or `# On` and host names.

/// One `sh` block.
pub struct Step {
    /// The heading above the block.
    pub section: String,
    /// The commands, including the leading comment.
    pub script: String,
}

/// Returns the blocks of a guide.
pub fn steps(guide: &str) -> Vec<Step> {
    let mut steps = Vec::new();
    for section in guide.split("\n## ").skip(1) {
        let heading = section.lines().next().unwrap();
        for block in section.split("```sh\n").skip(1) {
            steps.push(Step {
                section: heading.to_owned(),
                script: block.split("```").next().unwrap().to_owned(),
            });
        }
    }
    steps
}

/// Returns those of `all` hosts on which a block runs.
pub fn hosts(script: &str, all: Vec<String>) -> Vec<String> {
    let comment = script.lines().next().unwrap();
    assert!(comment.starts_with("# On "), "no hosts named in: {script}");
    let is_named = |host: &String| comment.contains("every node") || comment.contains(host);
    let hosts: Vec<String> = all.into_iter().filter(is_named).collect();
    assert!(!hosts.is_empty(), "no hosts named in: {script}");
    hosts
}
