//! The real server's own list of flags, against the translation.

use std::process::Command;

use conclave_e2e::binary;
use conclave_e2e::process::run;

#[test]
fn every_flag_of_the_real_server_is_translated_or_named_with_its_reason() {
    let help = run(Command::new(conclave_e2e::tool("bin/etcd")).arg("--help"), "").unwrap();
    let text = help.output + &help.errors;
    let flags: Vec<&str> = text
        .lines()
        .filter_map(|line| line.trim_start().strip_prefix("--"))
        .filter_map(|line| line.split([' ', '\t']).next())
        .collect();
    assert!(flags.len() > 70, "the help lists the flags: {flags:?}");
    for flag in flags {
        let mut translate = Command::new(binary());
        translate.args(["config", "from-etcd", "--", &format!("--{flag}=1")]);
        let translated = run(&mut translate, "").unwrap();
        let told = translated.output + &translated.errors;
        assert!(!told.contains("it is not an etcd flag"), "{told}");
        // A number is not what every flag takes; then the refusal names it.
        assert!(translated.success || told.contains(&format!("--{flag}")), "{flag}: {told}");
    }
}
