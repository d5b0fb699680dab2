//! Reads and atomically writes certificate and key files.
//!
//! Files are not fsynced, because that would take longer than the rest of the first startup. A
//! power failure may therefore leave files that are empty or full of zeros, which are treated as
//! missing.

use std::io;
use std::path::{Path, PathBuf};

use super::{Error, Pair, PemFile};

/// The files of a certificate and its key.
#[derive(Default)]
pub(super) struct PairFiles {
    pub(super) certificate: PathBuf,
    pub(super) key: PathBuf,
}

impl PairFiles {
    pub(super) fn new(directory: &Path, name: &str) -> Self {
        Self {
            certificate: directory.join(format!("{name}.crt")),
            key: directory.join(format!("{name}.key")),
        }
    }

    /// Reads both files. Returns `None` if the certificate, which is written last, is missing, or
    /// if either file is empty. A certificate whose key file is missing is an error.
    pub(super) fn load(&self) -> Result<Option<Pair>, Error> {
        let Some(certificate) = read_if_non_empty(&self.certificate)? else { return Ok(None) };
        let Some(key) = read_if_non_empty(&self.key)? else {
            if self.key.exists() {
                return Ok(None);
            }
            let why = format!(
                "its key {} is missing: put it back, or delete the certificate to have both made",
                self.key.display()
            );
            return Err(Error::Content { path: self.certificate.clone(), why });
        };
        Ok(Some(Pair { certificate, key }))
    }
}

/// Generated files that have not been written yet. Writing is deferred so that no files are left
/// behind if a startup check fails.
#[derive(Default)]
#[must_use]
pub(crate) struct UnsavedFiles(Vec<(PemFile, u32)>);

impl UnsavedFiles {
    fn add(&mut self, path: &Path, text: &str, mode: u32) {
        self.0.push((PemFile { path: path.to_owned(), text: text.to_owned() }, mode));
    }

    pub(super) fn add_pair(&mut self, files: &PairFiles, pair: Pair) -> Pair {
        self.add(&files.key, &pair.key, 0o600);
        self.add_certificate(files, pair)
    }

    /// Leaves the key's file as it is.
    pub(super) fn add_certificate(&mut self, files: &PairFiles, pair: Pair) -> Pair {
        self.add(&files.certificate, &pair.certificate, 0o644);
        pair
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Checks that [`Self::save`] would succeed, without writing the files.
    pub(crate) fn check(&self) -> Result<(), Error> {
        self.0.iter().try_for_each(|(file, _)| check(&file.path))
    }

    pub(crate) fn save(self) -> Result<(), Error> {
        self.0.iter().try_for_each(|(file, mode)| write(&file.path, file.text.as_bytes(), *mode))
    }
}

/// Loads the key at `path`, or generates one.
pub(super) fn load_or_make_key(
    path: PathBuf,
    unsaved: &mut UnsavedFiles,
    make: impl FnOnce() -> Result<String, Error>,
) -> Result<PemFile, Error> {
    let text = match read_if_non_empty(&path)? {
        Some(key) => key,
        None => {
            let key = make()?;
            unsaved.add(&path, &key, 0o600);
            key
        }
    };
    Ok(PemFile { path, text })
}

/// Reads a required file.
pub(super) fn read(path: &Path) -> Result<PemFile, Error> {
    let text = read_pem_text(path).map_err(|source| file_error(path, source))?;
    Ok(PemFile { path: path.to_owned(), text })
}

/// Reads a file; `None` if it is missing or empty.
pub(super) fn read_if_non_empty(path: &Path) -> Result<Option<String>, Error> {
    match read_pem_text(path) {
        Ok(text) => Ok(Some(text).filter(|text| !text.trim().is_empty())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(file_error(path, source)),
    }
}

fn read_pem_text(path: &Path) -> io::Result<String> {
    Ok(auth::pem::text_of_file(&api::text::read_bytes(path)?)?)
}

fn file_error(path: &Path, source: io::Error) -> Error {
    Error::File { path: path.to_owned(), source }
}

/// Fails if a file cannot be written.
pub(super) fn check(path: &Path) -> Result<(), Error> {
    system::output_file::check(path).map_err(|source| file_error(path, source))
}

/// Writes a file, creating its parent directories.
pub(super) fn write(path: &Path, content: &[u8], mode: u32) -> Result<(), Error> {
    system::output_file::write(path, content, mode).map_err(|source| file_error(path, source))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn private_keys_are_for_their_owner_only() {
        let directory = tempfile::tempdir().unwrap();
        let files = PairFiles::new(&directory.path().join("deep/er"), "x");
        let mut unsaved = UnsavedFiles::default();
        unsaved.add_pair(&files, Pair { certificate: "c".to_owned(), key: "k".to_owned() });
        unsaved.save().unwrap();
        assert_eq!((mode(&files.key), mode(&files.certificate)), (0o600, 0o644));
        assert_eq!(files.load().unwrap().unwrap().key, "k\n");
    }

    #[test]
    fn replacing_a_file_leaves_no_temporary_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("x");
        fs::write(&path, "before, readable by all").unwrap();
        write(&path, b"after", 0o600).unwrap();
        assert_eq!((fs::read_to_string(&path).unwrap().as_str(), mode(&path)), ("after", 0o600));
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
        let taken = directory.path().join("directory");
        fs::create_dir_all(taken.join("full")).unwrap();
        let error = write(&taken, b"", 0o600).unwrap_err().to_string();
        assert!(error.starts_with(&format!("{}: ", taken.display())), "{error}");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 2);
    }

    #[test]
    fn a_certificate_without_its_key_is_not_written_over() {
        let directory = tempfile::tempdir().unwrap();
        let files = PairFiles::new(directory.path(), "x");
        fs::write(&files.certificate, "c").unwrap();
        let error = files.load().unwrap_err().to_string();
        assert!(error.contains("x.crt: its key ") && error.contains("is missing"), "{error}");
        fs::remove_file(&files.certificate).unwrap();
        fs::write(&files.key, "k").unwrap();
        assert_eq!(files.load().unwrap(), None, "a start that was interrupted begins again");
        fs::write(&files.certificate, "c").unwrap();
        for path in [&files.key, &files.certificate] {
            fs::write(path, "").unwrap();
            assert_eq!(files.load().unwrap(), None, "as after a power cut: {}", path.display());
        }
        let mut unsaved = UnsavedFiles::default();
        let key =
            load_or_make_key(files.key.clone(), &mut unsaved, || Ok("new".to_owned())).unwrap();
        unsaved.save().unwrap();
        assert_eq!(
            (key.text.as_str(), fs::read_to_string(&files.key).unwrap()),
            ("new", "new".to_owned())
        );
    }
}
