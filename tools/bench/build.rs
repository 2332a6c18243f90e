//! Generates the messages of RocketMQ's gRPC protocol, without a client or a server.

const PROTO: &str = "../../proto";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed={PROTO}");
    let files = protox::compile(["apache/rocketmq/v2/service.proto"], [PROTO])?;
    tonic_prost_build::configure()
        .build_client(false)
        .build_server(false)
        .bytes(".apache")
        .compile_fds(files)?;
    Ok(())
}
