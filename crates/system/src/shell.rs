//! Quotes paths for shell commands, and finds programs in `PATH`.

use std::path::{Path, PathBuf};

/// Quotes a path if needed, so that a POSIX shell reads it as one word.
pub fn quoted(path: &Path) -> String {
    api::text::shell_quote(&path.to_string_lossy()).into_owned()
}

/// Looks `name` up in `PATH`, and returns an absolute path.
pub fn on_path(name: &Path) -> Option<PathBuf> {
    all_on_path(name).into_iter().next()
}

/// The absolute paths of all programs of that name, in the order of `PATH`.
pub fn all_on_path(name: &Path) -> Vec<PathBuf> {
    let programs = which::which_all(name).into_iter().flatten();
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
