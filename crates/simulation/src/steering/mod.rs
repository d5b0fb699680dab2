//! The states and rules with which users choose what simulated containers do.

mod glob;
mod log;
pub(crate) mod rules;
pub(crate) mod shell_commands;
pub(crate) mod state;

pub use log::LogReader;
pub use rules::Rules;
pub use state::StateError;
