//! The `-h` flag of the program and its commands, and what it shows.

use clap::{Arg, ArgAction, Command};

use super::OUTPUT;

const ABOUT_HELP: &str = "Print this and exit";

/// The `-h` flag, with a description in the style of the other flags.
fn help() -> Arg {
    Arg::new("help").short('h').long("help").action(ArgAction::Help).help(ABOUT_HELP)
}

/// What a command says about itself. With clap's derive, name a method in `#[command(…)]`.
pub trait CommandHelp {
    /// Adds a command line to the description in `--help`. Call it after setting the description.
    #[must_use]
    fn example(self, line: &str) -> Self;
    /// Hides all other flags from `-h`, so that it fits a screen. Call it after adding the flags.
    #[must_use]
    fn common_flags(self, names: &[&str]) -> Self;
}

impl CommandHelp for Command {
    fn example(self, line: &str) -> Self {
        let about = self.get_long_about().or(self.get_about()).cloned().unwrap_or_default();
        self.long_about(format!("{about}\n\nExample:\n    {line}"))
    }

    fn common_flags(self, names: &[&str]) -> Self {
        for name in names {
            debug_assert!(
                self.get_arguments().any(|arg| arg.get_long() == Some(name)),
                "{} has no flag --{name}",
                self.get_name()
            );
        }
        self.mut_args(|arg| {
            let is_rare = arg.get_long().is_some_and(|name| !names.contains(&name));
            arg.hide_short_help(is_rare)
        })
    }
}

/// Replaces clap's own `-h`.
pub fn with_help(parser: Command) -> Command {
    let help = if parser.get_arguments().any(Arg::is_hide_short_help_set) {
        help().help("Print this; --help lists all flags").long_help(ABOUT_HELP)
    } else {
        help()
    };
    parser.disable_help_flag(true).arg(help)
}

/// The `-h` of a command that takes the server's flags.
pub fn server_help() -> Arg {
    help().help_heading(OUTPUT).hide_short_help(true)
}
