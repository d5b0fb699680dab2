//! Checks that a program written against a release keeps working.
//!
//! If this crate fails to compile or a test fails, re-export the moved item at its old path, or
//! make the server accept the removed flag again.

#[cfg(test)]
mod added_field;
#[cfg(test)]
mod render;
#[cfg(test)]
mod signatures;

// Import these here, because the `signatures` module does not follow re-exports of derive macros or
// of a dependency's items.
#[expect(unused_imports, reason = "that they resolve is the test")]
use {api::Schema as _, e2e::server::Signal as _};

/// A released program may spawn the start as a task.
pub fn start_is_send(config: &apiserver::options::Config) -> impl Send {
    apiserver::server::start(config, apiserver::connection::Shutdown::default())
}

#[cfg(test)]
mod tests {
    use apiserver::commands::Subcommand;
    use apiserver::options::{Command, parse};

    /// Matches exhaustively, as a released program may, so that a new variant fails to compile.
    fn name(command: &Command) -> &'static str {
        match command {
            Command::Serve(_) => "serve",
            Command::StandIn(_) => "etcd",
            Command::Run(Subcommand::Validate(_)) => "validate",
            Command::Run(Subcommand::Convert(_)) => "convert",
            Command::Run(Subcommand::ExplainValidation(_)) => "explain-validation",
            Command::Run(Subcommand::EnvtestAssets(_)) => "envtest-assets",
            Command::Run(Subcommand::Storage(_)) => "storage",
        }
    }

    /// `command_lines.txt` has each released flag, with values that the releases accepted, and each
    /// released command that `parse` returns.
    #[test]
    #[ignore = "slow: parses every released command line three times"]
    fn every_released_flag_and_command_is_taken() {
        for line in include_str!("command_lines.txt").lines() {
            let first = line.split(' ').next().unwrap();
            let expected = if first.starts_with('-') { "serve" } else { first };
            for (program, expected) in
                [("apiserver", expected), ("kube-apiserver", expected), ("etcd", "etcd")]
            {
                let parsed = parse([program].into_iter().chain(line.split(' ')).map(Into::into));
                assert_eq!(parsed.as_ref().map(name), Ok(expected), "{program} {line}");
            }
        }
    }
}
