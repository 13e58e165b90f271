//! Builds of the static program, also for another architecture. Symbols get a file of their own, with which backtraces name
//! functions and lines of code. This module knows no format of a package.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fmt, fs};

use anyhow::{Context as _, ensure};
use clap::ValueEnum;

use super::{Choice, Staging, WORK, licences, output, training};
use crate::cargo::WITH_S3;
use crate::long::must_succeed;
use crate::machine::require_packages;
use crate::screen::say;

/// The shells, with the names under which they look for completions.
pub(super) const COMPLETIONS: [(&str, &str); 3] =
    [("bash", "conclave.bash"), ("zsh", "_conclave"), ("fish", "conclave.fish")];

/// The linker's driver compiles this file, which makes glibc's look-ups of names safe in a static program.
pub(crate) const NAME_LOOKUP: &str = "packaging/name_lookup.c";

/// An architecture, named as by Debian and OCI.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Architecture {
    #[value(alias = "x86_64", alias = "x86-64")]
    Amd64,
    #[value(alias = "aarch64")]
    Arm64,
}

impl Architecture {
    pub(super) const ALL: [Self; 2] = [Self::Amd64, Self::Arm64];
    pub(super) const NATIVE: Self = if cfg!(target_arch = "aarch64") { Self::Arm64 } else { Self::Amd64 };

    /// The name that Rust, GCC and QEMU use.
    fn processor(self) -> &'static str {
        match self {
            Self::Amd64 => "x86_64",
            Self::Arm64 => "aarch64",
        }
    }

    /// The program of QEMU that this machine needs for the architecture.
    pub(super) fn emulator(self) -> Option<String> {
        (self != Self::NATIVE).then(|| format!("qemu-{}", self.processor()))
    }

    /// The command that starts a program on this machine.
    pub(super) fn start(self, program: &Path) -> Command {
        let Some(emulator) = self.emulator() else { return Command::new(program) };
        let mut command = Command::new(emulator);
        command.arg(program);
        command
    }

    /// The name of a program of GCC or binutils.
    fn tool(self, name: &str) -> String {
        if self == Self::NATIVE { name.to_owned() } else { format!("{}-linux-gnu-{name}", self.processor()) }
    }

    /// The largest page of memory that a kernel may have. A program does not start if its segments have a smaller alignment.
    fn page_bytes(self) -> u64 {
        match self {
            Self::Amd64 => 4 << 10,
            Self::Arm64 => 64 << 10,
        }
    }
}

impl fmt::Display for Architecture {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.to_possible_value().expect("no architecture is skipped").get_name())
    }
}

/// Cargo with the features of the program alone. With those of the whole workspace, it would link crates that only tests need.
pub(super) fn cargo() -> Command {
    let mut cargo = crate::cargo::command();
    cargo.env_remove("CARGO_RESOLVER_FEATURE_UNIFICATION");
    cargo
}

/// The compilers for an architecture.
pub(super) struct Toolchain {
    architecture: Architecture,
    rustc: OsString,
    /// Rust's name of the target.
    pub(super) target: String,
}

impl Toolchain {
    /// Fails if Debian packages are missing.
    fn find(architecture: Architecture) -> anyhow::Result<Self> {
        let variable = format!("RUSTC_{}", architecture.to_string().to_uppercase());
        let rustc = env::var_os(&variable).or_else(|| env::var_os("RUSTC")).unwrap_or_else(|| "rustc".into());
        let target = format!("{}-unknown-linux-gnu", architecture.processor());
        let toolchain = Self { architecture, rustc, target };
        ensure!(
            toolchain.print("target-libdir")?.is_dir(),
            "Rust has no target {0}: run `rustup target add {0}`, or set {variable} to a rustc that has it",
            toolchain.target
        );
        match architecture {
            _ if architecture == Architecture::NATIVE => {}
            Architecture::Amd64 => require_packages(&["gcc-x86-64-linux-gnu", "libc6-dev-amd64-cross", "qemu-user"])?,
            Architecture::Arm64 => require_packages(&["gcc-aarch64-linux-gnu", "libc6-dev-arm64-cross", "qemu-user"])?,
        }
        Ok(toolchain)
    }

    /// A path that `rustc --print` knows.
    pub(super) fn print(&self, name: &str) -> anyhow::Result<PathBuf> {
        Ok(output(self.rustc().args(["--print", name, "--target", &self.target]))?.trim().into())
    }

    pub(super) fn rustc(&self) -> Command {
        Command::new(&self.rustc)
    }

    pub(super) fn gcc(&self) -> Command {
        Command::new(self.architecture.tool("gcc"))
    }

    /// Builds the program, and returns its path. Only a program for this machine is trained: an emulator would distort the loads.
    fn optimise(&self, staging: &Staging, choice: &Choice) -> anyhow::Result<PathBuf> {
        let name = self.architecture.to_string();
        if choice.without_training || self.architecture != Architecture::NATIVE {
            say(&format!("  {name}: building without profile-guided optimisation"));
            return self.compile(staging, &name, &[]);
        }
        let counts = training::counts_file(staging.root, self)?;
        if counts.exists() {
            say("  using the counts of an earlier training; `cargo xtask package train` renews them");
        } else {
            self.train(staging)?;
        }
        self.compile(staging, &name, &[&format!("-Cprofile-use={}", counts.display())])
    }

    fn train(&self, staging: &Staging) -> anyhow::Result<()> {
        let counts = training::counts_file(staging.root, self)?;
        let merger = training::merger(staging.root, self.rustc())?;
        let instrumented = self.compile(staging, "instrumented", &training::INSTRUMENTED)?;
        training::train(staging.root, &merger, &instrumented, &counts)
    }

    /// Builds the program with these further flags in a folder of this name, and returns its path.
    fn compile(&self, staging: &Staging, folder: &str, further_flags: &[&str]) -> anyhow::Result<PathBuf> {
        let Self { architecture, target, .. } = self;
        let mut flags = vec!["-Ctarget-feature=+crt-static".to_owned()];
        flags.push(format!("-Clink-arg={}", staging.root.join(NAME_LOOKUP).display()));
        flags.push(format!("-Clink-arg=-Wl,-z,max-page-size={}", architecture.page_bytes()));
        // Panics and backtraces name no folder of this machine.
        let home = env::var("CARGO_HOME").or_else(|_| env::var("HOME").map(|home| format!("{home}/.cargo")));
        flags.extend(home.map(|home| format!("--remap-path-prefix={home}=/cargo")));
        flags.push(format!("--remap-path-prefix={}=/conclave", staging.root.display()));
        flags.extend(further_flags.iter().map(|&flag| flag.to_owned()));
        let mut build = cargo();
        build
            .args(["build", "--profile", "dist", "--locked", "--package", "conclave", "--target", target])
            .args(WITH_S3);
        build.args(["--config", &format!("target.{target}.rustflags = {}", serde_json::to_string(&flags)?)]);
        if *architecture != Architecture::NATIVE {
            build.args(["--config", &format!("target.{target}.linker = '{}'", architecture.tool("gcc"))]);
        }
        // Cargo locks its folder, and the tests are built meanwhile.
        let folder = staging.root.join(WORK).join("build").join(folder);
        build.arg("--target-dir").arg(&folder);
        build.env("RUSTC", &self.rustc).env("SOURCE_DATE_EPOCH", staging.unix_seconds.to_string());
        must_succeed(build.current_dir(staging.root))?;
        Ok(folder.join(target).join("dist/conclave"))
    }
}

/// A static program that is ready to be packed.
pub(super) struct Program {
    pub(super) architecture: Architecture,
    /// It has `conclave`, `conclave.debug`, `completions` and [`licences::FILE`].
    pub(super) folder: PathBuf,
}

/// Renews the counts with which the program for this machine is optimised.
pub(super) fn train(staging: &Staging) -> anyhow::Result<()> {
    Toolchain::find(Architecture::NATIVE)?.train(staging)
}

pub(super) fn build(staging: &Staging, choice: &Choice) -> anyhow::Result<Program> {
    let architecture = choice.architecture;
    let toolchain = &Toolchain::find(architecture)?;
    let built = toolchain.optimise(staging, choice)?;
    let headers = output(Command::new("readelf").args(["--program-headers", "--wide"]).arg(&built))?;
    check_headers(&headers, architecture)
        .with_context(|| format!("{}: unset RUSTFLAGS, which replaces the flags of this build", built.display()))?;

    let sections = output(Command::new("readelf").args(["--section-headers", "--wide"]).arg(&built))?;
    ensure!(sections.contains(".symtab") && sections.contains(".debug_line"), "{} has no symbols", built.display());

    let folder = staging.folder(&architecture.to_string())?;
    let objcopy = |options: [&str; 2], file: &str| {
        must_succeed(
            Command::new(architecture.tool("objcopy")).args(options).arg(&built).arg(file).current_dir(&folder),
        )
    };
    objcopy(["--only-keep-debug", "--compress-debug-sections"], "conclave.debug")?;
    objcopy(["--strip-all", "--add-gnu-debuglink=conclave.debug"], "conclave")?;

    write_completions(architecture, &folder)?;
    fs::write(folder.join(licences::FILE), licences::text(staging.root, toolchain)?)?;
    if architecture == Architecture::NATIVE {
        for file in ["conclave", "conclave.debug", licences::FILE] {
            replace(&folder.join(file), &staging.root.join(WORK).join(file))?;
        }
    }
    Ok(Program { architecture, folder })
}

/// Replaces a file in one step, because a suite may start the program meanwhile.
fn replace(source: &Path, target: &Path) -> anyhow::Result<()> {
    let unfinished = target.with_added_extension("unfinished");
    let copied = fs::copy(source, &unfinished);
    copied.and_then(|_| fs::rename(unfinished, target)).with_context(|| format!("cannot write {}", target.display()))
}

/// A server that is built already, for a package that is only tried. It gets neither symbols nor licences.
pub(super) fn given(staging: &Staging, server: &Path) -> anyhow::Result<Program> {
    let architecture = Architecture::NATIVE;
    let folder = staging.folder("given")?;
    must_succeed(Command::new("objcopy").arg("--strip-all").arg(server).arg(folder.join("conclave")))?;
    write_completions(architecture, &folder)?;
    for file in ["conclave.debug", licences::FILE] {
        fs::write(folder.join(file), "")?;
    }
    Ok(Program { architecture, folder })
}

fn write_completions(architecture: Architecture, folder: &Path) -> anyhow::Result<()> {
    fs::create_dir(folder.join("completions"))?;
    for (shell, file) in COMPLETIONS {
        let script = output(architecture.start(&folder.join("conclave")).args(["completions", shell]))?;
        fs::write(folder.join("completions").join(file), script)?;
    }
    Ok(())
}

/// Checks the program headers, as `readelf --wide` prints them.
fn check_headers(headers: &str, architecture: Architecture) -> anyhow::Result<()> {
    ensure!(!headers.contains("INTERP"), "the program is not static");
    for segment in headers.lines().filter(|line| line.trim_start().starts_with("LOAD")) {
        let alignment = u64::from_str_radix(segment.rsplit("0x").next().unwrap_or_default().trim(), 16)?;
        let page = architecture.page_bytes();
        ensure!(alignment >= page, "a segment is aligned to {alignment} bytes, but a page may have {page}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::Architecture::{Amd64, Arm64};
    use super::check_headers;

    #[test]
    fn a_program_needs_no_loader_and_fits_the_largest_pages() {
        let small = "  LOAD  0x000000 0x0000000000400000 0x0000000000400000 0x07d0e4 0x07d0e4 R E 0x1000\n";
        assert!(check_headers(small, Amd64).is_ok());
        assert!(check_headers(small, Arm64).is_err());
        assert!(check_headers(&small.replace("0x1000", "0x10000"), Arm64).is_ok());
        assert!(check_headers(&format!("  INTERP  0x000318\n{small}"), Amd64).is_err());
    }
}
