//! The built-in rule `shell-commands`, which guesses a container's outcome from its command line.

use std::sync::LazyLock;

use crate::steering::glob;
use crate::steering::state::Outcome;

/// Each outcome with the globs of its command lines. A glob without a leading `*` also matches after
/// a space or after `bin/`.
const RULES: &[(&str, &[&str])] = &[
    // The outcome of these commands depends on a result that the simulation cannot know.
    ("default", &["*|| exit #", "*exit 0 *exit #", "*while * break*done", "*while * exit*done"]),
    ("default", &["*done exit 0"]),
    ("ready for #s then exit #", &["*sleep # & wait *exit #"]),
    ("default", &["*& wait *exit #", "*&& exit *exit #"]),
    ("default", &["* test -* && exit #", "*] && exit #"]),
    (
        "ready",
        &["*while true *done", "*while true *done >*", "*while : *done", "*while sleep *done"],
    ),
    ("ready", &["*sleep inf*", "*tail -f *", "*tail -F *"]),
    ("ready for #s then exit #", &["*sleep # *exit #"]),
    ("ready for #s then exit 1", &["*sleep # false", "*sleep # && false"]),
    ("ready for #s then exit 0", &["sleep #", "sleep #s"]),
    ("ready for #m then exit 0", &["sleep #m"]),
    ("ready for #h then exit 0", &["sleep #h"]),
    ("ready", &["sleep #", "sleep #d"]),
    ("exit #", &["* exit #"]),
    ("exit 1", &["*sh -c false", "*sh -c /bin/false", "*&& false"]),
    // Do not guess for other loops that contain `sleep`, because they may exit before they sleep.
    ("default", &["* do *sleep # *done*"]),
    (
        "ready for #s then default",
        &["* sleep # echo *", "* sleep # && echo *", "* sleep # & wait*"],
    ),
];
/// The spellings of the `false` command. They must be the whole command line, because a later
/// `false` could be a flag's value.
const FALSE: [&str; 3] = ["false", "/bin/false", "/usr/bin/false"];

/// Every glob with its outcome, in the order in which they are tried.
static GLOBS: LazyLock<Vec<(String, &str)>> = LazyLock::new(|| {
    let mut all = Vec::from(FALSE.map(|glob| (glob.to_owned(), "exit 1")));
    for (outcome, globs) in RULES {
        for glob in *globs {
            let starts: &[_] = if glob.starts_with('*') { &[""] } else { &["", "* ", "*bin/"] };
            all.extend(starts.iter().map(|start| (format!("{start}{glob}"), *outcome)));
        }
    }
    all
});

pub(crate) fn glob_count() -> usize {
    GLOBS.len()
}

pub(crate) fn outcome(command: &str) -> Option<Outcome> {
    if command.is_empty() {
        return None;
    }
    GLOBS
        .iter()
        .find_map(|(glob, text)| Outcome::with_numbers(text, &glob::captures(glob, command)?))
}

/// The exit code of `false`, or of a shell script that ends in `exit N` or `false`. `None` if a
/// condition, a loop, an earlier `exit` or `exec`, or a program that never ends can prevent that.
///
/// Any program may be a server that never ends, unless `runs_to_completion` is set.
pub(crate) fn unconditional_failure(command: &str, runs_to_completion: bool) -> Option<u8> {
    let Some((_, script)) = command.split_once("c ").filter(|(shell, _)| is_shell_call(shell))
    else {
        return FALSE.contains(&command).then_some(1);
    };
    let statements = script.split([';', '\n']).map(str::trim);
    let statements: Vec<_> =
        statements.filter(|it| !it.is_empty() && !it.starts_with('#')).collect();
    let (last, earlier) = statements.split_last()?;

    let mut chain = last.rsplit("&&").map(str::trim);
    let code = match chain.next()? {
        word if FALSE.contains(&word) => 1,
        exit => exit.strip_prefix("exit ")?.trim().parse().ok().filter(|code| *code != 0)?,
    };
    let is_continued = earlier.last().is_some_and(|it| it.ends_with(['|', '&', '\\']));
    let can_prevent_it = |statement: &&str| {
        let mut words = statement.split(|it: char| !it.is_alphanumeric());
        let may_leave = words.any(|word| matches!(word, "exit" | "exec" | "do"))
            || statement.to_lowercase().contains("tail -f");
        !always_succeeds(statement) && (may_leave || !runs_to_completion)
    };
    (chain.all(always_succeeds) && !is_continued && !earlier.iter().any(can_prevent_it))
        .then_some(code)
}

/// Whether this is a command line up to the `c` of a shell's options, as in `bash -o pipefail -ec`.
/// The shell can also be the image's entry point.
pub(crate) fn is_shell_call(text: &str) -> bool {
    let words: Vec<_> = text.split(' ').collect();
    let Some((option, before)) = words.split_last() else { return false };
    option.starts_with('-') && (before.is_empty() || before.iter().any(|it| it.ends_with("sh")))
}

fn always_succeeds(statement: &str) -> bool {
    let program = statement.split(' ').next().unwrap_or_default();
    let has_operator = statement.contains('|') || statement.contains("&&");
    matches!(program, "echo" | "printf" | "sleep") && !has_operator
}
