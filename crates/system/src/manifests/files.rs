//! Finds and reads the manifest files at a path.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// The path that stands for standard input.
pub const STDIN: &str = "-";

const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];

/// The maximum size of a manifest file.
const BYTES_MAX: u64 = 256 << 20;

/// Returns the manifest files of a directory, sorted by name, or else the path itself. The list can
/// be empty.
///
/// Hidden files are skipped, because editors, git and macOS put such files beside manifests.
pub fn list(
    path: &Path,
    recursive: bool,
    is_excluded: &dyn Fn(&Path) -> bool,
) -> io::Result<Vec<PathBuf>> {
    list_all(path, recursive, &|entry| is_hidden(entry) || is_excluded(entry))
}

/// Like [`list`], for the files that `kubectl apply` reads: also hidden ones outside `.git`, but
/// none with a capital letter in its extension.
pub fn list_as_applied(
    path: &Path,
    recursive: bool,
    is_excluded: &dyn Fn(&Path) -> bool,
) -> io::Result<Vec<PathBuf>> {
    let is_skipped =
        |entry: &Path| !entry.is_dir() && EXTENSIONS.iter().all(|known| extension(entry) != *known);
    list_all(path, recursive, &|entry| is_excluded(entry) || is_skipped(entry))
}

/// Like [`list`], but skips only `.git`.
///
/// As in kubectl, symbolic links to directories are not followed, so no loop is possible.
pub fn list_all(
    path: &Path,
    recursive: bool,
    is_excluded: &dyn Fn(&Path) -> bool,
) -> io::Result<Vec<PathBuf>> {
    if path == STDIN || !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }

    let mut entries =
        path.read_dir()?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    entries.sort();

    let mut files = Vec::new();
    for entry in entries.into_iter().filter(|entry| !is_git(entry) && !is_excluded(entry)) {
        if !entry.is_dir() {
            if has_extension(&entry) {
                files.push(entry);
            }
        } else if recursive && !entry.is_symlink() {
            let named =
                |why: io::Error| io::Error::new(why.kind(), format!("{}: {why}", entry.display()));
            files.extend(list_all(&entry, recursive, is_excluded).map_err(named)?);
        }
    }
    Ok(files)
}

/// The directories in `path` that [`list_as_applied`] reads only if it is recursive, sorted by
/// name. Returns none for a file or for a directory that cannot be read.
pub fn subdirectories(path: &Path) -> Vec<PathBuf> {
    if path == STDIN {
        return Vec::new();
    }
    let entries = path.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    let mut directories =
        Vec::from_iter(entries.filter(|it| it.is_dir() && !it.is_symlink() && !is_git(it)));
    directories.sort();
    directories
}

/// Whether the name of a file or directory begins with a dot.
pub fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}

fn is_git(path: &Path) -> bool {
    path.ends_with(".git")
}

fn has_extension(file: &Path) -> bool {
    EXTENSIONS.iter().any(|known| extension(file).eq_ignore_ascii_case(known))
}

/// For kubectl, unlike for `Path`, a file that is named only `.yaml` has an extension.
fn extension(file: &Path) -> &OsStr {
    let after_dot = || file.file_name()?.to_str()?.strip_prefix('.').map(OsStr::new);
    file.extension().or_else(after_dot).unwrap_or_default()
}

/// The bytes of a file, or of `stdin`.
pub fn read(file: &Path, stdin: &mut dyn Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if file == STDIN {
        stdin.take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
    } else {
        let file = File::open(file)?;
        bytes.reserve(usize::try_from(file.metadata()?.len().min(BYTES_MAX)).unwrap_or(0));
        file.take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
    }
    if bytes.len() as u64 > BYTES_MAX {
        let why = format!("the file is larger than the limit of {} MiB", BYTES_MAX >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, why));
    }
    Ok(bytes)
}
