//! Finds and parses the product code of every crate in the workspace.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

/// A parsed source file.
pub(super) struct Source {
    /// The path below the workspace's directory.
    pub(super) path: PathBuf,
    pub(super) file: syn::File,
}

impl Source {
    pub(super) fn parse(path: impl Into<PathBuf>, code: &str) -> Self {
        let path = path.into();
        match syn::parse_file(code) {
            Ok(file) => Self { path, file },
            Err(error) => panic!("{}: {error}", path.display()),
        }
    }

    pub(super) fn module(&self) -> PathBuf {
        module_of(&self.path)
    }

    /// The modules that this file declares for tests only.
    fn test_modules(&self) -> impl Iterator<Item = PathBuf> {
        self.file.items.iter().filter_map(|item| match item {
            syn::Item::Mod(item) if is_test(&item.attrs) => {
                Some(self.module().join(item.ident.to_string()))
            }
            _ => None,
        })
    }
}

pub(super) fn workspace() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}

/// The directory of the crate that a file or module belongs to, such as `crates/kinds`.
pub(super) fn crate_of(path: &Path) -> PathBuf {
    path.iter().take_while(|part| *part != "src").collect()
}

/// A file's module as a path without extension, such as `crates/kinds/src/groups/batch`.
pub(super) fn module_of(file: &Path) -> PathBuf {
    let is_root = file.ends_with("mod.rs") || file.ends_with("lib.rs");
    if is_root { file.with_file_name("") } else { file.with_extension("") }
}

/// Whether the attributes say that an item is compiled only for tests.
pub(super) fn is_test(attributes: &[syn::Attribute]) -> bool {
    let conditions: [syn::Attribute; 2] = [
        syn::parse_quote!(#[cfg(test)]),
        syn::parse_quote!(#[cfg(any(test, feature = "testing"))]),
    ];
    attributes.iter().any(|attribute| conditions.contains(attribute))
}

/// The files in `src` of every crate, except those in test modules and in `skipped`, which lists
/// crates and modules.
pub(super) fn product_code(skipped: &[&str]) -> Vec<Source> {
    let mut files = Vec::new();
    for member in members() {
        find_rust_files(&member.join("src"), &mut files);
    }
    // A module sorts before its submodules, so a test module is known before its files are read.
    files.sort_by_cached_key(|file| module_of(file));

    let mut skipped: Vec<_> = skipped.iter().map(PathBuf::from).collect();
    let mut sources = Vec::new();
    for file in files {
        let module = module_of(&file);
        if !skipped.iter().any(|each| module.starts_with(each)) {
            let code = fs::read_to_string(workspace().join(&file)).unwrap();
            let source = Source::parse(file, &code);
            skipped.extend(source.test_modules());
            sources.push(source);
        }
    }
    sources
}

/// The directories of the workspace's crates. They come from `cargo metadata`, so that no crate is
/// missed.
fn members() -> Vec<PathBuf> {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--no-deps", "--offline", "--format-version=1"])
        .current_dir(workspace())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    let root = metadata["workspace_root"].as_str().unwrap();
    let directory = |package: &Value| {
        let manifest = Path::new(package["manifest_path"].as_str().unwrap());
        manifest.parent().unwrap().strip_prefix(root).unwrap().to_owned()
    };
    metadata["packages"].as_array().unwrap().iter().map(directory).collect()
}

fn find_rust_files(directory: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(workspace().join(directory)).unwrap() {
        let entry = entry.unwrap();
        let path = directory.join(entry.file_name());
        if entry.path().is_dir() {
            find_rust_files(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
}
