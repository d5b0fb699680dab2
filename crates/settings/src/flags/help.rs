//! The `-h` flag of the program and its commands.

use clap::{Arg, ArgAction, Command};

use super::OUTPUT;

const ABOUT_HELP: &str = "Print this and exit";

/// The `-h` flag, with a description in the style of the other flags.
fn help() -> Arg {
    Arg::new("help").short('h').long("help").action(ArgAction::Help).help(ABOUT_HELP)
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
