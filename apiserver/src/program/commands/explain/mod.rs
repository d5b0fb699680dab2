//! `apiserver explain-validation`: lists the validation rules of a kind.

mod sentence;

use std::fmt::Write as _;

use clap::{Arg, ArgMatches, Command};
use validation::rules::{DescribedRule, describe};

use self::sentence::{Place, sentence};
use super::Findings;
use crate::system::exit::Exit;
use registry::resources::Resource;

pub(super) const NAME: &str = "explain-validation";

const FOOTNOTE: &str = "
These are the rules that validation tags declare in Kubernetes 1.37. The server also applies
handwritten rules, which are not listed. An alpha tag is only compared with the handwritten rule.
A beta tag replaces the handwritten rule, unless the feature gate DeclarativeValidationBeta is off.
";

/// The arguments of `apiserver explain-validation`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arguments {
    kind: String,
}

pub(super) fn parser() -> Command {
    Command::new(NAME)
        .about("Show the declarative validation rules of a kind")
        .arg(Arg::new("kind").value_name("KIND").help("A kind or resource, such as FlowSchema"))
}

impl Arguments {
    pub(super) fn read(matches: &ArgMatches) -> Result<Self, Exit> {
        let kind = matches.get_one::<String>("kind").cloned();
        let missing = || Exit::failure(["no kind given; name one, such as FlowSchema".to_owned()]);
        kind.map(|kind| Self { kind }).ok_or_else(missing)
    }
}

pub(super) fn run(arguments: &Arguments) -> Result<Findings, Exit> {
    let resources = super::known_resources(Default::default(), &Default::default());
    let wanted = arguments.kind.to_lowercase();
    let found: Vec<String> = resources
        .iter()
        .filter(|resource| is_named(resource, &wanted))
        .map(|resource| explained(resource))
        .collect();
    if found.is_empty() {
        let error = format!(
            "the server doesn't have a resource type {}",
            api::quote::go_quote(&arguments.kind)
        );
        return Err(Exit::failure([error]));
    }
    Ok(Findings { text: found.join("\n"), ok: true })
}

/// Whether `wanted` is the resource's lowercase kind, plural, singular or short name, optionally
/// followed by a dot and the group.
fn is_named(resource: &Resource, wanted: &str) -> bool {
    let described = &resource.described;
    let named = |name: &str| {
        name == described.plural
            || name == described.singular
            || name == resource.kind.kind.to_lowercase()
            || described.short_names.iter().any(|short| *short == name)
    };
    match wanted.split_once('.') {
        Some((name, group)) => named(name) && group == resource.kind.group,
        None => named(wanted),
    }
}

fn explained(resource: &Resource) -> String {
    let kind = &resource.kind;
    let mut text = format!("KIND:     {}\nVERSION:  {}\n", kind.kind, kind.group_version());
    let rules = describe(resource.type_def());
    if rules.is_empty() {
        text.push_str("\nThis kind has no validation tags.\n");
    }
    for of_field in rules.chunk_by(|a, b| a.path == b.path) {
        let path = of_field.first().map_or("", |rule| rule.path.as_str());
        // Writing into a String cannot fail.
        let _written =
            writeln!(text, "\n{}", if path == "<nil>" { "(the object itself)" } else { path });
        let place = Place::at(resource.type_def(), path);
        for DescribedRule { tag, .. } in of_field {
            let _written = writeln!(text, "  {tag}\n      {}", sentence(tag, place));
        }
    }
    text.push_str(FOOTNOTE);
    text
}
