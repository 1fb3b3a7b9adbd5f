//! Undecodable bytes do no harm in a comment. Elsewhere they are an error that names the line.

use super::{folder, run};

/// For each syntax: a file in which `COMMENT` is in a comment and `VALUE` in a value, the line of
/// that value, and the commands that read it.
const FILES: [(&str, usize, &[&str]); 4] = [
    (
        "# COMMENT\nprimitive a ocf:systole:Dummy \\\n  description=\"# VALUE\"\n",
        3,
        &["crm import in", "crm -F configure load update in"],
    ),
    (
        "! COMMENT\nvrrp_instance A { # COMMENT\n  interface eth0\n  virtual_router_id 1\n  \
         notify_master \"/bin/echo # VALUE\"\n  virtual_ipaddress {\n    192.0.2.9\n  }\n}\n",
        5,
        &[
            "crm import lb1=in",
            "crm import --kind keepalived lb1=outer",
        ],
    ),
    (
        "# COMMENT\ntotem {\n  version: 2\n  cluster_name: VALUE\n}\n",
        4,
        &["crm import in"],
    ),
    (
        "<!-- COMMENT -->\n<cib validate-with=\"pacemaker-4.0\" admin_epoch=\"0\" epoch=\"9\" \
         num_updates=\"0\"><configuration><crm_config/><nodes/><!-- COMMENT --><resources>\n\
         <primitive id=\"a\" class=\"ocf\" provider=\"systole\" type=\"Dummy\" \
         description=\"VALUE\"/></resources><constraints/></configuration><status/></cib>\n",
        3,
        &["crm import in", "cibadmin --replace --xml-file in"],
    ),
];

fn latin_1(text: &str) -> Vec<u8> {
    text.chars().map(|c| c as u8).collect()
}

/// Runs a command on a file. Returns its standard output, or its error.
fn read(line: &str, content: &[u8]) -> Result<String, String> {
    let folder = folder();
    std::fs::write(folder.path().join("in"), content).expect("writable");
    std::fs::write(folder.path().join("outer"), "include in\n").expect("writable");
    let output = run(folder.path(), &line.split(' ').collect::<Vec<_>>());
    let text = |bytes| String::from_utf8(bytes).expect("valid UTF-8");
    match output.status.success() {
        true => Ok(text(output.stdout)),
        false => Err(text(output.stderr)),
    }
}

#[test]
fn undecodable_bytes_in_a_comment_do_no_harm() {
    for (file, _, commands) in FILES {
        let content = latin_1(&file.replace("COMMENT", "Grüße"));
        for command in commands {
            let result = read(command, &content);
            assert!(result.is_ok(), "{command}: {result:?}\n{file}");
        }
    }
}

#[test]
fn undecodable_bytes_in_a_value_are_an_error_that_names_the_line() {
    for (file, line, commands) in FILES {
        let content = latin_1(&file.replace("COMMENT", "Grüße").replace("VALUE", "für"));
        for command in commands {
            let error = read(command, &content).expect_err(command);
            let names_line = [format!("in:{line}:"), format!("line {line}")];
            assert!(
                error.contains("UTF-8") && names_line.iter().any(|it| error.contains(it)),
                "{command}: {error}"
            );
        }
    }
}

#[test]
fn values_are_read_in_the_encoding_that_the_file_names() {
    let [crm, xml] = [FILES[0].0, FILES[3].0].map(|it| it.replace("VALUE", "für"));
    let utf_16 = format!("\u{feff}{crm}");
    let utf_16 = utf_16.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let declared = format!("<?xml version='1.0' encoding='ISO-8859-1'?>{xml}");
    for content in [utf_16, latin_1(&declared)] {
        let output = read("crm import in", &content).expect("a valid file");
        assert!(output.contains("für"), "{output}");
    }
}

/// A CIB may hold U+FFFD, for example from an agent's output, and must be readable again.
#[test]
fn an_encoded_replacement_character_is_a_valid_value() {
    for (file, _, commands) in [FILES[0], FILES[3]] {
        for command in commands {
            let result = read(command, file.replace("VALUE", "\u{fffd}").as_bytes());
            assert!(result.is_ok(), "{command}: {result:?}");
        }
    }
}
