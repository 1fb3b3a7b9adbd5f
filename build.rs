//! Lists the definitions in `proto/` for the compatibility test, and sets the link mode.

use std::env;
use std::path::PathBuf;

use prost_types::field_descriptor_proto::Label;
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorSet};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    let mut files = Vec::new();
    for entry in std::fs::read_dir("proto")? {
        let path = entry?.path();
        if path.extension().is_some_and(|end| end == "proto") {
            files.push(path);
        }
    }
    files.sort();
    let descriptors = protox::compile(files, ["proto"])?;
    let out = PathBuf::from(env::var("OUT_DIR")?);
    std::fs::write(out.join("fields.txt"), fields(&descriptors))?;
    link();
    Ok(())
}

/// Lists the fields, enum values and methods in `proto/`, one per line, for the compatibility test
/// (`tests/suite/proto.rs`).
fn fields(descriptors: &FileDescriptorSet) -> String {
    let mut lines = Vec::new();
    for file in &descriptors.file {
        let package = file.package();
        for message in &file.message_type {
            message_fields(package, message, &mut lines);
        }
        for words in &file.enum_type {
            values(package, words, &mut lines);
        }
        for service in &file.service {
            for method in &service.method {
                let stream = |streams: bool| if streams { "stream " } else { "" };
                lines.push(format!(
                    "{package}.{} {}({}{}) {}{}",
                    service.name(),
                    method.name(),
                    stream(method.client_streaming()),
                    method.input_type(),
                    stream(method.server_streaming()),
                    method.output_type()
                ));
            }
        }
    }
    lines.sort();
    lines.join("\n") + "\n"
}

fn message_fields(inside: &str, message: &DescriptorProto, lines: &mut Vec<String>) {
    let name = format!("{inside}.{}", message.name());
    for field in &message.field {
        let many = match field.label() {
            Label::Repeated => "repeated ",
            _ => "",
        };
        let kind = field.r#type().as_str_name().trim_start_matches("TYPE_");
        let of = [kind, field.type_name()].join(" ");
        lines.push(format!(
            "{name} {} {many}{} {}",
            field.number(),
            of.trim_end(),
            field.name()
        ));
    }
    for nested in &message.nested_type {
        message_fields(&name, nested, lines);
    }
    for words in &message.enum_type {
        values(&name, words, lines);
    }
}

fn values(inside: &str, words: &EnumDescriptorProto, lines: &mut Vec<String>) {
    for value in &words.value {
        lines.push(format!(
            "{inside}.{} {} {}",
            words.name(),
            value.number(),
            value.name()
        ));
    }
}

/// Links the binary at a fixed address. Agents call tools hundreds of times a minute, and a
/// position-independent executable spends half of each call on 56,000 relocations. Libraries, heap
/// and stacks are still randomized; build with `SYSTOLE_PIE=1` to randomize the binary too.
fn link() {
    println!("cargo:rerun-if-env-changed=SYSTOLE_PIE");
    let target = |what: &str| env::var(format!("CARGO_CFG_TARGET_{what}")).unwrap_or_default();
    let is_static = target("FEATURE")
        .split(',')
        .any(|feature| feature == "crt-static");
    let known = target("OS") == "linux" && target("ENV") == "gnu" && !is_static;
    if known && env::var_os("SYSTOLE_PIE").is_none() {
        println!("cargo:rustc-link-arg-bins=-no-pie");
    }
}
