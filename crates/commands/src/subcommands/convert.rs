//! `apiserver convert`: rewrites objects in another API version of their kind.

use std::io::Read;

use api::decode::{Decoded, decode};
use api::quote::go_quote;
use api::text::printable;
use clap::{Arg, ArgAction, ArgMatches, Command};
use codec::body::set_type_meta;
use codec::{json, yaml};
use features::{Features, Release};
use registry::RuntimeConfig;
use registry::resources::Resources;
use serde_json::{Value, json};
use system::exit::Exit;
use system::manifests::documents::{Document, Text};
use system::manifests::objects::{self, Object};

use super::inputs::{self, Inputs};
use super::validate::object::with_successor;
use super::{Findings, output, release};

pub(super) const NAME: &str = "convert";

/// The arguments of `apiserver convert`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Arguments {
    inputs: Inputs,
    /// Group and version, as in `apiVersion`.
    version: String,
    form: Format,
    release: Release,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    Yaml,
    Json,
}

pub(super) fn parser() -> Command {
    let option = |name: &'static str| Arg::new(name).long(name).action(ArgAction::Append);
    Command::new(NAME)
        .about("Write objects in another version of their kind")
        .long_about(
            "Read manifests and write the same objects in another version of their kind, with its \
             defaults, without a server. Objects of other API groups are written unchanged. Exits \
             with 1 and writes nothing if an object of that group has no such version, or if the \
             input has no object of that group.",
        )
        .args(inputs::arguments())
        .arg(
            option("output-version")
                .value_name("GROUP/VERSION")
                .help("The version to write, such as flowcontrol.apiserver.k8s.io/v1"),
        )
        .arg(option("output").short('o').value_name("yaml|json").help("The output format [yaml]"))
        .arg(release::argument())
}

impl Arguments {
    pub(super) fn read(matches: &ArgMatches) -> Result<Self, Exit> {
        let given = |name| matches.get_many::<String>(name).into_iter().flatten();
        let Some(version) = given("output-version").last().cloned() else {
            return Err(Exit::failure(["which version? name it with --output-version".to_owned()]));
        };
        let form = output(matches, &[("yaml", Format::Yaml), ("json", Format::Json)])?;
        Ok(Self {
            inputs: Inputs::from_matches(matches)?,
            version,
            form,
            release: release::read(matches)?,
        })
    }
}

/// The resources between which objects can be converted.
pub(super) fn every_version(release: Release) -> Resources {
    let every = RuntimeConfig::parse(["api/all=true"]).unwrap_or_default();
    Resources::built_in(Features::of(release), &every)
}

/// Converts all files.
///
/// # Errors
///
/// [`Exit`] with a line for each document that cannot be converted.
pub(super) fn run(arguments: &Arguments, stdin: &mut dyn Read) -> Result<Findings, Exit> {
    let mut conversion = Conversion {
        resources: every_version(arguments.release),
        version: &arguments.version,
        errors: Vec::new(),
        of_other_groups: Vec::new(),
        has_converted: false,
    };
    let mut documents = Vec::new();
    for input in arguments.inputs.read(stdin) {
        match &input.bytes {
            Ok(bytes) => documents.extend(
                Text::new(bytes).documents().filter_map(|it| conversion.document(&input.name, it)),
            ),
            Err(error) => conversion.errors.push(format!("{}: {error}", input.name)),
        }
    }

    let errors = match conversion {
        Conversion { errors, .. } if !errors.is_empty() => errors,
        Conversion { has_converted: true, .. } => {
            return Ok(Findings { text: text(&documents, arguments.form), ok: true });
        }
        Conversion { of_other_groups, .. } if !of_other_groups.is_empty() => of_other_groups,
        Conversion { .. } => vec!["no objects to convert".to_owned()],
    };
    Err(Exit::failure(errors.iter().map(|error| printable(error).into_owned())))
}

struct Conversion<'a> {
    resources: Resources,
    version: &'a str,
    errors: Vec<String>,
    /// The errors for objects of other groups, reported only if no object was converted.
    of_other_groups: Vec<String>,
    has_converted: bool,
}

impl Conversion<'_> {
    /// Converts a document. A list is written as a `List`.
    fn document(&mut self, file: &str, document: Document<'_>) -> Option<Value> {
        let tree = document
            .content
            .map_err(|it| self.errors.push(format!("{file}:{}: {}", it.line, it.message)));
        let objects = objects::of(tree.ok()?);
        let is_list = objects.first().is_none_or(|first| !first.items.is_empty());

        let mut items = Vec::new();
        for object in objects {
            let item =
                object.items.first().map(|index| format!(" item {index}:")).unwrap_or_default();
            let location = format!("{file}:{}:{item}", document.line);
            let group = self.version.split_once('/').map_or("", |(group, _)| group);
            if object.fault.is_none() && object.group() != group {
                self.of_other_groups.push(format!("{location} {}", self.no_version(&object)));
                items.push(object.tree.into_value());
                continue;
            }
            let secret_faults = kinds::secret_data::faults(&object.tree);
            match (self.object(object), secret_faults.first()) {
                (Ok(converted), _) => items.push(converted),
                (Err(_), Some(fault)) => self.errors.push(format!("{location} {fault}")),
                (Err(why), None) => self.errors.push(format!("{location} {why}")),
            }
            self.has_converted = true;
        }

        if is_list {
            Some(json!({ "apiVersion": "v1", "kind": "List", "items": items }))
        } else {
            items.pop()
        }
    }

    fn no_version(&self, object: &Object) -> String {
        format!(
            "{} of {} has no version {}",
            object.kind(),
            object.api_version(),
            go_quote(self.version)
        )
    }

    fn object(&self, object: Object) -> Result<Value, String> {
        if let Some(fault) = object.fault {
            return Err(fault.to_string());
        }
        let api_version = object.api_version();
        let kind = object.kind();
        let from = self.resources.of_kind(api_version, kind).ok_or_else(|| {
            format!("no matches for kind {} in version {}", go_quote(kind), go_quote(api_version))
        })?;
        let to = self.resources.versions_of(from).find(|it| it.api_version() == self.version);
        let to = to.ok_or_else(|| self.no_version(&object))?;

        let Decoded { value: mut object, problems } =
            decode(from.type_def(), object.tree).map_err(|mismatch| mismatch.to_string())?;
        if !problems.is_empty() {
            let problems = problems.into_iter().map(|problem| with_successor(from, problem));
            return Err(Vec::from_iter(problems).join(", "));
        }

        set_type_meta(&mut object, &from.kind);
        from.apply_defaults(&mut object);
        let mut object = to.to_served(from.to_stored(object));
        to.drop_empty(&mut object);
        set_type_meta(&mut object, &to.kind);
        Ok(object)
    }
}

fn text(objects: &[Value], form: Format) -> String {
    let texts = objects.iter().map(|object| match form {
        Format::Yaml => String::from_utf8_lossy(&yaml::to_vec(object)).into_owned(),
        Format::Json => String::from_utf8_lossy(&json::to_vec_pretty(object)).into_owned() + "\n",
    });
    let separator = if form == Format::Yaml { "---\n" } else { "" };
    texts.collect::<Vec<_>>().join(separator)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "apiVersion: flowcontrol.apiserver.k8s.io/v1beta2\nkind: \
                       PriorityLevelConfiguration\nmetadata: {name: a}\nspec: {type: Limited, \
                       limited: {assuredConcurrencyShares: 7, limitResponse: {type: Reject}}}\n";

    fn run_on(text: &str, version: &str) -> Result<String, Exit> {
        let arguments = Arguments {
            inputs: Inputs { paths: vec!["-".into()], recursive: false, with_hidden: false },
            version: version.to_owned(),
            form: Format::Yaml,
            release: Release::default(),
        };
        run(&arguments, &mut text.as_bytes()).map(|done| done.text)
    }

    #[test]
    fn old_manifests_are_written_in_the_new_version() {
        let text = run_on(OLD, "flowcontrol.apiserver.k8s.io/v1").unwrap();
        assert!(text.contains("apiVersion: flowcontrol.apiserver.k8s.io/v1\n"), "{text}");
        assert!(text.contains("nominalConcurrencyShares: 7\n"), "{text}");
    }

    #[test]
    fn multiple_documents_are_converted_separately() {
        let both = format!("{OLD}---\n{OLD}");
        let text = run_on(&both, "flowcontrol.apiserver.k8s.io/v1beta3").unwrap();
        assert_eq!(text.matches("\n---\n").count(), 1, "{text}");
    }

    #[test]
    fn lists_are_preserved_and_other_groups_are_unchanged() {
        let old = yaml::parse(OLD.as_bytes()).unwrap().into_value();
        let other = json!({ "apiVersion": "example.com/v1", "kind": "Thing", "size": 1 });
        let list = json!({ "apiVersion": "v1", "kind": "List", "items": [old, other] });
        let text = run_on(&list.to_string(), "flowcontrol.apiserver.k8s.io/v1").unwrap();
        let list = yaml::parse(text.as_bytes()).unwrap().into_value();
        assert_eq!(list["items"][0]["spec"]["limited"]["nominalConcurrencyShares"], 7);
        assert_eq!((&list["kind"], &list["items"][1]), (&json!("List"), &other));
    }

    #[test]
    fn no_input_is_an_error() {
        let error = Exit::Failure("Error: no objects to convert\n".to_owned());
        assert_eq!(run_on("# nothing\n", "v1"), Err(error));
    }

    #[test]
    fn a_version_that_the_kind_does_not_have_is_an_error_with_its_line() {
        let errors = run_on(&format!("# a comment\n{OLD}"), "apps/v1").unwrap_err();
        assert_eq!(
            errors,
            Exit::Failure(
                "Error: -:2: PriorityLevelConfiguration of flowcontrol.apiserver.k8s.io/v1beta2 \
                 has no version \"apps/v1\"\n"
                    .to_owned()
            )
        );
    }
}
