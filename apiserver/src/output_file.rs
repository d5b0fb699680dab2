//! Writes a file that a flag names, without destroying what the path stands for.

use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

/// Writes a file with that mode, and its directories.
///
/// A plain file is replaced in one step, so that readers never see half of it. A link, a device or
/// a pipe is written through, and so is a file that cannot be replaced, such as a mounted one.
pub(crate) fn write(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    let directory = directory.unwrap_or_else(|| Path::new("."));
    fs::create_dir_all(directory)?;
    let is_plain = |found: Metadata| found.is_file() && found.nlink() == 1 && !is_stdout(&found);
    if fs::symlink_metadata(path).map_or(true, is_plain) {
        match replace(directory, path, content, mode) {
            // Writing through would leave half a file.
            Err(error) if error.kind() == io::ErrorKind::StorageFull => return Err(error),
            Err(_) => {}
            Ok(()) => return Ok(()),
        }
    }
    write_through(path, content, mode)
}

fn replace(directory: &Path, path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let mut draft = tempfile::Builder::new()
        .permissions(Permissions::from_mode(mode))
        .tempfile_in(directory)?;
    draft.write_all(content)?;
    draft.persist(path).map(drop).map_err(|failed| failed.error)
}

fn write_through(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    if fs::metadata(path).is_ok_and(|found| is_stdout(&found)) {
        // Opened again, a redirected standard output would be cut and written at two offsets.
        return io::stdout().write_all(content);
    }
    let mut file = File::options().write(true).create(true).truncate(true).mode(mode).open(path)?;
    if file.metadata()?.is_file() {
        // Only its owner may, and others may still write it.
        drop(file.set_permissions(Permissions::from_mode(mode)));
    }
    file.write_all(content)
}

fn is_stdout(file: &Metadata) -> bool {
    let stdout = io::stdout().as_fd().try_clone_to_owned().and_then(|fd| File::from(fd).metadata());
    stdout.is_ok_and(|stdout| (stdout.dev(), stdout.ino()) == (file.dev(), file.ino()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{FileTypeExt as _, symlink};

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
