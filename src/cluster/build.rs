//! Compiles the messages in `proto/` with protox, so that no protoc is needed. `systole-protocol`
//! compiles the services.

const PROTO: &str = "../../proto";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed={PROTO}");
    let mut files = Vec::new();
    for entry in std::fs::read_dir(PROTO)? {
        let path = entry?.path();
        if path
            .extension()
            .is_some_and(|extension| extension == "proto")
            && !path.ends_with("systole.proto")
        {
            files.push(path);
        }
    }
    files.sort();
    tonic_prost_build::configure().compile_fds(protox::compile(files, [PROTO])?)?;
    Ok(())
}
