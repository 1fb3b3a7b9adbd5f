//! Files that people bring, each small and standing for a whole kind: they lie in `shared/inputs` beside the project, with a
//! program that looks at what becomes of them.

#[test]
fn files_that_people_bring_mean_what_they_meant() {
    let Some(check) = crate::fixtures::shared("inputs/check") else {
        return;
    };
    #[expect(clippy::disallowed_methods, reason = "it ends by itself")]
    let said = std::process::Command::new(check)
        .arg(env!("CARGO_BIN_EXE_systole"))
        .output()
        .expect("python3 runs it");
    let text = String::from_utf8_lossy(&said.stdout);
    assert!(said.status.success(), "{text}");
}
