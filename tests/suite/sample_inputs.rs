//! Checks that user-supplied input files keep their meaning. Each sample is small and represents a
//! class of inputs. They are in `shared/inputs` next to the project, together with the checker.

#[test]
fn sample_user_inputs_keep_their_meaning() {
    let Some(check) = crate::fixtures::shared("inputs/check") else {
        return;
    };
    #[expect(clippy::disallowed_methods, reason = "it ends by itself")]
    let said = std::process::Command::new(check)
        .arg(env!("CARGO_BIN_EXE_systole"))
        .output()
        .expect("python3 starts");
    let text = String::from_utf8_lossy(&said.stdout);
    assert!(said.status.success(), "{text}");
}
