//! Compiles the gRPC services with protox, so that no protoc is needed.

const SERVICES: &str = "../../proto/systole.proto";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed={SERVICES}");
    tonic_prost_build::configure()
        .bytes(".systole.v1.Frame.data")
        .compile_fds(protox::compile([SERVICES], ["../../proto"])?)?;
    Ok(())
}
