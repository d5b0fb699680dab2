//! Finds or builds the server binary.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use crate::error::Error;
use crate::harness::stdout_of;

/// The environment variable that names a binary to test instead of building one.
const OVERRIDE: &str = "APISERVER_BINARY";

/// If this variable is set, the server in the target directory is taken to be up to date.
const SKIP_BUILD: &str = "E2E_SKIP_BUILD";

static HOME: OnceLock<PathBuf> = OnceLock::new();

/// The directory that contains the recorded cases: this crate's, unless [`set_home`] named another.
#[must_use]
pub fn home() -> &'static Path {
    HOME.get().map_or(Path::new(env!("CARGO_MANIFEST_DIR")), PathBuf::as_path)
}

/// Makes this process read the crate's files from a copy. Only the first call has an effect.
pub fn set_home(copy: PathBuf) {
    HOME.get_or_init(|| copy);
}

/// The server binary: `$APISERVER_BINARY` if set, otherwise a build in the running program's
/// profile, made once per process. Cargo does not build other packages' binaries for this crate's
/// tests, so an existing one could be stale.
///
/// # Errors
///
/// [`Error::Program`] if the build fails.
pub fn server() -> Result<PathBuf, Error> {
    static BUILT: OnceLock<Result<PathBuf, Error>> = OnceLock::new();
    if let Some(path) = std::env::var_os(OVERRIDE) {
        return Ok(path.into());
    }
    let built = BUILT.get_or_init(|| {
        let own = std::env::current_exe().map_err(Error::io("finding the running program"))?;
        build(&own)
    });
    built.as_ref().cloned().map_err(|why| Error::program("the server", why.to_string()))
}

fn build(own: &Path) -> Result<PathBuf, Error> {
    // Programs are in the profile's folder, and tests four levels below it, in `build/e2e/HASH/out`.
    let is_test = own.parent().is_some_and(|folder| folder.ends_with("out"));
    let mut folders = own.ancestors().skip(if is_test { 5 } else { 1 });
    let (Some(programs), Some(target)) = (folders.next(), folders.next()) else {
        return Err(Error::program(own.display().to_string(), "is not in a target directory"));
    };
    if std::env::var_os(SKIP_BUILD).is_some() {
        return Ok(programs.join("apiserver"));
    }

    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let profile = match programs.file_name().and_then(|name| name.to_str()) {
        None | Some("debug") => "dev",
        Some(profile) => profile,
    };
    // Cargo's features depend on the selected targets. Selecting any test (here the smallest)
    // gives the features of `cargo test --workspace`, which has already built the binary. With
    // other features, Cargo would rebuild it.
    let selection: &[&str] = match is_test {
        true => &["--workspace", "--bin", "apiserver", "--test", "documentation"],
        false => &["--package", "apiserver"],
    };

    let mut command = Command::new(cargo);
    // Remove the variables that cargo set for this process, or build scripts would run again.
    for (name, _) in std::env::vars_os() {
        if name.to_str().is_some_and(|name| {
            name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_")
        }) {
            command.env_remove(name);
        }
    }
    command
        .current_dir(home())
        .args(["build", "--quiet", "--profile", profile])
        .args(selection)
        .arg("--target-dir")
        .arg(target);
    stdout_of(&mut command).map(|_| programs.join("apiserver"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_outside_a_target_folder_builds_nothing() {
        assert!(matches!(build(Path::new("e2e")), Err(Error::Program { .. })));
    }
}
