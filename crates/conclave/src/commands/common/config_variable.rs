//! The defaults of `--config`: the environment variable `CONCLAVE_CONFIG`, and then the package's file.

use std::ffi::OsString;
use std::path::Path;
use std::sync::LazyLock;

use clap::builder::Resettable;
use clap::{Arg, Command};

/// The file of the Debian package, and of the image.
pub(crate) const PACKAGE_FILE: &str = "/etc/conclave/conclave.toml";

/// The package's file, if this machine has it.
pub(crate) fn package_file() -> Option<&'static Path> {
    Some(Path::new(PACKAGE_FILE)).filter(|file| file.exists())
}

/// The file that the variable names. An empty variable names none.
pub(crate) fn file() -> Option<&'static Path> {
    static VALUE: LazyLock<Option<OsString>> = LazyLock::new(|| std::env::var_os("CONCLAVE_CONFIG"));
    VALUE.as_deref().filter(|value| !value.is_empty()).map(Path::new)
}

/// Makes one of these files the default of `--config` in a command and in all below it.
///
/// An image sets the variable whether or not the file is mounted. So a command that can do without the file takes it only if it exists.
/// The global option belongs to [`Cluster`](crate::commands::common::cluster::Cluster), whose other options win over the variable.
pub(crate) fn as_default(command: Command) -> Command {
    let Some(file) = file().or_else(package_file) else { return command };
    let with_default = |option: Arg| {
        if option.get_id() != "config" || option.is_global_set() || !(option.is_required_set() || file.exists()) {
            return option;
        }
        option.required(false).required_unless_present(Resettable::Reset).default_value(file.as_os_str())
    };
    command.mut_args(with_default).mut_subcommands(as_default)
}
