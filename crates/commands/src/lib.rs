//! The command line of the `apiserver` program, and its commands. They reach the server through
//! [`Server`], which the crate `apiserver` implements.

mod command_line;
mod envtest;
mod expected_panics;
pub mod gitignore;
mod launcher;
mod program;
mod remote;
mod run;
mod run_environment;
mod server;
mod stale_check;
mod subcommands;
mod view;

pub use envtest::Parent;
pub use envtest::console::Console;
pub use envtest::stub_client::{StubDirectoryError, is_stub, stub_directory, stub_request_limit};
pub use program::{main, until_stopped};
pub use server::{Server, ServerError, TemporaryServer};
