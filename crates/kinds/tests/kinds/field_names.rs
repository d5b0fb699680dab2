//! Every field name that the code reads by a string literal must be in the type tables.
//!
//! Objects are JSON values, so a misspelt name reads as an absent field and its rule is skipped
//! without an error. This test checks whole paths: for `spec.nodeName`, some type must have a field
//! `spec` whose type has a field `nodeName`.

mod scan;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, slice};

use api::schema::{Described, Shape, TypeRef};
use openapi::recorded;
use scan::{Reads, Source};
use serde_json::Value;

/// The directories that are scanned, below `crates/`.
const DIRECTORIES: [&str; 4] =
    ["kinds/src", "admission/src", "registry/src/hooks", "controllers/src"];

/// Not scanned: it writes kube-apiserver's internal types, whose fields are not those of the API.
const INTERNAL_TYPES: &str = "kinds/src/common/internal";

/// Fields of `AdmissionReview`, `CreateOptions`, `AvoidPods` and a webhook's audit annotation, which
/// have no type table.
const WITHOUT_TABLE: [&str; 9] = [
    "response",
    "patch",
    "warnings",
    "fieldManager",
    "fieldValidation",
    "preferAvoidPods",
    "podSignature",
    "podController",
    "mutated",
];

/// The standard resource names that look like field names. They are keys of a `ResourceList`.
const RESOURCE_NAMES: [&str; 3] = ["cpu", "memory", "storage"];

/// Whether a name is a map key by its form. Field names are in camel case, except for the `x-`
/// extensions of a schema; nearly all keys that Kubernetes defines have a dot, slash or dash.
fn is_map_key(name: &str) -> bool {
    (name.contains(['.', '/', '-']) && !name.starts_with("x-")) || RESOURCE_NAMES.contains(&name)
}

fn crates() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// The shapes of all fields of all types, by field name.
#[derive(Default)]
struct Tables {
    types: BTreeSet<String>,
    fields: BTreeMap<String, Vec<Shape>>,
}

impl Tables {
    fn load() -> Self {
        let mut tables = Self::default();
        let lines = fs::read_to_string(crates().join("openapi/data/types.jsonl")).unwrap();
        for line in lines.lines() {
            let line: Value = serde_json::from_str(line).unwrap();
            let type_def = recorded::type_def(line["name"].as_str().unwrap()).unwrap();
            tables.add(&Shape::Struct(TypeRef::Owned(type_def.clone())));
        }
        for resource in recorded::group_versions().iter().flat_map(|each| each.resources()) {
            tables.add(&Shape::Struct(TypeRef::Owned(resource.type_def)));
        }
        tables.types.clear();
        let latest =
            |each: &recorded::RecordedVersion| each.resources_in(features::Release::LATEST);
        for resource in recorded::group_versions().iter().flat_map(latest) {
            tables.add(&Shape::Struct(TypeRef::Owned(resource.type_def)));
        }
        tables.add(&api::meta::DeleteOptions::shape());
        tables.add(&api::meta::status::Status::shape());
        tables
    }

    fn add(&mut self, shape: &Shape) {
        match item(shape) {
            Shape::Map(value) => self.add(value),
            Shape::Struct(type_def) if self.types.insert(type_def.openapi_name.clone()) => {
                for field in &type_def.fields {
                    self.fields.entry(field.name.clone()).or_default().push(field.shape.clone());
                    self.add(&field.shape);
                }
            }
            _ => {}
        }
    }

    /// Whether some type has this path.
    fn has(&self, path: &[String]) -> bool {
        let Some((first, rest)) = path.split_first() else { return true };
        let Some(shapes) = self.fields.get(first) else {
            // The receiver is unknown, so it may also be a set of plugin names or enum values.
            let is_constant = first.starts_with(char::is_uppercase);
            return rest.is_empty()
                && (is_map_key(first) || is_constant || WITHOUT_TABLE.contains(&first.as_str()));
        };
        let mut shapes: Vec<&Shape> = shapes.iter().collect();
        for name in rest {
            // `selector` is a map in a Service and a struct elsewhere. The map must not excuse a
            // misspelt field of the struct.
            let is_key = is_map_key(name)
                || !shapes.iter().any(|shape| matches!(item(shape), Shape::Struct(_)));
            let children = shapes.into_iter().filter_map(|shape| match item(shape) {
                Shape::Struct(type_def) => type_def.field(name).map(|field| &field.shape),
                Shape::Map(value) => is_key.then_some(&**value),
                any @ Shape::Json(_) => (is_key || self.fields.contains_key(name)).then_some(any),
                _ => None,
            });
            shapes = children.collect();
        }
        !shapes.is_empty()
    }

    /// The names that are a field of none of the values they are read from.
    ///
    /// One is enough, because code that serves several types, such as all volume sources, reads
    /// fields that only some of them have. A value of unknown origin counts only if there is no other.
    fn unknown(&self, sources: &[Source], reads: &Reads) -> Vec<String> {
        let mut unknown = Vec::new();
        for (((source, at), name), parents) in reads {
            let has_table = |parent: &[String]| {
                parent.first().is_some_and(|first| self.fields.contains_key(first))
            };
            let parents = parents.iter().filter(|parent| has_table(parent) && self.has(parent));
            let mut paths: Vec<_> =
                parents.map(|parent| [parent, slice::from_ref(name)].concat()).collect();
            if paths.is_empty() {
                paths.push(vec![name.clone()]);
            }
            if !paths.iter().any(|path| self.has(path)) {
                let file = sources[*source].path.display();
                unknown.push(format!("{file}:{}: {}", at.line, paths[0].join(".")));
            }
        }
        unknown
    }
}

/// The shape of the items of a list; any other shape as it is.
fn item(shape: &Shape) -> &Shape {
    if let Shape::List(list) = shape { item(&list.item) } else { shape }
}

fn parse_directory(directory: &Path, sources: &mut Vec<Source>) {
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            parse_directory(&path, sources);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let file = syn::parse_file(&fs::read_to_string(&path).unwrap()).unwrap();
            sources.push(Source { path: path.strip_prefix(crates()).unwrap().to_owned(), file });
        }
    }
}

/// The sources of [`DIRECTORIES`], without the files of `#[cfg(test)]` modules.
fn sources() -> Vec<Source> {
    let mut sources = Vec::new();
    for directory in DIRECTORIES.map(|each| crates().join(each)).iter() {
        parse_directory(directory, &mut sources);
    }
    let mut skipped = vec![PathBuf::from(INTERNAL_TYPES)];
    for source in &sources {
        let parent = source.module();
        skipped.extend(source.file.items.iter().filter_map(|item| match item {
            syn::Item::Mod(item) if scan::is_test(&item.attrs) => {
                Some(parent.join(item.ident.to_string()))
            }
            _ => None,
        }));
    }
    sources.retain(|source| {
        !skipped.iter().any(|module| source.path.with_extension("").starts_with(module))
    });
    sources.sort_by(|a, b| a.path.cmp(&b.path));
    sources
}

fn unknown_in(code: &str) -> Vec<String> {
    let sources = [Source { path: "a.rs".into(), file: syn::parse_file(code).unwrap() }];
    Tables::load().unknown(&sources, &scan::reads(&sources))
}

#[test]
fn every_field_name_is_in_the_type_tables() {
    let sources = sources();
    let reads = scan::reads(&sources);
    let tables = Tables::load();
    let unknown = tables.unknown(&sources, &reads);
    assert!(unknown.is_empty(), "no type has these fields:\n{}", unknown.join("\n"));

    // A scan that saw nothing would pass too, so misspell every name and count the reports.
    let names = reads.len();
    let nested =
        reads.values().filter(|parents| parents.iter().any(|each| !each.is_empty())).count();
    let misspelt = reads.into_iter().map(|((at, name), parents)| ((at, name + "x"), parents));
    let caught = tables.unknown(&sources, &misspelt.collect()).len();
    println!("{names} names, {nested} with a known parent; a typo is caught in {caught}");
    assert!(caught > 3000 && nested > 2000, "the scan has lost track of how fields are read");
}

#[test]
fn the_scan_knows_every_accessor() {
    let file = syn::parse_file(&fs::read_to_string(crates().join("api/src/json.rs")).unwrap());
    let fields = file.unwrap().items.into_iter().find_map(|item| match item {
        syn::Item::Trait(item) if item.ident == "Fields" => Some(item),
        _ => None,
    });
    for item in fields.unwrap().items {
        if let syn::TraitItem::Fn(method) = item {
            let name = method.sig.ident.to_string();
            assert!(scan::is_among(scan::ACCESSORS, &name), "add `{name}` to ACCESSORS");
        }
    }
}

#[test]
fn a_typo_is_found_however_the_name_is_passed() {
    for (body, path) in [
        (r#"pod["spec"]["nodeNmae"].is_null();"#, "spec.nodeNmae"),
        (r#"pod.has("spce");"#, "spce"),
        (r#"pod["metadata"].text("nodeName");"#, "metadata.nodeName"),
        (r#"let spec = &pod["spec"]; spec.flag("hostPid");"#, "spec.hostPid"),
        (r#"for each in pod.items("containers") { each.has("uid"); }"#, "containers.uid"),
        (r#"pod.items("volumes").iter().any(|each| each.has("uid"));"#, "volumes.uid"),
        (r#"for name in ["hostIPC", "hostPid"] { pod.flag(name); }"#, "hostPid"),
        (r#"const NAME: &str = "hostPid"; pod.flag(NAME);"#, "hostPid"),
        (r#"pod.pointer("/spec/containers/0/imgae");"#, "spec.containers.imgae"),
        (r#"json!({ "a": [format!("{}", pod["knid"])] });"#, "knid"),
        (r#"row.retired(&[&["spec", "schedulnig"]]);"#, "spec.schedulnig"),
        (r#"pod["selector"].has("matchLabel");"#, "selector.matchLabel"),
        (r#"pod["spec"].has("example.com/key");"#, "spec.example.com/key"),
    ] {
        assert_eq!(
            unknown_in(&format!("fn f(pod: &Value) {{ {body} }}")),
            [format!("a.rs:1: {path}")]
        );
    }
    let helper = r#"fn f(pod: &Value) { required(&pod["spec"], "contianers") }
        fn required(object: &Value, name: &str) { object.has(name); }"#;
    assert_eq!(unknown_in(helper), ["a.rs:1: spec.contianers"]);
}

#[test]
fn a_helper_is_found_through_imports_and_in_mod_rs() {
    let helper = "fn check(object: &Value, name: &str) { object.has(name); }";
    for call in [
        "use crate::pod; fn f(o: &Value) { pod::check(o, \"spce\") }",
        "use crate::pod::{self as p}; fn f(o: &Value) { p::check(o, \"spce\") }",
        "use super::pod::check as other; fn f(o: &Value) { other(o, \"spce\") }",
    ] {
        let files =
            [("a/src/job.rs", call), ("a/src/pod/mod.rs", helper), ("a/src/node.rs", helper)];
        let sources = files
            .map(|(path, code)| Source { path: path.into(), file: syn::parse_file(code).unwrap() });
        let unknown = Tables::load().unknown(&sources, &scan::reads(&sources));
        assert_eq!(unknown, ["a/src/job.rs:1: spce"], "{call}");
    }
}

#[test]
fn map_keys_and_test_code_are_not_reported() {
    let code = r#"fn f(pod: &Value, labels: &Value) {
            pod["metadata"]["labels"].has("anything");
            labels.has("example.com/key");
        }
        #[cfg(test)]
        mod tests { fn g(pod: &Value) { pod.has("spce"); } }"#;
    assert_eq!(unknown_in(code), [""; 0]);
}
