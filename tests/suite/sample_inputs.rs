//! Checks that user-supplied input files keep their meaning. Each sample is small and represents a
//! class of inputs. They are in `shared/inputs` next to the project, together with the checker.

/// This row compares CPU times, which vary with the machine's load. `benches/growth.rs` measures
/// the same property.
const TIMED_ROW: &str = "import/25-many-lines.sh";

#[test]
fn sample_user_inputs_keep_their_meaning() {
    let Some(check) = crate::fixtures::shared("inputs/check") else {
        return;
    };
    let checker = std::fs::read_to_string(&check).expect("the checker is readable");
    let rows: Vec<&str> = (checker.lines())
        .filter_map(|line| line.strip_prefix("@row(\"")?.strip_suffix("\")"))
        .filter(|row| *row != TIMED_ROW)
        .collect();
    assert!(!rows.is_empty(), "{} lists no rows", check.display());
    #[expect(clippy::disallowed_methods, reason = "it ends by itself")]
    let said = std::process::Command::new(check)
        .arg(env!("CARGO_BIN_EXE_systole"))
        .args(rows)
        .output()
        .expect("python3 starts");
    let text = String::from_utf8_lossy(&said.stdout);
    assert!(said.status.success(), "{text}");
}
