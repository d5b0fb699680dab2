//! Lists the public API with its types from rustdoc's JSON, and compares it with a release's.
//!
//! cargo-semver-checks does not notice a changed type of a field, parameter or result. Here each
//! fact that a program may rely on is one line, and no released line may disappear. A new public
//! item must be recorded, so that nothing is promised by accident. That does not apply to a hidden
//! item, or to one that is defined in an internal crate, which is a crate without a recorded line.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::{Value, json};

use crate::render::{Renderer, items, text};

/// The module at a crate's root that is for the workspace's other crates, and is not promised.
const INTERNAL: &str = "internal";

const RECORDED: &str = include_str!("signatures.txt");

struct Workspace {
    /// The rustdoc output of each crate, by name.
    crates: BTreeMap<String, Value>,
    recorded_paths: BTreeSet<&'static str>,
    recorded_crates: BTreeSet<&'static str>,
}

/// An item, and the crate in whose output it is defined.
#[derive(Clone, Copy)]
struct Item<'a> {
    home: &'a Value,
    json: &'a Value,
}

impl<'a> Item<'a> {
    fn kind(self) -> (&'a str, &'a Value) {
        let (kind, inner) = self.json["inner"].as_object().unwrap().iter().next().unwrap();
        (kind, inner)
    }

    fn crate_name(self) -> &'a str {
        text(&self.home["index"][self.home["root"].to_string()]["name"])
    }

    /// Unique in the workspace.
    fn key(self) -> String {
        format!("{}#{}", self.crate_name(), self.json["id"])
    }

    fn children(self, ids: &'a Value) -> impl Iterator<Item = Self> {
        let found = items(ids).iter().filter_map(move |id| self.home["index"].get(id.to_string()));
        found.map(move |json| Self { json, ..self })
    }

    fn is_exhaustive(self) -> bool {
        !self.json["attrs"].to_string().contains("non_exhaustive")
    }
}

impl Workspace {
    fn new(crates: BTreeMap<String, Value>, recorded: &'static str) -> Self {
        let recorded_crates = recorded.lines().filter_map(|it| it.split("::").next()).collect();
        Self { crates, recorded_paths: paths_of(recorded.lines()), recorded_crates }
    }

    fn read(directory: &Path) -> Self {
        let files = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
        let files = files.filter(|path| path.extension().is_some_and(|it| it == "json"));
        let crates = files.map(|path| {
            let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
            (name, serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap())
        });
        Self::new(crates.collect(), RECORDED)
    }

    fn is_hidden(&self, item: Item<'_>) -> bool {
        item.json["attrs"].to_string().contains("#[doc(hidden)]")
            || !self.recorded_crates.contains(item.crate_name())
    }

    /// What is recorded stays promised, even if it is hidden.
    fn is_promised(&self, path: &str, is_hidden: bool) -> bool {
        !is_hidden || self.recorded_paths.contains(path)
    }

    /// The item that an id of `home` means, unless it is a dependency's.
    fn resolve<'a>(&'a self, home: &'a Value, id: &Value) -> Option<Item<'a>> {
        let summary = &home["paths"][id.to_string()];
        if summary["crate_id"].as_u64().is_none_or(|number| number == 0) {
            return Some(Item { home, json: home["index"].get(id.to_string())? });
        }
        let home = self.crates.get(text(&summary["path"][0]))?;
        let is_same =
            |other: &Value| other["kind"] == summary["kind"] && other["path"] == summary["path"];
        let (id, _) = home["paths"].as_object()?.iter().find(|(_, other)| is_same(other))?;
        Some(Item { home, json: home["index"].get(id)? })
    }

    /// Every promised path below a module, through re-exports too.
    fn walk<'a>(
        &'a self,
        module: Item<'a>,
        path: &str,
        is_hidden: bool,
        found: &mut Vec<(String, Item<'a>)>,
    ) {
        for child in module.children(&module.kind().1["items"]) {
            let is_hidden = is_hidden || self.is_hidden(child);
            let (name, item) = match child.kind() {
                ("use", import) => {
                    let Some(item) = self.resolve(module.home, &import["id"]) else { continue };
                    if import["is_glob"] == true {
                        self.walk(item, path, is_hidden, found);
                        continue;
                    }
                    (text(&import["name"]), item)
                }
                _ => (text(&child.json["name"]), child),
            };
            // Skip a crate's `internal` module, even if another crate re-exports that crate.
            if name == INTERNAL && module.kind().1["is_crate"] == true {
                continue;
            }
            let path = format!("{path}::{name}");
            let is_hidden = is_hidden || self.is_hidden(item);
            if item.kind().0 == "module" {
                self.walk(item, &path, is_hidden, found);
            }
            if self.is_promised(&path, is_hidden) {
                found.push((path, item));
            }
        }
    }

    /// An item is named by its shortest released path, so that moving it changes no line.
    fn lines(&self, released: &BTreeSet<&str>) -> BTreeSet<String> {
        let mut paths = Vec::new();
        for (name, home) in &self.crates {
            self.walk(
                Item { home, json: &home["index"][home["root"].to_string()] },
                name,
                false,
                &mut paths,
            );
        }
        let released = paths_of(released.iter().copied());
        paths.sort_by_cached_key(|(path, _)| {
            (!released.contains(&**path), path.len(), path.clone())
        });
        let mut names = BTreeMap::new();
        for (path, item) in &paths {
            names.entry(item.key()).or_insert(path);
        }
        let mut lines = BTreeSet::new();
        for (path, item) in &paths {
            let name_of = |id: &Value| {
                let summary = items(&item.home["paths"][id.to_string()]["path"]);
                let own = self.resolve(item.home, id).and_then(|it| names.get(&it.key()));
                own.map_or_else(
                    || summary.last().map_or("", text).to_owned(),
                    |name| (*name).clone(),
                )
            };
            match (item.kind().0, names[&item.key()]) {
                ("module", _) => drop(lines.insert(format!("{path} mod"))),
                (_, name) if name != path => drop(lines.insert(format!("{path} = {name}"))),
                _ => describe(
                    self,
                    *item,
                    path,
                    &Renderer { name_of: &name_of, own: path },
                    &mut lines,
                ),
            }
        }
        lines
    }
}

fn paths_of<'a>(lines: impl Iterator<Item = &'a str>) -> BTreeSet<&'a str> {
    lines.filter_map(|line| line.split(' ').next()).collect()
}

fn describe(
    workspace: &Workspace,
    item: Item<'_>,
    path: &str,
    render: &Renderer<'_>,
    lines: &mut BTreeSet<String>,
) {
    let (kind, inner) = item.kind();
    let mut facts = vec![format!("{kind}{}", render.signature(kind, inner))];
    let shape = ["plain", "struct"].iter().find_map(|shape| inner["kind"].get(shape));
    let fields = shape.map_or(&inner["kind"]["tuple"], |shape| &shape["fields"]);
    let mut members: Vec<_> = [fields, &inner["variants"], &inner["items"]]
        .into_iter()
        .flat_map(|ids| item.children(ids))
        .collect();
    let path_of = |member: &Item<'_>| format!("{path}::{}", text(&member.json["name"]));
    let is_complete = !inner["kind"].to_string().contains(r#""has_stripped_fields":true"#)
        && !items(fields).contains(&Value::Null);
    if matches!(kind, "struct" | "enum" | "variant" | "trait")
        && is_complete
        && item.is_exhaustive()
    {
        // What a literal, a `match` or an implementation has to name.
        let is_required = |member: &&Item<'_>| member.kind().1["has_body"] != true;
        let mut required: Vec<_> =
            members.iter().filter(is_required).map(|it| text(&it.json["name"])).collect();
        required.sort_unstable();
        facts.push(format!("needs exactly {{{}}}", required.join(", ")));
    }
    if inner["header"]["is_const"] == true {
        facts.push("const".to_owned());
    }
    for block in item.children(&inner["impls"]) {
        let inner = block.kind().1;
        if inner["trait"].is_null() {
            let is_hidden = workspace.is_hidden(block);
            let methods = block.children(&inner["items"]);
            members.extend(methods.filter(|it| workspace.is_promised(&path_of(it), is_hidden)));
        } else if inner["blanket_impl"].is_null() && inner["is_negative"] != true {
            let is_auto = inner["is_synthetic"] == true;
            let name = render.path(&inner["trait"]);
            if (!is_auto || name == "Send" || name == "Sync") && !name.starts_with("Structural") {
                facts.push(format!("impl {name} for {}", render.value_type(&inner["for"])));
            }
        }
    }
    lines.extend(facts.into_iter().map(|fact| format!("{path} {fact}")));
    for member in members {
        let path = path_of(&member);
        if workspace.is_promised(&path, workspace.is_hidden(member)) {
            describe(workspace, member, &path, render, lines);
        }
    }
}

/// `e2e/released/signatures` runs this.
#[test]
#[ignore = "needs rustdoc's JSON"]
fn every_deprecated_item_names_a_public_replacement() {
    let directory = std::env::var_os("RUSTDOC_JSON").unwrap();
    let workspace = Workspace::read(directory.as_ref());
    let lines = workspace.lines(&BTreeSet::new());
    let released = workspace.lines(&RECORDED.lines().collect());
    let public = paths_of(lines.iter().chain(&released).map(String::as_str));
    let items =
        workspace.crates.values().flat_map(|home| home["index"].as_object().unwrap().values());
    let notes: Vec<_> = items.filter_map(|item| item["deprecation"]["note"].as_str()).collect();
    assert!(notes.len() > 60, "only {} deprecated items were found", notes.len());
    for note in notes {
        let replacement = note.split('`').nth(1).unwrap_or_default();
        assert!(public.contains(replacement), "this note names no public item: {note}");
    }
}

/// `e2e/released/signatures` runs this.
#[test]
#[ignore = "needs rustdoc's JSON"]
fn every_released_signature_is_unchanged_and_no_other_is_public() {
    let directory = std::env::var_os("RUSTDOC_JSON").unwrap();
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/signatures.txt");
    let released: BTreeSet<&str> = RECORDED.lines().collect();
    let lines = Workspace::read(directory.as_ref()).lines(&released);
    let lost: Vec<_> = released.iter().filter(|line| !lines.contains(**line)).copied().collect();
    assert!(lost.is_empty(), "released, and gone or changed:\n{}", lost.join("\n"));
    if std::env::var_os("RECORD_SIGNATURES").is_some() {
        std::fs::write(file, lines.into_iter().map(|line| line + "\n").collect::<String>())
            .unwrap();
    } else {
        assert!(released.contains("apiserver::config::Config::data_dir struct_field: PathBuf"));
        let added = &paths_of(lines.iter().map(String::as_str)) - &paths_of(RECORDED.lines());
        assert!(
            added.is_empty(),
            "newly public: {added:#?}\nMake these private or #[doc(hidden)], or, if users are \
             meant to call them, record them with RECORD_SIGNATURES=1"
        );
    }
}

/// The signatures are listed with all features, but a released program may have enabled none.
#[test]
#[ignore = "needs rustdoc's JSON"]
fn no_item_has_moved_behind_a_feature() {
    let directory = std::env::var_os("RUSTDOC_JSON").unwrap();
    let mut optional = BTreeSet::new();
    for (name, home) in &Workspace::read(directory.as_ref()).crates {
        for item in home["index"].as_object().unwrap().values() {
            if items(&item["attrs"])
                .iter()
                .any(|it| text(&it["other"]).contains(r#"name: "feature""#))
            {
                optional.insert(format!("{name}: {}", text(&item["name"])));
            }
        }
    }
    assert_eq!(
        Vec::from_iter(optional),
        ["apiserver: Client", "https: testing", "registry: testing"]
    );
}

#[test]
fn hidden_items_and_those_of_internal_crates_are_listed_only_if_recorded() {
    let root = |name, items: &[u8]| json!({"name": name, "inner": {"module": {"items": items}}});
    let constant = |id: u8, name, attribute| {
        json!({"id": id, "name": name, "attrs": [{"other": attribute}],
            "inner": {"constant": {"type": {"primitive": "u8"}}}})
    };
    let moved = json!({"crate_id": 1, "kind": "constant", "path": ["inner", "MOVED"]});
    let outer = json!({"root": 0, "paths": {"9": moved}, "index": {
        "0": root("outer", &[1, 2, 3, 4]),
        "1": constant(1, "NEW", ""),
        "2": constant(2, "NEW_HIDDEN", "#[doc(hidden)]"),
        "3": constant(3, "OLD_HIDDEN", "#[doc(hidden)]"),
        "4": {"inner": {"use": {"name": "MOVED", "id": 9}}}}});
    let inner = json!({"root": 0, "paths": {"1": moved}, "index": {
        "0": root("inner", &[1, 2]), "1": constant(1, "MOVED", ""), "2": constant(2, "NEW", "")}});
    let crates = [("outer".to_owned(), outer), ("inner".to_owned(), inner)];
    let recorded = "outer::MOVED constant: u8\nouter::OLD_HIDDEN constant: u8";
    let lines = Workspace::new(crates.into(), recorded).lines(&recorded.lines().collect());
    let expected = ["MOVED", "NEW", "OLD_HIDDEN"].map(|name| format!("outer::{name} constant: u8"));
    assert_eq!(Vec::from_iter(lines), expected);
}
