//! `cargo xtask oracle kafka`: see the module [`conclave_kafka::oracle`].

fn main() -> std::process::ExitCode {
    conclave_kafka::oracle::run()
}
