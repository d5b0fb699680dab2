//! Error messages for an unexpected command-line argument. They name the command that was typed,
//! and suggest what was probably meant.

use std::ffi::OsString;
use std::path::Path;

use api::quote::go_quote;
use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use settings::flags::{describe_error, equivalent_flag};
use system::exit::Exit;

/// What other programs call the command that starts a server.
const SERVING: [&str; 5] = ["serve", "server", "start", "up", "daemon"];

/// Like [`Exit::from_parser`], but with hints. `error` is what `parser` returned for `arguments`.
pub(crate) fn explain(mut parser: Command, arguments: &[OsString], error: &clap::Error) -> Exit {
    let word = stray_word(error);
    let meant = equivalent_flag(error);
    if word.is_none() && meant.is_none() {
        return Exit::from_parser(error);
    }

    parser.build();
    let mut command = &parser;
    let mut typed = parser.get_name().to_owned();
    for argument in arguments.iter().skip(1) {
        if let Some(below) = command.find_subcommand(argument) {
            command = below;
            typed = format!("{typed} {}", below.get_name());
        } else if word.is_some_and(|word| argument == word) || argument == "--" {
            break;
        }
    }

    let Some(word) = word else {
        if command.get_arguments().any(|flag| flag.get_long() == meant) {
            return Exit::failure([describe_error(error)]);
        }
        return Exit::from_parser(error);
    };

    // A boolean is probably meant for a flag, as in `--anonymous-auth false`. It gets
    // kube-apiserver's error for a stray argument, instead of "unknown command".
    let is_flag_value = api::strconv::parse_bool(word).is_ok();
    let (message, hint) = if command.has_subcommands() && !is_flag_value {
        let message = format!("unknown command {} for {}", go_quote(word), go_quote(&typed));
        let hint = duration_hint(command, arguments, word);
        match hint.or_else(|| command_hint(command, &typed, word, error)) {
            Some(hint) => (message, Some(hint)),
            None => {
                let names: Vec<_> = command.get_subcommands().map(Command::get_name).collect();
                (format!("{message}. The commands are: {}", names.join(", ")), None)
            }
        }
    } else {
        let takes_some = command.get_positionals().any(|argument| !argument.is_last_set());
        let limit = if takes_some { "any more" } else { "any" };
        let got = go_quote(word);
        let message = format!("{} does not take {limit} arguments, got [{got}]", go_quote(&typed));
        (message, flag_for(command, word).map(|flag| did_you_mean(&format!("--{flag} {word}"))))
    };
    Exit::failure([hint.map_or(message.clone(), |hint| format!("{message}\n{hint}"))])
}

fn stray_word(error: &clap::Error) -> Option<&str> {
    let kind = match error.kind() {
        ErrorKind::UnknownArgument => ContextKind::InvalidArg,
        ErrorKind::InvalidSubcommand => ContextKind::InvalidSubcommand,
        _ => return None,
    };
    match error.get(kind)? {
        ContextValue::String(word) if word == "-" || !word.starts_with('-') => Some(word),
        _ => None,
    }
}

fn did_you_mean(text: &str) -> String {
    format!("Did you mean {}?", go_quote(text))
}

/// Suggests `--health-check=60s` for `--health-check 60s`, because an optional value needs an `=`.
fn duration_hint(command: &Command, arguments: &[OsString], word: &str) -> Option<String> {
    api::time::parse_duration(word).ok()?;
    let before = arguments.windows(2).find(|pair| pair[1] == word)?[0].to_str()?;
    let name = before.strip_prefix("--")?;
    let flag = command.get_arguments().find(|flag| flag.get_long() == Some(name))?;
    flag.is_require_equals_set().then(|| did_you_mean(&format!("{before}={word}")))
}

fn command_hint(parent: &Command, typed: &str, word: &str, error: &clap::Error) -> Option<String> {
    let is_program = !typed.contains(' ');
    if is_program && SERVING.contains(&word) {
        return Some(
            "Did you mean \"apiserver\" without a command, which starts the server, or \
                \"apiserver run -- COMMAND\"?"
                .to_owned(),
        );
    }
    let mut groups = parent.get_subcommands().filter(|group| group.get_name() != "help");
    if let Some(group) = groups.find(|group| group.find_subcommand(word).is_some()) {
        return Some(did_you_mean(&format!("{} {word}", group.get_name())));
    }
    // clap lists the closest suggestion last.
    if let Some(ContextValue::Strings(similar)) = error.get(ContextKind::SuggestedSubcommand)
        && let Some(closest) = similar.last()
    {
        return Some(did_you_mean(closest));
    }
    None
}

/// The flag of `command` that most likely takes this path.
fn flag_for(command: &Command, path: &str) -> Option<&'static str> {
    let extension = Path::new(path).extension().unwrap_or_default();
    let is_manifest = extension == "yaml" || extension == "yml";
    let candidates: &[&str] = match command.get_name() {
        "view" => &["kubeconfig"],
        "check" | "compact" => &["data-dir"],
        "export" if Path::new(path).is_dir() => &["data-dir"],
        _ if is_manifest => &["filename"],
        _ => &["audit", "filename"],
    };
    let has = |flag: &&str| command.get_arguments().any(|it| it.get_long() == Some(flag));
    candidates.iter().copied().find(has)
}

#[cfg(test)]
mod tests {
    use crate::command_line::parse;
    use system::exit::Exit;

    fn error(line: &str) -> String {
        match parse(line.split(' ').map(Into::into).collect(), None, |_| false) {
            Err(Exit::Failure(text)) => text,
            other => panic!("{line}: {other:?}"),
        }
    }

    #[test]
    fn a_path_without_its_flag_gets_a_suggestion() {
        for (command, path, flag) in [
            ("apf top", "audit.log", "audit"),
            ("apf top", "-", "audit"),
            ("apf suggest", "audit.json", "audit"),
            ("apf simulate", "audit.log", "audit"),
            ("apf simulate", "flows.yaml", "filename"),
            ("apf view", "config", "kubeconfig"),
            ("storage check", "data", "data-dir"),
            ("storage compact", "data", "data-dir"),
            ("storage export", "objects.jsonl", "filename"),
            ("storage export", "/", "data-dir"),
            ("storage import", "objects.jsonl", "filename"),
        ] {
            let expected = format!(
                "Error: \"apiserver {command}\" does not take any arguments, got [\"{path}\"]\n\
                 Did you mean \"--{flag} {path}\"?\n"
            );
            assert_eq!(error(&format!("apiserver {command} {path}")), expected);
        }
    }

    #[test]
    fn every_other_stray_word_names_the_command_that_was_typed() {
        for (line, expected) in [
            ("cluster list a", "\"apiserver cluster list\" does not take any arguments"),
            ("cluster create a b", "\"apiserver cluster create\" does not take any more arguments"),
            ("kind-config a b", "\"apiserver kind-config\" does not take any more arguments"),
            ("version a", "\"apiserver version\" does not take any arguments"),
            ("run kubectl", "\"apiserver run\" does not take any arguments"),
            ("apf zzz", "unknown command \"zzz\" for \"apiserver apf\". The commands are: explain"),
            ("top", "unknown command \"top\" for \"apiserver\"\nDid you mean \"apf top\"?"),
            ("serve", "unknown command \"serve\" for \"apiserver\"\nDid you mean \"apiserver\" w"),
        ] {
            let error = error(&format!("apiserver {line}"));
            assert!(error.starts_with(&format!("Error: {expected}")), "{error}");
        }
    }

    #[test]
    fn a_duration_without_an_equals_sign_gets_a_suggestion() {
        let error = error("apiserver --health-check 60s");
        assert!(error.ends_with("Did you mean \"--health-check=60s\"?\n"), "{error}");
    }

    #[test]
    fn kube_apiserver_has_no_commands_to_suggest() {
        let expected = "Error: \"apiserver\" does not take any arguments, got [\"serve\"]\n";
        assert_eq!(error("kube-apiserver serve"), expected);
    }
}
