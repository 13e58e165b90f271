//! The options of `protoc` that `prost-build` uses, on a compiler in Rust. With it, the crate `etcd-client` builds with Cargo alone.

use std::error::Error;

fn main() -> Result<(), Box<dyn Error>> {
    let mut includes = Vec::new();
    let mut files = Vec::new();
    let mut output = None;
    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--include_imports" | "--include_source_info" => {}
            "-I" => includes.extend(arguments.next()),
            "-o" => output = arguments.next(),
            option if option.starts_with('-') => {
                return Err(format!("unknown option {option}: set PROTOC to a real protoc").into());
            }
            _ => files.push(argument),
        }
    }

    let mut compiler = protox::Compiler::new(includes)?;
    compiler.include_imports(true).include_source_info(true).open_files(files)?;
    Ok(std::fs::write(output.ok_or("the option -o is missing")?, compiler.encode_file_descriptor_set())?)
}
