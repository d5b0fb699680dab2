//! The rules that choose a pod's outcome: `OUTCOME [if CONDITION [and CONDITION]]; …`.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::str::FromStr;

use api::json::Fields;
use serde_json::Value;
use validation::label_selector::LabelSelector;

use crate::glob;
use crate::state::{PodOutcome, State, StateError, collapse_whitespace};

// Together, these limits bound the work of matching one pod.
const GLOBS_MAX: usize = 128;
const GLOB_BYTES_MAX: usize = 256;
const NUMBERS_MAX: usize = 4;
const CONTAINERS_MAX: usize = 8;
const TEXT_BYTES_MAX: usize = 1024;

/// The keyword for a pod's default outcome: `ready` if its `restartPolicy` is `Always`, else
/// `exit 0`.
const DEFAULT: &str = "default";
/// The keyword that expands to the built-in [`SHELL_RULES`].
const SHELL_COMMANDS: &str = "shell-commands";
/// Built-in rules that guess a pod's outcome from its command line. A glob without a leading `*`
/// also matches after a space or after `bin/`.
const SHELL_RULES: &[(&str, &[&str])] = &[
    // The outcome of these commands depends on a result that the simulation cannot know.
    (DEFAULT, &["*|| exit #", "*exit 0 *exit #", "*while * break*done", "*while * exit*done"]),
    ("ready for #s then exit #", &["*sleep # & wait *exit #"]),
    (DEFAULT, &["*& wait *exit #", "*&& exit *exit #"]),
    (DEFAULT, &["* test -* && exit #", "*] && exit #"]),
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
    (DEFAULT, &["* do *sleep # *done*"]),
    (
        "ready for #s then default",
        &["* sleep # echo *", "* sleep # && echo *", "* sleep # & wait*"],
    ),
];
/// The spellings of the `false` command. They must be the whole command line, because a later
/// `false` could be a flag's value.
const FALSE: [&str; 3] = ["false", "/bin/false", "/usr/bin/false"];

/// Parsed rules that choose a pod's simulated outcome. The first matching rule wins.
#[derive(Debug, Default)]
pub struct Rules(Vec<Rule>);

#[derive(Debug, Default)]
struct Rule {
    /// The outcome as text. Each `#` is replaced by the next number that the globs capture.
    outcome: String,
    names_container: bool,
    selectors: Vec<LabelSelector>,
    globs: Vec<(GlobTarget, String)>,
}

#[derive(Debug, Clone, Copy)]
enum GlobTarget {
    Image,
    Command,
}

impl FromStr for Rules {
    type Err = StateError;

    fn from_str(text: &str) -> Result<Self, StateError> {
        let mut rules = Vec::new();
        let mut globs = 0;
        for entry in text.split(';').map(collapse_whitespace).filter(|entry| !entry.is_empty()) {
            let new = if entry == SHELL_COMMANDS { shell_rules() } else { vec![entry.parse()?] };
            globs += new.iter().map(|rule| rule.globs.len()).sum::<usize>();
            check_limit(globs, GLOBS_MAX, "globs")?;
            rules.extend(new);
        }
        Ok(Self(rules))
    }
}

impl Rules {
    pub(crate) fn outcome(&self, pod: &Value) -> Option<PodOutcome> {
        let labels: BTreeMap<String, String> =
            serde_json::from_value(pod["metadata"]["labels"].clone()).unwrap_or_default();
        let containers = LazyCell::new(|| {
            let containers = pod["spec"].items("containers").iter().take(CONTAINERS_MAX);
            containers.map(image_and_command).collect::<Vec<_>>()
        });
        let mut selecting =
            self.0.iter().filter(|rule| rule.selectors.iter().all(|it| it.matches(&labels)));
        selecting.find_map(|rule| {
            let found = containers.iter().find_map(|texts| rule.outcome(pod, texts));
            found.or_else(|| rule.outcome_by_init_container(pod))
        })
    }
}

impl FromStr for Rule {
    type Err = StateError;

    fn from_str(text: &str) -> Result<Self, StateError> {
        let (outcome, conditions) = text.split_once(" if ").unwrap_or((text, ""));
        let example: PodOutcome = replace_default(outcome, "ready").replace('#', "1").parse()?;
        let mut rule = Self {
            outcome: outcome.to_owned(),
            names_container: example.container.is_some(),
            ..Self::default()
        };

        // Split at `and` only if there is a glob condition (`~`). Otherwise the text is a single
        // label selector, in which `and` could be a label value.
        let most = if conditions.contains('~') { usize::MAX } else { 1 };
        for condition in conditions.splitn(most, " and ") {
            let Some((subject, glob)) = condition.split_once('~') else {
                rule.selectors.push(LabelSelector::parse(condition).map_err(StateError::Selector)?);
                continue;
            };
            let subject = match subject.trim() {
                "image" => GlobTarget::Image,
                "command" => GlobTarget::Command,
                _ => return Err(StateError::Condition(condition.to_owned())),
            };
            check_limit(glob.len(), GLOB_BYTES_MAX, "bytes in a glob")?;
            rule.globs.push((subject, glob.trim().to_owned()));
        }

        let numbers = conditions.matches('#').count();
        check_limit(numbers, NUMBERS_MAX, "# in the globs of a rule")?;
        if outcome.matches('#').count() > numbers {
            return Err(StateError::Numbers(outcome.to_owned()));
        }
        Ok(rule)
    }
}

impl Rule {
    /// Returns this rule's outcome for a container with these `texts` (image and command line).
    /// Returns `None` if a glob does not match or captures a number that is out of range, or if the
    /// pod lacks the container that the outcome names.
    fn outcome(&self, pod: &Value, texts: &[String; 2]) -> Option<PodOutcome> {
        let mut outcome = self.outcome.clone();
        for (subject, glob) in &self.globs {
            for number in glob::captures(glob, &texts[*subject as usize])? {
                outcome = outcome.replacen('#', number, 1);
            }
        }
        let outcome: PodOutcome = replace_default(&outcome, default_state(pod)).parse().ok()?;
        outcome.fits(pod).then_some(outcome)
    }

    /// The globs are matched against an init container only if the outcome names it.
    fn outcome_by_init_container(&self, pod: &Value) -> Option<PodOutcome> {
        if !self.names_container {
            return None;
        }
        pod["spec"].items("initContainers").iter().take(CONTAINERS_MAX).find_map(|container| {
            let outcome = self.outcome(pod, &image_and_command(container))?;
            (outcome.container.as_deref() == Some(container.text("name"))).then_some(outcome)
        })
    }
}

/// Replaces the state `default`, but not a container or a reason of that name.
fn replace_default(outcome: &str, state: &str) -> String {
    let mut words: Vec<_> = outcome.split(' ').collect();
    for index in 0..words.len() {
        if words[index] == DEFAULT && (index == 0 || words[index - 1] == "then") {
            words[index] = state;
        }
    }
    words.join(" ")
}

pub(crate) fn default_outcome(pod: &Value) -> PodOutcome {
    default_state(pod).parse().unwrap_or(State::Ready.into())
}

fn default_state(pod: &Value) -> &'static str {
    if pod["spec"]["restartPolicy"] == "Always" { "ready" } else { "exit 0" }
}

fn check_limit(count: usize, most: usize, what: &'static str) -> Result<(), StateError> {
    if count > most { Err(StateError::Limit(most, what)) } else { Ok(()) }
}

fn shell_rules() -> Vec<Rule> {
    let rule = |outcome: &str, glob| Rule {
        outcome: outcome.to_owned(),
        globs: vec![(GlobTarget::Command, glob)],
        ..Rule::default()
    };
    let mut rules = Vec::from(FALSE.map(|glob| rule("exit 1", glob.to_owned())));
    for (outcome, globs) in SHELL_RULES {
        for glob in *globs {
            let starts: &[_] = if glob.starts_with('*') { &[""] } else { &["", "* ", "*bin/"] };
            rules.extend(starts.iter().map(|start| rule(outcome, format!("{start}{glob}"))));
        }
    }
    rules
}

/// A container's image and command line, indexed by [`GlobTarget`]. A `;` becomes a space, as no
/// rule can contain a `;`.
fn image_and_command(container: &Value) -> [String; 2] {
    let line = [container.texts("command"), container.texts("args")].concat().join(" ");
    [container.text("image").to_owned(), line].map(|mut text| {
        if text.len() > TEXT_BYTES_MAX {
            let half = TEXT_BYTES_MAX / 2;
            let middle = text.floor_char_boundary(half)..text.ceil_char_boundary(text.len() - half);
            text.replace_range(middle, " ");
        }
        collapse_whitespace(&text.replace(';', " "))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn outcome(rules: &str, command: &str) -> Result<Option<PodOutcome>, StateError> {
        let spec = json!({
            "initContainers": [{ "name": "init-1", "image": "setup:1" }],
            "containers": [
                { "name": "default", "image": "proxy" },
                { "name": "db", "image": "my/db:7", "args": [command] },
            ],
        });
        let pod = json!({ "metadata": { "labels": { "app": "db" } }, "spec": spec });
        Ok(rules.parse::<Rules>()?.outcome(&pod))
    }

    #[test]
    fn the_first_matching_rule_wins_and_invalid_rules_are_errors() {
        let long = format!("ready if image~{}", "*".repeat(257));
        for (rules, expected) in [
            ("exit 3 if app=web; unready if app in (db, cache); ready", Ok(Some(State::Unready))),
            (" exit  255\tif app ;\r\n", Ok(Some(State::Exit(255, None)))),
            ("ready if !app", Ok(None)),
            ("ready if app in ( and , db)", Ok(Some(State::Ready))),
            ("exit # if image ~ */db:# and app=db and command~run", Ok(Some(State::Exit(7, None)))),
            ("ready if image~proxy and command~run; ready if image~* and !app", Ok(None)),
            ("default if image~proxy; unready", Ok(Some(State::Exit(0, None)))),
            ("ready; exit 256", Err(StateError::ExitCode("256".to_owned()))),
            ("ready if", Err(StateError::Unknown("ready if".to_owned()))),
            ("ready for 5s", Err(StateError::Timed("5s".to_owned()))),
            ("ready for -1s then ready", Err(StateError::Timed("-1s then ready".to_owned()))),
            ("default stops in 5", Err(StateError::Stop("5".to_owned()))),
            ("ready if name~a", Err(StateError::Condition("name~a".to_owned()))),
            ("exit # if image~*", Err(StateError::Numbers("exit #".to_owned()))),
            (&long, Err(StateError::Limit(256, "bytes in a glob"))),
            (&"shell-commands;".repeat(1000), Err(StateError::Limit(128, "globs"))),
        ] {
            assert_eq!(
                outcome(rules, "run"),
                expected.map(|it| it.map(PodOutcome::from)),
                "{rules}"
            );
        }

        assert!(matches!(outcome("ready if a in b", ""), Err(StateError::Selector(_))));
    }

    #[test]
    fn a_rule_that_names_a_container_matches_only_pods_that_have_it() {
        for (rules, expected) in [
            ("exit 1 in web; exit 137 as OOMKilled in db", "exit 137 as OOMKilled in db"),
            ("unready in default for 1s then default", "unready for 1000ms then exit 0 in default"),
            (
                "ready for 1s then exit 1 in db stops in 2s",
                "ready for 1000ms then exit 1 in db stops in 2000ms",
            ),
            ("image-error in init-# if image~setup:#", "image-error in init-1"),
            ("image-error in init-1 if image~proxy", "image-error in init-1"),
            ("exit 1 in db if image~setup:*; exit 2 if image~setup:*; ready", "ready"),
        ] {
            let found = outcome(rules, "run").unwrap().unwrap();
            assert_eq!(found.to_string(), expected);
            assert_eq!(expected.parse(), Ok(found));
        }

        for (rules, error) in [
            ("ready as Fine", StateError::Reason("ready as Fine".to_owned())),
            ("exit 1 as Out_Of", StateError::Reason("exit 1 as Out_Of".to_owned())),
            ("exit 1 in db as Late", StateError::Container("db as Late".to_owned())),
            ("ready in a for 1s then exit 1 in b", StateError::Container("a and b".to_owned())),
        ] {
            assert_eq!(outcome(rules, "run"), Err(error));
        }
    }

    #[test]
    fn pod_outcomes_are_inferred_from_shell_commands() {
        for (command, expected) in [
            ("sleep 3600", "ready for 1h then exit 0"),
            ("/bin/sleep 2m", "ready for 120s then exit 0"),
            ("sh -c echo a;sleep 0.5;\n", "ready for 500ms then exit 0"),
            ("sh -c sleep 2 && exit 3", "ready for 2s then exit 3"),
            ("sleep 99999999999999", "ready"),
            ("sleep infinity", "ready"),
            ("sh -c while true; do date; sleep 1; done", "ready"),
            ("tail -f /dev/null", "ready"),
            ("/bin/false", "exit 1"),
            ("bash -c false", "exit 1"),
            (&format!("sh -c echo {}; exit 42", "é".repeat(5000)), "exit 42"),
            ("sh -c check || exit 1", "exit 0"),
            ("sh -c while true; do check && break; done", "exit 0"),
            ("sh -c if broken; then exit 1; fi; serve", "unready"),
            ("sh -c sleep 5; serve", "unready"),
            ("sh -c serve & wait; exit 2", "exit 0"),
            ("sh -c exec 2>&1; exit 1", "exit 1"),
            ("sh -c sleep 1 & wait; exit 1", "ready for 1s then exit 1"),
            ("sh -c until check; do sleep 300; echo waiting; done", "exit 0"),
            ("sh -c test -f /bad && exit 1", "exit 0"),
            ("sh -c for i in 1 2; do check && exit; sleep 1; done; exit 1", "exit 0"),
            ("sh -c echo test && exit 1", "exit 1"),
            ("sh -c sleep 60 && echo done", "ready for 1m then exit 0"),
            ("sh -c sleep 60 & wait", "ready for 1m then exit 0"),
            ("sh -c while true; do sleep 1; done > /log", "ready"),
            ("serve --debug false", "unready"),
            ("serve --sleep 5", "unready"),
        ] {
            let expected = Ok(Some(expected.parse().unwrap()));
            assert_eq!(outcome("shell-commands; unready", command), expected, "{command}");
        }
    }
}
