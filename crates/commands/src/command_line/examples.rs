//! The examples that `--help` shows below a command's description.

use clap::Command;

/// The commands that have an example, each with the example's arguments.
const EXAMPLES: [(&str, &str); 14] = [
    ("run", "--load config/crd -- go test ./..."),
    ("stale-check", "-- make test"),
    ("cluster create", "dev --emulated-version=1.34"),
    ("apf explain", "--context prod --as bot GET /api/v1/pods"),
    ("apf lint", "--context prod -f jail.yaml"),
    ("apf diff", "-R main/apf apf --fail-on exempt,leader-election"),
    ("apf simulate", "--context prod -f jail.yaml --audit audit.log"),
    ("apf top", "--context prod"),
    ("apf suggest", "--context prod --audit audit.log --jail bot"),
    ("apf view", "--demo"),
    ("validate", "-R deploy --crds config/crd"),
    ("explain-validation", "PriorityLevelConfiguration"),
    ("envtest-assets", "bin/k8s"),
    ("storage export", "--data-dir data -f objects.jsonl"),
];

/// Adds the examples to a command and its subcommands. `parents` is the words before its name.
pub(super) fn with_examples(mut command: Command, parents: &str) -> Command {
    let name = format!("{parents}{}", command.get_name());
    if let Some((_, arguments)) = EXAMPLES.iter().find(|(of, _)| *of == name)
        && let Some(about) = command.get_long_about().or(command.get_about())
    {
        let about = format!("{about}\n\nExample:\n    apiserver {name} {arguments}");
        command = command.long_about(about);
    }
    command.mut_subcommands(|below| with_examples(below, &format!("{name} ")))
}

#[cfg(test)]
mod tests {
    use super::EXAMPLES;
    use crate::command_line::parser::program;

    #[test]
    fn each_example_parses_and_is_in_its_commands_help() {
        let parse = |line: &str| program().term_width(80).try_get_matches_from(line.split(' '));
        for (name, arguments) in EXAMPLES {
            let example = format!("apiserver {name} {arguments}");
            parse(&example).unwrap();
            let help = parse(&format!("apiserver {name} --help")).unwrap_err().to_string();
            assert!(help.contains(&example), "{help}");
        }
    }
}
