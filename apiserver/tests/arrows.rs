//! Dependencies point one way: between the crates of the workspace, and between the folders of
//! `apiserver`. Each may use only those of a lower layer; test code is not checked.

#![expect(clippy::unwrap_used, reason = "all of this is tests")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The folders of `apiserver`, lowest first.
const FOLDERS: &str = "telemetry identity data connections serving start program";

/// The crates of the workspace, lowest layer first.
const CRATES: &[&str] = &[
    "ciphers tuning",
    "tasks",
    "validation-tags storage",
    "api-derive",
    "api",
    "features",
    "apf openapi validation",
    "expressions patch",
    "auth crds",
    "audit kinds",
    "codec insight simulation",
    "https system",
    "relay",
    "delegation registry",
    "admission rehearsal",
    "controllers",
    "settings",
    "clusters",
    "commands",
    "apiserver",
    "e2e",
    // Only tests may use `eventually`, so no crate is above it.
    "eventually",
];

/// Crates that must work without an HTTP server, and what they may therefore not depend on.
const WITHOUT_HTTP: [&str; 4] = ["registry", "admission", "rehearsal", "controllers"];
const HTTP: [&str; 3] = ["axum", "http", "hyper"];

/// Pairs of a module or crate and one that it uses.
type DependencyEdges = BTreeSet<(String, String)>;

fn layer(layers: &[&str], name: &str) -> Option<usize> {
    layers.iter().position(|layer| layer.split(' ').any(|member| member == name))
}

/// The names that are in no layer, and the arrows that do not point to a lower layer.
fn violations(layers: &[&str], names: &BTreeSet<String>, arrows: &DependencyEdges) -> Vec<String> {
    let unlisted = names.iter().filter(|name| layer(layers, name).is_none());
    let upward = arrows.iter().filter(|(from, to)| {
        from != to && layer(layers, to).is_none_or(|to| Some(to) >= layer(layers, from))
    });
    let unlisted = unlisted.map(|name| format!("{name} is in no layer"));
    unlisted.chain(upward.map(|(from, to)| format!("{from} -> {to}"))).collect()
}

/// The words and punctuation of Rust source, without comments, strings and characters.
fn tokens(mut rest: &str) -> Vec<&str> {
    let is_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    let mut tokens = Vec::new();
    while let Some(first) = rest.chars().next() {
        let length = skipped(rest).unwrap_or_else(|| {
            let length = match first {
                _ if is_word(first) => rest.find(|letter| !is_word(letter)).unwrap_or(rest.len()),
                _ if rest.starts_with("::") => 2,
                _ => first.len_utf8(),
            };
            if !first.is_whitespace() {
                tokens.push(&rest[..length]);
            }
            length
        });
        rest = &rest[length..];
    }
    tokens
}

/// The length of the comment or literal that `text` starts with.
fn skipped(text: &str) -> Option<usize> {
    let through = |from: usize, end: &str| Some(from + text[from..].find(end)? + end.len());
    if let Some(raw) = text.strip_prefix('r').or_else(|| text.strip_prefix("br")) {
        let body = raw.trim_start_matches('#').strip_prefix('"')?;
        let end = format!("\"{}", "#".repeat(raw.len() - body.len() - 1));
        return through(text.len() - body.len(), &end);
    }
    let mut letters = text.char_indices();
    match (letters.next()?.1, letters.clone().next()?.1) {
        ('/', '/') => through(2, "\n").or(Some(text.len())),
        ('/', '*') => through(2, "*/"),
        ('\'', '\\') => through(3, "'"),
        ('\'', _) => letters.nth(1).filter(|(_, end)| *end == '\'').map(|(at, _)| at + 1),
        ('"', _) => loop {
            match letters.next()? {
                (at, '"') => return Some(at + 1),
                (_, '\\') => _ = letters.next(),
                _ => {}
            }
        },
        _ => None,
    }
}

/// Each token with the number of brackets that are open after it.
fn nested<'a>(tokens: &[&'a str]) -> impl Iterator<Item = (&'a str, i32)> {
    tokens.iter().scan(0, |depth, &token| {
        *depth += i32::from("{([".contains(token)) - i32::from("})]".contains(token));
        Some((token, *depth))
    })
}

/// The number of tokens of the item, field or statement that `tokens` start with.
fn item_length(tokens: &[&str]) -> usize {
    let is_item = tokens.iter().take(6).any(|token| ["fn", "impl"].contains(token));
    let ends = |token: &str| token == ";" || token == "}" || (token == "," && !is_item);
    let end = nested(tokens).position(|(token, depth)| depth < 0 || (depth == 0 && ends(token)));
    end.map_or(tokens.len(), |end| end + 1)
}

/// What one source file refers to outside its tests.
#[derive(Default)]
struct SourceImports {
    /// The names that the file imports from the root module, whose children are being checked.
    uses: BTreeSet<String>,
    /// The modules that it declares in other files.
    children: Vec<String>,
}

impl SourceImports {
    /// `root` is the root module's path, followed by `::`. `depth` is how far below the root the
    /// tokens are: 1 for a child of the root.
    fn read(&mut self, mut tokens: &[&str], root: &[&str], depth: usize) {
        while !tokens.is_empty() {
            let supers = tokens.chunks(2).take_while(|pair| *pair == ["super", "::"]).count();
            let length = match tokens {
                ["#", "[", "cfg", "(", "test", ")", "]", item @ ..] => 7 + item_length(item),
                ["mod", name, ";", ..] => {
                    self.children.push((*name).to_owned());
                    3
                }
                ["mod", _, "{", ..] => {
                    let length = item_length(tokens);
                    self.read(&tokens[3..length], root, depth + 1);
                    length
                }
                _ if tokens.starts_with(root) => {
                    self.take_from_root(&tokens[root.len()..]);
                    root.len()
                }
                _ if supers > 0 && supers == depth => {
                    self.take_from_root(&tokens[2 * supers..]);
                    2 * supers
                }
                _ => (2 * supers).max(1),
            };
            tokens = &tokens[length..];
        }
    }

    /// Notes the first segment of a path, or of each path of a group.
    fn take_from_root(&mut self, path: &[&str]) {
        if path[0] != "{" {
            self.uses.insert(path[0].to_owned());
            return;
        }
        let group = nested(path).take_while(|(_, depth)| *depth > 0).zip(&path[1..]);
        for ((before, depth), &name) in group {
            if depth == 1 && ["{", ","].contains(&before) && name != "}" {
                self.uses.insert(name.to_owned());
            }
        }
    }
}

fn source(text: &str, root: &str, depth: usize) -> SourceImports {
    let mut source = SourceImports::default();
    source.read(&tokens(text), &tokens(&format!("{root}::")), depth);
    source
}

fn module(path: &Path, root: &str, depth: usize) -> SourceImports {
    let files = [path.with_extension("rs"), path.join("mod.rs"), path.join("lib.rs")];
    source(&files.iter().find_map(|file| fs::read_to_string(file).ok()).unwrap(), root, depth)
}

/// The names that the module at `path` and its descendants take from `root`.
fn uses(path: &Path, root: &str, depth: usize) -> BTreeSet<String> {
    let SourceImports { uses: own, children } = module(path, root, depth);
    children.iter().flat_map(|child| uses(&path.join(child), root, depth + 1)).chain(own).collect()
}

/// The child modules of `root`, and the names that each child imports from `root`.
fn children(package: &str, root: &str) -> (BTreeSet<String>, DependencyEdges) {
    let path = home().join(package).join(root.replacen("crate", "src", 1).replace("::", "/"));
    let names = BTreeSet::from_iter(module(&path, root, 0).children);
    let used = |from: &String| uses(&path.join(from), root, 1);
    let arrows = names.iter().flat_map(|from| used(from).into_iter().map(|to| (from.clone(), to)));
    (names.clone(), arrows.collect())
}

/// The dependencies that are part of a cycle, or lead to one.
fn circles(mut arrows: DependencyEdges) -> DependencyEdges {
    let continues =
        |arrows: &DependencyEdges, to: &String| arrows.iter().any(|(from, _)| from == to);
    arrows.retain(|(from, to)| from != to);
    while let Some(last) = arrows.iter().find(|(_, to)| !continues(&arrows, to)).cloned() {
        arrows.remove(&last);
    }
    arrows
}

/// A manifest's package name and its dependencies, without those for development.
fn package(manifest: &str) -> (String, Vec<String>) {
    let mut table = "";
    let mut name = "";
    let mut dependencies = Vec::new();
    for line in manifest.lines() {
        let key = line.split(['.', ' ', '=']).next().unwrap();
        if let Some(header) = line.strip_prefix('[') {
            table = header.trim_end_matches(']');
            dependencies.extend(table.strip_prefix("dependencies."));
        } else if (table, key) == ("package", "name") {
            name = line.split('"').nth(1).unwrap();
        } else if table.ends_with("dependencies") && !table.ends_with("dev-dependencies") {
            dependencies.extend(Some(key).filter(|key| key.starts_with(char::is_alphabetic)));
        }
    }
    (name.to_owned(), dependencies.into_iter().map(str::to_owned).collect())
}

/// The manifests of the packages below `directory`. The search descends only into packages and
/// into `crates`, and skips `fuzz`.
fn manifests(directory: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let manifest = fs::read_to_string(path.join("Cargo.toml")).ok();
        // `fuzz` is no member of the workspace.
        if (manifest.is_some() || path.ends_with("crates")) && !path.ends_with("fuzz") {
            found.extend(manifest.into_iter().chain(manifests(&path)));
        }
    }
    found
}

fn crate_violations(manifests: &[String]) -> Vec<String> {
    let packages: Vec<_> = manifests.iter().map(|manifest| package(manifest)).collect();
    let names: BTreeSet<_> = packages.iter().map(|(name, _)| name.clone()).collect();
    let arrows = packages.iter().flat_map(|(from, dependencies)| {
        let is_checked = |to: &&String| {
            names.contains(*to) || (WITHOUT_HTTP.contains(&&**from) && HTTP.contains(&&***to))
        };
        dependencies.iter().filter(is_checked).map(|to| (from.clone(), to.clone()))
    });
    violations(CRATES, &names, &arrows.collect())
}

fn home() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

#[test]
fn folders_use_only_lower_ones() {
    let (names, arrows) = children(".", "crate");
    assert!(arrows.contains(&("serving".to_owned(), "identity".to_owned())), "{arrows:?}");
    let layers: Vec<_> = FOLDERS.split(' ').collect();
    assert_eq!(violations(&layers, &names, &arrows), [""; 0]);
}

#[test]
fn the_modules_of_a_folder_form_no_circle() {
    let (_, mut arrows) = children(".", "crate::serving");
    assert!(arrows.insert(("request".to_owned(), "filters".to_owned())));
    assert!(circles(arrows).contains(&("filters".to_owned(), "request".to_owned())));
    for folder in FOLDERS.split(' ') {
        assert_eq!(
            circles(children(".", &format!("crate::{folder}")).1),
            DependencyEdges::new(),
            "{folder}"
        );
    }
    for name in ["system", "settings", "clusters", "commands"] {
        let (_, arrows) = children(&format!("../crates/{name}"), "crate");
        assert_eq!(circles(arrows), DependencyEdges::new(), "{name}");
    }
}

#[test]
fn crates_depend_only_on_lower_layers() {
    let manifests = manifests(&home().join(".."));
    assert!(manifests.iter().any(|manifest| package(manifest).0 == "api"));
    assert_eq!(crate_violations(&manifests), [""; 0]);
}

#[test]
fn every_form_of_import_is_found_and_tests_are_ignored() {
    let text = r##"
        use crate::plain::Name;
        use crate::{grouped::{A, B}, second};
        use super::sibling;
        // use crate::comment;
        #[cfg(test)]
        fn helper<A, B>() { crate::test_helper(); }
        fn f<'a>() { g('"', "crate::string \" {", r#"" crate::raw"#); crate::inline::call(); }
        mod inner { use super::own; use super::super::uncle; }
        #[cfg(test)]
        mod tests;
        mod child;
    "##;
    let SourceImports { uses, children } = source(text, "crate", 1);
    assert_eq!(Vec::from_iter(uses), ["grouped", "inline", "plain", "second", "sibling", "uncle"]);
    assert_eq!(children, ["child"]);
}

#[test]
fn upward_sideways_and_unlisted_modules_are_reported() {
    let names = ["high", "low", "new", "peer"].map(str::to_owned).into();
    let arrows = [("high", "low"), ("high", "old_path"), ("low", "high"), ("low", "peer")];
    let arrows = arrows.map(|(from, to)| (from.to_owned(), to.to_owned())).into();
    assert_eq!(
        violations(&["low peer", "high"], &names, &arrows),
        ["new is in no layer", "high -> old_path", "low -> high", "low -> peer"]
    );
}

#[test]
fn forbidden_dependencies_of_crates_are_reported() {
    let manifest = |name: &str, rest: &str| format!("[package]\nname = \"{name}\"\n{rest}");
    let manifests = [
        manifest("auth", "[dependencies]\ncrds.workspace = true\nhttp = \"1\"\n"),
        manifest("crds", "[dev-dependencies]\nregistry.workspace = true\n"),
        manifest("registry", "[dependencies]\nauth.workspace = true\n[dependencies.hyper]\n"),
    ];
    assert_eq!(crate_violations(&manifests), ["auth -> crds", "registry -> hyper"]);
}
