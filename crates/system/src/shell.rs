//! Quotes paths for shell commands, and finds programs in `PATH`.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

/// Quotes a path if needed, so that a POSIX shell reads it as one word.
pub fn quoted(path: &Path) -> String {
    let text = path.display().to_string();
    let is_plain =
        |character: char| character.is_ascii_alphanumeric() || "/._-+".contains(character);
    if text.chars().all(is_plain) { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// Looks `name` up in `PATH`, and returns an absolute path.
pub fn on_path(name: &Path) -> Option<PathBuf> {
    all_on_path(name).into_iter().next()
}

/// The absolute paths of all programs of that name, in the order of `PATH`.
pub fn all_on_path(name: &Path) -> Vec<PathBuf> {
    let Some(path) = std::env::var_os("PATH") else { return Vec::new() };
    let candidates = std::env::split_paths(&path).map(|folder| folder.join(name));
    let programs = candidates.filter(|candidate| {
        std::fs::metadata(candidate)
            .is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0)
    });
    programs.filter_map(|program| std::path::absolute(program).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_the_same_path() {
        for path in ["data/kubeconfig", "my tests/a", "it's $HOME; `x` *", "~/a"] {
            let command = format!("printf %s {}", quoted(Path::new(path)));
            let shell = std::process::Command::new("sh").args(["-c", &command]).output().unwrap();
            assert_eq!(String::from_utf8(shell.stdout).unwrap(), path);
        }
    }
}
