//! `apiserver kind-assets`: makes a directory in which this program has the name `kind`.

use std::path::{Path, PathBuf};

use clap::{Arg, ArgMatches, Command};
use system::exit::Exit;
use system::shell;

use super::{Findings, envtest_assets, with_help};

pub(crate) const NAME: &str = "kind-assets";

pub(crate) fn parser() -> Command {
    let folder = Arg::new("folder").value_name("DIR");
    let command = Command::new(NAME)
        .about("Create a directory for PATH with a replacement for kind")
        .long_about(
            "Create a directory with a script named kind that starts this program, and print the \
             shell command that puts it first on PATH",
        );
    with_help(command.arg(folder.help("The directory; created if it is missing")))
}

pub(crate) fn read(matches: &ArgMatches) -> Result<PathBuf, Exit> {
    let folder = matches.get_one::<String>("folder").and_then(|it| std::path::absolute(it).ok());
    let folder = folder.ok_or_else(|| Exit::failure(["which folder? name one".to_owned()]))?;
    match std::env::join_paths([&folder]) {
        Ok(_) => Ok(folder),
        Err(_) => Err(Exit::failure([format!("{}: PATH cannot hold a colon", folder.display())])),
    }
}

pub(crate) fn run(folder: &Path) -> Result<Findings, Exit> {
    envtest_assets::install_as(&["kind"], folder, false)?;
    Ok(Findings { text: format!("export PATH={}:\"$PATH\"\n", shell::quoted(folder)), ok: true })
}
