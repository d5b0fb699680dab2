//! `e2e suite`

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use e2e::harness::{Folder, stdout_of};
use e2e::project::{self, Project};
use e2e::{Error, binary};

use super::print_line;

/// Runs a project's envtest suite on kube-apiserver and on this server, and prints the tests that
/// fail more often on one of them. Exits with 1 if there are any.
#[derive(Debug, clap::Args)]
pub(crate) struct Suite {
    /// The project's checkout, where the command runs.
    checkout: PathBuf,
    /// A directory with the real kube-apiserver and etcd.
    #[arg(long, value_name = "DIR")]
    assets: PathBuf,
    /// The release of that kube-apiserver.
    #[arg(long)]
    emulated_version: String,
    /// The server binary; built with cargo if omitted.
    #[arg(long)]
    server_binary: Option<PathBuf>,
    /// How often to run the tests on each server.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// The directory that gets the output of each run.
    #[arg(long, default_value = "target/suite")]
    logs: PathBuf,
    /// The test command, such as: go test -v -count=1 ./...
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

impl Suite {
    pub(crate) fn run(mut self) -> Result<ExitCode, Error> {
        let folder = Folder::new()?;
        let sides = ["kube-apiserver", "apiserver"].map(|name| (name, folder.path().join(name)));
        // The processes to measure are found by their program's path, so a temporary link separates
        // this run's processes from others.
        let real = self.assets.canonicalize().map_err(io("reading --assets"))?;
        std::os::unix::fs::symlink(real, &sides[0].1).map_err(io("linking to --assets"))?;
        self.install(&sides[1].1)?;

        std::fs::create_dir_all(&self.logs).map_err(io("creating --logs"))?;
        let checkout = self.checkout.canonicalize().map_err(io("reading the checkout"))?;
        let project =
            Project { checkout, program: self.command.remove(0), arguments: self.command };

        let mut runs = [Vec::new(), Vec::new()];
        for number in 1..=self.runs {
            for ((name, assets), runs) in sides.iter().zip(&mut runs) {
                let run = project.run(assets, &self.logs.join(format!("{name}-{number}.log")))?;
                print_line(&format!("{name}, run {number}: {run}"));
                runs.push(run);
            }
        }

        let differences = project::differences(&runs[0], &runs[1]);
        for line in &differences {
            print_line(line);
        }
        print_line(&format!(
            "{} results differ; the output is in {}",
            differences.len(),
            self.logs.display()
        ));
        Ok(ExitCode::from(u8::from(!differences.is_empty())))
    }

    fn install(&self, assets: &Path) -> Result<(), Error> {
        let mut command = Command::new(self.server_binary.clone().map_or_else(binary::server, Ok)?);
        command.args(["envtest-assets", "--emulated-version", &self.emulated_version]).arg(assets);
        stdout_of(&mut command).map(drop)
    }
}

fn io(doing: &'static str) -> impl Fn(std::io::Error) -> Error {
    move |source| Error::Io { doing, source }
}
