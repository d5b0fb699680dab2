//! Flags and files become checked, plain data.
//!
//! `flags` reads the command line into the structs of `config`, `files` reads the files that flags
//! name, and `checks` rejects what parses but cannot be honoured.

pub mod checks;
pub mod config;
pub mod files;
pub mod flags;
