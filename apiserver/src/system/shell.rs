//! Paths in commands that people paste into a shell.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

/// A path as one word of a POSIX shell.
pub(crate) fn quoted(path: &Path) -> String {
    let text = path.display().to_string();
    let is_plain =
        |character: char| character.is_ascii_alphanumeric() || "/._-+".contains(character);
    if text.chars().all(is_plain) { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// Looks `name` up in `PATH`, and returns an absolute path for use as a symlink target.
pub(crate) fn on_path(name: &Path) -> Option<std::path::PathBuf> {
    let path = std::env::var_os("PATH")?;
    let candidates = std::env::split_paths(&path).map(|folder| folder.join(name));
    let mut programs = candidates.filter(|candidate| {
        std::fs::metadata(candidate)
            .is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0)
    });
    std::path::absolute(programs.next()?).ok()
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
