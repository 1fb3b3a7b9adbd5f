//! The most common configurations from keepalived tutorials, each as a pair of files, with the
//! expected import result. `BLESS=1` rewrites the expected files; review them before committing.

use super::*;

/// The directory of each pair, and the expected placement in a healthy cluster.
const PAIRS: &[(&str, &[&str])] = &[
    ("nginx", &["VI_1 ( web1 )"]),
    (
        "lvs-nat",
        &["G1-VI_1-ip-1 ( lvs1 )", "G1-VI_GATEWAY-ip-1 ( lvs1 )"],
    ),
    ("lvs-dr", &["VI_1 ( lvs1 )"]),
    ("each-other", &["VI_1 ( ha1 )", "VI_2 ( ha2 )"]),
    ("unicast", &["VI_1 ( node1 )"]),
    ("database", &["VI_MYSQL ( db"]),
];

#[test]
fn tutorial_pairs_import_to_the_expected_configuration() {
    let all = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/suite/import/keepalived");
    let mut wrong = Vec::new();
    for (pair, starts) in PAIRS {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let folder = folder.path();
        let mut nodes = Vec::new();
        for file in std::fs::read_dir(all.join(pair))
            .expect("the pair")
            .flatten()
        {
            let name = file.file_name().to_string_lossy().into_owned();
            if let Some(node) = name.strip_suffix(".conf") {
                nodes.push(node.to_owned());
                std::fs::copy(file.path(), folder.join(&name)).expect("writable");
            }
        }
        nodes.sort();
        let [one, two] = nodes.as_slice() else {
            panic!("{pair}: {nodes:?}");
        };
        let cib = CIB.replace("lb1", one).replace("lb2", two);
        std::fs::write(folder.join("cib.xml"), cib).expect("writable");
        let text = ok(folder, &format!("crm import -q {one}.conf {two}.conf"));
        let wanted = all.join(pair).join("cluster.crm");
        // The agent directory depends on the machine.
        let agents = folder.join("agents/alert").display().to_string();
        let text = text.replace(&agents, "AGENTS");
        if std::env::var_os("BLESS").is_some() {
            std::fs::write(&wanted, &text).expect("writable");
        }
        let wanted = std::fs::read_to_string(&wanted).unwrap_or_default();
        if text != wanted {
            wrong.push(format!("{pair} becomes\n{text}\nand not\n{wanted}"));
            continue;
        }
        std::fs::write(folder.join("new.crm"), &text).expect("writable");
        // Force the load, because the scripts and agents may not be installed on the test machine.
        let load = ["crm", "--force", "configure", "load", "update", "new.crm"];
        let loaded = run(folder, &load);
        assert!(loaded.status.success(), "{pair}: {loaded:?}");
        ok(folder, "crm_verify -V -x cib.xml");
        let plan = ok(folder, "simulate -x cib.xml -S");
        let plain = plan.split_whitespace().collect::<Vec<_>>().join(" ");
        for start in *starts {
            if !plain.contains(&format!("Start {start}")) {
                wrong.push(format!("{pair}: {start} is not in\n{plan}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
