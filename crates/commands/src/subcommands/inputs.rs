//! The manifests that `validate`, `convert` and `apf` are given.

use std::cell::Cell;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use clap::{Arg, ArgAction, ArgMatches, ValueHint, value_parser};
use system::exit::Exit;
use system::manifests::files;

/// Files and directories.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Inputs {
    pub(super) paths: Vec<PathBuf>,
    pub(super) recursive: bool,
    /// Whether hidden files and directories are read too.
    pub(super) with_hidden: bool,
}

/// An input file, or the error for a directory that yielded no files.
pub(super) struct Input {
    /// The path as given; `-` is standard input.
    pub(super) name: String,
    /// The directory on the command line in which the file was found.
    pub(super) directory: Option<String>,
    pub(super) bytes: Result<Vec<u8>, InputError>,
}

impl Input {
    /// Whether the file itself was named on the command line.
    pub(super) fn is_named(&self) -> bool {
        self.directory.is_none()
    }

    /// Whether the file is hidden, or in a hidden directory below the one on the command line.
    pub(super) fn is_hidden(&self) -> bool {
        let below =
            self.directory.as_ref().and_then(|it| Path::new(&self.name).strip_prefix(it).ok());
        below.is_some_and(|below| below.ancestors().any(files::is_hidden))
    }
}

#[derive(Debug, thiserror::Error)]
pub(super) enum InputError {
    #[error(transparent)]
    Unreadable(#[from] io::Error),
    #[error("the directory has no .yaml, .yml or .json file")]
    EmptyTree,
    #[error("the directory has no .yaml, .yml or .json file (-R reads subdirectories)")]
    EmptyDirectory,
}

/// An option or argument that takes paths.
pub(super) fn path_argument(name: &'static str) -> Arg {
    Arg::new(name)
        .value_name("PATH")
        .value_parser(value_parser!(PathBuf))
        .value_hint(ValueHint::AnyPath)
        .action(ArgAction::Append)
}

pub(super) fn arguments() -> [Arg; 3] {
    [
        path_argument("paths").help("Files and directories; - is standard input"),
        path_argument("filename")
            .long("filename")
            .short('f')
            .num_args(1..)
            .help("The same as PATH"),
        Arg::new("recursive")
            .long("recursive")
            .short('R')
            .action(ArgAction::SetTrue)
            .help("Read subdirectories too"),
    ]
}

/// The paths of an argument.
pub(super) fn paths(matches: &ArgMatches, name: &str) -> Vec<PathBuf> {
    matches.get_many(name).into_iter().flatten().cloned().collect()
}

impl Inputs {
    /// Reads the paths from the arguments. At least one is required.
    pub(super) fn from_matches(matches: &ArgMatches) -> Result<Self, Exit> {
        let paths = [paths(matches, "paths"), paths(matches, "filename")].concat();
        if paths.is_empty() {
            return Err(Exit::failure([
                "no files given; name a file or directory, or - for standard input".to_owned(),
            ]));
        }
        Ok(Self { paths, recursive: matches.get_flag("recursive"), with_hidden: false })
    }

    /// The files that `kubectl apply` would read, which include hidden ones.
    pub(super) fn as_applied(paths: &[PathBuf], recursive: bool) -> Self {
        Self { paths: paths.to_vec(), recursive, with_hidden: true }
    }

    /// The subdirectories that only `-R` would read.
    pub(super) fn skipped_directories(&self) -> Vec<String> {
        if self.recursive {
            return Vec::new();
        }
        let subdirectories = self.paths.iter().flat_map(|path| files::subdirectories(path));
        let skipped = subdirectories.filter(|directory| !self.paths.contains(directory));
        skipped.map(|directory| directory.display().to_string()).collect()
    }

    /// Reads all files.
    pub(super) fn read(&self, stdin: &mut dyn Read) -> Vec<Input> {
        self.read_except(&|_| false, stdin)
    }

    /// Reads all files but the excluded ones and those in excluded directories.
    pub(super) fn read_except(
        &self,
        is_excluded: &dyn Fn(&Path) -> bool,
        stdin: &mut dyn Read,
    ) -> Vec<Input> {
        let mut inputs = Vec::new();
        for path in &self.paths {
            // The ancestors of an absolute path are not matched, so that the directories above a
            // repository cannot exclude all of it.
            let depth = if path.is_relative() { usize::MAX } else { 1 };
            if path
                .ancestors()
                .take(depth)
                .any(|it| it.file_name().is_some() && is_excluded(it.components().as_path()))
            {
                continue;
            }

            let input = |file: &Path, bytes| Input {
                name: file.display().to_string(),
                directory: (file != path).then(|| path.display().to_string()),
                bytes,
            };
            match self.files(path, is_excluded) {
                Ok(files) => inputs.extend(
                    files
                        .iter()
                        .map(|file| input(file, files::read(file, stdin).map_err(Into::into))),
                ),
                Err(error) => inputs.push(input(path, Err(error))),
            }
        }
        inputs
    }

    fn files(
        &self,
        path: &Path,
        is_excluded: &dyn Fn(&Path) -> bool,
    ) -> Result<Vec<PathBuf>, InputError> {
        let has_excluded = Cell::new(false);
        let is_excluded = |entry: &Path| {
            let excluded = is_excluded(entry);
            if excluded {
                has_excluded.set(true);
            }
            excluded
        };
        let list = if self.with_hidden { files::list_as_applied } else { files::list };
        match list(path, self.recursive, &is_excluded)? {
            files if !files.is_empty() || has_excluded.get() => Ok(files),
            _ if self.recursive => Err(InputError::EmptyTree),
            _ => Err(InputError::EmptyDirectory),
        }
    }
}
