//! The subcommands of `e2e`.

pub(crate) mod bench;
pub(crate) mod crash;
pub(crate) mod diff;
pub(crate) mod record_apf;
pub(crate) mod replay;
pub(crate) mod robustness;
pub(crate) mod soak;
pub(crate) mod suite;
pub(crate) mod upstream;

use e2e::output::{print_error, print_line};
