//! A short run of `systole lab chaos`.

use std::process::Command;

pub(crate) const SCENARIOS: &[crate::Scenario] = &[(
    "chaos::a_generated_configuration_survives_faults_and_an_operator",
    a_generated_configuration_survives_faults_and_an_operator,
)];

/// One round of short interruptions, and one of faults that make the cluster recover services.
// rules/safety S1, S2, S5, S16
fn a_generated_configuration_survives_faults_and_an_operator() {
    let output = Command::new(crate::program())
        .args([
            "lab",
            "chaos",
            "--json",
            "--seed",
            "7",
            "--devices",
            "power",
        ])
        // Only the number of rounds ends the run.
        .args(["--minutes", "60"])
        .args(["--rounds", "2", "--round", "12", "--max-stop", "1"])
        .args(["--only", "cut,cut-all,pause,power-off,stop-fails"])
        .args([
            "--actions",
            "maintenance,push-cib,voters,standby,replace,reload,cleanup",
        ])
        // The command creates its own namespaces inside those of this scenario.
        .env_remove("SYSTOLE_LAB_INSIDE")
        .output()
        .unwrap();
    let progress = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{progress}");
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["violations"], serde_json::json!([]), "{progress}");
    assert_eq!(report["rounds"], 2, "{progress}");
    for count in ["writes_acknowledged", "stops"] {
        assert!(report[count].as_u64() > Some(0), "{count}: {progress}");
    }
    // It is the first fault of the second round, so no earlier one can have had its host fenced.
    let power_offs = report["faults"]["power-off"].as_u64();
    assert!(power_offs > Some(0), "{progress}");
    assert_ne!(report["actions"], serde_json::json!({}), "{progress}");
}
