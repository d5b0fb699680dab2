//! The error type of this crate.

use std::path::PathBuf;

/// An error in running a step, reading a file or controlling a server.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// I/O on a socket or a pipe, or another system call, failed.
    #[error("{doing}: {source}")]
    Io {
        /// The operation that failed.
        doing: &'static str,
        /// The underlying error.
        source: std::io::Error,
    },
    /// A file cannot be read, written or executed.
    #[error("{}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        source: std::io::Error,
    },
    /// TLS cannot be set up.
    #[error("TLS: {0}")]
    Tls(#[from] rustls::Error),
    /// A response is not valid HTTP/1.1, is truncated, or is not the expected one.
    #[error("bad HTTP response: {0}")]
    Http(String),
    /// A case file or another data file is invalid.
    #[error("{place}: {why}")]
    Case {
        /// File, case and step, as far as known.
        place: String,
        /// The error message.
        why: String,
    },
    /// A step uses a `${name}` that no step captured.
    #[error("no value was captured for ${{{0}}}")]
    Variable(String),
    /// A step is sent as a user who has no token.
    #[error("no token for user {0}")]
    Token(String),
    /// A step names a stream that no step opened.
    #[error("no stream named {0} is open")]
    Stream(String),
    /// A URL, such as that of `--server` or of a server's ready line, holds no usable address.
    #[error("{0} does not look like https://host:port")]
    Address(String),
    /// A program cannot be run, or misbehaves.
    #[error("{program}: {why}")]
    Program {
        /// The program's name.
        program: String,
        /// The error message, which may have several lines.
        why: String,
    },
    /// A check of the crash test failed.
    #[error("after kill {kill} (seed {seed}): {why}\nits files are kept in {}", folder.display())]
    Broken {
        /// The number of kills so far.
        kill: u32,
        /// The seed of the RNG.
        seed: u64,
        /// The failed check.
        why: String,
        /// The folder with the server's files.
        folder: PathBuf,
    },
    /// A line of the list of known failures cannot be read.
    #[error("not-yet-passing.txt:{line}: {why}")]
    KnownFailures {
        /// The line number, starting at 1.
        line: usize,
        /// The error message.
        why: String,
    },
}

impl Error {
    /// An [`Error::Io`] for `map_err`.
    pub(crate) fn io(doing: &'static str) -> impl Fn(std::io::Error) -> Self {
        move |source| Self::Io { doing, source }
    }

    /// An [`Error::File`] for `map_err`.
    pub(crate) fn file(path: impl Into<PathBuf>) -> impl FnOnce(std::io::Error) -> Self {
        let path = path.into();
        move |source| Self::File { path, source }
    }

    pub(crate) fn program(program: impl Into<String>, why: impl Into<String>) -> Self {
        Self::Program { program: program.into(), why: why.into() }
    }
}
