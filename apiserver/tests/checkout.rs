//! The source stays whole when git, a container engine or `cargo vendor` carries it.

#![expect(clippy::unwrap_used, reason = "all of this is tests")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use eventually::{skip, skip_without};

/// What people's global ignore files commonly list for Rust, Go, Python, Node.js and editors.
const COMMON_PATTERNS: &str = "target debug/ build/ dist/ out/ obj/ vendor/ node_modules lib/ env/ \
    venv/ .venv .env coverage/ tmp/ temp/ log/ logs/ *.log *.bak *.orig *.tmp *.out *.test *~";

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(root().join(path)).unwrap()
}

fn git(arguments: &[&str]) -> String {
    let output = Command::new("git").args(arguments).current_dir(root()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn skip_without_checkout() -> bool {
    if !root().join(".git").exists() {
        skip("needs a git checkout");
        return true;
    }
    skip_without("git")
}

fn patterns_of(ignore_file: &str) -> Vec<String> {
    let text = read(ignore_file);
    let patterns = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    patterns.map(str::to_owned).collect()
}

/// The tracked files that a pattern in git's syntax matches, one in each line.
fn tracked_files_matching(pattern: &str) -> String {
    git(&["ls-files", "--cached", "--ignored", "--exclude", pattern])
}

#[test]
fn no_common_ignore_pattern_hides_a_tracked_file() {
    if skip_without_checkout() {
        return;
    }
    let own = patterns_of(".gitignore");
    for pattern in COMMON_PATTERNS.split_whitespace().chain(own.iter().map(String::as_str)) {
        assert_eq!(tracked_files_matching(pattern), "", "{pattern}");
    }
}

#[test]
fn the_build_context_of_the_image_has_every_tracked_file() {
    if skip_without_checkout() {
        return;
    }
    for pattern in patterns_of(".dockerignore") {
        // Unlike git, a container engine matches every pattern from the top directory.
        assert_eq!(tracked_files_matching(&format!("/{pattern}")), "", "{pattern}");
    }
}

#[test]
fn the_build_context_of_the_image_lacks_the_keys_that_git_ignores() {
    let left_out = patterns_of(".dockerignore");
    for pattern in patterns_of(".gitignore") {
        if let Some(name) = pattern.strip_prefix('/') {
            assert!(left_out.iter().any(|it| it == name), ".dockerignore lacks {name}");
        }
    }
}

#[test]
fn autocrlf_changes_no_script_and_no_data() {
    if skip_without_checkout() {
        return;
    }
    for path in [".ci/run", "packaging/notices", "crates/openapi/data/descriptions.txt"] {
        let checked_out =
            git(&["-c", "core.autocrlf=true", "cat-file", "--filters", &format!(":{path}")]);
        assert!(checked_out.contains('\n') && !checked_out.contains('\r'), "{path}");
    }
}

/// The paths that a source file includes, except for its tests.
fn included_paths(source: &str) -> Vec<&str> {
    let source = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let macros = ["include", "include_str", "include_bytes"].map(|name| format!("{name}!("));
    let starts = macros.iter().map(String::as_str).chain(["#[path = "]);
    let mut paths = Vec::new();
    for (at, _) in starts.flat_map(|start| source.match_indices(start)) {
        let earlier_lines = source[..at].rsplit('\n').skip(1);
        let mut attributes = earlier_lines.take_while(|line| line.starts_with("#["));
        if !attributes.any(|line| ["#[cfg(test)]", "#[cfg(doctest)]"].contains(&line)) {
            paths.extend(source[at..].split('"').nth(1));
        }
    }
    paths
}

fn package_of(file: &Path) -> PathBuf {
    let file = file.canonicalize().unwrap();
    file.ancestors().find(|folder| folder.join("Cargo.toml").exists()).unwrap().to_owned()
}

/// `cargo vendor` copies each package by itself.
#[test]
fn a_package_compiles_from_its_own_files() {
    if skip_without_checkout() {
        return;
    }
    let sources =
        git(&["ls-files", "*/src/*.rs", ":!*/tests/*", ":!*/tests.rs", ":!e2e", ":!fuzz"]);
    let mut checked = 0;
    let mut outside = Vec::new();
    for source in sources.lines().map(|path| root().join(path)).filter(|path| path.exists()) {
        for path in included_paths(&read(&source)) {
            checked += 1;
            if package_of(&source.with_file_name(path)) != package_of(&source) {
                outside.push(format!("{}: {path}", source.display()));
            }
        }
    }
    assert!(checked > 0);
    assert_eq!(outside, [""; 0]);
}

/// They are copies, because a checkout without symbolic links would turn links into short texts.
#[test]
fn the_program_and_the_pytest_plugin_guard_clusters_with_the_same_files() {
    for (of_program, of_plugin) in [
        ("cluster_variables.txt", "cluster_variables.txt"),
        ("keep_cluster.mk", "keep_cluster.mk"),
        ("keep_cluster.template", "keep_cluster.sh"),
    ] {
        let of_program = format!("crates/commands/data/{of_program}");
        let of_plugin = format!("packaging/python/pytest_apiserver/{of_plugin}");
        assert!(read(&of_program) == read(&of_plugin), "{of_program} differs from {of_plugin}");
    }
}
