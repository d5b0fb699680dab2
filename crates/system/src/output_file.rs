//! Writes an output file that a flag names. If the path is a link, device or pipe, it stays one.

use std::fs::{self, DirBuilder, File, Metadata, Permissions};
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown,
};
use std::path::Path;

/// Writes a file with the given mode, and creates its parent directories, which other users cannot
/// write.
///
/// A regular file is replaced atomically, so that readers never see a partial file. A link, a
/// device or a pipe is written in place, and so is a file that cannot be replaced, such as a
/// mounted one.
pub fn write(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    write_with(path, mode, &|mut file| file.write_all(content))
}

/// Like [`write()`], for content that `fill` produces piece by piece. It is called a second time if
/// the first file cannot replace the one at `path`.
pub fn write_with(
    path: &Path,
    mode: u32,
    fill: &dyn Fn(&File) -> io::Result<()>,
) -> io::Result<()> {
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    let directory = directory.unwrap_or_else(|| Path::new("."));
    DirBuilder::new().recursive(true).mode(0o755).create(directory)?;
    let is_plain = |found: Metadata| found.is_file() && found.nlink() == 1 && !is_stdout(&found);
    if fs::symlink_metadata(path).map_or(true, is_plain) && replace(directory, path, mode, fill)? {
        return Ok(());
    }
    write_in_place(path, mode, fill)
}

/// Creates a temporary directory that only its owner can enter. By default, `tempfile` leaves the
/// mode to the umask.
pub fn private_directory(prefix: &str) -> io::Result<tempfile::TempDir> {
    tempfile::Builder::new().prefix(prefix).permissions(Permissions::from_mode(0o700)).tempdir()
}

/// Checks that the file can be written or created, as far as is possible without changing it.
pub fn check(path: &Path) -> io::Result<()> {
    match fs::metadata(path) {
        Ok(found) if found.is_dir() => Err(io::ErrorKind::IsADirectory.into()),
        // Do not open a pipe: that would wait for a reader, and closing it would send the reader
        // an end of file.
        Ok(found) if !found.is_file() || is_stdout(&found) => Ok(()),
        Ok(_) => File::options()
            .append(true)
            .open(path)
            .map(drop)
            .or_else(|_| check_parent_is_writable(path)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => match fs::read_link(path) {
            Ok(target) => check_parent_is_writable(&path.with_file_name(target)),
            Err(_) => check_parent_is_writable(path),
        },
        Err(error) => Err(error),
    }
}

/// Checks that an unnamed temporary file can be written in the nearest existing directory above
/// `path`.
fn check_parent_is_writable(path: &Path) -> io::Result<()> {
    let nearest = path.ancestors().skip(1).find(|above| above.symlink_metadata().is_ok());
    tempfile::tempfile_in(nearest.unwrap_or_else(|| Path::new(".")))?.write_all(b" ")
}

/// Returns `false` if the file can only be written in place. Fails if that would be likely to fail
/// too, and so to leave a partial file.
fn replace(
    directory: &Path,
    path: &Path,
    mode: u32,
    fill: &dyn Fn(&File) -> io::Result<()>,
) -> io::Result<bool> {
    let permissions = Permissions::from_mode(mode);
    let replaced = match tempfile::Builder::new().permissions(permissions).tempfile_in(directory) {
        Ok(draft) => {
            keep_owner(directory, path, draft.as_file());
            fill(draft.as_file())?;
            draft.persist(path).map(drop).map_err(|failed| failed.error)
        }
        Err(error) => Err(error),
    };
    match replaced {
        Err(error) if error.kind() == io::ErrorKind::StorageFull => Err(error),
        replaced => Ok(replaced.is_ok()),
    }
}

/// Gives `draft` the owner of the file that it replaces, so that one run under `sudo` does not lock
/// that user out. Only the directory's owner is trusted with the content: in a shared directory,
/// anyone could have put the former file there.
fn keep_owner(directory: &Path, path: &Path, draft: &File) {
    if let (Ok(directory), Ok(former)) = (fs::metadata(directory), fs::symlink_metadata(path))
        && former.uid() == directory.uid()
    {
        // Ignore a failure: only root can give a file away.
        drop(fchown(draft, Some(former.uid()), Some(former.gid())));
    }
}

fn write_in_place(
    path: &Path,
    mode: u32,
    fill: &dyn Fn(&File) -> io::Result<()>,
) -> io::Result<()> {
    if fs::metadata(path).is_ok_and(|found| is_stdout(&found)) {
        // If standard output is redirected to a file, opening the file again would truncate it,
        // and the two descriptors would write at different offsets.
        let mut stdout = io::stdout().lock();
        stdout.flush()?;
        return fill(&File::from(stdout.as_fd().try_clone_to_owned()?));
    }
    let file = File::options().write(true).create(true).truncate(true).mode(mode).open(path)?;
    if file.metadata()?.is_file() {
        // Ignore a failure: only the owner may change the mode, but other users may be allowed to
        // write the file.
        drop(file.set_permissions(Permissions::from_mode(mode)));
    }

    fill(&file)
}

/// Whether the file is this process's standard output.
pub fn is_stdout(file: &Metadata) -> bool {
    let stdout = io::stdout().as_fd().try_clone_to_owned().and_then(|fd| File::from(fd).metadata());
    stdout.is_ok_and(|stdout| (stdout.dev(), stdout.ino()) == (file.dev(), file.ino()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{FileTypeExt as _, chown, symlink};

    use super::*;

    #[test]
    fn links_stay_and_their_files_are_written() {
        let directory = tempfile::tempdir().unwrap();
        let [file, soft, hard, dangling, new] =
            ["file", "soft", "hard", "dangling", "new"].map(|name| directory.path().join(name));
        fs::write(&file, "a longer text from before").unwrap();
        symlink("file", &soft).unwrap();
        fs::hard_link(&file, &hard).unwrap();
        symlink("new", &dangling).unwrap();
        for (link, target, content) in
            [(&soft, &file, "1"), (&hard, &file, "2"), (&dangling, &new, "3")]
        {
            write(link, content.as_bytes(), 0o600).unwrap();
            assert_eq!(fs::read_to_string(target).unwrap(), content);
            assert_eq!(fs::metadata(target).unwrap().mode() & 0o777, 0o600);
        }
        assert!(soft.is_symlink() && dangling.is_symlink());
    }

    #[test]
    fn a_write_that_fails_halfway_leaves_the_directory_as_it_was() {
        let directory = tempfile::tempdir().unwrap();
        let [old, new] = ["old", "new"].map(|name| directory.path().join(name));
        fs::write(&old, "before").unwrap();
        for path in [&old, &new] {
            let written = write_with(path, 0o600, &|mut file| {
                file.write_all(b"half")?;
                Err(io::ErrorKind::QuotaExceeded.into())
            });
            assert_eq!(written.unwrap_err().kind(), io::ErrorKind::QuotaExceeded);
        }
        assert_eq!(fs::read_to_string(&old).unwrap(), "before");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_replaced_file_keeps_its_owner_only_in_that_owners_directory() {
        const USER: u32 = 54_321;
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let owner_after_write = || {
            fs::write(&path, "before").unwrap();
            chown(&path, Some(USER), Some(USER)).ok()?;
            write(&path, b"secret", 0o600).unwrap();
            fs::metadata(&path).ok().map(|found| (found.uid(), found.gid()))
        };
        let Some((in_shared_directory, _)) = owner_after_write() else {
            return eventually::skip("needs root");
        };
        assert_ne!(in_shared_directory, USER);
        chown(&directory, Some(USER), None).unwrap();
        assert_eq!(owner_after_write(), Some((USER, USER)));
    }

    #[test]
    fn check_predicts_write_failures_and_writes_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str| directory.path().join(name);
        fs::write(at("file"), "text").unwrap();
        symlink("file/below", at("link")).unwrap();
        symlink("circle", at("circle")).unwrap();
        for name in ["file", "new", "deep/er/new"] {
            check(&at(name)).unwrap();
        }
        for name in ["", "file/below", "link", "circle", &"long".repeat(100)] {
            assert!(check(&at(name)).is_err() && write(&at(name), b"", 0o600).is_err(), "{name}");
        }
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 3);
        assert_eq!(fs::read_to_string(at("file")).unwrap(), "text");
    }

    #[test]
    fn a_pipe_is_written_to_and_stays_one() {
        let directory = tempfile::tempdir().unwrap();
        let pipe = directory.path().join("pipe");
        assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        let read = std::thread::scope(|scope| {
            let reader = scope.spawn(|| fs::read_to_string(&pipe).unwrap());
            write(&pipe, b"text", 0o600).unwrap();
            reader.join().unwrap()
        });
        assert_eq!(read, "text");
        assert!(fs::metadata(&pipe).unwrap().file_type().is_fifo());
    }
}
