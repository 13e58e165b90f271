//! The program behind `cargo xtask oracle kafka`, without a Kafka to compare with.

use std::process::Command;

#[test]
fn the_program_names_what_is_wrong_on_its_command_line() {
    let told = |arguments: &[&str]| {
        let mut program = Command::new(env!("CARGO_BIN_EXE_oracle_kafka"));
        let output = program.args(arguments).env_remove("CONCLAVE_KAFKA").output().expect("the program is built");
        assert!(!output.status.success());
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    assert!(told(&["--seeds", "1"]).contains("unknown argument --seeds: use --seed, --operations or --steps"));
    assert!(told(&["--seed", "one"]).contains("--seed one: use a whole number"));
    assert!(told(&["--seed"]).contains("--seed has no value"));
    assert!(told(&[]).contains("use cargo xtask oracle kafka"));
}
