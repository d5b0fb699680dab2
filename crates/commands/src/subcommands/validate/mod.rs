//! `apiserver validate`: checks whether the server would accept the manifests.

mod foreign;
mod input_file;
mod layout;
pub(super) mod lines;
pub(super) mod object;
mod parsed;
mod releases;
pub(super) mod report;
mod schemas;
mod selection;
#[cfg(test)]
mod tests;
mod unrendered;
mod used_kinds;
mod validator;
mod values;

use std::io::Read;

use clap::{Arg, ArgAction, ArgMatches, Command};
use features::{Features, Release};
use registry::RuntimeConfig;
use schemas::Schemas;
use selection::Selection;
use settings::flags::help::CommandHelp as _;
use system::exit::Exit;
use validator::Validator;

use super::formats::Format;
use super::inputs::{self, Inputs};
use super::{Findings, output};

pub(super) const NAME: &str = "validate";

/// The arguments of `apiserver validate`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Arguments {
    inputs: Inputs,
    crds: Inputs,
    ignores_missing_schemas: bool,
    selection: Selection,
    is_strict: bool,
    output: Format,
    /// The releases to check, oldest first, with their gates.
    releases: Vec<Features>,
    names_releases: bool,
    allows_dropped_fields: bool,
    runtime_config: RuntimeConfig,
}

const OUTPUTS: [(&str, Format); 4] = [
    ("text", Format::Text),
    ("json", Format::Json),
    ("junit", Format::Junit),
    ("github", Format::Github),
];

pub(super) fn parser() -> Command {
    let option = |name: &'static str| Arg::new(name).long(name).action(ArgAction::Append);
    let parser = Command::new(NAME)
        .about("Validate manifests as the server would, without a server")
        .long_about(
            "Report the errors that the server would return if these objects were created, without \
             a server. A file may hold several documents, YAML or JSON, and Lists. Custom resources \
             are validated by the CRDs among the files or in --crds. Files in a directory that are not \
             manifests are skipped. Kustomize patches, SOPS files and objects with ${VARIABLES} are \
             checked as far as they are known. Exits with 1 if there is an error, or nothing to check.",
        )
        .example("apiserver validate -R deploy --crds config/crd")
        .args(inputs::arguments())
        .arg(inputs::path_argument("crds").long("crds").help("A file or directory with CRDs; may be repeated"))
        .arg(
            option("ignore-missing-schemas")
                .action(ArgAction::SetTrue)
                .help("Skip custom resources whose CRD is not given"),
        )
        .arg(option("exclude").value_name("GLOB").value_parser(selection::pattern).help(
            "Skip the files and directories whose paths end with this pattern; may be repeated",
        ))
        .arg(option("skip").value_name("KIND,...").value_delimiter(',').help(
            "Skip these kinds, each as Kind, Kind.group or group/version/Kind",
        ))
        .arg(option("strict").action(ArgAction::SetTrue).help(
            "Treat every file as a rendered manifest, as kubectl apply does",
        ))
        .arg(option("output").short('o').value_name("text|json|junit|github").help("The output format [text]"))
        .arg(option("emulated-version").value_name("RELEASES").help(format!(
            "Check against these Kubernetes versions, such as 1.34, 1.34,1.36 or 1.34..1.37; a dropped field is then an error [{}]",
            Release::default()
        )))
        .arg(option("allow-dropped-fields").action(ArgAction::SetTrue).help(
            "Report a field that is dropped because its feature gate is off as a warning, not an error",
        ))
        .arg(option("feature-gates").value_name("strings").help(
            "The cluster's feature gates, as name=true|false",
        ))
        .arg(option("runtime-config").value_name("mapStringString").value_delimiter(',').help(
            "The cluster's enabled API versions, as group/version=true|false",
        ));

    let common = ["recursive", "crds", "ignore-missing-schemas", "output", "emulated-version"];
    parser.common_flags(&common)
}

impl Arguments {
    pub(super) fn read(matches: &ArgMatches) -> Result<Self, Exit> {
        let given = |name| matches.get_many::<String>(name).into_iter().flatten();
        let inputs = Inputs::from_matches(matches)?;
        let output = output(matches, &OUTPUTS)?;

        let texts = |name| given(name).map(String::as_str);
        let named = Release::list(texts("emulated-version"));
        let named =
            named.map_err(|error| Exit::failure([format!("--emulated-version: {error}")]))?;
        let with_gates = |release: &Release| {
            Features::from_flag(*release, texts("feature-gates")).map_err(|error| {
                match named.is_empty() {
                    true => Exit::failure([error.to_string()]),
                    false => Exit::failure([format!("{release}: {error}")]),
                }
            })
        };
        let releases = if named.is_empty() { &[Release::default()] } else { &named[..] };

        Ok(Self {
            crds: Inputs { paths: inputs::paths(matches, "crds"), ..inputs.clone() },
            inputs,
            ignores_missing_schemas: matches.get_flag("ignore-missing-schemas"),
            selection: Selection {
                excluded: matches.get_many("exclude").into_iter().flatten().cloned().collect(),
                skipped: given("skip").cloned().collect(),
            },
            is_strict: matches.get_flag("strict"),
            output,
            releases: releases.iter().map(with_gates).collect::<Result<_, _>>()?,
            names_releases: !named.is_empty(),
            allows_dropped_fields: named.is_empty() || matches.get_flag("allow-dropped-fields"),
            runtime_config: RuntimeConfig::parse(texts("runtime-config")).map_err(Exit::failure)?,
        })
    }
}

/// Reads and validates all files. An unreadable file is reported like any other error.
pub(super) fn run(arguments: &Arguments, stdin: &mut dyn Read) -> Findings {
    let Arguments { inputs, crds, selection, output, releases, runtime_config, .. } = arguments;
    let schemas =
        |features: &Features| Schemas::new(super::known_resources(*features, runtime_config));
    let validator = Validator {
        releases: releases.iter().map(schemas).collect(),
        names_releases: arguments.names_releases,
        allows_dropped_fields: arguments.allows_dropped_fields,
        ignores_missing_schemas: arguments.ignores_missing_schemas,
        selection: selection.clone(),
        is_strict: arguments.is_strict,
        is_recursive: inputs.recursive,
    };

    let mut report =
        validator.run(&crds.read(stdin), &inputs.read_except(&selection.excludes(), stdin));
    report.objects.extend(releases::gates_without_effect(releases));

    Findings { text: report.render(*output), ok: report.is_ok() }
}
