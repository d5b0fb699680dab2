//! Builds `LD_PRELOAD` libraries that replace libc functions in the server.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Compiles C code into a library for `LD_PRELOAD`.
pub(crate) fn library(folder: &Path, code: &str) -> PathBuf {
    let source = folder.join("preload.c");
    let library = source.with_extension("so");
    fs::write(&source, code).unwrap();
    let mut cc = Command::new("cc");
    cc.args(["-shared", "-fPIC", "-Wall", "-Wextra", "-Werror", "-o"]).arg(&library).arg(source);
    let output = cc.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    library
}
