//! Turns the server's flags and configuration files into validated settings.
//!
//! `flags` reads the command line into the structs of `config`, `files` reads the files that flags
//! name, and `checks` rejects settings that parse but that the server cannot apply.

pub mod checks;
pub mod config;
pub mod files;
pub mod flags;
