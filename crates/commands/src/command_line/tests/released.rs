//! Command lines that a release accepted. If one fails, make the program accept it again.

use crate::command_line::{Command, parse};
use crate::subcommands::Subcommand;

fn name(command: &Command) -> &'static str {
    match command {
        Command::Serve(_) => "serve",
        Command::StandIn(_) => "etcd",
        Command::Offline(Subcommand::Validate(_)) => "validate",
        Command::Offline(Subcommand::Convert(_)) => "convert",
        Command::Offline(Subcommand::ExplainValidation(_)) => "explain-validation",
        Command::Offline(Subcommand::EnvtestAssets(_)) => "envtest-assets",
        Command::Offline(Subcommand::Storage(_)) => "storage",
        Command::Apf(_) => "apf",
        _ => "another command",
    }
}

/// `released.txt` has each released flag, with values that the releases accepted, and each released
/// command that works offline.
#[test]
#[ignore = "slow: parses every released command line three times"]
fn every_released_flag_and_command_is_accepted() {
    for line in include_str!("released.txt").lines() {
        let first = line.split(' ').next().unwrap();
        let expected = if first.starts_with('-') { "serve" } else { first };
        for (program, expected) in
            [("apiserver", expected), ("kube-apiserver", expected), ("etcd", "etcd")]
        {
            let arguments = [program].into_iter().chain(line.split(' ')).map(Into::into);
            let parsed = parse(arguments.collect(), None, |_| false);
            assert_eq!(parsed.as_ref().map(name), Ok(expected), "{program} {line}");
        }
    }
}
