//! The log of a simulated container: the pod's annotation, or else what its leading `echo`s print.

use std::borrow::Cow;

use api::json::Fields;
use serde_json::Value;

use crate::kubelet::CONTAINER_LISTS;
use crate::kubelet::container_events::has_run;
use crate::steering::rules::Rules;
use crate::steering::shell_commands::is_shell_call;
use crate::steering::state::ANNOTATION;

const LOG_ANNOTATION: &str = "simulation.apiserver.test/log";
/// A shell's `-c` must be among this many first words, as in `env bash -o pipefail -c …`.
const SHELL_WORDS_MAX: usize = 8;

/// Reads the logs of the pods in one namespace.
#[derive(Debug, Clone, Copy)]
pub struct LogReader {
    has_shell_commands: bool,
}

impl LogReader {
    /// `rules` are those of `--simulate-state`.
    #[must_use]
    pub fn new(rules: &str, namespace: &Value) -> Self {
        let lists = [namespace["metadata"]["annotations"].text(ANNOTATION), rules];
        let mut lists = lists.iter().filter_map(|text| text.parse::<Rules>().ok());
        Self { has_shell_commands: lists.any(|rules| rules.has_shell_commands()) }
    }

    /// All that the container with this status has logged so far.
    #[must_use]
    pub fn text<'a>(self, pod: &'a Value, status: &Value) -> Cow<'a, str> {
        if let Some(text) = pod["metadata"]["annotations"][LOG_ANNOTATION].as_str() {
            return text.into();
        }
        let has_output = has_run(status) || status["lastState"].has("terminated");
        if !self.has_shell_commands || !has_output {
            return Cow::default();
        }

        let lists =
            CONTAINER_LISTS.map(|(list, _)| list).into_iter().chain(["ephemeralContainers"]);
        let mut containers = lists.flat_map(|list| pod["spec"].items(list));
        let spec = containers.find(|it| it["name"] == status["name"]).unwrap_or_default();
        output_of(&[spec.texts("command"), spec.texts("args")].concat()).into()
    }
}

/// What a command is certain to print first.
fn output_of(command: &[String]) -> String {
    if let Some(line) = echoed(command) {
        return line;
    }

    let mut rest = script_of(command).unwrap_or_default();
    let mut output = String::new();
    while let Some((statement, after)) = split_literal_statement(rest)
        && let Some(words) = shlex::split(statement)
        && let Some(line) = if is_silent(&words) { Some(String::new()) } else { echoed(&words) }
    {
        output += &line;
        rest = after;
    }
    output
}

/// The script that a shell is given: the first operand after its option `c`, as in `sh -ce -- …`.
fn script_of(command: &[String]) -> Option<&str> {
    let is_script_option = |index: &usize| {
        let letters = command[*index].strip_prefix('-').filter(|it| !it.starts_with('-'));
        letters.is_some_and(|it| it.contains('c')) && is_shell_call(&command[..=*index].join(" "))
    };
    let option = (0..command.len().min(SHELL_WORDS_MAX)).find(is_script_option)?;
    command[option..].iter().map(String::as_str).find(|word| !word.starts_with('-'))
}

/// Whether a statement is empty, or is a `set` that only turns on `-e`, `-u` or `-o pipefail`.
fn is_silent(words: &[String]) -> bool {
    let mut words = words.iter().map(String::as_str);
    let Some(program) = words.next() else { return true };
    // Without an option, `set` prints all variables.
    if program != "set" || words.len() == 0 {
        return false;
    }

    while let Some(word) = words.next() {
        let Some(letters) = word.strip_prefix('-').filter(|it| !it.is_empty()) else {
            return false;
        };
        let is_known = |letter| {
            matches!(letter, 'e' | 'u') || (letter == 'o' && words.next() == Some("pipefail"))
        };
        if !letters.chars().all(is_known) {
            return false;
        }
    }
    true
}

/// What these words print, if they call `echo` in a way that all shells agree on.
fn echoed(words: &[String]) -> Option<String> {
    let (program, arguments) = words.split_first()?;
    let (arguments, end) = match arguments {
        [option, rest @ ..] if option == "-n" => (rest, ""),
        _ => (arguments, "\n"),
    };
    let first_option = arguments.first().and_then(|word| word.strip_prefix('-'));
    let has_option = first_option.is_some_and(|it| it.starts_with(['n', 'e', 'E']));
    // Some shells interpret backslashes, and the kubelet replaces `$(NAME)` and `$$`.
    let is_literal = |word: &String| !["\\", "$(", "$$"].iter().any(|it| word.contains(it));

    let is_echo = matches!(program.as_str(), "echo" | "/bin/echo" | "/usr/bin/echo");
    (is_echo && !has_option && arguments.iter().all(is_literal)).then(|| arguments.join(" ") + end)
}

/// Splits off a script's first statement, unless the shell would expand or redirect a part of it.
fn split_literal_statement(script: &str) -> Option<(&str, &str)> {
    let mut quote = None;
    for (index, character) in script.char_indices() {
        let (statement, rest) = script.split_at(index);
        match (quote, character) {
            (Some(open), _) if open == character => quote = None,
            (Some('"'), '$' | '`' | '\\') => return None,
            (Some(_), _) => {}
            (None, '\'' | '"') => quote = Some(character),
            (None, ';' | '\n') => return Some((statement, &rest[1..])),
            (None, '&') => return Some((statement, rest.strip_prefix("&&")?)),
            (None, '#') if statement.is_empty() || statement.ends_with([' ', '\t']) => {
                return Some((statement, rest.split_once('\n').unwrap_or_default().1));
            }
            (None, _) if "$`\\|<>(){}*?[~".contains(character) => return None,
            (None, _) => {}
        }
    }
    (!script.is_empty()).then_some((script, ""))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_leading_literal_echos_are_printed() {
        for (script, expected) in [
            ("echo ready  to go", "ready to go\n"),
            ("echo 'a;  $b' \"c && d\"; echo é && echo\necho -n e", "a;  $b c && d\né\n\ne"),
            ("# it's a comment\n\necho a#b # c; echo d\necho --- e", "a#b\n--- e\n"),
            ("echo a; sleep 1; echo b", "a\n"),
            ("echo a; echo $HOME; echo b", "a\n"),
            ("echo a && echo b | wc", "a\n"),
            ("set -e\necho a", "a\n"),
            ("#!/bin/bash\nset -euo pipefail\necho a", "a\n"),
            ("set -o pipefail -u; set -e -u && echo a", "a\n"),
            ("set -ex; echo a", ""),
            ("set -eo xtrace; echo a", ""),
            ("set -eo; echo a", ""),
            ("set -e é; echo a", ""),
            ("set; echo a", ""),
            ("sleep 1; echo a", ""),
            ("echo \"$HOME\"", ""),
            ("echo '$(NAME)'", ""),
            ("echo `date`", ""),
            ("echo a > file", ""),
            ("echo a & wait", ""),
            ("echo *", ""),
            ("echo 'a\\n'", ""),
            ("echo -e a", ""),
            ("echo 'open", ""),
            ("for i in 1 2; do echo a; done", ""),
        ] {
            assert_eq!(output_of(&["sh", "-c", script].map(String::from)), expected, "{script}");
        }
    }

    #[test]
    fn echo_is_the_program_or_is_in_a_shell_script() {
        for (command, expected) in [
            (&["/bin/echo", "a;  $b", ">"][..], "a;  $b >\n"),
            (&["echo", "$(NAME)"], ""),
            (&["bash", "-o", "pipefail", "-ec", "echo a", "b"], "a\n"),
            (&["sh", "-ce", "echo a"], "a\n"),
            (&["bash", "--norc", "-c", "--", "echo a"], "a\n"),
            (&["-c", "echo a"], "a\n"),
            (&["bash", "--norc", "echo a"], ""),
            (&["sh", "-c", "echo", "b"], "\n"),
            (&["python", "-c", "echo a"], ""),
            (&[], ""),
        ] {
            let words = Vec::from_iter(command.iter().map(ToString::to_string));
            assert_eq!(output_of(&words), expected, "{command:?}");
        }
    }

    #[test]
    fn echos_need_the_rule_and_a_run_and_yield_to_the_annotation() {
        let mut pod = json!({ "spec": {
            "initContainers": [{ "name": "init", "args": ["echo", "first"] }],
            "containers": [{ "name": "main", "command": ["echo"], "args": ["second"] }],
        } });
        let running = |name| json!({ "name": name, "state": { "running": {} } });
        let namespace = json!({ "metadata": { "annotations": { ANNOTATION: "shell-commands" } } });
        let reader = LogReader::new("", &namespace);
        assert_eq!(reader.text(&pod, &running("init")), "first\n");
        assert_eq!(reader.text(&pod, &running("main")), "second\n");
        assert_eq!(reader.text(&pod, &Value::Null), "");
        for (rules, expected) in [("ready", ""), ("ready if a; shell-commands", "first\n")] {
            assert_eq!(LogReader::new(rules, &Value::Null).text(&pod, &running("init")), expected);
        }

        pod["metadata"] = json!({ "annotations": { LOG_ANNOTATION: "" } });
        assert_eq!(reader.text(&pod, &running("main")), "");
    }
}
