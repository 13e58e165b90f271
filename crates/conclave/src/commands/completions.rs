//! `conclave completions`: the script by which a shell completes commands and options.

use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use clap_complete::Shell;

/// Prints the completions for a shell.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Arguments {
    /// The shell
    #[arg(value_parser = PossibleValuesParser::new(["bash", "zsh", "fish"]).try_map(|name| name.parse::<Shell>()))]
    shell: Shell,
}

const EXAMPLES: &str = "\
The Debian package installs the scripts. Without it, add one line to the shell's start file:
  ~/.bashrc                   source <(conclave completions bash)
  ~/.zshrc, after compinit    source <(conclave completions zsh)
  ~/.config/fish/config.fish  conclave completions fish | source";

impl Arguments {
    /// The script for this command line.
    pub(crate) fn script(&self, mut command: clap::Command) -> String {
        let name = command.get_name().to_owned();
        let mut script = Vec::new();
        // The library panics if a write fails, as on a closed pipe.
        clap_complete::generate(self.shell, &mut command, name, &mut script);
        String::from_utf8_lossy(&script).into_owned()
    }
}
