//! The conformance checker of the release archive. It is `cargo conformance`, with the data and the
//! server that lie beside it instead of those of a checkout.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Parser;
use e2e::{Error, binary, conformance, output};

/// Where `packaging/add-checker` puts the files of the `e2e` crate.
const DATA: &str = "conformance-data/e2e";

#[derive(Debug, Parser)]
#[command(name = "apiserver-conformance", version)]
struct Cli {
    #[command(flatten)]
    command: conformance::Command,
}

fn main() -> ExitCode {
    let command = Cli::parse().command;
    output::run_command(|| {
        // On macOS, `current_exe` does not follow a symbolic link.
        let own = std::env::current_exe()
            .and_then(std::fs::canonicalize)
            .map_err(|source| Error::Io { doing: "finding the running program", source })?;
        let advice =
            "keep the archive's files together, and link to the checker instead of moving it";
        binary::set_home(find_beside(&own, DATA, advice)?);
        command.run(|| find_beside(&own, "apiserver", "name the server with --server-binary"))
    })
}

fn find_beside(own: &Path, name: &str, advice: &str) -> Result<PathBuf, Error> {
    let path = own.with_file_name(name);
    if path.exists() {
        return Ok(path);
    }
    let why = format!("does not exist; {advice}");
    Err(Error::Program { program: path.display().to_string(), why })
}
