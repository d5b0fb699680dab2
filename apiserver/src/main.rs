//! The `apiserver` program.

fn main() -> std::process::ExitCode {
    apiserver::cli::main()
}
