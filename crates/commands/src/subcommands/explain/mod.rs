//! `apiserver explain-validation`: lists the validation rules of a kind.

mod sentence;

use std::fmt::Write as _;

use api::schema::tag::Tag;
use clap::{Arg, ArgMatches, Command};
use features::{Features, Gate, Release};
use registry::RuntimeConfig;
use registry::resources::Resource;
use settings::flags::help::CommandHelp as _;
use system::exit::Exit;
use validation::rules::{DescribedRule, describe};

use self::sentence::{TaggedField, sentence};
use super::{Findings, release};

pub(super) const NAME: &str = "explain-validation";

const OUR_TAGS: &str = "
Tags that start with +apf: or +own: are this server's own. They declare rules that Kubernetes
writes by hand, and give the same errors.
";

/// The arguments of `apiserver explain-validation`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Arguments {
    kind: String,
    release: Release,
}

pub(super) fn parser() -> Command {
    Command::new(NAME)
        .about("Show the declarative validation rules of a kind")
        .example("apiserver explain-validation PriorityLevelConfiguration")
        .arg(Arg::new("kind").value_name("KIND").help("A kind or resource, such as FlowSchema"))
        .arg(release::argument())
}

impl Arguments {
    pub(super) fn read(matches: &ArgMatches) -> Result<Self, Exit> {
        let kind = matches.get_one::<String>("kind").cloned();
        let missing = || Exit::failure(["no kind given; name one, such as FlowSchema".to_owned()]);
        Ok(Self { kind: kind.ok_or_else(missing)?, release: release::read(matches)? })
    }
}

pub(super) fn run(arguments: &Arguments) -> Result<Findings, Exit> {
    let wanted = arguments.kind.to_lowercase();
    let explain = |features, config: RuntimeConfig| -> Vec<String> {
        let resources = super::known_resources(features, &config);
        let named = resources.iter().filter(|resource| is_named(resource, &wanted));
        named.map(|resource| explained(resource, arguments.release)).collect()
    };
    let features = Features::of(arguments.release);
    let mut found = explain(features, RuntimeConfig::default());
    if found.is_empty() {
        // Retry with all gates and API versions on, because beta kinds are not served by default.
        let all_on = Gate::ALL.iter().fold(features, |all, gate| all.with(*gate, true));
        found = explain(all_on, RuntimeConfig::parse(["api/all=true"]).unwrap_or_default());
    }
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

fn explained(resource: &Resource, release: Release) -> String {
    let kind = &resource.kind;
    let mut text = format!("KIND:     {}\nVERSION:  {}\n", kind.kind, kind.group_version());
    let mut rules = describe(resource.type_def());
    // `apf:order` only orders the errors. It is not a rule that an object could break.
    rules.retain(|rule| rule.tag.name != "apf:order");
    rules.sort_by_key(|rule| !rule.path.starts_with("spec"));

    if rules.is_empty() {
        text.push_str("\nThis kind has no validation tags.\n");
    }
    if rules.iter().flat_map(|rule| rule.tag.chain()).any(Tag::is_custom) {
        text.push_str(OUR_TAGS);
    }

    for of_field in rules.chunk_by(|a, b| a.path == b.path) {
        let path = of_field.first().map_or("", |rule| rule.path.as_str());
        // Writing into a String cannot fail.
        let _written =
            writeln!(text, "\n{}", if path == "<nil>" { "(the object itself)" } else { path });
        let tagged = TaggedField::at(resource.type_def(), path);
        for DescribedRule { tag, .. } in of_field {
            let _written = writeln!(text, "  {tag}\n      {}", sentence(tag, tagged));
        }
    }
    format!(
        "{text}
These tags declare rules that hold in Kubernetes {release}. The server also applies
handwritten rules, which are not listed. An alpha tag is only compared with the handwritten rule.
A beta tag replaces the handwritten rule, unless the feature gate DeclarativeValidationBeta is off.
"
    )
}
