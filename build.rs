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
        if path
            .extension()
            .is_some_and(|extension| extension == "proto")
        {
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
        for enumeration in &file.enum_type {
            values(package, enumeration, &mut lines);
        }
        for service in &file.service {
            for method in &service.method {
                let stream = |is_streaming: bool| if is_streaming { "stream " } else { "" };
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

fn message_fields(scope: &str, message: &DescriptorProto, lines: &mut Vec<String>) {
    let name = format!("{scope}.{}", message.name());
    for field in &message.field {
        let label = match field.label() {
            Label::Repeated => "repeated ",
            _ => "",
        };
        let kind = field.r#type().as_str_name().trim_start_matches("TYPE_");
        let field_type = [kind, field.type_name()].join(" ");
        lines.push(format!(
            "{name} {} {label}{} {}",
            field.number(),
            field_type.trim_end(),
            field.name()
        ));
    }
    for nested in &message.nested_type {
        message_fields(&name, nested, lines);
    }
    for enumeration in &message.enum_type {
        values(&name, enumeration, lines);
    }
}

fn values(scope: &str, enumeration: &EnumDescriptorProto, lines: &mut Vec<String>) {
    for value in &enumeration.value {
        lines.push(format!(
            "{scope}.{} {} {}",
            enumeration.name(),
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
    let target = |key: &str| env::var(format!("CARGO_CFG_TARGET_{key}")).unwrap_or_default();
    let is_static = target("FEATURE")
        .split(',')
        .any(|feature| feature == "crt-static");
    if is_static && target("ENV") == "gnu" {
        // std refers to this function weakly. Without it, the daemon forks itself for each agent.
        println!("cargo:rustc-link-arg-bins=-Wl,-u,posix_spawn_file_actions_addchdir_np");
    }
    let is_supported = target("OS") == "linux" && target("ENV") == "gnu" && !is_static;
    if is_supported && env::var_os("SYSTOLE_PIE").is_none() {
        println!("cargo:rustc-link-arg-bins=-no-pie");
    }
}
