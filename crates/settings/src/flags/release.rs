//! The file in an envtest assets directory that names the Kubernetes release to serve. It is needed
//! because envtest does not pass `--emulated-version`.

use std::ffi::OsString;
use std::path::Path;
use std::{fs, io};

use features::{FlagError, Release};
use system::exit::Exit;

/// The name of the file.
pub const FILE: &str = "emulated-version";
const FLAG: &str = "--emulated-version";

/// Writes the release to the file, or removes the file if `release` is `None`. Fails if an existing
/// file is neither empty nor holds a Kubernetes version.
pub fn write(file: &Path, release: Option<Release>) -> io::Result<()> {
    if file.is_file() && !is_replaceable(&api::text::read(file)?) {
        let why =
            "holds no Kubernetes version and is not replaced: remove it, or name another folder";
        return Err(io::Error::other(why));
    }

    let Some(release) = release else {
        return if file.exists() { fs::remove_file(file) } else { Ok(()) };
    };

    // Write to a temporary file and rename it, so that a starting server never reads an empty file.
    let draft = file.with_extension(format!("{}.draft", std::process::id()));
    fs::write(&draft, format!("{release}\n"))?;
    fs::rename(draft, file)
}

/// Whether the text is empty or a Kubernetes version. An unsupported version counts too, because
/// another version of this program may have written it.
fn is_replaceable(text: &str) -> bool {
    text.trim().is_empty()
        || matches!(Release::containing(text), Ok(_) | Err(FlagError::UnsupportedVersion(_)))
}

/// Reads the release from the file in the executable's directory; `None` if there is no such file.
pub fn beside(program: Option<&OsString>) -> Result<Option<Release>, Exit> {
    let program = program.map(Path::new).and_then(|program| match program.components().count() {
        0 | 1 => system::shell::on_path(program),
        _ => Some(program.to_owned()),
    });

    let file = program.map(|program| program.with_file_name(FILE));
    let Some(file) = file.filter(|file| file.exists()) else { return Ok(None) };
    let failed =
        |cause: &dyn std::fmt::Display| Exit::failure([format!("{}: {cause}", file.display())]);
    let text = api::text::read(&file).map_err(|error| failed(&error))?;
    Release::containing(&text).map(Some).map_err(|error| failed(&error))
}

/// Adds `--emulated-version` from the file in the executable's directory, unless the command line
/// already has that flag.
pub fn add_flag(arguments: &mut Vec<OsString>) -> Result<(), Exit> {
    let is_flag = |argument: &OsString| argument.to_string_lossy().split('=').next() == Some(FLAG);
    if !arguments.iter().any(is_flag)
        && let Some(release) = beside(arguments.first())?
    {
        arguments.insert(1, format!("{FLAG}={release}").into());
    }
    Ok(())
}
