//! The examples in `--help`.

use clap::Command;

use crate::command_line::parser::program;

/// Each command below `command` that has an example, as its words and the example.
fn examples(command: &Command, words: &str) -> Vec<(String, String)> {
    let about = command.get_long_about().map(ToString::to_string).unwrap_or_default();
    let own = about.split_once("Example:").map(|(_, line)| (words.into(), line.trim().into()));
    let below = command
        .get_subcommands()
        .flat_map(|below| examples(below, &format!("{words} {}", below.get_name())));
    own.into_iter().chain(below).collect()
}

#[test]
fn each_example_parses_and_is_in_its_commands_help() {
    let parse = |line: &str| program().term_width(80).try_get_matches_from(line.split(' '));
    let found = examples(&program(), "apiserver");
    assert!(found.len() >= 14, "{found:?}");
    for (command, example) in found {
        assert!(example.starts_with(&format!("{command} ")), "{example}");
        parse(&example).unwrap();
        let help = parse(&format!("{command} --help")).unwrap_err().to_string();
        assert!(help.contains(&example), "{help}");
    }
}
